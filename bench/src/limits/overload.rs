//! Fair queuing: an app without limits keeps a thousand or more sends in flight, and another app uses the same edge and shard.

use std::fmt::{self, Display};
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use anyhow::Result;
use futures_util::TryStreamExt as _;
use futures_util::stream::FuturesUnordered;
use serde::Serialize;
use throng_protocol::ids::{ChannelId, ClientMessageId};
use throng_protocol::limits::REQUESTS_IN_FLIGHT_MAX;

use super::bystander::{Bystander, Latency};
use super::cluster::{App, Cluster};
use super::flood::{KEYS_PER_CONNECTION, pause};
use super::session::{Outcome, Place, Schedule, Session, Tally};
use super::{Findings, LimitsArgs, figure};

/// The bystander's median under overload, relative to its median alone.
const RATIO_MAX: f64 = 4.0;

/// The longest time for which the bystander runs alone before an overload.
const ALONE_TIME_MAX: Duration = Duration::from_secs(3);

/// One user whose channels are spread over the shards, so that it loads every leader.
pub const ONE_USER: Load = Load {
    name: "overload-one-user",
    in_flight: 1_024,
    users: 1,
    channels: 32,
};

/// The overloading app. Each of its connections sends to all its channels in turn.
#[derive(Debug, Clone, Copy)]
pub struct Load {
    name: &'static str,
    in_flight: usize,
    users: usize,
    /// The first is on the bystander's shard.
    channels: usize,
}

impl Load {
    /// A user for each connection, all in one channel.
    pub fn one_channel(args: &LimitsArgs) -> Self {
        let in_flight = args.in_flight as usize;
        Self {
            name: "overload",
            in_flight,
            users: in_flight.div_ceil(REQUESTS_IN_FLIGHT_MAX),
            channels: 1,
        }
    }

    /// Registers the app, with at least the load's number of channel names.
    async fn app(&self, cluster: &Cluster) -> Result<App> {
        let mut app = cluster.app(self.name).await?;
        for number in app.channels.len()..self.channels {
            app.channels.push(ChannelId::new(&format!("more-{number}"))?);
        }
        Ok(app)
    }
}

#[derive(Debug, Serialize)]
pub struct Report {
    #[serde(skip)]
    name: &'static str,
    connections: usize,
    /// The mean number of the overloading app's sends without a response.
    in_flight: f64,
    acked_per_s: f64,
    overloader: Tally,
    /// The bystander's requests of the whole part.
    bystander: Tally,
    alone: Latency,
    overloaded: Latency,
    /// The bystander's median, relative to its median alone.
    ratio: Option<f64>,
}

pub async fn run(
    load: Load,
    args: &LimitsArgs,
    cluster: &Cluster,
    findings: &mut Findings,
) -> Result<Report> {
    let (name, total) = (load.name, load.in_flight);
    let app = load.app(cluster).await?;
    let factory = app.factory()?;
    Session::owner(&factory, &app).await?;
    let connections = total.div_ceil(REQUESTS_IN_FLIGHT_MAX);
    let mut sessions = Vec::new();
    for index in 0..connections {
        sessions.push(Session::member(&factory, &app, format!("user-{}", index % load.users), 0, 0).await?);
    }
    let place = |channel: &ChannelId| Place {
        group: app.group.clone(),
        channel: channel.clone(),
    };
    let places = &Vec::from_iter(app.channels.iter().take(load.channels).map(place));
    let bystander = Bystander::start(cluster.app(&format!("{name}-bystander")).await?, vec![(0, 0)]).await?;
    let quiet = pause(args.duration().min(ALONE_TIME_MAX)).await;
    let start = Instant::now();
    let (stop, end) = (start + args.duration(), OnceLock::from(start + args.duration()));
    let loads = sessions.iter_mut().enumerate().map(|(index, session)| {
        let window = (total + index) / connections;
        let sends = move |_: &Place, request: u64, _: &[Outcome]| {
            let key = ClientMessageId(index as u64 * KEYS_PER_CONNECTION + request);
            places[(index + request as usize) % places.len()].send_as(request, key)
        };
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
    let (alone, overloaded) = (Latency::of(&acks, &[quiet]), Latency::of(&acks, &[start..stop]));
    let ratio = overloaded
        .p50_ms
        .zip(alone.p50_ms)
        .map(|(loaded, alone)| loaded / alone);
    if findings.require_load(name, in_flight, total as f64) {
        let figure = format!("{name}: the other app's median relative to its median alone");
        findings.at_most(&figure, ratio.unwrap_or(f64::NAN), RATIO_MAX);
    }
    findings.check(
        bystander.refused.is_empty(),
        format_args!("{name}: the other app: {bystander}"),
    );
    Ok(Report {
        name,
        connections,
        in_flight,
        acked_per_s: overloader.acked as f64 / took.as_secs_f64(),
        overloader,
        bystander,
        alone,
        overloaded,
        ratio,
    })
}

impl Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "{}: {:.0} sends in flight on {} connections, {:.0} acks/s: {}",
            self.name, self.in_flight, self.connections, self.acked_per_s, self.overloader
        )?;
        writeln!(f, "  the other app: {}", self.bystander)?;
        writeln!(f, "  alone       {}", self.alone)?;
        writeln!(f, "  overloaded  {}", self.overloaded)?;
        writeln!(f, "  ratio       {} (at most {RATIO_MAX})", figure(self.ratio))
    }
}
