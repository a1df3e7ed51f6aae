//! Access control queries: access lists and user groups for back ends, and the channels open to a member for edges.

use throng_protocol::cluster::{AccessQuery, AccessReply, MEMBERS_PAGE_MAX, Reply, ReplyResult};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, ChannelId, GroupId, GroupRef, UserNumber};
use throng_protocol::limits::{CHANNELS_LISTED_MAX, MENTIONS_PAGE_MAX};
use throng_state::{ApplyError, View, query};

use super::Context;
use super::management::group_unknown;
use crate::refusal::refused;

/// Answers a back end's query about access lists or user groups.
pub(super) async fn read(ctx: &Context, app: &AppId, group: &GroupId, query: AccessQuery) -> ReplyResult {
    let replica = ctx.cluster.group_replica(app, group)?;
    replica.linearize().await?;
    let found = replica
        .read(|view| {
            Ok(match query::group_info(view, app, group)? {
                Some(_) => Some(query_access(view, GroupRef { app, group }, &query)?),
                None => None,
            })
        })
        .await?;
    match found {
        None => Err(group_unknown(group)),
        Some(Some(reply)) => Ok(Reply::Access(reply)),
        Some(None) => Err(match query {
            AccessQuery::UserGroup { user_group, .. } => {
                let text = format!("{group} has no user group {user_group}");
                refused(Code::UserGroupUnknown, text)
            }
            AccessQuery::Channel { channel }
            | AccessQuery::List { channel }
            | AccessQuery::Listed { channel, .. } => {
                let text = format!("there is no channel {channel} in {group}");
                refused(Code::ChannelUnknown, text)
            }
            AccessQuery::UserGroups => group_unknown(group),
        }),
    }
}

/// Filters `channels` to those that a member may access. Only the first [`MENTIONS_PAGE_MAX`] are considered.
pub(super) async fn accessible(
    ctx: &Context,
    group: GroupRef<'_>,
    number: UserNumber,
    mut channels: Vec<ChannelId>,
) -> ReplyResult {
    channels.truncate(MENTIONS_PAGE_MAX as usize);
    let replica = ctx.cluster.group_replica(group.app, group.group)?;
    replica.linearize().await?;
    let accessible = replica
        .read(|view| query::accessible(view, group, number, &channels))
        .await?;
    Ok(Reply::Accessible(accessible))
}

/// A page of the channels that a member may access. The scan skips any number of inaccessible channels, because a page that ended at
/// such a channel would reveal its name in the cursor.
pub(super) async fn member_channels(
    ctx: &Context,
    scope: GroupRef<'_>,
    number: UserNumber,
    mut after: Option<ChannelId>,
) -> ReplyResult {
    let replica = ctx.cluster.group_replica(scope.app, scope.group)?;
    replica.linearize().await?;
    let Some(group) = replica
        .read(|view| query::group_info(view, scope.app, scope.group))
        .await?
    else {
        return Err(group_unknown(scope.group));
    };
    let mut channels = Vec::new();
    loop {
        // Read one extra channel, to determine `more`.
        let limit = CHANNELS_LISTED_MAX + 1 - channels.len();
        let page = replica
            .read(|view| query::member_channels(view, scope.app, scope.group, number, after.as_ref(), limit))
            .await?;
        let Some(page) = page else {
            let text = format!("only members of {} may list its channels", scope.group);
            return Err(refused(Code::NotMember, text));
        };
        channels.extend(page.channels);
        after = page.looked;
        if after.is_none() || channels.len() > CHANNELS_LISTED_MAX {
            break;
        }
    }
    let more = channels.len() > CHANNELS_LISTED_MAX;
    channels.truncate(CHANNELS_LISTED_MAX);
    let default = group.default_channel.as_slice();
    let default = replica
        .read(|view| query::accessible(view, scope, number, default))
        .await?
        .pop();
    Ok(Reply::MemberChannels {
        channels,
        default_channel: default.map(|info| info.channel),
        more,
    })
}

/// Answers an access query from the shard's state; `None` if the queried channel or user group does not exist.
fn query_access(
    view: &dyn View,
    group: GroupRef<'_>,
    query: &AccessQuery,
) -> Result<Option<AccessReply>, ApplyError> {
    let max = |limit: u32| limit.clamp(1, MEMBERS_PAGE_MAX) as usize;
    let result = match query {
        AccessQuery::Channel { channel } => {
            let result = query::channel_details(view, group.app, group.group, channel)?;
            return Ok(result.map(AccessReply::Channel));
        }
        AccessQuery::List { channel } => {
            let list = query::access_list(view, group.app, group.group, channel)?;
            return Ok(list.map(AccessReply::List));
        }
        AccessQuery::UserGroups => {
            let user_groups = query::user_groups(view, group.app, group.group)?;
            return Ok(Some(AccessReply::UserGroups(user_groups)));
        }
        AccessQuery::Listed {
            channel,
            after,
            limit,
        } => query::acl_members(view, group.app, group.group, channel, *after, max(*limit))?,
        AccessQuery::UserGroup {
            user_group,
            after,
            limit,
        } => query::user_group_members(view, group.app, group.group, user_group, *after, max(*limit))?,
    };
    Ok(result.map(|(members, next)| AccessReply::Members { members, next }))
}
