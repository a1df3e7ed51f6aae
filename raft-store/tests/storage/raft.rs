//! The storage under openraft: up to three replicas in one process, whose RPCs pass through the wire encoding.

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use crate::support::{SHARD, Seen, dump, heed, model, put_app, simulated};
use bytes::Bytes;
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{AppendEntriesRequest, AppendResult, SnapshotResponse, VoteRequest, VoteResponse};
use openraft::{EmptyNode, Raft};
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tempfile::TempDir;
use throng_protocol::placement::Plane;
use throng_raft_store::types::{Snapshot, Vote};
use throng_raft_store::wire::{RaftBody, RaftRequest, RaftResponse};
use throng_raft_store::{
    CommandBytes, NodeStore, ShardTiming, SimDisk, SnapshotData, StateMachine, StateReader, Store,
    TypeConfig, inspect, raft_config,
};
use throng_state::Reply;

type Shard = Raft<TypeConfig, StateMachine>;

/// A cluster wire version that supports every Raft answer.
const WIRE: u16 = 9;

/// How long one request may take.
const CALL_TIMEOUT: Duration = Duration::from_millis(500);

const WAIT_TIMEOUT: Option<Duration> = Some(Duration::from_secs(20));

#[derive(Clone, Default)]
struct Network {
    replicas: Arc<Mutex<BTreeMap<u64, (Shard, StateReader)>>>,
    /// The last index of each transferred snapshot: as openraft announced it, and as found in the stream.
    snapshots: Arc<Mutex<Vec<(u64, u64)>>>,
}

struct Link {
    network: Network,
    target: u64,
}

fn unreachable(reason: &impl ToString) -> Unreachable<TypeConfig> {
    Unreachable::from_string(reason.to_string())
}

/// Encodes and decodes a request.
fn round_trip(body: RaftBody) -> RaftBody {
    let request = RaftRequest {
        shard: SHARD,
        life: 0,
        body,
    };
    RaftRequest::decode(&request.encode()).unwrap().body
}

impl Link {
    fn target(&self) -> Result<(Shard, StateReader), Unreachable<TypeConfig>> {
        let replicas = self.network.replicas.lock();
        replicas
            .get(&self.target)
            .cloned()
            .ok_or_else(|| unreachable(&"down"))
    }

    /// [`Self::exchange`] with a timeout, because a crashed node never responds.
    async fn call(&self, body: RaftBody) -> Result<RaftResponse, Unreachable<TypeConfig>> {
        let answer = tokio::time::timeout(CALL_TIMEOUT, self.exchange(body)).await;
        answer.map_err(|error| unreachable(&error))?
    }

    /// Calls the target node. Both the request and the response pass through their encodings.
    async fn exchange(&self, body: RaftBody) -> Result<RaftResponse, Unreachable<TypeConfig>> {
        let (raft, _) = self.target()?;
        let answer = match round_trip(body) {
            RaftBody::Vote(request) => raft.vote(request).await.map(RaftResponse::Vote),
            RaftBody::PreVote(request) => raft.pre_vote(request).await.map(RaftResponse::Vote),
            RaftBody::Append(request) => {
                let result = raft.append_entries(request).await;
                result.map(|result| RaftResponse::Append(result.into()))
            }
            other => panic!("{other:?} is not sent here"),
        };
        let answer = answer.map_err(|error| unreachable(&error))?;
        Ok(RaftResponse::decode(&answer.encode(WIRE)).unwrap())
    }
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = Link;

    async fn new_client(&mut self, target: u64, _: &EmptyNode) -> Link {
        Link {
            network: self.clone(),
            target,
        }
    }
}

impl RaftNetworkV2<TypeConfig> for Link {
    type SnapshotData = SnapshotData;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<TypeConfig>,
        _: RPCOption,
    ) -> Result<AppendResult<TypeConfig>, RPCError<TypeConfig>> {
        let (prev, last) = (rpc.prev_log_id, rpc.last_log_id());
        let RaftResponse::Append(answer) = self.call(RaftBody::Append(rpc)).await? else {
            panic!("an append is answered as one");
        };
        Ok(answer.into_result(prev, last).unwrap())
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        _: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let RaftResponse::Vote(answer) = self.call(RaftBody::Vote(rpc)).await? else {
            panic!("a vote is answered as one");
        };
        Ok(answer)
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        _: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let RaftResponse::Vote(answer) = self.call(RaftBody::PreVote(rpc)).await? else {
            panic!("a vote is answered as one");
        };
        Ok(answer)
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        _: impl Future<Output = ReplicationClosed> + Send + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let announced = snapshot.meta.last_log_id.unwrap().index;
        let (raft, reader) = self.target()?;
        let RaftBody::SnapshotEnd { vote } = round_trip(RaftBody::SnapshotEnd { vote }) else {
            panic!("the end of a snapshot arrives as one");
        };
        let spooled = snapshot.snapshot.spool().await.map_err(|e| unreachable(&e))?;
        let mut chunks = spooled.chunks();
        let mut receiver = reader.receive_snapshot().unwrap();
        while let Some(chunk) = chunks.next().await.unwrap() {
            receiver.write(chunk).await.unwrap();
        }
        let received = receiver.finish().await.unwrap();
        let arrived = received.meta.last_log_id.unwrap().index;
        self.network.snapshots.lock().push((announced, arrived));
        let answer = raft.install_full_snapshot(vote, received).await;
        Ok(answer.map_err(|e| unreachable(&e))?)
    }
}

