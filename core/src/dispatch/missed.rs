//! Authorized reads of the entries that inbox records point to. A reference grants nothing: each range needs a valid grant.

use throng_protocol::cluster::inbox::{INBOX_PAGE_MAX, InboxReply, MissedRange};
use throng_protocol::cluster::{Reply, ReplyResult};
use throng_protocol::code::Code;
use throng_protocol::fair::Flow;
use throng_protocol::ids::ShardId;
use throng_protocol::limits::{FRAME_BYTES_MAX, INBOX_ENTRIES_MAX};
use throng_protocol::placement::Plane;
use throng_state::query::{self, MissedBudget};

use super::Context;
use super::authorization::{claims, read_refusal};
use super::message::channel_unknown;
use crate::refusal::refused;

/// Reads the ranges in order, within the entries and bytes of one client frame.
pub(super) async fn read(ctx: &Context, shard: ShardId, ranges: &[MissedRange], bytes: u32) -> ReplyResult {
    if ranges.len() > INBOX_PAGE_MAX {
        let text = format!("{} ranges are over the limit of {INBOX_PAGE_MAX}", ranges.len());
        return Err(refused(Code::InvalidField, text));
    }
    let replica = ctx.cluster.replica_of(shard, Plane::Message)?;
    replica.linearize().await?;
    let now_ms = ctx.cluster.now_ms();
    let readers: Vec<_> = ranges
        .iter()
        .map(|range| claims(ctx, &range.grant, now_ms))
        .collect();
    let flow = || {
        readers
            .iter()
            .flatten()
            .next()
            .map(|claims| Flow::group(&claims.app, &claims.group))
    };
    let results = replica.read_history(&flow, |view| {
        let mut budget = MissedBudget {
            entries: INBOX_ENTRIES_MAX,
            bytes: FRAME_BYTES_MAX.min(bytes as usize),
        };
        let mut results = Vec::with_capacity(ranges.len());
        for (range, claims) in ranges.iter().zip(&readers) {
            let channel = range.row.channel.number;
            results.push(match claims {
                Err(refusal) => Err(refusal.clone()),
                Ok(claims) => match read_refusal(view, channel, claims)? {
                    Some(refusal) => Err(refusal),
                    None => query::missed(view, &range.row, range.after, claims.number, &mut budget)?
                        .ok_or_else(|| channel_unknown(channel)),
                },
            });
        }
        Ok(results)
    });
    Ok(Reply::Inbox(Box::new(InboxReply::Missed(results.await?))))
}
