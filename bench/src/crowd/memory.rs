//! `throng-bench memory`: the peak resident memory of an edge whose rings and send buffers would need several times its budget.
//!
//! Every channel has an SDK client that keeps reading, and frozen ones over QUIC and WebSocket, whose thread is blocked until all messages
//! are sent. A control run without an effective budget measures the demand.

use std::fmt;
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use bytes::Bytes;
use clap::value_parser;
use futures_util::future::join_all;
use serde::Serialize;
use throng_client::{ChannelId, Client, From, GroupId, Subscription};
use throng_harness::cluster_file::ClusterFile;
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::{CHANNEL, groups, on_own_runtime};
use crate::cluster::{Cluster, Program};
use crate::fanout::load::run_bounded;
use crate::fanout::load::throng::Factory;
use crate::fanout::machine;
use crate::report::{Findings, Outcome};

/// The threshold for the growth of the edge's resident memory, in budgets.
const GROWTH_MAX: f64 = 1.3;

/// The bodies per channel: enough for a send window and then a ring.
const CHANNEL_BYTES: usize = 768 * 1_024;

/// The budget of the control run.
const UNLIMITED: usize = 1 << 40;

/// How long a reader waits for its next message.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(180);

/// The arguments of `throng-bench memory`.
#[derive(Debug, clap::Args)]
pub struct MemoryArgs {
    /// The edge's memory budget, in MiB
    #[arg(long, default_value_t = 32, value_parser = value_parser!(u16).range(1..=4_096))]
    budget: u16,
    /// The memory that the load needs without a budget, in budgets
    #[arg(long, default_value_t = 5, value_parser = value_parser!(u16).range(1..=100))]
    demand: u16,
    /// Frozen readers per channel, alternately over QUIC and WebSocket
    #[arg(long, default_value_t = 2, value_parser = value_parser!(u16).range(1..=1_000))]
    frozen: u16,
    /// Bytes of a body
    #[arg(long, default_value_t = 8_000, value_parser = value_parser!(u32).range(8..=131_072))]
    size: u32,
    #[command(flatten)]
    program: Program,
}

#[derive(Debug, Serialize)]
struct Report {
    budget_bytes: usize,
    channels: usize,
    expected: usize,
    control: Run,
    limited: Run,
}

#[derive(Debug, Serialize)]
struct Run {
    /// The peak of resident memory above that with all readers subscribed, in budgets. It includes the catch-up.
    growth: f64,
    /// Messages that arrived in order and intact, up to each reader's first fault.
    delivered: usize,
    disconnects: u64,
    send_s: f64,
    catch_up_s: f64,
}

#[derive(Debug, Clone, Copy)]
struct Load {
    budget_bytes: usize,
    channels: usize,
    frozen: usize,
    messages: usize,
    size: usize,
}

pub fn run(args: &MemoryArgs) -> Result<Outcome> {
    let (budget_bytes, size) = (usize::from(args.budget) << 20, args.size as usize);
    let load = Load {
        budget_bytes,
        channels: (budget_bytes * usize::from(args.demand)).div_ceil(CHANNEL_BYTES),
        frozen: args.frozen.into(),
        messages: CHANNEL_BYTES.div_ceil(size),
        size,
    };
    throng_transport::os_limits::prepare();
    let run = |budget| on_own_runtime(load.measure(&args.program.start(&["--core-nodes", "1"])?, budget));
    let report = Report {
        budget_bytes,
        channels: load.channels,
        expected: load.channels * (load.frozen + 1) * load.messages,
        control: run(UNLIMITED)?,
        limited: run(budget_bytes)?,
    };
    let mut findings = Findings::default();
    findings.require(
        report.control.growth >= args.demand.into(),
        "the load needed less memory than --demand",
    );
    findings.at_most(
        "the growth of resident memory, in budgets",
        report.limited.growth,
        GROWTH_MAX,
    );
    findings.check(
        [report.control.delivered, report.limited.delivered] == [report.expected; 2],
        "messages were lost, duplicated or reordered",
    );
    Outcome::new(&report, findings)
}

