//! Creation and deletion of apps, and key rotation. Each change is decided against the current state, so concurrent changes
//! neither overwrite each other nor bypass a guard.

use throng_protocol::cluster::{AppChange, AppOutcome};
use throng_protocol::ids::AppId;
use throng_protocol::model::AppKey;

use super::app::put_keys;
use super::{api_keys, moderation, push, query, rate_limits};
use crate::effect::Effects;
use crate::keys;
use crate::limits::REMOVED_KEYS_MAX;
use crate::outcome::{EarlyExit, Outcome};
use crate::record::AppHistoryRecord;
use crate::reply::Reply;
use crate::view::View;

pub(super) fn apply(
    view: &dyn View,
    index: u64,
    app: &AppId,
    change: &AppChange,
    effects: &mut Effects,
) -> Outcome {
    let before = query::app_history(view, app)?;
    let mut history = before.clone();
    let outcome = match query::app_keys(view, app)? {
        Some(stored) => change_existing(view, app, stored, &mut history, change, effects)?,
        None => change_missing(app, &mut history, change, effects)?,
    };
    if history.deleted && !before.deleted {
        rate_limits::remove_app(view, index, app, effects)?;
        push::remove_app(view, app, effects)?;
        moderation::remove_app(view, index, app, effects)?;
    }
    if history != before {
        effects.put(keys::app_history(app), &history);
    }
    Ok(Reply::App(outcome))
}

/// Changes an app that never existed or was deleted.
fn change_missing(
    app: &AppId,
    history: &mut AppHistoryRecord,
    change: &AppChange,
    effects: &mut Effects,
) -> Result<AppOutcome, EarlyExit> {
    Ok(match change {
        AppChange::Create { key, restore_data } if *restore_data || !history.deleted => {
            put_keys(app, std::slice::from_ref(key), effects)?;
            history.deleted = false;
            AppOutcome::Changed
        }
        _ if !history.deleted => AppOutcome::UnknownApp,
        AppChange::Delete => AppOutcome::Unchanged,
        AppChange::RemoveKey { kid, .. } => absent_outcome(&history.removed_keys, kid),
        AppChange::RemoveApiKey { kid } => absent_outcome(&history.removed_api_keys, kid),
        AppChange::Create { .. } | AppChange::AddKey(_) => AppOutcome::DeletedApp,
    })
}

fn change_existing(
    view: &dyn View,
    app: &AppId,
    mut stored: Vec<AppKey>,
    history: &mut AppHistoryRecord,
    change: &AppChange,
    effects: &mut Effects,
) -> Result<AppOutcome, EarlyExit> {
    let has_key = |kid: &str| stored.iter().any(|key| key.kid == kid);
    match change {
        AppChange::Create { key, .. } | AppChange::AddKey(key) if stored.contains(key) => {
            return Ok(AppOutcome::Unchanged);
        }
        AppChange::Create { .. } => return Ok(AppOutcome::IdInUse),
        AppChange::AddKey(key) if has_key(&key.kid) => return Ok(AppOutcome::IdInUse),
        AppChange::AddKey(key) => stored.push(key.clone()),
        AppChange::RemoveKey { kid, .. } if !has_key(kid) => {
            return Ok(absent_outcome(&history.removed_keys, kid));
        }
        AppChange::RemoveKey { even_last: false, .. } if stored.len() == 1 => return Ok(AppOutcome::LastKey),
        AppChange::RemoveKey { kid, .. } => {
            stored.retain(|key| key.kid != *kid);
            record_removal(&mut history.removed_keys, kid);
        }
        AppChange::RemoveApiKey { kid } => {
            if query::api_keys(view, app)?.iter().all(|key| key.id() != kid) {
                return Ok(absent_outcome(&history.removed_api_keys, kid));
            }
            api_keys::remove(view, app, kid, effects)?;
            record_removal(&mut history.removed_api_keys, kid);
            return Ok(AppOutcome::Changed);
        }
        AppChange::Delete => {
            for key in std::mem::take(&mut stored) {
                record_removal(&mut history.removed_keys, &key.kid);
            }
            for key in query::api_keys(view, app)? {
                record_removal(&mut history.removed_api_keys, key.id());
            }
            effects.delete(keys::api_keys(app));
            history.deleted = true;
        }
    }
    put_keys(app, &stored, effects)?;
    Ok(AppOutcome::Changed)
}

/// The outcome of removing a key that the app does not have.
fn absent_outcome(removed: &[String], kid: &str) -> AppOutcome {
    if removed.iter().any(|other| other == kid) {
        AppOutcome::Unchanged
    } else {
        AppOutcome::UnknownKey
    }
}

fn record_removal(removed: &mut Vec<String>, kid: &str) {
    removed.retain(|other| other != kid);
    if removed.len() >= REMOVED_KEYS_MAX {
        removed.remove(0);
    }
    removed.push(kid.to_owned());
}
