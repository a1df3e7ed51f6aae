//! Queries of unread counts.

use throng_planted::injected_bug;
use throng_protocol::cluster::threads::ThreadUnread;
use throng_protocol::cluster::{ChannelUnread, LastEntry, UnreadQuery};
use throng_protocol::ids::{ChannelNumber, Seq, Ts, UserNumber};
use throng_protocol::limits::LIST_BODY_BYTES_MAX;
use throng_protocol::model::{GrantClaims, Hole};

use super::followed_threads::{ThreadReader, has_threads};
use crate::error::ApplyError;
use crate::limits::LEADER_SKEW_MS;
use crate::message::last::last_message;
use crate::message::page::prev_seq;
use crate::message::search::partition_point;
use crate::message::unread;
use crate::message::unread_mentions::{self, MentionCounts};
use crate::record::{
    ChangeStateRecord, EntryRecord, EntryStamp, LogRecord, TailRecord, UpgradedRecord, read, read_present,
};
use crate::view::View;
use crate::{cluster_version, keys};

/// Whether a channel has changed after the log index `since`. Also `true` if its log is not on this shard.
pub fn has_changed(view: &dyn View, channel: ChannelNumber, since: u64) -> Result<bool, ApplyError> {
    let tail = read::<TailRecord>(view, &keys::tail(channel))?;
    let bug_misses_changes = injected_bug!("list_misses_changes");
    Ok(tail.is_none_or(|tail| tail.changed > since && !bug_misses_changes))
}

/// The unread counts of a channel for the holder of a grant. They start after the latest of the read position, the "mark all as read"
/// position and the start of the user's access. A start too far in the future comes from a wrong clock, and is ignored. `None` if the
/// channel's log is not on this shard.
pub fn unread(
    view: &dyn View,
    query: &UnreadQuery,
    claims: &GrantClaims,
    now_ms: u64,
) -> Result<Option<ChannelUnread>, ApplyError> {
    let channel = query.channel;
    let Some(log) = read::<LogRecord>(view, &keys::log(channel))? else {
        return Ok(None);
    };
    let tail: TailRecord = read_present(view, &keys::tail(channel))?;
    // A read position from another epoch does not apply.
    let position = query.position.filter(|position| position.epoch == log.epoch);
    let read_to = position.map_or(Seq(0), |position| position.seq).min(tail.head);
    let read_to = read_to.max(seq_at_index(view, channel, &tail, read_to, query.all)?);
    let mut after = access_start(
        view,
        channel,
        &tail,
        read_to,
        plausible_ms(query.since_ms, now_ms),
    )?;
    if query.since_ms == 0 && !query.again {
        // The start of access is unknown, as for members from before cluster version 2. Messages from before that upgrade then count only
        // after a "mark as unread".
        let upgraded = read::<UpgradedRecord>(view, &keys::upgraded(channel))?.unwrap_or_default();
        after = after.max(upgraded.head);
    }
    let (hidden, hidden_last): (&[Seq], &[Seq]) = if query.hidden_epoch == log.epoch {
        (&query.hidden, &query.hidden_last)
    } else {
        (&[], &[])
    };
    let mut count = unread::count(view, channel, &tail, claims.number, after)?;
    for seq in hidden.iter().filter(|seq| **seq > after && **seq <= tail.head) {
        if tail.is_indexed(*seq)
            && *seq >= tail.oldest
            && unread::is_unread_for(view, channel, *seq, claims.number)?
        {
            count = count.saturating_sub(1);
        }
    }
    let MentionCounts {
        mentions,
        by_name: named,
    } = unread_mentions::count(view, channel, claims, &tail, after, hidden)?;
    Ok(Some(ChannelUnread {
        epoch: log.epoch,
        head: tail.head,
        oldest: tail.oldest,
        read: read_to,
        count,
        mentions,
        named,
        threads: threads(view, (&log, &tail), query, claims, now_ms)?,
        last: if query.last {
            last(view, channel, &tail, claims.number, hidden_last)?
        } else {
            None
        },
    }))
}

