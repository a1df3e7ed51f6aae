//! One presence lane: an edge's online users of a session shard in one direction, and events for those users in the other.

use std::collections::BTreeSet;
use std::pin::{Pin, pin};
use std::sync::Arc;

use throng_protocol::cluster::inbox::{INBOX_SINCE, InboxUpdate};
use throng_protocol::cluster::{
    self, ADDRESS_BYTES_MAX, DEVICE_READS_PER_FRAME, PRESENCE_HEARTBEAT, PeerId, PresenceEvent,
    PresenceRequest, REACTION_NOTICES_SINCE, Refusal, SIGN_OUTS_SINCE,
};
use throng_protocol::ids::{ShardId, UserNumber};
use throng_protocol::placement::Plane;
use throng_state::query;
use throng_transport::cluster::{LaneReadError, LaneReader, LaneWriteError, LaneWriter};
use tokio::task::yield_now;
use tokio::time::{Instant, sleep_until, timeout};

use super::registry::{EdgePresence, Presence};
use crate::cluster::Cluster;
use crate::limits::{INBOX_HINTS_BATCH, SIGN_OUTS_BATCH};
use crate::shard::inbox_updates::Lagged;
use crate::shard::replica::Replica;

/// Why a presence lane ended abnormally.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PresenceError {
    #[error(transparent)]
    Read(#[from] LaneReadError),
    #[error(transparent)]
    Write(#[from] LaneWriteError),
    #[error(transparent)]
    Decode(#[from] cluster::ClusterDecodeError),
    #[error("the lane does not begin with `Open`, or repeats it")]
    Unopened,
    #[error("the edge's address is too long")]
    AddressTooLong,
    #[error("the replica has stopped")]
    Stopped,
}

/// The online users of one lane. Dropping it unregisters them.
struct Users<'a> {
    cluster: &'a Cluster,
    presence: &'a Presence,
    shard: ShardId,
    edge_presence: Arc<EdgePresence>,
    /// This lane's share of the gauge of online users.
    counted: i64,
    /// The online users who may have missed an inbox update, and get a hint.
    pending_hints: BTreeSet<UserNumber>,
}

impl<'a> Users<'a> {
    fn new(cluster: &'a Cluster, presence: &'a Presence, shard: ShardId, edge: PeerId) -> Self {
        cluster.counters().presence_lanes.inc();
        Self {
            cluster,
            presence,
            shard,
            edge_presence: presence.open(shard, edge),
            counted: 0,
            pending_hints: BTreeSet::new(),
        }
    }
}

impl Drop for Users<'_> {
    fn drop(&mut self) {
        self.presence.close(self.shard, &self.edge_presence);
        self.cluster.counters().online.dec_by(self.counted);
        self.cluster.counters().presence_lanes.dec();
    }
}

/// Serves a lane until the edge finishes it, or until this node loses the leadership of its shard.
pub(crate) async fn serve(
    cluster: &Cluster,
    presence: &Presence,
    edge: PeerId,
    version: u16,
    mut writer: LaneWriter,
    mut reader: LaneReader,
) -> Result<(), PresenceError> {
    let replica = match reader.next().await? {
        Some(request) => match cluster::decode_at(&request, version)? {
            PresenceRequest::Open { shard } => cluster.replica_of(shard, Plane::Session),
            _ => return Err(PresenceError::Unopened),
        },
        None => return Ok(()),
    };
    let Ok(replica) = replica else { return Ok(()) };
    if !leads(&replica).await {
        return Ok(());
    }
    writer
        .write_one(cluster::encode_at(&PresenceEvent::Opened, version))
        .await?;
    let mut users = Users::new(cluster, presence, replica.shard(), edge);
    let edge_presence = Arc::clone(&users.edge_presence);
    let inbox_updates = replica.inbox_updates().subscribe();
    let mut leadership = replica.handle().watch_leadership();
    let mut keepalive = Keepalive {
        replica: &replica,
        version,
        due: Instant::now() + PRESENCE_HEARTBEAT,
    };
    loop {
        tokio::select! {
            request = reader.next() => match request? {
                Some(request) => {
                    let handled = users.handle(&replica, cluster::decode_at(&request, version)?);
                    keepalive.during(pin!(handled), &mut writer).await??;
                }
                None => return Ok(()),
            },
            () = edge_presence.wait_for_events() => users.write_events(&mut writer, version).await?,
            update = inbox_updates.next() => match update {
                Ok(update) => write_inboxes(&mut writer, version, edge_presence.filter_update(&update)).await?,
                Err(Lagged) => users.pending_hints.extend(edge_presence.users()),
            },
            () = std::future::ready(()), if !users.pending_hints.is_empty() => {
                let hints = keepalive.during(pin!(users.next_hints(&replica)), &mut writer).await?;
                let hints = hints.map_err(|_| PresenceError::Stopped)?;
                write_inboxes(&mut writer, version, hints).await?;
                yield_now().await;
            }
            // An error means that the Raft group has stopped.
            changed = leadership.changed() => if changed.is_err() || !leads(&replica).await {
                return Ok(());
            },
            () = sleep_until(keepalive.due) => if !keepalive.send(&mut writer).await? {
                return Ok(());
            },
        }
    }
}

