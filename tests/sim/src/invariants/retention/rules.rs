//! The retention settings of a run, and the periods in which each may have been in force.

use std::collections::BTreeMap;

use throng_protocol::ids::{Seq, Ts};

use super::super::roles::ends_us;
use super::Identity;
use crate::history::{Answer, Ask};
use crate::host::EPOCH_MS;
use crate::places::Placing;
use crate::run::{Asked, Key, Run};
use crate::world::RETAINED;

/// The maximum time by which a leader's clock may be ahead: the largest jump plus some drift. That clock determines the age of entries.
const AHEAD_MS: u64 = 2_050;

/// A retention setting, and the period in which it may have been in force.
pub(super) struct Rule {
    from_us: u64,
    until_us: u64,
    /// An upper bound on the log's head at `until_us`.
    head: Seq,
    entries: u64,
    age_ms: u64,
}

impl Rule {
    /// All settings that may have taken effect. Each ends when a later one has completed.
    pub fn all(run: &Run) -> Vec<Self> {
        let decided = run.ops.values().filter_map(|asked| match asked.ask {
            Ask::Place {
                placing: Placing::Retain { entries, age_ms },
                ..
            } if asked.may_have_happened() => Some((asked, entries, age_ms)),
            _ => None,
        });
        let decided: Vec<(&Asked, u64, u64)> = decided.collect();
        // The first attempt with a key may be the stored one, whichever attempt got the ack.
        let mut first_us: BTreeMap<Key, u64> = BTreeMap::new();
        for (key, _, asked) in run.all_sends() {
            let first = first_us.entry(key).or_insert(asked.at_us);
            *first = asked.at_us.min(*first);
        }
        let mut sent_us: BTreeMap<Seq, u64> = BTreeMap::new();
        for (key, _, asked) in run.all_sends() {
            if let (RETAINED, Some(Answer::Acked { seq, .. })) = (key.0, asked.answer()) {
                sent_us.insert(*seq, first_us[&key]);
            }
        }
        let rule = |(asked, entries, age_ms): &(&Asked, u64, u64)| {
            let later = decided.iter().map(|(later, ..)| *later);
            let later = later.filter(|later| later.is_fenced_everywhere() && later.at_us > ends_us(asked));
            let until_us = later.map(Asked::answered_us).min().unwrap_or(u64::MAX);
            let next = sent_us.iter().find(|(_, at_us)| **at_us > until_us);
            Self {
                from_us: asked.at_us,
                until_us,
                head: next.map_or(Seq(u64::MAX), |(seq, _)| Seq(seq.0 - 1)),
                entries: *entries,
                age_ms: *age_ms,
            }
        };
        decided.iter().map(rule).collect()
    }

    /// Whether this setting permits removing entry `gone` by `at_us`, when the log ends at `head`. Its timestamp may be unknown.
    fn lets_go(&self, (gone, ts): (u64, Option<Ts>), head: Seq, at_us: u64) -> bool {
        let now_ms = EPOCH_MS + self.until_us.min(at_us) / 1_000 + AHEAD_MS;
        let old = |ts: Ts| ts.millis().saturating_add(self.age_ms) <= now_ms;
        let by_number = self.entries > 0 && gone.saturating_add(self.entries) <= self.head.min(head).0;
        // An entry that no client observed has an unknown age, so it may have expired.
        let by_age = self.age_ms > 0 && ts.is_none_or(old);
        self.from_us <= at_us && (by_number || by_age)
    }
}

/// Checks that some setting permitted removing the entry before `oldest` by `at_us`.
pub(super) fn not_too_early(
    rules: &[Rule],
    entries: &BTreeMap<Seq, Identity>,
    (oldest, head): (Seq, Seq),
    at_us: u64,
) -> Result<(), &'static str> {
    let Some(gone) = oldest.0.checked_sub(1).filter(|gone| *gone > 0) else {
        return Ok(());
    };
    let ts = entries.get(&Seq(gone)).map(|(_, _, _, ts)| *ts);
    match rules.iter().any(|rule| rule.lets_go((gone, ts), head, at_us)) {
        true => Ok(()),
        false => Err("the entry before it was to be kept"),
    }
}
