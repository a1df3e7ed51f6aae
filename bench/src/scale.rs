//! `throng-bench scale`: whether capacity grows with the number of core nodes, measured on one machine.
//!
//! Each cluster has three replicas and one message shard per node, and each shard gets the same rate, so that batches are equal. Capacity
//! grows if a message costs all nodes together no more in a larger cluster, and the busiest node does a smaller share of that work. Idle
//! and loaded phases alternate, and the idle cost is subtracted.

mod report;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use clap::value_parser;
use futures_util::future::try_join_all;
use throng_client::{ChannelId, Client, GroupId};
use throng_harness::cluster_file::Node;
use throng_protocol::placement::Plane;
use tokio::time::{Instant, sleep, sleep_until};

use self::report::{Cost, Point, Report};
use crate::cluster::{Cluster, Program};
use crate::crowd::on_own_runtime;
use crate::fanout::machine;
use crate::operator::Operator;
use crate::report::{Findings, Outcome};

/// Messages/s per shard.
const RATE: u32 = 20;

/// The share of [`RATE`] below which a run is inconclusive.
const RATE_SHARE_MIN: f64 = 0.9;

const BODY: &[u8] = &[b'x'; 256];

/// Pairs of an idle and a loaded phase. Alternating them cancels slow changes of the machine's speed.
const ROUNDS: u32 = 3;

const WARM_UP_SECONDS: u32 = 3;

/// The end of every phase, in which the slower follower and the checkpoint catch up.
const TAIL: Duration = Duration::from_secs(2);

/// Channels to create until every shard has one.
const CHANNELS_MAX: u32 = 1_000;

/// A core node's counter, with one series per peer.
const SENT: &str = "throng_core_peer_sent_bytes_total";

/// The arguments of `throng-bench scale`.
#[derive(Debug, clap::Args)]
pub struct ScaleArgs {
    /// Numbers of core nodes; each gets a new cluster, and the smallest is the baseline
    #[arg(long, value_delimiter = ',', default_value = "3,6,9", value_parser = value_parser!(u8).range(3..=9))]
    core_nodes: Vec<u8>,
    /// Duration of each of the three idle and three loaded phases
    #[arg(long, default_value_t = 10, value_parser = value_parser!(u32).range(1..=600))]
    seconds: u32,
    #[command(flatten)]
    program: Program,
}

/// A cluster's core nodes, and a sender with one channel per message shard.
struct Stage {
    cores: Vec<Node>,
    sender: Client,
    group: GroupId,
    channels: Vec<ChannelId>,
}

/// The total of several phases.
#[derive(Clone)]
struct Usage {
    seconds: f64,
    nodes: Vec<Cost>,
}

pub fn run(args: &ScaleArgs) -> Result<Outcome> {
    let sizes = BTreeSet::from_iter(&args.core_nodes);
    ensure!(
        sizes.len() > 1,
        "--core-nodes needs at least two different numbers"
    );
    let mut points = Vec::new();
    for &nodes in sizes {
        let point =
            on_own_runtime(measure(args, nodes)).with_context(|| format!("with {nodes} core nodes"))?;
        eprintln!("{point}");
        points.push(point);
    }
    let report = Report::new(points);
    let rate_min = RATE_SHARE_MIN * f64::from(RATE);
    let mut rates = report.points.iter().map(|point| point.messages_per_shard_and_s);
    let mut findings = Findings::default();
    // Costs at a lower rate are not comparable, so the thresholds then decide nothing.
    if findings.require(
        rates.all(|rate| rate >= rate_min),
        format_args!("the shards did not get {RATE} messages/s"),
    ) {
        findings.missed.clone_from(&report.missed);
    }
    Outcome::new(&report, findings)
}

