//! A deleted channel accepts no writes or reads, and edges stop serving it once they must have learned of the deletion. A new channel with
//! the same name has none of the old entries, and loses none of its own. No record of the deleted channel remains.

use std::collections::{BTreeMap, BTreeSet};

use throng_protocol::ids::{ClientMessageId, Epoch, Seq, Ts};

use super::roles::{Switch, of};
use super::{EDGE_LAG_US, Violation};
use crate::history::{Answer, Ask, BodyHash, Page, Seen, User};
use crate::places::Placing;
use crate::run::{Run, Stretch};
use crate::world::FLEETING;

pub(super) fn check(run: &Run) -> Result<(), Violation> {
    let there = there(run);
    for asked in run.ops.values().filter(|asked| names(asked.ask)) {
        let (from_us, to_us) = asked.span();
        let deleted_since = |from_us: u64| there.is(false, false, (from_us, to_us));
        let wrong = match asked.answer() {
            Some(Answer::Acked { .. } | Answer::Page(_)) => deleted_since(from_us),
            Some(Answer::Subscribed { .. }) => deleted_since(from_us.saturating_sub(EDGE_LAG_US)),
            _ => false,
        };
        if wrong {
            let text = format!("{FLEETING} was deleted, and {:?} was answered", asked.ask);
            return Err(Violation::at(asked.event, text));
        }
    }
    let observed = observed(run);
    nothing_mixed(run, &observed)?;
    nothing_old(run, &observed)?;
    run.fleeting.iter().try_for_each(without_gaps)?;
    nothing_left(run)
}

/// Whether a request concerns [`FLEETING`] and the channel may have been missing at some time in the span.
pub(super) fn may_lack(run: &Run, ask: Ask, span: (u64, u64)) -> bool {
    names(ask) && !there(run).is(true, true, span)
}

/// The operations that create and delete the channel.
fn there(run: &Run) -> Switch<'_> {
    let asked = |wanted: Placing| {
        of(
            run,
            move |ask, _| matches!(ask, Ask::Place { channel: FLEETING, placing } if placing == wanted),
        )
    };
    Switch {
        on: asked(Placing::Create),
        off: asked(Placing::Delete),
    }
}

fn names(ask: Ask) -> bool {
    match ask {
        Ask::Send { channel, .. }
        | Ask::Subscribe { channel, .. }
        | Ask::Page { channel, .. }
        | Ask::Place { channel, .. } => channel == FLEETING,
        _ => false,
    }
}

/// The fields that identify an entry.
type Identity = (User, ClientMessageId, BodyHash, Ts);

/// An entry as a client observed it.
struct ShownEntry {
    event: usize,
    /// The observation must reflect every operation that completed before this time.
    asked_us: u64,
    /// The time by which the entry certainly existed.
    known_us: u64,
    place: (Epoch, Seq),
    entry: Identity,
}

/// All entries of the channel in acks, pages and deliveries.
fn observed(run: &Run) -> Vec<ShownEntry> {
    let identity = |seen: &Seen| (seen.sender, seen.key, seen.hash, seen.ts);
    let mut observed = Vec::new();
    for asked in run.ops.values() {
        let (asked_us, known_us, event) = (asked.at_us, asked.answered_us(), asked.event);
        let entries = match (asked.ask, asked.answer()) {
            (
                Ask::Send {
                    channel: FLEETING,
                    key,
                    hash,
                },
                Some(Answer::Acked { epoch, seq, ts, .. }),
            ) => vec![((*epoch, *seq), (asked.client.user(), key, hash, *ts))],
            (
                Ask::Page {
                    channel: FLEETING, ..
                },
                Some(Answer::Page(Page { epoch, entries, .. })),
            ) => entries
                .iter()
                .map(|seen| ((*epoch, seen.seq), identity(seen)))
                .collect(),
            _ => Vec::new(),
        };
        observed.extend(entries.into_iter().map(|(place, entry)| ShownEntry {
            event,
            asked_us,
            known_us,
            place,
            entry,
        }));
    }
    for stretch in &run.fleeting {
        observed.extend(stretch.deliveries.iter().map(|delivery| ShownEntry {
            event: delivery.event,
            // A delivery comes from the edge, whose view may lag by up to `EDGE_LAG_US`.
            asked_us: stretch.asked_us.saturating_sub(EDGE_LAG_US),
            known_us: delivery.at_us,
            place: (delivery.epoch, delivery.entry.seq),
            entry: identity(&delivery.entry),
        }));
    }
    observed
}

