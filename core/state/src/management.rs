//! State machine of management shards: the user directory, groups, channels and members. Every command is
//! validated against the state of one shard; changes that concern message shards reach them through the
//! outbox.

pub(crate) mod access;
pub(crate) mod access_history;
pub(crate) mod attribution;
pub(crate) mod audit_log;
pub(crate) mod ban;
mod capped;
mod channel;
mod channel_settings;
pub(crate) mod delivery;
pub(crate) mod direct;
mod directory;
pub(crate) mod erase;
mod fence;
mod group;
mod group_deletion;
pub(crate) mod import_records;
pub(crate) mod invitation;
mod joins;
mod kick;
mod limits;
mod list_interval;
mod manage;
mod member;
pub(crate) mod membership;
pub(crate) mod mute;
pub(crate) mod names;
pub(crate) mod notifications;
pub(crate) mod presence;
mod profile;
mod push;
pub(crate) mod query;
pub(crate) mod recovery;
mod removal;
pub(crate) mod role;
mod roster;
pub(crate) mod user_group;

use throng_protocol::cluster::GroupKind;
use throng_protocol::ids::GroupRef;
use throng_protocol::model::ClusterVersion;

use crate::command::{ManagementCommand as Command, RoleChange};
use crate::effect::Effects;
use crate::limits::{Bounds, PURGED_GROUP_RECORDS_MAX};
use crate::outcome::Outcome;
use crate::record::{PendingPurge, Record as _, has_records};
use crate::reply::Reply;
use crate::view::View;
use crate::{cluster_version, keys, outbox, purge, suspension_cursor};
use fence::Target;
use role::RolesContext;

/// Applies a command to a management shard.
pub(crate) fn apply(view: &dyn View, bounds: &Bounds, command: &Command, effects: &mut Effects) -> Outcome {
    match roster::affected_group(view, command)? {
        Some(group) => roster::replicate(view, group, effects, |view, effects| {
            execute(view, bounds, command, effects)
        }),
        None => execute(view, bounds, command, effects),
    }
}

