//! The time from the start of `throng ctl limits` until every leader and every edge applies the change.
//!
//! Probes send to each leader through each edge, and read history at each edge. The limits alternate between one that refuses
//! every probe and one that refuses none.

use std::fmt::{self, Display};
use std::ops::Range;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use anyhow::Result;
use futures_util::future::try_join_all;
use serde::Serialize;
use throng_protocol::ids::Seq;

use super::cluster::{App, Cluster, LEADERS};
use super::session::{Outcome, Place, Session, offer_all, sends};
use super::{CHANGE_TIME_MAX, Findings, figure, millis};

/// Requests/s of each probe, for a resolution of 40 ms.
const PROBE_RATE: u32 = 25;

/// How long after the deadline of a change the probes confirm that it stays applied.
const CONFIRMATION: Duration = Duration::from_secs(1);

/// The name of each change, its command, and whether probes are refused afterwards.
const STEPS: [(&str, &str, bool); 4] = [
    ("set", "set --rate 1/h --burst 1", true),
    ("raise", "set --rate 10000000", false),
    ("lower", "set --rate 1/h --burst 1", true),
    ("remove", "remove", false),
];

const KINDS: [&str; 2] = ["message", "history_bytes"];

#[derive(Debug, Serialize)]
pub struct Report {
    applied_ms_max: f64,
    /// Core nodes that led the three channels afterwards.
    leaders: usize,
    steps: Vec<Row>,
}

#[derive(Debug, Serialize)]
struct Row {
    step: &'static str,
    kind: &'static str,
    probes: usize,
    /// Of the slowest probe; `null` if one never saw the change.
    applied_ms: Option<f64>,
}

pub async fn run(cluster: &Cluster, findings: &mut Findings) -> Result<Report> {
    let app = cluster.app("change").await?;
    let factory = app.factory()?;
    // An empty page could be free.
    Session::owner(&factory, &app).await?.call(Place::send).await?;
    let mut writers = Session::grid(&factory, &app, &[0, 1, 2]).await?;
    let mut readers = Session::grid(&factory, &app, &[0]).await?;
    let [write_rate, read_rate] = [&writers, &readers].map(|probes| PROBE_RATE * probes.len() as u32);
    let reads = |place: &Place, request, _: &[Outcome]| place.history(request, Seq(0), 1);
    let end = OnceLock::new();
    let (periods, written, read) = tokio::try_join!(
        make_changes(cluster, &app, &end),
        offer_all(&mut writers, write_rate, &end, |_| sends),
        offer_all(&mut readers, read_rate, &end, |_| reads),
    )?;
    let leaders = cluster.leaders().await?;
    findings.require(
        leaders == LEADERS,
        format_args!("change: the channels had {leaders} leaders instead of {LEADERS}"),
    );
    let (applied_ms_max, mut steps) = (millis(CHANGE_TIME_MAX), Vec::new());
    for ((step, _, refuses), period) in STEPS.into_iter().zip(&periods) {
        for (kind, probes) in KINDS.into_iter().zip([&written, &read]) {
            let times = probes
                .iter()
                .map(|outcomes| applied_after(outcomes, period, refuses));
            let times: Option<Vec<Duration>> = times.collect();
            let applied_ms = times.and_then(|times| times.into_iter().max()).map(millis);
            findings.check(
                applied_ms.is_some_and(|ms| ms <= applied_ms_max),
                format_args!("change, {step} {kind}: ms until applied: {}", figure(applied_ms)),
            );
            steps.push(Row {
                step,
                kind,
                probes: probes.len(),
                applied_ms,
            });
        }
    }
    Ok(Report {
        applied_ms_max,
        leaders,
        steps,
    })
}

/// Makes each change for both kinds, ends the probes, and returns the period of each change.
async fn make_changes(cluster: &Cluster, app: &App, end: &OnceLock<Instant>) -> Result<Vec<Range<Instant>>> {
    let mut periods = Vec::new();
    for (_, command, _) in STEPS {
        let start = Instant::now();
        let commands = KINDS.map(|kind| format!("{command} --scope channel --kind {kind}"));
        try_join_all(commands.iter().map(|words| cluster.limits(app, words))).await?;
        tokio::time::sleep(CHANGE_TIME_MAX + CONFIRMATION).await;
        periods.push(start..Instant::now());
    }
    end.get_or_init(Instant::now);
    Ok(periods)
}

/// The time into a period from which all responses show the change.
fn applied_after(outcomes: &[Outcome], period: &Range<Instant>, refuses: bool) -> Option<Duration> {
    let shows_change = |outcome: &&Outcome| match refuses {
        true => outcome.is_rate_limited(),
        false => outcome.result.is_ok(),
    };
    let within = outcomes
        .iter()
        .filter(|outcome| period.contains(&outcome.answered));
    let first = within.rev().take_while(shows_change).last()?;
    Some(first.answered - period.start)
}

impl Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "change: ms until applied everywhere (at most {}), {} leaders",
            self.applied_ms_max, self.leaders
        )?;
        for row in &self.steps {
            let time = figure(row.applied_ms);
            writeln!(
                f,
                "  {:<7} {:<14} {time:>8}, {} probes",
                row.step, row.kind, row.probes
            )?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use throng_protocol::code::Code;

    use super::*;

    #[test]
    fn a_change_counts_as_applied_only_once_it_stays_applied() {
        let start = Instant::now();
        let at = |seconds: u64| start + Duration::from_secs(seconds);
        let refused = Err(Code::RateLimited.number());
        let results = [Ok(1), refused, Ok(2), refused, refused, Ok(3)];
        let outcome = |(request, result)| Outcome {
            request,
            sent: start,
            answered: at(request),
            result,
        };
        let outcomes: Vec<Outcome> = (0..).zip(results).map(outcome).collect();
        assert_eq!(
            applied_after(&outcomes, &(start..at(5)), true),
            Some(Duration::from_secs(3))
        );
        assert_eq!(applied_after(&outcomes, &(start..at(5)), false), None);
    }
}
