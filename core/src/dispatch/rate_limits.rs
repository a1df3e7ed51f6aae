//! Requests that read and change the rate limits of apps, and report their usage.

use throng_protocol::cluster::spec::Feature;
use throng_protocol::cluster::{
    APPS_PAGE_MAX, EDGE_RULES_PER_APP_MAX, EDGE_USAGE_ROWS_MAX, EdgeRules, LimitsReply, LimitsRequest,
    RULES_PAGE_MAX, Refusal, Reply, ReplyResult, RuleChange,
};
use throng_protocol::code::Code;
use throng_protocol::ids::AppId;
use throng_protocol::placement::{META_SHARD, Plane};
use throng_state::command::{Command, MetaCommand};
use throng_state::{ApplyError, View, query};

use super::Context;
use super::erasure::propose_unless_noop;
use crate::refusal::refused;
use crate::reply::done;
use crate::shard::replica::Replica;

/// Most rules in the reply to a poll: less than 1 MB.
const POLL_RULES_MAX: usize = 5 * EDGE_RULES_PER_APP_MAX;

pub(super) async fn execute(ctx: &Context, request: LimitsRequest) -> ReplyResult {
    let meta = ctx.cluster.replica(META_SHARD)?;
    let reply = match request {
        LimitsRequest::Poll { apps } => {
            check_max(APPS_PAGE_MAX, apps.len(), "apps")?;
            // A lease read costs no message, and every edge polls twice a second.
            meta.check_lease().await?;
            LimitsReply::Poll(meta.read(|view| poll(view, &apps)).await?)
        }
        LimitsRequest::List { app, after } => {
            meta.linearize().await?;
            require_app(&meta, &app)?;
            LimitsReply::Rules(
                meta.read(|view| query::rate_limit_rules(view, &app, after.as_ref(), RULES_PAGE_MAX))
                    .await?,
            )
        }
        LimitsRequest::Get { app, targets } => {
            check_max(RULES_PAGE_MAX, targets.len(), "targets")?;
            meta.linearize().await?;
            require_app(&meta, &app)?;
            let rules: Vec<Vec<_>> = meta
                .read(|view| {
                    let limits_of = |target| query::rate_limits_of(view, &app, target);
                    targets.iter().map(limits_of).collect()
                })
                .await?;
            LimitsReply::Rules(rules.concat())
        }
        LimitsRequest::Change { app, changes } => {
            // A new cluster has its initial version only once it has a map.
            ctx.cluster.state()?;
            change(&meta, app, changes).await?;
            LimitsReply::Changed
        }
        LimitsRequest::Report { rows } => {
            check_max(EDGE_USAGE_ROWS_MAX, rows.len(), "rows")?;
            // Any node could count them, but an edge takes the node that answers for the leader.
            meta.check_lease().await?;
            ctx.cluster.rate_limits.count_edge(rows);
            return Ok(Reply::Done);
        }
        LimitsRequest::Top { app } => top(ctx, app.as_ref()),
    };
    Ok(Reply::Limits(reply))
}

fn top(ctx: &Context, app: Option<&AppId>) -> LimitsReply {
    let mut replicas = ctx.cluster.shards.all();
    replicas.retain(|replica| replica.plane() == Plane::Message);
    let (window_ms, rows) = ctx.cluster.rate_limits.top(app, |app, number| {
        let info = |replica: &Replica| {
            replica
                .read_blocking(|view| query::channel(view, number))
                .ok()
                .flatten()
        };
        let mut infos = replicas.iter().filter_map(|replica| info(replica));
        infos.find(|info| info.app == *app).map(|info| info.channel)
    });
    LimitsReply::Top { window_ms, rows }
}

fn check_max(max: usize, count: usize, noun: &str) -> Result<(), Refusal> {
    if count <= max {
        Ok(())
    } else {
        Err(refused(
            Code::InvalidField,
            format!("a request names at most {max} {noun}"),
        ))
    }
}

fn require_app(meta: &Replica, app: &AppId) -> Result<(), Refusal> {
    match meta.read_blocking(|view| query::app_keys(view, app))? {
        Some(_) => Ok(()),
        None => Err(refused(Code::AppUnknown, format!("there is no app {app}"))),
    }
}

fn poll(view: &dyn View, apps: &[(AppId, u64)]) -> Result<Vec<EdgeRules>, ApplyError> {
    let mut changed = Vec::new();
    let mut rules = 0;
    for (app, cached_version) in apps {
        if rules + EDGE_RULES_PER_APP_MAX > POLL_RULES_MAX {
            break;
        }
        if let Some(limits) = query::edge_rate_limits(view, app, *cached_version)? {
            rules += limits.rules.len();
            changed.push(limits);
        }
    }
    Ok(changed)
}

async fn change(meta: &Replica, app: AppId, changes: Vec<RuleChange>) -> Result<(), Refusal> {
    meta.linearize().await?;
    if changes.iter().any(RuleChange::concerns_uploads) {
        Feature::FILES.check(meta.level()?)?;
    }
    Feature::RATE_LIMITS.check(meta.level()?)?;
    // Every deletion of a group or channel removes its rules, and most have none.
    let command = Command::Meta(MetaCommand::ChangeRateLimits { app, changes });
    done(propose_unless_noop(meta, command).await?)
}
