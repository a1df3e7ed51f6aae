//! A user's channel list (conversation list), in full or as an incremental sync from the client's version.
//! The number of upstream requests does not depend on how much was missed.

mod admission;
mod response;
mod rows;

use std::collections::{BTreeMap, BTreeSet};

use throng_protocol::cluster::{
    ChannelPlace, ChannelRead, Counted, Coverage, GroupDigest, HeldRows, ListOwner, ListVersion, Membership,
    Memberships, UserReads, group_asks, group_mark,
};
use throng_protocol::ids::{GroupId, ShardId};
use throng_protocol::limits::{LIST_GROUPS_MAX, LIST_ROWS_MAX};
use throng_protocol::message::{List, ListGroup, Message, ReadList};
use throng_protocol::placement::{PlacementKey, Plane};
use tokio::time::Duration;

use super::counting::{Counts, open_channels};
use super::levels::GroupLevels;
use super::memberships::Detail;
use super::requests::{Answer, Requests, carry_out};
use crate::lists::{Cause, Outage};
use crate::refused::Refused;
use crate::upstream::Deadline;
use response::{Page, changed_groups};

carry_out! {
    ReadList by read_list,
}

/// The inputs of a list, apart from the counts of the message shards.
struct ListState {
    groups: Vec<Membership>,
    /// Whether a limit omits further groups.
    is_truncated: bool,
    /// The read positions in the channels of `groups`.
    reads: UserReads,
    /// The levels of each group.
    levels: Vec<GroupLevels>,
    outage: Outage,
}

impl Requests {
    pub(super) async fn read_list(&self, read: ReadList) -> Result<Answer, Refused> {
        let by = Deadline::start();
        let watch = &self.member.watch;
        let is_general = read.only.is_empty();
        if is_general && read.live {
            // Before anything is read: what changes meanwhile is told.
            watch.begin(read.personal);
        }
        let is_live = watch.is_wanted();
        if is_general && is_live {
            self.shared
                .lists
                .follow_management(watch, read.titles || read.levels);
        }
        let _held = match is_live {
            true => Some(watch.hold().await),
            false => None,
        };
        let by = self.admit_list(&read, by).await?;
        loop {
            let list = match is_general {
                true => self.list(&read, is_live, by).await,
                false => self.named_rows(&read, by).await,
            };
            match list {
                Ok(list) => return Ok(Message::from(list).into()),
                Err(refused) => self.after(refused, by).await?,
            }
            self.readmit_list(&read, by).await?;
        }
    }

    async fn list(&self, read: &ReadList, is_live: bool, by: Deadline) -> Result<List, Refused> {
        let known = self.own_version(&read.version).unwrap_or_default();
        let (member, lists) = (&self.member, &self.shared.lists);
        let polls = lists.polls();
        let state = self.list_state(read, is_live, by).await?;
        let ListState {
            groups,
            reads,
            outage,
            ..
        } = &state;
        let (app, session, watch) = (&member.who.app, member.seat.session, &member.watch);
        if is_live {
            lists.recovery.wait_for(&outage.shards, session, watch);
        }
        // Without the user's hidden messages no follower can be built, so the session keeps those that it has.
        let follows = is_live && !outage.lacks_reads;
        let following = follows.then(|| lists.follow(app, groups, reads, outage, polls, (session, watch)));
        let digests = self.digests(groups, reads, &state.levels);
        let mut held = known.held(&digests);
        for held in &mut held {
            // Placeholders would add rows to a truncated group.
            if outage.is_partial() && *held == HeldRows::Truncated {
                *held = HeldRows::Unknown;
            }
        }
        let same = groups.iter().zip(&held);
        let same = same.filter(|(_, held)| **held != HeldRows::Unknown);
        let same: BTreeSet<&GroupId> = same.map(|(found, _)| &found.group).collect();
        // One that had come further than the shard is of another cluster.
        let knows = |read: &ChannelRead| read.changed <= known.session && known.session <= reads.index;
        let known_of = |found: &Membership, place: &ChannelPlace, read: &ChannelRead| {
            let known = known.shards.get(&place.shard).copied();
            known
                .filter(|_| same.contains(&found.group) && knows(read))
                .unwrap_or(0)
        };
        let mut asks = group_asks(groups, reads, Some(&known_of));
        asks.retain(|(shard, _)| !outage.lacks_rows(*shard));
        let counts = self.counts(asks, by).await?;
        if let Some(following) = following {
            following.confirm(&counts.channels);
        }
        if !groups.iter().all(|found| is_whole(found, &counts, outage)) {
            // The log of a new channel is about to be there.
            watch.note(Cause::User);
        }
        let changed = changed_groups(&state, &counts, &same);
        let entries = digests.into_iter().zip(held).collect();
        Ok(self.response(read, &known, &state, counts, changed, entries))
    }

