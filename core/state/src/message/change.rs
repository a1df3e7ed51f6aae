//! Changes to a message: edit, recall, deletion and key-value extensions (`expansion`).
//!
//! A change is appended to the log as its own entry, and the same command rewrites the message. The message
//! record thus holds the current state, and the change entry records when it changed. Log order resolves
//! concurrent writes; each writer's reply names the preceding change.

use bytes::Bytes;
use throng_planted::injected_bug;
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelNumber, Position, Seq, Ts, UserNumber};
use throng_protocol::limits::{EXPANSION_KEYS_MAX, MESSAGE_CHANGES_MAX};
use throng_protocol::model::{
    Annotations, Change, ClusterVersion, EntryKind, GrantClaims, Hole, Mentions, MessageOptions, Permissions,
    StoredChange, StoredMentions, StoredOptions,
};

use super::admit::{AdmitOutcome, EntryRequest, NextEntry};
use super::extension::Extensions;
use super::sums::SumTree;
use super::unread::RemovalBuffer;
use super::{
    ApplyContext, dedupe, files, follow, mention, mention_history, publication, quote, report, thread,
    thread_mentions, unread_mentions, versions,
};
use crate::command::{ChangeMessage, Hashes};
use crate::effect::Effects;
use crate::error::ApplyError;
use crate::keys;
use crate::limits::PREVIOUS_MENTION_HASHES_MAX;
use crate::message::append::Forecast;
use crate::outcome::{EarlyExit, Outcome};
use crate::record::{
    ANY_USER, ChangeStateRecord, EntryRecord, LogRecord, Record, TouchedKeys, read, read_present,
};
use crate::reply::Reply;
use crate::view::View;

/// Appends a change entry, and applies it to its target. A retry gets the original ack.
pub(super) fn change(cx: &ApplyContext<'_>, message: &ChangeMessage, effects: &mut Effects) -> Outcome {
    change_with_original(cx, message, None, effects)
}

/// [`change`] under the idempotency hash of an `original`, if the change is a rewrite.
pub(super) fn change_with_original(
    cx: &ApplyContext<'_>,
    message: &ChangeMessage,
    original: Option<[u8; 16]>,
    effects: &mut Effects,
) -> Outcome {
    if let Err(error) = message.change.said.check() {
        return Err(EarlyExit::refused(error.code(), error.to_string()));
    }
    let kind = message.change.said.kind();
    let hashes = || original.unwrap_or_else(|| hash(message)).into();
    let request = entry_request(message, &hashes);
    let mut next = match request.admit(cx.view, cx.level)? {
        AdmitOutcome::New(next) => next,
        AdmitOutcome::Duplicate { log, seq, ts } => return duplicate_ack(cx.view, &log, seq, ts),
    };
    let channel = message.channel;
    let target = message.target;
    let mut edit = load_target(cx.view, &next, channel, target, message.claims.number)?;
    edit.admit(cx.level, &next.log, message)?;
    let Some(quoted) = quote::reserve(cx.view, channel, target.seq, &edit.entry, kind)? else {
        let text = "too many records wait for a shard with channels that quote the message";
        return Err(EarlyExit::refused(Code::Unavailable, text));
    };
    let added_before = mention_history::mentions(target.seq, &edit.entry, &edit.change_state);
    let previous_hashes = update_indexes(cx, &next, message, &mut edit.entry, effects)?;
    let size = edit.entry.size();
    let touched = edit.apply(message, cx.index, next.head().next(), effects)?;
    next.resize(size, edit.entry.size());
    let epoch = next.log.epoch;
    let ts = next.ts;
    let before = edit.change_state.version;
    let entry = EntryRecord {
        ts,
        index: cx.index,
        kind,
        target: target.seq,
        before,
        sender_number: message.claims.number,
        sender: message.claims.user.clone(),
        client_message_id: message.client_message_id,
        counted: 0,
        qualities: edit.entry.change_visibility(),
        body: touched,
    };
    let log = next.log.clone();
    let seq = next.write(cx, &request, entry, effects)?;
    quote::notify_all(quoted, &log, target.seq, seq, ts.millis(), effects);
    if !injected_bug!("change_without_version") {
        edit.change_state.version = seq;
    }
    if kind == EntryKind::Modify && cx.level.stores_annotations() {
        edit.change_state.annotations.get_or_insert_default().edited_ms = ts.millis();
    }
    if let Some(before) = previous_hashes {
        edit.change_state.mentions = seq;
        edit.change_state.add_past_mentions(before);
        mention_history::record_edit(
            cx.level,
            (target.seq, &edit.entry),
            (seq, &added_before),
            &mut edit.change_state,
        );
    }
    effects.put(keys::change_state(channel, target.seq), &edit.change_state);
    versions::set_version(channel, target.seq, seq, effects);
    Ok(Reply::Changed {
        epoch,
        seq,
        ts,
        repeat: false,
        before,
    })
}

