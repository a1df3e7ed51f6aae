//! Queries of suspensions: on the meta shard, except where a function names another plane.

use throng_protocol::cluster::sanctions::Note;
use throng_protocol::cluster::suspensions::{Suspension, SuspensionChanges, SuspensionPage};
use throng_protocol::cluster::{MEMBERS_PAGE_MAX, erased_user};
use throng_protocol::ids::{AppId, Ts, UserNumber};

use crate::command::{AnnounceSuspension, SuspensionCleanup};
use crate::error::ApplyError;
use crate::keys;
use crate::limits::SUSPENSION_CHANGES_PAGE;
pub use crate::message::ban_scan::is_scan_target;
use crate::meta::suspensions::history;
pub use crate::meta::suspensions::last_position;
use crate::record::{SuspensionChangeRecord, SuspensionRecord, read, scan_records, scan_values};
pub use crate::suspension_cursor::cursor;
use crate::view::View;

/// A page of an app's suspensions that are in effect. It examines at most `limit` users.
pub fn list(
    view: &dyn View,
    app: &AppId,
    mut after: UserNumber,
    limit: u32,
    now_ms: u64,
) -> Result<SuspensionPage, ApplyError> {
    let mut suspensions = Vec::new();
    for _ in 0..limit.clamp(1, MEMBERS_PAGE_MAX) {
        let Some(first) =
            scan_values::<SuspensionRecord>(view, keys::suspensions_after(app, after), 1)?.pop()
        else {
            return Ok(SuspensionPage {
                suspensions,
                next: None,
            });
        };
        after = first.number;
        suspensions.extend(in_effect(view, app, after, now_ms)?);
    }
    let next = Some(after);
    Ok(SuspensionPage { suspensions, next })
}

/// A user's suspension, if it is in effect.
pub fn in_effect(
    view: &dyn View,
    app: &AppId,
    number: UserNumber,
    now_ms: u64,
) -> Result<Option<Suspension>, ApplyError> {
    let last = history(view, app, number)?
        .pop()
        .filter(|last| now_ms < last.until_ms);
    Ok(last.map(|last| Suspension {
        user: last.user,
        number,
        at_ms: last.position.millis(),
        until_ms: last.until_ms,
        note: last.note,
    }))
}

/// The entries of the change log after a position, each with its own.
fn log(view: &dyn View, after: Ts, limit: usize) -> Result<Vec<(Ts, SuspensionChangeRecord)>, ApplyError> {
    let found = scan_records(view, keys::suspension_changes_after(after), limit)?.into_iter();
    Ok(Vec::from_iter(found.map(|(key, change)| {
        (Ts(keys::last_number(&key).unwrap_or(0)), change)
    })))
}

/// A page of the change log after a position.
pub fn changes(view: &dyn View, after: Ts) -> Result<SuspensionChanges, ApplyError> {
    let found = log(view, after, SUSPENSION_CHANGES_PAGE)?;
    Ok(SuspensionChanges {
        has_more: found.len() == SUSPENSION_CHANGES_PAGE,
        changes: Vec::from_iter(
            found
                .into_iter()
                .map(|(position, change)| (position, change.number, change.until_ms)),
        ),
    })
}

/// The work that one entry of the change log causes on other shards.
#[derive(Debug)]
pub struct FollowUp {
    pub announcement: AnnounceSuspension,
    pub cleanup: Option<SuspensionCleanup>,
}

/// The work for the first entry of the change log after a position.
pub fn next_follow_up(view: &dyn View, after: Ts) -> Result<Option<FollowUp>, ApplyError> {
    let Some((position, entry)) = log(view, after, 1)?.pop() else {
        return Ok(None);
    };
    let SuspensionChangeRecord {
        app,
        number,
        until_ms,
        ..
    } = entry;
    let history = history(view, &app, number)?;
    let mut end_ms = until_ms;
    for later in history.iter().filter(|later| later.position > position) {
        if later.position.millis() <= end_ms {
            end_ms = later.until_ms.max(later.position.millis());
        }
    }
    let cleanup = entry.delete_from_ms.map(|from_ms| SuspensionCleanup {
        position,
        app: app.clone(),
        number,
        from_ms,
        until_ms: end_ms,
    });
    let stored = history.into_iter().find(|record| record.position == position);
    let change = stored.unwrap_or_else(|| SuspensionRecord {
        user: erased_user(),
        number,
        position,
        until_ms,
        note: Note::default(),
    });
    let announcement = AnnounceSuspension { app, change };
    Ok(Some(FollowUp {
        announcement,
        cleanup,
    }))
}

/// The position of the last change that deletes a user's messages; 0 for none.
pub fn last_deletion(view: &dyn View, app: &AppId, number: UserNumber) -> Result<Ts, ApplyError> {
    let history = history(view, app, number)?;
    for SuspensionRecord { position, .. } in history.into_iter().rev() {
        let change = read::<SuspensionChangeRecord>(view, &keys::suspension_change(position))?;
        if change.is_some_and(|change| change.delete_from_ms.is_some()) {
            return Ok(position);
        }
    }
    Ok(Ts(0))
}
