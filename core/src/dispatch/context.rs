//! The context of request handlers, which also serves the replicas' calls into the layers above them.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use throng_protocol::cluster::{GroupLimits, Refusal, ReplyResult, Request};
use throng_protocol::ids::ShardId;
use throng_protocol::placement::Plane;
use throng_transport::work::stages::Recorder;
use tokio::time::Instant;
use tokio_util::task::TaskTracker;

use super::admission::Attempts;
use super::blocks::BlockBatches;
use super::forward;
use super::list_notifier::ListNotifier;
use super::push::hosted::EngineSlot;
use crate::cluster::Cluster;
use crate::feed::FeedRegistry;
use crate::presence::Presence;
use crate::raft::GroupParts;
use crate::shard::ShardEnv;
use crate::shard::replica::Replica;

/// The state that request handlers share.
#[derive(Debug)]
pub(crate) struct Context {
    pub cluster: Arc<Cluster>,
    /// When the node started; it knows nothing of earlier heartbeats.
    pub started: Instant,
    pub feeds: Arc<FeedRegistry>,
    pub presence: Presence,
    pub list_notifier: ListNotifier,
    pub attempts: Attempts,
    pub block_batches: BlockBatches,
    pub push_engine: EngineSlot,
    /// Serialises the commands of a recovered cluster whose counters are close to the clock.
    pub counter_pacing: tokio::sync::Mutex<()>,
    pub uploads: super::recovery::Uploads,
    pub files: super::files::Files,
    pub slow_log: Recorder,
    pub searches: super::search::Admission,
    pub removed_runs: super::removed_runs::KnownRuns,
    /// The requests in flight, which a graceful shutdown waits for.
    pub requests: TaskTracker,
    /// The backups being gathered, which keep erasure jobs from finishing.
    pub backups: TaskTracker,
}

impl Context {
    /// The currently configured default limits of groups.
    pub fn group_limits(&self) -> GroupLimits {
        self.cluster.settings().borrow().group_limits.limits()
    }
}

impl ShardEnv for Context {
    fn call_leader(&self, shard: ShardId, request: &Request) -> impl Future<Output = ReplyResult> + Send {
        forward::call(self, shard, request)
    }

    fn shards_of(&self, plane: Plane) -> Result<Vec<ShardId>, Refusal> {
        Ok(self.cluster.state()?.map.shard_ids(plane).collect())
    }

    fn is_recovered(&self, shard: ShardId) -> bool {
        self.cluster
            .state()
            .is_ok_and(|state| state.recoveries.contains_key(&shard))
    }

    fn replica_tasks(
        self: &Arc<Self>,
        replica: &Arc<Replica>,
        unstarted: Option<GroupParts>,
    ) -> Vec<BoxFuture<'static, ()>> {
        let mut tasks = self.cluster.replica_tasks(replica, unstarted);
        if replica.plane() != Plane::Meta {
            tasks.push(Box::pin(super::recovery::reconcile::run(
                Arc::clone(self),
                Arc::clone(replica),
            )));
        }
        if replica.plane() == Plane::Message {
            let deleting = super::files::deletion::run(Arc::clone(self), Arc::clone(replica));
            tasks.push(Box::pin(deleting));
            tasks.push(Box::pin(super::reports::expire_evidence(
                Arc::clone(self),
                Arc::clone(replica),
            )));
        }
        if matches!(replica.plane(), Plane::Management | Plane::Message) {
            tasks.push(Box::pin(super::suspensions::follow(
                Arc::clone(self),
                Arc::clone(replica),
            )));
        }
        tasks
    }
}
