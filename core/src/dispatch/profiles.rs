//! Requests about profiles on management shards, and about app settings on the meta shard.

use std::sync::Arc;

use throng_protocol::cluster::{
    Answer, AppSettings, PeerId, ProfileReply, ProfileRequest, Refusal, Reply, Request,
};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, GroupRef, ShardId};
use throng_protocol::limits::{CHANNEL_PROFILES_MAX, PROFILES_MAX};
use throng_protocol::model::Level;
use throng_protocol::placement::{META_SHARD, Plane};
use throng_state::command::{Command, ManagementCommand, MetaCommand, SetHeading, SetProfile};
use throng_state::{Reply as StateReply, query};

use super::upgrade::settled_level;
use super::{Context, forward, user_numbers};
use crate::refusal::{refused, unexpected};
use crate::shard::replica::Replica;

/// Whether a kind of peer may make a request. Edges act for users, never for the app.
pub(super) fn permitted(peer: PeerId, request: &ProfileRequest) -> bool {
    let is_for_users = match request {
        ProfileRequest::Users { .. } | ProfileRequest::Changes { .. } => true,
        ProfileRequest::SetUser { by, .. }
        | ProfileRequest::Group { by, .. }
        | ProfileRequest::SetHeading { by, .. } => by.is_some(),
        ProfileRequest::Settings { .. } | ProfileRequest::SetSettings { .. } => false,
    };
    is_for_users || !matches!(peer, PeerId::Edge(_))
}

/// The shard for a request of a back end. The leader may run an older release, which could not refuse the request itself.
pub(super) fn route(ctx: &Context, request: &ProfileRequest) -> Result<ShardId, Refusal> {
    let shard = shard_of(ctx, request)?;
    require_support(ctx.cluster.level())?;
    Ok(shard)
}

pub(super) async fn execute(ctx: &Context, request: ProfileRequest) -> Answer {
    let replica = leader(ctx, &request).await?;
    let reply = match request {
        ProfileRequest::Users { app, users, .. } => {
            require_batch(users.len(), PROFILES_MAX)?;
            replica.read(|view| query::profiles(view, &app, &users))?
        }
        ProfileRequest::Group {
            app,
            group,
            by,
            channels,
        } => {
            require_batch(channels.len(), CHANNEL_PROFILES_MAX)?;
            let (app, group) = (&app, &group);
            match replica.read(|view| query::group_profile(view, GroupRef { app, group }, by, &channels))? {
                Ok(reply) => reply,
                Err(StateReply::Refused { code, text }) => return Err(refused(code, text)),
                Err(other) => return Err(unexpected(&other)),
            }
        }
        ProfileRequest::Changes { after, .. } => {
            ProfileReply::Changes(replica.read(|view| query::profile_changes(view, after))?)
        }
        ProfileRequest::Settings { app } => {
            ProfileReply::Settings(replica.read(|view| query::app_settings(view, &app))?)
        }
        write => match replica.propose(command(ctx, write).await?).await? {
            StateReply::Profile(reply) => reply,
            other => return Err(unexpected(&other)),
        },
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
    require_support(settled_level(ctx, &replica, Level::stores_profiles)?)?;
    Ok(replica)
}

/// The command of a write, if the app's settings allow it.
async fn command(ctx: &Context, write: ProfileRequest) -> Result<Command, Refusal> {
    Ok(match write {
        ProfileRequest::SetUser {
            app,
            user,
            by,
            update,
        } => {
            let number = match by {
                Some(number) if settings(ctx, &app).await?.clients_set_profiles => number,
                Some(_) => return Err(disabled("profiles", "clients_set_profiles")),
                None => user_numbers::user(ctx, app.clone(), user.clone()).await?,
            };
            Command::Management(ManagementCommand::SetProfile(SetProfile {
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
            by,
            update,
        } => {
            if by.is_some() && !settings(ctx, &app).await?.clients_set_titles {
                return Err(disabled("titles and topics", "clients_set_titles"));
            }
            Command::Management(ManagementCommand::SetHeading(SetHeading {
                app,
                group,
                channel,
                by,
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
    let request = Request::Profile(ProfileRequest::Settings { app: app.clone() });
    match forward::call(ctx, META_SHARD, &request).await {
        Ok(Reply::Profile(ProfileReply::Settings(settings))) => Ok(settings),
        Ok(_) => Err(refused(
            Code::Internal,
            "unexpected reply to a read of app settings",
        )),
        // The caller would take it for a redirect within its own shard.
        Err(Refusal::NotLeader { .. }) => Err(refused(Code::Unavailable, "the meta shard has no leader")),
        Err(refusal) => Err(refusal),
    }
}

/// Answers the read of [`settings`] on the same node. Unlike [`execute`], it never calls another node.
pub(super) async fn local_settings(ctx: &Context, app: AppId) -> Answer {
    let meta = leader(ctx, &ProfileRequest::Settings { app: app.clone() }).await?;
    let settings = meta.read(|view| query::app_settings(view, &app))?;
    Ok(Reply::Profile(ProfileReply::Settings(settings)))
}

fn shard_of(ctx: &Context, request: &ProfileRequest) -> Result<ShardId, Refusal> {
    let shard = request.shard(&ctx.cluster.state()?.map);
    shard.ok_or_else(|| refused(Code::Unavailable, "the cluster has no management shard"))
}

fn require_support(level: Level) -> Result<(), Refusal> {
    if level.stores_profiles() {
        return Ok(());
    }
    let text = format!(
        "profiles and app settings need cluster version 3, and this cluster is at {level}; upgrade all nodes, then run `throng ctl upgrade finish`"
    );
    Err(refused(Code::NotSupported, text))
}

fn require_batch(names: usize, max: usize) -> Result<(), Refusal> {
    if names <= max {
        return Ok(());
    }
    let text = format!("a request reads at most {max} profiles, not {names}");
    Err(refused(Code::InvalidField, text))
}

fn disabled(what: &str, setting: &str) -> Refusal {
    let text = format!(
        "only the app's back end may set {what}; it can enable `{setting}` with `PATCH /v1/settings`"
    );
    refused(Code::Forbidden, text)
}

#[cfg(test)]
mod tests {
    use throng_protocol::cluster::{AppSettingsUpdate, UserProfileUpdate};
    use throng_protocol::ids::{EdgeId, GroupId, NodeId, UserId, UserNumber};

    use super::*;

    #[test]
    fn edges_act_for_users_and_never_for_the_app() {
        let app = || AppId::new("app").unwrap();
        let set = |by| ProfileRequest::SetUser {
            app: app(),
            user: UserId::new("ann").unwrap(),
            by,
            update: UserProfileUpdate::default(),
        };
        let read = |by| ProfileRequest::Group {
            app: app(),
            group: GroupId::new("town").unwrap(),
            by,
            channels: Vec::new(),
        };
        let update = AppSettingsUpdate::default();
        for (request, edge_may) in [
            (set(Some(UserNumber(1))), true),
            (set(None), false),
            (read(Some(UserNumber(1))), true),
            (read(None), false),
            (ProfileRequest::SetSettings { app: app(), update }, false),
        ] {
            let request = Request::Profile(request);
            let may = |peer| crate::dispatch::permitted(peer, &request);
            assert_eq!(may(PeerId::Edge(EdgeId(1))), edge_may, "{request:?}");
            assert!(may(PeerId::Core(NodeId(1))), "{request:?}");
        }
    }
}
