//! The recorded workload: replicas of several shards on one real store, driven as openraft drives them.
//!
//! A real replica rarely installs a snapshot or truncates its log. Here a seed mixes all storage operations within seconds: pipelined
//! appends, applies, votes, truncations, purges, snapshot installs and restarts. The message shards go through an upgrade: they write
//! history at cluster version 4, migrate it at version 5, and from then on their sealers run beside those operations.

use std::collections::{BTreeMap, VecDeque};
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use futures_util::stream;
use openraft::EntryPayload;
use openraft::storage::{IOFlushed, RaftLogStorage, RaftSnapshotBuilder, RaftStateMachine};
use openraft::type_config::TypeConfigExt;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use throng_protocol::ids::{Seq, ShardId};
use throng_protocol::model::ClusterVersion;
use throng_protocol::placement::Plane;
use throng_raft_store::transfer::KnownBlocks;
use throng_raft_store::types::{Entry, Vote, log_id};
use throng_raft_store::{
    CommandBytes, HeedStore, NodeStore, Notice, Observer, Sealer, Shard, Store, TypeConfig,
};
use throng_state::Command;
use tokio::task::{JoinHandle, JoinSet};

use crate::mark::{Activity, Mark, Marks};
use crate::sealing::{self, Maintenance};
use crate::shards::{self, SHARDS};

/// The store's directory below the root. The store also creates its parents.
pub const STORE: &str = "node/store";

/// The number of times that the store is closed and reopened during a run.
const RESTARTS: u64 = 3;

/// The restart after which the message shards get cluster version 5. They get version 4 one restart earlier.
const MIGRATION: u64 = 2;

/// The entries that a message shard gets just before its migration, so that this takes several steps.
const HISTORY_ENTRIES: usize = 200;

/// The rounds from one step of a sealer to the next.
const ROUNDS_PER_STEP: u64 = 3;

/// The maximum number of appends in flight per shard; more would only make the commits larger.
const IN_FLIGHT: usize = 4;

/// The memory map size: far more than a run fills.
const MAP_BYTES: usize = 1 << 30;

/// From format 5 on, log entries stay in WAL files of this size, which a run reuses many times.
const WAL_FILE_BYTES: usize = 64 * 1024;

/// The node id in all votes.
const NODE: u64 = 1;

#[derive(Debug)]
struct NoObserver;

impl Observer for NoObserver {
    fn applied(&self, _: ShardId, _: u64, _: Vec<Notice>) {}
    fn installed(&self, _: ShardId, _: u64) {}
}

/// Opens a node's store, and also returns its raw records and files.
pub(crate) fn open(dir: &Path, map_bytes: usize) -> Result<(NodeStore, Arc<dyn Store>)> {
    let store = HeedStore::open(dir, map_bytes)?;
    store.force_retention(WAL_FILE_BYTES);
    let store: Arc<dyn Store> = Arc::new(store);
    Ok((
        NodeStore::from_store(Arc::clone(&store), &dir.join("spool"))?,
        store,
    ))
}

/// Runs `rounds` rounds of every shard on a store below `dir/root`. Marks go to `dir/record`, and `dir/twin-SHARD` is the store of
/// another node, whose snapshots are installed.
pub async fn run(dir: &Path, rounds: u64, seed: u64) -> Result<()> {
    let marks = Marks::open(&dir.join("record"))?;
    let mut drivers = Vec::new();
    for (shard, plane) in SHARDS {
        // A store of its own, because any snapshot that is being sent keeps the obsolete segments of a whole store.
        let other = open(&dir.join(format!("twin-{shard}")), MAP_BYTES)?;
        let twin = other.0.shard(shard, plane, Arc::new(NoObserver)).await?;
        drivers.push(Driver::new((shard, plane), twin, other, marks.clone(), seed));
    }
    for restarts in 0..=RESTARTS {
        let (node, store) = open(&dir.join("root").join(STORE), MAP_BYTES)?;
        let (marks, turn) = (marks.clone(), Arc::default());
        let maintenance = Maintenance { store, marks, turn };
        if restarts > 0 {
            // From here on the store has a WAL.
            node.raise_format(ClusterVersion::V2).await?;
        }
        let mut running = JoinSet::new();
        for mut driver in drivers.drain(..) {
            let replica = node
                .shard(driver.shard, driver.plane, Arc::new(NoObserver))
                .await?;
            let maintenance = maintenance.clone();
            running.spawn(async move {
                driver
                    .drive(replica, maintenance, restarts, rounds / (RESTARTS + 1))
                    .await?;
                anyhow::Ok(driver)
            });
        }
        while let Some(driver) = running.join_next().await {
            drivers.push(driver??);
        }
    }
    Ok(())
}

