//! What a run measured, and whether it is what users are promised.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;

use super::Phase;
use crate::figures::Gaps;

/// Milliseconds beside two round trips until everybody is served again after a cut.
const RECOVERED_MS_MAX: u64 = 1_000;

/// Milliseconds until clients of an edge without a core are served by another.
const LEFT_MS_MAX: u64 = 5_000;

/// Milliseconds until clients of a killed edge are served by another.
const KILLED_MS_MAX: u64 = 3_000;

/// The share of clients that connect to their nearest edge, at least.
const NEAR_MIN: f64 = 0.95;

/// Milliseconds that a busy machine may add to a chat: one more round trip would add five times as many.
const BUSY_MS: u64 = 50;

/// How long something took for the clients concerned.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub struct Taken {
    /// Clients concerned.
    pub concerned: usize,
    /// Those for whom it came to an end. The figures are theirs.
    pub served: usize,
    /// Milliseconds, in the middle.
    pub median: u64,
    /// Milliseconds, the longest.
    pub max: u64,
    /// Milliseconds that are promised.
    pub allowed: u64,
}

impl Taken {
    /// Of the clients concerned; those without a time were not served.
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

    /// Whether there were clients, and all were served: in time, unless the run is `untimed`.
    pub fn holds(&self, untimed: bool) -> bool {
        self.concerned > 0 && self.served == self.concerned && (untimed || self.max <= self.allowed)
    }
}

/// How long it takes until `throng chat` shows a channel.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub struct Shown {
    /// With everybody in one place: what the processes themselves take.
    pub near: Gaps,
    /// With the core far from the edge.
    pub far_core: Gaps,
    /// With the client far from the edge.
    pub far_edge: Gaps,
    /// Milliseconds of the round trips that are promised beside what the processes take.
    pub round_trips: u64,
}

impl Shown {
    /// Whether chats far away took no longer than that.
    pub fn holds(&self) -> bool {
        let allowed = self.round_trips + self.near.max + BUSY_MS;
        let far = [self.far_core, self.far_edge];
        self.near.count > 0 && far.iter().all(|far| far.count > 0 && far.median <= allowed)
    }
}

/// The report, its fields stable.
#[derive(Debug, Default, Serialize)]
pub struct Report {
    /// The seed.
    pub seed: u64,
    /// Clients of all regions.
    pub clients: usize,
    /// Messages acked in each phase that was done; channels shown in the one of chats.
    pub phases: BTreeMap<&'static str, u64>,
    /// Messages acked.
    pub acked: u64,
    /// Messages handed to readers.
    pub delivered: u64,
    /// Acked messages that are not stored as they were acked, or that a reader did not get.
    pub lost: u64,
    /// Messages stored, acked or handed to a reader twice.
    pub doubled: u64,
    /// Messages that a reader got after a later one.
    pub reordered: u64,
    /// The share of clients that were at their nearest edge after connecting.
    pub near_edge_ratio: Option<f64>,
    /// The share of clients that were back at a killed edge in time after it ran again.
    pub back_ratio: Option<f64>,
    /// From the end of a cut until those who were cut off were served as before.
    pub recovered_ms: BTreeMap<&'static str, Taken>,
    /// From an event until the clients of an edge were served by another.
    pub moved_ms: BTreeMap<&'static str, Taken>,
    /// From the end of the handshake until `throng chat` shows the channel.
    pub shown_ms: Option<Shown>,
    /// From sending to the ack in calm phases, by where the core and the clients are.
    pub ack_ms: BTreeMap<String, Gaps>,
    /// Packets that were lost on purpose.
    pub packets_lost: u64,
    /// Seconds.
    pub wall_s: f64,
    /// Recoveries and moves may take longer than promised, because the machine is busy.
    #[serde(skip)]
    pub untimed: bool,
    /// What is wrong, for people.
    pub failures: Vec<String>,
}

impl Report {
    /// Notes how long the end of a cut took for those concerned, who are a round trip from the core.
    pub fn recovered(&mut self, phase: Phase, round_trip: Duration, times: &[Option<Duration>]) {
        let allowed = round_trip * 2 + Duration::from_millis(RECOVERED_MS_MAX);
        self.recovered_ms.insert(phase.name(), Taken::of(times, allowed));
    }

    /// Notes how long those concerned took to another edge.
    pub fn moved(&mut self, phase: Phase, times: &[Option<Duration>]) {
        let allowed = match phase {
            Phase::LoneEdge => LEFT_MS_MAX,
            _ => KILLED_MS_MAX,
        };
        let taken = Taken::of(times, Duration::from_millis(allowed));
        self.moved_ms.insert(phase.name(), taken);
    }

    /// What does not hold of what was measured, for people.
    pub fn broken(&self, asked: &[Phase]) -> Vec<String> {
        let mut failures = Vec::new();
        for phase in asked.iter().map(|phase| phase.name()) {
            match self.phases.get(phase) {
                None => failures.push(format!("{phase}: not done")),
                Some(0) => failures.push(format!("{phase}: nobody sent anything")),
                Some(_) => {}
            }
        }
        if self.lost + self.doubled + self.reordered > 0 {
            failures.push(format!(
                "{} messages lost, {} doubled, {} reordered",
                self.lost, self.doubled, self.reordered
            ));
        }
        for (what, all) in [("served again", &self.recovered_ms), ("moved", &self.moved_ms)] {
            for (phase, taken) in all.iter().filter(|(_, taken)| !taken.holds(self.untimed)) {
                failures.push(format!("{phase}: not {what} in time: {taken:?}"));
            }
        }
        if self.near_edge_ratio.is_some_and(|near| near < NEAR_MIN) && asked.contains(&Phase::Near) {
            failures.push("clients are not at their nearest edges".to_owned());
        }
        if self.shown_ms.is_some_and(|shown| !shown.holds()) {
            failures.push("chat shows the channel late".to_owned());
        }
        failures
    }

    /// Whether everything was done that was asked for, and every promise kept.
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
    fn a_report_holds_only_if_everything_was_done_and_kept() {
        let judged = |breakage: &dyn Fn(&mut Report)| {
            let mut report = report();
            breakage(&mut report);
            report.failures = report.broken(&Phase::ALL);
            report
        };
        let sound = judged(&|_| {});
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
            let report = judged(*breakage);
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
