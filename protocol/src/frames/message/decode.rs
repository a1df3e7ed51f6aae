//! Errors from decoding a frame.

use crate::model::code::Code;

/// Why a frame cannot be decoded into a message.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The payload fails FlatBuffers verification as the table of its frame type, or the frame is not of the type that the caller requires.
    #[error("the payload of {} failed verification", name(*kind))]
    Malformed {
        /// The frame type.
        kind: u8,
    },
    /// The frame type is critical, and this build does not know it.
    #[error("frame type {kind} is unknown and must not be skipped")]
    UnknownCritical {
        /// The frame type.
        kind: u8,
    },
    /// A field is missing or outside its range.
    // The message names the frame only if there is no request id: a frame name means nothing to an SDK user whose request failed.
    #[error("{}`{field}`: {reason}", if *request == 0 { format!("{}: ", name(*kind)) } else { String::new() })]
    Field {
        /// The frame type.
        kind: u8,
        /// The id of the frame's request; 0 if it has none.
        request: u64,
        /// The field's name in the schema.
        field: &'static str,
        /// A human-readable description of the problem.
        reason: String,
        /// The code to report.
        code: Code,
    },
}

fn name(kind: u8) -> &'static str {
    super::Message::kind_name(kind).unwrap_or("an unknown frame")
}

impl DecodeError {
    /// The error code to send to the peer.
    pub fn code(&self) -> Code {
        match self {
            Self::Malformed { .. } => Code::MalformedFrame,
            Self::UnknownCritical { .. } => Code::UnknownCriticalFrame,
            Self::Field { code, .. } => *code,
        }
    }

    /// The id of the request that has failed; 0 for a connection-level error.
    pub fn request(&self) -> u64 {
        match self {
            Self::Field { request, .. } => *request,
            Self::Malformed { .. } | Self::UnknownCritical { .. } => 0,
        }
    }
}
