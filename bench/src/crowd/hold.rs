//! `throng-bench hold`: very many concurrent connections, each of which sends one message per minute.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::Result;
use serde::Serialize;
use throng_protocol::limits::PING_INTERVAL_MS;
use throng_protocol::session::client::ACK_DELAY_MS;

use super::member::{Member, Stats};
use super::{connect_members, groups};
use crate::cluster::{Pids, Program};
use crate::fanout::machine;
use crate::report::{Findings, Outcome};

/// The interval at which the load checks for due work.
const TICK: Duration = Duration::from_millis(10);
/// How far the load may fall behind its schedule, so that an edge cannot pass by slowing it down.
const LAG_MAX: Duration = Duration::from_secs(5);
/// How long acks and deliveries may take after the last message.
const GRACE: Duration = Duration::from_secs(30);

/// The arguments of `throng-bench hold`.
#[derive(Debug, clap::Args)]
pub struct HoldArgs {
    /// Concurrent connections
    #[arg(long, default_value_t = 50_000, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    connections: u32,
    /// Members per group; each receives all messages of the group
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    members: u32,
    /// Duration in minutes; each connection sends one message per minute
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=600))]
    minutes: u32,
    /// Bytes of a body
    #[arg(long, default_value_t = 256, value_parser = clap::value_parser!(u32).range(8..=131_072))]
    size: u32,
    #[command(flatten)]
    program: Program,
}

#[derive(Debug, Serialize)]
struct Report {
    connections: usize,
    /// Connections that were still open at the end.
    live: usize,
    groups: usize,
    minutes: u32,
    connected_s: f64,
    /// The longest delay of the load behind its schedule. The delivery latencies include it.
    lag_max_ms: u128,
    sent: u64,
    acked: u64,
    refused: u64,
    expected: u64,
    delivered: u64,
    /// Sends without a response, plus missing deliveries of acked messages.
    lost: u64,
    duplicated: u64,
    reordered: u64,
    delivery_p50_ms: f64,
    delivery_p99_ms: f64,
    edge_rss_bytes: u64,
    edge_cpu_s: f64,
    core_cpu_s: f64,
}

pub async fn run(args: HoldArgs) -> Result<Outcome> {
    let cluster = args.program.start(&[])?;
    let (count, members) = (args.connections as usize, args.members as usize);
    let factory = Arc::new(cluster.factory(count)?);
    let names = Arc::new(groups(&factory, count.div_ceil(members)).await?);
    let stats = Stats::new(names.len())?;
    let began = Instant::now();
    let mut crowd = Vec::with_capacity(count);
    let first_ping = connect_members(&mut crowd, count, |number| {
        let (factory, names, stats) = (factory.clone(), names.clone(), stats.clone());
        async move {
            let group = number / members;
            Member::connect(&factory, number, &names[group..=group], group, &stats).await
        }
    })
    .await?;
    let connected_s = began.elapsed().as_secs_f64();
    eprintln!("{count} connected after {connected_s:.0} s");
    let Pids { edges, cores } = cluster.pids()?;
    let before = (machine::cpu_s(&edges)?, machine::cpu_s(&cores)?);
    let (sent, lag_max) = load(&args, &mut crowd, first_ping, &stats).await?;
    let size_of = |group: usize| members.min(count - group * members) as u64;
    let expected = || -> u64 {
        let groups = stats.acked.iter().enumerate();
        groups
            .map(|(group, acked)| acked.load(Ordering::Relaxed) * size_of(group))
            .sum()
    };
    let delivered = || stats.delivered.load(Ordering::Relaxed);
    let until = Instant::now() + GRACE;
    while Instant::now() < until && (stats.acked() < sent || delivered() < expected()) {
        tokio::time::sleep(TICK).await;
    }
    let late = stats.late_us.lock().clone();
    let ms = |quantile| late.value_at_quantile(quantile) as f64 / 1_000.0;
    let (acked, refused) = (stats.acked(), stats.refused.load(Ordering::Relaxed));
    let report = Report {
        connections: count,
        live: crowd.iter().filter(|member| member.is_open()).count(),
        groups: names.len(),
        minutes: args.minutes,
        connected_s,
        lag_max_ms: lag_max.as_millis(),
        sent,
        acked,
        refused,
        expected: expected(),
        delivered: delivered(),
        lost: sent.saturating_sub(acked + refused) + expected().saturating_sub(delivered()),
        duplicated: stats.repeated.load(Ordering::Relaxed),
        reordered: stats.gaps.load(Ordering::Relaxed),
        delivery_p50_ms: ms(0.5),
        delivery_p99_ms: ms(0.99),
        edge_rss_bytes: machine::rss(&edges)?,
        edge_cpu_s: machine::cpu_s(&edges)? - before.0,
        core_cpu_s: machine::cpu_s(&cores)? - before.1,
    };
    let mut findings = Findings::default();
    let faults = report.lost + report.refused + report.duplicated + report.reordered;
    findings.check(
        faults == 0,
        "messages were lost, refused, duplicated or reordered",
    );
    findings.check(lag_max <= LAG_MAX, "the load fell too far behind its schedule");
    findings.check(report.live == count, "connections were lost");
    Outcome::new(&report, findings)
}

