//! The request and response types, and their dispatch to the Rust SDK.

use std::collections::HashMap;
use std::time::Duration;

use throng_client::{ChannelId, Client, ClientMessageId, Direction, GroupId, OutgoingMessage, Seq, UserId};

use crate::failure::Failure;
use crate::types::{Ack, Page, Place, Unread};

/// A request to the cluster.
#[expect(
    missing_docs,
    reason = "the fields are what their names say, and each request says what it does with them"
)]
#[derive(Debug, Clone, uniffi::Enum)]
pub enum Request {
    /// Creates a group. Idempotent for the creator.
    CreateGroup { group: String },
    /// Creates a channel in a group.
    CreateChannel { group: String, channel: String },
    /// Joins a group.
    Join { group: String },
    /// Leaves a group.
    Leave { group: String },
    /// Sends a message. `id` is the idempotency key.
    Send {
        group: String,
        channel: String,
        body: Vec<u8>,
        id: Option<u64>,
    },
    /// Edits a message's body.
    Modify {
        group: String,
        channel: String,
        target: Place,
        body: Vec<u8>,
    },
    /// Recalls a message.
    Recall {
        group: String,
        channel: String,
        target: Place,
    },
    /// Deletes another member's message for everyone.
    Delete {
        group: String,
        channel: String,
        target: Place,
    },
    /// Sets and removes key-value extensions of a message.
    Expand {
        group: String,
        channel: String,
        target: Place,
        set: HashMap<String, String>,
        remove: Vec<String>,
    },
    /// Reads a page before or after `anchor` (exclusive). Before 0 returns the newest entries.
    History {
        group: String,
        channel: String,
        anchor: u64,
        after: bool,
        limit: u32,
    },
    /// Lists the user's groups, starting after the given name.
    Groups { after: Option<String> },
    /// Lists the channels of a group that the user can access, starting after the given name.
    Channels { group: String, after: Option<String> },
    /// Reads a group's unread counts by channel, starting after the given name.
    Unread { group: String, after: Option<String> },
    /// Pins a channel to the top of the list, or unpins it.
    Pin {
        group: String,
        channel: String,
        pinned: bool,
    },
    /// Saves a draft for all devices; an empty body deletes it.
    KeepDraft {
        group: String,
        channel: String,
        body: Vec<u8>,
    },
    /// Reads the saved draft.
    ReadDraft { group: String, channel: String },
    /// Removes a user from a group.
    Kick { group: String, user: String },
    /// Mutes a user for a number of seconds; 0 unmutes.
    Mute {
        group: String,
        user: String,
        seconds: u64,
    },
}

/// The response to a request.
#[expect(missing_docs, reason = "each answer says what is in it")]
#[derive(Debug, Clone, uniffi::Enum)]
pub enum Answer {
    /// Success, without a result.
    Done,
    /// The ack of a message or a change.
    Stored { ack: Ack },
    /// A page of history.
    Read { page: Page },
    /// The saved draft; empty if there is none.
    Draft { body: Vec<u8> },
    /// A page of names in ascending order, and whether another page follows.
    Names { names: Vec<String>, more: bool },
    /// A page of unread counts by channel, and whether another page follows.
    Counts { channels: Vec<Unread>, more: bool },
}

type Outcome = Result<Answer, Failure>;

/// Asks for it, and waits.
pub async fn carry_out(client: &Client, request: Request) -> Outcome {
    use Request as R;
    match request {
        R::CreateGroup { group } => client.create_group(&GroupId::new(&group)?).await?,
        R::CreateChannel { group, channel } => {
            client
                .create_channel(&GroupId::new(&group)?, &ChannelId::new(&channel)?)
                .await?;
        }
        R::Join { group } => client.join(&GroupId::new(&group)?).await?,
        R::Leave { group } => client.leave(&GroupId::new(&group)?).await?,
        R::Kick { group, user } => {
            client.kick(&GroupId::new(&group)?, &UserId::new(&user)?).await?;
        }
        R::Mute { group, user, seconds } => {
            let (group, user) = (GroupId::new(&group)?, UserId::new(&user)?);
            client.mute(&group, &user, Duration::from_secs(seconds)).await?;
        }
        R::Pin {
            group,
            channel,
            pinned,
        } => {
            let (group, channel) = (GroupId::new(&group)?, ChannelId::new(&channel)?);
            client.pin(&group, &channel, pinned).await?;
        }
        R::KeepDraft { group, channel, body } => {
            let (group, channel) = (GroupId::new(&group)?, ChannelId::new(&channel)?);
            client.keep_draft(&group, &channel, body).await?;
        }
        R::ReadDraft { group, channel } => {
            let (group, channel) = (GroupId::new(&group)?, ChannelId::new(&channel)?);
            let body = client.draft(&group, &channel).await?.to_vec();
            return Ok(Answer::Draft { body });
        }
        R::Groups { after } => return groups(client, after).await,
        R::Channels { group, after } => return channels(client, &group, after).await,
        R::Unread { group, after } => return unread(client, &group, after).await,
        in_channel => return in_one(client, in_channel).await,
    }
    Ok(Answer::Done)
}

