//! The share of its allowance (burst + rate × time) that a scope admits while clients offer a multiple of its limit.

use std::collections::HashMap;
use std::fmt::{self, Display};
use std::ops::RangeInclusive;
use std::sync::OnceLock;
use std::time::Instant;

use anyhow::Result;
use futures_util::future::try_join_all;
use serde::Serialize;

use super::cluster::{App, Cluster, LEADERS, Stored};
use super::session::{Outcome, Session, Tally, offer_all, sends};
use super::{CHANGE_TIME_MAX, Findings, LimitsArgs};

/// The requests that count-only limits would have refused.
const OVER_METRIC: &str = "throng_core_rate_limit_excess_total";

/// One limit under test, in an app of its own.
struct Case {
    name: &'static str,
    scope: &'static str,
    count_only: bool,
    /// Indexes of the app's channels, each of which has another leader.
    channels: [usize; LEADERS],
    share: RangeInclusive<f64>,
}

static CASES: [Case; 4] = [
    Case {
        name: "channel",
        scope: "channel",
        count_only: false,
        channels: [0; LEADERS],
        share: 0.95..=1.0,
    },
    Case {
        name: "group",
        scope: "group",
        count_only: false,
        channels: [0, 1, 2],
        share: 0.9..=1.1,
    },
    Case {
        name: "app",
        scope: "app",
        count_only: false,
        channels: [0, 1, 2],
        share: 0.9..=1.1,
    },
    Case {
        name: "count-only",
        scope: "channel",
        count_only: true,
        channels: [1; LEADERS],
        share: 0.95..=1.0,
    },
];

#[derive(Debug, Serialize)]
pub struct Report {
    rate: u32,
    burst: u32,
    /// Core nodes that led the three channels afterwards.
    leaders: usize,
    cases: Vec<Row>,
}

#[derive(Debug, Serialize)]
struct Row {
    case: &'static str,
    #[serde(flatten)]
    requests: Tally,
    /// From the first request to the last response.
    seconds: f64,
    allowance: f64,
    /// Messages in the logs.
    stored: u64,
    /// Messages that the metrics count as over a count-only limit.
    counted_over: u64,
    /// (`stored` − `counted_over`) ÷ `allowance`.
    share: f64,
    share_min: f64,
    share_max: f64,
    /// Messages on which the responses and the logs disagree.
    log_mismatches: u64,
}

/// A case that is ready for its load.
struct Prepared {
    case: &'static Case,
    app: App,
    sessions: Vec<Session>,
}

/// Runs all cases concurrently.
pub async fn run(args: &LimitsArgs, cluster: &Cluster, findings: &mut Findings) -> Result<Report> {
    let mut prepared = try_join_all(CASES.iter().map(|case| prepare(args, cluster, case))).await?;
    tokio::time::sleep(CHANGE_TIME_MAX).await;
    let leaders_before = cluster.leaders().await?;
    let (rate, end) = (
        args.rate * args.factor,
        OnceLock::from(Instant::now() + args.duration()),
    );
    let loads = prepared
        .iter_mut()
        .map(|one| offer_all(&mut one.sessions, rate, &end, |_| sends));
    let outcomes = try_join_all(loads).await?;
    let leaders = cluster.leaders().await?;
    let is_spread = findings.require(
        (leaders_before, leaders) == (LEADERS, LEADERS),
        format_args!(
            "accuracy: the channels had {leaders_before} and then {leaders} leaders instead of {LEADERS}"
        ),
    );
    let mut cases = Vec::new();
    for (one, outcomes) in prepared.iter().zip(&outcomes) {
        let row = evaluate(args, cluster, one, outcomes).await?;
        let (name, offered) = (format!("accuracy, {}", row.case), row.requests.offered as f64);
        let is_valid = findings.require_load(&name, offered / f64::from(args.seconds), rate.into())
            && findings.require(
                offered >= row.allowance,
                format_args!("{name}: the burst exceeds the load"),
            );
        findings.check(
            !(is_valid && is_spread) || one.case.share.contains(&row.share),
            format_args!("{name}: {:.4} of the allowance", row.share),
        );
        findings.check(
            row.log_mismatches == 0,
            format_args!(
                "{name}: responses and logs disagree on {} messages",
                row.log_mismatches
            ),
        );
        findings.check(
            !one.case.count_only || row.requests.refused.is_empty(),
            format_args!("{name}: {}", row.requests),
        );
        cases.push(row);
    }
    Ok(Report {
        rate: args.rate,
        burst: args.burst(),
        leaders,
        cases,
    })
}

