//! `throng-bench push`: the cost of push rounds in a very large group.
//!
//! One core node, its push engine and the provider `relay` run in this process, on LMDB. The pushes go over HTTP to a relay on loopback.

mod counting;
mod groups;
mod node;
pub mod received;

use std::fmt;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use rustix::time::{ClockId, clock_gettime};
use serde::Serialize;
use throng_protocol::model::Mentions;
use throng_protocol::push::PAGE_USERS_MAX;

use groups::{FOLLOWERS, Group};
use node::Node;
use received::Received;

use crate::report::{Findings, Outcome};

/// The large group has this many times the members of the small one.
const SIZE_RATIO: u64 = 100;
/// The small group has at least this many members, so that its default level is `mentions` too.
const SMALL_MEMBERS_MIN: u64 = 1_000;
/// An ordinary round may read this many times the records in the large group.
const RECORDS_RATIO_MAX: f64 = 1.1;
/// Twice the default quota of FCM.
const DEVICES_PER_CPU_S_MIN: f64 = 20_000.0;
/// A mention by name may be overtaken by this many pages of a walk.
const MENTION_PAGES_MAX: f64 = 10.0;
/// Mentions by name, spread over the first half of the walk.
const MENTIONS: u64 = 10;

/// The arguments of `throng-bench push`.
#[derive(Debug, clap::Args)]
pub struct PushArgs {
    /// Members of the large group; the small one has a hundredth of them, and at least 1,000
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u64).range(2_000..=10_000_000))]
    members: u64,
    /// Ordinary rounds in each group
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u8).range(1..))]
    rounds: u8,
}

#[derive(Debug, Serialize)]
struct Report {
    members: u64,
    small_members: u64,
    followers: u64,
    fill_s: f64,
    ordinary: Ordinary,
    wide: Wide,
    wall_s: f64,
    /// The missed thresholds.
    broken: Vec<String>,
}

/// The ordinary rounds of both groups.
#[derive(Debug, Serialize)]
struct Ordinary {
    /// The median number of records read, from the send to the last push.
    records: u64,
    small_records: u64,
    records_ratio: f64,
    pushes: u64,
    pushes_expected: u64,
}

/// The walk of one @all in the large group.
#[derive(Debug, Serialize)]
struct Wide {
    pushes: u64,
    /// Devices that received exactly one push.
    devices_once: u64,
    cpu_s: f64,
    wall_s: f64,
    devices_per_cpu_s: f64,
    /// For each mention by name: the pages of the walk between its ack and its push.
    mention_pages: Vec<u64>,
}

pub async fn run(args: PushArgs) -> Result<Outcome> {
    let began = Instant::now();
    let node = Node::start().await?;
    let small_members = SMALL_MEMBERS_MIN.max(args.members / SIZE_RATIO);
    groups::store_devices(&node, args.members).await?;
    let small = Group::create(&node, "small", small_members).await?;
    let large = Group::create(&node, "large", args.members).await?;
    let fill_s = began.elapsed().as_secs_f64();
    eprintln!("{} members with devices after {fill_s:.0} s", args.members);

    let received = Received::start()?;
    let engine = node.start_engine(received.relay()).await?;
    let ordinary = ordinary(&node, &received, [&small, &large], args.rounds).await?;
    let mut wide = wide(&node, &received, &large).await?;
    // A repeat could still follow.
    engine.finish().await?;
    (wide.pushes, wide.devices_once) = (received.counts().wide, received.once(large.members()));
    node.stop().await;
    let invalid = received.relay().invalid();
    ensure!(invalid.is_empty(), "the relay refused requests: {invalid:?}");

    let mut report = Report {
        members: args.members,
        small_members,
        followers: FOLLOWERS,
        fill_s,
        ordinary,
        wide,
        wall_s: began.elapsed().as_secs_f64(),
        broken: Vec::new(),
    };
    report.broken = report.failures();
    Outcome::new(&report, Findings::of(&report.broken))
}

