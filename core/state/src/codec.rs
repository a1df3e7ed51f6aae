//! Encoding of commands, replies and records: one version byte, then postcard.
//!
//! The stored encodings are defined in [`format`](crate::format). Trailing bytes and unknown versions are
//! rejected.

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use throng_protocol::compact;

/// Bytes are not what they should be.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// There are no bytes, not even a version.
    #[error("the input is empty")]
    Empty,
    /// Another build wrote it.
    #[error("unsupported encoding version {found}; this build supports {known}")]
    Version {
        /// The version found.
        found: u8,
        /// The newest version that this build reads.
        known: u8,
    },
    /// The bytes after the version are not what the version says.
    #[error("malformed encoding: {0}")]
    Malformed(String),
    /// It ends before its bytes do.
    #[error("{0} trailing bytes")]
    LeftOver(usize),
}

/// Encodes a value after its version.
pub(crate) fn encode<T: Serialize>(version: u8, value: &T) -> Bytes {
    compact::write(&[version], value)
}

/// Splits the version off, which must be one of these.
pub(crate) fn versioned<'a>(versions: &[u8], bytes: &'a [u8]) -> Result<(u8, &'a [u8]), DecodeError> {
    let (found, rest) = bytes.split_first().ok_or(DecodeError::Empty)?;
    match versions.contains(found) {
        true => Ok((*found, rest)),
        false => Err(DecodeError::Version {
            found: *found,
            known: versions.iter().copied().max().unwrap_or_default(),
        }),
    }
}

/// Decodes what follows the version.
pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, DecodeError> {
    match postcard::take_from_bytes(bytes) {
        Ok((value, [])) => Ok(value),
        Ok((_, left)) => Err(DecodeError::LeftOver(left.len())),
        Err(error) => Err(DecodeError::Malformed(error.to_string())),
    }
}

/// Decodes a value that those of these versions begin with.
pub(crate) fn decode_start<T: DeserializeOwned>(versions: &[u8], bytes: &[u8]) -> Result<T, DecodeError> {
    let (_, rest) = versioned(versions, bytes)?;
    let (value, _) =
        postcard::take_from_bytes(rest).map_err(|error| DecodeError::Malformed(error.to_string()))?;
    Ok(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_written_is_read_back_and_nothing_else_is() {
        type Pair = (u64, String);
        let read = |versions: &[u8], bytes: &[u8]| {
            let (_, rest) = versioned(versions, bytes)?;
            decode::<Pair>(rest)
        };
        let bytes = encode(1, &(7_u64, "text".to_owned()));
        assert_eq!(bytes[0], 1);
        assert_eq!(read(&[1, 2], &bytes), Ok((7, "text".to_owned())));
        assert_eq!(read(&[1], &[]), Err(DecodeError::Empty));
        assert_eq!(
            read(&[2, 3], &bytes),
            Err(DecodeError::Version { found: 1, known: 3 })
        );
        assert!(matches!(
            read(&[1], &bytes[..bytes.len() - 1]),
            Err(DecodeError::Malformed(_))
        ));
        let longer = [&bytes[..], &[0]].concat();
        assert_eq!(read(&[1], &longer), Err(DecodeError::LeftOver(1)));
        assert_eq!(decode_start::<u64>(&[1], &bytes), Ok(7));
        assert!(decode_start::<u64>(&[2], &bytes).is_err());
        assert!(decode_start::<u64>(&[1], &bytes[..1]).is_err());
    }
}
