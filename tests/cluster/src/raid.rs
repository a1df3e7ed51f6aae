//! Undoing a raid across slow links: one `ctl members remove` removes thousands of members, while another group kicks members
//! through the same outbox.
//!
//! Each shard involved has its leader on a different node, so every outbox record crosses a delayed link.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde::Serialize;
use throng_harness::observe::Metrics;

use crate::ctl::Ctl;
use crate::figures::Gaps;
use crate::process::Binary;
use crate::progress;
use crate::proxy::{Party, Weather};
use crate::system::{CORES, Shape, System};

/// The minimum for the mean number of records per outbox batch.
const RECORDS_PER_ROUND_TRIP_MIN: f64 = 50.0;

/// With one management shard, both groups share it.
const SHAPE: Shape = Shape {
    edges: 1,
    ..Shape::LONG_LOGS
};

/// The management shard and the two message shards, each with the node that must lead it.
const LEADERS: [(u32, u64); 3] = [(1, 1), (101, 2), (102, 3)];

const RAIDED: &str = "town";
const OTHER: &str = "village";
const CREATOR: &str = "ann";

/// Channels of the raided group. They hash to both message shards, so the other group's only channel shares one.
const CHANNELS: usize = 8;

/// Members who join the raided group just before the raid, and raiders who also join the other group. All of them must stay.
const KEPT: usize = 100;

/// Members who are added to the other group at a time, to be kicked one by one.
const TARGETS: usize = 500;

/// The parameters of a run.
#[derive(Debug, Clone)]
pub struct Orders {
    pub binary: Binary,
    /// Users who join in the raid.
    pub users: usize,
    /// The round-trip time between core nodes.
    pub latency_ms: u64,
    /// The seed of the network.
    pub seed: u64,
    /// The parent directory of the cluster.
    pub dir: PathBuf,
}

/// The result of a raid test. Its serialized field names are a stable interface.
#[derive(Debug, Default, Serialize)]
pub struct Report {
    /// Users who joined in the raid.
    pub users: usize,
    /// The round-trip time between core nodes.
    pub latency_ms: u64,
    /// Whether the three shards kept their separate leaders, without an election, during the removal.
    pub leaders_apart: bool,
    /// Whether the command succeeded, and every channel had applied the removals by then.
    pub done: bool,
    /// The duration of the command.
    pub removal_s: f64,
    /// Whether both groups have lost exactly the removed and kicked members.
    pub exact: bool,
    /// Outbox records delivered during the removal, including those of the kicks.
    pub outbox_records: u64,
    /// The requests that carried them, including failed ones.
    pub outbox_round_trips: u64,
    /// `outbox_records` divided by `outbox_round_trips`.
    pub records_per_round_trip: f64,
    /// Packets between core nodes that the proxy delayed during the removal.
    pub delayed_packets: u64,
    /// Kicks in the other group, which follow each other for as long as the command runs.
    pub kicks: Kicks,
}

/// The results of the kicks.
#[derive(Debug, Default, Serialize)]
pub struct Kicks {
    /// Kicks that failed; must be 0.
    pub refused: usize,
    /// Kicks that were committed, but whose fence timed out in the outbox; must be 0.
    pub pending: usize,
    /// The number and latency of all kicks, including the start of `throng ctl api`.
    pub latency_ms: Gaps,
}

impl Report {
    /// Whether the run met its conditions and thresholds.
    pub fn holds(&self) -> bool {
        // Check that the run measured the intended case. Too few records would mean that the raid missed a message shard. Too few
        // delayed packets, or kicks faster than a round trip, would mean that the links were not delayed.
        let is_valid = self.leaders_apart
            && self.outbox_records >= self.users as u64 * u64::from(SHAPE.message)
            && (self.latency_ms == 0 || self.delayed_packets >= 2 * self.outbox_round_trips)
            && self.kicks.latency_ms.count > 0
            && self.kicks.latency_ms.median >= self.latency_ms;
        is_valid
            && self.done
            && self.exact
            && self.records_per_round_trip >= RECORDS_PER_ROUND_TRIP_MIN
            && self.kicks.refused == 0
            && self.kicks.pending == 0
    }
}

