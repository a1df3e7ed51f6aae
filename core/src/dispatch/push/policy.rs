//! Push policies and pauses: an app's on the meta shard, and a group's overrides on its management shard.

use throng_protocol::cluster::push::PushReply;
use throng_protocol::cluster::{APPS_PAGE_MAX, Refusal};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, GroupId, GroupRef};
use throng_protocol::placement::META_SHARD;
use throng_protocol::push::PushPolicy;
use throng_state::command::{AppPushChange, Command, ManagementCommand, MetaCommand, PushCommand};
use throng_state::query;

use super::check_max;
use crate::dispatch::Context;
use crate::dispatch::erasure::propose_unless_noop;
use crate::refusal::refused;
use crate::reply::extract;

pub(super) async fn apps(ctx: &Context, apps: &[AppId]) -> Result<PushReply, Refusal> {
    check_max("apps", apps.len(), APPS_PAGE_MAX)?;
    let meta = ctx.cluster.replica(META_SHARD)?;
    meta.linearize().await?;
    let settings = meta
        .read(|view| apps.iter().map(|app| query::app_push(view, app)).collect())
        .await?;
    Ok(PushReply::Apps(settings))
}

/// Reads or replaces an app's policy.
pub(super) async fn app_policy(
    ctx: &Context,
    app: AppId,
    set: Option<PushPolicy>,
) -> Result<PushReply, Refusal> {
    if let Some(policy) = set {
        return change_app(ctx, app, AppPushChange::SetPolicy(validated(policy)?)).await;
    }
    let meta = ctx.cluster.replica(META_SHARD)?;
    meta.linearize().await?;
    match meta
        .read(|view| {
            query::app_keys(view, &app)?
                .map(|_| query::app_push(view, &app))
                .transpose()
        })
        .await?
    {
        Some((push, _)) => Ok(PushReply::Policy(push.policy)),
        None => Err(refused(Code::AppUnknown, format!("there is no app {app}"))),
    }
}

/// Reads or replaces a group's overrides.
pub(super) async fn group_policy(
    ctx: &Context,
    app: AppId,
    group: GroupId,
    set: Option<PushPolicy>,
) -> Result<PushReply, Refusal> {
    let set = set.map(validated).transpose()?;
    let replica = ctx.cluster.group_replica(&app, &group)?;
    replica.linearize().await?;
    if let Some(policy) = set {
        let command = ManagementCommand::Push(PushCommand::SetPolicy { app, group, policy });
        return extract(propose_unless_noop(&replica, Command::Management(command)).await?);
    }
    let app = &app;
    let group = &group;
    match replica
        .read(|view| query::group_push(view, GroupRef { app, group }))
        .await?
    {
        Some(policy) => Ok(PushReply::Policy(policy)),
        None => Err(refused(Code::GroupUnknown, format!("there is no group {group}"))),
    }
}

/// Commits a change, unless it would be refused or change nothing.
pub(super) async fn change_app(
    ctx: &Context,
    app: AppId,
    change: AppPushChange,
) -> Result<PushReply, Refusal> {
    let meta = ctx.cluster.replica(META_SHARD)?;
    meta.linearize().await?;
    let command = Command::Meta(MetaCommand::ChangePush { app, change });
    extract(propose_unless_noop(&meta, command).await?)
}

fn validated(policy: PushPolicy) -> Result<Box<PushPolicy>, Refusal> {
    match policy.check() {
        Ok(()) => Ok(Box::new(policy)),
        Err(error) => Err(refused(Code::InvalidField, error.to_string())),
    }
}
