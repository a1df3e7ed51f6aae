//! The leader's task that expires abandoned uploads and deletes objects. Its queues are replicated, so any later leader resumes.
//!
//! Each object is deleted twice, because a store accepts an unexpired upload URL again once the object is gone.

use std::sync::Arc;

use futures_util::{StreamExt as _, stream};
use throng_protocol::cluster::Refusal;
use throng_protocol::ids::ShardId;
use throng_protocol::placement::Plane;
use throng_state::files::{self, FileCommand, FileKey, Queue};
use throng_state::limits::FILES_ADVANCED_MAX;
use throng_state::{ApplyError, View};
use tokio::time::sleep;

use super::upload::commit;
use super::{call, settings, store};
use crate::dispatch::{Context, file_ownership};
use crate::limits::{FILE_DELETIONS_IN_FLIGHT, FILE_OVERDUE_MS};
use crate::shard::replica::Replica;
use crate::shard::while_leading;

/// A file, and the time at which it entered its queue.
type Entry = (u64, FileKey);

/// Works off the queues whenever this node leads the shard. Ends when the replica stops.
pub(in crate::dispatch) async fn run(ctx: Arc<Context>, replica: Arc<Replica>) {
    while_leading(replica.handle().watch_leadership(), || {
        run_as_leader(&ctx, &replica)
    })
    .await;
}

/// The number of overdue deletions on the shards that this node leads, up to one batch per queue. Their task keeps the
/// queues in memory.
pub(crate) fn overdue(ctx: &Context) -> usize {
    let mut count = 0;
    for replica in ctx.cluster.replicas() {
        if replica.plane() == Plane::Message && replica.handle().leadership().leads {
            for queue in [Queue::FirstDeletion, Queue::SecondDeletion] {
                let late = replica.read_cached(due(ctx, queue, None, FILE_OVERDUE_MS));
                count += late.ok().flatten().map_or(0, |late| late.len());
            }
        }
    }
    count
}

/// Takes one batch from each queue in turn, and pauses when none makes progress.
async fn run_as_leader(ctx: &Context, replica: &Replica) {
    let mut cursors =
        [Queue::Unbound, Queue::FirstDeletion, Queue::SecondDeletion].map(|queue| (queue, None));
    loop {
        let mut has_progressed = false;
        for (queue, cursor) in &mut cursors {
            match step(ctx, replica, *queue, cursor).await {
                Ok(has_advanced) => has_progressed |= has_advanced,
                Err(refusal) => {
                    tracing::debug!(shard = %replica.shard(), ?refusal, "files cannot be deleted")
                }
            }
        }
        if !has_progressed {
            sleep(ctx.cluster.shards.context().retention_interval).await;
        }
    }
}

/// The query for a batch of the files that have been due for at least `late_ms`.
fn due(
    ctx: &Context,
    queue: Queue,
    after: Option<Entry>,
    late_ms: u64,
) -> impl Fn(&dyn View) -> Result<Vec<Entry>, ApplyError> {
    let wait_s = match queue {
        Queue::Unbound => settings(ctx).abandoned_after_s,
        Queue::FirstDeletion => 0,
        Queue::SecondDeletion => settings(ctx).second_deletion_after_s,
    };
    let through_ms = match u64::from(wait_s) * 1_000 + late_ms {
        // Also the files that a leader with a faster clock has queued.
        0 => u64::MAX,
        age_ms => ctx.cluster.now_ms().saturating_sub(age_ms),
    };
    move |view| files::due(view, queue, after, through_ms, FILES_ADVANCED_MAX)
}

/// Handles the batch after `cursor`, which passes objects that cannot be deleted and starts over at the end of the queue. Returns
/// whether any file has advanced.
async fn step(
    ctx: &Context,
    replica: &Replica,
    queue: Queue,
    cursor: &mut Option<Entry>,
) -> Result<bool, Refusal> {
    let after = cursor.take();
    if replica.read(due(ctx, queue, after, 0)).await?.is_empty()
        || replica.is_closed()
        || settings(ctx).read_only
        || !file_ownership::may_delete(ctx).await
    {
        return Ok(false);
    }
    // A deposed leader's queue may have an id that is in use again.
    replica.linearize().await?;
    let batch = replica.read(due(ctx, queue, after, 0)).await?;
    *cursor = batch.get(FILES_ADVANCED_MAX - 1).copied();
    let mut files: Vec<FileKey> = batch.into_iter().map(|(_, file)| file).collect();
    if !matches!(queue, Queue::Unbound) {
        files = delete(ctx, replica.shard(), files).await?;
    }
    let count = files.len() as u64;
    if count > 0 {
        let proposed_ms = ctx.cluster.now_ms();
        commit(
            replica,
            FileCommand::Advance {
                queue,
                files,
                proposed_ms,
            },
        )
        .await?;
    }
    if matches!(queue, Queue::FirstDeletion) {
        ctx.cluster.counters().files.deletions.inc_by(count);
    }
    Ok(count > 0)
}

/// Returns the files whose objects are gone.
async fn delete(ctx: &Context, shard: ShardId, files: Vec<FileKey>) -> Result<Vec<FileKey>, Refusal> {
    let (store, counters) = (store(ctx)?, &ctx.cluster.counters().files);
    let calls = stream::iter(files).map(|file| async move {
        let key = file.object(shard);
        call(counters, store.delete(&key)).await.map(|()| file)
    });
    let results: Vec<_> = calls.buffer_unordered(FILE_DELETIONS_IN_FLIGHT).collect().await;
    if let Some(error) = results.iter().find_map(|result| result.as_ref().err()) {
        tracing::warn!(%shard, %error, "objects cannot be deleted from the file store; retrying later");
    }
    Ok(results.into_iter().flatten().collect())
}
