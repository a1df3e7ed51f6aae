//! The subscribers of `crowd`: one thread that drives all their sessions, and fails over between two edges with the SDK's backoff.
//!
//! Real clients have a CPU each, and read a packet before a timer declares it lost. Tens of thousands of tasks on one runtime do not: they
//! retransmit while the ACKs wait in their sockets, until they and the edge are busy with nothing else. This loop runs a timer only after
//! it has read every packet that arrived before it was due.
//!
//! Unlike the SDK, a subscriber dials one edge at a time, and waits out the whole pong timeout before it leaves a silent edge.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::io::{ErrorKind, IoSliceMut};
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use mio::net::UdpSocket;
use mio::{Events, Interest, Poll, Token};
use parking_lot::Mutex;
use quinn::crypto::rustls::QuicClientConfig;
use quinn::udp::{BATCH_SIZE, RecvMeta, UdpSocketState};
use quinn_proto::{ClientConfig, ConnectionHandle, DatagramEvent, Endpoint, EndpointEvent, TransportConfig};
use throng_protocol::limits::IDLE_TIMEOUT_MS;
use throng_protocol::message::ALPN;
use throng_transport::settings::{CLIENT_BIDI_STREAMS, CLIENT_UNI_STREAMS};

use super::session::{Session, Stage};
use super::tally::{Cursor, Tally};
use crate::fanout::load::throng::{Factory, SOCKET_CLIENTS, SOCKETS};
use crate::fanout::load::tls::Tls;
use crate::fanout::load::wire::Place;

/// The backoff of 0.2.0's SDK doubles from the first of these to the second. The upper half of each delay is jitter.
const BACKOFF_MIN: Duration = Duration::from_millis(50);
const BACKOFF_MAX: Duration = Duration::from_secs(2);

/// Consecutive subscribers that share a socket, so that their deliveries are read in one batch.
const NEIGHBOURS: usize = 16;

/// The longest sleep of the loop, and so the time that it takes to notice the end of the run.
const SLEEP_MAX: Duration = Duration::from_millis(100);

/// The timers and the dials of one turn of the loop: a few milliseconds of work.
const TURN_TIMERS: usize = 256;
const TURN_DIALS: usize = 8;

/// The receive buffer of a socket, and of a datagram with its coalesced successors (GRO).
const SOCKET_BYTES: usize = 4 * 1024 * 1024;
const DATAGRAM_BYTES: usize = 64 * 1024;

/// The state that the subscribers share with the run.
pub struct Crowd {
    pub factory: Factory,
    pub place: Place,
    pub ping_interval: Duration,
    /// The most sessions between their dial and the response to their `Subscribe`.
    pub dials: usize,
    pub tally: Mutex<Tally>,
}

pub fn backoff(failures: u64) -> Duration {
    let full = (BACKOFF_MIN * (1 << failures.min(10))).min(BACKOFF_MAX);
    full.mul_f64(rand::random_range(0.5..=1.0))
}

/// A session's socket, and its handle in that socket's endpoint.
type Key = (usize, ConnectionHandle);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Timer {
    Session(Key),
    /// The end of a subscriber's backoff.
    Redial(usize),
}

struct Subscriber {
    user: String,
    cursor: Cursor,
    edge: usize,
    failures: u64,
    draining: Option<Key>,
}

struct Slot {
    session: Session,
    subscriber: usize,
    /// The session's stage when it was last driven.
    stage: Stage,
    deadline: Option<Instant>,
}

struct Socket {
    udp: UdpSocket,
    state: UdpSocketState,
    endpoint: Endpoint,
}

pub struct Subscribers {
    crowd: Arc<Crowd>,
    config: ClientConfig,
    edges: Vec<SocketAddr>,
    poll: Poll,
    sockets: Vec<Socket>,
    all: Vec<Subscriber>,
    slots: HashMap<Key, Box<Slot>>,
    timers: BTreeSet<(Instant, Timer)>,
    /// The subscribers that wait for their turn to dial.
    waiting: VecDeque<usize>,
    dialling: usize,
    packet: Vec<u8>,
}

