//! A user's groups, the channels that the user may read in them, and the changes of both that edges poll.

use throng_protocol::cluster::{
    Answer, GroupChange, MEMBERSHIP_CHANNELS_MAX, MEMBERSHIP_TITLE_BYTES_MAX, Membership, Memberships,
    NamedChannels, OpenGroup, Refusal, Reply, SELECTED_GROUPS_MAX, Selection,
};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, ChannelId, GroupId, GroupRef, ShardId, UserNumber};
use throng_protocol::limits::{CHANNELS_LISTED_MAX, LIST_GROUPS_MAX, LIST_NAMED_MAX};
use throng_protocol::placement::Plane;
use throng_state::query::{self, Standing};
use tokio::task::yield_now;

use super::Context;
use super::management::{group_unknown, issue_grant};
use crate::refusal::refused;
use crate::shard::replica::Replica;

/// The parameters of a query for a user's groups.
pub(super) struct MembershipsWanted {
    pub(super) app: AppId,
    pub(super) number: UserNumber,
    pub(super) after: Option<GroupId>,
    pub(super) limit: u32,
    /// Whether to include each group's grant and readable channels.
    pub(super) open: bool,
    /// Whether to include titles with the groups' channels.
    pub(super) titles: bool,
    /// If set, only these channels are looked up, for a request for single rows of the channel list.
    pub(super) only: Option<NamedChannels>,
    pub(super) select: Selection,
}

/// A page of a user's groups on one management shard.
pub(super) async fn of_shard(ctx: &Context, shard: ShardId, wanted: MembershipsWanted) -> Answer {
    let replica = ctx.cluster.replica_of(shard, Plane::Management)?;
    replica.linearize().await?;
    if let Some(only) = &wanted.only {
        return of_named(ctx, &replica, &wanted, only);
    }
    let MembershipsWanted {
        app,
        number,
        after,
        select,
        ..
    } = &wanted;
    if matches!(select, Selection::Named(groups) if groups.len() > SELECTED_GROUPS_MAX) {
        let text = format!("a request selects at most {SELECTED_GROUPS_MAX} groups");
        return Err(refused(Code::InvalidField, text));
    }
    let limit = (wanted.limit as usize).clamp(1, LIST_GROUPS_MAX);
    // Read one extra group, so that `more` is exact: a channel list reports `more` to the client as a truncation.
    let found =
        replica.read(|view| query::memberships(view, app, *number, select, after.as_ref(), limit + 1))?;
    let Some(mut found) = found else {
        let text = "the shard is being upgraded, and its index of memberships by user is incomplete";
        return Err(refused(Code::Unavailable, text));
    };
    let (mut groups, mut channels, mut more) = (Vec::new(), 0, found.len() > limit);
    found.truncate(limit);
    let mut title_bytes = 0;
    for (group, record) in found {
        if channels >= MEMBERSHIP_CHANNELS_MAX || title_bytes >= MEMBERSHIP_TITLE_BYTES_MAX {
            more = true;
            break;
        }
        let of = GroupRef { app, group: &group };
        let open = match wanted.open {
            true => open_group(ctx, &replica, of, *number, wanted.titles).await?,
            false => None,
        };
        if let Some(open) = &open {
            channels += open.channels.len();
            title_bytes += open.channels.iter().map(|place| place.title.len()).sum::<usize>();
        }
        groups.push(Membership {
            group,
            since_ms: record.at_ms,
            open,
        });
    }
    Ok(Reply::Memberships(Memberships { groups, more }))
}

/// The named channels that a user may read, by point lookups. Unknown and inaccessible groups and channels are omitted alike.
fn of_named(ctx: &Context, replica: &Replica, wanted: &MembershipsWanted, only: &NamedChannels) -> Answer {
    let count: usize = only.values().map(|channels| channels.len().max(1)).sum();
    if count > LIST_NAMED_MAX {
        let text = format!("{count} channels exceed the limit of {LIST_NAMED_MAX}");
        return Err(refused(Code::InvalidField, text));
    }
    let (app, number, mut groups) = (&wanted.app, wanted.number, Vec::new());
    for (group, channels) in only {
        let of = GroupRef { app, group };
        let Some(mut open) = empty_open_group(ctx, replica, of, number)? else {
            continue;
        };
        let since_ms = replica.read(|view| {
            open.channels = query::named_channels(view, of, number, channels)?;
            if wanted.titles {
                open.title = query::heading(view, of, None)?.title;
                for place in &mut open.channels {
                    place.title = query::heading(view, of, Some(&place.channel))?.title;
                }
            }
            query::member_since(view, app, group, number)
        })?;
        drop_unlisted_defaults(&mut open);
        groups.extend(since_ms.map(|since_ms| Membership {
            group: group.clone(),
            since_ms,
            open: Some(open),
        }));
    }
    Ok(Reply::Memberships(Memberships { groups, more: false }))
}

