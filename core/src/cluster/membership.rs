//! Online membership changes: adding, replacing and removing core nodes, and moving or adding shards (`shards`).
//!
//! An operator sends the change to the leader of the meta shard, which surveys all nodes and commits a new map if the
//! preconditions hold (`plan`). Everything else is reconciled from the map: the replicas of a new node request a vote (`join`),
//! and shard leaders remove the voters that the map no longer has (`reconcile`). An interrupted change therefore leaves nothing
//! half done. Removing a node that is still joining cancels its change, and the node that it was to replace stays (`regain`).
//!
//! Related files: `core/src/cluster/planner.rs` assigns replicas and leaders to nodes, and `core/src/node/hosting.rs` starts and deletes
//! this node's replicas to match the map.

#[cfg(test)]
mod advice_tests;
mod leader_call;
mod local;
mod plan;
mod pool_plan;
mod reconcile;
mod regain;
mod rejoin;
mod shard_plan;
mod shards;

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::join_all;
use throng_protocol::cluster::{
    ClusterNodes, NewNode, NodeGroups, NodeRequest, NodeState, NodesChange, NodesReply, NodesRequest,
    Refusal, Reply, ReplyResult, Request, ShardsReport,
};
use throng_protocol::code::Code;
use throng_protocol::ids::{NodeId, ShardId};
use throng_protocol::placement::{META_SHARD, NodeInfo};
use throng_raft_store::wire::BootstrapState;
use throng_state::command::{Command, MetaCommand};
use throng_state::query;

use crate::cluster::leader_placement::evacuate_all;
use crate::cluster::map::ClusterState;
use crate::cluster::{Cluster, health};
use crate::limits::CALL_ATTEMPT_TIMEOUT;
use crate::raft::Transport as _;
use crate::refusal::refused;
use crate::reply::done;
use crate::shard::replica::Replica;

pub(crate) use leader_call::{may_delete, may_form, next_generation};
pub(crate) use local::LocalNode;
pub(crate) use reconcile::{reconcile, watch};
pub(crate) use regain::regain_votes;
pub(crate) use rejoin::check_rejoin;
pub(crate) use shards::complete_changes;

use plan::{Candidate, ClusterView};

/// Handles a membership request.
pub(crate) async fn handle_request(cluster: &Cluster, request: NodesRequest) -> ReplyResult {
    let reply = match request {
        NodesRequest::Look => NodesReply::Node(groups(cluster)),
        NodesRequest::MapVersion => NodesReply::MapVersion(confirmed_state(cluster).await?.map.version),
        NodesRequest::Directory => NodesReply::Directory(local::directory(cluster)),
        NodesRequest::Drain => match health::resign_if_redundant(cluster).await {
            Ok(()) => drain(cluster).await,
            Err(problem) => NodesReply::Hindered(problem.into()),
        },
        NodesRequest::DrainUnchecked => drain(cluster).await,
        NodesRequest::Survey => {
            let state = confirmed_state(cluster).await?;
            NodesReply::Cluster(gather_view(cluster, &state).await.report())
        }
        NodesRequest::Change {
            change,
            dry_run,
            force,
        } => change_members(cluster, &change, dry_run, force).await?,
        NodesRequest::Placement => {
            let state = cluster.state()?;
            NodesReply::Shards(Box::new(ShardsReport {
                map: cluster.peers.with_current_addresses(&state.map),
                placement: state.placement.clone(),
                ..ShardsReport::default()
            }))
        }
        NodesRequest::Shards { change, dry_run } => shards::change(cluster, change, dry_run).await?,
        NodesRequest::NextGeneration { shard, node } => {
            NodesReply::Generation(shards::next_generation(cluster, shard, node).await?)
        }
        NodesRequest::MayForm(shard) => {
            let meta = cluster.replica(META_SHARD)?;
            meta.linearize().await?;
            NodesReply::Allowed(!meta.read(query::placement).await?.is_formed(shard))
        }
        NodesRequest::MayDelete { shard, node } => {
            let replica = cluster.replica(shard)?;
            replica.linearize().await?;
            NodesReply::Allowed(
                replica.handle().excludes(node) && !cluster.peers.target(shard).contains(node),
            )
        }
    };
    Ok(Reply::Nodes(reply))
}