/// The expected result of a change.
pub(crate) fn forecast(view: &dyn View, level: ClusterVersion, message: &ChangeMessage) -> Outcome<Forecast> {
    let next = match entry_request(message, &|| hash(message).into()).admit(view, level)? {
        AdmitOutcome::New(next) => next,
        AdmitOutcome::Duplicate { log, seq, ts } => {
            return duplicate_ack(view, &log, seq, ts).map(Forecast::Stored);
        }
    };
    let change = &message.change.said;
    let claims = &message.claims;
    let mut edit = load_target(view, &next, message.channel, message.target, claims.number)?;
    edit.admit(level, &next.log, message)?;
    let removes = matches!(change, Change::Recall | Change::Delete);
    Ok(if removes && edit.entry.sender_number != claims.number {
        Forecast::Moderation
    } else {
        Forecast::Accepted
    })
}

/// The ack of a retry.
fn duplicate_ack(view: &dyn View, log: &LogRecord, seq: Seq, ts: Ts) -> Outcome {
    let entry: EntryRecord = read_present(view, &keys::entry(log.info.number, seq))?;
    Ok(Reply::Changed {
        epoch: log.epoch,
        seq,
        ts,
        repeat: true,
        before: entry.before,
    })
}

/// Updates the mention records and the thread of the changed message. If an edit alters its mentions, returns the marks (hashes) of the
/// previous ones, or only `ANY_USER` if either version mentions everyone. A message whose mentions do not count has no marks.
fn update_indexes(
    cx: &ApplyContext<'_>,
    next: &NextEntry,
    message: &ChangeMessage,
    entry: &mut EntryRecord,
    effects: &mut Effects,
) -> Outcome<Option<Vec<u64>>> {
    let seq = message.target.seq;
    let StoredChange {
        said: input,
        found: resolved,
    } = &message.change;
    match input {
        Change::Recall | Change::Delete => {
            mention::remove(cx.view, &next.log, seq, entry, effects)?;
            thread::remove(cx, message.channel, seq, entry, effects)?;
            Ok(None)
        }
        Change::Modify {
            mentions: Some(mentions),
            ..
        } => {
            let new = StoredMentions {
                said: Mentions::clone(mentions),
                found: resolved.clone(),
            };
            let new = thread::preserve_added(cx.view, entry, new)?;
            let counts = next.is_indexed(seq);
            let before = entry
                .qualities
                .as_deref()
                .map(|options| options.said.mentions.clone());
            let mut hashes = unread_mentions::mention_hashes(entry);
            let old = entry.clone();
            let mut sums = SumTree::of(cx.view, message.channel);
            if counts {
                unread_mentions::delete(&mut sums, seq, entry, effects)?;
            }
            mention::rewrite(cx, next, &message.claims, seq, entry, new, effects)?;
            if counts {
                unread_mentions::put(&mut sums, seq, entry, effects)?;
            }
            sums.store(effects);
            if cx.level.follows_threads() {
                follow::edit_reply(cx, next, seq, (&old, entry), effects)?;
                hashes.extend(thread_mentions::hashes(&old));
            }
            let after = entry.qualities.as_deref().map(|options| &options.said.mentions);
            if unread_mentions::mention_hashes(entry).contains(&ANY_USER) {
                hashes = vec![ANY_USER];
            }
            let has_changed = before.unwrap_or_default() != *after.unwrap_or(&Mentions::default());
            Ok(has_changed.then_some(hashes))
        }
        Change::Modify { .. } | Change::Expand { .. } => Ok(None),
    }
}

fn hash(message: &ChangeMessage) -> [u8; 16] {
    dedupe::hash_change(message.target, &message.change.said)
}

