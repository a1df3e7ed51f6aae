//! The cluster under test, as its operator and its back end see it. Everything but the budget also works with the baseline.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use http::{Method, Request, header};
use rustix::process::{Pid, Signal, kill_process};
use serde::Deserialize;
use serde_json::Value;
use throng_http::{Limits, Proxy, Reach, Versions};
use throng_protocol::ids::{AppId, ShardId};
use throng_protocol::placement::{ClusterMap, Plane};
use tokio::process::Command;
use tokio::time::{Instant, sleep};

use crate::fanout::load::Target;
use crate::fanout::load::throng::Factory;
use crate::fanout::machine;
use crate::fanout::systems::{Kind, Server};
use crate::observed;
use crate::operator::Operator;

/// Every `ReadList` frame, general or for rows, admitted or not. The baseline has the same series.
const RECEIVED: &str = "throng_gateway_requests_total{kind=\"ReadList\"}";

/// The list requests that the edge has forwarded to the core, by cause and scope.
const FORWARDED: &str = "throng_gateway_list_reads_total";

/// The budget in the edge's configuration file.
const BUDGET_SETTING: &str = "list_requests_per_second";

const API_LIMITS: Limits = Limits {
    timeout: Duration::from_secs(60),
    response_bytes: 1 << 20,
};

const RESTART_TIME_MAX: Duration = Duration::from_secs(60);
const RESTART_POLL: Duration = Duration::from_millis(100);

/// A running `throng up` with three core nodes and one edge.
#[derive(Debug)]
pub struct Cluster {
    pub app: AppId,
    pub map: ClusterMap,
    pub api: Api,
    /// The edge's metrics.
    pub observe: SocketAddr,
    program: PathBuf,
    pub dir: PathBuf,
    server: Server,
}

/// A client of the Server API.
#[derive(Debug)]
pub struct Api {
    http: throng_http::Client,
    url: String,
    key: String,
}

/// The edge's counters of list requests.
#[derive(Debug)]
pub struct Requests {
    pub received: u64,
    /// The forwarded ones, by the labels of their series. Empty for the baseline.
    pub causes: BTreeMap<String, u64>,
}

impl Cluster {
    pub async fn start(program: &Path) -> Result<Self> {
        Self::start_with(program, &[]).await
    }

    /// Starts with further arguments of `throng up`.
    pub async fn start_with(program: &Path, more: &[&str]) -> Result<Self> {
        #[derive(Deserialize)]
        struct File {
            app_id: String,
            api_key: String,
            server_api: String,
            ca_cert: PathBuf,
        }
        let program = Kind::Throng.program(program).map_err(anyhow::Error::msg)?;
        let server = Server::start_with(Kind::Throng, &program, &machine::all()?, more)?;
        let Target::Throng { cluster: dir } = server.target().clone() else {
            bail!("the server is not throng");
        };
        let file = std::fs::read(dir.join("cluster.json")).context("reading cluster.json")?;
        let file: File = serde_json::from_slice(&file)?;
        let config = throng_http::Config::new(None, Some(&file.ca_cert), Proxy::Never)?;
        Ok(Self {
            app: AppId::new(&file.app_id)?,
            map: Operator::of(&dir)?.map().await?,
            api: Api {
                http: throng_http::Client::new(&config, Versions::Negotiated, Reach::Any)?,
                url: file.server_api,
                key: file.api_key,
            },
            observe: observed::address(&dir, "edge-")?,
            program,
            dir,
            server,
        })
    }

    pub fn factory(&self, clients: usize) -> Result<Factory> {
        Factory::of(self.server.target(), clients)
    }

    pub fn shards(&self, plane: Plane) -> impl Iterator<Item = ShardId> {
        let shards = self.map.shards.iter();
        shards
            .filter(move |shard| shard.plane == plane)
            .map(|shard| shard.id)
    }

    pub async fn requests(&self) -> Result<Requests> {
        Requests::read(self.observe).await
    }

    /// Restarts the edge with a budget of list requests per second.
    pub async fn set_budget(&self, per_second: u64) -> Result<()> {
        let path = self.dir.join("edge-1/config.toml");
        let text = std::fs::read_to_string(&path).context("reading the edge's configuration")?;
        let line = text.lines().find(|line| line.starts_with(BUDGET_SETTING));
        let line = line.with_context(|| format!("the edge has no setting {BUDGET_SETTING}"))?;
        std::fs::write(
            &path,
            text.replace(line, &format!("{BUDGET_SETTING} = {per_second}")),
        )?;
        let killed = self.kill("edge-1")?;
        let deadline = Instant::now() + RESTART_TIME_MAX;
        while self.pid("edge-1")? == killed || !observed::is_ready(self.observe).await {
            ensure!(Instant::now() < deadline, "the edge does not restart");
            sleep(RESTART_POLL).await;
        }
        Ok(())
    }

