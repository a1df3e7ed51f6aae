//! `throng-bench crowd`: very many subscribers of one channel on two edges, of which one is then drained and the other killed.
//!
//! The drain moves the first edge's subscribers to the second, and the kill moves all of them back. `throng up` restarts both edges.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clap::value_parser;
use rustix::process::Signal;
use serde::Serialize;
use throng_client::Client;
use throng_harness::cluster_file::ClusterFile;
use throng_harness::observe::get;
use throng_harness::poll;
use throng_protocol::ids::Seq;
use throng_protocol::limits::PING_INTERVAL_MS;
use tokio::time::{interval, sleep, sleep_until, timeout};

use super::bystander::{self, Acks, BODY};
use super::subscribers::{Crowd, Subscribers};
use super::tally::Tally;
use crate::cluster::{Cluster, LIFECYCLE_TIMEOUT, Program};
use crate::fanout::machine;
use crate::members::import_group;
use crate::members::names::Names;
use crate::report::{Findings, Outcome};

/// The threshold for the time from a message's due time to its last subscriber, without faults.
const LAST_SUBSCRIBER_S_MAX: f64 = 5.0;

/// Lets one edge hold the whole crowd.
const CONNECTIONS_MAX: u64 = 120_000;

/// Messages are this many intervals apart during a storm, in which one edge serves the whole crowd and its handshakes.
const STORM_INTERVALS: u32 = 3;

const POLL: Duration = Duration::from_millis(50);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// The arguments of `throng-bench crowd`.
#[derive(Debug, clap::Args)]
pub struct CrowdArgs {
    /// Connected subscribers, each a different member
    #[arg(long, default_value_t = 100_000, value_parser = value_parser!(u64).range(2..=100_000))]
    subscribers: u64,
    /// Members of the group; more than the subscribers
    #[arg(long, default_value_t = 1_000_000, value_parser = value_parser!(u64).range(3..=100_000_000))]
    members: u64,
    /// Messages before the faults
    #[arg(long, default_value_t = 20, value_parser = value_parser!(u32).range(1..=100))]
    messages: u32,
    /// Seconds between messages
    #[arg(long, default_value_t = 10, value_parser = value_parser!(u64).range(1..=60))]
    interval: u64,
    /// Seconds between a subscriber's pings, by which an idle one detects a killed edge
    #[arg(long, default_value_t = u64::from(PING_INTERVAL_MS / 1_000), value_parser = value_parser!(u64).range(1..=50))]
    ping_interval: u64,
    /// Subscribers that connect at once, since they share this machine's CPUs for their handshakes
    #[arg(long, default_value_t = 500, value_parser = value_parser!(u32).range(1..=100_000))]
    dials: u32,
    /// Seconds after which a phase gives up waiting for its subscribers
    #[arg(long, default_value_t = 400, value_parser = value_parser!(u64).range(1..=3_600))]
    timeout: u64,
    /// Keep the nodes' logs, and their metrics after each phase, in this directory
    #[arg(long, value_name = "DIR")]
    logs: Option<PathBuf>,
    #[command(flatten)]
    program: Program,
}

/// A phase is absent if an earlier one has lost messages.
#[derive(Debug, Serialize)]
struct Report {
    members: u64,
    subscribers: u64,
    dials: u32,
    connect_s: f64,
    connect: Tally,
    /// CPU time of the edges, the core nodes and the load per delivery without faults, including acks and pings.
    edge_cpu_us_per_delivery: f64,
    core_cpu_us_per_delivery: f64,
    load_cpu_us_per_delivery: f64,
    steady: Phase,
    drain: Option<Phase>,
    kill: Option<Phase>,
}

#[derive(Debug, Serialize)]
struct Phase {
    /// From the start of the phase, or its fault, until all subscribers were at the head.
    at_head_s: Option<f64>,
    messages: u64,
    delivered: u64,
    lost: u64,
    /// For each message, the time from its due time to its last subscriber.
    last_subscriber_s: Vec<f64>,
    #[serde(flatten)]
    tally: Tally,
    other_app: Option<Acks>,
    edge_rss_bytes: u64,
    core_anonymous_bytes: u64,
    load_rss_bytes: u64,
}

struct Run<'a> {
    args: &'a CrowdArgs,
    cluster: &'a Cluster,
    crowd: Arc<Crowd>,
    names: Names,
}

/// The messages of a phase, with their due times.
type Sent = Vec<(Seq, Instant)>;

