//! The three transports of SPEC §1, in both roles, behind one blocking [`Connection`] of raw frames.
//!
//! A connection is a pair of channels to an asynchronous driver. This layer knows frame boundaries but not payloads.

mod dial;
mod framing;
mod listener;
mod quic;
pub mod tls;
mod web_socket;
mod web_transport;

use std::fmt;
use std::sync::{LazyLock, OnceLock};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::{Mutex, mpsc, watch};
use tokio::time::timeout_at;

pub use self::dial::Dial;
pub use self::framing::{join, message, split};
pub use self::listener::Listener;
pub use self::tls::{Certificate, ca_pem};

/// Unread events of a connection, after which the peer gets backpressure.
const EVENTS_MAX: usize = 4_096;

/// Queued sends, far more than any case makes. Sends must not block, so the connection ends above it.
const UNSENT_MAX: usize = 65_536;

/// How long a close waits for a peer that does not read or confirm it.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Drives all connections. With one thread, a stall delays the IO and its timers alike.
pub static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| {
    let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build();
    runtime.expect("the process can start a thread")
});

/// A transport of SPEC §1.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, clap::ValueEnum,
)]
#[serde(rename_all = "lowercase")]
#[value(rename_all = "lower")]
#[expect(clippy::enum_variant_names, reason = "WebTransport is a proper name")]
pub enum Transport {
    /// QUIC (§1.1)
    Quic,
    /// WebTransport (§1.3)
    WebTransport,
    /// WebSocket (§1.4)
    WebSocket,
}

impl Transport {
    /// Every transport.
    pub const ALL: [Self; 3] = [Self::Quic, Self::WebTransport, Self::WebSocket];

    /// The name in flags, files and reports.
    pub fn name(self) -> &'static str {
        match self {
            Self::Quic => "quic",
            Self::WebTransport => "webtransport",
            Self::WebSocket => "websocket",
        }
    }
}

impl fmt::Display for Transport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

/// Where a frame travels (§1.2). WebSocket has only `Control`, and sends everything there.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Stream {
    /// The client's first bidirectional stream.
    Control,
    /// A live lane. A receiver numbers them in the order of arrival.
    Live(u8),
    /// The stream for catching up.
    Bulk,
    /// The lane for signals.
    Volatile,
    /// A unidirectional stream with this undefined first byte. A receiver reports that it was opened, and stops reading.
    Unknown(u8),
    /// One datagram per send.
    Datagram,
    /// A bidirectional stream other than the control stream.
    SecondBidi,
}

impl fmt::Display for Stream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&format!("{self:?}").to_lowercase())
    }
}

/// An action of the peer.
#[derive(Clone, Debug)]
pub enum Event {
    /// One whole frame, including its header.
    Frame(Stream, Vec<u8>),
    /// The peer opened a stream other than the control stream.
    Opened(Stream),
    /// The peer ended a stream at a frame boundary.
    Finished(Stream),
    /// The peer broke a rule of the transport or the framing.
    Violation {
        /// The broken clause.
        clause: &'static str,
        /// The observed behaviour.
        text: String,
    },
    /// The connection has ended. This is the last event, and repeats.
    Closed(Close),
}

/// How a connection ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Close {
    /// The peer's error number (§8), or 0 for a normal close. `None` if it gave none in the way that its transport requires.
    pub code: Option<u32>,
    /// The status code, on WebSocket.
    pub status: Option<u16>,
    /// The peer's text, or a description of the loss.
    pub reason: String,
}

impl Close {
    /// A close with an error number.
    pub fn with_code(code: u32, reason: impl ToString) -> Self {
        Self {
            code: Some(code),
            ..Self::lost(reason)
        }
    }

    /// An end without an error number.
    pub fn lost(reason: impl ToString) -> Self {
        Self {
            code: None,
            status: None,
            reason: reason.to_string(),
        }
    }
}

/// A connection in either role. Sends are queued and never fail: a broken connection shows in [`Self::recv`].
/// Dropping it is a normal close.
#[derive(Debug)]
pub struct Connection {
    /// The result of the handshake.
    pub kind: Kind,
    commands: mpsc::Sender<Command>,
    events: Mutex<mpsc::Receiver<Event>>,
    paused: watch::Sender<bool>,
    closed: OnceLock<Close>,
}

