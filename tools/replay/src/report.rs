//! The report of a replay, as text or as one JSON object whose fields are stable.

use std::collections::BTreeMap;
use std::fmt;

use hdrhistogram::Histogram;
use serde::Serialize;

use super::audit::Verdict;
use super::changes::ChangeReport;
use super::events::EventReport;
use super::moderation::ModerationReport;
use super::push::PushReport;
use super::readers::verdict::UnreadReport;
use super::rotation::RotationReport;
use super::screens::SkipReport;
use super::sealing::SealingReport;
use super::shards::PlacementReport;
use super::threads::ThreadReport;
use super::topics::TopicReport;

/// The result of a replay. [`Self::failures`] lists its failed checks.
#[derive(Debug, Clone, Serialize)]
pub struct Report {
    /// The group the trace was played into.
    pub group: String,
    /// Messages of the trace that were sent.
    pub sent: u64,
    /// Messages that were acked, each counted once.
    pub acked: u64,
    /// The latency from the first send attempt to the ack.
    pub ack_ms: Percentiles,
    /// The number of observers, including external ones.
    pub observers: usize,
    /// Deliveries that observers and kicked members' devices were entitled to.
    pub expected: u64,
    /// Those that arrived intact.
    pub delivered: u64,
    /// Expected deliveries that never arrived intact, plus messages that were acked with the same `seq` as another message.
    pub lost: u64,
    /// Repeated deliveries.
    pub duplicated: u64,
    /// Deliveries out of order, plus messages stored out of their sender's order.
    pub reordered: u64,
    /// The latency from the first send attempt to the delivery, at external observers and those that stayed connected.
    pub delivery_ms: Percentiles,
    /// The number of channels that had not caught up at the timeout, summed over the clients. An observer whose channels all caught up
    /// contributes the number of its outdated copies of quoted messages instead.
    pub holes: u64,
    /// The number of times that senders and observers reconnected and resumed, including restarts of external observers.
    pub resumes: u64,
    /// The results of the requested faults, by kind.
    pub chaos: BTreeMap<String, Chaos>,
    /// The result of `--kicks`; absent without it.
    #[serde(flatten)]
    pub kicks: Option<KickReport>,
    /// The result of key rotations; absent without one.
    #[serde(flatten)]
    pub rotations: Option<RotationReport>,
    /// The result of `--changes`; absent without it.
    #[serde(flatten)]
    pub changes: Option<ChangeReport>,
    /// The result of the readers' checks; absent for capped groups, and if the cluster version has no unread counts.
    #[serde(flatten)]
    pub unread: Option<UnreadReport>,
    /// The result of the push audit; absent without `--push`.
    #[serde(flatten)]
    pub push: Option<PushReport>,
    /// The result of `--events`; absent without it.
    #[serde(flatten)]
    pub events: Option<EventReport>,
    /// The result of `--moderation`; absent without it.
    #[serde(flatten)]
    pub moderation: Option<ModerationReport>,
    /// The result of `--skipping`; absent without it.
    #[serde(flatten)]
    pub skipping: Option<SkipReport>,
    /// The result of `--group-kind capped`; absent without it.
    #[serde(flatten)]
    pub topics: Option<TopicReport>,
    /// The result of `--threads`; absent without it.
    #[serde(flatten)]
    pub threads: Option<ThreadReport>,
    /// The result of `--sealing`; absent without it.
    #[serde(flatten)]
    pub sealing: Option<SealingReport>,
    /// The placement of the shards; absent without `--replicas`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub placement: Option<PlacementReport>,
    /// Seconds of the whole run.
    pub wall_s: f64,
}

/// The object of `--json`.
#[derive(Debug, Serialize)]
struct JsonReport<'a> {
    #[serde(flatten)]
    report: &'a Report,
    /// The failed checks; empty when the exit code is 0.
    broken: &'a [String],
}

/// The result of `--kicks`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct KickReport {
    /// Kicks requested.
    #[serde(rename = "kicks_asked")]
    pub asked: u64,
    /// Kicks performed.
    pub kicks: u64,
    /// Those that hit sends of the user in flight.
    pub kicks_inflight: u64,
    /// Those whose response came before every shard had acknowledged the fence.
    pub kicks_pending: u64,
    /// Messages that users stored, and entries that they received, between their fence and their rejoin; also missing fences.
    pub fence_violations: u64,
}

/// Two percentiles in milliseconds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize)]
pub struct Percentiles {
    /// The median.
    pub p50: f64,
    /// The 99th percentile.
    pub p99: f64,
}

/// The result of one kind of fault.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub struct Chaos {
    /// Faults requested.
    pub asked: u64,
    /// Faults injected.
    pub done: u64,
    /// Those that hit sends in flight.
    pub inflight_hit: u64,
    /// The longest time from a fault until all sends that were in flight at the time had been answered.
    pub recovered_ms_max: u64,
}

