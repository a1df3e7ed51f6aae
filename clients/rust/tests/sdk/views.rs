//! The diffs of a chat, its window and its pending rows. The clock is paused.

use std::collections::HashSet;

use futures_util::FutureExt;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use throng_client::{
    Annotations, Chat, ChatDiff, ChatItem, ChatItemContent, ChatView, OutgoingMessage, Row, SkipReason,
    SubscribeOptions,
};
use tokio::time::timeout;

use super::failover::simulated;
use super::*;

/// A reader that builds its rows from the diffs, as an application does.
#[derive(Default)]
struct Reader {
    view: ChatView,
    rows: Vec<Arc<ChatItem>>,
}

impl Reader {
    fn apply(&mut self, diff: &ChatDiff) {
        for splice in &diff.splices {
            let range = splice.index..splice.index + splice.removed;
            self.rows.splice(range, splice.inserted.iter().cloned());
        }
        assert_eq!(self.rows, self.view.rows());
        let keys: HashSet<String> = self.rows.iter().map(|row| row.key.to_string()).collect();
        assert_eq!(keys.len(), self.rows.len(), "keys are unique");
    }

    async fn next(&mut self, chat: &Chat) -> ChatDiff {
        let diff = timeout(Duration::from_secs(60), chat.next_diff(&mut self.view)).await;
        let diff = diff.expect("a diff in time").unwrap();
        self.apply(&diff);
        diff
    }

    /// Takes a diff if there is one; otherwise cancels the wait.
    fn poll(&mut self, chat: &Chat) {
        if let Some(diff) = tokio::task::unconstrained(chat.next_diff(&mut self.view)).now_or_never() {
            self.apply(&diff.unwrap());
        }
    }

    /// The seqs of the messages, with `_` for a gap and `p` for a pending message.
    fn text(&self) -> String {
        let text = |row: &Arc<ChatItem>| match &row.content {
            ChatItemContent::Message { message, .. } => message.entry.seq.to_string(),
            ChatItemContent::Gap { .. } => "_".to_owned(),
            _ => "p".to_owned(),
        };
        self.rows.iter().map(text).collect::<Vec<_>>().join(" ")
    }

    async fn until(&mut self, chat: &Chat, expected: &str) {
        while self.text() != expected {
            self.next(chat).await;
        }
    }

    /// Waits for the expected rows. Until then, each diff must leave exactly the present keys.
    async fn until_handed_over(&mut self, chat: &Chat, expected: &str) {
        let keys = |rows: &[Arc<ChatItem>]| rows.iter().map(|row| row.key).collect::<HashSet<_>>();
        let before = keys(&self.rows);
        while self.text() != expected {
            self.next(chat).await;
            assert_eq!(keys(&self.rows), before, "{}", self.text());
        }
    }
}

async fn connect(messages: usize) -> (Arc<World>, Client) {
    let (world, (group, channel)) = (World::new(), names());
    world.has_capabilities.store(true, Ordering::SeqCst);
    world.append(&group, &channel, messages, 10);
    let client = Client::connect(simulated(&world)).await.unwrap();
    (world, client)
}

