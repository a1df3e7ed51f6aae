//! Bans: an ordinary kick, and a record that every way into the group checks. One command does both, so log order decides a race with a
//! join. The group's message shards delete a banned user's messages; see `message/ban_scan.rs`.

use throng_protocol::cluster::bans::{BanInfo, BanPage, BanUsers};
use throng_protocol::cluster::{GroupKind, MEMBERS_PAGE_MAX};
use throng_protocol::code::Code;
use throng_protocol::ids::{GroupRef, UserNumber};
use throng_protocol::limits::DELETE_MESSAGES_S_MAX;
use throng_protocol::model::Permissions;

use super::fence::{self, Target};
use super::{attribution, group, group_deletion, kick, notifications, removal, role};
use crate::batch::Batch;
use crate::command::{BanCommand, BanOutcome};
use crate::effect::Effects;
use crate::error::ApplyError;
use crate::keys;
use crate::limits::{BANNED_NAMES_MAX, BANS_EXPIRED_MAX, NON_MEMBER_BANS_MAX};
use crate::outbox::{self, Delivery, MessageDeletion, Quota};
use crate::outcome::{EarlyExit, Outcome, Verdict, verdict};
use crate::record::{
    BanCountRecord, BanExpiryRecord, BanRecord, GroupRecord, Record as _, corrupt, has_records, read,
};
use crate::reply::Reply;
use crate::tombstone::{is_erased, redact_actor};
use crate::view::View;

/// A page of a group's bans that are in effect, for a member or the app. It examines at most `limit` records.
#[doc(hidden)]
pub fn bans(
    view: &dyn View,
    group: GroupRef<'_>,
    actor: Option<UserNumber>,
    after: UserNumber,
    limit: u32,
    now_ms: u64,
) -> Result<Verdict<BanPage>, ApplyError> {
    if let Err(refusal) = verdict(authorize(view, group, actor, Permissions::KICK))? {
        return Ok(Err(refusal));
    }
    let (from, to) = keys::bans_after(group, after);
    let limit = limit.clamp(1, MEMBERS_PAGE_MAX) as usize;
    let found = view.scan(&from, &to, limit)?;
    let mut bans = Vec::new();
    let mut last = None;
    for (key, value) in &found {
        let mut record = BanRecord::decode(key, value)?;
        last = keys::banned_number(key);
        if let Some(number) = last.filter(|_| record.is_in_effect(now_ms)) {
            redact_actor(view, record.attribution.as_mut())?;
            bans.push(BanInfo {
                user: record.name,
                number,
                until_ms: record.until_ms,
                attribution: record.attribution,
                is_locked: record.is_locked,
            });
        }
    }
    let next = last.filter(|_| found.len() == limit);
    Ok(Ok(BanPage { bans, next }))
}

/// A user's ban, if it is in effect.
#[doc(hidden)]
pub fn ban_in_effect(
    view: &dyn View,
    group: GroupRef<'_>,
    number: UserNumber,
    now_ms: u64,
) -> Result<Option<BanRecord>, ApplyError> {
    let record = read::<BanRecord>(view, &keys::ban(group, number))?;
    Ok(record.filter(|record| record.is_in_effect(now_ms)))
}

/// Whether [`BanCommand::Expire`] would find work.
#[doc(hidden)]
pub fn has_expired_bans(view: &dyn View, now_ms: u64) -> Result<bool, ApplyError> {
    has_records(view, keys::expired_bans(now_ms))
}

/// Refuses the join of a banned user.
pub(super) fn refuse_banned(
    view: &dyn View,
    group: GroupRef<'_>,
    number: UserNumber,
    now_ms: u64,
) -> Outcome<()> {
    let Some(BanRecord { name, until_ms, .. }) = ban_in_effect(view, group, number, now_ms)? else {
        return Ok(());
    };
    let text = match until_ms {
        0 => format!("{name} is banned from {}", group.group),
        _ => format!(
            "{name} is banned from {} until {until_ms} (Unix milliseconds)",
            group.group
        ),
    };
    Err(EarlyExit::refused(Code::Forbidden, text))
}