/// What is asked of one channel.
async fn in_one(client: &Client, request: Request) -> Outcome {
    use Request as R;
    let of = |group: &str, channel: &str| Ok::<_, Failure>((GroupId::new(group)?, ChannelId::new(channel)?));
    match request {
        R::Send {
            group,
            channel,
            body,
            id,
        } => send(client, &of(&group, &channel)?, body, id).await,
        R::History {
            group,
            channel,
            anchor,
            after,
            limit,
        } => {
            let (group, channel) = of(&group, &channel)?;
            let direction = if after {
                Direction::After
            } else {
                Direction::Before
            };
            let page = client
                .history(&group, &channel, Seq(anchor), direction, limit)
                .await?;
            Ok(Answer::Read { page: page.into() })
        }
        changing => changed(client, changing).await,
    }
}

/// Changes a message.
async fn changed(client: &Client, request: Request) -> Outcome {
    use Request as R;
    let of = |group: &str, channel: &str| Ok::<_, Failure>((GroupId::new(group)?, ChannelId::new(channel)?));
    let changed = match request {
        R::Modify {
            group,
            channel,
            target,
            body,
        } => {
            let (group, channel) = of(&group, &channel)?;
            client.modify(&group, &channel, target.into(), body).await?
        }
        R::Recall {
            group,
            channel,
            target,
        } => {
            let (group, channel) = of(&group, &channel)?;
            client.recall(&group, &channel, target.into()).await?
        }
        R::Delete {
            group,
            channel,
            target,
        } => {
            let (group, channel) = of(&group, &channel)?;
            client.delete(&group, &channel, target.into()).await?
        }
        R::Expand {
            group,
            channel,
            target,
            set,
            remove,
        } => {
            let (group, channel) = of(&group, &channel)?;
            client
                .expand(&group, &channel, target.into(), set.into_iter().collect(), remove)
                .await?
        }
        _ => {
            return Err(Failure::Wrong {
                detail: "not a channel request".to_owned(),
            });
        }
    };
    let ack = Ack {
        place: changed.position.into(),
        ts_ms: changed.ts.millis(),
        repeat: changed.repeat,
    };
    Ok(Answer::Stored { ack })
}

async fn send(
    client: &Client,
    (group, channel): &(GroupId, ChannelId),
    body: Vec<u8>,
    id: Option<u64>,
) -> Outcome {
    let mut message = OutgoingMessage::new(body);
    if let Some(id) = id {
        message = message.id(ClientMessageId(id));
    }
    let ack = client.send_message(group, channel, message).await?;
    Ok(Answer::Stored { ack: ack.into() })
}

async fn groups(client: &Client, after: Option<String>) -> Outcome {
    let after = after.as_deref().map(GroupId::new).transpose()?;
    let found = client.groups(after.as_ref()).await?;
    let names = found.groups.iter().map(|group| group.as_str().to_owned());
    Ok(Answer::Names {
        names: names.collect(),
        more: found.more,
    })
}

async fn channels(client: &Client, group: &str, after: Option<String>) -> Outcome {
    let after = after.as_deref().map(ChannelId::new).transpose()?;
    let found = client.channels(&GroupId::new(group)?, after.as_ref()).await?;
    let names = found
        .channels
        .iter()
        .map(|listed| listed.channel.as_str().to_owned());
    Ok(Answer::Names {
        names: names.collect(),
        more: found.more,
    })
}

async fn unread(client: &Client, group: &str, after: Option<String>) -> Outcome {
    let after = after.as_deref().map(ChannelId::new).transpose()?;
    let found = client.unread(&GroupId::new(group)?, after.as_ref()).await?;
    let count = |of: &throng_client::UnreadChannel| Unread {
        channel: of.channel.as_str().to_owned(),
        unread: of.unread,
    };
    Ok(Answer::Counts {
        channels: found.channels.iter().map(count).collect(),
        more: found.more,
    })
}
