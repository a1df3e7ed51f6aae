//! Queries of threads and pins.

use throng_protocol::cluster::threads::IndexedPage;
use throng_protocol::cluster::{Direction, Entry};
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelNumber, Seq, UserId, UserNumber};
use throng_protocol::limits::{PAGE_BYTES_TARGET, PAGE_ENTRIES_MAX};
use throng_protocol::model::{Annotations, ClusterVersion, Hole, MessageIndex};

use crate::command::{PinCommand, ThreadCommand};
use crate::effect::Effects;
use crate::error::ApplyError;
use crate::keys;
use crate::limits::{PINS_PAGE_BYTES_MAX, UNREAD_REPLIES_MAX};
use crate::message::page::prev_seq;
use crate::message::{changes, follow, pin, publication, thread};
use crate::outcome::{EarlyExit, Outcome, Verdict, verdict};
use crate::record::{
    ChangeStateRecord, EntryRecord, EntryStamp, LogRecord, Record as _, ThreadRecord, read, read_present,
};
use crate::view::View;

/// A query for a page of an index.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct IndexQuery {
    pub index: MessageIndex,
    /// The exclusive starting key; 0 for the first page in either direction.
    pub anchor: Seq,
    pub direction: Direction,
    /// The page size, clamped to between 1 and `PAGE_ENTRIES_MAX`.
    pub limit: u32,
}

/// A page of an index. The caller checks the right to the channel; no index has a targeted message.
pub fn indexed(
    view: &dyn View,
    channel: ChannelNumber,
    query: &IndexQuery,
) -> Result<Verdict<IndexedPage>, ApplyError> {
    verdict(indexed_page(view, channel, query))
}

fn indexed_page(view: &dyn View, channel: ChannelNumber, query: &IndexQuery) -> Outcome<IndexedPage> {
    /// The bytes by which an extension in a frame can exceed its share of `Entry::size`.
    const PADDING: usize = 8;
    let unknown = || EarlyExit::refused(Code::ChannelUnknown, "the channel is not on this shard");
    let LogRecord { epoch, .. } = read(view, &keys::log(channel))?.ok_or_else(unknown)?;
    let mut page = changes::messages(view, channel, epoch, &[], None)?.ok_or_else(unknown)?;
    let bytes_max = match query.index {
        MessageIndex::Replies(root) if root.epoch != epoch || root.seq > page.head => {
            return Err(EarlyExit::refused(
                Code::TargetUnknown,
                "the log has no such entry",
            ));
        }
        MessageIndex::Replies(_) | MessageIndex::Threads => PAGE_BYTES_TARGET,
        MessageIndex::Pins => PINS_PAGE_BYTES_MAX,
    };
    let key = |seq: u64| match query.index {
        MessageIndex::Replies(root) => keys::reply(channel, root.seq, Seq(seq)),
        MessageIndex::Threads => keys::thread(channel, Seq(seq)),
        MessageIndex::Pins => keys::pin(channel, Seq(seq)),
    };
    let limit = query.limit.clamp(1, PAGE_ENTRIES_MAX) as usize;
    let found = match (query.direction, query.anchor.0) {
        (Direction::After, anchor) => view.scan(&key(anchor.saturating_add(1)), &key(u64::MAX), limit + 1),
        (Direction::Before, 0) => view.scan_back(&key(0), &key(u64::MAX), limit + 1),
        (Direction::Before, anchor) => view.scan_back(&key(0), &key(anchor), limit + 1),
    }?;
    let oldest = page.oldest;
    let entries = &mut page.entries;
    let (mut bytes, mut omitted) = (0, 0);
    let mut last = Seq(0);
    for (key, value) in found.iter().take(limit) {
        let keyed_by = Seq(keys::last_number(key).unwrap_or_default());
        let seq = match query.index {
            MessageIndex::Threads => ThreadRecord::decode(key, value)?.root,
            MessageIndex::Replies(_) | MessageIndex::Pins => keyed_by,
        };
        let entry = if seq < oldest {
            expired_root(view, channel, seq)?
        } else {
            let change_state = read::<ChangeStateRecord>(view, &keys::change_state(channel, seq))?;
            let record = read_present(view, &keys::entry(channel, seq))?;
            Some(changes::render(
                view,
                channel,
                seq,
                record,
                change_state.as_ref(),
            )?)
        };
        let Some(entry) = entry else {
            (last, omitted) = (keyed_by, omitted + 1);
            continue;
        };
        bytes += entry.size() + PADDING * entry.expansion.len();
        if bytes > bytes_max && !entries.is_empty() {
            break;
        }
        entries.push(entry);
        last = keyed_by;
    }
    let has_more = entries.len() + omitted < found.len();
    let next = if has_more { last } else { Seq(0) };
    entries.sort_unstable_by_key(|entry| entry.seq);
    Ok(IndexedPage { page, next })
}

