//! Error types.

use throng_client::{CloseReason, Code, ConnectError, NameError, RequestError, StoreError};

/// The error of every exported operation.
#[derive(Debug, thiserror::Error, uniffi::Error)]
pub enum Failure {
    /// A request has failed, after all retries.
    #[error("{detail}")]
    Refused {
        /// The name of the protocol error code, if there is one.
        code: Option<String>,
        /// Whether a retry may succeed later.
        is_temporary: bool,
        /// Whether the request may have taken effect anyway.
        outcome_unknown: bool,
        /// A human-readable description.
        detail: String,
    },
    /// The session was refused or is closed.
    #[error("{detail}")]
    Closed {
        /// The name of the protocol error code, if there is one.
        code: Option<String>,
        /// A human-readable description.
        detail: String,
    },
    /// An invalid argument or configuration, or a local failure.
    #[error("{detail}")]
    Wrong {
        /// A human-readable description.
        detail: String,
    },
}

/// The token source has failed; the client retries.
#[derive(Debug, thiserror::Error, uniffi::Error)]
pub enum NoToken {
    /// The reason for the failure.
    #[error("{detail}")]
    Because {
        /// A human-readable description.
        detail: String,
    },
}

impl From<uniffi::UnexpectedUniFFICallbackError> for NoToken {
    fn from(error: uniffi::UnexpectedUniFFICallbackError) -> Self {
        Self::Because { detail: error.reason }
    }
}

fn name(code: Option<Code>) -> Option<String> {
    code.map(|code| code.name().to_owned())
}

impl From<RequestError> for Failure {
    fn from(error: RequestError) -> Self {
        Self::Refused {
            code: name(error.code),
            is_temporary: error.class == throng_client::Class::Retryable,
            outcome_unknown: error.outcome_unknown,
            detail: error.text,
        }
    }
}

impl From<CloseReason> for Failure {
    fn from(reason: CloseReason) -> Self {
        let detail = reason.to_string();
        let code = match reason {
            CloseReason::Refused { code, .. } => name(code),
            _ => None,
        };
        Self::Closed { code, detail }
    }
}

macro_rules! wrong {
    ($($error:ty),*) => {
        $(impl From<$error> for Failure {
            fn from(error: $error) -> Self {
                Self::Wrong { detail: error.to_string() }
            }
        })*
    };
}

wrong!(ConnectError, NameError, StoreError, throng_client::TlsError);
