//! A UDP proxy that injects network faults between the processes under test. It is seeded, and needs no privileges.
//!
//! Each core node advertises a *front*, a listening socket of the proxy, instead of its own address. A front identifies the
//! sender by source address: core nodes send from their listening address, and an edge's address is learned when it first uses
//! one of its dedicated fronts. Like a NAT, the front forwards each sender's packets from a separate socket, on which the replies
//! return. So each direction between two parties has its own link conditions ([`Weather`]).
//! Each edge also has one front per region. All clients of a region count as one party.
//!
//! The proxy reads only the header form of a packet, and injects no faults for unknown senders.

mod link;
pub(crate) mod tcp;

use std::collections::{BTreeMap, HashMap};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use parking_lot::Mutex;
use tokio::net::UdpSocket;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

pub use self::link::{Fate, Link, Weather};

mod delay_queue;

use self::delay_queue::{DelayQueue, DelayedPacket};

const PACKET_BYTES_MAX: usize = 65_536;

/// The header form bit in the first byte of a QUIC packet (RFC 9000, section 17.2).
const LONG_HEADER: u8 = 0x80;

/// A front with this many senders forgets them all when a new one arrives. There are few processes, but each restarted edge has a new
/// address.
const SENDERS_MAX: usize = 512;

/// The maximum number of packets read from a socket before its readiness is awaited again.
const BURST: usize = 64;

/// The size of the proxy's socket buffers. It equals that of the nodes, so that the proxy is not where bursts are dropped.
const SOCKET_BUFFER: usize = 4 * 1024 * 1024;

/// An endpoint of a link.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Party {
    /// A core node, numbered from 1.
    Core(usize),
    /// An edge, numbered from 1.
    Edge(usize),
    /// All clients of a region, numbered from 1.
    Clients(usize),
}

/// The proxy. Dropping it closes its sockets.
#[derive(Debug)]
pub struct Net {
    shared: Arc<Shared>,
    tasks: JoinSet<()>,
}

#[derive(Debug)]
struct Shared {
    seed: u64,
    links: Mutex<BTreeMap<(Party, Party), Link>>,
    parties: Mutex<HashMap<SocketAddr, Party>>,
    first_packets: Mutex<BTreeMap<Party, Instant>>,
    bytes_per_s: Mutex<Option<f64>>,
    queue: DelayQueue,
    passed: AtomicU64,
    lost: AtomicU64,
    delayed: AtomicU64,
}

/// The destination to which a front forwards.
#[derive(Debug, Clone, Copy)]
struct Target {
    party: Party,
    address: SocketAddr,
}

impl Net {
    /// A proxy without fronts or faults. Must be called inside a tokio runtime.
    pub fn new(seed: u64) -> Self {
        let mut tasks = JoinSet::new();
        let (queue, delivering) = DelayQueue::open();
        tasks.spawn(delivering);
        Self {
            shared: Arc::new(Shared {
                seed,
                links: Mutex::default(),
                parties: Mutex::default(),
                first_packets: Mutex::default(),
                bytes_per_s: Mutex::default(),
                queue,
                passed: AtomicU64::new(0),
                lost: AtomicU64::new(0),
                delayed: AtomicU64::new(0),
            }),
            tasks,
        }
    }

    /// Registers the party that sends from an address.
    pub fn know(&self, address: SocketAddr, party: Party) {
        self.shared.parties.lock().insert(address, party);
    }

    /// Opens a front that forwards to `party` at `address`. With `of`, every sender that uses it is registered as that party.
    pub async fn front(
        &mut self,
        listen: SocketAddr,
        party: Party,
        address: SocketAddr,
        of: Option<Party>,
    ) -> Result<()> {
        let socket = Arc::new(bind(listen).await?);
        let target = Target { party, address };
        self.tasks
            .spawn(serve(Arc::clone(&self.shared), socket, target, of));
        Ok(())
    }

    /// Sets the link conditions of one direction.
    pub fn set(&self, from: Party, to: Party, weather: Weather) {
        self.shared.link(from, to, |link| link.weather = weather);
    }

