//! The coordinator of erasure jobs: a saga that the leader of the meta shard drives across all other shards.
//!
//! Jobs and their checkpoints are replicated state, and every step is idempotent, so a new leader resumes at the last checkpoint. Each
//! stage has its own worker, so that a long scan never delays a revocation, and a log hold never delays a scan. A worker takes jobs in
//! batches, which share their steps.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::{join, join_all, join4};
use futures_util::stream::{FuturesUnordered, StreamExt as _};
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
    ERASURE_RETRY_BACKOFF, ERASURE_SCANS_PER_NODE, ERASURE_STEP_INTERVAL, ERASURE_WARN_INTERVAL,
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

/// One task of [`SCRUB`] on one shard.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Scan {
    /// Made of the task and the shard's id, so a checkpoint keeps its meaning when shards are added.
    position: u32,
    task: Task,
    shard: ShardId,
}

/// The schedule of the scans: tasks run in order, each on several shards at once.
struct Scans {
    resumed: Checkpoint,
    /// All scans before this position have started.
    next: u32,
    /// The cursors of the running scans, by position.
    running: BTreeMap<u32, Bytes>,
}

impl Scans {
    fn resume(resumed: Checkpoint) -> Self {
        let (next, running) = (resumed.task, BTreeMap::new());
        Self {
            resumed,
            next,
            running,
        }
    }

    /// The next scan with its cursor, if it may start now.
    fn start(&mut self, map: &ClusterMap) -> Option<(Scan, Bytes)> {
        let mut scans = (0_u32..).zip(SCRUB).flat_map(|(number, (task, plane))| {
            map.shard_ids(plane).map(move |shard| Scan {
                position: number << u16::BITS | shard.0,
                task,
                shard,
            })
        });
        let scan = scans.find(|scan| scan.position >= self.next)?;
        let is_earlier_task = |position: &u32| position >> u16::BITS < scan.position >> u16::BITS;
        if self.running.len() >= ERASURE_SCANS_PER_NODE * map.nodes.len().max(1)
            || self.running.keys().any(is_earlier_task)
        {
            return None;
        }
        let cursor = match scan.position == self.resumed.task {
            true => self.resumed.cursor.clone(),
            false => Bytes::new(),
        };
        self.next = scan.position + 1;
        self.running.insert(scan.position, cursor.clone());
        Some((scan, cursor))
    }

    /// The progress of the first running scan. A new leader repeats the later ones from their start.
    fn checkpoint(&self) -> Option<Checkpoint> {
        let (position, cursor) = self.running.first_key_value()?;
        Some(Checkpoint {
            phase: ErasurePhase::Scrubbing,
            task: *position,
            cursor: cursor.clone(),
        })
    }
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
        // A full scan costs the same for any number of users.
        if stage != Stage::Scrub || meta.level().ok()?.indexes_users() {
            jobs.truncate(ERASURE_BATCH_MAX);
        }
        Some(Self {
            ctx,
            meta,
            jobs,
            checkpoint,
        })
    }

    /// Blocks the names in the directory. The checkpoint then publishes the notices, so no edge can resolve the old numbers again.
    async fn block(&self) -> Result<(), Refusal> {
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

    async fn revoke(&self) -> Result<(), Refusal> {
        let (revoked, ()) = join(self.complete_all(&REVOKE), sleep(ERASURE_GRACE)).await;
        revoked?;
        self.complete_all(&RELEASE).await?;
        self.advance(Checkpoint::start_of(ErasurePhase::Scrubbing)).await
    }

    /// Runs all scans. The last checkpoint publishes the notice at which edges drop their cached entries.
    async fn scrub(&self) -> Result<(), Refusal> {
        let mut scans = Scans::resume(self.checkpoint.clone());
        let (mut saved, mut saved_at) = (self.checkpoint.clone(), Instant::now());
        let step =
            |scan: Scan, cursor: Bytes| async move { (scan, self.step(scan.task, scan.shard, cursor).await) };
        let mut steps = FuturesUnordered::new();
        loop {
            let map = self.map()?;
            while let Some((scan, cursor)) = scans.start(&map) {
                steps.push(step(scan, cursor));
            }
            if saved_at.elapsed() >= ERASURE_CHECKPOINT_INTERVAL
                && let Some(checkpoint) = scans.checkpoint().filter(|checkpoint| *checkpoint != saved)
            {
                self.advance_from(saved, checkpoint.clone()).await?;
                (saved, saved_at) = (checkpoint, Instant::now());
            }
            match steps.next().await {
                Some((scan, Some(cursor))) => {
                    scans.running.insert(scan.position, cursor.clone());
                    steps.push(step(scan, cursor));
                }
                Some((scan, None)) => drop(scans.running.remove(&scan.position)),
                None => return self.advance_from(saved, Checkpoint::scrubbed()).await,
            }
        }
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

    /// Commits the checkpoint that ends the stage.
    async fn advance(&self, to: Checkpoint) -> Result<(), Refusal> {
        self.advance_from(self.checkpoint.clone(), to).await
    }

    async fn advance_from(&self, from: Checkpoint, to: Checkpoint) -> Result<(), Refusal> {
        let advance = JobCommand::Advance {
            jobs: self.jobs.iter().map(ErasureJobRecord::job_ref).collect(),
            from,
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

    /// The shards of the scans that start together, if all of them end before the next start.
    fn rounds(mut scans: Scans, map: &ClusterMap) -> Vec<Vec<u32>> {
        let round = || {
            scans.running.clear();
            let started = Vec::from_iter(std::iter::from_fn(|| Some(scans.start(map)?.0.shard.0)));
            Some(started).filter(|started| !started.is_empty())
        };
        std::iter::from_fn(round).collect()
    }

    fn map(message_shards: u32) -> ClusterMap {
        ClusterMap::initial(Vec::new(), (1, message_shards, 1), 3)
    }

    #[test]
    fn shards_are_scanned_concurrently_within_the_bound_and_tasks_in_order() {
        let scans = Scans::resume(Checkpoint::start_of(ErasurePhase::Scrubbing));
        let expected: [&[u32]; 6] = [&[1], &[101, 102], &[103], &[101, 102], &[103], &[201]];
        assert_eq!(rounds(scans, &map(3)), expected);
    }

    #[test]
    fn a_checkpoint_resumes_the_first_unfinished_scan_after_a_shard_was_added() {
        let mut scans = Scans::resume(Checkpoint::start_of(ErasurePhase::Scrubbing));
        scans.start(&map(2));
        scans.running.clear();
        let [first, second] = [(); 2].map(|()| scans.start(&map(2)).unwrap().0);
        let cursor = Bytes::from_static(b"key");
        scans.running.insert(first.position, cursor.clone());
        scans.running.remove(&second.position);
        let mut resumed = Scans::resume(scans.checkpoint().unwrap());
        assert_eq!(resumed.start(&map(3)), Some((first, cursor)));
        assert_eq!(resumed.start(&map(3)), Some((second, Bytes::new())));
        assert_eq!(rounds(resumed, &map(3))[0], [103]);
    }
}
