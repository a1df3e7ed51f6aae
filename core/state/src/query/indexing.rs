//! What a search index must do to follow a channel's log, as a function of the log and the index's watermark.
//!
//! Text changes only with an entry that names its message, also in a ban scan or an erasure. What an erasure rewrites in place are names,
//! which no index has.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use serde::{Deserialize, Serialize};
use throng_protocol::cluster::Entry;
use throng_protocol::ids::{AppId, ChannelNumber, Epoch, Seq, Ts};
use throng_protocol::limits::PAGE_BYTES_TARGET;
use throng_protocol::model::EntryKind;

use super::{ChannelHead, app_keys, channel, channel_head};
use crate::error::ApplyError;
use crate::keys;
use crate::message::changes::render;
use crate::message::page::prev_seq;
use crate::message::search::partition_point;
use crate::record::{
    AppSettingsRecord, ChangeStateRecord, EntryRecord, EntryStamp, read, read_present, scan_records,
};
use crate::view::View;

/// Above every seq, and within the signed integers of the engines.
const END: Seq = Seq(u64::MAX >> 1);

/// The apps that have search on, according to a replica of the meta shard.
#[derive(Debug, Clone, Default)]
pub struct SearchedApps {
    pub apps: BTreeSet<AppId>,
    /// The applied index of that replica.
    pub meta_index: u64,
}

/// An index's progress in one channel. The default marks a channel that is being cleared: no log has epoch 0.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SearchWatermark {
    epoch: Epoch,
    /// The index has no message below this one.
    oldest: Seq,
    /// The last entry that was read.
    seq: Seq,
    /// Its timestamp, which identifies the history.
    ts: Ts,
    /// An index of the meta shard at which the app had search on. A replica below it cannot know that search is off.
    meta_index: u64,
}

impl SearchWatermark {
    /// The number of retained entries that the index covers.
    pub fn entries(self) -> u64 {
        self.seq.0.saturating_sub(prev_seq(self.oldest).0)
    }

    /// The same log, with no entry read.
    pub fn rewound(mut self) -> Self {
        self.seq = prev_seq(self.oldest);
        self.ts = Ts(0);
        self
    }

    /// Whether the watermark can be from this log. It may be ahead of a replica that is not current, as after a restart.
    fn is_compatible(
        self,
        view: &dyn View,
        channel: ChannelNumber,
        log: &ChannelHead,
        is_current: bool,
    ) -> Result<bool, ApplyError> {
        if self.epoch != log.epoch || is_current && (self.seq > log.head || self.oldest > log.oldest) {
            return Ok(false);
        }
        if self.seq > log.head {
            return Ok(log.last_ts < self.ts);
        }
        Ok(self.seq < log.oldest || EntryStamp::read(view, &keys::entry(channel, self.seq))?.ts == self.ts)
    }
}

/// The next update of one channel in an index: first `trim`, then the messages, and last the watermark.
#[derive(Debug, Clone, Default)]
pub struct IndexPlan {
    pub channel: ChannelNumber,
    /// The watermark before the update.
    pub stored: Option<SearchWatermark>,
    pub watermark: Option<SearchWatermark>,
    /// The messages below this seq must be removed. Call [`Self::finish_trim`] if none remains.
    pub trim: Option<Seq>,
    /// New messages in their current state, which may be holes or targeted.
    pub added: BTreeMap<Seq, Entry>,
    /// The same for messages that were edited or removed. None of them is in `added`.
    pub changed: BTreeMap<Seq, Entry>,
    /// The number of entries that were read.
    pub entries: usize,
    /// The size of the messages that were read.
    pub bytes: usize,
    /// The number of entries that remain after the update.
    pub pending: u64,
    is_clearing: bool,
}

impl IndexPlan {
    pub fn new(channel: ChannelNumber, stored: Option<SearchWatermark>) -> Self {
        Self {
            channel,
            stored,
            watermark: stored,
            ..Self::default()
        }
    }

