//! Shards lose their quorum for good while clients write, and an operator recovers them from a lagging survivor or from a backup.
//!
//! Each round hits one plane, on the same cluster. The survivor is cut off first, so that it misses kicks, registrations, an erasure and
//! a new group. Nodes crash during the recovery. The lost nodes then return: empty, or together on their old disks.

mod audit;
mod clients;

use std::collections::BTreeSet;
use std::sync::Arc;

use anyhow::{Context as _, Result, bail, ensure};
use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use throng_protocol::cluster::recovery::{
    RecoverShards, RecoveryReply, RecoveryRequest, RecoveryStage, ShardRecovery,
};
use throng_protocol::cluster::{NodeRequest, NodesReply, NodesRequest, Reply, Request, ShardsChange};
use throng_protocol::ids::{NodeId, ShardId};
use throng_protocol::placement::{ClusterMap, DataPlane, META_SHARD, Plane};
use throng_raft_store::rebuild::ShardBackup;
use throng_raft_store::{NodeStore, SimDisk};

use self::clients::Clients;
use super::kit::{MS, SECOND, Stage};
use super::{Findings, Options, Scenario};
use crate::net::{HostId, Us};
use crate::rng;

pub(crate) const SCENARIO: Scenario = Scenario {
    name: "shard_loss",
    run,
};

/// The longest that one step of the script may take.
const STEP_MAX: Us = 60 * SECOND;

/// Enough for a shard to lose all three replicas while the meta shard keeps three of its five voters.
const NODES: u8 = 7;

/// A write that was acked this long before a moment is on every connected replica at that moment.
const REPLICATED: Us = SECOND;

/// The cluster and the state of the script.
struct World {
    stage: Stage,
    random: StdRng,
    clients: Arc<Clients>,
    map: ClusterMap,
}

fn run(options: Options, findings: &mut Findings) -> Result<()> {
    let stage = Stage::with_nodes(options, NODES, STEP_MAX)?.with_shards(DataPlane::Management, 2);
    let mut stage = stage.with_shards(DataPlane::Session, 2);
    let mut world = World {
        clients: stage.set_up(Clients::start)?,
        stage,
        random: rng::stream(options.seed, "shard loss"),
        map: ClusterMap::default(),
    };
    let played = world.play();
    let env = world.stage.env.clone();
    env.conclude(findings, world.stage.finish(), played)
}

fn place(node: NodeId) -> usize {
    node.0 as usize - 1
}

impl World {
    fn play(&mut self) -> Result<()> {
        let mut planes = [Plane::Management, Plane::Message, Plane::Session];
        planes.shuffle(&mut self.random);
        let (from_backup, returning) = (self.random.random_range(0..3), self.random.random_range(0..3));
        self.settle()?;
        for (round, plane) in (0..).zip(planes) {
            let returns = round == returning;
            self.round(round, plane, round == from_backup, returns)
                .with_context(|| format!("round {round}, {plane:?}"))?;
        }
        Ok(())
    }

