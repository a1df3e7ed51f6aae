//! Raft membership changes by joint consensus: for emptied disks, moved replicas, and nodes that are added or removed.
//!
//! Each incarnation of a node's disk has its own member id, and the leader derives the next one from the ids in its
//! group. The new replica starts as a learner. Once it has caught up, it replaces its predecessor in a single membership change,
//! so the quorum never shrinks. openraft makes such an exchange in two steps, and a leader that fails between them leaves the joint
//! configuration, so the new replica keeps requesting until only the new configuration remains.
//!
//! The cluster map determines the [`Target`]. A voter that it lacks is removed together with the promotion of the next new one,
//! or as soon as all wanted nodes are voters.

use std::collections::BTreeSet;
use std::fmt::Display;

use openraft::async_runtime::WatchReceiver;
use openraft::{ChangeMembers, EmptyNode, Instant as _, ReadPolicy};
use throng_protocol::ids::NodeId;
use throng_raft_store::Member;
use tokio::time::timeout;

use super::handle::Group;
use crate::limits::{PROMOTION_LAG_MAX, PROPOSE_TIMEOUT};

/// The nodes that a Raft group should have.
#[derive(Debug, Clone, Default)]
pub(crate) struct Target {
    pub voters: BTreeSet<NodeId>,
    /// The nodes that replicate the log without a vote; only the meta shard has any.
    pub learners: BTreeSet<NodeId>,
}

impl Target {
    pub fn contains(&self, node: NodeId) -> bool {
        self.voters.contains(&node) || self.learners.contains(&node)
    }

    fn wants_vote(&self, id: u64) -> bool {
        self.voters.contains(&Member::from_id(id).node)
    }
}

/// The progress of a replica that is joining the group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct JoinProgress {
    pub incarnation: u16,
    /// Whether it has its final role, and its predecessor is gone.
    pub is_complete: bool,
}

/// The group's membership, as this replica knows it.
struct Members {
    all: BTreeSet<u64>,
    voters: BTreeSet<u64>,
    /// Whether the group is in a joint configuration.
    is_joint: bool,
    /// Whether the membership entry is committed and applied here.
    is_committed: bool,
    /// Whether the joining learner lags by at most [`PROMOTION_LAG_MAX`] entries.
    is_caught_up: bool,
}

impl Group {
    /// On the leader, takes the next step to make a new replica a member. If the `incarnation` of the node's disk is `None`, it
    /// changes nothing and returns the node's next incarnation. It returns 0 if the node is not in the group; the replica then derives its
    /// member id from a generation that the meta shard issues.
    pub(super) async fn admit(
        &self,
        node: NodeId,
        incarnation: Option<u16>,
        target: &Target,
    ) -> Result<JoinProgress, String> {
        self.check_admission(node, target)?;
        // A deposed leader would otherwise derive the next life from an outdated membership.
        self.with_timeout(self.raft.ensure_linearizable(ReadPolicy::ReadIndex))
            .await?;
        let is_on_node = |id: &u64| Member::from_id(*id).node == node;
        let members = self.members(incarnation.map(|incarnation| Member {
            node,
            life: incarnation,
        }));
        let node_members: BTreeSet<u64> = members.all.iter().copied().filter(is_on_node).collect();
        let newest = node_members.iter().map(|id| Member::from_id(*id)).max();
        let is_learner = |incarnation| JoinProgress {
            incarnation,
            is_complete: false,
        };
        let incarnation = match (newest, incarnation) {
            (None, None) => return Ok(is_learner(0)),
            (Some(newest), None) => {
                let next = newest.next().map(|next| is_learner(next.life));
                return Ok(
                    next.ok_or("its disk was emptied too often: replace the node by one with another id")?
                );
            }
            (Some(newest), Some(incarnation)) if incarnation < newest.life => {
                return Err(format!(
                    "the disk of core node {node} was emptied again in the meantime"
                ));
            }
            (_, Some(incarnation)) => incarnation,
        };
        let id = Member {
            node,
            life: incarnation,
        }
        .id();
        if members.is_joint {
            self.leave_joint(target).await?;
        } else if !node_members.contains(&id) {
            self.with_timeout(self.raft.add_learner(id, EmptyNode {}, false))
                .await?;
        } else if !members.voters.contains(&id) && !members.is_caught_up {
            return Ok(is_learner(incarnation));
        } else if !members.voters.contains(&id) && target.wants_vote(id) {
            let voters = self.promoted(&members.voters, id, target);
            self.check_majority_alive(&voters)?;
            tracing::info!(%node, life = incarnation, "promoting a replica that has caught up to voter");
            self.set_voters(voters, target).await?;
        } else if node_members.len() > 1 {
            // Remove the earlier incarnations of the node's disk that are still learners.
            let stale = node_members.into_iter().filter(|other| *other != id).collect();
            let removed = ChangeMembers::RemoveNodes(stale);
            self.with_timeout(self.raft.change_membership(removed, false))
                .await?;
        } else {
            let is_complete = members.is_committed;
            return Ok(JoinProgress {
                incarnation,
                is_complete,
            });
        }
        Ok(is_learner(incarnation))
    }

    fn check_admission(&self, node: NodeId, target: &Target) -> Result<(), String> {
        // This check precedes the leadership check, so that followers make it too.
        if !target.contains(node) {
            return Err(format!(
                "the map does not place the shard on core node {node}; if the node is not a member of the cluster, add it with \
                 `throng ctl node add`"
            ));
        }
        self.require_leader()?;
        let staying = self
            .members(None)
            .voters
            .into_iter()
            .filter(|id| target.wants_vote(*id));
        // A leaving leader transfers its leadership first, but only if a majority of the target's voters already votes. With fewer, it
        // may have no successor yet.
        if !target.wants_vote(self.member.id()) && staying.count() * 2 > target.voters.len() {
            Err("the shard's leader is leaving it and transfers leadership first".to_owned())
        } else {
            Ok(())
        }
    }

