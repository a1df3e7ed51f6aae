//! Early exits of a command, before it has had any effect.

use throng_protocol::code::Code;

use crate::{ApplyError, Reply, ViewError};

/// What a handler comes to: its reply, or why the command stops.
pub(crate) type Outcome<T = Reply> = Result<T, Stop>;

/// What a question about somebody's rights is answered: what was asked for, or the refusal that a command would get.
pub type Verdict<T> = Result<T, Reply>;

/// The verdict of a handler, for a question that writes nothing.
pub(crate) fn verdict<T>(outcome: Outcome<T>) -> Result<Verdict<T>, ApplyError> {
    match outcome {
        Ok(value) => Ok(Ok(value)),
        Err(Stop::Answer(reply)) => Ok(Err(*reply)),
        Err(Stop::Failure(error)) => Err(error),
    }
}

/// Why a command stops. Whatever it had collected to be written is dropped.
#[derive(Debug)]
pub(crate) enum Stop {
    /// Whoever proposed it is answered so: it is refused, or there is nothing to do.
    Answer(Box<Reply>),
    /// It cannot be applied, and the replica stops.
    Failure(ApplyError),
}

impl Stop {
    /// Refuses the command.
    pub(crate) fn refused(code: Code, text: impl Into<String>) -> Self {
        Self::with(Reply::refused(code, text))
    }

    /// Answers the command without doing anything.
    pub(crate) fn with(reply: Reply) -> Self {
        Self::Answer(Box::new(reply))
    }
}

impl From<ApplyError> for Stop {
    fn from(error: ApplyError) -> Self {
        Self::Failure(error)
    }
}

impl From<ViewError> for Stop {
    fn from(error: ViewError) -> Self {
        Self::Failure(error.into())
    }
}
