//! The inverted index from users to the records that refer to them, by which an erasure avoids a full scan.
//!
//! It is derived from each command's writes (change data capture), so no handler can forget it, and it covers every table whose
//! declaration says that an erasure scrubs it.
//!
//! | table | key | written | removed |
//! |---|---|---|---|
//! | `USER_RECORD` | user, key of any record but an entry | with the reference | with the reference |
//! | `USER_BLOCK` | user, channel, block of its log | by the user's first reference in the block | when the block has no entry left |
//! | `FORMER_USER` | channel, block, user | when an entry loses the user, or is deleted | with that `USER_BLOCK` record |
//!
//! Further messages of a sender in a block thus write nothing. Nothing counts them either, so a `USER_BLOCK` record outlives its
//! references, and `FORMER_USER` leads to it once the block is empty. An erasure removes both for its name.

pub(crate) mod walk;

use std::collections::{BTreeMap, BTreeSet};

use smallvec::SmallVec;
use throng_protocol::block::Block;
use throng_protocol::cluster::ERASED_NAME;
use throng_protocol::ids::{ChannelNumber, Seq, UserNumber};

use crate::effect::{Effect, Effects};
use crate::error::ApplyError;
use crate::keys::{self, Key, UserRef};
use crate::limits::FORMER_USERS_REMOVED_MIN;
use crate::record::{
    EntryRecord, EntryStamp, IndexRecord, Record as _, ReportRecord, UserBlockRecord, key_part, read,
};
use crate::view::View;

/// The number of the app, which cannot be erased.
const APP: UserRef = UserRef::Number(UserNumber(0));

/// Indexes an entry that is being appended. This is the fast path of a send, which spares [`update`] from decoding the entry again.
pub(crate) fn append(
    view: &dyn View,
    channel: ChannelNumber,
    seq: Seq,
    entry: &EntryRecord,
    effects: &mut Effects,
) -> Result<(), ApplyError> {
    for user in entry_users(entry) {
        let key = keys::user_block(&user, channel, Block::containing(seq));
        let mut exists = false;
        view.with_value(&key, &mut |_| exists = true)?;
        if !exists {
            effects.put(key, &UserBlockRecord { first: seq });
        }
    }
    Ok(())
}

/// Adds the index writes that follow from the effects of the command at log index `index`. `view` is the state before it.
pub(crate) fn update(view: &dyn View, index: u64, effects: &mut Effects) -> Result<(), ApplyError> {
    if effects.as_slice().iter().all(|effect| is_covered(effect, index)) {
        return Ok(());
    }
    let mut writer = Writer::new(view, Effects::at(effects.level()));
    // The last write of each key.
    let mut writes: BTreeMap<&[u8], Option<&[u8]>> = BTreeMap::new();
    for effect in effects.as_slice() {
        let (key, value) = match effect {
            Effect::Put { key, value } => (key, Some(&value[..])),
            Effect::Delete { key } => (key, None),
            _ => continue,
        };
        if keys::is_indexed_by_user(keys::table(key)) {
            writes.insert(key, value);
        } else if keys::table(key) == keys::USER_BLOCK {
            let record = value.map(|value| UserBlockRecord::decode(key, value));
            writer.blocks.insert(key.clone(), record.transpose()?);
        }
    }
    let mut removals: BTreeMap<ChannelNumber, Removal> = BTreeMap::new();
    for (&key, &value) in &writes {
        let Some((channel, seq)) = keys::entry_position(key) else {
            let old = if is_new(key, index) { None } else { view.get(key)? };
            update_record(key, old.as_deref(), value, &mut writer.effects)?;
            continue;
        };
        let entry = value.map(|value| EntryRecord::decode(key, value)).transpose()?;
        let users = entry.as_ref().map(entry_users).unwrap_or_default();
        writer.add_entry(channel, seq, &users)?;
        let is_deleted = entry.is_none();
        if entry.is_none_or(|entry| entry.index != index)
            && let Some(old) = read::<EntryRecord>(view, key)?
        {
            let removal = removals.entry(channel).or_default();
            let lost = entry_users(&old).into_iter().filter(|user| !users.contains(user));
            removal
                .lost
                .extend(lost.map(|user| (Block::containing(seq), user)));
            removal.deleted = removal.deleted.max(is_deleted.then_some(seq));
        }
        // Keys ascend, so an append follows the deletions of its channel.
        if !is_deleted && let Some(removal) = removals.get_mut(&channel) {
            removal.written.get_or_insert(seq);
        }
    }
    for (channel, removal) in removals {
        writer.remove(channel, removal)?;
    }
    effects.extend(writer.effects);
    Ok(())
}

/// Updates the index for a record other than an entry, whose value changes from `old` to `new`.
pub(crate) fn update_record(
    key: &[u8],
    old: Option<&[u8]>,
    new: Option<&[u8]>,
    effects: &mut Effects,
) -> Result<(), ApplyError> {
    let users = |value: Option<&[u8]>| value.map_or(Ok(BTreeSet::new()), |value| record_users(key, value));
    let (old, new) = (users(old)?, users(new)?);
    for user in old.difference(&new) {
        effects.delete(keys::user_record(user, key));
    }
    for user in new.difference(&old) {
        effects.put(keys::user_record(user, key), &IndexRecord {});
    }
    Ok(())
}

/// Removes the `USER_BLOCK` record that a `FORMER_USER` record leads to, when that is deleted. Ignores other keys.
pub(crate) fn unindex(key: &[u8], effects: &mut Effects) {
    if let Some(block) = keys::user_block_of_former(key) {
        effects.delete(block);
    }
}

