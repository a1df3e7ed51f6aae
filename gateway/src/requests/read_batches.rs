//! Batches read positions for their session shards.
//!
//! Read reports are more frequent than writes, so each shard gets one command per second, unless the reports
//! do not fit into one. After an idle period the first report is sent at once. Pending reports for the same
//! user and channel are coalesced.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use throng_protocol::cluster::{READS_MAX, ReadUpTo, Reply, ShardRequest, UserRead};
use throng_protocol::ids::{ChannelNumber, ShardId, UserId};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::limits::{READS_INTERVAL, READS_WAITING_MAX};
use crate::refused::Refused;
use crate::upstream::{Deadline, Upstream};

/// The callers that wait for the stored position after a report.
type Answers = Vec<oneshot::Sender<Result<ReadUpTo, Refused>>>;

/// The pending reports for one shard.
#[derive(Debug, Default)]
struct Queue {
    /// By user and channel, each in arrival order.
    waiting: BTreeMap<(UserId, ChannelNumber), Vec<(UserRead, Answers)>>,
    /// The total number of reports in `waiting`.
    count: usize,
    /// Whether a task is sending this queue.
    is_sent: bool,
}

/// The pending read reports of an edge, by session shard.
#[derive(Debug)]
pub(crate) struct Reads {
    upstream: Arc<Upstream>,
    shards: Mutex<BTreeMap<ShardId, Queue>>,
}

impl Queue {
    /// Queues a report, or merges it into the previous one; `false` if the queue is full.
    fn push(&mut self, read: UserRead, answer: oneshot::Sender<Result<ReadUpTo, Refused>>) -> bool {
        let of_place = self.waiting.entry((read.user.clone(), read.channel)).or_default();
        match of_place.last_mut() {
            Some((last, answers)) if can_merge(last, &read) => {
                last.read.position = last.read.position.max(read.read.position);
                answers.push(answer);
            }
            _ if self.count >= READS_WAITING_MAX => return false,
            _ => {
                self.count += 1;
                of_place.push((read, vec![answer]));
            }
        }
        true
    }

    /// Takes as many reports as fit into one command.
    fn next(&mut self) -> (Vec<UserRead>, Vec<Answers>) {
        let (mut reads, mut answers) = (Vec::new(), Vec::new());
        while reads.len() < READS_MAX
            && let Some((place, mut of_place)) = self.waiting.pop_first()
        {
            let room = (READS_MAX - reads.len()).min(of_place.len());
            self.count -= room;
            for (read, waits) in of_place.drain(..room) {
                reads.push(read);
                answers.push(waits);
            }
            if !of_place.is_empty() {
                self.waiting.insert(place, of_place);
            }
        }
        (reads, answers)
    }
}

/// Whether two reports can be merged into one with the higher position.
fn can_merge(one: &UserRead, later: &UserRead) -> bool {
    !one.back && !later.back && one.read.generation == later.read.generation
}

impl Reads {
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
        by: Deadline,
    ) -> Result<ReadUpTo, Refused> {
        let (answer, answered) = oneshot::channel();
        let begins = {
            let mut shards = self.shards.lock();
            let queue = shards.entry(shard).or_default();
            if !queue.push(read, answer) {
                return Err(Refused::unavailable(
                    "too many read positions are queued for a shard",
                ));
            }
            !std::mem::replace(&mut queue.is_sent, true)
        };
        if begins {
            tokio::spawn(Arc::clone(self).send(shard));
        }
        match timeout_at(by.at(), answered).await {
            Ok(Ok(holds)) => holds,
            Ok(Err(_)) => Err(Refused::unavailable("the edge is stopping")),
            // The report may still be stored, but a retry is harmless.
            Err(_) => Err(Refused::unavailable("the session shard does not answer")),
        }
    }

    /// Sends a shard's queue in batches until it is empty.
    async fn send(self: Arc<Self>, shard: ShardId) {
        loop {
            let next = Instant::now() + READS_INTERVAL;
            let Some((reads, answers)) = self.next(shard) else {
                return;
            };
            let is_full = reads.len() >= READS_MAX;
            let asked = reads.len();
            let request = ShardRequest::Read { reads }.to(shard);
            let holds = match self.upstream.call_shard(shard, &request, Deadline::start()).await {
                Ok(Reply::Read(holds)) if holds.len() == asked => Ok(holds),
                Ok(other) => Err(Refused::unexpected(&other)),
                Err(refused) => Err(refused),
            };
            for (place, answers) in answers.into_iter().enumerate() {
                for answer in answers {
                    // The caller may have been cancelled.
                    let _ = answer.send(match &holds {
                        Ok(holds) => Ok(holds[place]),
                        Err(refused) => Err(refused.clone()),
                    });
                }
            }
            if !is_full {
                sleep_until(next).await;
            }
        }
    }

    fn next(&self, shard: ShardId) -> Option<(Vec<UserRead>, Vec<Answers>)> {
        let mut shards = self.shards.lock();
        let queue = shards.get_mut(&shard)?;
        if queue.count == 0 {
            shards.remove(&shard);
            return None;
        }
        Some(queue.next())
    }
}

#[cfg(test)]
mod tests {
    use throng_protocol::ids::{AppId, Epoch, Position, Seq, UserNumber};

    use super::*;

    fn read(user: u64, seq: u64, back: bool) -> UserRead {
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
            back,
            name: None,
        }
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
        let (first, answers) = queue.next();
        assert_eq!((first.len(), answers.len()), (READS_MAX, READS_MAX));
        assert_eq!((first[0].read.position.seq, answers[0].len()), (Seq(9), 3));
        let (rest, _) = queue.next();
        assert_eq!((rest.len(), queue.count), (11, 0));
        assert_eq!(rest[10].read.position.seq, Seq(READS_MAX as u64 + 9));
    }
}
