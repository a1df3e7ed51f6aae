//! Error types.

use throng_client::{CloseReason, Code, ConnectError, NameError, RequestError, StoreError};

// The error of every exported operation.
#[derive(Debug, thiserror::Error, uniffi::Error)]
pub enum Failure {
    // A request has failed, after all retries.
    #[error("{detail}")]
    Refused {
        // The name of the error code; always present.
        code: Option<String>,
        // Whether a retry may succeed later.
        is_temporary: bool,
        // Whether the request may have taken effect anyway.
        outcome_unknown: bool,
        // A human-readable description.
        detail: String,
    },
    // The session was refused or is closed.
    #[error("{detail}")]
    Closed {
        // The name of the error code; always present.
        code: Option<String>,
        // A human-readable description.
        detail: String,
    },
    // An invalid configuration, or a local failure.
    #[error("{detail}")]
    Wrong {
        // A human-readable description.
        detail: String,
    },
}

// The token source has failed; the client retries.
#[derive(Debug, thiserror::Error, uniffi::Error)]
pub enum NoToken {
    // The reason for the failure.
    #[error("{detail}")]
    Because {
        // A human-readable description.
        detail: String,
    },
}

impl From<uniffi::UnexpectedUniFFICallbackError> for NoToken {
    fn from(error: uniffi::UnexpectedUniFFICallbackError) -> Self {
        Self::Because { detail: error.reason }
    }
}

impl Failure {
    /// An argument is invalid.
    pub(crate) fn invalid(detail: &str) -> Self {
        Self::Refused {
            code: Some(Code::InvalidField.name().to_owned()),
            is_temporary: false,
            outcome_unknown: false,
            detail: detail.to_owned(),
        }
    }

    /// The configuration is invalid, or a call is misused.
    pub(crate) fn misuse(detail: &str) -> Self {
        Self::Wrong {
            detail: detail.to_owned(),
        }
    }

    /// The application has closed a view.
    pub(crate) fn closed(view: &str) -> Self {
        Self::Closed {
            code: Some(CloseReason::Local.code_name().to_owned()),
            detail: format!("the {view} is closed"),
        }
    }
}

impl Failure {
    pub(crate) fn invalid_name(argument: &str, error: &NameError) -> Self {
        let mut error = RequestError::from(error.clone());
        error.text = format!("{argument}: {}", error.text);
        error.into()
    }
}

impl From<RequestError> for Failure {
    fn from(error: RequestError) -> Self {
        Self::Refused {
            code: Some(error.code_name().to_owned()),
            is_temporary: error.class == throng_client::Class::Retryable,
            outcome_unknown: error.outcome_unknown,
            detail: error.text,
        }
    }
}

impl From<CloseReason> for Failure {
    fn from(reason: CloseReason) -> Self {
        Self::Closed {
            code: Some(reason.code_name().to_owned()),
            detail: reason.to_string(),
        }
    }
}

macro_rules! impl_from_misuse {
    ($($error:ty),*) => {
        $(impl From<$error> for Failure {
            fn from(error: $error) -> Self {
                Self::Wrong { detail: error.to_string() }
            }
        })*
    };
}

impl_from_misuse!(ConnectError, StoreError, throng_client::TlsError);
