//! The frozen request and response types, translated to commands and from replies.

use std::collections::HashMap;

use crate::command::{Anchor, ChannelCommand, Command, GroupCommand, MessageCommand, Reply};
use crate::failure::Failure;
use crate::log::Outgoing;
use crate::types::{Ack, Page, Place, Unread, convert};

// A request to the cluster. [`Command`] supersedes it.
#[derive(Debug, Clone, uniffi::Enum)]
pub enum Request {
    // Creates a group. Idempotent for the creator.
    CreateGroup {
        group: String,
    },
    // Creates a channel in a group.
    CreateChannel {
        group: String,
        channel: String,
    },
    // Joins a group.
    Join {
        group: String,
    },
    // Leaves a group.
    Leave {
        group: String,
    },
    // Sends a message. `id` is the idempotency key.
    Send {
        group: String,
        channel: String,
        body: Vec<u8>,
        id: Option<u64>,
    },
    // Edits a message's body.
    Modify {
        group: String,
        channel: String,
        target: Place,
        body: Vec<u8>,
    },
    // Recalls a message.
    Recall {
        group: String,
        channel: String,
        target: Place,
    },
    // Deletes another member's message for everyone.
    Delete {
        group: String,
        channel: String,
        target: Place,
    },
    // Sets and removes key-value extensions of a message.
    Expand {
        group: String,
        channel: String,
        target: Place,
        set: HashMap<String, String>,
        remove: Vec<String>,
    },
    // Reads a page before or after `anchor` (exclusive). Before 0 returns the newest entries.
    History {
        group: String,
        channel: String,
        anchor: u64,
        after: bool,
        limit: u32,
    },
    // Lists the user's groups, starting after the given name.
    Groups {
        after: Option<String>,
    },
    // Lists the channels of a group that the user can access, starting after the given name.
    Channels {
        group: String,
        after: Option<String>,
    },
    // Reads a group's unread counts by channel, starting after the given name.
    Unread {
        group: String,
        after: Option<String>,
    },
    // Pins a channel to the top of the list, or unpins it.
    Pin {
        group: String,
        channel: String,
        pinned: bool,
    },
    // Saves a draft for all devices; an empty body deletes it.
    KeepDraft {
        group: String,
        channel: String,
        body: Vec<u8>,
    },
    // Reads the saved draft.
    ReadDraft {
        group: String,
        channel: String,
    },
    // Removes a user from a group.
    Kick {
        group: String,
        user: String,
    },
    // Mutes a user for a number of seconds; 0 unmutes.
    Mute {
        group: String,
        user: String,
        seconds: u64,
    },
}

// The response to a request.
#[derive(Debug, Clone, uniffi::Enum)]
pub enum Answer {
    // Success, without a result.
    Done,
    // The ack of a message or a change.
    Stored { ack: Ack },
    // A page of history.
    Read { page: Page },
    // The saved draft; empty if there is none.
    Draft { body: Vec<u8> },
    // A page of names in ascending order, and whether another page follows.
    Names { names: Vec<String>, more: bool },
    // A page of unread counts by channel, and whether another page follows.
    Counts { channels: Vec<Unread>, more: bool },
}

impl Request {
    /// The name after which a listing starts.
    pub(crate) fn after(&self) -> Option<String> {
        match self {
            Self::Groups { after } | Self::Channels { after, .. } | Self::Unread { after, .. } => {
                after.clone()
            }
            _ => None,
        }
    }
}

impl From<Request> for Command {
    #[rustfmt::skip]
    fn from(request: Request) -> Self {
        use {ChannelCommand as C, GroupCommand as G, MessageCommand as M, Request as R};
        let in_group = |group, command| Self::InGroup { group, command };
        let in_channel = |group, channel, command| Self::InChannel { group, channel, command };
        let on_message = |group, channel, target, command| Self::OnMessage { group, channel, target, command };
        match request {
            R::Groups { .. } => Self::Groups,
            R::CreateGroup { group } => in_group(group, G::Create),
            R::Join { group } => in_group(group, G::Join),
            R::Leave { group } => in_group(group, G::Leave),
            R::Channels { group, .. } => in_group(group, G::ListChannels),
            R::Unread { group, .. } => in_group(group, G::UnreadChannels),
            R::Kick { group, user } => in_group(group, G::Kick { user, reason: String::new() }),
            R::Mute { group, user, seconds } => {
                in_group(group, G::Mute { user, duration_ms: seconds.saturating_mul(1_000), reason: String::new() })
            }
            R::CreateChannel { group, channel } => in_channel(group, channel, C::Create),
            R::Send { group, channel, body, id } => {
                in_channel(group, channel, C::Send { outgoing: Outgoing { body, id, ..Outgoing::default() } })
            }
            R::History { group, channel, anchor: seq, after, limit } => {
                in_channel(group, channel, C::History { anchor: Anchor::Seq { seq }, after, limit })
            }
            R::Pin { group, channel, pinned } => in_channel(group, channel, C::Pin { pinned }),
            R::KeepDraft { group, channel, body } => in_channel(group, channel, C::KeepDraft { body }),
            R::ReadDraft { group, channel } => in_channel(group, channel, C::ReadDraft),
            R::Modify { group, channel, target, body } => {
                on_message(group, channel, target, M::Modify { body, mentions: None })
            }
            R::Recall { group, channel, target } => on_message(group, channel, target, M::Recall),
            R::Delete { group, channel, target } => on_message(group, channel, target, M::Delete),
            R::Expand { group, channel, target, set, remove } => {
                on_message(group, channel, target, M::Expand { set, remove })
            }
        }
    }
}

impl Answer {
    /// Translates a reply. A listing is one page with all names that follow `after`.
    pub(crate) fn new(reply: Reply, after: Option<&str>) -> Result<Self, Failure> {
        let is_after = |name: &String| Some(name.as_str()) > after;
        let names = |mut names: Vec<String>| {
            names.retain(is_after);
            Self::Names { names, more: false }
        };
        Ok(match reply {
            Reply::Done | Reply::Fenced { .. } => Self::Done,
            Reply::Stored { ack } => Self::Stored { ack },
            Reply::FoundDraft { body } => Self::Draft { body },
            Reply::FoundEntries { page } => Self::Read {
                page: Page {
                    entries: convert(page.entries),
                    head: page.head,
                    oldest: page.oldest,
                },
            },
            Reply::Names { names: all } => names(all),
            Reply::FoundChannels { channels } => {
                names(channels.into_iter().map(|info| info.channel).collect())
            }
            Reply::ChannelCounts { channels } => {
                let channels = channels.into_iter().filter(|info| is_after(&info.channel));
                let channels = channels.map(|info| Unread {
                    channel: info.channel,
                    unread: info.unread,
                });
                Self::Counts {
                    channels: channels.collect(),
                    more: false,
                }
            }
            _ => {
                let detail = "a submitted command is awaited with `reply`".to_owned();
                return Err(Failure::Wrong { detail });
            }
        })
    }
}
