//! Costs that must not grow with the history. A cluster imports a history, and then ten times as much. At each size its stores are dropped
//! from the page cache, and pages, a ban and an erasure are measured by the kernel's counters of all three core nodes.

use std::fs::{self, File};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures_util::future::try_join_all;
use hyper::Method;
use rand::rngs::StdRng;
use rand::{Rng as _, SeedableRng as _};
use serde::Serialize;
use serde_json::{Value, json};
use throng_harness::api::Api;
use throng_harness::cluster_file::ClusterFile;
use throng_harness::observe::Metrics;

use crate::process::Binary;
use crate::proxy::Party;
use crate::system::{CORES, Shape, System, blocking};
use crate::{PATIENCE, progress};

/// One message shard, with a log so short that it does not count as history.
const SHAPE: Shape = Shape {
    message: 1,
    settings: "log_max_bytes = 1048576\n",
    ..Shape::LONG_LOGS
};

const CHANNELS: u64 = 20;
const SENDERS: u64 = 1_000;
/// The messages of one call of the import route.
const BATCH: u64 = 500;
const PAGES: u64 = 50;
/// The messages of the user who is banned, and of the one who is erased.
const REMOVED_MESSAGES: u64 = 100;
/// The workers of each node's runtime, except for the node that has only its main thread.
const WORKERS: usize = 2;

const PAGE_BYTES_MAX: u64 = 128_000;
const RUNTIME_FAULTS_MAX: f64 = 0.05;
const ERASURE_GROWTH_MAX: f64 = 1.3;

/// The parameters of a run.
#[derive(Debug, Clone)]
pub struct Orders {
    pub binary: Binary,
    /// The larger size of the history.
    pub messages: u64,
    pub seed: u64,
    /// The parent directory of the cluster. It must be on a disk.
    pub dir: PathBuf,
}

/// The counters of all core nodes together, or their increase.
#[derive(Debug, Default, Clone, Copy, Serialize)]
pub struct Cost {
    pub read_bytes: u64,
    pub major_faults: u64,
    /// Those of the threads that run Raft.
    pub runtime_major_faults: u64,
    pub records_read: u64,
}

/// The costs at one size of the history.
#[derive(Debug, Serialize)]
pub struct Size {
    pub messages: u64,
    /// Of 50 pages with 50 messages each.
    pub pages: Cost,
    pub ban: Cost,
    pub erasure: Cost,
}

/// The result of a growth test. Its serialized field names are a stable interface.
#[derive(Debug, Serialize)]
pub struct Report {
    pub small: Size,
    pub large: Size,
    /// The thresholds that were missed.
    pub violations: Vec<String>,
}

/// Runs the check on a new cluster. An error means that it could not be set up.
pub async fn run(orders: &Orders) -> Result<Report> {
    let variables = vec![("TOKIO_WORKER_THREADS", WORKERS.to_string())];
    let dir = orders.dir.join("growth");
    let system = System::with_variables(&orders.binary, &dir, orders.seed, SHAPE, variables).await?;
    let mut run = Run {
        api: Api::of(&ClusterFile::read(&system.cluster())?)?,
        system,
        random: StdRng::seed_from_u64(orders.seed),
        head: 0,
    };
    run.api
        .call(Method::PUT, "town", json!({"creator": "owner"}))
        .await?;
    for channel in 0..CHANNELS {
        for name in [format!("old-{channel}"), format!("live-{channel}")] {
            run.api
                .call(Method::PUT, &format!("town/channels/{name}"), Value::Null)
                .await?;
        }
    }
    let small = run.measure(orders.messages / 10).await?;
    let large = run.measure(orders.messages).await?;
    ensure!(
        large.pages.major_faults > 0,
        "no read was cold: is the directory on a tmpfs?"
    );
    let violations = violations(&small, &large);
    run.system.finish(violations.is_empty())?;
    Ok(Report {
        small,
        large,
        violations,
    })
}

fn violations(small: &Size, large: &Size) -> Vec<String> {
    let mut violations = Vec::new();
    if large.pages.read_bytes > PAGES * PAGE_BYTES_MAX {
        violations.push(format!(
            "a cold page has read {} bytes",
            large.pages.read_bytes / PAGES
        ));
    }
    for (name, cost) in [
        ("pages", large.pages),
        ("ban", large.ban),
        ("erasure", large.erasure),
    ] {
        let (runtime, all) = (cost.runtime_major_faults, cost.major_faults);
        if runtime as f64 > RUNTIME_FAULTS_MAX * all as f64 {
            violations.push(format!(
                "{name}: {runtime} of {all} major faults were on the runtime"
            ));
        }
    }
    let growth = large.erasure.records_read as f64 / small.erasure.records_read as f64;
    if growth > ERASURE_GROWTH_MAX {
        violations.push(format!("an erasure has read {growth:.2} times the records"));
    }
    violations
}

struct Run {
    system: System,
    api: Api,
    random: StdRng,
    /// The number of messages in each imported channel.
    head: u64,
}

