//! The receiving side of snapshot transfers: reordering, throttling and stall detection.
//!
//! Each transfer is a task that owns the node's [`Slot`], so the slot is freed however the transfer ends, and an install keeps it even
//! if its sender is gone. The throttle delays acknowledgements, so it also applies to senders of older releases.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use throng_protocol::cluster::SnapshotProgress;
use throng_protocol::ids::{NodeId, ShardId};
use throng_raft_store::types::Vote;
use throng_raft_store::wire::RaftResponse;
use throng_raft_store::{SnapshotReceiver, StateReader};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep, timeout};

use super::snapshot_slot::Slot;
use super::{Leadership, Raft};
use crate::limits::{
    SNAPSHOT_CHUNKS_IN_FLIGHT, SNAPSHOT_INSTALL_STALL_TIMEOUT, SNAPSHOT_LEGACY_SPOOL_TIMEOUT,
    SNAPSHOT_PIPELINE_SINCE, SNAPSHOT_SLOT_POLL, SNAPSHOT_SLOT_TIMEOUT, SNAPSHOT_STALL_TIMEOUT,
    SNAPSHOT_THROTTLE_BURST,
};
use crate::settings::CoreSettings;

const NO_TRANSFER: &str = "no snapshot transfer is in progress";

type Responder = oneshot::Sender<Result<RaftResponse, String>>;

/// The incoming snapshots of a node.
pub(super) struct IncomingSnapshots {
    slot: Arc<Mutex<Slot<CurrentTransfer>>>,
    settings: watch::Receiver<CoreSettings>,
}

struct CurrentTransfer {
    progress: SnapshotProgress,
    /// The queue of the transfer's task; `None` once the transfer is aborted.
    parts: Option<mpsc::Sender<(TransferPart, Responder)>>,
}

/// A request that belongs to a transfer.
pub(super) enum TransferPart {
    Blocks,
    Chunk { offset: u64, bytes: Bytes },
    End { raft: Raft, vote: Vote },
}

impl IncomingSnapshots {
    pub fn new(settings: watch::Receiver<CoreSettings>) -> Self {
        Self {
            slot: Arc::new(Mutex::new(Slot::new())),
            settings,
        }
    }

    /// The transfer in progress.
    pub fn progress(&self) -> Option<SnapshotProgress> {
        let slot = self.slot.lock();
        Some(SnapshotProgress {
            waiting: u32::try_from(slot.waiting(Instant::now())).unwrap_or(u32::MAX),
            ..slot.current.as_ref()?.progress
        })
    }

    /// Aborts the transfer of a shard. An install that has begun continues.
    pub fn abort(&self, shard: ShardId) {
        if let Some(current) = &mut self.slot.lock().current
            && current.progress.shard == shard
        {
            current.parts = None;
        }
    }

    /// Begins a transfer, in place of an earlier one of the shard. Refuses it unless the shard's turn comes soon.
    ///
    /// A sender of an older release sends no keepalives while it spools, so `is_sender_alive` takes their place.
    pub async fn begin(
        &self,
        from: NodeId,
        version: u16,
        reader: &StateReader,
        leadership: watch::Receiver<Leadership>,
        is_sender_alive: impl Fn() -> bool + Send + 'static,
    ) -> Result<RaftResponse, String> {
        let shard = reader.shard();
        let started = Instant::now();
        self.abort(shard);
        let parts = loop {
            if let Some(parts) = self.try_occupy(shard, from) {
                break parts;
            }
            if started.elapsed() >= SNAPSHOT_SLOT_TIMEOUT {
                return Err("this node is receiving another snapshot".to_owned());
            }
            sleep(SNAPSHOT_SLOT_POLL).await;
        };
        let term = leadership.borrow().term;
        let slot_guard = SlotGuard(Arc::clone(&self.slot));
        let transfer = Transfer {
            file: reader.receive_snapshot().map_err(|error| error.to_string())?,
            slot_guard,
            settings: self.settings.clone(),
            from,
            term,
            leadership,
            offset: 0,
            reorder_buffer: BTreeMap::new(),
            throttle: Throttle { due: started },
        };
        let may_be_spooling = move || {
            version < SNAPSHOT_PIPELINE_SINCE
                && started.elapsed() < SNAPSHOT_LEGACY_SPOOL_TIMEOUT
                && is_sender_alive()
        };
        tokio::spawn(async move {
            if let Err(reason) = transfer.run(parts, may_be_spooling).await {
                tracing::info!(%shard, %from, reason, "an incoming snapshot was abandoned");
            }
        });
        Ok(RaftResponse::SnapshotChunk)
    }

