//! Group commit: batches the concurrent proposals of one shard into one Raft append.
//!
//! An append has a nearly fixed cost: a log write, a message to each follower, and the group's bookkeeping. Proposals that arrive
//! while one is in flight therefore wait and share the next. Proposers that were answered together are likely to propose together
//! again, so the next append waits for a batch of that size, at most as long as the last append took. A lone proposal does not
//! wait, unless its proposer has marked it as deferrable. Consecutive messages of an append also share a [log entry](proposal::entries).
//!
//! `core/src/shard/burst.rs` decides which proposals are deferrable, and `raft-store/src/store/group_commit.rs` batches the disk writes of
//! all shards into one fsync.

use std::sync::Arc;
use std::time::Duration;

use futures_util::{FutureExt as _, Stream, StreamExt as _};
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{ClientWriteError, Fatal, RaftError};
use openraft::raft::{WriteOption, WriteResult};
use parking_lot::Mutex;
use throng_raft_store::TypeConfig;
use throng_state::Reply;
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};

use super::Raft;
use super::proposal::{self, Proposal};
use crate::limits::{DEFERRED_PROPOSALS_MAX, GROUP_COMMIT_BYTES_MAX, GROUP_COMMIT_DELAY_MAX};

/// The result of a proposal: one reply per command.
pub(super) type Outcome = Result<Vec<Reply>, RaftError<TypeConfig, ClientWriteError<TypeConfig>>>;

/// Whether a proposal may wait for others while no append is in flight.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Urgency {
    /// It goes out with the next append, and takes the deferred proposals along.
    Immediate,
    /// It waits up to [`GROUP_COMMIT_DELAY_MAX`] for a batch of [`DEFERRED_PROPOSALS_MAX`].
    Deferrable,
}

/// The action that a proposer must take after its proposal was queued.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ProposerAction {
    None,
    /// Start the flush timer of this turn, because the proposal is the first of its batch.
    StartTimer(u64),
    /// Flush this turn's batch, because the proposal has ended its deferral.
    Flush(u64),
}

/// A proposer's duty, and the receiver of its result.
type QueuedProposal = (ProposerAction, oneshot::Receiver<Outcome>);

/// The proposals that wait for the append in flight.
#[derive(Default)]
pub(super) struct GroupCommit {
    queue: Mutex<Queue>,
}

#[derive(Default)]
struct Queue {
    /// Whether an append is in flight or deferred, so that new proposals are queued.
    is_busy: bool,
    /// Whether the queued proposals are waiting only for more proposals, and not for an append in flight.
    is_deferred: bool,
    /// Whether one of the waiting proposals is [`Urgency::Immediate`].
    is_urgent: bool,
    waiting: Vec<Pending>,
    /// The number of commands in `waiting`, in which batches are measured.
    commands: usize,
    /// The number of the newest append. Only its completion starts the next one; otherwise every slow append that the timer has
    /// overtaken would start an additional chain of small appends.
    generation: u64,
    /// The recent batch size, which the next append waits for.
    target_batch: usize,
    /// Notified when the batch reaches its target size.
    batch_full: Option<oneshot::Sender<()>>,
}

impl Queue {
    fn may_defer(&self) -> bool {
        !self.is_urgent && (1..DEFERRED_PROPOSALS_MAX).contains(&self.commands)
    }
}

struct Pending {
    proposal: Proposal,
    reply: oneshot::Sender<Outcome>,
}

/// Flushes the queued proposals when an append ends, however it ends.
struct BatchGuard {
    proposals: Arc<GroupCommit>,
    raft: Raft,
    number: u64,
}

impl Drop for BatchGuard {
    fn drop(&mut self) {
        if !self.proposals.defer(self.number) {
            self.proposals.flush(&self.raft, self.number);
        }
    }
}

impl GroupCommit {
    /// Proposes a command, alone or in a batch, and waits until it is committed and applied.
    pub async fn propose(self: &Arc<Self>, raft: &Raft, proposal: Proposal, urgency: Urgency) -> Outcome {
        match self.enqueue(proposal, urgency) {
            Ok((action, receiver)) => {
                match action {
                    ProposerAction::None => {}
                    ProposerAction::StartTimer(generation) => {
                        // A separate task, so that the batch is flushed even if this caller is cancelled.
                        tokio::spawn(Arc::clone(self).schedule_flush(raft.clone(), generation));
                    }
                    ProposerAction::Flush(generation) => self.flush(raft, generation),
                }
                receiver.await.unwrap_or(Err(RaftError::Fatal(Fatal::Stopped)))
            }
            Err((number, proposal)) => {
                let _permit = BatchGuard {
                    proposals: Arc::clone(self),
                    raft: raft.clone(),
                    number,
                };
                // Boxed to keep the future of queued proposals small.
                let count = proposal.count();
                let written = raft.client_write(proposal::encode(&[proposal])).boxed().await;
                written.map(|written| proposal::decode(&written.data, count))
            }
        }
    }

