//! How an edge reports entries that retention has removed.

use throng_protocol::ids::Seq;
use throng_protocol::message::{Direction, Message, Page, Start};
use throng_protocol::session::STREAM_BULK;

use crate::client::Client;
use crate::frames::{self, expect_frame};
use crate::stand_in::{Edge, at, ring_of};

/// An edge whose channel 1 has entries 1 to 9.
async fn edge() -> Edge {
    let edge = Edge::start().await;
    edge.core.fill(1, 1..=9);
    edge
}

/// Receives deliveries up to the entry `last`, and returns each frame's `prev`, `oldest` and seqs.
async fn taken(client: &mut Client, last: u64) -> Vec<(u64, u64, Vec<u64>)> {
    let mut frames: Vec<(u64, u64, Vec<u64>)> = Vec::new();
    while frames.last().is_none_or(|(_, _, seqs)| !seqs.contains(&last)) {
        let (_, deliver) = client.delivery().await;
        let seqs = deliver.entries.iter().map(|entry| entry.seq.0).collect();
        frames.push((deliver.prev.0, deliver.oldest.0, seqs));
    }
    frames
}

#[tokio::test]
async fn a_subscription_from_a_removed_position_starts_at_the_oldest_entry() {
    let edge = edge().await;
    edge.core.keep_from(1, 6);
    let mut client = Client::open(&edge, "ann").await;
    let subscribed = client.subscribe(1, Some(2)).await;
    assert_eq!(
        (subscribed.position, subscribed.start),
        (at(5), Start::FullRetention)
    );
    client.take(1, 5, 9).await;
    edge.core.fill(1, 10..=12);
    client.take(1, 9, 12).await;
}

#[tokio::test]
async fn retention_announced_on_an_open_feed_evicts_entries_from_the_ring() {
    let edge = edge().await;
    let mut client = Client::open(&edge, "ann").await;
    client.subscribe(1, None).await;
    edge.core.fill(1, 10..=12);
    client.take(1, 9, 12).await;
    edge.core.keep_from(1, 12);
    edge.core.fill(1, 13..=13);
    client.take(1, 12, 13).await;
    // The feed has announced the removal, so a new subscriber skips the removed entries although the hot ring held them.
    let mut late = Client::open(&edge, "bob").await;
    let subscribed = late.subscribe(1, Some(9)).await;
    assert_eq!(
        (subscribed.position, subscribed.start),
        (at(11), Start::FullRetention)
    );
    late.take(1, 11, 13).await;
}

#[tokio::test]
async fn a_catch_up_over_removed_entries_reports_them_in_the_next_delivery() {
    let edge = Edge::with(ring_of(2)).await;
    edge.core.fill(1, 1..=9);
    let mut client = Client::open(&edge, "ann").await;
    client.subscribe(1, None).await;
    // The paused feed does not announce the removal.
    edge.core.pause_feeds.send_replace(true);
    edge.core.keep_from(1, 6);
    let subscribed = client.subscribe(1, Some(2)).await;
    assert_eq!((subscribed.position, subscribed.start), (at(2), Start::Resumed));
    let (kind, deliver) = client.delivery().await;
    assert_eq!(
        (kind, deliver.prev, deliver.oldest),
        (STREAM_BULK, Seq(2), Seq(6))
    );
    assert_eq!(deliver.entries.len(), 4);
    edge.core.pause_feeds.send_replace(false);
    edge.core.fill(1, 10..=10);
    assert_eq!(taken(&mut client, 10).await, [(9, 0, vec![10])]);
}

#[tokio::test]
async fn a_page_from_a_removed_position_starts_at_the_oldest_entry() {
    let edge = edge().await;
    edge.core.keep_from(1, 6);
    let mut client = Client::open(&edge, "ann").await;
    let mut ask = async |message: Message| -> Page { expect_frame!(Page, client.ask(message).await) };
    let sync = frames::sync(1, 1, at(2), 0);
    let page = ask(sync.into()).await;
    assert_eq!((page.prev, page.oldest, page.head), (Seq(5), Seq(6), Seq(9)));
    assert_eq!(page.entries.len(), 4);
    let history = frames::history(2, 1, 4, Direction::Before, 0);
    let page = ask(history.into()).await;
    assert_eq!((page.entries.len(), page.oldest), (0, Seq(6)));
}
