//! One bounded step of a scan.
//!
//! It reads each log from its head backwards, and the channels take turns, so that the messages on members' screens go first. The users'
//! reports and reactions follow.

use bytes::Bytes;
use throng_protocol::cluster::reports::{QueuePosition, Stamp};
use throng_protocol::ids::{ChannelNumber, ClientMessageId, Seq, UserNumber};
use throng_protocol::limits::MESSAGE_CHANGES_MAX;
use throng_protocol::model::{Change, EntryKind};

use super::{Scope, decode};
use crate::batch::Batch;
use crate::command::BanOutcome;
use crate::effect::Effects;
use crate::error::ApplyError;
use crate::keys::{self, Reactor};
use crate::limits::{ERASURE_SCAN_BYTES_MAX, ERASURE_SCAN_MAX, PAGE_SCAN_ENTRIES, PURGED_GROUP_RECORDS_MAX};
use crate::message::erase::AppDeletion;
use crate::message::{ApplyContext, extension, reaction, report};
use crate::outcome::Outcome;
use crate::purge;
use crate::record::{
    ChangeStateRecord, EntryRecord, LogRecord, MessageScanRecord, ReactorRecord, Record as _, ReportRecord,
    ScanPhase, ScanTargetRecord, TailRecord, corrupt, key_part, read, read_present, scan_records,
};
use crate::reply::Reply;
use crate::view::View;

/// Advances the first scan of a queue, within the budget of a step of an erasure.
pub(in crate::message) fn step(
    cx: &ApplyContext<'_>,
    scope: Scope<'_>,
    now_ms: u64,
    effects: &mut Effects,
) -> Outcome {
    let scanned = |deleted| Reply::Bans(BanOutcome::Scanned { deleted });
    let (from, to) = scope.queue();
    let Some((key, value)) = cx.view.scan(&from, &to, 1)?.pop() else {
        return Ok(scanned(0));
    };
    let (id, mut scan) = decode(&key, &value)?;
    let mut step = Step {
        id,
        scope,
        from_ms: scan.from_ms,
        is_thorough: cx.level.cleans_up_raids(),
        deletion: AppDeletion {
            index: cx.index,
            bounds: cx.bounds,
            now_ms,
            key: deletion_id,
        },
        records: 0,
        bytes: 0,
        deleted: 0,
    };
    let mut is_finished = step.run(&mut Batch::new(cx.view, effects), &mut scan)?;
    if !step.is_thorough && scan.channels.is_empty() {
        let mut targets = vec![keys::scan_targets(id)];
        purge::remove(cx.view, &mut targets, PURGED_GROUP_RECORDS_MAX, effects)?;
        is_finished = targets.is_empty();
    }
    scan.is_started = true;
    if is_finished {
        effects.delete(key)
    } else {
        effects.put(key, &scan)
    }
    Ok(scanned(step.deleted))
}

/// The idempotency key of a change that follows `head`. It differs from an erasure's, by which a recovery recognises that an erased
/// user's messages are to be deleted.
fn deletion_id(head: Seq) -> ClientMessageId {
    ClientMessageId((u64::MAX / 2).wrapping_sub(head.0))
}

impl ScanTargetRecord {
    /// Whether a write of the user is in the period.
    fn covers(&self, Stamp { index, at_ms }: Stamp) -> bool {
        index < self.fence_index && (self.from_ms..=self.until_ms.unwrap_or(u64::MAX)).contains(&at_ms)
    }
}

/// One step of a scan, and its work so far.
struct Step<'a> {
    id: u64,
    scope: Scope<'a>,
    from_ms: u64,
    /// Whether it removes more than the messages of the period.
    is_thorough: bool,
    deletion: AppDeletion<'a>,
    records: usize,
    bytes: usize,
    deleted: u32,
}