impl Run {
    async fn measure(&mut self, messages: u64) -> Result<Size> {
        while self.head * CHANNELS < messages {
            self.import().await?;
        }
        progress(format_args!("{} messages are imported", self.head * CHANNELS));
        let [banned, erased] = ["banned", "erased"].map(|name| format!("{name}-{messages}"));
        self.api
            .call(Method::POST, "town/members", json!({"users": [banned, erased]}))
            .await?;
        for number in 0..2 * REMOVED_MESSAGES {
            let path = format!("town/channels/live-{}/messages", number / 2 % CHANNELS);
            let sender = if number % 2 == 0 { &banned } else { &erased };
            self.api
                .call(Method::POST, &path, json!({"sender": sender, "text": "bye"}))
                .await?;
        }

        let before = self.cold().await?;
        for page in 0..PAGES {
            let after = self.random.random_range(0..self.head);
            let path = format!(
                "town/channels/old-{}/messages?limit=50&after={after}",
                page % CHANNELS
            );
            self.api.call(Method::GET, &path, Value::Null).await?;
        }
        let pages = self.since(before).await?;

        let before = self.cold().await?;
        let ban = json!({"delete_messages_seconds": 86_400});
        self.api
            .call(Method::PUT, &format!("town/bans/{banned}"), ban)
            .await?;
        self.until_done("groups/town/deletion").await?;
        let ban = self.since(before).await?;

        let before = self.cold().await?;
        let path = format!("users/{erased}?messages=true");
        self.api.request(Method::DELETE, &path, Value::Null).await?;
        self.until_done(&format!("users/{erased}/erasure")).await?;
        Ok(Size {
            messages: self.head * CHANNELS,
            pages,
            ban,
            erasure: self.since(before).await?,
        })
    }

    /// Imports one batch into each channel.
    async fn import(&mut self) -> Result<()> {
        let mut message = |seq: u64| {
            let sender = format!("user-{}", self.random.random_range(0..SENDERS));
            let text = "word ".repeat(self.random.random_range(1..94));
            json!({"id": seq.to_string(), "at_ms": 1_500_000_000_000 + seq * 1_000, "sender": sender, "text": text})
        };
        let batch: Vec<Value> = (self.head..self.head + BATCH).map(&mut message).collect();
        let body = json!({"after": self.head, "messages": batch});
        for channel in 0..CHANNELS {
            let path = format!("town/channels/old-{channel}/import");
            self.api.call(Method::POST, &path, body.clone()).await?;
        }
        self.head += BATCH;
        Ok(())
    }

    /// Restarts the core nodes, drops their stores from the page cache, and returns their counters.
    async fn cold(&mut self) -> Result<Cost> {
        (1..=CORES).try_for_each(|id| self.system.restart_core(id))?;
        blocking(|| self.system.await_whole())?;
        for store in self.system.stores() {
            let file = File::open(store.join("data/data.mdb"))?;
            file.sync_data()?;
            #[cfg(target_os = "linux")]
            rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::DontNeed)?;
        }
        self.api = Api::of(&ClusterFile::read(&self.system.cluster())?)?;
        self.since(Cost::default()).await
    }

    async fn until_done(&self, path: &str) -> Result<()> {
        let deadline = Instant::now() + 10 * PATIENCE;
        loop {
            let status: Value =
                serde_json::from_str(&self.api.request(Method::GET, path, Value::Null).await?)?;
            if status["done"] == true {
                return Ok(());
            }
            ensure!(Instant::now() < deadline, "{path} is not done: {status}");
            tokio::time::sleep(Duration::from_millis(250)).await;
        }
    }

    /// The increase of the counters since `before`.
    async fn since(&self, before: Cost) -> Result<Cost> {
        let nodes = try_join_all((1..=CORES).map(|id| self.counters(id))).await?;
        let increase = |field: fn(&Cost) -> u64| nodes.iter().map(field).sum::<u64>() - field(&before);
        Ok(Cost {
            read_bytes: increase(|cost| cost.read_bytes),
            major_faults: increase(|cost| cost.major_faults),
            runtime_major_faults: increase(|cost| cost.runtime_major_faults),
            records_read: increase(|cost| cost.records_read),
        })
    }

    async fn counters(&self, id: usize) -> Result<Cost> {
        let pid = self.system.pid(Party::Core(id))?;
        let io = fs::read_to_string(format!("/proc/{pid}/io"))?;
        let read_bytes = io.lines().find_map(|line| line.strip_prefix("read_bytes: "));
        let (_, metrics) = self
            .system
            .observe(id, "/metrics")
            .await
            .context("reading the metrics")?;
        // The runtime's workers are its oldest threads; those of its blocking pool have the same name.
        let mut threads = Vec::new();
        for task in fs::read_dir(format!("/proc/{pid}/task"))?.flatten() {
            let stat = fs::read_to_string(task.path().join("stat")).unwrap_or_default();
            if stat.contains("(tokio") {
                threads.push((
                    stat_field(&stat, STAT_STARTED)?,
                    task.file_name(),
                    stat_field(&stat, STAT_MAJOR_FAULTS)?,
                ));
            }
        }
        threads.sort();
        threads.truncate(if id == 2 { 0 } else { WORKERS });
        let faults = |path: String| stat_field(&fs::read_to_string(path)?, STAT_MAJOR_FAULTS);
        let workers: u64 = threads.iter().map(|(.., faults)| faults).sum();
        Ok(Cost {
            read_bytes: read_bytes.context("the kernel does not count reads")?.parse()?,
            major_faults: faults(format!("/proc/{pid}/stat"))?,
            runtime_major_faults: workers + faults(format!("/proc/{pid}/task/{pid}/stat"))?,
            records_read: Metrics(metrics).count("throng_core_records_read_total")?,
        })
    }
}

/// Positions in `/proc/PID/stat`, after the name.
const STAT_MAJOR_FAULTS: usize = 9;
const STAT_STARTED: usize = 19;

fn stat_field(stat: &str, position: usize) -> Result<u64> {
    let field = stat
        .rsplit_once(')')
        .and_then(|(_, fields)| fields.split_whitespace().nth(position));
    Ok(field.context("a line of /proc is too short")?.parse()?)
}
