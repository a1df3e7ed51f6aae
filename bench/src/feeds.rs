//! `throng-bench feeds`: the cost of one more edge to the core.
//!
//! Each edge has one subscriber in one channel. The same load goes first to a channel without subscribers and then to that one. The
//! difference leaves out replication, polling and keep-alives. Egress is the UDP payload that the edges receive from core nodes; the
//! sender has an edge of its own, which is not counted.

use std::fmt;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use serde::Serialize;
use throng_client::{ChannelId, Client, From, GroupId, Subscription};
use throng_harness::cluster_file::Node;
use tokio::time::{interval, timeout};

use crate::cluster::{Cluster, Program};
use crate::crowd::on_own_runtime;
use crate::fanout::machine;
use crate::report::{Findings, Outcome};

/// The maximum fraction by which the highest egress per edge and message may exceed the lowest.
const SPREAD_MAX: f64 = 0.05;

/// The interval between messages (20 per second). It lets two CPU cores deliver a message to 64 edges before the next is due.
const MESSAGE_INTERVAL: Duration = Duration::from_millis(50);

const BODY: &[u8] = &[b'x'; 256];

/// Messages before the measurement, while feeds move to the leader and QUIC probes the path MTU.
const WARM_UP_MESSAGES: u32 = 60;

/// A delivery that takes longer is missing.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(10);

/// The edge metric that counts the bytes received from core nodes. It has one series per core node.
const RECEIVED: &str = "throng_gateway_core_received_bytes_total";

/// The arguments of `throng-bench feeds`.
#[derive(Debug, clap::Args)]
pub struct FeedsArgs {
    /// Numbers of edges; each gets a new cluster
    #[arg(long, value_delimiter = ',', default_value = "1,16,64", value_parser = clap::value_parser!(u8).range(1..=99))]
    edges: Vec<u8>,
    /// Messages of 256 bytes in each phase, 20 per second
    #[arg(long, default_value_t = 600, value_parser = clap::value_parser!(u32).range(1..=20_000))]
    messages: u32,
    #[command(flatten)]
    program: Program,
}

#[derive(Debug, Serialize)]
struct Report {
    messages: u32,
    body_bytes: usize,
    points: Vec<Point>,
    /// The highest egress per edge and message over the lowest, minus 1.
    spread: f64,
    holds: bool,
}

#[derive(Debug, Serialize)]
struct Point {
    edges: u8,
    egress_bytes_per_edge_and_message: f64,
    /// The CPU time of all core nodes together. With few edges it is mostly noise, and may be negative.
    cpu_us_per_edge_and_message: f64,
    idle_egress_bytes_per_edge_and_s: f64,
    /// The duration of the baseline phase. If `measured_s` is longer, the CPU time is overestimated.
    baseline_s: f64,
    measured_s: f64,
    /// Subscribers that missed a delivery.
    missing: usize,
}

/// The resources that one phase used.
#[derive(Debug)]
struct Usage {
    bytes: f64,
    cpu_s: f64,
    seconds: f64,
}

/// A cluster with its clients.
struct Stage {
    sender: Client,
    group: GroupId,
    /// The channel with subscribers.
    watched: ChannelId,
    /// A subscriber that misses a delivery is removed.
    subscribers: Vec<(Client, Subscription)>,
    /// The subscribers' edges.
    edges: Vec<Node>,
    cores: Vec<u32>,
}

pub fn run(args: &FeedsArgs) -> Result<Outcome> {
    let mut points = Vec::new();
    for &edges in &args.edges {
        let cluster = args.program.start(&["--edges", &(edges + 1).to_string()])?;
        points.push(on_own_runtime(measure(&cluster, edges, args.messages))?);
    }
    let report = Report::new(args.messages, points);
    let mut findings = Findings::default();
    findings.check(
        report.holds,
        "a delivery is missing, or the egress is uneven or too low",
    );
    Outcome::new(&report, findings)
}

async fn measure(cluster: &Cluster, edges: u8, messages: u32) -> Result<Point> {
    let (watched, unwatched) = (ChannelId::new("watched")?, ChannelId::new("unwatched")?);
    let mut stage = Stage::new(cluster, &watched).await?;
    ensure!(
        stage.edges.len() == usize::from(edges),
        "the cluster has another number of edges"
    );
    stage.sender.create_channel(&stage.group, &unwatched).await?;
    stage.phase(&watched, WARM_UP_MESSAGES).await?;
    let baseline = stage.phase(&unwatched, messages).await?;
    let measured = stage.phase(&watched, messages).await?;
    let idle_rate = baseline.bytes / baseline.seconds;
    let deliveries = f64::from(edges) * f64::from(messages);
    Ok(Point {
        edges,
        egress_bytes_per_edge_and_message: (measured.bytes - idle_rate * measured.seconds) / deliveries,
        cpu_us_per_edge_and_message: (measured.cpu_s - baseline.cpu_s) * 1e6 / deliveries,
        idle_egress_bytes_per_edge_and_s: idle_rate / f64::from(edges),
        baseline_s: baseline.seconds,
        measured_s: measured.seconds,
        missing: stage.edges.len() - stage.subscribers.len(),
    })
}