impl Load {
    async fn measure(self, cluster: &Cluster, budget: usize) -> Result<Run> {
        let with_budget = |text: &str| Some(format!("memory_budget_bytes = {budget}\n{text}"));
        cluster.reconfigure(&cluster.edge().id, &with_budget).await?;
        let (factory, file) = (cluster.factory(self.channels)?, ClusterFile::read(cluster.dir())?);
        let names = groups(&factory, self.channels).await?;
        let live = subscribe(factory, "live", &names, &file.edges, 1).await?;
        let ((subscribed, is_subscribed), (thaw, thawed)) = (oneshot::channel(), mpsc::sync_channel::<()>(1));
        let (dir, edges) = (cluster.dir().to_owned(), [file.edges, file.web_sockets].concat());
        let frozen = tokio::task::spawn_blocking(move || {
            on_own_runtime(async {
                let factory = Factory::of(&dir, self.channels * self.frozen)?;
                let readers = subscribe(factory, "frozen", &names, &edges, self.frozen).await?;
                let _ = subscribed.send(());
                thawed.recv()?;
                Ok(self.read(readers).await)
            })
        });
        if is_subscribed.await.is_err() {
            return Err(frozen.await?.err().context("the frozen readers have ended")?);
        }
        let edge = cluster.pids()?.edges;
        let (before, began) = (machine::rss(&edge)?, Instant::now());
        let senders: Vec<_> = live
            .iter()
            .map(|(client, group, _)| (client.clone(), group.clone()))
            .collect();
        let live = tokio::spawn(self.read(live));
        for message in 0..self.messages {
            run_bounded(self.channels, |channel| {
                let (client, group) = senders[channel].clone();
                async move {
                    Ok(client
                        .send(&group, &ChannelId::new(CHANNEL)?, self.body(message))
                        .await?)
                }
            })
            .await?;
        }
        // Before the thaw: frozen readers must not hold up the others for good.
        let (delivered, send_s) = (live.await?, began.elapsed().as_secs_f64());
        thaw.send(())?;
        Ok(Run {
            delivered: delivered + frozen.await??,
            growth: machine::peak_rss(&edge)?.saturating_sub(before) as f64 / self.budget_bytes as f64,
            disconnects: cluster
                .edge()
                .metrics()
                .await?
                .count("throng_gateway_memory_disconnects_total")?,
            send_s,
            catch_up_s: began.elapsed().as_secs_f64() - send_s,
        })
    }

    fn body(self, message: usize) -> Bytes {
        Bytes::from((message as u64).to_be_bytes().repeat(self.size.div_ceil(8))).slice(..self.size)
    }

    async fn read(self, readers: Vec<Reader>) -> usize {
        let each = readers
            .into_iter()
            .map(|(client, group, mut subscription)| async move {
                let _connected = client;
                for message in 0..self.messages {
                    let delivery = timeout(DELIVERY_TIMEOUT, subscription.recv()).await;
                    if !matches!(&delivery, Ok(Some(delivery)) if delivery.body == self.body(message)) {
                        eprintln!("a reader of {group} lacks message {message}");
                        return message;
                    }
                }
                self.messages
            });
        join_all(each).await.into_iter().sum()
    }
}

type Reader = (Client, GroupId, Subscription);

/// Subscribes `each` clients to every group's channel. They take turns among the addresses in `edges`.
async fn subscribe(
    factory: Factory,
    role: &str,
    groups: &[String],
    edges: &[String],
    each: usize,
) -> Result<Vec<Reader>> {
    let factory = Arc::new(factory);
    run_bounded(groups.len() * each, |number| {
        let (factory, user) = (Arc::clone(&factory), format!("{role}-{number}"));
        let (group, edge) = (
            GroupId::new(&groups[number / each]),
            edges[number % edges.len()].clone(),
        );
        async move {
            let (group, client) = (group?, factory.client_at(&user, edge).await?);
            client.join(&group).await?;
            let subscription = client
                .subscribe(&group, &ChannelId::new(CHANNEL)?, From::Head)
                .await?;
            Ok((client, group, subscription))
        }
    })
    .await
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (name, run) in [("without the budget", &self.control), ("with it", &self.limited)] {
            writeln!(
                f,
                "{name}: the edge grew by {:.2} budgets; {} of {} deliveries, {} disconnects; sent in {:.1} s, caught up in {:.1} s",
                run.growth, run.delivered, self.expected, run.disconnects, run.send_s, run.catch_up_s
            )?;
        }
        Ok(())
    }
}
