//! Reactions to messages.

use throng_client::{ChannelId, Client, Epoch, GroupId, ReactionName, ReactorPage, Seq, UserId};

use crate::command::Reply;
use crate::execute::Outcome;
use crate::types::texts;

// A reaction with its published number of reactors.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
#[non_exhaustive]
pub struct ReactionCount {
    // An emoji, or a name that the app defines.
    pub reaction: String,
    // The number of reactors.
    pub count: u64,
}

// A reaction as a channel view displays it.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
#[non_exhaustive]
pub struct ShownReaction {
    // An emoji, or a name that the app defines.
    pub reaction: String,
    // The number of reactors.
    pub count: u64,
    // Whether this client's user is among them.
    pub is_own: bool,
}

impl From<(ReactionName, u64)> for ReactionCount {
    fn from((name, count): (ReactionName, u64)) -> Self {
        let reaction = name.as_str().to_owned();
        Self { reaction, count }
    }
}

impl From<throng_client::ReactionView> for ShownReaction {
    fn from(view: throng_client::ReactionView) -> Self {
        Self {
            reaction: view.name.as_str().to_owned(),
            count: view.count,
            is_own: view.is_own,
        }
    }
}

impl From<ReactorPage> for Reply {
    fn from(page: ReactorPage) -> Self {
        Self::FoundReactors {
            users: texts(&page.users, UserId::as_str),
            next: page.next,
            count: page.count,
        }
    }
}

pub(crate) async fn own_reactions(
    client: &Client,
    group: &GroupId,
    channel: &ChannelId,
    epoch: u32,
    seqs: Vec<u64>,
) -> Outcome {
    let seqs: Vec<Seq> = seqs.into_iter().map(Seq).collect();
    let entries = client.own_reactions(group, channel, Epoch(epoch), &seqs).await?;
    let entries = entries.iter().filter(|entry| !entry.reactions.is_empty());
    let reactions = entries
        .map(|entry| (entry.seq.0, texts(&entry.reactions, ReactionName::as_str)))
        .collect();
    Ok(Reply::FoundOwnReactions { reactions })
}

pub(crate) async fn allowed(client: &Client, group: &GroupId) -> Outcome {
    let allowed = client.allowed_reactions(group).await?;
    let reactions = allowed.map(|names| texts(&names, ReactionName::as_str));
    Ok(Reply::FoundAllowedReactions { reactions })
}
