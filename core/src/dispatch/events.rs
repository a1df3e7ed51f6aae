//! Requests about events and webhooks. All of them need cluster version 3.

use std::sync::Arc;

use throng_protocol::cluster::events::{
    ActiveWebhook, EventQuery, EventStart, EventsOverview, EventsReply, EventsRequest, Webhook, WebhookState,
};
use throng_protocol::cluster::spec::Feature;
use throng_protocol::cluster::{Answer, Refusal};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, ShardId};
use throng_protocol::placement::{META_SHARD, Plane};
use throng_state::command::{Command, EventsCommand};
use throng_state::{Reply as StateReply, query};

use super::{Context, forward, upgrade};
use crate::refusal::{refused, unexpected};
use crate::shard::replica::Replica;

pub(super) async fn execute(ctx: &Context, request: EventsRequest) -> Answer {
    // Every node polls for webhooks, which must not count as refusals before an upgrade.
    let shard = match request {
        EventsRequest::ActiveWebhooks => META_SHARD,
        _ => forward::shard_for(ctx, request.spec())?,
    };
    let reply = match request {
        EventsRequest::Overview => EventsReply::Overview(overview(ctx)?),
        EventsRequest::ActiveWebhooks => {
            let active = led_webhooks(ctx)
                .into_iter()
                .filter(|(_, webhook)| webhook.state == WebhookState::Active);
            let active =
                active.map(|(app, Webhook { name, revision, .. })| ActiveWebhook { app, name, revision });
            EventsReply::ActiveWebhooks(active.collect())
        }
        EventsRequest::IsRecording { app, .. } => {
            replica(ctx, shard)?.check_lease().await?;
            EventsReply::IsRecording(ctx.cluster.shards.context().events.records(&app))
        }
        EventsRequest::Read { app, query, .. } => read(&*replica(ctx, shard)?, &app, &query).await?,
        EventsRequest::Webhooks { app, name } => {
            let replica = replica(ctx, shard)?;
            replica.linearize().await?;
            let all = replica.read(|view| query::webhooks(view, Some(&app)))?;
            let all = all.into_iter().map(|(_, webhook)| webhook);
            EventsReply::Webhooks(
                all.filter(|webhook| name.as_ref().is_none_or(|name| *name == webhook.name))
                    .collect(),
            )
        }
        EventsRequest::ChangeWebhook { app, name, change } => {
            let command = Command::Events(EventsCommand::Webhook { app, name, change });
            match replica(ctx, shard)?.propose(command).await? {
                StateReply::Webhook(webhook) => {
                    EventsReply::Webhooks(webhook.into_iter().map(|webhook| *webhook).collect())
                }
                other => return Err(unexpected(&other)),
            }
        }
    };
    Ok(reply.into())
}

/// The webhooks on the shards that this node leads, without those of deleted apps.
pub(crate) fn led_webhooks(ctx: &Context) -> Vec<(AppId, Webhook)> {
    let cluster = &ctx.cluster;
    let Some(meta) = cluster.shards.get(META_SHARD) else {
        return Vec::new();
    };
    let exists = |app: &AppId| {
        meta.read(|view| query::app_keys(view, app))
            .is_ok_and(|keys| keys.is_some())
    };
    let led = cluster
        .leads()
        .into_iter()
        .filter_map(|shard| cluster.shards.get(shard));
    led.filter(|replica| replica.plane() == Plane::Management)
        .flat_map(|replica| {
            replica
                .read(|view| query::webhooks(view, None))
                .unwrap_or_default()
        })
        .filter(|(app, _)| exists(app))
        .collect()
}

fn overview(ctx: &Context) -> Result<EventsOverview, Refusal> {
    let state = ctx.cluster.state()?;
    // Cursors are bound to the incarnation, so a recovery of a shard that has events counts as one, and causes a gap notice.
    let shards = [Plane::Management, Plane::Message].map(|plane| state.map.shard_ids(plane));
    let shards: Vec<ShardId> = shards.into_iter().flatten().collect();
    let recovered = shards.iter().map(|shard| state.recovered_at(*shard)).max();
    let identity = state
        .identity_since(recovered.unwrap_or_default())
        .ok_or_else(|| refused(Code::Unavailable, "the cluster has no identity yet"))?;
    Ok(EventsOverview {
        identity,
        shards,
        now_ms: ctx.cluster.now_ms(),
        retention_ms: ctx.cluster.settings().borrow().events.retention_ms(),
    })
}

async fn read(replica: &Replica, app: &AppId, query: &EventQuery) -> Result<EventsReply, Refusal> {
    let is_ahead =
        || matches!(query.start, EventStart::At(position) if position.index > replica.applied() + 1);
    // A stale view only delays events, so idle polls cost no message. It must not show a recalled body or misplace the end.
    match query.with_messages || query.start == EventStart::End || is_ahead() {
        true => replica.linearize().await?,
        false => replica.check_lease().await?,
    }
    match is_ahead() {
        true => Ok(EventsReply::Ahead),
        false => replica.read(|view| query::events(view, app, query)),
    }
}

/// The local replica of a shard that has reached the cluster version of events.
fn replica(ctx: &Context, shard: ShardId) -> Result<Arc<Replica>, Refusal> {
    let replica = ctx.cluster.replica(shard)?;
    replica.must_lead()?;
    upgrade::require(ctx, &replica, Feature::EVENTS)?;
    Ok(replica)
}
