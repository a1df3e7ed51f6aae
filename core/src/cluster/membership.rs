//! Online membership changes: adding, replacing and removing core nodes.
//!
//! An operator sends the change to the leader of the meta shard, which surveys all nodes and commits a new map if the
//! preconditions hold (`plan`). Everything else is reconciled from the map: the replicas of a new node request a vote (`join`),
//! and shard leaders remove the voters that the map no longer has (`reconcile`). An interrupted change therefore leaves nothing
//! half done. Removing a node that is still joining cancels its change, and the node that it was to replace stays (`regain`).

mod local;
mod plan;
mod reconcile;
mod regain;

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::join_all;
use throng_protocol::cluster::{
    Answer, NewNode, NodeGroups, NodeRequest, NodesChange, NodesReply, NodesRequest, Refusal, Reply, Request,
};
use throng_protocol::code::Code;
use throng_protocol::ids::{NodeId, ShardId};
use throng_protocol::placement::{ClusterMap, META_SHARD, NodeInfo};
use throng_raft_store::wire::Stand;
use throng_state::command::{Command, MetaCommand};
use throng_state::{Reply as StateReply, query};

use crate::cluster::Cluster;
use crate::cluster::placement::evacuate_all;
use crate::limits::CALL_ATTEMPT_TIMEOUT;
use crate::refusal::{refused, unexpected};
use crate::shard::replica::Replica;

pub(crate) use local::LocalNode;
pub(crate) use reconcile::{follow, watch};
pub(crate) use regain::regain_votes;

use plan::{Candidate, Survey};

/// Handles a membership request.
pub(crate) async fn answer(cluster: &Cluster, request: NodesRequest) -> Answer {
    let reply = match request {
        NodesRequest::Look => NodesReply::Node(groups(cluster)),
        NodesRequest::MapVersion => NodesReply::MapVersion(confirmed_map(cluster).await?.version),
        NodesRequest::Directory => NodesReply::Directory(local::directory(cluster)),
        NodesRequest::Drain => NodesReply::Drained(drain(cluster).await),
        NodesRequest::Survey => {
            let map = confirmed_map(cluster).await?;
            NodesReply::Cluster(survey(cluster, map).await.report())
        }
        NodesRequest::Change {
            change,
            dry_run,
            force,
        } => change_members(cluster, &change, dry_run, force).await?,
    };
    Ok(Reply::Nodes(reply))
}

/// The map by a linearizable read; refused unless this node leads the meta shard.
async fn confirmed_map(cluster: &Cluster) -> Result<ClusterMap, Refusal> {
    let meta = cluster.replica(META_SHARD)?;
    meta.linearize().await?;
    let map = meta.read(query::cluster_map)?;
    map.ok_or_else(|| refused(Code::Unavailable, "the cluster is starting and has no map yet"))
}

/// The version of the map as the leader of the meta shard has it.
async fn newest_version(cluster: &Cluster) -> Option<u64> {
    let leader = cluster.known_leader(META_SHARD)?;
    if leader == cluster.id() {
        return confirmed_map(cluster).await.ok().map(|map| map.version);
    }
    let request = Request::Node(NodeRequest::Nodes(NodesRequest::MapVersion));
    let time_limit = cluster.peers.timeout_for(leader, CALL_ATTEMPT_TIMEOUT);
    match cluster.peers.request(leader, &request, time_limit).await {
        Ok(Ok(Reply::Nodes(NodesReply::MapVersion(version)))) => Some(version),
        _ => None,
    }
}

/// The Raft groups of this node, and whether it has data and votes in all of them.
pub(crate) fn groups(cluster: &Cluster) -> NodeGroups {
    let holds = |stand| stand == Stand::Holds;
    let takes_part = |replica: Arc<Replica>| {
        replica.handle().wait_reason().is_none() && replica.failure().is_none() && replica.stall().is_none()
    };
    NodeGroups {
        takes_part: cluster.replicas().all(takes_part) && cluster.missing_replicas().is_empty(),
        holds: cluster.replicas().any(|replica| holds(replica.handle().stand())),
        groups: cluster
            .replicas()
            .filter_map(|replica| replica.handle().members())
            .collect(),
    }
}

