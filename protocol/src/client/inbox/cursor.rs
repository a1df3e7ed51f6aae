//! An inbox cursor as applications store it.

use std::fmt;
use std::str::FromStr;

use bytes::Bytes;

use crate::model::limits::INBOX_CURSOR_BYTES_MAX;

/// An opaque position in one user's inbox. `to_string` and `parse` convert it to and from a text that every SDK accepts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InboxCursor(pub(super) Bytes);

/// A text is not an [`InboxCursor`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("invalid inbox cursor: pass the text of a cursor that the inbox has yielded")]
#[non_exhaustive]
pub struct InvalidCursor;

impl InboxCursor {
    /// The cursor as frames carry it.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Display for InboxCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl FromStr for InboxCursor {
    type Err = InvalidCursor;

    /// An empty text is invalid: on the wire it means "from now", so a truncated file would silently lose entries.
    fn from_str(text: &str) -> Result<Self, InvalidCursor> {
        let (pairs, rest) = text.as_bytes().trim_ascii().as_chunks::<2>();
        if !rest.is_empty() || !(1..=INBOX_CURSOR_BYTES_MAX).contains(&pairs.len()) {
            return Err(InvalidCursor);
        }
        let digit = |digit: u8| match digit {
            b'0'..=b'9' => Ok(digit - b'0'),
            b'a'..=b'f' => Ok(digit - b'a' + 10),
            _ => Err(InvalidCursor),
        };
        let mut bytes = Vec::with_capacity(pairs.len());
        for [high, low] in pairs {
            bytes.push(digit(*high)? * 16 + digit(*low)?);
        }
        Ok(Self(bytes.into()))
    }
}
