//! The entry that added each mention of a message, so that a message notifies each audience once, however it is edited.

use std::collections::BTreeMap;

use throng_protocol::cluster::Whom;
use throng_protocol::cluster::push::Audience;
use throng_protocol::ids::Seq;
use throng_protocol::model::{EVERYONE, Level};

use crate::limits::FORMER_MENTIONS_MAX;
use crate::record::{ANYBODY, ChangedRecord, EntryRecord};

/// The current mentions of the message at `seq`, each with the entry that added it.
pub(crate) fn mentions(seq: Seq, message: &EntryRecord, changed: &ChangedRecord) -> BTreeMap<Audience, Seq> {
    let added = changed
        .mentions_added
        .iter()
        .copied()
        .chain(std::iter::repeat(seq));
    audiences(message).zip(added).collect()
}

/// Records the entry `edit` of the message at `seq`, which had the mentions `before` until then.
pub(super) fn note_edit(
    level: Level,
    (seq, message): (Seq, &EntryRecord),
    (edit, before): (Seq, &BTreeMap<Audience, Seq>),
    changed: &mut ChangedRecord,
) {
    let former = &mut changed.former_mentions;
    let find = |former: &[(u64, Seq)], audience: &Audience| {
        let mark = mark(audience);
        former
            .iter()
            .find(|(known, _)| *known == mark)
            .map(|(_, added)| *added)
    };
    let if_new = if former.len() < FORMER_MENTIONS_MAX {
        edit
    } else {
        seq
    };
    let current = Vec::from_iter(audiences(message));
    let added = |audience| before.get(audience).copied().or_else(|| find(former, audience));
    changed.mentions_added = current
        .iter()
        .map(|audience| added(audience).unwrap_or(if_new))
        .collect();
    for (audience, added) in before.iter().filter(|_| level.notifies_mentions_once()) {
        if former.len() < FORMER_MENTIONS_MAX
            && !current.contains(audience)
            && find(former, audience).is_none()
        {
            former.push((mark(audience), *added));
        }
    }
}

/// A hash instead of the name, so that an erasure need not rewrite the record.
fn mark(audience: &Audience) -> u64 {
    match audience {
        Audience::Everybody => ANYBODY,
        Audience::Role(role) => Whom::Named(&Whom::role(role.as_str())).mark(),
        Audience::UserGroup(group) => Whom::Named(&Whom::user_group(group.as_str())).mark(),
        Audience::User(user) => Whom::Named(user.as_str()).mark(),
    }
}

/// A message's mentions in their stored order, including duplicates.
fn audiences(message: &EntryRecord) -> impl Iterator<Item = Audience> {
    message.qualities.iter().flat_map(|kept| {
        let said = &kept.said.mentions;
        let roles = said.roles.iter().map(|role| match role.as_str() {
            EVERYONE => Audience::Everybody,
            _ => Audience::Role(role.clone()),
        });
        let everybody = said.all.then_some(Audience::Everybody).into_iter();
        everybody
            .chain(roles)
            .chain(said.user_groups.iter().cloned().map(Audience::UserGroup))
            .chain(said.users.iter().cloned().map(Audience::User))
    })
}
