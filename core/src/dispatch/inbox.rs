//! Inbox requests: references from message shards, and the reads of edges.

use std::collections::BTreeMap;

use throng_protocol::cluster::inbox::{
    INBOX_UNSUPPORTED, InboxPage, InboxRange, InboxReply, InboxRequest, JournalPosition, LiveEntries,
    ReferenceBatch,
};
use throng_protocol::cluster::{Refusal, Reply, ReplyResult};
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelNumber, ShardId, UserNumber};
use throng_protocol::model::ClusterVersion;
use throng_protocol::placement::{PlacementKey, Plane};
use throng_state::command::{Command, InboxCommand, SessionCommand};
use throng_state::query;

use super::Context;
use super::upgrade::settled_level;
use crate::refusal::refused;

pub(super) async fn execute(ctx: &Context, shard: ShardId, request: InboxRequest) -> ReplyResult {
    let reply = match request {
        InboxRequest::Store { batch, live } => InboxReply::Watermark(store(ctx, shard, batch, live).await?),
        InboxRequest::Read {
            app,
            user,
            number,
            range,
        } => {
            if ctx.cluster.shard_of(PlacementKey::Session(&app, &user))? != shard {
                let text = format!("shard {shard} does not hold the user's inbox");
                return Err(refused(Code::InvalidField, text));
            }
            InboxReply::Page(read(ctx, shard, number, range).await?)
        }
        InboxRequest::Missed { ranges, bytes } => {
            return super::missed::read(ctx, shard, &ranges, bytes).await;
        }
    };
    Ok(Reply::Inbox(Box::new(reply)))
}

/// Stores a batch if it starts at its source's watermark, and returns the watermark afterwards.
async fn store(
    ctx: &Context,
    shard: ShardId,
    batch: ReferenceBatch,
    live: BTreeMap<ChannelNumber, LiveEntries>,
) -> Result<JournalPosition, Refusal> {
    let replica = ctx.cluster.replica_of(shard, Plane::Session)?;
    replica.require_leader()?;
    let source = batch.source;
    let watermark =
        || replica.read(|view| Ok(query::inbox_watermarks(view)?.remove(&source).unwrap_or_default()));
    if batch.channels.is_empty() || watermark().await? != batch.expected {
        // A new leader may not have applied the last batch yet.
        replica.linearize().await?;
        let stored = watermark().await?;
        if batch.channels.is_empty() || stored != batch.expected {
            return Ok(stored);
        }
    }
    replica.inbox_updates().stage(source, batch.to, live);
    let command = InboxCommand::Store {
        batch,
        proposed_ms: ctx.cluster.now_ms(),
    };
    replica
        .propose(Command::Session(SessionCommand::Inbox(command)))
        .await?;
    // A command is answered before it is published, and the source's next batch would replace the staged entries.
    let applied = replica.applied();
    let mut published = replica.watch_applied();
    drop(published.wait_for(|index| *index >= applied).await);
    watermark().await
}

async fn read(
    ctx: &Context,
    shard: ShardId,
    user: UserNumber,
    range: InboxRange,
) -> Result<InboxPage, Refusal> {
    let replica = ctx.cluster.replica_of(shard, Plane::Session)?;
    replica.linearize().await?;
    if !settled_level(ctx, &replica, ClusterVersion::caps_groups)?.caps_groups() {
        return Err(refused(Code::NotSupported, INBOX_UNSUPPORTED));
    }
    let Some(identity) = ctx.cluster.state()?.identity() else {
        return Err(refused(
            Code::Unavailable,
            "the node does not know its cluster identity yet",
        ));
    };
    // A recovered shard reuses inbox versions, so earlier cursors must be refused.
    let mut origin = identity.inbox_origin();
    let tick = replica.read(throng_state::recovery::progress).await?.tick;
    origin.incarnation = (u32::from_be_bytes(origin.incarnation) ^ tick).to_be_bytes();
    Ok(InboxPage {
        origin,
        ..replica.read(|view| query::inbox_page(view, user, range)).await?
    })
}
