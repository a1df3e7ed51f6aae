//! `throng-bench storm`: an edge restarts with a small CPU quota, and all its SDK clients reconnect at once.
//!
//! The quota spreads the CPU time of their return over the ideal time. That work is the smaller of two upper bounds: their orderly
//! first arrival, which includes joins, and a restart at full speed, which can waste handshakes.

mod crowd;
mod rig;

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::{ValueEnum, value_parser};
use futures_util::future::{select_all, try_join_all};
use serde::Serialize;
use throng_client::{Client, GroupId};
use throng_cluster::throttle::{Accounting, Throttle};
use throng_cluster::upgrade::released::Released;
use throng_harness::poll;
use throng_harness::process::Binary;
use tokio::time::{Instant, sleep, sleep_until};

use self::crowd::Crowd;
use self::rig::Rig;
use crate::cluster::{LIFECYCLE_TIMEOUT, Program};
use crate::fanout::load::throng::Factory;
use crate::report::{Findings, Outcome};

/// 0.2.0, whose SDK redials every 300 ms.
const BASELINE: &str = "23fac94";
/// The share of the clients that must be back after twice the ideal time.
const BACK_MIN: f64 = 0.95;
const RELEASED_BACK_MIN: f64 = 0.6;
/// Scrapes per ideal time. They are few because each uses some of the quota.
const SCRAPES: u32 = 10;
const FULL_SPEED_POLL: Duration = Duration::from_millis(250);
/// The candidates for the established session. They return among the crowd, so a single one could be the last.
const BYSTANDERS: usize = 8;
/// The pause between two requests of the established session.
const PROBE_INTERVAL: Duration = Duration::from_millis(500);
/// The bound on the 95th percentile of their latency. The quota alone pauses the edge for 100 ms at a time.
const PROBE_MS_MAX: f64 = 1_000.0;

/// The arguments of `throng-bench storm`.
#[derive(Debug, clap::Args)]
pub struct StormArgs {
    /// The sizes of the crowd
    #[arg(long, value_delimiter = ',', default_value = "1000,2000", value_parser = value_parser!(u32).range(500..=50_000))]
    clients: Vec<u32>,
    /// The sizes of the crowd with the SDK of 0.2.0, whose redials can saturate the machine that generates them
    #[arg(long, value_delimiter = ',', default_value = "600,1200", value_parser = value_parser!(u32).range(500..=50_000))]
    released_clients: Vec<u32>,
    /// The kinds of crowd
    #[arg(
        long,
        value_enum,
        value_delimiter = ',',
        default_value = "idle,waiting,web-socket,released"
    )]
    only: Vec<Kind>,
    /// The time that the reconnects would take if the edge wasted none of its quota
    #[arg(long, default_value_t = 25, value_parser = value_parser!(u64).range(5..=50))]
    ideal_seconds: u64,
    /// The `throng` binary of 0.2.0 [default: built from the git history once with the profile `dist`, and kept in target/released]
    #[arg(long, value_name = "BINARY")]
    baseline: Option<PathBuf>,
    #[command(flatten)]
    program: Program,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Kind {
    /// Subscribers with this build's SDK
    Idle,
    /// The same with a pending request each, which makes them redial quickly
    Waiting,
    /// Idle subscribers on WebSocket
    WebSocket,
    /// Idle subscribers with the SDK of 0.2.0
    Released,
}

#[derive(Debug, Default, Serialize)]
struct Report {
    cases: Vec<Case>,
    #[serde(flatten)]
    findings: Findings,
}

#[derive(Debug, Serialize)]
struct Case {
    kind: Kind,
    clients: u32,
    cpu_share: f64,
    /// The share that is subscribed again at the end: at [`BACK_MIN`], or after twice the ideal time.
    back: f64,
    time_over_ideal: f64,
    handshakes_per_session: f64,
    established_p95_ms: f64,
}

pub async fn run(args: StormArgs) -> Result<Outcome> {
    throng_transport::os_limits::prepare();
    let mut report = Report::default();
    for &kind in &args.only {
        let (sizes, back_min) = match kind {
            Kind::Released => (&args.released_clients, RELEASED_BACK_MIN),
            _ => (&args.clients, BACK_MIN),
        };
        for &clients in sizes {
            let name = format!("{clients} clients, {kind:?}");
            let case = measure(&args, kind, clients)
                .await
                .with_context(|| name.clone())?;
            let findings = &mut report.findings;
            findings.at_least(&format!("{name}: share back"), case.back, back_min);
            findings.at_most(
                &format!("{name}: established p95 in ms"),
                case.established_p95_ms,
                PROBE_MS_MAX,
            );
            report.cases.push(case);
        }
    }
    Outcome::new(&report, report.findings.clone())
}