/// A running step of a sealer.
type Step = JoinHandle<Result<Sealer>>;

/// One shard's replica over its restarts.
struct Driver {
    shard: ShardId,
    plane: Plane,
    /// Another node's replica of the shard. It catches up before each install, and provides the snapshot.
    twin: Shard,
    twin_node: NodeStore,
    twin_store: Arc<dyn Store>,
    /// Entries the twin has not applied.
    ahead: BTreeMap<u64, Entry>,
    /// Commands that precede the random ones.
    scripted: VecDeque<Command>,
    /// Whether the shard has cluster version 5, and has not finished its first pass over the history.
    is_migrating: bool,
    marks: Marks,
    random: StdRng,
    term: u64,
    last: u64,
    applied: u64,
    /// The channel's last seq after the last `apply`.
    head: Seq,
    purged: u64,
    /// The term of the last snapshot installed; entries after it are in `ahead`.
    installed_term: u64,
}

impl Driver {
    fn new(
        (shard, plane): (ShardId, Plane),
        twin: Shard,
        (twin_node, twin_store): (NodeStore, Arc<dyn Store>),
        marks: Marks,
        seed: u64,
    ) -> Self {
        Self {
            shard,
            plane,
            twin,
            twin_node,
            twin_store,
            ahead: BTreeMap::new(),
            scripted: VecDeque::new(),
            is_migrating: false,
            marks,
            random: StdRng::seed_from_u64(seed ^ u64::from(shard.0).rotate_left(32)),
            term: 1,
            last: 0,
            applied: 0,
            head: Seq(0),
            purged: 0,
            installed_term: 0,
        }
    }

    async fn drive(
        &mut self,
        mut replica: Shard,
        maintenance: Maintenance,
        restarts: u64,
        rounds: u64,
    ) -> Result<()> {
        let end = replica.log.get_log_state().await?.last_log_id;
        ensure!(
            end.map_or(0, |end| end.index) == self.last && replica.reader.applied_index() == self.applied,
            "the store lost data in a clean restart"
        );
        // A restarted replica raises its term before it takes part again.
        self.vote(&mut replica).await?;
        let mut in_flight = JoinSet::new();
        let seals = self.plane == Plane::Message && restarts >= MIGRATION;
        if self.plane == Plane::Message {
            self.upgrade(&mut replica, restarts, &mut in_flight).await?;
        }
        let mut step = None;
        for round in 0..rounds {
            if seals && round % ROUNDS_PER_STEP == 0 {
                step = Some(self.maintain(&mut replica, &maintenance, step).await?);
            }
            // Midway through the last life, a block snapshot is certain, and so are retries and changes of its sealed messages.
            let is_due = seals && restarts == RESTARTS && round == rounds / 2;
            match if is_due {
                99
            } else {
                self.random.random_range(0..100)
            } {
                0..60 => {
                    let entries = self.random.random_range(1..=4);
                    self.append(&mut replica, entries, &mut in_flight).await?;
                }
                60..85 => self.apply(&mut replica).await?,
                85..89 => self.vote(&mut replica).await?,
                89..93 => self.truncate(&mut replica, &mut in_flight).await?,
                93..97 => self.purge(&mut replica).await?,
                // A snapshot would bring the history sealed already.
                _ if self.is_migrating && !is_due => {}
                _ => {
                    self.install(&mut replica).await?;
                    maintenance.mark_sealed(self.shard)?;
                }
            }
            if is_due {
                self.scripted = shards::revisits(self.last, shards::head(&replica.reader)?).into();
                self.run_script(&mut replica, &mut in_flight).await?;
            }
            if in_flight.len() >= IN_FLIGHT {
                in_flight
                    .join_next()
                    .await
                    .context("an append is in flight")???;
            }
        }
        while let Some(finished) = in_flight.join_next().await {
            finished??;
        }
        if let Some(step) = step {
            step.await??;
        }
        Ok(())
    }

