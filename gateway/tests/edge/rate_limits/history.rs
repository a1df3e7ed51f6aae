//! The limit on bytes of history.

use bytes::Bytes;
use throng_protocol::ids::Seq;
use throng_protocol::message::{Changes, Direction, Message, ReadExpansion, ReadMentions, ReadMessages};
use throng_protocol::rate_limit::{Kind, Limit, Scope};
use throng_protocol::session::STREAM_BULK;
use tokio::time::Instant;

use super::{counted, is_limited, limited, rule};
use crate::client::{Client, WAIT_MAX};
use crate::frames;
use crate::stand_in::{EPOCH, Edge, at, channel, group};

const KIND: Kind = Kind::HistoryBytes;
const BODY_BYTES: u32 = 10_000;

/// A limit that does not refill during a test.
fn budget(bytes: u32) -> Limit {
    Limit {
        per_seconds: 86_400,
        ..Limit::per_second(1, bytes)
    }
}

/// An edge with a limit from its start, and ten messages in each of the channels 1 and 2. It has one worker, because each
/// further one may admit a response before another's is debited.
async fn edge_with(scope: Scope, limit: Limit) -> Edge {
    let edge = Edge::start().await;
    edge.core.limits.set(vec![rule(scope, KIND, limit)]);
    for key in 0..20 {
        edge.core
            .append(1 + key % 2, key, Bytes::from(vec![0; BODY_BYTES as usize]));
    }
    edge
}

async fn request_page(client: &mut Client, number: u64, entries: u32) {
    let history = frames::history(client.next_request(), number, 0, Direction::After, entries);
    client.write_frame(history).await;
}

async fn read(client: &mut Client, number: u64, entries: u32) -> Message {
    request_page(client, number, entries).await;
    client.recv_frame().await
}

async fn delayed(edge: &Edge, scope: Scope) {
    let deadline = Instant::now() + WAIT_MAX;
    while counted(edge, "delayed", scope, KIND).await == 0 {
        assert!(Instant::now() < deadline, "the catch-up is not delayed");
    }
}

#[tokio::test]
async fn concurrent_reads_exceed_a_limit_by_at_most_one_page() {
    for scope in KIND.scopes().iter().copied() {
        let edge = edge_with(scope, budget(25 * BODY_BYTES)).await;
        let mut clients = [Client::open(&edge, "ann").await, Client::open(&edge, "ann").await];
        for client in &mut clients {
            for _ in 0..32 {
                request_page(client, 1, 10).await;
            }
        }
        // A page has ten bodies from the stand-in, and fewer from the history cache.
        let mut bodies = 0;
        for client in &mut clients {
            for _ in 0..32 {
                match client.recv_frame().await {
                    Message::Page(page) => bodies += page.entries.len(),
                    other => drop(limited(other, scope, KIND)),
                }
            }
        }
        assert!((1..25 + 10).contains(&bodies), "{bodies} bodies for {scope}");
        let mut bob = Client::open(&edge, "bob").await;
        if matches!(scope, Scope::User | Scope::Channel) {
            assert!(matches!(read(&mut bob, 2, 1).await, Message::Page(_)));
        }
    }
}

#[tokio::test]
async fn every_kind_of_read_is_refused_until_the_limit_only_counts() {
    let limit = budget(BODY_BYTES);
    let edge = edge_with(Scope::User, limit).await;
    let mut ann = Client::open(&edge, "ann").await;
    assert!(matches!(read(&mut ann, 1, 2).await, Message::Page(_)));
    let (request, from) = (99, at(1));
    let reads: [Message; 5] = [
        frames::sync(request, 1, from, 1).into(),
        Changes {
            request,
            group: group(),
            channel: channel(1),
            from,
            to: Seq(2),
            since: Seq(1),
        }
        .into(),
        ReadMessages {
            request,
            group: group(),
            channel: channel(1),
            epoch: EPOCH,
            seqs: vec![Seq(1)],
        }
        .into(),
        ReadExpansion {
            request,
            group: group(),
            channel: channel(1),
            target: from,
            after: String::new(),
        }
        .into(),
        ReadMentions {
            request,
            group: group(),
            since: String::new(),
            newer: false,
            limit: 1,
        }
        .into(),
    ];
    for read in reads {
        limited(ann.ask(read).await, Scope::User, KIND);
    }
    assert_eq!(counted(&edge, "refused", Scope::User, KIND).await, 5);

    let count_only = Limit {
        count_only: true,
        ..limit
    };
    edge.core.limits.set(vec![rule(Scope::User, KIND, count_only)]);
    edge.core.limits.applied().await;
    for _ in 0..3 {
        assert!(!is_limited(&read(&mut ann, 1, 2).await));
    }
    assert!(counted(&edge, "excess", Scope::User, KIND).await >= 2);
}

