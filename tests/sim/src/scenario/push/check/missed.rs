//! Liveness: once a provider's rounds have drained, every message that must notify a device was shown or counted in a push.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use throng_protocol::push::RoundKind;
use throng_protocol::sort;

use super::{PAGE_AGE, Shown, Streams, rank};
use crate::net::Us;
use crate::scenario::kit::Tallies;
use crate::scenario::push::episodes::PAUSE_APPLIES;
use crate::scenario::push::journal::{Journal, Message, Op};
use crate::scenario::push::layout::{Device, Group, Room, Token};
use crate::scenario::push::rules::{REASONS, Truth, View};

/// A property of a due message.
type Case = (&'static str, fn(&Due<'_>) -> bool);

const CASES: [Case; 9] = [
    ("by name", |due| due.kind == RoundKind::Named && due.is_mention),
    ("by name in a private channel", |due| {
        due.kind == RoundKind::Named && due.is_mention && due.message.draft.channel.1 == Room::Private
    }),
    ("to a target", |due| !due.message.draft.targets.is_empty()),
    ("to everybody", |due| {
        due.kind == RoundKind::Wide && due.message.edited.all
    }),
    ("to a role", |due| {
        due.kind == RoundKind::Wide && due.message.edited.role
    }),
    ("to a user group", |due| {
        due.kind == RoundKind::Wide && due.message.edited.user_group
    }),
    ("by an edit", |due| *due.period.start() == due.message.edit.began),
    ("by default", |due| {
        due.kind == RoundKind::Ordinary && due.message.draft.channel.0 == Group::Team
    }),
    ("to a follower", |due| {
        let channel = due.message.draft.channel;
        due.kind == RoundKind::Ordinary && channel.0 != Group::Team && channel.1 != Room::Special
    }),
];

/// A message that must notify a device.
#[derive(Debug)]
struct Due<'a> {
    message: &'a Message,
    kind: RoundKind,
    is_mention: bool,
    /// The time of its push.
    period: RangeInclusive<Us>,
}

pub(super) fn check(journal: &Journal, devices: &[Device], streams: &Streams<'_>, tallies: &Tallies) {
    let (mut due_cases, mut withheld) = ([0; CASES.len()], [0; REASONS.len()]);
    // Re-checks may be lost with a leader, so an episode without faults checks them.
    let messages = journal
        .messages
        .iter()
        .filter(|message| message.draft.channel.0 != Group::Desk);
    for device in devices.iter().filter(|device| device.token == Token::Valid) {
        let mut dues: BTreeMap<_, Vec<Due<'_>>> = BTreeMap::new();
        for message in messages.clone() {
            if let Some(due) = due(journal, device, message) {
                for (count, (_, applies)) in due_cases.iter_mut().zip(CASES) {
                    *count += usize::from(applies(&due));
                }
                let key = (device.index, message.draft.channel.thread(), due.kind);
                dues.entry(key).or_default().push(due);
            } else if let Some(reason) = only_reason(journal, device, message) {
                withheld[reason] += 1;
            }
        }
        for (key, dues) in dues {
            assign(
                device,
                dues,
                streams.get(&key).map_or(&[], Vec::as_slice),
                tallies,
            );
        }
    }
    for ((name, _), count) in CASES.iter().zip(due_cases) {
        tallies.count(&format!("due {name}"), count);
    }
    for (reason, count) in REASONS.iter().zip(withheld) {
        tallies.count(&format!("withheld only as {reason}"), count);
    }
}

/// The first drain of a device's provider after a time.
fn deadline(journal: &Journal, device: &Device, after: Us) -> Option<Us> {
    let mut drains = journal.drains.iter();
    let (_, at) = drains.find(|(provider, at)| *provider == device.provider && *at > after)?;
    Some(*at)
}

fn due<'a>(journal: &'a Journal, device: &Device, message: &'a Message) -> Option<Due<'a>> {
    let seen_by = |op: Op| {
        let end = deadline(journal, device, op.acked)?;
        Some((
            View::new(journal, message, device.user, op.began..end)?,
            op.began..=end,
        ))
    };
    let certain = |view: &View<'_>, period| {
        let kind = RoundKind::ALL
            .into_iter()
            .find(|kind| view.notifies(*kind) == Truth::Yes)?;
        let is_mention = view.is_mention() == Truth::Yes;
        Some(Due {
            message,
            kind,
            is_mention,
            period,
        })
    };
    let (view, period) = seen_by(message.sent)?;
    certain(&view, period).or_else(|| {
        let (mut view, period) = seen_by(message.edit)?;
        view.edited = Truth::No;
        let was_ordinary = view.is_kind(RoundKind::Ordinary) == Truth::Yes;
        view.edited = Truth::Yes;
        certain(&view, period).filter(|due| was_ordinary && due.is_mention)
    })
}

/// The index of the one reason against a push, if it certainly held when the round ran and no other did.
fn only_reason(journal: &Journal, device: &Device, message: &Message) -> Option<usize> {
    let began = message.sent.began;
    let pause = journal.pauses.iter().find(|(provider, paused)| {
        *provider == device.provider && (paused.start + PAUSE_APPLIES..paused.end).contains(&began)
    });
    let earliest = pause.map_or(began, |(_, paused)| paused.end - PAGE_AGE);
    let period = earliest..deadline(journal, device, message.sent.acked)?;
    let conditions = View::new(journal, message, device.user, period)?.conditions();
    let is_only = conditions.iter().filter(|holds| **holds != Truth::Yes).count() == 1;
    conditions.iter().position(|holds| is_only && *holds == Truth::No)
}

/// Assigns each due message to an accepted push that shows it, or counts it among its `more`.
///
/// A push counts only messages below the shown one. Taking the messages from the top, each with its earliest possible push, therefore
/// finds an assignment if there is one.
fn assign(device: &Device, mut dues: Vec<Due<'_>>, stream: &[Shown<'_>], tallies: &Tallies) {
    let accepted = stream.iter().filter(|shown| shown.attempt.is_accepted());
    let mut pushes: Vec<_> = accepted
        .map(|shown| (shown, shown.attempt.notification.more))
        .collect();
    sort::sort_by_key(&mut dues, |due| Reverse(rank(due.is_mention, due.message)));
    for due in dues {
        let is_timely = |shown: &Shown<'_>| due.period.contains(&shown.attempt.at);
        let is_shown = pushes
            .iter()
            .any(|(shown, _)| is_timely(shown) && shown.message.id == due.message.id);
        let counting = pushes.iter_mut().find(|(shown, left)| {
            // Messages of different channels may have the same timestamp.
            let is_below =
                rank(due.is_mention, due.message) <= rank(shown.attempt.notification.mention, shown.message);
            !is_shown && *left > 0 && is_below && is_timely(shown)
        });
        let is_counted = counting.map(|(_, left)| *left -= 1).is_some();
        tallies.check("due pushes", *due.period.start(), is_shown || is_counted, || {
            format!("{device:?} misses {due:?}")
        });
    }
}
