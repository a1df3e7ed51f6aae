//! Online recovery of single shards: the commands that reconcile a shard that has lost its latest entries with the live ones.
//!
//! A recovered shard is *closed* to clients at first. Its counters restart at a tick of the wall clock, as in
//! [`incarnation`](crate::rebuild::incarnation), and its pending outbox records are dropped. Then each pair of shards of which either was
//! recovered is resynchronised through the outbox, in order with ordinary changes:
//!
//! | from | to | content |
//! |---|---|---|
//! | management | message | channels with their epochs, access lists, rosters, a floor that voids older grants; deletions of orphaned logs |
//! | message | session | an inbox reference for each channel that has changed since the recovered data |
//! | session | session | the claims to push tokens |
//!
//! Every step is bounded and idempotent, so a new leader repeats the unfinished scans. `core/src/dispatch/recovery.rs` drives them.

mod query;

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::encoding;
use throng_protocol::cluster::recovery::{RecoveryStage, ShardRecovery};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, ChannelNumber, GroupId, ShardId, UserId, UserNumber};
use throng_protocol::model::Level;
use throng_protocol::placement::{ClusterMap, Placement, Plane};

pub use self::query::{
    Name, Page, Query, decode, encode, erased_number, erasures, names, references, time_ms,
};
use crate::devices::ownership;
use crate::effect::Effects;
use crate::erasure::Batch;
use crate::limits::OUTBOX_PENDING_MAX;
use crate::outbox::{self, Delivery};
use crate::outcome::{Outcome, Stop};
use crate::rebuild::incarnation::Incarnation;
use crate::record::{
    ChannelCounterRecord, DeviceRecord, LogRecord, OutboxRecord, OutgoingRecord, Record as _,
    RecoveriesRecord, RecoveryRecord, read,
};
use crate::{ApplyError, Effect, Reply, View, keys, management, message};

/// The pending records up to which a recovery fills an outbox. The rest is left to ordinary changes.
pub(crate) const PENDING_MAX: u64 = OUTBOX_PENDING_MAX / 4;

/// A change of the meta shard's record of recoveries.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum MetaStep {
    /// Records recoveries together with their map, and issues their generations.
    Begin {
        #[serde(with = "encoding::ClusterMap")]
        map: ClusterMap,
        placement: Box<Placement>,
        planned: Vec<ShardRecovery>,
    },
    /// As the request of that name.
    Advance {
        shard: ShardId,
        tick: u32,
        stage: RecoveryStage,
        lost_users_from: Option<u64>,
    },
}

/// One step of a shard's reconciliation. Reply: `Done`, unless stated.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Step {
    /// The next records of a scan. Reply: [`Reply::Scanned`].
    Scan { scan: Scan, cursor: Bytes },
    /// Stores [`RecoveryRecord::erased_until_ms`], before the erasures that run again change the evidence for it.
    ErasedUntil(u64),
    /// On a management shard: compares some records of a message shard, which was recovered at `peer_tick` or never (0), with its own.
    Compare {
        peer: ShardId,
        peer_tick: u32,
        references: Vec<Reference>,
    },
    /// On a management shard: restores directory entries. Reply: [`Reply::Users`], the numbers whose names another user has by now.
    Adopt(Vec<(AppId, UserId, UserNumber)>),
    /// All users of a peer were adopted.
    Adopted(ShardId),
    /// Ends the resynchronisation of a peer.
    Sent { peer: ShardId, tick: u32 },
    /// Opens the shard to clients.
    Open,
}

/// A pass over some tables of a shard.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Scan {
    /// Rewrites the records of a recovered shard.
    Own,
    /// Sends a message shard its channels, with epochs of at least `tick`, and their access lists.
    Channels { peer: ShardId, tick: u32 },
    /// Sends a message shard the floors and rosters of its groups.
    Groups { peer: ShardId },
    /// Journals the channels that have changed from a log index on, for the users of the session shard at `place` among `shards`.
    Inboxes { since: u64, place: u32, shards: u32 },
    /// Repeats the messages about push tokens to a session shard.
    Tokens { peer: ShardId },
}

/// A record of a message shard that refers to a group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reference {
    pub app: AppId,
    pub group: GroupId,
    pub held: Held,
}

/// The content of a [`Reference`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Held {
    Log(Box<LogRecord>),
    /// Fences or a roster.
    Group,
    /// An entry of an access list.
    Listed(ChannelNumber, UserNumber),
    /// The tombstone of a channel.
    Deleted(ChannelNumber),
}

