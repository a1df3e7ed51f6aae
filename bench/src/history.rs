//! `throng-bench history`: the core's cost of serving many history readers at one edge, with and without the history cache.
//!
//! One edge has a cache in memory and on disk, and the other has none. The channel sizes follow a trace or a power law; each reader starts
//! at a random message and scrolls back. The edges serve the same reads in alternating order, and the core's idle CPU time is subtracted.
//! Before that, the caching edge's readers open a cold channel at once. Afterwards, that edge is killed to test its disk cache.

mod corpus;

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use rand::SeedableRng;
use rand::rngs::StdRng;
use serde::Serialize;
use throng_client::{ChannelId, Client, Direction, GroupId, Seq};
use throng_harness::cluster_file::Node;
use tokio::task::JoinSet;
use tokio::time::sleep;

use self::corpus::{Corpus, Place};
use crate::cluster::{Cluster, Program};
use crate::fanout::load::run_bounded;
use crate::fanout::load::throng::Factory;
use crate::fanout::{machine, round_order};
use crate::report::{Findings, Outcome};

/// The lowest allowed [`Report::edge_bytes_ratio`].
const EDGE_BYTES_MIN: f64 = 0.9;
/// The highest allowed [`Report::core_reads_per_page`].
const CORE_READS_MAX: f64 = 2.0;
/// The lowest allowed [`Report::disk_ratio_after_restart`].
const DISK_MIN: f64 = 0.8;
/// The highest allowed [`Report::core_cpu_ratio`].
const CORE_CPU_MAX: f64 = 0.2;

/// Entries per page: the clients' default.
const PAGE: u32 = 100;
/// Concurrent writers. Many are needed because a client has one send per channel in flight.
const WRITERS: usize = 64;
/// Messages in the cold channel, which is in no cache.
const COLD: usize = 1_000;
/// How long the core nodes' idle CPU usage is measured.
const IDLE: Duration = Duration::from_secs(3);

/// The pages that a core node has read for edges.
const PAGES_READ: &str = "throng_core_pages_read_total";

/// The arguments of `throng-bench history`.
#[derive(Debug, clap::Args)]
pub struct HistoryArgs {
    /// Readers at each edge
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(1..=5_000))]
    clients: u32,
    /// A trace in the format of `throng replay`; without one, 35 channels whose sizes follow a power law
    #[arg(long)]
    trace: Option<PathBuf>,
    /// Approximate number of messages to sample evenly from the trace; every channel gets some
    #[arg(long, default_value_t = 20_000, value_parser = clap::value_parser!(u32).range(100..))]
    messages: u32,
    /// Pages that each reader requests in each round
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=100))]
    pages: u32,
    /// Rounds; the edges swap their order in every other one
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u32).range(1..=100))]
    rounds: u32,
    /// The seed of the readers' starting positions
    #[arg(long, default_value_t = 1)]
    seed: u64,
    #[command(flatten)]
    program: Program,
}

/// The results of all rounds at one edge.
#[derive(Debug, Clone, Copy, Default, Serialize)]
struct Reading {
    pages: u64,
    entries: u64,
    /// CPU time of all core nodes, minus their idle usage.
    core_cpu_s: f64,
    /// The median latency of a page, in the round in which it was highest.
    p50_ms: f64,
    p99_ms: f64,
}

#[derive(Debug, Serialize)]
struct Report {
    clients: u32,
    channels: usize,
    messages: usize,
    with_cache: Reading,
    without: Reading,
    /// The share of history bytes that the edge served without fetching them from the core.
    edge_bytes_ratio: f64,
    /// The core's reads when all readers request the same cold page at once.
    core_reads_per_page: f64,
    /// After a restart, the share of the bytes missing from memory that came from the disk cache.
    disk_ratio_after_restart: f64,
    /// The core nodes' CPU time with the cache, relative to that without it.
    core_cpu_ratio: f64,
    wall_s: f64,
}

/// An edge and its readers.
struct Crowd {
    edge: Node,
    clients: Vec<Client>,
}

/// An edge's counters of history bytes.
struct PageBytes {
    served: u64,
    from_core: u64,
    from_disk: u64,
}

