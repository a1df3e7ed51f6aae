//! Queries of a message shard.

use bytes::Bytes;
use throng_protocol::block::{Block, BlockVersions};
use throng_protocol::cluster::{EntryRange, Page, PageState};
use throng_protocol::ids::{ChannelNumber, ClientMessageId, Epoch, Position, Seq, Ts, UserNumber};
use throng_protocol::limits::PAGE_BYTES_TARGET;
use throng_protocol::model::{ChannelInfo, EntryKind, GrantClaims, StoredOptions};

use crate::error::ApplyError;
use crate::message::changes::{self, ChangesQuery};
use crate::message::page::PageQuery;
use crate::message::rights::{self, GrantCheck};
use crate::message::{access, dedupe, page as pages, retention, shard_clock, signal as signals, versions};
use crate::outcome::{Verdict, verdict};
use crate::record::{ChangeStateRecord, EntryRecord, LogRecord, TailRecord, key_part, read, read_present};
use crate::view::View;
use crate::{backfill, keys};

/// The bounds of a channel's log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ChannelHead {
    pub epoch: Epoch,
    /// The last entry; 0 for an empty log.
    pub head: Seq,
    /// The oldest retained entry; `head + 1` if there is none.
    pub oldest: Seq,
    /// The log's time. The next entry gets a later timestamp.
    pub last_ts: Ts,
}

/// A channel whose log is on this shard.
pub fn channel(view: &dyn View, channel: ChannelNumber) -> Result<Option<ChannelInfo>, ApplyError> {
    Ok(read::<LogRecord>(view, &keys::log(channel))?.map(|record| record.info))
}

/// The bounds of a channel's log; `None` if it is not on this shard.
pub fn channel_head(view: &dyn View, channel: ChannelNumber) -> Result<Option<ChannelHead>, ApplyError> {
    let Some(log) = read::<LogRecord>(view, &keys::log(channel))? else {
        return Ok(None);
    };
    let tail: TailRecord = read_present(view, &keys::tail(channel))?;
    Ok(Some(ChannelHead {
        epoch: log.epoch,
        head: tail.head,
        oldest: tail.oldest,
        last_ts: tail.last_ts,
    }))
}

/// The part of a channel's log that `query` describes; `None` if the channel's log is not on this
/// shard.
pub fn page(view: &dyn View, channel: ChannelNumber, query: &PageQuery) -> Result<Option<Page>, ApplyError> {
    pages::page(view, channel, query)
}

/// Like [`page`], but an edit has no body if a later one has superseded it, or if its message is in the page.
pub fn compact_page(
    view: &dyn View,
    channel: ChannelNumber,
    query: &PageQuery,
) -> Result<Option<Page>, ApplyError> {
    pages::page_with(view, channel, query, true)
}

/// The range of a page, with the versions of its blocks and of the additional blocks in `extra_blocks`; `None` if the log is not on this
/// shard.
pub fn page_range(
    view: &dyn View,
    channel: ChannelNumber,
    query: &PageQuery,
    extra_blocks: &[Block],
) -> Result<Option<PageState>, ApplyError> {
    pages::page_range(view, channel, query, extra_blocks)
}

/// A range of entries for an edge's history cache, up to about `bytes_target`; `None` if the log is not on this shard or has another epoch.
pub fn read_range(
    view: &dyn View,
    channel: ChannelNumber,
    epoch: Epoch,
    range: (Seq, Seq),
    bytes_target: usize,
) -> Result<Option<EntryRange>, ApplyError> {
    pages::read_range(view, channel, epoch, range, bytes_target)
}

/// The current state of the changed messages in a range; `None` if the log is not on this shard or has another epoch.
pub fn changes(
    view: &dyn View,
    channel: ChannelNumber,
    query: &ChangesQuery,
) -> Result<Option<Page>, ApplyError> {
    changes::changes(view, channel, query)
}

/// The blocks of a range in which messages have changed; `None` if the log is not on this shard or has another epoch.
pub fn versions(
    view: &dyn View,
    channel: ChannelNumber,
    query: &ChangesQuery,
) -> Result<Option<BlockVersions>, ApplyError> {
    versions::versions(view, channel, query)
}