    fn round(&mut self, round: u8, plane: Plane, from_backup: bool, returns: bool) -> Result<()> {
        let shard = self.stage.any_shard(&self.map, plane)?;
        let (lost, survivor) = self.choose_lost(shard, from_backup)?;
        tracing::debug!("{} us: shard {shard} is about to lose {lost:?}", self.stage.now);
        let first = *lost.first().context("no node is lost")?;
        self.stage
            .call_on(&self.clients, |clients| clients.before_loss(round))??;
        self.stage.run_for(REPLICATED);
        let (before, kept_until) = (
            self.stage.call_on(&self.clients, Clients::snapshot)?,
            self.stage.now - REPLICATED,
        );
        let image = self.stage.cores[place(first)].disk.durable();
        let disk = SimDisk::with_image(0, (*image).clone());
        let backup = ShardBackup(NodeStore::in_memory(
            self.stage.call(async move { disk.store() })?,
        ));
        for (survivor, node) in survivor
            .iter()
            .flat_map(|survivor| lost.iter().map(move |node| (survivor, node)))
        {
            self.stage.cut(place(*survivor), place(*node));
        }
        // With the cut, other shards may have no stable leader. The changes that do not complete are repeated after the recovery.
        let late = self.stage.spawn(Arc::clone(&self.clients).during_lag(round));
        self.stage.run_for_some(1_500 * MS);
        let mut request = RecoverShards {
            shards: None,
            lost: lost.clone(),
            backup: if from_backup {
                backup.0.shard_freshness()?
            } else {
                Vec::new()
            },
            dry_run: false,
        };
        self.stage.heal();
        lost.iter()
            .skip(1)
            .for_each(|node| self.stage.crash_core(place(*node)));
        self.expect_refusal(&request, "answers")?;
        request.lost.remove(&first);
        if !from_backup {
            self.expect_refusal(&request, "has a quorum")?;
        }
        self.stage.crash_core(place(first));
        self.expect_refusal(&request, "is not named as lost")?;
        request.lost.insert(first);
        let recovered = self.recover(&request, &backup)?;
        ensure!(recovered.contains(&shard), "only {recovered:?} were recovered");
        match returns {
            true => self.bring_back(&lost, &recovered),
            false => lost
                .iter()
                .for_each(|node| self.stage.cores[place(*node)].lose_disk(self.random.random())),
        }
        lost.iter().for_each(|node| self.stage.start_core(place(*node)));
        self.settle()?;
        self.stage.join(late)??;
        let audit = audit::Round {
            round,
            before,
            kept_until,
            recovered,
            map: self.map.clone(),
        };
        self.stage
            .call_on(&self.clients, |clients| audit.check(clients))?
    }

    /// Two voters of a shard and the third, or all three. The meta shard keeps its quorum.
    fn choose_lost(&mut self, shard: ShardId, all: bool) -> Result<(BTreeSet<NodeId>, Option<NodeId>)> {
        let voters = |map: &ClusterMap, shard| {
            map.shard(shard)
                .map(|info| info.voters.clone())
                .unwrap_or_default()
        };
        let (mut nodes, meta) = (voters(&self.map, shard), voters(&self.map, META_SHARD));
        nodes.shuffle(&mut self.random);
        if all && nodes.iter().all(|node| meta.contains(node)) {
            let to = self
                .map
                .nodes
                .iter()
                .map(|node| node.id)
                .find(|node| !meta.contains(node));
            let (from, to) = (nodes[0], to.context("all nodes vote in the meta shard")?);
            self.change(ShardsChange::Move { shard, from, to })?;
            nodes[0] = to;
        }
        let survivor = if all { None } else { nodes.pop() };
        Ok((nodes.into_iter().collect(), survivor))
    }

    fn expect_refusal(&mut self, request: &RecoverShards, reason: &str) -> Result<()> {
        let reply = self.ask(RecoveryRequest::Recover(request.clone()))?;
        let holds = matches!(&reply, RecoveryReply::Hindered(hindrance) if hindrance.what.contains(reason));
        self.stage
            .env
            .check("an unsafe recovery is refused", holds, || format!("{reply:?}"));
        Ok(())
    }

    /// Repeats the command until the shards serve, and crashes the first node of a new group once.
    fn recover(&mut self, request: &RecoverShards, backup: &ShardBackup) -> Result<BTreeSet<ShardId>> {
        let (deadline, mut may_crash) = (self.stage.now + STEP_MAX, self.random.random_bool(0.7));
        loop {
            let reply = self.ask(RecoveryRequest::Recover(request.clone()))?;
            ensure!(self.stage.now < deadline, "the recovery does not end: {reply:?}");
            let RecoveryReply::Recoveries { recoveries, .. } = reply else {
                continue;
            };
            if recoveries
                .iter()
                .all(|recovery| recovery.stage == RecoveryStage::Serving)
            {
                return Ok(recoveries.iter().map(|recovery| recovery.shard).collect());
            }
            for recovery in recoveries
                .iter()
                .filter(|of| of.is_from_backup && of.stage == RecoveryStage::Planned)
            {
                self.upload(recovery, backup)?;
            }
            if let Some(recovery) = recoveries
                .choose(&mut self.random)
                .filter(|_| std::mem::take(&mut may_crash))
            {
                self.stage.run_for(self.random.random_range(0..2 * SECOND));
                self.stage.crash_core(place(recovery.node));
                self.stage.run_for_some(100 * MS);
                self.stage.start_core(place(recovery.node));
            }
        }
    }

