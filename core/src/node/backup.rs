//! Streams a backup of this node's store to an operator's machine.

use throng_protocol::cluster::{self, BackupEvent, ShardBackupRequest};
use throng_protocol::ids::ShardId;
use throng_raft_store::transfer::KnownBlocks;
use throng_raft_store::{NodeStore, rebuild};
use throng_transport::cluster::{LaneReader, LaneWriteError, LaneWriter};
use tokio::time::timeout;

use crate::dispatch::Context;
use crate::limits::{BACKUP_CHUNK_TIMEOUT, BACKUP_HOLD_MAX};

/// Answers the request of a shard backup lane.
pub(crate) async fn serve_shard(
    ctx: &Context,
    version: u16,
    mut writer: LaneWriter,
    mut reader: LaneReader,
) -> Result<(), String> {
    let Ok(Ok(Some(frame))) = timeout(BACKUP_CHUNK_TIMEOUT, reader.next()).await else {
        return Err("no request was received".to_owned());
    };
    let store = ctx.cluster.shards.store();
    let sent = match cluster::decode_at(&frame, version).map_err(|error| error.to_string())? {
        ShardBackupRequest::Copy(shard) => serve(store, Some(shard), None, version, writer).await,
        ShardBackupRequest::CopyExcept(only) => {
            let known = known_blocks(&mut reader).await?;
            serve(store, only, Some(known), version, writer).await
        }
        ShardBackupRequest::HoldErasures => {
            let _hold = ctx.backups.token();
            let sent = writer
                .write_one(cluster::encode_at(&BackupEvent::Done, version))
                .await;
            if sent.is_ok() && timeout(BACKUP_HOLD_MAX, reader.next()).await.is_err() {
                tracing::warn!("a backup has run for too long; erasures no longer wait for it");
            }
            sent
        }
        ShardBackupRequest::Ends => {
            let ends = rebuild::log_ends(store).map_err(|error| error.to_string())?;
            let sent = writer.write_one(cluster::encode_at(&ends, version)).await;
            writer.finish();
            sent
        }
    };
    sent.map_err(|error| error.to_string())
}

/// Reads frames of block ids, up to an empty one.
async fn known_blocks(reader: &mut LaneReader) -> Result<KnownBlocks, String> {
    let mut known = KnownBlocks::default();
    loop {
        match timeout(BACKUP_CHUNK_TIMEOUT, reader.next()).await {
            Ok(Ok(Some(ids))) if ids.is_empty() => return Ok(known),
            Ok(Ok(Some(ids))) => known.extend(&ids).map_err(|error| error.to_string())?,
            _ => return Err("the list of known blocks did not end".to_owned()),
        }
    }
}

/// Streams the whole store or `only` one shard, or the reason why that failed, on a connection of wire `version`. With `known` blocks,
/// the backup is incremental.
pub(crate) async fn serve(
    store: &NodeStore,
    only: Option<ShardId>,
    known: Option<KnownBlocks>,
    version: u16,
    mut writer: LaneWriter,
) -> Result<(), LaneWriteError> {
    let last = match send(store, only, known, version, &mut writer).await {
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

async fn send(
    store: &NodeStore,
    only: Option<ShardId>,
    known: Option<KnownBlocks>,
    version: u16,
    writer: &mut LaneWriter,
) -> Result<(), String> {
    // The receiver would reject the format only after the whole transfer.
    if cluster::max_level_for_wire(version) < store.level() {
        return Err(format!(
            "the store has format {}, which this release of `throng ctl` cannot write: upgrade it",
            store.level()
        ));
    }
    let text = |error: std::io::Error| error.to_string();
    let mut copy = store.backup().map_err(text)?;
    if let Some(shard) = only {
        copy = copy.only(shard);
    }
    if let Some(known) = known {
        copy = copy.except(known);
    }
    tracing::info!(
        shard = only.map(|shard| shard.0),
        "streaming a backup to an operator"
    );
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
