//! Disaster recovery: rewrites the records of a cluster's last surviving node, or of a backup.
//!
//! The latest commands may be lost while others still remember their results: clients hold message positions,
//! edges hold grants, and shards hold records from each other. All counters therefore restart at a new
//! [`incarnation`], which is derived from the wall clock, so no identifier is reused. Logs get a new epoch, which
//! makes clients discard their cached entries.
//!
//! The rewrite is pure and takes two passes over all records: [`RecoveryScan::add`], then [`Rebuild::record`]. It sets
//! absolute values, so it can be repeated after an interruption. The shards may have been saved at different moments; the submodules
//! reconcile the references between them.

mod channels;
#[doc(hidden)]
pub mod dangling;
mod repairs;
mod rosters;
#[doc(hidden)]
pub mod spread;
mod tokens;
#[doc(hidden)]
pub mod users;

use std::collections::{BTreeMap, BTreeSet};

use throng_protocol::ids::{AppId, Epoch, GroupId, NodeId, ShardId};
use throng_protocol::model::ClusterVersion;
use throng_protocol::placement::{
    ClusterMap, NodeInfo, Placement, PlacementKey, Plane, SHARDS_PER_PLANE_MAX, ShardInfo,
};
use throng_protocol::sort;

#[doc(inline)]
pub use crate::incarnation;

use self::channels::Channels;
use self::repairs::Repairs;
use self::rosters::Rosters;
use self::tokens::Tokens;
use self::users::Users;
use crate::codec::DecodeError;
use crate::command::{Cause, ClusterKey, Command, EventsCommand, MessageCommand};
#[doc(hidden)]
pub use crate::compat::rebuild::*;
use crate::effect::{Effect, Effects};
use crate::error::ApplyError;
use crate::incarnation::{ClockError, HighWater, Incarnation};
use crate::outbox::Delivery;
use crate::record::{
    ChannelCounterRecord, ClusterKeyRecord, ClusterVersionRecord, FencesRecord, GenerationRecord,
    GroupRecord, GroupTombstone, InboxRecord, LeaseHeadRecord, LogRecord, MapRecord, NumberPoolRecord,
    OutboxRecord, OutgoingRecord, PlacementRecord, Record as _, TailRecord, UnclaimedFilesRecord,
};
use crate::{keys, user_index};

/// The number of incarnation ticks that [`RecoveryScan::rebuild`] skips, since it has no clock from which to derive the incarnation.
const CLOCKLESS_TICKS: u64 = 4_096;

/// The maximum amount that [`skip_ahead`] adds to a map version or generation.
const MAP_STEP_MAX: u64 = 100;

/// The number of map versions that Raft member ids have room for. It is too small to derive the version from the clock.
const MAP_VERSIONS: u64 = 2_048;

/// The inputs of a recovery that a pure function cannot obtain by itself.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Recovery {
    /// The wall clock, Unix milliseconds.
    pub now_ms: u64,
    /// Accept a clock that contradicts the data.
    pub trust_clock: bool,
    /// The cluster key to add. Its id is replaced by the incarnation.
    key: ClusterKey,
    /// A new secret for the first cluster key, from which the cluster id is derived.
    first: Option<ClusterKey>,
}

impl Recovery {
    /// A recovery at the time `now_ms`, with a random secret for its cluster key.
    pub fn new(now_ms: u64, secret: [u8; 32]) -> Self {
        Self {
            now_ms,
            trust_clock: false,
            key: ClusterKey { id: 0, secret },
            first: None,
        }
    }

    /// Makes the result another cluster, whose id is derived from this random secret.
    #[must_use]
    pub fn as_new_cluster(self, secret: [u8; 32]) -> Self {
        let first = Some(ClusterKey { id: 0, secret });
        Self { first, ..self }
    }
}

/// The source and target shard of an outbox.
type ShardPair = (ShardId, ShardId);

/// Whether an id is that of a message shard that the map lacks: one that was added after the meta shard was saved.
fn is_added_later(map: &ClusterMap, shard: ShardId) -> bool {
    (SHARDS_PER_PLANE_MAX + 1..=2 * SHARDS_PER_PLANE_MAX).contains(&shard.0) && map.shard(shard).is_none()
}

/// Advances a map version or generation. The step shrinks as it nears [`MAP_VERSIONS`], so that repeated recoveries do not exhaust them.
fn skip_ahead(number: u64) -> u64 {
    number + (MAP_VERSIONS.saturating_sub(number) / 16).min(MAP_STEP_MAX)
}

