//! The events of management commands.

use throng_protocol::cluster::erased_user;
use throng_protocol::cluster::events::EventType;
use throng_protocol::ids::{ChannelId, Epoch, GroupId, GroupRef, UserId, UserNumber};
use throng_protocol::model::AccessChange;

use super::{CapturedEvents, Stream};
use crate::command::erasure::{Step, Task};
use crate::command::{Events, ManagementCommand as Command, RoleChange, group_of};
use crate::effect::Effect;
use crate::error::ApplyError;
use crate::keys;
use crate::record::{
    BanRecord, ChannelRecord, EventReference, GroupRecord, MemberRecord, Record, SuspensionRecord,
    UserRecord, read, read_present,
};
use crate::tombstone::redact_erased;
use crate::view::View;

/// The references of a command with these effects. `view` is the state before it.
pub(super) fn of_command(
    view: &dyn View,
    command: &Command,
    effects: &[Effect],
) -> Result<CapturedEvents, ApplyError> {
    if let Command::AnnounceSuspension(announce) = command
        && !effects.is_empty()
    {
        let SuspensionRecord {
            user,
            number,
            until_ms,
            ..
        } = announce.change.clone();
        let user = redact_erased(view, user, number)?;
        return Ok(vec![(
            Stream::of(&announce.app),
            EventReference::Suspension {
                user,
                number,
                until_ms,
            },
        )]);
    }
    let Some(group) = group_of(command) else {
        return Ok(Vec::new());
    };
    if !changes_state(view, effects)? {
        return Ok(Vec::new());
    }
    let mut references = match single_event(view, group, command)? {
        Some(reference) => vec![reference],
        None => {
            let end_event = match command {
                Command::Leave { .. } => EventType::MemberLeft,
                _ => EventType::MemberRemoved,
            };
            lifecycle_events(view, group.group, end_event, effects)?
        }
    };
    if matches!(command, Command::Bans(_)) {
        references.extend(ban_event(view, group.group, effects)?);
    }
    let stream = Stream::of(group.app);
    Ok(references
        .into_iter()
        .map(|reference| (stream, reference))
        .collect())
}

/// The references of an erasure step: ended memberships, and the release of the name.
pub(super) fn of_erasure(
    view: &dyn View,
    step: &Step,
    effects: &[Effect],
) -> Result<CapturedEvents, ApplyError> {
    let mut captured = Vec::new();
    for effect in effects {
        let Effect::Delete { key } = effect else { continue };
        if let (Task::Leave, Some(number)) = (step.task, keys::member_number(key))
            && let Some((app, group)) = keys::group_of(key)
            && view.get(&keys::group(&app, &group))?.is_some()
        {
            let reference = members(EventType::MemberRemoved, &group, (erased_user(), number));
            captured.push((Stream::of(&app), reference));
        }
        if step.task == Task::Release
            && keys::table(key) == keys::USER
            && let Some(app) = keys::first_app(key)
        {
            let UserRecord { number } = read_present(view, key)?;
            captured.push((Stream::of(&app), EventReference::Erased(number)));
        }
    }
    Ok(captured)
}

