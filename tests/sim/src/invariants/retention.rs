//! Retention removes only the oldest entries, never too early, and permanently. Every page reports the oldest entry and is complete from
//! there, deliveries skip only removed entries, a change to a removed message has no content, and idempotency keys stay in use. By the end
//! of the run, every entry that is due for removal is gone.

use std::collections::BTreeMap;

use throng_protocol::cluster::EntryKind;
use throng_protocol::ids::{ClientMessageId, Seq, Ts};

use super::fences::departures;
use super::{Violation, log};
use crate::history::{Anchor, Answer, Ask, BodyHash, Channel, Direction, From, Page, Seen, Start, User};
use crate::logs::ChannelLog;
use crate::places::{KEPT, Placing};
use crate::run::{Asked, Run, Stretch};
use crate::world::RETAINED;

mod rules;

use rules::{Rule, not_too_early};

/// The `Hole` number of a change whose message was removed by retention.
const GONE: u8 = 3;

pub(super) fn check(run: &Run) -> Result<(), Violation> {
    let log = log(run, RETAINED)?;
    let entries = entries(run, log)?;
    keys_stay_used(run)?;
    let rules = Rule::all(run);
    for (asked, channel, page) in run.all_pages() {
        if channel != RETAINED {
            continue;
        }
        let verdict = check_page(asked.ask, page)
            .and_then(|()| not_too_early(&rules, &entries, (page.oldest, page.head), asked.answered_us()));
        verdict.map_err(|why| {
            let event = asked.answer_event();
            Violation::at(event, format!("{} was given {page:?}: {why}", asked.client))
        })?;
        if page.oldest > log.oldest || page.head > log.head {
            let text = format!(
                "a page has {}..={}, the log ends as {}..={}",
                page.oldest, page.head, log.oldest, log.head
            );
            return Err(Violation::at(asked.event, text));
        }
    }
    for (asked, _, page) in run.originals().filter(|(_, channel, _)| *channel == RETAINED) {
        if page.entries.iter().any(|entry| entry.seq < page.oldest) {
            let text = format!("{} was shown a removed entry: {page:?}", asked.client);
            return Err(Violation::at(asked.event, text));
        }
    }
    for stretch in &run.retained {
        check_stretch(run, log, stretch)?;
    }
    let last = run.history.events().last();
    let ended_us = last.map_or(0, |event| event.at_us);
    let head = Seq(log.head.0 - exempt(log));
    let end = not_too_early(&rules, &entries, (log.oldest, head), ended_us);
    end.map_err(|why| Violation::in_logs(format!("{RETAINED} begins with {}: {why}", log.oldest)))?;
    all_gone(run, log)
}

/// Whether retention has removed a message by the end of a run.
pub(super) fn is_gone(run: &Run, channel: Channel, seq: Seq) -> bool {
    channel == RETAINED && run.logs.log(channel).is_some_and(|log| seq < log.oldest)
}

/// The fields that identify an entry.
type Identity = (User, ClientMessageId, BodyHash, Ts);

fn identity(seen: &Seen) -> Identity {
    (seen.sender, seen.key, seen.hash, seen.ts)
}

/// The entry at each known seq. All acks, pages and deliveries must agree on it, and so must the final log if it retains the entry.
fn entries(run: &Run, log: &ChannelLog) -> Result<BTreeMap<Seq, Identity>, Violation> {
    let mut known: BTreeMap<Seq, Identity> = BTreeMap::new();
    let kept = log.entries.iter().filter(|stored| stored.seen.seq >= log.oldest);
    known.extend(kept.map(|stored| (stored.seen.seq, identity(&stored.seen))));
    if known.len() as u64 != log.head.next().0 - log.oldest.0 {
        let text = format!(
            "{RETAINED} has {} entries from {} to {}",
            known.len(),
            log.oldest,
            log.head
        );
        return Err(Violation::in_logs(text));
    }
    let mut observed = Vec::new();
    for ((channel, user, key), hash, asked) in run.all_sends() {
        if let (RETAINED, Some(Answer::Acked { seq, ts, .. })) = (channel, asked.answer()) {
            observed.push((asked.event, *seq, (user, key, hash, *ts)));
        }
    }
    for (asked, _, page) in run.all_pages().filter(|(_, channel, _)| *channel == RETAINED) {
        observed.extend(
            page.entries
                .iter()
                .map(|seen| (asked.event, seen.seq, identity(seen))),
        );
    }
    for delivery in run.retained.iter().flat_map(|stretch| &stretch.deliveries) {
        observed.push((delivery.event, delivery.entry.seq, identity(&delivery.entry)));
    }
    for (event, seq, entry) in observed {
        let first = match seq > log.head {
            true => None,
            false => Some(*known.entry(seq).or_insert(entry)),
        };
        if first != Some(entry) {
            let text = format!("entry {seq} of {RETAINED} is {entry:?}, and was {first:?} elsewhere");
            return Err(Violation::at(event, text));
        }
    }
    Ok(known)
}

