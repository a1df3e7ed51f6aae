//! Drives the store's sealer for one replica of a message shard. Every replica seals its own history, so no command is proposed.

use std::sync::Arc;
use std::time::Duration;

use throng_raft_store::SealOptions;
use tokio::time::sleep;

use super::ShardContext;
use crate::shard::replica::Replica;

/// Seals until the replica stops.
pub(super) async fn run(context: Arc<ShardContext>, replica: Arc<Replica>) {
    let mut sealer = replica.reader().sealer();
    let mut has_backlog = false;
    while replica.check().is_ok() {
        let options = options(&context);
        let pause = sealer.step(&options, context.clock.now_ms()).await;
        let status = sealer.status();
        match (
            std::mem::replace(&mut has_backlog, status.progress > Some(0)),
            has_backlog,
        ) {
            (false, true) => tracing::info!(shard = %replica.shard(), "sealing a backlog of old history"),
            (true, false) => {
                tracing::info!(shard = %replica.shard(), bytes = status.segment_bytes, "the pass over the backlog has ended");
            }
            _ => {}
        }
        sleep(pause).await;
    }
}

fn options(context: &ShardContext) -> SealOptions {
    let settings = context.settings.borrow();
    SealOptions {
        seal_after: Duration::from_secs(settings.storage.seal_after_seconds),
        bytes_per_second: settings.storage.seal_bytes_per_second,
        purge_after: Duration::from_secs(settings.storage.segment_purge_after_seconds),
        scrub_interval: Duration::from_secs(settings.storage.scrub_interval_seconds),
        ..SealOptions::default()
    }
}
