//! Opens a channel optimistically: the subscription and the first reads are sent together, because most users are already members.
//! Joining the group and creating the channel is the fallback.

use std::pin::pin;

use futures_util::future::{Either, join, select};
use throng_client::{
    ChannelId, ChannelList, Channels, Client, Code, From, GroupId, RequestError, Seq, SubscribeOptions,
    Subscription, UserId,
};
use throng_output::failure::Failure;
use throng_protocol::cluster::{direct_channel, direct_users};
use tokio::time::timeout;

use super::history::{HIDDEN_TIMEOUT, PAGE, PrefetchedHistory, timeout_text};
use super::{Room, is_interactive};
use crate::sdk;

/// A subscribed channel, with the history that was read concurrently with the subscription.
#[derive(Debug)]
pub(super) struct OpenChannel {
    pub(super) room: Room,
    pub(super) subscription: Subscription,
    pub(super) prefetched: PrefetchedHistory,
}

/// The conversation that the command line names.
#[derive(Debug)]
pub(super) enum Target {
    Group(GroupId, Option<ChannelId>),
    Direct(UserId),
}

/// Opens the conversation, and creates it if necessary.
pub(super) async fn open(client: &Client, target: Target, allow_skip: bool) -> Result<OpenChannel, Failure> {
    let (group, requested) = match target {
        Target::Group(group, requested) => (group, requested),
        Target::Direct(peer) => {
            let (group, channel) = open_direct(client, &peer).await.map_err(|error| {
                let mut failure =
                    sdk::request_failure("the direct chat cannot be opened", peer.as_str(), &error);
                if matches!(error.code, Some(Code::TargetUnknown | Code::InvalidField)) {
                    failure.next = "name another user who has signed in before".into();
                }
                failure
            })?;
            (group, Some(channel))
        }
    };
    open_group(client, &group, requested, allow_skip).await
}

/// Opens a direct chat. A blocked user may not open one but can still read it, so a forbidden chat is looked up in the channel list.
async fn open_direct(client: &Client, peer: &UserId) -> Result<(GroupId, ChannelId), RequestError> {
    let refusal = match client.open_direct(peer).await {
        Err(error) if error.code == Some(Code::Forbidden) => error,
        opened => return opened,
    };
    let mut list = ChannelList::default();
    client.refresh_list(&mut list).await?;
    let chat = list.rows().find(|(group, _)| list.peer(group) == Some(peer));
    chat.map(|(group, _)| (group.clone(), direct_channel()))
        .ok_or(refusal)
}

/// Opens the named channel, or the group's default one. Creates or joins the group, and creates a named channel, if necessary.
async fn open_group(
    client: &Client,
    group: &GroupId,
    requested: Option<ChannelId>,
    allow_skip: bool,
) -> Result<OpenChannel, Failure> {
    let guess = match &requested {
        Some(channel) => Some(channel.clone()),
        None => match client.channels(group, None).await {
            Ok(channels) => Some(default_channel(group, channels)?),
            Err(error) if is_absent(&error) => None,
            Err(error) => {
                return Err(sdk::request_failure(
                    "the channels cannot be read",
                    group.as_str(),
                    &error,
                ));
            }
        },
    };
    if let Some(channel) = guess {
        match subscribe_and_prefetch(client, group, &channel, allow_skip).await {
            Err(error) if is_absent(&error) => {}
            opened => return opened.map_err(|error| unreadable(&channel, &error)),
        }
    }
    let channel = create_and_join(client, group, requested).await?;
    let opened = subscribe_and_prefetch(client, group, &channel, allow_skip).await;
    opened.map_err(|error| unreadable(&channel, &error))
}

/// Whether joining the group, or creating the group or channel, may fix the error.
fn is_absent(error: &RequestError) -> bool {
    matches!(
        error.code,
        Some(Code::NotMember | Code::GroupUnknown | Code::ChannelUnknown)
    )
}

fn unreadable(channel: &ChannelId, error: &RequestError) -> Failure {
    sdk::request_failure("the channel cannot be read", channel.as_str(), error)
}

