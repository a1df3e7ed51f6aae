//! The measurements of a run, and their thresholds.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;

use super::Phase;
use crate::figures::Gaps;

/// The bound on the recovery after a partition, in addition to two round trips.
const RECOVERED_MS_MAX: u64 = 1_000;

/// The bound on the time until clients of an edge that has lost the core are served by another.
const LEFT_MS_MAX: u64 = 5_000;

/// The bound on the time until clients of a killed edge are served by another.
const KILLED_MS_MAX: u64 = 3_000;

/// The minimum share of clients that connect to their nearest edge.
const NEAR_MIN: f64 = 0.95;

/// The allowance for a busy machine in a chat's startup time. An extra round trip would add five times as much.
const BUSY_MS: u64 = 50;

/// The times in milliseconds that the clients affected by a fault took to be served again.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub struct Taken {
    /// Affected clients.
    pub concerned: usize,
    /// Clients that were served again. `median` and `max` cover only these.
    pub served: usize,
    pub median: u64,
    pub max: u64,
    /// The bound on `max`.
    pub allowed: u64,
}

impl Taken {
    /// `None` is a client that was not served again.
    pub fn of(times: &[Option<Duration>], allowed: Duration) -> Self {
        let served: Vec<Duration> = times.iter().copied().flatten().collect();
        let Gaps { median, max, .. } = Gaps::of(&served);
        Self {
            concerned: times.len(),
            served: served.len(),
            median,
            max,
            allowed: allowed.as_millis() as u64,
        }
    }

    /// Whether some client was affected and all were served again: within the bound, unless the run is `untimed`.
    pub fn holds(&self, untimed: bool) -> bool {
        self.concerned > 0 && self.served == self.concerned && (untimed || self.max <= self.allowed)
    }
}

/// The times until `throng chat` shows a channel.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub struct Shown {
    /// With all in one region: the processing time alone.
    pub near: Gaps,
    /// With the core far from the edge.
    pub far_core: Gaps,
    /// With the client far from the edge.
    pub far_edge: Gaps,
    /// The milliseconds that the allowed number of round trips takes.
    pub round_trips: u64,
}

impl Shown {
    /// Whether both far medians are within the processing time, the allowed round trips and `BUSY_MS`.
    pub fn holds(&self) -> bool {
        let allowed = self.round_trips + self.near.max + BUSY_MS;
        let far = [self.far_core, self.far_edge];
        self.near.count > 0 && far.iter().all(|far| far.count > 0 && far.median <= allowed)
    }
}

/// The result of a multi-region test. Its serialized field names are a stable interface.
#[derive(Debug, Default, Serialize)]
pub struct Report {
    pub seed: u64,
    pub clients: usize,
    /// Acked messages per phase that ran; for the chat phase, its samples.
    pub phases: BTreeMap<&'static str, u64>,
    pub acked: u64,
    /// Deliveries to all subscribers.
    pub delivered: u64,
    /// Acked messages that are missing or altered in the log, or missing at a subscriber.
    pub lost: u64,
    /// Messages stored, acked or delivered twice.
    pub doubled: u64,
    /// Messages that were delivered after a later one.
    pub reordered: u64,
    /// The share of clients that connected to their nearest edge first.
    pub near_edge_ratio: Option<f64>,
    /// The share of a restarted edge's local clients that returned to it in time.
    pub back_ratio: Option<f64>,
    /// From the end of a partition until the partitioned clients were served again.
    pub recovered_ms: BTreeMap<&'static str, Taken>,
    /// From an edge's fault until its clients were served by another edge.
    pub moved_ms: BTreeMap<&'static str, Taken>,
    /// From the end of the handshake until `throng chat` shows the channel.
    pub shown_ms: Option<Shown>,
    /// The ack latency without faults, by the locations of the core and the clients.
    pub ack_ms: BTreeMap<String, Gaps>,
    /// Packets that the proxy dropped.
    pub packets_lost: u64,
    /// The duration of the run.
    pub wall_s: f64,
    /// Disables the time bounds of recoveries and moves, for a busy machine.
    #[serde(skip)]
    pub untimed: bool,
    pub failures: Vec<String>,
}

impl Report {
    /// Records the recovery times after a partition, of clients that are `round_trip` from the core.
    pub fn recovered(&mut self, phase: Phase, round_trip: Duration, times: &[Option<Duration>]) {
        let allowed = round_trip * 2 + Duration::from_millis(RECOVERED_MS_MAX);
        self.recovered_ms.insert(phase.name(), Taken::of(times, allowed));
    }

