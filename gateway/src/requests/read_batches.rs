//! Batches read positions for their session shards.
//!
//! Read reports are more frequent than writes, so each shard gets one command per second, unless the reports
//! do not fit into one. After an idle period the first report is sent at once. Pending reports for the same
//! user and channel are coalesced. The queue holds only as many as the shard stores before their callers give up.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use throng_protocol::cluster::{READS_MAX, ReadUpTo, ShardRequest, UserRead};
use throng_protocol::ids::{ChannelNumber, ShardId, UserId};
use throng_protocol::rpc;
use throng_transport::RetryPacer;
use tokio::sync::oneshot;
use tokio::time::{Duration, Instant, sleep_until, timeout_at};

use crate::limits::{READS_BATCH_TIME, READS_INTERVAL, READS_WAITING_MAX, READS_WAITING_MIN};
use crate::rejection::Rejection;
use crate::upstream::{Deadline, Upstream};

/// The callers that wait for the stored position after a report.
type ReadWaiters = Vec<oneshot::Sender<Result<ReadUpTo, Rejection>>>;

type ReadKey = (UserId, ChannelNumber);

/// The pending reports for one shard.
#[derive(Debug, Default)]
struct Queue {
    /// By user and channel, each in arrival order.
    waiting: BTreeMap<ReadKey, Vec<(UserRead, ReadWaiters)>>,
    /// The total number of reports in `waiting`.
    count: usize,
    /// Whether a task is sending this queue.
    is_sending: bool,
    /// The reports per second that the shard stored in its last full batch.
    throughput: Option<f64>,
    retries: RetryPacer,
    /// Where the next batch continues, so that no user starves.
    cursor: Option<ReadKey>,
}

/// The pending read reports of an edge, by session shard.
#[derive(Debug)]
pub(crate) struct ReadBatches {
    upstream: Arc<Upstream>,
    shards: Mutex<BTreeMap<ShardId, Queue>>,
}

impl Queue {
    fn capacity(&self) -> usize {
        let within_budget = self
            .throughput
            .map(|rate| (rate * READS_BATCH_TIME.as_secs_f64()) as usize);
        within_budget.map_or(READS_WAITING_MAX, |count| {
            count.clamp(READS_WAITING_MIN, READS_WAITING_MAX)
        })
    }

    fn batch_max(&self) -> usize {
        READS_MAX.min(self.capacity())
    }

    /// Queues a report, or merges it into the previous one; `false` if the queue is full.
    fn push(&mut self, read: UserRead, reply: oneshot::Sender<Result<ReadUpTo, Rejection>>) -> bool {
        let key = (read.user.clone(), read.channel);
        let is_full = self.count >= self.capacity();
        match self.waiting.get_mut(&key).and_then(|reports| reports.last_mut()) {
            Some((last, replies)) if can_merge(last, &read) => {
                last.read.position = last.read.position.max(read.read.position);
                last.head = last.head.max(read.head);
                replies.push(reply);
            }
            _ if is_full => return false,
            _ => {
                self.count += 1;
                self.waiting.entry(key).or_default().push((read, vec![reply]));
            }
        }
        true
    }

    fn pop(&mut self) -> Option<(ReadKey, Vec<(UserRead, ReadWaiters)>)> {
        let next = self
            .cursor
            .take()
            .and_then(|cursor| self.waiting.range(cursor..).next());
        let (key, _) = next.or_else(|| self.waiting.first_key_value())?;
        self.waiting.remove_entry(self.cursor.insert(key.clone()))
    }

    /// Takes as many reports as fit into one command.
    fn next(&mut self) -> (Vec<UserRead>, Vec<ReadWaiters>) {
        let mut reads = Vec::new();
        let mut replies = Vec::new();
        while reads.len() < self.batch_max()
            && let Some((key, mut pending)) = self.pop()
        {
            let capacity = (self.batch_max() - reads.len()).min(pending.len());
            self.count -= capacity;
            for (read, waiters) in pending.drain(..capacity) {
                reads.push(read);
                replies.push(waiters);
            }
            if !pending.is_empty() {
                self.waiting.insert(key, pending);
            }
        }
        (reads, replies)
    }
}

/// Whether two reports can be merged into one with the higher position.
fn can_merge(earlier: &UserRead, later: &UserRead) -> bool {
    !earlier.back && !later.back && earlier.read.generation == later.read.generation
}

impl ReadBatches {
    pub fn new(upstream: Arc<Upstream>) -> Self {
        Self {
            upstream,
            shards: Mutex::default(),
        }
    }

