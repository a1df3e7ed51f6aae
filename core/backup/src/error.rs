//! The errors of this package, worded for an operator.

use std::{fmt, io};

/// Why an object cannot be used. Holds no secret.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Error {
    /// The problem.
    pub what: String,
    /// Its location: a URL, a file or the environment.
    pub place: String,
    /// The cause that the store or the network reported.
    pub why: Option<String>,
    /// The suggested fix.
    pub next: String,
    /// Whether the settings are at fault.
    pub kind: ErrorKind,
}

/// The class of an [`Error`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorKind {
    /// The URL or a variable is invalid.
    Usage,
    /// The operation could not be carried out.
    Failed,
}

/// Why an upload or a download failed.
#[derive(Debug)]
pub enum TransferError {
    /// The caller's reader or writer failed.
    Local(io::Error),
    /// The store or the network failed.
    Store(Error),
}

impl Error {
    pub fn new(what: impl Into<String>, place: impl Into<String>, next: impl Into<String>) -> Self {
        Self {
            what: what.into(),
            place: place.into(),
            why: None,
            next: next.into(),
            kind: ErrorKind::Failed,
        }
    }

    pub fn usage(what: impl Into<String>, place: impl Into<String>, next: impl Into<String>) -> Self {
        Self {
            kind: ErrorKind::Usage,
            ..Self::new(what, place, next)
        }
    }

    pub(crate) fn because(self, why: String) -> Self {
        Self {
            why: Some(why),
            ..self
        }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.what, self.place)?;
        if let Some(why) = &self.why {
            write!(f, ": {why}")?;
        }
        write!(f, "; {}", self.next)
    }
}

impl std::error::Error for Error {}

impl From<Error> for TransferError {
    fn from(error: Error) -> Self {
        Self::Store(error)
    }
}
