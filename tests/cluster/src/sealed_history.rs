//! The costs of a long, sealed history on one core node. docs/develop/testing.md describes the steps and their thresholds.

mod backups;
mod refills;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use clap::ValueEnum;
use hyper::Method;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde::Serialize;
use serde_json::{Value, json};
use throng_harness::api::Api;
use throng_harness::cluster_file::ClusterFile;

use crate::backlog::{Backlog, LONG_AGO_MS, Marked};
use crate::ctl::Ctl;
use crate::process::{Binary, memory_bytes};
use crate::progress;
use crate::single_node::Node;
use crate::storage::{SEGMENT_BYTES, disk_bytes, evict, until_done};

/// The log is so short that it does not count as history, and segments with removed text are rewritten at once.
const SETTINGS: &str = "[shards]\nmanagement = 1\nmessage = 1\nsession = 1\n[search]\nengine = 'none'\n\
                        [storage]\nlog_max_bytes = 1048576\nsegment_purge_after_seconds = 1\n";

/// A history of 1.4 million messages or more has this many channels. Each gets one deletion, and one message of the erased user.
const CHANNELS_MAX: u64 = 100;
/// A shorter history has fewer channels, so that the same share of it changes.
const CHANNEL_MESSAGES_MIN: u64 = 14_000;
const PAGES: u64 = 50;
const ERASED_USER: &str = "erased";
const PROGRESS_INTERVAL: Duration = Duration::from_secs(30);

const RETURNED_DISK_MIN: f64 = 0.4;

/// A step after the import.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Step {
    Starts,
    Pages,
    Backup,
    /// Needs `backup`
    Increment,
    /// Needs `increment`
    Restore,
    Erasure,
    Refill,
    /// Needs `refill`
    Resume,
    Deletion,
}

/// The parameters of a run.
#[derive(Debug)]
pub struct Orders {
    pub binary: Binary,
    pub messages: u64,
    /// Ends the import early.
    pub import_time_max: Option<Duration>,
    pub skipped: Vec<Step>,
    pub seed: u64,
    /// The parent directory of the nodes and the backups. It must be on a disk.
    pub dir: PathBuf,
}

/// The result of a run. Its serialized field names are a stable interface.
#[derive(Debug, Default, Serialize)]
pub struct Report {
    #[serde(flatten)]
    pub figures: BTreeMap<String, Value>,
    /// The steps that failed, and the thresholds that were missed.
    pub violations: Vec<String>,
}

struct Run {
    node: Node,
    ctl: Ctl,
    api: Api,
    backlog: Backlog,
    report: Report,
    dir: PathBuf,
}

/// Runs the steps on a new node. An error means that it could not be set up.
pub async fn run(orders: &Orders) -> Result<Report> {
    let dir = orders.dir.join("sealed-history");
    let (node, ctl) = Node::found(&orders.binary, &dir, SETTINGS).await?;
    let api = Api::of(&ClusterFile::read(&ctl.cluster)?)?;
    api.call(Method::PUT, "town", json!({"creator": "owner"})).await?;
    let channels = (orders.messages / CHANNEL_MESSAGES_MIN).clamp(2, CHANNELS_MAX) & !1;
    let mut run = Run {
        backlog: Backlog::create(&api, "old", channels, LONG_AGO_MS, orders.seed).await?,
        node,
        ctl,
        api,
        report: Report::default(),
        dir: dir.clone(),
    };
    run.import(orders).await?;
    let is_skipped = |step| orders.skipped.contains(&step);
    for &step in Step::value_variants() {
        let needs: &[Step] = match step {
            Step::Increment => &[Step::Backup],
            Step::Restore => &[Step::Backup, Step::Increment],
            Step::Resume => &[Step::Refill],
            _ => &[],
        };
        if is_skipped(step) || needs.iter().copied().any(is_skipped) {
            continue;
        }
        if let Err(error) = run.step(step).await {
            run.report.violations.push(format!("{step:?}: {error:#}"));
            break;
        }
    }
    drop(run.node);
    crate::clean_up(&dir, run.report.violations.is_empty())?;
    Ok(run.report)
}

impl Report {
    /// Records a figure, and prints it at once: a large run takes long.
    fn note(&mut self, name: &str, value: impl Into<Value>) {
        let value = value.into();
        progress(format_args!("{name} {value}"));
        self.figures.insert(name.to_owned(), value);
    }

    fn note_seconds(&mut self, name: &str, began: Instant) {
        self.note(name, began.elapsed().as_millis() as f64 / 1_000.0);
    }

    fn note_ratio(&mut self, name: &str, ratio: f64, allowed: std::ops::RangeInclusive<f64>) {
        self.note(name, (ratio * 1_000.0).round() / 1_000.0);
        let miss =
            (!allowed.contains(&ratio)).then(|| format!("{name} is {ratio:.3}, outside of {allowed:?}"));
        self.violations.extend(miss);
    }

    /// A figure of an earlier step.
    fn figure(&self, name: &str) -> f64 {
        self.figures.get(name).and_then(Value::as_f64).unwrap_or(f64::NAN)
    }
}

impl Run {
    async fn step(&mut self, step: Step) -> Result<()> {
        if !matches!(step, Step::Increment | Step::Restore) {
            self.remove_backups()?;
        }
        match step {
            Step::Starts => self.starts().await,
            Step::Pages => self.pages().await,
            Step::Backup => self.backup("backup").await.map(drop),
            Step::Increment => self.increment().await,
            Step::Restore => self.restore().await,
            Step::Erasure => self.erasure().await,
            Step::Refill => self.refill().await,
            Step::Resume => self.resume().await,
            Step::Deletion => self.deletion().await,
        }
    }

