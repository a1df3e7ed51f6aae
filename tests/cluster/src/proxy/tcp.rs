//! A TCP proxy that counts connections and bytes, closes connections, and can pose as a captive portal.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::Result;
use tokio::io::{self, AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;

const CHUNK_BYTES: usize = 64 * 1024;

const PORTAL_PAGE: &[u8] =
    b"HTTP/1.1 200 OK\r\nContent-Type: text/html\r\nConnection: close\r\n\r\n<html>Please log in</html>";

/// The proxy. Dropping it closes its sockets.
pub(crate) struct TcpProxy {
    pub(crate) address: SocketAddr,
    shared: Arc<Shared>,
    _task: JoinSet<()>,
}

#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Counts {
    pub(crate) accepted: u64,
    pub(crate) closed: u64,
    /// The bytes that were forwarded to clients.
    pub(crate) downloaded: u64,
}

#[derive(Default)]
struct Shared {
    counts: watch::Sender<Counts>,
    close: Notify,
    is_portal: AtomicBool,
}

impl TcpProxy {
    pub(crate) async fn start(target: SocketAddr) -> Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let (address, shared, mut task) = (listener.local_addr()?, Arc::default(), JoinSet::new());
        task.spawn(serve(listener, target, Arc::clone(&shared)));
        Ok(Self {
            address,
            shared,
            _task: task,
        })
    }

    pub(crate) fn counts(&self) -> Counts {
        *self.shared.counts.borrow()
    }

    pub(crate) async fn until(&self, holds: fn(&Counts) -> bool) -> Result<Counts> {
        Ok(*self.shared.counts.subscribe().wait_for(holds).await?)
    }

    /// Closes the current connections, without a WebSocket or TLS close.
    pub(crate) fn close_all(&self) {
        self.shared.close.notify_waiters();
    }

    /// Sets whether new connections get a login page instead of the target.
    pub(crate) fn set_portal(&self, is_portal: bool) {
        self.shared.is_portal.store(is_portal, Ordering::SeqCst);
    }
}

async fn serve(listener: TcpListener, target: SocketAddr, shared: Arc<Shared>) {
    let mut connections = JoinSet::new();
    while let Ok((client, _)) = listener.accept().await {
        while connections.try_join_next().is_some() {}
        shared.counts.send_modify(|counts| counts.accepted += 1);
        let shared = Arc::clone(&shared);
        connections.spawn(async move {
            tokio::select! {
                _ = forward(client, target, &shared) => {}
                () = shared.close.notified() => {}
            }
            shared.counts.send_modify(|counts| counts.closed += 1);
        });
    }
}

async fn forward(mut client: TcpStream, target: SocketAddr, shared: &Shared) -> io::Result<()> {
    if shared.is_portal.load(Ordering::SeqCst) {
        client.write_all(PORTAL_PAGE).await?;
        // A close with unread bytes would reset the connection, and the client might not see the page.
        return io::copy(&mut client, &mut io::sink()).await.map(drop);
    }
    let mut server = TcpStream::connect(target).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let ((mut from_client, mut to_client), (mut from_server, mut to_server)) =
        (client.split(), server.split());
    let upload = async {
        io::copy(&mut from_client, &mut to_server).await?;
        to_server.shutdown().await
    };
    let download = async {
        let mut chunk = vec![0; CHUNK_BYTES];
        while let bytes @ 1.. = from_server.read(&mut chunk).await? {
            shared
                .counts
                .send_modify(|counts| counts.downloaded += bytes as u64);
            to_client.write_all(&chunk[..bytes]).await?;
        }
        to_client.shutdown().await
    };
    tokio::try_join!(upload, download).map(drop)
}
