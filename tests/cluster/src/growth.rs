//! Costs that must not grow with the history. A cluster imports a history, and then ten times as much. At each size, once it is sealed,
//! the stores are dropped from the page cache, and starts, pages, a ban and an erasure are measured by the kernel's counters.

use std::fs;
use std::path::PathBuf;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use futures_util::future::try_join_all;
use hyper::Method;
use serde::Serialize;
use serde_json::{Value, json};
use throng_harness::api::Api;
use throng_harness::cluster_file::ClusterFile;
use throng_harness::observe::Metrics;

use crate::backlog::{Backlog, LONG_AGO_MS};
use crate::process::Binary;
use crate::progress;
use crate::proxy::Party;
use crate::storage::{self, until_done};
use crate::system::{CORES, Shape, System, blocking};

/// One message shard, with a log so short that it does not count as history, and no search index.
const SHAPE: Shape = Shape {
    message: 1,
    settings: "log_max_bytes = 1048576\n[search]\nengine = 'none'\n",
    ..Shape::LONG_LOGS
};

const CHANNELS: u64 = 20;
/// The messages that are too young to be sealed, and their age, which is above the period of the ban.
const RECENT_MESSAGES: u64 = 30_000;
const RECENT_AGE: Duration = Duration::from_secs(2 * 86_400);
const PAGES: u64 = 50;
/// The messages of the user who is banned, and of the one who is erased.
const REMOVED_MESSAGES: u64 = 100;
/// The workers of each node's runtime, except for the node that has only its main thread.
const WORKERS: usize = 2;

const ADDED_MESSAGE_BYTES_MAX: u64 = 170;
const START_GROWTH_MAX: f64 = 1.5;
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
    /// The blocks of segments, which are read without page faults.
    pub blocks_read: u64,
    pub records_read: u64,
}

/// The costs at one size of the history.
#[derive(Debug, Serialize)]
pub struct Size {
    pub messages: u64,
    /// The data directory of one core node.
    pub disk_bytes: u64,
    /// The bytes that this node reads to start, after a clean stop and after a kill.
    pub start_read_bytes: u64,
    pub start_after_kill_read_bytes: u64,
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
    pub disk_bytes_per_added_message: u64,
    /// The thresholds that were missed.
    pub violations: Vec<String>,
}

/// Runs the check on a new cluster. An error means that it could not be set up.
pub async fn run(orders: &Orders) -> Result<Report> {
    let variables = vec![("TOKIO_WORKER_THREADS", WORKERS.to_string())];
    let dir = orders.dir.join("growth");
    let system = System::with_variables(&orders.binary, &dir, orders.seed, SHAPE, variables).await?;
    let api = Api::of(&ClusterFile::read(&system.cluster())?)?;
    api.call(Method::PUT, "town", json!({"creator": "owner"})).await?;
    let recent_ms = (SystemTime::now() - RECENT_AGE)
        .duration_since(UNIX_EPOCH)?
        .as_millis() as u64;
    let mut recent = Backlog::create(&api, "live", CHANNELS, recent_ms, orders.seed).await?;
    while recent.advance(&api, RECENT_MESSAGES).await? {}
    let backlog = Backlog::create(&api, "old", CHANNELS, LONG_AGO_MS, orders.seed).await?;
    let mut run = Run { system, api, backlog };
    let small = run.measure(orders.messages / 10).await?;
    let large = run.measure(orders.messages).await?;
    ensure!(
        large.pages.read_bytes > 0,
        "no read was cold: is the directory on a tmpfs?"
    );
    let added = large.disk_bytes.saturating_sub(small.disk_bytes) / (large.messages - small.messages);
    let violations = violations(&small, &large, added);
    run.system.finish(violations.is_empty())?;
    Ok(Report {
        small,
        large,
        disk_bytes_per_added_message: added,
        violations,
    })
}

