//! Changes that must propagate to message shards as fences: kicks, mutes, roles, archiving, retention and access.
//!
//! A change applies to new grants from its commit, and on a message shard from the moment that shard applies the fence. The reply
//! waits for all shards that are not down, up to a timeout. It then names the channels of the late shards, to which the outbox keeps
//! resending the fence.
//!
//! Related files: `core/src/shard/outbox.rs` sends the fences, `core/state/src/message/fence.rs` stores them on a message shard, and
//! `gateway/fanout/src/fences.rs` checks grants against them at an edge.

use throng_planted::injected_bug;
use throng_protocol::cluster::{
    AccessChange, FenceRequest, PENDING_CHANNELS_MAX, Refusal, Reply, ReplyResult,
};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, ChannelId, GroupId, GroupRef, ShardId, UserId, UserNumber};
use throng_state::command::{
    Command, JoinChange, ManagementCommand, RemoveMembers, RoleChange, SetRetention,
};
use throng_state::{Outgoing, query};

use super::{Context, invitations, list_notifier, outage, upgrade};
use crate::limits::FENCE_TIMEOUT;
use crate::refusal::refused;
use crate::reply::{self, extract};
use crate::shard::replica::Replica;

/// Commits a change, and waits for the message shards to apply its fence.
pub(super) async fn execute(ctx: &Context, app: AppId, group: GroupId, request: FenceRequest) -> ReplyResult {
    // The reply to a member must not name private channels.
    let by_member = matches!(
        &request,
        FenceRequest::Kick { by: Some(_), .. }
            | FenceRequest::Mute { by: Some(_), .. }
            | FenceRequest::ArchiveChannel { by: Some(_), .. }
            | FenceRequest::SetRetention { by: Some(_), .. }
            | FenceRequest::ChangeAccess { by: Some(_), .. }
            | FenceRequest::HandOver { by: Some(_), .. }
            | FenceRequest::SetJoinPolicy { by: Some(_), .. }
    );
    let affected_users = affected_users(&request);
    let needs_epoch = matches!(
        &request,
        FenceRequest::ChangeAccess {
            change: AccessChange::DeleteChannel { .. } | AccessChange::DeleteGroup { .. },
            ..
        }
    );
    let replica = ctx.cluster.group_replica(&app, &group)?;
    if let Some(feature) = request.spec(&app, &group).feature {
        replica.linearize().await?;
        upgrade::require(ctx, &replica, feature)?;
    }
    super::blocks::check_access(ctx, &app, &request).await?;
    let command = command(app.clone(), group.clone(), request, ctx.cluster.now_ms());
    let permit = if needs_epoch {
        super::incarnation::permit_deletion(ctx, &replica, &app, &group).await?
    } else {
        None
    };
    let applied = replica.propose(Command::Management(command)).await?;
    drop(permit);
    let reply::Fenced {
        version,
        sent,
        removed,
    } = extract(applied)?;
    let scope = GroupRef {
        app: &app,
        group: &group,
    };
    let (pending, more) =
        await_change(ctx, &replica, scope, (version, sent), &affected_users, by_member).await?;
    Ok(match removed {
        Some(removed) => Reply::Removed {
            removed,
            version,
            pending,
            more,
        },
        None => Reply::Fenced {
            version,
            pending,
            more,
        },
    })
}

/// Waits for the message shards to apply a change, given its group version and outbox records, and notifies the lists of the affected
/// users. Returns the `pending` and `more` of the reply.
pub(super) async fn await_change(
    ctx: &Context,
    replica: &Replica,
    GroupRef { app, group }: GroupRef<'_>,
    (version, mut records): (u64, Vec<Outgoing>),
    affected_users: &[(UserId, UserNumber)],
    by_member: bool,
) -> Result<(Vec<ChannelId>, u32), Refusal> {
    // No new records: this is a retry, or a change that needs no fence, such as an added permission. The reply covers all changes
    // up to this version, so wait for the earlier records that are still pending.
    if records.is_empty() {
        records = replica
            .read(|view| query::fence_waits(view, app, group, version))
            .await?;
    }
    let (down, records): (Vec<_>, _) = records
        .into_iter()
        .partition(|record| outage::is_down(ctx, record.target));
    let mut late = await_acks(replica, records).await?;
    late.extend(down.iter().map(|record| record.target));
    list_notifier::notify(ctx, app, affected_users);
    late_channels(ctx, replica, app, group, by_member, &late).await
}

