//! UDP generic segmentation offload (GSO) with a fallback. A *train* is several datagrams sent in one system
//! call and split by the kernel or the network card.
//!
//! Some cards and tunnels lack GSO, which Linux reports only by failing a send. quinn-udp then disables it,
//! but the failed train and those already built count as sent, so the receiver would wait for loss detection:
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

/// Sends what may be a train by `send`. `longest` tells how many datagrams a train may have; the socket
/// lowers it to one when it refuses a train.
pub(crate) fn send(
    transmit: &Transmit<'_>,
    longest: impl Fn() -> usize,
    send: impl Fn(&Transmit<'_>) -> io::Result<()>,
) -> io::Result<()> {
    let segment = transmit.segment_size.unwrap_or(transmit.contents.len());
    if segment >= transmit.contents.len() {
        return send(transmit);
    }
    if longest() > 1 {
        send(transmit)?;
        if longest() > 1 {
            return Ok(());
        }
    }
    for (place, contents) in transmit.contents.chunks(segment).enumerate() {
        let sent = send(&Transmit {
            contents,
            segment_size: None,
            ..*transmit
        });
        match sent {
            // The rest is lost, and sent again as what a full network loses: an error would have the
            // whole train sent again, to be stopped at the same place.
            Err(error) if error.kind() == io::ErrorKind::WouldBlock && place > 0 => return Ok(()),
            sent => sent?,
        }
    }
    Ok(())
}

/// The runtime of quinn's endpoints: tokio, with sockets that get every train through.
#[derive(Debug)]
pub(crate) struct TrainRuntime;

impl Runtime for TrainRuntime {
    fn new_timer(&self, at: Instant) -> Pin<Box<dyn AsyncTimer>> {
        TokioRuntime.new_timer(at)
    }

    fn spawn(&self, future: Pin<Box<dyn Future<Output = ()> + Send>>) {
        TokioRuntime.spawn(future);
    }

    fn wrap_udp_socket(&self, socket: std::net::UdpSocket) -> io::Result<Arc<dyn AsyncUdpSocket>> {
        Ok(Arc::new(TrainSocket(TokioRuntime.wrap_udp_socket(socket)?)))
    }

    fn now(&self) -> Instant {
        TokioRuntime.now()
    }
}

struct TrainSocket(Arc<dyn AsyncUdpSocket>);

impl fmt::Debug for TrainSocket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TrainSocket").finish_non_exhaustive()
    }
}

impl AsyncUdpSocket for TrainSocket {
    fn create_io_poller(self: Arc<Self>) -> Pin<Box<dyn UdpPoller>> {
        Arc::clone(&self.0).create_io_poller()
    }

    fn try_send(&self, transmit: &Transmit<'_>) -> io::Result<()> {
        let longest = || self.0.max_transmit_segments();
        send(transmit, longest, |transmit| self.0.try_send(transmit))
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
mod tests;