/// Queries all nodes of a map, and any voters that it does not list.
async fn survey(cluster: &Cluster, map: ClusterMap) -> Survey {
    let nodes = query_nodes(cluster, map.nodes.iter().map(|node| node.id)).await;
    let meta = cluster.shards.get(META_SHARD);
    let mut seen = Survey {
        map,
        nodes,
        leaving: Vec::new(),
        past: meta.and_then(|meta| meta.read(query::past_nodes).ok().flatten()),
    };
    let others: Vec<NodeId> = seen.voters().filter(|node| !seen.map.has(*node)).collect();
    for id in others.iter().copied() {
        let address = cluster.peers.address_of(id);
        seen.leaving
            .extend(address.map(|address| NodeInfo { id, address }));
    }
    seen.nodes.extend(query_nodes(cluster, others).await);
    seen
}

async fn query_nodes(
    cluster: &Cluster,
    nodes: impl IntoIterator<Item = NodeId>,
) -> BTreeMap<NodeId, Option<NodeGroups>> {
    let asked = nodes.into_iter().map(|node| async move {
        if node == cluster.id() {
            return (node, Some(groups(cluster)));
        }
        let time_limit = cluster.peers.timeout_for(node, CALL_ATTEMPT_TIMEOUT);
        let answer = cluster.peers.query(node, &groups_request(), time_limit).await;
        (node, answer.ok().and_then(reported))
    });
    join_all(asked).await.into_iter().collect()
}

fn groups_request() -> Request {
    Request::Node(NodeRequest::Nodes(NodesRequest::Look))
}

fn reported(answer: Answer) -> Option<NodeGroups> {
    match answer {
        Ok(Reply::Nodes(NodesReply::Node(groups))) => Some(groups),
        _ => None,
    }
}

/// Commits the new map if the preconditions hold.
async fn change_members(
    cluster: &Cluster,
    change: &NodesChange,
    dry_run: bool,
    force: bool,
) -> Result<NodesReply, Refusal> {
    let map = confirmed_map(cluster).await?;
    let candidate = match change {
        NodesChange::Add(new) | NodesChange::Replace { new, .. } if !map.has(new.node) => {
            query_candidate(cluster, new).await
        }
        _ => Candidate::Unreachable("it was not queried".to_owned()),
    };
    let seen = survey(cluster, map).await;
    if !cluster.replica(META_SHARD)?.level()?.allows_reconfiguration() {
        return Ok(NodesReply::Hindered(seen.upgrade_unfinished()));
    }
    let map = match seen.plan(change, &candidate, force) {
        Ok(Some(map)) => map,
        Ok(None) => return Ok(NodesReply::Cluster(seen.report())),
        Err(hindrance) => return Ok(NodesReply::Hindered(hindrance)),
    };
    if dry_run {
        return Ok(NodesReply::Cluster(seen.report()));
    }
    let command = MetaCommand::PutMap { map: map.clone() };
    match cluster.replica(META_SHARD)?.propose(Command::Meta(command)).await {
        Ok(StateReply::Done) => {}
        Ok(other) => return Err(unexpected(&other)),
        // Another map has come since this one was read.
        Err(Refusal::Code {
            code: Code::InvalidField,
            ..
        }) => return Ok(NodesReply::Hindered(plan::concurrent_change())),
        Err(refusal) => return Err(refusal),
    }
    tracing::info!(
        ?change,
        version = map.version,
        "an operator has changed the cluster membership"
    );
    Ok(NodesReply::Cluster(Survey { map, ..seen }.report()))
}

/// Queries a node that is not in the map yet, at the address that the operator gave.
async fn query_candidate(cluster: &Cluster, new: &NewNode) -> Candidate {
    let answer = cluster
        .peers
        .query_at(
            new.node,
            &new.address,
            &groups_request(),
            CALL_ATTEMPT_TIMEOUT * 2,
        )
        .await;
    match answer {
        Ok(Ok(Reply::Nodes(NodesReply::Node(groups)))) => Candidate::Answers(groups),
        Ok(other) => Candidate::Unreachable(format!("unexpected reply: {other:?}")),
        Err(error) => Candidate::Unreachable(error.to_string()),
    }
}

/// Gives up leadership until this node restarts. Returns the shards that no other node took over.
async fn drain(cluster: &Cluster) -> Vec<ShardId> {
    cluster.abdicate();
    let offers = evacuate_all(cluster).await;
    tracing::info!(
        offers,
        "an operator has drained this node: it leads no shard until it restarts"
    );
    let led = cluster
        .replicas()
        .filter(|replica| replica.handle().leadership().leads);
    led.map(|replica| replica.shard()).collect()
}
