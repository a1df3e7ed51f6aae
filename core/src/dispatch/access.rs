//! Access control queries: access lists and user groups for back ends, and the channels open to a member for edges.

use throng_protocol::cluster::{AccessAnswer, AccessQuestion, Answer, MEMBERS_PAGE_MAX, Reply};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, ChannelId, GroupId, GroupRef, UserNumber};
use throng_protocol::limits::{CHANNELS_LISTED_MAX, MENTIONS_PAGE_MAX};
use throng_state::{ApplyError, View, query};

use super::Context;
use super::management::group_unknown;
use crate::refusal::refused;

/// Answers a back end's query about access lists or user groups.
pub(super) async fn read(ctx: &Context, app: &AppId, group: &GroupId, question: AccessQuestion) -> Answer {
    let replica = ctx.cluster.group_replica(app, group)?;
    replica.linearize().await?;
    let found = replica.read(|view| {
        Ok(match query::group_info(view, app, group)? {
            Some(_) => Some(query_access(view, GroupRef { app, group }, &question)?),
            None => None,
        })
    })?;
    match found {
        None => Err(group_unknown(group)),
        Some(Some(answer)) => Ok(Reply::Access(answer)),
        Some(None) => Err(match question {
            AccessQuestion::UserGroup { user_group, .. } => {
                let text = format!("{group} has no user group {user_group}");
                refused(Code::UserGroupUnknown, text)
            }
            AccessQuestion::Channel { channel }
            | AccessQuestion::List { channel }
            | AccessQuestion::Listed { channel, .. } => {
                let text = format!("there is no channel {channel} in {group}");
                refused(Code::ChannelUnknown, text)
            }
            AccessQuestion::UserGroups => group_unknown(group),
        }),
    }
}

/// Filters `channels` to those that a member may access. Only the first [`MENTIONS_PAGE_MAX`] are considered.
pub(super) async fn accessible(
    ctx: &Context,
    of: GroupRef<'_>,
    number: UserNumber,
    mut channels: Vec<ChannelId>,
) -> Answer {
    channels.truncate(MENTIONS_PAGE_MAX as usize);
    let replica = ctx.cluster.group_replica(of.app, of.group)?;
    replica.linearize().await?;
    let found = replica.read(|view| query::accessible(view, of, number, &channels))?;
    Ok(Reply::Accessible(found))
}

/// A page of the channels that a member may access. The scan skips any number of inaccessible channels, because a page that ended at
/// such a channel would reveal its name in the cursor.
pub(super) async fn member_channels(
    ctx: &Context,
    of: GroupRef<'_>,
    number: UserNumber,
    mut after: Option<ChannelId>,
) -> Answer {
    let replica = ctx.cluster.group_replica(of.app, of.group)?;
    replica.linearize().await?;
    let Some(group) = replica.read(|view| query::group_info(view, of.app, of.group))? else {
        return Err(group_unknown(of.group));
    };
    let mut channels = Vec::new();
    loop {
        // Read one extra channel, to determine `more`.
        let limit = CHANNELS_LISTED_MAX + 1 - channels.len();
        let found = replica
            .read(|view| query::member_channels(view, of.app, of.group, number, after.as_ref(), limit))?;
        let Some(found) = found else {
            let text = format!("only members of {} may list its channels", of.group);
            return Err(refused(Code::NotMember, text));
        };
        channels.extend(found.channels);
        after = found.looked;
        if after.is_none() || channels.len() > CHANNELS_LISTED_MAX {
            break;
        }
    }
    let more = channels.len() > CHANNELS_LISTED_MAX;
    channels.truncate(CHANNELS_LISTED_MAX);
    let default = group.default_channel.as_slice();
    let default = replica
        .read(|view| query::accessible(view, of, number, default))?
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
    of: GroupRef<'_>,
    question: &AccessQuestion,
) -> Result<Option<AccessAnswer>, ApplyError> {
    let most = |limit: u32| limit.clamp(1, MEMBERS_PAGE_MAX) as usize;
    let listed = match question {
        AccessQuestion::Channel { channel } => {
            let listed = query::channel_listed(view, of.app, of.group, channel)?;
            return Ok(listed.map(AccessAnswer::Channel));
        }
        AccessQuestion::List { channel } => {
            let list = query::access_list(view, of.app, of.group, channel)?;
            return Ok(list.map(AccessAnswer::List));
        }
        AccessQuestion::UserGroups => {
            let user_groups = query::user_groups(view, of.app, of.group)?;
            return Ok(Some(AccessAnswer::UserGroups(user_groups)));
        }
        AccessQuestion::Listed {
            channel,
            after,
            limit,
        } => query::listed(view, of.app, of.group, channel, *after, most(*limit))?,
        AccessQuestion::UserGroup {
            user_group,
            after,
            limit,
        } => query::user_group_members(view, of.app, of.group, user_group, *after, most(*limit))?,
    };
    Ok(listed.map(|(members, next)| AccessAnswer::Members { members, next }))
}
