//! App-wide suspensions: a short history per user, and one change log of all users.
//!
//! Core nodes and edges follow the log to enforce suspensions, management shards to record their events, and message shards to delete
//! messages. Its positions are timestamps, so they keep ascending after a recovery from an older backup.

use throng_protocol::cluster::NameDigest;
use throng_protocol::cluster::suspensions::SuspensionUpdate;
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, Ts, UserNumber};
use throng_protocol::limits::DELETE_MESSAGES_S_MAX;

use crate::effect::Effects;
use crate::error::ApplyError;
use crate::keys;
use crate::limits::SUSPENSION_HISTORY_MAX;
use crate::outcome::{EarlyExit, Outcome};
use crate::record::{
    ErasureRecord, ErasuresRecord, SuspensionChangeRecord, SuspensionRecord, read, scan_values,
};
use crate::reply::Reply;
use crate::view::View;

/// Suspends a user, or lifts the suspension. A repeat has no effects.
pub(super) fn set(view: &dyn View, update: &SuspensionUpdate, now_ms: u64, effects: &mut Effects) -> Outcome {
    let SuspensionUpdate {
        app,
        number,
        until_ms,
        ..
    } = update;
    let history = history(view, app, *number)?;
    let period_ms = u64::from(update.delete_messages_s) * 1_000;
    let delete_from_ms = (period_ms > 0).then(|| now_ms.saturating_sub(period_ms));
    let is_unchanged = match history.last().filter(|last| now_ms < last.until_ms) {
        Some(last) => {
            let change = read::<SuspensionChangeRecord>(view, &keys::suspension_change(last.position))?;
            let deleted_from_ms = change
                .and_then(|change| change.delete_from_ms)
                .unwrap_or(u64::MAX);
            let is_covered = delete_from_ms.is_none_or(|from_ms| deleted_from_ms <= from_ms);
            last.until_ms == *until_ms && last.note == update.note && is_covered
        }
        None => *until_ms == 0,
    };
    if is_unchanged {
        return Ok(Reply::Done);
    }
    validate(view, update, now_ms)?;
    if let [oldest, ..] = &history[..]
        && history.len() >= SUSPENSION_HISTORY_MAX
    {
        effects.delete(keys::suspension(app, *number, oldest.position));
        // A shard that is down may have yet to act on a deletion.
        let key = keys::suspension_change(oldest.position);
        if read::<SuspensionChangeRecord>(view, &key)?.is_some_and(|change| change.delete_from_ms.is_none()) {
            effects.delete(key);
        }
    }
    let position = last_position(view)?.advance(Ts::from_millis(now_ms));
    let record = SuspensionRecord {
        user: update.user.clone(),
        number: *number,
        position,
        until_ms: *until_ms,
        note: update.note.clone(),
    };
    let change = SuspensionChangeRecord {
        app: app.clone(),
        number: *number,
        until_ms: *until_ms,
        delete_from_ms,
    };
    effects.put(keys::suspension(app, *number, position), &record);
    effects.put(keys::suspension_change(position), &change);
    Ok(Reply::Done)
}

fn validate(view: &dyn View, update: &SuspensionUpdate, now_ms: u64) -> Outcome<()> {
    if let Some(ErasuresRecord { salt, .. }) = read(view, &keys::erasures())? {
        let key = keys::erasure(NameDigest::new(&salt, &update.app, &update.user));
        if read::<ErasureRecord>(view, &key)?.is_some_and(|erasure| erasure.number == update.number) {
            return Err(EarlyExit::refused(Code::Forbidden, "the user was erased"));
        }
    }
    let text = if let Err((field, cause)) = update.note.check() {
        format!("{field}: {cause}")
    } else if update.number == UserNumber(0) {
        "the app cannot be suspended".to_owned()
    } else if update.delete_messages_s > DELETE_MESSAGES_S_MAX {
        format!("delete_messages_s: at most {DELETE_MESSAGES_S_MAX} seconds are allowed")
    } else if (1..=now_ms).contains(&update.until_ms) {
        format!(
            "until_ms: the suspension would have ended at {} (Unix milliseconds)",
            update.until_ms
        )
    } else {
        return Ok(());
    };
    Err(EarlyExit::refused(Code::InvalidField, text))
}

/// Removes the history of an erased user. The log keeps its entries, so a waiting deletion of messages still runs.
pub(super) fn erase(view: &dyn View, app: &AppId, number: UserNumber, effects: &mut Effects) -> Outcome<()> {
    for record in history(view, app, number)? {
        effects.delete(keys::suspension(app, number, record.position));
    }
    Ok(())
}

/// A user's stored suspensions and liftings, oldest first.
pub(crate) fn history(
    view: &dyn View,
    app: &AppId,
    number: UserNumber,
) -> Result<Vec<SuspensionRecord>, ApplyError> {
    scan_values(view, keys::suspensions_of(app, number), SUSPENSION_HISTORY_MAX)
}

/// The position of the last change; 0 for none.
pub fn last_position(view: &dyn View) -> Result<Ts, ApplyError> {
    let (from, to) = keys::suspension_changes_after(Ts(0));
    let last = view.scan_back(&from, &to, 1)?.pop();
    Ok(Ts(last.and_then(|(key, _)| keys::last_number(&key)).unwrap_or(0)))
}
