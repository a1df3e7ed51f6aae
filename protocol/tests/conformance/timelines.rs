//! The vectors of a client's timeline: sequences of frames, with the timeline's state after each.

use serde_json::{Value, json};
use throng_protocol::block::{Block, BlockVersions, ChangedBlock};
use throng_protocol::cluster::Hole;
use throng_protocol::ids::{ChannelNumber, Epoch, Seq, Ts, UserId};
use throng_protocol::message::{
    Annotated, AnnotationMap, Deliver, Entry, Mentions, Message, MessageOptions, Page, Skipped, Start,
    Subscribed, Versions,
};
use throng_protocol::model::Annotations;
use throng_protocol::timeline::{Skip, StaleRange, Timeline, TimelineSlot, starts_at_head};

use super::json::{fields, hex, keys, long, qualities, values};
use super::receiving::skipped;
use super::samples::{channel, entry, group};
use super::support::at;

const CHANNEL: ChannelNumber = ChannelNumber(7);
const MODIFY: u8 = 2;
const RECALL: u8 = 3;
const DELETE: u8 = 4;
const EXPAND: u8 = 5;

/// An incoming frame and, if it answers a revalidation, the stale range that was requested.
pub struct Step(Message, Option<StaleRange>);

/// A named sequence of steps.
pub type Sample = (&'static str, Vec<Step>);

fn deliver(prev: u64, entries: Vec<Entry>) -> Step {
    let deliver = Deliver {
        channel: CHANNEL,
        epoch: Epoch(1),
        prev: Seq(prev),
        entries,
        oldest: Seq(0),
    };
    Step(deliver.into(), None)
}

fn page(prev: u64, head: u64, entries: Vec<Entry>) -> Step {
    let page = Page {
        request: 3,
        channel: CHANNEL,
        epoch: Epoch(1),
        prev: Seq(prev),
        head: Seq(head),
        entries,
        oldest: Seq(1),
    };
    Step(page.into(), None)
}

/// Sets `oldest`, the oldest retained entry, if the step is a page.
fn kept_from(oldest: u64, step: Step) -> Step {
    match step {
        Step(Message::Page(page), of) => {
            let oldest = Seq(oldest);
            Step(Page { oldest, ..page }.into(), of)
        }
        step => step,
    }
}

fn stale(from: u64, to: u64, since: u64) -> Option<StaleRange> {
    Some(StaleRange {
        from: Seq(from),
        to: Seq(to),
        since: Seq(since),
    })
}

fn change(seq: u64, kind: u8, target: u64, version: u64) -> Entry {
    Entry {
        kind,
        target: Seq(target),
        version: Seq(version),
        ..entry(seq, b"")
    }
}

fn modify(seq: u64, target: u64, version: u64, body: &'static [u8]) -> Entry {
    Entry {
        body: entry(seq, body).body,
        ..change(seq, MODIFY, target, version)
    }
}

fn ended(hole: Hole, entry: Entry) -> Entry {
    let hole = hole.number();
    Entry { hole, ..entry }
}

fn expand(seq: u64, target: u64, version: u64, set: &[(&str, &str)], removed: &[&str]) -> Entry {
    let pair = |(key, value): &(&str, &str)| ((*key).to_owned(), (*value).to_owned());
    Entry {
        expansion: set.iter().map(pair).collect(),
        removed: removed.iter().map(|key| (*key).to_owned()).collect(),
        ..change(seq, EXPAND, target, version)
    }
}

fn mentioning(name: &str, entry: Entry) -> Entry {
    let mentions = Mentions {
        users: vec![UserId::new(name).expect("valid")],
        ..Mentions::default()
    };
    let qualities = MessageOptions {
        mentions,
        ..MessageOptions::default()
    };
    Entry {
        qualities: qualities.boxed(),
        ..entry
    }
}

/// Gives an entry a content type, and excludes it from unread counts.
fn uncounted(entry: Entry) -> Entry {
    let qualities = MessageOptions {
        content_type: "note".to_owned(),
        uncounted: true,
        ..MessageOptions::default()
    };
    Entry {
        qualities: qualities.boxed(),
        ..entry
    }
}

fn at_version(version: u64, entry: Entry) -> Entry {
    let version = Seq(version);
    Entry { version, ..entry }
}

/// Samples that check which ranges the timeline has loaded, and which parts of them may be stale.
pub fn stretches() -> Vec<Sample> {
    vec![
        (
            "history_is_read_below_what_is_delivered",
            vec![
                deliver(5, vec![entry(6, b"six"), entry(7, b"seven")]),
                page(0, 7, vec![entry(1, b"one"), entry(2, b"two"), entry(3, b"three")]),
                page(3, 9, vec![entry(4, b"four"), entry(5, b"five")]),
                deliver(7, vec![entry(8, b"eight"), entry(9, b"nine")]),
            ],
        ),
        (
            "pages_overlap_and_the_later_knowledge_counts",
            vec![
                page(0, 6, (1..5).map(|seq| entry(seq, b"")).collect()),
                page(2, 8, (3..6).map(|seq| entry(seq, b"")).collect()),
                page(5, 8, (6..9).map(|seq| entry(seq, b"")).collect()),
            ],
        ),
        (
            "what_was_missed_is_asked_for",
            vec![
                page(0, 3, vec![entry(1, b"one"), entry(2, b"two"), entry(3, b"three")]),
                deliver(9, vec![entry(10, b"ten")]),
                Step(
                    page(0, 11, vec![at_version(5, entry(2, b"better"))]).0,
                    stale(1, 3, 3),
                ),
                deliver(10, vec![entry(11, b"eleven")]),
            ],
        ),
        (
            "only_blocks_with_changes_stay_stale",
            vec![
                page(298, 302, (299..303).map(|seq| entry(seq, b"")).collect()),
                deliver(399, vec![entry(400, b"")]),
                Step(versions(302, &[(1, 350)]), stale(299, 302, 302)),
            ],
        ),
        (
            "retention_cuts_off_what_is_before_it",
            vec![
                page(0, 4, (1..5).map(|seq| entry(seq, b"")).collect()),
                kept_from(3, page(4, 5, vec![entry(5, b"")])),
                deliver(5, vec![ended(Hole::Retention, change(6, RECALL, 3, 0))]),
            ],
        ),
        (
            "another_epoch_voids_all",
            vec![deliver(0, vec![entry(1, b"one")]), in_epoch_two()],
        ),
    ]
}

fn versions(through: u64, changed: &[(u64, u64)]) -> Message {
    let changed = changed.iter().map(|(block, version)| ChangedBlock {
        block: Block(*block),
        version: Seq(*version),
    });
    Versions {
        request: 3,
        channel: CHANNEL,
        found: BlockVersions {
            epoch: Epoch(1),
            head: Seq(400),
            oldest: Seq(1),
            through: Seq(through),
            changed: changed.collect(),
        },
    }
    .into()
}

fn in_epoch_two() -> Step {
    let deliver = Deliver {
        channel: CHANNEL,
        epoch: Epoch(2),
        prev: Seq(1),
        entries: vec![entry(2, b"two")],
        oldest: Seq(0),
    };
    Step(deliver.into(), None)
}

/// A subscription that starts after the entry `after`, in a log that ends at `head`.
fn subscribed(after: u64, head: u64, start: Start) -> Step {
    let subscribed = Subscribed {
        request: 2,
        group: group(),
        channel_name: channel(),
        channel: CHANNEL,
        position: at(1, after),
        head: Seq(head),
        start,
        ts: Ts(0),
    };
    Step(subscribed.into(), None)
}

fn entries(seqs: std::ops::RangeInclusive<u64>) -> Vec<Entry> {
    seqs.map(|seq| entry(seq, b"")).collect()
}

/// Samples in which a client returns after an absence, which can leave gaps in its timeline.
pub fn absence() -> Vec<Sample> {
    vec![
        (
            "with_300_entries_missing_a_client_goes_on_after_what_it_holds",
            vec![
                page(0, 2, entries(1..=2)),
                subscribed(2, 302, Start::Resumed),
                deliver(2, entries(3..=4)),
            ],
        ),
        (
            "with_301_entries_missing_a_client_begins_at_the_head",
            vec![
                page(0, 2, entries(1..=2)),
                subscribed(2, 303, Start::Resumed),
                subscribed(304, 304, Start::Head),
                page(301, 304, entries(302..=304)),
                deliver(304, entries(305..=305)),
            ],
        ),
        (
            "what_is_not_loaded_is_filled_from_either_end",
            vec![
                page(0, 2, entries(1..=2)),
                page(8, 10, entries(9..=10)),
                page(6, 10, entries(7..=8)),
                page(2, 10, entries(3..=4)),
                page(2, 10, entries(3..=4)),
                page(3, 10, entries(4..=9)),
            ],
        ),
        (
            "changes_to_what_is_not_loaded_wait_for_their_messages",
            vec![
                page(0, 2, entries(1..=2)),
                page(8, 10, entries(9..=10)),
                deliver(10, vec![modify(11, 5, 0, b"better")]),
                deliver(11, vec![ended(Hole::Recalled, change(12, RECALL, 6, 0))]),
                page(4, 10, vec![entry(5, b"good"), entry(6, b"a secret")]),
            ],
        ),
        (
            "what_is_not_loaded_may_be_gone_by_retention",
            vec![
                page(0, 2, entries(1..=2)),
                page(8, 10, entries(9..=10)),
                kept_from(7, page(6, 10, entries(7..=7))),
                kept_from(9, page(0, 10, Vec::new())),
            ],
        ),
        (
            "an_empty_page_of_another_epoch_voids_all",
            vec![page(0, 2, entries(1..=2)), empty_in_epoch_two()],
        ),
    ]
}

fn empty_in_epoch_two() -> Step {
    let page = Page {
        request: 3,
        channel: CHANNEL,
        epoch: Epoch(2),
        prev: Seq(0),
        head: Seq(0),
        entries: Vec::new(),
        oldest: Seq(1),
    };
    Step(page.into(), None)
}

/// Edits, recalls, deletions and extension changes, in and out of order.
pub fn changes() -> Vec<Sample> {
    let all = [
        (
            "a_change_comes_before_its_message",
            vec![
                deliver(4, vec![modify(5, 2, 0, b"better")]),
                page(1, 4, vec![entry(2, b"good")]),
            ],
        ),
        (
            "a_change_waits_for_the_one_before_it",
            vec![
                page(0, 1, vec![entry(1, b"good")]),
                deliver(2, vec![expand(3, 1, 2, &[("like", "1")], &[])]),
                deliver(1, vec![modify(2, 1, 0, b"better")]),
            ],
        ),
        (
            "what_is_gone_stays_gone",
            vec![
                deliver(0, vec![entry(1, b"a secret")]),
                deliver(1, vec![ended(Hole::Recalled, change(2, RECALL, 1, 0))]),
                page(0, 1, vec![entry(1, b"a secret")]),
                deliver(2, vec![modify(3, 1, 0, b"a secret")]),
            ],
        ),
        (
            "a_recalled_message_is_deleted",
            vec![
                deliver(0, vec![entry(1, b"a secret")]),
                deliver(1, vec![ended(Hole::Recalled, change(2, RECALL, 1, 0))]),
                deliver(2, vec![ended(Hole::Deleted, change(3, DELETE, 1, 2))]),
            ],
        ),
        (
            "keys_are_set_and_removed",
            vec![
                deliver(0, vec![entry(1, b"")]),
                deliver(1, vec![expand(2, 1, 0, &[("like", "1"), ("a", "x")], &[])]),
                deliver(2, vec![expand(3, 1, 2, &[("like", "2")], &["a", "none"])]),
            ],
        ),
        (
            "a_modification_takes_its_mentions_along",
            vec![
                deliver(0, vec![mentioning("bob", entry(1, b"look"))]),
                deliver(1, vec![mentioning("eve", modify(2, 1, 0, b"look here"))]),
                deliver(2, vec![modify(3, 1, 2, b"never mind")]),
            ],
        ),
        (
            "qualities_that_do_not_change_stay",
            vec![
                deliver(0, vec![uncounted(entry(1, b"look"))]),
                deliver(1, vec![mentioning("eve", modify(2, 1, 0, b"look here"))]),
                deliver(2, vec![ended(Hole::Deleted, change(3, DELETE, 1, 2))]),
            ],
        ),
    ];
    all.into_iter().chain(superseded_edits()).collect()
}

/// Gives all entries of a page the `edited_ms` of the edit at `last_edit`.
fn edited_at(last_edit: u64, Step(message, of): Step) -> Step {
    Step(with_edited_ms(message, |_| entry(last_edit, b"").ts.millis()), of)
}

fn with_edited_ms(message: Message, edited_ms: impl Fn(usize) -> u64) -> Message {
    let Message::Page(page) = message else {
        return message;
    };
    let mut all = AnnotationMap::default();
    for (index, entry) in page.entries.iter().enumerate() {
        let mut annotations = Annotations::default();
        annotations.edited_ms = edited_ms(index);
        all.insert(entry.seq, annotations);
    }
    match all.is_empty() {
        true => page.into(),
        false => Message::AnnotatedPage(Annotated::new(page, all)),
    }
}

/// Pages with `skip_superseded`.
fn superseded_edits() -> [Sample; 3] {
    let first = || page(0, 1, vec![entry(1, b"one")]);
    let empty = |seq, version| modify(seq, 1, version, b"");
    [
        (
            "a_superseded_edit_without_a_body_only_advances_the_version",
            vec![
                first(),
                edited_at(4, page(1, 4, vec![empty(2, 0), empty(3, 2)])),
                edited_at(4, page(3, 4, vec![modify(4, 1, 3, b"four")])),
            ],
        ),
        (
            "an_edit_needs_no_body_in_the_page_of_its_message",
            vec![
                first(),
                edited_at(2, page(0, 2, vec![at_version(2, entry(1, b"two")), empty(2, 0)])),
            ],
        ),
        (
            "the_last_edit_may_empty_the_body",
            vec![first(), edited_at(2, page(1, 2, vec![empty(2, 0)]))],
        ),
    ]
}

fn skip(prev: u64, seq: u64, changed: &[u64]) -> Step {
    Step(skipped(1, prev, seq, changed).into(), None)
}

/// Skipped ranges, and the messages that they make stale (SPEC.md §6.8).
pub fn skips() -> Vec<Sample> {
    let four = || deliver(0, entries(1..=4));
    let revalidate = Skipped {
        revalidate: true,
        ..skipped(1, 4, 9, &[])
    };
    let recalled = ended(Hole::Recalled, at_version(6, entry(2, b"")));
    vec![
        (
            "a_skipped_range_is_not_loaded_and_scrolling_fills_it",
            vec![
                four(),
                skip(4, 9, &[]),
                deliver(9, entries(10..=10)),
                skip(10, 14, &[]),
                deliver(14, entries(15..=15)),
                page(4, 15, entries(5..=9)),
                page(10, 15, entries(11..=14)),
            ],
        ),
        (
            "a_changed_message_stays_stale_until_it_is_fetched",
            vec![
                four(),
                skip(4, 9, &[2]),
                deliver(9, entries(10..=10)),
                skip(10, 14, &[7]),
                Step(page(1, 14, vec![recalled]).0, stale(2, 2, 4)),
            ],
        ),
        (
            "with_revalidate_all_messages_are_stale",
            vec![
                four(),
                Step(revalidate.into(), None),
                deliver(9, entries(10..=10)),
                skip(10, 14, &[]),
            ],
        ),
        (
            "a_page_that_a_skip_has_overtaken_is_stale",
            vec![
                deliver(2, entries(3..=4)),
                skip(4, 9, &[1]),
                page(0, 4, entries(1..=2)),
            ],
        ),
        (
            "a_page_that_reaches_into_a_skipped_range_is_stale_there",
            vec![page(0, 6, entries(1..=6)), skip(4, 9, &[])],
        ),
        (
            "retention_removes_a_skipped_range",
            vec![four(), skip(4, 9, &[2]), kept_from(8, page(7, 9, entries(8..=9)))],
        ),
        (
            "a_skip_of_another_epoch_voids_all",
            vec![four(), Step(skipped(2, 4, 9, &[]).into(), None)],
        ),
    ]
}

/// Applies a frame to the timeline, as a client does.
fn take(timeline: &mut Timeline, message: &Message, of: Option<StaleRange>) {
    match (message, of) {
        (Message::Deliver(frame), _) => {
            timeline.deliver(frame.epoch, frame.prev, &frame.entries);
            timeline.trim_before(frame.epoch, frame.oldest);
        }
        (Message::Page(frame), None) => {
            timeline.page(frame.epoch, frame.prev, frame.head, &frame.entries);
            timeline.trim_before(frame.epoch, frame.oldest);
        }
        (
            Message::AnnotatedPage(Annotated {
                frame, annotations, ..
            }),
            None,
        ) => {
            timeline.page_annotated(
                frame.epoch,
                frame.prev,
                frame.head,
                &frame.entries,
                Some(annotations),
            );
        }
        (Message::Page(frame), Some(of)) => {
            timeline.changes(frame.epoch, of, frame.head, &frame.entries);
            timeline.trim_before(frame.epoch, frame.oldest);
        }
        (Message::Versions(frame), Some(of)) => timeline.versions(of, &frame.found),
        (Message::Skipped(frame), _) => timeline.skip(&Skip::from(frame)),
        // `Subscribed` carries no entries.
        (Message::Subscribed(_), _) => {}
        (other, _) => panic!("no timeline takes {other:?}"),
    }
}

/// The newest seq that a frame reports.
fn head(message: &Message) -> Seq {
    match message {
        Message::Deliver(frame) => frame.entries.last().expect("an entry").seq,
        Message::Page(frame) => frame.head,
        Message::AnnotatedPage(page) => page.frame.head,
        Message::Versions(frame) => frame.found.head,
        Message::Subscribed(frame) => frame.head,
        Message::Skipped(frame) => frame.seq,
        other => panic!("no timeline takes {other:?}"),
    }
}

/// The timeline's state as JSON, for a log that ends at `head`.
fn known(timeline: &Timeline, head: Seq) -> Value {
    let stale = |stale: &StaleRange| json!({"from": long(stale.from.0), "to": long(stale.to.0), "since": long(stale.since.0)});
    let gap = |(from, to): &(Seq, Seq)| json!({"from": long(from.0), "to": long(to.0)});
    let message = |entry: &Entry| {
        json!({
            "seq": long(entry.seq.0), "version": long(entry.version.0), "hole": entry.hole, "body": hex(&entry.body),
            "keys": keys(&entry.expansion), "values": values(&entry.expansion),
            "qualities": qualities(entry.qualities.as_deref()),
        })
    };
    let gone = (1..=head.0).take_while(|seq| timeline.get(Seq(*seq)) == TimelineSlot::Gone);
    json!({
        "head": long(head.0), "gone": long(gone.count() as u64),
        "not_loaded": timeline.gaps(Seq(1), head).iter().map(gap).collect::<Vec<_>>(),
        "stale": timeline.stale(head).iter().map(stale).collect::<Vec<_>>(),
        "messages": timeline.messages().map(message).collect::<Vec<_>>(),
    })
}

/// Applies the steps; returns the timeline's state after each.
fn run_steps<'a>(steps: impl Iterator<Item = (&'a Message, Option<StaleRange>)>) -> Vec<Value> {
    let (mut timeline, mut end) = (Timeline::new(Epoch(1)), Seq(0));
    let after = steps.map(|(message, of)| {
        take(&mut timeline, message, of);
        end = end.max(head(message));
        let mut known = known(&timeline, end);
        if let Message::Subscribed(frame) = message {
            known["begins_at_head"] = starts_at_head(frame.position.seq, frame.head).into();
        }
        known
    });
    after.collect()
}

