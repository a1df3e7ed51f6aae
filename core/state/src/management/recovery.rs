//! Shard recovery on a management shard, which decides the channels and their access lists.
//!
//! A message shard that is ahead of a recovered one prevails in three things: a channel stays deleted, it stays private, because its log
//! may hold private messages, and it keeps its retention, because an older and shorter one would remove messages.

use std::collections::BTreeMap;

use throng_protocol::cluster::AffectedMembers;
use throng_protocol::ids::{AppId, ChannelNumber, Epoch, GroupRef, ShardId, UserId, UserNumber};
use throng_protocol::model::{CHANNELS_PER_GROUP_MAX, Fence, FenceKind};

use super::access::AccessContext;
use super::names::Indexed;
use super::{group_deletion, roster};
use crate::batch::Batch;
use crate::command::recovery::{Reference, ReferenceContent};
use crate::error::ApplyError;
use crate::incarnation::{Incarnation, start_ms};
use crate::keys;
use crate::outbox::{Delivery, RosterChange, RosterUpdate, app_user};
use crate::outcome::Outcome;
use crate::record::delivery::Resync;
use crate::record::{
    AclEntryRecord, ChannelRecord, GroupRecord, GroupTombstone, LogRecord, NumberPoolRecord, Record as _,
    RecoveryRecord, UserRecord, increment, read,
};
use crate::resync::{self, send};
use crate::tombstone::is_erased;
use crate::view::View;

/// The tombstone from which a new group continues: above every group that a recovery of this shard may have lost.
pub(super) fn recovery_tombstone(
    view: &dyn View,
    tombstone: Option<GroupTombstone>,
) -> Result<Option<GroupTombstone>, ApplyError> {
    let tick = resync::progress(view)?.tick;
    let version = Incarnation::at(tick).first_counter();
    let epoch = Epoch(tick);
    Ok(match tombstone {
        _ if tick == 0 => tombstone,
        Some(tombstone) => Some(GroupTombstone {
            version: tombstone.version.max(version),
            epoch: tombstone.epoch.max(epoch),
        }),
        None => Some(GroupTombstone { version, epoch }),
    })
}

/// Gives up the leased user numbers, which lost commands may have issued, and moves past the ids of lost lease requests.
pub(crate) fn drop_number_pool(batch: &mut Batch<'_>, record: &mut RecoveryRecord) -> Outcome<()> {
    let old = read::<NumberPoolRecord>(batch, &keys::number_pool())?;
    let ranges = Vec::new();
    let added = Incarnation::at(record.tick).first_counter();
    if old.as_ref().is_some_and(|old| old.added >= added) {
        return Ok(());
    }
    let end = old.as_ref().map_or(0, |old| old.end);
    let unissued = old.and_then(|old| Some(old.ranges.first()?.start));
    record.lost_users_from.get_or_insert(unissued.unwrap_or(end));
    batch.put(&keys::number_pool(), &NumberPoolRecord { ranges, end, added })
}

/// Moves a group to a version and an epoch that no lost command can have issued.
pub(crate) fn advance_group(batch: &mut Batch<'_>, tick: u32, key: &[u8], value: &[u8]) -> Outcome<()> {
    let (mut group, version) = (
        GroupRecord::decode(key, value)?,
        Incarnation::at(tick).first_counter(),
    );
    if group.version >= version {
        return Ok(());
    }
    (group.version, group.fenced, group.epoch) = (version, version, group.epoch.max(Epoch(tick)));
    batch.put(key, &group)
}

/// Restores the directory entries of users that other shards know. Returns those whose names have passed to other users.
pub(crate) fn restore_users(
    batch: &mut Batch<'_>,
    users: &[(AppId, UserId, UserNumber)],
) -> Outcome<Vec<UserNumber>> {
    let mut displaced = Vec::new();
    for (app, user, number) in users {
        let key = keys::user(app, user);
        match read::<UserRecord>(batch, &key)? {
            Some(existing) if existing.number != *number => displaced.push(*number),
            None if !is_erased(batch, *number)? => batch.run(|view, effects| {
                let number = *number;
                effects.put(key, &UserRecord { number });
                Ok(Indexed { app, user, number }.register(view, None, effects)?)
            })?,
            _ => {}
        }
    }
    Ok(displaced)
}

