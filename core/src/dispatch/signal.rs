//! Signals (ephemeral messages): authorized like messages against the current state, and forwarded to edges. They are never
//! stored.

use throng_protocol::cluster::{FeedSignal, GrantClaims, Refusal, Reply, ReplyResult, Signal, SignalContent};
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelNumber, ShardId, UserNumber};
use throng_protocol::placement::Plane;
use throng_protocol::rate_limit::Kind;
use throng_state::query;

use super::authorization::writer;
use super::{Context, blocks};
use crate::cluster::rate_limits::AdmissionRequest;
use crate::refusal::{denied, refused};
use crate::shard::replica::Replica;

/// Forwards a signal to the lanes that follow its channel or group, or to those of the users it names.
pub(super) async fn forward(ctx: &Context, shard: ShardId, signal: Signal) -> ReplyResult {
    signal
        .content
        .check()
        .map_err(|(code, text)| refused(code, text))?;
    let replica = ctx.cluster.replica(shard)?;
    match replica.plane() {
        Plane::Message => to_followers(ctx, &replica, signal).await,
        Plane::Session => to_users(ctx, &replica, signal).await,
        plane => {
            let text = format!("shard {shard} is of plane {plane:?}, which forwards no signals");
            Err(refused(Code::InvalidField, text))
        }
    }
}

/// Forwards a signal to the named users at all edges where they are online. A session shard has no group state, so the caller
/// must have checked the recipients' membership with the management shard. Recipients of other shards are not online here; they are
/// named so that the first shard checks the blocks of all.
async fn to_users(ctx: &Context, replica: &Replica, signal: Signal) -> ReplyResult {
    let id = signal.id;
    let mut content = signal.content;
    let users = std::mem::take(&mut content.users);
    if signal.channel.is_some() || users.is_empty() {
        let text = "a signal to a session shard must name users and no channel";
        return Err(refused(Code::InvalidField, text));
    }
    replica.check_lease().await?;
    let now_ms = ctx.cluster.now_ms();
    let claims = writer(ctx, signal.by, now_ms)?;
    check_grant(replica, &claims, now_ms)?;
    admit(ctx, &claims, None, &users, signal.is_copy).await?;
    let group = claims.group.clone();
    let signal = to_feed_signal(id, None, claims, now_ms, 0, content);
    let dropped = ctx.presence.signal(replica.shard(), &group, &users, &signal);
    Ok(count_forwarded(ctx, dropped))
}

/// Forwards a signal to the feed lanes that follow its channel or, without one, any channel of its group. A typing signal to a channel
/// is aggregated instead.
async fn to_followers(ctx: &Context, replica: &Replica, signal: Signal) -> ReplyResult {
    let Signal {
        id,
        channel,
        by: actor,
        content,
        is_copy,
    } = signal;
    let shard = replica.shard();
    replica.check_lease().await?;
    if let Some(channel) = channel.filter(|_| content.is_typing()) {
        return super::typing::single(ctx, replica, channel, actor, id).await;
    }
    let now_ms = ctx.cluster.now_ms();
    let claims = writer(ctx, actor, now_ms)?;
    let group = (shard, claims.app.clone(), claims.group.clone());
    if channel.is_none() && !ctx.feeds.is_followed(&group) {
        // There is no recipient here, and the shard may have no state of the group, so check only the grant.
        check_grant(replica, &claims, now_ms)?;
        admit(ctx, &claims, None, &content.users, is_copy).await?;
        return Ok(Reply::Done);
    }
    let verdict = replica
        .read(|view| query::signal(view, channel, &claims, now_ms))
        .await?;
    let fenced = verdict.map_err(denied)?;
    admit(ctx, &claims, channel, &content.users, is_copy).await?;
    let signal = to_feed_signal(id, channel, claims, now_ms, fenced, content);
    let dropped = match channel {
        Some(channel) => ctx.feeds.signal((shard, channel), &signal),
        None => ctx.feeds.signal_group(&group, &signal),
    };
    Ok(count_forwarded(ctx, dropped))
}

/// Checks an authorized signal against the blocks of its recipients and charges it to its rate limits, unless another shard has done so.
async fn admit(
    ctx: &Context,
    claims: &GrantClaims,
    channel: Option<ChannelNumber>,
    users: &[UserNumber],
    is_copy: bool,
) -> Result<(), Refusal> {
    if is_copy {
        return Ok(());
    }
    if !users.is_empty() {
        blocks::refuse_blocked(ctx, &claims.app, claims.number, users).await?;
    }
    let admission = AdmissionRequest::granted(claims, channel, Kind::Signal);
    ctx.cluster.rate_limits.admit(&admission).map(drop)
}

/// Refuses a sender whose grant alone forbids signals.
fn check_grant(replica: &Replica, claims: &GrantClaims, now_ms: u64) -> Result<(), Refusal> {
    let verdict = replica.read_blocking(|view| query::signal_by_grant(view, claims, now_ms))?;
    verdict.map_err(denied)
}

fn to_feed_signal(
    id: u64,
    channel: Option<ChannelNumber>,
    claims: GrantClaims,
    sent_ms: u64,
    fenced: u64,
    content: SignalContent,
) -> FeedSignal {
    FeedSignal {
        id,
        to_group: channel.is_none(),
        sender: claims.user,
        sender_number: claims.number,
        sent_ms,
        fenced,
        content,
    }
}

fn count_forwarded(ctx: &Context, dropped: u64) -> Reply {
    ctx.cluster.counters().signals.inc();
    ctx.cluster.counters().signals_dropped.inc_by(dropped);
    Reply::Done
}
