//! The scenario's requests. Each function handles some of them, and passes the rest on to the next.

use anyhow::{Context, Result, bail};
use futures_util::FutureExt;
use serde_json::{Value, json};
use throng_client::{
    Anchor, Client, ClientMessageId, Direction, DisplayInfo, DisplayInfoUpdate, GroupChannel, GroupTotal,
    Member, MemberQuery, Mention, MentionResults, Position, Profile, ProfileUpdate, Signal, State, SyncFrom,
    Ts, UnreadChannel, UserId,
};

use crate::json::{self, Arguments};
use crate::streams::Streams;
use crate::{direct, files, invitations, moderation, notifications, outbox, reactions, search, threads};

pub async fn handle(client: &Client, streams: &mut Streams, request: Arguments<'_>) -> Result<Value> {
    if let Some(result) = notifications::handle(client, request).await? {
        return Ok(result);
    }
    if let Some(result) = direct::handle(client, request).await? {
        return Ok(result);
    }
    if let Some(result) = moderation::handle(client, request).await? {
        return Ok(result);
    }
    if let Some(result) = invitations::handle(client, request).await? {
        return Ok(result);
    }
    if let Some(result) = reactions::handle(client, request).await? {
        return Ok(result);
    }
    if let Some(result) = outbox::handle(client, request).await? {
        return Ok(result);
    }
    if let Some(result) = threads::handle(client, request).await? {
        return Ok(result);
    }
    match request.text("op") {
        "subscribe" => streams.subscribe(request).await?,
        "unsubscribe" => streams.unsubscribe(&request.key()?).await,
        "chat" => streams.open_chat(request)?,
        "audience" => streams.follow_audience(request.key()?)?,
        "load_older" => streams.load(&request.key()?, Direction::Before).await?,
        "load_newer" => streams.load(&request.key()?, Direction::After).await?,
        "channel_list" => streams.follow_list()?,
        "upload" | "download" => return files::transfer(client, request).await,
        "search" => return search::page(client, request).await,
        "search_members" => return search::members(client, request).await,
        _ => return of_user(client, request).await,
    }
    Ok(Value::Null)
}

async fn of_user(client: &Client, request: Arguments<'_>) -> Result<Value> {
    let profile =
        |of: &Profile| json!({"display_name": of.display_name, "avatar_url": of.avatar_url, "data": of.data});
    Ok(match request.text("op") {
        "state" => match *client.state().borrow() {
            State::Open { .. } => json!("open"),
            State::Connecting { .. } => json!("waiting"),
            State::Closed(_) => json!("closed"),
        },
        "transport" => json!(client.transport().map(|transport| transport.name())),
        "rate_limits" => client
            .rate_limits()
            .borrow()
            .iter()
            .map(json::rate_limit)
            .collect(),
        "groups" => json::names(&client.all_groups().await?),
        "unread_groups" => {
            let total = |of: &GroupTotal| json!({"group": of.group.as_str(), "unread": of.unread, "mentions": of.mentions});
            client.all_unread_groups().await?.iter().map(total).collect()
        }
        "mark_all_read" => {
            let mut list = client.channel_list()?;
            list.refresh().await?;
            client.mark_all_read(list.list()).await?.into()
        }
        "profile" => client
            .profile(&request.user()?)
            .await?
            .as_ref()
            .map(profile)
            .into(),
        "profiles" => {
            let found = client.profiles(&request.names("users", UserId::new)?).await?;
            found
                .iter()
                .map(|(user, of)| (user.as_str(), profile(of)))
                .collect()
        }
        "set_profile" => {
            let mut update = ProfileUpdate::default();
            if let Some(name) = request.optional("display_name") {
                update = update.display_name(name);
            }
            if let Some(url) = request.optional("avatar_url") {
                update = update.avatar_url(url);
            }
            if let Some(data) = request.optional("data") {
                update = update.data(data);
            }
            client.set_profile(update).await?.into()
        }
        _ => of_group(client, request).await?,
    })
}