/// The entry that used an idempotency key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SentEntry {
    pub epoch: Epoch,
    pub seq: Seq,
    pub ts: Ts,
    /// For a change, the previous change of its target; 0 for none, and for a message.
    pub before: Seq,
}

/// Looks up a user's idempotency key, as of the last stored shard clock; `None` if it is unused or has expired.
pub fn find_by_idempotency_key(
    view: &dyn View,
    channel: ChannelNumber,
    sender: UserNumber,
    id: ClientMessageId,
) -> Result<Option<SentEntry>, ApplyError> {
    let Some(log) = read::<LogRecord>(view, &keys::log(channel))? else {
        return Ok(None);
    };
    let tail: TailRecord = read_present(view, &keys::tail(channel))?;
    let stored = dedupe::find_entry(view, &tail, &keys::idempotency(channel, sender, id))?;
    let Some((seq, ts)) = stored else {
        return Ok(None);
    };
    let entry = read::<EntryRecord>(view, &keys::entry(channel, seq))?;
    Ok(Some(SentEntry {
        epoch: log.epoch,
        seq,
        ts,
        before: entry.map_or(Seq(0), |entry| entry.before),
    }))
}

/// The current state of the messages at some seqs, for a reader or (`None`) the app; `None` if the log is not on this shard or has another
/// epoch.
pub fn messages(
    view: &dyn View,
    channel: ChannelNumber,
    epoch: Epoch,
    seqs: &[Seq],
    reader: Option<UserNumber>,
) -> Result<Option<Page>, ApplyError> {
    changes::messages(view, channel, epoch, seqs, reader)
}

/// A page of a message's key-value extensions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExtensionsPage {
    pub epoch: Epoch,
    /// The last change of the message; 0 for none.
    pub version: Seq,
    /// Keys and their values, ascending.
    pub expansion: Vec<(String, String)>,
    /// Whether more keys follow.
    pub more: bool,
}

/// A message's extensions with keys after `after`, which is empty for the first page. `None` if this shard has no such message that the
/// reader may see. A `reader` of `None` is the app.
pub fn extensions(
    view: &dyn View,
    channel: ChannelNumber,
    target: Position,
    after: &str,
    reader: Option<UserNumber>,
) -> Result<Option<ExtensionsPage>, ApplyError> {
    let log = read::<LogRecord>(view, &keys::log(channel))?;
    let Some(log) = log.filter(|log| log.epoch == target.epoch) else {
        return Ok(None);
    };
    let tail: TailRecord = read_present(view, &keys::tail(channel))?;
    let entry = read::<EntryRecord>(view, &keys::entry(channel, target.seq))?;
    let retained = entry.filter(|_| target.seq >= tail.oldest);
    if retained.is_none_or(|entry| entry.kind != EntryKind::Message || !entry.is_readable_by(reader)) {
        return Ok(None);
    }
    let change_state: ChangeStateRecord =
        read(view, &keys::change_state(channel, target.seq))?.unwrap_or_default();
    let (extensions, more) = changes::extensions(view, channel, target.seq, after, PAGE_BYTES_TARGET)?;
    Ok(Some(ExtensionsPage {
        epoch: log.epoch,
        version: change_state.version,
        expansion: extensions,
        more,
    }))
}

/// Whether a retained entry is targeted, and `user` may not read it.
pub fn is_hidden_from(
    view: &dyn View,
    channel: ChannelNumber,
    seq: Seq,
    user: UserNumber,
) -> Result<bool, ApplyError> {
    // The tombstone of a removed entry has no targets.
    let tail = read::<TailRecord>(view, &keys::tail(channel))?;
    if tail.is_none_or(|tail| seq < tail.oldest) {
        return Ok(false);
    }
    let entry = read::<EntryRecord>(view, &keys::entry(channel, seq))?;
    Ok(entry.is_some_and(|entry| !entry.is_visible_to(user)))
}

