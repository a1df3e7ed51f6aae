//! Catch-up from the log: with the default settings, a follower that misses many messages installs no snapshot, although both other
//! nodes are restarted meanwhile.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Error, Result};
use serde::Serialize;
use throng_harness::observe::Metrics;

use crate::load::Load;
use crate::process::Binary;
use crate::system::{Shape, System, blocking};
use crate::{logs, progress, sdk};

/// One message shard, whose log gets every message.
const SHAPE: Shape = Shape {
    message: 1,
    ..Shape::LONG_LOGS
};

const ABSENT: usize = 3;
const OTHERS: [usize; 2] = [1, 2];

/// Each user has one send in flight per channel.
const USERS: usize = 128;
const CHANNELS: usize = 2;

/// The interval between a user's messages to a channel, which keeps it below the rate limit of a session.
const PACE: Duration = Duration::from_millis(50);

/// The parameters of a run.
#[derive(Debug, Clone)]
pub struct Orders {
    pub binary: Binary,
    /// The minimum number of messages that the follower misses.
    pub messages: u64,
    /// The seed of the message bodies.
    pub seed: u64,
    /// The parent directory of the cluster.
    pub dir: PathBuf,
}

/// The result of a catch-up test. Its serialized field names are a stable interface.
#[derive(Debug, Default, Serialize)]
pub struct Report {
    /// The messages that were acked while the follower was down.
    pub missed: u64,
    /// The snapshots that it installed.
    pub snapshots: u64,
    /// The time from its start until it had caught up.
    pub catch_up_s: f64,
    /// The checks that failed.
    pub violations: Vec<String>,
}

impl Report {
    /// Whether all checks have passed.
    pub fn holds(&self, orders: &Orders) -> bool {
        self.missed >= orders.messages && self.snapshots == 0 && self.violations.is_empty()
    }
}

/// Runs the check on a new cluster. An error means that it could not be set up.
pub async fn run(orders: &Orders) -> Result<Report> {
    let mut system = System::start(&orders.binary, &orders.dir.join("catch-up"), orders.seed, SHAPE).await?;
    let mut users = Vec::new();
    for user in 0..USERS {
        users.push(sdk::connect(&orders.binary, &system.cluster(), &format!("user-{user}"), user).await?);
    }
    let channels = (0..CHANNELS).map(|index| format!("channel-{index}")).collect();
    let mut load = Load::paced(users, channels, PACE, orders.seed).await?;
    let mut report = Report::default();
    if let Err(error) = check(&mut system, &mut load, orders.messages, &mut report).await {
        report.violations.push(format!("{error:#}"));
    }
    system.finish(report.holds(orders))?;
    Ok(report)
}

async fn check(system: &mut System, load: &mut Load, messages: u64, report: &mut Report) -> Result<()> {
    load.served(1).await?;
    system.stop_core(ABSENT)?;
    let before = load.ledger.total();
    // After each third of the messages one of the others is restarted, so no leader remembers the follower's position.
    for (third, restarted) in (1..).zip(OTHERS.map(Some).into_iter().chain([None])) {
        while report.missed < messages * third / 3 {
            load.served(USERS).await?;
            report.missed = load.ledger.total() - before;
        }
        progress(format_args!(
            "node {ABSENT} has missed {} messages",
            report.missed
        ));
        if let Some(id) = restarted {
            system.kill_core(id)?;
            system.start_core(id)?;
        }
    }
    load.finish().await.map_err(Error::msg)?;

    let started = Instant::now();
    system.start_core(ABSENT)?;
    blocking(|| system.await_whole())?;
    report.catch_up_s = started.elapsed().as_secs_f64();
    let (_, metrics) = system
        .observe(ABSENT, "/metrics")
        .await
        .context("reading the metrics")?;
    let counted = Metrics(metrics).count("throng_core_snapshots_installed_total")?;
    // An install is counted shortly after its entries are applied, so the store is examined too.
    let nodes = system.kill_and_read()?;
    let installed = nodes[ABSENT - 1].iter().filter(|replica| replica.generation > 0);
    report.snapshots = counted.max(installed.count() as u64);
    report.violations.extend(logs::compare(&nodes).violations);
    Ok(())
}