    fn try_occupy(&self, shard: ShardId, from: NodeId) -> Option<mpsc::Receiver<(TransferPart, Responder)>> {
        let mut slot = self.slot.lock();
        if !slot.request(shard, Instant::now()) {
            return None;
        }
        let (sender, parts) = mpsc::channel(SNAPSHOT_CHUNKS_IN_FLIGHT);
        let progress = SnapshotProgress {
            shard,
            from,
            received_bytes: 0,
            total_bytes: None,
            installing: false,
            waiting: 0,
        };
        slot.current = Some(CurrentTransfer {
            progress,
            parts: Some(sender),
        });
        Some(parts)
    }

    /// Passes a request to its transfer, and waits for the response.
    pub async fn forward(
        &self,
        shard: ShardId,
        from: NodeId,
        part: TransferPart,
    ) -> Result<RaftResponse, String> {
        let parts = match &self.slot.lock().current {
            Some(CurrentTransfer { progress, parts }) if (progress.shard, progress.from) == (shard, from) => {
                parts.clone()
            }
            _ => None,
        };
        let (responder, response) = oneshot::channel();
        let sent = parts.ok_or(NO_TRANSFER)?.send((part, responder)).await;
        sent.map_err(|_| NO_TRANSFER)?;
        response.await.map_err(|_| NO_TRANSFER)?
    }
}

/// Frees the slot when it is dropped.
struct SlotGuard(Arc<Mutex<Slot<CurrentTransfer>>>);

impl SlotGuard {
    fn update(&self, change: impl FnOnce(&mut SnapshotProgress)) {
        if let Some(current) = &mut self.0.lock().current {
            change(&mut current.progress);
        }
    }
}

impl Drop for SlotGuard {
    fn drop(&mut self) {
        self.0.lock().current = None;
    }
}

struct Transfer {
    file: SnapshotReceiver,
    slot_guard: SlotGuard,
    settings: watch::Receiver<CoreSettings>,
    from: NodeId,
    /// The term that the replica knew when the transfer began.
    term: u64,
    leadership: watch::Receiver<Leadership>,
    /// The bytes written.
    offset: u64,
    /// Chunks that overtook an earlier one, by offset; at most [`SNAPSHOT_CHUNKS_IN_FLIGHT`].
    reorder_buffer: BTreeMap<u64, (Bytes, Responder)>,
    throttle: Throttle,
}

impl Transfer {
    async fn run(
        mut self,
        parts: mpsc::Receiver<(TransferPart, Responder)>,
        may_be_spooling: impl Fn() -> bool + Send,
    ) -> Result<(), String> {
        match self.receive(parts, may_be_spooling).await {
            Ok((raft, vote, responder)) => {
                let installed = self.install(raft, vote).await;
                let _ = responder.send(installed.clone());
                installed.map(drop)
            }
            Err(reason) => {
                // If this fails, the next transfer only sends more.
                let _ = timeout(SNAPSHOT_STALL_TIMEOUT, self.file.suspend()).await;
                Err(reason)
            }
        }
    }