/// Starts a system, raids a group and undoes the raid.
pub async fn run(orders: &Orders) -> Result<Report> {
    let dir = orders.dir.join("raid");
    let system = System::start(&orders.binary, &dir, orders.seed, SHAPE).await?;
    separate_leaders(&system, orders.latency_ms).await?;
    let report = measure(&system, orders).await?;
    system.finish(report.holds())?;
    Ok(report)
}

/// Places the leaders, and delays all links between core nodes.
async fn separate_leaders(system: &System, latency_ms: u64) -> Result<()> {
    system.await_whole()?;
    let ctl = Ctl::of(system);
    for (shard, node) in LEADERS {
        let (shard, node) = (shard.to_string(), node.to_string());
        ctl.run(&["leaders", "move", "--shard", &shard, "--to", &node])
            .await?;
    }
    let weather = Weather {
        delay: Duration::from_millis(latency_ms) / 2,
        ..Weather::default()
    };
    for from in 1..=CORES {
        for to in (1..=CORES).filter(|to| *to != from) {
            system.net.set(Party::Core(from), Party::Core(to), weather);
        }
    }
    Ok(())
}

async fn measure(system: &System, orders: &Orders) -> Result<Report> {
    let ctl = Ctl::of(system);
    let cutoff = create_groups(&ctl).await?.to_string();
    let regulars = ctl.export(RAIDED).await?;
    let raiders = names("raider", 0..orders.users);
    let joined = ctl.import(RAIDED, &raiders).await?;
    ensure!(
        joined["joined"] == orders.users,
        "not all raiders joined: {joined}"
    );
    ctl.import(OTHER, &raiders[..KEPT.min(orders.users)]).await?;
    ctl.import(OTHER, &names("target", 0..TARGETS)).await?;
    let mut others: BTreeSet<String> = ctl.export(OTHER).await?.into_iter().collect();
    progress(format_args!("{} users have joined; removing them", orders.users));

    let before = system.status()?;
    let (records_before, round_trips_before) = outbox_counters(system).await?;
    let delayed_before = system.net.delayed();
    let has_ended = AtomicBool::new(false);
    let remove = [
        "members",
        "remove",
        "--group",
        RAIDED,
        "--joined-after",
        &cutoff,
        "--json",
    ];
    let removal = async {
        let began = Instant::now();
        let result = ctl.json(&remove).await;
        has_ended.store(true, Ordering::Relaxed);
        (result, began.elapsed())
    };
    let ((removed, took), kicks) = tokio::join!(removal, kick_until(&ctl, &has_ended, &mut others));
    let delayed_packets = system.net.delayed() - delayed_before;
    let after = system.status()?;
    let (records, round_trips) = outbox_counters(system).await?;

    if let Err(error) = &removed {
        progress(format_args!("{error:#}"));
    }
    let (records, round_trips) = (records - records_before, round_trips - round_trips_before);
    Ok(Report {
        users: orders.users,
        latency_ms: orders.latency_ms,
        leaders_apart: LEADERS.into_iter().all(|(shard, node)| {
            before.leader(shard) == Some(node) && after.lead(shard) == before.lead(shard)
        }),
        done: removed.is_ok_and(|report| report["done"] == true),
        removal_s: took.as_secs_f64(),
        exact: ctl.export(RAIDED).await? == regulars && ctl.export(OTHER).await?.iter().eq(&others),
        outbox_records: records,
        outbox_round_trips: round_trips,
        records_per_round_trip: records as f64 / round_trips.max(1) as f64,
        delayed_packets,
        kicks: kicks?,
    })
}

