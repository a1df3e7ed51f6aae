//! The coordinator of erasure jobs: a saga that the leader of the meta shard drives across all other shards.
//!
//! Jobs and their checkpoints are replicated state, and every step is idempotent, so a new leader resumes at the last checkpoint. Each
//! stage has its own worker, so that a long scan never delays a revocation, and a log hold never delays a scan. A worker takes jobs in
//! batches, which share their steps.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::{join, join_all, join4};
use throng_protocol::cluster::files::FilesRequest;
use throng_protocol::cluster::{ErasurePhase, ErasureRequest, Refusal, Rpc};
use throng_protocol::code::Code;
use throng_protocol::ids::{ShardId, UserNumber};
use throng_protocol::model::ClusterVersion;
use throng_protocol::placement::{ClusterMap, PlacementKey, Plane};
use throng_protocol::{rpc, sort};
use throng_state::command::{Command, MetaCommand};
use throng_state::erasure::{Checkpoint, JobCommand, Step, Task};
use throng_state::query;
use throng_state::record::ErasureJobRecord;
use tokio::time::{Instant, sleep};

use crate::dispatch::{Context, forward};
use crate::limits::{
    ERASURE_BATCH_MAX, ERASURE_CHECKPOINT_INTERVAL, ERASURE_FILES_POLL_INTERVAL, ERASURE_GRACE,
    ERASURE_RETRY_BACKOFF, ERASURE_STEP_INTERVAL, ERASURE_WARN_INTERVAL,
};
use crate::refusal::refused;
use crate::shard::replica::Replica;
use crate::shard::while_leading;

/// The tasks that end a user's rights, release the user's push tokens, and drain the mentions that are on their way to the user's inbox.
const REVOKE: [(Task, Plane); 6] = [
    (Task::Leave, Plane::Management),
    (Task::Flush, Plane::Management),
    (Task::Mark, Plane::Session),
    (Task::Mark, Plane::Message),
    (Task::Flush, Plane::Message),
    (Task::Flush, Plane::Session),
];

/// The tasks that free the name, once no edge has a session of the user.
const RELEASE: [(Task, Plane); 2] = [
    (Task::Release, Plane::Session),
    (Task::Release, Plane::Management),
];

/// The tasks that remove the remaining references. Checkpoints number them, so the order is fixed.
const SCRUB: [(Task, Plane); 4] = [
    (Task::Scrub, Plane::Management),
    (Task::Scrub, Plane::Message),
    (Task::Flush, Plane::Message),
    (Task::Scrub, Plane::Session),
];

/// The part of a job that one worker completes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    Block,
    Revoke,
    Scrub,
    Finish,
}

impl Stage {
    fn of(checkpoint: &Checkpoint) -> Self {
        match checkpoint.phase {
            ErasurePhase::Requested => Self::Block,
            ErasurePhase::Revoking => Self::Revoke,
            ErasurePhase::Scrubbing if !checkpoint.is_scrubbed() => Self::Scrub,
            ErasurePhase::Scrubbing | ErasurePhase::Done => Self::Finish,
        }
    }
}

/// Runs the jobs whenever this node leads the meta shard. Ends when the replica stops.
pub(crate) async fn run(ctx: Arc<Context>, meta: Arc<Replica>) {
    let ctx = &*ctx;
    let meta = &*meta;
    while_leading(meta.handle().watch_leadership(), || async move {
        join4(
            run_stage(ctx, meta, Stage::Block),
            run_stage(ctx, meta, Stage::Revoke),
            run_stage(ctx, meta, Stage::Scrub),
            run_stage(ctx, meta, Stage::Finish),
        )
        .await;
    })
    .await;
}

/// Completes one stage of all jobs that reach it. Returns only if the replica has failed.
async fn run_stage(ctx: &Context, meta: &Replica, stage: Stage) {
    let mut applied = meta.watch_applied();
    // The users whose files await their deletion. Their jobs are tried again after all others, which they must not hold up.
    let mut deferred: Vec<UserNumber> = Vec::new();
    loop {
        applied.mark_unchanged();
        let Ok(mut jobs) = meta.read(query::erasure_jobs).await else {
            return;
        };
        jobs.retain(|job| !deferred.contains(&job.subject.number));
        let Some(mut batch) = Batch::next(ctx, meta, stage, jobs) else {
            if !std::mem::take(&mut deferred).is_empty() {
                sleep(ERASURE_FILES_POLL_INTERVAL).await;
                continue;
            }
            match applied.changed().await {
                Ok(()) => continue,
                Err(_) => return,
            }
        };
        let completed = match stage {
            Stage::Block => batch.block().await,
            Stage::Revoke => batch.revoke().await,
            Stage::Scrub => batch.scrub().await,
            Stage::Finish => batch.finish(&mut deferred).await,
        };
        if let Err(refusal) = completed {
            tracing::debug!(?refusal, "an erasure checkpoint was not committed");
            sleep(ERASURE_RETRY_BACKOFF).await;
        }
    }
}