/// The outbox records of a resynchronisation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Resync {
    /// The records before this one were dropped or lost, so the receiver accepts a gap.
    Restart,
    /// A channel as management has it. A log keeps its epoch unless its shard was recovered.
    Channel(LogRecord),
    /// Voids a group's grants below a version.
    Floor {
        app: AppId,
        group: GroupId,
        version: u64,
    },
    /// The end of the resynchronisation.
    Done { tick: u32 },
}

impl From<Resync> for Delivery {
    fn from(resync: Resync) -> Self {
        Self::Resync(Box::new(resync))
    }
}

/// The last recovery of each shard, on the meta shard.
pub fn recoveries(view: &dyn View) -> Result<BTreeMap<ShardId, ShardRecovery>, ApplyError> {
    Ok(read::<RecoveriesRecord>(view, &keys::recoveries())?
        .unwrap_or_default()
        .shards)
}

/// The progress of any other shard.
pub fn progress(view: &dyn View) -> Result<RecoveryRecord, ApplyError> {
    Ok(read(view, &keys::recovery())?.unwrap_or_default())
}

/// The shards to which a shard of a plane sends outbox records.
pub fn peers(map: &ClusterMap, plane: Plane) -> Vec<ShardId> {
    let planes: &[Plane] = match plane {
        Plane::Meta => &[],
        Plane::Management => &[Plane::Message],
        Plane::Message => &[Plane::Message, Plane::Session],
        Plane::Session => &[Plane::Session],
    };
    planes.iter().flat_map(|plane| map.shard_ids(*plane)).collect()
}

/// The writes that close a shard and restart its counters. They are stored together with the start of its new Raft group, so no command
/// runs without them. `previous` is the shard's [`progress`]: this recovery also does the work that an earlier one has left unfinished.
pub fn begin(
    map: &ClusterMap,
    shard: ShardId,
    plane: Plane,
    tick: u32,
    previous: RecoveryRecord,
) -> Vec<Effect> {
    let (mut effects, counters) = (Effects::at(Level::FOURTH), Incarnation::at(tick));
    let record = RecoveryRecord {
        tick,
        is_closed: true,
        erased_until_ms: previous.erased_until_ms.filter(|_| previous.is_closed),
        lost_users_from: previous.lost_users_from.filter(|_| previous.is_closed),
        watermarks: previous.watermarks,
        ..RecoveryRecord::default()
    };
    effects.put(keys::recovery(), &record);
    let (acked, delivery) = (counters.first_counter(), Delivery::from(Resync::Restart));
    let restart = OutgoingRecord { delivery };
    for peer in peers(map, plane) {
        effects.put(
            keys::outbox(peer),
            &OutboxRecord {
                last: acked + 1,
                acked,
            },
        );
        effects.put(keys::outgoing(peer, acked + 1), &restart);
    }
    if plane == Plane::Management {
        let (issuer, last) = (shard, counters.channel_counter());
        effects.put(keys::channel_counter(), &ChannelCounterRecord { issuer, last });
    }
    effects.into_changes()
}

/// Applies a step to a shard of `plane`.
pub(crate) fn apply(
    view: &dyn View,
    index: u64,
    plane: Plane,
    step: &Step,
    effects: &mut Effects,
) -> Outcome {
    let stored = read::<RecoveryRecord>(view, &keys::recovery())?;
    let mut record = stored.clone().unwrap_or_default();
    let (batch, mut reply) = (&mut Batch::new(view, effects), Reply::Done);
    match step {
        Step::Scan { scan, cursor } => {
            if plane == Plane::Management && record.is_closed {
                management::recovery::drop_number_stock(batch, &mut record)?;
            }
            reply = Reply::Scanned(run(batch, index, &record, *scan, cursor)?);
        }
        Step::ErasedUntil(at_ms) => record.erased_until_ms = record.erased_until_ms.or(Some(*at_ms)),
        Step::Compare {
            peer,
            peer_tick,
            references,
        } => management::recovery::compare(batch, &record, (*peer, *peer_tick), references)?,
        Step::Adopt(users) => reply = Reply::Users(management::recovery::adopt(batch, users)?),
        Step::Adopted(peer) => drop(record.adopted.insert(*peer)),
        Step::Sent { peer, tick } if record.sent.get(peer) < Some(tick) => {
            record.sent.insert(*peer, *tick);
            send(batch, *peer, Resync::Done { tick: *tick }.into())?;
        }
        Step::Open if record.is_closed => {
            record.is_closed = false;
            if plane == Plane::Session && record.watermarks.is_empty() {
                record.watermarks = crate::query::inbox_watermarks(view)?;
            }
        }
        Step::Sent { .. } | Step::Open => {}
    }
    if stored.as_ref() != Some(&record) {
        batch.put(&keys::recovery(), &record)?;
    }
    Ok(reply)
}

