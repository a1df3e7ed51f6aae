//! Channels and the kinds of log entries.

use crate::model::ids::{AppId, ChannelId, ChannelNumber, GroupId, GroupRef, ShardId};

/// A channel's full name, with its numeric id and shard.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChannelInfo {
    /// The app that owns the channel.
    pub app: AppId,
    /// The channel's group.
    pub group: GroupId,
    /// The channel's name within its group.
    pub channel: ChannelId,
    /// The channel's numeric id.
    pub number: ChannelNumber,
    /// The message shard that holds its log.
    pub shard: ShardId,
}

impl ChannelInfo {
    /// The fully qualified name of the channel's group.
    pub fn group_ref(&self) -> GroupRef<'_> {
        GroupRef {
            app: &self.app,
            group: &self.group,
        }
    }
}

/// The kind of an entry in a channel's log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum EntryKind {
    /// A message.
    Message,
    /// An edit of a message.
    Modify,
    /// A recall of a message.
    Recall,
    /// A deletion of a message for everyone.
    Delete,
    /// A change to a message's key-value extensions.
    Expand,
    /// A notice that a quoted message in another channel has changed.
    Quoted,
}

impl EntryKind {
    /// Looks up a kind by its number on the client wire; `None` if this version does not know it.
    pub fn from_number(number: u8) -> Option<Self> {
        use EntryKind::{Delete, Expand, Message, Modify, Quoted, Recall};
        let all = [Message, Modify, Recall, Delete, Expand, Quoted];
        all.into_iter().find(|kind| kind.number() == number)
    }

    /// The number on the client wire.
    pub fn number(self) -> u8 {
        match self {
            Self::Message => 1,
            Self::Modify => 2,
            Self::Recall => 3,
            Self::Delete => 4,
            Self::Expand => 5,
            Self::Quoted => 6,
        }
    }

    /// The name in exports.
    pub fn name(self) -> &'static str {
        match self {
            Self::Message => "message",
            Self::Modify => "modify",
            Self::Recall => "recall",
            Self::Delete => "delete",
            Self::Expand => "expand",
            Self::Quoted => "quoted",
        }
    }
}