/// Removes a record from the user index if the effects delete it. No rewrite changes the users of a record, and entries are deleted only
/// with their whole log and its part of the index.
fn unindex_deleted(key: &[u8], value: &[u8], effects: &mut Effects) -> Result<(), ApplyError> {
    let table = keys::table(key);
    let is_deletion =
        |effect: &Effect| matches!(effect, Effect::Delete { key: deleted } if deleted[..] == *key);
    if effects.level().indexes_users()
        && keys::is_indexed_by_user(table)
        && table != keys::ENTRY
        && effects.as_slice().iter().any(is_deletion)
    {
        user_index::update_record(key, Some(value), None, effects)?;
    }
    Ok(())
}

/// The result of the first pass: the parts of the surviving state that must be consistent across shards.
#[derive(Debug, Clone, Default)]
pub struct RecoveryScan {
    map: Option<ClusterMap>,
    placement: Placement,
    /// The highest generation of any replica, if one was issued.
    generation: Option<u64>,
    high_water: HighWater,
    /// The id of the first cluster key.
    first_key: Option<u32>,
    channels: Channels,
    rosters: Rosters,
    outboxes: BTreeMap<ShardPair, OutboxRecord>,
    inboxes: BTreeMap<ShardPair, u64>,
    /// The groups that management shards know, including deleted ones with a tombstone.
    managed: BTreeSet<(AppId, GroupId)>,
    /// The groups that have logs or a fence history on message shards.
    on_message_shards: BTreeSet<(AppId, GroupId)>,
    /// The version at which each existing group was created.
    created: BTreeMap<(AppId, GroupId), u64>,
    /// The time of the newest message or change, Unix milliseconds.
    newest_ms: u64,
    users: Users,
    tokens: Tokens,
    /// The highest level of any shard; 0 for the first. The meta shard may be older than those with files.
    level: u16,
    /// The bytes of each shard's keys and values.
    bytes: BTreeMap<ShardId, u64>,
}

