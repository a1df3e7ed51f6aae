//! Days in the life of a phone, against a cluster of `throng up`. docs/develop/testing.md describes the checks.

mod app;
mod audit;
mod days;
mod device;
mod silence;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result};
use futures_util::{StreamExt as _, stream};
use serde::Serialize;

pub use self::app::run_if_launched;
use crate::ctl::Ctl;
use crate::process::{Binary, Running, SERVES, log_file};
use crate::{PATIENCE, progress};

/// The number of phones that play at once. They mostly wait.
const PHONES_MAX: usize = 20;

/// The parameters of a run.
#[derive(Debug)]
pub struct Orders {
    pub binary: Binary,
    /// One phone plays each seed.
    pub seeds: Range<u64>,
    /// The arguments with which the current executable calls [`run_if_launched`].
    pub app_args: Vec<String>,
    /// Plays one day per seed, and omits the checks that take long or depend on the machine's speed.
    pub quick: bool,
    pub dir: PathBuf,
}

/// The result of a run. Its serialized field names are a stable interface.
#[derive(Debug, Default, Serialize)]
pub struct Report {
    /// How often each step and each outcome occurred, in all seeds together.
    pub counts: BTreeMap<String, u64>,
    /// The longest time that a text took behind an upload which hung.
    pub longest_wait_for_upload_ms: u64,
    /// The traffic in the minute after 30 s on a silent network, with IP and UDP headers.
    pub silent_bytes_per_minute: Option<u64>,
    pub violations: Vec<String>,
}

impl Report {
    fn count(&mut self, what: &str) {
        *self.counts.entry(what.to_owned()).or_default() += 1;
    }

    fn note_wait(&mut self, waited: Duration) {
        self.longest_wait_for_upload_ms = self.longest_wait_for_upload_ms.max(waited.as_millis() as u64);
    }
}

/// Plays the seeds. An error means that the cluster could not be set up.
pub async fn run(orders: &Orders) -> Result<Report> {
    let dir = orders.dir.join("phones");
    std::fs::create_dir_all(&dir).context("creating a directory")?;
    let ctl = Ctl::new(&orders.binary, &dir.join("up"));
    let nodes = if orders.quick { "1" } else { "3" };
    let mut command = ctl
        .binary
        .up_command(&ctl.cluster, &["--supervised", "--core-nodes", nodes]);
    let mut up = Running::start(command.stderr(log_file(&dir.join("up.log"))?))?;
    up.wait_for_line(SERVES, PATIENCE).context("`throng up`")?;

    let report = RefCell::new(Report::default());
    let note = |name: String, outcome: Result<()>| {
        let verdict = outcome.map_err(|error| format!("{name}: {error:#}"));
        progress(format_args!(
            "{}",
            verdict.as_ref().err().unwrap_or(&format!("{name} holds"))
        ));
        report.borrow_mut().violations.extend(verdict.err());
    };
    let seeds = stream::iter(orders.seeds.clone()).for_each_concurrent(PHONES_MAX, async |seed| {
        let home = dir.join(format!("seed-{seed}"));
        note(
            format!("seed {seed}"),
            days::play(orders, &ctl, seed, home, &report).await,
        );
    });
    let silence = async {
        if !orders.quick {
            note("silent network".to_owned(), silence::check(&ctl, &report).await);
        }
    };
    tokio::join!(seeds, silence);
    up.close(PATIENCE)?;
    let report = report.into_inner();
    crate::clean_up(&dir, report.violations.is_empty())?;
    Ok(report)
}