/// Whether an effect leaves [`update`] nothing to do: it writes to no indexed table, or is an [`append`].
fn is_covered(effect: &Effect, index: u64) -> bool {
    match effect {
        Effect::Put { key, value } if keys::table(key) == keys::ENTRY => {
            EntryStamp::decode(key, value).is_ok_and(|stamp| stamp.index == index)
        }
        Effect::Put { key, .. } | Effect::Delete { key } => !keys::is_indexed_by_user(keys::table(key)),
        _ => true,
    }
}

/// Whether a key ends with the log index of the command that writes it, and so has no earlier value. That saves a lookup per event.
fn is_new(key: &[u8], index: u64) -> bool {
    matches!(keys::table(key), keys::EVENT | keys::MENTION | keys::USER_MENTION)
        && keys::last_number(key) == Some(index)
}

/// The sender, the targets and the mentioned users. An anonymized sender stays, because its erasure may be extended to messages.
fn entry_users(entry: &EntryRecord) -> SmallVec<UserRef, 1> {
    let mut users = SmallVec::new();
    users.extend(Some(UserRef::Number(entry.sender_number)).filter(|user| *user != APP));
    if let Some(options) = &entry.qualities {
        let names = options.said.targets.iter().chain(&options.said.mentions.users);
        let names = names.filter(|name| name.as_str() != ERASED_NAME);
        users.extend(names.map(UserRef::name));
    }
    users
}

/// The users whose erasure may change a record.
fn record_users(key: &[u8], value: &[u8]) -> Result<BTreeSet<UserRef>, ApplyError> {
    let mut users = BTreeSet::new();
    for (name, number) in keys::references(key, value)?.users {
        // An inbox names only its owner, whose erasure removes it as a whole.
        let name = name.filter(|_| keys::table(key) != keys::USER_MENTION);
        users.extend(number.map(UserRef::Number).or(name.as_ref().map(UserRef::name)));
    }
    // These numbers are not among the references, because recoveries do not read them.
    users.extend(keys::file_of(key).map(|file| UserRef::Number(file.user)));
    if keys::table(key) == keys::REPORT {
        let report = ReportRecord::decode(key, value)?;
        let numbers = report.versions.iter().map(|version| version.reporter);
        let numbers = numbers.chain(report.readers.into_iter().flatten());
        let numbers = numbers.chain(report.sender.map(|(_, number)| number));
        users.extend(numbers.map(UserRef::Number));
    }
    users.remove(&APP);
    Ok(users)
}

/// The references that one command removes from a log.
#[derive(Default)]
struct Removal {
    lost: BTreeSet<(Block, UserRef)>,
    /// The last entry that it deletes. Retention and purges delete the oldest first, so no earlier one is left.
    deleted: Option<Seq>,
    /// The first entry that it writes.
    written: Option<Seq>,
}

/// Collects the index writes of one command.
pub(crate) struct Writer<'a> {
    view: &'a dyn View,
    /// The `USER_BLOCK` records that the command has written or deleted, which the view lacks.
    blocks: BTreeMap<Key, Option<UserBlockRecord>>,
    pub(crate) effects: Effects,
}

impl<'a> Writer<'a> {
    pub(crate) fn new(view: &'a dyn View, effects: Effects) -> Self {
        let blocks = BTreeMap::new();
        Self {
            view,
            blocks,
            effects,
        }
    }

    /// Indexes a stored record, which may be in the index already.
    pub(crate) fn add(&mut self, key: &[u8], value: &[u8]) -> Result<(), ApplyError> {
        match keys::entry_position(key) {
            Some((channel, seq)) => {
                self.add_entry(channel, seq, &entry_users(&EntryRecord::decode(key, value)?))
            }
            None => update_record(key, None, Some(value), &mut self.effects),
        }
    }

    fn block(&self, key: &Key) -> Result<Option<UserBlockRecord>, ApplyError> {
        match self.blocks.get(key) {
            Some(written) => Ok(*written),
            None => read(self.view, key),
        }
    }

    fn add_entry(&mut self, channel: ChannelNumber, seq: Seq, users: &[UserRef]) -> Result<(), ApplyError> {
        for user in users {
            let key = keys::user_block(user, channel, Block::containing(seq));
            if self.block(&key)?.is_none_or(|stored| seq < stored.first) {
                let record = UserBlockRecord { first: seq };
                self.effects.put(&key, &record);
                self.blocks.insert(key, Some(record));
            }
        }
        Ok(())
    }

    /// Removes the index records of the blocks that have no entry left, and notes the lost users of the others.
    fn remove(&mut self, channel: ChannelNumber, removal: Removal) -> Result<(), ApplyError> {
        let mut first_block = Block(0);
        if let Some(deleted) = removal.deleted {
            let [from, to] = [deleted.next(), Seq(u64::MAX)].map(|seq| keys::entry(channel, seq));
            let next = self.view.scan(&from, &to, 1)?.pop();
            let next = next.map(|(key, _)| key_part(&key, keys::entry_seq, "position"));
            let first = next.transpose()?.into_iter().chain(removal.written).min();
            first_block = first.map_or(Block(u64::MAX), Block::containing);
            let (from, to) = keys::former_users_before(channel, first_block);
            let limit = FORMER_USERS_REMOVED_MIN + removal.lost.len();
            for (key, _) in self.view.scan(&from, &to, limit)? {
                unindex(&key, &mut self.effects);
                self.effects.delete(key);
            }
        }
        for (block, user) in removal.lost {
            let key = keys::user_block(&user, channel, block);
            let former = keys::former_user(channel, block, &user);
            if block < first_block {
                self.effects.delete(key);
            } else if self.block(&key)?.is_some() && self.view.get(&former)?.is_none() {
                self.effects.put(former, &IndexRecord {});
            }
        }
        Ok(())
    }
}
