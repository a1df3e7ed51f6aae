//! Samples of the history import.

use throng_protocol::cluster::import::{
    ImportReply, ImportRequest, ImportedMessage, InvalidMessage, message_id,
};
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
    };
    let (epoch, after, messages) = (Some(EPOCH), POSITION.seq, vec![message]);
    let request = ImportRequest { app: app(), group: group(), shard: SHARD, channel: CHANNEL, epoch, after, messages };
    samples.requests(vec![request], Request::from);
    let invalid = ImportReply::Invalid(17, InvalidMessage::new("at_ms", "why"));
    let replies = vec![ImportReply::Imported(POSITION), ImportReply::Conflict(POSITION), invalid];
    samples.answers(replies, |reply| Ok(Reply::Import(reply)));
}
