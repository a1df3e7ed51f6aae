//! Incremental updates that keep the channel lists of online users current.

use std::collections::{BTreeMap, BTreeSet};

use throng_protocol::cluster::{
    AccessLosses, ChannelUpdate, GroupUpdate, LegacyGroupUpdate, LossScope, Refusal, Reply, ReplyResult,
    RevokedUsers, RowChange, UPDATE_ENTRIES_MAX, UpdateTarget, group_hash,
};
use throng_protocol::ids::{AppId, ChannelId, ChannelNumber, GroupId, GroupRef, Seq, ShardId, UserNumber};
use throng_protocol::limits::NEWS_ITEMS_MAX;
use throng_protocol::placement::Plane;
use throng_state::query::{self, UpdateRange};
use throng_state::{ApplyError, View};
use tokio::task::yield_now;

use super::Context;
use crate::limits::LIST_UPDATE_WEIGHT_MAX;
use crate::shard::change_log::Scope;
use crate::shard::replica::Replica;

/// The number of changes that are looked up before yielding to other tasks: about a millisecond.
const CHANNELS_PER_YIELD: usize = 500;

/// The number of entries that are read before yielding to other tasks: about two milliseconds.
const ENTRIES_PER_YIELD: usize = 1_000;

/// The cost of opening a channel, in entries.
const CHANNEL_COST: usize = 20;

/// The marks (64-bit hashes) of the groups that have changed on a shard after a log index. The reply has `None` instead if the change log
/// does not cover that index.
pub(super) async fn changed_since(ctx: &Context, shard: ShardId, index: u64) -> ReplyResult {
    let replica = ctx.cluster.replica_of(shard, Plane::Message)?;
    replica.check_lease().await?;
    let (index, changes) = replica.changes().since(index);
    let groups = match changes {
        Some(changes) => Some(by_group(&replica, changes).await?.into_keys().collect()),
        None => None,
    };
    Ok(Reply::News { index, groups })
}

/// The changes to one group.
struct GroupDelta {
    app: AppId,
    group: GroupId,
    scopes: Vec<Scope>,
}

/// Groups changes by the mark (hash) of their group.
async fn by_group(replica: &Replica, changes: BTreeSet<Scope>) -> Result<BTreeMap<u64, GroupDelta>, Refusal> {
    let mut changes = changes.into_iter();
    let mut groups = BTreeMap::new();
    while changes.len() > 0 {
        let scopes: Vec<Scope> = changes.by_ref().take(CHANNELS_PER_YIELD).collect();
        let owners: Vec<_> = replica
            .read(|view| scopes.iter().map(|scope| group_of(view, scope)).collect())
            .await?;
        for (scope, owner) in scopes.into_iter().zip(owners) {
            let Some((app, group)) = owner else { continue };
            let changed = groups.entry(group_hash(&app, &group)).or_insert(GroupDelta {
                app,
                group,
                scopes: Vec::new(),
            });
            changed.scopes.push(scope);
        }
        yield_now().await;
    }
    Ok(groups)
}

/// The app and group of a change. `None` for a change in a deleted channel; the deletion is recorded as a separate change.
fn group_of(view: &dyn View, scope: &Scope) -> Result<Option<(AppId, GroupId)>, ApplyError> {
    Ok(match scope.group() {
        Ok((app, group)) => Some((app.clone(), group.clone())),
        Err(channel) => query::channel(view, channel)?.map(|info| (info.app, info.group)),
    })
}

/// The changes to some groups on a shard after the log index `since`. If the edge sets `until` (above 0), the changes end at that
/// index, and the reply is itemized (`ListUpdates` instead of `GroupNews`) if the shard's cluster version allows it.
pub(super) async fn group_updates(
    ctx: &Context,
    shard: ShardId,
    since: u64,
    until: u64,
    groups: Vec<u64>,
) -> ReplyResult {
    let replica = ctx.cluster.replica_of(shard, Plane::Message)?;
    replica.check_lease().await?;
    let (applied, changes) = replica.changes().since(since);
    let Some(changes) = changes else {
        return Ok(Reply::GroupNews {
            index: applied,
            groups: None,
        });
    };
    let index = if until > 0 { until.min(applied) } else { applied };
    let itemized = until > 0 && replica.level()?.keeps_removed_mentions();
    let mut reader = Reader {
        replica: &replica,
        since,
        until: index,
        per_channel: if itemized {
            UPDATE_ENTRIES_MAX
        } else {
            NEWS_ITEMS_MAX
        },
        weight: 0,
        work: 0,
    };
    let mut changed = by_group(&replica, changes).await?;
    let mut updates = Vec::new();
    for changed in groups.iter().filter_map(|hash| changed.remove(hash)) {
        updates.push(reader.group(changed).await?);
    }
    Ok(if itemized {
        Reply::ListUpdates {
            index,
            groups: updates.into_iter().map(|(update, _)| update).collect(),
        }
    } else {
        Reply::GroupNews {
            index,
            groups: Some(updates.into_iter().map(legacy_update).collect()),
        }
    })
}