impl Percentiles {
    /// Computes the percentiles from a histogram of microseconds.
    pub fn from_histogram(histogram: &Histogram<u64>) -> Self {
        let ms = |percentile| histogram.value_at_percentile(percentile) as f64 / 1_000.0;
        Self {
            p50: ms(50.0),
            p99: ms(99.0),
        }
    }
}

impl Report {
    /// Copies the counts of the delivery audit into the report.
    pub(crate) fn set_verdict(&mut self, verdict: Verdict) {
        self.expected = verdict.expected;
        self.delivered = verdict.delivered;
        self.lost = verdict.lost;
        self.duplicated = verdict.duplicated;
        self.reordered = verdict.reordered;
    }

    /// The failed checks, one sentence each.
    pub fn failures(&self) -> Vec<String> {
        let mut failures = Vec::new();
        let mut require = |ok: bool, reason: String| {
            if !ok {
                failures.push(reason);
            }
        };
        let Self {
            sent,
            acked,
            expected,
            lost,
            duplicated,
            reordered,
            holes,
            ..
        } = self;
        let moderation = self.moderation.as_ref();
        let expected_acks = sent - moderation.map_or(0, |report| report.moderation_rejected);
        require(
            expected_acks == *acked,
            format!("{acked} of {expected_acks} messages were acked"),
        );
        require(
            self.delivered == *expected && lost + duplicated + reordered + holes == 0,
            format!(
                "of {expected} deliveries {lost} were lost, {duplicated} duplicated and {reordered} reordered, and {holes} holes were left"
            ),
        );
        for (kind, chaos) in &self.chaos {
            let requested = chaos.asked;
            let done = chaos.done;
            require(
                done >= requested,
                format!(
                    "{kind}: only {done} of {requested} were injected before the trace ended; use a longer trace"
                ),
            );
            require(
                !kind.ends_with("-kill") || chaos.inflight_hit > 0 || done == 0,
                format!("{kind}: none hit a send in flight, so the run proves nothing; use a longer trace"),
            );
        }
        if let Some(kicks) = self.kicks {
            let requested = kicks.asked;
            let done = kicks.kicks;
            require(
                done >= requested,
                format!("kicks: {done} of {requested} were done"),
            );
            require(
                kicks.kicks_inflight > 0,
                "kicks: none hit a member with a send in flight, so the run proves nothing; use a longer trace"
                    .to_owned(),
            );
            require(
                kicks.fence_violations == 0,
                format!("kicks: {} fence violations", kicks.fence_violations),
            );
        }
        if let Some(rotations) = self.rotations {
            require(rotations.passed(), rotations.line());
        }
        if let Some(changes) = self.changes {
            require(changes.passed(), changes.line());
        }
        let unread = self.unread.as_ref().and_then(UnreadReport::failure);
        require(unread.is_none(), unread.unwrap_or_default());
        failures.extend(self.optional_failures());
        failures
    }

    /// The failed checks of the optional audits.
    fn optional_failures(&self) -> Vec<String> {
        let badges = self.unread.as_ref().and_then(|unread| unread.badges.as_ref());
        let mut failures = Vec::from_iter(badges.and_then(|badges| badges.failure(self.sent)));
        failures.extend(self.push.as_ref().and_then(|push| push.failure(self.sent)));
        failures.extend(self.events.iter().flat_map(EventReport::failures));
        failures.extend(
            self.moderation
                .as_ref()
                .and_then(|report| report.failure(self.sent)),
        );
        failures.extend(self.topics.as_ref().and_then(TopicReport::failure));
        failures.extend(self.threads.as_ref().and_then(ThreadReport::failure));
        failures.extend(self.sealing.as_ref().and_then(SealingReport::failure));
        failures.extend(self.skipping.as_ref().and_then(SkipReport::failure));
        failures.extend(
            self.placement
                .iter()
                .flat_map(|placement| placement.wrong.clone()),
        );
        failures
    }

    /// The lines of the optional audits in the text report.
    fn optional_lines(&self) -> Vec<String> {
        let lines = [
            self.push.as_ref().map(PushReport::line),
            self.events.as_ref().map(EventReport::line),
            self.moderation.as_ref().map(ModerationReport::line),
            self.skipping.as_ref().map(SkipReport::line),
            self.topics.as_ref().map(TopicReport::line),
            self.threads.as_ref().map(ThreadReport::line),
            self.sealing.as_ref().map(SealingReport::line),
            self.placement.as_ref().map(PlacementReport::line),
        ];
        lines.into_iter().flatten().collect()
    }

    /// Whether every check passed.
    pub fn passed(&self) -> bool {
        self.failures().is_empty()
    }

    /// The report as one JSON object, with the failed checks in `broken`.
    pub fn to_json(&self) -> String {
        let json = JsonReport {
            report: self,
            broken: &self.failures(),
        };
        serde_json::to_string(&json).unwrap_or_default()
    }
}

