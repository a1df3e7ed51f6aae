//! Disaster recovery: turns a backup, or the store of the last surviving node, into a new incarnation of its cluster.
//!
//! 1. Apply every entry in the logs, since some were probably acknowledged.
//! 2. Scan all records and advance the counters whose old values clients or nodes may remember (`throng_state::rebuild`).
//! 3. Restart each log at the index and term of the new incarnation, with the members that the new map gives each Raft group, and write
//!    that map and the new cluster key.
//!
//! Step 3 is one transaction. Until it commits the groups keep their old members, so an interrupted recovery is simply run again.
//! A store that was recovered for several nodes is then split among them.

mod shard;
mod split;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream;
use openraft::storage::{RaftLogReader as _, RaftLogStorage as _, RaftStateMachine as _};
use openraft::vote::RaftLeaderId as _;
use openraft::{EntryPayload, Membership};
use throng_protocol::cluster::LogEnd;
use throng_protocol::ids::ShardId;
use throng_protocol::model::ClusterVersion;
use throng_protocol::placement::{ClusterMap, META_SHARD, NodeInfo, Plane, SHARDS_PER_PLANE_MAX};
use throng_state::Effect;
use throng_state::rebuild::dangling::DanglingRefs;
use throng_state::rebuild::incarnation::{Incarnation, SKEW_MS_MAX};
use throng_state::rebuild::{Rebuild, Recovery, RecoveryScan};

pub use self::shard::ShardBackup;
#[doc(hidden)]
pub use self::split::extract_store;
use crate::backup::inspect::{self, LogPosition};
#[doc(hidden)]
pub use crate::compat::node_rebuild::*;
use crate::log::lineages::Lineages;
use crate::log::{decode_meta, load_meta, put_meta};
use crate::node::NodeStore;
use crate::raft::entry;
use crate::raft::health::Health;
use crate::raft::member::Member;
use crate::raft::types::{Applied, LogId, StoredMembership, Vote, log_id};
use crate::replica::state_machine::{Notice, Observer};
use crate::store::keys::{self, Meta};
use crate::store::record;
use crate::store::sealed::{StateReads, put_change};
use crate::store::segments::SegmentId;
use crate::store::{Batch, Limit, Table, submit_and_wait};

/// The number of Raft terms reserved per tick (one second) of the recovery clock: more than the elections that fit into a second.
const TERMS_PER_TICK: u64 = 1_000;

/// The maximum time to wait for the clock to catch up with the new counters: the allowed skew plus two ticks. The clock is further
/// behind only if [`trust_clock`](RecoverOptions::trust_clock) overrode the check against the data, and the recovery then does not wait.
const CLOCK_WAIT_MS_MAX: u64 = SKEW_MS_MAX + 2_000;

/// The choices of a recovery.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RecoverOptions {
    /// Give the result a new cluster id, as for a clone in staging.
    pub new_cluster: bool,
    /// Accept a clock that is behind the data, or years ahead of it.
    pub trust_clock: bool,
    /// Start the shards that the store lacks without data, instead of refusing.
    pub allow_empty_shards: bool,
    /// Replaces the system clock, in the simulation. Unix milliseconds.
    #[doc(hidden)]
    pub now_ms: Option<u64>,
}

impl RecoverOptions {
    /// A recovery with these options, the system clock and random secrets.
    pub fn now(self) -> Recovery {
        let mut recovery = Recovery::new(self.now_ms.unwrap_or_else(now_ms), rand::random());
        recovery.trust_clock = self.trust_clock;
        match self.new_cluster {
            true => recovery.as_new_cluster(rand::random()),
            false => recovery,
        }
    }
}

fn now_ms() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}

/// The size of one scan of the log or the state.
const PAGE: Limit = Limit {
    records: usize::MAX,
    bytes: 1024 * 1024,
};

/// Discards the notices of applied entries.
struct NoObserver;

impl Observer for NoObserver {
    fn applied(&self, _: ShardId, _: u64, _: Vec<Notice>) {}
    fn installed(&self, _: ShardId, _: u64) {}
}

/// Where a shard's log and state end.
struct ShardEnd {
    shard: ShardId,
    applied: Applied,
    term: u64,
    level: ClusterVersion,
}

/// The members of a new Raft group.
struct Group {
    /// The voter whose replica the store becomes.
    local: Member,
    voters: BTreeSet<u64>,
    learners: Vec<u64>,
}

impl Group {
    fn single(local: Member) -> Self {
        Self {
            local,
            voters: BTreeSet::from([local.id()]),
            learners: Vec::new(),
        }
    }
}

fn invalid(reason: impl ToString) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason.to_string())
}

