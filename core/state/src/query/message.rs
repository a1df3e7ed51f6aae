//! Queries of a message shard.

use throng_protocol::block::{Block, BlockVersions};
use throng_protocol::cluster::{Page, PagePlace, Stretch};
use throng_protocol::ids::{ChannelNumber, ClientMessageId, Epoch, Position, Seq, Ts, UserNumber};
use throng_protocol::limits::PAGE_BYTES_TARGET;
use throng_protocol::model::{ChannelInfo, EntryKind, GrantClaims};

use crate::message::access;
use crate::message::changes::{self, ChangesWanted};
use crate::message::dedupe;
use crate::message::lived;
use crate::message::page::{self as pages, PageWanted};
use crate::message::retention;
use crate::message::rights::{self, Right};
use crate::message::signal as signals;
use crate::message::versions;
use crate::outcome::verdict;
use crate::record::{ChangedRecord, EntryRecord, LogRecord, TailRecord, corrupt, read, read_present};
use crate::{ApplyError, Verdict, View, keys};

/// The ends of a channel's log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ChannelHead {
    /// The incarnation of the log.
    pub epoch: Epoch,
    /// The last entry; 0 for an empty log.
    pub head: Seq,
    /// The oldest entry kept; one after the head in an empty log.
    pub oldest: Seq,
    /// The time of the log: the next entry is later.
    pub last_ts: Ts,
}

/// A channel whose log is on this shard.
pub fn channel(view: &dyn View, channel: ChannelNumber) -> Result<Option<ChannelInfo>, ApplyError> {
    Ok(read::<LogRecord>(view, &keys::log(channel))?.map(|record| record.info))
}

/// The ends of a channel's log; `None` if it is not on this shard.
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

/// The part of a channel's log that `wanted` describes; `None` if the channel's log is not on this
/// shard.
pub fn page(
    view: &dyn View,
    channel: ChannelNumber,
    wanted: &PageWanted,
) -> Result<Option<Page>, ApplyError> {
    pages::page(view, channel, wanted)
}

/// Where a page lies, with the versions of its blocks and of others; `None` if the channel's log is not on this shard.
pub fn page_place(
    view: &dyn View,
    channel: ChannelNumber,
    wanted: &PageWanted,
    beside: &[Block],
) -> Result<Option<PagePlace>, ApplyError> {
    pages::place(view, channel, wanted, beside)
}

/// Entries `from..to` of a log, up to about so many bytes, for whoever keeps them; `None` if the channel's log is not on this
/// shard or of another epoch.
pub fn stretch(
    view: &dyn View,
    channel: ChannelNumber,
    epoch: Epoch,
    range: (Seq, Seq),
    bytes_target: usize,
) -> Result<Option<Stretch>, ApplyError> {
    pages::stretch(view, channel, epoch, range, bytes_target)
}

/// The messages of a range that have changed, as they are now; `None` if the channel's log is not on this
/// shard or of another epoch.
pub fn changes(
    view: &dyn View,
    channel: ChannelNumber,
    wanted: &ChangesWanted,
) -> Result<Option<Page>, ApplyError> {
    changes::changes(view, channel, wanted)
}

/// The blocks of a range in which messages have changed; `None` if the channel's log is not on this shard or of another
/// epoch.
pub fn versions(
    view: &dyn View,
    channel: ChannelNumber,
    wanted: &ChangesWanted,
) -> Result<Option<BlockVersions>, ApplyError> {
    versions::versions(view, channel, wanted)
}

/// What is stored under a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Sent {
    /// The incarnation of the log.
    pub epoch: Epoch,
    /// The entry.
    pub seq: Seq,
    /// Its time stamp.
    pub ts: Ts,
    /// Of a change, the last one of its target before it; 0 for none, and for a message.
    pub before: Seq,
}

/// What is stored under a key of a user, by the time that the shard was told last; `None` for a key that is not known
/// or not known any more.
pub fn sent(
    view: &dyn View,
    channel: ChannelNumber,
    sender: UserNumber,
    id: ClientMessageId,
) -> Result<Option<Sent>, ApplyError> {
    let Some(log) = read::<LogRecord>(view, &keys::log(channel))? else {
        return Ok(None);
    };
    let tail: TailRecord = read_present(view, &keys::tail(channel))?;
    let stored = dedupe::stored(view, &tail, &keys::sent(channel, sender, id))?;
    let Some((seq, ts)) = stored else {
        return Ok(None);
    };
    let entry = read::<EntryRecord>(view, &keys::entry(channel, seq))?;
    Ok(Some(Sent {
        epoch: log.epoch,
        seq,
        ts,
        before: entry.map_or(Seq(0), |entry| entry.before),
    }))
}

/// The messages at some places, as they are now for a reader, or for the app itself; `None` if the channel's log is not on
/// this shard or of another epoch.
pub fn messages(
    view: &dyn View,
    channel: ChannelNumber,
    epoch: Epoch,
    places: &[Seq],
    reader: Option<UserNumber>,
) -> Result<Option<Page>, ApplyError> {
    changes::messages(view, channel, epoch, places, reader)
}

