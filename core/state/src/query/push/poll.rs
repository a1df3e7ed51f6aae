//! Finds the channels that have new entries between two Raft log indexes.

use std::collections::{BTreeSet, VecDeque};

use throng_protocol::cluster::push::{ChannelActivity, POLL_CHANNELS_MAX};
use throng_protocol::ids::{ChannelNumber, Seq};
use throng_protocol::model::ChannelInfo;
use throng_protocol::push::{PollCursor, RoundKind};

use super::entries::Log;
use crate::error::ApplyError;
use crate::keys;
use crate::limits::{PUSH_POLL_ENTRIES_MAX, PUSH_READS_PER_REQUEST_MAX, PUSH_READS_PER_VIEW_MAX};
use crate::message::search::partition_point;
use crate::record::{EntryStamp, Record as _, TailRecord, key_part};
use crate::view::View;

/// One page of a poll.
#[derive(Debug, Clone)]
pub struct PushPoll {
    since: u64,
    until: u64,
    /// The last channel that is done.
    after: ChannelNumber,
    /// The next channels to examine, ascending.
    queue: VecDeque<ChannelNumber>,
    /// The last tail that was scanned; `None` if no channel follows the queue.
    scanned: Option<ChannelNumber>,
    reads: usize,
    activity: Vec<ChannelActivity>,
}

impl PushPoll {
    /// The page that follows `cursor`. Unless the cursor is partial, the poll ends at the log index `head`.
    ///
    /// `changed` has at least the channels that changed between the cursor and that end. Without it, the tails are scanned.
    pub fn new(cursor: PollCursor, head: u64, changed: Option<BTreeSet<ChannelNumber>>) -> Self {
        let (until, after) = cursor.partial.unwrap_or((head, ChannelNumber(0)));
        Self {
            since: cursor.index,
            until,
            after,
            scanned: (changed.is_none() && cursor.index < until).then_some(after),
            queue: changed
                .into_iter()
                .flatten()
                .filter(|next| *next > after)
                .collect(),
            reads: 0,
            activity: Vec::new(),
        }
    }

    /// Examines some channels, and skips those that are not `filter`. Returns whether another step is needed.
    pub fn step(
        &mut self,
        view: &dyn View,
        filter: impl Fn(&ChannelInfo) -> bool,
    ) -> Result<bool, ApplyError> {
        let reads_max = self.reads + PUSH_READS_PER_VIEW_MAX;
        while self.has_room() && self.reads < reads_max {
            match (self.queue.pop_front(), self.scanned) {
                (Some(channel), _) => self.examine(view, channel, &filter)?,
                (None, Some(scanned)) => self.scan(view, scanned)?,
                (None, None) => break,
            }
        }
        Ok(self.has_room() && !self.is_complete())
    }

    /// The cursor of the next request, and the channels of this page.
    pub fn finish(self) -> (PollCursor, Vec<ChannelActivity>) {
        let (index, partial) = if self.is_complete() {
            (self.until, None)
        } else {
            (self.since, Some((self.until, self.after)))
        };
        (PollCursor { index, partial }, self.activity)
    }

    fn is_complete(&self) -> bool {
        self.queue.is_empty() && self.scanned.is_none()
    }

    /// Whether the page has room.
    fn has_room(&self) -> bool {
        self.activity.len() < POLL_CHANNELS_MAX && self.reads < PUSH_READS_PER_REQUEST_MAX
    }

    /// Refills the empty queue from the tails after a channel.
    fn scan(&mut self, view: &dyn View, after: ChannelNumber) -> Result<(), ApplyError> {
        let (from, to) = keys::tails_after(after);
        let tails = view.scan(&from, &to, PUSH_READS_PER_VIEW_MAX)?;
        self.after = after;
        self.scanned = None;
        self.reads += tails.len();
        for (key, value) in &tails {
            let channel = key_part(key, keys::tail_channel, "channel")?;
            if TailRecord::decode(key, value)?.changed > self.since {
                self.queue.push_back(channel);
            }
            self.scanned = (tails.len() == PUSH_READS_PER_VIEW_MAX).then_some(channel);
        }
        Ok(())
    }

    fn examine(
        &mut self,
        view: &dyn View,
        channel: ChannelNumber,
        filter: impl Fn(&ChannelInfo) -> bool,
    ) -> Result<(), ApplyError> {
        self.after = channel;
        self.reads += 1;
        let Some(mut log) = Log::open(view, channel)?.filter(|log| filter(&log.record.info)) else {
            return Ok(());
        };
        let start = log.start();
        let head = log.tail.head;
        let through = if log.tail.changed <= self.until {
            head
        } else {
            last_at_index(view, channel, (start, head), self.until)?
        };
        let after = last_at_index(view, channel, (start, through), self.since)?;
        let kinds = kinds(&mut log, after, through)?;
        let search_depth = head.0.saturating_sub(after.0).checked_ilog2().unwrap_or_default();
        self.reads += log.reads + 2 * search_depth as usize;
        if !kinds.is_empty() {
            let ChannelInfo { app, group, .. } = log.record.info;
            self.activity.push(ChannelActivity {
                app,
                group,
                channel,
                after,
                through,
                kinds,
            });
        }
        Ok(())
    }
}

/// The last entry after `start` and up to `end` whose Raft log index is at most `index`; `start` if there is none.
///
/// It is an exponential search from the end, so a poll reads only recent entries, however long the log is.
fn last_at_index(
    view: &dyn View,
    channel: ChannelNumber,
    (start, end): (Seq, Seq),
    index: u64,
) -> Result<Seq, ApplyError> {
    let predicate = |entry: &EntryStamp| entry.index <= index;
    let mut low = end;
    let mut high = end;
    let mut step = 1_u64;
    while low > start && !predicate(&EntryStamp::read(view, &keys::entry(channel, low))?) {
        (low, high) = (Seq(low.0.saturating_sub(step)).max(start), Seq(low.0 - 1));
        step = step.saturating_mul(2);
    }
    partition_point(view, channel, low, high, predicate)
}

/// The kinds of rounds that may have work in a span.
fn kinds(log: &mut Log<'_>, after: Seq, through: Seq) -> Result<Vec<RoundKind>, ApplyError> {
    let mut kinds = BTreeSet::new();
    for seq in (after.0..through.0).map(|before| Seq(before).next()) {
        if log.reads > PUSH_POLL_ENTRIES_MAX {
            return Ok(RoundKind::ALL.to_vec());
        }
        if let Some(entry) = log.entry(seq)?
            && let Some(message) = log.message(seq, entry)?
        {
            kinds.extend(
                RoundKind::ALL
                    .into_iter()
                    .filter(|kind| message.is_due(seq, *kind)),
            );
        }
    }
    Ok(kinds.into_iter().collect())
}
