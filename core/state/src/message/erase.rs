//! User erasure on a message shard: anonymizes entries, mentions and fences in place, and deletes messages on request.
//!
//! Names are replaced, never removed: a message without targets would be public. Entries keep the sender's number, on which unread
//! counts depend. A message is deleted by an ordinary change of the app, so counts, quotes and clients follow as usual.

pub(super) mod extensions;

use bytes::Bytes;
use throng_protocol::cluster::{UpdateTarget, erased_user};
use throng_protocol::ids::{AppId, ChannelNumber, ClientMessageId, Position, Seq, UserId, UserNumber};
use throng_protocol::model::{Change, EntryKind, GrantClaims, Hole, Permissions, StoredOptions};
use throng_protocol::placement::Plane;

use super::follow::{self, Thread};
use super::{ApplyContext, change, files, reaction, report, unread};
use crate::batch::Batch;
use crate::command::ChangeMessage;
use crate::effect::{Effects, ListChange};
use crate::error::ApplyError;
use crate::limits::{Bounds, LAST_MESSAGE_SCAN_MAX};
use crate::outbox::app_user;
use crate::outcome::Outcome;
use crate::record::{
    ChangeStateRecord, EntryRecord, FenceRecord, JournalRecord, LogRecord, MentionRecord, PendingPurge,
    Record, ReportRecord, RewrittenRecord, TailRecord, UserThreadRecord, read, read_present,
};
use crate::tombstone::{TombstonedSubject, contains_user};
use crate::view::View;
use crate::{event_log, keys};

/// One step of an erasure.
pub(crate) struct Scrub<'a> {
    pub(crate) subjects: &'a [TombstonedSubject<'a>],
    /// The log index of the step.
    pub(crate) index: u64,
    pub(crate) bounds: &'a Bounds,
    /// The leader's clock, Unix milliseconds.
    pub(crate) now_ms: u64,
}