pub async fn run(args: CrowdArgs) -> Result<Outcome> {
    ensure!(
        args.members > args.subscribers,
        "--members must exceed --subscribers"
    );
    if let Some(dir) = &args.logs {
        std::fs::create_dir_all(dir).context("creating the directory of --logs")?;
    }
    let cluster = args.program.start(&["--edges", "2"])?;
    let report = Box::pin(measure(&args, &cluster)).await;
    if let Some(dir) = &args.logs {
        for log in std::fs::read_dir(cluster.dir().join("logs"))?.flatten() {
            std::fs::copy(log.path(), dir.join(log.file_name())).context("copying a log")?;
        }
    }
    let report = report?;
    Outcome::new(&report, report.findings())
}

async fn measure(args: &CrowdArgs, cluster: &Cluster) -> Result<Report> {
    let names = Names::new(1, args.members);
    let import = async {
        raise_connections_max(cluster).await?;
        import_group(cluster, names).await
    };
    let place = with_progress("import", args, cluster, &String::new, import).await?;
    let crowd = Arc::new(Crowd {
        factory: cluster.factory(1)?,
        place,
        ping_interval: Duration::from_secs(args.ping_interval),
        dials: args.dials as usize,
        tally: Default::default(),
    });
    let run = Run {
        args,
        cluster,
        crowd,
        names,
    };
    // The first member is the sender.
    let step = (args.members - 1) / args.subscribers;
    let users = (0..args.subscribers).map(|number| names.name(1 + number * step));
    let ca = ClusterFile::read(cluster.dir())?.ca_cert;
    let (subscribers, began) = (
        Subscribers::new(Arc::clone(&run.crowd), &ca, users)?,
        Instant::now(),
    );
    std::thread::spawn(|| {
        subscribers
            .run()
            .inspect_err(|error| eprintln!("the subscribers have stopped: {error:#}"))
    });
    let connect = run.phase("connect", run.connect()).await?;
    let (connect_s, before) = (began.elapsed().as_secs_f64(), cluster.pids()?.cpu_s()?);
    let steady = run.phase("steady", run.steady()).await?;
    let after = cluster.pids()?.cpu_s()?;
    let cpu_us = |index: usize| (after[index] - before[index]) * 1e6 / steady.delivered as f64;
    let (mut drain, mut kill) = (None, None);
    if steady.lost == 0 {
        drain = Some(run.phase("drain", run.storm(0, Signal::TERM)).await?);
    }
    if drain.as_ref().is_some_and(|drain| drain.lost == 0) {
        kill = Some(run.phase("kill", run.storm(1, Signal::KILL)).await?);
    }
    Ok(Report {
        members: args.members,
        subscribers: args.subscribers,
        dials: args.dials,
        connect_s,
        connect,
        edge_cpu_us_per_delivery: cpu_us(0),
        core_cpu_us_per_delivery: cpu_us(1),
        load_cpu_us_per_delivery: cpu_us(2),
        steady,
        drain,
        kill,
    })
}

async fn raise_connections_max(cluster: &Cluster) -> Result<()> {
    for edge in &cluster.edges {
        let path = cluster.dir().join(&edge.id).join("config.toml");
        let text = std::fs::read_to_string(&path).context("reading a configuration")?;
        let rest: Vec<&str> = text
            .lines()
            .filter(|line| !line.starts_with("connections_max"))
            .collect();
        std::fs::write(
            &path,
            format!("connections_max = {CONNECTIONS_MAX}\n{}\n", rest.join("\n")),
        )?;
        edge.signal(Signal::HUP)?;
        poll(LIFECYCLE_TIMEOUT, POLL, async || {
            let limit = edge.metrics().await?.count("throng_gateway_connections_max")?;
            ensure!(limit == CONNECTIONS_MAX, "{} does not reload", edge.id);
            Ok(())
        })
        .await?;
    }
    Ok(())
}

/// Runs a phase, prints its progress with the busy cores of each kind of process, and keeps the metrics at its end.
async fn with_progress<T>(
    name: &str,
    args: &CrowdArgs,
    cluster: &Cluster,
    counts: &dyn Fn() -> String,
    work: impl Future<Output = Result<T>>,
) -> Result<T> {
    // A backstop: the waits for subscribers end earlier, with a report.
    let limit = 3 * args.timeout + args.interval * u64::from(args.messages) + args.members / 1_000;
    let mut work = Box::pin(timeout(Duration::from_secs(limit), work));
    // A process that is restarting has no CPU time.
    let sample = || {
        (
            Instant::now(),
            cluster
                .pids()
                .and_then(|pids| pids.cpu_s())
                .unwrap_or([f64::NAN; 3]),
        )
    };
    let (began, mut before) = (Instant::now(), sample());
    let result = loop {
        let result = timeout(PROGRESS_INTERVAL, &mut work).await;
        let now = sample();
        let [edges, cores, load] =
            [0, 1, 2].map(|of| (now.1[of] - before.1[of]) / (now.0 - before.0).as_secs_f64());
        let elapsed = began.elapsed().as_secs_f64();
        eprintln!(
            "{name} {elapsed:.1} s: CPU of edges {edges:.2}, core {cores:.2}, load {load:.2}{}",
            counts()
        );
        before = now;
        if let Ok(result) = result {
            break result;
        }
    };
    if let Some(dir) = &args.logs {
        for node in cluster.cores.iter().chain(&cluster.edges) {
            if let Ok(Ok(metrics)) = timeout(PROGRESS_INTERVAL, node.metrics()).await {
                std::fs::write(dir.join(format!("{name}-{}.prom", node.id)), metrics.0)?;
            }
        }
    }
    result.with_context(|| format!("the phase {name} does not end"))?
}

