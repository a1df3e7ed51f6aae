//! Test harness: a worker's connection without a socket, in simulated time. It is polled exactly when a
//! driver would poll it.

use std::net::SocketAddr;
use std::sync::Arc;
use std::task::{Context, Waker};
use std::time::Instant;

use bytes::{Bytes, BytesMut};
use quinn_proto::{DatagramEvent, Dir, Endpoint, EndpointConfig, ServerConfig, StreamId};

use super::SEGMENTS_MAX;
use super::batch::Batch;
use super::connection::{Connection, Handle};
use super::ready::Ready;

/// A server with a single client.
pub(crate) struct TestServer {
    endpoint: Endpoint,
    ready: Arc<Ready>,
    client: Option<(Arc<Connection>, Handle)>,
    batch: Batch,
    timeout: Option<Instant>,
    validated: bool,
}

impl TestServer {
    /// Creates the server. With `validated`, the client's address counts as validated from the start.
    pub fn new(server: ServerConfig, validated: bool) -> Self {
        let config = Arc::new(EndpointConfig::default());
        Self {
            endpoint: Endpoint::new(config, Some(Arc::new(server)), true, Some([7; 32])),
            ready: Arc::default(),
            client: None,
            batch: Batch::new(),
            timeout: None,
            validated,
        }
    }

    /// Handles an incoming datagram.
    pub fn take(&mut self, now: Instant, data: &[u8], from: SocketAddr) {
        let mut answer = Vec::new();
        let event = self
            .endpoint
            .handle(now, from, None, None, BytesMut::from(data), &mut answer);
        match event {
            Some(DatagramEvent::ConnectionEvent(_, event)) => {
                self.connection().handle(event, from, data.len())
            }
            Some(DatagramEvent::NewConnection(incoming)) => {
                let accepted = self.endpoint.accept(incoming, now, &mut answer, None);
                let (key, quic) = accepted.map_err(|error| error.cause).unwrap();
                let bytes_received = (!self.validated).then_some(data.len());
                let connection = Connection::new(key, quic, bytes_received, Arc::clone(&self.ready));
                connection.schedule();
                let handle = Handle::new(Arc::clone(&connection));
                self.client = Some((connection, handle));
            }
            Some(DatagramEvent::Response(_)) | None => {}
        }
    }

    /// Drives the connection while it is ready, and returns the datagrams to send.
    pub fn drive(&mut self, now: Instant) -> Vec<Vec<u8>> {
        if self.timeout.take_if(|at| *at <= now).is_some() {
            self.connection().schedule();
        }
        let mut out = Vec::new();
        let mut turns = Vec::new();
        loop {
            let _ = self.ready.take(&mut turns, &Context::from_waker(Waker::noop()));
            if turns.is_empty() {
                return out;
            }
            for connection in turns.drain(..) {
                let driven = connection.drive(now, &mut self.endpoint, &mut self.batch, SEGMENTS_MAX);
                let driven = driven.expect("the connection is there");
                self.timeout = driven.timeout;
                if driven.has_more {
                    connection.schedule();
                }
            }
            out.extend(self.batch.take());
        }
    }

    fn connection(&self) -> &Arc<Connection> {
        &self.client.as_ref().expect("a client has come").0
    }

    fn handle(&self) -> &Handle {
        &self.client.as_ref().expect("a client has come").1
    }

    pub fn open(&self) -> StreamId {
        let opened = self.handle().state().quic.streams().open(Dir::Uni);
        opened.expect("the client allows streams")
    }

    /// Writes as much as fits; returns the number of bytes accepted.
    pub fn write(&self, stream: StreamId, data: &[u8]) -> usize {
        let mut chunks = [Bytes::copy_from_slice(data)];
        self.handle()
            .write(stream, &mut chunks)
            .expect("the stream is open");
        data.len() - chunks[0].len()
    }

    /// The congestion window, in bytes.
    pub fn window(&self) -> u64 {
        self.handle().state().quic.congestion_state().window()
    }
}
