//! The driver of a QUIC or WebTransport connection (SPEC §1.2): one task per stream and direction.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use quinn::{ConnectionError, RecvStream, SendStream};
use tokio::io::AsyncReadExt;
use tokio::sync::{Mutex, OwnedMutexGuard, mpsc};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::web_transport::{self, BIDI, H3_NO_ERROR, Session, UNI};
use super::{
    CLOSE_TIMEOUT, Close, Command, Commands, Connection, Event, Events, Kind, Stream, Transport, UNSENT_MAX,
    framing,
};

/// QUIC discards unsent data on a close, so a close waits until no stream data has left for this long.
const LINGER: Duration = Duration::from_millis(50);

/// How long stream data may trail the capsule that closes its session.
const CAPSULE_LEAD: Duration = Duration::from_secs(1);

/// Bytes per read.
const CHUNK_BYTES: usize = 16_384;

pub(super) fn alpn(transport: Transport) -> &'static str {
    match transport {
        Transport::WebTransport => "h3",
        _ => "throng/1",
    }
}

/// Cases have their own deadlines, so only the peer's idle timeout applies.
pub(super) fn config() -> quinn::TransportConfig {
    let mut config = quinn::TransportConfig::default();
    config.max_idle_timeout(None);
    config
}

/// Drives an established connection.
pub(super) fn start(link: quinn::Connection, session: Option<Session>) -> Connection {
    let is_web = session.is_some();
    let (connection, commands, events) = Connection::new(Kind {
        is_client: link.side().is_client(),
        datagrams: link.max_datagram_size().is_some(),
    });
    let driver = Driver {
        link,
        is_web,
        events,
        control: Arc::default(),
        lanes: Arc::default(),
    };
    let control = Arc::clone(&driver.control)
        .try_lock_owned()
        .expect("the mutex is new");
    let (capsules_out, capsules_in) = session.unzip();
    tokio::spawn(driver.clone().send(commands, capsules_out));
    tokio::spawn(driver.receive(control, capsules_in));
    connection
}

#[derive(Clone)]
struct Driver {
    link: quinn::Connection,
    is_web: bool,
    events: Events,
    /// The sending half of the control stream; locked until that stream exists.
    control: Arc<Mutex<Option<SendStream>>>,
    /// The number of live lanes that the peer has opened.
    lanes: Arc<AtomicU8>,
}

impl Driver {
    async fn send(self, mut commands: Commands, mut capsules: Option<SendStream>) {
        let (mut queues, mut writers) = (HashMap::new(), JoinSet::new());
        let close = loop {
            let (stream, bytes) = match commands.recv().await {
                Some(Command::Send(Stream::Datagram, bytes)) => {
                    // Datagrams are unreliable anyway.
                    let _ = self
                        .link
                        .send_datagram([self.datagram_header(), &bytes].concat().into());
                    continue;
                }
                Some(Command::Send(stream, bytes)) => (stream, Some(bytes)),
                Some(Command::Finish(stream)) => (stream, None),
                Some(Command::Text(_)) => continue,
                Some(Command::Close(code, reason)) => break Some((code, reason)),
                Some(Command::Abort) => break None,
                None => break Some((0, String::new())),
            };
            let queue = queues.entry(stream).or_insert_with(|| {
                let (queue, chunks) = mpsc::channel(UNSENT_MAX);
                writers.spawn(self.clone().write(stream, chunks));
                queue
            });
            // A closed queue means only that the peer has stopped the stream.
            if let Err(mpsc::error::TrySendError::Full(_)) = queue.try_send(bytes) {
                break None;
            }
        };
        drop(queues);
        // Dropping a stream would end it, which the peer could take for a normal close.
        let mut streams = Vec::new();
        if let Some((code, reason)) = close.clone() {
            let flush = async {
                streams.extend(writers.join_all().await);
                self.linger().await;
                if let Some(capsules) = &mut capsules {
                    let _ = web_transport::close(capsules, code, reason).await;
                }
            };
            let _ = timeout(CLOSE_TIMEOUT, flush).await;
        }
        let (code, reason) = close.unwrap_or_default();
        self.link.close(
            if self.is_web { H3_NO_ERROR } else { code }.into(),
            reason.as_bytes(),
        );
    }

    async fn linger(&self) {
        loop {
            let sent = self.link.stats().frame_tx.stream;
            if timeout(LINGER, self.link.closed()).await.is_ok() || self.link.stats().frame_tx.stream == sent
            {
                return;
            }
        }
    }

    /// Writes chunks; `None` ends the stream. Returns the stream if it is still open.
    async fn write(self, stream: Stream, mut chunks: mpsc::Receiver<Option<Vec<u8>>>) -> Option<SendStream> {
        let mut send = self.open(stream).await?;
        while let Some(chunk) = chunks.recv().await {
            send.write_all(&chunk?).await.ok()?;
            // Lets each chunk leave in its own packet.
            tokio::task::yield_now().await;
        }
        Some(send)
    }

