//! History import: appends messages in their final state and with their original times, by compare-and-set of the log's head.
//!
//! An original time never reaches the shard clock, and nothing is queued that would later append an entry with the current time, which
//! would shut out all older messages. Imported messages are silent, count as unread for nobody, and have neither an idempotency record
//! nor a mention record.

mod update;

use throng_protocol::cluster::import::{ImportReply, ImportRequest, ImportedMessage, InvalidMessage};
use throng_protocol::code::{Class, Code};
use throng_protocol::ids::{ClientMessageId, Position, Seq, Ts, UserNumber};
use throng_protocol::model::{Annotations, EntryKind, Hole, Quote, StoredOptions};

use super::shard_clock::KeyTime;
use super::{ApplyContext, append, dedupe, files, pin, publication, quote, target, thread, unread};
use crate::batch::Batch;
use crate::command::ImportCommand;
use crate::effect::Effects;
use crate::keys;
use crate::limits::EXPIRED_PER_APPEND_MAX;
use crate::outbox::app_user;
use crate::outcome::{EarlyExit, Outcome};
use crate::record::{
    AnnotationsRecord, ChangeStateRecord, EntryRecord, JournalRecord, LogRecord, ReplyRecord, TailRecord,
    read, read_present,
};
use crate::reply::Reply;
use crate::tombstone::{is_erased, redact_erased};
use crate::view::View;

/// Appends or updates all messages of a batch, or none.
pub(super) fn import(cx: &ApplyContext<'_>, command: &ImportCommand, effects: &mut Effects) -> Outcome {
    let request = &command.request;
    ImportRequest::check(&request.messages).map_err(|text| EarlyExit::refused(Code::InvalidField, text))?;
    let log = read::<LogRecord>(cx.view, &keys::log(request.channel))?
        .filter(|log| log.info.app == request.app && log.info.group == request.group)
        .ok_or_else(|| EarlyExit::refused(Code::ChannelUnknown, "the channel is not on this shard"))?;
    let tail: TailRecord = read_present(cx.view, &keys::tail(request.channel))?;
    let epoch = log.epoch;
    let mut seq = tail.head;
    let appends = request.messages.iter().all(|message| message.updates.is_none());
    if (appends && request.after != seq) || request.epoch.is_some_and(|expected| expected != epoch) {
        return Ok(Reply::Import(ImportReply::Conflict(Position { epoch, seq })));
    }
    let key_time = KeyTime::last(cx.view, tail.last_ts)?;
    let mut batch = Batch::new(cx.view, effects);
    // The caller has read the whole log, and so vouches for one that was imported at an earlier cluster version.
    if !appends && request.after == seq && log.archived && !tail.has_imported_time {
        let tail = TailRecord {
            has_imported_time: true,
            ..tail
        };
        batch.put(&keys::tail(request.channel), &tail)?;
    }
    for (number, message) in (0..).zip(&request.messages) {
        let item = ImportItem {
            log: &log,
            index: cx.index,
            now_ms: command.proposed_ms,
            key_time,
            number,
            message,
        };
        if let Some(position) = message.updates {
            item.update(&mut batch, cx.bounds, position)?;
            seq = read_present::<TailRecord>(&batch, &keys::tail(request.channel))?.head;
            continue;
        }
        batch.run(|view, effects| item.append(view, effects))?;
        if let Some(root) = message.thread.filter(|_| message.hole == Hole::None) {
            batch.run(|view, effects| item.publish(view, root.seq, effects))?;
        }
        seq.0 += message.seqs();
    }
    debug_assert!(
        read::<TailRecord>(&batch, &keys::tail(request.channel))?.is_some_and(|tail| tail.head == seq),
        "the imported entries are contiguous and end at the position in the reply"
    );
    Ok(Reply::Import(ImportReply::Imported(Position { epoch, seq })))
}

/// The idempotency key of an update's change that follows `head`. Erasures and bans use other ranges.
pub(super) fn change_id(head: Seq) -> ClientMessageId {
    ClientMessageId((u64::MAX / 4).wrapping_sub(head.0))
}

