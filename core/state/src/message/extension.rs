//! Changes of a message's key-value extensions, and the protection of the app's keys from members.

use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelNumber, Seq, UserNumber};
use throng_protocol::limits::EXPANSION_KEYS_MAX;
use throng_protocol::model::{GrantClaims, Permissions};

use super::erase::extensions::{touched_keys, touched_since};
use crate::command::ChangeMessage;
use crate::effect::Effects;
use crate::error::ApplyError;
use crate::keys;
use crate::limits::CHANGES_SCAN_MAX;
use crate::outcome::{EarlyExit, Outcome};
use crate::record::{
    ChangeStateRecord, EntryRecord, ExtensionRecord, KeyOrigin, KeyProtection, corrupt, read,
};
use crate::view::View;

impl KeyProtection {
    /// The protection of the keys that the app sets without a lock on a message of this sender, and of those that it is sent with.
    pub(super) fn of_app_keys(sender: UserNumber) -> Self {
        match sender {
            UserNumber(0) => Self::System,
            _ => Self::Open,
        }
    }
}

/// The extensions of one message.
pub(super) struct Extensions<'a> {
    pub view: &'a dyn View,
    pub channel: ChannelNumber,
    pub seq: Seq,
    pub sender: UserNumber,
    /// The message's last change.
    pub version: Seq,
}

impl Extensions<'_> {
    pub fn get(&self, key: &str) -> Result<Option<ExtensionRecord>, ApplyError> {
        read(self.view, &keys::extension(self.channel, self.seq, key))
    }

    /// Refuses a member's change of a protected key.
    pub fn authorize(&self, key: &str, claims: &GrantClaims) -> Outcome<()> {
        let text = match self.protection(key, claims)? {
            _ if claims.number == UserNumber(0) => return Ok(()),
            KeyProtection::Locked => format!("the app has locked the key {key:?}"),
            KeyProtection::System if !claims.permissions.has(Permissions::MODIFY_OTHERS) => {
                format!("the app has set the key {key:?}; changing it needs the permission `modify_others`")
            }
            KeyProtection::System | KeyProtection::Open => return Ok(()),
        };
        Err(EarlyExit::refused(Code::Forbidden, text))
    }

    /// The current protection of a key. For one from before cluster version 5, it finds the last writer among the message's changes.
    fn protection(&self, key: &str, claims: &GrantClaims) -> Result<KeyProtection, ApplyError> {
        match self.get(key)? {
            Some(ExtensionRecord {
                origin: Some(origin), ..
            }) => return Ok(origin.protection),
            Some(_) if self.sender == UserNumber(0) => {}
            _ => return Ok(KeyProtection::Open),
        }
        let mut seq = self.version;
        for _ in 0..CHANGES_SCAN_MAX {
            let Some(change) = read::<EntryRecord>(self.view, &keys::entry(self.channel, seq))? else {
                return Ok(KeyProtection::System);
            };
            if touched_keys(self.channel, &change)?
                .iter()
                .any(|touched| touched == key)
            {
                return Ok(KeyProtection::of_app_keys(change.sender_number));
            }
            seq = change.previous_change();
        }
        // The writer is unknown. A member can still withdraw a reaction key such as `👍/ann`, in which SDKs may hash the name.
        let owner = key.split_once('/').map_or("", |(_, owner)| owner);
        Ok(if owner == claims.user.as_str() || owner.starts_with('~') {
            KeyProtection::Open
        } else {
            KeyProtection::System
        })
    }

    /// The origin of a key that `message` sets as the entry `change`.
    fn origin(&self, key: &str, message: &ChangeMessage, change: Seq) -> Result<KeyOrigin, ApplyError> {
        let current = self.protection(key, &message.claims)?;
        let protection = if message.claims.number != UserNumber(0) {
            current
        } else if message.lock.unwrap_or(current == KeyProtection::Locked) {
            KeyProtection::Locked
        } else {
            KeyProtection::of_app_keys(self.sender)
        };
        Ok(KeyOrigin { change, protection })
    }

    /// Sets and removes extensions as the entry `change`. Refused if the message would have too many.
    pub fn update(
        &self,
        (message, change): (&ChangeMessage, Seq),
        set: &[(String, String)],
        remove: &[String],
        change_state: &mut ChangeStateRecord,
        effects: &mut Effects,
    ) -> Outcome<()> {
        let before = usize::from(change_state.keys);
        let mut count = before;
        let mut bytes = u64::from(change_state.keys_bytes);
        let size = |key: &str, value: &str| (key.len() + value.len()) as u64;
        for key in remove {
            if let Some(old) = self.get(key)? {
                count = count.saturating_sub(1);
                bytes = bytes.saturating_sub(size(key, &old.value));
                effects.delete(keys::extension(self.channel, self.seq, key));
            }
        }
        for (key, value) in set {
            match self.get(key)? {
                Some(old) => bytes = bytes.saturating_sub(size(key, &old.value)),
                None => count += 1,
            }
            bytes += size(key, value);
            let record = ExtensionRecord {
                value: value.clone(),
                origin: Some(self.origin(key, message, change)?),
            };
            effects.put(keys::extension(self.channel, self.seq, key), &record);
        }
        if count > EXPANSION_KEYS_MAX {
            let text = format!("the message would have {count} keys, {EXPANSION_KEYS_MAX} are allowed");
            return Err(EarlyExit::refused(Code::ExpansionFull, text));
        }
        // A message that exceeds a lowered limit can still be changed, as long as its number of keys does not grow.
        let max = message.claims.limits.unwrap_or_default().max_extension_keys();
        if count > max && count > before {
            let text = format!("the message would have {count} keys, the group allows {max}");
            return Err(EarlyExit::refused(Code::GroupLimit, text));
        }
        let key = keys::change_state(self.channel, self.seq);
        let too_large = || corrupt(&key, "its expansion is too large".to_owned());
        change_state.keys = u16::try_from(count).map_err(|_| too_large())?;
        change_state.keys_bytes = u32::try_from(bytes).map_err(|_| too_large())?;
        Ok(())
    }
}

/// The keys that still have the value which the change at `seq` gave them.
pub(super) fn keys_set_by(
    view: &dyn View,
    channel: ChannelNumber,
    seq: Seq,
    change: &EntryRecord,
) -> Result<Vec<String>, ApplyError> {
    let mut current = Vec::new();
    let mut later = None;
    for key in touched_keys(channel, change)? {
        let Some(record) = read::<ExtensionRecord>(view, &keys::extension(channel, change.target, &key))?
        else {
            continue;
        };
        if record.origin.is_none() && later.is_none() {
            let change_state = read(view, &keys::change_state(channel, change.target))?.unwrap_or_default();
            later = Some(touched_since(view, channel, &change_state, change.index)?);
        }
        let is_overwritten = match record.origin {
            Some(origin) => origin.change != seq,
            None => later.as_ref().is_some_and(|later| later.contains(&key)),
        };
        if !is_overwritten {
            current.push(key);
        }
    }
    Ok(current)
}
