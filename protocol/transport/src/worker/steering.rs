//! Routes datagrams to workers by connection id.
//!
//! The kernel distributes a port's datagrams over the workers' sockets by address, so a client stays with the
//! worker that accepted it until it migrates. After that its datagrams may reach any worker. A connection id
//! encodes its worker, readable only with the port's key, and a worker forwards datagrams that belong to
//! another.
//!
//! Only post-handshake packets are inspected, because a client cannot migrate earlier. A client's stateless
//! reset looks like such a packet with a random id and may reach the wrong worker; the connection then ends
//! by idle timeout. This module handles only ids and queues, not connections.

use std::collections::VecDeque;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::BytesMut;
use parking_lot::Mutex;
use quinn::udp::RecvMeta;
use quinn::{ConnectionId, ConnectionIdGenerator};

use super::ready::Ready;
use crate::socket::{CID_BYTES, random_id};

/// The capacity of a worker's inbox: several times the datagrams that it receives per iteration. Further
/// ones are dropped, as by a full socket buffer.
const HANDED_MAX: usize = 1_024;
/// The header form bit, which is set in handshake packets.
const LONG_HEADER: u8 = 0x80;

/// A datagram forwarded from another worker's socket.
#[derive(Debug)]
pub(super) struct Handed {
    pub meta: RecvMeta,
    pub data: BytesMut,
}

/// The datagrams forwarded to a worker, and its ready queue for waking it.
#[derive(Debug, Default)]
struct Inbox {
    handed: Mutex<VecDeque<Handed>>,
    ready: Arc<Ready>,
    /// The worker has stopped.
    gone: AtomicBool,
}

/// The routing state that a port's workers share.
#[derive(Debug)]
struct Port {
    /// Keys the hash from connection id to worker. Without the key, an observer cannot link a client's ids
    /// across a migration.
    key: RandomState,
    inboxes: Box<[Inbox]>,
    handed: AtomicU64,
    lost: AtomicU64,
}

/// Counts the datagrams that arrived at another worker than their connection's, since the port was bound.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct HandedCounts {
    /// Forwarded to the owning worker.
    pub handed: u64,
    /// Dropped because the owner's inbox was full.
    pub lost: u64,
}

/// One worker's handle to its port's routing state.
#[derive(Debug, Clone)]
pub(crate) struct Seat {
    port: Arc<Port>,
    me: usize,
}

impl Seat {
    /// Creates a port's routing state, and one handle per worker.
    pub fn all(workers: usize) -> impl Iterator<Item = Self> {
        let port = Arc::new(Port {
            key: RandomState::new(),
            inboxes: std::iter::repeat_with(Inbox::default).take(workers).collect(),
            handed: AtomicU64::new(0),
            lost: AtomicU64::new(0),
        });
        (0..workers).map(move |me| Self {
            port: Arc::clone(&port),
            me,
        })
    }

    /// This worker's ready queue.
    pub(super) fn ready(&self) -> Arc<Ready> {
        self.port
            .inboxes
            .get(self.me)
            .map_or_else(Arc::default, |inbox| Arc::clone(&inbox.ready))
    }

    pub(super) fn is_alone(&self) -> bool {
        self.workers() == 1
    }

    /// The worker that generated a connection id.
    fn owner(&self, id: &[u8]) -> usize {
        let workers = self.port.inboxes.len() as u64;
        usize::try_from(self.port.key.hash_one(id) % workers).unwrap_or(self.me)
    }

    /// The worker to forward a datagram to; `None` if this worker handles it.
    pub(super) fn other(&self, datagram: &[u8]) -> Option<usize> {
        let (first, rest) = datagram.split_first()?;
        if self.is_alone() || first & LONG_HEADER != 0 {
            return None;
        }
        let owner = self.owner(rest.get(..CID_BYTES)?);
        // Any worker can send the stateless resets of one that has stopped.
        let gone = |inbox: &Inbox| inbox.gone.load(Ordering::Relaxed);
        let there = owner != self.me && !self.port.inboxes.get(owner).is_none_or(gone);
        there.then_some(owner)
    }

    /// Forwards a datagram to `worker`; `false` if it is dropped.
    pub(super) fn hand(&self, worker: usize, meta: RecvMeta, datagram: &[u8]) -> bool {
        let Some(inbox) = self.port.inboxes.get(worker) else {
            return false;
        };
        let mut handed = inbox.handed.lock();
        if handed.len() >= HANDED_MAX {
            self.port.lost.fetch_add(1, Ordering::Relaxed);
            return false;
        }
        self.port.handed.fetch_add(1, Ordering::Relaxed);
        let first = handed.is_empty();
        let data = BytesMut::from(datagram);
        handed.push_back(Handed { meta, data });
        drop(handed);
        if first {
            inbox.ready.call();
        }
        true
    }

