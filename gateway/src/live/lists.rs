//! Live updates of channel lists (conversation lists).
//!
//! The edge tracks which sessions follow which groups, and polls each message shard once a second for all of them. It turns a
//! group's new entries into `ListNews`, encoded once for all members on whom they have the same effect. For any other change, the
//! client is notified to request some rows or its list.
//!
//! The edge holds no rows: its state grows with a session's super groups and their private channels. Capped groups are
//! updated from the user's inbox instead of by polls.
//!
//! The message shards answer the polls with the queries in `core/state/src/query/list_update.rs`.

mod app_defaults;
mod backlog;
mod budget;
mod cause;
mod delivery;
mod follower;
mod frames;
mod management;
mod outage;
mod poll;
mod recovery;
mod watch;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use throng_protocol::cluster::{Counted, Membership, UserReads, group_mark};
use throng_protocol::ids::{AppId, ChannelNumber, SessionId, ShardId};
use throng_protocol::placement::PlacementKey;
use tokio::time::Duration;

use app_defaults::AppDefaults;
pub(crate) use budget::Budget;
pub(crate) use cause::Cause;
use follower::Follower;
pub(crate) use outage::Outage;
use recovery::Recovery;
pub(crate) use watch::{ListAttempt, Notification, Revocation, Watch};

use crate::upstream::Upstream;

/// A group that sessions of this edge follow.
#[derive(Debug, Default)]
struct Followed {
    followers: BTreeMap<SessionId, Follower>,
    /// The newest version of the group that a follower has read.
    version: u64,
    /// The interval between the group's list updates, as of that version. Zero means that updates are sent after every poll.
    interval: Duration,
    /// Its management shard.
    home: Option<ShardId>,
}

/// The sessions of an edge that receive list updates.
#[derive(Debug)]
pub(crate) struct Lists {
    pub app_defaults: Arc<AppDefaults>,
    pub recovery: Recovery,
    upstream: Arc<Upstream>,
    /// Keyed by each group's mark, a 64-bit hash of its app and name.
    groups: Mutex<HashMap<u64, Followed>>,
    turns: Arc<watch::AllTurns>,
    /// The number of shard polls so far that found a change.
    polls: AtomicU64,
}

impl Lists {
    pub fn new(upstream: Arc<Upstream>, budget: Budget) -> Self {
        Self {
            app_defaults: Arc::new(AppDefaults::new(Arc::clone(&upstream))),
            recovery: Recovery::default(),
            upstream,
            groups: Mutex::default(),
            turns: Arc::new(watch::AllTurns::new(budget)),
            polls: AtomicU64::new(0),
        }
    }

    pub fn budget(&self) -> &Budget {
        &self.turns.budget
    }

    /// Creates the watch of a new session, which receives no updates yet.
    pub fn watch(&self) -> Arc<Watch> {
        Arc::new(Watch::new(Arc::clone(&self.turns)))
    }

    /// The number of shard polls so far that found a change. Read it before reading a user's groups, and pass it to [`Self::follow`].
    pub fn polls(&self) -> u64 {
        self.polls.load(Ordering::SeqCst)
    }

