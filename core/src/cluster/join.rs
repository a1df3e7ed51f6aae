//! Joining a Raft group with an empty store: at cluster bootstrap, after a disk was lost, or on a node that was added.
//!
//! These cases look the same locally and must not be confused: two emptied nodes would otherwise form a new group beside the node
//! that has all the data. A replica therefore queries its peers, and a group is initialized only if all of them respond and none
//! has data. If one has data, this disk was emptied, and the replica asks the leader to admit it under a new member id. A node
//! that the group has never known was added by an operator, or is waiting to be.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures_util::future::join_all;
use throng_planted::planted;
use throng_protocol::cluster::{
    JOIN_SINCE, MetaRequest, NodeRequest, NodesReply, NodesRequest, Reply, Request,
};
use throng_protocol::ids::{NodeId, ShardId};
use throng_protocol::placement::{ClusterMap, Plane};
use throng_raft_store::Member;
use throng_raft_store::wire::{RaftAnswer, RaftBody, RaftRequest, Stand};
use tokio::time::{Instant, sleep, timeout};

use crate::cluster::{Cluster, identity};
use crate::limits::{
    CALL_ATTEMPT_TIMEOUT, JOIN_RETRY_PAUSE, PROPOSE_TIMEOUT, REMOVAL_CHECK_INTERVAL, SOLO_BOOTSTRAP_DELAY,
};
use crate::raft::{GroupParts, VOTE_LANE};
use crate::shard::replica::Replica;
use crate::text::{NAMED_MAX, list};

/// The states that the other replicas of a shard report.
#[derive(Debug, Default, PartialEq, Eq)]
struct PeerStates {
    new: Vec<NodeId>,
    found: Vec<NodeId>,
    hold: Vec<NodeId>,
    /// Of the first release, which does not say it: as before, such nodes count as new where nobody else has data.
    older: Vec<NodeId>,
    unreachable: Vec<NodeId>,
}

/// Makes a replica a voter of its shard's group. `parts` is present if its Raft group has not been started.
pub(crate) async fn run(cluster: Arc<Cluster>, replica: Arc<Replica>, parts: Option<GroupParts>) {
    let state = match parts {
        Some(_) => "this node started with an empty store and has no vote yet",
        None => "this node has data, but no leader has confirmed its vote since it started",
    };
    if let Some(parts) = parts {
        let member = resolve_member(&cluster, &replica).await;
        let begun = match parts.log.become_member(member).await {
            Ok(()) => {
                replica
                    .handle()
                    .start(member, parts, Arc::clone(&cluster.peers))
                    .await
            }
            Err(error) => Err(error.to_string()),
        };
        if let Err(error) = begun {
            replica.abort(&error);
            return;
        }
    }
    match replica.handle().member() {
        Some(member) if member.life > 0 => join(&cluster, &replica, member, state).await,
        _ => initialize_group(&cluster, &replica).await,
    }
    replica.handle().set_wait_reason(None);
}

/// Determines the member id of a replica with an empty store.
async fn resolve_member(cluster: &Cluster, replica: &Replica) -> Member {
    let (me, began) = (cluster.id(), Instant::now());
    loop {
        let mut others = query_peers(cluster, replica).await;
        if planted!("emptied_disk_votes") {
            return Member::first(me);
        }
        let source = match identity::choose_source(cluster, &mut others.hold).await {
            Ok(source) => source,
            Err(reason) => {
                wait(replica, reason).await;
                continue;
            }
        };
        if !others.hold.is_empty() {
            match request_join(cluster, replica, &others.hold, None).await {
                Ok((0, _)) => match added_member(cluster, replica, &others.hold).await {
                    Ok(member) if cluster.identity.adopt(source) => return member,
                    Ok(_) => {}
                    Err(reason) => wait(replica, reason).await,
                },
                Ok(_) if !cluster.identity.adopt(source) => {}
                Ok((life, _)) => {
                    tracing::warn!(
                        shard = %replica.shard(),
                        life,
                        "this node's store was emptied: restoring the shard from its peers"
                    );
                    return Member { node: me, life };
                }
                Err(reason) => {
                    // Who leads may have come after this configuration was written.
                    let map = learn_nodes(cluster, &others.hold).await;
                    wait(replica, others.lost(me, map.as_ref(), &reason)).await;
                }
            }
        } else if others.unreachable.is_empty()
            && others.has_no_peers()
            && began.elapsed() < SOLO_BOOTSTRAP_DELAY
        {
            // A node that was alone when its cluster began may not be alone any more, and the others look for it.
            wait(replica, "checking whether peers have this node's data".to_owned()).await;
        } else if others.unreachable.is_empty() {
            return Member::first(me);
        } else {
            wait(replica, others.missing()).await;
        }
    }
}