impl Subscribers {
    /// A subscriber for each user. They take turns among the edges.
    pub fn new(crowd: Arc<Crowd>, ca: &Path, users: impl Iterator<Item = String>) -> Result<Self> {
        let subscriber = |(number, user)| Subscriber {
            user,
            cursor: Cursor::default(),
            edge: number % 2,
            failures: 0,
            draining: None,
        };
        let (all, poll): (Vec<_>, _) = (users.enumerate().map(subscriber).collect(), Poll::new()?);
        let socket = |number: usize| {
            // Each socket is in its own subnet, because an edge limits handshakes per subnet.
            let mut udp = UdpSocket::bind(([127, 1, u8::try_from(number)?, 1], 0).into())?;
            poll.registry()
                .register(&mut udp, Token(number), Interest::READABLE)?;
            let state = UdpSocketState::new((&udp).into())?;
            state.set_recv_buffer_size((&udp).into(), SOCKET_BYTES)?;
            let endpoint = Endpoint::new(Arc::default(), None, true, None);
            Ok(Socket { udp, state, endpoint })
        };
        let sockets = (0..all.len().div_ceil(SOCKET_CLIENTS).max(SOCKETS)).map(socket);
        let address = |edge: &String| {
            edge.to_socket_addrs()?
                .find(SocketAddr::is_ipv4)
                .context("an edge has no address")
        };
        let mut transport = TransportConfig::default();
        transport
            .max_idle_timeout(Some(Duration::from_millis(IDLE_TIMEOUT_MS.into()).try_into()?))
            .max_concurrent_bidi_streams(CLIENT_BIDI_STREAMS.into())
            .max_concurrent_uni_streams(CLIENT_UNI_STREAMS.into());
        let crypto = QuicClientConfig::try_from(Tls::new(ca)?.with_alpn(ALPN).config())?;
        let mut config = ClientConfig::new(Arc::new(crypto));
        config.transport_config(Arc::new(transport));
        Ok(Self {
            edges: crowd.factory.edges().iter().map(address).collect::<Result<_>>()?,
            sockets: sockets.collect::<Result<_>>()?,
            waiting: (0..all.len()).collect(),
            crowd,
            config,
            poll,
            all,
            slots: HashMap::new(),
            timers: BTreeSet::new(),
            dialling: 0,
            packet: Vec::new(),
        })
    }

    /// Follows the channel until the run drops its [`Crowd`].
    pub fn run(mut self) -> Result<()> {
        let (mut events, mut inbox) = (
            Events::with_capacity(self.sockets.len()),
            vec![0; BATCH_SIZE * DATAGRAM_BYTES],
        );
        while Arc::strong_count(&self.crowd) > 1 {
            let due = Instant::now();
            let timer = self
                .timers
                .first()
                .map(|(at, _)| at.saturating_duration_since(due));
            let sleep = if self.may_dial() {
                Some(Duration::ZERO)
            } else {
                timer
            };
            match self
                .poll
                .poll(&mut events, Some(sleep.unwrap_or(SLEEP_MAX).min(SLEEP_MAX)))
            {
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                polled => polled?,
            }
            for event in &events {
                while self.receive(event.token().0, &mut inbox)? {}
            }
            for _ in 0..TURN_TIMERS {
                let is_due = self.timers.first().is_some_and(|(at, _)| *at <= due);
                match is_due.then(|| self.timers.pop_first()).flatten() {
                    Some((_, Timer::Session(key))) => self.drive(key, Some(due)),
                    Some((_, Timer::Redial(subscriber))) => self.waiting.push_back(subscriber),
                    None => break,
                }
            }
            for _ in 0..TURN_DIALS {
                if let Some(subscriber) = self.may_dial().then(|| self.waiting.pop_front()).flatten() {
                    self.dial(subscriber)?;
                }
            }
        }
        Ok(())
    }

    fn may_dial(&self) -> bool {
        self.dialling < self.crowd.dials && !self.waiting.is_empty()
    }

