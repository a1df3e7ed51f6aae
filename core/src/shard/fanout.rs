//! Half-write diffusion: the leader of a message shard sends the references of its journal to the session shards.
//!
//! Each session shard has its own sender, so an unavailable one delays no other. A batch is a compare-and-set of the receiver's
//! watermark. A new leader therefore starts at the beginning of the journal, and skips to the watermark in the first reply. The journal is
//! trimmed up to the slowest sender. No ack waits for any of this.
//!
//! `core/state/src/session/inbox.rs` stores the references in users' inboxes, and `gateway/src/requests/inbox.rs` reads them for clients.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{try_join, try_join_all};
use parking_lot::Mutex;
use throng_planted::injected_bug;
use throng_protocol::cluster::Refusal;
use throng_protocol::cluster::inbox::{InboxRequest, JournalPosition, ReferenceBatch};
use throng_protocol::ids::ShardId;
use throng_protocol::placement::{Plane, Slot};
use throng_protocol::rpc;
use throng_state::Reply as StateReply;
use throng_state::command::{Command, MessageCommand};
use throng_state::query::{self, SelectedReferences};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::leader_task::while_leading;
use super::{ShardContext, ShardEnv};
use crate::limits::{JOURNAL_TRIM_DELAY, REFERENCE_BATCH_INTERVAL, REFERENCE_RETRY_BACKOFF};
use crate::shard::replica::Replica;

/// Wakes the senders of a shard, and measures their lag.
#[derive(Debug, Default)]
pub(crate) struct JournalSignals {
    /// Counts the added records.
    added: watch::Sender<u64>,
    /// The value of `added` when the journal was last found empty, so that metrics scrapes of an idle shard read nothing.
    empty_at: Mutex<Option<u64>>,
    /// For each sender with a backlog, when the backlog began.
    backlog_since: Mutex<BTreeMap<usize, Instant>>,
}

impl JournalSignals {
    /// A journal record was added.
    pub fn on_added(&self) {
        self.added.send_modify(|count| *count += 1);
    }

    /// For how long the slowest sender has had a backlog. Valid only on the leader.
    pub fn lag(&self) -> Duration {
        self.backlog_since
            .lock()
            .values()
            .min()
            .map_or(Duration::ZERO, Instant::elapsed)
    }
}

/// Whether a replica's journal has records.
pub(super) fn has_journal(replica: &Replica) -> bool {
    let count = Some(*replica.journal().added.borrow());
    let mut empty_at = replica.journal().empty_at.lock();
    if replica.plane() == Plane::Message
        && *empty_at != count
        && replica.read_blocking(query::has_journal) == Ok(true)
    {
        return true;
    }
    *empty_at = count;
    false
}

/// Sends references whenever this node leads a message shard. Ends when the replica stops.
pub(super) async fn run(context: Arc<ShardContext>, env: Arc<impl ShardEnv>, replica: Arc<Replica>) {
    while_leading(replica.handle().watch_leadership(), || {
        run_as_leader(&context, &*env, &replica)
    })
    .await;
}

/// Runs the senders while this node leads the shard. Returns only if the replica has failed.
async fn run_as_leader(context: &ShardContext, env: &impl ShardEnv, replica: &Replica) {
    replica.journal().backlog_since.lock().clear();
    let targets = loop {
        match env.shards_of(Plane::Session) {
            Ok(targets) => break targets,
            Err(_) => sleep(REFERENCE_RETRY_BACKOFF).await,
        }
    };
    // Without session shards, one sender selects no recipients, so that the journal is still trimmed.
    let senders = targets.len().max(1);
    let leader = Leader {
        context,
        env,
        replica,
        targets,
        progress: watch::Sender::new(vec![JournalPosition::default(); senders]),
    };
    let sending = try_join_all((0..senders).map(|sender| leader.send(sender)));
    if let Err(refusal) = try_join(sending, leader.trim()).await {
        tracing::debug!(?refusal, "references are no longer sent");
    }
}