/// Reads the updates of one reply, in short steps.
struct Reader<'a> {
    replica: &'a Replica,
    since: u64,
    until: u64,
    /// The maximum number of entries per channel.
    per_channel: usize,
    /// The [weight](ChannelUpdate::weight) of the reply so far.
    weight: usize,
    /// Entries read since other tasks last ran.
    work: usize,
}

impl Reader<'_> {
    /// A group's update, and whether its floor may have risen past losses that the update does not list.
    async fn group(
        &mut self,
        GroupDelta { app, group, scopes }: GroupDelta,
    ) -> Result<(GroupUpdate, bool), Refusal> {
        let mut channels: BTreeMap<ChannelId, ChannelUpdate> = BTreeMap::new();
        let mut refetch = BTreeSet::new();
        let mut refetch_all = false;
        for scope in scopes.iter().cloned() {
            refetch_all |= matches!(scope, Scope::Group(..));
            let update = match scope {
                Scope::Channel(channel) => self.channel(channel).await?,
                Scope::Deleted(_, _, channel, epoch) => Some(ChannelUpdate::deleted(channel, epoch)),
                Scope::Filtered(_, _, hash) => {
                    refetch.insert(hash);
                    None
                }
                Scope::Group(..) | Scope::Member(..) => None,
            };
            let Some(update) = update else { continue };
            // Of two channels with the same name, only the later is reported. If that one is private, not all members learn from it
            // that the earlier was deleted, so all must request their lists.
            let replaced = channels.remove(&update.channel);
            let (earlier, later) = match replaced {
                Some(other) if (other.epoch, other.gone) > (update.epoch, update.gone) => {
                    (Some(update), other)
                }
                other => (other, update),
            };
            refetch_all |= earlier.is_some() && later.private;
            channels.insert(later.channel.clone(), later);
        }
        let group_ref = GroupRef {
            app: &app,
            group: &group,
        };
        let (losses, is_complete) = self
            .replica
            .read(|view| query::losses_since(view, group_ref, self.since))
            .await?;
        let update = GroupUpdate {
            app,
            group,
            channels: channels.into_values().collect(),
            ask: refetch,
            all_ask: refetch_all,
            losses,
        };
        let may_hide_losses = !is_complete && may_raise_floor(&scopes, &update.channels);
        Ok((update, may_hide_losses))
    }

    /// Reads a channel's entries from the newest backwards, until the range or a limit ends.
    async fn channel(&mut self, channel: ChannelNumber) -> Result<Option<ChannelUpdate>, Refusal> {
        let mut update: Option<ChannelUpdate> = None;
        for size in read_sizes(self.per_channel) {
            let range = UpdateRange {
                since: self.since,
                until: self.until,
                through: update.as_ref().map(|update| update.from),
                limit: if self.weight < LIST_UPDATE_WEIGHT_MAX {
                    size
                } else {
                    1
                },
            };
            let Some(earlier) = self
                .replica
                .read(|view| query::channel_update(view, channel, range))
                .await?
            else {
                return Ok(None);
            };
            let has_more = earlier.truncated && range.limit > 1;
            self.weight += earlier.weight();
            self.work +=
                CHANNEL_COST + usize::try_from(earlier.head.0 - earlier.from.0).unwrap_or(ENTRIES_PER_YIELD);
            match &mut update {
                Some(update) => update.prepend(earlier),
                None => update = Some(earlier),
            }
            if self.work >= ENTRIES_PER_YIELD {
                self.work = 0;
                yield_now().await;
            }
            if !has_more {
                break;
            }
        }
        if let Some(update) = update.as_mut().filter(|update| update.truncated) {
            // The omitted entries may be replies.
            update.threads.insert(0);
        }
        Ok(update)
    }
}

/// Splits `total` entries into reads of at most [`ENTRIES_PER_YIELD`].
fn read_sizes(total: usize) -> impl Iterator<Item = usize> {
    let starts = (0..total).step_by(ENTRIES_PER_YIELD);
    starts.map(move |start| ENTRIES_PER_YIELD.min(total - start))
}