    /// Reports a read position to a session shard, and returns the stored position.
    pub async fn report(
        self: &Arc<Self>,
        shard: ShardId,
        read: UserRead,
        deadline: Deadline,
    ) -> Result<ReadUpTo, Rejection> {
        let (reply, receiver) = oneshot::channel();
        let should_start = {
            let mut shards = self.shards.lock();
            let queue = shards.entry(shard).or_default();
            let app = read.app.clone();
            if !queue.push(read, reply) {
                let rate = queue.capacity() as f64 / READS_BATCH_TIME.as_secs_f64();
                let delay = queue.retries.refuse(1, rate, Instant::now());
                return Err(self.upstream.refuse_for(shard, &app, delay));
            }
            !std::mem::replace(&mut queue.is_sending, true)
        };
        if should_start {
            tokio::spawn(Arc::clone(self).send(shard));
        }
        // The wait for the next batch does not count.
        match timeout_at(deadline.extended(READS_INTERVAL).at(), receiver).await {
            Ok(Ok(result)) => result,
            Ok(Err(_)) => Err(Rejection::unavailable("the edge is stopping")),
            // The report may still be stored, but a retry is harmless.
            Err(_) => Err(Rejection::unavailable("the session shard does not answer")),
        }
    }

    /// Sends a shard's queue in batches until it is empty.
    async fn send(self: Arc<Self>, shard: ShardId) {
        loop {
            let started = Instant::now();
            let Some((reads, replies, is_full)) = self.next(shard) else {
                return;
            };
            let count = reads.len();
            let request = rpc!(ShardRequest::Read { reads }).to(shard);
            let result = match self
                .upstream
                .call_shard(shard, &request, Deadline::start().urgent())
                .await
            {
                Ok(result) if result.len() == count => Ok(result),
                Ok(other) => Err(Rejection::unexpected(&other)),
                Err(error) => Err(error),
            };
            for (index, replies) in replies.into_iter().enumerate() {
                for reply in replies {
                    // The caller may have been cancelled.
                    let _ = reply.send(match &result {
                        Ok(result) => Ok(result[index]),
                        Err(error) => Err(error.clone()),
                    });
                }
            }
            if is_full && let Some(queue) = self.shards.lock().get_mut(&shard) {
                // A quick refusal is no sign of speed.
                let min = if result.is_ok() {
                    Duration::ZERO
                } else {
                    READS_INTERVAL
                };
                queue.throughput = Some(count as f64 / started.elapsed().max(min).as_secs_f64());
            }
            if !is_full || result.is_err() {
                sleep_until(started + READS_INTERVAL).await;
            }
        }
    }

    /// The next batch, and whether it is full.
    fn next(&self, shard: ShardId) -> Option<(Vec<UserRead>, Vec<ReadWaiters>, bool)> {
        let mut shards = self.shards.lock();
        let queue = shards.get_mut(&shard)?;
        if queue.count == 0 {
            shards.remove(&shard);
            return None;
        }
        let is_full = queue.count >= queue.batch_max();
        let (reads, replies) = queue.next();
        Some((reads, replies, is_full))
    }
}

#[cfg(test)]
mod tests {
    use throng_protocol::ids::{AppId, Epoch, Position, Seq, UserNumber};

    use super::*;

    fn read(user: u64, seq: u64, rewind: bool) -> UserRead {
        let position = Position {
            epoch: Epoch(1),
            seq: Seq(seq),
        };
        UserRead {
            app: AppId::new("app").unwrap(),
            user: UserId::new(&format!("user {user}")).unwrap(),
            number: UserNumber(user),
            channel: ChannelNumber(1),
            read: ReadUpTo {
                position,
                generation: 0,
            },
            back: rewind,
            name: None,
            head: Seq(0),
        }
    }

    #[test]
    fn a_slow_shard_gets_a_shorter_queue_and_smaller_batches() {
        let mut queue = Queue {
            throughput: Some(200.0),
            ..Queue::default()
        };
        let accepted = (0..300).filter(|user| queue.push(read(*user, 1, false), oneshot::channel().0));
        assert_eq!((accepted.count(), queue.waiting.len()), (150, 150));
        assert_eq!(queue.next().0.len(), 150);
    }

    #[test]
    fn queued_reports_are_merged_and_batched_up_to_the_command_limit() {
        let mut queue = Queue::default();
        let mut push = |read| queue.push(read, oneshot::channel().0);
        for seq in [5, 9, 7] {
            assert!(push(read(0, seq, false)));
        }
        // Reports that move the position back are never merged.
        for seq in 0..READS_MAX as u64 + 10 {
            assert!(push(read(1, seq, true)));
        }
        let (first, replies) = queue.next();
        assert_eq!((first.len(), replies.len()), (READS_MAX, READS_MAX));
        assert_eq!((first[0].read.position.seq, replies[0].len()), (Seq(9), 3));
        let (rest, _) = queue.next();
        assert_eq!((rest.len(), queue.count), (11, 0));
        assert_eq!(rest[10].read.position.seq, Seq(READS_MAX as u64 + 9));
    }
}
