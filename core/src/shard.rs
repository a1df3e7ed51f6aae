//! The shard replicas on this node, and their background tasks.
//!
//! [`ShardHost`] starts and stops replicas while the node runs. This layer knows neither the cluster map nor request routing: it
//! reaches the layers above through [`ShardEnv`] and [`LogListener`].

mod ban_scan;
mod burst;
pub(crate) mod change_log;
pub(crate) mod cold_reads;
mod compaction;
pub(crate) mod disk_monitor;
mod drafts;
mod events;
mod fanout;
mod host;
pub(crate) mod inbox_updates;
pub(crate) mod indexer;
mod leader_task;
pub(crate) mod name_index;
mod observer;
mod outbox;
mod publications;
mod purge;
pub(crate) mod queues;
pub(crate) mod replica;
mod retention;
mod sealing;
pub(crate) mod writers;

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use throng_protocol::cluster::{Refusal, ReplyResult, Request};
use throng_protocol::ids::{NodeId, ShardId};
use throng_protocol::placement::Plane;
use throng_raft_store::ShardTiming;
use tokio::sync::watch;

use crate::clock::SharedClock;
use crate::counters::Counters;
use crate::raft::GroupParts;
use crate::settings::CoreSettings;
pub(crate) use events::EventRecorder;
pub(crate) use host::{LoadedReplica, OpenedShard, ShardHost, StartError, until_cancelled};
pub(crate) use leader_task::while_leading;
pub(crate) use observer::LogListener;
use replica::Replica;

/// The settings and services that all replicas of a node share.
#[derive(Debug)]
pub(crate) struct ShardContext {
    pub node: NodeId,
    pub timing: ShardTiming,
    pub clock: SharedClock,
    /// The interval of retention passes, and of checks for deleted data and for log compaction.
    pub retention_interval: Duration,
    pub counters: Counters,
    pub cold_reads: Arc<cold_reads::ColdReads>,
    pub disk: Arc<disk_monitor::DiskMonitor>,
    pub events: EventRecorder,
    pub indexing: indexer::IndexerShared,
    pub writers: Arc<writers::Writers>,
    /// The current settings of the node: `borrow()` reads them, and `subscribe()` follows reloads.
    pub settings: watch::Sender<CoreSettings>,
}

/// The calls from a replica into the layers above.
pub(crate) trait ShardEnv: Send + Sync + 'static {
    /// Executes an idempotent request at the leader of a shard, on this node or another.
    fn call_leader(&self, shard: ShardId, request: &Request) -> impl Future<Output = ReplyResult> + Send;

    /// The cluster's shards of a plane, ascending, whether this node holds them or not.
    fn shards_of(&self, plane: Plane) -> Result<Vec<ShardId>, Refusal>;

    /// Whether a shard was ever recovered, so that it may have lost acknowledged records.
    fn is_recovered(&self, shard: ShardId) -> bool;

    /// Further tasks that start and stop with a replica. `unstarted` is present if the replica's store is new: one of the tasks must
    /// then determine its member id and start its Raft group.
    fn replica_tasks(
        self: &Arc<Self>,
        replica: &Arc<Replica>,
        unstarted: Option<GroupParts>,
    ) -> Vec<BoxFuture<'static, ()>>;
}