    /// Balances the leaders, and returns the number of each shard's leading node.
    pub async fn spread_leaders(&self) -> Result<BTreeMap<ShardId, u64>> {
        #[derive(Deserialize)]
        struct Report {
            shards: Vec<Shard>,
        }
        #[derive(Deserialize)]
        struct Shard {
            shard: u32,
            leader: u64,
        }
        self.ctl(&["leaders", "spread"]).await?;
        let report = self.ctl(&["leaders", "--json"]).await?;
        let report: Report = serde_json::from_slice(&report).context("listing the leaders")?;
        Ok(report
            .shards
            .iter()
            .map(|row| (ShardId(row.shard), row.leader))
            .collect())
    }

    /// Sends SIGKILL to a node, which `up` restarts. Returns the pid that it had.
    pub fn kill(&self, node: &str) -> Result<Pid> {
        let pid = self.pid(node)?;
        kill_process(pid, Signal::KILL).with_context(|| format!("killing {node}"))?;
        Ok(pid)
    }

    fn pid(&self, node: &str) -> Result<Pid> {
        let found = observed::nodes(&self.dir)?
            .into_iter()
            .find(|found| found.id == node);
        let pid = found.and_then(|found| Pid::from_raw(found.pid?.try_into().ok()?));
        pid.with_context(|| format!("{node} has no pid"))
    }

    /// A `throng ctl` command for this cluster.
    pub fn ctl_command(&self, words: &[&str]) -> Command {
        let mut command = Command::new(&self.program);
        command.arg("ctl").args(words).arg("--cluster").arg(&self.dir);
        command.kill_on_drop(true);
        command
    }

    /// Runs `throng ctl` and returns its stdout.
    pub async fn ctl(&self, words: &[&str]) -> Result<Vec<u8>> {
        let output = self.ctl_command(words).output().await.context("running throng")?;
        let stderr = String::from_utf8_lossy(&output.stderr);
        ensure!(
            output.status.success(),
            "`throng ctl {}` failed: {stderr}",
            words.join(" ")
        );
        Ok(output.stdout)
    }
}

impl Api {
    /// Calls a path below `/v1/groups/`. `Value::Null` is no body.
    pub async fn call(&self, method: Method, path: &str, body: Value) -> Result<()> {
        self.request(method, &format!("groups/{path}"), body)
            .await
            .map(drop)
    }

    /// Calls a path below `/v1/`, and returns the body of the response.
    pub async fn request(&self, method: Method, path: &str, body: Value) -> Result<String> {
        let body = match body {
            Value::Null => Bytes::new(),
            body => body.to_string().into(),
        };
        let request = Request::builder()
            .method(&method)
            .uri(format!("{}/v1/{path}", self.url))
            .header(header::AUTHORIZATION, format!("Bearer {}", self.key))
            .header(header::CONTENT_TYPE, "application/json")
            .body(body)?;
        let response = self.http.send(request, API_LIMITS).await?;
        let text = String::from_utf8_lossy(response.body());
        ensure!(response.status().is_success(), "{method} {path}: {text}");
        Ok(text.into_owned())
    }
}

impl Requests {
    pub async fn read(edge: SocketAddr) -> Result<Self> {
        let metrics = observed::figures(edge).await?;
        let series = metrics.lines().filter_map(|line| {
            let (labels, count) = line.strip_prefix(FORWARDED)?.rsplit_once(' ')?;
            let values: Vec<&str> = labels.split('"').skip(1).step_by(2).collect();
            Some((values.join("/"), count.parse().ok()?))
        });
        Ok(Self {
            causes: series.collect(),
            received: observed::count(&metrics, RECEIVED)?,
        })
    }

    pub fn forwarded(&self) -> u64 {
        self.causes.values().sum()
    }

    /// The increase of the counters, without the causes that had none.
    pub fn since(mut self, before: &Self) -> Self {
        self.received = self.received.saturating_sub(before.received);
        self.causes.retain(|cause, count| {
            *count = count.saturating_sub(before.causes.get(cause).copied().unwrap_or(0));
            *count > 0
        });
        self
    }
}
