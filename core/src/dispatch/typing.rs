//! Typing signals: authorized like other signals, but aggregated instead of forwarded, and charged to no rate limit.

use throng_protocol::cluster::{
    Refusal, Reply, ReplyResult, Requester, TYPING_GRANTS_MAX, TYPING_REPORT_MAX, TypingReport,
};
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelNumber, ShardId};
use throng_protocol::placement::Plane;
use throng_state::query;

use super::authorization::writer;
use super::{Context, blocks};
use crate::feed::Typing;
use crate::refusal::{denied, refused};
use crate::shard::replica::Replica;

/// Records an edge's report, and returns a verdict for each typist.
pub(super) async fn report(ctx: &Context, shard: ShardId, report: TypingReport) -> ReplyResult {
    let TypingReport { channel, typists } = report;
    let grants = typists.iter().filter(|typist| typist.grant.is_some()).count();
    if typists.len() > TYPING_REPORT_MAX || grants > TYPING_GRANTS_MAX {
        let text =
            format!("a typing report has at most {TYPING_REPORT_MAX} typists and {TYPING_GRANTS_MAX} grants");
        return Err(refused(Code::InvalidField, text));
    }
    let replica = ctx.cluster.replica_of(shard, Plane::Message)?;
    replica.check_lease().await?;
    let now_ms = ctx.cluster.now_ms();
    let mut accepted = Vec::new();
    let mut verdicts = Vec::new();
    let mut last_fence = None;
    for typist in typists {
        let typing = match typist.grant {
            Some(grant) => authorize(ctx, &replica, channel, Requester::Member(grant), typist.signal)
                .await
                .map(|(fenced, typing)| {
                    last_fence = Some(fenced);
                    typing
                }),
            None => Ok(Typing {
                number: typist.number,
                name: None,
                signal: typist.signal,
                sent_ms: now_ms,
            }),
        };
        verdicts.push(typing.map(|mut typing| {
            typing.sent_ms = now_ms.saturating_sub(typist.age_ms.into());
            accepted.push((typist.age_ms, typing));
        }));
    }
    // Without one verified typist, the channel may be archived or gone.
    if let Some(fenced) = last_fence {
        record(ctx, &replica, channel, fenced, accepted).await?;
    }
    Ok(Reply::Typing(verdicts))
}

/// Records a typing signal that came by itself. The caller has checked the lease.
pub(super) async fn single(
    ctx: &Context,
    replica: &Replica,
    channel: ChannelNumber,
    actor: Requester,
    id: u64,
) -> ReplyResult {
    let (fenced, typing) = authorize(ctx, replica, channel, actor, id).await?;
    record(ctx, replica, channel, fenced, vec![(0, typing)]).await?;
    Ok(Reply::Done)
}

/// Returns the version of the group's last fence, and the signal.
async fn authorize(
    ctx: &Context,
    replica: &Replica,
    channel: ChannelNumber,
    actor: Requester,
    signal: u64,
) -> Result<(u64, Typing), Refusal> {
    let now_ms = ctx.cluster.now_ms();
    let claims = writer(ctx, actor, now_ms)?;
    let verdict = replica
        .read(|view| query::signal(view, Some(channel), &claims, now_ms))
        .await?;
    let typing = Typing {
        number: claims.number,
        name: Some(claims.user),
        signal,
        sent_ms: now_ms,
    };
    Ok((verdict.map_err(denied)?, typing))
}

/// Records typing signals, except those of a blocker in a direct chat. A chat without any fence has no block, and needs no lookup.
async fn record(
    ctx: &Context,
    replica: &Replica,
    channel: ChannelNumber,
    fenced: u64,
    signals: Vec<(u16, Typing)>,
) -> Result<(), Refusal> {
    if fenced > 0 && blocks::is_blocked_chat(ctx, replica, channel).await? {
        return Ok(());
    }
    let channel = (replica.shard(), channel);
    ctx.cluster.counters().typing_signals.inc_by(signals.len() as u64);
    for signal in ctx.feeds.audiences.on_typing(channel, fenced, signals) {
        let dropped = ctx.feeds.signal(channel, &signal);
        ctx.cluster.counters().signals_dropped.inc_by(dropped);
    }
    Ok(())
}