impl StormArgs {
    fn released(&self) -> Result<Binary> {
        match &self.baseline {
            Some(path) => Ok(Binary::new(path)),
            None => Ok(Released::optimised(BASELINE.parse().map_err(anyhow::Error::msg)?)?.binary),
        }
    }
}

async fn measure(args: &StormArgs, kind: Kind, clients: u32) -> Result<Case> {
    let mut rig = Rig::start(&Binary::new(args.program.path()?))?;
    let mut crowd = match kind {
        Kind::Released => Crowd::released(&rig, &args.released()?, clients).await?,
        _ => Crowd::current(&rig, kind, clients).await?,
    };
    await_share(&rig, clients, 1.0).await?;
    let arrival_cpu_s = rig.edge_cpu_s()?;
    let (factory, group) = (Factory::of(&rig.ctl.cluster, 0)?, GroupId::new("bystanders")?);
    let bystanders = try_join_all((0..BYSTANDERS).map(|_| factory.client("bystander"))).await?;
    bystanders[0].create_group(&group).await?;

    rig.restart_edge(|| crowd.edge_stopped())?;
    await_share(&rig, clients, BACK_MIN).await?;
    let ideal = Duration::from_secs(args.ideal_seconds);
    let cpu_share = arrival_cpu_s.min(rig.edge_cpu_s()?) / ideal.as_secs_f64();
    await_share(&rig, clients, 1.0).await?;

    rig.restart_edge(|| crowd.edge_stopped())?;
    let throttle = Throttle::start(rig.edge_pid(), cpu_share, Accounting::CpuTime)?;
    let mut latencies_ms = Vec::new();
    let (back, time_over_ideal) = tokio::select! {
        returned = watch_return(&rig, clients, ideal) => returned,
        error = probe(&bystanders, &group, &mut latencies_ms) => return Err(error),
    };
    drop(throttle);
    latencies_ms.sort_by(f64::total_cmp);
    let metrics = rig.metrics().await?;
    let handshakes = metrics.sum("throng_gateway_first_packets_total", "begun")?;
    Ok(Case {
        kind,
        clients,
        cpu_share,
        back,
        time_over_ideal,
        handshakes_per_session: handshakes / metrics.count("throng_gateway_sessions")? as f64,
        established_p95_ms: *latencies_ms
            .get(latencies_ms.len() * 95 / 100)
            .unwrap_or(&f64::NAN),
    })
}

async fn subscribed_share(rig: &Rig, clients: u32) -> Result<f64> {
    Ok(rig.metrics().await?.count("throng_gateway_subscriptions")? as f64 / f64::from(clients))
}

async fn await_share(rig: &Rig, clients: u32, wanted: f64) -> Result<()> {
    poll(LIFECYCLE_TIMEOUT, FULL_SPEED_POLL, async || {
        let share = subscribed_share(rig, clients).await?;
        ensure!(
            share >= wanted,
            "only {share:.3} of the clients subscribe at an edge without a quota"
        );
        Ok(())
    })
    .await
}

/// Returns the share that is back, and the time that this took relative to `ideal`.
async fn watch_return(rig: &Rig, clients: u32, ideal: Duration) -> (f64, f64) {
    let (began, mut last) = (Instant::now(), (0.0, 2.0));
    for scrape in 1..=2 * SCRAPES {
        sleep_until(began + ideal * scrape / SCRAPES).await;
        // An overwhelmed edge may not respond in time.
        let scraped = tokio::time::timeout(ideal / SCRAPES, subscribed_share(rig, clients)).await;
        if let Ok(Ok(back)) = scraped {
            last = (back, began.elapsed().div_duration_f64(ideal));
        }
        if last.0 >= BACK_MIN {
            break;
        }
    }
    last
}

/// Measures requests that reach the core, with the first client that is back.
async fn probe(clients: &[Client], group: &GroupId, latencies_ms: &mut Vec<f64>) -> anyhow::Error {
    let (_, first, _) = select_all(clients.iter().map(|client| Box::pin(client.join(group)))).await;
    loop {
        let began = Instant::now();
        if let Err(error) = clients[first].join(group).await {
            return error.into();
        }
        latencies_ms.push(began.elapsed().as_secs_f64() * 1_000.0);
        sleep(PROBE_INTERVAL).await;
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "crowd      clients  CPU share  back  time/ideal  handshakes/session  established p95"
        )?;
        for case in &self.cases {
            writeln!(
                f,
                "{:<10} {:>7} {:>10.3} {:>5.2} {:>11.2} {:>19.2} {:>13.0} ms",
                format!("{:?}", case.kind),
                case.clients,
                case.cpu_share,
                case.back,
                case.time_over_ideal,
                case.handshakes_per_session,
                case.established_p95_ms
            )?;
        }
        self.findings
            .missed
            .iter()
            .try_for_each(|missed| writeln!(f, "MISSED {missed}"))
    }
}
