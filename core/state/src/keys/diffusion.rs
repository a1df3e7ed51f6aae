//! Record keys of capped groups on a message shard.

use throng_protocol::cluster::inbox::JournalPosition;

use super::*;

pub(crate) const ROSTER: u8 = 0x56;
pub(crate) const AUDIENCE: u8 = 0x57;
pub(crate) const JOURNAL: u8 = 0x58;

/// The members and local channels of a capped group.
pub fn roster(app: &AppId, group: &GroupId) -> Key {
    Parts::of_group(ROSTER, app, group).done()
}

/// The recipients of a channel from a log index on.
pub fn audience(channel: ChannelNumber, index: u64) -> Key {
    Parts::new(AUDIENCE).u64(channel.0).u64(index).done()
}

/// A record of the journal.
pub fn journal(position: JournalPosition) -> Key {
    Parts::new(JOURNAL)
        .u64(position.index)
        .u64(position.channel)
        .done()
}

/// The journal after a position, as a range.
pub fn journal_after(position: JournalPosition) -> (Bytes, Bytes) {
    behind(&journal(position), &[JOURNAL + 1])
}

/// The position of a key of [`journal`]; `None` for any other key.
pub(crate) fn journal_position(key: &[u8]) -> Option<JournalPosition> {
    let (index, channel) = key.strip_prefix(&[JOURNAL])?.split_first_chunk()?;
    Some(JournalPosition {
        index: u64::from_be_bytes(*index),
        channel: u64::from_be_bytes(channel.try_into().ok()?),
    })
}
