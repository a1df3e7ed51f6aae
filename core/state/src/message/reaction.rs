//! Reactions: one record per reactor, a secondary index by user, and materialized counts per message.
//!
//! A change appends no entry: it marks the message for a [publication](super::publication). Removing a reaction or a message drops only
//! its counts, and leaves the unreachable reactors to the [purge](crate::purge).

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use throng_planted::injected_bug;
use throng_protocol::cluster::erased_user;
use throng_protocol::cluster::events::EventType;
use throng_protocol::cluster::import::ImportedMessage;
use throng_protocol::cluster::reactions::ReactionState;
use throng_protocol::cluster::reports::Stamp;
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelNumber, Seq, UserId, UserNumber};
use throng_protocol::limits::REACTIONS_MAX;
use throng_protocol::model::{ClusterVersion, Permissions, ReactionAction, ReactionName};

use super::target;
use crate::batch::Batch;
use crate::command::ReactCommand;
use crate::effect::{Effect, Effects};
use crate::error::ApplyError;
use crate::keys::{self, Reactor};
use crate::limits::ERASURE_WRITES_MAX;
use crate::outcome::{EarlyExit, Outcome};
use crate::purge;
use crate::record::{
    AnnotationsRecord, EventReference, IndexRecord, LogRecord, ReactionCountEntry, ReactionReference,
    ReactorRecord, Record as _, Stream, corrupt, read, read_present,
};
use crate::tombstone::{TombstonedSubject, is_erased, redact_erased};
use crate::view::View;

/// The result of a [`ReactCommand`].
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReactionForecast {
    pub state: ReactionState,
    /// Whether the command writes anything.
    pub changed: bool,
    /// The sender of the message; `None` for the app.
    pub sender: Option<(UserId, UserNumber)>,
}

/// Applies a change of a reaction at a log index. A repeat has no effects.
pub(crate) fn react(
    view: &dyn View,
    index: u64,
    command: &ReactCommand,
    effects: &mut Effects,
) -> Outcome<ReactionForecast> {
    let channel = command.channel;
    let seq = command.position.seq;
    let user = command.claims.number;
    let entry = target::visible_message(
        view,
        &authorized_log(view, effects.level(), command)?,
        command.position,
        user,
    )?;
    target::require_content(view, channel, seq)?;
    let mut record: AnnotationsRecord = read(view, &keys::annotations(channel, seq))?.unwrap_or_default();
    let generation = record.find(&command.reaction).map(|live| live.generation);
    let reactor = Reactor::new(channel, seq, generation.unwrap_or(record.revision + 1), user);
    let has_reacted = generation.is_some() && view.get(&reactor.key())?.is_some();
    let before = record.revision;
    match command.action {
        ReactionAction::Add if !has_reacted => record.add(reactor, index, command, effects)?,
        ReactionAction::Remove if has_reacted => record.remove(reactor, effects),
        ReactionAction::Clear if generation.is_some() => record.clear(reactor, effects),
        _ => {}
    }
    let changed = record.revision != before;
    if changed {
        if !injected_bug!("last_change_unpublished") || record.is_due(command.proposed_ms) {
            record.enqueue(channel, seq, index, effects);
        }
        effects.put(keys::annotations(channel, seq), &record);
    }
    Ok(ReactionForecast {
        state: record.state(&command.reaction),
        changed,
        sender: (entry.sender_number != UserNumber(0)).then_some((entry.sender, entry.sender_number)),
    })
}

/// The log of a command's channel, if the holder of the grant may act there.
fn authorized_log(view: &dyn View, level: ClusterVersion, command: &ReactCommand) -> Outcome<LogRecord> {
    let channel = command.channel;
    let claims = &command.claims;
    let now_ms = command.proposed_ms;
    let log = target::log_of_group(view, channel, claims)?;
    let is_app = claims.number == UserNumber(0);
    let permission = match command.action {
        ReactionAction::Clear => Permissions::DELETE,
        _ if is_app => return Err(EarlyExit::refused(Code::Forbidden, "only members have reactions")),
        ReactionAction::Add
            if level.protects_extensions() && !claims.permissions.has(Permissions::EXPAND) =>
        {
            Permissions::REACT
        }
        ReactionAction::Add => Permissions::EXPAND,
        ReactionAction::Remove => Permissions::NONE,
    };
    let mute_applies = command.action == ReactionAction::Add;
    target::authorize_annotation(view, &log, claims, permission, mute_applies, now_ms)?;
    Ok(log)
}