impl Stage {
    /// Connects the sender to the first edge, and a subscriber to each of the others.
    async fn new(cluster: &Cluster, watched: &ChannelId) -> Result<Self> {
        let factory = cluster.factory(0)?;
        let (first, edges) = cluster.edges.split_first().context("the cluster has no edges")?;
        let sender = factory.client_at("sender", first.addr.clone()).await?;
        let group = GroupId::new("feeds")?;
        sender.create_group(&group).await?;
        sender.create_channel(&group, watched).await?;
        let mut subscribers = Vec::new();
        for node in edges {
            let client = factory.client_at(&node.id, node.addr.clone()).await?;
            client.join(&group).await?;
            let subscription = client.subscribe(&group, watched, From::Head).await?;
            subscribers.push((client, subscription));
        }
        Ok(Self {
            sender,
            group,
            watched: watched.clone(),
            subscribers,
            edges: edges.to_vec(),
            cores: cluster.pids()?.cores,
        })
    }

    /// Sends each message after the previous one has reached all subscribers, so that no feed batches two.
    async fn phase(&mut self, channel: &ChannelId, messages: u32) -> Result<Usage> {
        let (began, bytes) = (Instant::now(), self.egress().await?);
        let cpu_s = machine::cpu_s(&self.cores)?;
        let mut ticks = interval(MESSAGE_INTERVAL);
        for _ in 0..messages {
            ticks.tick().await;
            let ack = self
                .sender
                .send(&self.group, channel, Bytes::from_static(BODY))
                .await?;
            if *channel != self.watched {
                continue;
            }
            for (client, mut subscription) in std::mem::take(&mut self.subscribers) {
                let delivery = timeout(DELIVERY_TIMEOUT, subscription.recv()).await;
                if delivery
                    .ok()
                    .flatten()
                    .is_some_and(|delivery| delivery.seq == ack.seq)
                {
                    self.subscribers.push((client, subscription));
                }
            }
        }
        let (ended, cpu_s) = (Instant::now(), machine::cpu_s(&self.cores)? - cpu_s);
        Ok(Usage {
            cpu_s,
            seconds: (ended - began).as_secs_f64(),
            bytes: self.egress().await? - bytes,
        })
    }

    /// The bytes that the subscribers' edges have received from core nodes.
    async fn egress(&self) -> Result<f64> {
        let mut bytes = 0.0;
        for edge in &self.edges {
            bytes += edge.metrics().await?.sum(RECEIVED, "")?;
        }
        Ok(bytes)
    }
}

impl Report {
    fn new(messages: u32, points: Vec<Point>) -> Self {
        let egress = || points.iter().map(|point| point.egress_bytes_per_edge_and_message);
        let lowest = egress().fold(f64::INFINITY, f64::min);
        let spread = egress().fold(0.0, f64::max) / lowest - 1.0;
        let is_complete = points.iter().all(|point| point.missing == 0);
        Self {
            messages,
            body_bytes: BODY.len(),
            points,
            spread,
            // An egress below the size of the message body means that the measurement is wrong.
            holds: is_complete && lowest >= BODY.len() as f64 && spread <= SPREAD_MAX,
        }
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for point in &self.points {
            writeln!(
                f,
                "{} edges: {:.0} bytes and {:.0} µs per edge and message; {} subscribers missed a delivery",
                point.edges,
                point.egress_bytes_per_edge_and_message,
                point.cpu_us_per_edge_and_message,
                point.missing
            )?;
        }
        let (spread, limit) = (self.spread * 100.0, SPREAD_MAX * 100.0);
        writeln!(f, "egress differs by {spread:.1} %, of at most {limit:.0} %")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_fails_for_unequal_or_implausible_egress_and_for_a_missing_delivery() {
        let holds = |egress: [f64; 2], missing| {
            let point = |bytes| Point {
                edges: 1,
                egress_bytes_per_edge_and_message: bytes,
                cpu_us_per_edge_and_message: 0.0,
                idle_egress_bytes_per_edge_and_s: 0.0,
                baseline_s: 1.0,
                measured_s: 1.0,
                missing,
            };
            Report::new(1, egress.map(point).into()).holds
        };
        assert!(holds([400.0, 419.0], 0));
        assert!(!holds([421.0, 400.0], 0));
        assert!(!holds([400.0, 400.0], 1));
        assert!(!holds([9.0, 9.0], 0));
    }
}