async fn prepare(args: &LimitsArgs, cluster: &Cluster, case: &'static Case) -> Result<Prepared> {
    let app = cluster.app(&format!("accuracy-{}", case.name)).await?;
    let factory = app.factory()?;
    Session::owner(&factory, &app).await?;
    let sessions = Session::grid(&factory, &app, &case.channels).await?;
    let flag = if case.count_only { " --count-only" } else { "" };
    cluster
        .limits(&app, &format!("set {}{flag}", args.message_limit(case.scope)))
        .await?;
    Ok(Prepared { case, app, sessions })
}

async fn evaluate(
    args: &LimitsArgs,
    cluster: &Cluster,
    one: &Prepared,
    outcomes: &[Vec<Outcome>],
) -> Result<Row> {
    let all = || outcomes.iter().flatten();
    let first = all().map(|outcome| outcome.sent).min();
    let last = all().map(|outcome| outcome.answered).max();
    let period = first
        .zip(last)
        .map(|(first, last)| last - first)
        .unwrap_or_default();
    let mut log = Vec::new();
    for channel in &one.app.channels {
        log.extend(cluster.log(&one.app, channel)?);
    }
    let users = one.sessions.iter().map(|session| session.user.as_str());
    let counted_over = cluster.counter(OVER_METRIC, &one.app).await?;
    let allowance = args.allowance(period);
    Ok(Row {
        case: one.case.name,
        requests: Tally::of(all()),
        seconds: period.as_secs_f64(),
        allowance,
        stored: log.len() as u64,
        counted_over,
        share: (log.len() as f64 - counted_over as f64) / allowance,
        share_min: *one.case.share.start(),
        share_max: *one.case.share.end(),
        log_mismatches: mismatches(users.zip(outcomes.iter().map(Vec::as_slice)), &log),
    })
}

/// An acked message must be stored once, at its seq, and a rate-limited one not at all. Any other error leaves that open.
fn mismatches<'a>(sent: impl Iterator<Item = (&'a str, &'a [Outcome])>, log: &'a [Stored]) -> u64 {
    let mut seqs: HashMap<(&str, u64), u64> = log
        .iter()
        .map(|entry| ((entry.sender.as_str(), entry.client_id), entry.seq))
        .collect();
    let mut wrong = log.len() - seqs.len();
    for (user, outcomes) in sent {
        for outcome in outcomes {
            let stored = seqs.remove(&(user, outcome.request));
            wrong += usize::from(match outcome.result {
                Ok(seq) => stored != Some(seq),
                Err(_) => outcome.is_rate_limited() && stored.is_some(),
            });
        }
    }
    (wrong + seqs.len()) as u64
}

impl Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "accuracy: {} messages/s, burst {}, {} leaders",
            self.rate, self.burst, self.leaders
        )?;
        for row in &self.cases {
            writeln!(
                f,
                "  {:<11} {:.4} ({} to {}) of {:.1} in {:.2} s: {}; {} stored, {} counted over, {} log mismatches",
                row.case,
                row.share,
                row.share_min,
                row.share_max,
                row.allowance,
                row.seconds,
                row.requests,
                row.stored,
                row.counted_over,
                row.log_mismatches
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
    fn lost_moved_duplicated_refused_and_foreign_messages_are_mismatches() {
        let now = Instant::now();
        let outcome = |request, result| Outcome {
            request,
            sent: now,
            answered: now,
            result,
        };
        let outcomes = [
            outcome(1, Ok(1)),
            outcome(2, Err(Code::RateLimited.number())),
            outcome(3, Err(Code::Unavailable.number())),
        ];
        let count = |log: &[(u64, u64)]| {
            let stored = |&(seq, client_id): &(u64, u64)| Stored {
                seq,
                sender: "ann".to_owned(),
                client_id,
            };
            let log: Vec<Stored> = log.iter().map(stored).collect();
            mismatches([("ann", &outcomes[..])].into_iter(), &log)
        };
        assert_eq!((count(&[(1, 1)]), count(&[(1, 1), (2, 3)])), (0, 0));
        for wrong in [
            &[][..],
            &[(2, 1)],
            &[(1, 1), (2, 1)],
            &[(1, 1), (2, 2)],
            &[(1, 1), (2, 9)],
        ] {
            assert!(count(wrong) > 0, "{wrong:?}");
        }
    }
}
