//! The history cache: it saves reads from the core, and never serves stale or forbidden entries.

use std::sync::atomic::Ordering;
use std::time::Duration;

use throng_gateway::Gateway;
use throng_protocol::code::Code;
use throng_protocol::ids::Seq;
use throng_protocol::message::{Direction, Page};
use throng_protocol::model::Hole;

use crate::client::Client;
use crate::frames::{self, expect_frame};
use crate::stand_in::Edge;

/// The number of messages in the channel: enough for two full blocks and part of a third.
const MESSAGES: u64 = 700;

fn filled(edge: Edge) -> Edge {
    for key in 1..=MESSAGES {
        edge.core.append(1, key, format!("message {key}").into());
    }
    edge
}

impl Client {
    async fn ask_history(&mut self, before: u64) {
        let history = frames::history(self.next_request(), 1, before, Direction::Before, 100);
        self.write_frame(history).await;
    }

    async fn recv_history(&mut self) -> Page {
        expect_frame!(Page, self.recv_frame().await)
    }

    async fn read_history(&mut self, before: u64) -> Page {
        self.ask_history(before).await;
        self.recv_history().await
    }
}

fn seqs(page: &Page) -> Vec<u64> {
    page.entries.iter().map(|entry| entry.seq.0).collect()
}

/// The number of page reads and the number of cache fills that the core has served.
fn reads(edge: &Edge) -> (usize, usize) {
    let [pages, stretches] =
        [&edge.core.pages, &edge.core.stretches].map(|count| count.load(Ordering::SeqCst));
    (pages, stretches)
}

#[tokio::test]
async fn concurrent_readers_of_a_channel_share_one_cache_fill() {
    let edge = filled(Edge::start().await);
    let mut crowd = Vec::new();
    for number in 0..30 {
        crowd.push(Client::open(&edge, &format!("reader {number}")).await);
    }
    for reader in &mut crowd {
        reader.ask_history(0).await;
    }
    for reader in &mut crowd {
        let page = reader.recv_history().await;
        assert_eq!(seqs(&page), (MESSAGES - 99..=MESSAGES).collect::<Vec<_>>());
        assert_eq!((page.head, page.prev), (Seq(MESSAGES), Seq(MESSAGES - 100)));
    }
    // The first reader's page bypasses the cache, and at most two cache fills serve the others.
    let (pages, stretches) = reads(&edge);
    assert!(
        pages <= 2 && stretches <= 2,
        "{pages} pages and {stretches} stretches"
    );
    let asked = edge.core.revalidations.load(Ordering::SeqCst);
    assert!(asked < 30, "{asked} revalidations for 30 readers");
}

#[tokio::test]
async fn cached_pages_reflect_later_appends_and_recalls() {
    let edge = filled(Edge::start().await);
    let mut ann = Client::open(&edge, "ann").await;
    for _ in 0..3 {
        assert_eq!(ann.read_history(0).await.head, Seq(MESSAGES));
    }
    let before = reads(&edge);
    edge.core.append(1, 9_001, "new".into());
    let page = ann.read_history(0).await;
    assert_eq!(
        (page.head, page.entries[99].body.as_ref()),
        (Seq(MESSAGES + 1), &b"new"[..])
    );
    edge.core.recall(1, 650);
    let page = ann.read_history(0).await;
    let recalled = page.entries.iter().find(|entry| entry.seq == Seq(650)).unwrap();
    assert_eq!((recalled.hole, recalled.body.len()), (Hole::Recalled.number(), 0));
    assert_eq!(page.head, Seq(MESSAGES + 2));
    assert_eq!(reads(&edge).0, before.0, "only what has changed is read again");
}

#[tokio::test]
async fn cached_pages_are_refused_to_a_kicked_user() {
    let edge = filled(Edge::start().await);
    let mut ann = Client::open(&edge, "ann").await;
    let mut eve = Client::open(&edge, "eve").await;
    for reader in [&mut ann, &mut eve] {
        for _ in 0..3 {
            assert_eq!(reader.read_history(0).await.entries.len(), 100);
        }
    }
    edge.core.kick("eve");
    eve.ask_history(0).await;
    eve.expect_refusal(Code::NotMember.number()).await;
    assert_eq!(ann.read_history(0).await.entries.len(), 100);
}

#[tokio::test]
async fn after_a_restart_history_comes_from_the_disk() {
    let mut edge = filled(Edge::threaded().await);
    let dir = tempfile::tempdir().unwrap();
    edge.config.pages.folder = Some(dir.path().join("pages"));
    edge.config.pages.disk_bytes = 64 * 1024 * 1024;
    for round in 0..2 {
        drop(edge.gateway.take());
        let gateway = Gateway::start(edge.config.clone()).await.unwrap();
        gateway.ready().await;
        edge.set_gateway(gateway);
        let before = reads(&edge);
        let mut ann = Client::open(&edge, "ann").await;
        for anchor in [0, 501, 401, 301, 301, 201, 101] {
            assert_eq!(ann.read_history(anchor).await.entries.len(), 100);
        }
        let (pages, stretches) = reads(&edge);
        match round {
            0 => assert!(stretches > before.1),
            // One page is still read, because the restarted edge does not know the log's head.
            _ => assert_eq!((pages - before.0, stretches - before.1), (1, 0)),
        }
        drop(ann);
        edge.gateway.take().unwrap().drain(Duration::from_secs(1)).await;
    }
}

#[tokio::test]
async fn the_history_cache_is_bypassed_with_an_older_core() {
    let edge = Edge::of_an_older_core().await;
    edge.core.fill(1, 1..=MESSAGES);
    let mut ann = Client::open(&edge, "ann").await;
    for _ in 0..3 {
        assert_eq!(ann.read_history(0).await.entries.len(), 100);
    }
    assert_eq!(reads(&edge), (3, 0));
}
