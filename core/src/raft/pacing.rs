//! Replication pacing: commit indexes are piggybacked on entries, and replication to the slower follower is batched.
//!
//! A follower learns the commit index from the next entries, or from an empty request if there are none. An empty request costs
//! both nodes as much as one with entries, so under steady load it is delayed briefly to wait for entries.
//!
//! A follower is *spare* if its entries were committed before it responded. No commit waits for it, so its next request is
//! delayed and carries everything that has accumulated. The delay ends when commits stall. A follower that responds before the
//! commit gets the next append at once.

use std::sync::Arc;

use futures_util::stream::{Stream, StreamExt as _, unfold};
use openraft::EntryPayload;
use openraft::raft::AppendEntriesRequest;
use parking_lot::Mutex;
use throng_raft_store::TypeConfig;
use throng_raft_store::types::Entry;
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::limits::{COMMIT_NOTICE_DELAY_MAX, PACED_BYTES_MAX, QUORUM_STALLS_AFTER, SPARE_FOLLOWER_PACE};

type Request = AppendEntriesRequest<TypeConfig>;

/// The highest commit index in a request to any follower of a shard, and when it first appeared.
#[derive(Debug, Clone, Default)]
pub(super) struct Committed(Arc<Mutex<Option<(u64, Instant)>>>);

impl Committed {
    fn note(&self, request: &Request) {
        let mut known = self.0.lock();
        if let Some(committed) = request.leader_commit
            && known.is_none_or(|(index, _)| index < committed.index)
        {
            *known = Some((committed.index, Instant::now()));
        }
    }

    /// The time of the latest commit, if the commit index has reached `entry`.
    fn advanced_to(&self, entry: u64) -> Option<Instant> {
        let (index, at) = (*self.0.lock())?;
        (index >= entry).then_some(at)
    }
}

struct Requests<S> {
    input: S,
    committed: Committed,
    /// The index of the previous request's last entry; `None` if the next request must not be delayed.
    paced_after: Option<u64>,
    /// When entries were last sent, or the last pacing delay ended.
    sent: Option<Instant>,
    /// Whether the load is steady: the last entries followed the previous ones within [`COMMIT_NOTICE_DELAY_MAX`].
    is_busy: bool,
    is_over: bool,
}

/// Paces a stream of requests, and drops empty ones whose commit index the next request carries too. The caller polls for the
/// next request once the follower has responded to the previous one.
pub(super) fn paced<S>(input: S, committed: Committed) -> impl Stream<Item = Request> + Send + Unpin + 'static
where
    S: Stream<Item = Request> + Send + Unpin + 'static,
{
    let requests = Requests {
        input,
        committed,
        paced_after: None,
        sent: None,
        is_busy: false,
        is_over: false,
    };
    Box::pin(unfold(requests, |mut requests| async move {
        let request = requests.next().await?;
        Some((request, requests))
    }))
}

impl<S: Stream<Item = Request> + Unpin> Requests<S> {
    async fn next(&mut self) -> Option<Request> {
        if self.is_over {
            return None;
        }
        self.pace().await;
        let mut request = self.take().await?;
        let deadline = Instant::now() + COMMIT_NOTICE_DELAY_MAX;
        while self.is_busy && request.entries.is_empty() {
            match timeout_at(deadline, self.take()).await {
                Ok(Some(newer)) => request = newer,
                Ok(None) => {
                    self.is_over = true;
                    break;
                }
                Err(_) => {
                    self.is_busy = false;
                    break;
                }
            }
        }
        if let Some(last) = request.entries.last() {
            let now = Instant::now();
            let before = self.sent.replace(now);
            self.is_busy = before.is_some_and(|before| now - before < COMMIT_NOTICE_DELAY_MAX);
            self.paced_after =
                (self.is_busy && bytes(&request) <= PACED_BYTES_MAX).then_some(last.log_id.index);
        }
        Some(request)
    }

    /// Delays the next request for up to [`SPARE_FOLLOWER_PACE`], as long as commits advance without this follower.
    async fn pace(&mut self) {
        let (Some(answered), Some(sent)) = (self.paced_after.take(), self.sent) else {
            return;
        };
        while let Some(advanced) = self.committed.advanced_to(answered) {
            let until = (sent + SPARE_FOLLOWER_PACE).min(advanced + QUORUM_STALLS_AFTER);
            if until <= Instant::now() {
                return;
            }
            sleep_until(until).await;
            // The delay must not count as an idle gap between entries.
            self.sent = Some(until);
        }
    }

    async fn take(&mut self) -> Option<Request> {
        let request = self.input.next().await?;
        self.committed.note(&request);
        Some(request)
    }
}

