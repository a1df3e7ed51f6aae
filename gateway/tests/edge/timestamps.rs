//! Requests by timestamp are equivalent to requests by the corresponding position.

use bytes::Bytes;
use throng_protocol::ids::{Position, Seq, Ts};
use throng_protocol::message::{
    Direction, Entry, History, Message, Place, Start, Subscribe, Subscribed, Sync,
};

use crate::client::Client;
use crate::frames::{self, expect_frame};
use crate::stand_in::{Edge, at, ring_of, ts_of};

const LAST: u64 = 12;

/// An edge with twelve entries, timestamped 10, 20 and so on, of which its ring holds at most four.
async fn edge() -> (Edge, Client) {
    let edge = Edge::with(ring_of(4)).await;
    let mut client = Client::open(&edge, "ann").await;
    client.subscribe(1, None).await;
    edge.core.fill(1, 1..=LAST);
    client.take(1, 0, LAST).await;
    (edge, client)
}

/// Every entry's timestamp, and some before, between and after them.
fn stamps() -> impl Iterator<Item = u64> {
    (1..=LAST * 10 + 5)
        .step_by(3)
        .chain((1..=LAST).map(|seq| seq * 10))
        .chain([u64::MAX])
}

/// The seq of the last entry at or before a timestamp.
fn place(ts: u64) -> u64 {
    (1..=LAST).filter(|seq| ts_of(Seq(*seq)).0 <= ts).count() as u64
}

impl Client {
    async fn subscribe_by_ts(&mut self, number: u64, ts: u64) -> Subscribed {
        let subscribe = Subscribe {
            ts: Ts(ts),
            ..frames::subscribe(self.next_request(), number, Position::default())
        };
        expect_frame!(Subscribed, self.ask(subscribe).await)
    }

    async fn page(&mut self, ask: impl Into<Message>) -> (Seq, Seq, Vec<Entry>) {
        match self.ask(ask).await {
            Message::Page(page) => (page.prev, page.head, page.entries),
            other => panic!("not a page: {other:?}"),
        }
    }

    fn sync(&mut self, position: Position, ts: u64) -> Sync {
        Sync {
            ts: Ts(ts),
            ..frames::sync(self.next_request(), 1, position, 5)
        }
    }

    fn history(&mut self, anchor: u64, ts: u64, direction: Direction) -> History {
        History {
            ts: Ts(ts),
            ..frames::history(self.next_request(), 1, anchor, direction, 5)
        }
    }
}

#[tokio::test]
async fn a_subscription_by_timestamp_starts_at_the_equivalent_position() {
    let (_edge, mut client) = edge().await;
    for ts in stamps() {
        let by_ts = client.subscribe_by_ts(1, ts).await;
        let seq = place(ts);
        assert_eq!(by_ts.position, at(seq), "by {ts}");
        assert_eq!(by_ts.ts.0, seq * 10, "by {ts}");
        let start = if ts > LAST * 10 {
            Start::FullAhead
        } else {
            Start::Resumed
        };
        assert_eq!(by_ts.start, start, "by {ts}");
    }
}

#[tokio::test]
async fn a_subscription_by_timestamp_delivers_the_later_entries() {
    let (_edge, mut client) = edge().await;
    for ts in [1, 45, 60, 111] {
        client.subscribe_by_ts(1, ts).await;
        client.take(1, place(ts), LAST).await;
    }
}

#[tokio::test]
async fn any_timestamp_is_ahead_of_an_empty_channel() {
    let (edge, mut client) = edge().await;
    let subscribed = client.subscribe_by_ts(2, 5).await;
    assert_eq!(
        (subscribed.position, subscribed.ts, subscribed.start),
        (at(0), Ts(0), Start::FullAhead)
    );
    edge.core.append(2, 1, Bytes::from_static(b"x"));
    let (_, deliver) = client.delivery().await;
    assert_eq!((deliver.prev, deliver.entries.len()), (Seq(0), 1));
}

#[tokio::test]
async fn sync_by_timestamp_equals_sync_by_position() {
    let (_edge, mut client) = edge().await;
    for ts in stamps() {
        let (by_ts, by_seq) = (
            client.sync(Position::default(), ts),
            client.sync(at(place(ts)), 0),
        );
        assert_eq!(client.page(by_ts).await, client.page(by_seq).await, "by {ts}");
    }
}

#[tokio::test]
async fn history_by_timestamp_equals_history_by_anchor_in_both_directions() {
    let (_edge, mut client) = edge().await;
    for ts in stamps().filter(|ts| *ts != u64::MAX) {
        let before = (1..=LAST).filter(|seq| seq * 10 < ts).count() as u64 + 1;
        for (direction, anchor) in [(Direction::After, place(ts)), (Direction::Before, before)] {
            let (by_ts, by_seq) = (
                client.history(0, ts, direction),
                client.history(anchor, 0, direction),
            );
            let (by_ts, by_seq) = (client.page(by_ts).await, client.page(by_seq).await);
            assert_eq!((by_ts.1, by_ts.2), (by_seq.1, by_seq.2), "{direction:?} {ts}");
        }
    }
}

#[tokio::test]
async fn a_resume_takes_a_position_or_a_timestamp_but_not_both() {
    let (_edge, mut client) = edge().await;
    let place = |position, ts| Place {
        ts: Ts(ts),
        ..frames::place(1, position)
    };
    let request = client.next_request();
    let places = vec![place(Position::default(), 75)];
    let subscribed = expect_frame!(Subscribed, client.ask(frames::resume(request, places)).await);
    assert_eq!((subscribed.position, subscribed.start), (at(7), Start::Resumed));
    assert!(matches!(client.recv_frame().await, Message::Done(_)));
    let request = client.next_request();
    let places = vec![place(at(3), 75)];
    client.write_frame(frames::resume(request, places)).await;
    client.expect_refusal(105).await;
    let both = client.sync(at(3), 75);
    client.write_frame(both).await;
    client.expect_refusal(105).await;
}