/// The metadata by a linearizable read; refused unless this node leads the meta shard.
pub(crate) async fn confirmed_state(cluster: &Cluster) -> Result<ClusterState, Refusal> {
    let meta = cluster.replica(META_SHARD)?;
    meta.linearize().await?;
    let state = meta.read(ClusterState::read).await?;
    state.ok_or_else(|| refused(Code::Unavailable, "the cluster is starting and has no map yet"))
}

/// The Raft groups of this node, and whether it has data and votes in all of them.
pub(crate) fn groups(cluster: &Cluster) -> NodeGroups {
    let has_joined = |replica: &Replica| replica.handle().wait_reason().is_none();
    let leads = |replica: &Replica| replica.handle().leadership().leads;
    // A replica that is moving in or out, and whose vote is unconfirmed, counts neither for its shard nor against this node.
    let mut replicas = cluster.shards.all();
    replicas.retain(|replica| has_joined(replica) || leads(replica) || !cluster.is_remote(replica.shard()));
    let is_participating = |replica: &Arc<Replica>| {
        has_joined(replica) && replica.failure().is_none() && replica.stall().is_none()
    };
    let state = cluster.metadata.current();
    let is_formed = |shard: &ShardId| {
        let replica = cluster.shards.get(*shard).filter(|replica| leads(replica));
        replica.is_some_and(|replica| replica.level().is_ok_and(|level| level >= cluster.level()))
    };
    let forming = state.iter().flat_map(|state| state.placement.forming.keys());
    let role = cluster.settings().borrow().role();
    // A replica that is still being filled says nothing about the size of its shard.
    let mut sizes = cluster.local_sizes();
    sizes.bytes.retain(|shard, _| {
        replicas
            .iter()
            .any(|replica| replica.shard() == *shard && has_joined(replica))
    });
    NodeGroups {
        role,
        sizes,
        takes_part: replicas.iter().all(is_participating) && cluster.missing_replicas().is_empty(),
        holds: cluster
            .replicas()
            .any(|replica| replica.handle().bootstrap_state() == BootstrapState::Holds),
        groups: replicas
            .iter()
            .filter_map(|replica| replica.handle().members())
            .collect(),
        zone: cluster.zone(),
        shards: state
            .iter()
            .flat_map(|state| &state.map.shards)
            .map(|shard| shard.id)
            .collect(),
        formed: forming.copied().filter(is_formed).collect(),
        unchecked: !super::stale::is_checked(cluster),
    }
}

/// Queries all nodes of a map, and any voters that it does not list.
async fn gather_view(cluster: &Cluster, state: &ClusterState) -> ClusterView {
    let map = state.map.clone();
    let nodes = query_nodes(cluster, map.nodes.iter().map(|node| node.id)).await;
    let meta = cluster.shards.get(META_SHARD);
    let is_drained = |node: &NodeId| {
        matches!(
            cluster.reported_state(*node),
            NodeState::Draining | NodeState::Drained
        )
    };
    let mut view = ClusterView {
        drained: nodes.keys().copied().filter(is_drained).collect(),
        map,
        placement: state.placement.clone(),
        nodes,
        leaving: Vec::new(),
        former: meta.and_then(|meta| meta.read_blocking(query::past_nodes).ok().flatten()),
    };
    let others: Vec<NodeId> = view.voters().filter(|node| !view.map.has(*node)).collect();
    for id in others.iter().copied() {
        let address = cluster.peers.address_of(id);
        view.leaving
            .extend(address.map(|address| NodeInfo { id, address }));
    }
    view.nodes.extend(query_nodes(cluster, others).await);
    view
}

async fn query_nodes(
    cluster: &Cluster,
    nodes: impl IntoIterator<Item = NodeId>,
) -> BTreeMap<NodeId, Option<NodeGroups>> {
    let queries = nodes.into_iter().map(|node| async move {
        if node == cluster.id() {
            return (node, Some(groups(cluster)));
        }
        let time_limit = cluster.peers.timeout_for(node, CALL_ATTEMPT_TIMEOUT);
        let reply = cluster.peers.query(node, &groups_request(), time_limit).await;
        (node, reply.ok().and_then(extract_groups))
    });
    join_all(queries).await.into_iter().collect()
}

