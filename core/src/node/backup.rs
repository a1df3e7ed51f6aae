//! Streams a backup of this node's store to an operator's machine.

use throng_protocol::cluster::{self, BackupEvent};
use throng_raft_store::NodeStore;
use throng_transport::cluster::{LaneWriteError, LaneWriter};
use tokio::time::timeout;

use crate::limits::BACKUP_CHUNK_TIMEOUT;

/// Streams the whole store, or the reason why that failed, on a connection of wire `version`.
pub(crate) async fn serve(
    store: &NodeStore,
    version: u16,
    mut writer: LaneWriter,
) -> Result<(), LaneWriteError> {
    let last = match send(store, version, &mut writer).await {
        Ok(()) => BackupEvent::Done,
        Err(reason) => {
            tracing::warn!(reason, "backup aborted");
            BackupEvent::Failed(reason)
        }
    };
    writer.write_one(cluster::encode_at(&last, version)).await?;
    writer.finish();
    Ok(())
}

async fn send(store: &NodeStore, version: u16, writer: &mut LaneWriter) -> Result<(), String> {
    // The receiver would reject the format only after the whole transfer.
    if cluster::level_of_wire(version) < store.level() {
        return Err(format!(
            "the store has format {}, which this release of `throng ctl` cannot write: upgrade it",
            store.level()
        ));
    }
    let text = |error: std::io::Error| error.to_string();
    let mut copy = store.copy().map_err(text)?;
    tracing::info!("streaming a backup to an operator");
    while let Some(chunk) = copy.next().await.map_err(text)? {
        let frame = cluster::encode_at(&BackupEvent::Chunk(chunk), version);
        let sent = timeout(BACKUP_CHUNK_TIMEOUT, writer.write_one(frame)).await;
        let sent = sent.map_err(|_| {
            format!(
                "the receiver accepted no data for {} s",
                BACKUP_CHUNK_TIMEOUT.as_secs()
            )
        })?;
        sent.map_err(|error| error.to_string())?;
    }
    Ok(())
}
