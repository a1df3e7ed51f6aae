//! Encoding of commands, replies and records: one version byte, then postcard.
//!
//! The stored encodings are defined in [`format`](crate::format). Trailing bytes and unknown versions are
//! rejected.

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use throng_protocol::encoding;
use throng_protocol::model::ClusterVersion;

/// Why stored bytes could not be decoded.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// Even the version byte is missing.
    #[error("the input is empty")]
    Empty,
    /// The version byte is not one of this type's versions, as when a newer build wrote it.
    #[error("unsupported encoding version {found}; this build supports {known}")]
    Version {
        found: u8,
        /// The newest version that this build reads.
        known: u8,
    },
    /// The payload does not match the encoding that the version byte names.
    #[error("malformed encoding: {0}")]
    Malformed(String),
    /// This many bytes follow a complete value.
    #[error("{0} trailing bytes")]
    LeftOver(usize),
}

/// A type that is stored behind a version byte.
pub trait Stored: Serialize + DeserializeOwned {
    /// The version byte of each encoding, ascending.
    const VERSIONS: &[u8];

    /// The level that introduced each of the [`VERSIONS`](Self::VERSIONS). It selects the fields of that encoding.
    const LEVELS: &[ClusterVersion];

    /// Encodes the value for a shard at `level`: in the newest encoding up to that level, or else in the first one.
    fn write(&self, level: ClusterVersion) -> Bytes {
        let mut index = Self::LEVELS.len() - 1;
        while index > 0 && Self::LEVELS[index] > level {
            index -= 1;
        }
        encoding::encode(&[Self::VERSIONS[index]], self, Self::LEVELS[index])
    }

    /// Decodes any of the encodings.
    fn read(bytes: &[u8]) -> Result<Self, DecodeError> {
        let (level, payload) = Self::split(bytes)?;
        decode(payload, level)
    }

    /// Splits off the version byte. Returns the level of that encoding, and the payload.
    fn split(bytes: &[u8]) -> Result<(ClusterVersion, &[u8]), DecodeError> {
        let (index, payload) = split_version(Self::VERSIONS, bytes)?;
        Ok((Self::LEVELS[index], payload))
    }
}

/// Splits off the version byte. Returns its position in `versions`, and the payload.
pub(crate) fn split_version<'a>(versions: &[u8], bytes: &'a [u8]) -> Result<(usize, &'a [u8]), DecodeError> {
    let (found, payload) = bytes.split_first().ok_or(DecodeError::Empty)?;
    match versions.iter().position(|version| version == found) {
        Some(index) => Ok((index, payload)),
        None => Err(DecodeError::Version {
            found: *found,
            known: versions.iter().copied().max().unwrap_or_default(),
        }),
    }
}

/// Decodes a whole payload with the fields of `level`.
pub(crate) fn decode<'a, T: Deserialize<'a>>(
    payload: &'a [u8],
    level: ClusterVersion,
) -> Result<T, DecodeError> {
    match encoding::decode(payload, level) {
        Ok((value, [])) => Ok(value),
        Ok((_, remaining)) => Err(DecodeError::LeftOver(remaining.len())),
        Err(error) => Err(DecodeError::Malformed(error.to_string())),
    }
}

/// Decodes only the leading fields of a payload.
pub(crate) fn decode_prefix<T: DeserializeOwned>(
    payload: &[u8],
    level: ClusterVersion,
) -> Result<T, DecodeError> {
    let (value, _) =
        encoding::decode(payload, level).map_err(|error| DecodeError::Malformed(error.to_string()))?;
    Ok(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encodings_round_trip_and_malformed_input_is_rejected() {
        type Pair = (u64, String);
        let read = |versions: &[u8], bytes: &[u8]| {
            let (_, rest) = split_version(versions, bytes)?;
            decode::<Pair>(rest, ClusterVersion::V1)
        };
        let bytes = encoding::encode(&[1], &(7_u64, "text"), ClusterVersion::V1);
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
        assert_eq!(decode_prefix::<u64>(&bytes[1..], ClusterVersion::V1), Ok(7));
        assert!(decode_prefix::<u64>(&[], ClusterVersion::V1).is_err());
    }
}
