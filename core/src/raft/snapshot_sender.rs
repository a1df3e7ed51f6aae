//! The sending side of a snapshot transfer: begin, list the receiver's blocks, a sliding window of chunks, end.
//!
//! An empty chunk is a keepalive. Peers from wire version 11 on read its offset as the size of the snapshot, reorder chunks, and detect
//! a stalled install themselves. Older ones get one chunk at a time, because a lane runs its requests concurrently.
//!
//! The sender keeps nothing between attempts. A transfer resumes because the receiver keeps the blocks that have arrived.

use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::FusedFuture as _;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use throng_protocol::ids::ShardId;
use throng_raft_store::transfer::KnownBlocks;
use throng_raft_store::types::{Snapshot, Vote};
use throng_raft_store::wire::{RaftBody, RaftRequest, RaftResponse};
use throng_raft_store::{Member, SpooledSnapshot};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};

use super::lanes::SNAPSHOT_LANE;
use super::log_hold::LogHolds;
use super::transport::Transport;
use crate::limits::{
    SNAPSHOT_BLOCKS_SINCE, SNAPSHOT_CHUNKS_IN_FLIGHT, SNAPSHOT_KEEPALIVE, SNAPSHOT_LEGACY_INSTALL_TIMEOUT,
    SNAPSHOT_PIPELINE_SINCE, SNAPSHOT_STALL_TIMEOUT,
};

/// The deadline of calls that are ended by stall detection instead.
const NO_DEADLINE: Duration = Duration::from_secs(30 * 24 * 3_600);

const DISK_STALLED: &str = "this node's disk made no progress with the snapshot";

/// Sends snapshots of one shard to one member.
#[derive(Debug)]
pub(super) struct SnapshotSender<T> {
    shard: ShardId,
    target: Member,
    transport: T,
    holds: Arc<LogHolds>,
    /// Whether the member responded to the last attempt.
    is_responding: bool,
}

impl<T: Transport> SnapshotSender<T> {
    pub fn new(shard: ShardId, target: Member, transport: T, holds: Arc<LogHolds>) -> Self {
        Self {
            shard,
            target,
            transport,
            holds,
            is_responding: false,
        }
    }

    /// Makes one attempt, and returns the receiver's vote.
    pub async fn send(&mut self, vote: Vote, snapshot: Snapshot) -> Result<Vote, String> {
        // openraft resumes replication at this index, even if the spooled state is newer.
        let floor = snapshot.meta.last_log_id.map_or(0, |last| last.index);
        let steps = snapshot.snapshot.spool_steps();
        let (start, known) = oneshot::channel();
        let spooling = async {
            let known = known.await.map_err(io::Error::other)?;
            snapshot.snapshot.spool_except(known).await
        };
        let mut spooling = pin!(spooling.fuse());
        let sent = self
            .attempt(vote, floor, start, &mut spooling, move || steps.count())
            .await;
        if sent.as_ref().is_err_and(|reason| reason == DISK_STALLED) && !spooling.is_terminated() {
            // The log is released by now. Each retry before the disk responds would block another thread.
            let _ = spooling.await;
        }
        sent
    }

    /// `spooling` captures the state, once `start` has passed it the receiver's blocks. `steps` advances meanwhile.
    async fn attempt(
        &mut self,
        vote: Vote,
        floor: u64,
        start: oneshot::Sender<KnownBlocks>,
        spooling: impl Future<Output = io::Result<SpooledSnapshot>>,
        steps: impl Fn() -> u64,
    ) -> Result<Vote, String> {
        if self.holds.is_paused() {
            return Err("the last transfer exceeded the bound of the log hold".to_owned());
        }
        let member = self.target.id();
        // The log is held while the request waits for its turn, but not for a node that is down.
        let early = if self.is_responding {
            self.holds.acquire(member, floor)
        } else {
            None
        };
        // Before spooling: a node that is down or busy must not cost a copy of the state for every attempt.
        let started = self.call(RaftBody::SnapshotBegin, SNAPSHOT_STALL_TIMEOUT).await;
        self.is_responding = started.is_ok();
        accepted(started?)?;
        let hold = early.or_else(|| self.holds.acquire(member, floor));
        let hold = hold.ok_or("the entries after the snapshot were purged")?;
        hold.on_accepted();
        let transfer = self.transfer(vote, start, self.with_keepalives(spooling, steps));
        let vote = tokio::select! {
            biased;
            () = hold.exceeded.cancelled() => Err("the log hold exceeded its bound".to_owned()),
            sent = transfer => sent,
        };
        match &vote {
            Ok(_) => hold.on_installed(),
            Err(reason) => {
                tracing::info!(shard = %self.shard, node = %self.target.node, reason, "a snapshot transfer failed; retrying");
            }
        }
        vote
    }

