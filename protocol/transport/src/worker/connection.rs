//! One connection of a worker: the quinn-proto state machine, its wakers and its polling.
//!
//! After every operation on the state machine, the driver polls it and sends pending data. The lock is held
//! for one call at a time and never while waiting.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::task::{Context, Poll};
use std::time::Instant;

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use quinn_proto::{
    ConnectionError, ConnectionHandle, Dir, Endpoint, Event, FinishError, ReadableError, StreamEvent,
    StreamId, Transmit, VarInt,
};

use super::batch::Batch;
use super::browser;
use super::ready::Ready;
use super::wakers::{Wait, Wakers};
use crate::amplification::{AmplificationLimit, validation};
use crate::link::{LinkClosed, ReadError, WriteError};

/// The maximum number of transmits of one connection before the next connection is driven.
const TRANSMITS_PER_POLL: usize = 4;

/// If a connection sends a datagram of at most this size, everything pending fit into it, so polling again would find nothing:
/// path and MTU probes have at least 1,200 bytes, and stream data fills a packet. Application datagrams are the exception, because they
/// are never split. A connection that has some queued is polled until it has nothing to send.
const SMALL_DATAGRAM_BYTES: usize = 600;

pub(super) struct Connection {
    pub key: ConnectionHandle,
    state: Mutex<State>,
    /// Whether the connection is in the ready queue.
    queued: AtomicBool,
    ready: Arc<Ready>,
    /// The number of [`Handle`]s, held by links and stream halves.
    handles: AtomicUsize,
}

pub(super) struct State {
    pub quic: quinn_proto::Connection,
    pub wakers: Wakers,
    pub connected: bool,
    /// `Some` while application datagrams may be queued: the free space of their send buffer when it was empty.
    pub datagram_space: Option<usize>,
    /// The close reason, once the connection has ended.
    pub close_reason: Option<ConnectionError>,
    /// The endpoint has released the connection, and may have reused its key.
    drained: bool,
    /// The anti-amplification limit, until the client's address is validated.
    amplification: Option<Box<AmplificationLimit>>,
}

/// The result of [`Connection::drive`].
pub(super) struct DriveResult {
    /// The connection has just drained, and must be removed.
    pub drained: bool,
    /// There may be more to send.
    pub has_more: bool,
    pub timeout: Option<Instant>,
}

impl std::fmt::Debug for Connection {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Connection")
            .field("key", &self.key)
            .finish_non_exhaustive()
    }
}

impl Connection {
    /// Creates a connection. `bytes_received` is the size of the first datagram if the address is unvalidated, and otherwise `None`.
    pub fn new(
        key: ConnectionHandle,
        quic: quinn_proto::Connection,
        bytes_received: Option<usize>,
        ready: Arc<Ready>,
    ) -> Arc<Self> {
        // Add the datagrams that were buffered before the accept, which quinn-proto has counted.
        let bytes_received = bytes_received.map(|first| first as u64 + quic.stats().udp_rx.bytes);
        Arc::new(Self {
            key,
            state: Mutex::new(State {
                quic,
                wakers: Wakers::default(),
                connected: false,
                datagram_space: None,
                close_reason: None,
                drained: false,
                amplification: bytes_received
                    .map(|bytes_received| Box::new(AmplificationLimit::new(bytes_received))),
            }),
            queued: AtomicBool::new(false),
            ready,
            handles: AtomicUsize::new(0),
        })
    }

    pub fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Adds the connection to the ready queue, unless it is queued already.
    pub fn schedule(self: &Arc<Self>) {
        if !self.queued.swap(true, Ordering::AcqRel) {
            self.ready.push(Arc::clone(self));
        }
    }

    /// Handles the endpoint's event for a received datagram of `bytes` bytes.
    pub fn handle(self: &Arc<Self>, event: quinn_proto::ConnectionEvent, from: SocketAddr, bytes: usize) {
        let mut state = self.state.lock();
        let State {
            quic, amplification, ..
        } = &mut *state;
        if let Some(amplification) = amplification
            && from == quic.remote_address()
        {
            amplification.received(bytes);
        }
        quic.handle_event(event);
        drop(state);
        self.schedule();
    }

    pub fn close(self: &Arc<Self>, now: Instant, code: u32, reason: Bytes) {
        let mut state = self.state.lock();
        state.quic.close(now, VarInt::from_u32(code), reason);
        state.end(ConnectionError::LocallyClosed);
        drop(state);
        self.schedule();
    }