    /// Flushes after the maximum delay, even if the append in flight has not ended.
    async fn schedule_flush(self: Arc<Self>, raft: Raft, generation: u64) {
        sleep(GROUP_COMMIT_DELAY_MAX).await;
        self.flush(&raft, generation);
    }

    /// Queues a command, or returns it with its turn if it is to be appended alone at once.
    fn enqueue(&self, proposal: Proposal, urgency: Urgency) -> Result<QueuedProposal, (u64, Proposal)> {
        let mut queue = self.queue.lock();
        if !std::mem::replace(&mut queue.is_busy, true) {
            match urgency {
                // Several messages suggest that their senders will send again together, which the next append should wait for.
                Urgency::Immediate if proposal.count() > 1 => queue.is_deferred = true,
                Urgency::Immediate => return Err((queue.generation, proposal)),
                Urgency::Deferrable => queue.is_deferred = true,
            }
        }
        queue.is_urgent |= urgency == Urgency::Immediate;
        let (reply, receiver) = oneshot::channel();
        queue.commands += proposal.count();
        queue.waiting.push(Pending { proposal, reply });
        if queue.commands >= queue.target_batch
            && let Some(batch_full) = queue.batch_full.take()
        {
            let _ = batch_full.send(());
        }
        let action = match queue.waiting.len() {
            _ if queue.is_deferred && !queue.may_defer() => ProposerAction::Flush(queue.generation),
            1 => ProposerAction::StartTimer(queue.generation),
            _ => ProposerAction::None,
        };
        Ok((action, receiver))
    }

    /// Called when the append of turn `after` ends. If all queued proposals can be deferred, leaves them to their timer and returns true.
    fn defer(&self, after: u64) -> bool {
        let mut queue = self.queue.lock();
        let defers = queue.generation == after && queue.may_defer();
        queue.is_deferred |= defers;
        defers
    }

    /// Takes the queued proposals as batches, usually one. With none, the next proposal goes out at once. Only the first call
    /// after a turn takes anything.
    fn take(&self, after: u64) -> Vec<Vec<Pending>> {
        let mut queue = self.queue.lock();
        if queue.generation != after {
            return Vec::new();
        }
        queue.generation += 1;
        queue.is_deferred = false;
        queue.is_urgent = false;
        queue.commands = 0;
        let mut batches: Vec<Vec<Pending>> = Vec::new();
        let mut bytes = 0;
        for waiting in queue.waiting.drain(..) {
            // Skip the command of a cancelled proposer: its result has no receiver, and a retry proposes it again.
            if waiting.reply.is_closed() {
                continue;
            }
            let length = waiting.proposal.size();
            match batches.last_mut() {
                Some(batch) if bytes < GROUP_COMMIT_BYTES_MAX => {
                    batch.push(waiting);
                    bytes += length;
                }
                _ => {
                    batches.push(vec![waiting]);
                    bytes = length;
                }
            }
        }
        queue.is_busy = !batches.is_empty();
        batches
    }

    /// After a batch of `completed` proposals: waits until the queue reaches the target size, or for `time`.
    async fn await_target_batch(&self, generation: u64, completed: usize, time: Duration) {
        let (batch_full, is_full) = oneshot::channel();
        {
            let mut queue = self.queue.lock();
            if queue.generation != generation {
                return;
            }
            // Half of the late arrivals count too, so that the batches soon merge. The target halves when load drops.
            let count = completed + queue.commands / 2;
            queue.target_batch = count.max(queue.target_batch / 2);
            if queue.target_batch < 2 || queue.commands >= queue.target_batch {
                return;
            }
            queue.batch_full = Some(batch_full);
        }
        let _ = timeout(time, is_full).await;
    }

    /// Appends the queued proposals, or lets the next proposal go out at once if there are none.
    fn flush(self: &Arc<Self>, raft: &Raft, after: u64) {
        // Without a runtime the node has shut down, and no proposer is waiting.
        let Ok(runtime) = Handle::try_current() else {
            return;
        };
        for batch in self.take(after) {
            let guard = BatchGuard {
                proposals: Arc::clone(self),
                raft: raft.clone(),
                number: after + 1,
            };
            runtime.spawn(append(guard, batch));
        }
    }
}

