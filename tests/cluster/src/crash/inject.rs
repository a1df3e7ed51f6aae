//! Fault injection: the implementation of each [`Fault`].

mod wrong_disk;

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};

use super::PATIENCE;
use super::fault::Fault;
use crate::ledger::Ledger;
use crate::proxy::{Party, Weather};
use crate::system::{CORES, System};

/// How long a leader is paused: longer than an election takes.
const PAUSE_MS: std::ops::Range<u64> = 1_500..3_500;

/// The length of a partition: most outlast an election, and some end during one.
const PARTITION_MS: std::ops::Range<u64> = 500..4_000;

/// How long the network is degraded.
const DEGRADED_MS: std::ops::Range<u64> = 1_500..3_500;

/// The time from a start to the kill: some kills come before the store is open, and some after the node is ready.
const STARTING_MS: std::ops::Range<u64> = 0..400;

/// The delay between a lagging node starting to listen and its kill.
const CATCHING_UP_MS: std::ops::Range<u64> = 0..300;

/// The delay after each of the two kills of [`Fault::KillTwo`].
const APART_MS: std::ops::Range<u64> = 0..100;

/// How long a leader's fsync blocks before the kill: too short for followers to elect another leader, but long enough for
/// many writes that only the followers have stored.
const BLOCKED_FSYNC_MS: std::ops::Range<u64> = 150..700;

/// How long two wiped nodes must stay unready: longer than forming a Raft group takes, and than a node waits for an election
/// before it reports that there is no leader.
const UNREADY_FOR: Duration = Duration::from_secs(4);

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The number of acks per channel that a node misses so that it needs a snapshot to catch up.
const MISSED: usize = 60;

/// Counts of the injected faults.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct Injected {
    pub kills: u64,
    /// Processes paused with SIGSTOP.
    pub pauses: u64,
    /// Network faults: symmetric and asymmetric partitions, and degraded links.
    pub partitions: u64,
    /// Disks whose fsync was blocked.
    pub held: u64,
    /// Stores that were wiped.
    pub emptied: u64,
    /// Bits flipped in stores.
    pub flipped: u64,
    /// Nodes started on an older copy of their data directory.
    pub stale: u64,
    /// Nodes started on the data directory of another cluster.
    pub foreign: u64,
    /// Nodes that were ready although they could not serve.
    pub falsely_ready: u64,
}

/// Injects faults into a cluster under load.
pub struct Injector<'a> {
    pub system: &'a mut System,
    pub ledger: &'a Ledger,
    pub random: &'a mut StdRng,
    pub injected: Injected,
}