fn run(
    batch: &mut Batch<'_>,
    index: u64,
    record: &RecoveryRecord,
    scan: Scan,
    cursor: &[u8],
) -> Outcome<Option<Bytes>> {
    let mut logs = management::recovery::Logs::default();
    let tables: &[u8] = match scan {
        // The proposal of a deposed leader may arrive late.
        Scan::Own if !record.is_closed => &[],
        Scan::Own => &[
            keys::GROUP,
            keys::OUTGOING,
            keys::OUTBOX_SHARE,
            keys::DEVICE,
            keys::PUSH_PROGRESS,
            keys::PUSH_ROUNDS,
        ],
        Scan::Channels { .. } => &[keys::CHANNEL, keys::LISTED],
        Scan::Groups { .. } => &[keys::GROUP_SHARD],
        Scan::Inboxes { .. } => &[keys::LOG],
        Scan::Tokens { .. } => &[keys::DEVICE, keys::TOKEN_OWNER],
    };
    batch.visit_tables(tables, cursor, |batch, key, value| match scan {
        Scan::Own => rewrite(batch, record.tick, key, value),
        Scan::Channels { peer, tick } => logs.resend(batch, peer, tick, key, value),
        Scan::Groups { peer } => management::recovery::resend_group(batch, peer, key),
        Scan::Inboxes { since, place, shards } => {
            let log = LogRecord::decode(key, value)?;
            batch.run(|view, effects| {
                Ok(message::recovery::journal_again(
                    view,
                    index,
                    &log,
                    since,
                    [place, shards],
                    effects,
                )?)
            })
        }
        Scan::Tokens { peer } => ownership::resend(batch, peer, key, value),
    })
}

fn rewrite(batch: &mut Batch<'_>, tick: u32, key: &[u8], value: &[u8]) -> Outcome<()> {
    match keys::table(key) {
        keys::GROUP => management::recovery::advance_group(batch, tick, key, value),
        keys::OUTGOING if keys::outgoing_number(key) > Some(Incarnation::at(tick).first_counter()) => Ok(()),
        // The token may have passed to another user, so the device gets no push until the registry has confirmed the claim.
        keys::DEVICE => {
            let mut device = DeviceRecord::decode(key, value)?;
            match &mut device.claim {
                Some(claim) if claim.granted => claim.granted = false,
                _ => return Ok(()),
            }
            batch.put(key, &device)
        }
        // Push restarts at the head: the messages since the recovered data were pushed already.
        _ => batch.delete(key),
    }
}

/// Queues a record, or refuses the step while the outbox is too full.
pub(crate) fn send(batch: &mut Batch<'_>, peer: ShardId, delivery: Delivery) -> Outcome<()> {
    batch.run(|view, effects| {
        let Some(slot) = outbox::reserve_within(view, peer, PENDING_MAX)? else {
            return Err(Stop::refused(
                Code::Unavailable,
                format!("too many records wait for shard {peer}"),
            ));
        };
        slot.fill(delivery, effects);
        Ok(())
    })
}

/// Checks the number of a record of a resynchronisation, and notes its start or its end.
pub(crate) fn receive(
    view: &dyn View,
    source: ShardId,
    number: u64,
    resync: &Resync,
    effects: &mut Effects,
) -> Outcome<()> {
    if *resync != Resync::Restart || number <= crate::query::inbox_position(view, source)? {
        outbox::require_next(view, source, number)?;
    }
    let mut record = progress(view)?;
    match resync {
        Resync::Restart => drop(record.resending.insert(source)),
        Resync::Done { tick } => {
            record.resending.remove(&source);
            record.received.insert(source, *tick);
        }
        Resync::Channel(_) | Resync::Floor { .. } => return Ok(()),
    }
    effects.put(keys::recovery(), &record);
    Ok(())
}

/// Whether this shard may lack state that `source` has yet to send again.
pub(crate) fn awaits_state(view: &dyn View, source: ShardId) -> Result<bool, ApplyError> {
    progress(view).map(|record| record.is_closed || record.resending.contains(&source))
}
