//! `throng-bench peak`: goodput and recovery under an open-loop load above the cluster's capacity.
//!
//! Each case starts a cluster with a bottleneck, measures its capacity in a closed loop, offers a multiple of it, and waits for the
//! backlog to drain. It uses only the frames, routes and metrics of 0.2.0, so it also runs against that release.

mod case;
mod client;
mod ledger;
mod load;
mod probes;
mod report;
mod rig;

use std::ops::RangeInclusive;

use anyhow::{Context, Result};
use clap::{ValueEnum, value_parser};
use serde::Serialize;

use self::report::Report;
use crate::cluster::Program;
use crate::report::Outcome;

/// The app that causes the peak.
const APP: &str = "peak";

/// The arguments of `throng-bench peak`.
#[derive(Debug, clap::Args)]
pub struct PeakArgs {
    /// Run only these scenarios
    #[arg(long, value_name = "SCENARIOS", value_delimiter = ',')]
    only: Vec<Scenario>,
    /// The offered loads, as multiples of the capacity [default: 1,2,5; 5 for crowd and unthrottled]
    #[arg(long, value_delimiter = ',', value_parser = within(0.5..=20.0))]
    factor: Vec<f64>,
    /// The numbers of core nodes [default: 1,3; 1 for unthrottled]
    #[arg(long, value_delimiter = ',', value_parser = value_parser!(u8).range(1..=5))]
    nodes: Vec<u8>,
    /// The number of edges [default: that of the core nodes]
    #[arg(long, value_parser = value_parser!(u8).range(1..=8))]
    edges: Option<u8>,
    /// The duration of the peak [default: 8; 4 for crowd and unthrottled]
    #[arg(long, value_parser = within(1.0..=60.0))]
    seconds: Option<f64>,
    /// The share of one core that each throttled core node gets
    #[arg(long, default_value_t = 0.1, value_parser = within(0.01..=8.0))]
    cpu_share: f64,
    /// Do not correct that share for changes of the machine's speed
    #[arg(long)]
    raw_cpu_time: bool,
    /// The rate of each edge's link in `link`, in Mbit/s each way, divided evenly among the core nodes
    #[arg(long, default_value_t = 2.0, value_parser = within(0.1..=1_000.0))]
    link_mbit: f64,
    /// The round-trip time between the first edge and the core in `far`
    #[arg(long, default_value_t = 100, value_parser = value_parser!(u64).range(1..=500))]
    rtt_ms: u64,
    /// Users, each with one connection and up to 60 operations in progress [default: 200 times the factor, at least 1000, or 400 for
    /// link; 400 for api and unthrottled, 1500 for crowd]
    #[arg(long, value_parser = value_parser!(u16).range(8..=10_000))]
    users: Option<u16>,
    /// Concurrent operations while the capacity is measured [default: 256; 64 for api, 512 for far]
    #[arg(long, value_parser = value_parser!(u16).range(1..=10_000))]
    writers: Option<u16>,
    /// Keep each cluster's directory, with the nodes' logs and final metrics
    #[arg(long)]
    keep: bool,
    #[command(flatten)]
    program: Program,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "lowercase")]
enum Scenario {
    /// Sends to throttled core nodes
    Core,
    /// Sends over a slow link between edge and core
    Link,
    /// Like `core`, with the first edge far from the core
    Far,
    /// Users join a group, load history, mark it read, react and read their list, on throttled core nodes
    Crowd,
    /// Like `core`, through the Server API
    Api,
    /// Sends to core nodes at full speed, at the highest load that this machine can offer
    Unthrottled,
}

/// The parameters of one case.
#[derive(Debug, Clone, Copy, Serialize)]
struct Plan {
    scenario: Scenario,
    core_nodes: usize,
    edges: usize,
    factor: f64,
    seconds: f64,
    cpu_share: Option<f64>,
    link_mbit: Option<f64>,
    rtt_ms: Option<u64>,
    users: usize,
    writers: usize,
}

pub fn run(args: &PeakArgs) -> Result<Outcome> {
    let mut report = Report::default();
    for &scenario in given_or(&args.only, Scenario::value_variants()) {
        let (nodes, factors): (&[u8], &[f64]) = match scenario {
            Scenario::Unthrottled => (&[1], &[5.0]),
            Scenario::Crowd => (&[1, 3], &[5.0]),
            _ => (&[1, 3], &[1.0, 2.0, 5.0]),
        };
        for &nodes in given_or(&args.nodes, nodes) {
            for &factor in given_or(&args.factor, factors) {
                let plan = args.plan(scenario, nodes, factor);
                eprintln!("== {plan}");
                match case::run(plan, args).with_context(|| plan.to_string()) {
                    Ok(case) => report.add(case),
                    // The results of the other cases remain valid.
                    Err(error) if !report.cases.is_empty() => {
                        eprintln!("{error:#}");
                        report.findings.invalid.push(format!("{error:#}"));
                    }
                    Err(error) => return Err(error),
                }
            }
        }
    }
    Outcome::new(&report, report.findings.clone())
}

impl PeakArgs {
    fn plan(&self, scenario: Scenario, nodes: u8, factor: f64) -> Plan {
        // With fewer, all senders would be busy before the end of the peak.
        let users = (200.0 * factor.max(2.0)) as u16;
        let (users, writers) = match scenario {
            Scenario::Crowd => (1_500, 256),
            // More would be refused, and here a refusal costs the CPU time of the core.
            Scenario::Api => (400, 64),
            Scenario::Unthrottled => (400, 256),
            Scenario::Link => (users, 256),
            // With the warm-up of fewer, the capacity would still be falling as the store grows.
            Scenario::Core => (users.max(1_000), 256),
            Scenario::Far => (users.max(1_000), 512),
        };
        let is_throttled = !matches!(scenario, Scenario::Link | Scenario::Unthrottled);
        Plan {
            scenario,
            core_nodes: nodes.into(),
            edges: self.edges.unwrap_or(nodes).into(),
            factor,
            seconds: self.seconds.unwrap_or(match scenario {
                Scenario::Crowd | Scenario::Unthrottled => 4.0,
                _ => 8.0,
            }),
            cpu_share: is_throttled.then_some(self.cpu_share),
            link_mbit: (scenario == Scenario::Link).then_some(self.link_mbit),
            rtt_ms: (scenario == Scenario::Far).then_some(self.rtt_ms),
            users: self.users.unwrap_or(users).into(),
            writers: self.writers.unwrap_or(writers).into(),
        }
    }
}

fn given_or<'a, T>(given: &'a [T], default: &'a [T]) -> &'a [T] {
    if given.is_empty() { default } else { given }
}

fn within(range: RangeInclusive<f64>) -> impl Fn(&str) -> Result<f64, String> + Clone {
    move |text| {
        let number = text.parse().ok().filter(|number| range.contains(number));
        number.ok_or_else(|| format!("expected a number from {} to {}", range.start(), range.end()))
    }
}
