//! The simulated network: hosts, multiplexed links between them, and packets that are delayed, lost, duplicated and reordered.
//!
//! ```text
//!  host's tasks ──► carrier ──► pieces, credits, closes ──► air ──step──► inbox ──arrive──► other host
//! ```
//!
//! Time advances in windows no wider than the minimum delay, so a packet never arrives in the window in which it was sent. Hosts can
//! therefore run one after another and still receive packets in the order of time. Sent packets wait in `air` until `Network::step` decides
//! the fate of a whole window's packets, and lost ones are retransmitted as in QUIC. To its users a link behaves like a QUIC connection:
//! independently ordered streams, flow control, explicit closes, idle timeouts, and a stateless reset by a restarted host. Congestion and
//! bandwidth are not modelled.

mod arrive;
mod conditions;
mod packet;
mod side;
mod sockets;
mod stream;
mod wakers;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap, VecDeque};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::task::Waker;

use parking_lot::Mutex;
use rand::rngs::StdRng;
use throng_transport::LinkClosed;
use tokio::time::Instant;

pub use conditions::{Conditions, Far};
pub(crate) use packet::StreamId;
pub use sockets::{HeldPort, Knock, LinkHandle};

use conditions::Fate;
use packet::{End, Kind, LinkId, Packet, Timed};
use side::{Phase, Side};
use wakers::Wakers;

use crate::rng;

/// Microseconds of simulated time.
pub type Us = u64;

/// The initial retransmission timeout of a handshake, as in QUIC without an RTT sample.
const HANDSHAKE_RESEND: Us = 1_000_000;
/// How long a closed link is kept, so that it can respond to late packets.
const LINGER: Us = 3_000_000;
/// The interval at which idle timeouts and keep-alives are checked.
const TIMEOUT_CHECK: Us = 20_000;
/// The first ephemeral port.
const EPHEMERAL_PORTS: u16 = 40_000;

/// The index of a host in the network.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct HostId(pub usize);

/// The transport parameters of one end of a link: flow-control limits and timeouts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Flow {
    /// The maximum number of bidirectional streams that the peer may have open.
    pub two_way_max: u64,
    /// The maximum number of unidirectional streams that the peer may have open.
    pub one_way_max: u64,
    /// The receive window of a bidirectional stream, in bytes.
    pub stream_window: u64,
    /// The receive window of a unidirectional stream.
    pub one_way_window: u64,
    /// The receive window of the whole link.
    pub link_window: u64,
    /// The idle timeout.
    pub idle: Us,
    /// The idle time after which a ping is sent; `None` for no pings.
    pub keep_alive: Option<Us>,
}

impl Flow {
    fn window_of(&self, stream: StreamId) -> u64 {
        match stream.one_way {
            true => self.one_way_window,
            false => self.stream_window,
        }
    }
}

/// Packet counters.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Traffic {
    /// The number of packets sent, including retransmissions.
    pub sent: u64,
    pub lost: u64,
}

/// A shared handle to the network.
#[derive(Debug, Clone)]
pub struct Network(Arc<Mutex<State>>);

#[derive(Debug)]
struct State {
    random: StdRng,
    conditions: Conditions,
    now: Now,
    hosts: Vec<Host>,
    links: BTreeMap<LinkId, [Option<Side>; 2]>,
    next_link: u64,
    next_order: u64,
    air: BinaryHeap<Reverse<Timed>>,
    /// The link ends that have yet to acknowledge a packet.
    acks: Vec<(LinkId, End)>,
    timeouts_checked: Us,
    traffic: Traffic,
    /// Wakers to call after the lock is released.
    due: Vec<Waker>,
}

/// The source of the current time.
#[derive(Debug, Clone, Copy)]
enum Now {
    /// Between two windows.
    At(Us),
    /// Within a window, where the running host's clock gives the time.
    In {
        start: Us,
        width: Us,
        began: Instant,
        /// Parts in a million by which the host's clock is fast.
        fast_ppm: i64,
    },
}

#[derive(Debug)]
struct Host {
    up: bool,
    /// Incremented at each boot, which invalidates the handles of earlier boots.
    boot_count: u64,
    next_port: u16,
    ports: BTreeMap<u16, Port>,
    inbox: BinaryHeap<Reverse<Timed>>,
}

#[derive(Debug)]
struct Port {
    names: Vec<String>,
    flow: Flow,
    /// Whether it accepts connections. Ephemeral ports do not.
    listens: bool,
    closed: bool,
    backlog: VecDeque<LinkId>,
    waiting: Wakers,
}

impl Network {
    /// Creates a network without hosts or faults.
    pub fn new(seed: u64, delay_min: Us) -> Self {
        Self(Arc::new(Mutex::new(State {
            random: rng::stream(seed, "net"),
            conditions: Conditions::calm(delay_min),
            now: Now::At(0),
            hosts: Vec::new(),
            links: BTreeMap::new(),
            next_link: 0,
            next_order: 0,
            air: BinaryHeap::new(),
            acks: Vec::new(),
            timeouts_checked: 0,
            traffic: Traffic::default(),
            due: Vec::new(),
        })))
    }

