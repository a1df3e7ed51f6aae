//! Catching up from a retained log, and refilling a replica by snapshot: the log hold, its bound, the receiver's slot and the throttle.

use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use rand::rngs::StdRng;
use rand::{Rng as _, SeedableRng as _};
use throng_core::{CoreNode, CoreParts, CoreSettings, Progress, SystemClock};
use throng_protocol::cluster::{
    ChannelInfo, ErasureNotice, ErasurePhase, ErasureRequest, Grant, PeerId, SnapshotProgress,
};
use throng_protocol::ids::UserNumber;
use throng_protocol::rpc;
use throng_raft_store::{NodeStore, StoreOptions};
use tokio::net::TcpListener;
use tokio::time::{Instant, interval};

use crate::erasure::erase;
use crate::support::{
    TIMEOUT, TestCluster, TestPeer, app, append, counted, edit_append, metric, moment, rebind, until,
    until_async, user,
};

const LEADER: usize = 0;
const EMPTIED: usize = 2;
/// Concurrent senders, enough to keep the rate at any plausible latency.
const SENDERS: u32 = 50;

/// A cluster with one large channel, whose shard [`LEADER`] leads.
struct Town {
    cluster: TestCluster,
    settings: CoreSettings,
    edge: TestPeer,
    hall: ChannelInfo,
    grant: Grant,
}

/// Starts a node whose background tasks poll often.
async fn start_node(cluster: &mut TestCluster, index: usize, settings: &CoreSettings) {
    let config = cluster.configs[index].clone();
    let endpoint = rebind(&config).await;
    let parts = CoreParts {
        clock: Arc::new(SystemClock),
        store: NodeStore::open(&cluster.store(index), &StoreOptions { map_bytes: 1 << 35 }).unwrap(),
        endpoint,
        observe: Some(TcpListener::bind("127.0.0.1:0").await.unwrap()),
        sweep_every: Duration::from_millis(100),
    };
    let node = CoreNode::start_on_with_settings(config, settings.clone(), parts).await;
    cluster.nodes[index] = Some(node.unwrap());
}

impl Town {
    async fn start(megabytes: u64, change: impl FnOnce(&mut CoreSettings)) -> Self {
        let mut cluster = TestCluster::prepare();
        let mut settings = cluster.configs[0].settings();
        change(&mut settings);
        for index in 0..3 {
            start_node(&mut cluster, index, &settings).await;
        }
        cluster.ready().await;
        let edge = cluster.edge();
        let (_, hall, grant) = edge.town().await;
        cluster.lead(LEADER, hall.shard).await;
        let town = Self {
            cluster,
            settings,
            edge,
            hall,
            grant,
        };
        town.fill(1, megabytes).await;
        town
    }

    async fn fill(&self, first_id: u64, megabytes: u64) {
        for id in first_id..first_id + megabytes * 10 {
            // Random bytes, so that a snapshot is as large as they are.
            let mut body = vec![0; 100_000];
            StdRng::seed_from_u64(id).fill_bytes(&mut body);
            let request = append(&self.hall, &self.grant, id, "");
            let request = edit_append(request, |append| append.body = body.into());
            self.edge.ask(&request).await.unwrap();
        }
    }

    fn progress(&self, index: usize) -> Progress {
        let all = self.cluster.node(index).progress();
        *all.iter().find(|of| of.shard == self.hall.shard).unwrap()
    }

    fn applied(&self) -> u64 {
        self.cluster.applied(LEADER, self.hall.shard)
    }

    async fn purged(&self, index: usize, log_index: u64) {
        until("the log is purged", || self.progress(index).purged >= log_index).await;
    }

    async fn empty(&mut self) {
        // An election during the fill may have moved the leader.
        self.cluster.lead(LEADER, self.hall.shard).await;
        self.cluster.kill(EMPTIED).await;
        self.cluster.wipe(EMPTIED).await;
        start_node(&mut self.cluster, EMPTIED, &self.settings).await;
    }

    fn reload(&self) {
        for node in self.cluster.nodes.iter().flatten() {
            node.reload(&self.settings, &self.cluster.configs[0].peers)
                .unwrap();
        }
    }

    fn throttle(&mut self, bytes_per_second: u64) {
        self.settings.storage.snapshot_bytes_per_second = bytes_per_second;
        self.reload();
    }

    /// Waits until the transfer of the channel's shard meets a condition.
    async fn transfer(&self, holds: impl Fn(&SnapshotProgress) -> bool) -> SnapshotProgress {
        let mut seen = None;
        until("the transfer advances", || {
            let current = self.cluster.node(EMPTIED).status().snapshot;
            seen = current.filter(|transfer| transfer.shard == self.hall.shard && holds(transfer));
            seen.is_some()
        })
        .await;
        seen.unwrap()
    }
}