    async fn import(&mut self, orders: &Orders) -> Result<()> {
        let mut random = StdRng::seed_from_u64(orders.seed);
        // Near the start of a long channel, because the import may end early.
        let length = (orders.messages / self.backlog.channels).min(CHANNEL_MESSAGES_MIN);
        for channel in 0..self.backlog.channels {
            let deleted = random.random_range(1..length / 2) * 2;
            let erased = random.random_range(0..length / 2) * 2 + 1;
            let marks = [
                (erased, ERASED_USER, "bye"),
                (deleted, "owner", backups::DELETED),
                (length, "owner", backups::RETAINED),
            ];
            self.backlog
                .marked
                .extend(marks.map(|(seq, sender, text)| Marked {
                    channel,
                    seq,
                    sender,
                    text: text.to_owned(),
                }));
        }
        let (began, mut printed) = (Instant::now(), Instant::now());
        while self.backlog.advance(&self.api, orders.messages).await? {
            if self.backlog.head >= length && orders.import_time_max.is_some_and(|max| began.elapsed() > max)
            {
                break;
            }
            if printed.elapsed() > PROGRESS_INTERVAL {
                printed = Instant::now();
                let (messages, bytes) = (self.backlog.messages(), disk_bytes(&self.node.data));
                progress(format_args!("{messages} messages are imported, in {bytes} bytes"));
            }
        }
        self.report.note("messages", self.backlog.messages());
        self.report.note_seconds("import_s", began);
        self.node.settle().await?;
        self.report.note_seconds("settled_s", began);
        let bytes = disk_bytes(&self.node.data);
        self.report.note("disk_bytes", bytes);
        self.report
            .note("disk_bytes_per_message", bytes / self.backlog.messages());
        self.report
            .note("segment_bytes", self.node.count(SEGMENT_BYTES).await?);
        self.note_memory("import")
    }

    async fn starts(&mut self) -> Result<()> {
        for (name, is_clean) in [("start_after_kill", false), ("start", true)] {
            self.node.stop(is_clean)?;
            evict(&self.node.data)?;
            let began = Instant::now();
            self.start().await?;
            self.report.note_seconds(&format!("{name}_s"), began);
            self.report
                .note(&format!("{name}_read_bytes"), self.node.read_bytes()?);
        }
        ensure!(
            self.node.read_bytes()? > 0,
            "no read was cold: is the directory on a tmpfs?"
        );
        self.note_memory("start")
    }

    async fn pages(&mut self) -> Result<()> {
        let (before, began) = (self.cold().await?, Instant::now());
        self.backlog.read_pages(&self.api, PAGES).await?;
        let micros = began.elapsed().as_micros() as u64 / PAGES;
        self.report.note("cold_page_ms", micros as f64 / 1_000.0);
        self.report
            .note("cold_page_read_bytes", (self.node.read_bytes()? - before) / PAGES);
        Ok(())
    }

    async fn erasure(&mut self) -> Result<()> {
        let (before, began) = (self.cold().await?, Instant::now());
        let path = format!("users/{ERASED_USER}?messages=true");
        self.api.request(Method::DELETE, &path, Value::Null).await?;
        until_done(&self.api, &format!("users/{ERASED_USER}/erasure")).await?;
        self.report.note_seconds("erasure_s", began);
        self.report
            .note("erasure_read_bytes", self.node.read_bytes()? - before);
        for marked in self
            .backlog
            .marked
            .iter()
            .filter(|marked| marked.sender == ERASED_USER)
        {
            let (channel, after) = (self.backlog.path(marked.channel), marked.seq - 1);
            let path = format!("groups/{channel}/messages?limit=1&after={after}");
            let page = self.api.request(Method::GET, &path, Value::Null).await?;
            ensure!(!page.contains(r#""bye""#), "an erased message is served: {page}");
        }
        Ok(())
    }

    /// Deletes every other channel, so that no segment loses all of its blocks.
    async fn deletion(&mut self) -> Result<()> {
        self.node.settle().await?;
        let (before, began) = (disk_bytes(&self.node.data), Instant::now());
        for channel in (0..self.backlog.channels).step_by(2) {
            self.api
                .call(Method::DELETE, &self.backlog.path(channel), Value::Null)
                .await?;
        }
        until_done(&self.api, "groups/town/deletion").await?;
        self.node.settle().await?;
        self.report.note_seconds("deletion_s", began);
        let returned = 1.0 - disk_bytes(&self.node.data) as f64 / before as f64;
        self.report
            .note_ratio("deletion_returned_disk", returned, RETURNED_DISK_MIN..=1.0);
        Ok(())
    }

    async fn start(&mut self) -> Result<()> {
        self.node.start().await?;
        self.api = Api::of(&ClusterFile::read(&self.ctl.cluster)?)?;
        Ok(())
    }

    /// Restarts the node, drops its files from the page cache, and returns the bytes that it has read so far.
    async fn cold(&mut self) -> Result<u64> {
        self.node.stop(true)?;
        self.start().await?;
        evict(&self.node.data)?;
        self.node.read_bytes()
    }

    fn note_memory(&mut self, after: &str) -> Result<()> {
        for (name, field) in [("anonymous", "RssAnon:"), ("peak_resident", "VmHWM:")] {
            let bytes = memory_bytes(self.node.pid()?, field)?;
            self.report.note(&format!("{after}_{name}_bytes"), bytes);
        }
        Ok(())
    }
}