/// The users whose set of accessible channels a change may alter.
fn affected_users(request: &FenceRequest) -> Vec<(UserId, UserNumber)> {
    match request {
        FenceRequest::Kick { user, number, .. } | FenceRequest::AssignRoles { user, number, .. } => {
            vec![(user.clone(), *number)]
        }
        FenceRequest::Remove { members, .. } => members.clone(),
        FenceRequest::ChangeAccess { change, .. } => match change {
            AccessChange::LetIn { members, .. } | AccessChange::Fill { members, .. } => members.clone(),
            AccessChange::PutOut { user, number, .. } | AccessChange::TakeOut { user, number, .. } => {
                vec![(user.clone(), *number)]
            }
            _ => Vec::new(),
        },
        _ => Vec::new(),
    }
}

#[expect(clippy::too_many_lines, reason = "a list: an arm for each request")]
fn command(app: AppId, group: GroupId, request: FenceRequest, proposed_ms: u64) -> ManagementCommand {
    let joins = |change| {
        invitations::command(
            GroupRef {
                app: &app,
                group: &group,
            },
            proposed_ms,
            change,
        )
    };
    match request {
        FenceRequest::Kick {
            user,
            number,
            by: actor,
            since,
            note,
        } => ManagementCommand::Kick {
            app,
            group,
            user,
            number,
            by: actor,
            since,
            proposed_ms,
            note,
        },
        FenceRequest::Remove {
            members,
            joined_after_ms,
            note,
        } => ManagementCommand::Remove(RemoveMembers {
            app,
            group,
            members,
            joined_after_ms,
            proposed_ms,
            note,
        }),
        FenceRequest::Mute {
            user,
            number,
            until_ms,
            by: actor,
            note,
        } => ManagementCommand::Mute {
            app,
            group,
            user,
            number,
            until_ms,
            by: actor,
            proposed_ms,
            note,
        },
        FenceRequest::ArchiveChannel {
            channel,
            archived,
            by: actor,
        } => ManagementCommand::ArchiveChannel {
            app,
            group,
            channel,
            archived,
            by: actor,
        },
        FenceRequest::SetRetention {
            channel,
            retention,
            by: actor,
        } => ManagementCommand::SetRetention(SetRetention {
            app,
            group,
            channel,
            retention,
            by: actor,
        }),
        FenceRequest::ChangeAccess { change, by: actor } => ManagementCommand::Access {
            app,
            group,
            change,
            proposed_ms,
            by: actor,
        },
        FenceRequest::SetLimits { limits } => ManagementCommand::SetLimits { app, group, limits },
        FenceRequest::SetJoinPolicy { policy, by } => joins(JoinChange::SetPolicy { policy, by }),
        FenceRequest::HandOver { user, number, by } => joins(JoinChange::HandOver { user, number, by }),
        FenceRequest::SetReactions { allowed } => ManagementCommand::SetReactions { app, group, allowed },
        FenceRequest::SetListInterval { seconds } => {
            ManagementCommand::SetListInterval { app, group, seconds }
        }
        FenceRequest::PutRole { role, permissions } => {
            let change = RoleChange::Put { role, permissions };
            ManagementCommand::Roles { app, group, change }
        }
        FenceRequest::RemoveRole { role } => {
            let change = RoleChange::Remove { role, proposed_ms };
            ManagementCommand::Roles { app, group, change }
        }
        FenceRequest::AssignRoles { user, number, roles } => {
            let change = RoleChange::Assign {
                user,
                number,
                roles,
                proposed_ms,
            };
            ManagementCommand::Roles { app, group, change }
        }
    }
}