/// The first scan at or after a position, with its own position. That is made of the task and the shard's id, so a checkpoint keeps
/// its meaning when shards are added.
fn next_scan(map: &ClusterMap, from: u32) -> Option<(u32, Task, ShardId)> {
    let mut scans = (0_u32..).zip(SCRUB).flat_map(|(number, (task, plane))| {
        map.shard_ids(plane)
            .map(move |shard| (number << u16::BITS | shard.0, task, shard))
    });
    scans.find(|(position, ..)| *position >= from)
}

/// Jobs at the same checkpoint.
struct Batch<'a> {
    ctx: &'a Context,
    meta: &'a Replica,
    jobs: Vec<ErasureJobRecord>,
    checkpoint: Checkpoint,
}

impl<'a> Batch<'a> {
    /// The most advanced jobs of a stage, and of those the oldest.
    fn next(
        ctx: &'a Context,
        meta: &'a Replica,
        stage: Stage,
        mut jobs: Vec<ErasureJobRecord>,
    ) -> Option<Self> {
        jobs.retain(|job| Stage::of(&job.checkpoint) == stage);
        let checkpoint = jobs.iter().map(|job| &job.checkpoint).max()?.clone();
        jobs.retain(|job| job.checkpoint == checkpoint);
        sort::sort_by_key(&mut jobs, |job| job.requested_ms);
        jobs.truncate(ERASURE_BATCH_MAX);
        Some(Self {
            ctx,
            meta,
            jobs,
            checkpoint,
        })
    }

    /// Blocks the names in the directory. The checkpoint then publishes the notices, so no edge can resolve the old numbers again.
    async fn block(&mut self) -> Result<(), Refusal> {
        let mut directories = Vec::new();
        for ErasureJobRecord { subject, .. } in &self.jobs {
            let key = PlacementKey::Directory(&subject.app, &subject.user);
            directories.push(self.ctx.cluster.shard_of(key)?);
        }
        directories.sort_unstable();
        directories.dedup();
        self.complete(Task::Mark, directories).await;
        self.advance(Checkpoint::start_of(ErasurePhase::Revoking)).await
    }

    async fn revoke(&mut self) -> Result<(), Refusal> {
        let (revoked, ()) = join(self.complete_all(&REVOKE), sleep(ERASURE_GRACE)).await;
        revoked?;
        self.complete_all(&RELEASE).await?;
        self.advance(Checkpoint::start_of(ErasurePhase::Scrubbing)).await
    }

    /// Scans one shard at a time. The last checkpoint publishes the notice at which edges drop their cached entries.
    async fn scrub(&mut self) -> Result<(), Refusal> {
        let (resumed, mut saved) = (self.checkpoint.clone(), Instant::now());
        let mut from = resumed.task;
        while let Some((position, task, shard)) = next_scan(&self.map()?, from) {
            from = position + 1;
            let mut next = Some(match position == resumed.task {
                true => resumed.cursor.clone(),
                false => Bytes::new(),
            });
            while let Some(cursor) = next {
                if saved.elapsed() >= ERASURE_CHECKPOINT_INTERVAL {
                    let checkpoint = Checkpoint {
                        phase: ErasurePhase::Scrubbing,
                        task: position,
                        cursor: cursor.clone(),
                    };
                    self.advance(checkpoint).await?;
                    saved = Instant::now();
                }
                next = self.step(task, shard, cursor).await;
            }
        }
        self.advance(Checkpoint::scrubbed()).await
    }

    /// Waits until each shard has been without a log hold: a held log and its snapshot may contain the erased data, and do not expire.
    /// It also waits for gathered backups, which need the job to erase the shards that they have already copied. Jobs that
    /// await the deletion of files are `deferred`.
    async fn finish(&mut self, deferred: &mut Vec<UserNumber>) -> Result<(), Refusal> {
        let shards: Vec<ShardId> = self.map()?.shards.iter().map(|shard| shard.id).collect();
        let released = |shard: ShardId| self.call(shard, None, rpc!(ErasureRequest::LogReleased { shard }));
        join_all(shards.into_iter().map(released)).await;
        deferred.extend(self.awaiting_files().await?);
        self.jobs.retain(|job| !deferred.contains(&job.subject.number));
        if self.jobs.is_empty() {
            return Ok(());
        }
        self.advance(Checkpoint::start_of(ErasurePhase::Done)).await?;
        tracing::info!(users = self.jobs.len(), "users erased");
        Ok(())
    }