    /// Fits the changed groups into a response, and issues its version. `entries` has the rows that the client held of each group.
    fn response(
        &self,
        read: &ReadList,
        known: &ListVersion,
        state: &ListState,
        counts: Counts,
        changed: Vec<ListGroup>,
        mut entries: Vec<(GroupDigest, HeldRows)>,
    ) -> List {
        let ListState { groups, outage, .. } = state;
        let now_s = response::reference_time_s(&changed, self.core_now_ms());
        let partial = outage.is_partial();
        let has_names =
            partial || !read.version.is_empty() && (known.owner().is_none() || !known.has_all(groups));
        let mut all: Vec<GroupId> = match has_names {
            true => groups.iter().map(|found| found.group.clone()).collect(),
            false => Vec::new(),
        };
        let page = Page::new(changed, &all, now_s);
        for (found, (_, held)) in groups.iter().zip(&mut entries) {
            *held = match !outage.lacks_reads && is_whole(found, &counts, outage) {
                true => page.held(&found.group, *held),
                false => HeldRows::Unknown,
            };
        }
        if partial {
            // Every page would repeat the placeholders, so there is only one, and the groups that do not fit stay stale.
            all.retain(|group| !outage.lacks_reads && !page.defers(group));
        }
        let coverage = match partial {
            false => Coverage::Complete,
            true if outage.lacks_groups || all.len() < groups.len() => Coverage::SomeGroups,
            true => Coverage::SomeShards,
        };
        let mut version = ListVersion {
            session: state.reads.index,
            // A missing shard has no index, so all its rows are sent when it is back.
            shards: counts.shards,
            groups: BTreeMap::new(),
        };
        version.record(self.list_owner(), &entries);
        version.restrict(coverage);
        List {
            request: read.request,
            version: version.encode_in(self.shared.upstream.incarnation()).into(),
            now_s,
            others: has_names && coverage != Coverage::SomeGroups,
            all,
            more: page.has_more() && !partial,
            truncated: state.is_truncated || entries.iter().any(|(_, held)| *held == HeldRows::Truncated),
            partial,
            groups: page.groups,
        }
    }

    /// The owner of the list versions of this session.
    pub(super) fn list_owner(&self) -> ListOwner {
        ListOwner::new(&self.member.who.app, self.member.who.number)
    }

    /// Decodes a version that this cluster has issued to this user. One of an older release may be another user's, so it does not count.
    fn own_version(&self, bytes: &[u8]) -> Option<ListVersion> {
        let version = ListVersion::decode_in(bytes, self.shared.upstream.incarnation())?;
        (version.owner() == Some(self.list_owner())).then_some(version)
    }

