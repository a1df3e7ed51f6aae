//! A dry run of the admission of a message or change, for the leader's rate limits.

use throng_protocol::code::Code;

use crate::command::MessageCommand;
use crate::message::{append, change};
use crate::outcome::verdict;
use crate::{ApplyError, Reply, View, level};

/// The expected result of a command. Only [`Self::Stored`] is certain: commands that are ahead of it in the log can change the others.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Forecast {
    /// Its idempotency key is stored. The reply is the original ack, or a conflict.
    Stored(Reply),
    /// It passes the checks.
    Accepted,
    /// It is an authorized recall or deletion of another user's message.
    Moderation,
    /// It would be refused with this reply.
    Refused(Reply),
}

/// Checks the idempotency key, the authorization and the content of a message or change against the current state.
pub fn forecast(view: &dyn View, command: &MessageCommand) -> Result<Forecast, ApplyError> {
    let level = level::read(view)?;
    let outcome = match command {
        MessageCommand::Append(message) => append::forecast(view, level, message),
        MessageCommand::Change(message) => change::forecast(view, level, message),
        _ => Ok(Forecast::Accepted),
    };
    Ok(verdict(outcome)?.unwrap_or_else(|refusal| match refusal {
        Reply::Refused {
            code: Code::IdempotencyConflict,
            ..
        } => Forecast::Stored(refusal),
        _ => Forecast::Refused(refusal),
    }))
}