/// Fetches the map from peers that have it, and adopts its nodes.
async fn learn_nodes(cluster: &Cluster, others: &[NodeId]) -> Option<ClusterMap> {
    let map = first_reply(
        cluster,
        others,
        Request::Meta(MetaRequest::Map),
        |reply| match reply {
            Reply::Map(map) => Some(map),
            _ => None,
        },
    );
    let map = map.await?;
    cluster.peers.update(&map);
    Some(map)
}

/// The member id of a replica on a node that was added to the cluster.
async fn added_member(cluster: &Cluster, replica: &Replica, others: &[NodeId]) -> Result<Member, String> {
    let map = learn_nodes(cluster, others)
        .await
        .ok_or("no peer returned the cluster map")?;
    let theirs: BTreeSet<ShardId> = map.shards.iter().map(|shard| shard.id).collect();
    let ours: BTreeSet<ShardId> = cluster.replicas().map(|replica| replica.shard()).collect();
    if theirs != ours {
        let of = |plane| map.shards.iter().filter(|shard| shard.plane == plane).count();
        return Err(format!(
            "the cluster's shards differ from this node's configuration: set management = {}, message = {} and session = {} \
             in its [shards], and restart it",
            of(Plane::Management),
            of(Plane::Message),
            of(Plane::Session)
        ));
    }
    let request = Request::Node(NodeRequest::Nodes(NodesRequest::MapVersion));
    let version = first_reply(cluster, others, request, |reply| match reply {
        Reply::Nodes(NodesReply::MapVersion(version)) => Some(version),
        _ => None,
    });
    let version = version
        .await
        .ok_or("the meta shard has no leader at the moment")?;
    let member = Member::added(cluster.id(), version);
    let member =
        member.ok_or("the cluster has had too many membership changes to add a former node again")?;
    tracing::info!(shard = %replica.shard(), "this node was added to the cluster: fetching the shard from its peers");
    Ok(member)
}

/// Sends a request to each node in turn, until `take` accepts a reply.
async fn first_reply<T>(
    cluster: &Cluster,
    nodes: &[NodeId],
    request: Request,
    take: impl Fn(Reply) -> Option<T>,
) -> Option<T> {
    for node in nodes {
        let time_limit = cluster.peers.timeout_for(*node, CALL_ATTEMPT_TIMEOUT);
        if let Ok(Ok(reply)) = cluster.peers.request(*node, &request, time_limit).await
            && let Some(answer) = take(reply)
        {
            return Some(answer);
        }
    }
    None
}

/// Repeats the join request until this replica is a voter and its predecessor is not. `state` begins the wait reason.
async fn join(cluster: &Cluster, replica: &Replica, member: Member, state: &str) {
    loop {
        let voters = peers_of(cluster, replica);
        let reason = match request_join(cluster, replica, &voters, Some(member.life)).await {
            Ok((_, true)) => return,
            Ok(_) => "it is still catching up with its peers".to_owned(),
            // This replica may lead itself.
            Err(reason) => match replica.handle().complete_own_vote(&cluster.peers.members()).await {
                Ok(true) => return,
                _ => reason,
            },
        };
        wait(replica, format!("{state}: {reason}")).await;
        if cluster.is_removed() {
            // Its own map says so, which may be old. If it is right, the others say no for as long as this node runs.
            let _ = timeout(REMOVAL_CHECK_INTERVAL, cluster.metadata.subscribe().changed()).await;
        }
    }
}

