//! Access checks for private channels on the channel's shard. The grant lists the member's roles and user
//! groups, the channel's log record lists those that have access, and each individually listed member has a
//! record.

use throng_planted::injected_bug;
use throng_protocol::cluster::UpdateTarget;
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, ChannelNumber, GroupId, GroupRef, PrincipalId, UserNumber};
use throng_protocol::model::{Fence, FenceKind, GrantClaims};

use super::rights::GrantCheck;
use super::{ApplyContext, fence};
use crate::effect::{Effect, Effects, ListChange};
use crate::error::ApplyError;
use crate::outbox::{Delivery, app_user};
use crate::outcome::{EarlyExit, Outcome};
use crate::record::{
    AclEntryRecord, DeletedChannelsRecord, FencedUserRecord, LogRecord, TailRecord, read, read_present,
};
use crate::view::View;
use crate::{event_log, keys, purge};

/// Checks a grant against a channel's access list. The caller has already validated it against the group's fences.
pub(crate) fn check_access(
    view: &dyn View,
    log: &LogRecord,
    claims: &GrantClaims,
) -> Result<GrantCheck, ApplyError> {
    // User number 0 is the app, which has access to all channels.
    if log.private == 0 || claims.number == UserNumber(0) {
        return Ok(GrantCheck::Held);
    }
    let acl_entry = read::<AclEntryRecord>(view, &keys::log_acl_entry(log.info.number, claims.number))?;
    let is_current = |since: u64| since == claims.since || injected_bug!("place_outlives_membership");
    if acl_entry.is_some_and(|acl_entry| is_current(acl_entry.since)) {
        return Ok(GrantCheck::Held);
    }
    // A grant from before the channel became private is stale. It may list a lost role or user group, because such a loss causes no access
    // fence while the group has no private channel.
    let bounds = fence::bounds(view, claims.group_ref())?;
    if claims.version < log.private.max(bounds.badges) {
        return Ok(GrantCheck::Stale);
    }
    if claims.version < bounds.last {
        let key = keys::fenced_user(&claims.app, &claims.group, claims.number);
        let last = read::<FencedUserRecord>(view, &key)?;
        if last.is_some_and(|last| last.access > claims.version) {
            return Ok(GrantCheck::Stale);
        }
    }
    let in_acl = |principal: PrincipalId| log.badges.binary_search(&principal).is_ok();
    Ok(if claims.principals().any(in_acl) {
        GrantCheck::Held
    } else {
        GrantCheck::NoAccess
    })
}

/// Applies a delivery that changes a channel's access list, or deletes a channel or group.
pub(super) fn apply(cx: &ApplyContext<'_>, delivery: &Delivery, effects: &mut Effects) -> Outcome<()> {
    match delivery {
        Delivery::Access {
            app,
            group,
            channel,
            private,
            badges: principals,
            version,
            loses: revoked,
            at_ms,
        } => {
            let key = keys::log(*channel);
            let Some(mut log) = read::<LogRecord>(cx.view, &key)? else {
                return Err(not_open_error(*channel));
            };
            if let Some(change) = list_change(&log, *private, principals) {
                effects.list_changed(app, group, change);
            }
            log.private = *private;
            log.badges = principals.clone();
            effects.put(key, &log);
            if *revoked {
                let fence = Fence {
                    version: *version,
                    number: UserNumber(0),
                    kind: FenceKind::Channel(*channel),
                };
                fence::apply(
                    cx,
                    GroupRef { app, group },
                    &fence,
                    &app_user(app)?,
                    *at_ms,
                    effects,
                )?;
            }
        }
        Delivery::LetIn { channel, members, .. } => {
            for (number, since) in members {
                let key = keys::log_acl_entry(*channel, *number);
                effects.put(key, &AclEntryRecord::of(*since));
            }
        }
        Delivery::PutOut {
            app,
            group,
            channel,
            fence,
            user,
            at_ms,
        } => {
            effects.delete(keys::log_acl_entry(*channel, fence.number));
            fence::apply(cx, GroupRef { app, group }, fence, user, *at_ms, effects)?;
        }
        Delivery::Delete {
            app, group, channel, ..
        } => delete_all(cx, app, group, &[*channel], effects)?,
        Delivery::DeleteGroup {
            app,
            group,
            channels,
            version,
        } => {
            delete_all(cx, app, group, channels, effects)?;
            fence::revoke_group(GroupRef { app, group }, *version, effects);
        }
        _ => return Err(EarlyExit::refused(Code::Internal, "not a delivery about access")),
    }
    Ok(())
}

