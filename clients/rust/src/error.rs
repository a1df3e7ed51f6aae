//! Error types.

use std::time::Duration;

use throng_protocol::code::{Class, Code};
use throng_protocol::ids::NameError;
use throng_protocol::inbox::InvalidCursor;
use throng_protocol::limits::BODY_BYTES_MAX;
use throng_protocol::message;
use throng_protocol::session::client::{CommandError, LIMITED_WAIT_MS_MAX, RequestError as MachineError};

/// The text of a deadline without a server error. It identifies that case: the struct is frozen, and applications
/// recognise a client that gave up by the absence of a code.
const TIMED_OUT: &str = "request timed out";

/// The text that identifies a cancelled send in the same way.
const CANCELLED: &str = "the message was cancelled";

/// The pause after a temporary failure. Most attempts have already waited for the request deadline.
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// The pause after a rate limit that has outlasted the request deadline. A client never waits longer for one (RL-8.2-S1).
const RETRY_LIMITED_AFTER: Duration = Duration::from_millis(LIMITED_WAIT_MS_MAX as u64);

/// A request has failed, after all retries.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub struct RequestError {
    /// The protocol error code, if there is one and this build knows it.
    pub code: Option<Code>,
    /// The numeric code; 0 without one, as when the client gave up at its deadline.
    pub number: u16,
    /// Whether the same request may succeed later.
    pub class: Class,
    /// A human-readable description.
    pub text: String,
    /// The request was sent and may have taken effect, even if a later attempt was refused permanently. Resending a
    /// message under the same idempotency key still stores it only once.
    pub outcome_unknown: bool,
}

/// A send has failed, after all retries.
pub type SendError = RequestError;

impl RequestError {
    /// The name of [`Self::code`], as in all SDKs. Without a code it is `timeout` at the request deadline, `closed`
    /// for a closed client, `cancelled` after [`Client::cancel_send`](crate::Client::cancel_send), `local` for a failure of the local store or socket, and `unknown` for a code that this build
    /// does not know.
    pub fn code_name(&self) -> &'static str {
        match (self.code, self.number, self.class) {
            (Some(code), _, _) => code.name(),
            (None, 0, Class::Fatal) if self.text == CANCELLED => "cancelled",
            (None, 0, Class::Fatal) => "closed",
            (None, 0, _) if self.text == TIMED_OUT => Code::Timeout.name(),
            (None, 0, _) => "local",
            (None, _, _) => "unknown",
        }
    }

    /// The pause before a live view repeats the request; `None` if the error is final.
    pub(crate) fn retry_backoff(&self) -> Option<Duration> {
        match self.code {
            Some(Code::RateLimited) => Some(RETRY_LIMITED_AFTER),
            _ => (self.class == Class::Retryable).then_some(RETRY_AFTER),
        }
    }

    /// A refusal that the client has made itself.
    pub(crate) fn refused(code: Code, text: impl Into<String>) -> Self {
        Self {
            code: Some(code),
            number: code.number(),
            ..Self::local(code.class(), text)
        }
    }

    pub(crate) fn local(class: Class, text: impl Into<String>) -> Self {
        Self {
            code: None,
            number: 0,
            class,
            text: text.into(),
            outcome_unknown: false,
        }
    }

    pub(crate) fn closed() -> Self {
        Self::local(Class::Fatal, "the client is closed")
    }

    pub(crate) fn cancelled(outcome_unknown: bool) -> Self {
        Self {
            outcome_unknown,
            ..Self::local(Class::Fatal, CANCELLED)
        }
    }

    pub(crate) fn from_wire(error: &message::Error) -> Self {
        let code = error.known_code();
        let name = code.map_or_else(|| error.code.to_string(), |code| code.name().to_owned());
        Self {
            code,
            number: error.code,
            class: error.class,
            text: match error.limit {
                Some(limit) if error.is_rate_limited() => {
                    crate::rate_limit::error_text(&error.message, limit)
                }
                _ => format!("{} ({name})", error.message),
            },
            outcome_unknown: false,
        }
    }
}

impl From<MachineError> for RequestError {
    fn from(error: MachineError) -> Self {
        match error {
            MachineError::Refused(error) => Self::from_wire(&error),
            MachineError::RefusedLater(error) => Self {
                outcome_unknown: true,
                ..Self::from_wire(&error)
            },
            MachineError::Deadline { attempted, last } => Self {
                outcome_unknown: attempted,
                ..match last {
                    Some(last) if last.is_rate_limited() => Self::from_wire(&last),
                    Some(last) => Self {
                        text: format!("request timed out; last error: {}", last.message),
                        class: Class::Retryable,
                        ..Self::from_wire(&last)
                    },
                    None => Self::local(Class::Retryable, TIMED_OUT),
                }
            },
            other => Self::local(Class::Fatal, other.to_string()),
        }
    }
}