/// The user's threads in a channel, if the query requests them.
fn threads(
    view: &dyn View,
    (log, tail): (&LogRecord, &TailRecord),
    query: &UnreadQuery,
    claims: &GrantClaims,
    now_ms: u64,
) -> Result<Vec<ThreadUnread>, ApplyError> {
    let channel = query.channel;
    if !query.threads || !has_threads(view, channel)? || !cluster_version::read(view)?.follows_threads() {
        return Ok(Vec::new());
    }
    let all_read = seq_at_index(view, channel, tail, Seq(0), query.threads_all)?;
    let has_position = query.position.is_some_and(|position| position.epoch == log.epoch);
    let reader = ThreadReader {
        view,
        log,
        claims,
        floor: access_start(
            view,
            channel,
            tail,
            all_read,
            plausible_ms(query.since_ms, now_ms),
        )?,
        head_when_read: if has_position {
            query.head_when_read
        } else {
            Seq(0)
        },
    };
    reader.threads()
}

/// The start of the user's access; 0 if it is so far in the future that its clock was wrong.
pub(super) fn plausible_ms(since_ms: u64, now_ms: u64) -> u64 {
    if since_ms > now_ms.saturating_add(LEADER_SKEW_MS) {
        0
    } else {
        since_ms
    }
}

/// The last entry applied up to the log index `index`, but at least `read` and the last entry that retention has removed. 0 if `index` is 0
/// or no retained entry follows `read`.
pub(super) fn seq_at_index(
    view: &dyn View,
    channel: ChannelNumber,
    tail: &TailRecord,
    read: Seq,
    index: u64,
) -> Result<Seq, ApplyError> {
    let low = read.max(prev_seq(tail.oldest));
    if index == 0 || low >= tail.head {
        return Ok(Seq(0));
    }
    partition_point(view, channel, low, tail.head, |entry| entry.index <= index)
}

/// The latest of the read position, the last entry that retention has removed, and the last entry before the user's access began.
fn access_start(
    view: &dyn View,
    channel: ChannelNumber,
    tail: &TailRecord,
    read: Seq,
    since_ms: u64,
) -> Result<Seq, ApplyError> {
    let read = read.max(prev_seq(tail.oldest));
    let start = Ts(Ts::from_millis(since_ms.saturating_add(1)).0.saturating_sub(1));
    let is_before = || -> Result<bool, ApplyError> {
        if read < tail.oldest || read == tail.head {
            return Ok(read < tail.head);
        }
        Ok(EntryStamp::read(view, &keys::entry(channel, read))?.ts < start)
    };
    if since_ms > 0 && is_before()? {
        partition_point(view, channel, read, tail.head, |entry| entry.ts <= start)
    } else {
        Ok(read)
    }
}

/// The last message that a user may see.
fn last(
    view: &dyn View,
    channel: ChannelNumber,
    tail: &TailRecord,
    user: UserNumber,
    hidden: &[Seq],
) -> Result<Option<LastEntry>, ApplyError> {
    let found = last_message(view, channel, tail, user, hidden)?;
    found
        .map(|(seq, entry)| last_entry(view, channel, seq, entry))
        .transpose()
}

/// Converts a message to its preview in the channel list.
pub(super) fn last_entry(
    view: &dyn View,
    channel: ChannelNumber,
    seq: Seq,
    entry: EntryRecord,
) -> Result<LastEntry, ApplyError> {
    let change_state = read::<ChangeStateRecord>(view, &keys::change_state(channel, seq))?;
    let annotations = change_state
        .as_ref()
        .and_then(|change_state| change_state.annotations.as_deref());
    let (content_type, body) = match annotations.and_then(|annotations| annotations.preview()) {
        Some((content_type, name)) if entry.body.is_empty() => (Some(content_type.to_owned()), name),
        _ => (
            entry.qualities.map(|options| options.said.content_type),
            entry.body,
        ),
    };
    Ok(LastEntry {
        seq,
        ts: entry.ts,
        sender: entry.sender,
        content_type: content_type.unwrap_or_default(),
        gone: change_state.is_some_and(|change_state| change_state.hole != Hole::None),
        body: Some(body).filter(|body| body.len() <= LIST_BODY_BYTES_MAX),
    })
}
