//! Record keys of bans, and of the scans that delete the messages of banned users.

use throng_protocol::ids::GroupRef;

use super::*;

pub(crate) const BAN: u8 = 0xc8;
const BAN_COUNT: u8 = 0xc9;
const BAN_EXPIRY: u8 = 0xca;
const MESSAGE_SCAN: u8 = 0xcb;
const SCAN_TARGET: u8 = 0xcc;

pub(crate) fn ban(of: GroupRef<'_>, number: UserNumber) -> Key {
    Parts::of_group(BAN, of.app, of.group).u64(number.0).done()
}

/// A group's bans of users with a greater number, as a range.
pub(crate) fn bans_after(of: GroupRef<'_>, after: UserNumber) -> (Bytes, Bytes) {
    behind(&ban(of, after), &ban(of, UserNumber(u64::MAX)))
}

/// The ranges of a group's bans and their count.
pub(crate) fn bans_of(of: GroupRef<'_>) -> [(Bytes, Bytes); 2] {
    [BAN, BAN_COUNT].map(|table| within_group(table, of.app, of.group))
}

/// The user of a key of [`ban`]; `None` for any other key.
pub(crate) fn banned_number(key: &[u8]) -> Option<UserNumber> {
    last_number(key.strip_prefix(&[BAN])?).map(UserNumber)
}

pub(crate) fn ban_count(of: GroupRef<'_>) -> Key {
    Parts::of_group(BAN_COUNT, of.app, of.group).done()
}

/// The index entry of the key of a [`ban`] that ends at `until_ms`; `None` for a permanent ban.
pub(crate) fn ban_expiry(ban: &[u8], until_ms: u64) -> Option<Key> {
    let parts = ban.strip_prefix(&[BAN]).filter(|_| until_ms != 0)?;
    let start = Parts::new(BAN_EXPIRY).u64(until_ms).done();
    Some(Key::from_vec([&start[..], parts].concat()))
}

/// The inverse of [`ban_expiry`].
pub(crate) fn ban_of_expiry(key: &[u8]) -> Option<Key> {
    let parts = key.strip_prefix(&[BAN_EXPIRY])?.get(8..)?;
    Some(Key::from_vec([&[BAN][..], parts].concat()))
}

/// The index entries of the bans that have expired by `now_ms`, as a range.
pub(crate) fn expired_bans(now_ms: u64) -> (Bytes, Bytes) {
    let start = |until_ms| Parts::new(BAN_EXPIRY).u64(until_ms).bytes();
    (start(0), start(now_ms.saturating_add(1)))
}

/// A scan, whose id is the log index of the command that queued it.
pub(crate) fn message_scan(of: GroupRef<'_>, id: u64) -> Key {
    Parts::of_group(MESSAGE_SCAN, of.app, of.group).u64(id).done()
}

/// A group's scans, as a range.
pub(crate) fn message_scans(of: GroupRef<'_>) -> (Bytes, Bytes) {
    within_group(MESSAGE_SCAN, of.app, of.group)
}

/// The scans of the groups after one, or of all groups, as a range.
pub(crate) fn message_scans_after(after: Option<GroupRef<'_>>) -> (Bytes, Bytes) {
    let from = after.map_or_else(|| Parts::new(MESSAGE_SCAN).bytes(), |of| message_scans(of).1);
    (from, Parts::new(MESSAGE_SCAN + 1).bytes())
}

/// A user whose messages a scan deletes.
pub(crate) fn scan_target(scan: u64, number: UserNumber) -> Key {
    Parts::new(SCAN_TARGET).u64(scan).u64(number.0).done()
}

/// All targets of a scan, as a range.
pub(crate) fn scan_targets(scan: u64) -> (Bytes, Bytes) {
    let start = |scan| Parts::new(SCAN_TARGET).u64(scan).bytes();
    (start(scan), start(scan.saturating_add(1)))
}
