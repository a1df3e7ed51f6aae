//! The review of shown push notifications. Each language parses payloads itself, so that it needs no loaded library.

use throng_client::{Client, PushedMessage};

use crate::command::Reply;
use crate::execute::Outcome;
use crate::types::Place;
use crate::types::parse_name;

// The message of a shown notification.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
#[non_exhaustive]
pub struct ShownMessage {
    // The message's group.
    pub group: String,
    // Its channel.
    pub channel: String,
    // Its position.
    pub place: Place,
}

pub(crate) async fn review(client: &Client, shown: Vec<ShownMessage>) -> Outcome {
    let mut messages = Vec::new();
    for item in shown {
        let group = parse_name("group", &item.group)?;
        let channel = parse_name("channel", &item.channel)?;
        messages.push(PushedMessage::new(group, channel, item.place.into()));
    }
    let review = client.review_notifications(&messages).await?;
    Ok(Reply::Reviewed {
        obsolete: review.obsolete.iter().map(|index| *index as u64).collect(),
        badge: review.badge,
    })
}