fn changes_state(view: &dyn View, effects: &[Effect]) -> Result<bool, ApplyError> {
    for effect in effects {
        let (key, after) = match effect {
            Effect::Put { key, value } => (key, Some(value)),
            Effect::Delete { key } => (key, None),
            _ => continue,
        };
        if view.get(key)?.as_ref() != after {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The event of a command that has exactly one whenever it changes anything; `None` for other commands.
fn single_event(
    view: &dyn View,
    group_ref: GroupRef<'_>,
    command: &Command,
) -> Result<Option<EventReference>, ApplyError> {
    let deleted = |kind, channel: Option<&ChannelId>| {
        let GroupRecord { epoch, .. } = read_present(view, &keys::group(group_ref.app, group_ref.group))?;
        Ok(Some(group(kind, group_ref.group, channel, epoch)))
    };
    let channel = match command {
        Command::Mute {
            user,
            number,
            until_ms,
            ..
        } => {
            return Ok(Some(EventReference::Members {
                kind: if *until_ms == 0 {
                    EventType::MemberUnmuted
                } else {
                    EventType::MemberMuted
                },
                group: group_ref.group.clone(),
                members: vec![(user.clone(), *number)],
                muted_until_ms: *until_ms,
                roles: Vec::new(),
            }));
        }
        Command::Roles {
            change: RoleChange::Assign {
                user, number, roles, ..
            },
            ..
        } => {
            let mut roles = roles.clone();
            roles.sort_unstable();
            roles.dedup();
            return Ok(Some(EventReference::Members {
                kind: EventType::MemberRolesChanged,
                group: group_ref.group.clone(),
                members: vec![(user.clone(), *number)],
                muted_until_ms: 0,
                roles,
            }));
        }
        Command::Access { change, .. } => match change {
            AccessChange::DeleteGroup { .. } => return deleted(EventType::GroupDeleted, None),
            AccessChange::DeleteChannel { channel, .. } => {
                return deleted(EventType::ChannelDeleted, Some(channel));
            }
            AccessChange::SetList { channel, .. }
            | AccessChange::LetIn { channel, .. }
            | AccessChange::PutOut { channel, .. } => Some(channel),
            AccessChange::PutUserGroup { .. }
            | AccessChange::RemoveUserGroup { .. }
            | AccessChange::Fill { .. }
            | AccessChange::TakeOut { .. }
            | AccessChange::SetDefault { .. }
            | AccessChange::SetClosed { .. } => None,
        },
        _ => match command.spec().events {
            Events::Changed(channel) => channel,
            Events::None | Events::Derived => return Ok(None),
        },
    };
    let kind = channel.map_or(EventType::GroupChanged, |_| EventType::ChannelChanged);
    Ok(Some(group(kind, group_ref.group, channel, Epoch(0))))
}

/// The events of a new group, new channels, and memberships that begin or end, in the order of the writes.
fn lifecycle_events(
    view: &dyn View,
    name: &GroupId,
    end_event: EventType,
    effects: &[Effect],
) -> Result<Vec<EventReference>, ApplyError> {
    let mut references = Vec::new();
    for effect in effects {
        let (key, value) = match effect {
            Effect::Put { key, value } => (key, Some(value)),
            Effect::Delete { key } => (key, None),
            _ => continue,
        };
        let created = match (keys::table(key), keys::member_number(key), value) {
            (keys::GROUP, _, Some(_)) if view.get(key)?.is_none() => {
                group(EventType::GroupCreated, name, None, Epoch(0))
            }
            (keys::CHANNEL, _, Some(value)) if view.get(key)?.is_none() => {
                let channel = ChannelRecord::decode(key, value)?.info.channel;
                group(EventType::ChannelCreated, name, Some(&channel), Epoch(0))
            }
            (_, Some(number), Some(value)) => {
                let user = MemberRecord::decode(key, value)?.name;
                add_member(&mut references, EventType::MemberJoined, name, (user, number));
                continue;
            }
            (_, Some(number), None) => {
                if let Some(member) = read::<MemberRecord>(view, key)? {
                    add_member(&mut references, end_event, name, (member.name, number));
                }
                continue;
            }
            _ => continue,
        };
        // A command may write a new record several times.
        if !references.contains(&created) {
            references.push(created);
        }
    }
    Ok(references)
}

/// The event of the bans that a command has written or lifted. They all have the same end.
fn ban_event(
    view: &dyn View,
    name: &GroupId,
    effects: &[Effect],
) -> Result<Option<EventReference>, ApplyError> {
    let (mut members, mut last) = (Vec::new(), None);
    for effect in effects {
        let (kind, number, ban) = match effect {
            Effect::Put { key, value } if let Some(number) = keys::banned_number(key) => {
                (EventType::MemberBanned, number, BanRecord::decode(key, value)?)
            }
            Effect::Delete { key } if let Some(number) = keys::banned_number(key) => {
                let ban: BanRecord = read_present(view, key)?;
                (
                    EventType::MemberUnbanned,
                    number,
                    BanRecord { until_ms: 0, ..ban },
                )
            }
            _ => continue,
        };
        last = Some((kind, ban.until_ms));
        members.push((ban.name, number));
    }
    Ok(last.map(|(kind, until_ms)| EventReference::Members {
        kind,
        group: name.clone(),
        members,
        muted_until_ms: until_ms,
        roles: Vec::new(),
    }))
}

/// Adds a member to the last reference if that has the same type.
fn add_member(
    references: &mut Vec<EventReference>,
    kind: EventType,
    group: &GroupId,
    member: (UserId, UserNumber),
) {
    match references.last_mut() {
        Some(EventReference::Members {
            kind: last, members, ..
        }) if *last == kind => members.push(member),
        _ => references.push(members(kind, group, member)),
    }
}

fn members(kind: EventType, group: &GroupId, member: (UserId, UserNumber)) -> EventReference {
    EventReference::Members {
        kind,
        group: group.clone(),
        members: vec![member],
        muted_until_ms: 0,
        roles: Vec::new(),
    }
}

fn group(kind: EventType, group: &GroupId, channel: Option<&ChannelId>, epoch: Epoch) -> EventReference {
    EventReference::Group {
        kind,
        group: group.clone(),
        channel: channel.cloned(),
        epoch,
    }
}