    /// Ends the connection without notifying the peer, because the driver has stopped.
    pub fn abandon(&self) {
        self.state.lock().end(ConnectionError::LocallyClosed);
    }

    /// Processes events and timeouts, and adds transmits to the batch while it has room. `None` if the
    /// connection had already drained: its remaining handles can still queue it.
    pub fn drive(
        &self,
        now: Instant,
        endpoint: &mut Endpoint,
        batch: &mut Batch,
        segments: usize,
    ) -> Option<DriveResult> {
        self.queued.store(false, Ordering::Release);
        let mut state = self.state.lock();
        if state.drained {
            return None;
        }
        let mut transmits = 0;
        // Whether a small datagram means that nothing else is pending. It does not after a timeout, whose probes are separate datagrams.
        let mut coalesce = state.connected && !state.has_datagrams();
        loop {
            if state.poll_endpoint(self.key, endpoint) {
                state.drained = true;
                return Some(DriveResult {
                    drained: true,
                    has_more: false,
                    timeout: None,
                });
            }
            state.handle_events();
            let mut sent = usize::MAX;
            while transmits < TRANSMITS_PER_POLL
                && !(coalesce && sent <= SMALL_DATAGRAM_BYTES)
                && batch.fill(|buffer| {
                    let transmit = state.transmit(now, segments, buffer)?;
                    sent = transmit.size;
                    Some(transmit)
                })
            {
                transmits += 1;
            }
            let has_more = transmits == TRANSMITS_PER_POLL || batch.is_full();
            let timeout = state.quic.poll_timeout();
            if has_more || timeout.is_none_or(|at| at > now) {
                return Some(DriveResult {
                    drained: false,
                    has_more,
                    timeout,
                });
            }
            state.quic.handle_timeout(now);
            coalesce = false;
        }
    }
}

impl State {
    /// The next transmit: one datagram, or a GSO batch of up to `segments`.
    fn transmit(&mut self, now: Instant, segments: usize, buffer: &mut Vec<u8>) -> Option<Transmit> {
        if let Some(mut amplification) = self.amplification.take() {
            let validated = self.connected || validation::is_validated(self.quic.crypto_session());
            if !validated {
                let transmit = amplification.next(buffer, |buffer| self.quic.poll_transmit(now, 1, buffer));
                self.amplification = Some(amplification);
                return transmit;
            }
            if let Some((transmit, data)) = amplification.into_held() {
                *buffer = data;
                return Some(transmit);
            }
        }
        self.quic.poll_transmit(now, segments, buffer)
    }

    /// Whether application datagrams are queued.
    fn has_datagrams(&mut self) -> bool {
        let capacity = self.datagram_space;
        if capacity.is_some_and(|capacity| self.quic.datagrams().send_buffer_space() >= capacity) {
            self.datagram_space = None;
        }
        self.datagram_space.is_some()
    }

    /// Exchanges events with the endpoint; returns whether the connection has drained.
    fn poll_endpoint(&mut self, key: ConnectionHandle, endpoint: &mut Endpoint) -> bool {
        while let Some(event) = self.quic.poll_endpoint_events() {
            let drained = event.is_drained();
            if let Some(response) = endpoint.handle_event(key, event) {
                self.quic.handle_event(response);
            }
            if drained {
                self.handle_events();
                self.end(ConnectionError::LocallyClosed);
                return true;
            }
        }
        false
    }

    fn handle_events(&mut self) {
        while let Some(event) = self.quic.poll() {
            match event {
                Event::HandshakeDataReady => browser::send_http3_settings(&mut self.quic),
                Event::DatagramsUnblocked => {}
                Event::Connected => {
                    self.connected = true;
                    self.wakers.wake(Wait::Connected);
                }
                Event::ConnectionLost { reason } => self.end(reason),
                Event::DatagramReceived => self.wakers.wake(Wait::Datagram),
                Event::Stream(StreamEvent::Opened { dir }) => self.wakers.wake(Wait::Accept(dir)),
                Event::Stream(StreamEvent::Available { dir }) => self.wakers.wake(Wait::Open(dir)),
                Event::Stream(StreamEvent::Readable { id }) => self.wakers.wake(Wait::Read(id)),
                Event::Stream(StreamEvent::Writable { id }) => self.wakers.wake(Wait::Write(id)),
                Event::Stream(StreamEvent::Finished { id }) => self.wakers.wake(Wait::Stopped(id)),
                Event::Stream(StreamEvent::Stopped { id, .. }) => {
                    self.wakers.wake(Wait::Stopped(id));
                    self.wakers.wake(Wait::Write(id));
                }
            }
        }
    }

