//! Shorthands for the Rust SDK.

use std::fmt::Debug;

use throng_client::{
    Ack, ChannelId, Client, CloseReason, Code, Direction, Draft, From, GroupId, Mentions, Page, Position,
    ReadUpTo, RequestError, Seq, State, Subscription, UserId,
};
use tokio::time::timeout;

use crate::START;

pub fn user(name: &str) -> UserId {
    UserId::new(name).expect("valid")
}

pub fn group(name: &str) -> GroupId {
    GroupId::new(name).expect("valid")
}

pub fn channel(name: &str) -> ChannelId {
    ChannelId::new(name).expect("valid")
}

pub fn position(ack: &Ack) -> Position {
    Position {
        epoch: ack.epoch,
        seq: ack.seq,
    }
}

/// A read position of the first generation.
pub fn read_at(position: Position) -> ReadUpTo {
    ReadUpTo {
        position,
        generation: 0,
    }
}

pub fn mention_all() -> Mentions {
    Mentions {
        all: true,
        ..Mentions::default()
    }
}

pub fn mention_of(name: &str) -> Mentions {
    Mentions {
        users: vec![user(name)],
        ..Mentions::default()
    }
}

/// Asserts a refusal with this code and a message that contains `text`.
#[track_caller]
pub fn assert_refused<T: Debug>(result: Result<T, RequestError>, code: Code, text: &str) {
    let error = result.expect_err("refused");
    assert!(error.code == Some(code) && error.text.contains(text), "{error:?}");
}

/// Waits until a client has closed permanently.
pub async fn close_reason(client: &Client) -> CloseReason {
    let mut states = client.state();
    let closed = timeout(START, states.wait_for(|state| matches!(state, State::Closed(_)))).await;
    match &*closed.expect("closed in time").expect("a state") {
        State::Closed(reason) => reason.clone(),
        other => panic!("{other:?}"),
    }
}

/// A channel with its group. Its methods must succeed.
#[derive(Debug, Clone)]
pub struct Room {
    pub group: GroupId,
    pub channel: ChannelId,
}

impl Room {
    /// The channel `hall` of a group; creates nothing.
    pub fn hall(name: &str) -> Self {
        Self {
            group: group(name),
            channel: channel("hall"),
        }
    }

    /// Creates a group with the channel `hall` and these further members.
    pub async fn create(name: &str, creator: &Client, members: &[&Client]) -> Self {
        let hall = Self::hall(name);
        creator.create_group(&hall.group).await.expect("created");
        hall.add(creator, "hall").await;
        for member in members {
            member.join(&hall.group).await.expect("joined");
        }
        hall
    }

    /// Another channel of the same group; creates nothing.
    pub fn sibling(&self, name: &str) -> Self {
        Self {
            group: self.group.clone(),
            channel: channel(name),
        }
    }

    /// Creates another channel in the same group.
    pub async fn add(&self, creator: &Client, name: &str) -> Self {
        let room = self.sibling(name);
        let created = creator.create_channel(&room.group, &room.channel).await;
        created.expect("created");
        room
    }

    pub async fn send(&self, sender: &Client, message: impl Into<Draft>) -> Position {
        let ack = sender.send(&self.group, &self.channel, message).await;
        position(&ack.expect("stored"))
    }

    /// Subscribes at the head.
    pub async fn subscribe(&self, reader: &Client) -> Subscription {
        let subscription = reader.subscribe(&self.group, &self.channel, From::Head).await;
        subscription.expect("subscribed")
    }

    /// The oldest entries.
    pub async fn first_page(&self, reader: &Client, limit: u32) -> Page {
        let page = reader.history(&self.group, &self.channel, Seq(0), Direction::After, limit);
        page.await.expect("a page")
    }

    /// Hides one message from the client's user.
    pub async fn hide(&self, client: &Client, message: Position) {
        let hidden = client.hide(&self.group, &self.channel, message.epoch, vec![message.seq]);
        hidden.await.expect("hidden");
    }
}