pub(super) fn apply(view: &dyn View, command: &BanCommand, effects: &mut Effects) -> Outcome {
    match command {
        BanCommand::Ban {
            app,
            group,
            request,
            proposed_ms,
        } => ban(view, GroupRef { app, group }, request, *proposed_ms, effects),
        BanCommand::Unban {
            app,
            group,
            number,
            by: actor,
            proposed_ms,
            ..
        } => {
            let group_ref = GroupRef { app, group };
            authorize(view, group_ref, *actor, Permissions::KICK)?;
            let existed = changeable_ban(view, group_ref, *number, *actor, *proposed_ms)?.is_some();
            if existed {
                remove(view, &keys::ban(group_ref, *number), effects)?;
            }
            Ok(Reply::Bans(BanOutcome::Lifted { existed }))
        }
        BanCommand::Expire { proposed_ms } => expire(view, *proposed_ms, effects),
    }
}

/// A user's ban, if it is in effect. Refuses a member if the app has locked it.
fn changeable_ban(
    view: &dyn View,
    group: GroupRef<'_>,
    number: UserNumber,
    actor: Option<UserNumber>,
    now_ms: u64,
) -> Outcome<Option<BanRecord>> {
    match ban_in_effect(view, group, number, now_ms)? {
        Some(ban) if ban.is_locked && actor.is_some() => {
            let text = format!("the app has locked the ban of {}", ban.name);
            Err(EarlyExit::refused(Code::Forbidden, text))
        }
        ban => Ok(ban),
    }
}

/// A retry writes no ban and no fence. It queues the deletion of messages again, which then finds none.
fn ban(
    view: &dyn View,
    group: GroupRef<'_>,
    request: &BanUsers,
    now_ms: u64,
    effects: &mut Effects,
) -> Outcome {
    let needed = match request.delete_messages_s {
        0 => Permissions::KICK,
        _ => Permissions::KICK.with(Permissions::DELETE),
    };
    let record = authorize(view, group, request.by, needed)?;
    validate(request, now_ms)?;
    let targets = select(view, group, &record, request)?;
    if request.by.is_some() && request.users.is_empty() {
        count_banned_name(view, group, effects)?;
    }
    let is_attributed = effects.level().attributes_sanctions();
    let mut banned = 0;
    let mut removed = 0;
    let mut last = (record.version, Vec::new());
    let mut batch = Batch::new(view, effects);
    for target in &targets {
        if is_member(&batch, group, target.number)?
            && let Reply::Fenced { version, sent, .. } =
                batch.run(|view, effects| kick::kick(view, target, None, None, now_ms, effects))?
        {
            removed += 1;
            last = (version, sent);
        }
    }
    let attribution = attribution::of_actor(view, group, request.by, &request.note)?;
    let attribution = is_attributed.then_some(attribution);
    for target in &targets {
        changeable_ban(view, group, target.number, request.by, now_ms)?;
        let new = BanRecord {
            attribution: attribution.clone(),
            is_locked: request.is_locked && request.by.is_none() && is_attributed,
            name: target.user.clone(),
            until_ms: request.until_ms,
            is_counted: request.by.is_some() && !is_member(view, group, target.number)?,
        };
        banned += u32::from(batch.run(|view, effects| put(view, group, target.number, new, effects))?);
    }
    let (version, sent) = last;
    if request.delete_messages_s > 0 {
        let from_ms = now_ms.saturating_sub(u64::from(request.delete_messages_s) * 1_000);
        // The creator's cleanup is like the app's: the creator cannot be banned, and can end any report by deleting its channel.
        let moderator = match request.by {
            Some(actor) if !role::is_creator(view, group.app, group.group, &record, actor)? => Some(actor),
            _ => None,
        };
        batch.run(|view, effects| {
            queue_deletion(view, group, (&targets, moderator), from_ms, version, effects)
        })?;
    }
    if request.is_bulk {
        batch.run(|view, effects| notifications::reset_size(view, group, effects))?;
    }
    Ok(Reply::Bans(BanOutcome::Banned {
        banned,
        removed,
        version,
        sent,
    }))
}

