//! Who leads and who is to lead, for operators, who also say where a shard is to go.

use std::collections::BTreeSet;

use futures_util::future::join_all;
use throng_protocol::cluster::{LeaderNode, LeadersStatus};
use throng_protocol::ids::{NodeId, ShardId};

use crate::cluster::placement::hand_over;
use crate::cluster::rtt::millis;
use crate::core::Core;

/// Hands over what is asked for, and tells who leads then.
pub(super) async fn answer(core: &Core, wanted: Option<(Vec<ShardId>, NodeId)>) -> LeadersStatus {
    let kept = match wanted {
        Some((shards, to)) => hand_all(core, &shards.into_iter().collect(), to).await,
        None => Vec::new(),
    };
    let nodes: BTreeSet<NodeId> = core.others().into_iter().chain([core.id()]).collect();
    LeadersStatus {
        nodes: nodes.into_iter().map(|node| describe(core, node)).collect(),
        shards: core
            .replicas()
            .map(|replica| (replica.shard(), replica.leader()))
            .collect(),
        kept,
        too_far: core.distances.too_far(),
    }
}

/// All together, as in a drain: the others take them over side by side.
async fn hand_all(core: &Core, shards: &BTreeSet<ShardId>, to: NodeId) -> Vec<(ShardId, String)> {
    let replicas = core
        .replicas()
        .filter(|replica| shards.contains(&replica.shard()));
    let handed = replicas.map(|replica| async move {
        let handed = hand_over(core, replica, to).await;
        handed.err().map(|reason| (replica.shard(), reason))
    });
    join_all(handed).await.into_iter().flatten().collect()
}

fn describe(core: &Core, node: NodeId) -> LeaderNode {
    let rank = || u32::try_from(core.leaders.rank(node)).unwrap_or(u32::MAX);
    let path = core.peers().path(node).filter(|_| node != core.id());
    LeaderNode {
        node,
        region: core.leaders.regions.get(&node).cloned(),
        rank: (!core.leaders.prefer.is_empty()).then(rank),
        round_trip_ms: path.and_then(|path| path.round_trip).map(millis),
    }
}