    /// Raises the cluster version if that is due after this restart.
    async fn upgrade(
        &mut self,
        replica: &mut Shard,
        restarts: u64,
        in_flight: &mut JoinSet<Result<()>>,
    ) -> Result<()> {
        match restarts {
            _ if restarts + 1 == MIGRATION => self.scripted.push_back(Command::Raise { level: 4 }),
            MIGRATION => {
                // The twin has no log, whose entries would raise its format.
                self.twin_node.raise_format(ClusterVersion::V5).await?;
                self.append(replica, HISTORY_ENTRIES, in_flight).await?;
                self.apply_upto(replica, self.last).await?;
                flush(replica).await?;
                self.scripted
                    .extend([Command::Raise { level: 5 }, Command::Backfill, Command::Backfill]);
                self.is_migrating = true;
            }
            _ => return Ok(()),
        }
        self.run_script(replica, in_flight).await
    }

    async fn run_script(&mut self, replica: &mut Shard, in_flight: &mut JoinSet<Result<()>>) -> Result<()> {
        self.append(replica, self.scripted.len(), in_flight).await?;
        self.apply_upto(replica, self.last).await?;
        flush(replica).await
    }

    /// Awaits the sealer's last step, and starts the next one.
    async fn maintain(
        &mut self,
        replica: &mut Shard,
        maintenance: &Maintenance,
        last: Option<Step>,
    ) -> Result<Step> {
        let mut sealer = None;
        if let Some(step) = last {
            let stepped = step.await??;
            self.is_migrating &= stepped.status().progress.is_some() || stepped.status().segments == 0;
            // A sealer sweeps at most once a second, but a new one does so at once.
            sealer =
                Some(stepped).filter(|sealer| sealer.status().progress.is_some() || self.random.random());
            maintenance.mark_sealed(self.shard)?;
        }
        if self.random.random() {
            flush(replica).await?;
        }
        let sealer = sealer.unwrap_or_else(|| replica.reader.sealer());
        let activity = if self.is_migrating {
            Activity::Migration
        } else {
            Activity::Sealing
        };
        Ok(tokio::spawn(maintenance.clone().step(
            sealer,
            replica.reader.clone(),
            activity,
        )))
    }

    /// Creates the next entry, and marks it as issued.
    fn issue(&mut self) -> Result<Entry> {
        let index = self.last + 1;
        let (salt, size) = (self.random.random(), self.random.random_range(16..400));
        let command = match self.scripted.pop_front() {
            Some(command) => command.encode(ClusterVersion::V1),
            None => shards::command(self.plane, index, self.head, salt, size),
        };
        self.marks.put(&Mark::Issue {
            shard: self.shard.0,
            term: self.term,
            index,
            command: command.to_vec(),
        })?;
        let entry = entry(self.term, index, command);
        self.last = index;
        self.ahead.insert(index, entry.clone());
        Ok(entry)
    }

    /// Appends entries without waiting. A task writes the `Durable` mark when the store acknowledges them.
    async fn append(
        &mut self,
        replica: &mut Shard,
        count: usize,
        in_flight: &mut JoinSet<Result<()>>,
    ) -> Result<()> {
        let first = self.last + 1;
        let entries = (0..count).map(|_| self.issue()).collect::<Result<Vec<Entry>>>()?;
        let (done, durable) = TypeConfig::oneshot();
        replica.log.append(entries, IOFlushed::signal(done)).await?;
        let (marks, mark) = (
            self.marks.clone(),
            Mark::Durable {
                shard: self.shard.0,
                term: self.term,
                first,
                last: self.last,
            },
        );
        in_flight.spawn(async move {
            durable.await.context("the store was closed")??;
            Ok(marks.put(&mark)?)
        });
        Ok(())
    }

    /// Applies some entries. Like openraft, it saves the commit position first, and waits for neither to be durable.
    async fn apply(&mut self, replica: &mut Shard) -> Result<()> {
        if self.applied == self.last {
            return Ok(());
        }
        let upto = self.random.random_range(self.applied + 1..=self.last);
        self.apply_upto(replica, upto).await
    }

    async fn apply_upto(&mut self, replica: &mut Shard, upto: u64) -> Result<()> {
        let entries: Vec<Entry> = self
            .ahead
            .range(self.applied + 1..=upto)
            .map(|(_, entry)| entry.clone())
            .collect();
        let last = entries.last().context("entries")?.log_id;
        self.marks.put(&Mark::Applying {
            shard: self.shard.0,
            upto,
        })?;
        replica.log.save_committed(Some(last)).await?;
        let entries = entries.into_iter().map(|entry| Ok((entry, None)));
        replica.state_machine.apply(stream::iter(entries)).await?;
        self.applied = upto;
        self.head = shards::head(&replica.reader)?;
        Ok(())
    }