/// Removes from a message shard the records that management lacks, and takes over those in which the message shard prevails.
pub(crate) fn reconcile(
    batch: &mut Batch<'_>,
    recovery: &RecoveryRecord,
    (peer, peer_tick): (ShardId, u32),
    references: &[Reference],
) -> Outcome<()> {
    let may_be_behind = recovery.sent.get(&peer).copied().unwrap_or_default() < recovery.tick;
    let mut logs = ChannelCache::default();
    for Reference {
        app,
        group,
        held: content,
    } in references
    {
        let group_ref = GroupRef { app, group };
        let record = read::<GroupRecord>(batch, &keys::group(app, group))?;
        let app = app.clone();
        let group = group.clone();
        match (content, record) {
            (ReferenceContent::Log(log), record) => {
                let channel = read::<ChannelRecord>(batch, &keys::channel(&app, &group, &log.info.channel))?;
                if let Some(records) = record.zip(channel.filter(|channel| channel.info == log.info)) {
                    let keeps_retention = may_be_behind && recovery.tick > peer_tick;
                    merge_log_state(batch, records, log, recovery.tick, keeps_retention)?;
                } else {
                    let channel = log.info.number;
                    let version = 0;
                    send(
                        batch,
                        peer,
                        Delivery::Delete {
                            app,
                            group,
                            channel,
                            version,
                        },
                    )?;
                    revoke_unknown_group(batch, peer, group_ref)?;
                }
            }
            (ReferenceContent::Group, _) => revoke_unknown_group(batch, peer, group_ref)?,
            (&ReferenceContent::Listed(channel, number), _)
                if batch
                    .get(&keys::acl_entry(&app, &group, channel, number))?
                    .is_none() =>
            {
                // The floor that follows takes the place of the fence.
                let kind = FenceKind::Access;
                let user = app_user(&app)?;
                let fence = Fence {
                    version: 0,
                    number,
                    kind,
                };
                send(
                    batch,
                    peer,
                    Delivery::PutOut {
                        app,
                        group,
                        channel,
                        fence,
                        user,
                        at_ms: 0,
                    },
                )?;
            }
            (ReferenceContent::Deleted(number), Some(record)) if may_be_behind => {
                if let Some(channel) = logs.of(batch, group_ref)?.remove(number) {
                    delete_channel(batch, &channel, record.epoch)?;
                }
            }
            (ReferenceContent::Listed(..) | ReferenceContent::Deleted(_), _) => {}
        }
    }
    Ok(())
}

fn merge_log_state(
    batch: &mut Batch<'_>,
    (mut group, mut channel): (GroupRecord, ChannelRecord),
    log: &LogRecord,
    tick: u32,
    keeps_retention: bool,
) -> Outcome<()> {
    let info = &log.info;
    let before = channel.clone();
    let access = &mut channel.access;
    if access.private == 0 && log.private > access.changed {
        access.private = log.private;
        access.changed = log.private;
        access.closed_ms = start_ms(tick.into());
        access.opened_before_ms = std::mem::take(&mut access.opened_ms);
        group.private += 1;
        batch.put(&keys::group(&info.app, &info.group), &group)?;
    }
    if keeps_retention && channel.decided < Incarnation::at(tick).first_counter() {
        channel.retention = log.retention;
    }
    if channel == before {
        Ok(())
    } else {
        batch.put(&keys::channel(&info.app, &info.group, &info.channel), &channel)
    }
}

/// Repeats a lost deletion. The group's epoch is above the log's already, and must not outrun the clock.
fn delete_channel(batch: &mut Batch<'_>, channel: &ChannelRecord, epoch: Epoch) -> Outcome<()> {
    let info = &channel.info;
    let at_ms = 0;
    let app = &info.app;
    let group = &info.group;
    batch.run(|view, effects| {
        let access = AccessContext {
            view,
            app,
            group,
            at_ms,
        };
        access.delete_channel(&info.channel, info.number, effects)
    })?;
    let key = keys::group(app, group);
    let record = crate::record::read_present::<GroupRecord>(batch, &key)?;
    batch.put(&key, &GroupRecord { epoch, ..record })
}

/// Voids the grants and removes the roster of a group that gets no floor from [`resend_group`].
fn revoke_unknown_group(
    batch: &mut Batch<'_>,
    peer: ShardId,
    GroupRef { app, group }: GroupRef<'_>,
) -> Outcome<()> {
    let version = match read::<GroupRecord>(batch, &keys::group(app, group))? {
        Some(_) if batch.get(&keys::group_shard(app, group, peer))?.is_some() => None,
        Some(record) => Some(record.version),
        None => recovery_tombstone(batch, read(batch, &keys::group_tombstone(app, group))?)?
            .map(|tombstone| tombstone.version),
    };
    let app = app.clone();
    let group = group.clone();
    let channels = Vec::new();
    version.map_or(Ok(()), |version| {
        send(
            batch,
            peer,
            Delivery::DeleteGroup {
                app,
                group,
                channels,
                version,
            },
        )
    })
}

