//! `throng-bench moderation`: the costs and the isolation of pre-send hooks, word lists, reports and bans.
//!
//! All parts share one cluster of real processes and one app, and each has groups of its own.

mod bans;
mod hooks;
mod reports;
mod words;

use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::time::Instant;

use anyhow::{Context, Result};
use clap::{ValueEnum, value_parser};
use http::Method;
use serde::Serialize;
use serde_json::{Value, json};
use throng_client::{ChannelId, Client, Direction, GroupId, Seq};
use throng_protocol::limits::REQUESTS_IN_FLIGHT_MAX;

use crate::cluster::{Cluster, Program};
use crate::crowd::on_own_runtime;
use crate::fanout::load::throng::Factory;
use crate::report::{Findings, Outcome};

/// The arguments of `throng-bench moderation`.
#[derive(Debug, clap::Args)]
pub struct ModerationArgs {
    /// Run only these parts
    #[arg(long, value_name = "PARTS", value_delimiter = ',')]
    only: Vec<Part>,
    /// The seed of words, texts and member names
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Rounds of isolation; words has three times as many
    #[arg(long, default_value_t = 4, value_parser = value_parser!(u32).range(1..=100))]
    rounds: u32,
    /// Concurrent senders of slow-hook and words, each in its own channel
    #[arg(long, default_value_t = 64, value_parser = value_parser!(u32).range(1..=REQUESTS_IN_FLIGHT_MAX as i64))]
    senders: u32,
    /// Messages/s of the group whose calls hang
    #[arg(long, default_value_t = 200, value_parser = value_parser!(u32).range(10..=2_000))]
    hang_rate: u32,
    /// Words of the list
    #[arg(long, default_value_t = 20_000, value_parser = value_parser!(u32).range(1..=20_000))]
    words: u32,
    /// Members who report the same message
    #[arg(long, default_value_t = 1_000, value_parser = value_parser!(u32).range(1..=10_000))]
    reporters: u32,
    /// Members of the large group of bans
    #[arg(long, default_value_t = 100_000, value_parser = value_parser!(u64).range(1_000..=10_000_000))]
    members: u64,
    #[command(flatten)]
    program: Program,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Serialize)]
#[serde(rename_all = "snake_case")]
enum Part {
    /// The calls per message of a hook that takes 3 s
    SlowHook,
    /// A group's ack latency while the calls of another group of its app hang
    Isolation,
    /// Write throughput with and without a word list
    Words,
    /// The records and events that many reports of one message cause
    Reports,
    /// The records that a ban touches by group size, and bans across a restart
    Bans,
}

#[derive(Debug, Default, Serialize)]
struct Report {
    /// The figures of each part that ran.
    parts: BTreeMap<Part, Value>,
    #[serde(flatten)]
    findings: Findings,
    wall_s: f64,
}

/// A new group, and the client of a member who does not own it.
#[derive(Debug)]
struct Group {
    id: GroupId,
    channels: Vec<ChannelId>,
    member: Client,
}

pub fn run(args: &ModerationArgs) -> Result<Outcome> {
    let began = Instant::now();
    let cluster = args.program.start(&[])?;
    let mut report = on_own_runtime(measure(args, &cluster))?;
    report.wall_s = began.elapsed().as_secs_f64();
    Outcome::new(&report, report.findings.clone())
}

async fn measure(args: &ModerationArgs, cluster: &Cluster) -> Result<Report> {
    let mut report = Report::default();
    let parts = Part::value_variants().iter();
    for part in parts.filter(|part| args.only.is_empty() || args.only.contains(part)) {
        eprintln!("measuring: {part:?}");
        let findings = &mut report.findings;
        let figures = match part {
            Part::SlowHook => hooks::slow(args, cluster, findings).await?,
            Part::Isolation => hooks::isolation(args, cluster, findings).await?,
            Part::Words => words::run(args, cluster, findings).await?,
            Part::Reports => reports::run(args, cluster, findings).await?,
            Part::Bans => bans::run(args, cluster, findings).await?,
        };
        report.parts.insert(*part, figures);
    }
    Ok(report)
}

/// Calls a path below `/v1/`, and parses the response.
async fn get(cluster: &Cluster, path: &str) -> Result<Value> {
    let text = cluster.api.request(Method::GET, path, Value::Null).await?;
    serde_json::from_str(&text).with_context(|| format!("reading {path}"))
}

impl Group {
    async fn create(cluster: &Cluster, factory: &Factory, name: &str, channels: u32) -> Result<Self> {
        let api = &cluster.api;
        api.call(Method::PUT, name, json!({"creator": "owner"})).await?;
        let mut group = Self {
            id: GroupId::new(name)?,
            channels: Vec::new(),
            member: factory.client(&format!("member-of-{name}")).await?,
        };
        for number in 0..channels {
            let path = format!("{name}/channels/c{number}");
            api.call(Method::PUT, &path, Value::Null).await?;
            group.channels.push(ChannelId::new(&format!("c{number}"))?);
        }
        group.member.join(&group.id).await?;
        Ok(group)
    }

    /// The number of entries in all channels.
    async fn stored(&self) -> Result<u64> {
        let mut stored = 0;
        for channel in &self.channels {
            let page = self
                .member
                .history(&self.id, channel, Seq(0), Direction::Before, 1);
            stored += page.await?.head.0;
        }
        Ok(stored)
    }
}

impl Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (part, figures) in &self.parts {
            writeln!(f, "{part:?}: {figures:#}")?;
        }
        write!(f, "{}, {:.0} s", self.findings, self.wall_s)
    }
}
