//! Samples of the history import.

use throng_protocol::cluster::import::*;
use throng_protocol::cluster::{Reply, Request};
use throng_protocol::model::{Hole, ReactionName};

use super::sample::Samples;
use super::values::*;

#[rustfmt::skip]
pub fn add(samples: &mut Samples) {
    let message = ImportedMessage {
        client_message_id: message_id("id"), at_ms: NOW_MS, sender: Some(user()), sender_number: NUMBER,
        body: body(), qualities: qualities(), expansion: expansion(), thread: Some(POSITION),
        also_in_channel: true, attachments: attachments(), edited_ms: Some(NOW_MS + 1), pinned_ms: Some(NOW_MS + 2),
        reactions: vec![(ReactionName::new("+1").unwrap(), 300)], hole: Hole::Deleted,
        reactors: Vec::new(), updates: None,
    };
    let (epoch, after, messages) = (Some(EPOCH), POSITION.seq, vec![message]);
    let request = ImportRequest { app: app(), group: group(), shard: SHARD, channel: CHANNEL, epoch, after, messages };
    let mut update = request.clone();
    update.messages[0].updates = Some(POSITION);
    update.messages[0].reactors = vec![ImportedReactor { reaction: 0, user: user(), number: NUMBER }];
    samples.requests(vec![request, update], Request::from);
    let records = vec![ImportRecord { key: "key".to_owned(), user: NUMBER, value: "value".to_owned() }];
    let read = ImporterRequest::Read { app: app(), prefix: "k".to_owned(), after: Some(("key".to_owned(), NUMBER)) };
    let write = ImporterRequest::Write { app: app(), records: records.clone() };
    samples.requests(vec![read, write, ImporterRequest::Limits { app: app() }], Request::from);
    let limits = ImporterReply::Limits(ImportLimits { file_bytes: 300, channels: 500 });
    samples.answers(vec![ImporterReply::Records(records), limits], |reply| Ok(reply.into()));
    let invalid = ImportReply::Invalid(17, InvalidMessage::new("at_ms", "why"));
    let replies = vec![ImportReply::Imported(POSITION), ImportReply::Conflict(POSITION), invalid];
    samples.answers(replies, |reply| Ok(Reply::Import(reply)));
}
