//! Raft membership changes by joint consensus: for emptied disks, and for nodes that are added, replaced or removed.
//!
//! Each incarnation (`life`) of a node's disk has its own member id, and the leader derives the next one from the ids in its
//! group. The new replica starts as a learner. Once it has caught up, it replaces its predecessor in a single membership change,
//! so the quorum never shrinks. openraft makes that change in two steps, and a leader that fails between them leaves the joint
//! configuration, so the new replica keeps requesting until only the new configuration remains.
//!
//! The cluster map determines which nodes vote. A node that has left the map is removed together with the promotion of the next
//! new node, or as soon as all nodes of the map are voters.

use std::collections::BTreeSet;
use std::fmt::Display;

use openraft::async_runtime::WatchReceiver;
use openraft::{ChangeMembers, EmptyNode, ReadPolicy};
use throng_protocol::ids::NodeId;
use throng_raft_store::Member;
use tokio::time::timeout;

use super::handle::Group;
use crate::limits::{PROMOTION_LAG_MAX, PROPOSE_TIMEOUT};

/// How far a newcomer is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Admitted {
    pub life: u16,
    /// Whether it has the place of the one before it, for good.
    pub votes: bool,
}

/// What a leader knows of the members.
struct Members {
    all: BTreeSet<u64>,
    voters: BTreeSet<u64>,
    /// Whether a change of members is between its steps.
    is_joint: bool,
    /// Whether a majority has stored who the members are.
    is_committed: bool,
    /// Whether the newcomer has nearly all of the log.
    is_caught_up: bool,
}

impl Group {
    /// Takes the next step towards a vote for a replica whose disk is new. Without a life it is only told which one it has: 0 where the
    /// group has never heard of the node. `cluster` are the nodes of the map.
    pub(super) async fn admit(
        &self,
        node: NodeId,
        life: Option<u16>,
        cluster: &BTreeSet<NodeId>,
    ) -> Result<Admitted, String> {
        // Followers say it as well.
        if !cluster.contains(&node) {
            return Err(format!(
                "core node {node} is not a member of the cluster: add it with `throng ctl node add`"
            ));
        }
        self.must_lead()?;
        if !cluster.contains(&self.member.node) {
            return Err(
                "the shard's leader is leaving the cluster and transfers leadership first".to_owned(),
            );
        }
        // A leader that was replaced and has not heard of it would count the lives by members of before.
        self.within(self.raft.ensure_linearizable(ReadPolicy::ReadIndex))
            .await?;
        let of_node = |id: &u64| Member::of(*id).node == node;
        let members = self.members(life.map(|life| Member { node, life }));
        let known: BTreeSet<u64> = members.all.iter().copied().filter(of_node).collect();
        let newest = known.iter().map(|id| Member::of(*id)).max();
        let learns = |life| Admitted { life, votes: false };
        let life = match (newest, life) {
            (None, None) => return Ok(learns(0)),
            (None, Some(life)) => life,
            (Some(newest), life) => {
                let next = newest
                    .next()
                    .ok_or("its disk was emptied too often: replace the node by one with another id")?;
                let Some(life) = life else {
                    return Ok(learns(next.life));
                };
                if life != newest.life && life != next.life {
                    return Err(format!(
                        "the disk of core node {node} was emptied again in the meantime"
                    ));
                }
                life
            }
        };
        let id = Member { node, life }.id();
        if members.is_joint {
            let nobody = ChangeMembers::AddVoterIds(BTreeSet::new());
            self.within(self.raft.change_membership(nobody, false)).await?;
        } else if !known.contains(&id) {
            self.within(self.raft.add_learner(id, EmptyNode {}, false))
                .await?;
        } else if !members.voters.contains(&id) {
            if members.is_caught_up {
                // A map that has the new node has all that came before it, and one from before it may not.
                let is_new = !members.voters.iter().any(of_node);
                let stays = |id: &u64| !is_new || cluster.contains(&Member::of(*id).node);
                let others = members.voters.iter().copied();
                let others = others.filter(|id| !of_node(id) && stays(id));
                let voters: BTreeSet<u64> = others.chain([id]).collect();
                tracing::info!(%node, life, "promoting a replica that has caught up to voter");
                self.within(self.raft.change_membership(voters, false)).await?;
            }
        } else if known.len() > 1 {
            // Lives that never came to a vote.
            let gone = known.into_iter().filter(|other| *other != id).collect();
            let removed = ChangeMembers::RemoveNodes(gone);
            self.within(self.raft.change_membership(removed, false)).await?;
        } else {
            let votes = members.is_committed;
            return Ok(Admitted { life, votes });
        }
        Ok(learns(life))
    }

    /// Takes the next step to take nodes out of the group that the map has no more. Tells whether none is left.
    pub(super) async fn remove_departed(&self, cluster: &BTreeSet<NodeId>) -> Result<bool, String> {
        self.must_lead()?;
        let members = self.members(None);
        let is_gone = |id: &u64| !cluster.contains(&Member::of(*id).node);
        if !members.all.iter().any(is_gone) {
            return Ok(true);
        }
        let has_vote = |node: &NodeId| members.voters.iter().any(|id| Member::of(*id).node == *node);
        let (gone, stay): (BTreeSet<u64>, BTreeSet<u64>) = members.voters.iter().copied().partition(is_gone);
        if members.is_joint {
            let nobody = ChangeMembers::AddVoterIds(BTreeSet::new());
            self.within(self.raft.change_membership(nobody, false)).await?;
        } else if gone.is_empty() {
            let gone = members.all.into_iter().filter(is_gone).collect();
            let removed = ChangeMembers::RemoveNodes(gone);
            self.within(self.raft.change_membership(removed, false)).await?;
        } else if cluster.iter().all(has_vote) {
            let nodes: Vec<String> = gone.iter().map(|id| Member::of(*id).node.to_string()).collect();
            tracing::info!(
                nodes = nodes.join(", "),
                "removing voters that are no longer in the cluster"
            );
            self.within(self.raft.change_membership(stay, false)).await?;
        }
        Ok(false)
    }

    fn must_lead(&self) -> Result<(), String> {
        let leader = self.raft.metrics().borrow_watched().current_leader;
        match leader == Some(self.member.id()) {
            true => Ok(()),
            false => Err("this node does not lead the shard".to_owned()),
        }
    }

    fn members(&self, learner: Option<Member>) -> Members {
        let metrics = self.raft.metrics();
        // The guard blocks the group while it lives.
        let metrics = metrics.borrow_watched();
        let last = metrics.last_log_index.unwrap_or_default();
        let stored = learner.and_then(|member| {
            let nodes = metrics.replication.as_ref()?;
            nodes.get(&member.id())?.as_ref().map(|log| log.index)
        });
        let known = &metrics.membership_config;
        Members {
            all: known.nodes().map(|(id, _)| *id).collect(),
            voters: known.voter_ids().collect(),
            is_joint: known.membership().get_joint_config().len() > 1,
            is_committed: known
                .log_id()
                .is_some_and(|set| Some(set) <= metrics.last_applied),
            is_caught_up: stored.is_some_and(|stored| stored + PROMOTION_LAG_MAX >= last),
        }
    }

    async fn within<T, E: Display>(&self, step: impl Future<Output = Result<T, E>>) -> Result<(), String> {
        match timeout(PROPOSE_TIMEOUT, step).await {
            Ok(done) => done.map(drop).map_err(|error| error.to_string()),
            Err(_) => Err("the shard has no quorum at the moment".to_owned()),
        }
    }
}
