//! Requests about profiles on management shards, and about app settings on the meta shard.

use std::sync::Arc;

use throng_protocol::cluster::spec::Feature;
use throng_protocol::cluster::{
    AppSettings, PeerId, ProfileReply, ProfileRequest, Refusal, Reply, ReplyResult,
};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, GroupRef, ShardId};
use throng_protocol::limits::{CHANNEL_PROFILES_MAX, PROFILES_MAX};
use throng_protocol::placement::{META_SHARD, Plane};
use throng_protocol::rpc;
use throng_state::command::{Command, ManagementCommand, MetaCommand, SetDisplayInfo, SetProfile};
use throng_state::query;

use super::moderation::names;
use super::{Context, forward, upgrade, user_numbers};
use crate::refusal::{denied, refused};
use crate::reply::extract;
use crate::shard::name_index;
use crate::shard::replica::Replica;

pub(super) async fn execute(ctx: &Context, peer: PeerId, request: ProfileRequest) -> ReplyResult {
    let replica = leader(ctx, &request).await?;
    let reply = match request {
        ProfileRequest::Users { app, users, .. } => {
            require_batch(users.len(), PROFILES_MAX)?;
            replica.read(|view| query::profiles(view, &app, &users)).await?
        }
        ProfileRequest::Group {
            app,
            group,
            by: actor,
            channels,
        } => {
            require_batch(channels.len(), CHANNEL_PROFILES_MAX)?;
            let app = &app;
            let group = &group;
            let verdict = replica
                .read(|view| query::group_profile(view, GroupRef { app, group }, actor, &channels))
                .await?;
            verdict.map_err(denied)?
        }
        ProfileRequest::Changes { after, .. } => {
            ProfileReply::Changes(replica.read(|view| query::profile_changes(view, after)).await?)
        }
        ProfileRequest::Settings { app } => {
            ProfileReply::Settings(replica.read(|view| query::app_settings(view, &app)).await?)
        }
        mut write => {
            let is_blocked = names::filter_profile(ctx, &mut write);
            let command = command(ctx, peer, write).await?;
            extract(names::propose(ctx, peer, &replica, command, is_blocked).await?)?
        }
    };
    Ok(Reply::Profile(reply))
}

/// The replica that executes a request, once it has confirmed that it leads and that its shard stores profiles.
async fn leader(ctx: &Context, request: &ProfileRequest) -> Result<Arc<Replica>, Refusal> {
    let plane = match request {
        ProfileRequest::Settings { .. } | ProfileRequest::SetSettings { .. } => Plane::Meta,
        _ => Plane::Management,
    };
    let replica = ctx.cluster.replica_of(shard_of(ctx, request)?, plane)?;
    match request {
        // Every edge polls once a second, and a lease read costs no message.
        ProfileRequest::Changes { .. } => replica.check_lease().await?,
        _ => replica.linearize().await?,
    }
    upgrade::require(ctx, &replica, Feature::PROFILES)?;
    if matches!(request, ProfileRequest::SetSettings { update, .. } if update.read_receipts == Some(true)) {
        upgrade::require(ctx, &replica, Feature::RECEIPTS)?;
    }
    if matches!(request, ProfileRequest::SetSettings { update, .. } if update.search == Some(true)) {
        upgrade::require(ctx, &replica, Feature::SEARCH)?;
    }
    if matches!(request, ProfileRequest::SetSettings { update, .. } if update.private_groups == Some(true)) {
        upgrade::require(ctx, &replica, Feature::INVITATIONS)?;
    }
    Ok(replica)
}

/// The command of a write, if the app's settings allow it.
async fn command(ctx: &Context, peer: PeerId, write: ProfileRequest) -> Result<Command, Refusal> {
    Ok(match write {
        ProfileRequest::SetUser {
            app,
            user,
            by: actor,
            update,
        } => {
            let number = match actor {
                Some(number) if settings(ctx, &app).await?.clients_set_profiles => number,
                Some(_) => return Err(disabled("profiles", "clients_set_profiles")),
                None => user_numbers::user(ctx, app.clone(), user.clone()).await?,
            };
            let display_name = update.display_name.as_ref();
            Command::Management(ManagementCommand::SetProfile(SetProfile {
                terms: display_name.map(|display_name| name_index::terms(&user, display_name)),
                app,
                user,
                number,
                update,
            }))
        }
        ProfileRequest::SetHeading {
            app,
            group,
            channel,
            by: actor,
            update,
        } => {
            // The setting restricts clients, not a back end that acts for a member.
            if matches!(peer, PeerId::Edge(_)) && !settings(ctx, &app).await?.clients_set_titles {
                return Err(disabled("titles and topics", "clients_set_titles"));
            }
            Command::Management(ManagementCommand::SetHeading(SetDisplayInfo {
                app,
                group,
                channel,
                by: actor,
                update,
            }))
        }
        ProfileRequest::SetSettings { app, update } => {
            Command::Meta(MetaCommand::SetAppSettings { app, update })
        }
        _ => return Err(refused(Code::Internal, "not a write of a profile")),
    })
}

/// An app's settings, from the leader of the meta shard. They are not cached, so that a change holds for the next request.
pub(super) async fn settings(ctx: &Context, app: &AppId) -> Result<AppSettings, Refusal> {
    let request = rpc!(ProfileRequest::Settings { app: app.clone() });
    match forward::call_typed(ctx, META_SHARD, &request).await {
        // The caller would take it for a redirect within its own shard.
        Err(Refusal::NotLeader { .. }) => Err(refused(Code::Unavailable, "the meta shard has no leader")),
        result => result,
    }
}

fn shard_of(ctx: &Context, request: &ProfileRequest) -> Result<ShardId, Refusal> {
    let shard = request.shard(&ctx.cluster.state()?.map);
    shard.ok_or_else(|| refused(Code::Unavailable, "the cluster has no management shard"))
}

fn require_batch(names: usize, max: usize) -> Result<(), Refusal> {
    if names <= max {
        return Ok(());
    }
    let text = format!("a request reads at most {max} profiles, not {names}");
    Err(refused(Code::InvalidField, text))
}

fn disabled(feature: &str, setting: &str) -> Refusal {
    let text = format!(
        "only the app's back end may set {feature}; it can enable `{setting}` with `PATCH /v1/settings`"
    );
    refused(Code::Forbidden, text)
}