/// Sends messages at a rate, for ever, and counts the acks. Compaction sees batches by segments, so a hundred messages nearly fill one.
async fn load(edge: TestPeer, hall: ChannelInfo, grant: Grant, per_second: u32, acked: &Cell<u64>) {
    let (edge, hall, grant, body) = (&edge, &hall, &grant, &"hello".repeat(400));
    let sender = |number: u32| async move {
        let mut ticks = interval(Duration::from_secs(1) * SENDERS / per_second);
        for count in 0..u64::from(u32::MAX) {
            ticks.tick().await;
            let id = (u64::from(number) << 32) + count;
            edge.append(hall, grant, id, body).await.unwrap();
            acked.update(|acked| acked + 1);
        }
    };
    join_all((1..=SENDERS).map(sender)).await;
}

fn variable(name: &str, default: u32) -> u32 {
    std::env::var(name).map_or(default, |value| value.parse().unwrap())
}

/// `.ci/release catch-up` checks the same with the default settings and 200,000 messages.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn every_replica_keeps_its_log_until_an_absent_member_has_caught_up() {
    const ABSENT: usize = 2;
    const SUCCESSOR: usize = 1;
    let mut town = Town::start(0, |settings| settings.storage.snapshot_every = 100).await;
    town.cluster.settled(town.hall.shard).await;
    town.cluster.kill(ABSENT).await;
    let left = town.applied();
    // One entry each: more than `log_keep` and a few snapshots.
    town.edge
        .append_numbered(&town.hall, &town.grant, 1..=2_500)
        .await;

    // The next leader has neither replicated to the member nor any memory of its position.
    town.cluster.kill(SUCCESSOR).await;
    town.cluster.closed_store(SUCCESSOR).await;
    start_node(&mut town.cluster, SUCCESSOR, &town.settings).await;
    town.cluster.lead(SUCCESSOR, town.hall.shard).await;
    town.edge
        .append_numbered(&town.hall, &town.grant, 3_001..=3_200)
        .await;

    town.cluster.closed_store(ABSENT).await;
    start_node(&mut town.cluster, ABSENT, &town.settings).await;
    town.cluster.settled(town.hall.shard).await;
    for index in 0..3 {
        town.purged(index, left + 400).await;
    }
    assert_eq!(town.progress(ABSENT).installed, 0, "a snapshot was needed");
}

