//! Reports the deleted channels of a shard, and whether it still holds data of them or of a deleted group.

use throng_protocol::cluster::{InventoryReply, InventoryRequest, Reply, ReplyResult};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, GroupId, ShardId};
use throng_protocol::placement::Plane;
use throng_state::limits::CLEANUP_CHANNELS_MAX;
use throng_state::record::Backfill;
use throng_state::{ApplyError, View, query};

use super::Context;
use crate::limits::OUTBOX_TARGETS_MAX;
use crate::refusal::refused;

/// The progress on one shard. `cleanup_position` is the position of the session shards in this shard's list of deleted channels.
pub(super) async fn progress(
    ctx: &Context,
    shard: ShardId,
    app: &AppId,
    group: &GroupId,
    cleanup_position: u64,
) -> ReplyResult {
    let replica = ctx.cluster.replica(shard)?;
    replica.linearize().await?;
    let (pending, cleanup_position) = match replica.plane() {
        Plane::Session => {
            let progress = replica.read(query::draft_cleanup).await?;
            (progress.backfill != Backfill::Done, progress.sources)
        }
        _ => {
            let pending = replica
                .read(|view| query::is_deleting(view, app, group, cleanup_position))
                .await?;
            (pending, Vec::new())
        }
    };
    Ok(Reply::Deletion {
        pending,
        forgotten: cleanup_position,
    })
}

/// Answers the query of a session shard that removes the drafts of deleted channels.
pub(super) async fn inventory(ctx: &Context, shard: ShardId, request: InventoryRequest) -> ReplyResult {
    if matches!(&request, InventoryRequest::Logs { channels, .. } if channels.len() > CLEANUP_CHANNELS_MAX) {
        let text = format!("a request names at most {CLEANUP_CHANNELS_MAX} channels");
        return Err(refused(Code::InvalidField, text));
    }
    let replica = ctx.cluster.replica(shard)?;
    replica.check_lease().await?;
    if !replica.level()?.scrubs_channels() {
        let text = format!("shard {shard} has not reached cluster version 3 yet");
        return Err(refused(Code::Unavailable, text));
    }
    replica
        .read(|view| read_inventory(view, &request))
        .await
        .map(Reply::Inventory)
}

fn read_inventory(view: &dyn View, request: &InventoryRequest) -> Result<InventoryReply, ApplyError> {
    Ok(match request {
        InventoryRequest::Deleted { after } => {
            InventoryReply::Deleted(query::deleted_channels(view, *after)?)
        }
        InventoryRequest::Issued => {
            let outboxes = query::outboxes(view, OUTBOX_TARGETS_MAX)?;
            InventoryReply::Issued {
                channels: query::issued_channels(view)?.map(|range| range.into_inner()),
                sent: outboxes
                    .iter()
                    .map(|outbox| (outbox.target, outbox.last))
                    .collect(),
            }
        }
        InventoryRequest::Logs { issuer, channels } => {
            let mut existing = Vec::new();
            for channel in channels {
                existing.extend(query::channel(view, *channel)?.map(|info| info.number));
            }
            let received = query::inbox_position(view, *issuer)?;
            InventoryReply::Logs { received, existing }
        }
    })
}
