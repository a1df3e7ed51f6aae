//! `throng up --replicas`: sets the replication factor before the cluster is announced.

use std::path::Path;
use std::time::Duration;

use throng_protocol::cluster::ShardsChange;
use tokio::time::{sleep, timeout};

use super::raise_level;
use super::supervisor::READY_TIMEOUT;
use crate::cli::admin::Admin;
use crate::cli::failure::Failure;
use crate::cli::{ctl, tell};

/// Between two attempts while the cluster refuses the change, as it does during an election.
const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// Balances the shards, unless the cluster has this replication factor already: a restart keeps an operator's moves.
pub async fn run(admin: &Admin, replicas: u32, dir: &Path) -> Result<(), Failure> {
    let change = ShardsChange::Balance {
        replicas: Some(replicas),
    };
    let mut report = admin.shards().await?;
    if report.placement.replicas != Some(replicas) {
        raise_level(admin).await;
        tell::note(format_args!("placing each shard on {replicas} core nodes"));
        let logs = dir.join("logs").display().to_string();
        let mut failure = Failure::new(
            "the shards could not be balanced",
            logs,
            "check the logs in that directory",
        );
        let committed = timeout(READY_TIMEOUT, async {
            loop {
                match admin.change_shards(&change, false).await? {
                    Ok(report) => return Ok::<_, Failure>(report),
                    Err(hindrance) => (failure.why, failure.next) = (Some(hindrance.what), hindrance.next),
                }
                sleep(RETRY_PAUSE).await;
            }
        })
        .await;
        report = committed.map_err(|_| failure)??;
    }
    ctl::await_shards(admin, &change, report).await.map(drop)
}