    /// Limits the rate of each direction between two known parties, or lifts that limit.
    pub fn limit_rate(&self, bytes_per_s: Option<f64>) {
        *self.shared.bytes_per_s.lock() = bytes_per_s;
    }

    /// Removes the faults and delays of all links.
    pub fn calm(&self) {
        for link in self.shared.links.lock().values_mut() {
            link.weather = Weather::default();
        }
    }

    /// Resets [`Self::first_heard`] for a party.
    pub fn forget(&self, party: Party) {
        self.shared.first_packets.lock().remove(&party);
    }

    /// When the first packet of a party arrived at one of its dedicated fronts.
    pub fn first_heard(&self, party: Party) -> Option<Instant> {
        self.shared.first_packets.lock().get(&party).copied()
    }

    /// The number of packets that a link has delayed.
    pub fn delayed(&self) -> u64 {
        self.shared.delayed.load(Ordering::Relaxed)
    }

    /// The numbers of forwarded and of dropped packets.
    pub fn counted(&self) -> (u64, u64) {
        let Shared { passed, lost, .. } = &*self.shared;
        (passed.load(Ordering::Relaxed), lost.load(Ordering::Relaxed))
    }
}

impl Shared {
    fn link<T>(&self, from: Party, to: Party, with: impl FnOnce(&mut Link) -> T) -> T {
        let mut links = self.links.lock();
        let seed = self.seed;
        let link = links
            .entry((from, to))
            .or_insert_with(|| Link::new(seed ^ number(from) << 32 ^ number(to)));
        with(link)
    }

    /// Forwards, delays, duplicates or drops a packet, as its link decides. Packets from or to unknown parties pass unchanged.
    fn pass(
        &self,
        from: Option<Party>,
        to: Option<Party>,
        socket: &Arc<UdpSocket>,
        at: SocketAddr,
        packet: &[u8],
    ) {
        let fate = match (from, to) {
            (Some(from), Some(to)) => self.link(from, to, |link| {
                let is_short = packet.first().is_some_and(|first| first & LONG_HEADER == 0);
                match *self.bytes_per_s.lock() {
                    _ if link.weather.handshake_only && is_short => Fate::Lost,
                    Some(rate) => link.enqueue(
                        Instant::now(),
                        Duration::from_secs_f64(packet.len() as f64 / rate),
                    ),
                    None => link.judge(),
                }
            }),
            _ => Fate::Arrives(Duration::ZERO),
        };
        let counter = if fate == Fate::Lost {
            &self.lost
        } else {
            &self.passed
        };
        counter.fetch_add(1, Ordering::Relaxed);
        let later = |after| DelayedPacket::new(after, socket, at, packet);
        match fate {
            Fate::Lost => {}
            // A full socket buffer drops the packet, as a network would.
            Fate::Arrives(Duration::ZERO) => drop(socket.try_send_to(packet, at)),
            Fate::Arrives(after) => {
                self.delayed.fetch_add(1, Ordering::Relaxed);
                self.queue.push(later(after));
            }
            Fate::Twice(one, two) => {
                self.queue.push(later(one));
                self.queue.push(later(two));
            }
        }
    }
}

fn number(party: Party) -> u64 {
    match party {
        Party::Core(id) => id as u64,
        Party::Edge(id) => 1 << 16 | id as u64,
        Party::Clients(region) => 2 << 16 | region as u64,
    }
}

/// One sender at a front: the socket from which its packets are forwarded, and a guard whose drop ends the task for the replies.
struct Sender {
    back: Arc<UdpSocket>,
    _guard: mpsc::Sender<()>,
}