struct Node {
    _dir: TempDir,
    dir: std::path::PathBuf,
    store: Arc<dyn Store>,
}

impl Node {
    fn new() -> Self {
        let dir = TempDir::new().unwrap();
        Self {
            store: heed(dir.path()),
            dir: dir.path().to_owned(),
            _dir: dir,
        }
    }

    async fn start(&self, id: u64, network: &Network) -> (Shard, StateReader) {
        let node = NodeStore::from_store(Arc::clone(&self.store), &self.dir.join("spool")).unwrap();
        // Use long election timeouts: no leader fails here, and a stall of a busy machine must not depose one. The first election does
        // not wait for them.
        let steady = ShardTiming {
            election_min: Duration::from_secs(4),
            election_max: Duration::from_secs(6),
            ..ShardTiming::default()
        };
        start(&node, id, network, steady).await
    }
}

async fn start(node: &NodeStore, id: u64, network: &Network, timing: ShardTiming) -> (Shard, StateReader) {
    let timing = ShardTiming {
        snapshot_every: 100,
        log_keep: 10,
        ..timing
    };
    let shard = node
        .shard(SHARD, Plane::Meta, Arc::new(Seen::default()))
        .await
        .unwrap();
    let config = raft_config(timing).unwrap();
    let raft = Raft::new(id, config, network.clone(), shard.log, shard.state_machine)
        .await
        .unwrap();
    network
        .replicas
        .lock()
        .insert(id, (raft.clone(), shard.reader.clone()));
    (raft, shard.reader)
}

