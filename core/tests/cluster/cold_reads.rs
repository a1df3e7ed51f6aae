//! Reads that wait for the disk delay neither writes, nor Raft, nor the reads of others.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::FuturesUnordered;
use futures_util::{StreamExt as _, stream};
use parking_lot::{Condvar, Mutex};
use throng_core::{CoreNode, CoreParts, SystemClock};
use throng_protocol::cluster::{Anchor, ChannelInfo, Direction, FeedEvent, Grant, Reply, Request};
use throng_protocol::code::Code;
use throng_protocol::ids::Seq;
use throng_protocol::model::ClusterVersion;
use throng_raft_store::store::lookup::Lookup;
use throng_raft_store::store::{DeferredBatch, Limit, OnDurable, Reads, Records, StoreFuture};
use throng_raft_store::{Batch, HeedStore, NodeStore, Store, StoreFailure, StoreMetrics, Table};
use tokio::sync::watch;

use crate::signals::signal;
use crate::support::{
    TestCluster, TestPeer, code_of, follow, mute, now_ms, page, rebind, until, until_async,
};

/// The text of a message whose page hangs, and of one whose page is never cached.
const HUNG: &str = "on a page that hangs";
const UNCACHED: &str = "on a page that is never cached";

#[derive(Debug, Default)]
struct Stall {
    is_over: Mutex<bool>,
    ended: Condvar,
    blocked_threads: AtomicUsize,
    uncached_reads: AtomicUsize,
}

/// Ends the stall when it is dropped, so that a failed test does not hang.
struct StallGuard(Arc<Stall>);

impl Drop for StallGuard {
    fn drop(&mut self) {
        *self.0.is_over.lock() = true;
        self.0.ended.notify_all();
    }
}

/// LMDB, except that a read of [`HUNG`] blocks its thread, as a page fault on a hung disk does.
#[derive(Debug)]
struct StallingStore(HeedStore, Arc<Stall>);

struct StallingReads<'a>(&'a dyn Reads, &'a Stall);

impl StallingReads<'_> {
    fn finds(&self, lookup: Lookup<'_>, text: &str) -> bool {
        let has_text = |value: &Bytes| value.windows(text.len()).any(|part| part == text.as_bytes());
        lookup.table == Table::State
            && lookup
                .scan(self.0)
                .unwrap()
                .iter()
                .any(|(_, value)| has_text(value))
    }

    fn wait(&self, lookup: Lookup<'_>) {
        if self.finds(lookup, UNCACHED) {
            self.1.uncached_reads.fetch_add(1, Ordering::Relaxed);
        }
        if self.finds(lookup, HUNG) {
            self.1.blocked_threads.fetch_add(1, Ordering::Relaxed);
            self.1
                .ended
                .wait_while(&mut self.1.is_over.lock(), |is_over| !*is_over);
        }
    }

    fn scan_in(&self, lookup: Lookup<'_>) -> Result<Records, StoreFailure> {
        self.wait(lookup);
        lookup.scan(self.0)
    }
}

impl Reads for StallingReads<'_> {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StoreFailure> {
        self.wait(Lookup::point(table, key));
        self.0.get(table, key)
    }

    fn scan(&self, table: Table, from: &[u8], to: &[u8], limit: Limit) -> Result<Records, StoreFailure> {
        self.scan_in(Lookup::range(table, from, to, limit))
    }

    fn scan_back(&self, table: Table, from: &[u8], to: &[u8], limit: Limit) -> Result<Records, StoreFailure> {
        self.scan_in(Lookup {
            is_reverse: true,
            ..Lookup::range(table, from, to, limit)
        })
    }

    fn is_cached(&self, lookup: Lookup<'_>) -> bool {
        !self.finds(lookup, UNCACHED) && (!self.finds(lookup, HUNG) || *self.1.is_over.lock())
    }
}

impl Store for StallingStore {
    fn read(&self, work: &mut dyn FnMut(&dyn Reads) -> Result<(), StoreFailure>) -> Result<(), StoreFailure> {
        self.0.read(&mut |reads| work(&StallingReads(reads, &self.1)))
    }

    fn submit(&self, batch: Batch, on_durable: OnDurable) {
        self.0.submit(batch, on_durable);
    }

    fn submit_late(&self, changes: DeferredBatch, on_durable: OnDurable) {
        self.0.submit_late(changes, on_durable);
    }

    fn hasten(&self) {
        self.0.hasten();
    }

    fn level(&self) -> ClusterVersion {
        self.0.level()
    }

    fn room(&self) -> StoreFuture<'_> {
        self.0.room()
    }

    fn failure(&self) -> watch::Receiver<Option<StoreFailure>> {
        self.0.failure()
    }

    fn metrics(&self) -> &StoreMetrics {
        self.0.metrics()
    }
}

async fn start(stall: &Arc<Stall>) -> TestCluster {
    let mut cluster = TestCluster::prepare();
    for (index, config) in cluster.configs.clone().into_iter().enumerate() {
        let dir = cluster.store(index);
        let store = StallingStore(HeedStore::open(&dir, 1 << 30).unwrap(), Arc::clone(stall));
        let parts = CoreParts {
            clock: Arc::new(SystemClock),
            store: NodeStore::from_store(Arc::new(store), &dir.join("spool")).unwrap(),
            endpoint: rebind(&config).await,
            observe: None,
            sweep_every: Duration::from_secs(10),
        };
        cluster.nodes[index] = Some(CoreNode::start_on(config, parts).await.unwrap());
    }
    cluster.ready().await;
    cluster
}