    /// Makes a session follow exactly `groups`. `reads` has the user's read state in their channels, and `polls` is [`Self::polls`] from
    /// before the groups were read. While a management shard is missing, the session also keeps its other groups, until fences end them.
    ///
    /// Call it under [`Watch::hold`], and before requesting unread counts from the message shards: they refuse a user who has lost
    /// access by then, and their polls report later losses.
    pub fn follow<'a>(
        &'a self,
        app: &AppId,
        groups: &[Membership],
        reads: &UserReads,
        outage: &Outage,
        polls: u64,
        (session, watch): (SessionId, &Arc<Watch>),
    ) -> Unconfirmed<'a> {
        let mut reads = reads.channels.iter();
        let (map, mut followers) = (self.upstream.current_map(), BTreeMap::new());
        for found in groups {
            let Some(open) = &found.open else { continue };
            if let Some(mut follower) = Follower::new(found.since_ms, open, &mut reads, watch) {
                // A shard that is down cannot confirm the user's access, so do not trust the access there.
                for shard in &outage.shards {
                    follower.distrust(Some(*shard));
                }
                let key = PlacementKey::Group(app, &found.group);
                let home = map.as_ref().and_then(|map| Some(map.shard_of(key)?.id));
                followers.insert(
                    group_mark(app, &found.group),
                    (follower, open.list_interval_s, home),
                );
            }
        }
        let versions = followers
            .iter()
            .map(|(mark, (follower, ..))| (*mark, follower.version));
        let mut all = self.groups.lock();
        let kept = outage.lacks_groups.then(|| watch.followed());
        let left = watch.follow(versions.chain(kept.into_iter().flatten()).collect());
        let (mut has_new, mut lost, mut widened) =
            (false, (!left.is_empty()).then_some(Cause::User), Vec::new());
        left.into_iter().for_each(|mark| leave(&mut all, mark, session));
        for (mark, (mut follower, interval_s, home)) in followers {
            let group = all.entry(mark).or_default();
            group.home = home;
            if follower.version >= group.version {
                (group.version, group.interval) = (follower.version, Duration::from_secs(interval_s.into()));
            }
            let before = group.followers.remove(&session);
            has_new |= before.as_ref().is_none_or(|before| follower.outranks(before));
            if before.as_ref().is_none_or(|before| !before.covers(&follower)) {
                widened.push(mark);
            }
            if let Some(before) = before {
                if before.outranks(&follower) {
                    lost.get_or_insert(Cause::Group);
                    watch.discard(mark);
                }
                follower.inherit(&before);
            }
            group.followers.insert(session, follower);
        }
        drop(all);
        if let Some(cause) = lost {
            // Notify now: the poll that reports the lost group or channel will no longer reach this session, and its client may hold
            // other lists that still show it.
            watch.note(cause);
        }
        if has_new && self.polls() != polls {
            // A poll has found changes since `groups` was read. A channel that was created or opened to the user in that time is neither
            // in `groups` nor in any later poll, so the client must request its list again.
            watch.note(Cause::Resync);
        }
        Unconfirmed {
            lists: self,
            session,
            marks: widened,
        }
    }

    /// Removes a session that has ended.
    pub fn leave(&self, app: &AppId, session: SessionId, watch: &Watch) {
        self.app_defaults.leave(app, session);
        self.recovery.leave(session);
        let mut all = self.groups.lock();
        let marks = watch.follow(BTreeMap::new());
        marks.into_iter().for_each(|mark| leave(&mut all, mark, session));
    }

    /// Polls until dropped. The planes are polled independently, so that an election in one does not delay the updates of the other.
    pub async fn run(&self) {
        tokio::join!(
            self.poll_news(),
            self.app_defaults.poll(),
            self.recovery.run(&self.upstream)
        );
    }

    /// Calls `action` once for each session with a follower that matches `filter`, in the group with the given mark or, for `None`, in any.
    fn notify(&self, group: Option<u64>, filter: impl Fn(&Follower) -> bool, action: impl Fn(&Watch)) {
        let watches: BTreeMap<SessionId, Arc<Watch>> = {
            let all = self.groups.lock();
            let groups: Vec<&Followed> = match group {
                Some(mark) => all.get(&mark).into_iter().collect(),
                None => all.values().collect(),
            };
            let followers = groups.into_iter().flat_map(|group| &group.followers);
            let matching = followers.filter(|(_, follower)| filter(follower));
            matching
                .map(|(session, follower)| (*session, Arc::clone(&follower.watch)))
                .collect()
        };
        watches.values().for_each(|watch| action(watch));
    }
}

/// The groups in which a session has gained access that the message shards have yet to confirm: an earlier poll may already have
/// reported a fence that ended the access. Dropping this without [`Self::confirm`] withdraws the access and the updates queued under it.
#[must_use]
pub(crate) struct Unconfirmed<'a> {
    lists: &'a Lists,
    session: SessionId,
    marks: Vec<u64>,
}

impl Unconfirmed<'_> {
    /// Confirms the access, after the shards have accepted the user's grants. Private channels that they did not count are withdrawn.
    pub fn confirm(mut self, counts: &BTreeMap<ChannelNumber, Counted>) {
        let is_closed = |channel| matches!(counts.get(&channel), None | Some(Counted::Closed));
        self.withdraw(|follower| follower.lose_private(|access| is_closed(access.channel)));
    }

    fn withdraw(&mut self, from: impl Fn(&mut Follower) -> bool) {
        if self.marks.is_empty() {
            return;
        }
        let mut all = self.lists.groups.lock();
        for mark in self.marks.drain(..) {
            let group = all.get_mut(&mark);
            if let Some(follower) = group.and_then(|group| group.followers.get_mut(&self.session))
                && from(follower)
            {
                follower.watch.discard(mark);
                follower.watch.note(Cause::Resync);
            }
        }
    }
}

impl Drop for Unconfirmed<'_> {
    fn drop(&mut self) {
        self.withdraw(|follower| {
            follower.distrust(None);
            true
        });
    }
}

fn leave(all: &mut HashMap<u64, Followed>, mark: u64, session: SessionId) {
    if let Some(group) = all.get_mut(&mark) {
        group.followers.remove(&session);
        if group.followers.is_empty() {
            all.remove(&mark);
        }
    }
}
