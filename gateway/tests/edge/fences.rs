//! Kicks, mutes and leaving, as seen by members and former members.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use throng_protocol::code::Code;
use throng_protocol::ids::Position;
use throng_protocol::message::{Direction, Kick, Leave, Message, Mute, Start, Unsubscribe};

use crate::client::{Client, in_time, wait_max};
use crate::frames::{self, expect_frame};
use crate::stand_in::{Edge, at, channel, group, ring_of, user};

const DONE: u64 = u64::MAX;

async fn kick(client: &mut Client, name: &str) -> Message {
    let request = client.next_request();
    let (group, user, reason) = (group(), user(name), String::new());
    client
        .ask(Kick {
            request,
            group,
            user,
            reason,
        })
        .await
}

async fn mute(client: &mut Client, name: &str, until_ms: u64) -> Message {
    let mute = Mute {
        request: client.next_request(),
        group: group(),
        user: user(name),
        until_ms,
        reason: String::new(),
    };
    client.ask(mute).await
}

async fn join(client: &mut Client) {
    let request = client.next_request();
    expect_frame!(Done, client.ask(frames::join(request)).await);
}

/// Sends a `Subscribe`, and returns the response.
async fn ask(client: &mut Client, number: u64, position: Position) -> Message {
    let subscribe = frames::subscribe(client.next_request(), number, position);
    client.ask(subscribe).await
}

fn code(message: &Message) -> u16 {
    match message {
        Message::Error(error) => error.code,
        other => panic!("not refused: {other:?}"),
    }
}

#[tokio::test]
async fn kicking_or_muting_an_unknown_user_is_refused_and_assigns_no_number() {
    let edge = Edge::start().await;
    let mut ann = Client::open(&edge, "ann").await;
    let mut bob = Client::open(&edge, "bob").await;
    assert_eq!(code(&kick(&mut ann, "bbo").await), 302);
    assert_eq!(code(&mute(&mut ann, "bbo", DONE).await), 302);
    assert_eq!(
        code(&kick(&mut bob, "bbo").await),
        303,
        "bob lacks the permission"
    );
    assert_eq!(edge.core.known(&user("bbo")), None);
    assert!(edge.core.known(&user("bob")).is_some());
}

#[tokio::test]
async fn a_reopened_feed_names_the_fences_held_and_brings_a_kick_that_the_edge_missed() {
    let edge = Edge::start().await;
    let mut bob = Client::open(&edge, "bob").await;
    bob.subscribe(7, None).await;
    let held = edge.core.kick("cat");
    edge.core.fill(7, 1..=2);
    bob.take(7, 0, 2).await;
    edge.core.pause_feeds.send_replace(true);
    edge.core.kick("bob");
    edge.core.fill(7, 3..=4);
    let mut follows = edge.core.fences_held.subscribe();
    edge.core.cut_feeds.send_modify(|cuts| *cuts += 1);
    in_time("a follow", follows.changed()).await.unwrap();
    assert_eq!(*follows.borrow(), held);
    edge.core.pause_feeds.send_replace(false);
    let (ended, seqs) = bob.take_to_end().await;
    assert_eq!((ended.position, seqs), (at(2), vec![]));
}

#[tokio::test]
async fn a_kicked_user_receives_exactly_the_entries_before_the_fence() {
    let edge = Edge::threaded().await;
    let mut ann = Client::open(&edge, "ann").await;
    let mut bob = Client::open(&edge, "bob").await;
    let subscribed = bob.subscribe(7, None).await;
    ann.subscribe(7, None).await;
    edge.core.fill(7, 1..=20);
    let fenced = expect_frame!(Fenced, kick(&mut ann, "bob").await);
    assert_eq!((fenced.pending.len(), fenced.more), (0, 0));
    edge.core.fill(7, 21..=40);
    let (ended, seqs) = bob.take_to_end().await;
    assert_eq!((ended.position, ended.code), (at(20), Code::NotMember.number()));
    assert_eq!(ended.request, subscribed.request);
    assert_eq!(seqs, (1..=20).collect::<Vec<_>>());
    ann.take(7, 0, 40).await;
    // The session stays open, without any permission in the group.
    assert_eq!(code(&ask(&mut bob, 7, at(20)).await), 302);
    assert_eq!(code(&bob.send(7, 1, "x").await), 302);
    assert_eq!(code(&kick(&mut bob, "ann").await), 302);
    let unsubscribe = Unsubscribe {
        request: bob.next_request(),
        channel: subscribed.channel,
    };
    assert_eq!(code(&bob.ask(unsubscribe).await), 306);
}

