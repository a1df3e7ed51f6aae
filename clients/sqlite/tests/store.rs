//! The SQLite store across restarts, including a randomized comparison with an in-memory timeline.

#[path = "store/lifecycle.rs"]
mod lifecycle;

use std::collections::BTreeMap;
use std::path::Path;

use bytes::Bytes;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use throng_client::{
    AnnotatedPage, AnnotationMap, Annotations, ChannelId, ChannelNumber, ClientMessageId, Draft, Entry,
    EntryKind, Epoch, GroupId, Hole, LocalStore as _, Page, Place, Position, Seq, StaleRange, StoredSend,
    Timeline, Ts, UserId, UserNumber,
};
use throng_client_sqlite::{ENTRIES_MAX, SqliteStore};

const EPOCH: Epoch = Epoch(3);

fn place() -> (GroupId, ChannelId) {
    let (group, channel) = (GroupId::new("lobby"), ChannelId::new("general"));
    (group.expect("a name"), channel.expect("a name"))
}

fn open(path: &Path) -> SqliteStore {
    SqliteStore::open(path, &UserId::new("ann").expect("a name")).expect("opened")
}

/// An entry of the model log. Changes carry the seq of their target.
#[derive(Clone, Copy)]
enum Write {
    Message,
    Modify(u64),
    Recall(u64),
}

/// A model of a channel's log, which yields entries as the cluster would have served them at any head.
#[derive(Default)]
struct Log(Vec<Write>);

impl Log {
    fn head(&self) -> Seq {
        Seq(self.0.len() as u64)
    }

    fn write(&mut self, random: &mut StdRng) {
        let target = random.random_range(1..=self.0.len().max(1) as u64);
        let message = self.message(target, self.head().0);
        let is_whole = message.is_some_and(|message| message.hole == 0);
        self.0.push(match random.random_range(0..6) {
            0 | 1 if is_whole => Write::Modify(target),
            2 if is_whole => Write::Recall(target),
            _ => Write::Message,
        });
    }

    /// The state of a message as of `head`; `None` if the entry is no message.
    fn message(&self, seq: u64, head: u64) -> Option<Entry> {
        let Write::Message = self.0.get(seq as usize - 1)? else {
            return None;
        };
        let mut message = blank(seq, EntryKind::Message);
        message.body = Bytes::from(format!("written at {seq}"));
        for (at, write) in (1..=head).zip(&self.0) {
            match *write {
                Write::Modify(target) if target == seq => {
                    message.body = Bytes::from(format!("changed at {at}"))
                }
                Write::Recall(target) if target == seq => {
                    message.body = Bytes::new();
                    message.hole = Hole::Recalled.number();
                }
                _ => continue,
            }
            message.version = Seq(at);
        }
        Some(message)
    }

    fn entry(&self, seq: u64, head: u64) -> Entry {
        let (target, kind) = match self.0[seq as usize - 1] {
            Write::Message => return self.message(seq, head).expect("it is one"),
            Write::Modify(target) => (target, EntryKind::Modify),
            Write::Recall(target) => (target, EntryKind::Recall),
        };
        let (now, before) = (self.message(target, head), self.message(target, seq - 1));
        let (now, before) = (now.expect("a message"), before.expect("a message"));
        Entry {
            target: Seq(target),
            version: before.version,
            body: now.body,
            hole: now.hole,
            ..blank(seq, kind)
        }
    }

    fn page(&self, from: u64, to: u64) -> Page {
        let head = self.head();
        page(
            from - 1,
            head,
            (from..=to).map(|seq| self.entry(seq, head.0)).collect(),
        )
    }
}

fn page(prev: u64, head: Seq, entries: Vec<Entry>) -> Page {
    Page {
        channel: ChannelNumber(7),
        epoch: EPOCH,
        prev: Seq(prev),
        head,
        entries,
        oldest: Seq(1),
    }
}