/// Keys of a message's expansion.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Expansion {
    /// The incarnation of the log.
    pub epoch: Epoch,
    /// The last change of the message; 0 for none.
    pub version: Seq,
    /// Keys and their values, ascending.
    pub expansion: Vec<(String, String)>,
    /// Whether there are more after the last.
    pub more: bool,
}

/// The keys of a message's expansion after one, or after the empty one; `None` if there is no such message
/// for the reader on this shard; without a reader, for the app itself.
pub fn expansion(
    view: &dyn View,
    channel: ChannelNumber,
    target: Position,
    after: &str,
    reader: Option<UserNumber>,
) -> Result<Option<Expansion>, ApplyError> {
    let log = read::<LogRecord>(view, &keys::log(channel))?;
    let Some(log) = log.filter(|log| log.epoch == target.epoch) else {
        return Ok(None);
    };
    let tail: TailRecord = read_present(view, &keys::tail(channel))?;
    let entry = read::<EntryRecord>(view, &keys::entry(channel, target.seq))?;
    let kept = entry.filter(|_| target.seq >= tail.oldest);
    if kept.is_none_or(|entry| entry.kind != EntryKind::Message || !entry.is_open_to(reader)) {
        return Ok(None);
    }
    let changed: ChangedRecord = read(view, &keys::changed(channel, target.seq))?.unwrap_or_default();
    let (expansion, more) = changes::expansion(view, channel, target.seq, after, PAGE_BYTES_TARGET)?;
    Ok(Some(Expansion {
        epoch: log.epoch,
        version: changed.version,
        expansion,
        more,
    }))
}

/// Whether an entry is kept that a user may not read: what it is, is not told to them.
pub fn is_for_others(
    view: &dyn View,
    channel: ChannelNumber,
    seq: Seq,
    user: UserNumber,
) -> Result<bool, ApplyError> {
    // What retention has left of an entry is for nobody.
    let tail = read::<TailRecord>(view, &keys::tail(channel))?;
    if tail.is_none_or(|tail| seq < tail.oldest) {
        return Ok(false);
    }
    let entry = read::<EntryRecord>(view, &keys::entry(channel, seq))?;
    Ok(entry.is_some_and(|entry| !entry.is_for(user)))
}

/// What a grant is worth for reading one channel; `None` if the channel's log is not on this shard.
pub fn right_in(
    view: &dyn View,
    channel: ChannelNumber,
    claims: &GrantClaims,
) -> Result<Option<Right>, ApplyError> {
    let Some(log) = read::<LogRecord>(view, &keys::log(channel))? else {
        return Ok(None);
    };
    Ok(Some(match rights::to_read(view, claims)? {
        Right::Held => access::judge(view, &log, claims)?,
        other => other,
    }))
}

/// What a grant is worth for reading channels of its group that are not private.
pub fn right_to_read(view: &dyn View, claims: &GrantClaims) -> Result<Right, ApplyError> {
    rights::to_read(view, claims)
}

/// Whether the user of a grant may signal in a channel, or to the whole group: the version of the last fence of the
/// group that this shard knows, or the refusal that a message would get. Of a group without a channel here it says nothing.
pub fn signal(
    view: &dyn View,
    channel: Option<ChannelNumber>,
    claims: &GrantClaims,
    now_ms: u64,
) -> Result<Verdict<u64>, ApplyError> {
    verdict(signals::judge(view, channel, claims, now_ms))
}

/// Whether a grant lets its user signal to its group, of which this shard may know nothing.
pub fn signal_by_grant(
    view: &dyn View,
    claims: &GrantClaims,
    now_ms: u64,
) -> Result<Verdict<()>, ApplyError> {
    verdict(signals::judge_grant(view, claims, now_ms))
}

/// Whether a sweep is to tell the shard the time, since nobody has for long.
pub fn is_to_be_told(view: &dyn View, now_ms: u64) -> Result<bool, ApplyError> {
    lived::is_to_be_told(view, now_ms)
}

/// Channels that a sweep would find something to do in, among the next `limit` after one that do not keep everything;
/// and the last of those, `None` at the end.
pub fn sweeps_due(
    view: &dyn View,
    after: ChannelNumber,
    now_ms: u64,
    limit: usize,
) -> Result<(Vec<ChannelNumber>, Option<ChannelNumber>), ApplyError> {
    let (from, to) = keys::retained_after(after);
    let (mut due, mut last) = (Vec::new(), None);
    for (key, _) in view.scan(&from, &to, limit)? {
        let channel = keys::retained_channel(&key)
            .ok_or_else(|| corrupt(&key, "the key has no valid channel".to_owned()))?;
        if retention::is_due(view, channel, now_ms)? {
            due.push(channel);
        }
        last = Some(channel);
    }
    Ok((due, last))
}
