//! Samples of the slow log.

use throng_protocol::cluster::Reply;
use throng_protocol::cluster::slow_log::*;
use throng_protocol::ids::{Seq, Ts};

use super::values::*;

#[rustfmt::skip]
pub fn replies() -> Vec<Reply> {
    let spans = [
        Span::Send(SendSpan { retries_ms: 1, attempt_ms: 2, ack_age_ms: 3 }),
        Span::Leader(LeaderSpan { queue_ms: 1, hook_ms: 2, earlier_hook_ms: 3, commit_ms: 4 }),
        Span::Delivery(DeliverySpan { last: Ts(7_000), arrived_ms: 1, written_ms: 2 }),
    ];
    let records = spans.map(|span| Record { shard: SHARD, channel: CHANNEL, seq: Seq(7), ts: Ts(6_000), span }).to_vec();
    let snapshot = Snapshot { now_ms: NOW_MS, uptime_ms: 9, evicted: Ts(4), evicted_by_channel: vec![(CHANNEL, Ts(5))], records };
    vec![Reply::SlowLog(Box::new(snapshot)), Reply::ChannelNames(vec![info()])]
}
