//! Reports of messages on their message shard, and the expiry of their evidence. All requests need cluster version 4.

use std::sync::Arc;

use throng_protocol::cluster::reports::{
    QueuePosition, ReportChange, ReportFilter, ReportQueue, ReportsRequest,
};
use throng_protocol::cluster::spec::Feature;
use throng_protocol::cluster::{AppSettings, Refusal, Reply, ReplyResult};
use throng_protocol::fair::Flow;
use throng_protocol::ids::{AppId, ShardId};
use throng_protocol::limits::REPORTS_LISTED_MAX;
use throng_protocol::placement::{META_SHARD, Plane};
use throng_protocol::rate_limit::Kind;
use throng_state::command::{Command, MessageCommand, ReportCommand};
use throng_state::query;
use tokio::time::sleep;

use super::authorization::writer;
use super::{Context, profiles, upgrade};
use crate::cluster::rate_limits::{AdmissionRequest, Outcome};
use crate::refusal::denied;
use crate::reply::done;
use crate::shard::replica::Replica;
use crate::shard::while_leading;

pub(super) async fn execute(ctx: &Context, request: ReportsRequest) -> ReplyResult {
    match request {
        ReportsRequest::Change {
            shard,
            channel,
            position,
            by: actor,
            change,
            note,
        } => {
            let feature = if note.is_empty() {
                Feature::REPORTS
            } else {
                Feature::ATTRIBUTION
            };
            let replica = linearized(ctx, shard, feature).await?;
            let proposed_ms = ctx.cluster.now_ms();
            let claims = writer(ctx, actor, proposed_ms)?;
            let command = ReportCommand {
                channel,
                position,
                keeps_evidence: local_settings(ctx, &claims.app)?.evidence_lifetime_s() > 0,
                claims,
                proposed_ms,
                change,
                note,
            };
            commit_unless_noop(ctx, &replica, command).await?;
            let counters = ctx.cluster.counters();
            match change {
                ReportChange::Add(_) => counters.reports.inc(),
                ReportChange::Close => counters.report_closes.inc(),
            };
            Ok(Reply::Done)
        }
        ReportsRequest::Read {
            shard,
            queue,
            after,
            limit,
            filter,
        } => read(ctx, shard, (queue, &filter), after, limit).await,
    }
}

/// Proposes a command only if a dry run writes something, so that a crowd that reports one message costs reads, not log entries.
async fn commit_unless_noop(ctx: &Context, replica: &Replica, command: ReportCommand) -> Result<(), Refusal> {
    let claims = &command.claims;
    let flow = Flow::group(&claims.app, &claims.group);
    let owner = || Some(flow.clone());
    let has_effect = replica
        .read_history(&owner, |view| query::changes_report(view, &command))
        .await?;
    if !has_effect.map_err(denied)? {
        return Ok(());
    }
    // The buckets of the channel and the group are left out, because a raid empties them just when members need to report.
    let admission = AdmissionRequest {
        group: None,
        ..AdmissionRequest::granted(claims, None, Kind::Change)
    };
    let ticket = match command.change {
        ReportChange::Add(_) => Some(ctx.cluster.rate_limits.admit(&admission)?),
        ReportChange::Close => None,
    };
    let applied = replica
        .propose(Command::Message(MessageCommand::Report(command)))
        .await;
    if let Some(ticket) = ticket {
        ticket.settle(
            applied
                .as_ref()
                .map_or_else(Outcome::from_refusal, |_| Outcome::Done),
        );
    }
    done(applied?)
}

async fn read(
    ctx: &Context,
    shard: ShardId,
    (queue, filter): (ReportQueue, &ReportFilter),
    after: QueuePosition,
    limit: u32,
) -> ReplyResult {
    let feature = if *filter == ReportFilter::default() {
        Feature::REPORTS
    } else {
        Feature::EVIDENCE
    };
    let replica = linearized(ctx, shard, feature).await?;
    let (flow, claims) = match queue {
        ReportQueue::Group(actor) => {
            let claims = writer(ctx, actor, ctx.cluster.now_ms())?;
            (Flow::group(&claims.app, &claims.group), Some(claims))
        }
        ReportQueue::App(app) => (Flow::app(&app), None),
    };
    let app = flow.owner().clone();
    let limit = (limit as usize).clamp(1, REPORTS_LISTED_MAX);
    let owner = || Some(flow.clone());
    let query = query::ReportQuery {
        app: &app,
        claims: claims.as_ref(),
        filter,
        after,
        limit,
    };
    let page = replica
        .read_history(&owner, |view| query::reports(view, query))
        .await?;
    page.map(Reply::Reports).map_err(denied)
}

/// The leading replica of a message shard that has a feature, after a ReadIndex barrier.
async fn linearized(ctx: &Context, shard: ShardId, feature: Feature) -> Result<Arc<Replica>, Refusal> {
    let replica = ctx.cluster.replica_of(shard, Plane::Message)?;
    replica.linearize().await?;
    upgrade::require(ctx, &replica, feature)?;
    Ok(replica)
}

/// An app's settings in this node's replica of the meta shard, which may lag.
fn local_settings(ctx: &Context, app: &AppId) -> Result<AppSettings, Refusal> {
    ctx.cluster
        .replica(META_SHARD)?
        .read_blocking(|view| query::app_settings(view, app))
}

/// Removes expired evidence whenever this node leads a message shard. Ends when the replica stops.
pub(super) async fn expire_evidence(ctx: Arc<Context>, replica: Arc<Replica>) {
    while_leading(replica.handle().watch_leadership(), || async {
        loop {
            // As in a retention pass, the time is one interval old, so a clock that has jumped is detected before it removes anything.
            let now_ms = ctx.cluster.now_ms();
            sleep(ctx.cluster.shards.context().retention_interval).await;
            if let Err(refusal) = expire_all(&ctx, &replica, now_ms.min(ctx.cluster.now_ms())).await {
                tracing::debug!(shard = %replica.shard(), ?refusal, "the evidence of reports cannot expire");
            }
        }
    })
    .await;
}

/// Removes the evidence of all apps that has expired at `now_ms`.
async fn expire_all(ctx: &Context, replica: &Replica, now_ms: u64) -> Result<(), Refusal> {
    let cutoff = |settings: AppSettings| match settings.evidence_lifetime_s() {
        0 => u64::MAX,
        seconds => now_ms.saturating_sub(u64::from(seconds) * 1_000),
    };
    let mut after = None;
    while let Some((app, oldest_ms)) = replica
        .read(|view| query::oldest_evidence(view, after.as_ref()))
        .await?
    {
        // The leader of the meta shard confirms the limit, because a lagging replica may have a shorter one.
        if oldest_ms < cutoff(local_settings(ctx, &app)?)
            && let before_ms = cutoff(profiles::settings(ctx, &app).await?)
            && oldest_ms < before_ms
        {
            let proposed_ms = ctx.cluster.now_ms();
            let command = MessageCommand::ExpireEvidence {
                app,
                before_ms,
                proposed_ms,
            };
            replica.propose(Command::Message(command)).await?;
        } else {
            after = Some(app);
        }
    }
    Ok(())
}
