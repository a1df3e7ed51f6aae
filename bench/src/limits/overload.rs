//! Fair queuing: an app without limits keeps thousands of sends in flight, and another app uses the same edge and shard.

use std::fmt::{self, Display};
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use anyhow::Result;
use futures_util::TryStreamExt as _;
use futures_util::stream::FuturesUnordered;
use serde::Serialize;
use throng_protocol::limits::REQUESTS_IN_FLIGHT_MAX;

use super::bystander::{Bystander, Latency};
use super::cluster::Cluster;
use super::session::{Outcome, Schedule, Session, Tally, sends};
use super::{Findings, LimitsArgs};

#[derive(Debug, Serialize)]
pub struct Report {
    connections: usize,
    /// The mean number of the overloading app's sends without a response.
    in_flight: f64,
    acked_per_s: f64,
    overloader: Tally,
    /// The bystander's requests of the whole part.
    bystander: Tally,
    alone: Latency,
    overloaded: Latency,
}

pub async fn run(args: &LimitsArgs, cluster: &Cluster, findings: &mut Findings) -> Result<Report> {
    let app = cluster.app("overload").await?;
    let factory = app.factory()?;
    Session::owner(&factory, &app).await?;
    let total = args.in_flight as usize;
    let connections = total.div_ceil(REQUESTS_IN_FLIGHT_MAX);
    let mut sessions = Vec::new();
    for index in 0..connections {
        sessions.push(Session::member(&factory, &app, format!("user-{index}"), 0, 0).await?);
    }
    let bystander = Bystander::start(cluster.app("overload-bystander").await?, vec![(0, 0)]).await?;
    let quiet_start = Instant::now();
    tokio::time::sleep(args.duration() / 10).await;
    let start = Instant::now();
    let (stop, end) = (start + args.duration(), OnceLock::from(start + args.duration()));
    let loads = sessions.iter_mut().enumerate().map(|(index, session)| {
        let window = (total + index) / connections;
        session.offer(
            Schedule {
                start,
                interval: Duration::ZERO,
                window,
                end: &end,
            },
            sends,
        )
    });
    let outcomes: Vec<Vec<Outcome>> = loads.collect::<FuturesUnordered<_>>().try_collect().await?;
    let took = start.elapsed();
    let acks = bystander.finish().await?;

    // Little's law.
    let waited = outcomes
        .iter()
        .flatten()
        .map(|outcome| outcome.answered.min(stop) - outcome.sent);
    let in_flight = waited.sum::<Duration>().div_duration_f64(args.duration());
    let (overloader, bystander) = (Tally::of(outcomes.iter().flatten()), Tally::of(&acks));
    findings.require_load("overload", in_flight, args.in_flight.into());
    findings.check(
        bystander.refused.is_empty(),
        format_args!("overload: the other app: {bystander}"),
    );
    Ok(Report {
        connections,
        in_flight,
        acked_per_s: overloader.acked as f64 / took.as_secs_f64(),
        overloader,
        bystander,
        alone: Latency::of(&acks, &[quiet_start..start]),
        overloaded: Latency::of(&acks, &[start..stop]),
    })
}

impl Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "overload: {:.0} sends in flight on {} connections, {:.0} acks/s: {}",
            self.in_flight, self.connections, self.acked_per_s, self.overloader
        )?;
        writeln!(f, "  the other app: {}", self.bystander)?;
        writeln!(f, "  alone       {}", self.alone)?;
        writeln!(f, "  overloaded  {}", self.overloaded)
    }
}