/// Writes through the current leader; returns the command and its index. The command is idempotent, so a retry is harmless.
async fn write(network: &Network, name: &str, size: usize) -> (Bytes, u64) {
    let command = put_app(name, size);
    let deadline = tokio::time::Instant::now() + WAIT_TIMEOUT.unwrap();
    let mut target = 1;
    loop {
        let raft = network.replicas.lock()[&target].0.clone();
        match raft.client_write(CommandBytes(command.clone())).await {
            Ok(answer) => {
                assert_eq!(Reply::decode(&answer.data.0), Ok(Reply::Done));
                return (command, answer.log_id.index);
            }
            Err(error) => {
                assert!(tokio::time::Instant::now() < deadline, "{error}");
                let forward = error.forward_to_leader().unwrap();
                match forward.leader_id {
                    Some(leader) => target = leader,
                    // A new leader has no lease yet, or an election is running. Neither offers an event to wait for.
                    None => tokio::time::sleep(Duration::from_millis(20)).await,
                }
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_late_learner_catches_up_by_snapshot_during_writes() {
    let network = Network::default();
    let nodes: Vec<Node> = (0..3).map(|_| Node::new()).collect();
    let (first, first_reader) = nodes[0].start(1, &network).await;
    let (second, second_reader) = nodes[1].start(2, &network).await;
    first.initialize(BTreeSet::from([1, 2])).await.unwrap();
    let mut commands = Vec::new();
    for n in 0..350 {
        commands.push(write(&network, &format!("app{}", n % 90), 2_000 + n).await.0);
    }
    let purged = first
        .wait(WAIT_TIMEOUT)
        .metrics(|metrics| metrics.purged.is_some(), "the log was purged")
        .await
        .unwrap();
    assert!(purged.snapshot.is_some());

    let (third, third_reader) = nodes[2].start(3, &network).await;
    let leader = purged.current_leader.unwrap();
    let leader = network.replicas.lock()[&leader].0.clone();
    let adding = tokio::spawn({
        let leader = leader.clone();
        async move { leader.add_learner(3, EmptyNode {}, true).await }
    });
    for n in 0..300 {
        commands.push(write(&network, &format!("app{}", n % 110), 3_000).await.0);
    }
    adding.await.unwrap().unwrap();
    leader
        .change_membership(BTreeSet::from([1, 2, 3]), false)
        .await
        .unwrap();
    let (last, end) = write(&network, "last", 100).await;
    commands.push(last);
    for (raft, reader) in [
        (&first, &first_reader),
        (&second, &second_reader),
        (&third, &third_reader),
    ] {
        raft.wait(WAIT_TIMEOUT)
            .applied_index_at_least(Some(end), "caught up")
            .await
            .unwrap();
        let (found, expected) = (dump(reader), model(&commands));
        let keys: Vec<_> = expected
            .iter()
            .filter(|(key, value)| found.get(*key) != Some(*value))
            .map(|(key, _)| key)
            .collect();
        assert!(found == expected, "{keys:?} differ at {}", reader.applied_index());
    }
    let snapshots = network.snapshots.lock().clone();
    assert!(!snapshots.is_empty(), "the log it needed was purged");
    for (announced, arrived) in snapshots {
        assert!(arrived >= announced, "{arrived} is older than {announced}");
    }
    for raft in [first, second, third] {
        raft.shutdown().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_single_replica_loses_nothing_in_restarts_after_snapshots_and_purges() {
    let network = Network::default();
    let node = Node::new();
    let mut commands = Vec::new();
    for round in 0..4 {
        let (raft, reader) = node.start(1, &network).await;
        if round == 0 {
            raft.initialize(BTreeSet::from([1])).await.unwrap();
        }
        raft.wait(WAIT_TIMEOUT)
            .metrics(|metrics| metrics.current_leader == Some(1), "it leads")
            .await
            .unwrap();
        for n in 0..130 {
            commands.push(write(&network, &format!("app{n}"), 200 + round * 10).await.0);
        }
        assert!(dump(&reader) == model(&commands), "round {round}");
        raft.shutdown().await.unwrap();
        network.replicas.lock().clear();
    }
}

/// Three replicas on simulated disks.
struct Cluster {
    network: Network,
    disks: BTreeMap<u64, SimDisk>,
}

impl Cluster {
    async fn start(&self, id: u64) -> Shard {
        let node = NodeStore::in_memory(self.disks[&id].store());
        start(&node, id, &self.network, ShardTiming::default()).await.0
    }

    /// Cuts a node's power at an arbitrary point, and restarts the node.
    async fn crash(&self, id: u64) {
        let (raft, _) = self.network.replicas.lock().remove(&id).unwrap();
        self.disks[&id].crash();
        let left = inspect::shard(&*self.disks[&id].durable(), SHARD).unwrap();
        assert_eq!(left.check(), Ok(()));
        // The disk is already disconnected, so the remaining work of the old tasks has no effect.
        raft.shutdown().await.unwrap();
        self.start(id).await;
    }
}

/// Retries a write until some node acknowledges it. The commands are idempotent, so one whose ack was lost can be repeated.
async fn write_through_crashes(network: &Network, command: Bytes) {
    let deadline = tokio::time::Instant::now() + WAIT_TIMEOUT.unwrap();
    for id in (1..=3).cycle() {
        let raft = network.replicas.lock().get(&id).map(|(raft, _)| raft.clone());
        if let Some(raft) = raft
            && raft.client_write(CommandBytes(command.clone())).await.is_ok()
        {
            return;
        }
        assert!(tokio::time::Instant::now() < deadline, "no leader");
        if id == 3 {
            // Wait for an election or a restart, for which there is no event here.
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
}

async fn crash_and_write(seed: u64) {
    const CRASHES: usize = 12;
    let mut random = StdRng::seed_from_u64(seed);
    let cluster = Cluster {
        network: Network::default(),
        disks: (1..=3).map(|id| (id, SimDisk::new(seed * 3 + id))).collect(),
    };
    for id in 1..=3 {
        cluster.start(id).await;
    }
    let first = cluster.network.replicas.lock()[&1].0.clone();
    first.initialize(BTreeSet::from([1, 2, 3])).await.unwrap();
    // Write once before the first crash, so that a quorum has the membership: unlike a real node, this test initializes only once.
    write_through_crashes(&cluster.network, put_app("first", 100)).await;
    let commands: Vec<Bytes> = (0..CRASHES * 25)
        .map(|number| put_app(&format!("app{}", number % 40), 100 + number))
        .collect();
    for commands in commands.chunks(25) {
        let network = cluster.network.clone();
        let writing = commands.to_vec();
        let writing = tokio::spawn(async move {
            for command in writing {
                write_through_crashes(&network, command).await;
            }
        });
        tokio::time::sleep(Duration::from_millis(random.random_range(0..60))).await;
        cluster.crash(random.random_range(1..=3)).await;
        writing.await.unwrap();
    }
    write_through_crashes(&cluster.network, put_app("last", 100)).await;
    let expected = model(&[vec![put_app("first", 100)], commands, vec![put_app("last", 100)]].concat());
    let replicas = cluster.network.replicas.lock().clone();
    let end = replicas.values().map(|(_, reader)| reader.applied_index()).max();
    for (id, (raft, reader)) in &replicas {
        raft.wait(WAIT_TIMEOUT)
            .applied_index_at_least(end, "caught up")
            .await
            .unwrap();
        assert!(dump(reader) == expected, "node {id} differs, seed {seed}");
    }
    // Shut down only after all checks, because a lagging replica needs the others.
    for (raft, _) in replicas.into_values() {
        raft.shutdown().await.unwrap();
    }
}

#[test]
fn replicas_whose_disks_crash_lose_nothing_that_was_acked() {
    for seed in 0..throng_tools::cases(20).into() {
        println!("seed {seed}");
        simulated().block_on(crash_and_write(seed));
    }
}