#[expect(clippy::too_many_lines, reason = "one arm per command")]
fn execute(view: &dyn View, bounds: &Bounds, command: &Command, effects: &mut Effects) -> Outcome {
    match command {
        Command::RegisterUser { app, user } => directory::register_user(view, app, user, effects),
        Command::RegisterUsers { app, users, terms } => {
            directory::register_users(view, app, users, terms, effects)
        }
        Command::AddNumberRange { start, end } => directory::add_number_range(view, *start, *end, effects),
        Command::CreateGroup {
            app,
            group,
            user,
            number,
        } => {
            let group_ref = GroupRef { app, group };
            group::create_group(view, group_ref, user, *number, GroupKind::Super, effects)
        }
        Command::CreateChannel {
            app,
            group,
            channel,
            by,
            issuer,
            target,
            private,
            configured,
        } => {
            let request = channel::CreateRequest::new(app, group, channel, *by, *private, *configured);
            channel::create_channel(view, &request, *issuer, *target, effects)
        }
        Command::Join {
            app,
            group,
            user,
            number,
            proposed_ms,
        } => {
            let group_ref = GroupRef { app, group };
            member::join(view, group_ref, user, *number, *proposed_ms, effects)
        }
        Command::JoinAll {
            app,
            group,
            members,
            proposed_ms,
        } => member::join_all(view, GroupRef { app, group }, members, *proposed_ms, effects),
        Command::Leave {
            app,
            group,
            number,
            proposed_ms,
        } => member::leave(view, app, group, *number, *proposed_ms, effects),
        Command::Kick {
            app,
            group,
            user,
            number,
            by,
            since,
            proposed_ms,
            ..
        } => {
            let target = Target::new(app, group, user, *number);
            kick::kick(view, &target, *by, *since, *proposed_ms, effects)
        }
        Command::Mute {
            app,
            group,
            user,
            number,
            until_ms,
            by,
            proposed_ms,
            note,
        } => {
            let target = Target::new(app, group, user, *number);
            mute::mute(view, &target, *until_ms, (*by, note), *proposed_ms, effects)
        }
        Command::ArchiveChannel {
            app,
            group,
            channel,
            archived,
            by,
        } => {
            manage::authorize_channel(view, GroupRef { app, group }, *by, channel)?;
            channel_settings::archive(view, app, group, channel, *archived, effects)
        }
        Command::SetLimits { app, group, limits } => limits::set(view, app, group, limits, effects),
        Command::SetReactions { app, group, allowed } => {
            limits::set_reactions(view, app, group, allowed.as_deref(), effects)
        }
        Command::Roles { app, group, change } => {
            let reply = RolesContext { view, app, group }.change(change, effects)?;
            let only = match change {
                RoleChange::Assign { number, .. } => Some(*number),
                RoleChange::Put { .. } | RoleChange::Remove { .. } => None,
            };
            invitation::end_unauthorized(view, GroupRef { app, group }, only, effects)?;
            Ok(reply)
        }
        Command::Access {
            app,
            group,
            change,
            proposed_ms,
            by,
        } => {
            manage::authorize_access(view, GroupRef { app, group }, *by, change)?;
            let access = access::AccessContext {
                view,
                app,
                group,
                at_ms: *proposed_ms,
            };
            access.change(change, effects)
        }
        Command::SetRetention(set) => channel_settings::set_retention(view, set, bounds, effects),
        Command::SetProfile(set) => profile::set_profile(view, set, effects),
        Command::SetHeading(set) => profile::set_display_info(view, set, effects),
        Command::SetNotifyDefault(set) => notifications::set_default(view, set, effects),
        Command::SetListInterval { app, group, seconds } => {
            list_interval::set(view, GroupRef { app, group }, *seconds, effects)
        }
        Command::SetDelivery(set) => delivery::set(view, set, effects),
        Command::SetPresence { app, group, visible } => {
            let group_ref = GroupRef { app, group };
            group::update(view, group_ref, effects, &|record| {
                record.presence_visible = *visible
            })
        }
        Command::Remove(command) => removal::remove(view, command, effects),
        Command::Bans(command) => ban::apply(view, command, effects),
        Command::Joins(command) => joins::apply(view, command, effects),
        Command::WriteImportRecords { app, records } => import_records::write(view, app, records, effects),
        Command::WriteAudit { app, entry, now_ms } => audit_log::write(view, app, entry, *now_ms, effects),
        Command::IndexNames(step) => names::backfill(view, step, effects),
        Command::AnnounceSuspension(announce) => {
            suspension_cursor::advance(view, announce.change.position, effects)?;
            Ok(Reply::Done)
        }
        Command::Push(command) => push::apply(view, command, effects),
        Command::Capped(command) => capped::apply(view, command, effects),
        Command::Purge => purge_step(view, effects),
        Command::OutboxAcked { target, through } => {
            outbox::acknowledge_shares(view, *target, *through, effects)
        }
    }
}

/// Raises the shard's cluster version, and runs the first backfill step of the membership index, which completes it on a small shard.
/// It also starts that of names.
pub(crate) fn raise_version(view: &dyn View, index: u64, to: u16, effects: &mut Effects) -> Outcome {
    let from = effects.level();
    let reply = cluster_version::raise(index, from, to, effects)?;
    if to > from.number() {
        membership::backfill_next(view, effects)?;
    }
    if let Some(to) = ClusterVersion::new(to).filter(|to| to.indexes_names() && !from.indexes_names())
        && has_records(view, keys::all_users_after(&[]))?
    {
        // The command's own effects still have the old version.
        let mut raised = Effects::at(to);
        names::restart_backfill(view, &mut raised)?;
        effects.extend(raised);
    }
    Ok(reply)
}

/// One purge step of a management shard, of at most [`PURGED_GROUP_RECORDS_MAX`] records. With an empty queue, it backfills the membership
/// index.
fn purge_step(view: &dyn View, effects: &mut Effects) -> Outcome {
    let Some((key, value)) = purge::first(view)? else {
        let more = effects.level().indexes_memberships() && membership::backfill_next(view, effects)?;
        return Ok(Reply::Purged { more });
    };
    let mut pending_purge = PendingPurge::decode(&key, &value)?;
    purge::remove(view, &mut pending_purge.ranges, PURGED_GROUP_RECORDS_MAX, effects)?;
    purge::store_remaining(key, &pending_purge, effects);
    Ok(Reply::Purged { more: true })
}