/// Scans a store, without changing it, for the data that a recovery needs. From log entries that are not applied yet, it takes only
/// the send times of messages.
pub fn recovery_scan(store: &NodeStore) -> io::Result<RecoveryScan> {
    scan(store)?.ok_or_else(no_map)
}

/// The references between the shards of a store that do not resolve in its applied state. The store must have all shards.
#[doc(hidden)]
pub fn dangling(store: &NodeStore) -> io::Result<Vec<DanglingRefs>> {
    Ok(scan(store)?.map(RecoveryScan::dangling).unwrap_or_default())
}

/// `None` for a store without a cluster map.
fn scan(store: &NodeStore) -> io::Result<Option<RecoveryScan>> {
    let mut scan = RecoveryScan::default();
    let meta = applied_of(store, META_SHARD)?;
    add_all(store, META_SHARD, &meta, &mut scan)?;
    if scan.map().is_none() {
        return Ok(None);
    }
    let mut last = META_SHARD;
    while let Some((shard, _)) = shard_after(&scan, last)? {
        let applied = applied_of(store, shard)?;
        add_all(store, shard, &applied, &mut scan)?;
        add_log(store, shard, &applied, &mut scan)?;
        last = shard;
    }
    Ok(Some(scan))
}

/// The end of the log of each replica that has data. An unreadable replica has none.
pub fn log_ends(store: &NodeStore) -> io::Result<BTreeMap<ShardId, LogEnd>> {
    let mut ends = BTreeMap::new();
    store.store().read(&mut |reads| {
        for shard in inspect::shards(reads).unwrap_or_default() {
            if let Ok(Some(LogPosition { term, index })) = inspect::log_end(reads, shard) {
                ends.insert(shard, LogEnd { term, index });
            }
        }
        Ok(())
    })?;
    Ok(ends)
}

/// Turns the store into that of a single-node cluster, and returns the new map. Nothing else may use the store meanwhile.
pub async fn rebuild(store: &NodeStore, node: NodeInfo) -> io::Result<ClusterMap> {
    rebuild_with(store, node, RecoverOptions::default()).await
}

/// [`rebuild`] with options.
pub async fn rebuild_with(
    store: &NodeStore,
    node: NodeInfo,
    options: RecoverOptions,
) -> io::Result<ClusterMap> {
    rebuild_on(store, vec![node], options).await
}

/// [`rebuild_with`] for one node or several. With several, no node may start on the store itself: see [`extract_store`].
#[doc(hidden)]
pub fn rebuild_on(
    store: &NodeStore,
    nodes: Vec<NodeInfo>,
    options: RecoverOptions,
) -> BoxFuture<'_, io::Result<ClusterMap>> {
    Box::pin(run(store, nodes, options))
}

async fn run(store: &NodeStore, nodes: Vec<NodeInfo>, options: RecoverOptions) -> io::Result<ClusterMap> {
    let mut scan = RecoveryScan::default();
    let meta = apply_log(store, META_SHARD, Plane::Meta).await?;
    if nodes.len() > 1 && !meta.level.places_shards() {
        return Err(invalid("at its cluster version, every node holds every shard"));
    }
    add_all(store, META_SHARD, &meta.applied, &mut scan)?;
    let existing = log_ends(store)?;
    let mut ends = Vec::new();
    let mut last = META_SHARD;
    while let Some((shard, plane)) = shard_after(&scan, last)? {
        if !existing.contains_key(&shard) && !options.allow_empty_shards {
            return Err(invalid(format!("it has no data of shard {shard}")));
        }
        let end = apply_log(store, shard, plane).await?;
        add_all(store, shard, &end.applied, &mut scan)?;
        ends.push(end);
        last = shard;
    }
    if let Some(map) = scan.map().filter(|_| !options.new_cluster) {
        // Remember the old cluster's nodes: the recovered node dials them, in case they return.
        store.record_former_nodes(&map.nodes).await?;
    }
    let rebuild = scan.recover_on(&nodes, &options.now()).map_err(invalid)?;
    let mut rebuild = rebuild.ok_or_else(no_map)?;
    let groups = ends
        .iter()
        .chain([&meta])
        .map(|end| new_group(&rebuild, end.shard));
    let groups = groups.collect::<io::Result<Vec<_>>>()?;
    for end in &ends {
        let rest = rewrite_records(store, end, &mut rebuild, PAGE.bytes).await?;
        submit_and_wait(store.store(), rest).await?;
    }
    let mut batch = rewrite_records(store, &meta, &mut rebuild, usize::MAX).await?;
    // Older releases identify a replica by its node id alone.
    batch.require_level(ClusterVersion::V2);
    Lineages::clear(&mut batch);
    // Delete the shards that are not in the new map. They were still being added, and no channel uses them.
    for shard in existing
        .keys()
        .filter(|shard| rebuild.map().shard(**shard).is_none())
    {
        for table in [Table::Log, Table::Meta, Table::State] {
            batch.delete_range(
                table,
                Bytes::copy_from_slice(&shard.0.to_be_bytes()),
                keys::state_end(*shard),
            );
        }
    }
    for (end, group) in ends.iter().chain([&meta]).zip(&groups) {
        reset_log(&mut batch, end, group, rebuild.incarnation());
    }
    let wait = rebuild
        .due_ms()
        .saturating_sub(options.now_ms.unwrap_or_else(now_ms));
    if wait <= CLOCK_WAIT_MS_MAX {
        tokio::time::sleep(Duration::from_millis(wait + 1)).await;
    }
    submit_and_wait(store.store(), batch).await?;
    remove_unmapped_segments(store, rebuild.map())?;
    Ok(rebuild.map().clone())
}

