//! The steps and checks of a cluster with more nodes than replicas. It has one zone per replica.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use throng_protocol::placement::{META_SHARD, SHARDS_PER_PLANE_MAX};

use super::{CHANNELS, Change, PATIENCE, Round, System, WAIT_ACKS};
use crate::load::Load;
use crate::nodes::Nodes;
use crate::process::Binary;
use crate::shards::{self, Shard};
use crate::status::Status;
use crate::{leader_kill, logs};

/// The size of a cluster with a replication factor.
#[derive(Debug, Clone, Copy)]
pub struct Layout {
    /// Core nodes at the start; more than `replicas`.
    pub nodes: usize,
    /// Replicas of each shard, and zones.
    pub replicas: usize,
}

impl Layout {
    /// Starts the nodes, with one message shard per channel of the load.
    pub(super) fn start(self, binary: &Binary, dir: &Path) -> Result<Nodes> {
        let zones: Vec<usize> = (0..self.replicas).cycle().take(self.nodes).collect();
        let shards =
            |example: String| example.replace("\nmessage = 3\n", &format!("\nmessage = {CHANNELS}\n"));
        Nodes::in_zones(binary, dir, 2, &zones, shards)
    }

    /// One channel on each message shard.
    pub(super) fn channels() -> Result<Vec<String>> {
        let placed = leader_kill::channels_on(CHANNELS as u32, 1)?;
        Ok(placed.into_iter().map(|(_, name)| name).collect())
    }

    /// The changes of a run. Every seven rounds have a change of size, two moves and one of each other kind.
    pub(super) fn schedule(rounds: usize, random: &mut StdRng) -> Vec<Change> {
        use Change::{Add, Drain, KillZone, Move, Remove, Replace, ReplaceDead};
        let cycles = [Add, Remove].into_iter().cycle().flat_map(|size| {
            let mut cycle = [size, Move, Move, KillZone, Replace, ReplaceDead, Drain];
            cycle.shuffle(random);
            cycle
        });
        cycles.take(rounds).collect()
    }
}

impl System {
    pub(super) fn shards(&self, args: &[&str]) -> Result<Vec<Shard>> {
        shards::run(&self.binary, &self.nodes.cluster(), args)
    }

    /// The running nodes in the zone of `node`, including itself. Without zones, all of them.
    pub(super) fn zone_of(&self, node: usize) -> Vec<usize> {
        let zones = &self.nodes.zones;
        let ids = self.cores.keys().copied();
        ids.filter(|id| zones.get(id) == zones.get(&node)).collect()
    }

    /// Moves a replica within its zone, and kills the shard's leader meanwhile.
    pub(super) async fn move_replica(&mut self, round: &mut Round<'_>) -> Result<()> {
        let mut moves = Vec::new();
        for shard in self.shards(&["list"])? {
            for &from in &shard.nodes {
                let free = self
                    .zone_of(from)
                    .into_iter()
                    .filter(|to| !shard.nodes.contains(to));
                moves.extend(free.map(|to| (shard.shard, from, to)));
            }
        }
        // Most shards are idle, so every other move takes one under load.
        if round
            .report
            .changes
            .get(Change::Move.name())
            .is_none_or(|done| done.is_multiple_of(2))
        {
            moves.retain(|(shard, ..)| (SHARDS_PER_PLANE_MAX + 1..=2 * SHARDS_PER_PLANE_MAX).contains(shard));
        }
        let &(shard, from, to) = moves.choose(round.random).context("no replica can move")?;
        round.status.shards.retain(|replica| replica.shard == shard);
        let [id, source, target] = [shard as usize, from, to].map(|number| number.to_string());
        let args = ["shards", "move", &id, "--from", &source, "--to", &target];
        self.command(&args, None, round).await?;
        let has_moved =
            |now: &Shard| now.shard == shard && now.nodes.contains(&to) && !now.nodes.contains(&from);
        ensure!(
            self.shards(&["list"])?.iter().any(has_moved),
            "shard {shard} did not move from {from} to {to}"
        );
        Ok(())
    }

    /// Kills the zone of `node`, and restarts it only after every channel has acks and every shard a leader.
    pub(super) async fn kill_zone(&mut self, node: usize, load: &Load) -> Result<()> {
        let (zone, shards) = (self.zone_of(node), self.shards(&["list"])?);
        zone.iter().try_for_each(|id| self.kill(*id))?;
        let deadline = Instant::now() + PATIENCE;
        loop {
            load.served(WAIT_ACKS).await?;
            let status = Status::ask(&self.binary, &self.nodes.cluster())?;
            let Some(shard) = shards.iter().find(|shard| !status.has_quorum(shard)) else {
                return zone.iter().try_for_each(|id| self.start(*id));
            };
            ensure!(
                Instant::now() < deadline,
                "{shard:?} does not serve without the nodes {zone:?}"
            );
        }
    }

    /// Checks that every shard but meta has one replica in each zone, and waits until no other node runs one.
    pub(super) fn check_placement(&self, layout: Layout) -> Result<Vec<Shard>> {
        let mut shards = self.shards(&["list"])?;
        shards.retain(|shard| shard.shard != META_SHARD.0);
        for shard in &shards {
            let zones: BTreeSet<_> = shard.nodes.iter().map(|id| self.nodes.zones.get(id)).collect();
            ensure!(
                [zones.len(), shard.nodes.len()] == [layout.replicas; 2],
                "{shard:?} is in the zones {zones:?}"
            );
        }
        let deadline = Instant::now() + PATIENCE;
        loop {
            let status = Status::ask(&self.binary, &self.nodes.cluster())?;
            let running = status
                .shards
                .iter()
                .map(|replica| (replica.shard, replica.node as usize));
            let wrong = misplaced(&shards, running);
            if wrong.is_empty() {
                return Ok(shards);
            }
            ensure!(
                Instant::now() < deadline,
                "missing or surplus replicas (shard, node): {wrong:?}"
            );
        }
    }

    /// Stops all nodes, and checks that their stores hold exactly the replicas of the map, and that those agree.
    pub(super) fn check_stores(&mut self, layout: Layout) -> Result<()> {
        let shards = self.check_placement(layout)?;
        let ids: Vec<usize> = self.cores.keys().copied().collect();
        ids.iter().try_for_each(|id| self.kill(*id))?;
        let stores: Vec<_> = ids.iter().map(|id| self.nodes.store(*id)).collect();
        let stores = logs::read(&stores)?;
        let stored = ids.iter().zip(&stores).flat_map(|(id, replicas)| {
            let with_data = replicas
                .iter()
                .filter(|replica| !replica.log.is_empty() || !replica.state.is_empty());
            with_data.map(|replica| (replica.shard.0, *id))
        });
        let wrong = misplaced(&shards, stored);
        ensure!(
            wrong.is_empty(),
            "missing or surplus data on disk (shard, node): {wrong:?}"
        );
        let violations = logs::compare(&stores).violations;
        ensure!(
            violations.is_empty(),
            "among the stores of {ids:?}, counted from 1: {violations:?}"
        );
        Ok(())
    }
}

/// The pairs of shard and node that are either only in the map or only in `found`. Every node has the meta shard.
fn misplaced(shards: &[Shard], found: impl Iterator<Item = (u32, usize)>) -> BTreeSet<(u32, usize)> {
    let wanted = shards
        .iter()
        .flat_map(|shard| shard.nodes.iter().map(|node| (shard.shard, *node)));
    let found = found.filter(|(shard, _)| *shard != META_SHARD.0);
    &wanted.collect::<BTreeSet<_>>() ^ &found.collect()
}