    /// Marks this worker as stopped, and discards its inbox.
    pub(super) fn leave(&self) {
        if let Some(inbox) = self.port.inboxes.get(self.me) {
            inbox.gone.store(true, Ordering::Relaxed);
            inbox.handed.lock().clear();
        }
    }

    /// The number of workers of the port.
    pub fn workers(&self) -> usize {
        self.port.inboxes.len()
    }

    /// Takes the datagrams forwarded to this worker.
    pub(super) fn take(&self) -> VecDeque<Handed> {
        let inbox = self.port.inboxes.get(self.me);
        inbox.map_or_else(VecDeque::new, |inbox| std::mem::take(&mut *inbox.handed.lock()))
    }

    /// The forwarding counters of the whole port.
    pub fn counts(&self) -> HandedCounts {
        HandedCounts {
            handed: self.port.handed.load(Ordering::Relaxed),
            lost: self.port.lost.load(Ordering::Relaxed),
        }
    }

    /// A generator of connection ids that map to this worker.
    pub fn ids(&self) -> Box<dyn ConnectionIdGenerator> {
        Box::new(Ids(self.clone()))
    }
}

struct Ids(Seat);

impl ConnectionIdGenerator for Ids {
    fn generate_cid(&mut self) -> ConnectionId {
        // Rejection sampling: on average one try per worker.
        loop {
            let id = random_id();
            if self.0.owner(&id) == self.0.me {
                return id;
            }
        }
    }

    fn cid_len(&self) -> usize {
        CID_BYTES
    }

    fn cid_lifetime(&self) -> Option<Duration> {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn short(id: &ConnectionId) -> Vec<u8> {
        [&[0x40], &id[..], b"payload"].concat()
    }

    #[test]
    fn a_packet_is_routed_to_the_worker_that_generated_its_id() {
        let seats: Vec<Seat> = Seat::all(3).collect();
        for seat in &seats {
            for _ in 0..50 {
                let packet = short(&seat.ids().generate_cid());
                for other in &seats {
                    let expected = (other.me != seat.me).then_some(seat.me);
                    assert_eq!(other.other(&packet), expected);
                }
            }
        }
    }

    #[test]
    fn long_header_and_truncated_packets_are_not_forwarded() {
        let seats: Vec<Seat> = Seat::all(2).collect();
        let mut packet = short(&seats[0].ids().generate_cid());
        assert_eq!(seats[1].other(&packet), Some(0));
        packet[0] |= LONG_HEADER;
        for scrap in [&packet[..], &packet[..CID_BYTES], &[0x40], &[]] {
            assert_eq!(seats[1].other(scrap), None);
        }
        let alone = Seat::all(1).next().unwrap();
        assert_eq!(alone.other(&short(&seats[0].ids().generate_cid())), None);
    }

    #[test]
    fn ids_of_one_worker_are_unlinkable_without_the_key() {
        let seat = Seat::all(2).next().unwrap();
        let strangers = Seat::all(2).next().unwrap();
        let of_stranger = (0..400)
            .filter(|_| strangers.owner(&seat.ids().generate_cid()) == 0)
            .count();
        assert!((100..300).contains(&of_stranger), "{of_stranger} of 400");
    }

    #[test]
    fn nothing_is_forwarded_to_a_stopped_worker() {
        let seats: Vec<Seat> = Seat::all(2).collect();
        let packet = short(&seats[1].ids().generate_cid());
        assert_eq!(seats[0].other(&packet), Some(1));
        assert!(seats[0].hand(1, RecvMeta::default(), &packet));
        seats[1].leave();
        assert_eq!(seats[0].other(&packet), None);
        assert!(seats[1].take().is_empty());
    }

    #[test]
    fn forwarded_datagrams_are_bounded_and_keep_their_order() {
        let seats: Vec<Seat> = Seat::all(2).collect();
        for number in 0..HANDED_MAX {
            assert!(seats[0].hand(1, RecvMeta::default(), &number.to_be_bytes()));
        }
        assert!(!seats[0].hand(1, RecvMeta::default(), b"one too many"));
        assert!(!seats[0].hand(2, RecvMeta::default(), b"nobody is there"));
        let taken = seats[1].take();
        assert!(
            taken.iter().map(|handed| &handed.data[..]).eq((0..HANDED_MAX)
                .map(usize::to_be_bytes)
                .collect::<Vec<_>>()
                .iter()
                .map(|bytes| &bytes[..]))
        );
        assert!(seats[0].take().is_empty() && seats[1].take().is_empty());
        let (handed, lost) = (HANDED_MAX as u64, 1);
        assert_eq!(seats[1].counts(), HandedCounts { handed, lost });
        assert!(seats[0].hand(1, RecvMeta::default(), b"room again"));
    }
}