/// Deletes the segments of the message shards that the map lacks, since no sealer will run for them.
fn remove_unmapped_segments(store: &NodeStore, map: &ClusterMap) -> io::Result<()> {
    let Some(segments) = store.store().segments() else {
        return Ok(());
    };
    let shards = (1..=2 * SHARDS_PER_PLANE_MAX).map(ShardId);
    for shard in shards.filter(|shard| map.may_be_added(*shard)) {
        for number in segments.list(shard).into_keys() {
            segments.remove(SegmentId { shard, number })?;
        }
    }
    Ok(())
}

/// The members of a shard in the new map. The nodes that do not vote in the meta shard are its learners.
fn new_group(rebuild: &Rebuild, shard: ShardId) -> io::Result<Group> {
    let map = rebuild.map();
    let voters = map.shard(shard).map_or(&[][..], |info| &info.voters);
    let first = voters.first().ok_or_else(no_map)?;
    let first = Member::added(*first, rebuild.generation())
        .ok_or_else(|| invalid("no member ids are left: the cluster map has changed too often"))?;
    let mut group = Group::single(first);
    for node in map.nodes.iter().map(|node| node.id) {
        let id = Member { node, ..first }.id();
        if voters.contains(&node) {
            group.voters.insert(id);
        } else if shard == META_SHARD {
            group.learners.push(id);
        }
    }
    Ok(group)
}

fn no_map() -> io::Error {
    invalid("it holds no cluster map: its node never joined a cluster")
}

/// The shard after `last` in the cluster map. The map can gain message shards while the management shards are read.
fn shard_after(scan: &RecoveryScan, last: ShardId) -> io::Result<Option<(ShardId, Plane)>> {
    let mut shards = scan.map().ok_or_else(no_map)?.shards.iter();
    Ok(shards
        .find(|shard| shard.id > last)
        .map(|shard| (shard.id, shard.plane)))
}

fn applied_of(store: &NodeStore, shard: ShardId) -> io::Result<Applied> {
    let payload = load_meta(store.store(), &Health::default(), shard, Meta::Applied)?;
    payload.map_or_else(|| Ok(Applied::default()), decode_meta)
}

/// Applies all entries in a shard's log, and waits until the state is durable.
async fn apply_log(store: &NodeStore, id: ShardId, plane: Plane) -> io::Result<ShardEnd> {
    let shard = store
        .shard(id, plane, Arc::new(NoObserver))
        .await
        .map_err(invalid)?;
    let mut log = shard.log;
    let mut machine = shard.state_machine;
    let last = log.get_log_state().await?.last_log_id;
    let vote = log.get_log_reader().await.read_vote().await?;
    let mut reader = log.get_log_reader().await;
    loop {
        let (applied, _) = machine.applied_state().await?;
        let next = applied.map_or(0, |applied| applied.index + 1);
        if last.is_none_or(|last| next > last.index) {
            break;
        }
        // After the loss of a WAL, LMDB can have entries that were truncated before the state was flushed.
        let at_applied = reader.try_get_log_entries(next.saturating_sub(1)..next).await?;
        if at_applied.iter().any(|entry| Some(entry.log_id) != applied) {
            break;
        }
        let entries = reader.limited_get_log_entries(next, u64::MAX).await?;
        if entries.is_empty() {
            return Err(invalid(format!(
                "shard {id}: log entries from {next} are missing"
            )));
        }
        machine
            .apply(stream::iter(entries.into_iter().map(|entry| Ok((entry, None)))))
            .await?;
    }
    let (applied, _) = machine.applied_state().await?;
    shard.reader.state().flush(applied).await?;
    let term = |id: Option<LogId>| id.map_or(0, |id| id.leader_id.term);
    let voted = vote.map_or(0, |vote| vote.leader_id.term());
    Ok(ShardEnd {
        shard: id,
        applied: applied_of(store, id)?,
        term: voted.max(term(last)).max(term(applied)),
        level: shard.reader.state().level()?,
    })
}