/// Sends `text` and two later messages, and returns the request for the page of the first.
async fn old_page(edge: &TestPeer, channel: &ChannelInfo, grant: &Grant, text: &str) -> Request {
    for (id, text) in (1..).zip([text, "later", "later"]) {
        edge.append(channel, grant, id, text).await.unwrap();
    }
    page(channel, Anchor::Seq(Seq(0)), Direction::After, 1, Some(grant))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn while_history_reads_block_their_shard_acks_sends_and_serves_other_reads() {
    let stall = StallGuard(Arc::default());
    let cluster = start(&stall.0).await;
    let edge = cluster.edge();
    let (ann, hall, grant) = edge.town().await;
    edge.create_group("club", "ann").await;
    let bar = edge.create_channel("club", "bar", ann).await;
    let bar_grant = edge.grant("club", "ann", ann).await.unwrap();
    let leader = cluster.leader_of(hall.shard).await;
    cluster.lead(leader, bar.shard).await;
    let hung_page = old_page(&edge, &hall, &grant, HUNG).await;
    let uncached_page = old_page(&edge, &bar, &bar_grant, UNCACHED).await;
    let blocked_threads = || stall.0.blocked_threads.load(Ordering::Relaxed);
    let terms = || -> Vec<u64> {
        let shards = cluster
            .nodes
            .iter()
            .flatten()
            .flat_map(|node| node.status().shards);
        shards.map(|shard| shard.term).collect()
    };

    // The pages are served from memory until their checkpoint.
    let mut blocked = Box::pin(edge.ask_node(leader, &hung_page));
    loop {
        tokio::select! {
            _ = &mut blocked => blocked = Box::pin(edge.ask_node(leader, &hung_page)),
            () = until("the read blocks", || blocked_threads() > 0) => break,
        }
    }
    cluster.settled(bar.shard).await;
    let terms_before = terms();
    let sends = stream::iter(10..1_010).map(|id| edge.append(&hall, &grant, id, "new"));
    let acked = sends
        .buffer_unordered(32)
        .filter(|sent| std::future::ready(sent.is_ok()));
    assert_eq!(acked.count().await, 1_000);

    // A feed that starts at the hung page delays no other channel of its lane.
    let mut feed = edge.feed(leader).await;
    feed.send(&follow(&hall, 1, 0)).await;
    until("the feed blocks", || blocked_threads() > 1).await;
    feed.follow(&bar, 3).await;
    edge.append(&bar, &bar_grant, 4, "live").await.unwrap();
    assert!(matches!(feed.next().await, Some(FeedEvent::Batch { channel, .. }) if channel == bar.number));

    // Reads of the same page fill the pool, and the rest is refused.
    let mut flood: FuturesUnordered<_> = (0..100).map(|_| edge.ask_node(leader, &hung_page)).collect();
    for _ in 0..100 - 32 {
        assert_eq!(
            code_of(flood.next().await.flatten().unwrap().unwrap_err()),
            Code::Overloaded
        );
    }
    assert!(
        blocked_threads() <= 32,
        "{} threads are blocked",
        blocked_threads()
    );
    let head = page(&hall, Anchor::Seq(Seq(1_000)), Direction::After, 50, Some(&grant));
    assert_eq!(edge.page(&head).await.entries.len(), 3);
    until_async("another group has read its cold page", || async {
        assert_eq!(edge.page(&uncached_page).await.entries[0].body, UNCACHED);
        stall.0.uncached_reads.load(Ordering::Relaxed) > 0
    })
    .await;
    assert_eq!(terms(), terms_before);

    drop(stall);
    let Some(Ok(Reply::Page(page))) = blocked.await else {
        panic!("the blocked read has failed")
    };
    assert_eq!(page.entries[0].body, HUNG);
    assert!(matches!(feed.next().await, Some(FeedEvent::Opened { channel, .. }) if channel == hall.number));
}

/// On one thread, a lane that spins blocks the whole node until the signal has expired.
#[tokio::test]
async fn a_signal_behind_the_fence_of_a_cold_channel_waits_without_blocking_its_thread() {
    let stall = StallGuard(Arc::default());
    let cluster = start(&stall.0).await;
    let edge = cluster.edge();
    let (ann, hall, grant) = edge.town().await;
    let bob = edge.join("bob").await;
    edge.append(&hall, &grant, 9, "first").await.unwrap();
    old_page(&edge, &hall, &grant, HUNG).await;
    edge.fence(&mute("bob", bob, now_ms() + 600_000, Some(ann))).await;
    let leader = cluster.leader_of(hall.shard).await;
    let blocked_threads = || stall.0.blocked_threads.load(Ordering::Relaxed);
    // The page is served from memory until its checkpoint.
    let hung_page = page(&hall, Anchor::Seq(Seq(1)), Direction::After, 1, Some(&grant));
    tokio::select! {
        () = async { loop { let _ = edge.ask_node(leader, &hung_page).await; } } => {}
        () = until("the read blocks", || blocked_threads() > 0) => {}
    }
    let before = blocked_threads();
    let mut feed = edge.feed(leader).await;
    feed.send(&follow(&hall, 1, 0)).await;
    assert!(matches!(feed.next().await, Some(FeedEvent::Opened { .. })));
    until("the feed blocks", || blocked_threads() > before).await;

    let typing = signal(1, Some(&hall), hall.shard, &grant);
    assert_eq!(edge.ask(&typing).await, Ok(Reply::Done));
    drop(stall);
    assert!(matches!(feed.next().await, Some(FeedEvent::Batch { .. })));
    assert!(matches!(feed.next().await, Some(FeedEvent::Fence { .. })));
    assert!(matches!(feed.next().await, Some(FeedEvent::Signal { .. })));
}