impl RecoveryScan {
    /// Adds a record of a shard. The records of the meta shard must come first.
    pub fn add(&mut self, shard: ShardId, key: &[u8], value: &[u8]) -> Result<(), ApplyError> {
        *self.bytes.entry(shard).or_default() += (key.len() + value.len()) as u64;
        self.channels.add(shard, key, value)?;
        self.rosters.add(key, value)?;
        self.users.add(shard, key, value)?;
        let high = &mut self.high_water;
        match keys::table(key) {
            keys::MAP => self.map = Some(MapRecord::decode(key, value)?.map),
            keys::CLUSTER_KEY => {
                let id = ClusterKeyRecord::decode(key, value)?.key.id;
                self.first_key = Some(self.first_key.map_or(id, |first| first.min(id)));
                high.add_key(id);
            }
            keys::LEASE_HEAD => high.add_counter(LeaseHeadRecord::decode(key, value)?.next),
            keys::NUMBER_POOL => high.add_counter(NumberPoolRecord::decode(key, value)?.end),
            keys::CHANNEL_COUNTER => high.add_channel(ChannelCounterRecord::decode(key, value)?.last),
            keys::PLACEMENT => self.placement = PlacementRecord::decode(key, value)?.placement,
            keys::GENERATION => {
                self.generation = self
                    .generation
                    .max(Some(GenerationRecord::decode(key, value)?.last))
            }
            keys::GROUP => {
                let group = GroupRecord::decode(key, value)?;
                high.add_counter(group.version);
                high.add_epoch(group.epoch);
                self.created
                    .extend(keys::group_of(key).map(|name| (name, group.since)));
                self.managed.extend(keys::group_of(key));
            }
            keys::GROUP_TOMBSTONE => {
                let tombstone = GroupTombstone::decode(key, value)?;
                high.add_counter(tombstone.version);
                high.add_epoch(tombstone.epoch);
                self.managed.extend(keys::group_of(key));
            }
            keys::CLUSTER_VERSION => {
                self.level = self.level.max(ClusterVersionRecord::decode(key, value)?.level)
            }
            keys::FENCES => self.on_message_shards.extend(keys::group_of(key)),
            keys::LOG => {
                let LogRecord { info, epoch, .. } = LogRecord::decode(key, value)?;
                high.add_epoch(epoch);
                high.add_channel(info.number.0);
                self.on_message_shards.insert((info.app, info.group));
            }
            keys::TAIL => {
                let sent_ms = TailRecord::decode(key, value)?.last_ts.0 >> 16;
                self.newest_ms = self.newest_ms.max(sent_ms);
            }
            keys::OUTBOX => {
                if let Some(target) = keys::outbox_target(key) {
                    self.add_peer(shard, target);
                    self.outboxes
                        .insert((shard, target), OutboxRecord::decode(key, value)?);
                }
            }
            keys::DEVICE | keys::TOKEN_OWNER => self.tokens.add(shard, key, value)?,
            keys::INBOX => {
                if let Some(source) = keys::inbox_source(key) {
                    self.add_peer(shard, source);
                    self.inboxes
                        .insert((source, shard), InboxRecord::decode(key, value)?.last);
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Reserves the id of `peer`, with which `shard` has exchanged records, if it was added after the meta shard was saved. If `shard` is a
    /// management shard, also adds `peer` to the map.
    fn add_peer(&mut self, shard: ShardId, peer: ShardId) {
        let Some(map) = self.map.as_mut().filter(|map| is_added_later(map, peer)) else {
            return;
        };
        self.placement.last_added = self.placement.last_added.max(Some(peer));
        if map
            .shard(shard)
            .is_some_and(|shard| shard.plane == Plane::Management)
        {
            map.shards.push(ShardInfo {
                id: peer,
                plane: Plane::Message,
                voters: Vec::new(),
            });
            sort::sort_by_key(&mut map.shards, |shard| shard.id);
        }
    }

    /// Whether a node's replica of a shard was moving in or had moved away, and so may be far behind.
    pub fn is_in_transit(&self, shard: &ShardInfo, node: NodeId) -> bool {
        let voters = self.placement.moving.get(&shard.id).unwrap_or(&shard.voters);
        self.placement.replicas.is_some() && shard.plane != Plane::Meta && !voters.contains(&node)
    }

    /// Notes the time of a message or change that is in a shard's log but not applied yet, because the newest may exist only there.
    pub fn add_command(&mut self, command: &[u8]) -> Result<(), DecodeError> {
        let sent_ms = match Command::decode(command)? {
            Command::Message(MessageCommand::Append(message)) => message.proposed_ms,
            Command::AppendBatch(batch) => {
                let times = batch.0.iter().map(|hashed| hashed.message.proposed_ms);
                times.max().unwrap_or(0)
            }
            Command::Message(MessageCommand::Change(change)) => change.proposed_ms,
            Command::Message(MessageCommand::Rewritten(rewritten)) => rewritten.proposed_ms(),
            Command::Events(EventsCommand::Record(record)) if matches!(record.cause, Cause::Message(_)) => {
                record.proposed_ms
            }
            _ => 0,
        };
        self.newest_ms = self.newest_ms.max(sent_ms);
        Ok(())
    }

    /// The map of the cluster, if there is one.
    pub fn map(&self) -> Option<&ClusterMap> {
        self.map.as_ref()
    }

    /// The time of the newest message or change, Unix milliseconds; 0 if there is none.
    pub fn newest_ms(&self) -> u64 {
        self.newest_ms
    }

    /// The number of acknowledged outbox records that their targets have lost, such as changes of rights, access and mentions.
    pub fn lost_deliveries(&self) -> u64 {
        let lost = self.outboxes.iter().map(|(pair, outbox)| {
            let last = self.inboxes.get(pair).copied().unwrap_or_default();
            outbox.acked.saturating_sub(last)
        });
        lost.sum()
    }

    /// The incarnation that a recovery would start, or why its clock cannot be used.
    pub fn incarnation(&self, recovery: &Recovery) -> Result<Incarnation, ClockError> {
        let mut high = self.high_water;
        high.add_event(self.newest_ms);
        high.add_counter(
            self.users
                .evidence
                .last_key_value()
                .map_or(0, |(number, _)| number.0),
        );
        high.next(recovery.now_ms, recovery.trust_clock)
    }

    /// Plans a new incarnation of the cluster with one node; `None` without a map.
    pub fn recover(self, node: NodeInfo, recovery: &Recovery) -> Result<Option<Rebuild>, ClockError> {
        let incarnation = self.incarnation(recovery)?;
        let id = incarnation.number();
        let mut keys = vec![ClusterKey { id, ..recovery.key }];
        let first = self.first_key.zip(recovery.first.as_ref());
        keys.extend(first.map(|(id, key)| ClusterKey { id, ..*key }));
        Ok(self.plan(node, incarnation, keys))
    }

    /// Like [`Self::recover`], but uses no clock and adds no key: counters only move above those in the data, so two recoveries of one
    /// backup issue the same numbers. `None` without a map.
    pub fn rebuild(self, node: NodeInfo) -> Option<Rebuild> {
        let incarnation = self.high_water.skip(CLOCKLESS_TICKS)?;
        self.plan(node, incarnation, Vec::new())
    }

    fn plan(mut self, node: NodeInfo, incarnation: Incarnation, keys: Vec<ClusterKey>) -> Option<Rebuild> {
        let mut map = self.map?.with_nodes(vec![node]);
        map.version = skip_ahead(map.version);
        let mut placement = Placement::default();
        placement.closed = self.placement.closed;
        placement.last_added = self.placement.last_added;
        placement.pools = self.placement.pools;
        placement.tenants = self.placement.tenants;
        placement.pools.retain(|shard, _| map.shard(*shard).is_some());
        let now_ms = incarnation::start_ms(incarnation.number().into());
        self.channels.keep_later_retention(&self.outboxes, &self.inboxes);
        self.channels.resolve(&self.created, &self.inboxes, now_ms);
        let mut rebuild = Rebuild {
            generation: self
                .generation
                .map_or(map.version, |last| skip_ahead(last.saturating_add(1))),
            placement,
            repairs: Repairs::new(self.users, &map, incarnation),
            map,
            incarnation,
            version: incarnation.first_counter(),
            epoch: Epoch(incarnation.number() + u32::from(self.channels.has_obsolete())),
            channels: self.channels,
            rosters: self.rosters,
            first_key: self.first_key,
            keys,
            outboxes: self.outboxes,
            inboxes: self.inboxes,
            unmanaged: self
                .on_message_shards
                .difference(&self.managed)
                .cloned()
                .collect(),
            created: self.created,
            tokens: self.tokens,
            may_have_files: ClusterVersion::new(self.level).is_some_and(ClusterVersion::stores_files),
        };
        rebuild.reconcile();
        Some(rebuild)
    }
}

/// The plan of a recovery, which rewrites the records in the second pass.
#[derive(Debug, Clone)]
pub struct Rebuild {
    map: ClusterMap,
    placement: Placement,
    generation: u64,
    incarnation: Incarnation,
    /// The version of every group.
    version: u64,
    /// The epoch of every group and channel.
    epoch: Epoch,
    channels: Channels,
    rosters: Rosters,
    first_key: Option<u32>,
    /// The cluster keys to write.
    keys: Vec<ClusterKey>,
    may_have_files: bool,
    repairs: Repairs,
    outboxes: BTreeMap<ShardPair, OutboxRecord>,
    inboxes: BTreeMap<ShardPair, u64>,
    /// Groups that only message shards know.
    unmanaged: Vec<(AppId, GroupId)>,
    created: BTreeMap<(AppId, GroupId), u64>,
    tokens: Tokens,
}

impl Rebuild {
    /// The map of the recovered cluster.
    pub fn map(&self) -> &ClusterMap {
        &self.map
    }

    /// The new incarnation.
    pub fn incarnation(&self) -> Incarnation {
        self.incarnation
    }

    /// When the clock reaches the new counters, Unix milliseconds. The recovery must not finish earlier, or the next one could pick the
    /// same tick.
    pub fn due_ms(&self) -> u64 {
        incarnation::start_ms(self.epoch.0.into())
    }

    /// The generation of the recovered node's Raft member id.
    pub fn generation(&self) -> u64 {
        self.generation
    }

    /// Makes the sender and the receiver of each outbox agree on the delivered records.
    fn reconcile(&mut self) {
        for ((source, target), outbox) in &mut self.outboxes {
            // Session shards send only messages about push tokens, whose owners are decided anew.
            if self
                .map
                .shard(*source)
                .is_some_and(|shard| shard.plane == Plane::Session)
                || is_added_later(&self.map, *target)
            {
                outbox.acked = outbox.last;
            }
        }
        for (pair, last) in &mut self.inboxes {
            let outbox = self
                .outboxes
                .entry(*pair)
                .or_insert(OutboxRecord { last: 0, acked: 0 });
            if *last > outbox.last {
                // The sender has lost its last records, and the receiver has them.
                *outbox = OutboxRecord {
                    last: *last,
                    acked: *last,
                };
            }
        }
        for (pair, outbox) in &self.outboxes {
            let last = self.inboxes.entry(*pair).or_default();
            *last = (*last).max(outbox.acked);
        }
    }

    /// The effects that rewrite one record of a shard at cluster version `level`.
    pub fn record(
        &mut self,
        level: ClusterVersion,
        shard: ShardId,
        key: &[u8],
        value: &[u8],
    ) -> Result<Vec<Effect>, ApplyError> {
        let mut effects = Effects::at(level);
        let out = &mut effects;
        match keys::table(key) {
            _ if self.repairs.remove(shard, key, value, out)? => {}
            keys::MAP => out.put(
                key,
                &MapRecord {
                    map: self.map.clone(),
                },
            ),
            keys::CLUSTER_KEY => {
                // The first key identifies the cluster. Those of earlier recoveries are superseded.
                let id = ClusterKeyRecord::decode(key, value)?.key.id;
                if Some(id) != self.first_key && !self.keys.is_empty() {
                    out.delete(key);
                }
            }
            // Forget each shard's last lease. Otherwise a shard could reuse its request id, and get a range that it has already issued.
            keys::LEASE => out.delete(key),
            // Push restarts at the head: its positions belong to the old logs, and a backup's messages were pushed long ago.
            keys::PUSH_PROGRESS | keys::PUSH_ROUNDS => out.delete(key),
            keys::NUMBER_POOL => {
                let ranges = Vec::new();
                let pool = NumberPoolRecord::decode(key, value)?;
                out.put(key, &NumberPoolRecord { ranges, ..pool });
            }
            keys::GROUP | keys::GROUP_TOMBSTONE => self.group(key, value, out)?,
            // The data may lack the revocation of a code, its uses, and kicks.
            keys::INVITATION => out.delete(key),
            keys::PLACEMENT => out.delete(key),
            keys::RECOVERIES | keys::RECOVERY => out.delete(key),
            keys::GENERATION => out.put(
                key,
                &GenerationRecord {
                    last: self.generation,
                },
            ),
            keys::FENCES => out.put(key, &self.revoke_all_grants()),
            keys::DEVICE | keys::TOKEN_OWNER => self.tokens.rewrite(key, value, out)?,
            keys::INBOX_BLOCK => self.inbox_block(key, value, out)?,
            keys::GROUP_SETTINGS => self.group_settings(key, value, out)?,
            // The new floor covers all fences.
            keys::FENCE | keys::FENCED_USER => out.delete(key),
            // Outbox records may be dropped below. The remaining ones count towards no quota.
            keys::OUTBOX_SHARE => out.delete(key),
            keys::OUTGOING => {
                let target = keys::outgoing_target(key).unwrap_or_default();
                let acked = self
                    .outboxes
                    .get(&(shard, target))
                    .map_or(0, |outbox| outbox.acked);
                let mut record = OutgoingRecord::decode(key, value)?;
                if keys::outgoing_number(key).is_some_and(|number| number <= acked) {
                    out.delete(key);
                } else if self.rebase_delivery(&mut record.delivery) {
                    out.put(key, &record);
                }
            }
            _ => self.channels.rewrite(key, value, out)?,
        }
        unindex_deleted(key, value, out)?;
        Ok(effects.into_changes())
    }

    /// Moves a group or its tombstone to the new version and epoch, which no edge or client can have seen.
    fn group(&self, key: &[u8], value: &[u8], effects: &mut Effects) -> Result<(), ApplyError> {
        let version = self.version;
        let epoch = self.epoch;
        if keys::table(key) == keys::GROUP_TOMBSTONE {
            effects.put(key, &GroupTombstone { version, epoch });
            return Ok(());
        }
        let group = GroupRecord::decode(key, value)?;
        let group = GroupRecord {
            version,
            fenced: version,
            private: self.channels.private_count(key),
            epoch,
            ..group
        };
        effects.put(key, &group);
        Ok(())
    }

    /// Removes notification settings unless their group exists. Those of a lost group could match the next group of its name, or block
    /// writes for the previous one.
    fn group_settings(&self, key: &[u8], value: &[u8], effects: &mut Effects) -> Result<(), ApplyError> {
        let since = crate::record::GroupSettingsRecord::decode(key, value)?
            .settings
            .since;
        if let Some((number, app, group)) = keys::group_settings_of(key) {
            let follower = keys::follower(&app, &group, number);
            if self.created.get(&(app, group)) != Some(&since) {
                effects.delete(key);
                effects.delete(follower);
            }
        }
        Ok(())
    }

    /// Adapts a pending delivery to the new versions and epochs. Returns whether it was rewritten.
    fn rebase_delivery(&self, delivery: &mut Delivery) -> bool {
        match delivery {
            Delivery::OpenChannel {
                info, epoch, floor, ..
            } => {
                *epoch = self.epoch_of(info.number);
                *floor = self.version;
            }
            Delivery::DeleteGroup { version, .. } => *version = self.version,
            // The session shard has released these names, so no erasure would remove the mentions.
            Delivery::Mention { app, users, .. } => users.retain(|user| !self.repairs.is_erased(app, user)),
            // The state that it carries is superseded.
            Delivery::Resync(resync) => **resync = crate::record::delivery::Resync::Done { tick: 0 },
            // An update for a lost log would block the outbox. Its channel no longer exists, so send a deletion, which is idempotent.
            Delivery::Access {
                app,
                group,
                channel,
                version,
                ..
            }
            | Delivery::Archive {
                app,
                group,
                channel,
                version,
                ..
            }
            | Delivery::Retain {
                app,
                group,
                channel,
                version,
                ..
            } if !self.channels.exists(*channel) && !self.channels.has_log(*channel) => {
                *delivery = Delivery::Delete {
                    app: app.clone(),
                    group: group.clone(),
                    channel: *channel,
                    version: *version,
                };
            }
            _ => return false,
        }
        true
    }

    /// Fence bounds that void all earlier grants, because a user whose removal was lost may still hold one.
    fn revoke_all_grants(&self) -> FencesRecord {
        FencesRecord {
            floor: self.version,
            last: self.version,
            count: 0,
            rights: 0,
            badges: 0,
        }
    }

    /// The records that a shard gets in addition to its rewritten ones: counters, outbox positions, and state derived from other shards.
    pub fn added(&self, level: ClusterVersion, shard: ShardId) -> Vec<Effect> {
        let min = if self.repairs.has_erasures() {
            ClusterVersion::V3
        } else {
            level
        };
        let mut effects = Effects::at(self.rosters.level(shard, level).max(min));
        if effects.level() > level {
            let level = effects.level().number();
            effects.put(keys::cluster_version(), &ClusterVersionRecord { level });
        }
        self.put_counters(shard, &mut effects);
        for ((source, target), outbox) in &self.outboxes {
            if *source == shard {
                effects.put(keys::outbox(*target), outbox);
            }
        }
        for ((source, target), last) in &self.inboxes {
            if *target == shard {
                effects.put(keys::inbox(*source), &InboxRecord { last: *last });
            }
        }
        let is_local = |app, group| {
            let owner = self.map.shard_of(PlacementKey::Group(app, group));
            owner.is_some_and(|owner| owner.id == shard)
        };
        for (app, group) in self.unmanaged.iter().filter(|(app, group)| is_local(app, group)) {
            // A new group of this name continues from the tombstone's version and epoch.
            let version = self.version;
            let epoch = self.epoch;
            effects.put(
                keys::group_tombstone(app, group),
                &GroupTombstone { version, epoch },
            );
        }
        self.repairs.put(&self.map, shard, &mut effects);
        self.put_logs(shard, &mut effects);
        self.put_rosters(shard, &mut effects);
        effects.into_changes()
    }

    /// Writes the counters of a shard, also those that it has never used, the placement record, the cluster keys and the mark of unclaimed files.
    fn put_counters(&self, shard: ShardId, effects: &mut Effects) {
        let info = self.map.shards.iter().find(|info| info.id == shard);
        match info.map(|info| info.plane) {
            Some(Plane::Meta) => {
                let next = self.incarnation.first_counter();
                effects.put(keys::lease_head(), &LeaseHeadRecord { next });
                if self.placement != Placement::default() && effects.level().places_shards() {
                    let placement = self.placement.clone();
                    effects.put(keys::placement(), &PlacementRecord { placement });
                }
                if self.may_have_files {
                    effects.put(keys::unclaimed_files(), &UnclaimedFilesRecord {});
                }
                for key in &self.keys {
                    effects.put(keys::cluster_key(key.id), &ClusterKeyRecord { key: key.clone() });
                }
            }
            Some(Plane::Management) => {
                let (issuer, last) = (shard, self.incarnation.channel_counter());
                effects.put(keys::channel_counter(), &ChannelCounterRecord { issuer, last });
            }
            _ => {}
        }
    }
}
