//! Annotations in a timeline, and the reads that they cause.

use super::*;
use crate::model::{ReactionName, ThreadSummary};

fn likes(count: u64) -> Annotations {
    let mut annotations = Annotations::default();
    annotations.reactions.counts = vec![(ReactionName::new("👍").unwrap(), count)];
    annotations
}

/// Delivers a change of message 1, which follows its change `version`.
fn change(timeline: &mut Timeline, mut entry: Entry, version: u64, annotations: Annotations) {
    (entry.target, entry.version) = (Seq(1), Seq(version));
    timeline.deliver_entry(
        Seq(entry.seq.0 - 1),
        &AnnotatedEntry::new(EPOCH, entry, annotations),
    );
}

#[test]
fn publications_replace_annotations_keys_leave_them_and_a_hole_clears_them() {
    let mut timeline = Timeline::new(EPOCH);
    change(&mut timeline, blank(2, EntryKind::Expand), 0, likes(1));
    change(&mut timeline, blank(3, EntryKind::Expand), 2, likes(2));
    assert_eq!(timeline.pending.len(), 1);
    timeline.page(EPOCH, Seq(0), Seq(1), &[message(1, 0)]);
    let mut keys = blank(4, EntryKind::Expand);
    keys.removed.push("key".to_owned());
    change(&mut timeline, keys, 3, Annotations::default());
    assert_eq!(
        (timeline.annotations(Seq(1)), timeline.rows().count()),
        (Some(&likes(2)), 1)
    );
    let mut recall = blank(5, EntryKind::Recall);
    recall.hole = Hole::Recalled.number();
    change(&mut timeline, recall, 4, Annotations::default());
    change(&mut timeline, blank(6, EntryKind::Expand), 5, likes(3));
    assert!(timeline.extras.is_empty());
}

#[test]
fn own_reactions_are_read_once_for_missed_publications_and_again_after_a_reconnect() {
    let mut timeline = Timeline::new(EPOCH);
    timeline.page(EPOCH, Seq(0), Seq(1), &[message(1, 0)]);
    assert!(!timeline.reread_own_reactions(Seq(2), 0));
    change(&mut timeline, blank(2, EntryKind::Expand), 0, likes(1));
    assert_eq!(timeline.take_stale_own_reactions(), [Seq(1)]);
    change(&mut timeline, blank(3, EntryKind::Expand), 2, likes(2));
    assert_eq!(timeline.take_stale_own_reactions(), []);
    assert!(timeline.reread_own_reactions(Seq(0), 1));
}

#[test]
fn skipped_publications_are_no_gap_but_make_earlier_messages_stale() {
    let mut timeline = Timeline::new(EPOCH);
    timeline.page(EPOCH, Seq(0), Seq(1), &[message(1, 0)]);
    timeline.page(EPOCH, Seq(4), Seq(900), &[message(5, 0)]);
    timeline.skip_publications(EPOCH, Some(Seq(5)), Seq(2_000), Seq(900));
    let stale = timeline.stale(timeline.head());
    assert_eq!((timeline.head(), stale.len()), (Seq(900), 1));
    timeline.changes(EPOCH, stale[0], Seq(900), &[]);
    assert!(timeline.is_current());
    timeline.deliver(EPOCH, Seq(901), &[message(902, 0)]);
    let gaps = timeline.unloaded_gaps().into_iter();
    let gaps: Vec<_> = gaps.map(|gap| (gap.after.0, gap.before.0)).collect();
    assert_eq!(gaps, [(1, 5), (900, 902)]);
}

#[test]
fn a_removed_root_keeps_its_summary_until_a_publication_replaces_it() {
    let with_replies = |count, mut annotations: Annotations| {
        annotations.replies = ThreadSummary::new(count, Seq(count), count);
        annotations
    };
    let summary = |count| with_replies(count, Annotations::default());
    let removed = |seq, kind, sender: u64| Entry {
        hole: Hole::Deleted.number(),
        sender_number: UserNumber(sender),
        client_message_id: ClientMessageId(sender),
        ..blank(seq, kind)
    };
    let mut root = removed(1, EntryKind::Message, 1);
    root.qualities = MessageOptions {
        uncounted: true,
        ..MessageOptions::default()
    }
    .boxed();
    let mut loaded = Timeline::new(EPOCH);
    loaded.hide_replies(true);
    loaded.deliver_entry(Seq(0), &AnnotatedEntry::new(EPOCH, root, summary(2)));
    assert_eq!(
        (loaded.annotations(Seq(1)), loaded.rows().count()),
        (Some(&summary(2)), 1)
    );

    let mut timeline = Timeline::new(EPOCH);
    timeline.page(EPOCH, Seq(0), Seq(1), &[message(1, 0)]);
    change(
        &mut timeline,
        blank(2, EntryKind::Expand),
        0,
        with_replies(2, likes(1)),
    );
    // An expansion that is read after the deletion, and then the deletion.
    change(&mut timeline, removed(3, EntryKind::Expand, 1), 2, summary(0));
    change(&mut timeline, removed(4, EntryKind::Delete, 0), 3, summary(0));
    assert_eq!(timeline.annotations(Seq(1)), Some(&summary(2)));
    change(&mut timeline, removed(5, EntryKind::Expand, 0), 4, summary(1));
    assert_eq!(timeline.annotations(Seq(1)), Some(&summary(1)));
    change(&mut timeline, removed(6, EntryKind::Expand, 0), 5, summary(0));
    assert!(timeline.extras.is_empty());
}

#[test]
fn completed_edits_are_correct_without_their_annotations_and_their_page() {
    let edit = |seq, version| Entry {
        ts: Ts::from_millis(seq),
        target: Seq(1),
        version: Seq(version),
        ..blank(seq, EntryKind::Modify)
    };
    let mut entries = [message(1, 0), edit(2, 0), edit(3, 2)];
    (entries[0].body, entries[0].version) = ("final".into(), Seq(3));
    let mut all = AnnotationMap::default();
    for entry in &entries {
        let edited = Annotations {
            edited_ms: 3,
            ..Annotations::default()
        };
        all.insert(entry.seq, edited);
    }
    complete_edits(&mut entries, &all);
    let (mut timeline, mut first) = (Timeline::new(EPOCH), message(1, 0));
    first.body = "first".into();
    timeline.deliver(EPOCH, Seq(0), &[first]);
    for (edit, body) in entries[1..].iter().zip(["first", "final"]) {
        timeline.deliver(EPOCH, Seq(edit.seq.0 - 1), std::slice::from_ref(edit));
        assert_eq!(timeline.messages[&Seq(1)].body, body);
    }
}