/// Checks that each position names only one entry, however often the channel is recreated, and that the final log has every entry
/// that was observed in its epoch.
fn nothing_mixed(run: &Run, observed: &[ShownEntry]) -> Result<(), Violation> {
    let mut known: BTreeMap<(Epoch, Seq), Identity> = BTreeMap::new();
    for ShownEntry {
        event, place, entry, ..
    } in observed
    {
        let first = known.entry(*place).or_insert(*entry);
        if first != entry {
            let text = format!("{place:?} of {FLEETING} is {entry:?}, and was {first:?} elsewhere");
            return Err(Violation::at(*event, text));
        }
    }
    let Some(log) = run.logs.log(FLEETING) else {
        return Ok(());
    };
    let places = log.entries.iter().map(|stored| stored.seen.seq.0);
    if !places.eq(1..=log.head.0) {
        return Err(Violation::in_logs(format!("{FLEETING} has gaps: {log:?}")));
    }
    for ((epoch, seq), entry) in known.range((log.epoch, Seq(0))..) {
        let stored = log.at(*seq).map(|stored| stored.seen);
        let stored = stored.map(|seen| (seen.sender, seen.key, seen.hash, seen.ts));
        if *epoch != log.epoch || stored != Some(*entry) {
            let text = format!(
                "{entry:?} was at {seq} of epoch {epoch} of {FLEETING}, where {stored:?} is in epoch {}",
                log.epoch
            );
            return Err(Violation::in_logs(text));
        }
    }
    Ok(())
}

/// A request that starts after a deletion returns no entry from before it.
fn nothing_old(run: &Run, observed: &[ShownEntry]) -> Result<(), Violation> {
    let mut since_us: BTreeMap<Epoch, u64> = BTreeMap::new();
    for ShownEntry { place, known_us, .. } in observed {
        let since = since_us.entry(place.0).or_insert(*known_us);
        *since = (*known_us).min(*since);
    }

    let there = there(run);
    let done = there.off.iter().filter(|end| end.is_fenced_everywhere());
    let deleted: Vec<(u64, u64)> = done.map(|end| end.span()).collect();
    for ShownEntry {
        event,
        asked_us,
        place,
        entry,
        ..
    } in observed
    {
        let since_us = since_us.get(&place.0).copied().unwrap_or_default();
        let over = |(from_us, to_us): &(u64, u64)| since_us < *from_us && to_us < asked_us;
        if deleted.iter().any(over) {
            let text = format!("{entry:?} was shown, which was deleted with an earlier {FLEETING}");
            return Err(Violation::at(*event, text));
        }
    }
    Ok(())
}

/// Deliveries are consecutive and stay in one epoch.
fn without_gaps(stretch: &Stretch) -> Result<(), Violation> {
    let mut reached = stretch.at;
    for delivery in &stretch.deliveries {
        if (delivery.epoch, delivery.prev) != (reached.epoch, reached.seq)
            || delivery.entry.seq != reached.seq.next()
        {
            let text = format!("{:?} had {reached:?} and was given {delivery:?}", stretch.client);
            return Err(Violation::at(delivery.event, text));
        }
        reached.seq = delivery.entry.seq;
    }
    Ok(())
}

