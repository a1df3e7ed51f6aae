//! After a recall or deletion is acked, later requests get no content of the message or of its earlier changes. This holds at once for
//! reads, and for deliveries once the edge must have learned of the removal.

use std::collections::BTreeMap;

use throng_protocol::ids::Seq;

use super::{EDGE_LAG_US, Violation};
use crate::changes::Shown;
use crate::history::{Answer, Ask, Channel, Client, Host, What};
use crate::run::{Run, Sighting};

pub(super) fn check(run: &Run) -> Result<(), Violation> {
    // This maps each recalled or deleted message to the time of the first ack of its removal.
    let mut gone: BTreeMap<(Channel, Seq), u64> = BTreeMap::new();
    for asked in run.ops.values() {
        if let (Ask::Change { channel, change, .. }, Some(Answer::Acked { .. })) = (asked.ask, asked.answer())
            && change.deed.ends()
        {
            let known = gone.entry((channel, change.target.seq)).or_insert(u64::MAX);
            *known = asked.answered_us().min(*known);
        }
    }
    let asked = asked_us(run);
    for sighting in run.sightings() {
        let Shown { target, hole, .. } = sighting.shown;
        let message = if target == Seq(0) {
            sighting.entry.seq
        } else {
            target
        };
        let asked_us = asked.get(&sighting.event).copied().unwrap_or_default();
        let gone_us = gone.get(&(sighting.channel, message));
        let delivered = matches!(run.history.events()[sighting.event].what, What::Delivered { .. });
        let lag_us = if delivered { EDGE_LAG_US } else { 0 };
        if hole == 0 && gone_us.is_some_and(|gone_us| gone_us.saturating_add(lag_us) < asked_us) {
            return Err(found(&sighting, message));
        }
    }
    Ok(())
}

fn found(sighting: &Sighting, message: Seq) -> Violation {
    let text = format!(
        "{} asked for {} after message {message} was gone, and was shown entry {} as {:?}",
        sighting.client, sighting.channel, sighting.entry.seq, sighting.shown
    );
    Violation::at(sighting.event, text)
}

/// Maps the index of each event that carries entries to the time at which they were requested. For a delivery, that is the later of
/// the subscription's request and the start of the delivering connection.
fn asked_us(run: &Run) -> BTreeMap<usize, u64> {
    let read = run.pages().chain(run.reads());
    let read = read.filter_map(|(asked, ..)| Some((asked.answers.first()?.1, asked.at_us)));
    let mut all: BTreeMap<usize, u64> = read.collect();
    let deliveries = run.stretches.iter().flat_map(|stretch| {
        let events = stretch.deliveries.iter().map(|delivery| delivery.event);
        events.map(|event| (event, stretch.asked_us))
    });
    all.extend(deliveries);
    let mut connected: BTreeMap<(Client, u32), u64> = BTreeMap::new();
    for (event, at) in run.history.events().iter().enumerate() {
        let Host::Client(client) = at.host else { continue };
        match at.what {
            What::Connected { connection, .. } => drop(connected.insert((client, connection), at.at_us)),
            // Connection numbers restart after a crash.
            What::Crash => connected.retain(|(of, _), _| *of != client),
            What::Delivered { connection, .. } => {
                let back_us = connected.get(&(client, connection)).copied().unwrap_or_default();
                if let Some(asked_us) = all.get_mut(&event) {
                    *asked_us = back_us.max(*asked_us);
                }
            }
            _ => {}
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::super::story::{C0, D1, D2, MESSAGE, Story, real_message};
    use super::*;
    use crate::changes::Deed;
    use crate::history::{From, Seen, Start, User};

    /// A story in which message 1 of user 1 is recalled by entry 2.
    fn recalled() -> (Story, Seen) {
        let mut story = Story::new();
        let (message, shown) = real_message(User(1), 1);
        story.stored(&[(message, shown)]);
        story.changed(D1, 2, (User(1), 1), Deed::Recall);
        (story, message)
    }

    #[test]
    fn a_page_after_a_recall_must_have_no_content_of_the_message() {
        for (hole, fine) in [(1, true), (0, false)] {
            let (mut story, message) = recalled();
            story.paged(D2, &[(message, Shown { hole, ..MESSAGE })]);
            assert_eq!(story.check_with(check).is_ok(), fine);
            let (mut story, _) = recalled();
            let change = Shown {
                kind: 2,
                target: Seq(1),
                hole,
                ..MESSAGE
            };
            story.paged(D2, &[(real_message(User(1), 3).0, change)]);
            assert_eq!(story.check_with(check).is_ok(), fine, "a change before it");
        }
    }

    #[test]
    fn a_delivery_is_dated_by_its_subscription_or_its_last_reconnect() {
        let follow = |story: &mut Story| story.subscribed(D2, 1, From::Start, (Start::Resumed, 0));
        for (wait_us, fine) in [(EDGE_LAG_US, false), (0, true)] {
            let (mut later, message) = recalled();
            later.wait(wait_us);
            follow(&mut later);
            later.delivered(D2, 1, 0, message);
            assert_eq!(later.check_with(check).is_ok(), fine, "{wait_us}");
        }
        for back in [false, true] {
            let mut story = Story::new();
            let (message, shown) = real_message(User(1), 1);
            story.stored(&[(message, shown)]);
            follow(&mut story);
            story.changed(D1, 2, (User(1), 1), Deed::Recall);
            story.wait(EDGE_LAG_US);
            if back {
                let (edge, connection) = (1, 1);
                story.event(Host::Client(D2), What::Connected { edge, connection });
            }
            story.delivered(D2, 1, 0, message);
            assert_eq!(story.check_with(check).is_ok(), !back, "of channel {C0}");
        }
    }
}
