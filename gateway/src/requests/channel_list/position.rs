//! The inbox position in a list version: which records the client has received. No IO.
//!
//! A *pass* reads the records after `after`, newest first. A record that changes meanwhile moves above the pass, into the next one.
//! Changes that write no record *rewind* the position, so that the affected rows are sent again.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use throng_protocol::cluster::inbox::{INBOX_PAGE_MAX, InboxOrigin, InboxPage, InboxRange};
use throng_protocol::ids::ShardId;
use throng_protocol::notify::{NotifyLevel, NotifySetting};

/// The first byte of a version that consists of a position and a `ListVersion`, whose own forms are 1 and 2.
const FORMAT_TAG: u8 = 3;

/// The inputs that all rows share.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct RowInputs {
    /// The log index of the last `MarkAllRead`. The highest bit is set if direct chats are exempt from `levels`.
    pub revision: u64,
    pub titles: bool,
    /// With levels: the user's global setting and the app's default.
    pub levels: Option<(Option<NotifySetting>, Option<NotifyLevel>)>,
}

/// The default is that of a client without capped groups. Clients can forge every field, which only affects their own lists.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::requests) struct InboxPosition {
    /// `None` until the first page.
    origin: Option<InboxOrigin>,
    /// The records up to this version have been sent or skipped.
    after: u64,
    /// A pass in progress: the inbox version at its start, and the exclusive upper bound of its next page.
    pass: Option<(u64, u64)>,
    /// The client holds no group whose removal has a version up to this one.
    clean: u64,
    basis: RowInputs,
    /// The first expiry of a level that was sent, in Unix milliseconds, and the lowest version of a record with an expiring level.
    expiry: Option<(u64, u64)>,
    /// The lowest version of a record that an outage has left unsent.
    skipped: Option<u64>,
    /// The shards of the client's capped groups that are down.
    pub(super) missing: BTreeSet<ShardId>,
    /// The next response is left to super groups, for which the last one had no room.
    pub(super) is_paused: bool,
    /// The latest log index at which each message shard has counted a row.
    pub(super) shards: BTreeMap<ShardId, u64>,
}

impl InboxPosition {
    /// Splits a client's version into its position and the encoded `ListVersion`.
    pub fn split(version: &[u8]) -> (Option<Self>, &[u8]) {
        match version.strip_prefix(&[FORMAT_TAG]).map(postcard::take_from_bytes) {
            Some(Ok((position, rest))) => (Some(position), rest),
            _ => (None, version),
        }
    }

    /// The log indexes that `MarkAllRead` covers.
    pub fn counted(self) -> impl Iterator<Item = (ShardId, u64)> {
        let Self { shards, missing, .. } = self;
        shards
            .into_iter()
            .filter(move |(shard, _)| !missing.contains(shard))
    }

    /// The bytes that precede the `ListVersion`.
    pub(super) fn encode(&self) -> Vec<u8> {
        postcard::to_vec(&(FORMAT_TAG, self)).expect("encoding into memory cannot fail")
    }

    /// The records of the next page.
    pub(super) fn range(&self) -> InboxRange {
        InboxRange {
            after: self.after,
            before: self.pass.map_or(u64::MAX, |(_, before)| before),
            newest_first: true,
            limit: u32::try_from(INBOX_PAGE_MAX).unwrap_or(u32::MAX),
        }
    }

    /// Whether it belongs to the page's inbox, and has missed no removal that is now purged.
    pub(super) fn is_valid_for(&self, page: &InboxPage) -> bool {
        let newest = self.pass.map_or(self.after, |(top, _)| top).max(self.clean);
        self.origin
            .is_none_or(|origin| origin == page.origin && newest <= page.version && page.purged <= self.clean)
    }

    /// Rewinds as far as a changed basis or an expired level requires.
    pub(super) fn revalidate(&mut self, inputs: RowInputs, now_ms: u64) {
        if std::mem::replace(&mut self.basis, inputs) != inputs {
            self.expiry = None;
            self.rewind(0);
        }
        if let Some((_, version)) = self.expiry.take_if(|(at_ms, _)| *at_ms <= now_ms) {
            self.rewind(version);
        }
    }

    pub(super) fn expiry_ms(&self) -> Option<u64> {
        self.expiry.map(|(at_ms, _)| at_ms)
    }

    /// A level in the group of the record with this version expires.
    pub(super) fn add_expiry(&mut self, version: u64, at_ms: u64) {
        let (first_ms, lowest) = self.expiry.unwrap_or((at_ms, version));
        self.expiry = Some((first_ms.min(at_ms), lowest.min(version)));
    }

    /// The record with this version must be read again when a shard is back.
    pub(super) fn skip(&mut self, version: u64, shard: ShardId) {
        self.skipped = Some(self.skipped.map_or(version, |lowest| lowest.min(version)));
        self.missing.insert(shard);
    }

    /// One of the missing shards is back.
    pub(super) fn retry_skipped(&mut self) {
        self.missing.clear();
        if let Some(version) = self.skipped.take() {
            self.rewind(version);
        }
    }

    /// Moves past the first `count` records of a page. Returns whether further ones are due.
    pub(super) fn advance(&mut self, page: &InboxPage, count: usize) -> bool {
        let top = self.pass.take().map_or(page.version, |(top, _)| top);
        if self.origin.replace(page.origin).is_none() {
            self.clean = top;
        }
        let last = page.rows.iter().take(count).next_back();
        if let Some(last) = last.filter(|_| page.more || count < page.rows.len()) {
            self.pass = Some((top, last.version));
            return true;
        }
        self.after = top;
        if self.skipped.is_none() {
            self.clean = top;
        }
        page.version > top
    }

    /// Starts a pass that includes this version. Records only move up, so it finds the one that had it.
    fn rewind(&mut self, version: u64) {
        (self.after, self.pass) = (self.after.min(version.saturating_sub(1)), None);
    }
}

#[cfg(test)]
mod tests {
    use throng_protocol::cluster::ListVersion;

    use super::*;

    #[test]
    fn a_version_with_an_inbox_is_below_800_bytes_at_20_shards() {
        // More than a million log entries per second for 17 years.
        const LARGE: u64 = (1 << 49) - 1;
        let shards: BTreeMap<_, _> = (1_000..1_020).map(|shard| (ShardId(shard), LARGE)).collect();
        let level = NotifyLevel::None;
        let position = InboxPosition {
            origin: Some(InboxOrigin::default()),
            after: LARGE,
            pass: Some((LARGE, LARGE)),
            clean: LARGE,
            basis: RowInputs {
                revision: LARGE,
                titles: true,
                levels: Some((Some(NotifySetting::until(level, u64::MAX)), Some(level))),
            },
            expiry: Some((u64::MAX, LARGE)),
            skipped: Some(LARGE),
            missing: shards.keys().copied().collect(),
            is_paused: true,
            shards: shards.clone(),
        };
        let list = ListVersion {
            session: LARGE,
            shards,
            // All 32 buckets, and the entries for the owner, the names and a partial list.
            groups: (0..36).map(|key| (key, 0)).collect(),
        };
        let bytes = position.encode().len() + list.encode_in(u32::MAX).len();
        assert!(bytes < 800, "{bytes}");
    }
}
