//! The actors of sanctions, which bans, mutes and events record.

use throng_protocol::cluster::sanctions::{Attribution, Note};
use throng_protocol::ids::{GroupRef, UserNumber};

use super::invitation;
use crate::command::{BanCommand, JoinChange, ManagementCommand};
use crate::error::ApplyError;
use crate::keys;
use crate::record::{MemberRecord, read};
use crate::view::View;

/// The attribution of a sanction by a member, or else by the app.
pub(super) fn of_actor(
    view: &dyn View,
    group: GroupRef<'_>,
    actor: Option<UserNumber>,
    note: &Note,
) -> Result<Attribution, ApplyError> {
    let mut by = None;
    if let Some(number) = actor {
        let member = read::<MemberRecord>(view, &keys::member(group.app, group.group, number))?;
        by = member.map(|member| (member.name, number));
    }
    let note = note.clone();
    Ok(Attribution { by, note })
}

/// The attribution of a command, if it imposes or lifts a sanction, or names an inviter. `view` is the state before it.
pub(crate) fn of_command(
    view: &dyn View,
    command: &ManagementCommand,
) -> Result<Option<Attribution>, ApplyError> {
    let (app, group, actor, note) = match command {
        ManagementCommand::Kick {
            app, group, by, note, ..
        }
        | ManagementCommand::Mute {
            app, group, by, note, ..
        }
        | ManagementCommand::Bans(BanCommand::Unban {
            app, group, by, note, ..
        }) => (app, group, *by, note),
        ManagementCommand::Bans(BanCommand::Ban {
            app, group, request, ..
        }) => (app, group, request.by, &request.note),
        ManagementCommand::Remove(remove) => (&remove.app, &remove.group, None, &remove.note),
        ManagementCommand::AnnounceSuspension(announce) => {
            let note = announce.change.note.clone();
            return Ok(Some(Attribution { by: None, note }));
        }
        ManagementCommand::Joins(joins) if let JoinChange::Accept { code, .. } = &joins.change => {
            let (app, group) = (&joins.app, &joins.group);
            (
                app,
                group,
                invitation::inviter(view, GroupRef { app, group }, code)?,
                &Note::default(),
            )
        }
        _ => return Ok(None),
    };
    of_actor(view, GroupRef { app, group }, actor, note).map(Some)
}