async fn serve(shared: Arc<Shared>, front: Arc<UdpSocket>, target: Target, of: Option<Party>) {
    let mut senders: HashMap<SocketAddr, Sender> = HashMap::new();
    let mut buffer = vec![0; PACKET_BYTES_MAX];
    loop {
        if front.readable().await.is_err() {
            return;
        }
        for _ in 0..BURST {
            // Nothing is left to read, or one packet caused an error such as ICMP port unreachable. The socket remains usable.
            let Ok((bytes, from)) = front.try_recv_from(&mut buffer) else {
                break;
            };
            if let Some(party) = of {
                shared.parties.lock().insert(from, party);
                shared
                    .first_packets
                    .lock()
                    .entry(party)
                    .or_insert_with(Instant::now);
            }
            if !senders.contains_key(&from) {
                if senders.len() >= SENDERS_MAX {
                    senders.clear();
                }
                let Ok(sender) = open(&shared, &front, target, from).await else {
                    continue;
                };
                senders.insert(from, sender);
            }
            let party = shared.parties.lock().get(&from).copied();
            let back = &senders[&from].back;
            shared.pass(party, Some(target.party), back, target.address, &buffer[..bytes]);
        }
    }
}

/// Opens the socket for a new sender, and forwards the replies until the front forgets that sender.
async fn open(
    shared: &Arc<Shared>,
    front: &Arc<UdpSocket>,
    target: Target,
    from: SocketAddr,
) -> Result<Sender> {
    let back = Arc::new(bind(SocketAddr::new(front.local_addr()?.ip(), 0)).await?);
    let (guard, mut forgotten) = mpsc::channel::<()>(1);
    let (shared, front, replies) = (Arc::clone(shared), Arc::clone(front), Arc::clone(&back));
    tokio::spawn(async move {
        let mut buffer = vec![0; PACKET_BYTES_MAX];
        loop {
            tokio::select! {
                readable = replies.readable() => if readable.is_err() { return },
                // The channel closes when the front forgets the sender, or is dropped.
                _ = forgotten.recv() => return,
            }
            for _ in 0..BURST {
                let Ok((bytes, _)) = replies.try_recv_from(&mut buffer) else {
                    break;
                };
                let party = shared.parties.lock().get(&from).copied();
                shared.pass(Some(target.party), party, &front, from, &buffer[..bytes]);
            }
        }
    });
    Ok(Sender { back, _guard: guard })
}