impl Run<'_> {
    async fn phase<T>(&self, name: &str, work: impl Future<Output = Result<T>>) -> Result<T> {
        let counts = || {
            let tally = self.crowd.tally.lock();
            let newest = tally.messages.iter().rev().take(3);
            let newest: Vec<_> = newest.map(|(seq, reach)| (seq.0, reach.subscribers)).collect();
            let (subscribes, failures) = (tally.subscribes, &tally.failures);
            format!("; {subscribes} subscribes, (seq, reached) {newest:?}, {failures:?}")
        };
        with_progress(name, self.args, self.cluster, &counts, work).await
    }

    /// Whether the condition was met before `--timeout` had passed since `began`.
    async fn wait(&self, began: Instant, is_met: &dyn Fn(&Tally) -> bool) -> bool {
        while !is_met(&self.crowd.tally.lock()) {
            if began.elapsed().as_secs() >= self.args.timeout {
                return false;
            }
            sleep(POLL).await;
        }
        true
    }

    async fn connect(&self) -> Result<Tally> {
        let all = |tally: &Tally| tally.first_subscribes == self.args.subscribers;
        ensure!(
            self.wait(Instant::now(), &all).await,
            "not all subscribers have connected"
        );
        let tally = std::mem::take(&mut *self.crowd.tally.lock());
        eprintln!("{}", serde_json::to_string(&tally)?);
        Ok(tally)
    }

    async fn sender(&self, edge: usize) -> Result<Client> {
        let factory = &self.crowd.factory;
        factory
            .client_at(&self.names.name(0), factory.edges()[edge].clone())
            .await
    }

    async fn send(&self, sender: &Client) -> Result<Seq> {
        let place = &self.crowd.place;
        Ok(sender
            .send(&place.group, &place.channel, BODY)
            .await
            .context("sending")?
            .seq)
    }

    async fn steady(&self) -> Result<Phase> {
        let sender = self.sender(0).await?;
        let (began, mut sent) = (Instant::now(), Sent::new());
        for number in 0..self.args.messages {
            let due = |number| began + Duration::from_secs(self.args.interval) * number;
            sent.push((self.send(&sender).await?, due(number)));
            // Also after the last message, so that the CPU time includes its acks.
            sleep_until(due(number + 1).into()).await;
        }
        self.finish(began, &sent, Instant::now()).await
    }

    /// Signals an edge, and sends through the other one until all subscribers have left it.
    async fn storm(&self, edge: usize, signal: Signal) -> Result<Phase> {
        let (node, sender) = (&self.cluster.edges[edge], self.sender(1 - edge).await?);
        let other_app = bystander::start(self.cluster, self.crowd.place.clone(), 1 - edge).await?;
        let (process, began) = (format!("/proc/{}", node.pid()?), Instant::now());
        node.signal(signal)?;
        let mut ticks = interval(Duration::from_secs(self.args.interval) * STORM_INTERVALS);
        // The first message after the process has exited. Only a live edge can deliver it.
        let (mut sent, mut marker) = (Sent::new(), None);
        let is_back = |marker: Option<Seq>| {
            marker.is_some_and(|seq| self.crowd.tally.lock().reached(seq) == self.args.subscribers)
        };
        while !is_back(marker) && began.elapsed().as_secs() < self.args.timeout {
            let has_just_exited = marker.is_none() && !Path::new(&process).exists();
            if timeout(POLL, ticks.tick()).await.is_ok() || has_just_exited {
                let (due, seq) = (Instant::now(), self.send(&sender).await?);
                sent.push((seq, due));
                marker = marker.or(has_just_exited.then_some(seq));
            }
        }
        // A phase that has timed out still lets its last message arrive.
        let wait_from = if is_back(marker) {
            Instant::now()
        } else {
            began + Duration::from_secs(self.args.interval)
        };
        poll(LIFECYCLE_TIMEOUT, POLL, async || {
            let (status, text) = get(node.observe()?, "/readyz").await?;
            ensure!(
                marker.is_some() && status == 200,
                "{} has not restarted: {text}",
                node.id
            );
            Ok(())
        })
        .await?;
        let mut phase = self.finish(began, &sent, wait_from).await?;
        phase.other_app = Some(other_app.await?);
        Ok(phase)
    }

    /// Waits until all subscribers are at the head, and takes the counts.
    async fn finish(&self, began: Instant, sent: &Sent, wait_from: Instant) -> Result<Phase> {
        let (head, subscribers) = (
            sent.last().context("no message was sent")?.0,
            self.args.subscribers,
        );
        let at_head = self
            .wait(wait_from, &|tally| tally.reached(head) == subscribers)
            .await;
        let tally = std::mem::take(&mut *self.crowd.tally.lock());
        let last_s = |seq: Seq, since: Instant| {
            tally
                .messages
                .get(&seq)
                .map_or(f64::NAN, |reach| (reach.last - since).as_secs_f64())
        };
        let delivered: u64 = sent.iter().map(|(seq, _)| tally.reached(*seq)).sum();
        let (messages, pids) = (sent.len() as u64, self.cluster.pids()?);
        let phase = Phase {
            at_head_s: at_head.then(|| last_s(head, began)),
            messages,
            delivered,
            lost: (messages * subscribers).saturating_sub(delivered),
            last_subscriber_s: sent.iter().map(|(seq, due)| last_s(*seq, *due)).collect(),
            tally,
            other_app: None,
            edge_rss_bytes: machine::rss(&pids.edges)?,
            core_anonymous_bytes: machine::anonymous(&pids.cores)?,
            load_rss_bytes: machine::rss(&[std::process::id()])?,
        };
        eprintln!("{}", serde_json::to_string(&phase)?);
        Ok(phase)
    }
}

