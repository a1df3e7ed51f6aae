//! Raises the cluster version (`level`) under faults. Like `throng up`, an operator's task repeats the request until it succeeds.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rand::RngExt as _;
use throng_protocol::cluster::{NodeRequest, Reply, Request, UpgradeReply, UpgradeRequest};
use throng_protocol::model::ClusterVersion;
use tokio::time::sleep;

use crate::clients::BackEnd;
use crate::net::{HostId, Network, Us};
use crate::rate_limits;
use crate::rng::stream;

/// The retry interval. A request fails while a node is down or the leader changes.
const PAUSE: Duration = Duration::from_millis(300);

/// The time from the start of the faults to the upgrade: 0 in a quarter of the seeds, `None` (no upgrade) in another quarter, and otherwise
/// random. The invariants thus cover the old and the new version, and shards at different versions. Seeds with rate limits need the newest
/// version, so they always upgrade at once.
#[must_use]
pub fn due(seed: u64, lasts: Us) -> Option<Us> {
    let mut random = stream(seed, "levels");
    match random.random_range(0..4) {
        _ if rate_limits::apply_to(seed) => Some(0),
        0 => None,
        1 => Some(0),
        _ => Some(random.random_range(0..lasts)),
    }
}

/// The version at which the cluster is created: the newest in half of the seeds that upgrade at once, and otherwise the oldest.
#[must_use]
pub fn initial(seed: u64) -> ClusterVersion {
    let is_new = due(seed, Us::MAX) == Some(0) && stream(seed, "initial level").random_bool(0.5);
    if is_new {
        ClusterVersion::NEWEST
    } else {
        ClusterVersion::V1
    }
}

/// Requests the upgrade until the cluster has the newest version, and then sets the flag.
pub async fn raise(net: Network, host: HostId, is_raised: Arc<AtomicBool>) {
    let Ok(operator) = BackEnd::new(&net, host) else {
        return;
    };
    let without = Vec::new();
    let request = Request::Node(NodeRequest::Upgrade(UpgradeRequest::Finish { without }));
    loop {
        if let Ok(Reply::Upgrade(UpgradeReply::Cluster(versions))) = operator.ask(&request).await
            && versions.level >= versions.newest
        {
            is_raised.store(true, Ordering::Relaxed);
            return;
        }
        sleep(PAUSE).await;
    }
}
