//! The rewriting proxy of the self-test. It relays between a case and its real connection, in either role.
//!
//! It works above TLS, so it needs no certificate, and it forwards unchanged frames byte for byte.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};

use crate::frame::Frame;
use crate::net::{self, Close, Command, Commands, Connection, Event, Events, RUNTIME, Stream};
use crate::rewrite::{Effects, Fate, Rewrite, Wire};

/// The duration of [`Wire::delay`]: several round trips on loopback.
const DELAY: Duration = Duration::from_millis(30);

/// Bytes of a case's first frames that rewrites can look back on.
const HISTORY_BYTES_MAX: usize = 1 << 18;

/// A rewrite, with its state in one run of a case.
#[derive(Debug)]
pub struct Proxy {
    rewrite: Rewrite,
    history: Mutex<Vec<(usize, Frame)>>,
    bytes: AtomicUsize,
    connections: AtomicUsize,
    changes: AtomicUsize,
}

impl Proxy {
    pub fn new(rewrite: Rewrite) -> Arc<Self> {
        Arc::new(Self {
            rewrite,
            history: Mutex::default(),
            bytes: 0.into(),
            connections: 0.into(),
            changes: 0.into(),
        })
    }

    /// The number of frames and closes that the rewrite has affected.
    pub fn changes(&self) -> usize {
        self.changes.load(Ordering::Relaxed)
    }

    fn count(&self, is_changed: bool) {
        self.changes.fetch_add(is_changed.into(), Ordering::Relaxed);
    }
}

/// Routes a connection through the proxy, if there is one.
pub fn interpose(inner: Connection, proxy: Option<&Arc<Proxy>>) -> Connection {
    let Some(proxy) = proxy else {
        return inner;
    };
    let (outer, commands, events) = inner.relayed();
    let relay = Relay {
        number: proxy.connections.fetch_add(1, Ordering::Relaxed),
        proxy: Arc::clone(proxy),
        inner,
        inbound: VecDeque::new(),
        delayed: VecDeque::new(),
    };
    RUNTIME.spawn(relay.run(commands, events));
    outer
}

struct Packet {
    to_case: bool,
    stream: Stream,
    bytes: Vec<u8>,
}

struct Relay {
    proxy: Arc<Proxy>,
    number: usize,
    inner: Connection,
    /// Events for the case. Queued, so that a paused case can still send.
    inbound: VecDeque<Event>,
    delayed: VecDeque<(Instant, Packet)>,
}

impl Relay {
    async fn run(mut self, mut commands: Commands, events: Events) {
        loop {
            let due = self.delayed.front().map(|(due, _)| *due);
            tokio::select! {
                command = commands.recv() => match command {
                    Some(Command::Send(stream, bytes)) => self.rewrite(Packet { to_case: false, stream, bytes }),
                    Some(other) => self.inner.command(other),
                    None => return,
                },
                event = self.inner.next(), if self.inbound.is_empty() => self.receive(event),
                () = async { events.emit(self.inbound[0].clone()).await }, if !self.inbound.is_empty() => {
                    if let Some(Event::Closed(_)) = self.inbound.pop_front() {
                        return;
                    }
                }
                () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => self.flush(Instant::now()),
            }
        }
    }

    fn receive(&mut self, mut event: Event) {
        if let Event::Frame(stream, bytes) = event {
            return self.rewrite(Packet {
                to_case: true,
                stream,
                bytes,
            });
        }
        if let Event::Closed(close) = &mut event {
            let original = close.clone();
            (self.proxy.rewrite.on_close)(close);
            self.proxy.count(*close != original);
        }
        if !matches!(event, Event::Opened(_)) {
            self.flush(Instant::now() + DELAY);
        }
        self.inbound.push_back(event);
    }

    fn rewrite(&mut self, mut packet: Packet) {
        let effects = self.edit(&mut packet);
        let Packet { to_case, stream, .. } = packet;
        match effects.fate {
            Fate::Forward => self.forward(packet),
            Fate::Discard => {}
            Fate::Delay => self.delayed.push_back((Instant::now() + DELAY, packet)),
        }
        for bytes in effects.after {
            self.forward(Packet {
                to_case,
                stream,
                bytes,
            });
        }
        for bytes in effects.replies {
            self.forward(Packet {
                to_case: !to_case,
                stream: Stream::Control,
                bytes,
            });
        }
        if let Some(code) = effects.close {
            self.inner.close(code, "");
            self.inbound.push_back(Event::Closed(Close::with_code(code, "")));
        }
    }

    /// Applies the rewrite if the packet is one well-formed frame.
    fn edit(&self, packet: &mut Packet) -> Effects {
        let Ok(original) = Frame::decode(&packet.bytes) else {
            return Effects::default();
        };
        let (mut frame, mut history) = (original.clone(), self.proxy.history.lock());
        let mut wire = Wire {
            stream: packet.stream,
            to_edge: packet.to_case != self.inner.kind.is_client,
            connection: self.number,
            history: &history,
            effects: Effects::default(),
        };
        (self.proxy.rewrite.on_frame)(&mut frame, &mut wire);
        let Wire { stream, effects, .. } = wire;
        self.proxy
            .count(frame != original || stream != packet.stream || effects != Effects::default());
        packet.stream = stream;
        if frame != original {
            packet.bytes = frame.encode();
        }
        if self.proxy.bytes.load(Ordering::Relaxed) + packet.bytes.len() <= HISTORY_BYTES_MAX {
            self.proxy.bytes.fetch_add(packet.bytes.len(), Ordering::Relaxed);
            history.push((self.number, original));
        }
        effects
    }

    fn flush(&mut self, until: Instant) {
        while let Some((_, packet)) = self.delayed.pop_front_if(|(due, _)| *due <= until) {
            self.forward(packet);
        }
    }

    fn forward(
        &mut self,
        Packet {
            to_case,
            stream,
            bytes,
        }: Packet,
    ) {
        if to_case {
            self.inbound.push_back(net::message(stream, bytes));
        } else {
            self.inner.send(stream, &bytes);
        }
    }
}
