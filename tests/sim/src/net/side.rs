//! The connection state at one end of a link.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::task::Waker;

use bytes::Bytes;
use throng_transport::LinkClosed;

use super::packet::{End, StreamId};
use super::stream::{Receiving, Sending};
use super::wakers::Wakers;
use super::{Flow, HostId, Us};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Phase {
    /// This end has sent the first flight of the handshake, and awaits the response.
    Connecting,
    /// This end has received the first flight, but its endpoint has not accepted the connection yet.
    Incoming,
    /// This end has accepted the connection, and awaits the last flight of the handshake.
    Accepting,
    Open,
    Ended(LinkClosed),
}

#[derive(Debug)]
pub(super) struct Side {
    pub end: End,
    pub host: HostId,
    pub local: SocketAddr,
    pub remote: SocketAddr,
    pub phase: Phase,
    /// The local transport parameters.
    pub flow: Flow,
    /// The peer's transport parameters.
    pub peer_flow: Flow,
    /// The names in the peer's certificate.
    pub names: Vec<String>,
    pub last_received: Us,
    pub last_sent: Us,
    pub ended_at: Us,
    /// The code and reason of a local close, which are repeated to a peer that has missed them.
    pub close_frame: (u32, String),
    pub ack_due: bool,
    pub sends: BTreeMap<StreamId, Sending>,
    pub recvs: BTreeMap<StreamId, Receiving>,
    /// The number of streams that this end has opened: bidirectional, then unidirectional.
    opened: [u64; 2],
    /// The number of streams that the peer is known to have opened: bidirectional, then unidirectional.
    known: [u64; 2],
    pub two_way: VecDeque<StreamId>,
    pub one_way: VecDeque<StreamId>,
    pub datagrams: VecDeque<Bytes>,
    /// The total bytes sent on all streams.
    pub sent: u64,
    /// The peer's flow-control limit for `sent`.
    pub allowed: u64,
    /// The total bytes read or discarded on all streams.
    pub taken: u64,
    /// The last flow-control limit for the whole link that was announced to the peer, in total bytes.
    pub announced: u64,
    /// The tasks that wait for the handshake, a new stream, a datagram or the close.
    pub waiting: Wakers,
}

impl Side {
    pub fn new(end: End, host: HostId, local: SocketAddr, remote: SocketAddr, flow: Flow, now: Us) -> Self {
        Self {
            end,
            host,
            local,
            remote,
            phase: if end == End::Near {
                Phase::Connecting
            } else {
                Phase::Incoming
            },
            flow,
            peer_flow: flow,
            names: Vec::new(),
            last_received: now,
            last_sent: now,
            ended_at: 0,
            close_frame: (0, String::new()),
            ack_due: false,
            sends: BTreeMap::new(),
            recvs: BTreeMap::new(),
            opened: [0; 2],
            known: [0; 2],
            two_way: VecDeque::new(),
            one_way: VecDeque::new(),
            datagrams: VecDeque::new(),
            sent: 0,
            allowed: 0,
            taken: 0,
            announced: flow.link_window,
            waiting: Wakers::default(),
        }
    }

    /// Adopts the peer's transport parameters from the handshake.
    pub fn set_peer_flow(&mut self, peer_flow: Flow) {
        self.peer_flow = peer_flow;
        self.allowed = peer_flow.link_window;
    }

    pub fn ended(&self) -> Option<&LinkClosed> {
        match &self.phase {
            Phase::Ended(closed) => Some(closed),
            _ => None,
        }
    }

    /// Closes this end, and wakes all tasks that wait on the link or its streams.
    pub fn end(&mut self, closed: LinkClosed, now: Us, due: &mut Vec<Waker>) {
        if self.ended().is_some() {
            return;
        }
        self.phase = Phase::Ended(closed);
        self.ended_at = now;
        self.waiting.wake(due);
        for sending in self.sends.values_mut() {
            sending.writers.wake(due);
            sending.watchers.wake(due);
        }
        for receiving in self.recvs.values_mut() {
            receiving.readers.wake(due);
        }
    }

    /// Opens a stream, unless the peer's stream limit is reached.
    pub fn open(&mut self, one_way: bool) -> Option<StreamId> {
        let under_way = |id: &&StreamId| id.opener == self.end && id.one_way == one_way;
        let sends = self.sends.iter().filter(|(_, sending)| !sending.is_over());
        let recvs = self.recvs.iter().filter(|(_, receiving)| !receiving.is_over());
        let mut open: Vec<StreamId> = sends.map(|(id, _)| *id).filter(|id| under_way(&id)).collect();
        open.extend(recvs.map(|(id, _)| *id).filter(|id| under_way(&id)));
        open.sort_unstable();
        open.dedup();
        let allowed = if one_way {
            self.peer_flow.one_way_max
        } else {
            self.peer_flow.two_way_max
        };
        if open.len() as u64 >= allowed {
            return None;
        }
        let number = &mut self.opened[usize::from(one_way)];
        let id = StreamId {
            opener: self.end,
            one_way,
            number: *number,
        };
        *number += 1;
        self.sends.insert(id, Sending::new(self.peer_flow.window_of(id)));
        if !one_way {
            self.recvs.insert(id, Receiving::new(self.flow.stream_window));
        }
        Some(id)
    }

    /// Registers a stream that the peer has opened, and all lower-numbered ones of its kind.
    pub fn register_stream(&mut self, id: StreamId) {
        let known = self.known[usize::from(id.one_way)];
        if id.opener == self.end || id.number < known {
            return;
        }
        self.known[usize::from(id.one_way)] = id.number + 1;
        for number in known..=id.number {
            let id = StreamId { number, ..id };
            self.recvs.insert(id, Receiving::new(self.flow.window_of(id)));
            if id.one_way {
                self.one_way.push_back(id);
            } else {
                self.sends.insert(id, Sending::new(self.peer_flow.stream_window));
                self.two_way.push_back(id);
            }
        }
    }
}
