//! Requests about notification settings: defaults on management shards and the meta shard, and users' settings on session shards.
//!
//! Below cluster version 3, and without session shards, reads succeed and find no settings.

pub(super) mod zones;

use std::collections::BTreeSet;

use throng_protocol::cluster::spec::Feature;
use throng_protocol::cluster::{
    APPS_PAGE_MAX, NotifyChange, NotifyReply, NotifyRequest, Refusal, Reply, ReplyResult, UNREAD_CHANNELS_MAX,
};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, ChannelNumber, GroupId, GroupRef, ShardId, UserId, UserNumber};
use throng_protocol::limits::LIST_GROUPS_MAX;
use throng_protocol::notify::UserSettings;
use throng_protocol::placement::{META_SHARD, PlacementKey};
use throng_state::command::{
    ChangeNotifySettings, Command, ManagementCommand, SessionCommand, SetNotifyDefault,
};
use throng_state::{Verdict, query};
use tokio::task::yield_now;

use super::{Context, upgrade};
use crate::refusal::{denied, refused};
use crate::shard::replica::Replica;

/// The groups whose settings are read between two yields. A read blocks `apply`, and a record has up to 20 KB.
const GROUPS_PER_YIELD: usize = 50;

pub(super) async fn execute(ctx: &Context, request: NotifyRequest) -> ReplyResult {
    match request {
        NotifyRequest::Defaults {
            app,
            group,
            channel,
            by: actor,
        } => {
            let replica = ctx.cluster.group_replica(&app, &group)?;
            replica.linearize().await?;
            let app = &app;
            let group = &group;
            let scope = GroupRef { app, group };
            to_reply(
                replica
                    .read(|view| query::defaults_for(view, scope, channel.as_ref(), actor))
                    .await?,
            )
        }
        NotifyRequest::SetDefault {
            app,
            group,
            channel,
            by: actor,
            level,
        } => {
            let set = SetNotifyDefault {
                app,
                group,
                channel,
                by: actor,
                level,
            };
            set_default(ctx, set).await
        }
        NotifyRequest::AppDefaults { apps } => app_defaults(ctx, &apps),
        NotifyRequest::Settings {
            app,
            user,
            number,
            group,
            at_ms,
        } => {
            let mut settings = UserSettings::default();
            if let Some(shard) = session_shard(ctx, &app, &user)? {
                let replica = ctx.cluster.replica(shard)?;
                replica.linearize().await?;
                settings = read_settings(&replica, &app, number, group.as_slice(), &[]).await?;
            }
            let hours = settings.quiet_hours.as_ref();
            let local = hours.map(|hours| zones::local_time(&hours.zone, at_ms));
            let local = local.transpose()?;
            Ok(reply(NotifyReply::Settings { settings, local }))
        }
        NotifyRequest::Change {
            app,
            user,
            number,
            change,
        } => change_settings(ctx, app, &user, number, change).await,
    }
}

/// A user's settings in some groups, from a replica that the caller has linearized.
///
/// Once the result has more channel settings than a list has rows, only those of `list_channels` are added, which bounds its size.
pub(super) async fn read_settings(
    replica: &Replica,
    app: &AppId,
    number: UserNumber,
    groups: &[GroupId],
    list_channels: &[ChannelNumber],
) -> Result<UserSettings, Refusal> {
    if groups.len() > LIST_GROUPS_MAX {
        let text = format!("{} groups exceed the limit of {LIST_GROUPS_MAX}", groups.len());
        return Err(refused(Code::InvalidField, text));
    }
    let mut settings = replica.read(|view| query::user_settings(view, number)).await?;
    let mut channels = 0;
    let mut filter = None::<BTreeSet<_>>;
    for chunk in groups.chunks(GROUPS_PER_YIELD) {
        let stored: Vec<_> = replica
            .read(|view| {
                let of_group = |group| query::group_settings(view, number, GroupRef { app, group });
                chunk.iter().map(of_group).collect()
            })
            .await?;
        for (group, group_settings) in chunk.iter().zip(stored) {
            let Some(mut group_settings) = group_settings else {
                continue;
            };
            channels += group_settings.channels.len();
            if channels > UNREAD_CHANNELS_MAX {
                let list_channels = filter.get_or_insert_with(|| list_channels.iter().copied().collect());
                group_settings
                    .channels
                    .retain(|channel, _| list_channels.contains(channel));
            }
            settings.groups.insert(group.clone(), group_settings);
        }
        yield_now().await;
    }
    Ok(settings)
}

async fn set_default(ctx: &Context, set: SetNotifyDefault) -> ReplyResult {
    let app = &set.app;
    let group = &set.group;
    let replica = ctx.cluster.group_replica(app, group)?;
    let command = Command::Management(ManagementCommand::SetNotifyDefault(set.clone()));
    upgrade::commit(ctx, &replica, Feature::NOTIFY, command).await?;
    let scope = GroupRef { app, group };
    to_reply(
        replica
            .read(|view| query::defaults_for(view, scope, set.channel.as_ref(), None))
            .await?,
    )
}

fn app_defaults(ctx: &Context, apps: &[AppId]) -> ReplyResult {
    if apps.len() > APPS_PAGE_MAX {
        let text = format!("{} apps exceed the limit of {APPS_PAGE_MAX}", apps.len());
        return Err(refused(Code::InvalidField, text));
    }
    let meta = ctx.cluster.replica(META_SHARD)?;
    let index = meta.applied();
    let levels = meta.read_blocking(|view| {
        let level = |app| query::app_settings(view, app).map(|settings| settings.notification_level);
        apps.iter().map(level).collect()
    })?;
    Ok(reply(NotifyReply::AppDefaults { index, levels }))
}

async fn change_settings(
    ctx: &Context,
    app: AppId,
    user: &UserId,
    number: UserNumber,
    mut change: NotifyChange,
) -> ReplyResult {
    if let NotifyChange::QuietHours(Some(hours)) = &mut change {
        zones::normalize(hours)?;
    }
    let Some(shard) = session_shard(ctx, &app, user)? else {
        let text = "users' notification settings need session shards, and this cluster has none";
        return Err(refused(Code::NotSupported, text));
    };
    let replica = ctx.cluster.replica(shard)?;
    let command = SessionCommand::ChangeNotifySettings(ChangeNotifySettings {
        app,
        number,
        change,
        proposed_ms: ctx.cluster.now_ms(),
    });
    upgrade::commit(ctx, &replica, Feature::NOTIFY, Command::Session(command)).await?;
    // Also without a change: an earlier attempt may have been cancelled after it had proposed the command.
    ctx.presence.notify_list_changed(shard, &[number]);
    Ok(Reply::Done)
}

fn session_shard(ctx: &Context, app: &AppId, user: &UserId) -> Result<Option<ShardId>, Refusal> {
    let state = ctx.cluster.state()?;
    let shard = state.map.shard_of(PlacementKey::Session(app, user));
    Ok(shard.map(|shard| shard.id))
}

fn to_reply(verdict: Verdict<NotifyReply>) -> ReplyResult {
    verdict.map(reply).map_err(denied)
}

fn reply(reply: NotifyReply) -> Reply {
    Reply::Notify(Box::new(reply))
}