/// `.ci/release refill` runs it at full scale.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_busy_shard_refills_an_emptied_node_with_one_snapshot() {
    let megabytes = u64::from(variable("THRONG_REFILL_MEGABYTES", 3));
    let throttle = u64::from(variable("THRONG_REFILL_BYTES_PER_SECOND", 1_000_000));
    let every = u64::from(variable("THRONG_REFILL_SNAPSHOT_EVERY", 100));
    let rate = variable("THRONG_REFILL_MESSAGES_PER_SECOND", 200);
    let mut town = Town::start(megabytes, |settings| {
        (settings.storage.snapshot_every, settings.storage.log_keep) = (every, every);
        settings.storage.snapshot_bytes_per_second = throttle;
    })
    .await;
    let acked = Cell::new(0);
    let load = load(
        town.edge.clone(),
        town.hall.clone(),
        town.grant.clone(),
        rate,
        &acked,
    );
    let refill = async {
        town.purged(LEADER, town.applied()).await;
        town.empty().await;
        let (began, before) = (Instant::now(), acked.get());
        let transfer_time = Duration::from_millis(megabytes * 1_000_000_000 / throttle);
        let node = town.cluster.node(EMPTIED);
        let observe = node.observe_address().unwrap();
        loop {
            let is_ready = node.unready().is_empty();
            let installed = metric(observe, "throng_core_snapshots_installed_total").await;
            assert!(installed <= 1, "the replica needed a second snapshot");
            if is_ready && installed == 1 {
                break;
            }
            assert!(
                began.elapsed() < TIMEOUT + 4 * transfer_time,
                "{:?}",
                node.unready()
            );
            moment().await;
        }
        assert!(
            began.elapsed() > transfer_time * 9 / 10,
            "the transfer is throttled"
        );
        assert!(acked.get() > before + 2 * every, "the shard was busy");
        let snapshot = town.progress(EMPTIED).installed;
        // The hold has ended, and without the third node a commit needs the refilled one's vote.
        town.purged(LEADER, town.applied()).await;
        town.cluster.kill(1).await;
        let before = acked.get();
        until("the shard commits", || acked.get() > before + every).await;
        assert_eq!(town.progress(EMPTIED).installed, snapshot, "a second snapshot");
    };
    tokio::select! {
        () = load => panic!("the load has ended"),
        () = refill => {}
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_refill_resumes_after_its_sender_is_killed() {
    // Far more than the chunks in flight, which the receiver still takes after the kill.
    let mut town = Town::start(6, |settings| {
        settings.storage.log_max_age_seconds = 1;
        settings.storage.snapshot_bytes_per_second = 256 * 1024;
    })
    .await;
    let applied = town.applied();
    town.purged(LEADER, applied).await;
    town.purged(1, applied).await;
    town.empty().await;
    let sender = town.cluster.configs[LEADER].id;
    let first = town.transfer(|transfer| transfer.from == sender && transfer.received_bytes > 500_000);
    let whole = first.await.total_bytes;
    town.cluster.kill(LEADER).await;

    town.cluster.closed_store(LEADER).await;
    assert_eq!(town.progress(EMPTIED).installed, 0, "a partial snapshot");
    // The emptied replica has no vote yet, so the shard needs the sender for a quorum.
    start_node(&mut town.cluster, LEADER, &town.settings).await;
    let rest = whole.unwrap() - 250_000;
    town.transfer(|transfer| transfer.total_bytes.is_some_and(|total| total < rest))
        .await;
    town.throttle(1 << 30);
    until("a snapshot is installed", || {
        town.progress(EMPTIED).installed >= applied
    })
    .await;
    town.cluster.ready().await;
}

/// The number of notices at which edges drop their cached entries.
async fn scrubbed_notices(peer: &TestPeer) -> usize {
    let notices = rpc!(ErasureRequest::Notices { after: 0 });
    let page = peer.call(notices).await.unwrap();
    let is_scrubbed = |notice: &&ErasureNotice| **notice == ErasureNotice::Scrubbed;
    page.notices.iter().filter(is_scrubbed).count()
}

/// Erases a user, and waits until the live data is removed and the job only waits for a hold.
async fn erase_during_hold(admin: &TestPeer, name: &str, number: UserNumber) {
    let before = scrubbed_notices(admin).await;
    admin.ask(&erase(name, number)).await.unwrap();
    until_async("edges are notified of the scrub", async || {
        scrubbed_notices(admin).await > before
    })
    .await;
    assert_eq!(erasure_phase(admin, name).await, ErasurePhase::Scrubbing);
}

async fn erasure_phase(admin: &TestPeer, name: &str) -> ErasurePhase {
    let status = rpc!(ErasureRequest::Status {
        app: app(),
        user: user(name),
    });
    admin.call(status).await.unwrap().phase
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_hold_delays_compaction_and_erasure_until_its_bound_or_the_end_of_either_side() {
    let mut town = Town::start(5, |settings| {
        settings.storage.log_max_age_seconds = 1;
        settings.storage.snapshot_bytes_per_second = 256 * 1024;
    })
    .await;
    let (admin, shard) = (town.cluster.peer(PeerId::Admin), town.hall.shard);
    let bob = town.edge.create_group("village", "bob").await;
    let eve = town.edge.create_group("hamlet", "eve").await;
    let inn = town.edge.create_channel("hamlet", "inn", eve).await;
    let grant = town.edge.grant("hamlet", "eve", eve).await.unwrap();
    town.edge.append(&inn, &grant, 1, "secret").await.unwrap();
    town.purged(LEADER, town.applied()).await;
    town.empty().await;
    let first = town.transfer(|transfer| transfer.total_bytes > Some(5_000_000));
    let whole = first.await.total_bytes;

    // The transfer must outlast the next steps. At the lowest rate it would take 80 s.
    town.throttle(64 * 1024);
    town.fill(1_000, 2).await;
    let held = town.applied();
    erase_during_hold(&admin, "bob", bob).await;
    erase_during_hold(&admin, "eve", eve).await;
    assert_eq!(town.edge.history(&inn).await, ["", ""]);
    town.purged(1, held).await;
    town.throttle(256 * 1024);
    let before = town.transfer(|_| true).await.received_bytes;
    town.transfer(|transfer| transfer.received_bytes > before + 256 * 1024)
        .await;
    assert!(
        town.progress(LEADER).purged <= held - 20,
        "only the follower compacts"
    );
    assert_eq!(erasure_phase(&admin, "bob").await, ErasurePhase::Scrubbing);

    town.settings.storage.log_hold_max_bytes = 1 << 20;
    town.reload();
    let observe = town.cluster.observed(LEADER);
    counted(observe, "throng_core_log_holds_exceeded_total").await;
    town.purged(LEADER, held).await;
    for name in ["bob", "eve"] {
        let is_done = async || erasure_phase(&admin, name).await == ErasurePhase::Done;
        until_async("the erasure is done", is_done).await;
    }
    assert_eq!(scrubbed_notices(&admin).await, 2, "one for each scan");

    // The sender loses its leadership: its hold ends, and the next leader gets the slot.
    town.transfer(|transfer| transfer.total_bytes.is_some() && transfer.total_bytes != whole)
        .await;
    town.cluster.lead(1, shard).await;
    let next = town.cluster.configs[1].id;
    town.transfer(|transfer| transfer.from == next).await;
    town.edge
        .append(&town.hall, &town.grant, 2_000, "last")
        .await
        .unwrap();
    let last = town.cluster.applied(1, shard);
    town.cluster.kill(EMPTIED).await;
    town.purged(LEADER, last).await;
    town.purged(1, last).await;

    // By now every shard needs a snapshot.
    town.settings.storage.snapshot_bytes_per_second = 1 << 30;
    town.cluster.closed_store(EMPTIED).await;
    start_node(&mut town.cluster, EMPTIED, &town.settings).await;
    town.cluster.ready().await;
}
