//! The encoding of a Raft log entry, on disk and on the wire: term, index, kind and payload. A command's bytes are stored as they are,
//! without a second encoding.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use openraft::EntryPayload;
use throng_protocol::model::ClusterVersion;
use throng_state::Command;

use crate::raft::encoding;
use crate::raft::types::{CommandBytes, Entry, log_id};

const BLANK: u8 = 0;
const NORMAL: u8 = 1;
const MEMBERSHIP: u8 = 2;

/// The size of the header: term, index and kind.
pub(crate) const HEADER_BYTES: usize = 8 + 8 + 1;

/// The bytes are not a valid log entry.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("a log entry cannot be decoded: {0}")]
pub struct EntryError(pub(crate) String);

pub fn encode(entry: &Entry) -> Bytes {
    let mut bytes = BytesMut::with_capacity(HEADER_BYTES + payload_bytes(entry));
    put(&mut bytes, entry);
    bytes.freeze()
}

/// Appends the encoding of an entry to a buffer.
pub(crate) fn put(bytes: &mut BytesMut, entry: &Entry) {
    bytes.put_u64(entry.log_id.leader_id.term);
    bytes.put_u64(entry.log_id.index);
    match &entry.payload {
        EntryPayload::Blank => bytes.put_u8(BLANK),
        EntryPayload::Normal(command) => {
            bytes.put_u8(NORMAL);
            bytes.put_slice(&command.0);
        }
        EntryPayload::Membership(membership) => {
            bytes.put_u8(MEMBERSHIP);
            bytes.put_slice(&encoding::encode(membership));
        }
    }
}

/// Decodes an entry; a command shares the memory of `bytes`.
pub fn decode(mut bytes: Bytes) -> Result<Entry, EntryError> {
    if bytes.len() < HEADER_BYTES {
        return Err(EntryError(format!("it has only {} bytes", bytes.len())));
    }
    let term = bytes.get_u64();
    let index = bytes.get_u64();
    let kind = bytes.get_u8();
    let payload = match kind {
        BLANK if bytes.is_empty() => EntryPayload::Blank,
        NORMAL => EntryPayload::Normal(CommandBytes(bytes)),
        MEMBERSHIP => {
            let membership = encoding::decode(&bytes).map_err(|error| EntryError(error.0))?;
            EntryPayload::Membership(membership)
        }
        other => return Err(EntryError(format!("unknown entry kind {other}"))),
    };
    Ok(Entry {
        log_id: log_id(term, index),
        payload,
    })
}

/// The store format that the entry needs.
pub(crate) fn level(entry: &Entry) -> ClusterVersion {
    match &entry.payload {
        EntryPayload::Normal(command) => Command::level_of(&command.0),
        EntryPayload::Blank | EntryPayload::Membership(_) => ClusterVersion::V1,
    }
}

/// The entry's command; empty if it has none.
pub(crate) fn command(entry: &Entry) -> &[u8] {
    match &entry.payload {
        EntryPayload::Normal(command) => &command.0,
        EntryPayload::Blank | EntryPayload::Membership(_) => &[],
    }
}

/// The approximate size of an entry's payload in memory.
pub(crate) fn payload_bytes(entry: &Entry) -> usize {
    match &entry.payload {
        EntryPayload::Blank => 0,
        EntryPayload::Normal(command) => command.0.len(),
        EntryPayload::Membership(_) => 256,
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use openraft::Membership;

    use super::*;

    #[test]
    fn entries_of_every_kind_are_read_back_and_malformed_ones_are_refused() {
        let membership = Membership::new_with_defaults(vec![BTreeSet::from([1, 2, 3])], [4]);
        for payload in [
            EntryPayload::Blank,
            EntryPayload::Normal(CommandBytes(Bytes::from_static(b"command"))),
            EntryPayload::Membership(membership),
        ] {
            let entry = Entry {
                log_id: log_id(7, 9),
                payload,
            };
            let bytes = encode(&entry);
            assert_eq!(decode(bytes.clone()), Ok(entry));
            assert!(decode(bytes.slice(..HEADER_BYTES - 1)).is_err());
        }
        let mut unknown = encode(&Entry {
            log_id: log_id(7, 9),
            payload: EntryPayload::Blank,
        })
        .to_vec();
        unknown.push(0);
        assert!(
            decode(Bytes::from(unknown.clone())).is_err(),
            "a blank entry has no payload"
        );
        unknown[HEADER_BYTES - 1] = 9;
        assert!(decode(Bytes::from(unknown)).is_err());
    }
}
