//! Appending several messages with one command. Each is judged on the state that its predecessors leave, and has a reply of its own.

use std::collections::{BTreeMap, BTreeSet};

use throng_protocol::cluster::events::EventType;
use throng_protocol::code::Code;
use throng_protocol::ids::Seq;
use throng_protocol::model::ClusterVersion;

use super::{ApplyContext, append, dedupe};
use crate::batch::Batch;
use crate::command::{AppendBatch, AppendMessage, HashedMessage};
use crate::effect::{Effect, Effects};
use crate::error::ApplyError;
use crate::event_log;
use crate::keys;
use crate::outcome::{EarlyExit, Outcome};
use crate::record::{EventRecord, EventReference, Stream};
use crate::reply::Reply;
use crate::view::View;

impl HashedMessage {
    /// Computes the idempotency hash for a shard at `level`.
    pub fn new(message: AppendMessage, level: ClusterVersion, records_event: bool) -> Self {
        Self {
            hashes: dedupe::hash(&message, level),
            message,
            records_event,
        }
    }
}

/// Returns one reply per message.
pub(crate) fn apply(
    cx: &ApplyContext<'_>,
    AppendBatch(messages): &AppendBatch,
    effects: &mut Effects,
) -> Result<Vec<Reply>, ApplyError> {
    let append = |view: &dyn View, hashed: &HashedMessage, effects: &mut Effects| -> Outcome {
        if messages.len() > 1 && !hashed.message.is_batchable() {
            return Err(EarlyExit::refused(
                Code::Internal,
                "the message needs a log entry of its own",
            ));
        }
        append::append_as(
            &ApplyContext { view, ..*cx },
            &hashed.message,
            &|| hashed.hashes,
            effects,
        )
    };
    let mut replies = Vec::with_capacity(messages.len());
    effects.reserve(messages.len() * Effects::PER_MESSAGE);
    // Messages of different channels read none of each other's writes, except for the shard clock. So they need no overlay.
    let mut channels = BTreeSet::new();
    for hashed in messages {
        if !channels.insert(hashed.message.channel) {
            break;
        }
        let start = effects.as_slice().len();
        let outcome = append(cx.view, hashed, effects);
        if outcome.is_err() {
            effects.truncate(start);
        }
        replies.push(reply(outcome)?);
        let is_clock =
            |effect: &Effect| matches!(effect, Effect::Put { key, .. } if keys::table(key) == keys::CLOCK);
        if effects.as_slice()[start..].iter().any(is_clock) {
            break;
        }
    }
    if replies.len() < messages.len() {
        let mut overlay = Batch::resume(cx.view, effects);
        for hashed in &messages[replies.len()..] {
            replies.push(reply(overlay.run(|view, effects| append(view, hashed, effects)))?);
        }
    }
    record_events(cx, messages, &replies, effects)?;
    Ok(replies)
}

fn reply(outcome: Outcome) -> Result<Reply, ApplyError> {
    crate::outcome::verdict(outcome).map(|verdict| verdict.unwrap_or_else(|refusal| refusal))
}

/// Writes one record per app, with a reference for each of its new messages.
fn record_events(
    cx: &ApplyContext<'_>,
    messages: &[HashedMessage],
    replies: &[Reply],
    effects: &mut Effects,
) -> Result<(), ApplyError> {
    let mut streams: BTreeMap<Stream, EventRecord> = BTreeMap::new();
    for (hashed, reply) in messages
        .iter()
        .zip(replies)
        .filter(|(hashed, _)| hashed.records_event)
    {
        let Reply::Appended {
            seq, repeat: false, ..
        } = *reply
        else {
            continue;
        };
        let message = &hashed.message;
        let record = streams
            .entry(Stream::of(&message.claims.app))
            .or_insert(EventRecord {
                at_ms: 0,
                references: Vec::new(),
                attribution: None,
            });
        record.at_ms = record.at_ms.max(message.proposed_ms);
        record.references.push(EventReference::Message {
            kind: EventType::MessageCreated,
            channel: message.channel,
            seq,
            target: Seq(0),
        });
    }
    let append = |(stream, record)| event_log::append(cx.view, stream, cx.index, record, effects);
    streams.into_iter().try_for_each(append)
}