/// Iterates over all records of a shard's state, in batches.
fn state_batches<'a>(
    store: &'a NodeStore,
    shard: ShardId,
    applied: &Applied,
) -> impl Iterator<Item = io::Result<Vec<(Bytes, Bytes)>>> + use<'a> {
    let (generation, mut cursor) = (applied.generation, Bytes::new());
    std::iter::from_fn(move || {
        let mut page = Ok(Vec::new());
        let read = store.store().read(&mut |reads| {
            page = StateReads::new(reads, shard, generation).next_page(&mut cursor);
            Ok(())
        });
        let page = read.map_err(Into::into).and(page).map_err(io::Error::from);
        Some(page).filter(|page| !page.as_ref().is_ok_and(Vec::is_empty))
    })
}

fn add_all(store: &NodeStore, shard: ShardId, applied: &Applied, scan: &mut RecoveryScan) -> io::Result<()> {
    for page in state_batches(store, shard, applied) {
        for (key, value) in page? {
            scan.add(shard, &key, &value).map_err(invalid)?;
        }
    }
    Ok(())
}

/// Passes the commands in a shard's log that are not applied yet to `scan`.
fn add_log(store: &NodeStore, shard: ShardId, applied: &Applied, scan: &mut RecoveryScan) -> io::Result<()> {
    let next = applied.log_id.map_or(0, |at| at.index + 1);
    let mut from = keys::log(shard, next);
    let to = keys::log_end(shard);
    loop {
        let page = store.store().scan(Table::Log, &from, &to, PAGE)?;
        let Some((last, _)) = page.last() else {
            return Ok(());
        };
        from = keys::successor(last);
        for (key, record) in &page {
            let entry = record::open(Table::Log, key, record).map_err(invalid)?;
            if let EntryPayload::Normal(command) = entry::decode(entry).map_err(invalid)?.payload {
                scan.add_command(&command.0).map_err(invalid)?;
            }
        }
    }
}

/// Rewrites the records of a shard in batches of about `bytes`. Returns the last batch, which the caller submits.
async fn rewrite_records(
    store: &NodeStore,
    end: &ShardEnd,
    rebuild: &mut Rebuild,
    bytes: usize,
) -> io::Result<Batch> {
    let shard = end.shard;
    let (state, format) = ((shard, end.applied.generation), store.level());
    let add = |batch: &mut Batch, effects: Vec<Effect>| {
        for effect in effects {
            match effect {
                Effect::Put { key, value } => put_change(batch, state, format, &key, Some(&value)),
                Effect::Delete { key } => put_change(batch, state, format, &key, None),
                _ => {}
            }
        }
    };
    let mut batch = Batch::new();
    for page in state_batches(store, shard, &end.applied) {
        for (key, value) in page? {
            add(
                &mut batch,
                rebuild.record(end.level, shard, &key, &value).map_err(invalid)?,
            );
        }
        if batch.bytes() >= bytes {
            submit_and_wait(store.store(), std::mem::take(&mut batch)).await?;
        }
    }
    add(&mut batch, rebuild.added(end.level, shard));
    Ok(batch)
}

/// Empties a shard's log as if a snapshot of its state had been installed, and replaces its members.
fn reset_log(batch: &mut Batch, end: &ShardEnd, group: &Group, incarnation: Incarnation) {
    let (shard, member) = (end.shard, group.local);
    let index = end.applied.log_id.map_or(0, |applied| applied.index);
    let index = incarnation.first_counter().max(index + 1);
    let term = (u64::from(incarnation.number()) * TERMS_PER_TICK).max(end.term + 1);
    let start_id = log_id(term, index);
    let members = Membership::new_with_defaults(vec![group.voters.clone()], group.learners.clone());
    let applied = Applied {
        log_id: Some(start_id),
        membership: StoredMembership::new(Some(start_id), members),
        ..end.applied.clone()
    };
    batch.delete_range(Table::Log, keys::log(shard, 0), keys::log_end(shard));
    batch.delete(Table::Meta, keys::meta(shard, Meta::Gathered));
    put_meta(batch, shard, Meta::Applied, &applied);
    put_meta(batch, shard, Meta::Purged, &start_id);
    put_meta(batch, shard, Meta::Committed, &start_id);
    put_meta(batch, shard, Meta::Vote, &Vote::new(term, member.id()));
    put_meta(batch, shard, Meta::Member, &member);
}
