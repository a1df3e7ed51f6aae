//! The figures and thresholds of `throng-bench peak`.

use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::time::Duration;

use serde::Serialize;

use super::ledger::Audit;
use super::{APP, Plan, Scenario};
use crate::report::Findings;

/// The goodput up to twice the capacity, and above that.
const GOODPUT_MIN: f64 = 0.8;
const HIGH_LOAD_GOODPUT_MIN: f64 = 0.7;

const DRAIN_RATIO_MAX: f64 = 1.5;
const PROPOSALS_MAX: f64 = 1.1;
const BAN_S_MAX: f64 = 3.0;
const OTHER_APP_TIMELY_MIN: f64 = 0.99;
pub const OTHER_APP_LATENCY_MAX: Duration = Duration::from_secs(2);

/// A capacity is valid if a throttled node used this much of its CPU share. An understated one would inflate the goodput.
const SATURATION_MIN: f64 = 0.85;

/// A case is valid if a slower machine earned a throttled node no more than this factor of CPU time.
const SPEED_CORRECTION_MAX: f64 = 1.25;

/// A case is valid if the generator never stalled for longer.
const GENERATOR_STALL_S_MAX: f64 = 1.0;

#[derive(Default, Serialize)]
pub struct Report {
    pub cases: Vec<Case>,
    #[serde(flatten)]
    pub findings: Findings,
}

#[derive(Serialize)]
pub struct Case {
    #[serde(flatten)]
    pub plan: Plan,
    #[serde(flatten)]
    pub figures: Figures,
}

#[derive(Default, Serialize)]
pub struct Figures {
    pub capacity_per_s: f64,
    /// The cores that the busiest throttled node used at that rate, at the machine's nominal speed.
    pub capacity_cpu: f64,
    /// The factor on its CPU time that made up for a change of the machine's speed between that measurement and the peak.
    pub speed_correction: f64,
    /// First attempts during the peak, relative to the capacity. It is below the plan's factor if all senders were busy.
    pub sent_factor: f64,
    pub goodput: f64,
    pub goodput_with_onset: f64,
    /// The `overloaded` responses during the peak, and the app that `ctl status` named at its end.
    pub shed_in_peak: u64,
    pub blamed_app: Option<String>,
    /// The pending operations at the end of the peak.
    pub backlog: usize,
    pub ideal_drain_s: f64,
    /// `None` if the backlog did not drain.
    pub drain_s: Option<f64>,
    pub latency_max_s: Option<f64>,
    pub unfinished: usize,
    pub failed: usize,
    pub first_failure: Option<String>,
    pub responses: BTreeMap<&'static str, u64>,
    #[serde(flatten)]
    pub audit: Audit,
    /// It includes the cluster's own proposals.
    pub proposals_per_operation: f64,
    /// The shards whose leader or term has changed.
    pub leader_changes: usize,
    pub unready: BTreeMap<String, String>,
    /// The share of the other app's messages that were acked within [`OTHER_APP_LATENCY_MAX`].
    pub other_app_timely: f64,
    pub other_app_p99_s: Option<f64>,
    pub ban_s: Option<f64>,
    pub generator_stall_s: f64,
}

impl Report {
    pub fn add(&mut self, case: Case) {
        eprintln!("{case}");
        let Findings { missed, invalid, .. } = case.findings();
        let named = |finding| format!("{}: {finding}", case.plan);
        self.findings.missed.extend(missed.into_iter().map(named));
        self.findings.invalid.extend(invalid.into_iter().map(named));
        self.cases.push(case);
    }
}

impl Case {
    fn findings(&self) -> Findings {
        let (Self { plan, figures }, mut findings) = (self, Findings::default());
        // Without a bottleneck, the generator's retries take their CPU time from the core, whose capacity then is not constant.
        if plan.scenario != Scenario::Unthrottled {
            let ratio = figures.drain_s.unwrap_or(f64::INFINITY) / figures.ideal_drain_s;
            findings.at_most("drain time relative to the ideal", ratio, DRAIN_RATIO_MAX);
            let is_steady = figures.generator_stall_s <= GENERATOR_STALL_S_MAX;
            findings.require(is_steady, "the load generator stalled");
        }
        // A visit has five requests, so much of the work of a peak is in unfinished visits.
        if !matches!(plan.scenario, Scenario::Unthrottled | Scenario::Crowd) {
            let min = match plan.factor {
                ..=2.0 => GOODPUT_MIN * plan.factor.min(1.0),
                _ => HIGH_LOAD_GOODPUT_MIN,
            };
            findings.at_least("goodput", figures.goodput, min);
            findings.at_least("goodput with the onset", figures.goodput_with_onset, min);
        }
        if plan.scenario != Scenario::Crowd {
            findings.at_most(
                "proposals per message",
                figures.proposals_per_operation,
                PROPOSALS_MAX,
            );
        }
        for (count, name) in [
            (figures.unfinished, "operations did not finish"),
            (figures.audit.lost, "acked messages are lost"),
            (figures.audit.duplicated, "messages are duplicated"),
            (figures.audit.reordered, "messages are reordered"),
            (figures.leader_changes, "shards changed their leader or term"),
        ] {
            findings.check(count == 0, format_args!("{count} {name}"));
        }
        if let Some(first) = &figures.first_failure {
            findings
                .missed
                .push(format!("{} failures, such as: {first}", figures.failed));
        }
        for (name, reason) in &figures.unready {
            findings.missed.push(format!("{name} was not ready: {reason}"));
        }
        if plan.factor >= 2.0 && figures.shed_in_peak > 0 {
            let is_named = figures.blamed_app.as_deref() == Some(APP);
            findings.check(is_named, "`ctl status` did not name the overloading app");
        }
        let timely = figures.other_app_timely;
        findings.at_least(
            "the other app's share of timely acks",
            timely,
            OTHER_APP_TIMELY_MIN,
        );
        findings.at_most(
            "seconds for a ban",
            figures.ban_s.unwrap_or(f64::INFINITY),
            BAN_S_MAX,
        );
        findings.require(
            figures.capacity_cpu >= SATURATION_MIN * plan.cpu_share.unwrap_or(0.0),
            "the closed loop did not saturate a core node (see --writers)",
        );
        findings.require(
            figures.speed_correction <= SPEED_CORRECTION_MAX,
            "the machine slowed down during the peak",
        );
        findings
    }
}

impl Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scenario = format!("{:?}", self.scenario).to_lowercase();
        let (factor, nodes, edges) = (self.factor, self.core_nodes, self.edges);
        write!(f, "{scenario} at {factor} x (nodes {nodes}, edges {edges})")
    }
}

impl Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { plan, figures } = self;
        write!(
            f,
            "{plan}: capacity {:.0}/s, sent {:.1} x, goodput {:.2} (CPU time x {:.2}), drain {:.1} s (ideal {:.1}), {:.2} proposals each, \
             other app {:.3} timely, ban {:.2} s; {}",
            figures.capacity_per_s,
            figures.sent_factor,
            figures.goodput,
            figures.speed_correction,
            figures.drain_s.unwrap_or(f64::INFINITY),
            figures.ideal_drain_s,
            figures.proposals_per_operation,
            figures.other_app_timely,
            figures.ban_s.unwrap_or(f64::INFINITY),
            self.findings(),
        )
    }
}

impl Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.cases.iter().try_for_each(|case| writeln!(f, "{case}"))
    }
}