    /// Handles the requests up to the one that ends the transfer, and returns that.
    async fn receive(
        &mut self,
        mut parts: mpsc::Receiver<(TransferPart, Responder)>,
        may_be_spooling: impl Fn() -> bool + Send,
    ) -> Result<(Raft, Vote, Responder), String> {
        loop {
            let from = self.from;
            let term = self.term;
            let is_deposed = move |leadership: &Leadership| {
                leadership.term > term && leadership.leader.is_some_and(|leader| leader != from)
            };
            // The guard must not live across an await.
            let deposed = async { self.leadership.wait_for(is_deposed).await.is_ok() };
            let next = tokio::select! {
                biased;
                _ = deposed => return Err("its sender no longer leads, or its replica stopped".to_owned()),
                next = timeout(SNAPSHOT_STALL_TIMEOUT, parts.recv()) => next,
            };
            if next.is_err() && self.offset == 0 && may_be_spooling() {
                continue;
            }
            let next = next.map_err(|_| "its sender stalled")?;
            match next.ok_or("it was superseded, or its replica stopped")? {
                (TransferPart::Blocks, responder) => {
                    let page = timeout(SNAPSHOT_STALL_TIMEOUT, self.file.list_blocks()).await;
                    let page = page.map_err(|_| "this node's disk stalled")?;
                    let (ids, is_last) = page.map_err(|error| error.to_string())?;
                    let _ = responder.send(Ok(RaftResponse::SnapshotBlocks { ids, is_last }));
                }
                (TransferPart::Chunk { offset, bytes }, responder) => {
                    self.on_chunk(offset, bytes, responder).await?
                }
                (TransferPart::End { raft, vote }, responder) => return Ok((raft, vote, responder)),
            }
        }
    }

    async fn on_chunk(&mut self, offset: u64, bytes: Bytes, responder: Responder) -> Result<(), String> {
        if bytes.is_empty() {
            let total = Some(offset).filter(|total| *total > 0);
            self.slot_guard.update(|progress| progress.total_bytes = total);
            let _ = responder.send(Ok(RaftResponse::SnapshotChunk));
            return Ok(());
        }
        if offset < self.offset || self.reorder_buffer.len() >= SNAPSHOT_CHUNKS_IN_FLIGHT {
            return Err(format!("a chunk at offset {offset}, expected {}", self.offset));
        }
        self.reorder_buffer.insert(offset, (bytes, responder));
        while let Some((bytes, responder)) = self.reorder_buffer.remove(&self.offset) {
            let length = bytes.len() as u64;
            let rate = self.settings.borrow().storage.snapshot_bytes_per_second;
            let delay = self.throttle.delay(length, rate, Instant::now());
            if !delay.is_zero() {
                sleep(delay).await;
            }
            self.file.write(bytes).await.map_err(|error| error.to_string())?;
            self.offset += length;
            let received = self.offset;
            self.slot_guard
                .update(|progress| progress.received_bytes = received);
            // The send fails if the sender has given up; the slot is then freed by the timeout or by the next attempt.
            let _ = responder.send(Ok(RaftResponse::SnapshotChunk));
        }
        Ok(())
    }

    /// Verifies and installs the snapshot, for as long as that makes progress.
    async fn install(self, raft: Raft, vote: Vote) -> Result<RaftResponse, String> {
        let Self { file, slot_guard, .. } = self;
        slot_guard.update(|progress| progress.installing = true);
        let steps = file.install_steps();
        let mut install = std::pin::pin!(async {
            let snapshot = file.finish().await.map_err(|error| error.to_string())?;
            let installed = raft.install_full_snapshot(vote, snapshot).await;
            let vote = installed.map_err(|error| error.to_string())?.vote;
            Ok::<_, String>(RaftResponse::SnapshotInstalled { vote })
        });
        loop {
            let before = steps.count();
            match timeout(SNAPSHOT_INSTALL_STALL_TIMEOUT, &mut install).await {
                Ok(installed) => return installed,
                Err(_) if steps.count() == before => return Err("its install stalled".to_owned()),
                Err(_) => {}
            }
        }
    }
}

/// A rate limiter by virtual scheduling (GCRA).
struct Throttle {
    /// The time by which the bytes received so far would have arrived at the permitted rate.
    due: Instant,
}

impl Throttle {
    fn delay(&mut self, bytes: u64, per_second: u64, now: Instant) -> Duration {
        let cost = Duration::from_nanos(bytes.saturating_mul(1_000_000_000) / per_second.max(1));
        self.due = self.due.max(now) + cost;
        (self.due - now).saturating_sub(SNAPSHOT_THROTTLE_BURST)
    }
}

#[cfg(test)]
mod tests {
    use throng_protocol::placement::Plane;
    use throng_raft_store::{NodeStore, Notice, Observer, SimDisk, StoreOptions};

    use super::*;

    const FROM: NodeId = NodeId(1);

    struct NoopObserver;