/// The channels of the last group that a step has looked up by number.
#[derive(Default)]
pub(crate) struct ChannelCache {
    group: Option<keys::Key>,
    channels: BTreeMap<ChannelNumber, ChannelRecord>,
}

impl ChannelCache {
    fn of(
        &mut self,
        view: &dyn View,
        group: GroupRef<'_>,
    ) -> Outcome<&mut BTreeMap<ChannelNumber, ChannelRecord>> {
        let key = Some(keys::group(group.app, group.group));
        if self.group != key {
            self.group = key;
            self.channels = BTreeMap::new();
            let (from, to) = keys::channels(group.app, group.group);
            for (key, value) in view.scan(&from, &to, CHANNELS_PER_GROUP_MAX as usize)? {
                let channel = ChannelRecord::decode(&key, &value)?;
                self.channels.insert(channel.info.number, channel);
            }
        }
        Ok(&mut self.channels)
    }

    /// Sends a channel or an entry of its access list, if the log is on `peer`.
    pub(crate) fn resend(
        &mut self,
        batch: &mut Batch<'_>,
        peer: ShardId,
        tick: u32,
        key: &[u8],
        value: &[u8],
    ) -> Outcome<()> {
        // The records of a deleted group may still await the purge.
        let Some((app, group)) = keys::group_of(key) else {
            return Ok(());
        };
        let group_key = keys::group(&app, &group);
        let Some(mut record) = read::<GroupRecord>(batch, &group_key)? else {
            return Ok(());
        };
        if let Some((channel, user)) =
            keys::parse_acl_entry(key).filter(|_| keys::table(key) == keys::ACL_ENTRY)
        {
            let cached = self
                .of(
                    batch,
                    GroupRef {
                        app: &app,
                        group: &group,
                    },
                )?
                .get(&channel);
            if cached.is_none_or(|cached| cached.info.shard != peer) {
                return Ok(());
            }
            let members = vec![(user, AclEntryRecord::decode(key, value)?.since)];
            let version = record.version;
            return send(
                batch,
                peer,
                Delivery::LetIn {
                    app,
                    group,
                    channel,
                    members,
                    version,
                },
            );
        }
        let channel = ChannelRecord::decode(key, value)?;
        if channel.info.shard != peer {
            return Ok(());
        }
        // A later channel of the same name must continue above the log's new epoch.
        if record.epoch < Epoch(tick) {
            record.epoch = Epoch(tick);
            batch.put(&group_key, &record)?;
        }
        let log = LogRecord {
            epoch: record.epoch,
            archived: channel.archived,
            retention: channel.retention,
            private: channel.access.private,
            badges: channel.access.principals(),
            info: channel.info,
            capped: false,
            swept_index: 0,
        };
        send(batch, peer, Resync::Channel(log).into())
    }
}

/// Sends the floor and the roster of a group, if the key names `peer` as one of its shards. The floor covers every lost fence.
pub(crate) fn resend_group(batch: &mut Batch<'_>, peer: ShardId, key: &[u8]) -> Outcome<()> {
    let Some((app, group)) = keys::group_of(key).filter(|_| keys::group_shard_of(key) == Some(peer)) else {
        return Ok(());
    };
    let group_ref = GroupRef {
        app: &app,
        group: &group,
    };
    let group_key = keys::group(&app, &group);
    let Some(mut record) = read::<GroupRecord>(batch, &group_key)? else {
        return Ok(());
    };
    let version = increment(&group_key, record.version)?;
    record.version = version;
    batch.run(|_, effects| {
        effects.put(&group_key, &record);
        effects.mark_affected(group_ref.app, group_ref.group, AffectedMembers::All { version });
        Ok(())
    })?;
    let change = if record.kind.is_capped() {
        RosterChange::Cap {
            members: roster::members(batch, group_ref)?,
            channels: group_deletion::channels_by_shard(batch, group_ref.app, group_ref.group)?
                .remove(&peer)
                .unwrap_or_default(),
        }
    } else {
        RosterChange::Uncap
    };
    let update = RosterUpdate {
        app: app.clone(),
        group: group.clone(),
        version,
        change,
    };
    send(batch, peer, Delivery::Roster(update))?;
    send(batch, peer, Resync::Floor { app, group, version }.into())
}