/// One message of a batch.
struct ImportItem<'a> {
    log: &'a LogRecord,
    /// The log index of the command.
    index: u64,
    /// The leader's clock, Unix milliseconds.
    now_ms: u64,
    key_time: KeyTime,
    /// The message's index in the batch.
    number: u32,
    message: &'a ImportedMessage,
}

impl ImportItem<'_> {
    fn append(&self, view: &dyn View, effects: &mut Effects) -> Outcome<()> {
        let message = self.message;
        let channel = self.log.info.number;
        message.check(self.now_ms).map_err(|error| self.invalid(error))?;
        let mut tail = self.tail(view, effects)?;
        tail.has_imported_time = effects.level().reconciles_imports();
        let seq = tail.head.next();
        let last_ms = tail.last_ts.millis();
        if message.at_ms < last_ms {
            let text = format!("{} precedes the entry before it, at {last_ms}", message.at_ms);
            return Err(self.invalid(InvalidMessage::new("at_ms", text)));
        }
        // The erasure's scan may have passed this channel, and its tombstone does not say whether messages are deleted too.
        if is_erased(view, message.sender_number)? {
            let refusal = EarlyExit::refused(Code::Forbidden, "the user is being erased");
            return Err(self.attribute("sender", refusal));
        }
        let sender = match &message.sender {
            Some(sender) => sender.clone(),
            None => app_user(&self.log.info.app)?,
        };
        let entry = EntryRecord {
            ts: tail.last_ts.advance(Ts::from_millis(message.at_ms)),
            index: self.index,
            kind: EntryKind::Message,
            target: Seq(0),
            before: Seq(0),
            sender_number: message.sender_number,
            sender,
            client_message_id: message.client_message_id,
            counted: 0,
            qualities: self.options(view, &tail, effects)?,
            body: message.body.clone(),
        };
        let annotations = match message.hole {
            Hole::None => self.annotate(view, seq, effects)?.boxed(),
            _ => None,
        };
        let change_state = ChangeStateRecord {
            hole: message.hole,
            annotations,
            ..ChangeStateRecord::default()
        };
        if change_state != ChangeStateRecord::default() || !message.expansion.is_empty() {
            append::store_change_state(
                (channel, seq),
                message.sender_number,
                change_state,
                &message.expansion,
                effects,
            );
        }
        unread::index_entry(view, channel, seq, &entry, effects)?;
        if self.log.capped {
            JournalRecord::from_entry(tail.head, &entry).write(view, self.index, channel, effects)?;
        }
        Ok(tail.append(view, self.log, entry, 0, effects)?)
    }

    /// The tail for the next append. The expiry cursor stays at the head, or else later appends would have to walk all imported entries.
    /// Behind a live entry it can only catch up once that entry's key has expired.
    fn tail(&self, view: &dyn View, effects: &mut Effects) -> Outcome<TailRecord> {
        let channel = self.log.info.number;
        let mut tail: TailRecord = read_present(view, &keys::tail(channel))?;
        for expired in dedupe::expire(view, channel, &mut tail, self.key_time, EXPIRED_PER_APPEND_MAX)? {
            effects.delete(expired);
        }
        if tail.expired == tail.head {
            tail.expired = tail.head.next();
        }
        Ok(tail)
    }

    /// The options to store. Checks the quote and the root as the app, which may see every message.
    fn options(
        &self,
        view: &dyn View,
        tail: &TailRecord,
        effects: &mut Effects,
    ) -> Outcome<Option<Box<StoredOptions>>> {
        let message = self.message;
        let app = UserNumber(0);
        let input = message.qualities.as_deref().cloned().unwrap_or_default();
        let mut options = StoredOptions {
            quoted: input.quoted,
            target_numbers: input.target_numbers,
            silent: true,
            thread: message.thread,
            ..input.said.into()
        };
        // Clients leave uncounted replies and holes out of the channel.
        let is_root_hole = message.hole != Hole::None && message.thread.is_none();
        options.replying.is_imported = message.also_in_channel || is_root_hole;
        options.said.uncounted = !options.replying.is_imported;
        options.said.low = false;
        for (user, number) in options.said.targets.iter_mut().zip(&options.target_numbers) {
            *user = redact_erased(view, user.clone(), *number)?;
        }
        if let Some(quote) = options.quote().filter(|_| message.hole == Hole::None) {
            quote::resolve_quote(view, (self.log, tail), &quote, app, effects)
                .map_err(|exit| self.attribute("qualities.quote", exit))?;
            options.replying.is_imported |= quote.said.channel.is_some();
        }
        if let Some(root) = message.thread {
            target::visible_message(view, self.log, root, app)
                .and_then(|entry| thread::check_root(&entry, &options))
                .map_err(|exit| self.attribute("thread", exit))?;
            options.said.quote.get_or_insert_with(|| Quote {
                position: root,
                ..Quote::default()
            });
            options.replying.last_in_channel =
                publication::last_in_channel(view, self.log.info.number, tail.head)?;
        }
        Ok(match message.hole {
            Hole::None => options.boxed(),
            _ => options.for_tombstone(),
        })
    }

    /// Writes the records behind the annotations of the message at `seq`, and returns these as published.
    fn annotate(&self, view: &dyn View, seq: Seq, effects: &mut Effects) -> Outcome<Annotations> {
        let message = self.message;
        let channel = self.log.info.number;
        let app = (channel, UserNumber(0));
        files::bind(view, app, &message.attachments, seq, self.now_ms, effects)
            .map_err(|exit| self.attribute("attachments", exit))?;
        if message.pinned_ms.is_some() {
            pin::add_to_index(view, channel, seq, effects)
                .map_err(|exit| self.attribute("pinned_ms", exit))?;
        }
        if let Some(root) = message.thread {
            effects.put(keys::reply(channel, root.seq, seq), &ReplyRecord::default());
        }
        let mut live = AnnotationsRecord {
            pinned_ms: message.pinned_ms.unwrap_or(0),
            ..AnnotationsRecord::default()
        };
        live.import(view, (channel, seq), self.index, message, effects)?;
        if live != AnnotationsRecord::default() {
            effects.put(keys::annotations(channel, seq), &live);
        }
        let mut annotations = Annotations::default();
        let counts = live.counts.iter().map(|item| (item.reaction.clone(), item.count));
        annotations.reactions.counts = counts.collect();
        annotations.attachments.clone_from(&message.attachments);
        annotations.reactions.revision = live.revision;
        annotations.pinned_ms = live.pinned_ms;
        annotations.edited_ms = message.edited_ms.unwrap_or(0);
        annotations.thread_root = message.thread.map(|root| root.seq);
        Ok(annotations)
    }

    /// Counts the reply, and publishes its root at the reply's time. A hole has no annotations, but its publication is appended too, so
    /// that the caller can compute every position.
    fn publish(&self, view: &dyn View, root: Seq, effects: &mut Effects) -> Outcome<()> {
        let channel = self.log.info.number;
        let at_ms = self.message.at_ms;
        let change_state: ChangeStateRecord =
            read(view, &keys::change_state(channel, root))?.unwrap_or_default();
        let mut live: AnnotationsRecord = read(view, &keys::annotations(channel, root))?.unwrap_or_default();
        live.replies += u64::from(change_state.hole == Hole::None);
        let tail = self.tail(view, effects)?;
        publication::append_to(view, self.index, (self.log, tail), (root, live), at_ms, effects)?;
        if change_state.hole != Hole::None {
            effects.delete(keys::annotations(channel, root));
        }
        Ok(())
    }

    fn invalid(&self, error: InvalidMessage) -> EarlyExit {
        EarlyExit::with(Reply::Import(ImportReply::Invalid(self.number, error)))
    }

    /// Attributes a refusal to a field of the message, unless a retry may succeed.
    fn attribute(&self, field: &str, exit: EarlyExit) -> EarlyExit {
        if let EarlyExit::Reply(reply) = &exit
            && let Reply::Refused { code, text } = &**reply
            && code.class() != Class::Retryable
        {
            return self.invalid(InvalidMessage {
                code: *code,
                ..InvalidMessage::new(field, text.as_str())
            });
        }
        exit
    }
}
