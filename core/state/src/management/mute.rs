//! Mutes: until a given time, a member can read but not send.

use throng_protocol::ids::UserNumber;
use throng_protocol::model::Permissions;

use super::fence::{self, Change, Target};
use super::group;
use crate::effect::Effects;
use crate::outcome::Outcome;
use crate::record::{GroupRecord, MemberRecord, read};
use crate::{Reply, View, keys};

/// Mutes a member until `until_ms`; 0 unmutes. A no-op is answered with the version of the change that set the current value, or with the
/// group's version if the user was never muted.
pub(super) fn mute(
    view: &dyn View,
    target: &Target<'_>,
    until_ms: u64,
    by: Option<UserNumber>,
    proposed_ms: u64,
    effects: &mut Effects,
) -> Outcome {
    let Some(record) = read::<GroupRecord>(view, &keys::group(target.app, target.group))? else {
        return Err(group::unknown(target.group));
    };
    target.authorize(view, &record, by, Permissions::MUTE)?;
    let key = keys::member(target.app, target.group, target.number);
    if read::<MemberRecord>(view, &key)?.is_none_or(|member| member.name != *target.user) {
        return Err(target.not_member());
    }
    let (muted, so_far) = target
        .ledger(view)?
        .map_or((0, 0), |ledger| (ledger.muted, ledger.muted_until));
    if so_far == until_ms {
        return Ok(Reply::Fenced {
            version: if muted == 0 { record.version } else { muted },
            changed: false,
            sent: Vec::new(),
        });
    }
    let change = Change::begin(view, target, record, proposed_ms)?;
    let Some((version, sent)) = change.mute(until_ms, effects)? else {
        return Err(fence::busy(target.group));
    };
    Ok(Reply::Fenced {
        version,
        changed: true,
        sent,
    })
}