/// Initializes a shard's group if this node is its first voter in the map. That differs between shards, so leadership starts out
/// spread.
async fn initialize_group(cluster: &Cluster, replica: &Replica) {
    if replica.voters().first() != Some(&cluster.id()) {
        return;
    }
    while replica.handle().stand() == Stand::Founds {
        let others = query_peers(cluster, replica).await;
        if !others.hold.is_empty() {
            return;
        }
        if others.unreachable.is_empty() && others.new.is_empty() {
            // Fails only when the group has stopped, and then for good.
            if let Err(error) = replica.handle().initialize(replica.voters()).await {
                tracing::error!(shard = %replica.shard(), error, "the shard's Raft group could not be initialized");
            }
            return;
        }
        wait(replica, others.missing()).await;
    }
}

impl PeerStates {
    /// Whether this node knows no peer.
    fn has_no_peers(&self) -> bool {
        *self == Self::default()
    }

    fn add(&mut self, node: NodeId, stand: Option<Stand>) {
        match stand {
            Some(Stand::New) => self.new.push(node),
            Some(Stand::Founds) => self.found.push(node),
            Some(Stand::Holds) => self.hold.push(node),
            None => self.unreachable.push(node),
        }
    }

    /// The wait reason while no reachable peer has data.
    fn missing(&self) -> String {
        if self.unreachable.is_empty() {
            return "the core nodes are about to bootstrap the cluster".to_owned();
        }
        format!(
            "this node's store is new, and a cluster is bootstrapped only when all core nodes are reachable, since one may \
             have data: start {}",
            list(&self.unreachable, NAMED_MAX)
        )
    }

    /// The wait reason while peers have data but do not admit this replica. Only the nodes of their `map` count for a majority.
    fn lost(&self, me: NodeId, map: Option<&ClusterMap>, reason: &str) -> String {
        let is_member = |node: &NodeId| map.is_none_or(|map| map.has(*node));
        if !is_member(&me) {
            return format!(
                "core node {me} is not a member of the cluster: add it with `throng ctl node add`"
            );
        }
        let mut empty: Vec<NodeId> = self.new.iter().copied().filter(is_member).chain([me]).collect();
        empty.sort();
        let others = self.found.len() + self.hold.len() + self.older.len() + self.unreachable.len();
        let all = map.map_or(empty.len() + others, |map| map.nodes.len());
        let (empty_list, hold) = (list(&empty, NAMED_MAX), list(&self.hold, NAMED_MAX));
        if empty.len() > all / 2 {
            return format!(
                "a majority of the core nodes has lost its data ({empty_list}), and no new cluster is bootstrapped while others \
                 have theirs ({hold}): put the lost data directories back, or stop all core nodes and run `throng ctl recover` on one \
                 that has data (docs/operate/backup.md)"
            );
        }
        let mut text = format!("this node's store is empty, and others have data ({hold}): {reason}");
        let silent: Vec<NodeId> = self.unreachable.iter().copied().filter(is_member).collect();
        if !silent.is_empty() && (empty.len() + silent.len()) * 2 >= all {
            let silent = list(&silent, NAMED_MAX);
            text += &format!("; start {silent}, or run `throng ctl recover` if their data is lost too");
        }
        text
    }
}

fn peers_of(cluster: &Cluster, replica: &Replica) -> Vec<NodeId> {
    let nodes: BTreeSet<NodeId> = match cluster.state() {
        Ok(_) => cluster.others(),
        // The configuration may be older than the cluster: whoever connects is asked too.
        Err(_) => replica
            .voters()
            .iter()
            .copied()
            .chain(cluster.peers.known())
            .collect(),
    };
    nodes.into_iter().filter(|node| *node != cluster.id()).collect()
}

