//! UDP generic segmentation offload (GSO) with a fallback. A *GSO batch* is several datagrams sent in one system
//! call and split by the kernel or the network card.
//!
//! Some cards and tunnels lack GSO, which Linux reports only by failing a send. quinn-udp then disables it,
//! but the failed batch and those already built count as sent, so the receiver would wait for loss detection:
//! one second during a handshake. This module resends them at once as single datagrams. Support is not probed
//! in advance, because a socket has many routes and they change.

use std::fmt;
use std::future::Future;
use std::io::{self, IoSliceMut};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Instant;

use quinn::udp::{RecvMeta, Transmit};
use quinn::{AsyncTimer, AsyncUdpSocket, Runtime, TokioRuntime, UdpPoller};

use crate::timer::Timer;

/// Sends a transmit through `send`, datagram by datagram if GSO fails. `max_segments` returns the socket's
/// segment limit, which drops to one after such a failure.
pub(crate) fn send(
    transmit: &Transmit<'_>,
    max_segments: impl Fn() -> usize,
    send: impl Fn(&Transmit<'_>) -> io::Result<()>,
) -> io::Result<()> {
    let segment = transmit.segment_size.unwrap_or(transmit.contents.len());
    if segment >= transmit.contents.len() {
        return send(transmit);
    }
    if max_segments() > 1 {
        send(transmit)?;
        if max_segments() > 1 {
            return Ok(());
        }
    }
    for (index, contents) in transmit.contents.chunks(segment).enumerate() {
        let sent = send(&Transmit {
            contents,
            segment_size: None,
            ..*transmit
        });
        match sent {
            // Drop the rest and leave it to loss recovery. An error would make the caller resend the whole
            // batch, which would block at the same point.
            Err(error) if error.kind() == io::ErrorKind::WouldBlock && index > 0 => return Ok(()),
            sent => sent?,
        }
    }
    Ok(())
}

/// The tokio runtime for quinn's endpoints, with the GSO fallback on its sockets, and with [`Timer`].
#[derive(Debug)]
pub(crate) struct GsoRuntime {
    /// A server's socket, whose drops are counted while its endpoint lives.
    pub _watched: Option<Arc<std::net::UdpSocket>>,
}

impl Runtime for GsoRuntime {
    fn new_timer(&self, at: Instant) -> Pin<Box<dyn AsyncTimer>> {
        Box::pin(Timer::new(at))
    }

    fn spawn(&self, future: Pin<Box<dyn Future<Output = ()> + Send>>) {
        TokioRuntime.spawn(future);
    }

    fn wrap_udp_socket(&self, socket: std::net::UdpSocket) -> io::Result<Arc<dyn AsyncUdpSocket>> {
        Ok(Arc::new(GsoSocket(TokioRuntime.wrap_udp_socket(socket)?)))
    }

    fn now(&self) -> Instant {
        TokioRuntime.now()
    }
}

struct GsoSocket(Arc<dyn AsyncUdpSocket>);

impl fmt::Debug for GsoSocket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("GsoSocket").finish_non_exhaustive()
    }
}

impl AsyncUdpSocket for GsoSocket {
    fn create_io_poller(self: Arc<Self>) -> Pin<Box<dyn UdpPoller>> {
        Arc::clone(&self.0).create_io_poller()
    }

    fn try_send(&self, transmit: &Transmit<'_>) -> io::Result<()> {
        let max_segments = || self.0.max_transmit_segments();
        send(transmit, max_segments, |transmit| self.0.try_send(transmit))
    }

    fn poll_recv(
        &self,
        context: &mut Context<'_>,
        buffers: &mut [IoSliceMut<'_>],
        metas: &mut [RecvMeta],
    ) -> Poll<io::Result<usize>> {
        self.0.poll_recv(context, buffers, metas)
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.0.local_addr()
    }

    fn max_transmit_segments(&self) -> usize {
        self.0.max_transmit_segments()
    }

    fn max_receive_segments(&self) -> usize {
        self.0.max_receive_segments()
    }

    fn may_fragment(&self) -> bool {
        self.0.may_fragment()
    }
}

#[cfg(test)]
#[cfg(all(target_os = "linux", feature = "server"))]
pub(crate) mod tests;
