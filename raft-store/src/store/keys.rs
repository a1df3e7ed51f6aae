//! The key layout of the three tables. Every key starts with the shard id, big-endian, so a shard is one contiguous range.
//!
//! | table | key |
//! |---|---|
//! | log   | shard u32, index u64 |
//! | meta  | shard u32, tag u8 |
//! | state | shard u32, generation u32, the state machine's key |

use bytes::{BufMut, Bytes, BytesMut};
use throng_protocol::ids::ShardId;

use crate::store::KEY_BYTES_MAX;

pub(crate) const STATE_PREFIX: usize = 8;

/// The key type of in-memory maps. The keys of messages are stored inline, which saves a cache miss per comparison.
pub(crate) type MapKey = throng_state::keys::Key;

/// The longest key a state machine may use.
pub const STATE_KEY_BYTES_MAX: usize = KEY_BYTES_MAX - STATE_PREFIX;

/// The tag of a shard's metadata record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum Meta {
    Vote = 1,
    Committed = 2,
    Purged = 3,
    Applied = 4,
    Member = 5,
    /// The node's lineages (write histories). Only the meta shard has this record.
    Lineages = 16,
    /// The same, written as a late change.
    DeferredLineages = 17,
    /// Never stored. Deleting it makes the store write and fsync without changing its contents.
    Probe = 18,
    /// Exists only in a backup gathered from several nodes. Its value is one byte, 1 if the shard had a quorum. It must remain the highest
    /// tag, because the record is appended after the shard's other metadata.
    Gathered = 255,
}

pub(crate) fn meta(shard: ShardId, kind: Meta) -> Bytes {
    let mut key = BytesMut::with_capacity(5);
    key.put_u32(shard.0);
    key.put_u8(kind as u8);
    key.freeze()
}

/// The length of a log key.
pub(crate) const LOG_KEY: usize = 12;

pub(crate) fn log(shard: ShardId, index: u64) -> Bytes {
    put_log(&mut BytesMut::with_capacity(LOG_KEY), shard, index)
}

/// Like [`log`], but allocates the key from a shared buffer, which must be empty.
pub(crate) fn put_log(out: &mut BytesMut, shard: ShardId, index: u64) -> Bytes {
    out.put_u32(shard.0);
    out.put_u64(index);
    out.split().freeze()
}

/// The exclusive upper bound of a shard's log keys.
pub(crate) fn log_end(shard: ShardId) -> Bytes {
    let mut key = BytesMut::with_capacity(13);
    key.put_u32(shard.0);
    key.put_u64(u64::MAX);
    key.put_u8(0);
    key.freeze()
}

/// The index of a log key.
pub(crate) fn log_index(key: &[u8]) -> Option<u64> {
    Some(u64::from_be_bytes(key.get(4..)?.try_into().ok()?))
}

pub(crate) fn state(shard: ShardId, generation: u32, key: &[u8]) -> Bytes {
    let mut full = BytesMut::with_capacity(STATE_PREFIX + key.len());
    put_state(&mut full, shard, generation, key)
}

/// Like [`state`], but allocates the key from a shared buffer, which must be empty.
pub(crate) fn put_state(out: &mut BytesMut, shard: ShardId, generation: u32, key: &[u8]) -> Bytes {
    out.put_u32(shard.0);
    out.put_u32(generation);
    out.put_slice(key);
    out.split().freeze()
}

/// The state machine's key inside a state key.
pub(crate) fn state_inner(key: &Bytes) -> Bytes {
    key.slice(STATE_PREFIX.min(key.len())..)
}

/// The shard, the generation and the state machine's key of a state key.
pub(crate) fn split_state(key: &[u8]) -> Option<(ShardId, u32, &[u8])> {
    let (shard, rest) = key.split_first_chunk()?;
    let (generation, inner) = rest.split_first_chunk()?;
    Some((
        ShardId(u32::from_be_bytes(*shard)),
        u32::from_be_bytes(*generation),
        inner,
    ))
}

/// The first key of a generation.
pub(crate) fn generation(shard: ShardId, generation: u32) -> Bytes {
    state(shard, generation, &[])
}

/// The exclusive upper bound of a generation's keys.
pub(crate) fn generation_end(shard: ShardId, generation: u32) -> Bytes {
    after_prefix(&state(shard, generation, &[]))
}

/// The exclusive upper bound of a shard's state keys.
pub(crate) fn state_end(shard: ShardId) -> Bytes {
    after_prefix(&shard.0.to_be_bytes())
}

/// The smallest key after all keys with a prefix.
fn after_prefix(prefix: &[u8]) -> Bytes {
    let mut end = prefix.to_vec();
    while let Some(last) = end.pop() {
        if last < u8::MAX {
            end.push(last + 1);
            return Bytes::from(end);
        }
    }
    // The prefix is all 0xff, and no key of the allowed length is greater than this one.
    Bytes::from(vec![u8::MAX; KEY_BYTES_MAX])
}

/// The smallest key after a key.
pub(crate) fn successor(key: &[u8]) -> Bytes {
    let mut next = BytesMut::with_capacity(key.len() + 1);
    next.put_slice(key);
    next.put_u8(0);
    next.freeze()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shards_generations_and_indexes_do_not_overlap() {
        let shard = ShardId(7);
        assert!(log(shard, u64::MAX) < log_end(shard));
        assert!(log_end(shard) < log(ShardId(8), 0));
        assert_eq!(log_index(&log(shard, 99)), Some(99));
        assert!(state(shard, 1, &[0xff; 300]) < generation_end(shard, 1));
        assert_eq!(generation_end(shard, 1), generation(shard, 2));
        assert!(state(shard, u32::MAX, &[0xff; 300]) < state_end(shard));
        assert!(state(ShardId(u32::MAX), u32::MAX, &[0xff; 100]) < state_end(ShardId(u32::MAX)));
        assert_eq!(state_inner(&state(shard, 3, b"abc")), Bytes::from_static(b"abc"));
    }
}
