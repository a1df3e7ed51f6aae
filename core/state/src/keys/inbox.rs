//! Record keys of users' inboxes.

use super::*;

pub(crate) const INBOX_BLOCK: u8 = 0xa0;
const INBOX_POINTER: u8 = 0xa1;
pub(super) const INBOX_PURGED: u8 = 0xa2;
const INBOX_EXPIRY: u8 = 0xa3;
const INBOX_WATERMARKS: u8 = 0xa4;

/// A block of a user's rows, by the inbox version at which it was started.
pub fn inbox_block(user: UserNumber, block: u64) -> Key {
    Parts::new(INBOX_BLOCK).u64(user.0).u64(block).done()
}

/// The pointer to the block with a channel's row.
pub fn inbox_pointer(user: UserNumber, group: &GroupId, channel: ChannelNumber) -> Key {
    let of_user = Parts::new(INBOX_POINTER).u64(user.0);
    of_user.name(group.as_str()).u64(channel.0).done()
}

/// The highest purged version of a user's inbox.
pub fn inbox_purged(user: UserNumber) -> Key {
    Parts::new(INBOX_PURGED).u64(user.0).done()
}

/// The tombstones that the command at a log index wrote.
pub fn inbox_expiry(index: u64) -> Key {
    Parts::new(INBOX_EXPIRY).u64(index).done()
}

/// The shard's watermarks.
pub fn inbox_watermarks() -> Key {
    Parts::new(INBOX_WATERMARKS).done()
}

/// All records of a user's inbox, as ranges.
pub(crate) fn inbox_of_user(user: UserNumber) -> [(Bytes, Bytes); 3] {
    [INBOX_BLOCK, INBOX_POINTER, INBOX_PURGED].map(|table| {
        let start = || Parts::new(table).u64(user.0);
        // Neither a version nor a UTF-8 name begins with this byte.
        (start().bytes(), start().u8(u8::MAX).bytes())
    })
}
