//! The faults: outages, and the leader changes and reconnects during them.

use anyhow::{Context as _, Result, ensure};
use rand::RngExt as _;
use rand::seq::IteratorRandom as _;
use throng_protocol::ids::{NodeId, ShardId};
use throng_protocol::placement::{DataPlane, META_SHARD};

use super::{MS, NODES, SECOND, STEP_MAX, World, plane_of};
use crate::net::{HostId, Us};

/// The time in which edges and clients must notice that a shard is down.
const DETECTION: Us = 8 * SECOND;
/// From the end of an outage to normal service: new connections, an election, and the SDK's backoff.
const RECOVERY: Us = 12 * SECOND;
/// From the crash of a leader to normal service.
const FAILOVER: Us = 6 * SECOND;

#[derive(Debug, Clone, Copy)]
pub(super) struct Outage {
    pub plane: DataPlane,
    pub fault: Fault,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    Kill,
    /// The plane's nodes reach only each other, so its shards keep their leaders.
    Partition,
    /// All replicas of one shard stop, and their nodes keep running.
    Stop(ShardId),
}

fn nodes(plane: DataPlane) -> impl Iterator<Item = u8> {
    (1..=NODES).filter(move |node| plane_of(*node) == plane)
}

fn place(node: u8) -> usize {
    usize::from(node) - 1
}

impl World {
    pub(super) fn shards(&self, plane: DataPlane) -> Vec<ShardId> {
        let shards = self
            .map
            .shards
            .iter()
            .filter(|shard| DataPlane::from_plane(shard.plane) == Some(plane));
        shards.map(|shard| shard.id).collect()
    }

    pub(super) fn affected(&self, outage: Outage) -> Vec<ShardId> {
        match outage.fault {
            Fault::Stop(shard) => vec![shard],
            Fault::Kill | Fault::Partition => self.shards(outage.plane),
        }
    }

    /// Starts an outage in place of any earlier partition, and runs until it must have been noticed.
    pub(super) fn begin(&mut self, outage: Outage) {
        tracing::debug!("{} us: {outage:?} begins", self.now());
        self.note_down(&self.affected(outage));
        self.allow(&self.affected(outage), DETECTION);
        self.stage.heal();
        match outage.fault {
            Fault::Kill => nodes(outage.plane).for_each(|node| self.stage.crash_core(place(node))),
            Fault::Partition => {
                let inside = self.hosts(outage.plane);
                let all = self.stage.hosts_mut().map(|host| host.id);
                let outside: Vec<HostId> = all.filter(|host| !inside.contains(host)).collect();
                self.cut(&inside, &outside);
            }
            Fault::Stop(shard) => self.set_replicas(outage.plane, shard, false),
        }
        self.run_for(DETECTION);
    }

    /// Ends an outage, and runs until service must be normal.
    pub(super) fn end(&mut self, outage: Outage) {
        tracing::debug!("{} us: {outage:?} ends", self.now());
        match outage.fault {
            Fault::Kill => nodes(outage.plane).for_each(|node| self.stage.start_core(place(node))),
            Fault::Partition => self.stage.heal(),
            Fault::Stop(shard) => self.set_replicas(outage.plane, shard, true),
        }
        let returned = Vec::from_iter(std::mem::take(&mut self.down).into_keys());
        self.allow(&returned, RECOVERY);
        self.run_for(RECOVERY);
    }

    /// Keeps fences from their message shards. The edges still reach all nodes.
    pub(super) fn block_fences(&self) {
        self.cut(
            &self.hosts(DataPlane::Management),
            &self.hosts(DataPlane::Message),
        );
    }

    /// Checks that the edges and the nodes of the other planes are ready.
    pub(super) fn check_readiness(&mut self, outage: Outage) {
        let cores = self
            .stage
            .cores
            .iter()
            .filter(|core| plane_of(core.id) != outage.plane);
        let cores = cores.filter_map(|core| {
            // The `degraded` line follows all others.
            let reason = core
                .unready()
                .filter(|reasons| !reasons.starts_with("degraded"))?;
            Some(format!("node {}: {reason}", core.id))
        });
        let edges = self
            .stage
            .edges
            .iter()
            .filter_map(|edge| Some(format!("edge {}: {}", edge.id, edge.unready()?)));
        let unready: Vec<String> = cores.chain(edges).collect();
        self.check("edges and other planes stay ready", unready.is_empty(), || {
            unready.join("; ")
        });
    }

    /// Transfers the leadership of a message shard, and then restarts the new leader.
    pub(super) fn change_message_leader(&mut self) -> Result<()> {
        let shards = self.shards(DataPlane::Message);
        let shard = shards[self.random.random_range(0..shards.len())];
        // With a plane down, the meta shard may have no vote to spare.
        let meta = self.map.shard(META_SHARD).context("no meta shard")?;
        let target = nodes(DataPlane::Message)
            .filter(|node| !meta.voters.contains(&NodeId((*node).into())))
            .choose(&mut self.random)
            .context("all message nodes vote in the meta shard")?;
        let deadline = self.now() + STEP_MAX;
        while self.leader(shard) != Some(target) {
            ensure!(
                self.now() < deadline,
                "node {target} does not take over shard {shard}"
            );
            self.call(self.stage.hand_over(shard, target))?;
            self.run_for(100 * MS);
        }
        let (before, down) = (
            self.random.random_range(0..=SECOND),
            self.random.random_range(0..=3 * SECOND),
        );
        self.run_for(before);
        self.allow(&shards, FAILOVER);
        self.stage.crash_core(place(target));
        self.run_for(down);
        self.stage.start_core(place(target));
        self.run_for(FAILOVER - down);
        Ok(())
    }

    /// Aborts a member's connection. A reconnect repairs a list, so the first member keeps its connection.
    pub(super) fn reconnect_member(&mut self) -> Result<()> {
        let members = &self.clients.members;
        let session = members[self.random.random_range(1..members.len())]
            .session
            .clone();
        tracing::debug!("{} us: {} reconnects", self.now(), session.user);
        self.call(async move { session.sdk.drop_connection().await })
            .map(drop)
    }

    pub(super) fn note_down(&mut self, shards: &[ShardId]) {
        let now = self.now();
        self.down.extend(shards.iter().map(|shard| (*shard, now)));
    }

    /// Suspends the latency bounds of some shards.
    fn allow(&mut self, shards: &[ShardId], time: Us) {
        let until = self.now() + time;
        self.adapted_at.extend(shards.iter().map(|shard| (*shard, until)));
    }

    fn set_replicas(&self, plane: DataPlane, shard: ShardId, runs: bool) {
        nodes(plane).for_each(|node| self.stage.cores[place(node)].set_replica(shard, runs));
    }

    fn hosts(&self, plane: DataPlane) -> Vec<HostId> {
        nodes(plane)
            .map(|node| self.stage.cores[place(node)].host.id)
            .collect()
    }

    fn cut(&self, side: &[HostId], others: &[HostId]) {
        self.stage.net.set(|net| net.separate(side, others));
    }
}
