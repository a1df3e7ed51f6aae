//! Record keys of user erasure.

use throng_protocol::cluster::NameDigest;

use super::*;

pub(crate) const ERASURES: u8 = 0x18;
pub(crate) const ERASURE: u8 = 0x19;
pub(crate) const ERASURE_JOB: u8 = 0x1a;
pub(crate) const ERASURE_NOTICE: u8 = 0x1b;
const REWRITTEN: u8 = 0x5e;
pub(crate) const ERASED: u8 = 0xe0;

/// The management tables whose keys end with the number of a user who may no longer be a member, and the references of events.
pub(crate) const SCRUBBED_MANAGEMENT: [u8; 6] = [LEDGER, LISTED, IN_USER_GROUP, BLOCKED_USER, EVENT, BAN];

/// The message tables that refer to users. Entries come first, because an edit copies the sender's name into a new mention.
pub(crate) const SCRUBBED_MESSAGE: [u8; 6] = [ENTRY, FENCE, LET_IN, MENTION, EVENT, REPORT];

/// The session tables that refer to other users than their owner.
pub(crate) const SCRUBBED_SESSION: [u8; 1] = [USER_MENTION];

/// The salt of name digests, and the position of the last notice.
pub fn erasures() -> Key {
    Parts::new(ERASURES).done()
}

fn of_digest(tag: u8, digest: NameDigest) -> Parts {
    let mut parts = Parts::new(tag);
    parts.0.extend_from_slice(&digest.0);
    parts
}

/// The last erasure under a name.
pub fn erasure(digest: NameDigest) -> Key {
    of_digest(ERASURE, digest).done()
}

/// An erasure with messages that a later one under the same name has replaced. Its number stands in for the digest.
pub(crate) fn replaced_erasure(number: UserNumber) -> Key {
    erasure(NameDigest(u128::from(number.0).to_be_bytes()))
}

/// The last erasures of all names and the replaced ones, as a range.
pub fn last_erasures() -> (Bytes, Bytes) {
    (Parts::new(ERASURE).bytes(), Parts::new(ERASURE + 1).bytes())
}

/// An unfinished job.
pub fn erasure_job(digest: NameDigest, number: UserNumber) -> Key {
    of_digest(ERASURE_JOB, digest).u64(number.0).done()
}

/// All unfinished jobs, as a range.
pub fn erasure_jobs() -> (Bytes, Bytes) {
    (
        Parts::new(ERASURE_JOB).bytes(),
        Parts::new(ERASURE_JOB + 1).bytes(),
    )
}

/// A notice for edges.
pub fn erasure_notice(position: u64) -> Key {
    Parts::new(ERASURE_NOTICE).u64(position).done()
}

/// The last in-place rewrite of a channel's entries.
pub fn rewritten(channel: ChannelNumber) -> Key {
    Parts::new(REWRITTEN).u64(channel.0).done()
}

/// The tombstone of an erased user.
pub fn erased(number: UserNumber) -> Key {
    Parts::new(ERASED).u64(number.0).done()
}

/// All records of a session shard that are keyed by a user's name, as ranges.
pub(crate) fn of_session_user(app: &AppId, user: &UserId) -> Vec<(Bytes, Bytes)> {
    let range = |table| {
        let start = Parts::of_user(table, app, user).0;
        let mut end = start.clone();
        // The name ends with a zero byte.
        if let Some(last) = end.last_mut() {
            *last = 1;
        }
        (Bytes::copy_from_slice(&start), Bytes::copy_from_slice(&end))
    };
    (USER_MENTIONS..=KEPT_CHANNEL).map(range).collect()
}

/// The app and user at the start of a key; `None` if it does not start with two valid names.
pub(crate) fn user_of(key: &[u8]) -> Option<(AppId, UserId)> {
    let (app, name) = group_of(key)?;
    Some((app, UserId::new(name.as_str()).ok()?))
}

/// The user of a key in [`of_session_user`]; `None` for any other key.
pub(crate) fn owner_name(key: &[u8]) -> Option<(AppId, UserId)> {
    (USER_MENTIONS..=KEPT_CHANNEL)
        .contains(&table(key))
        .then(|| user_of(key))?
}

/// The user of a key of a profile, a device, a sign-out, notification settings or an inbox; `None` for any other key.
pub(crate) fn owner_number(key: &[u8]) -> Option<UserNumber> {
    match key {
        [
            PROFILE | USER_SETTINGS | GROUP_SETTINGS | DEVICE | SIGN_OUT | INBOX_BLOCK..=INBOX_PURGED,
            parts @ ..,
        ] => Some(UserNumber(u64::from_be_bytes(*parts.first_chunk()?))),
        _ => None,
    }
}

/// The number that a key ends with.
pub(crate) fn last_number(key: &[u8]) -> Option<u64> {
    key.last_chunk().copied().map(u64::from_be_bytes)
}

/// The channel and seq of a key of [`entry`]; `None` for any other key.
pub(crate) fn entry_place(key: &[u8]) -> Option<(ChannelNumber, Seq)> {
    let channel = key.strip_prefix(&[ENTRY])?.first_chunk().copied()?;
    Some((ChannelNumber(u64::from_be_bytes(channel)), entry_seq(key)?))
}

/// The message of a key of [`expansion`](super::expansion); `None` for any other key.
pub(crate) fn expansion_place(key: &[u8]) -> Option<(ChannelNumber, Seq)> {
    let (channel, rest) = key.strip_prefix(&[EXPANSION])?.split_first_chunk()?;
    let seq = Seq(u64::from_be_bytes(*rest.first_chunk()?));
    Some((ChannelNumber(u64::from_be_bytes(*channel)), seq))
}