impl From<CommandError> for RequestError {
    fn from(error: CommandError) -> Self {
        let code = match &error {
            CommandError::BodyTooLarge(bytes) => {
                let text = format!("a body of {bytes} bytes exceeds the limit of {BODY_BYTES_MAX}");
                return Self::refused(Code::MessageTooLarge, text);
            }
            CommandError::Change(change) => return Self::refused(change.code(), change.to_string()),
            CommandError::MessageTooLarge(_) | CommandError::DraftTooLarge(_) => Code::MessageTooLarge,
            CommandError::Qualities(_)
            | CommandError::Cursor(_)
            | CommandError::Signal { .. }
            | CommandError::Profile(_)
            | CommandError::Field { .. }
            | CommandError::Count { .. } => Code::InvalidField,
            CommandError::QueueFull(_) => Code::TooManyRequests,
            CommandError::AlreadySubscribed => Code::AlreadyExists,
            CommandError::NotSubscribed => Code::NotSubscribed,
        };
        Self::refused(code, error.to_string())
    }
}

impl From<NameError> for RequestError {
    fn from(error: NameError) -> Self {
        Self::refused(Code::InvalidField, error.to_string())
    }
}

impl From<InvalidCursor> for RequestError {
    fn from(error: InvalidCursor) -> Self {
        Self::refused(Code::InvalidField, error.to_string())
    }
}

/// The reason why a client is closed, or why its first session cannot be opened.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CloseReason {
    /// The application closed it.
    #[error("closed by the application")]
    Local,
    /// The cluster refused the session: the token is invalid, expired or of another cluster, or there is no common
    /// protocol version. An open session ends with `token_invalid` when a back end signs the user out or erases the user.
    /// The code is `suspended` while the app has suspended the user.
    #[error("refused: {text}")]
    Refused {
        /// The protocol error code, if this build knows it.
        code: Option<Code>,
        /// The numeric code.
        number: u16,
        /// The server's error message.
        text: String,
    },
    /// No edge presented a trusted certificate, or none supports this protocol. A started client keeps retrying.
    #[error(
        "TLS handshake failed with every edge: {0}; if the edges use a private CA, pass its certificate to the client \
         (`ca_cert` in cluster.json), and if their certificates name another host, set the server name"
    )]
    Untrusted(String),
    /// The token source failed before the first session. A started client keeps retrying.
    #[error(transparent)]
    Token(#[from] crate::config::TokenError),
}

impl CloseReason {
    /// The name of the reason, as in all SDKs: the name of the cluster's code (`unknown` if this build does not know
    /// it), `closed`, `untrusted` or `no_token`.
    pub fn code_name(&self) -> &'static str {
        match self {
            Self::Local => "closed",
            Self::Refused { code, .. } => code.map_or("unknown", Code::name),
            Self::Untrusted(_) => "untrusted",
            Self::Token(_) => "no_token",
        }
    }
}

/// A client could not be started or connected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConnectError {
    /// The configuration lists no edge.
    #[error("no edge is configured")]
    NoEdge,
    /// No UDP socket could be opened.
    #[error("cannot open a UDP socket: {0}")]
    Socket(String),
    /// The local store could not be loaded.
    #[error("cannot load the local store: {0}")]
    Store(#[from] crate::store::StoreError),
    /// The session was refused. Retrying with the same configuration will not help.
    #[error(transparent)]
    Closed(#[from] CloseReason),
    /// No edge accepted the connection before the timeout, or an edge address or the server name is malformed and no attempt was made.
    #[error("{}", unreachable(edges, *seconds, last))]
    Unreachable {
        /// The edge addresses.
        edges: String,
        /// How long the client tried; 0 for a malformed address or server name.
        seconds: u64,
        /// The last error.
        last: String,
    },
}

fn unreachable(edges: &str, seconds: u64, last: &str) -> String {
    match seconds {
        0 => last.to_owned(),
        _ => format!("cannot connect to any of {edges} within {seconds} s; last error: {last}"),
    }
}

// The enum is frozen, because applications may match it exhaustively, so this error has no variant of its own.
impl From<crate::address::AddressError> for ConnectError {
    fn from(error: crate::address::AddressError) -> Self {
        Self::Unreachable {
            last: error.to_string(),
            edges: error.address,
            seconds: 0,
        }
    }
}