/// The channel lists that are affected when a channel's privacy, or the roles and user groups on its list, change.
fn list_change(log: &LogRecord, private: u64, principals: &[PrincipalId]) -> Option<ListChange> {
    match (log.private > 0, private > 0) {
        (false, false) => None,
        (true, true) => {
            let principals = log.badges.iter().chain(principals);
            let hashes = principals.map(|principal| UpdateTarget::Badge(*principal).hash_users());
            let hashes = hashes.chain([UpdateTarget::Channel(log.info.number).hash_users()]);
            Some(ListChange::For(hashes.collect()))
        }
        _ => Some(ListChange::ForAll),
    }
}

/// An internal error: `OpenChannel` precedes all other records about the channel in the same outbox.
fn not_open_error(channel: ChannelNumber) -> EarlyExit {
    let text = format!("an access change arrived for channel {channel}, which was never opened");
    EarlyExit::refused(Code::Internal, text)
}

/// Deletes channels of a group, and lists them for the session shards, which hold their drafts.
fn delete_all(
    cx: &ApplyContext<'_>,
    app: &AppId,
    group: &GroupId,
    channels: &[ChannelNumber],
    effects: &mut Effects,
) -> Result<(), ApplyError> {
    for channel in channels {
        delete(cx, app, group, *channel, effects)?;
    }
    if cx.level.records_events() {
        event_log::retain_log_names(cx.view, cx.index, app, channels, effects)?;
    }
    if cx.level.scrubs_channels() && !channels.is_empty() {
        let list = DeletedChannelsRecord {
            app: app.clone(),
            group: group.clone(),
            channels: channels.to_vec(),
        };
        effects.put(keys::deleted_channels(cx.index), &list);
    }
    Ok(())
}

/// Deletes a channel. It disappears at once, and its records are queued for the purge.
fn delete(
    cx: &ApplyContext<'_>,
    app: &AppId,
    group: &GroupId,
    channel: ChannelNumber,
    effects: &mut Effects,
) -> Result<(), ApplyError> {
    if injected_bug!("deleted_channel_stays") {
        return Ok(());
    }
    let key = keys::log(channel);
    let log = read::<LogRecord>(cx.view, &key)?;
    let Some(log) = log.filter(|log| log.info.app == *app && log.info.group == *group) else {
        return Ok(());
    };
    let tail_key = keys::tail(channel);
    let TailRecord { head, .. } = read_present(cx.view, &tail_key)?;
    effects.delete(key);
    effects.delete(tail_key);
    // Retention passes fail on a `RetainedRecord` whose channel does not exist.
    effects.delete(keys::retained(channel));
    super::retention::timers::clear(cx.view, channel, effects)?;
    if cx.view.get(&keys::rewritten(channel))?.is_some() {
        effects.delete(keys::rewritten(channel));
    }
    purge::enqueue_log(channel, app, group, effects);
    let change = match log.private {
        0 => ListChange::Gone(log.info.channel, log.epoch),
        _ => ListChange::For(vec![UpdateTarget::Channel(channel).hash_users()]),
    };
    effects.list_changed(app, group, change);
    // Wakes the feeds, which then notice the deletion.
    effects.push(Effect::Advanced { channel, head });
    Ok(())
}