    /// Adds a host, which is down.
    pub fn add_host(&self) -> HostId {
        self.with(|state| {
            state.hosts.push(Host {
                up: false,
                boot_count: 0,
                next_port: EPHEMERAL_PORTS,
                ports: BTreeMap::new(),
                inbox: BinaryHeap::new(),
            });
            HostId(state.hosts.len() - 1)
        })
    }

    /// The address of a port of a host.
    pub fn address(host: HostId, port: u16) -> SocketAddr {
        let [_, _, high, low] = u32::try_from(host.0 + 1).unwrap_or(u32::MAX).to_be_bytes();
        SocketAddr::new(IpAddr::V4(Ipv4Addr::new(10, 0, high, low)), port)
    }

    /// Brings a host up, so that it can send and receive.
    pub fn start(&self, host: HostId) {
        self.with(|state| {
            let host = &mut state.hosts[host.0];
            (host.up, host.boot_count) = (true, host.boot_count + 1);
        });
    }

    /// Takes a host down and drops its ports and links, without notifying its peers.
    pub fn crash(&self, host: HostId) {
        self.with(|state| state.crash(host));
    }

    /// Changes the network conditions.
    pub fn set(&self, change: impl FnOnce(&mut Conditions)) {
        self.with(|state| change(&mut state.conditions));
    }

    pub fn traffic(&self) -> Traffic {
        self.with(|state| state.traffic)
    }

    /// The simulated time: exact while a host runs, and otherwise the boundary between two windows.
    pub fn now(&self) -> Us {
        self.with(|state| state.now())
    }

    /// Starts a host's turn in the window at `start`, which is `began` on the host's clock.
    pub(crate) fn enter(&self, start: Us, width: Us, began: Instant, fast_ppm: i64) {
        self.with(|state| {
            state.now = Now::In {
                start,
                width,
                began,
                fast_ppm,
            };
        });
    }

    /// The arrival time of a host's next packet, if it is before `end`.
    pub(crate) fn next_arrival(&self, host: HostId, end: Us) -> Option<Us> {
        self.with(|state| {
            let Reverse(next) = state.hosts[host.0].inbox.peek()?;
            (next.at < end).then_some(next.at)
        })
    }

    /// Delivers a host's next packet.
    pub(crate) fn arrive(&self, host: HostId) {
        self.with(|state| {
            if let Some(Reverse(next)) = state.hosts[host.0].inbox.pop() {
                state.arrive(host, next);
            }
        });
    }

    /// Ends the window at `end`: transmits the packets that were sent before then, and checks timeouts.
    pub(crate) fn step(&self, end: Us) {
        self.with(|state| {
            state.now = Now::At(end);
            state.acknowledge(end);
            while state.air.peek().is_some_and(|Reverse(next)| next.at < end) {
                if let Some(Reverse(next)) = state.air.pop() {
                    state.transmit(next);
                }
            }
            if end >= state.timeouts_checked + TIMEOUT_CHECK {
                state.timeouts_checked = end;
                state.check_timeouts(end);
            }
        });
    }

    fn with<T>(&self, work: impl FnOnce(&mut State) -> T) -> T {
        let (done, due) = {
            let mut state = self.0.lock();
            let done = work(&mut state);
            (done, std::mem::take(&mut state.due))
        };
        for waker in due {
            waker.wake();
        }
        done
    }
}

impl State {
    fn now(&self) -> Us {
        match self.now {
            Now::At(at) => at,
            Now::In {
                start,
                width,
                began,
                fast_ppm,
            } => {
                let passed = u64::try_from(began.elapsed().as_micros()).unwrap_or(u64::MAX);
                let rate = 1_000_000_u64.saturating_add_signed(fast_ppm);
                start + (passed.saturating_mul(1_000_000) / rate).min(width - 1)
            }
        }
    }

    /// Queues a packet for transmission at the end of the window.
    fn send(&mut self, link: LinkId, from: End, kind: Kind) {
        let at = self.now();
        let packet = Packet {
            link,
            from,
            kind,
            tries: 0,
        };
        if let Some(side) = self.side(link, from) {
            side.last_sent = at;
        }
        self.launch(at, packet);
    }

    fn launch(&mut self, at: Us, packet: Packet) {
        let order = self.order();
        self.air.push(Reverse(Timed { at, order, packet }));
    }

    fn order(&mut self) -> u64 {
        self.next_order += 1;
        self.next_order
    }

    fn side(&mut self, link: LinkId, end: End) -> Option<&mut Side> {
        self.links.get_mut(&link)?[end as usize].as_mut()
    }

