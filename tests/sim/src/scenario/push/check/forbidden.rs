//! Safety: every push is allowed, and has the right content and id.

use std::collections::BTreeMap;

use super::{PAGE_AGE, Shown, Streams};
use crate::scenario::kit::Tallies;
use crate::scenario::push::episodes::PAUSE_APPLIES;
use crate::scenario::push::journal::{Content, Journal, Message};
use crate::scenario::push::layout::Token;
use crate::scenario::push::rules::{REASONS, Truth, View};

pub(super) fn check(journal: &Journal, streams: &Streams<'_>, tallies: &Tallies) {
    let (mut ids, mut owners) = (BTreeMap::new(), BTreeMap::new());
    for shown in streams.values().flatten() {
        let (attempt, notification) = (shown.attempt, &shown.attempt.notification);
        let (at, describe) = (attempt.at, || shown.describe());
        let Some(view) = view(journal, shown, shown.message) else {
            tallies.check("allowed pushes", at, false, || {
                format!("never a member: {}", describe())
            });
            continue;
        };
        tallies.check(
            "allowed pushes",
            at,
            view.notifies(notification.kind) != Truth::No,
            || {
                let failed = view.conditions().iter().position(|holds| *holds == Truth::No);
                format!(
                    "{}: {}",
                    failed.map_or("other kind", |failed| REASONS[failed]),
                    describe()
                )
            },
        );
        tallies.check(
            "pushes to members only",
            at,
            view.is_member() != Truth::No,
            describe,
        );
        let is_right = view.is_mention().allows(notification.mention) && has_right_text(shown, view.edited);
        tallies.check("contents", at, is_right, describe);

        let owner = (shown.message.draft.channel.thread(), notification.mention);
        let id = &attempt.collapse_id;
        let is_stable = *ids.entry(owner).or_insert(id) == id && *owners.entry(id).or_insert(owner) == owner;
        tallies.check("stable ids", at, is_stable, describe);

        let is_paused = journal.pauses.iter().any(|(provider, paused)| {
            *provider == attempt.device.provider && (paused.start + PAUSE_APPLIES..paused.end).contains(&at)
        });
        tallies.check("pauses", at, !is_paused, describe);

        // A re-check counts messages from before a drain.
        if notification.more > 0 && attempt.device.token != Token::Busy {
            let most = more_max(journal, shown);
            tallies.check(
                "counts of more messages",
                at,
                notification.more as usize <= most,
                || format!("at most {most}: {}", describe()),
            );
        }
    }
}

/// A message as the round of a push may have seen it.
fn view<'a>(journal: &'a Journal, shown: &Shown<'_>, message: &'a Message) -> Option<View<'a>> {
    let at = shown.attempt.at;
    View::new(
        journal,
        message,
        shown.attempt.device.user,
        at.saturating_sub(PAGE_AGE)..at,
    )
}

fn has_right_text(shown: &Shown<'_>, edited: Truth) -> bool {
    let (message, attempt) = (shown.message, shown.attempt);
    let text = |edited| match (message.draft.content, edited) {
        (Content::Binary, _) | (Content::PushText, true) => None,
        (Content::PushText, false) => Some(message.push_text()),
        _ => Some(message.body(edited)),
    };
    let is_version = |is_edited: bool| {
        let text = text(is_edited);
        let is_in_body = text
            .as_ref()
            .is_some_and(|text| attempt.notification.body.contains(text));
        match attempt.device.hides_previews {
            true => shown.pushed.text.is_none() && !is_in_body,
            false => is_in_body == text.is_some() && shown.pushed.text == text,
        }
    };
    (edited.allows(false) && is_version(false)) || (edited.allows(true) && is_version(true))
}

/// The other messages since the provider's last drain that a push may stand for.
fn more_max(journal: &Journal, shown: &Shown<'_>) -> usize {
    let (attempt, thread) = (shown.attempt, shown.message.draft.channel.thread());
    let drains = journal.drains.iter().rev();
    let drained = drains.filter(|(provider, at)| *provider == attempt.device.provider && *at < attempt.at);
    let since = drained.map(|(_, at)| *at).max().unwrap_or(0);
    let others = journal.messages.iter().filter(|other| {
        other.settled() > since
            && other.sent.began <= attempt.at
            && other.draft.channel.thread() == thread
            && other.id != shown.message.id
    });
    let views = others.filter_map(|other| view(journal, shown, other));
    views
        .filter(|view| view.notifies(attempt.notification.kind) != Truth::No)
        .count()
}
