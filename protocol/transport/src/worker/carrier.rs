//! The [`Carrier`] trait implemented on a worker.

use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::Poll;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use quinn_proto::{Endpoint, EndpointConfig, ServerConfig};

use super::batch::SendSocket;
use super::connection::{Connection, Handle};
use super::driver::Driver;
use super::link::WorkerLink;
use super::{Configs, Core, PortCounts, Router, Shared, now, wait};
use crate::carrier::{Carrier, ConnectFailure, Established, Incoming};
use crate::link::LinkClosed;
use crate::quic::established;
use crate::socket::{BindError, canonical};

/// A listening worker. Dropping it refuses new connections; open links continue.
pub(crate) struct WorkerCarrier {
    shared: Arc<Shared>,
    addr: SocketAddr,
    port: Arc<PortCounts>,
}

impl std::fmt::Debug for WorkerCarrier {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("WorkerCarrier")
            .field("addr", &self.addr)
            .finish_non_exhaustive()
    }
}

impl WorkerCarrier {
    /// Spawns the driver of a bound socket on the current runtime.
    pub fn listen(
        socket: std::net::UdpSocket,
        mut config: EndpointConfig,
        server: ServerConfig,
        router: Router,
        port: Arc<PortCounts>,
    ) -> io::Result<Self> {
        let addr = socket.local_addr()?;
        let send_socket = SendSocket::new(socket)?;
        let ids = router.clone();
        config.cid_generator(move || ids.cid_generator());
        let allow_mtu_discovery = !send_socket.socket.state.may_fragment();
        let endpoint = Endpoint::new(Arc::new(config), None, allow_mtu_discovery, None);
        let shared = Arc::new(Shared {
            core: parking_lot::Mutex::new(Core::new(endpoint, server, Arc::clone(&port))),
            ready: router.ready(),
            router,
        });
        tokio::spawn(Driver::new(Arc::clone(&shared), send_socket));
        Ok(Self { shared, addr, port })
    }

    /// Replaces the configuration for new connections.
    pub fn set_server_config(&self, server: ServerConfig) {
        let mut core = self.shared.core.lock();
        core.configs = Configs::new(server);
        core.set_shedding(false);
    }
}

impl Drop for WorkerCarrier {
    fn drop(&mut self) {
        let mut core = self.shared.core.lock();
        core.abandoned = true;
        core.refuse_queued();
        drop(core);
        self.shared.ready.notify();
    }
}

impl Carrier for WorkerCarrier {
    fn connect<'a>(
        &'a self,
        _: SocketAddr,
        _: &'a str,
    ) -> BoxFuture<'a, Result<Established, ConnectFailure>> {
        let reason = "this endpoint only listens".to_owned();
        Box::pin(std::future::ready(Err(ConnectFailure::Start(reason))))
    }

    fn accept(&self) -> BoxFuture<'_, Option<Box<dyn Incoming>>> {
        Box::pin(poll_fn(|context| {
            let mut core = self.shared.core.lock();
            if let Some((incoming, bytes)) = core.next_incoming(now()) {
                let incoming = WorkerIncoming {
                    shared: Arc::clone(&self.shared),
                    incoming: Some(incoming),
                    bytes,
                };
                return Poll::Ready(Some(Box::new(incoming) as Box<dyn Incoming>));
            }
            if core.closed.is_some() || core.stopped {
                return Poll::Ready(None);
            }
            wait(&mut core.acceptors, context);
            Poll::Pending
        }))
    }

    fn open_links(&self) -> usize {
        self.port.open.load(Ordering::Relaxed)
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.addr)
    }

    fn rebind(&self) -> Result<SocketAddr, BindError> {
        let reason = io::Error::new(
            io::ErrorKind::Unsupported,
            "a listening endpoint cannot be rebound",
        );
        Err(BindError::new(self.addr, reason))
    }

    fn close(&self, code: u32, reason: &str) {
        let reason = Bytes::copy_from_slice(reason.as_bytes());
        self.shared.core.lock().close(now(), code, &reason);
        self.shared.ready.notify();
    }

    fn wait_idle(&self) -> BoxFuture<'_, ()> {
        Box::pin(poll_fn(|context| {
            let mut core = self.shared.core.lock();
            if core.open == 0 {
                return Poll::Ready(());
            }
            wait(&mut core.idle_wakers, context);
            Poll::Pending
        }))
    }
}

