//! Streams a backup of this node's store to an operator's machine.

use throng_protocol::cluster::{self, BackupEvent};
use throng_raft_store::NodeStore;
use throng_transport::cluster::{LaneWriteError, LaneWriter};
use tokio::time::timeout;

use crate::limits::BACKUP_CHUNK_TIMEOUT;

/// Sends all of it, or why there is none.
pub(crate) async fn serve(store: &NodeStore, mut writer: LaneWriter) -> Result<(), LaneWriteError> {
    let last = match send(store, &mut writer).await {
        Ok(()) => BackupEvent::Done,
        Err(reason) => {
            tracing::warn!(reason, "backup aborted");
            BackupEvent::Failed(reason)
        }
    };
    writer.write_one(cluster::encode(&last)).await?;
    writer.finish();
    Ok(())
}

async fn send(store: &NodeStore, writer: &mut LaneWriter) -> Result<(), String> {
    let text = |error: std::io::Error| error.to_string();
    let mut copy = store.copy().map_err(text)?;
    tracing::info!("streaming a backup to an operator");
    while let Some(chunk) = copy.next().await.map_err(text)? {
        let frame = cluster::encode(&BackupEvent::Chunk(chunk));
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
