//! Server API keys of an app. They are stored as digests and added or removed individually, so concurrent
//! changes to different keys do not overwrite each other.

use throng_protocol::code::Code;
use throng_protocol::ids::AppId;
use throng_protocol::limits::NAME_BYTES_MAX;
use throng_protocol::model::ApiKey;

use super::query;
use crate::effect::Effects;
use crate::error::ApplyError;
use crate::keys;
use crate::limits::API_KEYS_MAX;
use crate::outcome::{EarlyExit, Outcome};
use crate::record::{ApiKeysRecord, read};
use crate::reply::Reply;
use crate::view::View;

/// Adds a key. Adding the same key again is a no-op, and another key with its id is refused.
pub(super) fn add(view: &dyn View, app: &AppId, key: &ApiKey, effects: &mut Effects) -> Outcome {
    if query::app_keys(view, app)?.is_none() {
        return Err(EarlyExit::refused(
            Code::AppUnknown,
            format!("there is no app {app}"),
        ));
    }
    let is_valid_byte = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_';
    let is_valid = |text: &str| (1..=NAME_BYTES_MAX).contains(&text.len()) && text.bytes().all(is_valid_byte);
    // An older release would give such a key all rights.
    let is_valid_role = |role| effects.level().audits_staff() && is_valid(role);
    if !is_valid(key.id()) || !key.role().is_none_or(is_valid_role) {
        let text = format!("the id of a key has 1 to {NAME_BYTES_MAX} letters, digits, - and _");
        return Err(EarlyExit::refused(Code::InvalidField, text));
    }
    let mut stored = stored_keys(view, app)?;
    match stored.iter().find(|other| other.id() == key.id()) {
        Some(same) if same == key => return Ok(Reply::Done),
        Some(_) => {
            let text = format!("app {app} has another key {:?}; remove that one first", key.id());
            return Err(EarlyExit::refused(Code::AlreadyExists, text));
        }
        None if stored.len() >= API_KEYS_MAX => {
            let text = format!("an app has at most {API_KEYS_MAX} keys of the Server API");
            return Err(EarlyExit::refused(Code::InvalidField, text));
        }
        None => {}
    }
    stored.push(key.clone());
    effects.put(keys::api_keys(app), &ApiKeysRecord { keys: stored });
    Ok(Reply::Done)
}

/// Removes a key. An unknown id is a no-op.
pub(super) fn remove(view: &dyn View, app: &AppId, kid: &str, effects: &mut Effects) -> Outcome {
    let mut stored = stored_keys(view, app)?;
    let before = stored.len();
    stored.retain(|key| key.id() != kid);
    if stored.len() < before {
        effects.put(keys::api_keys(app), &ApiKeysRecord { keys: stored });
    }
    Ok(Reply::Done)
}

fn stored_keys(view: &dyn View, app: &AppId) -> Result<Vec<ApiKey>, ApplyError> {
    let record = read::<ApiKeysRecord>(view, &keys::api_keys(app))?;
    Ok(record.map(|record| record.keys).unwrap_or_default())
}