fn blank(seq: u64, kind: EntryKind) -> Entry {
    Entry {
        seq: Seq(seq),
        ts: Ts(1_000 + seq),
        kind: kind.number(),
        sender: UserId::new("bob").expect("a name"),
        sender_number: UserNumber(5),
        client_message_id: ClientMessageId(seq),
        body: Bytes::new(),
        target: Seq(0),
        version: Seq(0),
        hole: 0,
        expansion: Vec::new(),
        removed: Vec::new(),
        keys_elsewhere: false,
        counted: seq,
        qualities: None,
    }
}

/// Loads all cached entries of the channel, page by page.
fn all(store: &SqliteStore) -> Timeline {
    let ((group, channel), mut timeline) = (place(), Timeline::default());
    let mut before = Seq(0);
    loop {
        store.fill(&group, &channel, &mut timeline, before).expect("read");
        let first = timeline.messages().next().map_or(Seq(0), |first| first.seq);
        if first == before || first == Seq(0) {
            return timeline;
        }
        before = first;
    }
}

/// Asserts that the stored timeline has the same messages and gaps as the shown one, and that each message is in a state that it once had.
fn compare(kept: &Timeline, shown: &Timeline, log: &Log, at: &str) {
    let head = log.head().0;
    let places = |timeline: &Timeline| timeline.messages().map(|held| held.seq).collect::<Vec<_>>();
    assert_eq!(places(kept), places(shown), "{at}");
    let (from, to) = (Seq(1), Seq(head + 1));
    assert_eq!(kept.gaps(from, to), shown.gaps(from, to), "{at}");
    // Compare per seq, because only one of the timelines may have merged adjacent ranges.
    let known = |timeline: &Timeline| -> Vec<(u64, Seq)> {
        let stale = timeline.stale(Seq(head)).into_iter();
        let each = |stale: StaleRange| (stale.from.0..=stale.to.0).map(move |seq| (seq, stale.since));
        stale.flat_map(each).collect()
    };
    // The store may consider a message staler than the shown timeline does, but never fresher.
    let less: BTreeMap<u64, Seq> = known(kept).into_iter().collect();
    for (seq, since) in known(shown) {
        let kept = less.get(&seq).copied();
        assert!(kept.is_some_and(|kept| kept <= since), "{at}: {seq}, {kept:?}");
    }
    // Each message must match its state at some head from its `since` onwards.
    let stale: BTreeMap<u64, Seq> = known(kept).into_iter().collect();
    for held in kept.messages() {
        let since = stale.get(&held.seq.0).map_or(head, |since| since.0);
        let shows = |message: &Entry| (message.body.clone(), message.hole);
        let changes = |moment: &u64| matches!(log.0[*moment as usize - 1], Write::Modify(target) | Write::Recall(target) if target == held.seq.0);
        let moments = std::iter::once(since).chain((since + 1..=head).filter(changes));
        let mut moments = moments.filter_map(|moment| log.message(held.seq.0, moment));
        let is_right = moments.any(|message| shows(&message) == shows(held));
        assert!(is_right, "{at}: {held:?} since {since}");
    }
}

