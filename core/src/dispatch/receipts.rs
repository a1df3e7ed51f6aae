//! Read receipts: the scatter-gather on the leader of a channel's shard, its parts on the other shards, and users' opt-outs.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::try_join_all;
use throng_protocol::cluster::receipts::{
    ChannelReceipts, Purpose, ReadProgress, Reader, ReceiptsReply, ReceiptsRequest, Users,
};
use throng_protocol::cluster::spec::Feature;
use throng_protocol::cluster::{
    CAPPED_MEMBERS_MAX, ChannelInfo, Refusal, Reply, ReplyResult, Rpc, direct_group,
};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, ShardId, UserId, UserNumber};
use throng_protocol::placement::{META_SHARD, PlacementKey, Plane};
use throng_protocol::rpc;
use throng_state::command::{Command, SessionCommand};
use throng_state::query::{self, receipts};
use throng_state::{ApplyError, View};
use tokio::task::yield_now;

use super::message::channel_unknown;
use super::{Context, forward, outage, profiles, upgrade};
use crate::refusal::refused;
use crate::shard::replica::Replica;

/// The number of users in one read, which blocks `apply`: about a millisecond.
const USERS_PER_READ: usize = 50;

/// Up to this many members, only the shards of their pairs are asked for blocks. More have pairs on nearly every shard.
const PAIRED_MEMBERS_MAX: usize = 10;

pub(super) async fn execute(ctx: &Context, request: ReceiptsRequest) -> ReplyResult {
    let reply = match request {
        ReceiptsRequest::Channel(info, purpose) => ReceiptsReply::Channel(gather(ctx, &info, purpose).await?),
        ReceiptsRequest::Sharing {
            app,
            user,
            number,
            change,
        } => sharing_users(ctx, &app, &user, number, change).await?,
        ReceiptsRequest::Members(info) => {
            let replica = ctx.cluster.group_replica(&info.app, &info.group)?;
            replica.linearize().await?;
            let members = replica.read(|view| receipts::members(view, &info)).await?;
            ReceiptsReply::Members(members.map_err(|code| match code {
                Code::ChannelUnknown => channel_unknown(info.number),
                _ => refused(code, "only direct chats and capped groups have read receipts"),
            })?)
        }
        ReceiptsRequest::Positions(shard, info, users) => {
            let replica = ctx.cluster.replica_of(shard, Plane::Session)?;
            replica.linearize().await?;
            let positions = read_each(&replica, users.len(), |view, at| {
                receipts::read_progress(view, &info, &users[at])
            });
            ReceiptsReply::Positions(positions.await?)
        }
        ReceiptsRequest::Blocks(shard, users) => {
            let replica = ctx.cluster.replica_of(shard, Plane::Management)?;
            // A lease read suffices, as for other checks of blocks.
            replica.check_lease().await?;
            let blocked = read_each(&replica, users.len(), |view, at| {
                receipts::blocked_by(view, users[at], &users)
            });
            let mut pairs = Vec::new();
            for (index, others) in blocked.await?.into_iter().enumerate() {
                // `read_each` has bounded the indexes.
                let pair = |other: usize| (index.min(other) as u16, index.max(other) as u16);
                pairs.extend(others.into_iter().map(pair));
            }
            ReceiptsReply::Blocks(pairs)
        }
    };
    Ok(Reply::Receipts(Box::new(reply)))
}

/// Runs a query for each index of `count` users, and yields in between.
async fn read_each<T: Send>(
    replica: &Replica,
    count: usize,
    query: impl Fn(&dyn View, usize) -> Result<T, ApplyError> + Sync,
) -> Result<Vec<T>, Refusal> {
    if count > CAPPED_MEMBERS_MAX as usize {
        let text = format!("a request has at most {CAPPED_MEMBERS_MAX} users, not {count}");
        return Err(refused(Code::InvalidField, text));
    }
    let mut results = Vec::with_capacity(count);
    while results.len() < count {
        let batch = results.len()..count.min(results.len() + USERS_PER_READ);
        let batch: Vec<T> = replica
            .read(|view| batch.clone().map(|at| query(view, at)).collect())
            .await?;
        results.extend(batch);
        yield_now().await;
    }
    Ok(results)
}

async fn sharing_users(
    ctx: &Context,
    app: &AppId,
    user: &UserId,
    number: UserNumber,
    change: Option<bool>,
) -> Result<ReceiptsReply, Refusal> {
    let replica = ctx.cluster.replica(session_shard(ctx, app, user)?)?;
    replica.linearize().await?;
    upgrade::require(ctx, &replica, Feature::RECEIPTS)?;
    if let Some(sharing) = change {
        let app = app.clone();
        let command = Command::Session(SessionCommand::ShareReceipts { app, number, sharing });
        upgrade::commit(ctx, &replica, Feature::RECEIPTS, command).await?;
        ctx.presence.notify_reads_changed(replica.shard(), &[], &[number]);
    }
    let sharing = replica.read(|view| receipts::is_sharing(view, number)).await?;
    let enabled = profiles::settings(ctx, app).await?.read_receipts;
    Ok(ReceiptsReply::Sharing { enabled, sharing })
}