#[tokio::test]
async fn a_fence_in_the_middle_of_a_stream_of_messages_cuts_it_for_one_user_only() {
    let edge = Edge::threaded().await;
    let mut ann = Client::open(&edge, "ann").await;
    let mut bob = Client::open(&edge, "bob").await;
    for client in [&mut ann, &mut bob] {
        client.subscribe(1, None).await;
    }
    let core = std::sync::Arc::clone(&edge.core);
    let chatter = tokio::spawn(async move {
        for key in 1..=600 {
            core.append(1, key, Bytes::from(vec![b'x'; 200]));
            if key % 20 == 0 {
                tokio::task::yield_now().await;
            }
        }
    });
    let place = ann.take(1, 0, 50).await.len();
    assert!(place > 0);
    edge.core.kick("bob");
    let (ended, seqs) = bob.take_to_end().await;
    let last = ended.position.seq.0;
    assert_eq!(
        seqs,
        (1..=last).collect::<Vec<_>>(),
        "all of it up to the fence and no more"
    );
    chatter.await.unwrap();
    ann.take(1, 50, 600).await;
    bob.ping().await;
}

#[tokio::test]
async fn a_catch_up_stops_at_the_fence_even_if_pages_are_ahead_of_the_feed() {
    let edge = Edge::threaded_with(ring_of(16)).await;
    edge.core.fill(1, 1..=400);
    let mut ann = Client::open(&edge, "ann").await;
    ann.subscribe(1, None).await;
    let mut bob = Client::open(&edge, "bob").await;
    // Makes the edge cache Bob's grant.
    assert!(matches!(bob.send(9, 1, "x").await, Message::Ack(_)));
    // With the feed paused, pages contain entries after a fence that the edge has not received.
    edge.core.pause_feeds.send_replace(true);
    edge.core.kick("bob");
    edge.core.fill(1, 401..=800);
    let subscribed = expect_frame!(Subscribed, ask(&mut bob, 1, at(0)).await);
    assert_eq!(subscribed.position, at(0));
    // Revalidations of cached pages count as reads too.
    let read = || {
        let counts = [&edge.core.pages, &edge.core.revalidations];
        counts
            .map(|count| count.load(Ordering::SeqCst))
            .iter()
            .sum::<usize>()
    };
    let before = read();
    let pages = async {
        while read() < before + 2 {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(wait_max(), pages)
        .await
        .expect("pages are read");
    edge.core.pause_feeds.send_replace(false);
    let (ended, seqs) = bob.take_to_end().await;
    assert_eq!(ended.position, at(400));
    assert_eq!(seqs, (1..=400).collect::<Vec<_>>());
}

#[tokio::test]
async fn a_feed_opened_after_a_kick_enforces_it_through_the_fence_table() {
    let edge = Edge::threaded().await;
    let mut bob = Client::open(&edge, "bob").await;
    // Makes the edge cache Bob's grant.
    assert!(matches!(bob.send(1, 1, "x").await, Message::Ack(_)));
    edge.core.fill(5, 1..=10);
    edge.core.kick("bob");
    let grants = edge.core.grants.load(Ordering::SeqCst);
    assert_eq!(code(&ask(&mut bob, 5, at(0)).await), 302);
    assert_eq!(
        edge.core.grants.load(Ordering::SeqCst),
        grants,
        "management refuses"
    );
    bob.expect_refused_pages(5, 302).await;
}

#[tokio::test]
async fn a_rejoined_user_cannot_resume_from_before_the_fence() {
    let edge = Edge::threaded().await;
    let mut bob = Client::open(&edge, "bob").await;
    bob.subscribe(1, None).await;
    edge.core.fill(1, 1..=5);
    edge.core.kick("bob");
    edge.core.fill(1, 6..=9);
    assert_eq!(bob.take_to_end().await.0.position, at(5));
    join(&mut bob).await;
    let cases = [
        (3, 9, Start::FullFence),
        (5, 5, Start::Resumed),
        (7, 7, Start::Resumed),
    ];
    for (from, begins, start) in cases {
        let subscribed = expect_frame!(Subscribed, ask(&mut bob, 1, at(from)).await);
        assert_eq!(
            (subscribed.position, subscribed.start),
            (at(begins), start),
            "from {from}"
        );
        bob.take(1, begins, 9).await;
    }
    edge.core.fill(1, 10..=12);
    bob.take(1, 9, 12).await;
}

#[tokio::test]
async fn a_rejoined_user_cannot_subscribe_until_the_feed_delivers_the_fence() {
    let edge = Edge::threaded().await;
    let mut bob = Client::open(&edge, "bob").await;
    bob.subscribe(1, None).await;
    edge.core.fill(1, 1..=3);
    bob.take(1, 0, 3).await;
    edge.core.pause_feeds.send_replace(true);
    edge.core.kick("bob");
    edge.core.readmit(&user("bob"));
    let mut again = Client::open(&edge, "bob").await;
    // The cached grant is from the first membership; the join marks it for renewal.
    join(&mut again).await;
    assert_eq!(
        code(&ask(&mut again, 1, at(3)).await),
        500,
        "not before the feed delivers the fence"
    );
    edge.core.pause_feeds.send_replace(false);
    let subscribed = expect_frame!(Subscribed, ask(&mut again, 1, at(3)).await);
    assert_eq!(subscribed.position, at(3));
    assert_eq!(bob.take_to_end().await.0.position, at(3), "the old one is over");
    edge.core.fill(1, 4..=4);
    again.take(1, 3, 4).await;
}

#[tokio::test]
async fn history_is_refused_after_a_kick_and_served_after_a_rejoin() {
    let edge = Edge::start().await;
    edge.core.fill(1, 1..=4);
    let mut bob = Client::open(&edge, "bob").await;
    bob.expect_page(1, &[1, 2, 3, 4]).await;
    edge.core.kick("bob");
    edge.core.fill(1, 5..=6);
    // The edge follows no channel of the group and misses the fence, so the shard refuses its cached grant.
    bob.expect_refused_pages(1, 302).await;
    join(&mut bob).await;
    bob.expect_page(1, &[1, 2, 3, 4, 5, 6]).await;
}

#[tokio::test]
async fn a_muted_user_keeps_reading_and_can_send_again_after_the_mute() {
    let edge = Edge::threaded().await;
    let mut ann = Client::open(&edge, "ann").await;
    let mut bob = Client::open(&edge, "bob").await;
    bob.subscribe(1, None).await;
    assert!(matches!(bob.send(1, 1, "x").await, Message::Ack(_)));
    assert!(matches!(mute(&mut ann, "bob", DONE).await, Message::Fenced(_)));
    assert_eq!(code(&bob.send(1, 2, "x").await), 307);
    assert!(matches!(ann.send(1, 1, "x").await, Message::Ack(_)));
    bob.take(1, 0, 2).await;
    // Unmuting needs no fence: after a refusal, the edge retries with a fresh grant.
    edge.core.mute(&user("bob"), 0);
    assert!(matches!(bob.send(1, 3, "x").await, Message::Ack(_)));
    bob.take(1, 2, 3).await;
}

#[tokio::test]
async fn a_grant_in_flight_is_cached_despite_a_fence_for_another_user() {
    let edge = Edge::start().await;
    let mut ann = Client::open(&edge, "ann").await;
    ann.subscribe(1, None).await;
    let mut eve = Client::open(&edge, "eve").await;
    eve.subscribe(1, None).await;
    let mut bob = Client::open(&edge, "bob").await;
    let mut held = edge.core.hold_grant.arm();
    let sent = bob.send(1, 1, "x");
    let fenced = async {
        held.reached().await;
        edge.core.kick("eve");
        // The end of Eve's subscription shows that the edge has received the fence.
        assert_eq!(eve.take_to_end().await.0.position, at(0));
        held.release();
    };
    let (sent, ()) = tokio::join!(sent, fenced);
    assert!(matches!(sent, Message::Ack(_)));
    let grants = edge.core.grants.load(Ordering::SeqCst);
    assert!(matches!(bob.send(1, 2, "x").await, Message::Ack(_)));
    assert_eq!(edge.core.grants.load(Ordering::SeqCst), grants);
}

#[tokio::test]
async fn an_unauthorized_kick_or_mute_is_refused_without_effect() {
    let edge = Edge::start().await;
    let mut ann = Client::open(&edge, "ann").await;
    let mut bob = Client::open(&edge, "bob").await;
    ann.subscribe(1, None).await;
    assert_eq!(code(&kick(&mut bob, "ann").await), 303);
    assert_eq!(code(&mute(&mut bob, "ann", DONE).await), 303);
    edge.core.kick("eve");
    assert_eq!(code(&kick(&mut ann, "eve").await), 302, "no member");
    assert!(matches!(ann.send(1, 1, "x").await, Message::Ack(_)));
    ann.take(1, 0, 1).await;
}

#[tokio::test]
async fn a_kick_reports_its_pending_channels() {
    let edge = Edge::start().await;
    let mut ann = Client::open(&edge, "ann").await;
    let _bob = Client::open(&edge, "bob").await;
    edge.core.pending.lock().extend([channel(3), channel(4)]);
    let fenced = expect_frame!(Fenced, kick(&mut ann, "bob").await);
    assert_eq!(fenced.pending, [channel(3), channel(4)]);
}

#[tokio::test]
async fn leaving_ends_the_subscriptions_of_all_devices_exactly_at_the_fence() {
    let edge = Edge::threaded().await;
    let mut phone = Client::open(&edge, "bob").await;
    let mut tablet = Client::open(&edge, "bob").await;
    let subscribed = phone.subscribe(1, None).await;
    tablet.subscribe(1, None).await;
    edge.core.fill(1, 1..=3);
    tablet.take(1, 0, 3).await;
    let request = phone.next_request();
    phone
        .write_frame(Leave {
            request,
            group: group(),
        })
        .await;
    assert!(matches!(phone.recv_frame().await, Message::Done(_)));
    edge.core.fill(1, 4..=5);
    let (ended, seqs) = tablet.take_to_end().await;
    assert_eq!((ended.position, ended.code, seqs), (at(3), 302, vec![]));
    let (ended, seqs) = phone.take_to_end().await;
    assert_eq!((ended.position, ended.code, seqs), (at(3), 302, vec![1, 2, 3]));
    assert_eq!(ended.request, subscribed.request);
}

#[tokio::test]
async fn an_ended_subscription_frees_its_slot() {
    let edge = Edge::threaded().await;
    let mut bob = Client::open(&edge, "bob").await;
    for round in 0..3u64 {
        let subscribed = expect_frame!(Subscribed, ask(&mut bob, 1, at(round)).await);
        assert_eq!(subscribed.position, at(round));
        edge.core.fill(1, round + 1..=round + 1);
        edge.core.kick("bob");
        let (ended, seqs) = bob.take_to_end().await;
        assert_eq!(
            (ended.request, ended.position),
            (subscribed.request, at(round + 1))
        );
        assert_eq!(seqs, [round + 1]);
        join(&mut bob).await;
    }
    bob.expect_silence(&edge, 2).await;
    let metrics = edge.metrics().await;
    assert!(
        metrics
            .lines()
            .any(|line| line == "throng_gateway_subscriptions 1"),
        "only the one of the other channel is left:\n{metrics}"
    );
}

impl Client {
    async fn expect_page(&mut self, number: u64, seqs: &[u64]) {
        let history = frames::history(self.next_request(), number, 0, Direction::After, 0);
        match self.ask(history).await {
            Message::Page(page) => {
                assert_eq!(
                    page.entries.iter().map(|entry| entry.seq.0).collect::<Vec<_>>(),
                    seqs
                );
            }
            other => panic!("not a page: {other:?}"),
        }
    }

    async fn expect_refused_pages(&mut self, number: u64, code: u16) {
        let history = frames::history(self.next_request(), number, 0, Direction::Before, 0);
        self.write_frame(history).await;
        self.expect_refusal(code).await;
        let sync = frames::sync(self.next_request(), number, at(0), 0);
        self.write_frame(sync).await;
        self.expect_refusal(code).await;
    }
}
