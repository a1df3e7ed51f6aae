//! Records for a group's channels, rights, mentions and unread counts.

use throng_client::{ChannelId, Position, RoleId};

use crate::types::{Place, convert, read_position, texts};

// A channel of a group.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
#[non_exhaustive]
pub struct GroupChannel {
    // The channel's name.
    pub channel: String,
    // Whether the channel is restricted to its access list.
    pub is_private: bool,
    // Whether the channel is read-only.
    pub is_archived: bool,
    // Whether this is the channel to open first.
    pub is_default: bool,
}

impl From<throng_client::GroupChannel> for GroupChannel {
    fn from(info: throng_client::GroupChannel) -> Self {
        Self {
            channel: info.channel.as_str().to_owned(),
            is_private: info.private,
            is_archived: info.archived,
            is_default: info.is_default,
        }
    }
}

// A member's permissions, roles and mute status.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
#[non_exhaustive]
pub struct Rights {
    // The permissions, by their names in the Server API.
    pub permissions: Vec<String>,
    // The user's roles.
    pub roles: Vec<String>,
    // The end of the user's mute in Unix milliseconds, if the user is muted.
    pub muted_until_ms: Option<u64>,
}

impl From<throng_client::Rights> for Rights {
    fn from(rights: throng_client::Rights) -> Self {
        Self {
            permissions: rights.permissions,
            roles: texts(&rights.roles, RoleId::as_str),
            muted_until_ms: (rights.muted_until_ms != 0).then_some(rights.muted_until_ms),
        }
    }
}

// The result of a kick or a mute.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
#[non_exhaustive]
pub struct Fence {
    // Channels in which it takes effect only when their shard is reachable again.
    pub pending: Vec<String>,
    // The number of further pending channels that are not listed.
    pub more: u32,
}

impl From<throng_client::Fenced> for Fence {
    fn from(fenced: throng_client::Fenced) -> Self {
        Self {
            pending: texts(&fenced.pending, ChannelId::as_str),
            more: fenced.more,
        }
    }
}

// A page of the messages that mention the user.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
#[non_exhaustive]
pub struct MentionPage {
    // The mentions, newest first.
    pub mentions: Vec<Mention>,
    // The cursor for the next call.
    pub next: String,
    // Whether more mentions may be available now.
    pub more: bool,
    // The number of shards that did not respond. A later call with `next` returns their mentions.
    pub missing: u32,
}

impl From<throng_client::MentionResults> for MentionPage {
    fn from(page: throng_client::MentionResults) -> Self {
        Self {
            mentions: convert(page.mentions),
            next: page.next,
            more: page.more,
            missing: page.missing,
        }
    }
}

// A message that mentions the user.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
#[non_exhaustive]
pub struct Mention {
    // The message's channel.
    pub channel: String,
    // The message's position.
    pub place: Place,
    // The time of the message, or of the edit that added the mention, in Unix milliseconds.
    pub ts_ms: u64,
    // The sender's name.
    pub sender: String,
    // Whether it mentions every member.
    pub by_all: bool,
    // Whether it mentions one of the user's roles.
    pub by_role: bool,
    // Whether it mentions one of the user's user groups.
    pub by_user_group: bool,
    // Whether it mentions the user by name.
    pub by_name: bool,
}

impl From<throng_client::Mention> for Mention {
    fn from(mention: throng_client::Mention) -> Self {
        Self {
            channel: mention.channel.as_str().to_owned(),
            place: mention.position.into(),
            ts_ms: mention.ts.millis(),
            sender: mention.sender.as_str().to_owned(),
            by_all: mention.how.all,
            by_role: mention.how.role,
            by_user_group: mention.how.user_group,
            by_name: mention.how.user,
        }
    }
}

// The unread counts of a channel.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
#[non_exhaustive]
pub struct ChannelUnread {
    // The channel's name.
    pub channel: String,
    // The number of unread messages.
    pub unread: u64,
    // The number of unread messages that mention the user.
    pub mentions: u64,
    // The last entry included in the counts.
    pub head: Place,
    // The read position; seq 0 if nothing was read.
    pub read: Place,
}

impl From<throng_client::UnreadChannel> for ChannelUnread {
    fn from(counts: throng_client::UnreadChannel) -> Self {
        let epoch = counts.epoch;
        Self {
            channel: counts.channel.as_str().to_owned(),
            unread: counts.unread,
            mentions: counts.mentions,
            head: Position {
                epoch,
                seq: counts.head,
            }
            .into(),
            read: read_position(epoch, counts.read),
        }
    }
}

// The unread counts of a group.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
#[non_exhaustive]
pub struct GroupUnread {
    // The group's name.
    pub group: String,
    // The number of unread messages in all its channels.
    pub unread: u64,
    // The number of unread messages that mention the user.
    pub mentions: u64,
}

impl From<throng_client::GroupTotal> for GroupUnread {
    fn from(total: throng_client::GroupTotal) -> Self {
        Self {
            group: total.group.as_str().to_owned(),
            unread: total.unread,
            mentions: total.mentions,
        }
    }
}