/// Proposes a batch, and sends each proposer its result.
async fn append(guard: BatchGuard, batch: Vec<Pending>) {
    let started = Instant::now();
    let (proposals, replies): (Vec<_>, Vec<_>) = batch
        .into_iter()
        .map(|waiting| (waiting.proposal, waiting.reply))
        .unzip();
    let count = proposals.iter().map(Proposal::count).sum();
    let commands: Vec<_> = proposal::entries(&proposals).map(proposal::encode).collect();
    let written = match guard
        .raft
        .client_write_many(commands, WriteOption::default())
        .await
    {
        Ok(written) => written,
        Err(fatal) => {
            for reply in replies {
                let _ = reply.send(Err(RaftError::Fatal(fatal.clone())));
            }
            return;
        }
    };
    reply_all(&proposals, replies, written, || stop_reason(&guard.raft)).await;
    guard
        .proposals
        .await_target_batch(guard.number, count, started.elapsed().min(GROUP_COMMIT_DELAY_MAX))
        .await;
}

/// Sends each proposer its result. The stream ends early if the group stops.
async fn reply_all<S>(
    proposals: &[Proposal],
    replies: Vec<oneshot::Sender<Outcome>>,
    written: S,
    stop_reason: impl Fn() -> Fatal<TypeConfig>,
) where
    S: Stream<Item = Result<WriteResult<TypeConfig>, Fatal<TypeConfig>>> + Unpin,
{
    let mut written = written.fuse();
    let mut replies = replies.into_iter();
    for entry in proposal::entries(proposals) {
        let count = entry.iter().map(Proposal::count).sum();
        let mut outcome = match written.next().await {
            Some(Ok(Ok(written))) => Ok(proposal::decode(&written.response, count).into_iter()),
            Some(Ok(Err(error))) => Err(RaftError::APIError(error)),
            Some(Err(_)) | None => Err(RaftError::Fatal(stop_reason())),
        };
        for (proposal, reply) in entry.iter().zip(&mut replies) {
            // The proposer may have given up.
            let _ = reply.send(match &mut outcome {
                Ok(all) => Ok(all.take(proposal.count()).collect()),
                Err(error) => Err(error.clone()),
            });
        }
    }
}