async fn measure(args: &ScaleArgs, nodes: u8) -> Result<Point> {
    let flags = ["--core-nodes", &nodes.to_string(), "--replicas", "3"];
    let cluster = args.program.start(&flags)?;
    let stage = Stage::new(&cluster).await?;
    let mut idle = Usage {
        seconds: 0.0,
        nodes: vec![Cost::default(); stage.cores.len()],
    };
    let mut loaded = idle.clone();
    stage.send(WARM_UP_SECONDS).await?;
    sleep(TAIL).await;
    for _ in 0..ROUNDS {
        let rest = async {
            sleep(Duration::from_secs(args.seconds.into())).await;
            Ok(())
        };
        stage.phase(rest, &mut idle).await?;
        stage.phase(stage.send(args.seconds), &mut loaded).await?;
    }
    let per_shard = f64::from(ROUNDS * args.seconds * RATE);
    let messages = per_shard * f64::from(nodes);
    let net = |load: f64, rest: f64| (load - rest * loaded.seconds / idle.seconds) / messages;
    let per_node = loaded
        .nodes
        .iter()
        .zip(&idle.nodes)
        .map(|(load, rest)| load.zip(*rest, net));
    Ok(Point::new(
        per_node.collect(),
        Cost::sum(&idle.nodes).map(|total| total / idle.seconds / f64::from(nodes)),
        per_shard / (loaded.seconds - (TAIL * ROUNDS).as_secs_f64()),
    ))
}

impl Stage {
    async fn new(cluster: &Cluster) -> Result<Self> {
        let (cores, operator) = (cluster.cores.clone(), Operator::of(cluster.dir())?);
        ensure!(
            operator.shards().await?.of_plane(Plane::Message).count() == cores.len(),
            "the cluster needs one message shard per node"
        );
        let (sender, group) = (
            cluster.factory(0)?.client("sender").await?,
            GroupId::new("scale")?,
        );
        sender.create_group(&group).await?;
        let mut by_shard = BTreeMap::new();
        for number in 0..CHANNELS_MAX {
            let channel = ChannelId::new(&format!("channel-{number:03}"))?;
            sender.create_channel(&group, &channel).await?;
            by_shard.insert(operator.shard_of(&group, &channel).await?, channel);
            if by_shard.len() == cores.len() {
                let channels = by_shard.into_values().collect();
                return Ok(Self {
                    cores,
                    sender,
                    group,
                    channels,
                });
            }
        }
        bail!("a message shard gets no channel")
    }

    /// The shards take turns. Each has one message in flight at most, so no Raft append carries two.
    async fn send(&self, seconds: u32) -> Result<()> {
        let (start, period) = (Instant::now(), Duration::from_secs(1) / RATE);
        let senders = (1..).zip(&self.channels).map(|(turn, channel)| async move {
            let first = start + period * turn / self.channels.len() as u32;
            for number in 0..seconds * RATE {
                sleep_until(first + period * number).await;
                self.sender
                    .send(&self.group, channel, Bytes::from_static(BODY))
                    .await?;
            }
            anyhow::Ok(())
        });
        try_join_all(senders).await.map(drop)
    }

    /// Adds the nodes' usage during `work` to `usage`.
    async fn phase(&self, work: impl Future<Output = Result<()>>, usage: &mut Usage) -> Result<()> {
        let before = try_join_all(self.cores.iter().map(counters)).await?;
        let began = Instant::now();
        work.await?;
        sleep(TAIL).await;
        let after = try_join_all(self.cores.iter().map(counters)).await?;
        usage.seconds += began.elapsed().as_secs_f64();
        for (total, (after, before)) in usage.nodes.iter_mut().zip(after.into_iter().zip(before)) {
            *total = Cost::sum(&[*total, after.zip(before, |after, before| after - before)]);
        }
        Ok(())
    }
}

/// A node's usage since its start.
async fn counters(node: &Node) -> Result<Cost> {
    let pid = node.pid()?;
    Ok(Cost {
        sent_bytes: node.metrics().await?.sum(SENT, "")?,
        cpu_us: machine::cpu_s(&[pid])? * 1e6,
        written_bytes: machine::written_bytes(pid)? as f64,
    })
}
