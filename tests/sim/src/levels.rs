//! The rise of the cluster's level while everything else goes wrong: as `throng up` does, a host asks for it until it is done.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rand::Rng as _;
use throng_protocol::cluster::{NodeRequest, Reply, Request, UpgradeReply, UpgradeRequest};
use throng_protocol::model::Level;
use tokio::time::sleep;

use crate::clients::BackEnd;
use crate::net::{HostId, Network, Us};
use crate::rate_limits;
use crate::rng::stream;

/// Before it is asked for again: somebody was away, or the leader is another one now.
const PAUSE: Duration = Duration::from_millis(300);

/// When the level begins to rise in the run of a seed, after it has begun: in one of four at once, in one never. So every
/// invariant holds of both levels, and of shards that are not of one. Rate limits need the newest level, so their seeds rise at once.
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

/// The level at which the cluster of a seed is founded: the newest in half of the runs that rise at once, and otherwise the first.
#[must_use]
pub fn initial(seed: u64) -> Level {
    let is_new = due(seed, Us::MAX) == Some(0) && stream(seed, "initial level").random_bool(0.5);
    if is_new { Level::NEWEST } else { Level::FIRST }
}

/// Asks for the rise from a host until the cluster has it, and tells so.
pub async fn raise(net: Network, host: HostId, told: Arc<AtomicBool>) {
    let Ok(operator) = BackEnd::new(&net, host) else {
        return;
    };
    let without = Vec::new();
    let request = Request::Node(NodeRequest::Upgrade(UpgradeRequest::Finish { without }));
    loop {
        if let Ok(Reply::Upgrade(UpgradeReply::Cluster(versions))) = operator.ask(&request).await
            && versions.level >= versions.newest
        {
            told.store(true, Ordering::Relaxed);
            return;
        }
        sleep(PAUSE).await;
    }
}