async fn until_acked(client: &Client) {
    let mut outbox = client.outbox();
    outbox.wait_for(|outbox| outbox.is_empty()).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_pending_row_outlasts_its_ack_and_is_only_in_the_views_that_will_have_its_message() {
    let ((world, client), (group, channel)) = (connect(1).await, names());
    let all = client.chat(&group, &channel).unwrap();
    let mut reader = Reader::default();
    reader.until(&all, "1").await;
    let root = all
        .with_timeline(|timeline| timeline.message(Seq(1)))
        .unwrap()
        .position();
    let other_root = Position { seq: Seq(9), ..root };
    let options = SubscribeOptions::interactive().hide_replies(true);

    world.hold();
    let text = OutgoingMessage::new("text");
    for message in [
        text.clone(),
        text.clone().in_thread(root),
        text.in_thread(root).also_in_channel(),
    ] {
        client.enqueue(&group, &channel, message).await.unwrap();
    }
    reader.until(&all, "1 p p p").await;
    until_acked(&client).await;
    for (chat, view, expected) in [
        (client.chat(&group, &channel), ChatView::new(), 3),
        (client.chat(&group, &channel), ChatView::without_pending(), 0),
        (client.chat_with(&group, &channel, options), ChatView::new(), 2),
        (client.thread_view(&group, &channel, root), ChatView::new(), 2),
        (
            client.thread_view(&group, &channel, other_root),
            ChatView::new(),
            0,
        ),
        (client.pins_view(&group, &channel), ChatView::new(), 0),
    ] {
        let mut other = Reader {
            view,
            rows: Vec::new(),
        };
        other.next(&chat.unwrap()).await;
        assert_eq!(other.text().matches('p').count(), expected);
    }
    reader.poll(&all);
    assert_eq!(reader.text(), "1 p p p");
    world.release(SkipReason::Busy);
    reader.until_handed_over(&all, "1 2 3 4").await;
}

#[tokio::test(start_paused = true)]
async fn a_delivery_without_an_ack_replaces_a_pending_or_failed_row_for_good() {
    for is_failed in [false, true] {
        let ((world, client), (group, channel)) = (connect(1).await, names());
        let (chat, mut reader) = (client.chat(&group, &channel).unwrap(), Reader::default());
        chat.set_window(8);
        reader.until(&chat, "1").await;
        let message = OutgoingMessage::new("text").id(ClientMessageId(7));
        if is_failed {
            world.sends.lock().unwrap().refusal = Some(Code::Muted);
            client.enqueue(&group, &channel, message.clone()).await.unwrap();
            client.outbox().wait_for(|all| all.pending() == 0).await.unwrap();
            world.sends.lock().unwrap().refusal = None;
        }
        // An attempt that this client knows nothing of stores the message, and no further one gets an ack.
        world.hold();
        let other = Client::connect(simulated(&world)).await.unwrap();
        other
            .send_message(&group, &channel, message.clone())
            .await
            .unwrap();
        world.refuse_sends.store(u32::MAX, Ordering::SeqCst);
        client.enqueue(&group, &channel, message).await.unwrap();
        reader.until(&chat, "1 p").await;
        world.release(SkipReason::Busy);
        reader.until_handed_over(&chat, "1 2").await;

        world.append(&group, &channel, 8, 10);
        reader.until(&chat, "_ 3 4 5 6 7 8 9 10").await;
        assert!(!client.outbox().borrow().is_empty());
    }
}

#[tokio::test(start_paused = true)]
async fn a_window_keeps_the_position_and_the_newest_messages_unless_another_chat_needs_all() {
    let ((world, client), (group, channel)) = (connect(10).await, names());
    let (chat, unbounded) = (
        client.chat(&group, &channel).unwrap(),
        client.chat(&group, &channel).unwrap(),
    );
    let loaded = |chat: &Chat| chat.with_timeline(|timeline| timeline.messages().count());
    let mut reader = Reader::default();
    chat.set_window(8);
    reader.until(&chat, "_ 3 4 5 6 7 8 9 10").await;
    chat.set_window_anchor(Some(Seq(5)));
    world.append(&group, &channel, 20, 10);
    reader.until(&chat, "_ 2 3 4 5 6 7 _ 29 30").await;
    assert_eq!(loaded(&unbounded), 30);

    drop(unbounded);
    world.publish(Seq(9));
    world.publish(Seq(4));
    let diff = reader.next(&chat).await;
    assert_eq!(
        (diff.splices.len(), diff.splices[0].index, loaded(&chat)),
        (1, 3, 8)
    );
    chat.load(Seq(7), Direction::After).await.unwrap();
    reader.until(&chat, "_ 4 5 6 7 8 9 _ 29 30").await;
    assert_eq!(chat.with_timeline(|timeline| timeline.reactions(Seq(9)).len()), 1);
}

#[tokio::test(start_paused = true)]
async fn the_window_of_a_thread_keeps_its_root_and_a_repinned_message_moves() {
    let ((world, client), (group, channel)) = (connect(2).await, names());
    let (pins, mut reader) = (client.pins_view(&group, &channel).unwrap(), Reader::default());
    world.release(SkipReason::Busy);
    for (seq, pinned_ms, expected) in [(1, 7, "1"), (2, 8, "2 1"), (1, 9, "1 2")] {
        let mut annotations = Annotations::default();
        annotations.pinned_ms = pinned_ms;
        world.annotate(Seq(seq), annotations);
        reader.until(&pins, expected).await;
    }
    let root = pins
        .with_timeline(|timeline| timeline.message(Seq(1)))
        .unwrap()
        .position();
    (6..=15).for_each(|_| world.reply());
    let thread = client.thread_view(&group, &channel, root).unwrap();
    thread.set_window(8);
    reader.until(&thread, "1 _ 9 10 11 12 13 14 15").await;
    thread.load(Seq(9), Direction::Before).await.unwrap();
    reader.until(&thread, "1 6 7 8 9 10 11 _ 15").await;
}

/// Checks a reader against the timeline's own snapshot, and that it shows each of the user's messages once, unless a gap has it.
fn assert_equals_snapshot(
    reader: &Reader,
    chat: &Chat,
    log: &[throng_client::Entry],
    sent: &[ClientMessageId],
) {
    let (mut rows, mut own, mut gaps) = (Vec::new(), Vec::new(), Vec::new());
    for row in &reader.rows {
        match &row.content {
            ChatItemContent::Message {
                message, reactions, ..
            } => {
                own.push(message.entry.client_message_id);
                rows.push(Some((message.clone(), reactions.clone())));
            }
            ChatItemContent::Gap { gap, .. } => {
                gaps.push(*gap);
                rows.push(None);
            }
            ChatItemContent::Pending(message) => own.push(message.id()),
            other => panic!("{other:?}"),
        }
    }
    let mut snapshot: Vec<_> = chat.with_timeline(|timeline| {
        let row = |row| match row {
            Row::Message(entry) => Some((timeline.message(entry.seq)?, timeline.reactions(entry.seq))),
            Row::NotLoaded(_) => None,
        };
        timeline.rows().map(row).collect()
    });
    snapshot.dedup();
    assert_eq!(rows, snapshot);
    for id in sent {
        let stored = log.iter().find(|entry| entry.client_message_id == *id);
        let in_gap =
            stored.is_some_and(|at| gaps.iter().any(|gap| gap.after < at.seq && at.seq < gap.before));
        let count = own.iter().filter(|shown| *shown == id).count();
        assert!(
            count == 1 || count == 0 && in_gap,
            "{id:?} has {count} rows in {}",
            reader.text()
        );
    }
}

#[tokio::test(start_paused = true)]
async fn the_diffs_of_fast_and_slow_readers_always_add_up_to_the_snapshot() {
    for seed in 0..40 {
        println!("seed {seed}");
        let ((world, client), (group, channel)) = (connect(30).await, names());
        let (mut random, mut sent) = (StdRng::seed_from_u64(seed), Vec::new());
        let (chat, window) = (client.chat(&group, &channel).unwrap(), random.random_range(8..40));
        chat.set_window(window);
        let mut readers = [(Reader::default(), 1.0), (Reader::default(), 0.1)];
        for _ in 0..150 {
            let log = world.log(&group, &channel);
            let entry = &log[random.random_range(0..log.len())];
            let direction = [Direction::Before, Direction::After][random.random_range(0..2)];
            match random.random_range(0..12) {
                0 | 1 => world.append(&group, &channel, random.random_range(1..15), 10),
                2 if entry.kind == 1 => world.recall(entry.seq),
                3 if entry.kind == 1 => world.publish(entry.seq),
                4 | 5 => sent.push(
                    client
                        .enqueue(&group, &channel, OutgoingMessage::new("own"))
                        .await
                        .unwrap(),
                ),
                6 => world.hold(),
                7 => world.release(SkipReason::Busy),
                8 => world.lose_acks.store(1, Ordering::SeqCst),
                9 => chat.load(entry.seq, direction).await.unwrap(),
                10 => chat.set_window_anchor(random.random_bool(0.5).then_some(entry.seq)),
                _ => {}
            }
            let _ = timeout(Duration::from_millis(random.random_range(0..50)), chat.changed()).await;
            for (reader, chance) in &mut readers {
                if random.random_bool(*chance) {
                    // A refresh of several requests announces its changes only at its end. This announces them now.
                    chat.set_window(window);
                    reader.poll(&chat);
                    assert_equals_snapshot(reader, &chat, &world.log(&group, &channel), &sent);
                }
            }
        }
        world.release(SkipReason::Busy);
        until_acked(&client).await;
        while timeout(Duration::from_secs(10), chat.changed()).await.is_ok() {}
        for (reader, _) in &mut readers {
            reader.poll(&chat);
            assert_equals_snapshot(reader, &chat, &world.log(&group, &channel), &sent);
            assert!(!reader.text().contains('p'), "{}", reader.text());
        }
        assert!(chat.with_timeline(|timeline| timeline.messages().count()) <= window);
        client.close().await;
    }
}

/// Appends `count` messages, and then recalls them.
fn raid(world: &World, count: usize) {
    let (group, channel) = names();
    let head = world.log(&group, &channel).len();
    world.append(&group, &channel, count, 10);
    (head + 1..=head + count).for_each(|seq| world.recall(Seq(seq as u64)));
}

/// Waits until the chat is current and has these messages with content. Returns its gaps.
async fn until_content(chat: &Chat, expected: &[u64]) -> Vec<throng_client::Gap> {
    let has_content = |timeline: &throng_client::Timeline| {
        let messages = timeline.messages().filter(|entry| entry.hole == 0);
        messages.map(|entry| entry.seq.0).eq(expected.iter().copied())
    };
    while !(chat.with_timeline(has_content) && chat.is_current()) {
        timeout(Duration::from_secs(60), chat.changed())
            .await
            .expect("an update in time")
            .unwrap();
    }
    chat.with_timeline(throng_client::Timeline::unloaded_gaps)
}

#[tokio::test(start_paused = true)]
async fn a_chat_reaches_the_messages_before_3000_deletions_within_three_requests() {
    for has_later_message in [false, true] {
        let ((world, client), (group, channel)) = (connect(3).await, names());
        world.skips_removed.store(true, Ordering::SeqCst);
        raid(&world, 3_000);
        world.append(&group, &channel, usize::from(has_later_message), 10);
        let chat = client.chat(&group, &channel).unwrap();
        let mut expected = vec![1, 2, 3];
        if has_later_message {
            chat.load_older(until_content(&chat, &[6_004]).await[0])
                .await
                .unwrap();
            expected.push(6_004);
        }
        assert_eq!(until_content(&chat, &expected).await, []);
        assert!(world.history_reads.load(Ordering::SeqCst) <= 3);
    }
}

#[tokio::test(start_paused = true)]
async fn a_chat_pages_through_placeholders_on_an_edge_that_does_not_skip() {
    let ((world, client), (group, channel)) = (connect(10).await, names());
    raid(&world, 200);
    let chat = client.chat(&group, &channel).unwrap();
    assert_eq!(until_content(&chat, &Vec::from_iter(1..=10)).await, []);
}

#[tokio::test(start_paused = true)]
async fn a_skipped_run_leaves_no_gap_in_either_direction_and_its_deletions_apply() {
    for later in [0, 10] {
        let ((world, client), (group, channel)) = (connect(3).await, names());
        world.skips_removed.store(true, Ordering::SeqCst);
        let chat = client.chat(&group, &channel).unwrap();
        until_content(&chat, &[1, 2, 3]).await;
        world.hold();
        raid(&world, 1_500);
        world.recall(Seq(2));
        raid(&world, 1_500);
        world.append(&group, &channel, later, 10);
        world.release(SkipReason::Slow);
        let expected = Vec::from_iter([1, 3].into_iter().chain((6_005..).take(later)));
        if let [gap] = until_content(&chat, &expected).await[..] {
            chat.load_newer(gap).await.unwrap();
        }
        assert_eq!(until_content(&chat, &expected).await, []);
        assert!(world.history_reads.load(Ordering::SeqCst) <= 3);
    }
}

#[tokio::test(start_paused = true)]
async fn a_chat_shows_an_often_edited_message_after_two_pages_of_an_edge_that_does_not_skip() {
    let ((world, client), (group, channel)) = (connect(2).await, names());
    (0..1_000).for_each(|_| world.edit(Seq(2), "answer"));
    let chat = client.chat(&group, &channel).unwrap();
    while chat.with_timeline(|timeline| timeline.messages().count()) < 2 {
        timeout(Duration::from_secs(60), chat.changed())
            .await
            .unwrap()
            .unwrap();
    }
    assert!(world.history_reads.load(Ordering::SeqCst) <= 3);
    assert_eq!(
        chat.with_timeline(|timeline| timeline.message(Seq(2)))
            .unwrap()
            .entry
            .body,
        "answer"
    );
}

#[tokio::test(start_paused = true)]
async fn a_chat_that_returns_from_the_background_loads_its_backlog_as_pages_without_a_gap() {
    let ((world, client), (group, channel)) = (connect(2).await, names());
    let chat = client.chat(&group, &channel).unwrap();
    until_content(&chat, &[1, 2]).await;
    client.background().await;
    (0..25).for_each(|_| world.edit(Seq(2), "answer"));
    world.append(&group, &channel, 1, 10);
    tokio::time::advance(Duration::from_secs(10)).await;
    client.foreground().await.unwrap();
    assert_eq!(until_content(&chat, &[1, 2, 28]).await, []);
    assert_eq!(world.written.load(Ordering::SeqCst), 0, "nothing is delivered");
}