/// The admission parameters of a change.
fn entry_request<'a>(message: &'a ChangeMessage, hashes: &'a dyn Fn() -> Hashes) -> EntryRequest<'a> {
    let kind = message.change.said.kind();
    EntryRequest {
        channel: message.channel,
        claims: &message.claims,
        id: message.client_message_id,
        first_attempt_ms: message.first_attempt_ms,
        proposed_ms: message.proposed_ms,
        hashes,
        // Recalling one's own message needs no permission. `ChangeTarget::authorize` checks the permissions that depend on the message.
        permission: match &message.change.said {
            Change::Modify {
                mentions: Some(mentions),
                ..
            } if mentions.is_broadcast() => Permissions::SEND.with(Permissions::MENTION_ALL),
            Change::Modify { .. } => Permissions::SEND,
            Change::Expand { .. } => Permissions::EXPAND,
            Change::Recall | Change::Delete => Permissions::NONE,
        },
        mute_applies: matches!(kind, EntryKind::Modify | EntryKind::Expand),
        kind,
    }
}

/// Loads the target of a change. Refuses it unless it is a retained message that `actor` may read.
fn load_target<'a>(
    view: &'a dyn View,
    next: &NextEntry,
    channel: ChannelNumber,
    target: Position,
    actor: UserNumber,
) -> Outcome<ChangeTarget<'a>> {
    let unknown = |text: String| Err(EarlyExit::refused(Code::TargetUnknown, text));
    if target.epoch != next.log.epoch {
        return unknown(format!(
            "the log is of epoch {}, not {}",
            next.log.epoch, target.epoch
        ));
    }
    let seq = target.seq;
    if seq < next.oldest() || seq > next.head() {
        return unknown(format!("the log has no entry {seq}"));
    }
    let entry: EntryRecord = read_present(view, &keys::entry(channel, seq))?;
    if entry.kind != EntryKind::Message {
        return unknown(format!("entry {seq} is not a message"));
    }
    if !entry.is_visible_to(actor) {
        return unknown(format!("entry {seq} is for others"));
    }
    let change_state = read(view, &keys::change_state(channel, seq))?.unwrap_or_default();
    Ok(ChangeTarget {
        view,
        channel,
        seq,
        entry,
        change_state,
        indexed: next.is_indexed(seq),
    })
}

impl ChangeStateRecord {
    /// Adds the marks (hashes) of an earlier version's mentions. If there are too many, or one is `ANY_USER`, only `ANY_USER` is kept.
    fn add_past_mentions(&mut self, hashes: Vec<u64>) {
        let before = &mut self.mentioned_before;
        before.extend(hashes);
        before.sort_unstable();
        before.dedup();
        if before.len() > PREVIOUS_MENTION_HASHES_MAX || before.contains(&ANY_USER) {
            *before = vec![ANY_USER];
        }
    }
}

impl EntryRecord {
    /// The options that restrict a change entry to the readers of a targeted message: its targets and its sender. `None` if untargeted.
    pub(super) fn change_visibility(&self) -> Option<Box<StoredOptions>> {
        let options = self.qualities.as_deref();
        let mut readers = options
            .filter(|stored| !stored.said.targets.is_empty() && !injected_bug!("change_told_to_all"))?
            .clone();
        // Add only the sender's number: numbers decide visibility, and the list of names may already be at its limit.
        readers.target_numbers.push(self.sender_number);
        let input = MessageOptions {
            targets: readers.said.targets,
            ..MessageOptions::default()
        };
        Some(Box::new(StoredOptions {
            target_numbers: readers.target_numbers,
            ..input.into()
        }))
    }
}

/// A message that is being changed.
struct ChangeTarget<'a> {
    view: &'a dyn View,
    channel: ChannelNumber,
    seq: Seq,
    entry: EntryRecord,
    change_state: ChangeStateRecord,
    /// Whether the unread index covers the message.
    indexed: bool,
}

impl<'a> ChangeTarget<'a> {
    /// Checks a change, and counts it if it is a member's.
    fn admit(&mut self, level: ClusterVersion, log: &LogRecord, message: &ChangeMessage) -> Outcome<()> {
        let (change, claims) = (&message.change.said, &message.claims);
        self.authorize(change, claims)?;
        self.check(change, claims)?;
        if let Change::Expand { set, remove } = change
            && level.protects_extensions()
        {
            for key in set.iter().map(|(key, _)| key).chain(remove) {
                self.extensions().authorize(key, claims)?;
            }
        }
        if level.exempts_changes_from_retention() && claims.number != UserNumber(0) {
            self.count(change, log)?;
        }
        Ok(())
    }