/// The heartbeat of a lane.
struct Keepalive<'a> {
    replica: &'a Replica,
    version: u16,
    due: Instant,
}

impl Keepalive<'_> {
    /// Returns false if the replica no longer leads. A leader that was deposed during a partition sees no leadership change.
    async fn send(&mut self, writer: &mut LaneWriter) -> Result<bool, LaneWriteError> {
        if !leads(self.replica).await {
            return Ok(false);
        }
        writer
            .write_one(cluster::encode_at(&PresenceEvent::Leading, self.version))
            .await?;
        self.due = Instant::now() + PRESENCE_HEARTBEAT;
        Ok(true)
    }

    /// Keeps the lane alive while a read waits for the disk.
    async fn during<T>(
        &mut self,
        mut read: Pin<&mut (dyn Future<Output = T> + Send + '_)>,
        writer: &mut LaneWriter,
    ) -> Result<T, PresenceError> {
        loop {
            tokio::select! {
                biased;
                result = &mut read => return Ok(result),
                () = sleep_until(self.due) => if !self.send(writer).await? {
                    return Err(PresenceError::Stopped);
                },
            }
        }
    }
}

async fn write_inboxes(
    writer: &mut LaneWriter,
    version: u16,
    update: InboxUpdate,
) -> Result<(), LaneWriteError> {
    if update.users.is_empty() || version < INBOX_SINCE {
        return Ok(());
    }
    let event = PresenceEvent::Inbox(Box::new(update));
    writer.write_one(cluster::encode_at(&event, version)).await
}

/// Whether a lease check succeeds within one keepalive interval. Waiting longer would make the edge treat the lane as dead.
async fn leads(replica: &Replica) -> bool {
    timeout(PRESENCE_HEARTBEAT, replica.check_lease())
        .await
        .is_ok_and(|leased| leased.is_ok())
}