impl AnnotationsRecord {
    pub(crate) fn find(&self, reaction: &ReactionName) -> Option<&ReactionCountEntry> {
        self.counts.iter().find(|live| live.reaction == *reaction)
    }

    fn state(&self, reaction: &ReactionName) -> ReactionState {
        ReactionState {
            revision: self.revision,
            count: self.find(reaction).map_or(0, |live| live.count),
        }
    }

    fn position(&self, reactor: Reactor) -> Option<usize> {
        let mut counts = self.counts.iter();
        counts.position(|live| live.generation == reactor.generation)
    }

    fn add(
        &mut self,
        reactor: Reactor,
        index: u64,
        command: &ReactCommand,
        effects: &mut Effects,
    ) -> Outcome<()> {
        match self.position(reactor) {
            Some(position) => self.counts[position].count += 1,
            None if self.counts.len() >= REACTIONS_MAX => {
                let text = format!("the message already has {REACTIONS_MAX} different reactions");
                return Err(EarlyExit::refused(Code::ReactionsFull, text));
            }
            None => self.counts.push(ReactionCountEntry {
                reaction: command.reaction.clone(),
                generation: reactor.generation,
                count: 1,
            }),
        }
        self.revision += 1;
        let user = command.claims.user.clone();
        let stamp = Stamp {
            index,
            at_ms: command.proposed_ms,
        };
        effects.put(reactor.key(), &ReactorRecord { user, stamp });
        effects.put(reactor.index_key(), &IndexRecord {});
        Ok(())
    }

    /// Replaces the reactions of the message at `seq` with imported ones. Erased users are left out, also from the totals.
    pub(super) fn import(
        &mut self,
        view: &dyn View,
        (channel, seq): (ChannelNumber, Seq),
        index: u64,
        message: &ImportedMessage,
        effects: &mut Effects,
    ) -> Outcome<()> {
        let first = |generation| Reactor::new(channel, seq, generation, UserNumber(0));
        let stamp = Stamp {
            index,
            at_ms: message.at_ms,
        };
        let mut counts = Vec::new();
        for (number, (reaction, count)) in message.reactions.iter().enumerate() {
            let (mut count, mut users) = (*count, BTreeMap::new());
            for named in message.reactors.iter().filter(|named| named.reaction == number) {
                if is_erased(view, named.number)? {
                    count -= 1;
                } else {
                    users.insert(named.number, &named.user);
                }
            }
            if let Some(stored) = self.find(reaction).filter(|stored| stored.count == count) {
                let (from, to) = first(stored.generation).successors();
                let found = view.scan(&from, &to, users.len() + 1)?;
                let found = found.iter().filter_map(|(key, _)| Reactor::from_key(key));
                if found.map(|reactor| reactor.user).eq(users.keys().copied()) {
                    counts.push(stored.clone());
                    continue;
                }
            }
            if count == 0 {
                continue;
            }
            // A total gets one revision and generation, as if by one reactor. Removals and erasures subtract only recorded reactors.
            self.revision += 1;
            for (number, user) in users {
                let (reactor, user) = (Reactor::new(channel, seq, self.revision, number), user.clone());
                effects.put(reactor.key(), &ReactorRecord { user, stamp });
                effects.put(reactor.index_key(), &IndexRecord {});
            }
            counts.push(ReactionCountEntry {
                reaction: reaction.clone(),
                generation: self.revision,
                count,
            });
        }
        for stored in self.counts.clone() {
            if !counts.contains(&stored) {
                self.clear(first(stored.generation), effects);
            }
        }
        self.counts = counts;
        Ok(())
    }

    /// Deletes a reactor's records, and uncounts it unless it was unreachable.
    fn remove(&mut self, reactor: Reactor, effects: &mut Effects) {
        effects.delete(reactor.key());
        effects.delete(reactor.index_key());
        if let Some(index) = self.position(reactor) {
            self.counts[index].count -= 1;
            self.counts.retain(|live| live.count > 0);
            self.revision += 1;
        }
    }

    fn clear(&mut self, reactor: Reactor, effects: &mut Effects) {
        self.counts.retain(|live| live.generation != reactor.generation);
        self.revision += 1;
        self.cleared = self.revision;
        let user = UserNumber(0);
        let all = Reactor { user, ..reactor }.successors();
        purge::enqueue(reactor.purge_key(), vec![all], effects);
    }
}

