//! Requests to management shards: groups, members, channels and grants.

use std::collections::BTreeSet;

use throng_protocol::cluster::bans::BanReply;
use throng_protocol::cluster::invitations::JoinPolicy;
use throng_protocol::cluster::spec::Feature;
use throng_protocol::cluster::{
    CHANNELS_PAGE_MAX, ChannelInfo, GROUPS_PAGE_MAX, Grant, GrantClaims, GroupInfo, GroupLimits,
    MEMBERS_PAGE_MAX, PeerId, Refusal, Reply, ReplyResult,
};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, ChannelId, GroupId, GroupRef, ShardId, UserId, UserNumber};
use throng_protocol::limits::TARGETS_MAX;
use throng_protocol::placement::Plane;
use throng_state::command::{CappedChange, CappedCommand, Command, JoinChange, ManagementCommand};
use throng_state::outbox::Delivery;
use throng_state::query::{self, MemberStatus};

use super::joins::{self, JoinAdmission};
use super::moderation::names;
use super::{Context, capped, invitations, list_notifier, outage, profiles, upgrade};
use crate::dispatch::grant;
use crate::limits::{CHANNEL_OPEN_TIMEOUT, OUTBOX_BATCH};
use crate::refusal::refused;
use crate::reply::{self, extract};
use crate::shard::replica::Replica;

/// A page of an app's groups on one shard.
pub(super) async fn groups(
    ctx: &Context,
    shard: ShardId,
    app: &AppId,
    after: Option<&GroupId>,
    limit: u32,
) -> ReplyResult {
    let replica = ctx.cluster.replica_of(shard, Plane::Management)?;
    replica.linearize().await?;
    let limit = limit.clamp(1, GROUPS_PAGE_MAX) as usize;
    let result = replica
        .read(|view| query::groups(view, app, after, limit))
        .await?;
    Ok(Reply::Groups(result))
}

/// Creates a group, by default with the app's join policy. Only a client's request is charged to the `join` rate limits, and checked
/// against the word lists.
pub(super) async fn create_group(
    ctx: &Context,
    peer: PeerId,
    scope: GroupRef<'_>,
    (user, number): (UserId, UserNumber),
    members_max: Option<u32>,
    chosen: Option<JoinPolicy>,
) -> ReplyResult {
    let replica = ctx.cluster.group_replica(scope.app, scope.group)?;
    let policy = match chosen {
        Some(_) => {
            replica.linearize().await?;
            upgrade::require(ctx, &replica, Feature::INVITATIONS)?;
            chosen
        }
        None => is_private_by_default(ctx, &replica, scope.app)
            .await?
            .then_some(JoinPolicy::Invitation),
    };
    let is_blocked = matches!(peer, PeerId::Edge(_)) && names::is_blocked(ctx, scope, scope.group.as_str());
    let ticket = match peer {
        PeerId::Edge(_) => Some(joins::admit_group(ctx, &replica, scope, (number, &user)).await?),
        _ => None,
    };
    let creator = [(user.clone(), number)];
    let (app, group) = (scope.app.clone(), scope.group.clone());
    let command = match (policy, members_max) {
        (Some(policy), _) => {
            let is_default = chosen.is_none();
            let change = JoinChange::CreateGroup {
                user,
                number,
                members_max,
                policy,
                is_default,
            };
            invitations::command(scope, ctx.cluster.now_ms(), change)
        }
        (None, Some(members_max)) => {
            let change = CappedChange::Create {
                user,
                number,
                members_max,
            };
            ManagementCommand::Capped(CappedCommand { app, group, change })
        }
        (None, None) => ManagementCommand::CreateGroup {
            app,
            group,
            user,
            number,
        },
    };
    let applied = names::propose(ctx, peer, &replica, Command::Management(command), is_blocked).await;
    joins::settle(ticket, &applied);
    extract::<reply::Group>(applied?)?;
    list_notifier::notify(ctx, scope.app, &creator);
    Ok(Reply::Done)
}

/// The app's setting `private_groups`. A stale copy could leave a group open, so it comes from the meta shard's leader.
async fn is_private_by_default(ctx: &Context, replica: &Replica, app: &AppId) -> Result<bool, Refusal> {
    replica.require_leader()?;
    if !replica.level()?.max(ctx.cluster.level()).stores_invitations() {
        return Ok(false);
    }
    let settings = profiles::settings(ctx, app).await?;
    if settings.private_groups {
        upgrade::require(ctx, replica, Feature::INVITATIONS)?;
    }
    Ok(settings.private_groups)
}