    async fn vote(&mut self, replica: &mut Shard) -> Result<()> {
        self.term += 1;
        for committed in [false, true] {
            self.marks.put(&Mark::Voting {
                shard: self.shard.0,
                term: self.term,
                committed,
            })?;
            let vote = if committed {
                Vote::new_committed(self.term, NODE)
            } else {
                Vote::new(self.term, NODE)
            };
            replica.log.save_vote(&vote).await?;
            self.marks.put(&Mark::Voted { shard: self.shard.0 })?;
        }
        Ok(())
    }

    /// Truncates the end of the log, as for a new leader, and appends an entry of the new term.
    async fn truncate(&mut self, replica: &mut Shard, in_flight: &mut JoinSet<Result<()>>) -> Result<()> {
        if self.applied == self.last {
            return Ok(());
        }
        let from = self.random.random_range(self.applied + 1..=self.last);
        self.vote(replica).await?;
        self.marks.put(&Mark::Cut {
            shard: self.shard.0,
            from,
        })?;
        let before = (from > 1).then(|| log_id(self.term_of(from - 1), from - 1));
        replica.log.truncate_after(before).await?;
        self.ahead.split_off(&from);
        self.last = from - 1;
        self.append(replica, 1, in_flight).await
    }

    /// The term of an entry at or after the last installed snapshot.
    fn term_of(&self, index: u64) -> u64 {
        self.ahead
            .get(&index)
            .map_or(self.installed_term, |entry| entry.log_id.leader_id.term)
    }

    /// Waits until the state is durable, and purges the log up to a recently applied entry.
    async fn purge(&mut self, replica: &mut Shard) -> Result<()> {
        let keep = self.random.random_range(0..8);
        let upto = self.applied.saturating_sub(keep);
        if upto <= self.purged {
            return Ok(());
        }
        flush(replica).await?;
        let upto = log_id(self.term_of(upto), upto);
        replica.log.purge(upto).await?;
        self.purged = upto.index;
        Ok(())
    }

    /// Installs a snapshot that includes entries that the replica never had, as for a lagging follower.
    async fn install(&mut self, replica: &mut Shard) -> Result<()> {
        for _ in 0..self.random.random_range(1..=6) {
            self.issue()?;
        }
        let index = self.last;
        let ahead = std::mem::take(&mut self.ahead);
        let known = self.twin.reader.applied_index();
        let entries = ahead
            .into_values()
            .filter(|entry| entry.log_id.index > known)
            .map(|entry| Ok((entry, None)));
        self.twin.state_machine.apply(stream::iter(entries)).await?;
        flush(&mut self.twin).await?;
        sealing::settle(&self.twin.reader, &*self.twin_store).await?;
        let mut builder = self.twin.state_machine.get_snapshot_builder().await;
        let mut receiver = replica.reader.receive_snapshot()?;
        let mut known = KnownBlocks::default();
        known.extend(&receiver.list_blocks().await?.0)?;
        let spooled = builder
            .build_snapshot()
            .await?
            .snapshot
            .spool_except(known)
            .await?;
        let mut chunks = spooled.chunks();
        while let Some(chunk) = chunks.next().await? {
            receiver.write(chunk).await?;
        }
        let snapshot = receiver.finish().await?;
        self.marks.put(&Mark::Installing {
            shard: self.shard.0,
            index,
        })?;
        let meta = snapshot.meta.clone();
        replica
            .state_machine
            .install_snapshot(&meta, snapshot.snapshot)
            .await?;
        self.marks.put(&Mark::Installed { shard: self.shard.0 })?;
        replica.log.purge(log_id(self.term, index)).await?;
        self.applied = index;
        self.purged = index;
        self.installed_term = self.term;
        Ok(())
    }
}

/// Waits until the applied state is durable, as building a snapshot does.
async fn flush(replica: &mut Shard) -> Result<()> {
    let mut builder = replica.state_machine.get_snapshot_builder().await;
    builder.build_snapshot().await?;
    Ok(())
}

fn entry(term: u64, index: u64, command: Bytes) -> Entry {
    Entry {
        log_id: log_id(term, index),
        payload: EntryPayload::Normal(CommandBytes(command)),
    }
}