/// Creates or joins the group, and creates the channel if one is named. Returns the channel to open.
async fn create_and_join(
    client: &Client,
    group: &GroupId,
    requested: Option<ChannelId>,
) -> Result<ChannelId, Failure> {
    sdk::create_or_join(client, group).await.map_err(|failure| {
        if direct_users(group).is_none() {
            return failure;
        }
        let message = if requested
            .as_ref()
            .is_some_and(|requested| *requested != direct_channel())
        {
            format!("the only channel of a direct chat is `{}`", direct_channel())
        } else {
            "this user has no such direct chat".to_owned()
        };
        Failure::new(
            message,
            group.as_str(),
            "use --with USER instead of --group and --channel",
        )
    })?;
    let Some(channel) = requested else {
        let channels = as_member(client, group, || client.channels(group, None)).await?;
        let channels = channels
            .map_err(|error| sdk::request_failure("the channels cannot be read", group.as_str(), &error))?;
        return default_channel(group, channels);
    };
    let created = as_member(client, group, || client.create_channel(group, &channel)).await?;
    created
        .map_err(|error| sdk::request_failure("the channel cannot be created", channel.as_str(), &error))?;
    Ok(channel)
}

/// Makes a request. If it fails because the user is not a member, joins the group and repeats it. This is needed even after creating
/// the group: a repeated creation succeeds, but does not bring back a creator who left or was kicked.
async fn as_member<T, F: Future<Output = Result<T, RequestError>>>(
    client: &Client,
    group: &GroupId,
    request: impl Fn() -> F,
) -> Result<Result<T, RequestError>, Failure> {
    match request().await {
        Err(error) if error.code == Some(Code::NotMember) => {}
        result => return Ok(result),
    }
    sdk::join(client, group).await?;
    Ok(request().await)
}

/// The group's default channel. Without one, the failure lists the channels to choose from.
fn default_channel(group: &GroupId, channels: Channels) -> Result<ChannelId, Failure> {
    channels.default_channel.ok_or_else(|| {
        let names: Vec<&str> = channels
            .channels
            .iter()
            .map(|info| info.channel.as_str())
            .collect();
        let next = if names.is_empty() {
            "it has no channel that this user can access: create one with --channel NAME".to_owned()
        } else {
            format!("choose one with --channel: {}", names.join(", "))
        };
        Failure::new("the group has no default channel", group.as_str(), next)
    })
}

/// Subscribes to a channel, and concurrently reads its newest page and the user's hidden messages.
async fn subscribe_and_prefetch(
    client: &Client,
    group: &GroupId,
    channel: &ChannelId,
    allow_skip: bool,
) -> Result<OpenChannel, RequestError> {
    let options = SubscribeOptions::default()
        .allow_skip(allow_skip)
        .audience(is_interactive());
    let subscription = client.subscribe_with(group, channel, From::Head, options);
    let newest = client.history_skipping_superseded(group, channel, Seq(0), PAGE);
    let hidden = pin!(client.hidden(group, channel, Seq(0)));
    // The timeout for the hidden messages starts only after the other two requests have completed, because the session may open late.
    let ((subscription, newest), hidden) = match select(pin!(join(subscription, newest)), hidden).await {
        Either::Left((page, hidden)) => (page, timeout(HIDDEN_TIMEOUT, hidden).await),
        Either::Right((hidden, page)) => (page.await, Ok(hidden)),
    };
    let hidden = match hidden {
        Ok(hidden) => hidden.map_err(|error| error.to_string()),
        Err(_) => Err(timeout_text()),
    };
    let room = Room {
        group: group.clone(),
        channel: channel.clone(),
    };
    Ok(OpenChannel {
        room,
        subscription: subscription?,
        prefetched: PrefetchedHistory::new(newest.ok(), hidden),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_without_channels_gets_advice_to_create_one() {
        let none = Channels {
            channels: Vec::new(),
            default_channel: None,
            more: false,
        };
        let failure = default_channel(&GroupId::new("town").expect("a name"), none).expect_err("no channel");
        assert!(
            failure.next.ends_with("create one with --channel NAME"),
            "{failure}"
        );
    }
}