/// Waits for the targets to acknowledge outbox records; returns the targets that did not in time.
pub(super) async fn await_acks(
    replica: &Replica,
    mut records: Vec<Outgoing>,
) -> Result<Vec<ShardId>, Refusal> {
    if injected_bug!("kick_done_early") {
        return Ok(Vec::new());
    }
    let mut acked = replica.outbox().progress();
    let mut leadership = replica.handle().watch_leadership();
    let term = leadership.borrow_and_update().term;
    let wait = async {
        loop {
            acked.mark_unchanged();
            records = unacked(replica, &records)?;
            if records.is_empty() {
                return Ok(());
            }
            tokio::select! {
                // The watch sender lives as long as the replica, so an error means that no ack will come.
                changed = acked.changed() => if changed.is_err() {
                    return Err(refused(Code::Unavailable, "the node is shutting down"));
                },
                // Another leader has taken over the outbox, at least for a while. The caller's retry waits for the acks there.
                _ = leadership.wait_for(|state| !state.leads || state.term != term) => {
                    // Not `NotLeader`, which promises that the request had no effect.
                    let text = "the change is committed, but leadership moved before all shards acknowledged it";
                    return Err(refused(Code::Unavailable, text));
                }
            }
        }
    };
    match tokio::time::timeout(FENCE_TIMEOUT, throng_transport::work::external(wait)).await {
        Ok(done) => done?,
        Err(_) => {
            records = unacked(replica, &records)?;
            tracing::warn!(shard = %replica.shard(), waits = ?records, "shards did not acknowledge a fence in time");
        }
    }
    Ok(records.into_iter().map(|wait| wait.target).collect())
}

/// Those of `records` that their targets have not acknowledged.
fn unacked(replica: &Replica, records: &[Outgoing]) -> Result<Vec<Outgoing>, Refusal> {
    replica.read_blocking(|view| {
        let mut pending = Vec::new();
        for record in records {
            if !replica.outbox().is_delivered(record)
                && query::outbox_acked(view, record.target)? < record.number
            {
                pending.push(*record);
            }
        }
        Ok(pending)
    })
}

/// The channels on the `late` shards that the reply may name (its `pending` field), and the number of the others (its `more` field).
async fn late_channels(
    ctx: &Context,
    replica: &Replica,
    app: &AppId,
    group: &GroupId,
    by_member: bool,
    late: &[ShardId],
) -> Result<(Vec<ChannelId>, u32), Refusal> {
    if late.is_empty() {
        return Ok((Vec::new(), 0));
    }
    ctx.cluster.counters().fences_pending.inc();
    let channels = replica
        .read(|view| query::channels_on(view, app, group, late))
        .await?;
    Ok(visible_names(&channels, by_member))
}

/// The names of the late shards' channels that the reply may show, and the number of the other channels. A deleted channel is not in
/// `channels`, so that number is at least 1 if no name is shown: the change must not look complete.
fn visible_names(channels: &[(ChannelId, bool)], by_member: bool) -> (Vec<ChannelId>, u32) {
    let shown = channels.iter().filter(|(_, private)| !private || !by_member);
    let pending: Vec<ChannelId> = shown
        .take(PENDING_CHANNELS_MAX)
        .map(|(channel, _)| channel.clone())
        .collect();
    let more = (channels.len() - pending.len()).max(usize::from(pending.is_empty()));
    (pending, u32::try_from(more).unwrap_or(u32::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fence_with_a_late_shard_is_never_reported_as_complete() {
        let hall = ChannelId::new("hall").unwrap();
        let council = ChannelId::new("council").unwrap();
        let both = [(hall.clone(), false), (council.clone(), true)];
        assert_eq!(visible_names(&both, true), (vec![hall.clone()], 1));
        assert_eq!(visible_names(&both, false), (vec![hall, council], 0));
        // The change deleted the group's only channel on the late shard.
        assert_eq!(visible_names(&[], false), (Vec::new(), 1));
    }
}