/// Executes a user's own join, with or without the code of an invitation. It is idempotent.
pub(super) async fn join(
    ctx: &Context,
    scope: GroupRef<'_>,
    user: UserId,
    number: UserNumber,
    code: Option<String>,
) -> ReplyResult {
    let replica = ctx.cluster.group_replica(scope.app, scope.group)?;
    let admission = joins::admit_join(ctx, &replica, scope, (number, &user), code.as_deref()).await?;
    let member = [(user.clone(), number)];
    if let JoinAdmission::Admitted(ticket) = admission {
        let proposed_ms = ctx.cluster.now_ms();
        let command = match code {
            Some(code) => invitations::command(scope, proposed_ms, JoinChange::Accept { code, user, number }),
            None => ManagementCommand::Join {
                app: scope.app.clone(),
                group: scope.group.clone(),
                user,
                number,
                proposed_ms,
            },
        };
        let applied = replica.propose(Command::Management(command)).await;
        joins::settle(Some(ticket), &applied);
        extract::<reply::Membership>(applied?)?;
    }
    capped::await_roster(&replica, scope).await?;
    // Notify on a retry too: the node that handled the first attempt may not have sent the notification.
    list_notifier::notify(ctx, scope.app, &member);
    Ok(Reply::Done)
}

/// Adds a batch of members in one command.
pub(super) async fn join_all(
    ctx: &Context,
    app: AppId,
    group: GroupId,
    members: Vec<(UserId, UserNumber)>,
) -> ReplyResult {
    let replica = ctx.cluster.group_replica(&app, &group)?;
    let scope = GroupRef {
        app: &app,
        group: &group,
    };
    let ticket = joins::admit_batch(ctx, &replica, scope, &members).await?;
    let command = ManagementCommand::JoinAll {
        app: app.clone(),
        group: group.clone(),
        members: members.clone(),
        proposed_ms: ctx.cluster.now_ms(),
    };
    let applied = replica.propose(Command::Management(command)).await;
    joins::settle(ticket, &applied);
    let reply = match extract(applied?)? {
        reply::Joined::All { joined } => Reply::Joined { joined },
        reply::Joined::ExceptBanned { joined, banned } => BanReply::Joined { joined, banned }.into(),
    };
    capped::await_roster(&replica, scope).await?;
    list_notifier::notify(ctx, &app, &members);
    Ok(reply)
}

/// A group's details, with this node's configured defaults for the limits that it does not set.
pub(super) async fn group_info(ctx: &Context, app: &AppId, group: &GroupId) -> ReplyResult {
    let replica = ctx.cluster.group_replica(app, group)?;
    replica.linearize().await?;
    let info = replica.read(|view| query::group_info(view, app, group)).await?;
    let with_defaults = |info: GroupInfo| GroupInfo {
        limits: info.limits.or(&ctx.group_limits()),
        ..info
    };
    info.map(with_defaults)
        .map(Reply::Group)
        .ok_or_else(|| group_unknown(group))
}

/// Checks which of the first `TARGETS_MAX` `users` are members of a group. Any further users are ignored.
pub(super) async fn members_among(
    ctx: &Context,
    app: &AppId,
    group: &GroupId,
    mut users: Vec<UserNumber>,
) -> ReplyResult {
    users.truncate(TARGETS_MAX);
    let replica = ctx.cluster.group_replica(app, group)?;
    // A lease read suffices: only signals use this, and they are frequent and never stored.
    replica.check_lease().await?;
    let result = replica
        .read(|view| query::members_among(view, app, group, &users))
        .await?;
    let (version, members) = result.ok_or_else(|| group_unknown(group))?;
    Ok(Reply::MembersAmong { version, members })
}

/// A page of a group's members.
pub(super) async fn members(
    ctx: &Context,
    app: &AppId,
    group: &GroupId,
    after: UserNumber,
    limit: u32,
) -> ReplyResult {
    let replica = ctx.cluster.group_replica(app, group)?;
    replica.linearize().await?;
    let limit = limit.clamp(1, MEMBERS_PAGE_MAX) as usize;
    let result = replica
        .read(|view| {
            Ok(match query::group_info(view, app, group)? {
                Some(_) => Some(query::members(view, app, group, after, limit)?),
                None => None,
            })
        })
        .await?;
    result.map(Reply::Members).ok_or_else(|| group_unknown(group))
}

/// A page of a group's channels.
pub(super) async fn channels(
    ctx: &Context,
    app: &AppId,
    group: &GroupId,
    after: Option<&ChannelId>,
    limit: u32,
) -> ReplyResult {
    let replica = ctx.cluster.group_replica(app, group)?;
    replica.linearize().await?;
    let limit = limit.clamp(1, CHANNELS_PAGE_MAX) as usize;
    let result = replica
        .read(|view| {
            Ok(match query::group_info(view, app, group)? {
                Some(_) => Some(query::channels(view, app, group, after, limit)?),
                None => None,
            })
        })
        .await?;
    result.map(Reply::Channels).ok_or_else(|| group_unknown(group))
}

