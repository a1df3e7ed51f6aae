//! Record keys for removing the drafts of deleted channels: the lists of message shards, and the index and tombstones of session shards.

use super::*;

/// The channels that a message shard deleted at a log index.
pub fn deleted_channels(index: u64) -> Key {
    Parts::new(DELETED_CHANNELS).u64(index).done()
}

/// Those after a log index, as a range.
pub fn deleted_channels_after(index: u64) -> (Bytes, Bytes) {
    behind(&deleted_channels(index), &deleted_channels(u64::MAX))
}

/// The log index of a key of [`deleted_channels`]; `None` for any other key.
pub(crate) fn deleted_channels_index(key: &[u8]) -> Option<u64> {
    let index = key.strip_prefix(&[DELETED_CHANNELS])?;
    Some(u64::from_be_bytes(index.try_into().ok()?))
}

/// The tombstone of a deleted channel on a session shard.
pub fn forgotten_channel(channel: ChannelNumber) -> Key {
    Parts::new(FORGOTTEN_CHANNEL).u64(channel.0).done()
}

/// The channel of a key of [`forgotten_channel`]; `None` for any other key.
pub(crate) fn forgotten_channel_of(key: &[u8]) -> Option<ChannelNumber> {
    let number = key.strip_prefix(&[FORGOTTEN_CHANNEL])?;
    Some(ChannelNumber(u64::from_be_bytes(number.try_into().ok()?)))
}

/// The progress of a session shard in removing drafts.
pub fn forgetting() -> Key {
    Parts::new(FORGETTING).done()
}

/// All keys of [`kept_channel`] after one, as a range; all of them after the empty key.
pub(crate) fn kept_after(key: &[u8]) -> (Bytes, Bytes) {
    let from = match key {
        [] => Parts::new(KEPT_CHANNEL).bytes(),
        key => Bytes::from([key, &[0]].concat()),
    };
    (from, Parts::new(KEPT_CHANNEL + 1).bytes())
}

/// The index entry of a key of [`kept_channel`]; `None` for any other key.
pub fn kept_index_of(key: &[u8]) -> Option<Key> {
    let (names, channel) = key.strip_prefix(&[KEPT_CHANNEL])?.split_last_chunk::<8>()?;
    Some(Key::from_vec([&[KEPT_INDEX][..], &channel[..], names].concat()))
}

/// The inverse of [`kept_index_of`].
pub(crate) fn kept_of_index(key: &[u8]) -> Option<Key> {
    let (channel, names) = key.strip_prefix(&[KEPT_INDEX])?.split_first_chunk::<8>()?;
    Some(Key::from_vec([&[KEPT_CHANNEL][..], names, &channel[..]].concat()))
}

/// The channel of an index entry; `None` for any other key.
pub(crate) fn kept_index_channel(key: &[u8]) -> Option<ChannelNumber> {
    let channel = key.strip_prefix(&[KEPT_INDEX])?.first_chunk()?;
    Some(ChannelNumber(u64::from_be_bytes(*channel)))
}

/// The index entries of a channel, as a range.
pub(crate) fn kept_index(channel: ChannelNumber) -> (Bytes, Bytes) {
    (
        Parts::new(KEPT_INDEX).u64(channel.0).bytes(),
        kept_index_after(channel).0,
    )
}

/// The index entries of channels with a greater number, as a range.
pub(crate) fn kept_index_after(channel: ChannelNumber) -> (Bytes, Bytes) {
    // No name begins with this byte: it is not UTF-8.
    let from = Parts::new(KEPT_INDEX).u64(channel.0).u8(0xff).bytes();
    (from, Parts::new(KEPT_INDEX + 1).bytes())
}
