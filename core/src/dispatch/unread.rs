//! Read positions and unread counts: session shards store the positions, and message shards count the entries after them.

use std::collections::BTreeMap;

use throng_planted::injected_bug;
use throng_protocol::cluster::{
    GrantClaims, GroupUnreadQuery, HIDDEN_UNREAD_MAX, READS_MAX, ReadUpTo, Refusal, Reply, ReplyResult,
    RowChange, UNREAD_CHANNELS_MAX, UnreadQuery, UnreadResult, UserRead, UserReads,
};
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelNumber, GroupId, ShardId, UserNumber, UserRef};
use throng_protocol::placement::{PlacementKey, Plane};
use throng_state::command::{self, Command, SessionCommand};
use throng_state::query;
use throng_state::{ApplyError, View};
use tokio::task::yield_now;

use super::Context;
use super::authorization::{claims, fence_refusal, read_refusal};
use super::notifications::read_settings;
use crate::refusal::refused;
use crate::reply::{done, extract};
use crate::shard::replica::Replica;

/// The number of channels whose read positions are looked up before yielding to other tasks: less than a millisecond.
const CHANNELS_PER_YIELD: usize = 100;

/// The number of channels whose unread entries are counted in one read, which blocks `apply` for about two milliseconds. The bound is
/// a count instead of a time, to keep the simulation deterministic.
const COUNT_BATCH: usize = 50;

/// The same if the user's threads are counted too. A channel in which the user has hundreds of them takes about a millisecond.
const THREADS_COUNT_BATCH: usize = 10;

/// The threads in one reply, at up to 60 bytes each. Later channels then have none.
const THREADS_PER_REPLY_MAX: usize = 10_000;

/// Stores read positions.
pub(super) async fn mark_read(ctx: &Context, shard: ShardId, reads: Vec<UserRead>) -> ReplyResult {
    if reads.len() > READS_MAX {
        let text = format!("{} read positions exceed the limit of {READS_MAX}", reads.len());
        return Err(refused(Code::InvalidField, text));
    }
    let replica = ctx.cluster.replica_of(shard, Plane::Session)?;
    require_unread_support(&replica)?;
    // Reports of erased users are echoed and not stored, so that the others of the batch succeed.
    let mut stored = Vec::with_capacity(reads.len());
    let mut echoes = Vec::with_capacity(reads.len());
    for read in reads {
        let is_erased = super::erasure::is_erased(&replica, read.number)?;
        echoes.push(is_erased.then_some(read.read));
        stored.extend((!is_erased).then_some(read));
    }
    let names: Vec<_> = stored
        .iter()
        .map(|read| (read.number, read.name.clone()))
        .collect();
    let channels: Vec<ChannelNumber> = stored.iter().map(|read| read.channel).collect();
    let read = |read: UserRead| command::UserRead {
        app: read.app,
        user: read.user,
        channel: read.channel,
        position: read.read.position,
        generation: read.read.generation,
        back: read.back,
        head: read.head,
        inbox: read.name.map(|(group, _)| (read.number, group)),
    };
    let reads = stored.into_iter().map(read).collect();
    let command = Command::Session(SessionCommand::Read { reads });
    let positions: Vec<ReadUpTo> = extract(replica.propose(command).await?)?;
    let mut rows = Vec::new();
    let mut unnamed = Vec::new();
    for ((user, name), read) in names.into_iter().zip(&positions) {
        match name {
            Some(channel) => rows.push(RowChange {
                user,
                channel,
                read: Some(*read),
            }),
            None => unnamed.push(user),
        }
    }
    ctx.presence.notify_rows_changed(shard, &rows);
    ctx.presence.notify_reads_changed(shard, &channels, &[]);
    ctx.presence.notify_list_changed(shard, &unnamed);
    let mut positions = positions.into_iter();
    let positions = echoes
        .into_iter()
        .filter_map(|echo| echo.or_else(|| positions.next()));
    Ok(Reply::Read(positions.collect()))
}

/// Marks everything up to the given log indexes as read.
pub(super) async fn mark_all_read(
    ctx: &Context,
    user: UserRef<'_>,
    number: UserNumber,
    mut shards: Vec<(ShardId, u64)>,
) -> ReplyResult {
    let shard = ctx.cluster.shard_of(PlacementKey::Session(user.app, user.user))?;
    let replica = ctx.cluster.replica(shard)?;
    require_unread_support(&replica)?;
    super::erasure::refuse_erased(&replica, number)?;
    let cluster = ctx.cluster.state()?;
    if let Some((added, _)) = shards.iter().find(|(shard, _)| cluster.map.may_be_added(*shard)) {
        let text = format!("this node's map does not have shard {added} yet");
        return Err(refused(Code::Unavailable, text));
    }
    // Ignore unknown shards: the client's list may be from another cluster.
    shards.retain(|(shard, _)| {
        let shard_info = cluster.map.shard(*shard);
        shard_info.is_some_and(|info| info.plane == Plane::Message)
    });
    let command = SessionCommand::ReadAll {
        app: user.app.clone(),
        user: user.user.clone(),
        shards: shards
            .into_iter()
            .collect::<BTreeMap<_, _>>()
            .into_iter()
            .collect(),
    };
    done(replica.propose(Command::Session(command)).await?)?;
    ctx.presence.notify_list_changed(shard, &[number]);
    Ok(Reply::Done)
}

/// Refuses while the shard is at cluster version 1, which has no read positions.
pub(super) fn require_unread_support(replica: &Replica) -> Result<(), Refusal> {
    match replica.level()?.counts_unread() {
        true => Ok(()),
        false => {
            let text = "unread counts are unavailable until the cluster upgrade is finished";
            Err(refused(Code::Unavailable, text))
        }
    }
}