/// A connection attempt at a worker.
struct WorkerIncoming {
    shared: Arc<Shared>,
    /// `None` once the attempt has been handled.
    incoming: Option<quinn_proto::Incoming>,
    /// The size of its first datagram.
    bytes: usize,
}

impl std::fmt::Debug for WorkerIncoming {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("WorkerIncoming")
            .field("incoming", &self.incoming)
            .finish_non_exhaustive()
    }
}

impl WorkerIncoming {
    /// Consumes the attempt, if it is still pending, and wakes the driver to send the response, if there is one.
    fn decide(&mut self, action: impl FnOnce(&mut Core, quinn_proto::Incoming)) {
        if let Some(incoming) = self.incoming.take() {
            action(&mut self.shared.core.lock(), incoming);
            self.shared.ready.notify();
        }
    }
}

impl Drop for WorkerIncoming {
    fn drop(&mut self) {
        self.decide(Core::refuse);
    }
}

impl Incoming for WorkerIncoming {
    fn remote_address(&self) -> SocketAddr {
        let from = self.incoming.as_ref().map(quinn_proto::Incoming::remote_address);
        from.map_or_else(crate::socket::unspecified, canonical)
    }

    fn is_validated(&self) -> bool {
        let incoming = self.incoming.as_ref();
        incoming.is_some_and(quinn_proto::Incoming::remote_address_validated)
    }

    fn accept(mut self: Box<Self>) -> Option<BoxFuture<'static, Result<Established, LinkClosed>>> {
        let incoming = self.incoming.take()?;
        let shared = Arc::clone(&self.shared);
        let connection = shared.accept(incoming, self.bytes)?;
        Some(Box::pin(finish(Handle::new(connection))))
    }

    fn refuse(mut self: Box<Self>) {
        self.decide(Core::refuse);
    }

    fn ignore(mut self: Box<Self>) {
        self.decide(|core, incoming| core.endpoint.ignore(incoming));
    }

    fn retry(mut self: Box<Self>) {
        self.decide(|core, incoming| {
            let mut content = Vec::new();
            match core.endpoint.retry(incoming, &mut content) {
                Ok(transmit) => core.responses.push_back((transmit, content)),
                Err(error) => core.refuse(error.into_incoming()),
            }
        });
    }
}

impl Shared {
    /// Starts the handshake of an attempt whose first datagram had `bytes` bytes; `None` if it fails or the driver has stopped.
    pub(super) fn accept(&self, incoming: quinn_proto::Incoming, bytes: usize) -> Option<Arc<Connection>> {
        let now = now();
        let mut content = Vec::new();
        let bytes_received = (!incoming.remote_address_validated()).then_some(bytes);
        let mut core = self.core.lock();
        if core.stopped {
            core.endpoint.ignore(incoming);
            return None;
        }
        crate::ack_frequency::WORKER_CONNECTIONS.set(core.open);
        match core.endpoint.accept(incoming, now, &mut content, None) {
            Ok((key, quic)) => {
                let connection = Connection::new(key, quic, bytes_received, Arc::clone(&self.ready));
                core.insert(key, Arc::clone(&connection));
                if let Some((code, reason)) = core.closed.clone() {
                    connection.close(now, code, reason);
                }
                drop(core);
                connection.schedule();
                Some(connection)
            }
            Err(error) => {
                if let Some(transmit) = error.response {
                    core.responses.push_back((transmit, content));
                    drop(core);
                    self.ready.notify();
                }
                None
            }
        }
    }
}

async fn finish(handle: Handle) -> Result<Established, LinkClosed> {
    poll_fn(|context| handle.poll_connected(context)).await?;
    let data = handle.state().quic.crypto_session().handshake_data();
    let link = Arc::new(WorkerLink::new(handle));
    Ok(established(link, data))
}
