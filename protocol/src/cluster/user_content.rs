//! The lists of one user's messages and reactions in all channels of a message shard, which answer a data request.

use serde::{Deserialize, Serialize};

use super::Entry;
use crate::model::ReactionName;
use crate::model::ids::{AppId, ChannelId, ChannelNumber, Epoch, GroupId, Seq, UserNumber};

/// The order of both lists.
pub type ContentPosition = (ChannelNumber, Seq);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ContentKind {
    Messages,
    Reactions,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContentQuery {
    pub app: AppId,
    pub number: UserNumber,
    pub kind: ContentKind,
    /// The inclusive start: zeros, or the `next` of the previous page.
    pub from: ContentPosition,
    /// The most items, up to [`PAGE_ENTRIES_MAX`](crate::model::limits::PAGE_ENTRIES_MAX).
    pub limit: u32,
}

/// A page may be empty before the last, because the work for it is bounded.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContentPage {
    pub items: Vec<ContentItem>,
    /// `None` after the last page.
    pub next: Option<ContentPosition>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContentItem {
    pub group: GroupId,
    pub channel: ChannelId,
    pub epoch: Epoch,
    pub content: Content,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Content {
    /// A message of the user, in its current state.
    Message(Box<Entry>),
    /// The user's reactions to the message at a seq.
    Reactions(Seq, Vec<ReactionName>),
}
