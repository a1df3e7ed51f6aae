//! A user's groups, the channels that the user may read in them, and the changes of both that edges poll.

use throng_protocol::cluster::{
    GroupAccess, GroupChange, MEMBERSHIP_CHANNELS_MAX, MEMBERSHIP_TITLE_BYTES_MAX, Membership, Memberships,
    NamedChannels, Refusal, Reply, ReplyResult, SELECTED_GROUPS_MAX, Selection,
};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, ChannelId, GroupId, GroupRef, ShardId, UserNumber};
use throng_protocol::limits::{CHANNELS_LISTED_MAX, LIST_GROUPS_MAX, LIST_NAMED_MAX};
use throng_protocol::placement::Plane;
use throng_state::query::{self, MemberStatus};
use tokio::task::yield_now;

use super::Context;
use super::management::{group_unknown, issue_grant};
use crate::refusal::refused;
use crate::shard::replica::Replica;

/// The parameters of a query for a user's groups.
pub(super) struct MembershipsQuery {
    pub(super) app: AppId,
    pub(super) number: UserNumber,
    pub(super) after: Option<GroupId>,
    pub(super) limit: u32,
    /// Whether to include each group's grant and readable channels.
    pub(super) with_access: bool,
    /// Whether to include titles with the groups' channels.
    pub(super) titles: bool,
    /// If set, only these channels are looked up, for a request for single rows of the channel list.
    pub(super) only: Option<NamedChannels>,
    pub(super) select: Selection,
}

/// A page of a user's groups on one management shard.
pub(super) async fn read_shard(ctx: &Context, shard: ShardId, query: MembershipsQuery) -> ReplyResult {
    let replica = ctx.cluster.replica_of(shard, Plane::Management)?;
    replica.linearize().await?;
    if let Some(only) = &query.only {
        return read_named(ctx, &replica, &query, only).await;
    }
    let MembershipsQuery {
        app,
        number,
        after,
        select,
        ..
    } = &query;
    if matches!(select, Selection::Named(groups) if groups.len() > SELECTED_GROUPS_MAX) {
        let text = format!("a request selects at most {SELECTED_GROUPS_MAX} groups");
        return Err(refused(Code::InvalidField, text));
    }
    let limit = (query.limit as usize).clamp(1, LIST_GROUPS_MAX);
    // Read one extra group, so that `more` is exact: a channel list reports `more` to the client as a truncation.
    let page = replica
        .read(|view| query::memberships(view, app, *number, select, after.as_ref(), limit + 1))
        .await?;
    let Some(mut page) = page else {
        let text = "the shard is being upgraded, and its index of memberships by user is incomplete";
        return Err(refused(Code::Unavailable, text));
    };
    let mut groups = Vec::new();
    let mut channels = 0;
    let mut more = page.len() > limit;
    page.truncate(limit);
    let mut title_bytes = 0;
    for (group, record) in page {
        if channels >= MEMBERSHIP_CHANNELS_MAX || title_bytes >= MEMBERSHIP_TITLE_BYTES_MAX {
            more = true;
            break;
        }
        let scope = GroupRef { app, group: &group };
        let access = if query.with_access {
            group_access(ctx, &replica, scope, *number, query.titles).await?
        } else {
            None
        };
        if let Some(access) = &access {
            channels += access.channels.len();
            title_bytes += access
                .channels
                .iter()
                .map(|channel| channel.title.len())
                .sum::<usize>();
        }
        groups.push(Membership {
            group,
            since_ms: record.at_ms,
            open: access,
        });
    }
    Ok(Reply::Memberships(Memberships { groups, more }))
}

/// The named channels that a user may read, by point lookups. Unknown and inaccessible groups and channels are omitted alike.
async fn read_named(
    ctx: &Context,
    replica: &Replica,
    query: &MembershipsQuery,
    named_channels: &NamedChannels,
) -> ReplyResult {
    let count: usize = named_channels
        .values()
        .map(|channels| channels.len().max(1))
        .sum();
    if count > LIST_NAMED_MAX {
        let text = format!("{count} channels exceed the limit of {LIST_NAMED_MAX}");
        return Err(refused(Code::InvalidField, text));
    }
    let app = &query.app;
    let number = query.number;
    let mut groups = Vec::new();
    for (group, channels) in named_channels {
        let scope = GroupRef { app, group };
        let Some(mut access) = empty_group_access(ctx, replica, scope, number).await? else {
            continue;
        };
        let (channels, title, since_ms) = replica
            .read(|view| {
                let mut channels = query::named_channels(view, scope, number, channels)?;
                let mut title = None;
                if query.titles {
                    title = Some(query::display_info(view, scope, None)?.title);
                    for channel in &mut channels {
                        channel.title = query::display_info(view, scope, Some(&channel.channel))?.title;
                    }
                }
                Ok((channels, title, query::member_since(view, app, group, number)?))
            })
            .await?;
        access.channels = channels;
        access.title = title.unwrap_or_default();
        drop_unlisted_defaults(&mut access);
        groups.extend(since_ms.map(|since_ms| Membership {
            group: group.clone(),
            since_ms,
            open: Some(access),
        }));
    }
    Ok(Reply::Memberships(Memberships { groups, more: false }))
}