    /// The voters after a promotion: `id` replaces its node's earlier life, or else one voter that is leaving.
    fn promoted(&self, voters: &BTreeSet<u64>, id: u64, target: &Target) -> BTreeSet<u64> {
        let others = || voters.iter().copied().filter(|other| *other != self.member.id());
        let predecessor = others().find(|other| Member::from_id(*other).node == Member::from_id(id).node);
        let leaving =
            others().filter(|other| voters.len() >= target.voters.len() && !target.wants_vote(*other));
        let replaced = predecessor.or(leaving.min_by_key(|other| self.is_alive(*other)));
        voters
            .iter()
            .copied()
            .filter(|other| Some(*other) != replaced)
            .chain([id])
            .collect()
    }

    async fn set_voters(&self, voters: BTreeSet<u64>, target: &Target) -> Result<(), String> {
        let keeps_learners = !target.learners.is_empty();
        self.with_timeout(self.raft.change_membership(voters, keeps_learners))
            .await
    }

    pub(super) fn has_excess_members(&self, target: &Target) -> bool {
        let Members {
            all,
            voters,
            is_joint,
            ..
        } = self.members(None);
        is_joint
            || !voters.iter().all(|id| target.wants_vote(*id))
            || !all.iter().all(|id| target.contains(Member::from_id(*id).node))
    }

    pub(super) fn excludes(&self, node: NodeId) -> bool {
        let members = self.members(None);
        members.is_committed && members.all.iter().all(|id| Member::from_id(*id).node != node)
    }

    /// Takes the next step to remove the members that the target lacks.
    pub(super) async fn shrink(&self, target: &Target) -> Result<(), String> {
        self.require_leader()?;
        let members = self.members(None);
        let learners = members.all.difference(&members.voters).copied();
        let learners: BTreeSet<u64> = learners
            .filter(|id| !target.contains(Member::from_id(*id).node))
            .collect();
        let (staying, leaving): (BTreeSet<u64>, BTreeSet<u64>) = members
            .voters
            .iter()
            .copied()
            .partition(|id| target.wants_vote(*id));
        if members.is_joint {
            self.leave_joint(target).await?;
        } else if !learners.is_empty() {
            let removed = ChangeMembers::RemoveNodes(learners);
            self.with_timeout(self.raft.change_membership(removed, false))
                .await?;
        } else if !leaving.is_empty() && staying.len() == target.voters.len() {
            self.check_majority_alive(&staying)?;
            let nodes: Vec<String> = leaving
                .iter()
                .map(|id| Member::from_id(*id).node.to_string())
                .collect();
            tracing::info!(
                nodes = nodes.join(", "),
                "removing voters that the map no longer has"
            );
            self.set_voters(staying, target).await?;
        }
        Ok(())
    }

    /// Completes a change that was interrupted between its two steps.
    async fn leave_joint(&self, target: &Target) -> Result<(), String> {
        let no_change = ChangeMembers::AddVoterIds(BTreeSet::new());
        self.with_timeout(
            self.raft
                .change_membership(no_change, !target.learners.is_empty()),
        )
        .await
    }

    /// Fails unless a majority of `voters` is alive, because a joint configuration with a dead majority would stop the shard.
    fn check_majority_alive(&self, voters: &BTreeSet<u64>) -> Result<(), String> {
        match voters.iter().filter(|id| self.is_alive(**id)).count() * 2 > voters.len() {
            true => Ok(()),
            false => Err("a majority of the new voters does not respond".to_owned()),
        }
    }

    fn is_alive(&self, id: u64) -> bool {
        let metrics = self.raft.metrics();
        let acked = metrics
            .borrow_watched()
            .heartbeat
            .as_ref()
            .and_then(|nodes| *nodes.get(&id)?);
        id == self.member.id() || acked.is_some_and(|sent| sent.elapsed() <= self.liveness_timeout)
    }

    fn require_leader(&self) -> Result<(), String> {
        let leader = self.raft.metrics().borrow_watched().current_leader;
        if leader == Some(self.member.id()) {
            Ok(())
        } else {
            Err("this node does not lead the shard".to_owned())
        }
    }

    fn members(&self, learner: Option<Member>) -> Members {
        let lag_max = PROMOTION_LAG_MAX / self.log_size.entry_weight();
        let metrics = self.raft.metrics();
        // The Raft group cannot publish metrics, and blocks, while this guard is held.
        let metrics = metrics.borrow_watched();
        let last = metrics.last_log_index.unwrap_or_default();
        let stored = learner.and_then(|member| {
            let nodes = metrics.replication.as_ref()?;
            nodes.get(&member.id())?.as_ref().map(|log| log.index)
        });
        let config = &metrics.membership_config;
        Members {
            all: config.nodes().map(|(id, _)| *id).collect(),
            voters: config.voter_ids().collect(),
            is_joint: config.membership().get_joint_config().len() > 1,
            is_committed: config
                .log_id()
                .is_some_and(|set| Some(set) <= metrics.last_applied),
            is_caught_up: stored.is_some_and(|stored| stored + lag_max >= last),
        }
    }

    async fn with_timeout<T, E: Display>(
        &self,
        step: impl Future<Output = Result<T, E>>,
    ) -> Result<(), String> {
        match timeout(PROPOSE_TIMEOUT, step).await {
            Ok(done) => done.map(drop).map_err(|error| error.to_string()),
            Err(_) => Err("the shard has no quorum at the moment".to_owned()),
        }
    }
}