/// An idempotency key always gets the same seq, even after its entry is removed.
fn keys_stay_used(run: &Run) -> Result<(), Violation> {
    let mut places = BTreeMap::new();
    for ((channel, user, key), _, asked) in run.all_sends() {
        if let (RETAINED, Some(Answer::Acked { seq, .. })) = (channel, asked.answer()) {
            let first = places.entry((user, key)).or_insert(*seq);
            if first != seq {
                let text = format!("{:?} is entry {first} of {RETAINED}, and {seq}", asked.ask);
                return Err(Violation::at(asked.event, text));
            }
        }
    }
    Ok(())
}

/// A page is a contiguous range of retained entries next to its anchor.
fn check_page(ask: Ask, page: &Page) -> Result<(), &'static str> {
    if page.oldest > page.head.next() {
        return Err("its oldest entry is after its head");
    }
    let seqs: Vec<Seq> = page.entries.iter().map(|entry| entry.seq).collect();
    if seqs.windows(2).any(|pair| pair[1] != pair[0].next()) {
        return Err("it has a gap");
    }
    if seqs
        .first()
        .is_some_and(|first| *first < page.oldest || page.prev.next() != *first)
    {
        return Err("it begins before the oldest entry, or names another before its first");
    }
    let of_gone = |shown: &&crate::changes::Shown| shown.target != Seq(0) && shown.target < page.oldest;
    let is_hole = |shown: &crate::changes::Shown| shown.hole == GONE && shown.content == BodyHash::of(b"");
    if !page.shown.iter().filter(of_gone).all(is_hole) {
        return Err("it has content of a removed message");
    }
    let Ask::Page {
        anchor: Anchor::Seq(anchor),
        direction,
        ..
    } = ask
    else {
        return Ok(());
    };
    let (first, last) = match direction {
        Direction::After => (anchor.next().max(page.oldest), page.head),
        Direction::Before if anchor == Seq(0) || anchor > page.head => (page.oldest, page.head),
        Direction::Before => (page.oldest, Seq(anchor.0 - 1)),
    };
    let beside = match direction {
        Direction::After => seqs.first() == Some(&first),
        Direction::Before => seqs.last() == Some(&last),
    };
    if first <= last && !beside {
        return Err("it does not begin beside its anchor, or with the oldest entry");
    }
    if first > last && !seqs.is_empty() {
        return Err("there is nothing beside its anchor");
    }
    Ok(())
}

/// Checks that a subscription's deliveries have no gaps, and start at the requested position unless retention, a fence or a lagging edge
/// explains a different start.
fn check_stretch(run: &Run, log: &ChannelLog, stretch: &Stretch) -> Result<(), Violation> {
    let mut last = stretch.at.seq;
    for delivery in &stretch.deliveries {
        if delivery.entry.seq != last.next() || delivery.prev != last {
            let text = format!(
                "{} had {last} of {RETAINED} and was given {} with prev {}",
                stretch.client, delivery.entry.seq, delivery.prev
            );
            return Err(Violation::at(delivery.event, text));
        }
        last = delivery.entry.seq;
    }
    let is_gone = stretch.at.seq < log.oldest;
    let user = stretch.client.user();
    let was_out = || departures(run, RETAINED.group(), user).any(|end| end.at_us <= stretch.began_us);
    let asked = match stretch.from {
        Some(From::Start) => Some(Seq(0)),
        Some(From::Position(position)) => Some(position.seq),
        _ => None,
    };
    let fine = match (stretch.start, asked) {
        // A reset is justified only if retention has removed entries or the user was out of the group.
        (None, _) => is_gone || was_out(),
        (Some(Start::Resumed), Some(asked)) => stretch.at.seq == asked,
        (Some(Start::FullRetention), Some(asked)) => stretch.at.seq > asked && is_gone,
        (Some(Start::FullRetention), None) => is_gone,
        (Some(Start::FullFence), _) => was_out(),
        (Some(Start::FullAhead), Some(asked)) => stretch.at.seq <= asked,
        (Some(Start::Head), Some(_)) | (Some(Start::FullEpoch), _) => false,
        (Some(Start::Head | Start::Resumed | Start::FullAhead), None) => true,
    };
    if !fine {
        let text = format!(
            "{} asked for {RETAINED} from {:?} and got {:?} after {}; the final log begins with {}",
            stretch.client, stretch.from, stretch.start, stretch.at.seq, log.oldest
        );
        return Err(Violation::at(stretch.event, text));
    }
    Ok(())
}