#[test]
fn a_stored_timeline_matches_the_in_memory_one() {
    let seed = std::env::var("THRONG_SEED").map_or(1, |seed| seed.parse().expect("a number"));
    for seed in seed..seed + 12 {
        let (dir, mut random) = (
            tempfile::tempdir().expect("a temporary directory"),
            StdRng::seed_from_u64(seed),
        );
        let (path, (group, channel)) = (dir.path().join("ann.db"), place());
        let (mut log, mut shown, mut store) = (Log::default(), Timeline::default(), open(&path));
        let mut delivered = 0;
        for step in 0..120 {
            (0..random.random_range(0..12)).for_each(|_| log.write(&mut random));
            let head = log.head().0;
            match random.random_range(0..8) {
                // Missed deliveries leave a gap.
                0 => delivered = head,
                1..4 if delivered < head => {
                    let page = Page {
                        prev: Seq(delivered),
                        ..log.page(delivered + 1, head)
                    };
                    shown.deliver(EPOCH, page.prev, &page.entries);
                    store.save_page(&group, &channel, page.clone()).expect("saved");
                    delivered = head;
                }
                4 | 5 if head > 0 => {
                    let from = random.random_range(1..=head);
                    let page = log.page(from, head.min(from + random.random_range(0..40)));
                    shown.page(EPOCH, page.prev, page.head, &page.entries);
                    store.save_page(&group, &channel, page.clone()).expect("saved");
                }
                6 => {
                    for stale in shown.stale(Seq(head)) {
                        let changed = (stale.from.0..=stale.to.0).filter_map(|seq| log.message(seq, head));
                        let changed = changed.filter(|message| message.version > stale.since).collect();
                        let page = page(stale.from.0 - 1, Seq(head), changed);
                        shown.changes(EPOCH, stale, Seq(head), &page.entries);
                        store.save_changes(&group, &channel, stale, page).expect("saved");
                    }
                }
                _ => {
                    drop(store);
                    store = open(&path);
                }
            }
            let kept = all(&store);
            compare(&kept, &shown, &log, &format!("seed {seed}, step {step}"));
        }
    }
}

#[test]
fn an_older_page_does_not_claim_the_changes_that_came_after_it() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let ((group, channel), store) = (place(), open(&dir.path().join("ann.db")));
    let mut log = Log(vec![Write::Message; 2_000]);
    log.0[999] = Write::Modify(50);
    for from in (1..2_000).step_by(100) {
        let entries = (from..from + 100).map(|seq| log.entry(seq, seq)).collect();
        let page = page(from - 1, Seq(from + 99), entries);
        store.save_page(&group, &channel, page).expect("saved");
    }
    let mut timeline = Timeline::default();
    for before in [0, 101] {
        store
            .fill(&group, &channel, &mut timeline, Seq(before))
            .expect("read");
    }
    let stale = timeline.stale(Seq(2_000));
    assert!(
        stale
            .iter()
            .any(|stale| stale.from <= Seq(50) && Seq(50) <= stale.to),
        "{stale:?}"
    );
}

#[test]
fn unacknowledged_messages_and_positions_survive_a_restart_in_order() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let (path, (group, channel)) = (dir.path().join("ann.db"), place());
    let send = |id: u64, first_attempt_ms| StoredSend {
        group: group.clone(),
        channel: channel.clone(),
        client_message_id: ClientMessageId(id),
        first_attempt_ms,
        draft: Draft::from(format!("message {id}")).uncounted(),
    };
    let read = Place {
        group: group.clone(),
        channel: channel.clone(),
        position: Position {
            epoch: EPOCH,
            seq: Seq(41),
        },
        ts: Ts(0),
    };
    let store = open(&path);
    for id in [u64::MAX, 1, 7] {
        store.save_send(&send(id, None)).expect("saved");
    }
    store.save_send(&send(u64::MAX, Some(99))).expect("saved");
    let too_long = StoredSend {
        draft: Draft::from(vec![b'x'; 1 << 20]),
        ..send(8, None)
    };
    store.save_send(&too_long).expect_err("it exceeds the size limit");
    store
        .remove_send(&group, &channel, ClientMessageId(1))
        .expect("removed");
    store
        .save_send(&send(1, Some(5)))
        .expect("a no-op after the removal");
    store.save_position(&read).expect("saved");
    drop(store);
    let stored = open(&path).load().expect("read");
    assert_eq!(stored.sends, [send(u64::MAX, Some(99)), send(7, None)]);
    assert_eq!(stored.positions, [read]);
}

#[test]
fn a_position_saved_at_once_is_visible_to_another_process() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let (path, (group, channel)) = (dir.path().join("ann.db"), place());
    let at = |seq| Place {
        group: group.clone(),
        channel: channel.clone(),
        position: Position { epoch: EPOCH, seq },
        ts: Ts(0),
    };
    let store = open(&path);
    store.save_position(&at(Seq(3))).expect("saved");
    store.save_position_at_once(&at(Seq(5))).expect("saved");
    // A second connection sees the file as the next process would after a crash.
    assert_eq!(open(&path).load().expect("read").positions, [at(Seq(5))]);
}