impl Report {
    fn phases(&self) -> impl Iterator<Item = (&'static str, &Phase)> {
        let phases = [Some(&self.steady), self.drain.as_ref(), self.kill.as_ref()];
        let named = ["steady", "drain", "kill"].into_iter().zip(phases);
        named.filter_map(|(name, phase)| Some((name, phase?)))
    }

    fn findings(&self) -> Findings {
        let mut findings = Findings::default();
        findings.at_most(
            "seconds to the last subscriber",
            self.steady.slowest_s(),
            LAST_SUBSCRIBER_S_MAX,
        );
        for (name, phase) in self.phases() {
            findings.check(
                phase.lost == 0,
                format!("{name}: messages were lost, or had not arrived when --timeout ended the phase"),
            );
            findings.check(
                phase.tally.duplicated + phase.tally.reordered == 0,
                format!("{name}: messages were duplicated or reordered"),
            );
            let is_served = phase
                .other_app
                .as_ref()
                .is_none_or(|acks| acks.acked == acks.sent);
            findings.check(
                is_served,
                format!("{name}: sends of the other app were not acked"),
            );
        }
        findings
    }
}

impl Phase {
    fn slowest_s(&self) -> f64 {
        self.last_subscriber_s.iter().copied().fold(0.0, f64::max)
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (subscribers, members, connect_s) = (self.subscribers, self.members, self.connect_s);
        writeln!(
            f,
            "{subscribers} of {members} members subscribed in {connect_s:.1} s"
        )?;
        let (edge, core) = (self.edge_cpu_us_per_delivery, self.core_cpu_us_per_delivery);
        writeln!(
            f,
            "CPU time per delivery: edges {edge:.1} µs, core nodes {core:.1} µs"
        )?;
        for (name, phase) in self.phases() {
            let Phase {
                delivered,
                lost,
                tally,
                ..
            } = phase;
            let (duplicated, reordered) = (tally.duplicated, tally.reordered);
            let slowest_s = phase.slowest_s();
            let at_head = match phase.at_head_s {
                Some(seconds) => format!("all at the head after {seconds:.1} s"),
                None => "timed out".to_owned(),
            };
            let (edges, cores) = (phase.edge_rss_bytes >> 20, phase.core_anonymous_bytes >> 20);
            writeln!(
                f,
                "{name}: {delivered} delivered, {lost} lost, {duplicated} duplicated, {reordered} reordered; last subscriber within \
                 {slowest_s:.1} s, {at_head}; edges {edges} MiB, core nodes {cores} MiB"
            )?;
            if let Some(acks) = &phase.other_app {
                let Acks {
                    sent,
                    acked,
                    refused,
                    p50_ms,
                    p99_ms,
                } = acks;
                writeln!(
                    f,
                    "  other app: {sent} sent, {acked} acked, {refused} refused; p50 {p50_ms:.1} ms, p99 {p99_ms:.1} ms"
                )?;
            }
        }
        Ok(())
    }
}