/// Sends one plain message at a time, to both groups in turn.
async fn ordinary(node: &Node, received: &Received, groups: [&Group; 2], rounds: u8) -> Result<Ordinary> {
    let (mut records, mut pushes_expected) = ([Vec::new(), Vec::new()], 0);
    for _ in 0..rounds {
        for (group, records) in groups.iter().zip(&mut records) {
            let before = node.records_read();
            group.send(node, Mentions::default()).await?;
            pushes_expected += FOLLOWERS;
            received.wait(|counts| counts.ordinary >= pushes_expected).await;
            records.push(node.records_read() - before);
        }
    }
    let [small_records, records] = records.map(|mut records| {
        records.sort_unstable();
        records[records.len() / 2]
    });
    Ok(Ordinary {
        records,
        small_records,
        records_ratio: records as f64 / small_records as f64,
        pushes: received.counts().ordinary,
        pushes_expected,
    })
}

/// Sends @all, and mentions by name during its walk.
async fn wide(node: &Node, received: &Received, group: &Group) -> Result<Wide> {
    let node_cpu = || cpu_time(ClockId::ProcessCPUTime) - received.counts().relay_cpu;
    let (began, cpu_before) = (Instant::now(), node_cpu());
    let everybody = Mentions {
        all: true,
        ..Mentions::default()
    };
    group.send(node, everybody).await?;
    let mut mention_pages = Vec::new();
    for turn in 0..MENTIONS {
        let due = turn * group.size / (2 * MENTIONS);
        if !received.wait(|counts| counts.wide > due).await {
            break;
        }
        let by_name = Mentions {
            users: vec![group.follower(turn)?],
            ..Mentions::default()
        };
        group.send(node, by_name).await?;
        let at_ack = received.counts().wide;
        if at_ack >= group.size {
            break;
        }
        let at_push = match received.wait(|counts| counts.named > turn).await {
            true => received.counts().wide_before_named,
            false => u64::MAX,
        };
        mention_pages.push(at_push.saturating_sub(at_ack).div_ceil(PAGE_USERS_MAX as u64));
    }
    received.wait(|counts| counts.wide >= group.size).await;
    let (cpu_s, pushes) = ((node_cpu() - cpu_before).as_secs_f64(), received.counts().wide);
    Ok(Wide {
        pushes,
        devices_once: 0,
        cpu_s,
        wall_s: began.elapsed().as_secs_f64(),
        devices_per_cpu_s: pushes as f64 / cpu_s,
        mention_pages,
    })
}

fn cpu_time(clock: ClockId) -> Duration {
    Duration::try_from(clock_gettime(clock)).unwrap_or_default()
}

impl Report {
    fn failures(&self) -> Vec<String> {
        let Self { ordinary, wide, .. } = self;

        let mut findings = Findings::default();
        findings.check(
            ordinary.pushes == ordinary.pushes_expected,
            "an ordinary round did not reach each follower once",
        );
        findings.at_most("the ratio of records", ordinary.records_ratio, RECORDS_RATIO_MAX);
        findings.check(
            [wide.pushes, wide.devices_once] == [self.members; 2],
            "@all did not reach each device once",
        );
        findings.at_least(
            "devices per CPU second",
            wide.devices_per_cpu_s,
            DEVICES_PER_CPU_S_MIN,
        );
        match wide.mention_pages.iter().max() {
            Some(&pages) => findings.at_most("pages before a mention", pages as f64, MENTION_PAGES_MAX),
            None => findings.check(false, "the walk ended before any mention; use more --members"),
        }
        findings.missed
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { ordinary, wide, .. } = self;
        writeln!(
            f,
            "ordinary round   {} records with {} members, {} with {}; ratio {:.2}",
            ordinary.records,
            self.members,
            ordinary.small_records,
            self.small_members,
            ordinary.records_ratio
        )?;
        writeln!(
            f,
            "@all             {} pushes, {} devices once, in {:.1} s; {:.1} CPU s, {:.0} devices per CPU s",
            wide.pushes, wide.devices_once, wide.wall_s, wide.cpu_s, wide.devices_per_cpu_s
        )?;
        writeln!(f, "mentions by name after {:?} pages", wide.mention_pages)
    }
}