    /// Extends the plan by at most `limit` entries, and by about a page of bytes. Returns whether it may be extended again, also from a
    /// later view. `is_current` says that the view has all that the index was built from.
    pub fn extend(
        &mut self,
        view: &dyn View,
        search_apps: &SearchedApps,
        is_current: bool,
        limit: u64,
    ) -> Result<bool, ApplyError> {
        let meta_index = self.watermark.map_or(0, |watermark| watermark.meta_index);
        let is_enabled = channel(view, self.channel)?
            .is_some_and(|info| search_apps.apps.contains(&info.app) || search_apps.meta_index < meta_index);
        let Some(log) = channel_head(view, self.channel)?.filter(|_| is_enabled) else {
            self.clear(0);
            return Ok(false);
        };
        let start = prev_seq(log.oldest);
        let mut watermark = self.watermark.unwrap_or(SearchWatermark {
            epoch: log.epoch,
            oldest: log.oldest,
            seq: start,
            ..SearchWatermark::default()
        });
        if !watermark.is_compatible(view, self.channel, &log, is_current)? {
            self.clear(log.head.0.saturating_sub(start.0));
            return Ok(false);
        }
        // A trim precedes the messages, so it must not come from a later view than they do.
        if watermark.oldest < log.oldest && self.entries == 0 {
            self.trim = Some(log.oldest);
        }
        // A replica that lags may still have entries that the index has trimmed.
        let oldest = log.oldest.max(watermark.oldest);
        let mut seq = watermark.seq.max(prev_seq(oldest));
        let last = log.head.min(Seq(seq.0.saturating_add(limit)));
        let bytes_max = self.bytes + PAGE_BYTES_TARGET;
        // Few new messages have a change state, so one scan spares a lookup for each of those before the first.
        let [from, to] = [seq, last].map(|seq| keys::change_state(self.channel, seq.next()));
        let first_changed = view
            .scan(&from, &to, 1)?
            .pop()
            .map(|(key, _)| keys::last_number(&key).unwrap_or(0));
        let unchanged = seq.next()..first_changed.map_or(last.next(), Seq);
        while seq < last && self.bytes < bytes_max {
            seq = seq.next();
            (watermark.seq, watermark.ts) = (seq, self.read_entry(view, seq, oldest, &unchanged)?);
            watermark.meta_index = meta_index.max(search_apps.meta_index);
            self.watermark = Some(watermark);
        }
        self.pending = log.head.0.saturating_sub(seq.0);
        Ok(self.pending > 0)
    }

    /// Records that the trim is complete.
    pub fn finish_trim(&mut self) {
        match (self.trim.take(), &mut self.watermark) {
            (Some(END), watermark) => *watermark = None,
            (Some(oldest), Some(current)) => current.oldest = oldest,
            _ => {}
        }
    }

    /// Whether the channel needs no further update after this one.
    pub fn is_last(&self) -> bool {
        self.pending == 0 && self.trim.is_none() && !self.is_clearing
    }

    /// Stores the mark before it removes anything, so that no crash leaves a valid watermark without its messages.
    fn clear(&mut self, pending: u64) {
        let clearing = Some(SearchWatermark::default());
        (self.pending, self.is_clearing) = (pending, self.watermark.is_some());
        self.trim = (self.stored == clearing).then_some(END);
        self.watermark = self.watermark.and(clearing);
    }

    /// Returns the entry's timestamp. The messages of `unchanged` have no change state.
    fn read_entry(
        &mut self,
        view: &dyn View,
        seq: Seq,
        oldest: Seq,
        unchanged: &Range<Seq>,
    ) -> Result<Ts, ApplyError> {
        let channel = self.channel;
        let record: EntryRecord = read_present(view, &keys::entry(channel, seq))?;
        let ts = record.ts;
        self.entries += 1;
        let (seq, record, messages) = match record.kind {
            EntryKind::Message => (seq, record, &mut self.added),
            EntryKind::Modify | EntryKind::Recall | EntryKind::Delete if record.target >= oldest => {
                self.added.remove(&record.target);
                let target = read_present(view, &keys::entry(channel, record.target))?;
                (record.target, target, &mut self.changed)
            }
            _ => return Ok(ts),
        };
        let change_state = match unchanged.contains(&seq) {
            true => None,
            false => read::<ChangeStateRecord>(view, &keys::change_state(channel, seq))?,
        };
        let message = render(view, channel, seq, record, change_state.as_ref())?;
        self.bytes += message.size();
        messages.insert(seq, message);
        Ok(ts)
    }
}

/// The apps that have search on and are not deleted.
pub fn searched_apps(view: &dyn View) -> Result<BTreeSet<AppId>, ApplyError> {
    let mut apps = BTreeSet::new();
    for (key, record) in scan_records::<AppSettingsRecord>(view, keys::all_app_settings(), usize::MAX)? {
        if record.settings.search
            && let Some(app) = keys::first_app(&key)
            && app_keys(view, &app)?.is_some()
        {
            apps.insert(app);
        }
    }
    Ok(apps)
}

/// The first `limit` channels of a message shard with a greater number.
pub fn logs_after(
    view: &dyn View,
    after: ChannelNumber,
    limit: usize,
) -> Result<Vec<ChannelNumber>, ApplyError> {
    let (from, to) = keys::tails_after(after);
    let tails = view.scan(&from, &to, limit)?;
    Ok(tails
        .iter()
        .filter_map(|(key, _)| keys::tail_channel(key))
        .collect())
}

/// The number of a channel's entries from before `until` that an index lacks.
pub fn unindexed(
    view: &dyn View,
    channel: ChannelNumber,
    watermark: Option<SearchWatermark>,
    until: Ts,
) -> Result<u64, ApplyError> {
    let Some(log) = channel_head(view, channel)? else {
        return Ok(0);
    };
    let from = match watermark {
        Some(current) if current.is_compatible(view, channel, &log, false)? => {
            current.seq.max(prev_seq(log.oldest))
        }
        _ => prev_seq(log.oldest),
    };
    Ok(partition_point(view, channel, from, log.head, |entry| entry.ts < until)?.0 - from.0)
}