    async fn transfer(
        &self,
        vote: Vote,
        start: oneshot::Sender<KnownBlocks>,
        spooling: impl Future<Output = Result<SpooledSnapshot, String>>,
    ) -> Result<Vote, String> {
        let version = self.transport.wire_version(self.target.node, SNAPSHOT_LANE);
        let version = timeout(SNAPSHOT_STALL_TIMEOUT, version).await.ok().flatten();
        let version = version.ok_or("the connection was lost")?;
        let is_pipelined = version >= SNAPSHOT_PIPELINE_SINCE;
        let _ = start.send(self.known_blocks(version).await?);
        let spooled = spooling.await?;
        let end = RaftBody::SnapshotEnd { vote };
        let reply = if is_pipelined {
            self.chunk(spooled.bytes(), Bytes::new(), SNAPSHOT_STALL_TIMEOUT)
                .await?;
            self.stream(spooled, SNAPSHOT_CHUNKS_IN_FLIGHT).await?;
            tokio::select! {
                biased;
                answer = self.call(end, NO_DEADLINE) => answer?,
                reason = self.unresponsive() => return Err(reason),
            }
        } else {
            self.stream(spooled, 1).await?;
            self.call(end, SNAPSHOT_LEGACY_INSTALL_TIMEOUT).await?
        };
        match reply {
            RaftResponse::SnapshotInstalled { vote } => Ok(vote),
            other => Err(reason(other)),
        }
    }

    /// The blocks that the receiver has, from its own state and from interrupted transfers.
    async fn known_blocks(&self, version: u16) -> Result<KnownBlocks, String> {
        let mut known = KnownBlocks::default();
        let mut is_complete = version < SNAPSHOT_BLOCKS_SINCE;
        while !is_complete {
            match self
                .call(RaftBody::SnapshotBlocks, SNAPSHOT_STALL_TIMEOUT)
                .await?
            {
                RaftResponse::SnapshotBlocks { ids, is_last } => {
                    known.extend(&ids).map_err(|error| error.to_string())?;
                    is_complete = is_last || known.is_full();
                }
                other => return Err(reason(other)),
            }
        }
        Ok(known)
    }

    /// Awaits the spooling of the state, and keeps the receiver's slot for as long as `steps` advances.
    async fn with_keepalives(
        &self,
        spooling: impl Future<Output = io::Result<SpooledSnapshot>>,
        steps: impl Fn() -> u64,
    ) -> Result<SpooledSnapshot, String> {
        let mut spooling = pin!(spooling);
        let mut last = steps();
        let mut advanced = Instant::now();
        loop {
            if let Ok(spooled) = timeout(SNAPSHOT_KEEPALIVE, &mut spooling).await {
                return spooled.map_err(|error| error.to_string());
            }
            if steps() != last {
                last = steps();
                advanced = Instant::now();
            } else if advanced.elapsed() >= SNAPSHOT_STALL_TIMEOUT {
                return Err(DISK_STALLED.to_owned());
            }
            self.chunk(0, Bytes::new(), SNAPSHOT_STALL_TIMEOUT).await?;
        }
    }

