//! Profiles of users, groups and channels. Each change also appends to the shard's change log, a ring buffer that edges poll. Nothing is
//! written per member or per reader.

use bytes::Bytes;
use throng_protocol::cluster::{
    AffectedMembers, DisplayInfo, ProfileReply, UserProfile, group_hash, user_hash,
};
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelId, GroupRef};

use super::names::Indexed;
use super::{group, manage, query};
use crate::command::{SetDisplayInfo, SetProfile};
use crate::effect::Effects;
use crate::error::ApplyError;
use crate::keys;
use crate::limits::PROFILE_CHANGES_MAX;
use crate::outcome::{EarlyExit, Outcome};
use crate::record::{DisplayInfoRecord, ProfileChangeRecord, ProfileRecord, Subject};
use crate::reply::Reply;
use crate::view::View;

/// Updates a user's profile.
pub(super) fn set_profile(view: &dyn View, set: &SetProfile, effects: &mut Effects) -> Outcome {
    set.update.check().map_err(invalid)?;
    // A session may outlive the erasure of its user by a moment.
    if query::user_number(view, &set.app, &set.user)? != Some(set.number) {
        return Err(EarlyExit::refused(Code::Forbidden, "the user was erased"));
    }
    let old = query::profile(view, set.number)?;
    let record = ProfileRecord {
        profile: set.update.applied_to(&old),
    };
    if record.profile.display_name != old.display_name {
        let (app, user, number) = (&set.app, &set.user, set.number);
        Indexed { app, user, number }.set_terms(view, set.terms.as_deref(), effects)?;
    }
    if record.profile != old {
        if record.profile == UserProfile::default() {
            effects.delete(keys::profile(set.number))
        } else {
            effects.put(keys::profile(set.number), &record)
        }
        log_change(view, user_hash(&set.app, &set.user), effects)?;
    }
    Ok(Reply::Profile(ProfileReply::User(record.profile)))
}

/// Updates the title and topic of a group or a channel.
pub(super) fn set_display_info(view: &dyn View, set: &SetDisplayInfo, effects: &mut Effects) -> Outcome {
    let app = &set.app;
    let group = &set.group;
    let channel = set.channel.as_ref();
    let group_ref = GroupRef { app, group };
    set.update.check().map_err(invalid)?;
    if view.get(&keys::group(app, group))?.is_none() {
        return Err(group::unknown(group));
    }
    match channel {
        None => manage::authorize_group(view, group_ref, set.by)?,
        Some(channel) => {
            manage::authorize_channel(view, group_ref, set.by, channel)?;
            if view.get(&keys::channel(app, group, channel))?.is_none() {
                return Err(group::channel_unknown(group, channel));
            }
        }
    }
    let old = query::display_info(view, group_ref, channel)?;
    let record = DisplayInfoRecord {
        heading: set.update.applied_to(&old),
    };
    if record.heading.title != old.title {
        effects.mark_affected(app, group, AffectedMembers::Details);
    }
    if record.heading != old {
        let key = keys::display_info(app, group, channel);
        if record.heading == DisplayInfo::default() {
            effects.delete(key)
        } else {
            effects.put(key, &record)
        }
        log_change(view, group_hash(app, group), effects)?;
    }
    Ok(Reply::Profile(ProfileReply::Heading(record.heading)))
}

/// Removes the profile and the indexed names of a user who is being erased.
pub(super) fn erase_user(view: &dyn View, subject: &Subject, effects: &mut Effects) -> Outcome<()> {
    let (app, user, number) = (&subject.app, &subject.user, subject.number);
    Indexed { app, user, number }.erase(view, effects)?;
    let key = keys::profile(subject.number);
    if view.get(&key)?.is_some() {
        effects.delete(key);
        log_change(view, user_hash(&subject.app, &subject.user), effects)?;
    }
    Ok(())
}

/// Removes the heading of a channel that is being deleted.
pub(super) fn delete_channel(
    view: &dyn View,
    GroupRef { app, group }: GroupRef<'_>,
    channel: &ChannelId,
    effects: &mut Effects,
) -> Outcome<()> {
    let key = keys::display_info(app, group, Some(channel));
    if view.get(&key)?.is_some() {
        effects.delete(key);
        log_change(view, group_hash(app, group), effects)?;
    }
    Ok(())
}

/// Logs the deletion of a group that has headings, and returns their range for the purge. A shard below cluster version 3 has none, and
/// so queues the same ranges as older releases.
pub(super) fn delete_group(
    view: &dyn View,
    GroupRef { app, group }: GroupRef<'_>,
    effects: &mut Effects,
) -> Outcome<Option<(Bytes, Bytes)>> {
    let (from, to) = keys::display_infos(app, group);
    if view.scan(&from, &to, 1)?.is_empty() {
        return Ok(None);
    }
    log_change(view, group_hash(app, group), effects)?;
    Ok(Some((from, to)))
}

/// Appends to the change log, and drops the oldest entry beyond its bound. At most once per view.
fn log_change(view: &dyn View, hash: u64, effects: &mut Effects) -> Result<(), ApplyError> {
    let position = query::profile_position(view)?.saturating_add(1);
    effects.put(
        keys::profile_change(position),
        &ProfileChangeRecord { mark: hash },
    );
    if let Some(oldest) = position
        .checked_sub(PROFILE_CHANGES_MAX as u64)
        .filter(|oldest| *oldest > 0)
    {
        effects.delete(keys::profile_change(oldest));
    }
    Ok(())
}

fn invalid(error: impl std::fmt::Display) -> EarlyExit {
    EarlyExit::refused(Code::InvalidField, error.to_string())
}
