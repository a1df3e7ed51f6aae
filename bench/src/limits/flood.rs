//! Another app's ack latency while one user floods an app that has the preset `public`, ignoring refusals.
//!
//! Floods and quiet periods alternate, so a drift of the machine's speed affects both. The flooder and the bystander each use
//! every edge and every message shard.

use std::collections::HashSet;
use std::fmt::{self, Display};
use std::ops::Range;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use anyhow::Result;
use serde::Serialize;
use throng_protocol::ids::{ClientMessageId, GroupId, Seq};
use throng_protocol::limits::PAGE_ENTRIES_DEFAULT;
use throng_protocol::message::{Join, Leave, Message, Signal};
use tokio::time::sleep;

use super::bystander::{Bystander, Latency};
use super::cluster::{Cluster, LEADERS};
use super::session::{BODY, Outcome, Place, Session, Tally, offer_all};
use super::{CHANGE_TIME_MAX, Findings, LimitsArgs, figure};

/// The bystander's median under a flood, relative to its median alone.
const RATIO_MAX: f64 = 2.0;

/// Each kind of flood runs this often, each time for a tenth of `--seconds`.
const ROUNDS: u32 = 3;

/// History reads start at one of this many entries, and each gets a full page.
const ANCHORS: u64 = 100;

/// The idempotency keys of two connections of the flooder are this far apart.
pub const KEYS_PER_CONNECTION: u64 = 1 << 32;

#[derive(Debug, Clone, Copy)]
enum Kind {
    Send,
    History,
    /// Joins of a group that the user is not in: it leaves after each join that is admitted.
    Join,
    /// Joins and leaves in turn. Leaves are never limited.
    JoinLeave,
    Signal,
}

const KINDS: [(Kind, &str); 5] = [
    (Kind::Send, "send"),
    (Kind::History, "history"),
    (Kind::Join, "join"),
    (Kind::JoinLeave, "join-leave"),
    (Kind::Signal, "signal"),
];

#[derive(Debug, Serialize)]
pub struct Report {
    connections: u32,
    ratio_max: f64,
    /// The bystander's requests of the whole part.
    bystander: Tally,
    alone: Latency,
    floods: Vec<Row>,
}

#[derive(Debug, Serialize)]
struct Row {
    kind: &'static str,
    requests_per_s: f64,
    flooder: Tally,
    bystander: Latency,
    /// The bystander's median, relative to its median alone.
    ratio: Option<f64>,
}

/// All rounds of one kind of flood.
#[derive(Debug, Default)]
struct Recorded {
    periods: Vec<Range<Instant>>,
    outcomes: Vec<Outcome>,
}

/// The request source of one connection.
struct Flooder {
    kind: Kind,
    connection: u64,
    /// The group that it joins and leaves.
    group: GroupId,
    leaves: HashSet<u64>,
    /// Outcomes that it has already examined.
    examined: usize,
}

pub async fn run(args: &LimitsArgs, cluster: &Cluster, findings: &mut Findings) -> Result<Report> {
    let (mut sessions, groups) = prepare(args, cluster).await?;
    let paths = (0..args.edges as usize).flat_map(|edge| (0..LEADERS).map(move |channel| (edge, channel)));
    let bystander = Bystander::start(cluster.app("flood-bystander").await?, paths.collect()).await?;
    sleep(CHANGE_TIME_MAX).await;
    let length = args.duration() / 10;
    let (mut quiet, mut recorded) = (Vec::new(), KINDS.map(|_| Recorded::default()));
    for _ in 0..ROUNDS {
        for ((kind, _), recorded) in KINDS.into_iter().zip(&mut recorded) {
            quiet.push(pause(length / 2).await);
            let start = Instant::now();
            let flooder = |connection: usize| {
                let mut flooder = Flooder::new(kind, connection, groups[connection].clone());
                move |place: &Place, request, outcomes: &[Outcome]| flooder.request(place, request, outcomes)
            };
            let end = OnceLock::from(start + length);
            let outcomes = offer_all(&mut sessions, args.flood_rate, &end, flooder).await?;
            recorded.outcomes.extend(outcomes.into_iter().flatten());
            recorded.periods.push(start..start + length);
        }
    }
    let acks = bystander.finish().await?;
    let (bystander, alone) = (Tally::of(&acks), Latency::of(&acks, &quiet));
    findings.check(
        bystander.refused.is_empty(),
        format_args!("flood: the other app: {bystander}"),
    );
    let mut floods = Vec::new();
    for ((_, kind), recorded) in KINDS.into_iter().zip(recorded) {
        let (name, bystander) = (format!("flood, {kind}"), Latency::of(&acks, &recorded.periods));
        let requests_per_s = recorded.outcomes.len() as f64 / (length * ROUNDS).as_secs_f64();
        let ratio = bystander
            .p50_ms
            .zip(alone.p50_ms)
            .map(|(flooded, alone)| flooded / alone);
        if findings.require_load(&name, requests_per_s, args.flood_rate.into()) {
            findings.check(
                ratio.is_some_and(|ratio| ratio <= RATIO_MAX),
                format_args!(
                    "{name}: the other app's median is {} times its median alone",
                    figure(ratio)
                ),
            );
        }
        let flooder = Tally::of(&recorded.outcomes);
        floods.push(Row {
            kind,
            requests_per_s,
            flooder,
            bystander,
            ratio,
        });
    }
    Ok(Report {
        connections: args.flood_connections,
        ratio_max: RATIO_MAX,
        bystander,
        alone,
        floods,
    })
}