/// The fixed properties of a connection.
#[derive(Clone, Copy, Debug)]
pub struct Kind {
    /// Whether this side dialled.
    pub is_client: bool,
    /// Whether the peer accepts datagrams.
    pub datagrams: bool,
}

/// An instruction to a connection's driver; see the methods of [`Connection`].
#[derive(Debug)]
pub enum Command {
    /// Send bytes.
    Send(Stream, Vec<u8>),
    /// Send a WebSocket text message.
    Text(String),
    /// End a stream.
    Finish(Stream),
    /// Close with a code and a reason.
    Close(u32, String),
    /// Disconnect at once.
    Abort,
}

/// The driver's end of the commands.
pub type Commands = mpsc::Receiver<Command>;

/// The driver's end of the events.
#[derive(Clone, Debug)]
pub struct Events {
    sender: mpsc::Sender<Event>,
    paused: watch::Receiver<bool>,
}

impl Events {
    /// Reports an event, waiting while the connection is paused or its queue is full.
    pub async fn emit(&self, event: Event) {
        // Both fail only once the connection is dropped.
        let _ = self.paused.clone().wait_for(|paused| !paused).await;
        let _ = self.sender.send(event).await;
    }
}

impl Connection {
    /// A connection, and the ends for its driver.
    pub fn new(kind: Kind) -> (Self, Commands, Events) {
        let (commands, receiver) = mpsc::channel(UNSENT_MAX);
        let (sender, events) = mpsc::channel(EVENTS_MAX);
        let connection = Self {
            kind,
            commands,
            events: Mutex::new(events),
            paused: watch::Sender::new(false),
            closed: OnceLock::new(),
        };
        let paused = connection.paused.subscribe();
        (connection, receiver, Events { sender, paused })
    }

    /// Like [`Self::new`], for a driver that relays to this connection. Pausing the new one pauses this one.
    pub fn relayed(&self) -> (Self, Commands, Events) {
        let (mut outer, commands, events) = Self::new(self.kind);
        outer.paused = self.paused.clone();
        (outer, commands, events)
    }

    /// Whether the peer accepts datagrams.
    pub fn has_datagrams(&self) -> bool {
        self.kind.datagrams
    }

    /// Sends any bytes, opening the stream if necessary. On WebSocket they are one binary message.
    pub fn send(&self, stream: Stream, bytes: &[u8]) {
        self.command(Command::Send(stream, bytes.to_vec()));
    }

    /// Sends a text message, on WebSocket only.
    pub fn send_text(&self, text: &str) {
        self.command(Command::Text(text.to_owned()));
    }

    /// Ends a stream. On WebSocket, ending the control stream is a normal close.
    pub fn finish(&self, stream: Stream) {
        self.command(Command::Finish(stream));
    }

    /// Stops or resumes reading, so that the peer runs into flow control.
    pub fn pause(&self, paused: bool) {
        self.paused.send_replace(paused);
    }

    /// Closes with an error number, or 0, after the queued data.
    pub fn close(&self, code: u32, reason: &str) {
        self.command(Command::Close(code, reason.to_owned()));
    }

    /// Disconnects at once; queued data may be lost.
    pub fn abort(&self) {
        self.command(Command::Abort);
    }

    /// Queues a command.
    pub fn command(&self, command: Command) {
        // The driver has reported the close if it is gone.
        if let Err(mpsc::error::TrySendError::Full(_)) = self.commands.try_send(command) {
            self.closed.get_or_init(|| Close::lost("the peer does not read"));
        }
    }

    /// The next event, or `None` at the deadline.
    pub fn recv(&self, deadline: Instant) -> Option<Event> {
        block_until(deadline, self.next())
    }

    /// The next event. Cancel-safe.
    pub async fn next(&self) -> Event {
        let mut events = self.events.lock().await;
        let close = match self.closed.get() {
            Some(close) => close.clone(),
            None => match events.recv().await {
                Some(Event::Closed(close)) => close,
                Some(event) => return event,
                None => Close::lost("closed by the suite"),
            },
        };
        Event::Closed(self.closed.get_or_init(|| close).clone())
    }
}

/// The result of a future, or `None` at the deadline.
pub fn block_until<T>(deadline: Instant, future: impl Future<Output = T>) -> Option<T> {
    RUNTIME.block_on(async { timeout_at(deadline.into(), future).await.ok() })
}
