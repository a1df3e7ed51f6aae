//! The Rust SDK's fallback from QUIC to `wss://`, behind proxies that block UDP and disturb TCP.

mod checks;
mod stage;

use std::path::PathBuf;
use std::time::Instant;

use anyhow::{Context, Result};
use serde::Serialize;

use self::stage::Stage;
use crate::deployment::Deployment;
use crate::load::APP;
use crate::process::Binary;
use crate::{PATIENCE, progress};

/// The checks, which docs/develop/testing.md describes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, clap::ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum Check {
    Blocked,
    CutReceiver,
    CutSender,
    Rebind,
    NoTcp,
    SlowReader,
    HandshakeOnly,
    Untrusted,
    Portal,
    IdleClose,
    Background,
    // Last, because a failure may leave no edge for another check.
    Drain,
}

/// The parameters of a run.
#[derive(Debug, Clone)]
pub struct Orders {
    pub binary: Binary,
    pub checks: Vec<Check>,
    /// Whether durations have limits.
    pub timed: bool,
    /// The deliveries that the slow reader leaves unread. Only more than 16 can exceed its limit.
    pub unread_megabytes: u64,
    /// The parent directory of the cluster.
    pub dir: PathBuf,
}

/// The result of a run. Its serialized field names are a stable interface.
#[derive(Debug, Default, Serialize)]
pub struct Report {
    pub figures: Vec<Figure>,
    /// The checks that failed, and the figures above their limits.
    pub violations: Vec<String>,
    /// The duration of the run.
    pub wall_s: f64,
}

#[derive(Debug, Serialize)]
pub struct Figure {
    pub check: Check,
    pub name: &'static str,
    pub value: u64,
    /// The highest value that passes.
    pub limit: Option<u64>,
}

impl Report {
    /// Whether all checks have passed.
    pub fn holds(&self) -> bool {
        self.violations.is_empty()
    }
}

/// Runs the checks on one cluster. An error means that it could not be set up.
pub async fn run(orders: &Orders) -> Result<Report> {
    let began = Instant::now();
    let mut cluster = Deployment::start(
        &orders.binary,
        &orders.dir.join("fallback"),
        vec![""],
        String::new(),
    )?;
    let direct = cluster.adopt(APP)?.config("alice", 0)?;
    let edge = cluster.restart_web_socket_edge()?;
    let mut report = Report::default();
    for (turn, &check) in orders.checks.iter().enumerate() {
        progress(format_args!("checking {check:?}"));
        let mut stage = Stage::new(&direct, edge, turn, check, orders.timed).await?;
        let checked = Box::pin(checks::run(&mut stage, &mut cluster, orders));
        let checked = tokio::time::timeout(PATIENCE, checked).await;
        if let Err(error) = checked.context("it did not end").flatten() {
            report.violations.push(format!("{check:?}: {error:#}"));
        }
        stage.writer.close().await;
        for figure in stage.figures {
            if let Some(limit) = figure.limit.filter(|limit| figure.value > *limit) {
                let Figure { name, value, .. } = figure;
                report
                    .violations
                    .push(format!("{check:?}: {name} is {value}, above {limit}"));
            }
            report.figures.push(figure);
        }
    }
    report.wall_s = began.elapsed().as_secs_f64();
    cluster.finish(report.holds())?;
    Ok(report)
}
