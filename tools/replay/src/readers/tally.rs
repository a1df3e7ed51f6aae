//! Coverage counters for the rules of unread counts: the `unread_cases` object of the report.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::collect::CollectTree as _;

/// A reason.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Case {
    /// The user's own and uncounted messages never count.
    OwnOrUncounted,
    /// Messages that were recalled or deleted for all count until then.
    Removed,
    /// What retention has removed does not count.
    Retention,
    /// Messages for some count for these alone.
    Targeted,
    /// What a user has hidden does not count for this user.
    Hidden,
    /// Where the user has read nothing yet, what came after the user got in counts.
    NotReadYet,
    /// What came while the user was out does not count.
    CameBack,
    /// Nothing counts where the user does not get in.
    NoAccess,
    /// A mention by name counts. This and the following cases are reported with the badges only.
    ByName,
    /// A mention of the user's role counts.
    ByRole,
    /// A mention of everybody counts.
    Everybody,
    /// A message that mentions everybody and the user counts as a mention by name.
    EverybodyAndName,
    /// An edit has added or removed a mention.
    Edited,
}

/// The cases of `--unread-cases`, with their names in the report.
const ALL: [(Case, &str); 8] = [
    (Case::OwnOrUncounted, "own_or_uncounted"),
    (Case::Removed, "removed"),
    (Case::Retention, "retention"),
    (Case::Targeted, "targeted"),
    (Case::Hidden, "hidden"),
    (Case::NotReadYet, "not_read_yet"),
    (Case::CameBack, "came_back"),
    (Case::NoAccess, "no_access"),
];

/// The cases that one answer has met.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Cases(u16);

impl Cases {
    /// One alone.
    pub fn of(case: Case) -> Self {
        Self(1 << case as u8)
    }

    /// Adds one.
    pub fn insert(&mut self, case: Case) {
        self.0 |= Self::of(case).0;
    }

    /// Whether a case is among them.
    pub fn contains(self, case: Case) -> bool {
        self.0 & Self::of(case).0 != 0
    }
}

/// How many checks met each case.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Tally(pub BTreeMap<&'static str, u64>);

impl Default for Tally {
    fn default() -> Self {
        Self(ALL.iter().map(|(_, name)| (*name, 0)).collect_tree())
    }
}

impl Tally {
    /// Counts a check.
    pub fn add(&mut self, cases: Cases) {
        for (case, name) in ALL {
            *self.0.entry(name).or_default() += u64::from(cases.contains(case));
        }
    }

    /// A case that no check has met.
    pub fn unmet(&self) -> Option<&'static str> {
        let mut cases = self.0.iter();
        cases.find_map(|(name, checks)| (*checks == 0).then_some(*name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_check_counts_for_each_case_that_it_met() {
        let mut tally = Tally::default();
        let mut cases = Cases::of(Case::Hidden);
        cases.insert(Case::Targeted);
        tally.add(cases);
        tally.add(Cases::of(Case::Hidden));
        assert_eq!(
            (tally.0["hidden"], tally.0["targeted"], tally.0["removed"]),
            (2, 1, 0)
        );
        assert_eq!(tally.unmet(), Some("came_back"));
        for (case, _) in ALL {
            tally.add(Cases::of(case));
        }
        assert_eq!(tally.unmet(), None);
    }
}