    /// Reads a batch of datagrams, and returns whether the socket may have more.
    fn receive(&mut self, number: usize, inbox: &mut [u8]) -> Result<bool> {
        let (socket, mut metas) = (&self.sockets[number], [RecvMeta::default(); BATCH_SIZE]);
        let mut buffers: Vec<_> = inbox.chunks_mut(DATAGRAM_BYTES).map(IoSliceMut::new).collect();
        let count = match socket.state.recv((&socket.udp).into(), &mut buffers, &mut metas) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => 0,
            received => received?,
        };
        for (meta, buffer) in metas.iter().zip(&buffers).take(count) {
            for data in buffer[..meta.len].chunks(meta.stride.max(1)) {
                let ecn = meta
                    .ecn
                    .and_then(|ecn| quinn_proto::EcnCodepoint::from_bits(ecn as u8));
                let endpoint = &mut self.sockets[number].endpoint;
                let event =
                    endpoint.handle(Instant::now(), meta.addr, None, ecn, data.into(), &mut Vec::new());
                if let Some(DatagramEvent::ConnectionEvent(handle, event)) = event
                    && let Some(slot) = self.slots.get_mut(&(number, handle))
                {
                    slot.session.quic.handle_event(event);
                    self.drive((number, handle), None);
                }
            }
        }
        Ok(count == BATCH_SIZE)
    }

    fn dial(&mut self, subscriber: usize) -> Result<()> {
        let (Subscriber { user, edge, .. }, socket) = (
            &self.all[subscriber],
            subscriber / NEIGHBOURS % self.sockets.len(),
        );
        let endpoint = &mut self.sockets[socket].endpoint;
        let (handle, quic) = endpoint.connect(
            Instant::now(),
            self.config.clone(),
            self.edges[*edge],
            "localhost",
        )?;
        let slot = Slot {
            session: Session::new(quic, self.crowd.factory.token(user)?),
            subscriber,
            stage: Stage::Dialling,
            deadline: None,
        };
        self.slots.insert((socket, handle), Box::new(slot));
        self.dialling += 1;
        self.drive((socket, handle), None);
        Ok(())
    }

    /// Advances a session after a packet, or after its timer with the time up to which all packets are read.
    fn drive(&mut self, key: Key, due: Option<Instant>) {
        let Some(slot) = self.slots.get_mut(&key) else {
            return;
        };
        let (number, session) = (slot.subscriber, &mut slot.session);
        let subscriber = &mut self.all[number];
        let timed = due.map_or(Ok(()), |due| {
            session.handle_timeout(&self.crowd, &subscriber.cursor, due)
        });
        let result = timed.and_then(|()| session.handle_events(&self.crowd, &mut subscriber.cursor));
        if let Err(error) = result {
            if let Some(stage) = self.close(key).filter(|stage| *stage != Stage::Draining) {
                let failures = if stage == Stage::Dialling {
                    self.all[number].failures + 1
                } else {
                    0
                };
                self.leave(number, format!("{stage:?}: {error:#}"), failures);
            }
            return;
        }
        self.sockets[key.0].transmit(key.1, session, &mut self.packet);
        let (deadline, stage) = (session.deadline(), session.stage);
        if let Some(old) = std::mem::replace(&mut slot.deadline, deadline) {
            self.timers.remove(&(old, Timer::Session(key)));
        }
        self.timers.extend(deadline.map(|at| (at, Timer::Session(key))));
        let before = std::mem::replace(&mut slot.stage, stage);
        self.dialling -= usize::from(before < Stage::Answered && stage >= Stage::Answered);
        if before == Stage::Dialling && stage > before {
            subscriber.cursor.restart();
            if let Some(old) = subscriber.draining {
                self.close(old);
            }
        }
        if before < stage && stage == Stage::Draining {
            self.all[number].draining = Some(key);
            self.leave(number, "drain notice".to_owned(), 0);
        }
    }

    /// Dials the other edge after a backoff.
    fn leave(&mut self, number: usize, reason: String, failures: u64) {
        self.crowd.tally.lock().fail(reason);
        let subscriber = &mut self.all[number];
        (subscriber.edge, subscriber.failures) = (1 - subscriber.edge, failures);
        self.timers
            .insert((Instant::now() + backoff(failures), Timer::Redial(number)));
    }

    /// Closes and forgets a session, and returns its stage.
    fn close(&mut self, key: Key) -> Option<Stage> {
        let (mut slot, socket) = (self.slots.remove(&key)?, &mut self.sockets[key.0]);
        slot.session
            .quic
            .close(Instant::now(), 0_u32.into(), Default::default());
        socket.transmit(key.1, &mut slot.session, &mut self.packet);
        if !slot.session.quic.is_drained() {
            socket.endpoint.handle_event(key.1, EndpointEvent::drained());
        }
        if let Some(at) = slot.deadline {
            self.timers.remove(&(at, Timer::Session(key)));
        }
        self.all[slot.subscriber].draining.take_if(|old| *old == key);
        self.dialling -= usize::from(slot.stage < Stage::Answered);
        Some(slot.stage)
    }
}

impl Socket {
    fn transmit(&mut self, handle: ConnectionHandle, session: &mut Session, packet: &mut Vec<u8>) {
        while let Some(event) = session.quic.poll_endpoint_events() {
            if let Some(reply) = self.endpoint.handle_event(handle, event) {
                session.quic.handle_event(reply);
            }
        }
        packet.clear();
        while let Some(sent) = session.quic.poll_transmit(Instant::now(), 1, packet) {
            // A packet that cannot be sent is lost, and QUIC recovers from that.
            let _ = self.udp.send_to(&packet[..sent.size], sent.destination);
            packet.clear();
        }
    }
}