/// A member's grant and all readable channels in a group; `None` if the user is no longer a member.
async fn group_access(
    ctx: &Context,
    replica: &Replica,
    group: GroupRef<'_>,
    number: UserNumber,
    titles: bool,
) -> Result<Option<GroupAccess>, Refusal> {
    let Some(mut access) = empty_group_access(ctx, replica, group, number).await? else {
        return Ok(None);
    };
    if titles {
        access.title = replica
            .read(|view| query::display_info(view, group, None))
            .await?
            .title;
    }
    let mut after = None;
    loop {
        let limit = MEMBERSHIP_CHANNELS_MAX;
        let page = replica
            .read(|view| {
                let mut page = query::readable_channels(view, group, number, after.as_ref(), limit)?;
                // Read the titles in the same view as the access check, so that the user never gets a title set after losing access.
                if titles && let Some(page) = &mut page {
                    for channel in &mut page.channels {
                        channel.title = query::display_info(view, group, Some(&channel.channel))?.title;
                    }
                }
                Ok(page)
            })
            .await?;
        let Some(page) = page else { return Ok(None) };
        access.channels.extend(page.channels);
        after = page.looked;
        if after.is_none() {
            drop_unlisted_defaults(&mut access);
            return Ok(Some(access));
        }
        // Yield between pages: the scan may have to skip very many inaccessible channels.
        yield_now().await;
    }
}

/// A member's grant and the group's list settings, without channels or title; `None` for a non-member.
async fn empty_group_access(
    ctx: &Context,
    replica: &Replica,
    group: GroupRef<'_>,
    number: UserNumber,
) -> Result<Option<GroupAccess>, Refusal> {
    let status = replica
        .read(|view| query::member_status(view, group.app, group.group, number))
        .await?;
    let MemberStatus::Member { name, .. } = &status else {
        return Ok(None);
    };
    let name = name.clone();
    // Read the details after the standing, so that they are at least as new as the grant's version.
    let Some(details) = replica
        .read(|view| query::list_details(view, group, number))
        .await?
    else {
        return Ok(None);
    };
    Ok(Some(GroupAccess {
        grant: issue_grant(ctx, replica, group, &name, number, status)?,
        channels: Vec::new(),
        title: String::new(),
        defaults: replica.read(|view| query::group_defaults(view, group)).await?,
        list_interval_s: details.interval_s,
        kind: details.kind,
        peer: details.peer,
    }))
}

/// Keeps only the defaults of the listed channels, so that the bound on channels also bounds the reply.
fn drop_unlisted_defaults(access: &mut GroupAccess) {
    let all = std::mem::take(&mut access.defaults.channels);
    let retained = access
        .channels
        .iter()
        .filter_map(|channel| all.get_key_value(&channel.number));
    access.defaults.channels = retained.map(|(number, level)| (*number, *level)).collect();
}

/// A user's membership in one group, with a page of the readable channels.
pub(super) async fn in_group(
    ctx: &Context,
    scope: GroupRef<'_>,
    number: UserNumber,
    mut after: Option<ChannelId>,
) -> ReplyResult {
    let GroupRef { app, group } = scope;
    let replica = ctx.cluster.group_replica(app, group)?;
    replica.linearize().await?;
    if replica
        .read(|view| query::group_info(view, app, group))
        .await?
        .is_none()
    {
        return Err(group_unknown(group));
    }
    let since_ms = replica
        .read(|view| query::member_since(view, app, group, number))
        .await?;
    let (Some(since_ms), Some(mut access)) =
        (since_ms, empty_group_access(ctx, &replica, scope, number).await?)
    else {
        let text = format!("only members of {group} may list its channels");
        return Err(refused(Code::NotMember, text));
    };
    let mut more = true;
    while more && access.channels.len() < CHANNELS_LISTED_MAX {
        let left = CHANNELS_LISTED_MAX - access.channels.len();
        let page = replica
            .read(|view| query::readable_channels(view, scope, number, after.as_ref(), left))
            .await?;
        let Some(page) = page else { break };
        access.channels.extend(page.channels);
        more = page.looked.is_some();
        after = page.looked;
    }
    drop_unlisted_defaults(&mut access);
    let membership = Membership {
        group: group.clone(),
        since_ms,
        open: Some(access),
    };
    Ok(Reply::Memberships(Memberships {
        groups: vec![membership],
        more,
    }))
}

/// The changes on a management shard after a log index.
pub(super) async fn changes(ctx: &Context, shard: ShardId, since: u64) -> ReplyResult {
    let replica = ctx.cluster.replica_of(shard, Plane::Management)?;
    replica.check_lease().await?;
    let (index, changes) = replica.changes().management_since(since);
    let change = |(hash, affected)| GroupChange { mark: hash, affected };
    let changes = changes.map(|changes| changes.into_iter().map(change).collect());
    Ok(Reply::GroupChanges { index, changes })
}