/// The number of retained entries that do not count towards the limit: notices about quoted messages and, from cluster version 5, changes.
fn exempt(log: &ChannelLog) -> u64 {
    let is_exempt = |seq: Seq, kind: u8| match log.exempt_from != Seq(0) && seq >= log.exempt_from {
        true => kind != EntryKind::Message.number(),
        false => kind == EntryKind::Quoted.number(),
    };
    let kept = log.entries.iter().filter(|stored| stored.seen.seq >= log.oldest);
    kept.filter(|stored| is_exempt(stored.seen.seq, stored.shown.kind))
        .count() as u64
}

/// Checks that the final retention limit has been enforced by the end of the run, whichever node leads the shard by then.
fn all_gone(run: &Run, log: &ChannelLog) -> Result<(), Violation> {
    // Skip the check if the last retention pass has not reached the durable state yet.
    let newest = run
        .logs
        .copies(RETAINED)
        .max_by_key(|(replica, _)| replica.applied);
    if newest.is_some_and(|(replica, _)| replica.sweep_waits) {
        return Ok(());
    }
    let decided = run.ops.values().filter(|asked| {
        let retains = matches!(
            asked.ask,
            Ask::Place {
                placing: Placing::Retain { .. },
                ..
            }
        );
        retains && asked.may_have_happened()
    });
    let decided: Vec<&Asked> = decided.collect();
    let Some(last) = decided.iter().max_by_key(|asked| asked.at_us) else {
        return Ok(());
    };
    let (Ask::Place { placing, .. }, Some(Answer::Fenced { .. })) = (last.ask, last.answer()) else {
        return Ok(());
    };
    let (Placing::Retain { entries, .. }, true) = (placing, placing == KEPT) else {
        return Ok(());
    };
    // An earlier setting that failed or overlapped the last one may have taken effect after it.
    let alone = decided.iter().all(|other| {
        let is_over =
            matches!(other.answer(), Some(Answer::Fenced { .. })) && other.answered_us() < last.at_us;
        other.op == last.op || is_over
    });
    if alone && log.oldest.0.saturating_add(entries) <= log.head.0 - exempt(log) {
        let text = format!(
            "{RETAINED} keeps {entries} entries, and has {} to {}",
            log.oldest, log.head
        );
        return Err(Violation::in_logs(text));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::story::{D0, D1, EPOCH, MESSAGE, Story, position, seen};
    use super::*;
    use crate::changes::Shown;
    use crate::history::{Host, Sub, What};

    /// Six messages of user 1, of which those from `oldest` on are retained.
    fn story(decided: &[Placing], oldest: u64) -> Story {
        let mut story = Story::new();
        for placing in decided {
            let (channel, placing) = (RETAINED, *placing);
            story.governed(Ask::Place { channel, placing });
        }
        (1..=6).for_each(|seq| sent(&mut story, seq, seq));
        let kept: Vec<_> = (oldest..=6).map(|seq| (seen(User(1), seq), MESSAGE)).collect();
        story.stored_in(RETAINED, &kept);
        for replica in &mut story.logs.replicas {
            let log = &mut replica.channels[usize::from(RETAINED.0)];
            (log.oldest, log.head) = (Seq(oldest), Seq(6));
        }
        story
    }

    fn sent(story: &mut Story, key: u64, seq: u64) {
        let op = story.send_in(RETAINED, D1, key);
        story.acked(D1, op, seq, false);
    }

    fn number(entries: u64) -> Placing {
        Placing::Retain { entries, age_ms: 0 }
    }

    #[test]
    fn removing_too_many_or_too_few_entries_is_a_violation() {
        assert_eq!(story(&[], 1).check_with(check), Ok(()));
        assert_eq!(story(&[number(3)], 4).check_with(check), Ok(()));
        assert!(story(&[], 2).check_with(check).is_err(), "no retention was set");
        assert!(story(&[number(3)], 5).check_with(check).is_err(), "one too many");
        assert!(
            story(&[number(2), number(4)], 4).check_with(check).is_err(),
            "two were enough before there were any"
        );
        assert_eq!(story(&[KEPT], 1).check_with(check), Ok(()));
        // A ninth entry may be left only if it is a change from cluster version 5.
        let (message, change) = (EntryKind::Message, EntryKind::Delete);
        for (ninth, exempt_from, fine) in [
            (message, 0, false),
            (message, 9, false),
            (change, 0, false),
            (change, 9, true),
        ] {
            let mut left = story(&[KEPT], 1);
            for replica in &mut left.logs.replicas {
                let log = &mut replica.channels[usize::from(RETAINED.0)];
                let more = (7..=9).map(|seq| crate::logs::Stored {
                    seen: seen(User(1), seq),
                    shown: MESSAGE,
                    index: 10 * seq,
                });
                log.entries.extend(more);
                log.entries[8].shown.kind = ninth.number();
                (log.head, log.exempt_from) = (Seq(9), Seq(exempt_from));
            }
            assert_eq!(left.check_with(check).is_ok(), fine, "{ninth:?} {exempt_from}");
        }
    }

    #[test]
    fn the_key_of_a_removed_entry_must_still_deduplicate() {
        for (seq, fine) in [(1, true), (6, false)] {
            let mut story = story(&[number(3)], 4);
            sent(&mut story, 1, seq);
            assert_eq!(story.check_with(check).is_ok(), fine, "{seq}");
        }
    }

    #[test]
    fn a_page_must_start_at_the_oldest_entry_and_have_no_removed_content() {
        let hole = Shown {
            kind: 2,
            target: Seq(1),
            hole: GONE,
            content: BodyHash::of(b""),
            ..Shown::default()
        };
        let seen_still = Shown { hole: 0, ..hole };
        for (oldest, first, shown, fine) in [
            (4, 4, MESSAGE, true),
            (4, 4, hole, true),
            (4, 4, seen_still, false),
            (4, 5, MESSAGE, false),
            (4, 3, MESSAGE, false),
            // The page reports more removed entries than the final log.
            (5, 5, MESSAGE, false),
        ] {
            let mut story = story(&[number(3)], 4);
            let op = story.ask_page(RETAINED, D0, (Anchor::Seq(Seq(1)), Direction::After));
            let page = Page {
                epoch: EPOCH,
                prev: Seq(first - 1),
                head: Seq(6),
                oldest: Seq(oldest),
                entries: (first..=6).map(|seq| seen(User(1), seq)).collect(),
                shown: (first..=6).map(|_| shown).collect(),
            };
            story.answer(D0, op, Answer::Page(page));
            assert_eq!(
                story.check_with(check).is_ok(),
                fine,
                "{oldest} {first} {shown:?}"
            );
        }
    }

    #[test]
    fn deliveries_may_skip_only_removed_entries() {
        for (start, at, first, fine) in [
            (Start::FullRetention, 3, 4, true),
            (Start::FullRetention, 4, 5, false),
            (Start::Resumed, 0, 1, true),
            (Start::Resumed, 3, 4, false),
            (Start::Resumed, 0, 2, false),
            (Start::FullFence, 3, 4, false),
            (Start::Head, 6, 7, false),
        ] {
            let mut story = story(&[number(3)], 4);
            let (sub, channel, from) = (Sub(1), RETAINED, From::Start);
            let op = story.ask(D0, Ask::Subscribe { sub, channel, from });
            let (at, head) = (position(at), Seq(6));
            story.answer(D0, op, Answer::Subscribed { start, at, head });
            if first <= 6 {
                story.delivered(D0, 1, first - 1, seen(User(1), first));
            }
            assert_eq!(story.check_with(check).is_ok(), fine, "{start:?} {at:?} {first}");
        }
        for (to, fine) in [(3, true), (4, false)] {
            let mut story = story(&[number(3)], 4);
            let (sub, channel, from) = (Sub(1), RETAINED, From::Start);
            let op = story.ask(D0, Ask::Subscribe { sub, channel, from });
            let (start, at, head) = (Start::Resumed, position(0), Seq(6));
            story.answer(D0, op, Answer::Subscribed { start, at, head });
            let (from, to) = (at, position(to));
            story.event(Host::Client(D0), What::Reset { sub, from, to });
            assert_eq!(story.check_with(check).is_ok(), fine, "{to:?}");
        }
    }
}
