//! The requests and the arithmetic of a user's unread counts, shared by the Server API, the badges of pushes and the list of a user's threads.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::threads::ThreadUnread;
use super::typed::rpc;
use super::{
    ChannelLocation, ChannelPrefs, ChannelUnread, GroupUnreadQuery, Membership, ReadUpTo, Request, Rpc,
    ShardRequest, UNREAD_CHANNELS_MAX, UnreadResult, UserReads, UserRequest, unread_queries,
};
use crate::frames::listing::{ListRow, RowLevel};
use crate::frames::message::UserThread;
use crate::model::ids::{AppId, ChannelNumber, GroupId, Position, ShardId, UserId, UserNumber};
use crate::model::limits::THREADS_PER_PAGE_MAX;
use crate::model::notify::{EffectiveLevel, NotifyLevel};

type CountRpc = Rpc<(u64, Vec<UnreadResult>)>;

/// Counts a user's unread messages in one page of groups, without IO. The caller executes the [read requests](Self::read_requests)
/// in order, then the [count requests](Self::count_requests), and gets the [rows](Self::rows).
#[derive(Debug)]
pub struct UnreadTally<'a> {
    groups: &'a [Membership],
    channels: Vec<ChannelNumber>,
    reads: UserReads,
    counts: BTreeMap<ChannelNumber, UnreadResult>,
}

impl<'a> UnreadTally<'a> {
    /// A tally of the channels that the user may read in these groups.
    pub fn new(groups: &'a [Membership]) -> Self {
        let access = groups.iter().filter_map(|membership| membership.open.as_ref());
        let channels = access.flat_map(|access| access.channels.iter().map(|location| location.number));
        Self {
            groups,
            channels: channels.collect(),
            reads: UserReads::default(),
            counts: BTreeMap::new(),
        }
    }

    /// The requests for the user's read positions and settings.
    pub fn read_requests(&self, app: &AppId, user: &UserId, number: UserNumber) -> Vec<Request> {
        let rpcs = self.read_rpcs(app, user, number).into_iter();
        rpcs.map(Rpc::into_request).collect()
    }

    /// [`Self::read_requests`] with their response type.
    #[doc(hidden)]
    pub fn read_rpcs(&self, app: &AppId, user: &UserId, number: UserNumber) -> Vec<Rpc<UserReads>> {
        let names: Vec<GroupId> = self
            .groups
            .iter()
            .map(|membership| membership.group.clone())
            .collect();
        let request = |channels: &[ChannelNumber]| {
            rpc!(UserRequest::Reads {
                app: app.clone(),
                user: user.clone(),
                channels: channels.to_vec(),
                settings: Some((number, names.clone())),
            })
        };
        self.channels.chunks(UNREAD_CHANNELS_MAX).map(request).collect()
    }

    /// Adds the reply to the next read request.
    pub fn add_reads(&mut self, reads: UserReads) {
        (self.reads.all, self.reads.settings) = (reads.all, reads.settings);
        self.reads.channels.extend(reads.channels);
    }

    /// The requests to the message shards, each with the channels of its counts.
    pub fn count_requests(&self) -> Vec<(Vec<ChannelNumber>, Request)> {
        let rpcs = self.count_rpcs().into_iter();
        rpcs.map(|(channels, rpc)| (channels, rpc.into_request()))
            .collect()
    }

    /// [`Self::count_requests`] with their response type.
    #[doc(hidden)]
    pub fn count_rpcs(&self) -> Vec<(Vec<ChannelNumber>, CountRpc)> {
        let mut requests = Vec::new();
        for (shard, groups) in self.queries() {
            let queries = groups.iter().flat_map(|group| &group.channels);
            let channels = queries.map(|query| query.channel).collect();
            requests.push((channels, rpc!(ShardRequest::Unread { groups }).to(shard)));
        }
        requests
    }

    /// The queries of [`Self::count_requests`], by shard.
    #[doc(hidden)]
    pub fn queries(&self) -> Vec<(ShardId, Vec<GroupUnreadQuery>)> {
        let mut queries = unread_queries(self.groups, &self.reads, None);
        let groups = queries.iter_mut().flat_map(|(_, groups)| groups);
        for query in groups.flat_map(|group| &mut group.channels) {
            query.threads = true;
        }
        queries
    }

    /// Adds the counts of some channels.
    pub fn add_counts(&mut self, counts: impl IntoIterator<Item = (ChannelNumber, UnreadResult)>) {
        self.counts.extend(counts);
    }