/// A member's grant and all readable channels in a group; `None` if the user is no longer a member.
async fn open_group(
    ctx: &Context,
    replica: &Replica,
    of: GroupRef<'_>,
    number: UserNumber,
    titles: bool,
) -> Result<Option<OpenGroup>, Refusal> {
    let Some(mut open) = empty_open_group(ctx, replica, of, number)? else {
        return Ok(None);
    };
    if titles {
        open.title = replica.read(|view| query::heading(view, of, None))?.title;
    }
    let mut after = None;
    loop {
        let limit = MEMBERSHIP_CHANNELS_MAX;
        let found = replica.read(|view| {
            let mut found = query::open_channels(view, of, number, after.as_ref(), limit)?;
            // Read the titles in the same view as the access check, so that the user never gets a title set after losing access.
            if titles && let Some(found) = &mut found {
                for place in &mut found.channels {
                    place.title = query::heading(view, of, Some(&place.channel))?.title;
                }
            }
            Ok(found)
        })?;
        let Some(found) = found else { return Ok(None) };
        open.channels.extend(found.channels);
        after = found.looked;
        if after.is_none() {
            drop_unlisted_defaults(&mut open);
            return Ok(Some(open));
        }
        // Yield between pages: the scan may have to skip very many inaccessible channels.
        yield_now().await;
    }
}

/// A member's grant and the group's list settings, without channels or title; `None` for a non-member.
fn empty_open_group(
    ctx: &Context,
    replica: &Replica,
    of: GroupRef<'_>,
    number: UserNumber,
) -> Result<Option<OpenGroup>, Refusal> {
    let standing = replica.read(|view| query::standing(view, of.app, of.group, number))?;
    let Standing::Member { name, .. } = &standing else {
        return Ok(None);
    };
    let name = name.clone();
    // Read the details after the standing, so that they are at least as new as the grant's version.
    let Some(details) = replica.read(|view| query::list_details(view, of, number))? else {
        return Ok(None);
    };
    Ok(Some(OpenGroup {
        grant: issue_grant(ctx, replica, of, &name, number, standing)?,
        channels: Vec::new(),
        title: String::new(),
        defaults: replica.read(|view| query::group_defaults(view, of))?,
        list_interval_s: details.interval_s,
        kind: details.kind,
        peer: details.peer,
    }))
}

/// Keeps only the defaults of the listed channels, so that the bound on channels also bounds the reply.
fn drop_unlisted_defaults(open: &mut OpenGroup) {
    let all = std::mem::take(&mut open.defaults.channels);
    let listed = open
        .channels
        .iter()
        .filter_map(|place| all.get_key_value(&place.number));
    open.defaults.channels = listed.map(|(number, level)| (*number, *level)).collect();
}

/// A user's membership in one group, with a page of the readable channels.
pub(super) async fn of_group(
    ctx: &Context,
    of: GroupRef<'_>,
    number: UserNumber,
    mut after: Option<ChannelId>,
) -> Answer {
    let GroupRef { app, group } = of;
    let replica = ctx.cluster.group_replica(app, group)?;
    replica.linearize().await?;
    if replica
        .read(|view| query::group_info(view, app, group))?
        .is_none()
    {
        return Err(group_unknown(group));
    }
    let since_ms = replica.read(|view| query::member_since(view, app, group, number))?;
    let (Some(since_ms), Some(mut open)) = (since_ms, empty_open_group(ctx, &replica, of, number)?) else {
        let text = format!("only members of {group} may list its channels");
        return Err(refused(Code::NotMember, text));
    };
    let mut more = true;
    while more && open.channels.len() < CHANNELS_LISTED_MAX {
        let left = CHANNELS_LISTED_MAX - open.channels.len();
        let found = replica.read(|view| query::open_channels(view, of, number, after.as_ref(), left))?;
        let Some(found) = found else { break };
        open.channels.extend(found.channels);
        (more, after) = (found.looked.is_some(), found.looked);
    }
    drop_unlisted_defaults(&mut open);
    let membership = Membership {
        group: group.clone(),
        since_ms,
        open: Some(open),
    };
    Ok(Reply::Memberships(Memberships {
        groups: vec![membership],
        more,
    }))
}

/// The changes on a management shard after a log index.
pub(super) async fn changes(ctx: &Context, shard: ShardId, since: u64) -> Answer {
    let replica = ctx.cluster.replica_of(shard, Plane::Management)?;
    replica.check_lease().await?;
    let (index, changes) = replica.changes().managed_since(since);
    let change = |(mark, affected)| GroupChange { mark, affected };
    let changes = changes.map(|changes| changes.into_iter().map(change).collect());
    Ok(Reply::GroupChanges { index, changes })
}