async fn gather(ctx: &Context, info: &ChannelInfo, purpose: Purpose) -> Result<ChannelReceipts, Refusal> {
    let app = &info.app;
    let number = info.number;
    let replica = ctx.cluster.replica_of(info.shard, Plane::Message)?;
    replica.require_leader()?;
    upgrade::require(ctx, &replica, Feature::RECEIPTS)?;
    // The local copy may lag, so only the leader's answer ends a watch.
    let is_enabled = purpose == Purpose::Watch && is_enabled_locally(ctx, app);
    if !is_enabled && !profiles::settings(ctx, app).await?.read_receipts {
        let text = "read receipts are off; the app can enable `read_receipts` with `PATCH /v1/settings`";
        return Err(refused(Code::ReceiptsUnavailable, text));
    }
    let members = call(ctx, rpc!(ReceiptsRequest::Members(info.clone()))).await?;
    let blocking: Vec<UserNumber> = match purpose {
        Purpose::App => Vec::new(),
        Purpose::Request | Purpose::Watch => members.iter().map(|(_, number, _)| *number).collect(),
    };
    let since: BTreeMap<_, _> = members.iter().map(|member| (member.1, member.2)).collect();
    let members = members
        .into_iter()
        .map(|(user, number, _)| (user, number))
        .collect();
    let (read_positions, blocks) =
        tokio::try_join!(positions(ctx, info, members), blocks(ctx, app, blocking))?;
    // After the positions were read, so that the log has every entry that they name.
    replica.linearize().await?;
    let epoch = replica.read(|view| receipts::epoch(view, number)).await?;
    let epoch = epoch.ok_or_else(|| channel_unknown(number))?;
    let readers = read_each(&replica, read_positions.len(), |view, at| {
        let (reader, position) = &read_positions[at];
        let since_ms = since.get(&reader.number).copied().unwrap_or(0);
        let read = position
            .map(|position| receipts::read_seq(view, number, epoch, position, since_ms, ctx.cluster.now_ms()))
            .transpose()?;
        Ok(Reader {
            read,
            ..reader.clone()
        })
    });
    let readers = readers.await?;
    Ok(ChannelReceipts {
        epoch,
        readers,
        blocks,
    })
}

fn is_enabled_locally(ctx: &Context, app: &AppId) -> bool {
    let meta = ctx.cluster.replica(META_SHARD);
    let settings = meta.and_then(|meta| meta.read_blocking(|view| query::app_settings(view, app)));
    settings.is_ok_and(|settings| settings.read_receipts)
}

/// The members with their marks, ascending by number. It takes one request per session shard.
async fn positions(
    ctx: &Context,
    info: &ChannelInfo,
    members: Users,
) -> Result<Vec<(Reader, Option<ReadProgress>)>, Refusal> {
    let mut by_shard = BTreeMap::<ShardId, Users>::new();
    for member in members {
        let shard = session_shard(ctx, &info.app, &member.0)?;
        by_shard.entry(shard).or_default().push(member);
    }
    let mut calls = Vec::new();
    for (&shard, users) in &by_shard {
        let request = rpc!(ReceiptsRequest::Positions(shard, info.clone(), users.clone()));
        calls.push(call(ctx, request));
    }
    let replies = try_join_all(calls).await?;
    let mut results = Vec::new();
    for ((shard, users), positions) in by_shard.into_iter().zip(replies) {
        let read = None;
        let readers = users.into_iter().map(|(user, number)| Reader {
            user,
            number,
            shard,
            read,
        });
        results.extend(readers.zip(positions));
    }
    results.sort_unstable_by_key(|(reader, _)| reader.number);
    Ok(results)
}

/// The blocks among users. A pair's blocks are on the shard of its direct chat.
async fn blocks(ctx: &Context, app: &AppId, users: Vec<UserNumber>) -> Result<BTreeSet<(u16, u16)>, Refusal> {
    let mut shards = BTreeSet::new();
    if users.len() > PAIRED_MEMBERS_MAX {
        shards.extend(ctx.cluster.state()?.map.shard_ids(Plane::Management));
    } else {
        for (at, index) in users.iter().enumerate() {
            for other in &users[..at] {
                let chat = direct_group([*index, *other]);
                shards.insert(ctx.cluster.shard_of(PlacementKey::Group(app, &chat))?);
            }
        }
    }
    let mut calls = Vec::new();
    for shard in shards {
        calls.push(call(ctx, rpc!(ReceiptsRequest::Blocks(shard, users.clone()))));
    }
    let mut blocked_pairs = BTreeSet::new();
    for pairs in try_join_all(calls).await? {
        blocked_pairs.extend(pairs);
    }
    Ok(blocked_pairs)
}

async fn call<T>(ctx: &Context, request: Rpc<T>) -> Result<T, Refusal> {
    let shard = forward::shard_for(ctx, request.request().spec())?;
    let no_leader = || refused(Code::Unavailable, format!("shard {shard} has no leader"));
    if outage::is_down(ctx, shard) {
        return Err(no_leader());
    }
    match forward::call_typed(ctx, shard, &request).await {
        // The caller would take it for a redirect within its own shard.
        Err(Refusal::NotLeader { .. }) => Err(no_leader()),
        result => result,
    }
}

fn session_shard(ctx: &Context, app: &AppId, user: &UserId) -> Result<ShardId, Refusal> {
    let state = ctx.cluster.state()?;
    let shard = state
        .map
        .shard_of(PlacementKey::Session(app, user))
        .map(|shard| shard.id);
    shard.ok_or_else(|| refused(Code::NotSupported, "read receipts need session shards"))
}
