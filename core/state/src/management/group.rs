//! Group creation and lookup.

use throng_protocol::cluster::{GroupKind, direct_users};
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelId, Epoch, GroupId, GroupRef, UserId, UserNumber};

use super::{group_deletion, membership};
use crate::effect::Effects;
use crate::keys;
use crate::outcome::{EarlyExit, Outcome};
use crate::record::{GroupRecord, MemberRecord, increment, read};
use crate::reply::Reply;
use crate::view::View;

/// The initial version of a group whose name was never used before.
const FIRST_VERSION: u64 = 1;

/// The initial epoch of a group whose name was never used before. New logs get it until a channel is deleted.
const FIRST_EPOCH: Epoch = Epoch(1);

/// Creates a group with its creator as the first member. A retry by the creator changes nothing, and does not restore a membership that has
/// ended since.
pub(super) fn create_group(
    view: &dyn View,
    GroupRef { app, group }: GroupRef<'_>,
    user: &UserId,
    number: UserNumber,
    kind: GroupKind,
    effects: &mut Effects,
) -> Outcome {
    refuse_app_number(number)?;
    refuse_erased(view, number)?;
    let key = keys::group(app, group);
    let existing = read::<GroupRecord>(view, &key)?;
    // Names of direct chats are reserved, unless an ordinary group had the name before the reservation. The refusal is the same
    // whether or not the chat exists, so that it reveals nothing.
    if kind != GroupKind::Direct
        && effects.level().caps_groups()
        && direct_users(group).is_some()
        && existing
            .as_ref()
            .is_none_or(|found| found.kind == GroupKind::Direct)
    {
        let text = format!("the name {group} is reserved for a direct chat; choose another");
        return Err(EarlyExit::refused(Code::InvalidField, text));
    }
    if let Some(existing) = existing {
        if existing.creator != number {
            let text = format!("group {group} exists and was created by another user");
            return Err(EarlyExit::refused(Code::AlreadyExists, text));
        }
        return Ok(Reply::Group {
            version: existing.version,
            created: false,
        });
    }
    let before = group_deletion::take_tombstone(view, app, group, effects)?;
    // A recovered shard may have lost a group of this name.
    let before = super::recovery::recovery_tombstone(view, before)?;
    let (version, fenced, epoch) = match before {
        None => (FIRST_VERSION, 0, FIRST_EPOCH),
        Some(tombstone) => (
            increment(&key, tombstone.version)?,
            tombstone.version,
            tombstone.epoch,
        ),
    };
    let record = GroupRecord {
        since: version,
        creator: number,
        version,
        members: 1,
        fenced,
        epoch,
        creator_lists_members: effects.level().lists_members(),
        kind,
        ..GroupRecord::default()
    };
    effects.put(key, &record);
    let since = version;
    let name = user.clone();
    effects.put(keys::member(app, group, number), &MemberRecord { since, name });
    // The join time is 0, because no message can precede the creator's membership.
    membership::begin(GroupRef { app, group }, kind, number, version, 0, effects);
    Ok(Reply::Group {
        version,
        created: true,
    })
}

/// Changes a setting in a group's record. It keeps the group's version, so it suits only settings that no other node caches.
pub(super) fn update(
    view: &dyn View,
    GroupRef { app, group }: GroupRef<'_>,
    effects: &mut Effects,
    change: &dyn Fn(&mut GroupRecord),
) -> Outcome {
    let key = keys::group(app, group);
    let old = read::<GroupRecord>(view, &key)?.ok_or_else(|| unknown(group))?;
    let mut new = old.clone();
    change(&mut new);
    if new != old {
        effects.put(key, &new);
    }
    Ok(Reply::Done)
}

/// A group's record, or the refusal for an unknown group.
pub(super) fn record(view: &dyn View, GroupRef { app, group }: GroupRef<'_>) -> Outcome<GroupRecord> {
    read(view, &keys::group(app, group))?.ok_or_else(|| unknown(group))
}

/// The refusal for a group that does not exist.
pub(super) fn unknown(group: &GroupId) -> EarlyExit {
    EarlyExit::refused(Code::GroupUnknown, format!("there is no group {group}"))
}

/// The refusal for a channel that does not exist, or whose existence the caller must not learn.
pub(super) fn channel_unknown(group: &GroupId, channel: &ChannelId) -> EarlyExit {
    let text = format!("there is no channel {channel} in {group}");
    EarlyExit::refused(Code::ChannelUnknown, text)
}

/// Refuses user number 0, which stands for the app and must not be impersonated.
pub(super) fn refuse_app_number(number: UserNumber) -> Outcome<()> {
    if number == UserNumber(0) {
        Err(EarlyExit::refused(
            Code::InvalidField,
            "0 is not a valid user number",
        ))
    } else {
        Ok(())
    }
}

/// Refuses the number of an erased user, which an edge may still have cached.
pub(super) fn refuse_erased(view: &dyn View, number: UserNumber) -> Outcome<()> {
    if crate::tombstone::is_erased(view, number)? {
        Err(EarlyExit::refused(Code::Forbidden, "the user was erased"))
    } else {
        Ok(())
    }
}
