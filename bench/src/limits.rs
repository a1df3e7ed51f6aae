//! `throng-bench limits`: the accuracy of rate limits, and the isolation of apps from each other.
//!
//! All parts share one cluster of real processes, and each has apps of its own.

mod accuracy;
pub mod bystander;
mod change;
pub mod cluster;
pub mod flood;
mod overload;
mod pacing;
pub mod session;

use std::fmt::{self, Display};
use std::time::{Duration, Instant};

use anyhow::Result;
use clap::{ValueEnum, value_parser};
use serde::Serialize;

use self::cluster::Cluster;
use crate::cluster::Program;
use crate::crowd::on_own_runtime;
use crate::report::{Findings, Outcome};

/// Every node applies a changed limit within this time.
const CHANGE_TIME_MAX: Duration = Duration::from_secs(2);

/// A measurement is valid if the generator reached this share of the requested load.
const LOAD_SHARE_MIN: f64 = 0.95;

/// The arguments of `throng-bench limits`.
#[derive(Debug, clap::Args)]
pub struct LimitsArgs {
    /// Edges of the cluster
    #[arg(long, default_value_t = 2, value_parser = value_parser!(u32).range(1..=8))]
    edges: u32,
    /// Run only these parts
    #[arg(long, value_name = "PARTS", value_delimiter = ',')]
    only: Vec<Part>,
    /// Duration of the load of accuracy and of each overload; each kind of flood takes 0.3 times as long
    #[arg(long, default_value_t = 30, value_parser = value_parser!(u32).range(1..=300))]
    seconds: u32,
    /// The limit of accuracy and pacing, in messages/s
    #[arg(long, default_value_t = 100, value_parser = value_parser!(u32).range(1..=5_000))]
    rate: u32,
    /// The burst of that limit [default: the rate]
    #[arg(long, value_parser = value_parser!(u32).range(1..=100_000))]
    burst: Option<u32>,
    /// The offered load of accuracy, as a multiple of the limit
    #[arg(long, default_value_t = 5, value_parser = value_parser!(u32).range(2..=100))]
    factor: u32,
    /// Requests/s of a flood, on all its connections together
    #[arg(long, default_value_t = 2_000, value_parser = value_parser!(u32).range(100..=50_000))]
    flood_rate: u32,
    /// Connections of the flooding user
    #[arg(long, default_value_t = 16, value_parser = value_parser!(u32).range(1..=48))]
    flood_connections: u32,
    /// Sends that the app of the first overload keeps in flight
    #[arg(long, default_value_t = 4_000, value_parser = value_parser!(u32).range(1..=50_000))]
    in_flight: u32,
    /// SDK clients of pacing
    #[arg(long, default_value_t = 200, value_parser = value_parser!(u32).range(1..=5_000))]
    clients: u32,
    /// Messages of each SDK client
    #[arg(long, default_value_t = 10, value_parser = value_parser!(u32).range(1..=100))]
    messages: u32,
    #[command(flatten)]
    program: Program,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Part {
    /// The share of their allowance that a channel, a group and an app admit; a count-only limit
    Accuracy,
    /// The time until every leader and edge applies a changed limit
    Change,
    /// Another app's ack latency while one user floods under the preset `public`
    Flood,
    /// SDK clients that together exceed a limit
    Pacing,
    /// Another app's ack latency while an app without limits overloads a shard, and while one user keeps 1,024 sends in flight over 32 channels
    Overload,
}

/// A part that did not run is `null`.
#[derive(Debug, Default, Serialize)]
struct Report {
    edges: u32,
    accuracy: Option<accuracy::Report>,
    change: Option<change::Report>,
    flood: Option<flood::Report>,
    pacing: Option<pacing::Report>,
    overload: Option<overload::Report>,
    overload_one_user: Option<overload::Report>,
    #[serde(flatten)]
    findings: Findings,
    wall_s: f64,
}

pub fn run(args: &LimitsArgs) -> Result<Outcome> {
    let began = Instant::now();
    let up = args.program.start(&["--edges", &args.edges.to_string()])?;
    let mut report = on_own_runtime(async { measure(args, &Cluster::open(up.ctl.clone()).await?).await })?;
    report.wall_s = began.elapsed().as_secs_f64();
    Outcome::new(&report, report.findings.clone())
}

async fn measure(args: &LimitsArgs, cluster: &Cluster) -> Result<Report> {
    let mut report = Report {
        edges: args.edges,
        ..Report::default()
    };
    let parts = Part::value_variants().iter();
    for part in parts.filter(|part| args.only.is_empty() || args.only.contains(part)) {
        eprintln!("measuring: {part:?}");
        let findings = &mut report.findings;
        match part {
            Part::Accuracy => report.accuracy = Some(accuracy::run(args, cluster, findings).await?),
            Part::Change => report.change = Some(change::run(cluster, findings).await?),
            Part::Flood => report.flood = Some(flood::run(args, cluster, findings).await?),
            Part::Pacing => report.pacing = Some(pacing::run(args, cluster, findings).await?),
            Part::Overload => {
                let one_channel = overload::Load::one_channel(args);
                report.overload = Some(overload::run(one_channel, args, cluster, findings).await?);
                report.overload_one_user =
                    Some(overload::run(overload::ONE_USER, args, cluster, findings).await?);
            }
        }
    }
    Ok(report)
}

fn millis(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1_000.0
}

/// A figure that may be absent, for the text report.
fn figure(value: Option<f64>) -> String {
    value.map_or_else(|| "none".to_owned(), |value| format!("{value:.2}"))
}

impl LimitsArgs {
    fn duration(&self) -> Duration {
        Duration::from_secs(self.seconds.into())
    }

    fn burst(&self) -> u32 {
        self.burst.unwrap_or(self.rate)
    }

    /// The message limit of a scope, as flags of `ctl limits set`.
    fn message_limit(&self, scope: &str) -> String {
        let (rate, burst) = (self.rate, self.burst());
        format!("--scope {scope} --kind message --rate {rate} --burst {burst}")
    }

    /// The most messages that this limit admits in a period.
    fn allowance(&self, period: Duration) -> f64 {
        f64::from(self.burst()) + f64::from(self.rate) * period.as_secs_f64()
    }
}

impl Findings {
    /// Requires that the generator has reached its load.
    pub fn require_load(&mut self, name: &str, reached: f64, requested: f64) -> bool {
        self.require(
            reached >= LOAD_SHARE_MIN * requested,
            format_args!("{name}: the load was {reached:.0} instead of {requested:.0}"),
        )
    }
}

impl Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fn part(f: &mut fmt::Formatter<'_>, part: Option<&impl Display>) -> fmt::Result {
            part.map_or(Ok(()), |part| writeln!(f, "{part}"))
        }
        part(f, self.accuracy.as_ref())?;
        part(f, self.change.as_ref())?;
        part(f, self.flood.as_ref())?;
        part(f, self.pacing.as_ref())?;
        part(f, self.overload.as_ref())?;
        part(f, self.overload_one_user.as_ref())?;
        write!(f, "{}, {:.0} s", self.findings, self.wall_s)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missed_threshold_outranks_an_invalid_measurement() {
        let mut findings = Findings::default();
        assert!(findings.require_load("flood", 1_900.0, 2_000.0));
        assert!(findings.verdict().unwrap());
        assert!(!findings.require_load("flood", 1_899.0, 2_000.0));
        assert!(findings.verdict().is_err());
        findings.check(false, "refused");
        assert!(!findings.verdict().unwrap());
    }
}
