//! Disaster recovery: rewrites the records of a cluster's last surviving node, or of a backup.
//!
//! The latest commands may be lost while others still remember their results: clients hold message positions,
//! edges hold grants, and shards hold records from each other. All counters therefore advance far beyond any
//! value that may have been lost, so no identifier is reused. Logs get a new epoch, which makes clients
//! discard their cached entries.
//!
//! The rewrite is pure and takes two passes over all records: [`Remains::add`], then [`Rebuild::record`].

use std::collections::{BTreeMap, BTreeSet};

use throng_protocol::ids::{AppId, ChannelNumber, Epoch, GroupId, ShardId};
use throng_protocol::model::Level;
use throng_protocol::placement::{ClusterMap, NodeInfo, PlacementKey};

use crate::codec::DecodeError;
use crate::command::MessageCommand;
use crate::effect::Effects;
use crate::message::open::empty_tail;
use crate::outbox::Delivery;
use crate::record::{
    ChannelCounterRecord, ChannelRecord, FencesRecord, GoneGroupRecord, GroupRecord, InboxRecord,
    LeaseHeadRecord, LogRecord, MapRecord, NumberStockRecord, OutboxRecord, OutgoingRecord, Record as _,
    TailRecord,
};
use crate::{ApplyError, Command, Effect, keys};

/// Groups go on from the next multiple of this version. A group that changes a thousand times a second takes weeks for as many.
const VERSIONS: u64 = 1 << 32;

/// By how much the numbers of users go on later.
const USERS: u64 = 1 << 32;

/// By how much those of channels do, of each management shard.
const CHANNELS: u64 = 1 << 20;

/// By how much the epochs of logs do: a channel that is deleted and made anew takes one.
const EPOCHS: u32 = 1_000;

/// By how much the version of the map does.
const MAPS: u64 = 100;

/// With what a log begins that is lost as a whole: later than any epoch it can have had.
const ANEW: Epoch = Epoch(2 * EPOCHS);

/// From one shard to another.
type Way = (ShardId, ShardId);

/// What is left of a cluster, as far as its shards have to agree about it.
#[derive(Debug, Clone, Default)]
pub struct Remains {
    map: Option<ClusterMap>,
    /// The highest version of any group.
    version: u64,
    outboxes: BTreeMap<Way, OutboxRecord>,
    inboxes: BTreeMap<Way, u64>,
    /// Groups that management knows, and those that message shards know.
    managed: BTreeSet<(AppId, GroupId)>,
    heard_of: BTreeSet<(AppId, GroupId)>,
    /// Channels whose log is there, or is about to be begun.
    logs: BTreeSet<ChannelNumber>,
    /// When the newest message was sent, Unix milliseconds.
    newest_ms: u64,
}