/// No record outlives its channel. Unless a shard is still deleting or has a non-empty outbox, no deleted channel stays registered for
/// notices about quoted messages.
fn nothing_left(run: &Run) -> Result<(), Violation> {
    for replica in &run.logs.replicas {
        if let Some(orphan) = replica.remains.orphans.first() {
            let text = format!(
                "node {} has records of a channel that shard {} has not: {orphan}",
                replica.node, replica.shard
            );
            return Err(Violation::in_logs(text));
        }
    }
    let newest = run.logs.newest();
    if newest.iter().any(|replica| replica.remains.is_busy) {
        return Ok(());
    }
    let there: BTreeSet<_> = newest
        .iter()
        .flat_map(|replica| &replica.remains.channels)
        .collect();
    let mut observed = newest.iter().flat_map(|replica| &replica.remains.told);
    match observed.find(|channel| !there.contains(channel)) {
        None => Ok(()),
        Some(gone) => Err(Violation::in_logs(format!(
            "channel {gone} is deleted, but still registered for notices"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::super::refusals;
    use super::super::story::{D0, D1, Story, keyed, page, seen};
    use super::*;
    use crate::history::{Anchor, Direction};
    use crate::remains::Remains;
    use throng_protocol::code::Code;
    use throng_protocol::ids::ChannelNumber;

    fn place(story: &mut Story, placing: Placing) {
        let channel = FLEETING;
        story.governed(Ask::Place { channel, placing });
    }

    /// Sends a message with `key`, which is acked as the first entry of `epoch`.
    fn sent(story: &mut Story, key: u64, epoch: u32) {
        let op = story.send_in(FLEETING, D1, key);
        let answer = Answer::Acked {
            epoch: Epoch(epoch),
            seq: Seq(1),
            ts: seen(D1.user(), 1).ts,
            repeat: false,
        };
        story.answer(D1, op, answer);
    }

    /// Reads a page of `epoch` whose only entry has `key`.
    fn paged(story: &mut Story, key: u64, epoch: u32) {
        let op = story.ask_page(FLEETING, D0, (Anchor::Seq(Seq(0)), Direction::After));
        let page = Page {
            epoch: Epoch(epoch),
            ..page(0, 1, &[keyed(D1.user(), 1, key)])
        };
        story.answer(D0, op, Answer::Page(page));
    }

    /// A story in which the channel has no final log.
    fn story() -> Story {
        let mut story = Story::new();
        for replica in &mut story.logs.replicas {
            replica.channels.retain(|log| log.channel != FLEETING);
        }
        story
    }

    #[test]
    fn a_deleted_channel_must_refuse_sends_and_an_existing_one_must_not() {
        for (steps, fine) in [
            (&[][..], true),
            (&[Placing::Delete], false),
            (&[Placing::Delete, Placing::Create], true),
        ] {
            let mut written = story();
            steps.iter().for_each(|step| place(&mut written, *step));
            sent(&mut written, 1, 1);
            assert_eq!(written.check_with(check).is_ok(), fine, "{steps:?}");
            let mut refused = story();
            refused.join(D1);
            steps.iter().for_each(|step| place(&mut refused, *step));
            let op = refused.send_in(FLEETING, D1, 1);
            refused.refused(D1, op, Code::ChannelUnknown.number(), false);
            assert_eq!(refused.check_with(refusals::check).is_ok(), !fine, "{steps:?}");
        }
    }

    #[test]
    fn a_recreated_channel_must_not_return_old_entries() {
        for (key, epoch, fine) in [(2, 2, true), (1, 1, false), (1, 2, false)] {
            let mut story = story();
            sent(&mut story, 1, 1);
            place(&mut story, Placing::Delete);
            place(&mut story, Placing::Create);
            sent(&mut story, 2, 2);
            paged(&mut story, key, epoch);
            assert_eq!(story.check_with(check).is_ok(), fine, "{key} {epoch}");
        }
    }

    #[test]
    fn leftovers_of_a_deleted_channel_are_violations() {
        let orphan = Remains {
            orphans: vec!["an entry".to_owned()],
            ..Remains::default()
        };
        let observed = Remains {
            told: [ChannelNumber(9)].into(),
            ..Remains::default()
        };
        let busy = Remains {
            is_busy: true,
            ..observed.clone()
        };
        for (remains, fine) in [
            (Remains::default(), true),
            (orphan, false),
            (observed, false),
            (busy, true),
        ] {
            let mut story = story();
            for replica in &mut story.logs.replicas {
                replica.remains = remains.clone();
            }
            assert_eq!(story.check_with(check).is_ok(), fine, "{remains:?}");
        }
    }
}