pub async fn run(args: HistoryArgs) -> Result<Outcome> {
    let began = Instant::now();
    let corpus = Arc::new(match &args.trace {
        Some(trace) => Corpus::of_trace(trace, args.messages as usize)?,
        None => Corpus::synthetic(args.messages as usize),
    });
    let cluster = args.program.start(&["--edges", "2"])?;
    let factory = Arc::new(cluster.factory(2 * args.clients as usize)?);
    let [cached, uncached] = [0, 1].map(|index| cluster.edges[index].clone());
    let on_disk = format!(
        "folder = {:?}\ndisk_bytes = 268435456\n",
        cluster.dir().join("pages")
    );
    configure(&cluster, &cached, &on_disk).await?;
    configure(&cluster, &uncached, "memory_bytes = 0\n").await?;
    let cores = cluster.pids()?.cores;
    let group = GroupId::new("community")?;
    let cold = ChannelId::new("nobody-has-read-it")?;
    write(&factory, &group, &corpus, &cold).await?;
    let crowds = [
        crowd(&factory, &group, cached, args.clients).await?,
        crowd(&factory, &group, uncached, args.clients).await?,
    ];

    let core_reads_per_page = open_at_once(&crowds[0], &cluster, &group, &cold).await?;
    let (before, at) = (machine::cpu_s(&cores)?, Instant::now());
    sleep(IDLE).await;
    let idle = (machine::cpu_s(&cores)? - before) / at.elapsed().as_secs_f64();

    let (mut readings, mut bytes, mut core_bytes) = ([Reading::default(); 2], 0, 0);
    for round in 0..args.rounds {
        for turn in round_order(round as usize, 2) {
            let drawn = corpus.draw(
                &mut StdRng::seed_from_u64(args.seed + u64::from(round)),
                args.clients as usize,
            );
            let before = page_bytes(&crowds[turn].edge).await?;
            let (cpu, at) = (machine::cpu_s(&cores)?, Instant::now());
            let read = read(&crowds[turn].clients, &group, drawn, args.pages).await?;
            let used = machine::cpu_s(&cores)? - cpu - idle * at.elapsed().as_secs_f64();
            readings[turn].add(&read, used.max(0.0));
            if turn == 0 {
                let after = page_bytes(&crowds[0].edge).await?;
                bytes += after.served - before.served;
                core_bytes += after.from_core - before.from_core;
            }
        }
    }
    let disk_ratio_after_restart = restart(&cluster, &crowds[0], &group, &corpus, &args).await?;
    let [with_cache, without] = readings;
    let report = Report {
        clients: args.clients,
        channels: corpus.channels(),
        messages: corpus.len(),
        with_cache,
        without,
        edge_bytes_ratio: 1.0 - core_bytes as f64 / bytes as f64,
        core_reads_per_page,
        disk_ratio_after_restart,
        core_cpu_ratio: with_cache.core_cpu_s / without.core_cpu_s,
        wall_s: began.elapsed().as_secs_f64(),
    };
    Outcome::new(&report, report.findings())
}

/// Restarts an edge with these settings as its table `[pages]`.
async fn configure(cluster: &Cluster, edge: &Node, pages: &str) -> Result<()> {
    let change = |text: &str| {
        let (before, after) = text.split_once("[pages]\n")?;
        let rest = after.find("\n[").map_or("", |end| &after[end..]);
        Some(format!("{before}[pages]\n{pages}{rest}"))
    };
    cluster.reconfigure(&edge.id, &change).await
}

async fn page_bytes(edge: &Node) -> Result<PageBytes> {
    let metrics = edge.metrics().await?;
    Ok(PageBytes {
        served: metrics.count("throng_gateway_page_bytes_total")?,
        from_core: metrics.count("throng_gateway_page_core_bytes_total")?,
        from_disk: metrics.count("throng_gateway_page_disk_bytes_total")?,
    })
}

/// Creates the group and its channels, and sends the messages of the corpus and of the cold channel.
async fn write(
    factory: &Arc<Factory>,
    group: &GroupId,
    corpus: &Arc<Corpus>,
    cold: &ChannelId,
) -> Result<()> {
    let owner = factory.client("owner").await?;
    owner.create_group(group).await?;
    owner.create_channel(group, cold).await?;
    for channel in corpus.names() {
        owner.create_channel(group, channel).await?;
    }
    owner.close().await;
    let mut writing = JoinSet::new();
    for writer in 0..WRITERS {
        let (factory, corpus) = (Arc::clone(factory), Arc::clone(corpus));
        let (group, cold) = (group.clone(), cold.clone());
        writing.spawn(async move {
            let client = factory.client(&format!("writer-{writer}")).await?;
            client.join(&group).await?;
            for (channel, bytes) in corpus.messages().skip(writer).step_by(WRITERS) {
                client.send(&group, channel, "x".repeat(bytes)).await?;
            }
            for _ in (writer..COLD).step_by(WRITERS) {
                client.send(&group, &cold, "x".repeat(200)).await?;
            }
            client.close().await;
            anyhow::Ok(())
        });
    }
    while let Some(written) = writing.join_next().await {
        written??;
    }
    Ok(())
}

/// Connects `count` members to an edge.
async fn crowd(factory: &Arc<Factory>, group: &GroupId, edge: Node, count: u32) -> Result<Crowd> {
    let clients = run_bounded(count as usize, |number| {
        let (factory, group, addr) = (Arc::clone(factory), group.clone(), edge.addr.clone());
        async move {
            let client = factory.client_at(&format!("reader-{number}"), addr).await?;
            client.join(&group).await?;
            Ok(client)
        }
    });
    let clients = clients.await?;
    Ok(Crowd { edge, clients })
}