#[tokio::test]
async fn a_replay_of_the_ring_is_charged_and_delayed_but_live_delivery_is_not() {
    let edge = edge_with(Scope::User, budget(BODY_BYTES)).await;
    let mut ann = Client::open(&edge, "ann").await;
    for number in [3, 4] {
        ann.subscribe(number, None).await;
    }
    for key in 1..=3 {
        edge.core
            .append(3, key, Bytes::from(vec![0; BODY_BYTES as usize]));
    }
    ann.take(3, 0, 3).await;
    ann.subscribe(3, Some(0)).await;
    ann.take(3, 0, 3).await;
    ann.subscribe(3, Some(0)).await;
    delayed(&edge, Scope::User).await;
    ann.expect_silence(&edge, 4).await;

    edge.core.limits.set(Vec::new());
    ann.take(3, 0, 3).await;
}

#[tokio::test]
async fn a_catch_up_from_pages_is_slowed_and_completes() {
    let edge = edge_with(Scope::User, budget(1_000)).await;
    edge.core.fill(3, 1..=400);
    let mut ann = Client::open(&edge, "ann").await;
    ann.subscribe(3, Some(0)).await;
    assert!(ann.take(3, 0, 300).await.iter().all(|kind| *kind == STREAM_BULK));
    delayed(&edge, Scope::User).await;
    ann.expect_silence(&edge, 4).await;

    edge.core.limits.set(Vec::new());
    ann.take(3, 300, 400).await;
}

#[tokio::test]
async fn reads_in_flight_do_not_use_up_the_burst_of_an_app() {
    let edge = edge_with(Scope::App, budget(25 * BODY_BYTES)).await;
    let mut ann = Client::open(&edge, "ann").await;
    edge.core.rounds.hold();
    for _ in 0..16 {
        request_page(&mut ann, 1, 1).await;
    }
    ann.ping().await;
    edge.core.rounds.release();
    for _ in 0..16 {
        let answer = ann.recv_frame().await;
        assert!(matches!(answer, Message::Page(_)), "{answer:?}");
    }
}

#[tokio::test]
async fn abandoned_reads_are_refunded_to_the_app_but_not_to_the_user() {
    for (scope, is_refunded) in [(Scope::App, true), (Scope::User, false)] {
        // Each read reserves one byte.
        let edge = edge_with(scope, budget(8)).await;
        let mut ann = Client::open(&edge, "ann").await;
        edge.core.hold_pages.send_replace(true);
        for _ in 0..8 {
            request_page(&mut ann, 1, 1).await;
        }
        ann.ping().await;
        ann.link.close(0, "");
        let deadline = Instant::now() + WAIT_MAX;
        while !edge.metrics().await.contains("\nthrong_gateway_sessions 0\n") {
            assert!(Instant::now() < deadline, "the session does not end");
        }
        edge.core.hold_pages.send_replace(false);

        let answer = read(&mut Client::open(&edge, "ann").await, 2, 1).await;
        assert_eq!(matches!(answer, Message::Page(_)), is_refunded, "{answer:?}");
    }
}

#[tokio::test]
async fn a_catch_up_page_waits_if_the_limit_was_reached_during_its_read() {
    for scope in [Scope::App, Scope::Group] {
        let edge = edge_with(scope, budget(BODY_BYTES)).await;
        edge.core.fill(3, 1..=400);
        let (mut ann, mut bob) = (Client::open(&edge, "ann").await, Client::open(&edge, "bob").await);
        let mut held = edge.core.hold_catch_up.arm();
        ann.subscribe(3, Some(0)).await;
        held.reached().await;
        assert!(matches!(read(&mut bob, 1, 2).await, Message::Page(_)));
        drop(held);
        delayed(&edge, scope).await;
        ann.expect_silence(&edge, 4).await;

        edge.core.limits.set(Vec::new());
        ann.take(3, 0, 400).await;
    }
}

#[tokio::test]
async fn a_shared_limit_counts_a_replay_of_the_ring_but_does_not_delay_it() {
    for scope in [Scope::App, Scope::Group, Scope::Channel] {
        let edge = edge_with(scope, Limit::per_second(1, BODY_BYTES)).await;
        let mut ann = Client::open(&edge, "ann").await;
        ann.subscribe(3, None).await;
        for key in 1..=3 {
            edge.core
                .append(3, key, Bytes::from(vec![0; BODY_BYTES as usize]));
        }
        ann.take(3, 0, 3).await;
        for _ in 0..2 {
            ann.subscribe(3, Some(0)).await;
            ann.take(3, 0, 3).await;
        }
        let error = limited(read(&mut ann, 3, 1).await, scope, KIND);
        let debt_bytes = error.limit.unwrap().limited_for_ms / 1_000;
        assert!(
            debt_bytes < 3 * BODY_BYTES,
            "a debt of {debt_bytes} bytes is more than one replay"
        );
    }
}