    /// Sends all chunks, at most `window` at a time.
    async fn stream(&self, spooled: SpooledSnapshot, window: usize) -> Result<(), String> {
        let (mut chunks, mut offset) = (spooled.chunks(), 0);
        let mut in_flight = FuturesUnordered::new();
        loop {
            while in_flight.len() < window
                && let read = timeout(SNAPSHOT_STALL_TIMEOUT, chunks.next()).await
                && let Some(bytes) = read
                    .map_err(|_| DISK_STALLED)?
                    .map_err(|error| error.to_string())?
            {
                let length = bytes.len() as u64;
                in_flight.push(self.chunk(offset, bytes, NO_DEADLINE));
                offset += length;
            }
            match timeout(SNAPSHOT_STALL_TIMEOUT, in_flight.next()).await {
                Ok(Some(acknowledged)) => acknowledged?,
                Ok(None) => return Ok(()),
                Err(_) => return Err("the receiver stopped acknowledging chunks".to_owned()),
            }
        }
    }

    /// Probes the receiver until it fails to respond.
    async fn unresponsive(&self) -> String {
        loop {
            sleep(SNAPSHOT_KEEPALIVE).await;
            if let Err(reason) = self.call(RaftBody::Look, SNAPSHOT_STALL_TIMEOUT).await {
                return reason;
            }
        }
    }

    async fn chunk(&self, offset: u64, bytes: Bytes, limit: Duration) -> Result<(), String> {
        accepted(
            self.call(RaftBody::SnapshotChunk { offset, bytes }, limit)
                .await?,
        )
    }

    async fn call(&self, body: RaftBody, limit: Duration) -> Result<RaftResponse, String> {
        let shard = self.shard;
        let node = self.target.node;
        let incarnation = self.target.life;
        let request = RaftRequest {
            shard,
            life: incarnation,
            body,
        }
        .encode();
        let reply = self.transport.send(node, SNAPSHOT_LANE, request, limit).await;
        let reply = reply.map_err(|error| format!("no response: {error:?}"))?;
        RaftResponse::decode(&reply).map_err(|error| error.to_string())
    }
}

fn accepted(reply: RaftResponse) -> Result<(), String> {
    match reply {
        RaftResponse::SnapshotChunk => Ok(()),
        other => Err(reason(other)),
    }
}

fn reason(reply: RaftResponse) -> String {
    match reply {
        RaftResponse::Failed(reason) => reason,
        other => format!("unexpected response from the peer: {other:?}"),
    }
}

#[cfg(test)]
mod tests {

    use openraft::storage::{RaftSnapshotBuilder as _, RaftStateMachine as _};
    use throng_protocol::ids::NodeId;
    use throng_protocol::placement::Plane;
    use throng_raft_store::{NodeStore, Notice, Observer, SimDisk};
    use tokio::sync::watch;

    use super::*;
    use crate::counters::Counters;
    use crate::raft::SendError;
    use crate::settings::CoreSettings;

    const SHARD: ShardId = ShardId(101);
    const HOUR: Duration = Duration::from_secs(3_600);

    struct NoopObserver;

    impl Observer for NoopObserver {
        fn applied(&self, _: ShardId, _: u64, _: Vec<Notice>) {}
        fn installed(&self, _: ShardId, _: u64) {}
    }

    /// A receiver that accepts each request after a delay.
    #[derive(Clone)]
    struct SlowReceiver(fn(&RaftBody) -> Duration);

    impl Transport for SlowReceiver {
        async fn send(&self, _: NodeId, _: u8, request: Bytes, limit: Duration) -> Result<Bytes, SendError> {
            let body = RaftRequest::decode(&request).unwrap().body;
            let delay = (self.0)(&body);
            timeout(limit, sleep(delay))
                .await
                .map_err(|_| SendError::Timeout)?;
            let reply = match body {
                RaftBody::SnapshotEnd { vote } => RaftResponse::SnapshotInstalled { vote },
                _ => RaftResponse::SnapshotChunk,
            };
            Ok(reply.encode(SNAPSHOT_PIPELINE_SINCE))
        }

