//! Each client's acks and deliveries, with their times and edges. The phases wait on these logs and measure from them.

use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::watch;

use crate::ledger::Reader;

/// An edge, numbered from 1; 0 while a client is disconnected.
pub type Edge = usize;

/// The acks and deliveries of one client.
#[derive(Debug, Default)]
pub struct ClientLog {
    pub reader: Reader,
    acks: Vec<Acked>,
    deliveries: Vec<Delivered>,
}

#[derive(Debug, Clone, Copy)]
struct Acked {
    at: Instant,
    took: Duration,
    edge: Edge,
}

#[derive(Debug, Clone, Copy)]
struct Delivered {
    at: Instant,
    seq: u64,
    edge: Edge,
}

impl ClientLog {
    /// The number of the client's acked messages.
    pub fn acked(&self) -> usize {
        self.acks.len()
    }

    /// The ack latencies of the messages sent at or after `since`.
    pub fn waits(&self, since: Instant) -> impl Iterator<Item = Duration> {
        let all = self.acks_since(since).iter();
        all.filter(move |ack| ack.at - ack.took >= since)
            .map(|ack| ack.took)
    }

    /// The edge of the last delivery.
    pub fn edge(&self) -> Edge {
        self.deliveries.last().map_or(0, |delivered| delivered.edge)
    }

    /// When service had resumed after `since`: the client had an ack, and a delivery with a seq above `head`.
    pub fn served(&self, since: Instant, head: u64) -> Option<Instant> {
        let ack = self.acks_since(since).first()?.at;
        let first = self.deliveries.partition_point(|delivered| delivered.seq <= head);
        Some(self.deliveries.get(first)?.at.max(ack))
    }

    /// Describes the first ack and deliveries after `since`, to show which one delayed a recovery.
    pub fn since(&self, since: Instant, head: u64) -> String {
        let ack = self.acks_since(since).first();
        let ack = ack.map(|ack| (ack.at - since, ack.edge));
        let first = self.deliveries.partition_point(|delivered| delivered.at < since);
        let newer = self.deliveries.partition_point(|delivered| delivered.seq <= head);
        let delivered = |place: usize| {
            let delivered = self.deliveries.get(place);
            delivered.map(|delivered| (delivered.at - since, delivered.edge))
        };
        let (first, newer) = (delivered(first), delivered(newer));
        format!("first ack {ack:?}, first delivery {first:?}, first newer one {newer:?} (after, at edge)")
    }

    /// When the client had both an ack and a delivery from edges other than `from`, after `since`.
    pub fn moved(&self, since: Instant, from: Edge) -> Option<Instant> {
        let elsewhere = |edge: Edge| edge != from && edge != 0;
        let mut acks = self.acks_since(since).iter();
        let ack = acks.find(|ack| elsewhere(ack.edge))?.at;
        let first = self.deliveries.partition_point(|delivered| delivered.at < since);
        let mut deliveries = self.deliveries[first..].iter();
        let delivered = deliveries.find(|delivered| elsewhere(delivered.edge))?;
        Some(delivered.at.max(ack))
    }

    fn acks_since(&self, since: Instant) -> &[Acked] {
        &self.acks[self.acks.partition_point(|ack| ack.at < since)..]
    }
}

/// The logs of all clients, by index.
#[derive(Debug)]
pub struct ClientLogs {
    all: Mutex<Vec<ClientLog>>,
    changes: watch::Sender<()>,
}

impl ClientLogs {
    pub fn new(clients: usize) -> Self {
        Self {
            all: Mutex::new((0..clients).map(|_| ClientLog::default()).collect()),
            changes: watch::Sender::new(()),
        }
    }

    /// Records the ack of a message that was first sent at `sent`.
    pub fn ack(&self, client: usize, sent: Instant, edge: Edge) {
        let at = Instant::now();
        let took = at - sent;
        self.all.lock()[client].acks.push(Acked { at, took, edge });
        self.changes.send_replace(());
    }

    /// Records a delivery by its seq and idempotency key.
    pub fn deliver(&self, client: usize, (seq, client_id): (u64, u64), edge: Edge) {
        let at = Instant::now();
        let mut all = self.all.lock();
        all[client].reader.take(seq, client_id);
        all[client].deliveries.push(Delivered { at, seq, edge });
        drop(all);
        self.changes.send_replace(());
    }

    pub fn read<T>(&self, look: impl FnOnce(&[ClientLog]) -> T) -> T {
        look(&self.all.lock())
    }

    /// Waits until the logs satisfy a condition. Returns `false` on a timeout.
    pub async fn until(&self, patience: Duration, holds: impl Fn(&[ClientLog]) -> bool) -> bool {
        let mut changes = self.changes.subscribe();
        let wait = async {
            while !self.read(&holds) {
                if changes.changed().await.is_err() {
                    return;
                }
            }
        };
        tokio::time::timeout(patience, wait).await.is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(start: Instant, ms: u64) -> Instant {
        start + Duration::from_millis(ms)
    }

    fn log(start: Instant, acks: &[(u64, Edge)], deliveries: &[(u64, u64, Edge)]) -> ClientLog {
        let acked = |(ms, edge): &(u64, Edge)| Acked {
            at: at(start, *ms),
            took: Duration::ZERO,
            edge: *edge,
        };
        let delivered = |(ms, seq, edge): &(u64, u64, Edge)| Delivered {
            at: at(start, *ms),
            seq: *seq,
            edge: *edge,
        };
        ClientLog {
            acks: acks.iter().map(acked).collect(),
            deliveries: deliveries.iter().map(delivered).collect(),
            ..ClientLog::default()
        }
    }

    #[test]
    fn a_client_has_recovered_only_after_an_ack_and_a_new_delivery() {
        let start = Instant::now();
        let log = log(start, &[(5, 1), (30, 1)], &[(6, 1, 1), (40, 2, 1), (50, 3, 1)]);
        assert_eq!(log.served(at(start, 10), 2), Some(at(start, 50)));
        assert_eq!(log.served(at(start, 10), 1), Some(at(start, 40)));
        assert_eq!(log.served(at(start, 10), 3), None, "nothing new has come");
        assert_eq!(log.served(at(start, 31), 1), None, "nothing was acked");
    }

    #[test]
    fn a_move_needs_an_ack_and_a_delivery_from_another_edge() {
        let start = Instant::now();
        let acks = [(5, 2), (20, 3), (30, 0), (40, 1)];
        let log = log(start, &acks, &[(6, 1, 2), (15, 2, 3), (35, 3, 1)]);
        assert_eq!(log.moved(at(start, 10), 3), Some(at(start, 40)));
        assert_eq!(log.moved(at(start, 10), 1), Some(at(start, 20)));
        assert_eq!(log.moved(at(start, 36), 3), None, "nothing was delivered");
    }

    #[tokio::test]
    async fn recording_a_delivery_wakes_a_waiter() {
        let logs = std::sync::Arc::new(ClientLogs::new(2));
        let writer = std::sync::Arc::clone(&logs);
        let patience = Duration::from_secs(60);
        let waiting = tokio::spawn(async move {
            let both = |all: &[ClientLog]| all.iter().all(|log| log.edge() == 2);
            logs.until(patience, both).await
        });
        tokio::task::yield_now().await;
        writer.deliver(0, (1, 70), 2);
        writer.deliver(1, (1, 70), 2);
        assert!(waiting.await.expect("runs"));
        let short = Duration::from_millis(1);
        assert!(!writer.until(short, |all| all[0].acked() > 0).await);
    }
}