    /// Gives up at the first refusal, like a command that is killed.
    fn upload(&mut self, recovery: &ShardRecovery, backup: &ShardBackup) -> Result<()> {
        for part in backup.parts(recovery, self.stage.now)? {
            let (operator, node) = (
                self.stage.env.back_end.clone(),
                self.stage.cores[place(recovery.node)].id,
            );
            let request = Request::from(RecoveryRequest::Upload(part?));
            if self
                .stage
                .call(async move { operator.ask_node(node, &request).await })?
                .is_none()
            {
                return Ok(());
            }
        }
        self.stage.env.tallies.count("shards uploaded from a backup", 1);
        Ok(())
    }

    /// Starts the lost nodes on their old disks where only the edges and each other can reach them. They are a quorum of the old groups.
    fn bring_back(&mut self, lost: &BTreeSet<NodeId>, recovered: &BTreeSet<ShardId>) {
        let hosts = |is_lost: bool| -> Vec<HostId> {
            let cores = self
                .stage
                .cores
                .iter()
                .filter(|core| lost.contains(&NodeId(core.id.into())) == is_lost);
            cores.map(|core| core.host.id).collect()
        };
        let (back, others) = (hosts(true), hosts(false));
        self.stage.net.set(|net| net.separate(&back, &others));
        lost.iter().for_each(|node| self.stage.start_core(place(*node)));
        for _ in 0..30 {
            self.stage.run_for(100 * MS);
            let progress = lost
                .iter()
                .flat_map(|node| self.stage.cores[place(*node)].progress());
            let led: Vec<_> = progress
                .filter(|group| group.leads.is_some() && recovered.contains(&group.shard))
                .collect();
            self.stage
                .env
                .check("a lost replica that returns never leads", led.is_empty(), || {
                    format!("{led:?}")
                });
        }
        self.stage.heal();
    }

    fn ask(&mut self, request: RecoveryRequest) -> Result<RecoveryReply> {
        match self.stage.call_on(&self.clients, |clients| async move {
            clients.insist(request.into()).await
        })? {
            Reply::Recovery(reply) => Ok(*reply),
            other => bail!("unexpected reply: {other:?}"),
        }
    }

    /// Waits until all nodes are ready, and the shards are balanced.
    fn settle(&mut self) -> Result<()> {
        let unready = |stage: &Stage| {
            stage
                .cores
                .iter()
                .find_map(|core| Some((core.id, core.unready()?)))
        };
        let ready = self
            .stage
            .run_until(100 * MS, &mut |stage| unready(stage).is_none());
        ready.with_context(|| format!("not ready: {:?}", unready(&self.stage)))?;
        self.change(ShardsChange::Balance { replicas: Some(3) })
    }

    /// Repeats a change until it is accepted, and waits for its end.
    fn change(&mut self, change: ShardsChange) -> Result<()> {
        let (deadline, mut change) = (self.stage.now + STEP_MAX, Some(change));
        loop {
            let request = NodeRequest::Nodes(NodesRequest::Shards {
                change: change.clone(),
                dry_run: false,
            });
            match self.stage.call_on(&self.clients, |clients| async move {
                clients.insist(request.into()).await
            })? {
                Reply::Nodes(NodesReply::Shards(report)) if !report.placement.is_changing() => {
                    self.map = report.map;
                    return Ok(());
                }
                reply if self.stage.now > deadline => bail!("the placement does not settle: {reply:?}"),
                Reply::Nodes(NodesReply::Shards(_)) => change = None,
                _ => {}
            }
            self.stage.run_for(300 * MS);
        }
    }
}
