//! Reconciles message shards with management shards that were saved at other moments.
//!
//! Management decides which channels exist, their access lists, archiving and retention. There are two exceptions: a channel that became
//! private after management was saved stays private, because its log may already hold private messages. And a message shard that is
//! ahead keeps its retention, because an older, shorter one would remove messages.

use std::collections::{BTreeMap, BTreeSet};

use throng_protocol::ids::{AppId, ChannelNumber, Epoch, GroupId, ShardId, UserNumber};
use throng_protocol::model::{ChannelInfo, Retention};

use super::{Rebuild, ShardPair};
use crate::effect::Effects;
use crate::error::ApplyError;
use crate::limits::CHANNEL_COUNTER_BITS;
use crate::message::open::empty_tail;
use crate::message::retention::timers;
use crate::message::{files, reaction, report};
use crate::outbox::Delivery;
use crate::record::{
    AclEntryRecord, ChannelRecord, DeletedChannelsRecord, IndexRecord, LogRecord, OutboxRecord,
    OutgoingRecord, Record as _, key_part,
};
use crate::{keys, purge};

/// The channels according to both planes.
#[derive(Debug, Clone, Default)]
pub(super) struct Channels {
    managed: BTreeMap<ChannelNumber, ChannelRecord>,
    /// The members on management's access lists, with the start of each membership.
    acl: BTreeMap<ChannelNumber, Vec<(UserNumber, u64)>>,
    logs: BTreeMap<ChannelNumber, LogRecord>,
    /// The outbox records that open a log.
    opening: BTreeMap<ChannelNumber, (ShardPair, u64)>,
    /// The logs that an outbox record deletes.
    deleting: BTreeSet<ChannelNumber>,
    /// The number of private channels of each group.
    private: BTreeMap<(AppId, GroupId), u32>,
}

impl Channels {
    /// Adds a record of any table.
    pub fn add(&mut self, shard: ShardId, key: &[u8], value: &[u8]) -> Result<(), ApplyError> {
        match keys::table(key) {
            keys::CHANNEL => {
                let channel = ChannelRecord::decode(key, value)?;
                self.managed.insert(channel.info.number, channel);
            }
            keys::ACL_ENTRY => {
                let since = AclEntryRecord::decode(key, value)?.since;
                if let Some((channel, user)) = parse_acl_key(key) {
                    self.acl.entry(channel).or_default().push((user, since));
                }
            }
            keys::LOG => {
                let log = LogRecord::decode(key, value)?;
                self.logs.insert(log.info.number, log);
            }
            keys::OUTGOING => match OutgoingRecord::decode(key, value)?.delivery {
                Delivery::OpenChannel { info, .. } => {
                    let number = keys::outgoing_number(key).unwrap_or_default();
                    self.opening.insert(info.number, ((shard, info.shard), number));
                }
                Delivery::Delete { channel, .. } => self.deleting.extend([channel]),
                Delivery::DeleteGroup { channels, .. } => self.deleting.extend(channels),
                _ => {}
            },
            _ => {}
        }
        Ok(())
    }

    /// Takes the retention from each log whose shard has received more records than management has sent.
    pub fn keep_later_retention(
        &mut self,
        outboxes: &BTreeMap<ShardPair, OutboxRecord>,
        inboxes: &BTreeMap<ShardPair, u64>,
    ) {
        for (number, channel) in &mut self.managed {
            let issuer = u32::try_from(number.0 >> CHANNEL_COUNTER_BITS).unwrap_or_default();
            let pair = (ShardId(issuer), channel.info.shard);
            let is_ahead = inboxes.get(&pair).copied() > outboxes.get(&pair).map(|outbox| outbox.last);
            if let Some(log) = self.logs.get(number).filter(|_| is_ahead) {
                channel.retention = log.retention;
            }
        }
    }

    /// Decides the state of each channel, once all records are added.
    pub fn resolve(
        &mut self,
        groups: &BTreeMap<(AppId, GroupId), u64>,
        inboxes: &BTreeMap<ShardPair, u64>,
        now_ms: u64,
    ) {
        let group_of = |info: &ChannelInfo| (info.app.clone(), info.group.clone());
        // The channels of a deleted group may still await the purge.
        self.managed
            .retain(|_, channel| groups.contains_key(&group_of(&channel.info)));
        self.opening
            .retain(|_, (pair, number)| inboxes.get(pair).is_none_or(|last| *last < *number));
        for (number, ChannelRecord { info, access, .. }) in &mut self.managed {
            let private = self.logs.get(number).map_or(0, |log| log.private);
            if access.private == 0 && private > access.changed {
                access.private = private;
                access.changed = private;
                access.closed_ms = now_ms;
                access.opened_before_ms = std::mem::take(&mut access.opened_ms);
            }
            if access.private > 0 {
                *self.private.entry(group_of(info)).or_default() += 1;
            }
        }
    }