#[test]
fn a_channel_caches_only_its_newest_entries_of_the_current_epoch() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let ((group, channel), store) = (place(), open(&dir.path().join("ann.db")));
    let newest = u64::from(ENTRIES_MAX) + 1_024;
    for from in (1..newest).step_by(512) {
        let entries = (from..from + 512)
            .map(|seq| blank(seq, EntryKind::Message))
            .collect();
        let page = page(from - 1, Seq(from + 511), entries);
        store.save_page(&group, &channel, page).expect("saved");
    }
    let kept = all(&store).messages().count() as u32;
    assert!((ENTRIES_MAX..ENTRIES_MAX + 512).contains(&kept), "{kept}");
    // A hidden set of another epoch, or an empty one, removes nothing.
    for (epoch, seqs) in [(Epoch(1), vec![Seq(5)]), (Epoch(0), Vec::new())] {
        store.save_hidden(&group, &channel, epoch, &seqs).expect("saved");
    }
    assert_eq!(all(&store).messages().count() as u32, kept);
    // Retention removes the older entries. Then a new epoch, as after a rebuild of the log, removes all of them.
    let mut gone = page(newest, Seq(newest), Vec::new());
    gone.oldest = Seq(newest - 10);
    store.save_page(&group, &channel, gone.clone()).expect("saved");
    assert!(all(&store).messages().all(|message| message.seq >= gone.oldest));
    gone.epoch = Epoch(EPOCH.0 + 1);
    store.save_page(&group, &channel, gone).expect("saved");
    assert_eq!(all(&store).messages().count(), 0);
    store.forget(&group, &channel).expect("forgotten");
}

#[test]
fn a_foreign_newer_or_invalid_file_is_refused_with_the_reason() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let path = dir.path().join("ann.db");
    drop(open(&path));
    let refused = |path: &Path, user: &str| {
        let opened = SqliteStore::open(path, &UserId::new(user).expect("a name"));
        opened.expect_err("refused").to_string()
    };
    let reason = refused(&path, "bob");
    assert!(reason.contains("the store of ann, and not of bob"), "{reason}");
    let mut bytes = std::fs::read(&path).expect("a file");
    // Byte 63 is the low byte of `user_version` in SQLite's file header.
    bytes[63] = 9;
    std::fs::write(&path, &bytes).expect("written");
    let reason = refused(&path, "ann");
    assert!(
        reason.contains("format 9") && reason.contains("newer"),
        "{reason}"
    );
    std::fs::write(&path, "no database, but long enough to look like one").expect("written");
    let reason = refused(&path, "ann");
    assert!(
        reason.contains("ann.db") && reason.contains("not a database"),
        "{reason}"
    );
}

#[test]
fn hidden_and_expired_messages_leave_the_file_with_their_edits_and_do_not_come_back() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let (path, (group, channel)) = (dir.path().join("ann.db"), place());
    let entry = |seq, kind, target, body: &'static str| Entry {
        target: Seq(target),
        body: body.into(),
        ..blank(seq, kind)
    };
    let entries = vec![
        entry(1, EntryKind::Message, 0, "secret that expires"),
        entry(2, EntryKind::Message, 0, "secret to hide"),
        entry(3, EntryKind::Message, 0, "public"),
        entry(4, EntryKind::Modify, 1, "secret that expires, edited"),
        entry(5, EntryKind::Modify, 2, "secret to hide, edited"),
        Entry {
            expansion: vec![("key".to_owned(), "secret value".to_owned())],
            ..entry(6, EntryKind::Expand, 2, "")
        },
    ];
    let whole = page(0, Seq(6), entries);
    let has = |text: &str| {
        let file = std::fs::read(&path).expect("the file");
        file.windows(text.len()).any(|bytes| bytes == text.as_bytes())
    };
    open(&path)
        .save_page(&group, &channel, whole.clone())
        .expect("saved");
    assert!(has("secret"));

    let store = open(&path);
    assert_eq!(store.epoch(&group, &channel), Ok(Some(EPOCH)));
    store
        .save_hidden(&group, &channel, EPOCH, &[Seq(2)])
        .expect("saved");
    let expired = Page {
        oldest: Seq(2),
        ..page(1, Seq(6), Vec::new())
    };
    store.save_page(&group, &channel, expired).expect("saved");
    store.save_checkpoint(b"version").expect("saved");
    drop(store);
    assert!(!has("secret") && has("public"));

    // A page that was read before the removals arrives late.
    open(&path).save_page(&group, &channel, whole).expect("saved");
    assert!(!has("secret"));
    let store = open(&path);
    let timeline = all(&store);
    let shown: Vec<Seq> = timeline.messages().map(|message| message.seq).collect();
    assert_eq!((shown, timeline.unloaded_gaps()), (vec![Seq(3)], Vec::new()));
    assert_eq!(store.load_checkpoint().expect("read"), b"version");
}