    /// Counts a member's change. Where only retention by count bounds the log, it refuses one beyond the bound, unless it removes something.
    fn count(&mut self, change: &Change, log: &LogRecord) -> Outcome<()> {
        let mut is_removal = false;
        let (count, name) = match change {
            Change::Recall | Change::Delete => return Ok(()),
            Change::Modify { .. } => (&mut self.change_state.edits, "edits"),
            Change::Expand { set, remove } => {
                for key in remove.iter().filter(|_| set.is_empty()) {
                    is_removal |= self.extensions().get(key)?.is_some();
                }
                (
                    &mut self.change_state.extension_changes,
                    "changes of its extensions",
                )
            }
        };
        if *count >= MESSAGE_CHANGES_MAX && !is_removal && log.retention.max_entries.is_some() {
            let text = format!(
                "the message has had {MESSAGE_CHANGES_MAX} {name}, the limit in a channel with `max_entries`"
            );
            return Err(EarlyExit::refused(Code::GroupLimit, text));
        }
        *count = count.saturating_add(1);
        Ok(())
    }

    /// Checks that the author of the change may make it, and that the message is not already removed.
    fn authorize(&self, change: &Change, claims: &GrantClaims) -> Outcome<()> {
        // A recalled message may still be deleted, which replaces the reason of its hole.
        let is_deleted = match (self.change_state.hole, change) {
            (Hole::None, _) | (Hole::Recalled, Change::Delete) => None,
            (hole, _) => Some(hole),
        };
        let is_sender = self.entry.sender_number == claims.number;
        let is_allowed = match change {
            Change::Modify { .. } => is_sender || claims.permissions.has(Permissions::MODIFY_OTHERS),
            Change::Recall => is_sender || claims.permissions.has(Permissions::RECALL_OTHERS),
            Change::Delete => claims.permissions.has(Permissions::DELETE),
            Change::Expand { .. } => true,
        };
        if !is_allowed && !injected_bug!("change_of_others") {
            let text = format!("{} may not {} this message", claims.user, change.kind().name());
            return Err(EarlyExit::refused(Code::Forbidden, text));
        }
        match is_deleted {
            Some(hole) => {
                let text = format!("the message was {}", hole.name());
                Err(EarlyExit::refused(Code::TargetGone, text))
            }
            None => Ok(()),
        }
    }

    /// Checks the change against the group's limits, and validates the options that result from new mentions.
    fn check(&self, change: &Change, claims: &GrantClaims) -> Outcome<()> {
        let user_edit = thread::without_added_mentions(&self.entry, change)?;
        let change = user_edit.as_ref().unwrap_or(change);
        if let Err(excess) = claims.limits.unwrap_or_default().check_change(change) {
            return Err(EarlyExit::refused(Code::GroupLimit, excess.to_string()));
        }
        let Change::Modify {
            mentions: Some(mentions),
            ..
        } = change
        else {
            return Ok(());
        };
        let options = self.entry.qualities.as_deref().cloned().unwrap_or_default();
        let new_options = MessageOptions {
            mentions: (**mentions).clone(),
            ..options.said
        };
        let checked = new_options.check();
        checked.map_err(|error| EarlyExit::refused(Code::InvalidField, error.to_string()))
    }