    /// The number of private channels of the group with this key.
    pub fn private_count(&self, group: &[u8]) -> u32 {
        let count = keys::group_of(group).and_then(|group| self.private.get(&group));
        count.copied().unwrap_or_default()
    }

    /// Whether management has deleted or lost the channel of any log.
    pub fn has_obsolete(&self) -> bool {
        self.logs
            .keys()
            .chain(self.opening.keys())
            .any(|log| !self.exists(*log))
    }

    /// The channels without a log, and the logs without a channel, for which no outbox record is pending.
    pub fn unmatched(&self) -> impl Iterator<Item = &ChannelNumber> {
        let logs = self
            .logs
            .keys()
            .filter(|log| !self.exists(**log) && !self.deleting.contains(log));
        logs.chain(self.managed.keys().filter(|channel| !self.has_log(**channel)))
    }

    pub fn exists(&self, channel: ChannelNumber) -> bool {
        self.managed.contains_key(&channel)
    }

    /// The members on a channel's access list, ascending, with the start of each membership.
    pub fn acl_members(&self, channel: ChannelNumber) -> &[(UserNumber, u64)] {
        self.acl.get(&channel).map_or(&[], Vec::as_slice)
    }

    /// Whether a channel's log exists, or an outbox record will open it.
    pub fn has_log(&self, channel: ChannelNumber) -> bool {
        self.logs.contains_key(&channel) || self.opening.contains_key(&channel)
    }

    /// Rewrites a record of any table that [`Rebuild::record`] does not handle itself.
    pub fn rewrite(&self, key: &[u8], value: &[u8], effects: &mut Effects) -> Result<(), ApplyError> {
        match keys::table(key) {
            keys::CHANNEL => {
                let stored = ChannelRecord::decode(key, value)?;
                if let Some(channel) = self
                    .managed
                    .get(&stored.info.number)
                    .filter(|new| **new != stored)
                {
                    effects.put(key, channel);
                }
            }
            // Written again from management's lists and members.
            keys::LOG_ACL_ENTRY | keys::ROSTER | keys::AUDIENCE | keys::JOURNAL => effects.delete(key),
            // Policies may change, so every channel gets a retention pass.
            keys::RETENTION_TIMER => effects.delete(key),
            keys::RETAINED if effects.level().schedules_retention() => {
                let channel = key_part(key, keys::retained_channel, "channel")?;
                timers::store(channel, &timers::AT_ONCE, effects);
            }
            keys::USER_BLOCK => {
                if keys::user_block_position(key).is_some_and(|(channel, _)| self.starts_again(channel)) {
                    effects.delete(key);
                }
            }
            keys::DELETED_CHANNELS => {
                let mut list = DeletedChannelsRecord::decode(key, value)?;
                list.channels.retain(|channel| !self.exists(*channel));
                if list.channels.is_empty() {
                    effects.delete(key)
                } else {
                    effects.put(key, &list)
                }
            }
            keys::CHANNEL_TOMBSTONE
                if keys::tombstoned_channel(key).is_some_and(|number| self.exists(number)) =>
            {
                effects.delete(key);
            }
            // No deletion is announced for a channel that both of its shards have lost.
            keys::LIST_SETTINGS
                if !self.exists(ChannelNumber(keys::last_number(key).unwrap_or_default())) =>
            {
                effects.delete(key);
                if let Some(entry) = keys::to_settings_index(key) {
                    effects.delete(entry);
                }
            }
            _ => self.remove_leftover(key, value, effects)?,
        }
        Ok(())
    }

    /// Whether a channel exists although its log was lost or deleted.
    fn starts_again(&self, channel: ChannelNumber) -> bool {
        self.exists(channel) && !self.has_log(channel)
    }

    /// Finishes the purge of a deleted log that starts again. Otherwise the purge would remove its new entries.
    fn remove_leftover(&self, key: &[u8], value: &[u8], effects: &mut Effects) -> Result<(), ApplyError> {
        let number = key.get(1..).and_then(<[u8]>::first_chunk);
        let channel = number.map(|number| ChannelNumber(u64::from_be_bytes(*number)));
        let Some(channel) = channel.filter(|channel| self.starts_again(*channel)) else {
            return Ok(());
        };
        files::discard(key, value, 0, effects)?;
        let ranges = keys::of_channel(channel, effects.level());
        if key.starts_with(&keys::pending_log_purge(channel))
            || ranges
                .iter()
                .any(|(from, to)| (&from[..]..&to[..]).contains(&key))
        {
            report::dequeue(key, value, effects)?;
            reaction::unindex(key, effects);
            effects.delete(key);
        }
        Ok(())
    }
}