fn annotated_fields(message: &Message) -> Value {
    let Message::AnnotatedPage(page) = message else {
        return fields(message).into();
    };
    let mut all = fields(&page.frame.clone().into());
    all["entries"] = super::json::entries(&page.frame.entries, &page.annotations);
    all.into()
}

/// Runs a sample and records it as a vector.
pub fn vector((name, steps): &Sample) -> Value {
    let known = run_steps(steps.iter().map(|Step(message, of)| (message, *of)));
    let step = |(Step(message, of), known): (&Step, Value)| {
        let of =
            of.map(|of| json!({"from": long(of.from.0), "to": long(of.to.0), "since": long(of.since.0)}));
        let kind = Message::kind_name(message.kind()).expect("known");
        json!({"hex": hex(&message.encode()), "type": kind, "fields": annotated_fields(message), "of": of, "known": known})
    };
    let steps: Vec<Value> = steps.iter().zip(known).map(step).collect();
    json!({"name": name, "steps": steps})
}

/// The timeline's state after each step of a stored vector; `decode` parses a step's frame.
pub fn replayed(vector: &Value, decode: impl Fn(&Value) -> Message) -> Vec<Value> {
    let number = |value: &Value| Seq(value.as_str().expect("a string").parse().expect("a number"));
    let steps = vector["steps"].as_array().expect("steps");
    let frame: Vec<(Message, Option<StaleRange>)> = steps
        .iter()
        .map(|step| {
            let of = step["of"].as_object().map(|of| StaleRange {
                from: number(&of["from"]),
                to: number(&of["to"]),
                since: number(&of["since"]),
            });
            let edited_ms = |index: usize| number(&step["fields"]["entries"][index]["edited_ms"]).0;
            (with_edited_ms(decode(step), edited_ms), of)
        })
        .collect();
    run_steps(frame.iter().map(|(message, of)| (message, *of)))
}
