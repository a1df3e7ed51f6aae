//! Follows the Raft members on all disks, and checks each deletion of a replica against the committed memberships.

use std::collections::{BTreeMap, BTreeSet};

use throng_protocol::ids::ShardId;
use throng_protocol::placement::ClusterMap;
use throng_raft_store::Member;

use crate::cluster::Core;
use crate::net::Us;
use crate::scenario::kit::Tallies;
use crate::simulation::Simulation;

/// The history of all Raft groups.
#[derive(Debug, Default)]
pub(super) struct Members {
    /// The voters of each committed membership, by shard and log index.
    committed: BTreeMap<(ShardId, u64), BTreeSet<Member>>,
    /// The members on each disk at the last observation, by node and number of lost disks.
    disks: BTreeMap<(u8, u8), BTreeMap<ShardId, Member>>,
    /// Every member that has been on a disk.
    used: BTreeSet<(ShardId, Member)>,
    deletions: Vec<Deletion>,
}

/// A replica that its node has deleted.
#[derive(Debug)]
struct Deletion {
    at: Us,
    shard: ShardId,
    member: Member,
    /// The index of the last membership that was committed by then.
    index: u64,
}

impl Members {
    /// Reads all disks except restored ones, on which old members reappear until the node is resynced.
    pub fn observe(&mut self, simulation: &Simulation, tallies: &Tallies) {
        let cores = || simulation.cores.iter().filter(|core| !core.is_restored);
        cores().for_each(|core| self.read_commits(core, simulation.now));
        cores().for_each(|core| self.read_members(core, simulation.now, tallies));
    }

    /// Checks the deletions. A shard that was abandoned before it entered the map is deleted with its voters.
    pub fn check(&self, map: &ClusterMap, tallies: &Tallies) {
        for &Deletion {
            at,
            shard,
            member,
            index,
        } in &self.deletions
        {
            let mut since = self.committed.range((shard, index)..=(shard, u64::MAX));
            let votes = since.find(|(_, voters)| voters.contains(&member));
            let holds = votes.is_none() || map.shard(shard).is_none();
            tallies.check(
                "data is deleted only after the removal is committed",
                at,
                holds,
                || format!("{member:?} is deleted at membership {index}, and votes in {votes:?}"),
            );
        }
    }

    fn read_commits(&mut self, core: &Core, now: Us) {
        let mut new = core.disk.durable().memberships();
        new.retain(|key, _| !self.committed.contains_key(key));
        if new.is_empty() {
            return;
        }
        let applied = core.applied();
        for ((shard, index), voters) in new {
            let is_applied = applied
                .iter()
                .any(|(id, applied)| *id == shard && *applied >= index);
            if is_applied {
                tracing::debug!("{now} us: shard {shard} commits at {index} the voters {voters:?}");
                self.committed.insert((shard, index), voters);
            }
        }
    }

    fn read_members(&mut self, core: &Core, at: Us, tallies: &Tallies) {
        let members = core.disk.durable().members();
        let before = self
            .disks
            .insert((core.id, core.lost), members.clone())
            .unwrap_or_default();
        for (&shard, &member) in &members {
            if before.get(&shard) != Some(&member) {
                tallies.check(
                    "a new replica has a new member id",
                    at,
                    self.used.insert((shard, member)),
                    || format!("{member:?} is in shard {shard} again"),
                );
            }
        }
        for (shard, member) in before {
            if members.get(&shard) != Some(&member) {
                tracing::debug!("{at} us: {member:?} of shard {shard} is deleted");
                let last = self.committed.range((shard, 0)..=(shard, u64::MAX)).next_back();
                let index = last.map_or(0, |((_, index), _)| *index);
                self.deletions.push(Deletion {
                    at,
                    shard,
                    member,
                    index,
                });
            }
        }
    }
}