impl Scrub<'_> {
    /// Continues the full scan from `cursor` on. Returns the next cursor, or `None` at the end.
    pub(crate) fn scan(&self, batch: &mut Batch<'_>, cursor: &[u8]) -> Outcome<Option<Bytes>> {
        let tables = keys::scrubbed_tables(Plane::Message);
        let next = batch.visit_tables(&tables, cursor, |batch, key, value| {
            self.record(batch, key, value)
        })?;
        if next.is_some() {
            return Ok(next);
        }
        // The index of reactions and then the files follow those tables, so a cursor within them skips those.
        match reaction::erase(batch, self.subjects, self.index)? {
            None if self.subjects.iter().any(|item| item.subject.messages) => {
                batch.visit_tables(&[keys::FILE], cursor, |batch, key, value| {
                    self.record(batch, key, value)
                })
            }
            next => Ok(next),
        }
    }

    /// Removes the users from one record.
    pub(crate) fn record(&self, batch: &mut Batch<'_>, key: &[u8], value: &[u8]) -> Outcome<()> {
        if let Some((channel, seq)) = keys::entry_position(key) {
            self.entry(batch, channel, seq, &EntryRecord::decode(key, value)?)
        } else if keys::fence_version(key).is_some() {
            batch.run(|_, effects| self.fence(key, value, effects))
        } else if let Some(index) = keys::mention_index(key) {
            batch.run(|_, effects| self.mention(key, value, index, effects))
        } else if let Some((channel, user, root)) = keys::user_thread_of(key) {
            let state = UserThreadRecord::decode(key, value)?;
            batch
                .run(|view, effects| self.thread_user(view, Thread { channel, root }, &user, &state, effects))
        } else if let Some(position) = keys::report_position(key) {
            let report = ReportRecord::decode(key, value)?;
            batch.run(|view, effects| {
                Ok(report::scrub(
                    view,
                    position,
                    &report,
                    self.subjects,
                    self.now_ms,
                    effects,
                )?)
            })
        } else if keys::table(key) == keys::FILE {
            files::erase(batch, self.subjects, key, value, self.now_ms)
        } else if keys::table(key) == keys::EVENT {
            let scrubbed = event_log::scrub(key, value, self.subjects)?;
            scrubbed.map_or(Ok(()), |record| batch.put(key, &record))
        } else if keys::references(key, value)?
            .numbers()
            .any(|number| contains_user(self.subjects, number))
        {
            // For example, an erased user's entry on a channel's access list.
            batch.delete(key)
        } else {
            Ok(())
        }
    }

    fn fence(&self, key: &[u8], value: &[u8], effects: &mut Effects) -> Outcome<()> {
        let mut fence = FenceRecord::decode(key, value)?;
        if contains_user(self.subjects, fence.number) && fence.user != erased_user() {
            fence.user = erased_user();
            effects.put(key, &fence);
        }
        Ok(())
    }

    /// Removes an erased user from a thread. A state that is newer than the tombstone belongs to the next user of the name.
    fn thread_user(
        &self,
        view: &dyn View,
        thread: Thread,
        user: &UserId,
        state: &UserThreadRecord,
        effects: &mut Effects,
    ) -> Outcome<()> {
        for TombstonedSubject { subject, tombstone } in self.subjects {
            if subject.user == *user && state.index < tombstone.index {
                let log = read::<LogRecord>(view, &keys::log(thread.channel))?;
                if app_of(view, thread.channel, log.as_ref())?.as_ref() == Some(&subject.app) {
                    thread.remove_user(user, state, effects);
                }
            }
        }
        Ok(())
    }

    /// Anonymizes a mention record that was written at log index `index`.
    fn mention(&self, key: &[u8], value: &[u8], index: u64, effects: &mut Effects) -> Outcome<()> {
        let before = MentionRecord::decode(key, value)?;
        let mut mention = before.clone();
        if contains_user(self.subjects, mention.sender_number) {
            mention.sender = erased_user();
        }
        let app = keys::group_of(key).map(|(app, _)| app);
        for TombstonedSubject { subject, tombstone } in self.subjects {
            if app.as_ref() == Some(&subject.app) && index < tombstone.index {
                replace(&mut mention.mentions.said.users, &subject.user);
            }
        }
        if mention != before {
            effects.put(key, &mention);
        }
        Ok(())
    }

    fn entry(
        &self,
        batch: &mut Batch<'_>,
        channel: ChannelNumber,
        seq: Seq,
        entry: &EntryRecord,
    ) -> Outcome<()> {
        let refers_to = |user: &UserId| {
            let input = entry.qualities.as_deref().map(|options| &options.said);
            input.is_some_and(|input| input.targets.contains(user) || input.mentions.users.contains(user))
        };
        let mut subjects = self.subjects.iter();
        let sender = subjects.find(|item| item.subject.number == entry.sender_number);
        if sender.is_none() && !self.subjects.iter().any(|item| refers_to(&item.subject.user)) {
            return Ok(());
        }
        let log = read::<LogRecord>(&*batch, &keys::log(channel))?;
        let deletes =
            entry.kind == EntryKind::Message && sender.is_some_and(|sender| sender.subject.messages);
        batch.run(|view, effects| {
            let mut after = entry.clone();
            if let Some(sender) = sender {
                after.sender = erased_user();
                // Blank the push text even if the message is not deleted, because a push text often names the sender.
                after.blank_push_text();
                let idempotency_key =
                    keys::idempotency(channel, entry.sender_number, entry.client_message_id);
                if view.get(&idempotency_key)?.is_some() {
                    effects.delete(idempotency_key);
                }
                extensions::scrub(view, sender, channel, &mut after, effects)?;
                if entry.kind == EntryKind::Message && effects.level().erases_initial_extensions() {
                    extensions::scrub_initial(view, sender.subject.user.as_str(), channel, seq, effects)?;
                }
            }
            if let Some(stored_options) = after.qualities.as_deref_mut()
                && let Some(app) = app_of(view, channel, log.as_ref())?
            {
                let mentioned_at_index = mentions_index(view, channel, seq, entry)?;
                for item in self.subjects.iter().filter(|item| item.subject.app == app) {
                    if anonymize(stored_options, item, mentioned_at_index) {
                        let user = &item.subject.user;
                        effects.delete(keys::unread_mention(channel, user.as_str(), seq));
                        follow::erase_mention(view, Thread { channel, root: seq }, user, effects)?;
                    }
                }
            }
            if deletes {
                files::erase_imported(view, (channel, entry.sender_number), seq, effects)?;
            }
            if deletes && log.is_none() {
                // The channel is deleted, and its entries await the purge.
                after.body = Bytes::new();
                if effects.level().stores_files() {
                    effects.delete(keys::change_state(channel, seq));
                }
            }
            if after != *entry {
                effects.put(keys::entry(channel, seq), &after);
                self.invalidate(view, channel, effects)?;
            }
            // A deletion updates previews by itself.
            if let Some(log) = log.as_ref().filter(|_| after.sender != entry.sender && !deletes) {
                invalidate_previews(view, self.index, log, seq, entry, effects)?;
            }
            Ok(())
        })?;
        let deletion = AppDeletion {
            index: self.index,
            bounds: self.bounds,
            now_ms: self.now_ms,
            key: deletion_id,
        };
        match log.filter(|_| deletes) {
            Some(log) => batch.run(|view, effects| deletion.delete(view, &log, seq, effects).map(drop)),
            None => Ok(()),
        }
    }

    /// Outdates the channel's rows in channel lists, and its pages in history caches.
    fn invalidate(&self, view: &dyn View, channel: ChannelNumber, effects: &mut Effects) -> Outcome<()> {
        let index = self.index;
        if let Some(mut tail) = read::<TailRecord>(view, &keys::tail(channel))? {
            tail.changed = index;
            effects.put(keys::tail(channel), &tail);
            effects.put(keys::rewritten(channel), &RewrittenRecord { index });
        }
        Ok(())
    }
}