/// Queues the reactors of the messages `from..to` for the purge.
pub(super) fn purge_reactors(channel: ChannelNumber, from: Seq, to: Seq, effects: &mut Effects) {
    let [from, to] = [from, to].map(|seq| Reactor::new(channel, seq, 0, UserNumber(0)));
    purge::enqueue(
        from.purge_key(),
        vec![(from.successors().0, to.successors().0)],
        effects,
    );
}

/// Removes the index entry of a record that is being purged, if it is a reactor.
pub(crate) fn unindex(key: &[u8], effects: &mut Effects) {
    if let Some(reactor) = Reactor::from_key(key) {
        effects.delete(reactor.index_key());
    }
}

/// Removes the next reactions of erased users. Returns the key of the next one, or `None` if none is left.
pub(crate) fn erase(
    batch: &mut Batch<'_>,
    subjects: &[TombstonedSubject<'_>],
    index: u64,
) -> Outcome<Option<Bytes>> {
    let users: BTreeSet<UserNumber> = subjects.iter().map(|item| item.subject.number).collect();
    for (from, to) in users.into_iter().map(keys::user_reactions) {
        for (key, _) in batch.scan(&from, &to, ERASURE_WRITES_MAX + 1)? {
            if batch.is_full() {
                return Ok(Some(key));
            }
            let reactor = Reactor::from_key(&key);
            let reactor = reactor.ok_or_else(|| corrupt(&key, "the key has no reactor".to_owned()))?;
            batch.run(|view, effects| withdraw(view, reactor, index, effects))?;
        }
    }
    Ok(None)
}

/// Removes a user's reaction without a request of that user, at a log index.
pub(super) fn withdraw(view: &dyn View, reactor: Reactor, index: u64, effects: &mut Effects) -> Outcome<()> {
    let key = keys::annotations(reactor.channel, reactor.seq);
    let mut record: AnnotationsRecord = read(view, &key)?.unwrap_or_default();
    let before = record.revision;
    record.remove(reactor, effects);
    // The purge of a deleted channel may have passed these tables already.
    if record.revision != before && view.get(&keys::log(reactor.channel))?.is_some() {
        record.enqueue(reactor.channel, reactor.seq, index, effects);
        effects.put(key, &record);
    }
    Ok(())
}

/// The kinds of command that change reactions.
#[derive(Clone, Copy)]
pub(crate) enum ReactionCause<'a> {
    Command(&'a ReactCommand),
    Erasure,
    Cleanup,
}

/// The events of the counts that a command has written.
pub(crate) fn events(
    view: &dyn View,
    cause: ReactionCause<'_>,
    effects: &[Effect],
) -> Result<Vec<(Stream, EventReference)>, ApplyError> {
    let mut events = Vec::new();
    let mut removed = None;
    for effect in effects {
        if let Effect::Delete { key } = effect {
            removed = Reactor::from_key(key).or(removed);
        }
        let Effect::Put { key, value } = effect else {
            continue;
        };
        let Some((channel, seq)) = keys::annotations_position(key) else {
            continue;
        };
        let before: AnnotationsRecord = read(view, key)?.unwrap_or_default();
        let (kind, by, reaction) = if let ReactionCause::Command(command) = cause {
            let kind = match command.action {
                ReactionAction::Add => EventType::ReactionAdded,
                ReactionAction::Remove => EventType::ReactionRemoved,
                ReactionAction::Clear => EventType::ReactionCleared,
            };
            let existing = before.find(&command.reaction).map(|live| &live.reaction);
            let by = (command.claims.user.clone(), command.claims.number);
            (kind, by, existing.unwrap_or(&command.reaction))
        } else if let Some(reactor) = removed
            && let Some(index) = before.position(reactor)
        {
            let user = match (cause, read::<ReactorRecord>(view, &reactor.key())?) {
                (ReactionCause::Cleanup, Some(record)) => redact_erased(view, record.user, reactor.user)?,
                _ => erased_user(),
            };
            let by = (user, reactor.user);
            (EventType::ReactionRemoved, by, &before.counts[index].reaction)
        } else {
            continue;
        };
        let ReactionState { revision, count } = AnnotationsRecord::decode(key, value)?.state(reaction);
        let reference = ReactionReference {
            kind,
            channel,
            seq,
            by: (by.1 != UserNumber(0)).then_some(by),
            reaction: reaction.clone(),
            revision,
            count,
        };
        let log: LogRecord = read_present(view, &keys::log(channel))?;
        events.push((Stream::of(&log.info.app), EventReference::Reaction(reference)));
    }
    Ok(events)
}
