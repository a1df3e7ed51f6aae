//! Withdrawals concern only obsolete notifications, never overwrite a newer one, and arrive unless there are faults.

use std::collections::BTreeMap;

use throng_protocol::sort;
use throng_push::Withdrawal;

use super::{Shown, Streams};
use crate::net::Us;
use crate::scenario::kit::Tallies;
use crate::scenario::push::SECOND;
use crate::scenario::push::episodes::PAUSE_APPLIES;
use crate::scenario::push::journal::{Attempt, Journal, Op};
use crate::scenario::push::layout::WITHDRAWING;

/// A withdrawal follows within this time and a twentieth of the notification's age: the checks, and two slow batches.
const WITHIN: Us = 14 * SECOND;

/// The pushes and the withdrawals for one device and collapse id, each in the order of time.
#[derive(Default)]
struct Slot<'a> {
    pushes: Vec<Shown<'a>>,
    withdrawals: Vec<&'a Attempt>,
}

pub(super) fn check(journal: &Journal, streams: &Streams<'_>, tallies: &Tallies) {
    let mut slots = BTreeMap::<_, Slot<'_>>::new();
    for shown in streams.values().flatten() {
        let key = (shown.attempt.device.index, &shown.attempt.collapse_id);
        slots.entry(key).or_default().pushes.push(*shown);
    }
    for withdrawal in &journal.withdrawals {
        let key = (withdrawal.device.index, &withdrawal.collapse_id);
        slots.entry(key).or_default().withdrawals.push(withdrawal);
    }
    let count = |reason: Withdrawal, count| tallies.count(&format!("withdrawn as {}", reason.name()), count);
    count(Withdrawal::Read, 0);
    count(Withdrawal::Removed, 0);
    for slot in slots.values_mut() {
        sort::sort_by_key(&mut slot.pushes, |shown| shown.attempt.at);
        for withdrawal in &slot.withdrawals {
            check_allowed(journal, slot, withdrawal, tallies);
        }
        for (at, shown) in slot.pushes.iter().enumerate() {
            let Some((reason, deadline)) = deadline(journal, shown) else {
                continue;
            };
            // The order of two pushes at the same time is unknown.
            let mut others = slot.pushes.iter().enumerate().filter(|(other, _)| *other != at);
            let is_timely = |attempt: &Attempt| (shown.attempt.at..=deadline).contains(&attempt.at);
            let is_later =
                |attempt: &Attempt| attempt.is_accepted() && attempt.answered > shown.attempt.answered;
            let has_arrived = slot.withdrawals.iter().any(|withdrawal| is_timely(withdrawal));
            count(reason, usize::from(has_arrived));
            let is_gone = has_arrived
                || others.any(|(_, other)| {
                    other.attempt.at <= deadline && (is_timely(other.attempt) || is_later(other.attempt))
                });
            tallies.check("due withdrawals", deadline, is_gone, || shown.describe());
        }
    }
}

fn check_allowed(journal: &Journal, slot: &Slot<'_>, withdrawal: &Attempt, tallies: &Tallies) {
    let (at, notification) = (withdrawal.at, &withdrawal.notification);
    let describe = || format!("{withdrawal:?}");
    // A deposed worker does not know the pushes of its successor.
    let is_known =
        |shown: &&Shown<'_>| shown.attempt.worker == withdrawal.worker || !journal.had_faults(at..at);
    let known = slot.pushes.iter().filter(is_known);
    let overtakes = |shown: &Shown<'_>| (at..withdrawal.answered).contains(&shown.attempt.at);
    let is_overtaken = known
        .clone()
        .any(|shown| shown.attempt.worker == withdrawal.worker && overtakes(shown));
    tallies.check("order of withdrawals", at, !is_overtaken, describe);

    // A push that has failed leaves the earlier notification on the device.
    let known = known.filter(|shown| shown.attempt.is_accepted());
    let newest_at = known
        .clone()
        .map(|shown| shown.attempt.at)
        .filter(|sent| *sent <= at)
        .max();
    let withdrawn = known
        // A slow provider may have accepted a push after one that was sent later.
        .filter(|shown| {
            shown.attempt.at <= at && newest_at.is_some_and(|newest| newest <= shown.attempt.answered)
        })
        .find(|shown| {
            notification.message.as_ref().is_some_and(|message| {
                (&message.channel, message.position) == (&shown.pushed.channel, shown.pushed.position)
            })
        });
    tallies.check(
        "withdrawals of the newest push",
        at,
        withdrawn.is_some(),
        describe,
    );
    let Some(shown) = withdrawn else { return };

    let is_repeat = |other: &&Attempt| {
        other.is_accepted() && other.worker == withdrawal.worker && (shown.attempt.at..at).contains(&other.at)
    };
    tallies.check(
        "single withdrawals",
        at,
        !slot.withdrawals.iter().any(is_repeat),
        describe,
    );
    let has_cause = match notification.withdrawal {
        Some(Withdrawal::Read) => {
            read(journal, shown).began <= at && shown.attempt.notification.more_channels <= 1
        }
        _ => removal(journal, shown).began <= at,
    };
    let is_allowed = has_cause && withdrawal.device.provider == WITHDRAWING;
    tallies.check("causes of withdrawals", at, is_allowed, describe);
    // Each text ends with the id of its message.
    let has_text = format!("{notification:?}").contains(&format!(" of {}", shown.message.id));
    tallies.check("withdrawals without text", at, !has_text, describe);
}

/// The time by which a push must be withdrawn, unless a newer one replaces it.
fn deadline(journal: &Journal, shown: &Shown<'_>) -> Option<(Withdrawal, Us)> {
    let (attempt, read, removal) = (shown.attempt, read(journal, shown), removal(journal, shown));
    let (reason, acked) = match read.acked < removal.acked {
        true => (Withdrawal::Read, read.acked),
        false => (Withdrawal::Removed, removal.acked),
    };
    if acked == Us::MAX || !attempt.is_accepted() || attempt.device.provider != WITHDRAWING {
        return None;
    }
    let from = acked.max(attempt.answered);
    let deadline = from + (from - attempt.at) / 20 + WITHIN;
    let is_paused = journal.pauses.iter().any(|(provider, paused)| {
        *provider == WITHDRAWING && paused.start <= deadline && from <= paused.end + PAUSE_APPLIES
    });
    let is_lost = journal.had_faults(attempt.at..deadline)
        || journal
            .claims
            .iter()
            .any(|at| (attempt.at..deadline).contains(at));
    let may_stay = attempt.notification.more > 0 && read.began <= deadline;
    (!is_paused && !is_lost && !may_stay).then_some((reason, deadline))
}

/// The first read of a shown message by the device's user.
fn read(journal: &Journal, shown: &Shown<'_>) -> Op {
    let reads = journal
        .reads
        .get(&(shown.message.draft.channel, shown.attempt.device.user));
    let covering = reads
        .into_iter()
        .flatten()
        .filter(|(read, _)| shown.pushed.position.seq <= read.seq);
    covering.map(|(_, op)| *op).fold(Op::NEVER, first)
}

fn removal(journal: &Journal, shown: &Shown<'_>) -> Op {
    first(
        shown.message.recall,
        journal.deletion(shown.message.draft.channel),
    )
}

/// The period in which the first of two requests has taken effect.
fn first(one: Op, other: Op) -> Op {
    Op {
        began: one.began.min(other.began),
        acked: one.acked.min(other.acked),
    }
}