/// The state of one term.
struct Leader<'a, E> {
    context: &'a ShardContext,
    env: &'a E,
    replica: &'a Replica,
    /// The session shard of each sender.
    targets: Vec<ShardId>,
    /// For each sender, the position up to which its shard has all references.
    progress: watch::Sender<Vec<JournalPosition>>,
}

impl<E: ShardEnv> Leader<'_, E> {
    async fn send(&self, sender: usize) -> Result<(), Refusal> {
        let signals = self.replica.journal();
        let target = self.targets.get(sender).copied();
        let is_target = |slot: Slot| target.is_some() && slot.shard_index(self.targets.len()) == sender;
        let mut added = signals.added.subscribe();
        // `done` is ahead of the watermark by the ranges that had no reference for this shard.
        let (mut done, mut watermark) = <(JournalPosition, JournalPosition)>::default();
        if injected_bug!("reference_lost_by_new_leader") {
            self.replica.linearize().await.ok();
            done.index = self.replica.applied();
            done.channel = u64::MAX;
        }
        loop {
            added.mark_unchanged();
            let selected = self
                .replica
                .read(|view| query::references(view, done, &is_target))
                .await?;
            let to = selected.to;
            let more = selected.more;
            if let Some(target) = target.filter(|_| !selected.channels.is_empty()) {
                signals
                    .backlog_since
                    .lock()
                    .entry(sender)
                    .or_insert_with(Instant::now);
                let Some(stored) = self.store(target, watermark, selected).await else {
                    sleep(REFERENCE_RETRY_BACKOFF).await;
                    continue;
                };
                done = done.max(stored);
                watermark = stored;
            } else {
                done = to;
            }
            self.progress.send_modify(|progress| progress[sender] = done);
            if more || done < to {
                tokio::task::yield_now().await;
                continue;
            }
            signals.backlog_since.lock().remove(&sender);
            sleep(REFERENCE_BATCH_INTERVAL).await;
            if added.changed().await.is_err() {
                return Ok(());
            }
        }
    }

    /// Sends a batch. Returns the target's new watermark, or `None` if there was no progress.
    async fn store(
        &self,
        target: ShardId,
        expected: JournalPosition,
        selected: SelectedReferences,
    ) -> Option<JournalPosition> {
        let SelectedReferences {
            to, channels, live, ..
        } = selected;
        let source = self.replica.shard();
        let counters = &self.context.counters;
        let references: usize = channels.iter().map(|channel| channel.references.len()).sum();
        let batch = ReferenceBatch {
            source,
            expected,
            to,
            channels,
        };
        let request = rpc!(InboxRequest::Store { batch, live }).to(target);
        counters.reference_batches.inc();
        match request.decode_result(self.env.call_leader(target, request.request()).await) {
            Ok(stored) if stored == to => {
                counters.references_sent.inc_by(references as u64);
                return Some(stored);
            }
            Ok(stored) if stored != expected => return Some(stored),
            Ok(_) => tracing::error!(%source, %target, "inbox references were neither stored nor refused"),
            Err(refusal) => {
                tracing::warn!(%source, %target, ?refusal, "inbox references were refused; retrying")
            }
        }
        None
    }

    async fn trim(&self) -> Result<(), Refusal> {
        let slowest = |progress: &[JournalPosition]| progress.iter().min().copied().unwrap_or_default();
        let (mut progress, mut trimmed) = (self.progress.subscribe(), JournalPosition::default());
        while progress
            .wait_for(|progress| slowest(progress) > trimmed)
            .await
            .is_ok()
        {
            sleep(JOURNAL_TRIM_DELAY).await;
            let through = slowest(&progress.borrow());
            while trimmed < through {
                match self
                    .replica
                    .propose(Command::Message(MessageCommand::TrimJournal { through }))
                    .await
                {
                    Ok(StateReply::Purged { more: true }) => {}
                    Ok(StateReply::Purged { more: false }) => trimmed = through,
                    other => {
                        tracing::debug!(?other, "the journal was not trimmed");
                        break;
                    }
                }
            }
        }
        Ok(())
    }
}
