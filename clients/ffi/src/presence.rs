//! Typists, viewers and online states.

use throng_client::{Client, GroupId, UserId};

use crate::command::Reply;
use crate::execute::Outcome;
use crate::types::{convert, parse, texts};

// The typists and viewers of a channel.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
#[non_exhaustive]
pub struct Audience {
    // Up to three of the other users who are typing.
    pub typists: Vec<String>,
    // The approximate number of other users who are typing, including the named ones.
    pub typing: u32,
    // The approximate number of subscribed sessions, if it is known.
    pub viewers: Option<u32>,
}

impl From<&throng_client::Audience> for Audience {
    fn from(audience: &throng_client::Audience) -> Self {
        Self {
            typists: texts(&audience.typists, UserId::as_str),
            typing: audience.typing,
            viewers: audience.viewers,
        }
    }
}

// Whether a user has an open session.
#[derive(Debug, Clone, Copy, PartialEq, Eq, uniffi::Enum)]
#[non_exhaustive]
pub enum OnlineState {
    // The user has one.
    Online,
    // The user has none.
    Offline,
    // The user is not a member, or the cluster cannot determine the state.
    Unknown,
}

impl From<throng_client::OnlineState> for OnlineState {
    fn from(state: throng_client::OnlineState) -> Self {
        match state {
            throng_client::OnlineState::Online => Self::Online,
            throng_client::OnlineState::Offline => Self::Offline,
            _ => Self::Unknown,
        }
    }
}

pub(crate) async fn online(client: &Client, group: &GroupId, users: &[String]) -> Outcome {
    let states = convert(client.online(group, &parse("users", users)?).await?);
    Ok(Reply::FoundOnline { states })
}
