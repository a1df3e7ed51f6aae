//! `throng up --replicas`, `--planes` and `--pool`: places the shards before the cluster is announced.

use std::path::Path;
use std::time::Duration;

use throng_admin::{Admin, shard_change};
use throng_output::failure::Failure;
use throng_output::output;
use throng_protocol::cluster::{PreconditionFailure, ShardsChange};
use throng_protocol::ids::PoolId;
use tokio::time::{sleep, timeout};

use super::finish_upgrade;
use super::layout::LockedDir;
use super::supervisor::READY_TIMEOUT;

/// Between two attempts while the cluster refuses the change, as it does during an election.
const RETRY_BACKOFF: Duration = Duration::from_millis(250);

/// Sets the replication factor and gives the pool a shard, unless that is done already: a restart keeps an operator's moves.
pub async fn run(
    admin: &Admin,
    replicas: u32,
    pool: Option<&PoolId>,
    locked: &LockedDir,
) -> Result<(), Failure> {
    let place = async |change: &ShardsChange| {
        let request = async || admin.change_shards(change, false).await;
        commit("the shards could not be placed", &locked.dir, request).await
    };
    let change = ShardsChange::Balance {
        replicas: Some(replicas),
    };
    let mut report = admin.shards().await?;
    if report.placement.replicas != Some(replicas) {
        finish_upgrade(admin, &locked.layout.app_id).await;
        output::note(format_args!("placing each shard on {replicas} core nodes"));
        report = place(&change).await?;
    }
    let report = shard_change::await_shards(admin, &change, report).await?;
    if let Some(pool) = pool.filter(|pool| report.placement.pools.values().all(|assigned| assigned != *pool))
    {
        output::note(format_args!("adding a message shard to pool {pool}"));
        let change = ShardsChange::Add {
            total: shard_change::message_shards(&report) + 1,
            pool: Some(pool.clone()),
        };
        let plan = place(&change).await?;
        shard_change::outcome(&change, &shard_change::await_shards(admin, &change, plan).await?)?;
    }
    Ok(())
}

/// Repeats a change until the cluster accepts it.
pub async fn commit<T>(
    what: &str,
    dir: &Path,
    request: impl AsyncFn() -> Result<Result<T, PreconditionFailure>, Failure>,
) -> Result<T, Failure> {
    let logs = dir.join("logs").display().to_string();
    let mut failure = Failure::new(what, logs, "check the logs in that directory");
    let committed = timeout(READY_TIMEOUT, async {
        loop {
            match request().await? {
                Ok(report) => return Ok::<_, Failure>(report),
                Err(blocker) => {
                    failure.why = Some(blocker.what);
                    failure.next = blocker.next;
                }
            }
            sleep(RETRY_BACKOFF).await;
        }
    })
    .await;
    committed.map_err(|_| failure)?
}