/// Up to where a user has read channels and, on request, the user's notification settings in some groups.
pub(super) async fn reads(
    ctx: &Context,
    user: UserRef<'_>,
    mut channels: Vec<ChannelNumber>,
    settings: Option<(UserNumber, Vec<GroupId>)>,
) -> ReplyResult {
    channels.truncate(UNREAD_CHANNELS_MAX);
    let cluster = ctx.cluster.state()?;
    let Some(shard) = cluster.map.shard_of(PlacementKey::Session(user.app, user.user)) else {
        // A cluster without session shards stores no read positions.
        return Ok(Reply::Reads(UserReads::default()));
    };
    let replica = ctx.cluster.replica(shard.id)?;
    replica.linearize().await?;
    // Take the index before the reads, so that a concurrent change is reported again later.
    let index = replica.applied();
    let all = replica.read(|view| query::read_all(view, user)).await?;
    let mut left = HIDDEN_UNREAD_MAX;
    let mut reads = Vec::with_capacity(channels.len());
    for chunk in channels.chunks(CHANNELS_PER_YIELD) {
        let (batch, rest) = replica
            .read(|view| {
                let (mut batch, mut left) = (Vec::with_capacity(chunk.len()), left);
                for channel in chunk {
                    let read = query::channel_read(view, user, &all, *channel, left)?;
                    left = left.saturating_sub(read.hidden.len());
                    batch.push(read);
                }
                Ok((batch, left))
            })
            .await?;
        left = rest;
        reads.extend(batch);
        yield_now().await;
    }
    let has_inbox = match &settings {
        Some((number, _)) => replica.read(|view| query::inbox_version(view, *number)).await? > 0,
        None => false,
    };
    let settings = match settings {
        Some((number, groups)) => {
            Box::new(read_settings(&replica, user.app, number, &groups, &channels).await?)
        }
        None => Box::default(),
    };
    Ok(Reply::Reads(UserReads {
        index,
        all: all.shards,
        channels: reads,
        settings,
        has_inbox,
        all_changed: all.changed,
    }))
}

/// Counts the unread entries of channels on a message shard, under one grant per group.
pub(super) async fn count(ctx: &Context, shard: ShardId, groups: Vec<GroupUnreadQuery>) -> ReplyResult {
    let channel_count: usize = groups.iter().map(|group| group.channels.len()).sum();
    if channel_count > UNREAD_CHANNELS_MAX {
        let text = format!("{channel_count} channels exceed the limit of {UNREAD_CHANNELS_MAX}");
        return Err(refused(Code::InvalidField, text));
    }
    let replica = ctx.cluster.replica_of(shard, Plane::Message)?;
    if !injected_bug!("count_without_quorum") {
        replica.linearize().await?;
    }
    require_unread_support(&replica)?;
    let index = replica.applied();
    let now_ms = ctx.cluster.now_ms();
    let mut counts = Vec::with_capacity(channel_count);
    let mut threads_left = THREADS_PER_REPLY_MAX;
    for GroupUnreadQuery { grant, channels } in &groups {
        let claims = claims(ctx, grant, now_ms)?;
        // Check the grant even if nothing has changed: the edge is about to send this user the group's list updates.
        if let Some(refusal) = replica.read(|view| fence_refusal(view, &claims)).await? {
            return Err(refusal);
        }
        let is_fenced = replica
            .read(|view| query::is_fenced_since(view, claims.group_ref(), claims.version))
            .await?;
        let has_threads = channels.iter().any(|query| query.threads);
        for chunk in channels.chunks(if has_threads {
            THREADS_COUNT_BATCH
        } else {
            COUNT_BATCH
        }) {
            let counted = replica
                .read(|view| {
                    let counted = chunk
                        .iter()
                        .map(|query| count_channel(view, query, &claims, is_fenced, index, now_ms));
                    counted.collect::<Result<Vec<_>, _>>()
                })
                .await?;
            for result in counted {
                let mut result = result?;
                if let UnreadResult::Unread(unread) = &mut result {
                    unread.threads.truncate(threads_left);
                    threads_left -= unread.threads.len();
                }
                counts.push(result);
            }
            yield_now().await;
        }
    }
    Ok(Reply::Unread { index, counts })
}

/// Counts the unread entries of one channel. Returns `Same` if it is unchanged since the caller's log index, `Closed` if it is deleted
/// or inaccessible, and a refusal if the grant is not valid here.
fn count_channel(
    view: &dyn View,
    query: &UnreadQuery,
    claims: &GrantClaims,
    is_fenced: bool,
    index: u64,
    now_ms: u64,
) -> Result<Result<UnreadResult, Refusal>, ApplyError> {
    // Ignore an index beyond the log: the client may have it from a cluster that was further ahead.
    let has_valid_index = query.known > 0 && query.known <= index;
    let is_same = has_valid_index && !query::has_changed(view, query.channel, query.known)?;
    // Skip the access check only if no fence is newer than the grant: the edge takes any answer but `Closed` as permission to send
    // the user the updates of a private channel.
    if is_same && !is_fenced {
        return Ok(Ok(UnreadResult::Same));
    }
    if query::channel(view, query.channel)?.is_none() {
        return Ok(Ok(UnreadResult::Closed));
    }
    let refusal = read_refusal(view, query.channel, claims)?.filter(|_| !injected_bug!("list_names_private"));
    Ok(match refusal {
        Some(Refusal::NoAccess) => Ok(UnreadResult::Closed),
        Some(refusal) => Err(refusal),
        None if is_same => Ok(UnreadResult::Same),
        None => {
            let unread = query::unread(view, query, claims, now_ms)?;
            Ok(unread.map_or(UnreadResult::Closed, |unread| {
                UnreadResult::Unread(Box::new(unread))
            }))
        }
    })
}
