//! The audit log of an app, newest entry first.
//!
//! Entries refer to users by number, and a second table has their names. An erasure removes only the name, so it cannot hide what staff did.

use throng_protocol::cluster::audit::{
    AUDIT_PAGE_MAX, AUDIT_PAGE_USERS, AUDIT_RETENTION_MS, AuditEntry, AuditPosition,
};
use throng_protocol::ids::AppId;

use crate::effect::Effects;
use crate::error::ApplyError;
use crate::keys;
use crate::outcome::Outcome;
use crate::record::{AuditNameRecord, AuditRecord, read, scan_values};
use crate::reply::Reply;
use crate::tombstone::is_erased;
use crate::view::View;

/// The expired entries that a write deletes. More than one, so that the log shrinks after a busy year.
const TRIM_MAX: usize = 16;

pub(super) fn write(
    view: &dyn View,
    app: &AppId,
    entry: &AuditEntry,
    now_ms: u64,
    effects: &mut Effects,
) -> Outcome {
    if let Some(at_ms) = now_ms.checked_sub(AUDIT_RETENTION_MS) {
        let (from, to) = keys::audit_entries(app, Some(AuditPosition { at_ms, id: 0 }));
        for (key, _) in view.scan(&from, &to, TRIM_MAX)? {
            effects.delete(key);
        }
    }
    let mut entry = entry.clone();
    for (number, name) in &mut entry.users {
        if let Some(user) = name.take()
            && !is_erased(view, *number)?
        {
            effects.put(keys::audit_name(app, *number), &AuditNameRecord { user });
        }
    }
    let AuditPosition { at_ms, id } = entry.position;
    effects.put(keys::audit_entry(app, !at_ms, !id), &AuditRecord { entry });
    Ok(Reply::Done)
}

/// The next page of the entries that have not expired.
pub fn audit_log(
    view: &dyn View,
    app: &AppId,
    after: Option<AuditPosition>,
    limit: u32,
    now_ms: u64,
) -> Result<Vec<AuditEntry>, ApplyError> {
    let limit = limit.min(AUDIT_PAGE_MAX) as usize;
    let (mut page, mut users) = (Vec::new(), 0);
    for AuditRecord { mut entry } in scan_values(view, keys::audit_entries(app, after), limit)? {
        if users >= AUDIT_PAGE_USERS || entry.position.at_ms < now_ms.saturating_sub(AUDIT_RETENTION_MS) {
            break;
        }
        for (number, name) in &mut entry.users {
            // The scrub of an erasure may not have reached the name yet.
            if !is_erased(view, *number)? {
                *name =
                    read::<AuditNameRecord>(view, &keys::audit_name(app, *number))?.map(|record| record.user);
            }
        }
        users += entry.users.len();
        page.push(entry);
    }
    Ok(page)
}
