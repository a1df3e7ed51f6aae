//! Routes requests about a group to their handlers on its management shard.

use throng_protocol::cluster::{GroupRequest, PeerId, ReplyResult};
use throng_protocol::ids::{AppId, GroupId, GroupRef};
use throng_state::command::SetDelivery;

use super::Context;
use super::{
    access, bans, capped, delivery, invitations, management, members, memberships, mentions, online,
};

pub(super) async fn execute(
    ctx: &Context,
    peer: PeerId,
    app: AppId,
    group: GroupId,
    request: GroupRequest,
) -> ReplyResult {
    let scope = GroupRef {
        app: &app,
        group: &group,
    };
    match request {
        GroupRequest::CreateGroup { user, number } => {
            management::create_group(ctx, peer, scope, (user, number), None, None).await
        }
        GroupRequest::CreateWithPolicy {
            user,
            number,
            members_max,
            policy,
        } => management::create_group(ctx, peer, scope, (user, number), members_max, Some(policy)).await,
        GroupRequest::Invitations(request) => invitations::execute(ctx, scope, *request).await,
        GroupRequest::CreateChannel {
            channel,
            by: actor,
            private,
        } => management::create_channel(ctx, peer, app, group, channel, actor, private).await,
        GroupRequest::Join { user, number } => management::join(ctx, scope, user, number, None).await,
        GroupRequest::Leave { number } => management::leave(ctx, app, group, number).await,
        GroupRequest::Grant { user, number } => management::grant(ctx, &app, &group, &user, number).await,
        GroupRequest::Channel { channel } => management::channel_by_name(ctx, &app, &group, &channel).await,
        GroupRequest::Info => management::group_info(ctx, &app, &group).await,
        GroupRequest::Members { after, limit } => management::members(ctx, &app, &group, after, limit).await,
        GroupRequest::Channels { after, limit } => {
            management::channels(ctx, &app, &group, after.as_ref(), limit).await
        }
        GroupRequest::JoinAll { members } => management::join_all(ctx, app, group, members).await,
        GroupRequest::Roles => management::roles(ctx, &app, &group).await,
        GroupRequest::Extent { user } => mentions::mention_shards(ctx, &app, &group, user.as_ref()).await,
        GroupRequest::ReadAccess {
            question: access_query,
        } => access::read(ctx, &app, &group, access_query).await,
        GroupRequest::Accessible { number, channels } => {
            access::accessible(ctx, scope, number, channels).await
        }
        GroupRequest::MemberChannels { number, after } => {
            access::member_channels(ctx, scope, number, after).await
        }
        GroupRequest::Membership { number, after } => memberships::in_group(ctx, scope, number, after).await,
        GroupRequest::MembersAmong { users } => management::members_among(ctx, &app, &group, users).await,
        GroupRequest::ListMembers { by: actor, query } => {
            members::list(ctx, &app, &group, actor, &query).await
        }
        GroupRequest::Departed { users } => members::departed(ctx, &app, &group, &users).await,
        GroupRequest::Delivery { channel } => delivery::read(ctx, &app, &group, channel.as_ref()).await,
        GroupRequest::SetDelivery { channel, settings } => {
            let set = SetDelivery {
                app,
                group,
                channel,
                settings,
            };
            delivery::set(ctx, set).await
        }
        GroupRequest::Bans(request) => bans::execute(ctx, scope, *request).await,
        GroupRequest::Capped(request) => capped::execute(ctx, peer, scope, *request).await,
        GroupRequest::SetPresence { visible } => online::set_visible(ctx, app, group, visible).await,
        GroupRequest::VisibleMembers { by: actor, users } => {
            online::visible_members(ctx, &app, &group, actor, &users).await
        }
    }
}