pub(super) async fn roles(ctx: &Context, app: &AppId, group: &GroupId) -> ReplyResult {
    let replica = ctx.cluster.group_replica(app, group)?;
    replica.linearize().await?;
    let result = replica
        .read(|view| {
            Ok(match query::group_info(view, app, group)? {
                Some(_) => Some(query::roles(view, app, group)?),
                None => None,
            })
        })
        .await?;
    result.map(Reply::Roles).ok_or_else(|| group_unknown(group))
}

pub(super) fn group_unknown(group: &GroupId) -> Refusal {
    refused(Code::GroupUnknown, format!("there is no group {group}"))
}

/// Executes a user's own leave, which is idempotent.
pub(super) async fn leave(ctx: &Context, app: AppId, group: GroupId, number: UserNumber) -> ReplyResult {
    let replica = ctx.cluster.group_replica(&app, &group)?;
    let scope = GroupRef {
        app: &app,
        group: &group,
    };
    if joins::is_noop_leave(ctx, &replica, scope, number).await? {
        return Ok(Reply::Done);
    }
    let status = replica
        .read(|view| query::member_status(view, &app, &group, number))
        .await?;
    let command = ManagementCommand::Leave {
        app: app.clone(),
        group: group.clone(),
        number,
        proposed_ms: ctx.cluster.now_ms(),
    };
    extract::<reply::Membership>(replica.propose(Command::Management(command)).await?)?;
    if let MemberStatus::Member { name, .. } = status {
        list_notifier::notify(ctx, &app, &[(name, number)]);
    }
    Ok(Reply::Done)
}

/// Creates a channel, or finds the existing one. Succeeds only once its log is open, so that the caller can send at once.
pub(super) async fn create_channel(
    ctx: &Context,
    peer: PeerId,
    app: AppId,
    group: GroupId,
    channel: ChannelId,
    actor: Option<UserNumber>,
    private: bool,
) -> ReplyResult {
    let replica = ctx.cluster.group_replica(&app, &group)?;
    let target = choose_shard(ctx, &app, &group, &channel)?;
    let scope = GroupRef {
        app: &app,
        group: &group,
    };
    let is_blocked = actor.is_some() && names::is_blocked(ctx, scope, channel.as_str());
    let ticket = match actor {
        Some(number) => Some(joins::admit_channel(ctx, &replica, scope, number).await?),
        None => None,
    };
    let command = ManagementCommand::CreateChannel {
        app,
        group,
        channel,
        by: actor,
        issuer: replica.shard(),
        target,
        private,
        configured: ctx.group_limits(),
    };
    let command = Command::Management(command);
    let applied = async {
        if let Some(reply) = names::screen(ctx, peer, &replica, &command, is_blocked).await? {
            return Ok(reply);
        }
        // The permit can be a lock of the whole node, so it is taken after the review.
        let _permit = super::incarnation::permit_creation(ctx, &replica).await?;
        replica.propose(command).await
    };
    let applied = applied.await;
    joins::settle(ticket, &applied);
    let reply::Channel(info, _) = extract(applied?)?;
    await_open(&replica, info).await
}

/// The message shard for a new channel. Among the open shards of the tenant's pool, a full one is chosen only if all that are up are
/// full, and one that is down only if all are down.
pub(super) fn choose_shard(
    ctx: &Context,
    app: &AppId,
    group: &GroupId,
    channel: &ChannelId,
) -> Result<ShardId, Refusal> {
    let state = ctx.cluster.state()?;
    let preferred = state
        .map
        .shard_for_new_channel(&state.placement, app, group, channel);
    let preferred =
        preferred.ok_or_else(|| refused(Code::Unavailable, "no message shard is open for new channels"))?;
    // The releases of lower cluster versions find a channel's shard by its hash.
    let full = match state.level.places_shards() {
        true => ctx.cluster.full_shards(),
        false => BTreeSet::new(),
    };
    if !full.contains(&preferred) && !outage::is_down(ctx, preferred) {
        return Ok(preferred);
    }
    let mut placement = state.placement.clone();
    let shards = state.map.shard_ids(Plane::Message);
    placement
        .closed
        .extend(shards.filter(|shard| outage::is_down(ctx, *shard)));
    let available = state.map.shard_for_new_channel(&placement, app, group, channel);
    placement.closed.extend(full);
    let not_full = state.map.shard_for_new_channel(&placement, app, group, channel);
    Ok(not_full.or(available).unwrap_or(preferred))
}