fn groups_request() -> Request {
    Request::Node(NodeRequest::Nodes(NodesRequest::Look))
}

fn extract_groups(reply: ReplyResult) -> Option<NodeGroups> {
    match reply {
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
    let state = confirmed_state(cluster).await?;
    let candidate = match change {
        NodesChange::Add(new) | NodesChange::Replace { new, .. } if !state.map.has(new.node) => {
            query_candidate(cluster, new).await
        }
        _ => Candidate::Unreachable("it was not queried".to_owned()),
    };
    let mut view = gather_view(cluster, &state).await;
    if !state.level.allows_reconfiguration() {
        return Ok(NodesReply::Hindered(view.upgrade_required("membership changes")));
    }
    let map = match view.plan(change, &candidate, force) {
        Ok(Some(map)) => map,
        Ok(None) => return Ok(NodesReply::Cluster(view.report())),
        Err(failure) => return Ok(NodesReply::Hindered(failure)),
    };
    let new = map.nodes.iter().find(|node| !view.map.has(node.id));
    let new = match (new, candidate) {
        (Some(new), Candidate::Responded(groups)) => Some((new.id, groups)),
        _ => None,
    };
    if let Some(Err(failure)) = new
        .as_ref()
        .map(|(node, groups)| view.check_new_role(*node, groups))
    {
        return Ok(NodesReply::Hindered(failure));
    }
    view.nodes
        .extend(new.clone().map(|(node, groups)| (node, Some(groups))));
    let mut placement_plan = None;
    if let Some(replicas) = view.placement.replicas {
        let mut after = view.clone();
        if let Some((node, mut groups)) = new {
            // Count the new node as taking part: it lacks only the data that the plan is about to give it.
            groups.takes_part = true;
            after.nodes.insert(node, Some(groups));
        }
        match after.plan_nodes(map.clone(), replicas) {
            Ok(plan) => placement_plan = Some(Box::new(plan)),
            Err(failure) => return Ok(NodesReply::Hindered(failure)),
        }
    }
    if !dry_run {
        let command = placement_plan
            .as_deref()
            .map_or_else(|| MetaCommand::PutMap { map: map.clone() }, shards::command);
        if !commit(cluster, command).await? {
            return Ok(NodesReply::Hindered(plan::concurrent_change()));
        }
        tracing::info!(
            ?change,
            version = map.version,
            "an operator has changed the cluster membership"
        );
        view.map = map;
    }
    Ok(NodesReply::Cluster(ClusterNodes {
        placed: placement_plan,
        ..view.report()
    }))
}

/// Commits a new map. Returns false if another map was committed after the map that this one is based on was read.
pub(super) async fn commit(cluster: &Cluster, command: MetaCommand) -> Result<bool, Refusal> {
    match cluster.replica(META_SHARD)?.propose(Command::Meta(command)).await {
        Ok(reply) => done(reply).map(|()| true),
        Err(Refusal::Code {
            code: Code::InvalidField,
            ..
        }) => Ok(false),
        Err(refusal) => Err(refusal),
    }
}

/// Queries a node that is not in the map yet, at the address that the operator gave.
async fn query_candidate(cluster: &Cluster, new: &NewNode) -> Candidate {
    let reply = cluster
        .peers
        .query_at(
            new.node,
            &new.address,
            &groups_request(),
            CALL_ATTEMPT_TIMEOUT * 2,
        )
        .await;
    match reply {
        Ok(Ok(Reply::Nodes(NodesReply::Node(groups)))) => Candidate::Responded(groups),
        Ok(other) => Candidate::Unreachable(format!("unexpected reply: {other:?}")),
        Err(error) => Candidate::Unreachable(error.to_string()),
    }
}

/// Gives up leadership until this node restarts. Returns the shards that no other node took over.
async fn drain(cluster: &Cluster) -> NodesReply {
    cluster.stop_campaigning();
    let attempts = evacuate_all(cluster).await;
    tracing::info!(
        offers = attempts,
        "an operator has drained this node: it leads no shard until it restarts"
    );
    let led = cluster
        .replicas()
        .filter(|replica| replica.handle().leadership().leads);
    NodesReply::Drained(led.map(|replica| replica.shard()).collect())
}