/// The approximate size of a request's entries, in bytes.
fn bytes(request: &Request) -> usize {
    let commands = request.entries.iter().map(|entry| match &entry.payload {
        EntryPayload::Normal(command) => command.0.len(),
        EntryPayload::Blank | EntryPayload::Membership(_) => 0,
    });
    commands.map(|bytes| bytes + size_of::<Entry>()).sum()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures_util::stream::iter;
    use throng_raft_store::types::{CommandBytes, Vote, log_id};
    use tokio::sync::mpsc;
    use tokio::time::sleep;

    use super::*;

    /// A request with this number of blank entries and this commit index.
    fn request(entries: u64, committed: u64) -> Request {
        let entry = |index| Entry {
            log_id: log_id(1, index),
            payload: EntryPayload::Blank,
        };
        Request {
            vote: Vote::new_committed(1, 1),
            prev_log_id: None,
            entries: (1..=entries).map(entry).collect(),
            leader_commit: Some(log_id(1, committed)),
        }
    }

    fn from(receiver: mpsc::Receiver<Request>) -> impl Stream<Item = Request> + Send + Unpin + 'static {
        Box::pin(unfold(receiver, |mut receiver| async move {
            let request = receiver.recv().await?;
            Some((request, receiver))
        }))
    }

    /// Paces requests that arrive at the given times, in quarters of the delay. Returns each output's time, entry count and commit index.
    async fn pass(requests: Vec<(u32, Request)>) -> Vec<(u32, usize, u64)> {
        let (sender, receiver) = mpsc::channel(1);
        let begun = Instant::now();
        tokio::spawn(async move {
            for (after, request) in requests {
                sleep_until(begun + COMMIT_NOTICE_DELAY_MAX * after / 4).await;
                sender.send(request).await.unwrap();
            }
            sleep(2 * COMMIT_NOTICE_DELAY_MAX).await;
        });
        let out = paced(from(receiver), Committed::default()).map(|request| {
            let quarters = 4 * begun.elapsed().as_millis() / COMMIT_NOTICE_DELAY_MAX.as_millis();
            let committed = request.leader_commit.map_or(0, |id| id.index);
            (quarters as u32, request.entries.len(), committed)
        });
        out.collect().await
    }

    #[tokio::test(start_paused = true)]
    async fn the_commit_index_is_sent_at_once_after_an_isolated_entry() {
        let output = pass(vec![
            (0, request(1, 0)),
            (1, request(0, 1)),
            (9, request(1, 1)),
            (10, request(0, 2)),
        ]);
        assert_eq!(output.await, [(0, 1, 0), (1, 0, 1), (9, 1, 1), (10, 0, 2)]);
    }

    #[tokio::test(start_paused = true)]
    async fn the_commit_index_is_piggybacked_on_entries_under_steady_load() {
        let output = pass(vec![
            (0, request(1, 0)),
            (1, request(1, 0)),
            (2, request(0, 1)),
            (3, request(0, 2)),
            (4, request(3, 2)),
            (5, request(0, 5)),
        ]);
        // No entries follow the last commit index, so it is sent after the full delay.
        assert_eq!(output.await, [(0, 1, 0), (1, 1, 0), (4, 3, 2), (9, 0, 5)]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_delayed_commit_index_is_sent_when_the_stream_ends() {
        let (sender, receiver) = mpsc::channel(4);
        for request in [request(1, 0), request(1, 0), request(0, 2)] {
            sender.send(request).await.unwrap();
        }
        drop(sender);
        let output = paced(from(receiver), Committed::default()).map(|request| request.entries.len());
        assert_eq!(output.collect::<Vec<_>>().await, [1, 1, 0]);
    }

    /// Measures how long each next request to a follower is delayed after its response. Each request has one command of `bytes`, and
    /// `committed_by_others` says for each whether it commits before the follower responds.
    async fn delays<const N: usize>(bytes: usize, committed_by_others: [bool; N]) -> Vec<Duration> {
        let committed = Committed::default();
        let requests = (1..).map(move |index| Request {
            entries: vec![Entry {
                log_id: log_id(1, index),
                payload: EntryPayload::Normal(CommandBytes(vec![7; bytes].into())),
            }],
            ..request(0, index - 1)
        });
        let mut follower = paced(iter(requests), committed.clone());
        follower.next().await.unwrap();
        let mut delays_seen = Vec::new();
        for (index, is_committed) in (1..).zip(committed_by_others) {
            if is_committed {
                let mut other = paced(iter([request(0, index)]), committed.clone());
                other.next().await.unwrap();
            }
            let answered = Instant::now();
            follower.next().await.unwrap();
            delays_seen.push(answered.elapsed());
        }
        delays_seen
    }

    #[tokio::test(start_paused = true)]
    async fn a_follower_waits_only_if_it_was_spare_and_until_commits_stop() {
        let (none, stall) = (Duration::ZERO, QUORUM_STALLS_AFTER);
        let delays_seen = delays(300, [false, false, true, true, false]).await;
        assert_eq!(delays_seen, [none, none, stall, stall, none]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_spare_follower_gets_requests_at_its_pace_while_commits_go_on() {
        let committed = Committed::default();
        let follower = paced(iter(vec![request(1, 1); 5]), committed.clone());
        tokio::spawn(async move {
            for index in 2..100 {
                sleep(QUORUM_STALLS_AFTER / 2).await;
                committed.note(&request(0, index));
            }
        });
        let begun = Instant::now();
        let sent: Vec<_> = follower.map(|_| begun.elapsed()).collect().await;
        assert_eq!(sent, [0, 0, 1, 2, 3].map(|paces| SPARE_FOLLOWER_PACE * paces));
    }

    #[tokio::test(start_paused = true)]
    async fn no_follower_is_paced_after_an_isolated_entry() {
        assert_eq!(delays(300, [true]).await, [Duration::ZERO]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_follower_with_much_to_catch_up_on_is_not_paced() {
        assert_eq!(delays(PACED_BYTES_MAX + 1, [true; 3]).await, [Duration::ZERO; 3]);
    }
}
