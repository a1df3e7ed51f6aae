//! User erasure on a management shard: the profile, memberships, the directory entry, and records that outlive memberships.

use bytes::Bytes;
use throng_protocol::cluster::{GroupKind, erased_user};
use throng_protocol::ids::{GroupId, GroupRef, UserNumber};
use throng_protocol::model::FenceKind;

use super::fence::{RightsChange, Target};
use super::{ban, membership, profile, roster};
use crate::batch::Batch;
use crate::effect::Effects;
use crate::event_log;
use crate::keys::{self, MembershipIndex};
use crate::outbox::{Quota, RosterChange};
use crate::outcome::Outcome;
use crate::record::{BanRecord, GroupRecord, LedgerRecord, Record as _, Subject, UserRecord, corrupt, read};
use crate::tombstone::{TombstonedSubject, anonymize_actor, contains_user};
use crate::view::View;

/// Removes the profiles. The tombstones prevent new ones.
pub(crate) fn remove_profiles(
    batch: &mut Batch<'_>,
    subjects: &[TombstonedSubject<'_>],
) -> Outcome<Option<Bytes>> {
    for TombstonedSubject { subject, .. } in subjects {
        batch.run(|view, effects| profile::erase_user(view, subject, effects))?;
    }
    Ok(None)
}

/// Ends the next memberships. Makes no progress while the membership index is incomplete or an outbox is full.
pub(crate) fn leave(
    batch: &mut Batch<'_>,
    subjects: &[TombstonedSubject<'_>],
    now_ms: u64,
) -> Outcome<Option<Bytes>> {
    if !membership::is_backfilled(&*batch)? {
        return Ok(Some(Bytes::new()));
    }
    let indexes = subjects
        .iter()
        .flat_map(|item| MembershipIndex::ALL.map(|index| (item.subject, index)));
    for (subject, index) in indexes {
        let (from, to) = keys::memberships_after(index, &subject.app, subject.number, None);
        while let Some((key, _)) = batch.scan(&from, &to, 1)?.pop() {
            let group = keys::membership_group(&key).and_then(|name| GroupId::new(name).ok());
            let group = group.ok_or_else(|| corrupt(&key, "the key has no valid group".to_owned()))?;
            if batch.is_full()
                || !batch.run(|view, effects| leave_group(view, subject, &group, now_ms, effects))?
            {
                return Ok(Some(Bytes::new()));
            }
        }
    }
    Ok(None)
}

/// Kicks the user under the anonymous name. Returns `false` while an outbox is full.
fn leave_group(
    view: &dyn View,
    Subject { app, number, .. }: &Subject,
    group: &GroupId,
    now_ms: u64,
    effects: &mut Effects,
) -> Outcome<bool> {
    let group_ref = GroupRef { app, group };
    let Some(record) = read::<GroupRecord>(view, &keys::group(app, group))? else {
        // The group was a super group that has been deleted, and its member records still await the purge.
        effects.delete(keys::member(app, group, *number));
        membership::end(group_ref, GroupKind::Super, *number, effects);
        return Ok(true);
    };
    let name = erased_user();
    let target = Target::new(app, group, &name, *number);
    let mut batch = Batch::new(view, effects);
    // In a direct chat, the other user's inbox row shows the erased name, so that row must be refreshed.
    if record.kind == GroupKind::Direct
        && !batch.run(|view, effects| {
            roster::try_send(
                view,
                group_ref,
                record.version,
                &RosterChange::Touch,
                Quota::WithReserve,
                effects,
            )
        })?
    {
        return Ok(false);
    }
    batch.run(|view, effects| {
        let change = RightsChange::begin(view, &target, record, now_ms)?.with_reserve();
        Ok(change.end_membership(FenceKind::Kick, effects)?.is_some())
    })
}

/// Removes the directory entries, unless a new user has the name already.
pub(crate) fn release(batch: &mut Batch<'_>, subjects: &[TombstonedSubject<'_>]) -> Outcome<Option<Bytes>> {
    for TombstonedSubject { subject, .. } in subjects {
        let key = keys::user(&subject.app, &subject.user);
        if read::<UserRecord>(&*batch, &key)?.is_some_and(|user| user.number == subject.number) {
            batch.delete(&key)?;
        }
    }
    Ok(None)
}

/// Removes a record if it is one of the users' blocks, mutes, kicks, bans or access list entries, also in a group that they had left.
/// Anonymizes an event.
pub(crate) fn scrub(
    batch: &mut Batch<'_>,
    subjects: &[TombstonedSubject<'_>],
    key: &[u8],
    value: &[u8],
) -> Outcome<()> {
    if keys::table(key) == keys::EVENT {
        return event_log::scrub(key, value, subjects)?.map_or(Ok(()), |record| batch.put(key, &record));
    }
    if !keys::references(key, value)?
        .numbers()
        .any(|number| contains_user(subjects, number))
    {
        Ok(())
    } else if matches!(keys::table(key), keys::BAN | keys::LEDGER)
        && !keys::last_number(key).is_some_and(|number| contains_user(subjects, UserNumber(number)))
    {
        anonymize_sanction(batch, key, value, subjects)
    } else if keys::table(key) == keys::BAN {
        batch.run(|view, effects| ban::remove(view, key, effects))
    } else {
        batch.delete(key)
    }
}

/// Replaces the name in a ban or a mute that an erased user has imposed. The sanction stays.
fn anonymize_sanction(
    batch: &mut Batch<'_>,
    key: &[u8],
    value: &[u8],
    subjects: &[TombstonedSubject<'_>],
) -> Outcome<()> {
    if keys::table(key) == keys::BAN {
        let mut ban = BanRecord::decode(key, value)?;
        anonymize_actor(ban.attribution.as_mut(), subjects);
        batch.put(key, &ban)
    } else {
        let mut ledger = LedgerRecord::decode(key, value)?;
        anonymize_actor(ledger.muted_by.as_deref_mut(), subjects);
        batch.put(key, &ledger)
    }
}