/// Checks that the group can have bans, and that `actor` is the app or a member with the permissions.
fn authorize(
    view: &dyn View,
    group_ref: GroupRef<'_>,
    actor: Option<UserNumber>,
    needed: Permissions,
) -> Outcome<GroupRecord> {
    let GroupRef { app, group } = group_ref;
    let record = read::<GroupRecord>(view, &keys::group(app, group))?.ok_or_else(|| group::unknown(group))?;
    if record.kind == GroupKind::Direct {
        let text = "a direct chat has no bans; block the user instead";
        return Err(EarlyExit::refused(Code::Forbidden, text));
    }
    let Some(actor) = actor else { return Ok(record) };
    let granted = role::member_permissions(view, group_ref, &record, actor)?;
    for (name, item) in Permissions::NAMES {
        if needed.has(item) && !granted.has(item) {
            let text = format!("the caller lacks the permission `{name}` in {group}");
            return Err(EarlyExit::refused(Code::Forbidden, text));
        }
    }
    Ok(record)
}

fn validate(request: &BanUsers, now_ms: u64) -> Outcome<()> {
    let users = request.users.len();
    let until_ms = request.until_ms;
    let text = if users > MEMBERS_PAGE_MAX as usize {
        format!("{users} users, {MEMBERS_PAGE_MAX} are allowed at once")
    } else if request.delete_messages_s > DELETE_MESSAGES_S_MAX {
        format!("delete_messages_s: at most {DELETE_MESSAGES_S_MAX} seconds are allowed")
    } else if until_ms != 0 && until_ms <= now_ms {
        format!("until_ms: the ban would have ended at {until_ms} (Unix milliseconds)")
    } else {
        return Ok(());
    };
    Err(EarlyExit::refused(Code::InvalidField, text))
}

/// The users to ban. Refuses the request if the caller could not kick one of them.
fn select<'a>(
    view: &dyn View,
    group: GroupRef<'a>,
    record: &GroupRecord,
    request: &'a BanUsers,
) -> Outcome<Vec<Target<'a>>> {
    let mut targets = Vec::new();
    for (user, number) in &request.users {
        let target = Target::new(group.app, group.group, user, *number);
        let cutoff = request.joined_after_ms;
        if (request.is_bulk && is_erased(view, *number)?)
            || (cutoff.is_some() && !removal::is_selected(view, &target, cutoff)?)
        {
            continue;
        }
        group::refuse_app_number(*number)?;
        group::refuse_erased(view, *number)?;
        target.authorize(view, record, request.by, Permissions::KICK)?;
        targets.push(target);
    }
    Ok(targets)
}

fn is_member(view: &dyn View, group: GroupRef<'_>, number: UserNumber) -> Result<bool, ApplyError> {
    Ok(view.get(&keys::member(group.app, group.group, number))?.is_some())
}

/// Admits the registration of an unknown name that a member is about to ban.
fn count_banned_name(view: &dyn View, group: GroupRef<'_>, effects: &mut Effects) -> Outcome<()> {
    let mut counts = check_capacity(view, group)?;
    if counts.names >= BANNED_NAMES_MAX {
        let text = format!(
            "members have banned {BANNED_NAMES_MAX} unknown names from {}; only the app's back end can ban more",
            group.group
        );
        return Err(EarlyExit::refused(Code::GroupLimit, text));
    }
    counts.names += 1;
    effects.put(keys::ban_count(group), &counts);
    Ok(())
}

/// Refuses a further counted ban at the limit.
fn check_capacity(view: &dyn View, group: GroupRef<'_>) -> Outcome<BanCountRecord> {
    let counts: BanCountRecord = read(view, &keys::ban_count(group))?.unwrap_or_default();
    if counts.bans < NON_MEMBER_BANS_MAX {
        return Ok(counts);
    }
    let text = format!(
        "members have banned {NON_MEMBER_BANS_MAX} non-members from {}; lift some of those bans first",
        group.group
    );
    Err(EarlyExit::refused(Code::GroupLimit, text))
}

