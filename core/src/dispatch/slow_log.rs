//! This node's slow log: the commits of the shards that it leads, and the sends of the back ends that it serves.

use std::ops::Range;

use futures_util::FutureExt as _;
use futures_util::future::Either;
use throng_protocol::cluster::slow_log::{CHANNEL_NAMES_MAX, LeaderSpan, Record, Span};
use throng_protocol::cluster::{Refusal, Reply, Request, ShardRequest};
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelNumber, Seq, ShardId, Ts};
use throng_protocol::placement::Plane;
use throng_state::{Reply as StateReply, query};
use throng_transport::work::stages::{self, AckTiming};
use tokio::time::Instant;

use super::Context;
use super::admission::Submission;
use crate::shard::replica::Replica;

/// Commits a message or change. A slow one is recorded if this attempt has stored it, or still may.
pub(super) fn commit<'a>(
    ctx: &'a Context,
    replica: &'a Replica,
    submission: Submission<'a>,
    channel: ChannelNumber,
    received: Instant,
    proposed_ms: u64,
) -> impl Future<Output = Result<StateReply, Refusal>> + 'a {
    let committing = match submission {
        Submission::Unlimited(command) => Either::Left(replica.commit(command)),
        Submission::Limited(committing) => Either::Right(committing),
    };
    stages::time_leader(received, committing).map(move |(result, slow)| {
        record_commit(ctx, (replica.shard(), channel), &result, slow, proposed_ms);
        result
    })
}

/// Records a commit if it was `slow`.
pub(super) fn record_commit(
    ctx: &Context,
    (shard, channel): (ShardId, ChannelNumber),
    result: &Result<StateReply, Refusal>,
    slow: Option<LeaderSpan>,
    proposed_ms: u64,
) {
    if let Some(span) = slow
        && let Some((seq, ts)) = stored_as(result, proposed_ms)
    {
        ctx.slow_log.push(Record {
            shard,
            channel,
            seq,
            ts,
            span: Span::Leader(span),
        });
    }
}

fn stored_as(result: &Result<StateReply, Refusal>, proposed_ms: u64) -> Option<(Seq, Ts)> {
    match result {
        Ok(StateReply::Appended { seq, ts, repeat, .. } | StateReply::Changed { seq, ts, repeat, .. }) => {
            (!repeat).then_some((*seq, *ts))
        }
        Err(
            Refusal::NotLeader { .. }
            | Refusal::Code {
                code: Code::Unavailable,
                ..
            },
        ) => Some((Seq(0), Ts::from_millis(proposed_ms))),
        _ => None,
    }
}

/// Records a forwarded request, if it is a slow send. `retries` ends at the start of the attempt that got the reply.
pub(super) fn record_ack(ctx: &Context, request: &Request, reply: &Reply, retries: Range<Instant>) {
    let Request::Shard {
        shard,
        request: ShardRequest::Append(append),
    } = request
    else {
        return;
    };
    let Reply::Appended { seq, ts, repeat, .. } = *reply else {
        return;
    };
    let acked = AckTiming {
        retries: retries.end - retries.start,
        attempt: retries.end.elapsed(),
        ts,
        repeat,
    };
    if let Some(span) = acked.span(|| ctx.cluster.now_ms()) {
        ctx.slow_log.push(Record {
            shard: *shard,
            channel: append.channel,
            seq,
            ts,
            span: Span::Send(span),
        });
    }
}

pub(super) fn read(ctx: &Context) -> Reply {
    Reply::SlowLog(Box::new(ctx.slow_log.snapshot(ctx.cluster.now_ms())))
}

pub(super) fn channel_names(ctx: &Context, channels: &[(ShardId, ChannelNumber)]) -> Reply {
    let names = channels
        .iter()
        .take(CHANNEL_NAMES_MAX)
        .filter_map(|(shard, number)| {
            let replica = ctx.cluster.replica_of(*shard, Plane::Message).ok()?;
            replica.read_blocking(|view| query::channel(view, *number)).ok()?
        });
    Reply::ChannelNames(names.collect())
}