    /// The rows that the user's list shows, by group and name. [`RowLevel::badge`] is a row's share of the badge count.
    pub fn rows(
        &self,
        app_default: Option<NotifyLevel>,
        now_ms: u64,
    ) -> Vec<(&'a GroupId, ListRow, RowLevel)> {
        let shown = self
            .channels(app_default, now_ms)
            .filter(|channel| !channel.is_hidden());
        let row = |channel: CountedChannel<'a, '_>| {
            let row = (channel.unread).list_row(channel.location, channel.prefs, ReadUpTo::default());
            (
                channel.group,
                row,
                RowLevel::new(channel.level, channel.unread.named),
            )
        };
        shown.map(row).collect()
    }

    /// The sums over the user's threads.
    pub fn thread_totals(&self, app_default: Option<NotifyLevel>, now_ms: u64) -> ThreadTotals {
        let mut totals = ThreadTotals::default();
        for channel in self.channels(app_default, now_ms) {
            for thread in &channel.unread.threads {
                totals.unread += u64::from(thread.unread);
                totals.mentions += u64::from(thread.counts.mentions);
                totals.badge += u64::from(thread.counts.badge(channel.level.level));
                // An app that shows no threads offers no way to read a hidden channel.
                if !channel.is_hidden() {
                    totals.badge_until_channel_read +=
                        u64::from(thread.since_channel_read.badge(channel.level.level));
                }
            }
        }
        totals
    }

    /// The user's threads in the first groups, as many as fit into a page. If groups are left out, it also returns the last one covered.
    pub fn threads(
        &self,
        app_default: Option<NotifyLevel>,
        now_ms: u64,
    ) -> (Vec<UserThread>, Option<GroupId>) {
        let mut by_group = BTreeMap::<&GroupId, Vec<UserThread>>::new();
        for channel in self.channels(app_default, now_ms) {
            let threads = channel.unread.threads.iter().map(|thread| channel.thread(thread));
            by_group.entry(channel.group).or_default().extend(threads);
        }
        let (mut page, mut last) = (Vec::new(), None);
        for (group, mut threads) in by_group {
            threads.sort_unstable_by_key(|thread| Reverse((thread.unread > 0, thread.last_reply_ms)));
            threads.truncate(THREADS_PER_PAGE_MAX);
            if page.len() + threads.len() > THREADS_PER_PAGE_MAX {
                return (page, last);
            }
            page.extend(threads);
            last = Some(group.clone());
        }
        (page, None)
    }

    /// The channels that were counted, by group and name.
    fn channels(
        &self,
        app_default: Option<NotifyLevel>,
        now_ms: u64,
    ) -> impl Iterator<Item = CountedChannel<'a, '_>> {
        let groups = self.groups.iter();
        let groups = groups.filter_map(|membership| Some((&membership.group, membership.open.as_ref()?)));
        let channels = groups.flat_map(|(group, access)| {
            access
                .channels
                .iter()
                .map(move |location| (group, access, location))
        });
        channels
            .enumerate()
            .filter_map(move |(index, (group, access, location))| {
                let Some(UnreadResult::Unread(unread)) = self.counts.get(&location.number) else {
                    return None;
                };
                let settings = &self.reads.settings;
                let preferences =
                    settings.preferences(app_default, (group, &access.defaults), Some(location.number));
                Some(CountedChannel {
                    group,
                    location,
                    prefs: self
                        .reads
                        .channels
                        .get(index)
                        .map(|read| read.kept)
                        .unwrap_or_default(),
                    level: preferences.level(now_ms, None),
                    unread,
                })
            })
    }
}

/// The sums over a user's threads.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ThreadTotals {
    /// The unread replies.
    pub unread: u64,
    /// The unread thread-only replies that mention the user.
    pub mentions: u64,
    /// Their share of the badge count of an app that shows the user's threads.
    pub badge: u64,
    /// The share for other apps, which reading the channel clears too.
    pub badge_until_channel_read: u64,
}

/// A channel with the user's settings and counts.
struct CountedChannel<'a, 'b> {
    group: &'a GroupId,
    location: &'a ChannelLocation,
    prefs: ChannelPrefs,
    level: EffectiveLevel,
    unread: &'b ChannelUnread,
}

impl CountedChannel<'_, '_> {
    fn is_hidden(&self) -> bool {
        self.unread.is_hidden(self.prefs)
    }

    fn thread(&self, thread: &ThreadUnread) -> UserThread {
        UserThread {
            group: self.group.clone(),
            channel: self.location.channel.clone(),
            root: Position {
                epoch: self.unread.epoch,
                seq: thread.root,
            },
            following: thread.following,
            last_reply: thread.last_reply,
            last_reply_ms: thread.last_reply_ms,
            first_unread: thread.first_unread,
            unread: thread.unread,
            mentions: thread.counts.mentions,
            badge: thread.counts.badge(self.level.level),
        }
    }
}
