//! An HTTP server on loopback for the requests that a cluster sends. It runs on its own thread, so that a busy caller does not distort
//! the arrival times.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::{io, thread};

use axum::Router;
use tokio::sync::oneshot;

/// A running server. Dropping it closes its port and connections.
#[derive(Debug)]
pub struct Server {
    pub addr: SocketAddr,
    running: Option<(oneshot::Sender<()>, thread::JoinHandle<()>)>,
}

impl Server {
    /// Serves `router` on a free port, from a thread with this name.
    pub fn start(name: &'static str, router: Router) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        listener.set_nonblocking(true)?;
        let addr = listener.local_addr()?;
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let (stop, stopped) = oneshot::channel();
        let serve = async move {
            let listener = tokio::net::TcpListener::from_std(listener)?;
            tokio::select! {
                served = axum::serve(listener, router).into_future() => served,
                _ = stopped => Ok(()),
            }
        };
        let thread = thread::Builder::new().name(name.to_owned()).spawn(move || {
            if let Err(error) = runtime.block_on(serve) {
                tracing::error!(%error, name, "a server on loopback has stopped");
            }
        })?;
        Ok(Self {
            addr,
            running: Some((stop, thread)),
        })
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.running.take() {
            drop(stop);
            let _ = thread.join();
        }
    }
}
