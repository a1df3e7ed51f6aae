//! The Rust SDK under the rate limits of a running cluster.

use std::time::{Duration, Instant};

use futures_util::future::join_all;
use serde_json::{Value, json};
use throng_client::{ChannelId, Client, ClientMessageId, Code, GroupId, LimitKind, LimitScope};
use tokio::time::timeout;

use crate::START;
use crate::support::{TempCluster, channel, group};

#[tokio::test(flavor = "multi_thread")]
async fn sends_wait_for_a_limit_in_order_or_fail_with_its_name() {
    let cluster = TempCluster::up(1);
    cluster.create_hall("town", "mayor");
    let limit = |limits: Value| cluster.api("PATCH", "groups/town/channels/hall/rate-limits", limits);
    let (town, hall) = (group("town"), channel("hall"));
    let ann = cluster.connect("ann", 0).await;
    ann.join(&town).await.expect("joined");

    limit(json!({"slow_mode": {"seconds": 6 * 3_600}}));
    six_hours_of_slow_mode_refuse_only_new_messages(&ann, &town, &hall).await;

    // The edge and the leader may refuse for six hours until they have the change.
    limit(json!({"slow_mode": {"seconds": 0}, "message": {"rate": 20, "burst": 2}}));
    let began = Instant::now();
    while let Err(error) = ann.send(&town, &hall, "first").await {
        assert!(began.elapsed() < START, "{error}");
    }
    let mut limits = ann.rate_limits();
    let queue = join_all((0..20).map(|number| ann.send(&town, &hall, format!("{number}"))));
    let seqs: Vec<u64> = queue
        .await
        .into_iter()
        .map(|ack| ack.expect("stored").seq.0)
        .collect();
    assert_eq!(seqs, (seqs[0]..seqs[0] + 20).collect::<Vec<_>>());

    limit(json!({"message": {"rate": 1, "per_seconds": 100}}));
    let flood = async {
        loop {
            ann.send(&town, &hall, "more").await.expect("stored");
        }
    };
    let is_long = |limit: &throng_client::RateLimit| limit.remaining() > Duration::from_secs(1);
    let waiting = tokio::select! {
        () = flood => unreachable!("it does not end"),
        waiting = timeout(START, limits.wait_for(|limits| limits.iter().any(is_long))) => {
            waiting.expect("in time").expect("open")[0].clone()
        }
    };
    assert_eq!(
        (waiting.scope, waiting.kind, waiting.group, waiting.channel),
        (LimitScope::Channel, LimitKind::Message, Some(town), Some(hall))
    );
}

async fn six_hours_of_slow_mode_refuse_only_new_messages(ann: &Client, town: &GroupId, hall: &ChannelId) {
    let send = |id| ann.send_with_id(town, hall, ClientMessageId(id), "hello");
    let (began, mut id) = (Instant::now(), 1);
    let error = loop {
        match send(id).await {
            Ok(_) => id += 1,
            Err(error) => break error,
        }
        assert!(began.elapsed() < START, "slow mode does not apply");
    };
    assert_eq!(
        (error.code, error.outcome_unknown),
        (Some(Code::RateLimited), false),
        "{error}"
    );
    let limit = error.rate_limit().expect("a limit");
    assert_eq!(
        (limit.scope, limit.kind),
        (LimitScope::Channel, LimitKind::SlowMode)
    );
    assert!(limit.remaining() > Duration::from_secs(5 * 3_600), "{error}");
    assert!(send(id - 1).await.expect("the ack of the stored message").repeat);
}