async fn query_peers(cluster: &Cluster, replica: &Replica) -> PeerStates {
    let nodes = peers_of(cluster, replica);
    let asked = nodes
        .iter()
        .map(|node| call(cluster, replica, *node, RaftBody::Look));
    let mut others = PeerStates::default();
    for (node, answer) in nodes.iter().zip(join_all(asked).await) {
        match answer {
            Ok(Some(RaftAnswer::Stands(stand))) => others.add(*node, Some(stand)),
            Ok(None) => others.older.push(*node),
            _ => others.add(*node, None),
        }
    }
    others
}

/// Sends a join request to each node in turn, until it reaches the leader.
pub(super) async fn request_join(
    cluster: &Cluster,
    replica: &Replica,
    nodes: &[NodeId],
    life: Option<u16>,
) -> Result<(u16, bool), String> {
    let mut last = "none of them responds".to_owned();
    for node in nodes {
        match call(cluster, replica, *node, RaftBody::Join { life }).await {
            Ok(Some(RaftAnswer::Joins { life, votes })) => return Ok((life, votes)),
            Ok(Some(RaftAnswer::Failed(reason))) | Err(reason) => last = reason,
            Ok(None) => {
                last = format!(
                    "core node {node} runs an older release that cannot admit a new replica: upgrade it"
                )
            }
            Ok(_) => {}
        }
    }
    Err(last)
}

/// What a node's replica answers; `None` if the node is of the first release.
async fn call(
    cluster: &Cluster,
    replica: &Replica,
    node: NodeId,
    body: RaftBody,
) -> Result<Option<RaftAnswer>, String> {
    let client = cluster.peers.rpc(node, VOTE_LANE).await;
    let client = client.map_err(|error| error.to_string())?;
    if client.version() < JOIN_SINCE {
        return Ok(None);
    }
    let time_limit = match &body {
        RaftBody::Join { .. } => PROPOSE_TIMEOUT,
        _ => CALL_ATTEMPT_TIMEOUT,
    };
    let request = RaftRequest {
        shard: replica.shard(),
        life: 0,
        body,
    };
    let time_limit = cluster.peers.timeout_for(node, time_limit);
    let answer = client.call(request.encode(), time_limit).await;
    let answer = answer.map_err(|error| error.to_string())?;
    RaftAnswer::decode(&answer)
        .map(Some)
        .map_err(|error| error.to_string())
}

/// Publishes the wait reason, and pauses before the next attempt.
async fn wait(replica: &Replica, what: String) {
    if replica.handle().wait_reason().as_ref() != Some(&what) {
        tracing::info!(shard = %replica.shard(), "waiting: {what}");
        replica.handle().set_wait_reason(Some(what));
    }
    sleep(JOIN_RETRY_PAUSE).await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_waits_says_for_whom_and_what_to_do() {
        let nodes = |ids: &[u64]| ids.iter().copied().map(NodeId).collect::<Vec<_>>();
        let one_away = PeerStates {
            new: nodes(&[2]),
            unreachable: nodes(&[3]),
            ..PeerStates::default()
        };
        assert!(one_away.missing().ends_with("start 3"), "{}", one_away.missing());
        let two_lost = PeerStates {
            new: nodes(&[2]),
            hold: nodes(&[3]),
            ..PeerStates::default()
        };
        let text = two_lost.lost(NodeId(1), None, "nobody leads");
        assert!(text.contains("`throng ctl recover`"), "{text}");
        assert!(
            text.contains("majority") && text.contains("(1, 2)") && text.contains("(3)"),
            "{text}"
        );
        // The same peers after a recovery, which has left only node 3 in the map.
        let survivor = throng_protocol::placement::NodeInfo {
            id: NodeId(3),
            address: String::new(),
        };
        let recovered = ClusterMap::initial(vec![survivor], (1, 1, 0), 1);
        let text = two_lost.lost(NodeId(1), Some(&recovered), "nobody leads");
        assert!(text.ends_with("add it with `throng ctl node add`"), "{text}");
        let one_lost = PeerStates {
            hold: nodes(&[2, 3]),
            ..PeerStates::default()
        };
        let text = one_lost.lost(NodeId(1), None, "nobody leads");
        assert!(text.ends_with("others have data (2, 3): nobody leads"), "{text}");
    }
}