impl Step<'_> {
    fn is_exhausted(&self, batch: &Batch<'_>) -> bool {
        batch.is_full() || self.records >= ERASURE_SCAN_MAX || self.bytes >= ERASURE_SCAN_BYTES_MAX
    }

    /// Works until the budget ends. Returns whether the last phase has finished.
    fn run(&mut self, batch: &mut Batch<'_>, scan: &mut MessageScanRecord) -> Outcome<bool> {
        while !self.is_exhausted(batch) {
            if let Some((channel, before)) = scan.channels.pop() {
                if let Some(before) = self.channel(batch, channel, before.unwrap_or(Seq(u64::MAX)))? {
                    scan.channels.insert(0, (channel, Some(before)));
                }
                continue;
            }
            scan.phase = match &scan.phase {
                _ if !self.is_thorough => break,
                ScanPhase::Channels(after) => self.find_channels(batch, *after, &mut scan.channels)?,
                ScanPhase::Entries => ScanPhase::Reports(Bytes::new()),
                ScanPhase::Reports(cursor) => self.next_report(batch, cursor)?,
                ScanPhase::Reactions(cursor) => match self.next_reaction(batch, cursor)? {
                    Some(cursor) => ScanPhase::Reactions(cursor),
                    None => return Ok(true),
                },
            };
        }
        Ok(false)
    }

    /// Adds those of the next channels that are in the scope and were written in the period.
    fn find_channels(
        &mut self,
        view: &dyn View,
        after: ChannelNumber,
        channels: &mut Vec<(ChannelNumber, Option<Seq>)>,
    ) -> Result<ScanPhase, ApplyError> {
        let mut next = ScanPhase::Entries;
        for (key, tail) in scan_records::<TailRecord>(view, keys::tails_after(after), PAGE_SCAN_ENTRIES)? {
            let channel = key_part(&key, keys::tail_channel, "channel number")?;
            self.records += 1;
            if tail.last_ts.millis() >= self.from_ms && self.is_in_scope(view, channel)? {
                channels.push((channel, None));
            }
            next = ScanPhase::Channels(channel);
        }
        Ok(next)
    }

    fn is_in_scope(&self, view: &dyn View, channel: ChannelNumber) -> Result<bool, ApplyError> {
        Ok(read::<LogRecord>(view, &keys::log(channel))?.is_some_and(|log| self.scope.contains(&log.info)))
    }

    /// Examines the entries before a seq, newest first. Returns the oldest one that it has examined if the budget ends first.
    fn channel(
        &mut self,
        batch: &mut Batch<'_>,
        channel: ChannelNumber,
        mut before: Seq,
    ) -> Outcome<Option<Seq>> {
        // Even a quiet channel costs one scan.
        self.records += PAGE_SCAN_ENTRIES;
        let Some(log) = read::<LogRecord>(&*batch, &keys::log(channel))? else {
            return Ok(None);
        };
        let TailRecord { oldest, .. } = read_present(&*batch, &keys::tail(channel))?;
        loop {
            let [from, to] = [oldest, before.max(oldest)].map(|seq| keys::entry(channel, seq));
            let found = batch.scan_back(&from, &to, PAGE_SCAN_ENTRIES)?;
            if found.is_empty() {
                return Ok(None);
            }
            for (key, value) in found {
                let entry = EntryRecord::decode(&key, &value)?;
                self.records += 1;
                self.bytes += value.len();
                if entry.ts.millis() < self.from_ms {
                    return Ok(None);
                }
                before =
                    keys::entry_seq(&key).ok_or_else(|| corrupt(&key, "the key has no seq".to_owned()))?;
                self.entry(batch, &log, before, &entry)?;
                if self.is_exhausted(batch) {
                    return Ok(Some(before));
                }
            }
        }
    }

    /// Deletes a target's message that an entry sent or edited, or removes the extension keys that a target set with it.
    fn entry(
        &mut self,
        batch: &mut Batch<'_>,
        log: &LogRecord,
        seq: Seq,
        entry: &EntryRecord,
    ) -> Outcome<()> {
        let channel = log.info.number;
        let (user, message) = match entry.kind {
            EntryKind::Message => (entry.sender_number, seq),
            EntryKind::Modify if self.is_thorough => {
                let Some(message) = read::<EntryRecord>(&*batch, &keys::entry(channel, entry.target))? else {
                    return Ok(());
                };
                self.bytes += message.body.len();
                (message.sender_number, entry.target)
            }
            EntryKind::Expand if self.is_thorough => (entry.sender_number, entry.target),
            _ => return Ok(()),
        };
        let stamp = Stamp {
            index: entry.index,
            at_ms: entry.ts.millis(),
        };
        if !self
            .target(&*batch, user)?
            .is_some_and(|target| target.covers(stamp))
        {
            return Ok(());
        }
        if entry.kind != EntryKind::Expand {
            let is_new = batch.run(|view, effects| self.deletion.delete(view, log, message, effects))?;
            self.deleted += u32::from(is_new);
            return Ok(());
        }
        // Raiders must not leave a message at its bound on changes.
        let key = keys::change_state(channel, message);
        if let Some(mut change_state) = read::<ChangeStateRecord>(&*batch, &key)?
            && change_state.extension_changes > MESSAGE_CHANGES_MAX / 2
        {
            change_state.extension_changes = 0;
            batch.put(&key, &change_state)?;
        }
        let remove = extension::keys_set_by(&*batch, channel, seq, entry)?;
        // Each key that the change names has cost a read.
        self.records += entry.body.len() / 16;
        if !remove.is_empty() {
            let change = Change::Expand {
                set: Vec::new(),
                remove,
            };
            batch.run(|view, effects| self.deletion.change(view, log, message, change, effects))?;
        }
        Ok(())
    }

    fn target(&self, view: &dyn View, user: UserNumber) -> Result<Option<ScanTargetRecord>, ApplyError> {
        read(view, &keys::scan_target(self.id, user))
    }

    /// Whether a target's reaction or report goes. A ban removes all those of the membership, and a suspension those of its period.
    fn withdraws(&self, target: &ScanTargetRecord, stamp: Stamp) -> bool {
        match self.scope {
            Scope::Group(_) => stamp.index < target.fence_index,
            Scope::App(_) => target.covers(stamp),
        }
    }

    /// Removes the targets from the reporters of the first report from `cursor` on.
    fn next_report(&mut self, batch: &mut Batch<'_>, cursor: &Bytes) -> Outcome<ScanPhase> {
        let (from, to) = match self.scope {
            Scope::Group(group) => {
                keys::queued_reports(group.app, Some(group.group), QueuePosition::default())
            }
            Scope::App(app) => keys::queued_reports(app, None, QueuePosition::default()),
        };
        let Some((key, _)) = batch.scan(cursor.max(&from), &to, 1)?.pop() else {
            return Ok(ScanPhase::Reactions(Bytes::new()));
        };
        let QueuePosition { channel, seq, .. } = key_part(&key, keys::queue_position, "position")?;
        let record: ReportRecord = read_present(&*batch, &keys::report(channel, seq))?;
        self.records += 1 + record.reporters.len();
        let log = read::<LogRecord>(&*batch, &keys::log(channel))?;
        if let Some(log) = log.filter(|log| record.has_all_reporters() && self.scope.contains(&log.info)) {
            let (_, sender) = record.message_sender(&*batch, (channel, seq))?;
            let is_public = log.private == 0 && record.readers.is_none();
            let mut withdrawn = Vec::new();
            for reporter in &record.reporters {
                // By banning its reporter, a moderator must not end a report that they might not be allowed to close.
                let target = self.target(&*batch, reporter.number)?;
                let target =
                    target.filter(|target| target.by == UserNumber(0) || (is_public && target.by != sender));
                withdrawn.extend(
                    target
                        .filter(|target| self.withdraws(target, reporter.stamp))
                        .map(|_| reporter.number),
                );
            }
            let remove = |report: &mut ReportRecord| {
                report
                    .reporters
                    .retain(|reporter| !withdrawn.contains(&reporter.number))
            };
            let now_ms = self.deletion.now_ms;
            batch.run(|view, effects| {
                Ok(report::reduce(
                    view,
                    (channel, seq),
                    &record,
                    now_ms,
                    effects,
                    &remove,
                )?)
            })?;
        }
        Ok(ScanPhase::Reports(keys::successor(&key)))
    }

    /// Examines the first target's next reaction, or else deletes that target. Returns the next cursor, or `None` if no target is left.
    fn next_reaction(&mut self, batch: &mut Batch<'_>, cursor: &Bytes) -> Outcome<Option<Bytes>> {
        let Some((target_key, target)) =
            scan_records::<ScanTargetRecord>(&*batch, keys::scan_targets(self.id), 1)?.pop()
        else {
            return Ok(None);
        };
        self.records += 2;
        let user = UserNumber(key_part(&target_key, keys::last_number, "user number")?);
        let (from, to) = keys::user_reactions(user);
        let Some((key, _)) = batch.scan(cursor.max(&from), &to, 1)?.pop() else {
            batch.delete(&target_key)?;
            return Ok(Some(Bytes::new()));
        };
        let reactor = key_part(&key, Reactor::from_key, "reactor")?;
        if !self.is_in_scope(&*batch, reactor.channel)? {
            let last_of_channel = Reactor::new(reactor.channel, Seq(u64::MAX), u64::MAX, user);
            return Ok(Some(keys::successor(&last_of_channel.index_key())));
        }
        if read::<ReactorRecord>(&*batch, &reactor.key())?
            .is_some_and(|record| self.withdraws(&target, record.stamp))
        {
            batch.run(|view, effects| reaction::withdraw(view, reactor, self.deletion.index, effects))?;
        }
        Ok(Some(keys::successor(&key)))
    }
}
