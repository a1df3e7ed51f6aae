//! The invariants that every run must satisfy, whatever its faults. Each has its own file.
//!
//! An invariant is a pure function of a finished [`Run`], and checks the clause of `protocol/SPEC.md` that [`ALL`] names. It does not
//! depend on how the run was produced, and reports only certain violations: concurrent operations may take effect in either order.

use std::fmt;

use crate::run::Run;

mod access;
mod acked_survives;
mod answered;
mod archives;
mod ascending;
mod change_rights;
mod changes_fresh;
mod changes_shown;
mod converged;
mod counted;
mod deleted;
mod durable;
mod edits;
mod election_safety;
mod fence_done;
mod fence_reads;
mod fence_sends;
mod fences;
mod fresh_reads;
mod gone;
mod held;
mod hidden;
mod leader_completeness;
mod linearizable;
mod log_matching;
mod mentions;
mod mutes;
mod no_duplicate;
mod no_hole;
mod nothing_invented;
mod once;
mod one_leader;
mod one_order;
mod originals;
mod pages;
mod progress;
mod qualities_shown;
mod quotes_told;
mod refusals;
mod replicas;
mod resume;
mod retention;
mod roles;
mod same_answer;
mod signals;
mod stale_stores;
mod state_machine_safety;
#[cfg(test)]
mod story;
mod targets;
mod ts_reads;
mod unread;
mod within_limits;

type Check = fn(&Run) -> Result<(), Violation>;

/// A named check of a finished run.
#[derive(Clone, Copy)]
pub struct Invariant {
    /// The name of its file.
    pub name: &'static str,
    /// The clause of the specification that it checks.
    pub clause: &'static str,
    /// Returns the first violation.
    pub check: Check,
}

impl fmt::Debug for Invariant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.name, self.clause)
    }
}

/// A violation of an invariant.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Violation {
    /// The index of the event that reveals it; `None` if only the final logs do.
    pub event: Option<usize>,
    /// A description of the actual and the expected behaviour.
    pub text: String,
}

impl Violation {
    fn at(event: usize, text: impl Into<String>) -> Self {
        Self {
            event: Some(event),
            text: text.into(),
        }
    }

    fn at_dump(dump: &crate::dumps::Dump, text: impl Into<String>) -> Self {
        // `dump.event` is the length of the history, so this is the last event before the dump.
        Self {
            event: dump.event.checked_sub(1),
            text: text.into(),
        }
    }

    fn in_logs(text: impl Into<String>) -> Self {
        Self {
            event: None,
            text: text.into(),
        }
    }
}

const fn invariant(name: &'static str, clause: &'static str, check: Check) -> Invariant {
    Invariant { name, clause, check }
}

pub const ALL: &[Invariant] = &[
    invariant("access", "AC-4.4-M3", access::check),
    invariant("acked_survives", "SE-5.1-M2", acked_survives::check),
    invariant("answered", "RQ-4.1-M3", answered::check),
    invariant("archives", "GR-4.2-M7", archives::check),
    invariant("ascending", "SE-5.1-M7", ascending::check),
    invariant("change_rights", "CH-5.2-M2", change_rights::check),
    invariant("changes_fresh", "CH-5.2-M4", changes_fresh::check),
    invariant("changes_shown", "CH-5.2-M4", changes_shown::check),
    invariant("converged", "DL-6.2-M5", converged::check),
    invariant("counted", "QU-5.4-M3", counted::check),
    invariant("deleted", "AC-4.4-M4", deleted::check),
    invariant("durable", "SE-5.1-M2", durable::check),
    invariant("election_safety", "SE-5.1-M2", election_safety::check),
    invariant("fence_done", "RI-4.3-M2", fence_done::check),
    invariant("fence_reads", "EN-6.5-M1", fence_reads::check),
    invariant("fence_sends", "RI-4.3-M2", fence_sends::check),
    invariant("fresh_reads", "SY-6.4-M6", fresh_reads::check),
    invariant("gone", "CH-5.2-M5", gone::check),
    invariant("held", "CA-6.3-M1", held::check),
    invariant("hidden", "HI-5.8-M1", hidden::check),
    invariant("leader_completeness", "SE-5.1-M2", leader_completeness::check),
    invariant("linearizable", "SE-5.1-M7", linearizable::check),
    invariant("log_matching", "SE-5.1-M2", log_matching::check),
    invariant("mentions", "MI-6.6-M1", mentions::check),
    invariant("mutes", "RI-4.3-M3", mutes::check),
    invariant("no_duplicate", "DL-6.2-M3", no_duplicate::check),
    invariant("no_hole", "DL-6.2-M4", no_hole::check),
    invariant("nothing_invented", "SE-5.1-M3", nothing_invented::check),
    invariant("once", "SE-5.1-M3", once::check),
    invariant("one_leader", "SE-5.1-M2", one_leader::check),
    invariant("one_order", "SE-5.1-M7", one_order::check),
    invariant("originals", "QT-5.5-M4", originals::check),
    invariant("pages", "SY-6.4-M1", pages::check),
    invariant("progress", "RQ-4.1-M3", progress::check),
    invariant("qualities_shown", "QU-5.4-M4", qualities_shown::check),
    invariant("quotes_told", "QT-5.5-M3", quotes_told::check),
    invariant("refusals", "GR-4.2-M5", refusals::check),
    invariant("replicas", "SE-5.1-M7", replicas::check),
    invariant("resume", "SU-6.1-M1", resume::check),
    invariant("retention", "RT-5.7-M2", retention::check),
    invariant("same_answer", "SE-5.1-M3", same_answer::check),
    invariant("signals", "SG-5.6-M4", signals::check),
    invariant("stale_stores", "SE-5.1-M2", stale_stores::check),
    invariant("state_machine_safety", "SE-5.1-M7", state_machine_safety::check),
    invariant("targets", "QU-5.4-M5", targets::check),
    invariant("ts_reads", "SY-6.4-M7", ts_reads::check),
    invariant("unread", "UN-5.9-M1", unread::check),
    invariant("within_limits", "RL-8.2-M1", within_limits::check),
];

/// The invariants that a run violates, each with its first violation.
#[must_use]
pub fn broken(run: &Run) -> Vec<(Invariant, Violation)> {
    let verdict = ALL.iter().map(|invariant| (*invariant, (invariant.check)(run)));
    verdict
        .filter_map(|(invariant, verdict)| verdict.err().map(|violation| (invariant, violation)))
        .collect()
}

/// The maximum time for which an edge may serve outdated data: it can be partitioned or down for 2.5 s, and its connections can hang for as
/// long again before it switches to another node. The rest is a margin.
pub(crate) const EDGE_LAG_US: u64 = 7_000_000;

/// A channel's final log. Returns a violation if no replica has one.
fn log(run: &Run, channel: crate::history::Channel) -> Result<&crate::logs::ChannelLog, Violation> {
    run.logs
        .log(channel)
        .ok_or_else(|| Violation::in_logs(format!("no replica has a log of {channel}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_invariant_has_a_unique_name_and_a_clause() {
        let mut names: Vec<&str> = ALL.iter().map(|invariant| invariant.name).collect();
        names.sort_unstable();
        names.dedup();
        assert_eq!(names.len(), ALL.len());
        assert!(ALL.iter().all(|invariant| invariant.clause.contains("-M")));
    }

    #[test]
    fn a_correct_run_violates_no_invariant() {
        let run = story::good().run();
        assert_eq!(
            broken(&run)
                .first()
                .map(|(invariant, violation)| format!("{invariant:?}: {}", violation.text)),
            None
        );
    }
}
