//! `throng-bench growth`: the cost of a delivery by audience, number of groups and rate.
//!
//! The points are measured in turns. A model with four coefficients is fitted to all but one, must predict the held-out one, and is
//! projected to one and ten million clients. Comparisons with peers are the job of `fanout`.

mod model;
mod plot;

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;

use anyhow::{Context, Result, anyhow, ensure};
use serde::Serialize;

use self::model::{Load, Model, Projection};
use crate::cluster::Program;
use crate::fanout::machine::Halves;
use crate::fanout::report::{Report, Row, Sample};
use crate::fanout::scenario::Scenario;
use crate::fanout::systems::Kind;
use crate::fanout::verdict;
use crate::report::{Findings, Outcome, spread};

/// Above this utilization of its cores the load generator is the bottleneck, so the point is reported but left out of the fit.
const LOAD_SHARE_MAX: f64 = 0.9;
/// The highest allowed relative error of the model's prediction for the held-out point.
const ERROR_MAX: f64 = 0.15;
/// The highest allowed cost of a delivery to the largest audience, relative to the smallest.
const RATIO_MAX: f64 = 1.1;

/// A load to measure: `SUBSCRIBERS@RATE` or `SUBSCRIBERS@RATE/GROUPS`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Point {
    subscribers: usize,
    /// Messages/s of all groups together.
    rate: u32,
    groups: usize,
}

impl FromStr for Point {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> Result<Self> {
        let wrong = || anyhow!("`{text}` is not SUBSCRIBERS@RATE or SUBSCRIBERS@RATE/GROUPS");
        let (subscribers, rest) = text.split_once('@').ok_or_else(wrong)?;
        let (rate, groups) = rest.split_once('/').unwrap_or((rest, "1"));
        let point = Self {
            subscribers: subscribers.parse().map_err(|_| wrong())?,
            rate: rate.parse().map_err(|_| wrong())?,
            groups: groups.parse().map_err(|_| wrong())?,
        };
        ensure!(
            point.subscribers > 0 && point.rate > 0 && point.groups > 0,
            "`{text}` has a 0 in it"
        );
        ensure!(
            point.subscribers.is_multiple_of(point.groups),
            "`{text}`: every group must have the same number of subscribers"
        );
        Ok(point)
    }
}

impl Point {
    fn scenario(self, size: usize, seconds: u32) -> Scenario {
        Scenario {
            publishers: 1,
            subscribers: self.subscribers,
            groups: self.groups,
            rate: self.rate,
            size,
            seconds,
        }
    }

    /// The point's load, scaled to the run's actual duration `wall_s`. At a low rate the last message is due well before `seconds` have
    /// passed, and late deliveries lengthen a run.
    fn load(self, seconds: f64, wall_s: f64) -> Load {
        Load {
            messages: f64::from(self.rate),
            subscribers: self.subscribers as f64,
            each: f64::from(self.rate) / self.groups as f64,
            pace: seconds / wall_s,
        }
    }
}

/// The arguments of `throng-bench growth`.
#[derive(Debug, clap::Args)]
pub struct GrowthArgs {
    /// The points to which the model is fitted
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "200@20,1000@1,1000@5,1000@20,5000@2,20000@1,1000@100/20,5000@100/500"
    )]
    points: Vec<Point>,
    /// The point that the model must predict
    #[arg(long, default_value = "10000@1")]
    hold_out: Point,
    /// Bytes of a body
    #[arg(long, default_value_t = 256, value_parser = clap::value_parser!(u32).range(12..=131_072))]
    size: u32,
    /// Duration of the load in each run
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=600))]
    seconds: u32,
    /// The share of the machine's CPU capacity that other processes may use during a valid run
    #[arg(long, default_value_t = 0.2)]
    foreign_max: f64,
    /// Rounds; every other one takes the points in reverse order
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=100))]
    rounds: u32,
    #[command(flatten)]
    program: Program,
    /// Directory for the figures of every run (`growth.json`) and a page with plots (`growth.html`)
    #[arg(long)]
    out: Option<PathBuf>,
}

/// The costs of a point; medians of its runs.
#[derive(Debug, Serialize)]
struct Measured {
    point: Point,
    /// The edge's part of the CPU time per delivery.
    edge_us_per_delivery: f64,
    /// The mean number of cores that the servers kept busy.
    busy_cpus: f64,
    /// The model's prediction of `busy_cpus`.
    predicted_cpus: f64,
    /// The load's utilization of its cores.
    load_share: f64,
    #[serde(skip)]
    load: Load,
    #[serde(flatten)]
    row: Row,
}