/// Whether these changes may have raised the group's fence floor. Messages never raise it; the group's first channel on the shard,
/// a fence and a deletion can.
fn may_raise_floor(scopes: &[Scope], channels: &[ChannelUpdate]) -> bool {
    scopes.iter().any(|scope| !matches!(scope, Scope::Channel(_)))
        || channels.iter().any(|channel| channel.from == Seq(0))
}

/// Converts an update to the format of wire version 10. In that format, a mention or a change in a private channel makes all
/// affected users request their lists.
fn legacy_update((update, may_hide_losses): (GroupUpdate, bool)) -> LegacyGroupUpdate {
    let mut refetch = update.ask;
    let mut refetch_all = update.all_ask;
    let mut rows = Vec::new();
    for channel in update.channels {
        let Some(row) = channel.base_row() else {
            refetch.insert(UpdateTarget::Channel(channel.number).hash_users());
            continue;
        };
        rows.push(row);
        refetch.extend(channel.new_mentions().flat_map(|mentioned| mentioned.hashes()));
        refetch.extend(channel.ask);
        refetch_all |= channel.all_ask;
    }
    LegacyGroupUpdate {
        mark: group_hash(&update.app, &update.group),
        group: update.group,
        rows,
        ask: refetch.into_iter().collect(),
        all_ask: refetch_all,
        gone: if may_hide_losses {
            RevokedUsers::All
        } else {
            departures(&update.losses)
        },
    }
}

fn departures(losses: &AccessLosses) -> RevokedUsers {
    let left = losses
        .recent
        .iter()
        .filter(|loss| loss.of == LossScope::Membership);
    if left.clone().any(|loss| loss.user == UserNumber(0)) {
        RevokedUsers::All
    } else {
        RevokedUsers::Users(left.map(|loss| (loss.user, loss.version)).collect())
    }
}

/// Notifies the online devices of users that their channel lists have changed.
pub(super) async fn notify(ctx: &Context, shard: ShardId, users: Vec<UserNumber>) -> ReplyResult {
    let replica = ctx.cluster.replica_of(shard, Plane::Session)?;
    replica.check_lease().await?;
    ctx.presence.notify_list_changed(shard, &users);
    Ok(Reply::Done)
}

/// Notifies the online devices of a user that a row has changed.
pub(super) async fn notify_row(ctx: &Context, shard: ShardId, change: RowChange) -> ReplyResult {
    let replica = ctx.cluster.replica_of(shard, Plane::Session)?;
    replica.check_lease().await?;
    ctx.presence.notify_rows_changed(shard, &[change]);
    Ok(Reply::Done)
}

#[cfg(test)]
mod tests {
    use throng_protocol::cluster::AccessLoss;
    use throng_protocol::ids::Epoch;

    use super::*;

    /// The `gone` field that an edge of wire version 10 gets for a channel update that starts after `from`, in a group with a fence floor.
    fn legacy_departures(from: u64, scopes: &[Scope], recent: Vec<AccessLoss>) -> RevokedUsers {
        let name = ChannelId::new("hall").unwrap();
        let channels = vec![ChannelUpdate::empty(name, ChannelNumber(1), Epoch(1), Seq(from))];
        let may_hide_losses = may_raise_floor(scopes, &channels);
        let update = GroupUpdate {
            app: AppId::new("app").unwrap(),
            group: GroupId::new("town").unwrap(),
            channels,
            ask: BTreeSet::new(),
            all_ask: false,
            losses: AccessLosses {
                floor: 5,
                newest: 9,
                recent,
            },
        };
        legacy_update((update, may_hide_losses)).gone
    }

    #[test]
    fn the_reads_of_a_channel_add_up_to_its_limit() {
        for limit in [NEWS_ITEMS_MAX, UPDATE_ENTRIES_MAX] {
            assert_eq!(read_sizes(limit).sum::<usize>(), limit);
        }
    }

    #[test]
    fn all_members_reload_their_lists_only_if_the_floor_may_have_risen() {
        let message = [Scope::Channel(ChannelNumber(1))];
        assert_eq!(legacy_departures(0, &message, Vec::new()), RevokedUsers::All);
        assert_eq!(
            legacy_departures(7, &message, Vec::new()),
            RevokedUsers::Users(Vec::new())
        );
        let loss = |of| AccessLoss {
            version: 9,
            user: UserNumber(3),
            of,
        };
        let recent = vec![loss(LossScope::PrivateChannels), loss(LossScope::Membership)];
        assert_eq!(
            legacy_departures(7, &message, recent),
            RevokedUsers::Users(vec![(UserNumber(3), 9)])
        );
    }
}