fn violations(small: &Size, large: &Size, added_message_bytes: u64) -> Vec<String> {
    let mut violations = Vec::new();
    if added_message_bytes > ADDED_MESSAGE_BYTES_MAX {
        violations.push(format!("an added message takes {added_message_bytes} bytes"));
    }
    for (name, small, large) in [
        ("a start", small.start_read_bytes, large.start_read_bytes),
        (
            "a start after a kill",
            small.start_after_kill_read_bytes,
            large.start_after_kill_read_bytes,
        ),
    ] {
        let growth = large as f64 / small as f64;
        if growth > START_GROWTH_MAX {
            violations.push(format!("{name} has read {growth:.2} times the bytes"));
        }
    }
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
        let (runtime, all) = (cost.runtime_major_faults, cost.major_faults + cost.blocks_read);
        if runtime as f64 > RUNTIME_FAULTS_MAX * all as f64 {
            violations.push(format!(
                "{name}: {runtime} of {all} cold reads were major faults on the runtime"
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
    backlog: Backlog,
}

impl Run {
    async fn measure(&mut self, messages: u64) -> Result<Size> {
        while self.backlog.advance(&self.api, messages).await? {}
        progress(format_args!("{} messages are imported", self.backlog.messages()));
        let cores = self.system.observed().into_iter().take(CORES);
        storage::settle(&Vec::from_iter(cores.map(|(_, address)| address.to_string()))).await?;
        let disk_bytes = storage::disk_bytes(&self.system.data(1));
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

        self.system.kill_core(1)?;
        let start_after_kill_read_bytes = self.start_cold()?;
        self.system.stop_core(1)?;
        let start_read_bytes = self.start_cold()?;

        let before = self.cold().await?;
        self.backlog.read_pages(&self.api, PAGES).await?;
        let pages = self.since(before).await?;

        let before = self.cold().await?;
        let ban = json!({"delete_messages_seconds": 86_400});
        self.api
            .call(Method::PUT, &format!("town/bans/{banned}"), ban)
            .await?;
        until_done(&self.api, "groups/town/deletion").await?;
        let ban = self.since(before).await?;

        let before = self.cold().await?;
        let path = format!("users/{erased}?messages=true");
        self.api.request(Method::DELETE, &path, Value::Null).await?;
        until_done(&self.api, &format!("users/{erased}/erasure")).await?;
        Ok(Size {
            messages: self.backlog.messages(),
            disk_bytes,
            start_read_bytes,
            start_after_kill_read_bytes,
            pages,
            ban,
            erasure: self.since(before).await?,
        })
    }

    /// Starts core node 1 with none of its files in the page cache, and returns the bytes that it reads until it has caught up.
    fn start_cold(&mut self) -> Result<u64> {
        storage::evict(&self.system.data(1))?;
        self.system.start_core(1)?;
        blocking(|| self.system.await_whole())?;
        storage::read_bytes(self.system.pid(Party::Core(1))?)
    }

    /// Restarts the core nodes, drops their stores from the page cache, and returns their counters.
    async fn cold(&mut self) -> Result<Cost> {
        (1..=CORES).try_for_each(|id| self.system.restart_core(id))?;
        blocking(|| self.system.await_whole())?;
        self.system
            .stores()
            .iter()
            .try_for_each(|store| storage::evict(store))?;
        self.api = Api::of(&ClusterFile::read(&self.system.cluster())?)?;
        self.since(Cost::default()).await
    }

    /// The increase of the counters since `before`.
    async fn since(&self, before: Cost) -> Result<Cost> {
        let nodes = try_join_all((1..=CORES).map(|id| self.counters(id))).await?;
        let increase = |field: fn(&Cost) -> u64| nodes.iter().map(field).sum::<u64>() - field(&before);
        Ok(Cost {
            read_bytes: increase(|cost| cost.read_bytes),
            major_faults: increase(|cost| cost.major_faults),
            runtime_major_faults: increase(|cost| cost.runtime_major_faults),
            blocks_read: increase(|cost| cost.blocks_read),
            records_read: increase(|cost| cost.records_read),
        })
    }

    async fn counters(&self, id: usize) -> Result<Cost> {
        let pid = self.system.pid(Party::Core(id))?;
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
        let metrics = Metrics(metrics);
        Ok(Cost {
            read_bytes: storage::read_bytes(pid)?,
            major_faults: faults(format!("/proc/{pid}/stat"))?,
            runtime_major_faults: workers + faults(format!("/proc/{pid}/task/{pid}/stat"))?,
            blocks_read: metrics.count("throng_core_segment_block_reads_total")?,
            records_read: metrics.count("throng_core_records_read_total")?,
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