impl Remains {
    /// Takes a record of a shard into account.
    pub fn add(&mut self, shard: ShardId, key: &[u8], value: &[u8]) -> Result<(), ApplyError> {
        match keys::table(key) {
            keys::MAP => self.map = Some(MapRecord::decode(key, value)?.map),
            keys::GROUP => {
                self.version = self.version.max(GroupRecord::decode(key, value)?.version);
                self.managed.extend(keys::group_of(key));
            }
            keys::GONE_GROUP => {
                self.version = self.version.max(GoneGroupRecord::decode(key, value)?.version);
                self.managed.extend(keys::group_of(key));
            }
            keys::FENCES => self.heard_of.extend(keys::group_of(key)),
            keys::LOG => {
                let info = LogRecord::decode(key, value)?.info;
                self.logs.insert(info.number);
                self.heard_of.insert((info.app, info.group));
            }
            keys::OUTGOING => {
                if let Delivery::OpenChannel { info, .. } = OutgoingRecord::decode(key, value)?.delivery {
                    self.logs.insert(info.number);
                }
            }
            keys::TAIL => {
                let sent = TailRecord::decode(key, value)?.last_ts.0 >> 16;
                self.newest_ms = self.newest_ms.max(sent);
            }
            keys::OUTBOX => {
                if let Some(target) = keys::outbox_target(key) {
                    self.outboxes
                        .insert((shard, target), OutboxRecord::decode(key, value)?);
                }
            }
            keys::INBOX => {
                if let Some(source) = keys::inbox_source(key) {
                    self.inboxes
                        .insert((source, shard), InboxRecord::decode(key, value)?.last);
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Takes a command into account that a shard's log holds and that is not applied yet: the newest messages may be among these alone.
    pub fn add_command(&mut self, command: &[u8]) -> Result<(), DecodeError> {
        let sent = match Command::decode(command)? {
            Command::Message(MessageCommand::Append(message)) => message.proposed_ms,
            Command::Message(MessageCommand::Change(change)) => change.proposed_ms,
            _ => 0,
        };
        self.newest_ms = self.newest_ms.max(sent);
        Ok(())
    }

    /// The map of the cluster, if there is one.
    pub fn map(&self) -> Option<&ClusterMap> {
        self.map.as_ref()
    }

    /// When the newest message was sent, Unix milliseconds; 0 if there is none.
    pub fn newest_ms(&self) -> u64 {
        self.newest_ms
    }

    /// How many changes a shard has told another that are missing there: of rights, access and mentions.
    pub fn untold(&self) -> u64 {
        let lost = self.outboxes.iter().map(|(way, outbox)| {
            let last = self.inboxes.get(way).copied().unwrap_or_default();
            outbox.acked.saturating_sub(last)
        });
        lost.sum()
    }

    /// How the cluster goes on with one node; `None` without a map.
    pub fn rebuild(self, node: NodeInfo) -> Option<Rebuild> {
        let mut map = self.map?.with_nodes(vec![node]);
        map.version += MAPS;
        let mut rebuild = Rebuild {
            map,
            version: (self.version / VERSIONS + 1) * VERSIONS,
            outboxes: self.outboxes,
            inboxes: self.inboxes,
            unmanaged: self.heard_of.difference(&self.managed).cloned().collect(),
            logs: self.logs,
            begun: Vec::new(),
        };
        rebuild.reconcile();
        Some(rebuild)
    }
}

/// How a cluster goes on.
#[derive(Debug, Clone)]
pub struct Rebuild {
    map: ClusterMap,
    version: u64,
    outboxes: BTreeMap<Way, OutboxRecord>,
    inboxes: BTreeMap<Way, u64>,
    /// Groups that only message shards know.
    unmanaged: Vec<(AppId, GroupId)>,
    logs: BTreeSet<ChannelNumber>,
    /// Channels whose log is lost as a whole, and begins anew.
    begun: Vec<ChannelRecord>,
}

impl Rebuild {
    /// The map from now on.
    pub fn map(&self) -> &ClusterMap {
        &self.map
    }

    /// Has both ends of each way between shards agree on what was told.
    fn reconcile(&mut self) {
        for (way, last) in &mut self.inboxes {
            let outbox = self
                .outboxes
                .entry(*way)
                .or_insert(OutboxRecord { last: 0, acked: 0 });
            if *last > outbox.last {
                // The sender has lost its last records, and the receiver has them.
                *outbox = OutboxRecord {
                    last: *last,
                    acked: *last,
                };
            }
        }
        for (way, outbox) in &self.outboxes {
            let last = self.inboxes.entry(*way).or_default();
            *last = (*last).max(outbox.acked);
        }
    }

    /// What becomes of a record of a shard of a level. Management shards come before message shards.
    pub fn record(
        &mut self,
        level: Level,
        shard: ShardId,
        key: &[u8],
        value: &[u8],
    ) -> Result<Vec<Effect>, ApplyError> {
        let mut effects = Effects::at(level);
        let put = &mut effects;
        match keys::table(key) {
            keys::MAP => put.put(
                key,
                &MapRecord {
                    map: self.map.clone(),
                },
            ),
            keys::LEASE_HEAD => {
                let next = LeaseHeadRecord::decode(key, value)?.next.saturating_add(USERS);
                put.put(key, &LeaseHeadRecord { next });
            }
            // A shard may ask again with the number of a request that was answered to another one.
            keys::LEASE => put.delete(key),
            keys::NUMBER_STOCK => {
                let ranges = Vec::new();
                let stock = NumberStockRecord::decode(key, value)?;
                put.put(key, &NumberStockRecord { ranges, ..stock });
            }
            keys::GROUP | keys::GONE_GROUP => self.group(key, value, put)?,
            keys::CHANNEL => {
                let channel = ChannelRecord::decode(key, value)?;
                if !self.logs.contains(&channel.info.number) {
                    self.begun.push(channel);
                }
            }
            keys::CHANNEL_COUNTER => {
                let counter = ChannelCounterRecord::decode(key, value)?;
                let last = counter.last.saturating_add(CHANNELS);
                put.put(key, &ChannelCounterRecord { last, ..counter });
            }
            keys::LOG => {
                let log = LogRecord::decode(key, value)?;
                put.put(keys::fences(&log.info.app, &log.info.group), &self.all_void());
                let epoch = later(log.epoch);
                put.put(key, &LogRecord { epoch, ..log });
            }
            keys::FENCES => put.put(key, &self.all_void()),
            // The floor stands for all of them.
            keys::FENCE | keys::FENCED_USER => put.delete(key),
            keys::OUTGOING => {
                let target = keys::outgoing_target(key).unwrap_or_default();
                let acked = self
                    .outboxes
                    .get(&(shard, target))
                    .map_or(0, |outbox| outbox.acked);
                let mut record = OutgoingRecord::decode(key, value)?;
                if keys::outgoing_number(key).is_some_and(|number| number <= acked) {
                    put.delete(key);
                } else if self.raise(&mut record.delivery) {
                    put.put(key, &record);
                }
            }
            _ => {}
        }
        Ok(effects.into_changes())
    }

    /// A group, there or gone, goes on from a version and an epoch that nobody can have heard of.
    fn group(&self, key: &[u8], value: &[u8], effects: &mut Effects) -> Result<(), ApplyError> {
        let version = self.version;
        if keys::table(key) == keys::GONE_GROUP {
            let epoch = later(GoneGroupRecord::decode(key, value)?.epoch);
            effects.put(key, &GoneGroupRecord { version, epoch });
            return Ok(());
        }
        let group = GroupRecord::decode(key, value)?;
        let group = GroupRecord {
            version,
            fenced: version,
            epoch: later(group.epoch),
            ..group
        };
        effects.put(key, &group);
        Ok(())
    }

    /// Has what waits to be told say the numbers of from now on. Tells whether there are any.
    fn raise(&self, delivery: &mut Delivery) -> bool {
        match delivery {
            Delivery::OpenChannel { epoch, floor, .. } => (*epoch, *floor) = (later(*epoch), self.version),
            Delivery::DeleteGroup { version, .. } => *version = self.version,
            _ => return false,
        }
        true
    }

    /// Nothing that members were granted before counts: whoever was removed by a command that is lost here may still hold it.
    fn all_void(&self) -> FencesRecord {
        FencesRecord {
            floor: self.version,
            last: self.version,
            count: 0,
            rights: 0,
            badges: 0,
        }
    }

    /// What a shard has besides, whatever was there before: what it has told others and heard of them, and what only others know.
    pub fn added(&self, level: Level, shard: ShardId) -> Vec<Effect> {
        let mut effects = Effects::at(level);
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
        let is_of = |app, group| {
            let of = self.map.shard_of(PlacementKey::Group(app, group));
            of.is_some_and(|of| of.id == shard)
        };
        for (app, group) in self.unmanaged.iter().filter(|(app, group)| is_of(app, group)) {
            // One that is made anew under the name goes on from there.
            let (version, epoch) = (self.version, ANEW);
            effects.put(keys::gone_group(app, group), &GoneGroupRecord { version, epoch });
        }
        for channel in self.begun.iter().filter(|channel| channel.info.shard == shard) {
            let info = channel.info.clone();
            effects.put(keys::fences(&info.app, &info.group), &self.all_void());
            effects.put(keys::tail(info.number), &empty_tail(level));
            let log = LogRecord {
                epoch: ANEW,
                archived: channel.archived,
                retention: channel.retention,
                private: channel.access.private,
                // Whom a private channel lets in by a role, it learns with the next change of that.
                badges: Vec::new(),
                info,
            };
            effects.put(keys::log(log.info.number), &log);
        }
        effects.into_changes()
    }
}

fn later(epoch: Epoch) -> Epoch {
    Epoch(epoch.0.saturating_add(EPOCHS))
}