/// Creates both groups, and returns the time at which the last regular member joined the raided one.
async fn create_groups(ctl: &Ctl) -> Result<u64> {
    for (group, channels) in [(RAIDED, CHANNELS), (OTHER, 1)] {
        ctl.create_group(group, CREATOR).await?;
        for channel in names("channel", 0..channels) {
            let path = format!("/v1/groups/{group}/channels/{channel}");
            ctl.run(&["api", "PUT", &path]).await?;
        }
    }
    ctl.import(RAIDED, &names("regular", 0..KEPT)).await?;
    let path = format!("/v1/groups/{RAIDED}/members");
    let page = ctl.json(&["api", "GET", &path]).await?;
    let members = page["members"].as_array().into_iter().flatten();
    let times = members.filter_map(|member| member["joined_at_ms"].as_u64());
    times.max().context("no member has a join time")
}

/// Kicks one member of the other group after another, without retries, and keeps `members` up to date.
async fn kick_until(ctl: &Ctl, has_ended: &AtomicBool, members: &mut BTreeSet<String>) -> Result<Kicks> {
    let (mut kicks, mut latencies) = (Kicks::default(), Vec::new());
    while !has_ended.load(Ordering::Relaxed) {
        let number = latencies.len();
        if number > 0 && number.is_multiple_of(TARGETS) {
            let targets = names("target", number..number + TARGETS);
            ctl.import(OTHER, &targets).await?;
            members.extend(targets);
        }
        let target = format!("target-{number}");
        let path = format!("/v1/groups/{OTHER}/members/{target}");
        let began = Instant::now();
        match ctl.json(&["api", "DELETE", &path]).await {
            Ok(response) => {
                kicks.pending += usize::from(response["done"] != true);
                members.remove(&target);
            }
            Err(error) => {
                kicks.refused += 1;
                progress(format_args!("{error:#}"));
            }
        }
        latencies.push(began.elapsed());
    }
    kicks.latency_ms = Gaps::of(&latencies);
    Ok(kicks)
}

/// The outbox records and round trips of all nodes.
async fn outbox_counters(system: &System) -> Result<(u64, u64)> {
    let (mut records, mut round_trips) = (0, 0);
    for id in 1..=CORES {
        let response = system.observe(id, "/metrics").await;
        let metrics = Metrics(
            response
                .with_context(|| format!("core node {id} serves no metrics"))?
                .1,
        );
        records += metrics.count("throng_core_outbox_sent_total")?;
        round_trips += metrics.count("throng_core_outbox_round_trips_total")?;
    }
    Ok((records, round_trips))
}

fn names(prefix: &str, numbers: Range<usize>) -> Vec<String> {
    numbers.map(|number| format!("{prefix}-{number}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_fails_on_a_missed_threshold_and_on_a_run_that_proves_nothing() {
        let holds = |change: fn(&mut Report)| {
            let mut report = Report {
                users: 1_000,
                latency_ms: 50,
                leaders_apart: true,
                done: true,
                exact: true,
                outbox_records: 2_000,
                outbox_round_trips: 40,
                delayed_packets: 80,
                records_per_round_trip: 50.0,
                ..Report::default()
            };
            report.kicks.latency_ms = Gaps::of(&[Duration::from_millis(200)]);
            change(&mut report);
            report.holds()
        };
        assert!(holds(|_| {}));
        assert!(!holds(|report| report.records_per_round_trip = 49.9));
        assert!(!holds(|report| report.kicks.refused = 1));
        assert!(!holds(|report| report.kicks.pending = 1));
        assert!(!holds(|report| report.delayed_packets = 79));
        assert!(!holds(|report| report.exact = false));
        assert!(!holds(|report| report.done = false));
        assert!(!holds(|report| report.leaders_apart = false));
        assert!(!holds(|report| report.outbox_records = 1_999));
        assert!(!holds(|report| report.kicks.latency_ms.count = 0));
        assert!(!holds(|report| report.kicks.latency_ms.median = 49));
    }
}
