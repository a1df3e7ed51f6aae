//! Errors from decoding a frame.

use crate::model::code::Code;

/// Why a frame is not a message.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The payload does not verify as the table of its type.
    #[error("the payload of {} failed verification", name(*kind))]
    Malformed {
        /// The frame type.
        kind: u8,
    },
    /// A type that must not be skipped, and that this build does not know.
    #[error("frame type {kind} is unknown and must not be skipped")]
    UnknownCritical {
        /// The frame type.
        kind: u8,
    },
    /// A field is missing or outside its range.
    // The response to a request needs no frame name, which means nothing to the caller of an SDK.
    #[error("{}`{field}`: {reason}", if *request == 0 { format!("{}: ", name(*kind)) } else { String::new() })]
    Field {
        /// The frame type.
        kind: u8,
        /// The request the error answers; 0 if the frame carries none.
        request: u64,
        /// The field.
        field: &'static str,
        /// What is wrong with it.
        reason: String,
        /// The code to report.
        code: Code,
    },
}

fn name(kind: u8) -> &'static str {
    super::Message::kind_name(kind).unwrap_or("an unknown frame")
}

impl DecodeError {
    /// The code the other side is told.
    pub fn code(&self) -> Code {
        match self {
            Self::Malformed { .. } => Code::MalformedFrame,
            Self::UnknownCritical { .. } => Code::UnknownCriticalFrame,
            Self::Field { code, .. } => *code,
        }
    }

    /// The request the error answers; 0 for the connection.
    pub fn request(&self) -> u64 {
        match self {
            Self::Field { request, .. } => *request,
            Self::Malformed { .. } | Self::UnknownCritical { .. } => 0,
        }
    }
}