    /// Records the close reason, of which the first wins, and wakes all waiting tasks.
    fn end(&mut self, reason: ConnectionError) {
        self.close_reason.get_or_insert(reason);
        self.wakers.wake_all();
    }

    fn closed(&self) -> Option<LinkClosed> {
        self.close_reason.clone().map(LinkClosed::from)
    }
}

/// A counted reference to a connection. Dropping the last one closes the connection.
#[derive(Debug)]
pub(super) struct Handle(Arc<Connection>);

impl Handle {
    pub fn new(connection: Arc<Connection>) -> Self {
        connection.handles.fetch_add(1, Ordering::Relaxed);
        Self(connection)
    }

    pub fn state(&self) -> MutexGuard<'_, State> {
        self.0.state()
    }

    pub fn schedule(&self) {
        self.0.schedule();
    }

    pub fn close(&self, code: u32, reason: Bytes) {
        self.0.close(super::now(), code, reason);
    }

    pub fn close_reason(&self) -> Option<LinkClosed> {
        self.state().closed()
    }

    pub fn poll_closed(&self, context: &Context<'_>) -> Poll<LinkClosed> {
        let mut state = self.state();
        match state.closed() {
            Some(closed) => Poll::Ready(closed),
            None => state.pending(Wait::Closed, context),
        }
    }

    pub fn poll_connected(&self, context: &Context<'_>) -> Poll<Result<(), LinkClosed>> {
        let mut state = self.state();
        match state.closed() {
            Some(closed) => Poll::Ready(Err(closed)),
            None if state.connected => Poll::Ready(Ok(())),
            None => state.pending(Wait::Connected, context),
        }
    }

    pub fn poll_open(&self, context: &Context<'_>, dir: Dir) -> Poll<Result<StreamId, LinkClosed>> {
        let mut state = self.state();
        if let Some(closed) = state.closed() {
            return Poll::Ready(Err(closed));
        }
        match state.quic.streams().open(dir) {
            Some(stream) => Poll::Ready(Ok(stream)),
            None => state.pending(Wait::Open(dir), context),
        }
    }

    pub fn poll_accept(&self, context: &Context<'_>, dir: Dir) -> Poll<Result<StreamId, LinkClosed>> {
        let mut state = self.state();
        // Streams that arrived before the close can still be read.
        if let Some(stream) = state.quic.streams().accept(dir) {
            drop(state);
            self.schedule();
            return Poll::Ready(Ok(stream));
        }
        match state.closed() {
            Some(closed) => Poll::Ready(Err(closed)),
            None => state.pending(Wait::Accept(dir), context),
        }
    }

    pub fn poll_datagram(&self, context: &Context<'_>) -> Poll<Result<Bytes, LinkClosed>> {
        let mut state = self.state();
        if let Some(datagram) = state.quic.datagrams().recv() {
            return Poll::Ready(Ok(datagram));
        }
        match state.closed() {
            Some(closed) => Poll::Ready(Err(closed)),
            None => state.pending(Wait::Datagram, context),
        }
    }

    /// Writes as much as fits, and returns whether that was everything. Chunks are emptied as they are consumed.
    pub fn write(&self, stream: StreamId, chunks: &mut [Bytes]) -> Result<bool, WriteError> {
        self.write_to(&mut self.state(), stream, chunks)
    }

    pub fn poll_write(
        &self,
        context: &Context<'_>,
        stream: StreamId,
        chunks: &mut [Bytes],
    ) -> Poll<Result<(), WriteError>> {
        let mut state = self.state();
        match self.write_to(&mut state, stream, chunks) {
            Ok(true) => Poll::Ready(Ok(())),
            Ok(false) => state.pending(Wait::Write(stream), context),
            Err(error) => Poll::Ready(Err(error)),
        }
    }

    fn write_to(
        &self,
        state: &mut State,
        stream: StreamId,
        mut chunks: &mut [Bytes],
    ) -> Result<bool, WriteError> {
        if let Some(closed) = state.closed() {
            return Err(closed.into());
        }
        let mut wrote = false;
        let result = loop {
            let done = chunks.iter().take_while(|chunk| chunk.is_empty()).count();
            chunks = &mut chunks[done..];
            if chunks.is_empty() {
                break Ok(true);
            }
            match state.quic.send_stream(stream).write_chunks(chunks) {
                Ok(_) => wrote = true,
                Err(quinn_proto::WriteError::Blocked) => break Ok(false),
                Err(quinn_proto::WriteError::Stopped(code)) => break Err(WriteError::Stopped(code_of(code))),
                Err(quinn_proto::WriteError::ClosedStream) => break Err(WriteError::Finished),
            }
        };
        if wrote {
            self.schedule();
        }
        result
    }

    pub fn finish(&self, stream: StreamId) {
        let mut state = self.state();
        let mut half = state.quic.send_stream(stream);
        // A stream that the peer has stopped must be reset to free its state; a closed one needs nothing.
        if let Err(FinishError::Stopped(code)) = half.finish() {
            let _ = half.reset(code);
        }
        drop(state);
        self.schedule();
    }

    pub fn reset(&self, stream: StreamId, code: u32) {
        // Fails only for a stream that is reset or fully acknowledged already.
        let _ = self
            .state()
            .quic
            .send_stream(stream)
            .reset(VarInt::from_u32(code));
        self.schedule();
    }

    pub fn set_priority(&self, stream: StreamId, priority: i32) {
        // Fails only for a stream that is closed, whose priority no longer matters.
        let _ = self.state().quic.send_stream(stream).set_priority(priority);
    }

    pub fn poll_stopped(
        &self,
        context: &Context<'_>,
        stream: StreamId,
    ) -> Poll<Result<Option<u32>, LinkClosed>> {
        let mut state = self.state();
        match state.quic.send_stream(stream).stopped() {
            Err(_) => Poll::Ready(Ok(None)),
            Ok(Some(code)) => Poll::Ready(Ok(Some(code_of(code)))),
            Ok(None) => match state.closed() {
                Some(closed) => Poll::Ready(Err(closed)),
                None => state.pending(Wait::Stopped(stream), context),
            },
        }
    }

    pub fn poll_read(
        &self,
        context: &Context<'_>,
        stream: StreamId,
        max: usize,
    ) -> Poll<Result<Option<Bytes>, ReadError>> {
        let mut state = self.state();
        let mut half = state.quic.recv_stream(stream);
        let mut chunks = match half.read(true) {
            Ok(chunks) => chunks,
            Err(ReadableError::ClosedStream | ReadableError::IllegalOrderedRead) => {
                return Poll::Ready(Err(ReadError::Finished));
            }
        };
        let next = chunks.next(max);
        let credit = chunks.finalize().should_transmit();
        let read = match next {
            Ok(chunk) => Poll::Ready(Ok(chunk.map(|chunk| chunk.bytes))),
            Err(quinn_proto::ReadError::Reset(code)) => Poll::Ready(Err(ReadError::Reset(code_of(code)))),
            Err(quinn_proto::ReadError::Blocked) => match state.closed() {
                Some(closed) => Poll::Ready(Err(closed.into())),
                None => state.pending(Wait::Read(stream), context),
            },
        };
        drop(state);
        if credit {
            self.schedule();
        }
        read
    }

    pub fn stop(&self, stream: StreamId, code: u32) {
        // Fails only for a stream that is stopped or read to its end already.
        let _ = self.state().quic.recv_stream(stream).stop(VarInt::from_u32(code));
        self.schedule();
    }

    /// Removes the wakers registered for `wait`.
    pub fn deregister(&self, wait: Wait) {
        self.state().wakers.deregister(wait);
    }
}

impl State {
    fn pending<T>(&mut self, wait: Wait, context: &Context<'_>) -> Poll<T> {
        self.wakers.add(wait, context);
        Poll::Pending
    }
}

impl Clone for Handle {
    fn clone(&self) -> Self {
        Self::new(Arc::clone(&self.0))
    }
}

impl Drop for Handle {
    fn drop(&mut self) {
        if self.0.handles.fetch_sub(1, Ordering::AcqRel) == 1 && self.close_reason().is_none() {
            self.close(0, Bytes::new());
        }
    }
}

/// throng's codes have 32 bits; a larger code from a foreign peer saturates.
fn code_of(code: VarInt) -> u32 {
    u32::try_from(code.into_inner()).unwrap_or(u32::MAX)
}
