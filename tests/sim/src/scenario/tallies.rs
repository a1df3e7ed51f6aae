//! The results of a scenario's checks, counted by subject.

use std::collections::BTreeMap;

use super::Findings;
use crate::net::Us;

/// All checks so far.
#[derive(Debug, Default)]
pub(super) struct Tallies(BTreeMap<&'static str, Tally>);

#[derive(Debug, Default)]
struct Tally {
    checked: u64,
    wrong: u64,
    first_wrong: Option<String>,
}

impl Tallies {
    /// Counts a check of something that happened at `at`. `seen` describes it if it fails.
    pub fn check(&mut self, subject: &'static str, at: Us, holds: bool, seen: impl FnOnce() -> String) {
        self.count(subject, at, (!holds).then(seen));
    }

    /// The non-generic part of `check`, which has over a hundred callers.
    fn count(&mut self, subject: &'static str, at: Us, failure: Option<String>) {
        let tally = self.0.entry(subject).or_default();
        tally.checked += 1;
        if let Some(seen) = failure {
            let text = format!("at {at} us: {seen}");
            tracing::debug!("WRONG {subject} {text}");
            tally.wrong += 1;
            tally.first_wrong.get_or_insert(text);
        }
    }

    /// Adds one measurement per subject.
    pub fn report(self, findings: &mut Findings) {
        for (subject, tally) in self.0 {
            let first = tally.first_wrong.map(|text| format!("; first {text}"));
            let (checked, wrong, first) = (tally.checked, tally.wrong, first.unwrap_or_default());
            findings.check(
                wrong == 0,
                format!("{subject}: {checked} checked, {wrong} wrong{first}"),
            );
        }
    }
}