    /// Applies the change, which becomes the entry `change_seq`, to the message. Returns the body of that entry.
    fn apply(
        &mut self,
        message: &ChangeMessage,
        index: u64,
        change_seq: Seq,
        effects: &mut Effects,
    ) -> Outcome<Bytes> {
        let change = &message.change.said;
        match change {
            Change::Modify { body, .. } => {
                // The push text described the old body.
                self.entry.blank_push_text();
                if message.notify
                    && let Some(mut options) = self.entry.qualities.take_if(|options| options.silent)
                {
                    options.silent = false;
                    self.entry.qualities = options.boxed();
                    self.change_state.announced = change_seq;
                }
                self.put_body(body.clone(), effects);
            }
            Change::Recall | Change::Delete => {
                if self.change_state.hole == Hole::None && effects.level().keeps_removed_mentions() {
                    self.change_state.removed_mentions = unread_mentions::list_mentions(&self.entry);
                    if effects.level().follows_threads() {
                        let marks = &mut self.change_state.removed_mentions.audiences;
                        marks.extend(thread_mentions::hashes(&self.entry));
                    }
                }
                if self.indexed && self.change_state.hole == Hole::None {
                    let mut removed = RemovalBuffer::of(self.view, self.channel);
                    removed.remove(self.seq, &self.entry, effects)?;
                    removed.store(effects);
                }
                let hole = match change {
                    Change::Recall => Hole::Recalled,
                    _ => Hole::Deleted,
                };
                self.release_attached(message, effects)?;
                publication::remove(self.view, self.channel, self.seq, index, effects)?;
                self.clear_content(hole, effects)?;
            }
            Change::Expand { set, remove } => {
                let extensions = self.extensions();
                extensions.update(
                    (message, change_seq),
                    set,
                    remove,
                    &mut self.change_state,
                    effects,
                )?;
                let keys = set.iter().map(|(key, _)| key).chain(remove).cloned().collect();
                return Ok(TouchedKeys { keys }.encode(effects.level()));
            }
        }
        Ok(Bytes::new())
    }

    /// Removes the report and the files of a message that is being removed. If the sender removes it, the report
    /// stays, with the files of its evidence.
    fn release_attached(&self, message: &ChangeMessage, effects: &mut Effects) -> Result<(), ApplyError> {
        let Self {
            view, channel, seq, ..
        } = *self;
        let (actor, sender) = (message.claims.number, self.entry.sender_number);
        let keeps_report =
            effects.level().keeps_report_evidence() && actor == sender && actor != UserNumber(0);
        if !keeps_report {
            report::close(view, channel, seq, message.proposed_ms, effects)?;
        }
        if let Some(annotations) = &self.change_state.annotations
            && !(keeps_report && report::holds_files(view, channel, seq)?)
        {
            files::release(
                view,
                (channel, sender),
                seq,
                &annotations.attachments,
                message.proposed_ms,
                effects,
            )?;
        }
        Ok(())
    }

    fn put_body(&mut self, body: Bytes, effects: &mut Effects) {
        self.entry.body = body;
        effects.put(keys::entry(self.channel, self.seq), &self.entry);
    }

    /// Turns the message into a hole: removes its body, its extensions, and the options that a recalled or deleted message does not keep.
    fn clear_content(&mut self, hole: Hole, effects: &mut Effects) -> Result<(), ApplyError> {
        self.change_state.hole = hole;
        let old = self.change_state.annotations.take();
        if let Some(old) = old.filter(|_| effects.level().follows_threads()) {
            let mut summary = Annotations::default();
            summary.replies = old.replies;
            self.change_state.annotations = summary.boxed();
        }
        if injected_bug!("recall_keeps_body") {
            return Ok(());
        }
        self.change_state.mentions_added.clear();
        self.change_state.former_mentions.clear();
        let old_options = self.entry.qualities.take();
        // Readers never see a hole's cross-channel quote. It is kept so that removing the entry can unregister at the original's shard.
        let quote = old_options.as_deref().and_then(StoredOptions::quote);
        self.entry.qualities = old_options.and_then(|old_options| old_options.for_tombstone());
        if let Some(quote) = quote.filter(|quote| quote.said.channel.is_some()) {
            let options = self.entry.qualities.get_or_insert_default();
            options.said.quote = Some(quote.said);
            options.quoted = quote.shard;
        }
        self.put_body(Bytes::new(), effects);
        if self.change_state.keys > 0 {
            let (from, to) = keys::extensions_after(self.channel, self.seq, "");
            for (key, _) in self.view.scan(&from, &to, EXPANSION_KEYS_MAX)? {
                effects.delete(key);
            }
        }
        self.change_state.keys = 0;
        self.change_state.keys_bytes = 0;
        Ok(())
    }

    fn extensions(&self) -> Extensions<'a> {
        Extensions {
            view: self.view,
            channel: self.channel,
            seq: self.seq,
            sender: self.entry.sender_number,
            version: self.change_state.version,
        }
    }
}