/// Why a group accepts no more proposals.
fn stop_reason(raft: &Raft) -> Fatal<TypeConfig> {
    let state = raft.metrics().borrow_watched().running_state.clone();
    state.err().unwrap_or(Fatal::Stopped)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use futures_util::stream::unfold;

    use super::Urgency::{Deferrable, Immediate};
    use super::*;

    fn command(bytes: usize) -> Proposal {
        Proposal::Command(Bytes::from(vec![7; bytes]))
    }

    /// The command sizes of each batch.
    fn lengths(batches: Vec<Vec<Pending>>) -> Vec<Vec<usize>> {
        let lengths = |batch: &Vec<Pending>| batch.iter().map(|waiting| waiting.proposal.size()).collect();
        batches.iter().map(lengths).collect()
    }

    #[test]
    fn a_lone_proposal_goes_out_at_once_and_concurrent_ones_share_an_append() {
        let proposals = GroupCommit::default();
        assert!(
            proposals.enqueue(command(1), Immediate).is_err(),
            "no append is in flight"
        );
        let waiting: Vec<_> = (2..6)
            .map(|bytes| proposals.enqueue(command(bytes), Immediate).unwrap())
            .collect();
        let actions: Vec<_> = waiting.iter().map(|(action, _)| *action).collect();
        assert_eq!(
            actions,
            [
                ProposerAction::StartTimer(0),
                ProposerAction::None,
                ProposerAction::None,
                ProposerAction::None
            ]
        );
        assert_eq!(lengths(proposals.take(0)), [[2, 3, 4, 5]], "in their order");
        let (action, receiver) = proposals.enqueue(command(1), Immediate).unwrap();
        assert_eq!(action, ProposerAction::StartTimer(1), "that append is in flight");
        assert_eq!(lengths(proposals.take(1)), [[1]]);
        drop(receiver);
        assert!(proposals.take(2).is_empty());
        assert!(proposals.enqueue(command(1), Immediate).is_err());
    }

    #[tokio::test(start_paused = true)]
    async fn the_completion_of_an_overtaken_append_starts_no_batch() {
        let proposals = GroupCommit::default();
        let (slow, _) = proposals.enqueue(command(1), Immediate).unwrap_err();
        let _second = proposals.enqueue(command(2), Immediate).unwrap();
        assert_eq!(lengths(proposals.take(slow)), [[2]], "it has waited long enough");
        let _third = proposals.enqueue(command(3), Immediate).unwrap();
        assert!(
            proposals
                .await_target_batch(slow, 8, GROUP_COMMIT_DELAY_MAX)
                .now_or_never()
                .is_some()
        );
        assert!(proposals.take(slow).is_empty(), "the slow append ends");
        let _fourth = proposals.enqueue(command(4), Immediate).unwrap();
        assert_eq!(lengths(proposals.take(slow + 1)), [[3, 4]]);
    }

    #[test]
    fn deferrable_proposals_wait_for_a_full_batch_or_an_immediate_one() {
        let proposals = GroupCommit::default();
        let enqueue = |urgency| proposals.enqueue(command(1), urgency).unwrap();
        let full = [Deferrable; DEFERRED_PROPOSALS_MAX].map(enqueue);
        let mut actions = vec![ProposerAction::None; DEFERRED_PROPOSALS_MAX];
        (actions[0], actions[DEFERRED_PROPOSALS_MAX - 1]) =
            (ProposerAction::StartTimer(0), ProposerAction::Flush(0));
        assert!(full.iter().map(|(duty, _)| *duty).eq(actions));
        assert_eq!(lengths(proposals.take(0)), [[1; DEFERRED_PROPOSALS_MAX]]);

        let deferred = enqueue(Deferrable);
        assert_eq!(deferred.0, ProposerAction::StartTimer(1));
        assert!(!proposals.defer(0), "an overtaken append ends");
        assert!(proposals.defer(1), "the newest append ends");
        let immediate = enqueue(Immediate);
        assert_eq!(immediate.0, ProposerAction::Flush(1));
        assert_eq!(lengths(proposals.take(1)), [[1, 1]]);

        let behind_an_append = [Deferrable, Immediate].map(enqueue);
        assert_eq!(behind_an_append[1].0, ProposerAction::None);
        assert!(!proposals.defer(2));
        assert_eq!(lengths(proposals.take(2)), [[1, 1]]);
        assert!(!proposals.defer(3), "nothing is queued");
    }

    #[test]
    fn a_cancelled_proposal_is_left_out_of_its_batch() {
        let proposals = GroupCommit::default();
        assert!(proposals.enqueue(command(1), Immediate).is_err());
        drop(proposals.enqueue(command(2), Immediate).unwrap());
        let waiting = proposals.enqueue(command(3), Immediate).unwrap();
        assert_eq!(lengths(proposals.take(0)), [[3]]);
        drop(waiting);
    }

    #[test]
    fn a_batch_is_split_after_the_command_that_reaches_the_byte_limit() {
        let proposals = GroupCommit::default();
        assert!(proposals.enqueue(command(1), Immediate).is_err());
        let half = GROUP_COMMIT_BYTES_MAX / 2 + 1;
        let waiting = [(); 3].map(|()| proposals.enqueue(command(half), Immediate).unwrap());
        assert_eq!(lengths(proposals.take(0)), [vec![half, half], vec![half]]);
        drop(waiting);
    }

    #[tokio::test]
    async fn every_proposer_of_a_batch_gets_an_error_when_the_group_stops() {
        let (replies, receivers): (Vec<_>, Vec<_>) = (0..4).map(|_| oneshot::channel()).unzip();
        // Like openraft's stream, this one yields one error and panics if it is polled after its end.
        let written = unfold(Some(()), |left| async move {
            left?;
            Some((Err(Fatal::Stopped), None))
        });
        reply_all(&[1; 4].map(command), replies, Box::pin(written), || {
            Fatal::Stopped
        })
        .await;
        for receivers in receivers {
            let outcome = receivers.await.expect("an answer");
            assert!(
                matches!(outcome, Err(RaftError::Fatal(Fatal::Stopped))),
                "{outcome:?}"
            );
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_next_append_waits_for_its_target_size_or_a_timeout() {
        let proposals = GroupCommit::default();
        let time = Duration::from_millis(4);
        assert!(proposals.enqueue(command(1), Immediate).is_err());
        let started = Instant::now();
        let others = async {
            sleep(time / 4).await;
            [(); 3].map(|()| proposals.enqueue(command(1), Immediate).unwrap())
        };
        let (_, replies) = tokio::join!(proposals.await_target_batch(0, 3, time), others);
        assert!(started.elapsed() < time / 2, "all three are there");
        proposals.await_target_batch(0, 1, time).await;
        assert!(started.elapsed() < time / 2, "they are there still");
        proposals.await_target_batch(0, 8, time).await;
        assert!(started.elapsed() >= time, "eight are not");
        assert_eq!(lengths(proposals.take(0)), [[1, 1, 1]]);
        drop(replies);
        // With lone proposals, the target size halves each time, until the next append no longer waits.
        let started = Instant::now();
        for waits in [true, true, false] {
            let before = started.elapsed();
            proposals.await_target_batch(1, 1, time).await;
            assert_eq!(started.elapsed() > before, waits);
        }
    }
}
