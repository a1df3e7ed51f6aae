//! Windows are kept, and pushes are repeated only after faults and within the bound.

use std::collections::BTreeMap;

use super::{PAGE_AGE, Shown, Streams};
use crate::net::Us;
use crate::scenario::kit::Tallies;
use crate::scenario::push::journal::{Journal, Op, Outcome};
use crate::scenario::push::layout::Token;
use crate::scenario::push::{MS, SECOND, rules};

/// The most pushes of one worker that its successors repeat.
const REPEATS_MAX: usize = 2_000;

/// The drift of one clock during a window.
const DRIFT: Us = 20 * MS;

pub(super) fn check(journal: &Journal, streams: &Streams<'_>, tallies: &Tallies) {
    let (mut repeats, mut windows) = (BTreeMap::<u64, usize>::new(), 0);
    for ((_, thread, kind), stream) in streams {
        let window = Us::from(thread.0.window_s(*kind)) * SECOND;
        let (mut by_message, mut last) = (BTreeMap::<usize, &Shown<'_>>::new(), None);
        let delivered =
            |shown: &&Shown<'_>| shown.attempt.is_accepted() || shown.attempt.outcome == Outcome::Unanswered;
        for shown in stream.iter().filter(delivered) {
            let (attempt, message) = (shown.attempt, shown.message);
            let first = by_message.insert(message.id, shown);
            if let Some(first) = first {
                if first.attempt.worker != attempt.worker {
                    *repeats
                        .entry(first.attempt.worker.min(attempt.worker))
                        .or_default() += 1;
                }
                // A user who has lost a role may be mentioned anew by an edit.
                let seat = journal.seats.get(&(thread.0, attempt.device.user));
                let is_new = message.edit != Op::NEVER && seat.is_some_and(|seat| seat.change != Op::NEVER);
                tallies.check(
                    "causes of repeats",
                    attempt.at,
                    is_new || is_interrupted(journal, first, shown),
                    || format!("first at {} us: {}", first.attempt.at, shown.describe()),
                );
            }
            // Re-checks ignore windows.
            if let Some(last) = last.replace(shown)
                && window > 0
                && attempt.device.token != Token::Busy
            {
                windows += 1;
                tallies.check(
                    "windows",
                    attempt.at,
                    keeps_window(journal, last, shown, window),
                    || format!("after {:?}: {}", last.attempt, shown.describe()),
                );
            }
        }
    }
    for (worker, count) in &repeats {
        tallies.check("repeats per takeover", 0, *count <= REPEATS_MAX, || {
            format!("{count} of worker {worker}")
        });
    }
    let merged = journal
        .attempts
        .iter()
        .filter(|attempt| attempt.notification.more > 0);
    let most = repeats.into_values().max().unwrap_or(0);
    tallies.count("most repeats after a takeover", most);
    tallies.count("pushes after a window", windows);
    tallies.count("pushes for several messages", merged.count());
    tallies.count("failed batches", journal.failures.len());
}

/// Whether a takeover or a failed batch may have made the round of `first` send again.
fn is_interrupted(journal: &Journal, first: &Shown<'_>, second: &Shown<'_>) -> bool {
    let (first, second) = (first.attempt, second.attempt);
    let between = first.at.saturating_sub(PAGE_AGE)..second.at;
    let mut failures = journal.failures.iter();
    first.worker != second.worker
        || failures.any(|(provider, at)| *provider == first.device.provider && between.contains(at))
}

fn keeps_window(journal: &Journal, first: &Shown<'_>, second: &Shown<'_>, window: Us) -> bool {
    let (from, to) = (first.attempt.at, second.attempt.at);
    let is_same_round = second.message.sent.began < from && is_interrupted(journal, first, second);
    let is_one_clock = first.attempt.worker == second.attempt.worker && !journal.had_faults(from..to);
    let tolerance = if is_one_clock {
        DRIFT
    } else {
        rules::skew(journal, to)
    };
    is_same_round || to - from + tolerance >= window
}