#[derive(Debug, Serialize)]
struct Growth {
    points: Vec<Measured>,
    held_out: Measured,
    law: Model,
    /// The relative error for the held-out point: measured ÷ predicted − 1.
    held_out_error: f64,
    /// Among the single-group `points`, the CPU time per delivery of the largest audience relative to the smallest.
    growth_ratio: f64,
    /// The same for the edge alone, which excludes the core nodes' idle and per-message costs. It compares points of equal rate, and also
    /// considers the held-out one.
    edge_growth_ratio: f64,
    one_million: Vec<Projection>,
    ten_million: Vec<Projection>,
    failures: Vec<String>,
}

pub fn run(args: &GrowthArgs) -> Result<Outcome> {
    let program = args.program.path()?;
    let halves = Halves::of_this_machine()?;
    let points: Vec<Point> = args.points.iter().copied().chain([args.hold_out]).collect();
    let mut samples: Vec<Vec<Sample>> = vec![Vec::new(); points.len()];
    let mut void_runs = 0;
    for round in 0..args.rounds as usize {
        for turn in crate::fanout::round_order(round, points.len()) {
            let scenario = points[turn].scenario(args.size as usize, args.seconds);
            let run = || crate::fanout::measure(Kind::Throng, &program, &scenario, round, &halves);
            let sample = crate::fanout::undisturbed(run, args.foreign_max, &mut void_runs)?;
            eprintln!(
                "round {round}, {} in {} groups at {}/s: {:.2} us of CPU time per delivery, last {:.1} ms",
                scenario.subscribers,
                scenario.groups,
                scenario.rate,
                sample.cpu_us_per_delivery,
                sample.seen.last_ms
            );
            samples[turn].push(sample);
        }
    }
    let growth = evaluate(args, &points, &samples)?;
    if let Some(dir) = &args.out {
        std::fs::create_dir_all(dir).with_context(|| format!("creating {}", dir.display()))?;
        let whole = serde_json::json!({ "growth": growth, "samples": samples });
        std::fs::write(dir.join("growth.json"), serde_json::to_vec_pretty(&whole)?)?;
        std::fs::write(dir.join("growth.html"), plot::page(&growth))?;
    }
    Outcome::new(&growth, Findings::of(&growth.failures))
}

fn evaluate(args: &GrowthArgs, points: &[Point], samples: &[Vec<Sample>]) -> Result<Growth> {
    let mut failures = Vec::new();
    let mut measured = Vec::new();
    for (&point, samples) in points.iter().zip(samples) {
        let scenario = point.scenario(args.size as usize, args.seconds);
        let report = Report::new(&scenario, &[Kind::Throng], samples);
        failures.extend(samples.iter().filter_map(verdict::of_deliveries));
        let row = report.rows.into_iter().next().context("a point has no run")?;
        let wall_s = median(samples, |sample| sample.wall_s);
        measured.push(Measured {
            point,
            edge_us_per_delivery: row.cpu_us_per_delivery - row.core_us_per_delivery,
            busy_cpus: median(samples, |sample| sample.busy_cpus),
            predicted_cpus: 0.0,
            load_share: median(samples, |sample| sample.load_share),
            load: point.load(f64::from(args.seconds), wall_s),
            row,
        });
    }
    let held_out = measured.pop().context("a point is held out")?;
    let known: Vec<(Load, f64)> = measured
        .iter()
        .filter(|one| one.load_share <= LOAD_SHARE_MAX)
        .map(|one| (one.load, one.busy_cpus))
        .collect();
    let law = Model::fit(&known).context("the points are too similar to fit the model")?;
    let predicted = |one: Measured| Measured {
        predicted_cpus: law.cpus(&one.load),
        ..one
    };
    let (measured, held_out): (Vec<_>, _) =
        (measured.into_iter().map(predicted).collect(), predicted(held_out));
    let held_out_error = held_out.busy_cpus / held_out.predicted_cpus - 1.0;
    if held_out_error.abs() > ERROR_MAX {
        failures.push(format!(
            "the held-out point differs from the model by {:.0} %",
            100.0 * held_out_error
        ));
    }
    let growth_ratio = growth_ratio(&measured);
    if growth_ratio > RATIO_MAX {
        failures.push(format!(
            "a delivery to the largest audience costs {growth_ratio:.2} of one to the smallest"
        ));
    }
    let bytes_per_connection = measured
        .iter()
        .max_by_key(|one| one.point.subscribers)
        .map_or(0.0, |one| one.row.rss_per_conn);
    let edge_growth_ratio = edge_growth_ratio(&measured, &held_out);
    let project = |online| Projection::table(&law, online, bytes_per_connection, f64::from(args.size));
    Ok(Growth {
        one_million: project(1e6),
        ten_million: project(1e7),
        points: measured,
        held_out,
        law,
        held_out_error,
        growth_ratio,
        edge_growth_ratio,
        failures,
    })
}