impl Users<'_> {
    async fn handle(&mut self, replica: &Replica, request: PresenceRequest) -> Result<(), PresenceError> {
        match request {
            PresenceRequest::Open { .. } => return Err(PresenceError::Unopened),
            PresenceRequest::Online { users } => {
                let omitted = self.edge_presence.set_online(&users);
                if omitted > 0 {
                    let shard = self.shard;
                    tracing::warn!(%shard, left_out = omitted, "an edge exceeds the limit of online users; the excess users receive no signals");
                }
                // Do this after `set_online`, so that a concurrent sign-out is either already in the state or finds the user online.
                self.queue_sign_outs(replica, &users)
                    .await
                    .map_err(|_| PresenceError::Stopped)?;
                let online = users.iter().filter(|user| self.edge_presence.is_online(**user));
                self.pending_hints.extend(online);
            }
            PresenceRequest::Offline { users } => {
                self.edge_presence.set_offline(&users);
                for user in &users {
                    self.pending_hints.remove(user);
                }
            }
            PresenceRequest::Activity { active, idle } => self.edge_presence.set_activity(&active, &idle),
            PresenceRequest::Read(reads) => {
                self.presence
                    .forward_reads(self.shard, &self.edge_presence, &reads)
            }
            PresenceRequest::FollowReads => self.edge_presence.follow_reads(),
            PresenceRequest::At(location) => {
                if location.address.as_ref().map_or(0, String::len) > ADDRESS_BYTES_MAX {
                    return Err(PresenceError::AddressTooLong);
                }
                self.edge_presence.set_location(location);
            }
        }
        let count = i64::try_from(self.edge_presence.count()).unwrap_or(i64::MAX);
        self.cluster.counters().online.inc_by(count - self.counted);
        self.counted = count;
        Ok(())
    }

    /// Queues the stored sign-outs of users who have come online. The lease check that opened the lane waited for the commands of
    /// earlier leaders to be applied.
    async fn queue_sign_outs(&self, replica: &Replica, users: &[UserNumber]) -> Result<(), Refusal> {
        for chunk in users.chunks(SIGN_OUTS_BATCH) {
            let times: Vec<Option<u64>> = replica
                .read(|view| {
                    chunk
                        .iter()
                        .map(|user| query::signed_out_ms(view, *user))
                        .collect()
                })
                .await?;
            for (user, at_ms) in chunk.iter().zip(times) {
                if let Some(at_ms) = at_ms {
                    self.edge_presence.queue_sign_out(*user, at_ms);
                }
            }
        }
        Ok(())
    }

    /// Builds the hints, with the current inbox versions, for the next batch of `pending_hints` users. These users are already online, so
    /// any later change reaches them as an update.
    async fn next_hints(&mut self, replica: &Replica) -> Result<InboxUpdate, Refusal> {
        let users = std::iter::from_fn(|| self.pending_hints.pop_first());
        let users: Vec<UserNumber> = users.take(INBOX_HINTS_BATCH).collect();
        let mut versions: Vec<(UserNumber, u64)> = replica
            .read(|view| {
                users
                    .iter()
                    .map(|user| Ok((*user, query::inbox_version(view, *user)?)))
                    .collect()
            })
            .await?;
        versions.retain(|(_, version)| *version > 0);
        Ok(InboxUpdate::hints(versions))
    }

    /// Writes all queued events: sign-outs, read positions, list changes, changes for receipts, reactions and signals.
    async fn write_events(&self, writer: &mut LaneWriter, version: u16) -> Result<(), LaneWriteError> {
        let sign_outs = self.edge_presence.take_sign_outs();
        for chunk in sign_outs
            .chunks(SIGN_OUTS_BATCH)
            .filter(|_| version >= SIGN_OUTS_SINCE)
        {
            let event = PresenceEvent::SignedOut(chunk.to_vec());
            writer.write_one(cluster::encode_at(&event, version)).await?;
        }
        // Take the list changes first and send them after the read positions, so that the notification of a stored read position
        // does not overtake the device's report of it.
        let list_changes = self.edge_presence.take_list_changes();
        for chunk in self.edge_presence.take_reads().chunks(DEVICE_READS_PER_FRAME) {
            let event = PresenceEvent::Read(chunk.to_vec());
            writer.write_one(cluster::encode_at(&event, version)).await?;
        }
        for event in list_changes.into_events(version) {
            writer.write_one(cluster::encode_at(&event, version)).await?;
        }
        if let Some(changes) = self.edge_presence.take_read_changes() {
            let event = PresenceEvent::ReadsChanged(changes);
            writer.write_one(cluster::encode_at(&event, version)).await?;
        }
        let reactions = self.edge_presence.take_reactions();
        if version >= REACTION_NOTICES_SINCE {
            for chunk in reactions.chunks(DEVICE_READS_PER_FRAME) {
                let event = PresenceEvent::Reacted(chunk.to_vec());
                writer.write_one(cluster::encode_at(&event, version)).await?;
            }
        }
        loop {
            let (queued, expired) = self.edge_presence.dequeue(Instant::now());
            self.cluster.counters().signals_dropped.inc_by(expired);
            let Some(queued) = queued else { return Ok(()) };
            let (group, users) = queued.recipients;
            let event = PresenceEvent::Signal {
                group,
                users,
                signal: Box::new(queued.signal),
            };
            writer.write_one(cluster::encode_at(&event, version)).await?;
        }
    }
}
