//! Requests about events and webhooks. All of them need cluster version 3.

use std::sync::Arc;

use throng_protocol::cluster::events::{
    ActiveWebhook, EventQuery, EventStart, EventsOverview, EventsReply, EventsRequest, Webhook,
    WebhookChange, WebhookState,
};
use throng_protocol::cluster::spec::Feature;
use throng_protocol::cluster::{Refusal, ReplyResult, Request};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, ShardId};
use throng_protocol::model::ClusterVersion;
use throng_protocol::placement::{META_SHARD, Plane};
use throng_state::command::{Command, EventsCommand};
use throng_state::query;

use super::{Context, forward, upgrade};
use crate::refusal::refused;
use crate::reply::extract;
use crate::shard::replica::Replica;

pub(super) async fn execute(ctx: &Context, request: EventsRequest) -> ReplyResult {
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
            let all = replica.read(|view| query::webhooks(view, Some(&app))).await?;
            let all = all.into_iter().map(|(_, webhook)| webhook);
            EventsReply::Webhooks(
                all.filter(|webhook| name.as_ref().is_none_or(|name| *name == webhook.name))
                    .collect(),
            )
        }
        EventsRequest::ChangeWebhook { app, name, change } => {
            let command = Command::Events(EventsCommand::Webhook { app, name, change });
            let webhook: Option<Webhook> = extract(replica(ctx, shard)?.propose(command).await?)?;
            EventsReply::Webhooks(webhook.into_iter().collect())
        }
    };
    Ok(reply.into())
}

/// The request to send in place of one whose filter may have event types above the cluster version, as after a pattern such as
/// `member.*`. Older nodes cannot decode those types, and one in a webhook's command would stop their replicas.
pub(super) fn without_newer_types(
    request: &Request,
    level: ClusterVersion,
) -> Result<Option<Request>, Refusal> {
    let mut request = match request {
        Request::Events(request) if level < ClusterVersion::NEWEST => request.clone(),
        _ => return Ok(None),
    };
    if let EventsRequest::Read {
        query: EventQuery { filter, .. },
        ..
    }
    | EventsRequest::ChangeWebhook {
        change: WebhookChange::Put { filter, .. },
        ..
    } = &mut *request
        && !filter.types.is_empty()
    {
        let needed = filter.types.iter().map(|kind| kind.since()).min();
        filter
            .types
            .retain(|kind| kind.since() <= level.max(ClusterVersion::V3));
        // An empty list would select all types.
        if filter.types.is_empty() {
            let needed = needed.unwrap_or(ClusterVersion::NEWEST);
            let text = format!(
                "these event types need cluster version {needed}; upgrade all nodes, then run `throng ctl upgrade finish`"
            );
            return Err(refused(Code::NotSupported, text));
        }
    }
    Ok(Some(Request::Events(request)))
}

/// The webhooks on the shards that this node leads, without those of deleted apps.
pub(crate) fn led_webhooks(ctx: &Context) -> Vec<(AppId, Webhook)> {
    let cluster = &ctx.cluster;
    let Some(meta) = cluster.shards.get(META_SHARD) else {
        return Vec::new();
    };
    let exists = |app: &AppId| {
        meta.read_blocking(|view| query::app_keys(view, app))
            .is_ok_and(|keys| keys.is_some())
    };
    let led = cluster
        .led_shards()
        .into_iter()
        .filter_map(|shard| cluster.shards.get(shard));
    led.filter(|replica| replica.plane() == Plane::Management)
        .flat_map(|replica| {
            replica
                .read_blocking(|view| query::webhooks(view, None))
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
        false => replica.read(|view| query::events(view, app, query)).await,
    }
}

/// The local replica of a shard that has reached the cluster version of events.
fn replica(ctx: &Context, shard: ShardId) -> Result<Arc<Replica>, Refusal> {
    let replica = ctx.cluster.replica(shard)?;
    replica.require_leader()?;
    upgrade::require(ctx, &replica, Feature::EVENTS)?;
    Ok(replica)
}

#[cfg(test)]
mod tests {
    use throng_protocol::cluster::events::{EventFilter, EventType};

    use super::*;

    /// A read and a webhook with a filter of these types.
    fn requests(types: &[EventType]) -> [Request; 2] {
        let (app, shard, name) = (AppId::new("app").unwrap(), ShardId(1), "hook".to_owned());
        let filter = EventFilter {
            types: types.to_vec(),
            groups: Vec::new(),
        };
        let change = WebhookChange::Put {
            url: String::new(),
            filter: filter.clone(),
            secret: String::new(),
            cursor: String::new(),
        };
        let query = EventQuery {
            start: EventStart::End,
            filter,
            limit: 1,
            with_messages: false,
        };
        let webhook = EventsRequest::ChangeWebhook {
            app: app.clone(),
            name,
            change,
        };
        [EventsRequest::Read { shard, app, query }.into(), webhook.into()]
    }

    #[test]
    fn a_filter_has_only_the_event_types_of_the_cluster_version() {
        let at =
            |level, types: &[EventType]| requests(types).map(|request| without_newer_types(&request, level));
        let old = EventType::MemberLeft;
        let new = EventType::MemberBanned;
        assert_eq!(
            at(ClusterVersion::V3, &[old, new]),
            requests(&[old]).map(|request| Ok(Some(request)))
        );
        assert!(at(ClusterVersion::V3, &[new]).iter().all(Result::is_err));
        assert_eq!(
            at(ClusterVersion::V4, &[old, new]),
            requests(&[old, new]).map(|request| Ok(Some(request)))
        );
        assert_eq!(at(ClusterVersion::NEWEST, &[old, new]), [Ok(None), Ok(None)]);
    }
}
