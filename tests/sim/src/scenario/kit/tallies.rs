//! The results of a scenario's checks, counted by subject, and the cases without which a run proves too little.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::net::Us;
use crate::scenario::Findings;

/// All checks so far. Clones share them.
#[derive(Debug, Default, Clone)]
pub struct Tallies(Arc<Mutex<Counts>>);

#[derive(Debug, Default)]
struct Counts {
    checks: BTreeMap<&'static str, Tally>,
    cases: BTreeMap<String, usize>,
}

#[derive(Debug, Default)]
struct Tally {
    checked: u64,
    wrong: u64,
    first_wrong: Option<String>,
}

impl Tallies {
    /// Counts a check of something that happened at `at`. `seen` describes it if it fails.
    pub fn check(&self, subject: &'static str, at: Us, holds: bool, seen: impl FnOnce() -> String) {
        self.record(subject, at, (!holds).then(seen));
    }

    /// The non-generic part of `check`, which has over a hundred callers.
    fn record(&self, subject: &'static str, at: Us, failure: Option<String>) {
        let checks = &mut self.0.lock().checks;
        let tally = checks.entry(subject).or_default();
        tally.checked += 1;
        if let Some(seen) = failure {
            let text = format!("at {at} us: {seen}");
            tracing::debug!("WRONG {subject} {text}");
            tally.wrong += 1;
            tally.first_wrong.get_or_insert(text);
        }
    }

    pub fn has_failed(&self) -> bool {
        self.0.lock().checks.values().any(|tally| tally.wrong > 0)
    }

    /// Adds occurrences of a case. The run fails if they sum to zero.
    pub fn count(&self, case: &str, occurrences: usize) {
        *self.0.lock().cases.entry(case.to_owned()).or_default() += occurrences;
    }

    /// Fails the run unless each of these cases is counted.
    pub fn require(&self, cases: &[&str]) {
        cases.iter().for_each(|case| self.count(case, 0));
    }

    /// Adds one measurement per subject and per case.
    pub fn report(&self, findings: &mut Findings) {
        let counts = std::mem::take(&mut *self.0.lock());
        for (subject, tally) in counts.checks {
            let first = tally.first_wrong.map(|text| format!("; first {text}"));
            let (checked, wrong, first) = (tally.checked, tally.wrong, first.unwrap_or_default());
            findings.check(
                wrong == 0,
                format!("{subject}: {checked} checked, {wrong} wrong{first}"),
            );
        }
        for (case, count) in counts.cases {
            findings.check(count > 0, format!("{case}: {count}"));
        }
    }
}