/// The placeholder of a root that retention has removed, with the current summary; `None` if its replies are gone too.
fn expired_root(view: &dyn View, channel: ChannelNumber, root: Seq) -> Outcome<Option<Entry>> {
    let (from, to) = keys::replies_after(channel, root, Seq(0));
    let replies = view.scan(&from, &to, UNREAD_REPLIES_MAX)?;
    let Some(first) = replies.first().and_then(|(key, _)| keys::last_number(key)) else {
        return Ok(None);
    };
    let mut annotations = Annotations::default();
    annotations.replies = thread::summary(view, channel, root, replies.len() as u64)?;
    // The root's own time is gone, so that of its oldest remaining reply stands in.
    let ts = EntryStamp::read(view, &keys::entry(channel, Seq(first)))?.ts;
    Ok(Some(Entry {
        annotations: annotations.boxed(),
        ..changes::placeholder(root, ts, Hole::Retention)
    }))
}

/// Moves the anchor of a backward page to the first of the publications and thread-only replies that directly precede it.
pub fn skip_replies(view: &dyn View, channel: ChannelNumber, anchor: Seq) -> Result<Seq, ApplyError> {
    let last = publication::last_in_channel(view, channel, prev_seq(anchor))?;
    Ok(last.next().min(anchor))
}

/// The users whom a reply to `root` would notify now without naming them, for the leader to resolve their inboxes and blocks.
pub fn reply_recipients(
    view: &dyn View,
    channel: ChannelNumber,
    root: Seq,
) -> Result<Vec<(UserId, UserNumber)>, ApplyError> {
    let recipients = thread::recipients(view, channel, root)?.into_iter();
    let mut users: Vec<_> = recipients.map(|(number, (user, _))| (user, number)).collect();
    users.dedup();
    Ok(users)
}

/// The users whom the shard has added to the mentions of a reply, for the leader to look up their blocks before an edit.
pub fn added_mentions(view: &dyn View, channel: ChannelNumber, seq: Seq) -> Result<Vec<UserId>, ApplyError> {
    let options = read::<EntryRecord>(view, &keys::entry(channel, seq))?.and_then(|entry| entry.qualities);
    let added = options.as_deref().map(thread::added_users).unwrap_or_default();
    Ok(added.into_iter().map(|(user, _)| user).collect())
}

/// A dry run of a command: whether it has an effect, or its refusal.
pub fn forecast_pin(view: &dyn View, command: &PinCommand) -> Result<Verdict<bool>, ApplyError> {
    verdict(pin::pin(view, 0, command, &mut Effects::at(ClusterVersion::V4)))
}

/// Like [`forecast_pin`], for a change of a user's state in a thread.
pub fn forecast_thread_update(view: &dyn View, command: &ThreadCommand) -> Result<Verdict<bool>, ApplyError> {
    verdict(follow::update(
        view,
        0,
        command,
        &mut Effects::at(ClusterVersion::V5),
    ))
}