        async fn wire_version(&self, _: NodeId, _: u8) -> Option<u16> {
            Some(SNAPSHOT_PIPELINE_SINCE)
        }

        fn has_heartbeat(&self, _: NodeId, _: Duration) -> bool {
            true
        }

        fn mark_draining(&self, _: NodeId) {}

        fn target(&self, _: ShardId) -> crate::raft::Target {
            crate::raft::Target::default()
        }
    }

    /// Makes one attempt. Returns its result, its duration, and whether the log is still held.
    async fn attempt(receiver: SlowReceiver) -> (Result<Vote, String>, Duration, bool) {
        let disk = SimDisk::new(1);
        let store = NodeStore::in_memory(disk.store());
        let mut shard = store
            .shard(SHARD, Plane::Message, Arc::new(NoopObserver))
            .await
            .unwrap();
        let mut builder = shard.state_machine.get_snapshot_builder().await;
        let snapshot = builder.build_snapshot().await.unwrap();
        let (_, settings) = watch::channel(CoreSettings::default());
        let holds = LogHolds::new(SHARD, settings, Counters::default());
        let mut sender = SnapshotSender::new(SHARD, Member::first(NodeId(2)), receiver, Arc::clone(&holds));
        let started = Instant::now();
        let sent = sender.send(Vote::new_committed(1, 1), snapshot).await;
        (sent, started.elapsed(), holds.allow_purge(500) < 500)
    }

    #[tokio::test(start_paused = true)]
    async fn a_receiver_that_stalls_in_any_phase_fails_the_transfer_and_releases_the_log() {
        let at_begin = SlowReceiver(|_| HOUR);
        let at_chunk = SlowReceiver(|body| match body {
            RaftBody::SnapshotChunk { bytes, .. } if !bytes.is_empty() => HOUR,
            _ => Duration::ZERO,
        });
        let at_install = SlowReceiver(|body| match body {
            RaftBody::SnapshotEnd { .. } | RaftBody::Look => HOUR,
            _ => Duration::ZERO,
        });
        for (phase, receiver) in [("begin", at_begin), ("chunk", at_chunk), ("install", at_install)] {
            let (sent, elapsed, is_held) = attempt(receiver).await;
            assert!(sent.is_err() && !is_held, "{phase}: {sent:?}");
            let expected = SNAPSHOT_STALL_TIMEOUT..2 * SNAPSHOT_STALL_TIMEOUT;
            assert!(expected.contains(&elapsed), "{phase}: {sent:?} after {elapsed:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_spool_that_stalls_fails_the_transfer_and_releases_the_log() {
        let (_, settings) = watch::channel(CoreSettings::default());
        let holds = LogHolds::new(SHARD, settings, Counters::default());
        let receiver = SlowReceiver(|_| Duration::ZERO);
        let mut sender = SnapshotSender::new(SHARD, Member::first(NodeId(2)), receiver, Arc::clone(&holds));
        let started = Instant::now();
        let hangs_after_30_s = || started.elapsed().as_secs().min(30);
        let attempt = sender.attempt(
            Vote::new_committed(1, 1),
            0,
            oneshot::channel().0,
            std::future::pending(),
            hangs_after_30_s,
        );
        assert_eq!(
            timeout(HOUR, attempt).await.unwrap(),
            Err(DISK_STALLED.to_owned())
        );
        assert_eq!(started.elapsed().as_secs(), 30 + SNAPSHOT_STALL_TIMEOUT.as_secs());
        assert_eq!(holds.allow_purge(500), 500);
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_receiver_that_responds_has_no_deadline() {
        let slow = SlowReceiver(|body| match body {
            RaftBody::SnapshotEnd { .. } => HOUR,
            _ => SNAPSHOT_STALL_TIMEOUT * 9 / 10,
        });
        let (sent, elapsed, is_held) = attempt(slow).await;
        assert!(sent.is_ok() && elapsed > HOUR, "{sent:?} after {elapsed:?}");
        assert!(is_held, "until the replica has caught up");
    }
}