/// Looks up a channel by name. Like [`create_channel`], succeeds only once its log is open.
pub(super) async fn channel_by_name(
    ctx: &Context,
    app: &AppId,
    group: &GroupId,
    channel: &ChannelId,
) -> ReplyResult {
    let replica = ctx.cluster.group_replica(app, group)?;
    replica.linearize().await?;
    let result = replica
        .read(|view| query::channel_by_name(view, app, group, channel))
        .await?;
    match result {
        Some(info) => await_open(&replica, info).await,
        None => {
            let number = UserNumber::default();
            let status = replica
                .read(|view| query::member_status(view, app, group, number))
                .await?;
            Err(match status {
                MemberStatus::GroupUnknown => group_unknown(group),
                MemberStatus::Member { .. } | MemberStatus::NotMember { .. } => refused(
                    Code::ChannelUnknown,
                    format!("there is no channel {channel} in {group}"),
                ),
            })
        }
    }
}

/// Waits until the channel's message shard has acknowledged the outbox record that opens its log.
pub(super) async fn await_open(replica: &Replica, info: ChannelInfo) -> ReplyResult {
    let mut acked = replica.outbox().progress();
    let wait = async {
        loop {
            acked.mark_unchanged();
            if !is_opening(replica, &info).await? {
                return Ok(());
            }
            // The watch sender lives as long as the replica, so an error means that no ack will come.
            if acked.changed().await.is_err() {
                return Err(refused(Code::Unavailable, "the node is shutting down"));
            }
        }
    };
    match tokio::time::timeout(CHANNEL_OPEN_TIMEOUT, wait).await {
        Ok(done) => {
            done?;
            let ChannelInfo {
                app, group, channel, ..
            } = &info;
            let private = replica
                .read(|view| query::is_private(view, app, group, channel))
                .await?;
            Ok(Reply::Channel { info, private })
        }
        Err(_) => Err(refused(
            Code::Unavailable,
            format!(
                "channel {} exists, but shard {} has not opened its log yet",
                info.channel, info.shard
            ),
        )),
    }
}

/// Whether the outbox record that opens a channel's log is still unacknowledged.
async fn is_opening(replica: &Replica, info: &ChannelInfo) -> Result<bool, Refusal> {
    let mut after = 0;
    loop {
        let pending = replica
            .read(|view| query::outbox_pending(view, info.shard, after, OUTBOX_BATCH))
            .await?;
        let opens = |delivery: &Delivery| matches!(delivery, Delivery::OpenChannel { info: opened, .. } if opened.number == info.number);
        if pending.iter().any(|pending| opens(&pending.delivery)) {
            return Ok(true);
        }
        match pending.last() {
            Some(last) => after = last.number,
            None => return Ok(false),
        }
    }
}

/// Issues a grant after a linearizable read of the membership.
pub(super) async fn grant(
    ctx: &Context,
    app: &AppId,
    group: &GroupId,
    user: &UserId,
    number: UserNumber,
) -> ReplyResult {
    let replica = ctx.cluster.group_replica(app, group)?;
    replica.linearize().await?;
    let status = replica
        .read(|view| query::member_status(view, app, group, number))
        .await?;
    let scope = GroupRef { app, group };
    Ok(Reply::Grant(issue_grant(
        ctx, &replica, scope, user, number, status,
    )?))
}

/// Builds and seals a grant from a user's status in a group. Refuses a non-member and an unknown group.
pub(super) fn issue_grant(
    ctx: &Context,
    replica: &Replica,
    GroupRef { app, group }: GroupRef<'_>,
    user: &UserId,
    number: UserNumber,
    status: MemberStatus,
) -> Result<Grant, Refusal> {
    let (claims, allowed_reactions) = match status {
        MemberStatus::GroupUnknown => {
            return Err(group_unknown(group));
        }
        MemberStatus::Member {
            version,
            since,
            name,
            fenced,
            muted_until,
            permissions,
            roles,
            user_groups,
            limits,
            allowed_reactions,
        } if name == *user => {
            let claims = GrantClaims {
                app: app.clone(),
                group: group.clone(),
                user: name,
                number,
                version,
                since,
                issued_ms: ctx.cluster.now_ms(),
                muted_until,
                fenced,
                permissions,
                roles,
                user_groups,
                // Omit the limits if they equal the protocol's defaults, because the grant travels with every message.
                limits: Some(limits.or(&ctx.group_limits()))
                    .filter(|limits| limits.or_max() != GroupLimits::default().or_max()),
            };
            (claims, allowed_reactions)
        }
        // A member under another name means that the caller has the wrong number for this user.
        MemberStatus::Member { .. } | MemberStatus::NotMember { .. } => {
            return Err(refused(
                Code::NotMember,
                format!("{user} is not a member of {group}"),
            ));
        }
    };
    let state = ctx.cluster.state()?;
    let key = state
        .sealing_key()
        .ok_or_else(|| refused(Code::Unavailable, "this node has no cluster key yet"))?;
    Ok(match allowed_reactions {
        Some(allowed) => grant::seal_encoded(key, Grant::write_with_reactions(&claims, &allowed)),
        None => grant::seal(key, &claims, replica.level()?),
    })
}