    /// Decides a packet's fate: it enters the receiver's inbox, or is lost and, if reliable, scheduled for retransmission.
    fn transmit(&mut self, timed: Timed) {
        let Timed { at, packet, .. } = timed;
        let Some((from, to)) = self.route(&packet) else {
            return;
        };
        self.traffic.sent += 1;
        let fate = match self.hosts.get(to.0) {
            Some(host) if host.up => self.conditions.fate(&mut self.random, from, to),
            _ => Fate::Lost,
        };
        match fate {
            Fate::Lost => {
                self.traffic.lost += 1;
                if packet.kind.is_reliable() {
                    let wait = if packet.kind.is_handshake() {
                        HANDSHAKE_RESEND << packet.tries.min(4)
                    } else {
                        self.conditions.resend_after(packet.tries, from, to)
                    };
                    let tries = packet.tries + 1;
                    self.launch(at + wait, Packet { tries, ..packet });
                }
            }
            Fate::Arrives(after, again) => {
                // QUIC drops duplicate packets, so datagrams are never duplicated. Streams deduplicate by piece number.
                let again = again.filter(|_| !matches!(packet.kind, Kind::Datagram(_)));
                for after in again.into_iter().chain([after]) {
                    let order = self.order();
                    let packet = packet.clone();
                    let at = at + after;
                    self.hosts[to.0].inbox.push(Reverse(Timed { at, order, packet }));
                }
            }
        }
    }

    /// A packet's source and destination hosts; `None` if it should no longer be sent.
    fn route(&self, packet: &Packet) -> Option<(HostId, HostId)> {
        let sides = self.links.get(&packet.link)?;
        let side = sides[packet.from as usize].as_ref();
        let other = sides[packet.from.other() as usize].as_ref();
        let to = match (side, other) {
            (_, Some(other)) => other.host,
            (Some(side), None) => host_of(side.remote),
            (None, None) => return None,
        };
        let Some(side) = side else {
            // Only a stateless reset is sent by a host without state for the link.
            let known = other.map(|other| host_of(other.remote));
            return matches!(packet.kind, Kind::StatelessReset)
                .then_some(())
                .and(known)
                .map(|from| (from, to));
        };
        let is_live = side.ended().is_none() || !packet.kind.is_reliable();
        let wanted = match &packet.kind {
            Kind::Piece(stream, ..) => side.sends.get(stream).is_some_and(|sending| sending.wanted()),
            _ => true,
        };
        (is_live && wanted).then_some((side.host, to))
    }

    fn acknowledge(&mut self, end: Us) {
        for (link, from) in std::mem::take(&mut self.acks) {
            let Some(side) = self.side(link, from) else {
                continue;
            };
            side.ack_due = false;
            let packet = Packet {
                link,
                from,
                kind: Kind::Ack,
                tries: 0,
            };
            self.launch(end - 1, packet);
        }
    }

    /// Sends keep-alives, closes links that have timed out, and forgets links that closed long ago.
    fn check_timeouts(&mut self, now: Us) {
        let mut pings = Vec::new();
        for (id, sides) in &mut self.links {
            for slot in sides.iter_mut() {
                let Some(side) = slot else { continue };
                if side.ended().is_some() {
                    if side.ended_at + LINGER < now {
                        *slot = None;
                    }
                    continue;
                }
                if side.last_received + side.flow.idle < now {
                    side.end(LinkClosed::TimedOut, now, &mut self.due);
                    continue;
                }
                let quiet = side.last_received.max(side.last_sent);
                let asks = side.flow.keep_alive.is_some_and(|after| quiet + after < now);
                if asks && side.phase == Phase::Open {
                    side.last_sent = now;
                    pings.push((*id, side.end));
                }
            }
        }
        self.links.retain(|_, sides| sides.iter().any(Option::is_some));
        for (link, from) in pings {
            let packet = Packet {
                link,
                from,
                kind: Kind::Ping,
                tries: 0,
            };
            self.launch(now, packet);
        }
    }

    fn crash(&mut self, id: HostId) {
        let host = &mut self.hosts[id.0];
        host.up = false;
        // No task is woken, because the host's runtime is dropped too.
        host.ports.clear();
        host.inbox.clear();
        for sides in self.links.values_mut() {
            for slot in sides.iter_mut() {
                if slot.as_ref().is_some_and(|side| side.host == id) {
                    *slot = None;
                }
            }
        }
        self.links.retain(|_, sides| sides.iter().any(Option::is_some));
    }
}

impl Port {
    fn new(names: Vec<String>, flow: Flow, listens: bool) -> Self {
        Self {
            names,
            flow,
            listens,
            closed: false,
            backlog: VecDeque::new(),
            waiting: Wakers::default(),
        }
    }
}

/// The inverse of [`Network::address`].
fn host_of(addr: SocketAddr) -> HostId {
    let IpAddr::V4(ip) = addr.ip() else {
        return HostId(usize::MAX);
    };
    let number = u32::from(ip) & 0xffff;
    HostId(usize::try_from(number).unwrap_or(usize::MAX).wrapping_sub(1))
}

#[cfg(test)]
mod tests;