/// Removes messages and extension keys by ordinary changes in the name of the app, within one step of a scan.
pub(super) struct AppDeletion<'a> {
    /// The log index of the step.
    pub(super) index: u64,
    pub(super) bounds: &'a Bounds,
    /// The leader's clock, Unix milliseconds.
    pub(super) now_ms: u64,
    /// Derives a deletion's idempotency key from the head of the log.
    pub(super) key: fn(Seq) -> ClientMessageId,
}

impl AppDeletion<'_> {
    /// Deletes a message. Returns `false` if its content is gone already, and no report keeps a copy.
    pub(super) fn delete(
        &self,
        view: &dyn View,
        log: &LogRecord,
        seq: Seq,
        effects: &mut Effects,
    ) -> Outcome<bool> {
        let channel = log.info.number;
        let tail: TailRecord = read_present(view, &keys::tail(channel))?;
        let change_state: ChangeStateRecord =
            read(view, &keys::change_state(channel, seq))?.unwrap_or_default();
        let is_deletable = match change_state.hole {
            Hole::None => true,
            Hole::Recalled => view.get(&keys::report(channel, seq))?.is_some(),
            _ => false,
        };
        if seq < tail.oldest || !is_deletable {
            return Ok(false);
        }
        self.change(view, log, seq, Change::Delete, effects)
            .map(|()| true)
    }

    /// Changes a retained message.
    pub(super) fn change(
        &self,
        view: &dyn View,
        log: &LogRecord,
        seq: Seq,
        change: Change,
        effects: &mut Effects,
    ) -> Outcome<()> {
        let channel = log.info.number;
        let tail: TailRecord = read_present(view, &keys::tail(channel))?;
        let message = ChangeMessage {
            channel,
            claims: GrantClaims {
                app: log.info.app.clone(),
                group: log.info.group.clone(),
                user: app_user(&log.info.app)?,
                number: UserNumber(0),
                version: u64::MAX,
                since: 0,
                issued_ms: self.now_ms,
                muted_until: 0,
                fenced: 0,
                permissions: Permissions::ALL,
                roles: Vec::new(),
                user_groups: Vec::new(),
                limits: None,
            },
            client_message_id: (self.key)(tail.head),
            first_attempt_ms: self.now_ms,
            proposed_ms: self.now_ms,
            target: Position {
                epoch: log.epoch,
                seq,
            },
            change: change.into(),
            note: None,
            lock: None,
            notify: false,
        };
        let cx = ApplyContext {
            view,
            index: self.index,
            bounds: self.bounds,
            level: effects.level(),
        };
        change::change(&cx, &message, effects).map(drop)
    }
}