    /// Records the times that clients took to move to another edge.
    pub fn moved(&mut self, phase: Phase, times: &[Option<Duration>]) {
        let allowed = match phase {
            Phase::LoneEdge => LEFT_MS_MAX,
            _ => KILLED_MS_MAX,
        };
        let taken = Taken::of(times, Duration::from_millis(allowed));
        self.moved_ms.insert(phase.name(), taken);
    }

    /// Describes each phase of `requested` that did not run, and each missed threshold.
    pub fn broken(&self, requested: &[Phase]) -> Vec<String> {
        let mut failures = Vec::new();
        for phase in requested.iter().map(|phase| phase.name()) {
            match self.phases.get(phase) {
                None => failures.push(format!("{phase}: not done")),
                Some(0) => failures.push(format!("{phase}: no message was acked")),
                Some(_) => {}
            }
        }
        if self.lost + self.doubled + self.reordered > 0 {
            failures.push(format!(
                "{} messages lost, {} doubled, {} reordered",
                self.lost, self.doubled, self.reordered
            ));
        }
        for (outcome, all) in [("served again", &self.recovered_ms), ("moved", &self.moved_ms)] {
            for (phase, taken) in all.iter().filter(|(_, taken)| !taken.holds(self.untimed)) {
                failures.push(format!("{phase}: not {outcome} in time: {taken:?}"));
            }
        }
        if self.near_edge_ratio.is_some_and(|near| near < NEAR_MIN) && requested.contains(&Phase::Near) {
            failures.push("clients are not at their nearest edges".to_owned());
        }
        if self.shown_ms.is_some_and(|shown| !shown.holds()) {
            failures.push("chat shows the channel late".to_owned());
        }
        failures
    }

    /// Whether some phase ran, and no failure was recorded.
    pub fn holds(&self) -> bool {
        self.failures.is_empty() && !self.phases.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    fn report() -> Report {
        let mut report = Report {
            near_edge_ratio: Some(0.95),
            ..Report::default()
        };
        for phase in Phase::ALL {
            report.phases.insert(phase.name(), 7);
        }
        report.recovered(Phase::ShortCut, 250 * MS, &[Some(1_500 * MS), Some(3 * MS)]);
        report.moved(Phase::LoneEdge, &[Some(5_000 * MS)]);
        report.moved(Phase::KilledEdge, &[Some(3_000 * MS)]);
        report.shown_ms = Some(Shown {
            near: Gaps::of(&[80 * MS]),
            far_core: Gaps::of(&[630 * MS]),
            far_edge: Gaps::of(&[500 * MS]),
            round_trips: 500,
        });
        report
    }

    #[test]
    fn a_report_fails_on_a_missing_phase_or_a_missed_threshold() {
        let evaluate = |breakage: &dyn Fn(&mut Report)| {
            let mut report = report();
            breakage(&mut report);
            report.failures = report.broken(&Phase::ALL);
            report
        };
        let sound = evaluate(&|_| {});
        assert!(sound.holds(), "{:?}", sound.failures);
        let broken: [&dyn Fn(&mut Report); 11] = [
            &|r| r.phases.retain(|phase, _| *phase != "short-cut"),
            &|r| r.phases.extend([("killed-edge", 0)]),
            &|r| r.lost = 1,
            &|r| r.doubled = 1,
            &|r| r.reordered = 1,
            &|r| r.near_edge_ratio = Some(0.94),
            &|r| r.recovered(Phase::ShortCut, 250 * MS, &[Some(1_501 * MS)]),
            &|r| r.recovered(Phase::LongCut, 250 * MS, &[Some(MS), None]),
            &|r| r.moved(Phase::KilledEdge, &[Some(3_001 * MS)]),
            &|r| r.moved(Phase::LoneEdge, &[]),
            &|r| r.shown_ms.iter_mut().for_each(|shown| shown.far_core.median += 1),
        ];
        for (case, breakage) in broken.iter().enumerate() {
            let report = evaluate(*breakage);
            assert!(
                !report.holds() && report.failures.len() == 1,
                "case {case}: {report:?}"
            );
        }
        assert!(!Report::default().holds(), "nothing was done");
    }

    #[test]
    fn an_untimed_run_accepts_a_late_recovery_but_no_missing_one() {
        let mut report = report();
        report.untimed = true;
        report.recovered(Phase::ShortCut, 250 * MS, &[Some(60_000 * MS)]);
        assert_eq!(report.broken(&Phase::ALL), [""; 0]);
        report.recovered(Phase::ShortCut, 250 * MS, &[Some(MS), None]);
        assert_eq!(report.broken(&Phase::ALL).len(), 1);
    }
}
