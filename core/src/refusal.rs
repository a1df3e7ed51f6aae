//! Constructors for the refusals that all layers return.

use throng_protocol::cluster::Refusal;
use throng_protocol::code::Code;

/// A refusal with an error code and a message.
pub(crate) fn refused(code: Code, text: impl Into<String>) -> Refusal {
    Refusal::Code {
        code,
        text: text.into(),
    }
}

/// Logs a state machine reply that does not match its command, and returns an internal error.
pub(crate) fn unexpected(reply: &throng_state::Reply) -> Refusal {
    tracing::error!(?reply, "the state machine's reply does not match its command");
    refused(Code::Internal, "unexpected reply from the state machine")
}