/// Sends, pings and acks on a fixed schedule. Returns the number of messages sent, and the longest delay behind the schedule.
async fn load(
    args: &HoldArgs,
    crowd: &mut [Member],
    first_ping: usize,
    stats: &Stats,
) -> Result<(u64, Duration)> {
    let count = crowd.len() as u64;
    let minute = Duration::from_secs(60);
    let of_a_minute = |number: u64| minute.mul_f64(number as f64 / count as f64);
    let ping_every = Duration::from_millis(u64::from(PING_INTERVAL_MS)).div_f64(count as f64);
    let total = count * u64::from(args.minutes);
    let began = Instant::now();
    let (mut sent, mut pinged, mut acks) = (0, 0_u32, Vec::new());
    // All work that was due by `reached` is done.
    let (mut reached, mut lag_max) = (began, Duration::ZERO);
    let mut ticks = tokio::time::interval(TICK);
    while reached < began + of_a_minute(total) && lag_max <= LAG_MAX {
        ticks.tick().await;
        lag_max = lag_max.max(reached.elapsed());
        reached = Instant::now().min(reached + 2 * TICK);
        while sent < total && began + of_a_minute(sent) <= reached {
            let now_ms = SystemTime::now().duration_since(UNIX_EPOCH)?.as_millis();
            let body = stats.body(began + of_a_minute(sent), args.size as usize);
            let member = &mut crowd[usize::try_from(sent % count)?];
            unless_lost(member.send(sent, u64::try_from(now_ms)?, body).await, member)?;
            sent += 1;
        }
        while began + ping_every * pinged <= reached {
            let member = &mut crowd[(first_ping + pinged as usize) % crowd.len()];
            unless_lost(member.ping().await, member)?;
            pinged += 1;
        }
        acks.append(&mut stats.unacked.lock());
        let delay = Duration::from_millis(ACK_DELAY_MS) - 5 * TICK;
        let due = acks.partition_point(|(since, _)| *since + delay <= reached);
        for (_, number) in acks.drain(..due) {
            unless_lost(crowd[number].ack().await, &crowd[number])?;
        }
    }
    Ok((sent, lag_max))
}

/// A lost connection fails the report, which shows how many followed it, and does not end the load.
fn unless_lost(written: Result<()>, member: &Member) -> Result<()> {
    written.or_else(|error| if member.is_open() { Err(error) } else { Ok(()) })
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "{} of {} connections live after {} min, {} groups; the load lagged by up to {} ms",
            self.live, self.connections, self.minutes, self.groups, self.lag_max_ms
        )?;
        writeln!(
            f,
            "{} sent, {} acked, {} refused; {} of {} deliveries; lost {}, duplicated {}, reordered {}",
            self.sent,
            self.acked,
            self.refused,
            self.delivered,
            self.expected,
            self.lost,
            self.duplicated,
            self.reordered
        )?;
        writeln!(
            f,
            "deliveries p50 {:.1} ms, p99 {:.1} ms; edge {:.0} MiB and {:.0} s of CPU time, core nodes {:.0} s",
            self.delivery_p50_ms,
            self.delivery_p99_ms,
            self.edge_rss_bytes as f64 / 1_048_576.0,
            self.edge_cpu_s,
            self.core_cpu_s
        )
    }
}