/// Fills the channels, connects the flooder and applies the preset. Each connection has a further group to join.
async fn prepare(args: &LimitsArgs, cluster: &Cluster) -> Result<(Vec<Session>, Vec<GroupId>)> {
    let app = cluster.app("flood").await?;
    let factory = app.factory()?;
    let mut owner = Session::owner(&factory, &app).await?;
    for channel in &app.channels {
        owner.place.channel = channel.clone();
        for _ in 0..ANCHORS + u64::from(PAGE_ENTRIES_DEFAULT) {
            owner.call(Place::send).await?;
        }
    }
    let (edges, mut sessions, mut groups) = (args.edges as usize, Vec::new(), Vec::new());
    for index in 0..args.flood_connections as usize {
        let (edge, channel) = (index % edges, index / edges % LEADERS);
        sessions.push(Session::member(&factory, &app, "flooder".to_owned(), edge, channel).await?);
        let group = GroupId::new(&format!("other-{index}"))?;
        owner.create_group(&group).await?;
        groups.push(group);
    }
    cluster.limits(&app, "preset public").await?;
    Ok((sessions, groups))
}

/// Waits, and returns the last two thirds of that time. The aftermath of a flood would raise the baseline.
pub async fn pause(length: Duration) -> Range<Instant> {
    let start = Instant::now();
    sleep(length).await;
    start + length / 3..Instant::now()
}

impl Flooder {
    fn new(kind: Kind, connection: usize, group: GroupId) -> Self {
        Self {
            kind,
            connection: connection as u64,
            group,
            leaves: HashSet::new(),
            examined: 0,
        }
    }

    fn request(&mut self, place: &Place, request: u64, outcomes: &[Outcome]) -> Message {
        match self.kind {
            Kind::Send => place.send_as(
                request,
                ClientMessageId(self.connection * KEYS_PER_CONNECTION + request),
            ),
            Kind::History => place.history(request, Seq(request % ANCHORS), PAGE_ENTRIES_DEFAULT),
            Kind::Join => {
                let is_join =
                    |outcome: &Outcome| outcome.result.is_ok() && !self.leaves.contains(&outcome.request);
                let has_joined = outcomes[self.examined..].iter().any(is_join);
                self.examined = outcomes.len();
                self.membership(request, has_joined)
            }
            Kind::JoinLeave => self.membership(request, request.is_multiple_of(2)),
            Kind::Signal => Message::from(Signal {
                request,
                group: place.group.clone(),
                channel: Some(place.channel.clone()),
                users: Vec::new(),
                content_type: "bench".to_owned(),
                low: false,
                body: BODY,
            }),
        }
    }

    fn membership(&mut self, request: u64, leave: bool) -> Message {
        let group = self.group.clone();
        if leave {
            self.leaves.insert(request);
            return Leave { request, group }.into();
        }
        Join { request, group }.into()
    }
}

impl Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "flood on {} connections: the other app's median relative to alone (at most {}); {}",
            self.connections, self.ratio_max, self.bystander
        )?;
        writeln!(f, "  {:<16} {}", "alone", self.alone)?;
        for row in &self.floods {
            let (ratio, rate) = (figure(row.ratio), row.requests_per_s);
            writeln!(
                f,
                "  {:<10} {ratio:>5} {}; flood of {rate:.0}/s: {}",
                row.kind, row.bystander, row.flooder
            )?;
        }
        Ok(())
    }
}