    /// Reads the management and session shards, and decides which message shards to leave out.
    async fn list_state(&self, read: &ReadList, is_live: bool, by: Deadline) -> Result<ListState, Refused> {
        let (member, upstream, with_levels) = (&self.member, &self.shared.upstream, read.levels);
        let mut outage = Outage::new(read.partial);
        let stored = async {
            let found = match read.only.is_empty() {
                true => self.all_memberships(read.titles, &mut outage, by).await?,
                false => {
                    self.named_memberships(&rows::by_group(read), read.titles, &mut outage, by)
                        .await?
                }
            };
            let map = upstream.map_by(by).await?;
            let home = map.shard_of(PlacementKey::Session(&member.who.app, &member.who.user));
            let home = home.filter(|_| !found.groups.is_empty());
            let reads = match home.is_some_and(|home| outage.skips(upstream, Plane::Session, home.id)) {
                true => UserReads::default(),
                false => {
                    if let Some(home) = home {
                        self.require_shard(read, home.id)?;
                    }
                    self.reads_with(&found.groups, with_levels, by).await?
                }
            };
            Ok::<_, Refused>((found, reads))
        };
        let app_default = async {
            if !with_levels {
                return Ok(None);
            }
            let follower = is_live.then_some((member.seat.session, &member.watch));
            Ok(self
                .shared
                .lists
                .app_defaults
                .level(&member.who.app, follower)
                .await)
        };
        let ((found, reads), app_default) = tokio::try_join!(stored, app_default)?;
        let shards: BTreeSet<ShardId> = open_channels(&found.groups).map(|place| place.shard).collect();
        for shard in shards {
            // A failure after `Lists::follow` would interrupt the session's updates from the other shards.
            if !outage.skips(upstream, Plane::Message, shard) {
                self.require_shard(read, shard)?;
            }
        }
        let now_ms = self.core_now_ms();
        if is_live && let Some(expiry_ms) = reads.settings.next_expiry(now_ms) {
            member.watch.expires_in(Duration::from_millis(expiry_ms - now_ms));
        }
        let levels = found
            .groups
            .iter()
            .map(|found| match with_levels && !outage.lacks_reads {
                true => GroupLevels::new(found, &reads.settings, app_default, now_ms),
                false => GroupLevels::default(),
            });
        let levels = levels.collect();
        Ok(ListState {
            groups: found.groups,
            is_truncated: found.more,
            reads,
            levels,
            outage,
        })
    }

    /// For each group, a digest of the state on which the client's rows depend. When it changes, the group is sent whole.
    fn digests(&self, groups: &[Membership], reads: &UserReads, levels: &[GroupLevels]) -> Vec<GroupDigest> {
        // A `MarkAllRead` that is older on one shard and newer on another moves read positions without flagging their channels as changed.
        // The indexes only grow, so their sum changes with each of them.
        let all_read = reads
            .all
            .iter()
            .fold(0_u64, |sum, (_, index)| sum.wrapping_add(*index));
        let digest = |(found, levels): (&Membership, &GroupLevels)| {
            let followed = self
                .member
                .watch
                .salt(group_mark(&self.member.who.app, &found.group));
            let version = || Some(found.open.as_ref()?.grant.read().ok()?.version);
            let salt = [followed.or_else(version).unwrap_or(0), all_read];
            let salt: Vec<u64> = salt.into_iter().chain(levels.salt()).collect();
            GroupDigest::new(found, &salt)
        };
        groups.iter().zip(levels).map(digest).collect()
    }

    /// All groups of the user with their channels, as many as a list has; with `more` if that omits any.
    async fn all_memberships(
        &self,
        titles: bool,
        outage: &mut Outage,
        by: Deadline,
    ) -> Result<Memberships, Refused> {
        let detail = if titles { Detail::Titles } else { Detail::Channels };
        let mut groups: Vec<Membership> = Vec::new();
        loop {
            let after = groups.last().map(|last| last.group.clone());
            let found = self
                .available_memberships(after, detail, LIST_GROUPS_MAX, outage, by)
                .await?;
            groups.extend(found.groups);
            let is_full = groups.len() >= LIST_GROUPS_MAX || open_channels(&groups).count() >= LIST_ROWS_MAX;
            if !found.more || is_full {
                let more = found.more || groups.len() > LIST_GROUPS_MAX;
                groups.truncate(LIST_GROUPS_MAX);
                return Ok(Memberships { groups, more });
            }
        }
    }
}

/// Whether all channels of a group were there when they were counted: the log of a new one may come later.
fn is_whole(found: &Membership, counts: &Counts, outage: &Outage) -> bool {
    let places = found.open.iter().flat_map(|open| &open.channels);
    let mut places = places.filter(|place| !outage.lacks_rows(place.shard));
    places.all(|place| !matches!(counts.channels.get(&place.number), None | Some(Counted::Closed)))
}
