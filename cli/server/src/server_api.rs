//! Serves the Server API on a core node.

mod hosts;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use throng_core::BackEnds;
use throng_output::failure::Failure;
use throng_protocol::cluster::{Refusal, ReplyResult, Request};
use throng_protocol::ids::{AppId, GroupId, ShardId};
use throng_server_api::webhooks::UrlPolicy;
use throng_server_api::{Cluster, Console};
use throng_transport::overload::Overloads;
use throng_transport::tcp::{TcpPort, TcpTls};
use throng_transport::{BindError, Certificate};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use crate::config::{CoreFile, NodeEntry, TlsFiles};
use crate::nodes::{server_api_bind_failure, server_api_in_use};
use crate::tls;

/// The name of the Server API's certificate among the node's certificates in use.
pub const CERTIFICATE: &str = "server_api";

/// Retry interval while a predecessor still holds the port.
const TAKEOVER_RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// A file of `clients/web/console/dist`, which is committed so that a build needs no Node.
macro_rules! console_file {
    ($name:literal) => {
        include_bytes!(concat!("../../../clients/web/console/dist/", $name))
    };
}

const CONSOLE_FILES: &[(&str, &str, &[u8])] = &[
    ("", "text/html; charset=utf-8", console_file!("index.html")),
    (
        "console.js",
        "text/javascript; charset=utf-8",
        console_file!("console.js"),
    ),
    (
        "console.css",
        "text/css; charset=utf-8",
        console_file!("console.css"),
    ),
    ("icon.svg", "image/svg+xml", console_file!("icon.svg")),
];

/// Adapts a core node to the Server API's [`Cluster`] trait.
#[derive(Debug)]
struct NodeAdapter(BackEnds, UrlPolicy, Console);

impl Cluster for NodeAdapter {
    fn ask(&self, request: Request) -> BoxFuture<'_, ReplyResult> {
        async move { self.0.call(&request).await }.boxed()
    }

    fn is_down(&self, shard: ShardId) -> bool {
        self.0.is_down(shard)
    }

    fn admit_call(&self, app: &AppId, group: Option<&GroupId>) -> Result<(), Refusal> {
        self.0.admit_call(app, group)
    }

    fn overloads(&self) -> Overloads {
        self.0.overloads()
    }

    fn webhook_policy(&self) -> UrlPolicy {
        self.1.clone()
    }

    fn console(&self) -> Option<&Console> {
        self.0.serves_console().then_some(&self.2)
    }
}

/// The handle of the running Server API.
#[derive(Debug)]
pub struct ApiHandle {
    stop: CancellationToken,
    task: JoinHandle<()>,
}

impl ApiHandle {
    /// Stops accepting requests, and waits briefly for those in flight.
    pub async fn stop(self) {
        self.stop.cancel();
        // Joining fails only after a panic, which has already been printed.
        let _ = self.task.await;
    }
}

/// The certificate and key of node `id`. A generated one is valid for the addresses of its entries in `nodes`.
pub fn certificate(files: &TlsFiles, id: u64, nodes: &[NodeEntry]) -> Result<(PathBuf, PathBuf), Failure> {
    let entries = nodes.iter().filter(|node| node.id == id);
    tls::server(files, &format!("api-{id}"), &hosts::list(entries))
}

/// Binds the Server API's port. Retries for `takeover`, because a predecessor may still hold it.
pub async fn listen(
    file: &CoreFile,
    addr: SocketAddr,
    takeover: Duration,
) -> Result<(TcpPort, Certificate), Failure> {
    let (cert, key) = certificate(&file.tls, file.id, &file.nodes)?;
    let tls = TcpTls::load(&cert, &key).map_err(|error| tls::failure(&error))?;
    let deadline = Instant::now() + takeover;
    loop {
        match TcpPort::bind(addr, tls.clone()).await {
            Ok(port) => return Ok((port, tls.certificate())),
            Err(_) if Instant::now() < deadline => sleep(TAKEOVER_RETRY_INTERVAL).await,
            Err(BindError::InUse { addr }) => return Err(server_api_in_use(addr)),
            Err(BindError::Io { addr, source }) => {
                return Err(server_api_bind_failure(addr, &source.to_string()));
            }
        }
    }
}

/// Spawns the task that serves the Server API on `port`.
pub fn serve(
    port: TcpPort,
    back_ends: BackEnds,
    webhook_policy: UrlPolicy,
    store_origin: String,
) -> ApiHandle {
    let stop = CancellationToken::new();
    let files = CONSOLE_FILES;
    let cluster = Arc::new(NodeAdapter(
        back_ends,
        webhook_policy,
        Console { files, store_origin },
    ));
    let task = tokio::spawn(throng_server_api::serve(port, cluster, stop.clone()));
    ApiHandle { stop, task }
}
