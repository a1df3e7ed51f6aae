//! Erasure of key-value extensions that a user set and that name the user, such as the reaction `👍/ann`.
//!
//! Other keys stay: an extension has no owner, and a key such as `likes` is shared.

use throng_protocol::ids::{ChannelNumber, Seq};
use throng_protocol::limits::EXPANSION_KEYS_MAX;
use throng_protocol::model::EntryKind;

use crate::effect::Effects;
use crate::error::ApplyError;
use crate::keys;
use crate::limits::CHANGES_SCAN_MAX;
use crate::record::{ChangeStateRecord, EntryRecord, ExtensionRecord, Record, TouchedKeys, read};
use crate::tombstone::TombstonedSubject;
use crate::view::View;

/// Replaces a removed key in the change entry, which must still name one.
const ERASED_KEY: &str = "erased";

/// Removes the keys that `change`, an entry of the user, touched and that name the user.
pub(super) fn scrub(
    view: &dyn View,
    TombstonedSubject { subject, tombstone }: &TombstonedSubject<'_>,
    channel: ChannelNumber,
    change: &mut EntryRecord,
    effects: &mut Effects,
) -> Result<(), ApplyError> {
    let mut touched = touched_keys(channel, change)?;
    if touched.is_empty() {
        return Ok(());
    }
    let name = subject.user.as_str();
    let state_key = keys::change_state(channel, change.target);
    let before: ChangeStateRecord = read(view, &state_key)?.unwrap_or_default();
    let newer = touched_since(view, channel, &before, tombstone.index)?;
    let mut change_state = before.clone();
    for key in touched.iter().filter(|key| !newer.contains(key)) {
        let stored = keys::extension(channel, change.target, key);
        if let Some(ExtensionRecord { value, .. }) = read(view, &stored)?
            && (refers_to_user(key, name) || value == name)
        {
            effects.delete(stored);
            decrement_count(&mut change_state, key, &value);
        }
    }
    if change_state != before {
        effects.put(state_key, &change_state);
    }
    let count = touched.len();
    touched.retain(|key| !refers_to_user(key, name));
    if touched.len() < count {
        if touched.is_empty() {
            touched.push(ERASED_KEY.to_owned());
        }
        change.body = TouchedKeys { keys: touched }.encode(effects.level());
    }
    Ok(())
}

/// Removes the keys with which the user sent the message `seq` and that name the user. A key that a change touched is no longer such a key.
pub(super) fn scrub_initial(
    view: &dyn View,
    name: &str,
    channel: ChannelNumber,
    seq: Seq,
    effects: &mut Effects,
) -> Result<(), ApplyError> {
    let state_key = keys::change_state(channel, seq);
    let before: ChangeStateRecord = read(view, &state_key)?.unwrap_or_default();
    if before.keys == 0 {
        return Ok(());
    }
    let touched = touched_since(view, channel, &before, 0)?;
    let mut change_state = before.clone();
    let (from, to) = keys::extensions_after(channel, seq, "");
    for (stored, value) in view.scan(&from, &to, EXPANSION_KEYS_MAX)? {
        let ExtensionRecord { value, .. } = ExtensionRecord::decode(&stored, &value)?;
        let key = keys::extension_key(&stored).unwrap_or_default();
        if (has_word(key, name) || value == name) && !touched.iter().any(|other| other == key) {
            decrement_count(&mut change_state, key, &value);
            effects.delete(stored);
        }
    }
    if change_state != before {
        effects.put(state_key, &change_state);
    }
    Ok(())
}

fn decrement_count(change_state: &mut ChangeStateRecord, key: &str, value: &str) {
    let bytes = u32::try_from(key.len() + value.len()).unwrap_or(u32::MAX);
    change_state.keys = change_state.keys.saturating_sub(1);
    change_state.keys_bytes = change_state.keys_bytes.saturating_sub(bytes);
}

/// The keys that an entry touched; none for other kinds, for a publication, and for a tombstone of retention.
pub(in crate::message) fn touched_keys(
    channel: ChannelNumber,
    entry: &EntryRecord,
) -> Result<Vec<String>, ApplyError> {
    if entry.kind != EntryKind::Expand || entry.body.is_empty() || entry.publication().is_some() {
        return Ok(Vec::new());
    }
    Ok(TouchedKeys::decode(&keys::entry(channel, entry.target), &entry.body)?.keys)
}

/// The keys of a message that were touched after a log index: a new user of the same name may have set them.
pub(in crate::message) fn touched_since(
    view: &dyn View,
    channel: ChannelNumber,
    change_state: &ChangeStateRecord,
    index: u64,
) -> Result<Vec<String>, ApplyError> {
    let mut touched = Vec::new();
    let mut seq = change_state.version;
    for _ in 0..CHANGES_SCAN_MAX {
        let entry = read::<EntryRecord>(view, &keys::entry(channel, seq))?;
        let Some(entry) = entry.filter(|entry| entry.index > index) else {
            break;
        };
        touched.extend(touched_keys(channel, &entry)?);
        seq = entry.previous_change();
    }
    Ok(touched)
}

/// Whether a key that the user touched names the user: literally, or by the hash that SDKs put after `/~` in a reaction's key.
fn refers_to_user(key: &str, name: &str) -> bool {
    has_word(key, name) || key.contains("/~")
}

/// Whether `word` occurs in `text` with no letter or digit next to it.
fn has_word(text: &str, word: &str) -> bool {
    text.match_indices(word).any(|(index, _)| {
        !text[..index].ends_with(char::is_alphanumeric)
            && !text[index + word.len()..].starts_with(char::is_alphanumeric)
    })
}