async fn of_group(client: &Client, request: Arguments<'_>) -> Result<Value> {
    let group = &request.group()?;
    Ok(match request.text("op") {
        "create_group" => client.create_group(group).await?.into(),
        "join" => client.join(group).await?.into(),
        "leave" => client.leave(group).await?.into(),
        "group_channels" => client.group_channels(group).await?.iter().map(channel).collect(),
        "rights" => {
            let rights = client.rights(group).await?;
            let (roles, muted) = (json::names(&rights.roles), rights.muted_until_ms != 0);
            json!({"permissions": rights.permissions, "roles": roles, "muted": muted})
        }
        "allowed_reactions" => client
            .allowed_reactions(group)
            .await?
            .as_deref()
            .map(json::names)
            .into(),
        "unmute" => client
            .unmute(group, &request.user()?)
            .await
            .map(|_| Value::Null)?,
        "signal" => {
            let signal = Signal {
                users: request.names("users", UserId::new)?,
                low: request.flag("low_priority"),
                ..Signal::new(request.text("content_type")).body(request.body())
            };
            client
                .signal(group, request.channel()?.as_ref(), signal)
                .await?
                .into()
        }
        "mentions" => mentioned(
            &client
                .mentions(group, request.text("cursor"), request.limit()?)
                .await?,
        ),
        "new_mentions" => mentioned(
            &client
                .new_mentions(group, request.text("cursor"), request.limit()?)
                .await?,
        ),
        "unread_channels" => client.unread_channels(group).await?.iter().map(unread).collect(),
        "members" => member_page(client, request).await?,
        "member_count" => client.member_count(group).await?.into(),
        "find_members" => members(
            &client
                .find_members(group, &request.names("users", UserId::new)?)
                .await?,
        ),
        "online" => online(client, request).await?,
        "group_profile" => heading(&client.group_profile(group).await?),
        "set_group_profile" => client
            .set_group_profile(group, heading_update(request))
            .await?
            .into(),
        _ => of_channel(client, request).await?,
    })
}

async fn member_page(client: &Client, request: Arguments<'_>) -> Result<Value> {
    let mut query = MemberQuery::default().limit(request.limit()?);
    if let Some(channel) = request.channel()? {
        query = query.channel(channel);
    }
    if let Some(cursor) = request.optional("cursor") {
        query = query.cursor(cursor.to_owned());
    }
    let page = client.members(&request.group()?, query).await?;
    Ok(json!({"members": members(&page.members), "next": page.next, "count": page.count}))
}

async fn online(client: &Client, request: Arguments<'_>) -> Result<Value> {
    let users = request.names("users", UserId::new)?;
    let states = client.online(&request.group()?, &users).await?;
    Ok(states
        .into_iter()
        .map(|state| format!("{state:?}").to_lowercase())
        .collect())
}

async fn of_channel(client: &Client, request: Arguments<'_>) -> Result<Value> {
    let (group, channel) = &request.key()?;
    let position = || request.position("position");
    Ok(match request.text("op") {
        "create_channel" => client.create_channel(group, channel).await?.into(),
        "send" => {
            let ack = client.send_message(group, channel, request.message()?).await?;
            let (epoch, seq) = (ack.epoch, ack.seq);
            json!({"position": json::position(Position { epoch, seq }), "repeat": ack.repeat})
        }
        "send_cancelled" => {
            let send = client.send_message(group, channel, request.message()?);
            send.now_or_never().transpose().map(|_| Value::Null)?
        }
        "query_send" => {
            let id = ClientMessageId(request.number("id").context("no id")?);
            client
                .query_send(group, channel, id)
                .await?
                .map(json::position)
                .into()
        }
        "typing" => client.typing(group, channel).await?.into(),
        "hide" => client
            .hide(group, channel, request.epoch()?, request.seqs())
            .await?
            .into(),
        "hidden" => client
            .all_hidden(group, channel)
            .await?
            .seqs
            .iter()
            .map(|seq| seq.0)
            .collect(),
        "mark_read" => client.mark_read_to(group, channel, position()?).await?.into(),
        "mark_unread" => client
            .mark_unread_after(group, channel, position()?)
            .await?
            .into(),
        "pin" => client.pin(group, channel, request.flag("pinned")).await?.into(),
        "hide_channel" => client
            .hide_channel(group, channel, request.position("up_to")?)
            .await?
            .into(),
        "unhide_channel" => client.unhide_channel(group, channel).await?.into(),
        "keep_draft" => client.keep_draft(group, channel, request.body()).await?.into(),
        "draft" => String::from_utf8_lossy(&client.draft(group, channel).await?).into(),
        "channel_profile" => heading(&client.channel_profile(group, channel).await?),
        "set_channel_profile" => client
            .set_channel_profile(group, channel, heading_update(request))
            .await?
            .into(),
        _ => read(client, request).await?,
    })
}