    impl Observer for NoopObserver {
        fn applied(&self, _: ShardId, _: u64, _: Vec<Notice>) {}
        fn installed(&self, _: ShardId, _: u64) {}
    }

    #[test]
    fn the_throttle_keeps_the_rate_and_saves_nothing_up() {
        let start = Instant::now();
        let (mut throttle, mut now) = (Throttle { due: start }, start);
        for _ in 0..1_000 {
            now += throttle.delay(1_000, 100_000, now);
        }
        assert_eq!(now - start + SNAPSHOT_THROTTLE_BURST, Duration::from_secs(10));
        let delay = throttle.delay(100_000, 100_000, now + Duration::from_secs(60));
        assert_eq!(delay + SNAPSHOT_THROTTLE_BURST, Duration::from_secs(1));
    }

    #[tokio::test]
    async fn chunks_are_reordered_and_a_stalled_sender_loses_the_slot() {
        let dir = tempfile::TempDir::new().unwrap();
        let store = NodeStore::open(dir.path(), &StoreOptions { map_bytes: 1 << 24 }).unwrap();
        let open = |shard| store.shard(ShardId(shard), Plane::Message, Arc::new(NoopObserver));
        let first = open(101).await.unwrap();
        let second = open(102).await.unwrap();
        tokio::time::pause();
        let incoming = IncomingSnapshots::new(watch::channel(CoreSettings::default()).1);
        let chunk = |offset| {
            let bytes = Bytes::from_static(b"four");
            incoming.forward(ShardId(101), FROM, TransferPart::Chunk { offset, bytes })
        };
        let version = SNAPSHOT_PIPELINE_SINCE;
        let (leader, leadership) = watch::channel(Leadership::default());
        incoming
            .begin(FROM, version, &first.reader, leadership.clone(), || true)
            .await
            .unwrap();
        let (late, early) = futures_util::future::join(chunk(4), chunk(0)).await;
        assert!(late.is_ok() && early.is_ok());
        assert_eq!(incoming.progress().unwrap().received_bytes, 8);

        let stalled = Instant::now();
        while incoming
            .begin(FROM, version, &second.reader, leadership.clone(), || true)
            .await
            .is_err()
        {
            assert!(stalled.elapsed() < 2 * SNAPSHOT_STALL_TIMEOUT);
        }
        assert!(stalled.elapsed() > SNAPSHOT_STALL_TIMEOUT / 2);
        assert_eq!(incoming.progress().unwrap().shard, ShardId(102));
        assert!(chunk(8).await.is_err());

        leader.send_modify(|known| (known.leader, known.term) = (Some(NodeId(2)), 1));
        let started = incoming
            .begin(NodeId(2), version, &first.reader, leadership, || true)
            .await;
        assert!(started.is_ok(), "a deposed sender loses the slot at once");
    }

    #[tokio::test(start_paused = true)]
    async fn a_spooling_sender_of_an_older_release_keeps_the_slot_only_while_its_node_is_alive() {
        let disk = SimDisk::new(1);
        let store = NodeStore::in_memory(disk.store());
        let open = |shard| store.shard(ShardId(shard), Plane::Message, Arc::new(NoopObserver));
        let first = open(101).await.unwrap();
        let second = open(102).await.unwrap();
        let (_leader, leadership) = watch::channel(Leadership::default());
        let version = SNAPSHOT_PIPELINE_SINCE - 1;
        for alive_for in [Duration::ZERO, Duration::from_secs(95), Duration::MAX] {
            let incoming = IncomingSnapshots::new(watch::channel(CoreSettings::default()).1);
            let started = Instant::now();
            let is_alive = move || started.elapsed() < alive_for;
            let result = incoming.begin(FROM, version, &first.reader, leadership.clone(), is_alive);
            result.await.unwrap();
            let expected = alive_for.min(SNAPSHOT_LEGACY_SPOOL_TIMEOUT);
            let next = || incoming.begin(NodeId(2), version, &second.reader, leadership.clone(), || true);
            while next().await.is_err() {
                assert!(
                    started.elapsed() < expected + 2 * SNAPSHOT_STALL_TIMEOUT,
                    "{alive_for:?}"
                );
            }
            assert!(started.elapsed() >= expected, "{alive_for:?}");
        }
    }
}