    async fn open(&self, stream: Stream) -> Option<SendStream> {
        let kind = match stream {
            Stream::Control => return self.control.lock().await.take(),
            Stream::SecondBidi => {
                drop(self.control.lock().await);
                let (send, recv) = self.open_bidi().await?;
                tokio::spawn(self.clone().read(stream, recv));
                return Some(send);
            }
            Stream::Datagram => return None,
            Stream::Live(_) => 1,
            Stream::Bulk => 2,
            Stream::Volatile => 3,
            Stream::Unknown(kind) => kind,
        };
        let mut send = self.link.open_uni().await.ok()?;
        self.write_header(&mut send, UNI).await?;
        send.write_all(&[kind]).await.ok()?;
        Some(send)
    }

    async fn open_bidi(&self) -> Option<(SendStream, RecvStream)> {
        let (mut send, recv) = self.link.open_bi().await.ok()?;
        self.write_header(&mut send, BIDI).await?;
        Some((send, recv))
    }

    async fn accept_bidi(&self) -> Option<(SendStream, RecvStream)> {
        let (send, recv) = self.link.accept_bi().await.ok()?;
        Some((send, self.strip_header(recv, BIDI).await?))
    }

    async fn write_header(&self, send: &mut SendStream, kind: u8) -> Option<()> {
        if self.is_web {
            send.write_all(&[0x40, kind, 0]).await.ok()?;
        }
        Some(())
    }

    async fn strip_header(&self, recv: RecvStream, kind: u8) -> Option<RecvStream> {
        if self.is_web {
            web_transport::strip_header(recv, kind).await
        } else {
            Some(recv)
        }
    }

    fn datagram_header(&self) -> &'static [u8] {
        if self.is_web { &[0] } else { &[] }
    }

    /// Reports everything that has arrived, and then the close.
    async fn receive(self, control: OwnedMutexGuard<Option<SendStream>>, capsules: Option<RecvStream>) {
        let (close, ..) = tokio::join!(
            self.closed(capsules),
            self.read_bidis(control),
            self.read_lanes(),
            self.read_datagrams()
        );
        self.events.emit(Event::Closed(close)).await;
    }

    async fn closed(&self, capsules: Option<RecvStream>) -> Close {
        if let Some(mut capsules) = capsules {
            let close = web_transport::closed(&mut capsules).await;
            let _ = timeout(CAPSULE_LEAD, self.link.closed()).await;
            self.link.close(H3_NO_ERROR.into(), b"");
            return close;
        }
        match self.link.closed().await {
            ConnectionError::ApplicationClosed(close) => Close::with_code(
                close.error_code.into_inner().try_into().unwrap_or(u32::MAX),
                String::from_utf8_lossy(&close.reason),
            ),
            error => Close::lost(error),
        }
    }

    async fn read_bidis(&self, mut control: OwnedMutexGuard<Option<SendStream>>) -> Option<()> {
        let (send, recv) = if self.link.side().is_client() {
            self.open_bidi().await
        } else {
            self.accept_bidi().await
        }?;
        *control = Some(send);
        drop(control);
        let others = async {
            while let Some((_send, recv)) = self.accept_bidi().await {
                self.events.emit(Event::Opened(Stream::SecondBidi)).await;
                self.clone().read(Stream::SecondBidi, recv).await;
            }
        };
        tokio::join!(self.clone().read(Stream::Control, recv), others).0
    }

    async fn read_lanes(&self) {
        let mut readers = JoinSet::new();
        while let Ok(recv) = self.link.accept_uni().await {
            while readers.try_join_next().is_some() {}
            readers.spawn(self.clone().read_lane(recv));
        }
        readers.join_all().await;
    }

    async fn read_lane(self, recv: RecvStream) -> Option<()> {
        let mut recv = self.strip_header(recv, UNI).await?;
        let stream = match recv.read_u8().await.ok()? {
            1 => Stream::Live(self.lanes.fetch_add(1, Ordering::Relaxed)),
            2 => Stream::Bulk,
            3 => Stream::Volatile,
            kind => Stream::Unknown(kind),
        };
        self.events.emit(Event::Opened(stream)).await;
        match stream {
            Stream::Unknown(_) => None,
            _ => self.read(stream, recv).await,
        }
    }

    async fn read_datagrams(&self) {
        while let Ok(datagram) = self.link.read_datagram().await {
            // Anything else is ignored (TR-1.2-S2).
            if let Some(frame) = datagram.strip_prefix(self.datagram_header())
                && framing::split(frame).is_some()
            {
                self.events
                    .emit(Event::Frame(Stream::Datagram, frame.to_vec()))
                    .await;
            }
        }
    }

    async fn read(self, stream: Stream, mut recv: RecvStream) -> Option<()> {
        let mut buffer = Vec::new();
        while let Some(chunk) = recv.read_chunk(CHUNK_BYTES, true).await.ok()? {
            buffer.extend_from_slice(&chunk.bytes);
            while let Some(event) = framing::take(stream, &mut buffer) {
                let is_broken = matches!(event, Event::Violation { .. });
                self.events.emit(event).await;
                if is_broken {
                    return None;
                }
            }
        }
        let end = match buffer.len() {
            0 => Event::Finished(stream),
            bytes => Event::Violation {
                clause: "TR-1.2-M3",
                text: format!("the {stream} stream ended {bytes} bytes into a frame"),
            },
        };
        self.events.emit(end).await;
        Some(())
    }
}