/// Writes a ban, or replaces the terms of an existing one. Returns whether anything changed.
fn put(
    view: &dyn View,
    group: GroupRef<'_>,
    number: UserNumber,
    mut new: BanRecord,
    effects: &mut Effects,
) -> Outcome<bool> {
    let key = keys::ban(group, number);
    if let Some(old) = read::<BanRecord>(view, &key)? {
        if old.until_ms == new.until_ms
            && old.is_locked == new.is_locked
            && old.attribution == new.attribution
        {
            return Ok(false);
        }
        new.is_counted = old.is_counted;
        if let Some(entry) = keys::ban_expiry(&key, old.until_ms) {
            effects.delete(entry);
        }
    } else if new.is_counted {
        let mut counts = check_capacity(view, group)?;
        counts.bans += 1;
        effects.put(keys::ban_count(group), &counts);
    }
    if let Some(entry) = keys::ban_expiry(&key, new.until_ms) {
        effects.put(entry, &BanExpiryRecord {});
    }
    effects.put(key, &new);
    Ok(true)
}

/// Removes the ban under a key, if there is one, with its index entry and its part of the count.
pub(super) fn remove(view: &dyn View, key: &[u8], effects: &mut Effects) -> Outcome<()> {
    let Some(old) = read::<BanRecord>(view, key)? else {
        return Ok(());
    };
    effects.delete(key);
    if let Some(entry) = keys::ban_expiry(key, old.until_ms) {
        effects.delete(entry);
    }
    if let Some((app, group)) = &keys::group_of(key).filter(|_| old.is_counted) {
        let key = keys::ban_count(GroupRef { app, group });
        // The purge of a deleted group may have removed the count already.
        if let Some(mut counts) = read::<BanCountRecord>(view, &key)? {
            counts.bans = counts.bans.saturating_sub(1);
            effects.put(key, &counts);
        }
    }
    Ok(())
}

fn expire(view: &dyn View, now_ms: u64, effects: &mut Effects) -> Outcome {
    let (from, to) = keys::expired_bans(now_ms);
    let expired = view.scan(&from, &to, BANS_EXPIRED_MAX)?;
    let mut batch = Batch::new(view, effects);
    for (entry, _) in &expired {
        let key =
            keys::ban_of_expiry(entry).ok_or_else(|| corrupt(entry, "the key has no ban".to_owned()))?;
        batch.run(|view, effects| remove(view, &key, effects))?;
    }
    let more = expired.len() == BANS_EXPIRED_MAX;
    Ok(Reply::Purged { more })
}

/// Queues the deletion of the targets' messages for each shard with channels of the group, behind the fences that ended their memberships.
fn queue_deletion(
    view: &dyn View,
    group: GroupRef<'_>,
    (targets, moderator): (&[Target<'_>], Option<UserNumber>),
    from_ms: u64,
    version: u64,
    effects: &mut Effects,
) -> Outcome<()> {
    let mut users = Vec::new();
    for target in targets {
        // A non-member without a ledger has never been a member, and so has no messages.
        users.extend(target.ledger(view)?.map(|ledger| (target.number, ledger.fenced)));
    }
    if users.is_empty() {
        return Ok(());
    }
    let shards = group_deletion::channels_by_shard(view, group.app, group.group)?;
    for (shard, channels) in shards.into_iter().filter(|(_, channels)| !channels.is_empty()) {
        let slot = outbox::reserve_for(view, group, shard, Quota::Regular)?;
        let slot = slot.ok_or_else(|| fence::outbox_full(group.group))?;
        let deletion = MessageDeletion {
            app: group.app.clone(),
            group: group.group.clone(),
            version,
            users: users.clone(),
            from_ms,
            channels,
        };
        let delivery = match moderator.filter(|_| effects.level().cleans_up_raids()) {
            Some(moderator) => Delivery::DeleteMessagesBy(Box::new(deletion), moderator),
            None => Delivery::DeleteMessages(Box::new(deletion)),
        };
        slot.fill(delivery, effects);
    }
    Ok(())
}