impl Injector<'_> {
    /// Injects a fault. Afterwards the network is healed, and every core node is running or starting.
    pub async fn inject(&mut self, fault: Fault) -> Result<()> {
        match fault {
            Fault::KillOne => self.kill_one().await?,
            Fault::KillTwo => self.kill_two().await?,
            Fault::KillAll => {
                for id in 1..=CORES {
                    self.kill(id)?;
                }
            }
            Fault::KillStarting => self.kill_starting().await?,
            Fault::KillCatchingUp => self.kill_catching_up().await?,
            Fault::Pause => self.pause().await?,
            Fault::Partition => self.partition().await?,
            Fault::OneWay => self.one_way().await?,
            Fault::Rough => self.rough().await?,
            Fault::HeldDisk => self.held_disk().await?,
            Fault::EmptyDisk => self.empty_disk().await?,
            Fault::EmptyTwo => self.empty_two().await?,
            Fault::FlippedBit => self.flipped_bit().await?,
            Fault::StaleDisk => self.stale_disk().await?,
            Fault::ForeignDisk => self.foreign_disk().await?,
        }
        self.system.net.calm();
        for id in (1..=CORES)
            .filter(|id| !self.system.runs(*id))
            .collect::<Vec<_>>()
        {
            self.system.spawn_core(id)?;
        }
        Ok(())
    }

    async fn kill_one(&mut self) -> Result<()> {
        let id = self.random_node();
        self.kill(id)?;
        if self.random.random() {
            // Let the others serve without it before it restarts.
            self.others_serve(1).await?;
        }
        Ok(())
    }

    async fn kill_two(&mut self) -> Result<()> {
        let mut ids: Vec<usize> = (1..=CORES).collect();
        ids.shuffle(self.random);
        self.kill(ids[0])?;
        self.wait(APART_MS).await;
        self.kill(ids[1])?;
        self.wait(APART_MS).await;
        Ok(())
    }

    async fn kill_starting(&mut self) -> Result<()> {
        let id = self.random_node();
        self.kill(id)?;
        for _ in 0..self.random.random_range(1..4) {
            self.system.spawn_core(id)?;
            self.wait(STARTING_MS).await;
            self.kill(id)?;
        }
        Ok(())
    }

    async fn kill_catching_up(&mut self) -> Result<()> {
        let id = self.random_node();
        self.kill(id)?;
        self.others_serve(MISSED).await?;
        self.system.spawn_core(id)?;
        // Wait only until the node listens. If it were already ready, the kill would not interrupt its catch-up.
        let until = Instant::now() + PATIENCE;
        while self.system.readyz(id).await.is_none() {
            ensure!(Instant::now() < until, "core node {id} does not start");
            sleep_for(POLL_INTERVAL).await;
        }
        self.wait(CATCHING_UP_MS).await;
        self.kill(id)
    }

    async fn pause(&mut self) -> Result<()> {
        let id = self.leader()?;
        self.system.pause_core(id)?;
        self.injected.pauses += 1;
        self.wait(PAUSE_MS).await;
        if self.random.random_ratio(1, 4) {
            return self.kill(id);
        }
        self.system.resume_core(id)
    }

    async fn partition(&mut self) -> Result<()> {
        let id = self.leader()?;
        let from_edges = self.random.random();
        for (from, to) in self.links_of(id) {
            let of_edges = matches!((from, to), (Party::Edge(_), _) | (_, Party::Edge(_)));
            if from_edges || !of_edges {
                self.system.net.set(from, to, Weather::CUT);
            }
        }
        self.injected.partitions += 1;
        self.wait(PARTITION_MS).await;
        if self.random.random_ratio(1, 4) {
            self.kill(id)?;
        }
        Ok(())
    }

    async fn one_way(&mut self) -> Result<()> {
        let (id, is_inbound): (usize, bool) = (self.leader()?, self.random.random());
        for (from, to) in self.links_of(id) {
            if (from == Party::Core(id)) != is_inbound {
                self.system.net.set(from, to, Weather::CUT);
            }
        }
        self.injected.partitions += 1;
        self.wait(PARTITION_MS).await;
        Ok(())
    }

    async fn rough(&mut self) -> Result<()> {
        let weather = Weather {
            cut: false,
            handshake_only: false,
            loss: self.random.random_range(20..150),
            twice: self.random.random_range(0..50),
            delay: Duration::from_millis(self.random.random_range(0..20)),
            jitter: Duration::from_millis(self.random.random_range(0..60)),
        };
        for id in 1..=CORES {
            for (from, to) in self.links_of(id) {
                self.system.net.set(from, to, weather);
            }
        }
        self.injected.partitions += 1;
        let id = self.random_node();
        self.wait(DEGRADED_MS).await;
        self.kill(id)
    }

    async fn held_disk(&mut self) -> Result<()> {
        let id = self.leader()?;
        self.system.disks[id - 1].hold()?;
        self.injected.held += 1;
        self.wait(BLOCKED_FSYNC_MS).await;
        self.kill(id)?;
        self.system.disks[id - 1].release()?;
        // Restart it before the others start an election.
        self.system.spawn_core(id)
    }

    async fn empty_disk(&mut self) -> Result<()> {
        let id = self.random_node();
        self.kill(id)?;
        if self.random.random() {
            self.others_serve(1).await?;
        }
        self.lose_disk(id)?;
        self.kill_when_ready().await
    }

    async fn flipped_bit(&mut self) -> Result<()> {
        let id = self.random_node();
        self.kill(id)?;
        if self.random.random() {
            self.others_serve(1).await?;
        }
        self.injected.flipped += 1;
        self.system.flip_bit(id, self.random)?;
        self.system.spawn_core(id)?;
        self.kill_when_ready().await
    }

    async fn empty_two(&mut self) -> Result<()> {
        let mut ids: Vec<usize> = (1..=CORES).collect();
        ids.shuffle(self.random);
        for id in &ids[..2] {
            self.kill(*id)?;
        }
        for id in &ids[..2] {
            self.lose_disk(*id)?;
        }
        let until = Instant::now() + UNREADY_FOR;
        while Instant::now() < until {
            self.are_unready(&ids[..2]).await?;
            sleep_for(POLL_INTERVAL).await;
        }
        // The intact node is checked only now, because at first it may mistake the outage for an election.
        self.are_unready(&ids).await?;
        self.kill(ids[0])?;
        self.system.find_disk(ids[0])?;
        self.system.spawn_core(ids[0])?;
        self.kill_when_ready().await
    }

    async fn are_unready(&self, ids: &[usize]) -> Result<()> {
        for id in ids {
            ensure!(
                !self.system.is_ready(*id).await,
                "core node {id} reports ready although two of three have lost their data"
            );
        }
        Ok(())
    }

    /// Wipes the store of a stopped node, and starts the node.
    fn lose_disk(&mut self, id: usize) -> Result<()> {
        self.injected.emptied += 1;
        self.system.lose_disk(id)?;
        self.system.spawn_core(id)
    }

    /// Kills a random node as soon as all report ready. The other two must then serve.
    async fn kill_when_ready(&mut self) -> Result<()> {
        let until = Instant::now() + PATIENCE;
        for id in 1..=CORES {
            while !self.system.is_ready(id).await {
                ensure!(
                    Instant::now() < until,
                    "core node {id} is not ready after {PATIENCE:?}"
                );
                sleep_for(POLL_INTERVAL).await;
            }
        }
        let id = self.random_node();
        self.kill(id)?;
        self.others_serve(1).await
    }

    fn kill(&mut self, id: usize) -> Result<()> {
        self.injected.kills += 1;
        self.system.kill_core(id)
    }

    fn random_node(&mut self) -> usize {
        self.random.random_range(1..=CORES)
    }

    /// The leader of a random shard, or a random node if that shard has no leader.
    fn leader(&mut self) -> Result<usize> {
        let status = self.system.status()?;
        let shards: Vec<u32> = status.shards.iter().map(|replica| replica.shard).collect();
        let leader = shards.choose(self.random).and_then(|shard| status.leader(*shard));
        Ok(leader.map_or_else(|| self.random_node(), |id| id as usize))
    }

    /// The links in both directions between a core node and all other core nodes and edges.
    fn links_of(&self, id: usize) -> Vec<(Party, Party)> {
        let cores = (1..=CORES).filter(|other| *other != id).map(Party::Core);
        let edges = (1..=self.system.edges()).map(Party::Edge);
        let me = Party::Core(id);
        cores
            .chain(edges)
            .flat_map(|other| [(me, other), (other, me)])
            .collect()
    }

    async fn others_serve(&self, count: usize) -> Result<()> {
        let served = self.ledger.all_more(count, PATIENCE).await;
        served
            .map_err(|silent| anyhow::anyhow!(silent))
            .context("with one node of three killed")
    }

    async fn wait(&mut self, ms: std::ops::Range<u64>) {
        let ms = self.random.random_range(ms);
        sleep_for(Duration::from_millis(ms)).await;
    }
}

/// Sleeps, for the length of a fault or between polls.
pub async fn sleep_for(time: Duration) {
    tokio::time::sleep(time).await;
}