impl fmt::Display for Report {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(out, "group      {}", self.group)?;
        writeln!(
            out,
            "sent       {} (acked {}, p50 {} ms, p99 {} ms)",
            self.sent, self.acked, self.ack_ms.p50, self.ack_ms.p99
        )?;
        writeln!(
            out,
            "expected   {} by {} observers",
            self.expected, self.observers
        )?;
        let delivery = self.delivery_ms;
        writeln!(
            out,
            "delivered  {} (p50 {} ms, p99 {} ms)",
            self.delivered, delivery.p50, delivery.p99
        )?;
        writeln!(
            out,
            "lost {}, duplicated {}, reordered {}, holes {}",
            self.lost, self.duplicated, self.reordered, self.holes
        )?;
        for (kind, chaos) in &self.chaos {
            let Chaos {
                asked: requested,
                done,
                inflight_hit,
                recovered_ms_max,
            } = chaos;
            writeln!(
                out,
                "{kind}: {done} of {requested}, {inflight_hit} with sends in flight, recovered within {recovered_ms_max} ms"
            )?;
        }
        if let Some(kicks) = self.kicks {
            let KickReport {
                asked: requested,
                kicks,
                kicks_inflight,
                kicks_pending,
                fence_violations,
            } = kicks;
            writeln!(
                out,
                "kicks: {kicks} of {requested}, {kicks_inflight} with sends in flight, {kicks_pending} answered as pending, {fence_violations} violations"
            )?;
        }
        if let Some(rotations) = self.rotations {
            writeln!(out, "{}", rotations.line())?;
        }
        if let Some(changes) = self.changes {
            writeln!(out, "{}", changes.line())?;
        }
        if let Some(unread) = &self.unread {
            writeln!(out, "{}", unread.line())?;
            if let Some(badges) = &unread.badges {
                writeln!(out, "{}", badges.line())?;
            }
        }
        for line in self.optional_lines() {
            writeln!(out, "{line}")?;
        }
        write!(out, "resumes {}, {:.1} s", self.resumes, self.wall_s)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report() -> Report {
        Report {
            group: "g".to_owned(),
            sent: 2,
            acked: 2,
            ack_ms: Percentiles::default(),
            observers: 1,
            expected: 2,
            delivered: 2,
            lost: 0,
            duplicated: 0,
            reordered: 0,
            delivery_ms: Percentiles::default(),
            holes: 0,
            resumes: 0,
            chaos: BTreeMap::new(),
            kicks: None,
            rotations: None,
            changes: None,
            unread: None,
            push: None,
            events: None,
            moderation: None,
            skipping: None,
            topics: None,
            threads: None,
            sealing: None,
            placement: None,
            wall_s: 1.0,
        }
    }

    #[test]
    fn a_report_passes_only_if_every_check_does() {
        assert!(report().passed());
        let faults: [fn(&mut Report); 15] = [
            |r| r.threads = Some(ThreadReport::default()),
            |r| r.moderation.get_or_insert_default().moderation_wrong = 1,
            |r| r.events.get_or_insert_default().findings.events_missed = 1,
            |r| r.topics.get_or_insert_default().inbox_wrong = 1,
            |r| r.topics.get_or_insert_default().lists.lists_wrong = 1,
            |r| r.skipping = Some(SkipReport::default()),
            |r| r.rotations.get_or_insert_default().revoked_tokens_accepted = 1,
            |r| r.rotations.get_or_insert_default().revoked_session_ms_max = 2_001,
            |r| r.acked = 1,
            |r| r.delivered = 1,
            |r| r.lost = 1,
            |r| r.duplicated = 1,
            |r| r.reordered = 1,
            |r| r.holes = 1,
            |r| {
                let requested = Chaos {
                    asked: 1,
                    ..Chaos::default()
                };
                r.chaos.insert("client-drop".to_owned(), requested);
            },
        ];
        for (case, inject) in faults.iter().enumerate() {
            let mut report = report();
            inject(&mut report);
            assert!(!report.passed(), "case {case}");
        }
    }

    #[test]
    fn kicks_must_all_happen_hit_sends_in_flight_and_violate_no_fence() {
        let kicks = KickReport {
            asked: 2,
            kicks: 2,
            kicks_inflight: 1,
            kicks_pending: 1,
            fence_violations: 0,
        };
        let passed = |kicks| {
            Report {
                kicks: Some(kicks),
                ..report()
            }
            .passed()
        };
        assert!(passed(kicks));
        assert!(!passed(KickReport { kicks: 1, ..kicks }));
        assert!(!passed(KickReport {
            kicks_inflight: 0,
            ..kicks
        }));
        assert!(!passed(KickReport {
            fence_violations: 1,
            ..kicks
        }));
    }

    #[test]
    fn a_run_fails_if_no_kill_hit_a_send_in_flight() {
        let mut report = report();
        let missed = Chaos {
            asked: 2,
            done: 2,
            inflight_hit: 0,
            recovered_ms_max: 0,
        };
        report.chaos.insert("leader-kill".to_owned(), missed);
        assert!(!report.passed());
        report.chaos.insert(
            "leader-kill".to_owned(),
            Chaos {
                inflight_hit: 1,
                ..missed
            },
        );
        assert!(report.passed());
    }
}
