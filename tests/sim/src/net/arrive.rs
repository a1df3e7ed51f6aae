//! Handles packets at the receiving host.

use throng_transport::LinkClosed;

use super::packet::{End, Kind, LinkId, Packet, StreamId, Timed};
use super::side::{Phase, Side};
use super::stream::Piece;
use super::{Flow, HostId, Network, State, Us};

/// The maximum number of unread datagrams per link. The oldest are dropped first.
const DATAGRAMS_MAX: usize = 16;
/// The listen backlog of a port.
const BACKLOG_MAX: usize = 1_024;

impl State {
    pub(super) fn arrive(&mut self, host: HostId, timed: Timed) {
        let Timed { at, packet, .. } = timed;
        let Packet { link, from, kind, .. } = packet;
        let me = from.other();
        let Some(sides) = self.links.get(&link) else {
            return;
        };
        if sides[me as usize].is_none() {
            return match kind {
                Kind::ClientHello(flow, names) => self.on_client_hello(host, link, (flow, names), at),
                Kind::StatelessReset => {}
                _ => self.send_stateless_reset(host, link, me),
            };
        }
        let Some(side) = self.side(link, me) else { return };
        if side.host != host {
            return;
        }
        if let Some(closed) = side.ended().cloned() {
            // After a local close, repeat the close for a peer that has missed it.
            if closed == LinkClosed::Local && kind.is_acknowledged() {
                let (code, reason) = side.close_frame.clone();
                self.send(link, me, Kind::Close(code, reason));
            }
            return;
        }
        side.last_received = at;
        if kind.is_acknowledged() && !side.ack_due {
            side.ack_due = true;
            self.acks.push((link, me));
        }
        self.take(link, me, kind, at);
    }

    /// Responds to a packet of an unknown link with a stateless reset, if the port is listening, as after a restart.
    fn send_stateless_reset(&mut self, host: HostId, link: LinkId, me: End) {
        let other = self.side(link, me.other()).map(|other| other.remote);
        let listens = other.is_some_and(|addr| {
            let ports = &self.hosts[host.0].ports;
            ports.get(&addr.port()).is_some_and(|port| port.listens)
        });
        if listens {
            self.send(link, me, Kind::StatelessReset);
        }
    }

    fn on_client_hello(&mut self, host: HostId, link: LinkId, (flow, names): (Flow, Vec<String>), at: Us) {
        let Some((from, to)) = self.side(link, End::Near).map(|near| (near.local, near.remote)) else {
            return;
        };
        let port = self.hosts[host.0].ports.get_mut(&to.port());
        let Some(port) = port.filter(|port| port.listens && !port.closed) else {
            return;
        };
        if port.backlog.len() >= BACKLOG_MAX {
            return;
        }
        let mut side = Side::new(End::Far, host, to, from, port.flow, at);
        side.set_peer_flow(flow);
        side.names = names;
        port.backlog.push_back(link);
        port.waiting.wake(&mut self.due);
        if let Some(sides) = self.links.get_mut(&link) {
            sides[End::Far as usize] = Some(side);
        }
    }

    fn take(&mut self, link: LinkId, me: End, kind: Kind, at: Us) {
        let Self { links, due, .. } = self;
        let Some(side) = links.get_mut(&link).and_then(|sides| sides[me as usize].as_mut()) else {
            return;
        };
        match kind {
            Kind::ServerHello(flow, names) if side.phase == Phase::Connecting => {
                side.set_peer_flow(flow);
                side.names = names;
                side.phase = Phase::Open;
                side.waiting.wake(due);
                self.send(link, me, Kind::HandshakeDone);
            }
            Kind::Refused if side.phase == Phase::Connecting => side.end(LinkClosed::Refused, at, due),
            Kind::Close(code, reason) => side.end(LinkClosed::Peer { code, reason }, at, due),
            Kind::StatelessReset => {
                let closed = LinkClosed::Lost("the peer has restarted".to_owned());
                side.end(closed, at, due);
            }
            Kind::ClientHello(..) | Kind::ServerHello(..) | Kind::Refused | Kind::Ping | Kind::Ack => {}
            other => {
                // A packet of any remaining kind proves that the peer has completed the handshake.
                if side.phase == Phase::Accepting {
                    side.phase = Phase::Open;
                    side.waiting.wake(due);
                }
                self.take_of_stream(link, me, other);
            }
        }
    }