async fn bind(address: SocketAddr) -> Result<UdpSocket> {
    let socket = UdpSocket::bind(address)
        .await
        .with_context(|| format!("binding UDP {address}"))?;
    rustix::net::sockopt::set_socket_recv_buffer_size(&socket, SOCKET_BUFFER).context("sizing a buffer")?;
    rustix::net::sockopt::set_socket_send_buffer_size(&socket, SOCKET_BUFFER).context("sizing a buffer")?;
    // `try_send_to` fails until tokio has seen the socket writable once.
    socket.writable().await.context("waiting for a socket")?;
    Ok(socket)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How long a packet on loopback may take on a busy machine.
    const SOON: Duration = Duration::from_secs(10);

    struct Pair {
        net: Net,
        node: UdpSocket,
        peer: UdpSocket,
        front: SocketAddr,
    }

    /// Core node 1 behind a front, and core node 2 as its peer.
    async fn pair() -> Pair {
        let any = "127.0.0.1:0".parse().expect("an address");
        let (node, peer) = (bind(any).await.expect("bound"), bind(any).await.expect("bound"));
        let front = crate::nodes::free_ports(1).expect("a port")[0];
        let mut net = Net::new(7);
        net.know(peer.local_addr().expect("bound"), Party::Core(2));
        let address = node.local_addr().expect("bound");
        net.front(front, Party::Core(1), address, None)
            .await
            .expect("open");
        Pair {
            net,
            node,
            peer,
            front,
        }
    }

    /// Waits until the proxy has dropped this many packets.
    async fn lost(net: &Net, packets: u64) {
        let counted = async {
            while net.counted().1 < packets {
                tokio::task::yield_now().await;
            }
        };
        tokio::time::timeout(SOON, counted)
            .await
            .expect("dropped in time");
    }

    async fn next(socket: &UdpSocket) -> (Vec<u8>, SocketAddr) {
        let mut buffer = [0; 64];
        let received = tokio::time::timeout(SOON, socket.recv_from(&mut buffer)).await;
        let (bytes, from) = received.expect("in time").expect("received");
        (buffer[..bytes].to_vec(), from)
    }

    #[tokio::test]
    async fn packets_and_replies_are_forwarded_and_a_cut_affects_one_direction() {
        let Pair {
            net,
            node,
            peer,
            front,
        } = pair().await;
        peer.send_to(b"one", front).await.expect("sent");
        let (packet, back) = next(&node).await;
        assert_eq!(packet, b"one");
        assert_ne!(
            back,
            peer.local_addr().expect("bound"),
            "the node sees only the proxy"
        );

        net.set(Party::Core(2), Party::Core(1), Weather::CUT);
        peer.send_to(b"cut", front).await.expect("sent");
        node.send_to(b"answer", back).await.expect("sent");
        assert_eq!(next(&peer).await.0, b"answer", "the other direction is open");
        // Wait for both drops to be counted, so that neither packet meets the reopened link.
        peer.send_to(b"cut again", front).await.expect("sent");
        lost(&net, 2).await;

        net.set(Party::Core(1), Party::Core(2), Weather::CUT);
        net.set(Party::Core(2), Party::Core(1), Weather::default());
        peer.send_to(b"open", front).await.expect("sent");
        assert_eq!(
            next(&node).await,
            (b"open".to_vec(), back),
            "dropped packets do not arrive later"
        );
        node.send_to(b"never", back).await.expect("sent");
        lost(&net, 3).await;
        net.calm();
        node.send_to(b"calm", back).await.expect("sent");
        assert_eq!(next(&peer).await.0, b"calm");
    }

    #[tokio::test]
    async fn a_link_delays_and_duplicates_packets() {
        let Pair {
            net,
            node,
            peer,
            front,
        } = pair().await;
        let weather = Weather {
            twice: 1_000,
            delay: Duration::from_millis(100),
            ..Weather::default()
        };
        net.set(Party::Core(2), Party::Core(1), weather);
        let began = Instant::now();
        peer.send_to(b"late", front).await.expect("sent");
        assert_eq!(next(&node).await.0, b"late");
        assert!(began.elapsed() >= weather.delay, "{:?}", began.elapsed());
        assert_eq!(next(&node).await.0, b"late");
    }

    #[tokio::test]
    async fn faults_apply_to_an_edge_only_after_it_has_used_its_dedicated_front() {
        let Pair {
            mut net, node, front, ..
        } = pair().await;
        net.set(Party::Edge(1), Party::Core(1), Weather::CUT);
        let any = "127.0.0.1:0".parse().expect("an address");
        let edge = bind(any).await.expect("bound");
        edge.send_to(b"stranger", front).await.expect("sent");
        assert_eq!(next(&node).await.0, b"stranger");

        let own = crate::nodes::free_ports(1).expect("a port")[0];
        let address = node.local_addr().expect("bound");
        net.front(own, Party::Core(1), address, Some(Party::Edge(1)))
            .await
            .expect("open");
        edge.send_to(b"cut", own).await.expect("sent");
        lost(&net, 1).await;
        edge.send_to(b"cut", front).await.expect("sent");
        lost(&net, 2).await;
    }

    #[tokio::test]
    async fn the_time_of_a_first_packet_is_kept_until_it_is_reset() {
        let Pair { mut net, node, .. } = pair().await;
        let own = crate::nodes::free_ports(1).expect("a port")[0];
        let address = node.local_addr().expect("bound");
        let clients = Party::Clients(3);
        net.front(own, Party::Edge(1), address, Some(clients))
            .await
            .expect("open");
        assert_eq!(net.first_heard(clients), None);
        let client = bind("127.0.0.1:0".parse().expect("an address"))
            .await
            .expect("bound");
        let mut first_packets = Vec::new();
        for packet in [b"one", b"two"] {
            client.send_to(packet, own).await.expect("sent");
            assert_eq!(next(&node).await.0, packet);
            first_packets.push(net.first_heard(clients).expect("a packet"));
        }
        assert_eq!(first_packets[0], first_packets[1]);
        net.forget(clients);
        client.send_to(b"three", own).await.expect("sent");
        assert_eq!(next(&node).await.0, b"three");
        assert!(net.first_heard(clients).expect("a packet") > first_packets[0]);
    }
}