    /// The users with a file that awaits its first deletion.
    async fn awaiting_files(&self) -> Result<Vec<UserNumber>, Refusal> {
        let mut waiting = Vec::new();
        if !self.meta.level()?.stores_files() {
            return Ok(waiting);
        }
        let shards: Vec<ShardId> = self.map()?.shard_ids(Plane::Message).collect();
        for shard in shards {
            let users = self.jobs.iter().map(|job| job.subject.number).collect();
            let request = rpc!(FilesRequest::Erasing { shard, users });
            let answer = forward::call_for_back_end(self.ctx, shard, request.request()).await;
            waiting.extend(request.decode_result(answer)?);
        }
        Ok(waiting)
    }

    /// The applied map. The node's cached one may still lack a shard that other nodes already use.
    fn map(&self) -> Result<ClusterMap, Refusal> {
        let map = self.meta.read_blocking(query::cluster_map)?;
        map.ok_or_else(|| refused(Code::Unavailable, "the cluster has no map yet"))
    }

    /// Completes tasks in order, each on all shards of its plane.
    async fn complete_all(&self, tasks: &[(Task, Plane)]) -> Result<(), Refusal> {
        for &(task, plane) in tasks {
            let shards = self.map()?.shard_ids(plane).collect();
            self.complete(task, shards).await;
        }
        Ok(())
    }

    /// Completes a task on some shards concurrently.
    async fn complete(&self, task: Task, shards: Vec<ShardId>) {
        let on_shard = |shard: ShardId| async move {
            let mut next = Some(Bytes::new());
            while let Some(cursor) = next {
                next = self.step(task, shard, cursor).await;
            }
        };
        join_all(shards.into_iter().map(on_shard)).await;
    }

    /// Retries one step until it succeeds, and returns the cursor of the next.
    async fn step(&self, task: Task, shard: ShardId, cursor: Bytes) -> Option<Bytes> {
        let step = Step {
            task,
            subjects: self.jobs.iter().map(|job| job.subject.clone()).collect(),
            cursor,
            proposed_ms: 0,
        };
        let command = Command::Erase(step).encode(ClusterVersion::V3);
        self.call(shard, Some(task), rpc!(ErasureRequest::Step { shard, command }))
            .await
    }

    /// Retries a request until it succeeds, and returns the cursor in its reply.
    async fn call(&self, shard: ShardId, task: Option<Task>, request: Rpc<Option<Bytes>>) -> Option<Bytes> {
        let mut warned = Instant::now();
        loop {
            match forward::call_typed(self.ctx, shard, &request).await {
                Ok(None) => return None,
                Ok(next) => {
                    sleep(ERASURE_STEP_INTERVAL).await;
                    return next;
                }
                reply if warned.elapsed() >= ERASURE_WARN_INTERVAL => {
                    tracing::warn!(%shard, ?task, answer = ?reply, "an erasure is waiting for a shard; retrying");
                    warned = Instant::now();
                }
                _ => {}
            }
            sleep(ERASURE_RETRY_BACKOFF).await;
        }
    }

    /// Commits a checkpoint.
    async fn advance(&mut self, to: Checkpoint) -> Result<(), Refusal> {
        let advance = JobCommand::Advance {
            jobs: self.jobs.iter().map(ErasureJobRecord::job_ref).collect(),
            from: std::mem::replace(&mut self.checkpoint, to.clone()),
            to,
            proposed_ms: self.ctx.cluster.now_ms(),
        };
        let command = Command::Meta(MetaCommand::Erasure(advance));
        self.meta.propose(command).await.map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_checkpoint_resumes_the_same_scan_after_a_shard_was_added() {
        let [before, after] = [2, 3].map(|message| ClusterMap::initial(Vec::new(), (1, message, 1), 3));
        let (mut from, mut shards) = (0, Vec::new());
        while let Some(scan @ (position, _, shard)) = next_scan(&before, from) {
            assert_eq!(next_scan(&after, position), Some(scan));
            shards.push(shard.0);
            from = position + 1;
        }
        assert_eq!(shards, [1, 101, 102, 101, 102, 201]);
    }
}
