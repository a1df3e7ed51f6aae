//! Checksummed framing of every stored value: `[version u8][crc32 u32][payload]`.
//!
//! The checksum covers version, key and payload, so it detects a flipped bit, a torn value and a value stored under the wrong key. A
//! record that fails the check is never returned.

use bytes::{BufMut, Bytes, BytesMut};
use throng_protocol::hex;

#[doc(hidden)]
pub use crate::compat::store_record::*;
use crate::store::Table;

/// The version of the framing.
pub const RECORD_VERSION: u8 = 1;

/// In place of the version, marks a deleted state record that a segment may still have.
const TOMBSTONE: u8 = 0x80;

/// The size of the header: version and checksum.
pub const RECORD_HEADER_BYTES: usize = 5;

/// A stored record is corrupt.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("record {key} of table {table} is damaged: {reason}")]
pub struct RecordError {
    pub table: Table,
    /// The key, in hexadecimal.
    pub key: String,
    pub reason: String,
}

impl RecordError {
    pub fn new(table: Table, key: &[u8], reason: impl Into<String>) -> Self {
        Self {
            table,
            key: hex::encode(key),
            reason: reason.into(),
        }
    }
}

/// Frames a payload.
pub fn seal(key: &[u8], payload: &[u8]) -> Bytes {
    let mut record = BytesMut::with_capacity(RECORD_HEADER_BYTES + payload.len());
    put_sealed(&mut record, key, payload)
}

/// Like [`seal`], but allocates the record from a shared buffer, which must be empty: earlier contents have been split off.
pub(crate) fn put_sealed(out: &mut BytesMut, key: &[u8], payload: &[u8]) -> Bytes {
    put_sealed_by(out, key, |out| out.put_slice(payload))
}

/// Like [`put_sealed`], but `write` appends the payload directly to the buffer.
pub(crate) fn put_sealed_by(out: &mut BytesMut, key: &[u8], write: impl FnOnce(&mut BytesMut)) -> Bytes {
    debug_assert!(out.is_empty());
    out.put_u8(RECORD_VERSION);
    out.put_u32(0);
    write(out);
    let checksum = checksum(RECORD_VERSION, key, &out[RECORD_HEADER_BYTES..]);
    out[1..RECORD_HEADER_BYTES].copy_from_slice(&checksum.to_be_bytes());
    out.split().freeze()
}

/// The tombstone of a state record.
pub(crate) fn tombstone(key: &[u8]) -> Bytes {
    let [a, b, c, d] = checksum(TOMBSTONE, key, &[]).to_be_bytes();
    Bytes::copy_from_slice(&[TOMBSTONE, a, b, c, d])
}

/// Checks a record and returns its payload, sharing its memory.
pub fn open(table: Table, key: &[u8], record: &Bytes) -> Result<Bytes, RecordError> {
    check(table, key, record)?;
    payload(record).ok_or_else(|| RecordError::new(table, key, "it is a tombstone"))
}

/// Like [`open`] for the state table, but `None` for a tombstone.
pub(crate) fn open_state(key: &[u8], record: &Bytes) -> Result<Option<Bytes>, RecordError> {
    check(Table::State, key, record).map(|()| payload(record))
}

fn payload(record: &Bytes) -> Option<Bytes> {
    (record[0] != TOMBSTONE).then(|| record.slice(RECORD_HEADER_BYTES..))
}

/// Verifies a record's length, version and checksum.
pub fn check(table: Table, key: &[u8], record: &[u8]) -> Result<(), RecordError> {
    let [version, a, b, c, d, payload @ ..] = record else {
        return Err(RecordError::new(
            table,
            key,
            format!("it has only {} bytes", record.len()),
        ));
    };
    if *version != RECORD_VERSION && (table, *version) != (Table::State, TOMBSTONE) {
        let reason = format!("its version is {version}, this build reads {RECORD_VERSION}");
        return Err(RecordError::new(table, key, reason));
    }
    if u32::from_be_bytes([*a, *b, *c, *d]) != checksum(*version, key, payload) {
        return Err(RecordError::new(table, key, "its checksum does not match"));
    }
    Ok(())
}

fn checksum(version: u8, key: &[u8], payload: &[u8]) -> u32 {
    let mut crc = crc32fast::Hasher::new();
    crc.update(&[version]);
    crc.update(key);
    crc.update(payload);
    crc.finalize()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_is_read_back_under_its_own_key_only() {
        let record = seal(b"key", b"payload");
        assert_eq!(
            open(Table::State, b"key", &record),
            Ok(Bytes::from_static(b"payload"))
        );
        assert!(open(Table::State, b"kez", &record).is_err());
    }

    #[test]
    fn every_bit_flip_and_truncation_is_detected() {
        let record = seal(b"key", b"payload");
        for bit in 0..record.len() * 8 {
            let mut corrupted = record.to_vec();
            corrupted[bit / 8] ^= 1 << (bit % 8);
            let error = open(Table::Log, b"key", &Bytes::from(corrupted)).unwrap_err();
            assert_eq!((error.table, error.key.as_str()), (Table::Log, "6b6579"));
        }
        for len in 0..record.len() {
            assert!(open(Table::Log, b"key", &record.slice(..len)).is_err());
        }
    }
}