/// The targets and the sender of a targeted message that `user` may read; empty for any other position.
#[doc(hidden)]
pub fn targeted_readers(
    view: &dyn View,
    channel: ChannelNumber,
    seq: Seq,
    user: UserNumber,
) -> Result<Vec<UserNumber>, ApplyError> {
    let entry = read::<EntryRecord>(view, &keys::entry(channel, seq))?;
    let Some(entry) = entry.filter(|entry| entry.is_targeted() && entry.is_visible_to(user)) else {
        return Ok(Vec::new());
    };
    let mut readers = entry
        .qualities
        .map(|options| options.target_numbers)
        .unwrap_or_default();
    readers.push(entry.sender_number);
    Ok(readers)
}

/// The options of a stored message, with its current mentions; `None` if it has none, or does not exist.
pub fn message_options(
    view: &dyn View,
    channel: ChannelNumber,
    seq: Seq,
) -> Result<Option<Box<StoredOptions>>, ApplyError> {
    let entry = read::<EntryRecord>(view, &keys::entry(channel, seq))?;
    Ok(entry.and_then(|entry| entry.qualities))
}

/// Validates a grant for reading one channel; `None` if the channel's log is not on this shard.
pub fn check_channel_read(
    view: &dyn View,
    channel: ChannelNumber,
    claims: &GrantClaims,
) -> Result<Option<GrantCheck>, ApplyError> {
    let Some(log) = read::<LogRecord>(view, &keys::log(channel))? else {
        return Ok(None);
    };
    Ok(Some(match rights::check_read(view, claims)? {
        GrantCheck::Held => access::check_access(view, &log, claims)?,
        other => other,
    }))
}

/// Validates a grant for reading the public channels of its group.
pub fn check_group_read(view: &dyn View, claims: &GrantClaims) -> Result<GrantCheck, ApplyError> {
    rights::check_read(view, claims)
}

/// Authorizes a signal to a channel or to the whole group. Returns the version of the group's last fence on this shard, or the refusal that
/// a message would get. The result is meaningless if the group has no channel here.
pub fn signal(
    view: &dyn View,
    channel: Option<ChannelNumber>,
    claims: &GrantClaims,
    now_ms: u64,
) -> Result<Verdict<u64>, ApplyError> {
    verdict(signals::authorize_signal(view, channel, claims, now_ms))
}

/// Authorizes a signal to a group of which this shard may have no state.
pub fn signal_by_grant(
    view: &dyn View,
    claims: &GrantClaims,
    now_ms: u64,
) -> Result<Verdict<()>, ApplyError> {
    verdict(signals::authorize_by_grant(view, claims, now_ms))
}

/// Whether the leader must propose a retention pass to report its time, because the shard clock is missing or has not been updated lately.
pub fn needs_clock_update(view: &dyn View, now_ms: u64) -> Result<bool, ApplyError> {
    shard_clock::needs_time_report(view, now_ms)
}

/// Examines the next `limit` channels after `after` that have a retention policy or tombstones. Returns those that need a retention pass,
/// and the last one examined; that is `None` if no channel was left to examine.
pub fn retention_due(
    view: &dyn View,
    after: ChannelNumber,
    now_ms: u64,
    limit: usize,
) -> Result<(Vec<ChannelNumber>, Option<ChannelNumber>), ApplyError> {
    let (from, to) = keys::retained_after(after);
    let mut due = Vec::new();
    let mut last = None;
    for (key, _) in view.scan(&from, &to, limit)? {
        let channel = key_part(&key, keys::retained_channel, "channel")?;
        if retention::is_due(view, channel, now_ms)? {
            due.push(channel);
        }
        last = Some(channel);
    }
    Ok((due, last))
}

/// The next channels for retention passes after a cursor, which is empty at first, and the next cursor; that is `None` at the end. It reads
/// at most `limit` expired timers or, until their backfill is complete, examines as many channels like [`retention_due`].
#[doc(hidden)]
pub fn due_channels(
    view: &dyn View,
    cursor: &[u8],
    now_ms: u64,
    limit: usize,
) -> Result<(Vec<ChannelNumber>, Option<Bytes>), ApplyError> {
    if backfill::is_done(view)? {
        return retention::timers::expired(view, cursor, now_ms, limit);
    }
    let after = keys::retained_channel(cursor).unwrap_or_default();
    let (due, last) = retention_due(view, after, now_ms, limit)?;
    Ok((
        due,
        last.map(|last| Bytes::copy_from_slice(&keys::retained(last))),
    ))
}