/// The idempotency key of a deletion that follows `head`. It is unique in the channel, because the head grows with every deletion.
fn deletion_id(head: Seq) -> ClientMessageId {
    ClientMessageId(u64::MAX - head.0)
}

/// Whether the entry at `seq` is an erasure's deletion of a message.
pub(crate) fn is_deletion(seq: Seq, entry: &EntryRecord) -> bool {
    entry.kind == EntryKind::Delete
        && entry.sender_number == UserNumber(0)
        && entry.client_message_id == deletion_id(Seq(seq.0.saturating_sub(1)))
}

/// Notifies the live lists that may show an entry, with the name of its sender, as the channel's last message.
fn invalidate_previews(
    view: &dyn View,
    index: u64,
    log: &LogRecord,
    seq: Seq,
    entry: &EntryRecord,
    effects: &mut Effects,
) -> Outcome<()> {
    let channel = log.info.number;
    let TailRecord {
        spoken: last_public,
        head,
        ..
    } = read_present(view, &keys::tail(channel))?;
    let is_listed = entry.kind == EntryKind::Message && !entry.is_thread_only();
    if !is_listed || last_public.0.saturating_sub(seq.0) >= LAST_MESSAGE_SCAN_MAX as u64 {
        return Ok(());
    }
    if log.capped {
        let readers = JournalRecord::from_entry(head, entry).only;
        JournalRecord::from_row(head, readers).write(view, index, channel, effects)?;
    }
    let change = if seq < last_public {
        ListChange::For(UpdateTarget::hidden_hashes(channel, &[last_public]))
    } else if entry.is_targeted() {
        let readers = unread::corrections(entry).into_iter();
        ListChange::For(
            readers
                .map(|(user, _)| UpdateTarget::User(user).hash_users())
                .collect(),
        )
    } else if log.private > 0 {
        ListChange::For(vec![UpdateTarget::Channel(channel).hash_users()])
    } else {
        ListChange::ForAll
    };
    effects.list_changed(&log.info.app, &log.info.group, change);
    Ok(())
}

/// The app of a channel, which may be deleted and await its purge.
fn app_of(
    view: &dyn View,
    channel: ChannelNumber,
    log: Option<&LogRecord>,
) -> Result<Option<AppId>, ApplyError> {
    if let Some(log) = log {
        return Ok(Some(log.info.app.clone()));
    }
    let purge = read::<PendingPurge>(view, &keys::pending_log_purge(channel))?;
    Ok(purge.and_then(|purge| purge.group).map(|(app, _)| app))
}

/// The log index at which a message got its current mentions: when it was sent, or by an edit.
fn mentions_index(
    view: &dyn View,
    channel: ChannelNumber,
    seq: Seq,
    entry: &EntryRecord,
) -> Result<u64, ApplyError> {
    let change_state: ChangeStateRecord = read(view, &keys::change_state(channel, seq))?.unwrap_or_default();
    let edit = read::<EntryRecord>(view, &keys::entry(channel, change_state.mentions))?;
    Ok(edit.map_or(entry.index, |edit| edit.index))
}

/// Replaces a user among the targets, and among the mentions if those were written (at `mentioned_at_index`) before the tombstone. Returns
/// whether a mention was replaced.
fn anonymize(
    stored_options: &mut StoredOptions,
    TombstonedSubject { subject, tombstone }: &TombstonedSubject<'_>,
    mentioned_at_index: u64,
) -> bool {
    for (target, number) in stored_options
        .said
        .targets
        .iter_mut()
        .zip(&stored_options.target_numbers)
    {
        // A target has number 0 if no user had the name when the message was sent.
        if *target == subject.user && [subject.number, UserNumber(0)].contains(number) {
            *target = erased_user();
        }
    }
    mentioned_at_index < tombstone.index && replace(&mut stored_options.said.mentions.users, &subject.user)
}

/// Replaces a name by the anonymous one. Returns whether it was there.
fn replace(users: &mut [UserId], user: &UserId) -> bool {
    let was_present = users.contains(user);
    for named in users.iter_mut().filter(|named| **named == *user) {
        *named = erased_user();
    }
    was_present
}