#[test]
fn a_channel_that_skips_keeps_a_bounded_number_of_ranges() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let ((group, channel), store) = (place(), open(&dir.path().join("ann.db")));
    for seq in (1..=260).map(|island| island * 10) {
        let island = page(seq - 1, Seq(seq), vec![blank(seq, EntryKind::Message)]);
        store.save_page(&group, &channel, island).expect("saved");
    }
    // A refresh of an evicted range does not make it count as stored.
    let (from, to, since) = (Seq(40), Seq(49), Seq(49));
    let unchanged = page(39, Seq(2_600), Vec::new());
    store
        .save_changes(&group, &channel, StaleRange { from, to, since }, unchanged)
        .expect("saved");
    let mut kept = Timeline::default();
    store.fill(&group, &channel, &mut kept, Seq(0)).expect("read");
    assert_eq!(kept.messages().count(), 256);
    assert_eq!(kept.gaps(Seq(1), Seq(50)), [(Seq(1), Seq(49))]);
}

#[test]
fn changes_since_a_later_entry_do_not_make_a_stored_range_current() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let ((group, channel), store) = (place(), open(&dir.path().join("ann.db")));
    let mut log = Log(vec![Write::Message; 10]);
    store.save_page(&group, &channel, log.page(1, 10)).expect("saved");
    // The recall is delivered between two skips, and the second one requires revalidation.
    log.0.resize(20, Write::Message);
    log.0.push(Write::Recall(3));
    store
        .save_page(&group, &channel, log.page(21, 21))
        .expect("saved");
    let (from, to, since) = (Seq(1), Seq(10), Seq(21));
    let unchanged = page(0, Seq(40), Vec::new());
    store
        .save_changes(&group, &channel, StaleRange { from, to, since }, unchanged)
        .expect("saved");
    let mut kept = Timeline::default();
    store.fill(&group, &channel, &mut kept, Seq(11)).expect("read");
    let since = Seq(10);
    assert_eq!(kept.stale(Seq(40)), [StaleRange { from, to, since }]);
}

#[test]
fn changed_messages_without_annotations_are_wanted_until_they_are_stored_with_them() {
    let (dir, (group, channel)) = (tempfile::tempdir().expect("a directory"), place());
    let store = open(&dir.path().join("ann.db"));
    let log = Log(vec![Write::Message, Write::Message, Write::Modify(2)]);
    store.save_page(&group, &channel, log.page(1, 3)).expect("saved");
    assert_eq!(all(&store).stale_annotations(), [Seq(2)]);

    let (mut edited, mut annotations) = (Annotations::default(), AnnotationMap::default());
    edited.edited_ms = 7;
    annotations.insert(Seq(2), edited.clone());
    let page = AnnotatedPage::new(log.page(2, 2), annotations);
    store.save_annotated(&group, &channel, None, page).expect("saved");
    let timeline = all(&store);
    assert!(timeline.stale_annotations().is_empty());
    assert_eq!(timeline.annotations(Seq(2)), Some(&edited));
}