async fn read(client: &Client, request: Arguments<'_>) -> Result<Value> {
    let (group, channel) = &request.key()?;
    let (to, since, limit) = (request.seq("to"), request.seq("since"), request.limit()?);
    let after_time = request.number("after_ms").map(Ts::end_of_millis);
    let page = match request.text("op") {
        "history" => {
            let (anchor, direction) = match (after_time, request.number("before_ms"), request.get("after")) {
                (Some(ts), _, _) => (Anchor::Ts(ts), Direction::After),
                (_, Some(ms), _) => (Anchor::Ts(Ts::from_millis(ms)), Direction::Before),
                (_, _, Some(_)) => (Anchor::Seq(request.seq("after")), Direction::After),
                _ => (Anchor::Seq(request.seq("before")), Direction::Before),
            };
            client
                .history_annotated(group, channel, anchor, direction, limit)
                .await?
        }
        "sync" => {
            let from = match after_time {
                Some(ts) => SyncFrom::Ts(ts),
                None => SyncFrom::Position(request.position("after")?),
            };
            client.sync_annotated(group, channel, from, limit).await?
        }
        "messages" => {
            client
                .messages_annotated(group, channel, request.epoch()?, request.seqs())
                .await?
        }
        "changes" => {
            client
                .changes_annotated(group, channel, request.position("from")?, to, since)
                .await?
        }
        "versions" => {
            let found = client
                .versions(group, channel, request.position("from")?, to, since)
                .await?;
            let blocks = found.changed.iter();
            return Ok(blocks
                .map(|of| json!({"block": of.block.0, "version": of.version.0}))
                .collect());
        }
        "own_reactions" => {
            let (epoch, seqs) = (request.epoch()?, request.seqs());
            let found = client.own_reactions(group, channel, epoch, &seqs).await?;
            let found = found.iter().filter(|own| !own.reactions.is_empty());
            return Ok(found
                .map(|own| (own.seq.0.to_string(), json::names(&own.reactions)))
                .collect());
        }
        _ => return of_message(client, request).await,
    };
    Ok(json::page(page))
}

async fn of_message(client: &Client, request: Arguments<'_>) -> Result<Value> {
    let ((group, channel), target) = (&request.key()?, request.position("target")?);
    match request.text("op") {
        "modify" => match request.mentions()? {
            Some(mentions) => {
                client
                    .modify_mentioning(group, channel, target, request.body(), mentions)
                    .await?
            }
            None => client.modify(group, channel, target, request.body()).await?,
        },
        "recall" => client.recall(group, channel, target).await?,
        "delete" => client.delete(group, channel, target).await?,
        "expand" => {
            let remove = request.texts("remove").map(str::to_owned).collect();
            client
                .expand(group, channel, target, request.pairs("set"), remove)
                .await?
        }
        "expansion" => {
            let found = client.whole_expansion(group, channel, target).await?;
            return Ok(json::pairs(&found.expansion));
        }
        op => bail!("unknown op {op}"),
    };
    Ok(Value::Null)
}

fn channel(of: &GroupChannel) -> Value {
    json!({"channel": of.channel.as_str(), "private": of.private, "archived": of.archived, "default": of.is_default})
}

fn unread(of: &UnreadChannel) -> Value {
    json!({"channel": of.channel.as_str(), "unread": of.unread, "mentions": of.mentions})
}

fn mentioned(page: &MentionResults) -> Value {
    let mention = |of: &Mention| {
        json!({
            "channel": of.channel.as_str(),
            "position": json::position(of.position),
            "sender": of.sender.as_str(),
            "all": of.how.all,
            "role": of.how.role,
            "user_group": of.how.user_group,
            "user": of.how.user,
        })
    };
    let mentions: Value = page.mentions.iter().map(mention).collect();
    json!({"mentions": mentions, "next": page.next, "more": page.more})
}

fn members(members: &[Member]) -> Value {
    let member = |of: &Member| json!({"user": of.user.as_str(), "roles": json::names(&of.roles)});
    members.iter().map(member).collect()
}

fn heading(of: &DisplayInfo) -> Value {
    json!({"title": of.title, "topic": of.topic})
}

fn heading_update(request: Arguments<'_>) -> DisplayInfoUpdate {
    let mut update = DisplayInfoUpdate::default();
    if let Some(title) = request.optional("title") {
        update = update.title(title);
    }
    if let Some(topic) = request.optional("topic") {
        update = update.topic(topic);
    }
    update
}