/// Among the single-group points, the cost per delivery of the largest audience relative to the smallest.
fn growth_ratio(points: &[Measured]) -> f64 {
    let of_one_group = || points.iter().filter(|one| one.point.groups == 1);
    let smallest = of_one_group().min_by_key(|one| (one.point.subscribers, one.point.rate));
    let largest = of_one_group().max_by_key(|one| one.point.subscribers);
    match (smallest, largest) {
        (Some(smallest), Some(largest)) => largest.row.cpu_us_per_delivery / smallest.row.cpu_us_per_delivery,
        _ => 1.0,
    }
}

/// The edge's cost per delivery of the largest single-group audience, relative to the smallest one at the same rate.
fn edge_growth_ratio(points: &[Measured], held_out: &Measured) -> f64 {
    let of_one_group = || {
        points
            .iter()
            .chain([held_out])
            .filter(|one| one.point.groups == 1)
    };
    let Some(largest) = of_one_group().max_by_key(|one| one.point.subscribers) else {
        return 1.0;
    };
    let smallest = of_one_group()
        .filter(|one| one.point.rate == largest.point.rate)
        .min_by_key(|one| one.point.subscribers);
    smallest.map_or(1.0, |smallest| {
        largest.edge_us_per_delivery / smallest.edge_us_per_delivery
    })
}

fn median(samples: &[Sample], of: impl Fn(&Sample) -> f64) -> f64 {
    spread(samples.iter().map(of).collect()).median
}

impl fmt::Display for Growth {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for one in self.points.iter().chain([&self.held_out]) {
            writeln!(
                f,
                "{:>6} subscribers, {:>3} groups, {:>3}/s: {:>6.2} us per delivery (edge {:.2}), last {:>6.1} ms, \
             {:.2} packets, {:.3} cores ({:.3} predicted), load {:.0} % busy",
                one.point.subscribers,
                one.point.groups,
                one.point.rate,
                one.row.cpu_us_per_delivery,
                one.edge_us_per_delivery,
                one.row.delivery_ms.last,
                one.row.packets_per_delivery,
                one.busy_cpus,
                one.predicted_cpus,
                100.0 * one.load_share
            )?;
        }
        writeln!(f, "{}", self.law)?;
        writeln!(
            f,
            "held out: {:+.1} %; largest audience relative to smallest: {:.2}, at the edge and one rate: {:.2}",
            100.0 * self.held_out_error,
            self.growth_ratio,
            self.edge_growth_ratio
        )?;
        for one in self.one_million.iter().chain(&self.ten_million) {
            writeln!(
                f,
                "projected at {:.1} messages/s: {:.0} edges of {} connections, {:.0} cores at \
             the edges, {:.0} GiB, {:.3} MB/s of core egress",
                one.messages_per_s,
                one.edges,
                model::EDGE_CONNECTIONS,
                one.edge_cpus,
                one.gib,
                one.core_egress_bytes_per_s / 1e6
            )?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::fanout::Seen;

    #[derive(Parser)]
    struct Cli {
        #[command(flatten)]
        args: GrowthArgs,
    }

    #[test]
    fn a_point_may_be_hot_or_late_but_must_make_every_delivery() {
        let args = Cli::parse_from(["growth", "--hold-out", "1000@50"]).args;
        let points: Vec<Point> = args.points.iter().copied().chain([args.hold_out]).collect();
        let run = |point: &Point| Sample {
            system: Kind::Throng,
            round: 0,
            cpu_us_per_delivery: 20.0,
            core_us_per_delivery: 4.0,
            busy_cpus: 0.1 + 0.003 * f64::from(point.rate),
            load_share: 0.5,
            wall_s: 12.0,
            rss_per_conn: 1.0,
            packets_per_delivery: 2.0,
            foreign_cpu: 0.0,
            seen: Seen {
                sent_s: 12.0,
                ..Seen::default()
            },
        };
        let mut samples: Vec<Vec<Sample>> = points.iter().map(|point| vec![run(point)]).collect();
        samples[0][0].seen.expected = 1;
        let failures = evaluate(&args, &points, &samples).unwrap().failures.join("\n");
        assert!(failures.contains("0 of 1 deliveries"), "{failures}");
        assert!(
            !failures.contains("peer") && !failures.contains("to publish"),
            "{failures}"
        );
    }

    #[test]
    fn valid_points_are_parsed_and_invalid_ones_rejected() {
        let point: Point = "5000@100/500".parse().unwrap();
        assert_eq!((point.subscribers, point.rate, point.groups), (5_000, 100, 500));
        assert_eq!("200@20".parse::<Point>().unwrap().groups, 1);
        for wrong in [
            "", "200", "200@", "@20", "200@0", "0@1", "10@1/3", "10@1/0", "a@b/c",
        ] {
            assert!(wrong.parse::<Point>().is_err(), "{wrong}");
        }
    }
}
