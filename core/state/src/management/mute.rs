//! Mutes: until a given time, a member can read, but neither send nor change the group.

use throng_protocol::cluster::sanctions::Note;
use throng_protocol::code::Code;
use throng_protocol::ids::{GroupRef, UserNumber};
use throng_protocol::model::Permissions;

use super::fence::{self, RightsChange, Target};
use super::{attribution, group};
use crate::command::{ManagementCommand as Command, author};
use crate::effect::Effects;
use crate::keys;
use crate::outcome::{EarlyExit, Outcome};
use crate::record::{GroupRecord, LedgerRecord, MemberRecord, read};
use crate::reply::Reply;
use crate::view::View;

/// Mutes a member until `until_ms`; 0 unmutes. A no-op is answered with the version of the change that set the current value, or with the
/// group's version if the user was never muted.
pub(super) fn mute(
    view: &dyn View,
    target: &Target<'_>,
    until_ms: u64,
    (actor, note): (Option<UserNumber>, &Note),
    proposed_ms: u64,
    effects: &mut Effects,
) -> Outcome {
    let Some(record) = read::<GroupRecord>(view, &keys::group(target.app, target.group))? else {
        return Err(group::unknown(target.group));
    };
    target.authorize(view, &record, actor, Permissions::MUTE)?;
    let key = keys::member(target.app, target.group, target.number);
    if read::<MemberRecord>(view, &key)?.is_none_or(|member| member.name != *target.user) {
        return Err(target.not_member());
    }
    let (muted, current) = target
        .ledger(view)?
        .map_or((0, 0), |ledger| (ledger.muted, ledger.muted_until));
    if current == until_ms {
        return Ok(Reply::Fenced {
            version: if muted == 0 { record.version } else { muted },
            changed: false,
            sent: Vec::new(),
        });
    }
    let group_ref = GroupRef {
        app: target.app,
        group: target.group,
    };
    let muted_by = Box::new(attribution::of_actor(view, group_ref, actor, note)?);
    let change = RightsChange::begin(view, target, record, proposed_ms)?;
    let Some((version, sent)) = change.mute(until_ms, muted_by, effects)? else {
        return Err(fence::outbox_full(target.group));
    };
    Ok(Reply::Fenced {
        version,
        changed: true,
        sent,
    })
}

/// Refuses a successful command with these effects if its author is muted at `now_ms`. `view` is the state before it.
///
/// A command without effects passes, so a retry from before the mute still succeeds.
pub(crate) fn refuse_muted(
    view: &dyn View,
    command: &Command,
    now_ms: u64,
    effects: &Effects,
) -> Outcome<()> {
    let applies = effects.level().restricts_muted_members() && !effects.as_slice().is_empty();
    let Some((GroupRef { app, group }, number)) = author(command).filter(|_| applies) else {
        return Ok(());
    };
    match read::<LedgerRecord>(view, &keys::ledger(app, group, number))? {
        Some(LedgerRecord {
            name, muted_until, ..
        }) if now_ms < muted_until => {
            let text = format!("{name} is muted in {group} until {muted_until} (Unix milliseconds)");
            Err(EarlyExit::refused(Code::Muted, text))
        }
        _ => Ok(()),
    }
}
