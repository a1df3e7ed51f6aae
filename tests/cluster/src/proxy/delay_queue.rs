//! A delay queue, which sends each packet at its due time.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::UdpSocket;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout_at};

/// The capacity of the queue and of its input channel. Further packets are dropped.
const PACKETS_MAX: usize = 16_384;

#[derive(Debug)]
pub struct DelayedPacket {
    at: Instant,
    socket: Arc<UdpSocket>,
    to: SocketAddr,
    packet: Vec<u8>,
}

impl DelayedPacket {
    /// A packet to be sent from `socket` to `to` when `after` has passed.
    pub fn new(after: Duration, socket: &Arc<UdpSocket>, to: SocketAddr, packet: &[u8]) -> Self {
        Self {
            at: Instant::now() + after,
            socket: Arc::clone(socket),
            to,
            packet: packet.to_vec(),
        }
    }
}

/// The input side of the queue.
#[derive(Debug)]
pub struct DelayQueue(mpsc::Sender<DelayedPacket>);

impl DelayQueue {
    /// Returns the queue, and the task that sends its packets.
    pub fn open() -> (Self, impl Future<Output = ()> + Send + 'static) {
        let (sender, input) = mpsc::channel(PACKETS_MAX);
        (Self(sender), deliver(input))
    }

    /// Enqueues a packet, or drops it if the queue is full.
    pub fn push(&self, delayed: DelayedPacket) {
        drop(self.0.try_send(delayed));
    }
}

async fn deliver(mut input: mpsc::Receiver<DelayedPacket>) {
    // Ordered by due time, then by arrival.
    let mut waiting: BinaryHeap<Reverse<(Instant, u64, ByOrder)>> = BinaryHeap::new();
    let mut taken = 0;
    loop {
        let next = match waiting.peek() {
            Some(Reverse((at, ..))) => timeout_at(*at, input.recv()).await.ok(),
            None => Some(input.recv().await),
        };
        match next {
            Some(Some(delayed)) if waiting.len() < PACKETS_MAX => {
                taken += 1;
                waiting.push(Reverse((delayed.at, taken, ByOrder(delayed))));
            }
            Some(Some(_)) => {}
            Some(None) => return,
            None => {}
        }
        while waiting
            .peek()
            .is_some_and(|Reverse((at, ..))| *at <= Instant::now())
        {
            if let Some(Reverse((.., ByOrder(delayed)))) = waiting.pop() {
                // A full socket buffer drops the packet, as a network would.
                let _ = delayed.socket.try_send_to(&delayed.packet, delayed.to);
            }
        }
    }
}

/// Compares equal to every other, so that the packet does not affect the order of the heap.
#[derive(Debug)]
struct ByOrder(DelayedPacket);

impl PartialEq for ByOrder {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for ByOrder {}

impl PartialOrd for ByOrder {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for ByOrder {
    fn cmp(&self, _: &Self) -> std::cmp::Ordering {
        std::cmp::Ordering::Equal
    }
}