/// Makes all readers open the cold channel at once, and returns the number of pages that the core read.
async fn open_at_once(crowd: &Crowd, cluster: &Cluster, group: &GroupId, cold: &ChannelId) -> Result<f64> {
    let before = cluster.core_total(PAGES_READ).await?;
    let mut opening = JoinSet::new();
    for client in &crowd.clients {
        let (client, group, cold) = (client.clone(), group.clone(), cold.clone());
        opening.spawn(async move {
            client
                .history(&group, &cold, Seq(0), Direction::Before, PAGE)
                .await
        });
    }
    while let Some(page) = opening.join_next().await {
        let page = page??;
        ensure!(
            page.entries.len() == PAGE as usize && page.head == Seq(COLD as u64),
            "a page has {} entries up to {}",
            page.entries.len(),
            page.head
        );
    }
    Ok((cluster.core_total(PAGES_READ).await? - before) as f64)
}

/// Makes each client scroll back from its position. Returns the latency of each page in milliseconds, and the number of entries.
async fn read(
    clients: &[Client],
    group: &GroupId,
    starts: Vec<Place>,
    pages: u32,
) -> Result<(Vec<f64>, u64)> {
    let mut reading = JoinSet::new();
    for (client, place) in clients.iter().zip(starts) {
        let (client, group) = (client.clone(), group.clone());
        reading.spawn(async move {
            let (mut took, mut entries) = (Vec::new(), 0);
            let mut before = Seq(place.seq + 1);
            for _ in 0..pages {
                let began = Instant::now();
                let page = client
                    .history(&group, &place.channel, before, Direction::Before, PAGE)
                    .await?;
                took.push(began.elapsed().as_secs_f64() * 1_000.0);
                let (first, last) = match &page.entries[..] {
                    [first, .., last] => (first.seq, last.seq),
                    [only] => (only.seq, only.seq),
                    [] => bail!("there is nothing before {before}"),
                };
                ensure!(
                    last.next() == before && page.entries.len() as u64 == last.0 - first.0 + 1,
                    "a page before {before} has {first} to {last}"
                );
                entries += page.entries.len() as u64;
                before = first;
                if first == Seq(1) {
                    break;
                }
            }
            Ok((took, entries))
        });
    }
    let (mut took, mut entries) = (Vec::new(), 0);
    while let Some(read) = reading.join_next().await {
        let (of_one, count) = read??;
        took.extend(of_one);
        entries += count;
    }
    Ok((took, entries))
}

/// Kills and restarts the edge, and repeats the reads of the first round. Returns the disk cache's share of the loaded bytes.
async fn restart(
    cluster: &Cluster,
    crowd: &Crowd,
    group: &GroupId,
    corpus: &Corpus,
    args: &HistoryArgs,
) -> Result<f64> {
    cluster.restart(&crowd.edge.id).await?;
    let drawn = corpus.draw(&mut StdRng::seed_from_u64(args.seed), args.clients as usize);
    read(&crowd.clients, group, drawn, args.pages)
        .await
        .context("after a restart")?;
    let bytes = page_bytes(&crowd.edge).await?;
    Ok(bytes.from_disk as f64 / (bytes.from_disk + bytes.from_core) as f64)
}

impl Reading {
    fn add(&mut self, (took, entries): &(Vec<f64>, u64), core_cpu_s: f64) {
        let mut took = took.clone();
        took.sort_by(f64::total_cmp);
        let at = |part: f64| took[(took.len() as f64 * part) as usize];
        self.pages += took.len() as u64;
        self.entries += entries;
        self.core_cpu_s += core_cpu_s;
        // Keep the highest value of each percentile over the rounds.
        self.p50_ms = self.p50_ms.max(at(0.5));
        self.p99_ms = self.p99_ms.max(at(0.99));
    }
}

impl Report {
    fn findings(&self) -> Findings {
        let mut findings = Findings::default();
        findings.at_least("edge_bytes_ratio", self.edge_bytes_ratio, EDGE_BYTES_MIN);
        findings.at_most("core_reads_per_page", self.core_reads_per_page, CORE_READS_MAX);
        findings.at_least(
            "disk_ratio_after_restart",
            self.disk_ratio_after_restart,
            DISK_MIN,
        );
        findings.at_most("core_cpu_ratio", self.core_cpu_ratio, CORE_CPU_MAX);
        findings
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "{} clients have read {} messages of {} channels",
            self.clients, self.messages, self.channels
        )?;
        for (what, read) in [
            ("with the cache", &self.with_cache),
            ("without the cache", &self.without),
        ] {
            writeln!(
                f,
                "{what}: {} pages, {:.2} s of core CPU time, p50 {:.1} ms, p99 {:.1} ms",
                read.pages, read.core_cpu_s, read.p50_ms, read.p99_ms
            )?;
        }
        for (name, figure) in [
            ("share of bytes served without the core", self.edge_bytes_ratio),
            ("core reads for a page that all open", self.core_reads_per_page),
            ("share on disk after a restart", self.disk_ratio_after_restart),
            ("ratio of the core's CPU time", self.core_cpu_ratio),
        ] {
            writeln!(f, "{name}: {figure:.3}")?;
        }
        Ok(())
    }
}