    fn take_of_stream(&mut self, link: LinkId, me: End, kind: Kind) {
        let Self { links, due, .. } = self;
        let Some(side) = links.get_mut(&link).and_then(|sides| sides[me as usize].as_mut()) else {
            return;
        };
        match kind {
            Kind::Piece(stream, number, piece) => self.take_piece(link, me, stream, number, piece),
            Kind::Reset(stream, code, sent) => {
                register_stream(side, stream, due);
                if let Some(receiving) = side.recvs.get_mut(&stream)
                    && receiving.reset.is_none()
                    && !receiving.finished
                {
                    receiving.reset = Some(code);
                    receiving.discard();
                    receiving.readers.wake(due);
                    side.taken += sent.saturating_sub(receiving.taken);
                    receiving.taken = sent;
                    self.allow(link, me, None);
                }
            }
            Kind::Stop(stream, code) => {
                register_stream(side, stream, due);
                if let Some(sending) = side.sends.get_mut(&stream)
                    && !sending.is_over()
                {
                    sending.stopped = Some(code);
                    sending.writers.wake(due);
                    sending.watchers.wake(due);
                    let sent = sending.sent;
                    self.send(link, me, Kind::Reset(stream, code, sent));
                }
            }
            Kind::Complete(stream) => {
                if let Some(sending) = side.sends.get_mut(&stream) {
                    sending.complete = true;
                    sending.watchers.wake(due);
                }
            }
            Kind::Credit(stream, on_link) => {
                side.allowed = side.allowed.max(on_link);
                if let Some((stream, bytes)) = stream
                    && let Some(sending) = side.sends.get_mut(&stream)
                {
                    sending.allowed = sending.allowed.max(bytes);
                }
                for sending in side.sends.values_mut() {
                    sending.writers.wake(due);
                }
            }
            Kind::Datagram(bytes) => {
                if side.datagrams.len() >= DATAGRAMS_MAX {
                    side.datagrams.pop_front();
                }
                side.datagrams.push_back(bytes);
                side.waiting.wake(due);
            }
            _ => {}
        }
    }

    fn take_piece(&mut self, link: LinkId, me: End, stream: StreamId, number: u64, piece: Piece) {
        let Self { links, due, .. } = self;
        let Some(side) = links.get_mut(&link).and_then(|sides| sides[me as usize].as_mut()) else {
            return;
        };
        register_stream(side, stream, due);
        let Some(receiving) = side.recvs.get_mut(&stream) else {
            return;
        };
        let whole = receiving.arrive(number, piece);
        receiving.readers.wake(due);
        let thrown = if receiving.stopped { receiving.discard() } else { 0 };
        side.taken += thrown;
        if whole {
            self.send(link, me, Kind::Complete(stream));
        }
        if thrown > 0 {
            self.allow(link, me, None);
        }
    }

    /// Sends new flow-control credit, once a limit has advanced by an eighth of its window.
    pub(super) fn allow(&mut self, link: LinkId, me: End, stream: Option<StreamId>) {
        let Some(side) = self.side(link, me) else { return };
        let window = side.flow.link_window;
        let on_link = side.taken + window;
        let on_stream = stream.and_then(|stream| {
            let stream_window = side.flow.window_of(stream);
            let receiving = side.recvs.get_mut(&stream)?;
            let now = receiving.taken + stream_window;
            let moved = now - receiving.announced >= stream_window / 8;
            moved.then(|| {
                receiving.announced = now;
                (stream, now)
            })
        });
        if on_stream.is_some() || on_link - side.announced >= window / 8 {
            side.announced = on_link;
            self.send(link, me, Kind::Credit(on_stream, on_link));
        }
    }
}

/// Registers a stream that the peer may have opened, and wakes the tasks that wait for one.
fn register_stream(side: &mut Side, stream: StreamId, due: &mut Vec<std::task::Waker>) {
    side.register_stream(stream);
    side.waiting.wake(due);
}

impl Network {
    pub fn is_up(&self, host: HostId) -> bool {
        self.with(|state| state.hosts[host.0].up)
    }
}