impl Rebuild {
    /// The epoch of a log. One that awaits deletion gets the epoch before, because a channel may succeed it by name.
    pub(super) fn epoch_of(&self, log: ChannelNumber) -> Epoch {
        match self.channels.exists(log) {
            true => self.epoch,
            false => Epoch(self.incarnation.number()),
        }
    }

    /// Writes the logs of a message shard as management has them, and deletes the others.
    pub(super) fn put_logs(&self, shard: ShardId, effects: &mut Effects) {
        let channels = &self.channels;
        for log in self.logs_on(shard) {
            self.put_log(&log, effects);
        }
        let obsolete = channels.logs.values();
        let obsolete = obsolete.filter(|log| log.info.shard == shard && !channels.exists(log.info.number));
        // No command has had the log indexes just below the new incarnation's.
        for (log, index) in obsolete.zip((0..self.incarnation.first_counter()).rev()) {
            let info = &log.info;
            effects.put(keys::fences(&info.app, &info.group), &self.revoke_all_grants());
            if channels.deleting.contains(&info.number) {
                // The outbox records before the deletion need the log.
                let epoch = self.epoch_of(info.number);
                effects.put(
                    keys::log(info.number),
                    &LogRecord {
                        epoch,
                        capped: false,
                        ..log.clone()
                    },
                );
            } else {
                delete_log(info, index, effects);
            }
        }
    }

    fn put_log(&self, log: &LogRecord, effects: &mut Effects) {
        let info = &log.info;
        let number = log.info.number;
        effects.put(keys::fences(&info.app, &info.group), &self.revoke_all_grants());
        if !self.channels.has_log(number) {
            effects.put(keys::tail(number), &empty_tail(effects.level()));
        }
        if log.retention != Retention::FOREVER {
            timers::store(number, &timers::AT_ONCE, effects);
        }
        for (user, since) in self.channels.acl_members(number) {
            let key = keys::log_acl_entry(number, *user);
            effects.put(&key, &AclEntryRecord::of(*since));
            if effects.level().indexes_users() {
                effects.put(
                    keys::user_record(&keys::UserRef::Number(*user), &key),
                    &IndexRecord {},
                );
            }
        }
        effects.put(keys::log(number), log);
    }

    /// The recovered logs of a message shard, without those that an outbox record will open.
    pub(super) fn logs_on(&self, shard: ShardId) -> impl Iterator<Item = LogRecord> {
        let managed = self.channels.managed.values().map(|channel| &channel.info);
        let open = managed
            .filter(move |info| info.shard == shard && !self.channels.opening.contains_key(&info.number));
        open.filter_map(|info| self.log(info.number))
    }

    /// The recovered log of a channel, if the channel exists.
    pub(super) fn log(&self, number: ChannelNumber) -> Option<LogRecord> {
        let channel = self.channels.managed.get(&number)?;
        Some(LogRecord {
            info: channel.info.clone(),
            epoch: self.epoch,
            archived: channel.archived,
            retention: channel.retention,
            private: channel.access.private,
            badges: channel.access.principals(),
            capped: self.rosters.is_capped(&channel.info),
            swept_index: self.channels.logs.get(&number).map_or(0, |log| log.swept_index),
        })
    }
}

/// Deletes a log as a command at `index` would. The leader purges its entries later.
fn delete_log(info: &ChannelInfo, index: u64, effects: &mut Effects) {
    for key in [keys::log, keys::tail, keys::retained, keys::rewritten] {
        effects.delete(key(info.number));
    }
    if effects.level().schedules_retention() {
        timers::remove(info.number, &timers::AT_ONCE, effects);
    }
    purge::enqueue_log(info.number, &info.app, &info.group, effects);
    if effects.level().scrubs_channels() {
        let list = DeletedChannelsRecord {
            app: info.app.clone(),
            group: info.group.clone(),
            channels: vec![info.number],
        };
        effects.put(keys::deleted_channels(index), &list);
    }
}

/// The channel and the user of a key of [`keys::acl_entry`].
fn parse_acl_key(key: &[u8]) -> Option<(ChannelNumber, UserNumber)> {
    let (rest, user) = key.split_last_chunk()?;
    let channel = u64::from_be_bytes(*rest.last_chunk()?);
    Some((ChannelNumber(channel), UserNumber(u64::from_be_bytes(*user))))
}
