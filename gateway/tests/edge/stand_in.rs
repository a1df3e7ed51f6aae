//! The fixture: an edge under test, and the stand-in, a fake core with in-memory state and fault injection.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::{SocketAddr, UdpSocket};
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::LocalBoxFuture;
use parking_lot::Mutex;
use throng_gateway::{
    ClientTlsFiles, ClusterTlsFiles, CoreAddress, Gateway, GatewayConfig, GatewayLimits, HistoryCacheConfig,
    TimeSource,
};
use throng_protocol::cluster::{
    self, Anchor, Append, ChannelInfo, ChannelRequest, Direction, Entry, EntryKind, FEED_LANE, FIRST_VERSION,
    FeedEvent, FeedRequest, FeedSignal, FenceKind, Grant, GroupRequest, Hole, ListedChannel, Mention,
    MentionsPage, MessageOptions, MetaRequest, NodeRequest, PRESENCE_LANE, Page, PeerId, Refusal, Reply,
    ReplyResult, Request, Requester, ResolvedChannel, Retention, UserPrefetch, VERSIONS,
};
use throng_protocol::code::Code;
use throng_protocol::ids::{
    AppId, ChannelId, ChannelNumber, ClientMessageId, EdgeId, Epoch, GroupId, NodeId, Position, Region, Seq,
    ShardId, Ts, UserId, UserNumber,
};
use throng_protocol::model::{ClusterVersion, DeliveryPolicy, StoredOptions};
use throng_protocol::placement::{ClusterMap, NodeInfo, Plane};
use throng_transport::cluster::{LaneReader, LaneWriter};
use throng_transport::dev_ca::DevCa;
use throng_transport::{ClientEndpoint, ClusterConnection, ClusterEndpoint, ClusterTls, Trust, serve_rpc};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::{Notify, watch};

pub use self::chats::Chats;
use crate::client::in_time;
use crate::held::{Hold, Rounds};
use crate::online::Presence;
use crate::rights::{Group, Placed};
use crate::virtual_time;

#[path = "stand_in/answers.rs"]
mod answers;
#[path = "stand_in/audience.rs"]
mod audience;
#[path = "stand_in/chats.rs"]
mod chats;
#[path = "stand_in/feeds.rs"]
mod feeds;
#[path = "stand_in/lists.rs"]
mod lists;
#[path = "stand_in/notifications.rs"]
mod notifications;
#[path = "stand_in/pages.rs"]
mod pages;
#[path = "stand_in/policy.rs"]
mod policy;
#[path = "stand_in/watchdog.rs"]
mod watchdog;

pub const CLUSTER: &str = "test";
pub const SECRET: &[u8] = b"a secret of at least thirty-two bytes";
pub const EPOCH: Epoch = Epoch(1);

/// The only user who may kick and mute.
pub const CREATOR: &str = "ann";

/// The fixed time of mute checks and signals, in Unix milliseconds.
const NOW_MS: u64 = 1_000;

/// An entry's timestamp: strictly ascending, with gaps like those of a real clock.
pub fn ts_of(seq: Seq) -> Ts {
    Ts(seq.0 * 10)
}

/// The node that leads all shards.
pub const LEADER: NodeId = NodeId(1);

/// The optional second node. If it runs, it opens feeds but never sends entries, like a replica that lags unnoticed.
const FOLLOWER: NodeId = NodeId(2);

/// The progress of one channel's feed.
#[derive(Debug)]
struct FeedCursor {
    sent: Seq,
    /// The number of the group's fences that were sent.
    fences_sent: usize,
    /// The oldest retained entry, as last announced.
    oldest: Seq,
}

/// The stand-in's data, request counters and fault switches.
#[derive(Debug, Default)]
pub struct State {
    logs: Mutex<BTreeMap<ChannelNumber, Vec<Entry>>>,
    users: Mutex<HashMap<UserId, UserNumber>>,
    /// Bumped on every change that feeds must send, to wake them.
    grown: watch::Sender<usize>,
    /// Users who are not members. All others are.
    pub non_members: Mutex<Vec<UserId>>,
    /// Refusals for the next appends, popped from the end.
    pub refuse_appends: Mutex<Vec<Refusal>>,
    /// Appends fail with `not_member` if their grant is among the first N issued, where N is this value.
    pub grants_void_below: AtomicUsize,
    pub grants: AtomicUsize,
    pub appends: AtomicUsize,
    /// The `first_attempt_ms` of the last append.
    pub first_attempt_ms: AtomicU64,
    /// How far the core's clock is ahead.
    pub ahead_ms: AtomicU64,
    pub pages: AtomicUsize,
    /// The number of reads that fill the edge's history cache.
    pub stretches: AtomicUsize,
    /// Limits pages to one entry, as the core does for large bodies.
    pub short_pages: AtomicBool,
    /// The number of requests that revalidate cached pages.
    pub revalidations: AtomicUsize,
    /// The number of `MetaRequest::App` lookups.
    pub apps: AtomicUsize,
    /// The ids of every known app's token keys.
    pub kids: Mutex<Vec<String>>,
    pub known_apps: Mutex<Vec<AppId>>,
    /// Holds the response to the next grant request.
    pub hold_grant: Hold,
    /// Holds the response to the next channel lookup.
    pub hold_channel: Hold,
    /// Holds the response to the next send.
    pub hold_append: Hold,
    /// Holds the next page of a catch-up.
    pub hold_catch_up: Hold,
    /// While set, page reads are held. They are refused once it is cleared.
    pub hold_pages: watch::Sender<bool>,
    /// Notified when a page read is held.
    pub page_held: Notify,
    pub no_leader: AtomicBool,
    /// While set, management shards have no leader.
    pub no_management: AtomicBool,
    pub grant_lifetime_s: AtomicU32,
    /// While set, nodes report the shards that they lead. Otherwise an edge finds the leader by trial, as with an older release.
    pub reports_leads: AtomicBool,
    /// Bumped to end all feed lanes.
    pub cut_feeds: watch::Sender<usize>,
    /// The fence version in the last `Follow`.
    pub fences_held: watch::Sender<u64>,
    /// The number of leading entries to drop from the next feed batch, to create a gap. The batch's last entry is always kept.
    pub skip: AtomicUsize,
    /// The channels that responses to kicks and mutes list as pending.
    pub pending: Mutex<Vec<ChannelId>>,
    group: Mutex<Group>,
    pub audiences: audience::Audiences,
    /// Accepted signals, each for a channel or for the whole group. Each open feed lane sends those of its channels once.
    signals: Mutex<Vec<(Option<ChannelNumber>, FeedSignal)>>,
    /// The oldest retained entry, by channel; 1 for channels that are not listed.
    oldest: Mutex<BTreeMap<ChannelNumber, Seq>>,
    /// Events for the leader's feed to send next.
    injected: Mutex<Vec<FeedEvent>>,
    /// While set, open feeds send no further events.
    pub pause_feeds: watch::Sender<bool>,
    pub map: Mutex<ClusterMap>,
    /// The options of the last appended message.
    pub last_options: Mutex<Option<Box<StoredOptions>>>,
    /// Each shard's mentions with their log indexes, ascending.
    pub mentions: Mutex<BTreeMap<ShardId, Vec<(u64, Mention)>>>,
    /// A shard that refuses reads of mentions as if it had no leader.
    pub mentions_down: Mutex<Option<ShardId>>,
    /// Read positions by user and channel; `read_commands` counts the requests that reported them.
    pub reads: Mutex<BTreeMap<(String, ChannelNumber), Position>>,
    pub read_commands: AtomicUsize,
    /// The attempts to react so far, which serve as revisions. The first is refused as unavailable.
    reactions: AtomicU64,
    /// A management shard that cannot list a user's groups yet.
    pub upgrading: Mutex<Option<ShardId>>,
    /// While set, `GroupRequest::Extent` is refused as unavailable.
    pub no_extent: AtomicBool,
    /// The reads of delivery policies: the channel and the time of each.
    pub policy_reads: watch::Sender<Vec<(Option<ChannelId>, tokio::time::Instant)>>,
    /// The delivery policy of all channels. Reads fail while it is `None`.
    pub delivery: Mutex<Option<DeliveryPolicy>>,
    /// While set, the list of erased users is unavailable.
    pub no_erasures: AtomicBool,
    /// The change log of suspensions.
    pub suspensions: Mutex<Vec<(Ts, UserNumber, u64)>>,
    pub presence: Presence,
    /// Hidden messages, by user name and channel.
    pub hidden: Mutex<BTreeMap<(String, ChannelNumber), BTreeSet<Seq>>>,
    pub rounds: Rounds,
    pub limits: policy::Limits,
    pub lists: Mutex<lists::Lists>,
    /// The log index after which the last poll for list updates began.
    pub polled_since: watch::Sender<u64>,
    pub notifications: notifications::Settings,
}

/// The session shard.
pub const SESSIONS: ShardId = ShardId(201);

/// Parses a channel's name, which in these tests is its number.
pub fn number(channel: &ChannelId) -> Option<ChannelNumber> {
    channel.as_str().parse().ok().map(ChannelNumber)
}

fn info((app, group): (&AppId, &GroupId), channel: &ChannelId, number: ChannelNumber) -> ChannelInfo {
    ChannelInfo {
        app: app.clone(),
        group: group.clone(),
        channel: channel.clone(),
        number,
        shard: ShardId(101),
    }
}

impl State {
    fn new() -> Self {
        Self {
            kids: Mutex::new(vec!["1".to_owned()]),
            known_apps: Mutex::new(vec![AppId::new("app").unwrap()]),
            grant_lifetime_s: AtomicU32::new(3_600),
            delivery: Mutex::new(Some(DeliveryPolicy::default())),
            ..Self::default()
        }
    }

    /// Appends a one-byte message for each key.
    pub fn fill(&self, channel: u64, keys: RangeInclusive<u64>) {
        for key in keys {
            self.append(channel, key, Bytes::from_static(b"x"));
        }
    }

    /// Appends as if another edge had sent it.
    pub fn append(&self, channel: u64, key: u64, body: Bytes) -> Seq {
        let mut logs = self.logs.lock();
        let log = logs.entry(ChannelNumber(channel)).or_default();
        let seq = Seq(log.len() as u64 + 1);
        log.push(Entry {
            seq,
            ts: ts_of(seq),
            kind: EntryKind::Message,
            sender_number: UserNumber(1),
            sender: user("ann"),
            client_message_id: ClientMessageId(key),
            body,
            target: Seq(0),
            version: Seq(0),
            hole: Hole::None,
            expansion: Vec::new(),
            removed: Vec::new(),
            keys_elsewhere: false,
            counted: 0,
            qualities: None,
            annotations: None,
        });
        drop(logs);
        self.grown.send_modify(|grown| *grown += 1);
        seq
    }

    /// Removes the entries before `oldest`, as retention does.
    pub fn keep_from(&self, channel: u64, oldest: u64) {
        self.oldest.lock().insert(ChannelNumber(channel), Seq(oldest));
        self.grown.send_modify(|grown| *grown += 1);
    }

    fn oldest(&self, channel: ChannelNumber) -> Seq {
        self.oldest.lock().get(&channel).copied().unwrap_or(Seq(1))
    }

    fn page(&self, channel: ChannelNumber, anchor: Anchor, direction: Direction, limit: usize) -> Page {
        let limit = if self.short_pages.load(Ordering::SeqCst) {
            1
        } else {
            limit
        };
        let logs = self.logs.lock();
        let oldest = self.oldest(channel);
        let log = logs.get(&channel).map(Vec::as_slice).unwrap_or_default();
        let anchor = match (anchor, direction) {
            (Anchor::Seq(seq), _) => seq,
            // Convert the timestamp to the equivalent exclusive seq anchor.
            (Anchor::Ts(ts), Direction::After) => Seq(log.partition_point(|entry| entry.ts <= ts) as u64),
            (Anchor::Ts(ts), Direction::Before) => Seq(log.partition_point(|entry| entry.ts < ts) as u64 + 1),
        };
        let entries: Vec<Entry> = match direction {
            Direction::After => log
                .iter()
                .filter(|entry| entry.seq > anchor && entry.seq >= oldest)
                .take(limit)
                .cloned()
                .collect(),
            Direction::Before => {
                let before = |entry: &&Entry| entry.seq < anchor && entry.seq >= oldest;
                let before: Vec<_> = log.iter().filter(before).collect();
                before[before.len().saturating_sub(limit)..]
                    .iter()
                    .map(|entry| (*entry).clone())
                    .collect()
            }
        };
        let none = anchor.max(Seq(oldest.0 - 1));
        let prev = entries.first().map_or(none, |entry| Seq(entry.seq.0 - 1));
        Page {
            oldest,
            epoch: EPOCH,
            prev,
            entries,
            head: Seq(log.len() as u64),
            fenced: self.group.lock().last_fence(),
            fences: Vec::new(),
        }
    }

    /// The core's clock, in Unix milliseconds.
    pub fn now_ms(&self) -> u64 {
        virtual_time::unix_ms() + self.ahead_ms.load(Ordering::SeqCst)
    }

    /// The response to `Arrive`: the user's number, and the grants and channels for the user's intents.
    fn arrival(
        &self,
        (app, user): (&AppId, &UserId),
        registers: bool,
        opens: &[(GroupId, Option<ChannelId>)],
    ) -> UserPrefetch {
        let number = match registers {
            true => Some(self.number_of(user)),
            false => self.known(user),
        };
        let known = opens.iter().filter(|_| number.is_some());
        let grants = known
            .clone()
            .filter_map(|(group, _)| match self.grant(app, group, user) {
                Ok(Reply::Grant(grant)) => Some(grant),
                _ => None,
            });
        let channels = known.filter_map(|(group, channel)| {
            let (channel, number) = (channel.as_ref()?, self.number(channel.as_ref()?)?);
            Some(ResolvedChannel {
                info: info((app, group), channel, number),
                private: self.is_private(number),
            })
        });
        UserPrefetch {
            number,
            grants: grants.collect(),
            channels: channels.collect(),
        }
    }

    /// The channels with entries.
    fn listed(&self, of: (&AppId, &GroupId)) -> Vec<ListedChannel> {
        let numbers: Vec<ChannelNumber> = self.logs.lock().keys().copied().collect();
        let listed = numbers.into_iter().map(|number| ListedChannel {
            info: info(of, &channel(number.0), number),
            archived: false,
            retention: Retention::default(),
            private: self.is_private(number),
        });
        listed.collect()
    }

    fn take(&self, append: Append) -> ReplyResult {
        self.appends.fetch_add(1, Ordering::SeqCst);
        self.first_attempt_ms
            .store(append.first_attempt_ms, Ordering::SeqCst);
        let Requester::Member(grant) = append.by else {
            return Err(refusal_of(Code::Forbidden));
        };
        self.check_grant(&grant, true)?;
        if (grant.key_id as usize) < self.grants_void_below.load(Ordering::SeqCst) {
            return Err(refusal_of(Code::NotMember));
        }
        if let Some(refusal) = self.refuse_appends.lock().pop() {
            return Err(refusal);
        }
        if quotes_nothing(append.qualities.as_deref().map(|kept| &kept.said)) {
            return self.repeat(append.channel, append.client_message_id);
        }
        *self.last_options.lock() = append.qualities;
        let seq = self.append(append.channel.0, append.client_message_id.0, append.body);
        Ok(Reply::Appended {
            epoch: EPOCH,
            seq,
            ts: ts_of(seq),
            repeat: false,
        })
    }

    /// Handles a send that quotes an unknown channel as a shard does: only the retry of a stored message succeeds.
    fn repeat(&self, channel: ChannelNumber, key: ClientMessageId) -> ReplyResult {
        let logs = self.logs.lock();
        let mut log = logs.get(&channel).into_iter().flatten();
        match log.find(|entry| entry.client_message_id == key) {
            Some(Entry { seq, ts, .. }) => Ok(Reply::Appended {
                epoch: EPOCH,
                seq: *seq,
                ts: *ts,
                repeat: true,
            }),
            None => Err(refusal_of(Code::TargetUnknown)),
        }
    }

    /// Returns `number` if it is a member's, and 0 otherwise.
    fn member(&self, number: UserNumber) -> UserNumber {
        let users = self.users.lock();
        let named = users.iter().find(|(_, known)| **known == number);
        let member = named.filter(|(user, _)| !self.non_members.lock().contains(user));
        member.map_or(UserNumber(0), |_| number)
    }

    fn take_signal(&self, shard: ShardId, signal: cluster::Signal) -> ReplyResult {
        let Requester::Member(grant) = signal.by else {
            return Err(refusal_of(Code::Forbidden));
        };
        self.check_grant(&grant, true)?;
        let claims = grant.read().unwrap();
        let fed = FeedSignal {
            id: signal.id,
            to_group: signal.channel.is_none(),
            sender: claims.user,
            sender_number: claims.number,
            sent_ms: NOW_MS,
            fenced: self.group.lock().last_fence(),
            content: signal.content,
        };
        match shard {
            SESSIONS => self.presence.signal(fed),
            _ => self.signal(signal.channel, fed),
        }
        Ok(Reply::Done)
    }

    /// Forwards a signal on the feeds, as a message shard does.
    pub fn signal(&self, channel: Option<ChannelNumber>, signal: FeedSignal) {
        self.signals.lock().push((channel, signal));
        self.grown.send_modify(|grown| *grown += 1);
    }

    /// Builds the feed events that carry the signals from index `cursor` on to the `followed` channels, and advances `cursor`.
    fn signals_to(
        &self,
        followed: &BTreeMap<ChannelNumber, FeedCursor>,
        cursor: &mut usize,
    ) -> Vec<FeedEvent> {
        let signals = self.signals.lock();
        let new = signals.iter().skip(std::mem::replace(cursor, signals.len()));
        let event = |(channel, signal): &(Option<ChannelNumber>, FeedSignal)| {
            let gets = |number: &&ChannelNumber| channel.is_none_or(|channel| channel == **number);
            let channels: Vec<_> = followed.keys().filter(gets).copied().collect();
            let signal = Box::new(signal.clone());
            (!channels.is_empty()).then_some(FeedEvent::Signal { channels, signal })
        };
        new.filter_map(event).collect()
    }

    fn mentions_page(&self, shard: ShardId, (after, before): (u64, u64), limit: u32) -> MentionsPage {
        let known = self.mentions.lock();
        let known = known.get(&shard).map(Vec::as_slice).unwrap_or_default();
        let within = known
            .iter()
            .rev()
            .filter(|(place, _)| *place > after && *place < before);
        let mentions: Vec<_> = within.clone().take(limit as usize).cloned().collect();
        MentionsPage {
            newest: mentions.first().map_or(after, |(place, _)| *place),
            looked: mentions.last().map_or(before, |(place, _)| *place),
            more: within.count() > mentions.len(),
            mentions,
        }
    }

    fn grant(&self, app: &AppId, group: &GroupId, user: &UserId) -> ReplyResult {
        if group.as_str() != "group" && cluster::direct_users(group).is_none() {
            return Err(refusal_of(Code::GroupUnknown));
        }
        if self.non_members.lock().contains(user) {
            return Err(refusal_of(Code::NotMember));
        }
        let made = self.grants.fetch_add(1, Ordering::SeqCst);
        Ok(Reply::Grant(Grant {
            key_id: u32::try_from(made).unwrap(),
            claims: self.claims(app, group, user),
            seal: [0; 32],
        }))
    }

    fn claims(&self, app: &AppId, group: &GroupId, user: &UserId) -> Bytes {
        let claims = self.group.lock().claims(app, group, user, self.number_of(user));
        Grant::write(&claims, ClusterVersion::V1)
    }

    /// The next events of a channel's feed: retention, a batch of entries up to the next fence, and that fence once it is reached.
    fn next_feed_events(&self, channel: ChannelNumber, fed: &mut FeedCursor) -> Vec<FeedEvent> {
        let mut page = self.page(channel, Anchor::Seq(fed.sent), Direction::After, 300);
        // Read the fences after the page: one that is added later then lies after the page's entries.
        let group = self.group.lock();
        let next = group.fences.get(fed.fences_sent);
        let next = next.map(|fence| (fence.fence, fence.place(channel)));
        drop(group);
        page.entries
            .retain(|entry| next.is_none_or(|(_, after)| entry.seq <= after));
        let mut events = Vec::new();
        if page.oldest > fed.oldest {
            fed.oldest = page.oldest;
            events.push(FeedEvent::Kept {
                channel,
                epoch: EPOCH,
                oldest: page.oldest,
            });
        }
        if let Some(last) = page.entries.last().map(|entry| entry.seq) {
            fed.sent = last;
            let skip = self.skip.swap(0, Ordering::SeqCst).min(page.entries.len() - 1);
            if let Some(skipped) = page.entries.drain(..skip).next_back() {
                page.prev = skipped.seq;
            }
            events.push(FeedEvent::Batch {
                oldest: page.oldest,
                channel,
                epoch: EPOCH,
                prev: page.prev,
                entries: page.entries,
            });
        }
        if let Some((fence, after)) = next.filter(|(_, after)| *after <= fed.sent) {
            fed.fences_sent += 1;
            events.push(FeedEvent::Fence {
                channel,
                after,
                fence,
            });
        }
        events
    }

    /// Looks up a user's number without assigning one.
    pub fn known(&self, user: &UserId) -> Option<UserNumber> {
        self.users.lock().get(user).copied()
    }

    pub fn number_of(&self, user: &UserId) -> UserNumber {
        let mut users = self.users.lock();
        let next = UserNumber(users.len() as u64 + 1);
        *users.entry(user.clone()).or_insert(next)
    }

    /// Refuses a grant that predates a fence of its user and, if the request `sends`, the grant of a muted user.
    fn check_grant(&self, grant: &Grant, sends: bool) -> Result<(), Refusal> {
        let claims = grant.read().unwrap();
        let group = self.group.lock();
        let touches =
            |fence: &&Placed| fence.fence.number == claims.number && fence.fence.version > claims.version;
        if group.fences.iter().any(|fence| touches(&fence)) {
            return Err(Refusal::GrantStale);
        }
        if sends && claims.muted_until > NOW_MS {
            return Err(refusal_of(Code::Muted));
        }
        Ok(())
    }

    /// Looks up a channel's number by name; `None` if the name is not a number or the channel was deleted.
    fn number(&self, channel: &ChannelId) -> Option<ChannelNumber> {
        number(channel).filter(|number| !self.group.lock().deleted.contains(number))
    }

    /// Those of `channels` that are not deleted and that the user can access.
    fn accessible(
        &self,
        of: (&AppId, &GroupId),
        user: UserNumber,
        channels: &[ChannelId],
    ) -> Vec<ChannelInfo> {
        let found = channels
            .iter()
            .filter_map(|channel| Some((channel, self.number(channel)?)));
        let found: Vec<_> = found.collect();
        let group = self.group.lock();
        let admits = |number: &ChannelNumber| {
            let listed = group.private.get(number);
            listed.is_none_or(|listed| listed.contains(&user))
        };
        let open = found.into_iter().filter(|(_, number)| admits(number));
        open.map(|(channel, number)| info(of, channel, number)).collect()
    }

    fn is_private(&self, channel: ChannelNumber) -> bool {
        self.group.lock().private.contains_key(&channel)
    }

    /// Makes a channel private with this access list, and places a fence for all members at the head of the log.
    pub fn close(&self, channel: u64, users: &[&str]) -> u64 {
        let users = users
            .iter()
            .map(|user| self.number_of(&UserId::new(user).unwrap()));
        let users = users.collect();
        let channel = ChannelNumber(channel);
        self.group.lock().private.insert(channel, users);
        self.place(UserNumber(0), FenceKind::Channel(channel))
    }

    /// Adds a user to a private channel's access list, which needs no fence.
    pub fn give_access(&self, channel: u64, user: &str) {
        let number = self.number_of(&UserId::new(user).unwrap());
        let mut group = self.group.lock();
        let listed = group.private.get_mut(&ChannelNumber(channel)).unwrap();
        listed.insert(number);
        group.next_version();
    }

    /// Removes a user from a private channel's access list, with a fence.
    pub fn revoke_access(&self, channel: u64, user: &str) -> u64 {
        let number = self.number_of(&UserId::new(user).unwrap());
        let mut group = self.group.lock();
        let listed = group.private.get_mut(&ChannelNumber(channel)).unwrap();
        listed.remove(&number);
        drop(group);
        self.place(number, FenceKind::Access)
    }

    pub fn delete(&self, channel: u64) {
        self.group.lock().deleted.insert(ChannelNumber(channel));
        self.grown.send_modify(|grown| *grown += 1);
    }

    /// Recreates a deleted channel.
    pub fn restore(&self, channel: u64) {
        self.group.lock().deleted.remove(&ChannelNumber(channel));
    }

    fn kick_or_mute(
        &self,
        user: &UserId,
        number: UserNumber,
        by: Option<UserNumber>,
        kind: FenceKind,
        until_ms: u64,
    ) -> ReplyResult {
        let known = self.known(user);
        assert_eq!(
            known.unwrap_or_default(),
            number,
            "the edge knows the user's number"
        );
        if by.is_some_and(|by| by != self.number_of(&UserId::new(CREATOR).unwrap())) {
            return Err(refusal_of(Code::Forbidden));
        }
        if known.is_none() || self.non_members.lock().contains(user) {
            return Err(refusal_of(Code::NotMember));
        }
        let version = if kind == FenceKind::Mute {
            self.mute(user, until_ms)
        } else {
            self.fence(user, kind)
        };
        let pending = self.pending.lock().clone();
        Ok(Reply::Fenced {
            version,
            pending,
            more: 0,
        })
    }

    /// Places a user's fence at the head of every channel, as if through another edge. `Kick` and `Left` also end the membership.
    pub fn fence(&self, user: &UserId, kind: FenceKind) -> u64 {
        if kind.revokes_read() {
            self.non_members.lock().push(user.clone());
        }
        self.place(self.number_of(user), kind)
    }

    /// Kicks a user through another edge.
    pub fn kick(&self, name: &str) -> u64 {
        self.fence(&user(name), FenceKind::Kick)
    }

    /// The shards that the last `MarkAllRead` named.
    pub fn read_all_shards(&self) -> Vec<ShardId> {
        let lists = self.lists.lock();
        lists.read_all.iter().map(|(shard, _)| *shard).collect()
    }

    /// Places a fence at the head of every channel, and returns its version.
    fn place(&self, number: UserNumber, kind: FenceKind) -> u64 {
        // Appends take this lock too, so the fence lies exactly between two entries.
        let logs = self.logs.lock();
        let heads = logs
            .iter()
            .map(|(channel, log)| (*channel, Seq(log.len() as u64)));
        let version = self.group.lock().fence(number, kind, heads.collect());
        drop(logs);
        self.grown.send_modify(|grown| *grown += 1);
        version
    }

    /// Mutes a user and places a fence. An `until_ms` of 0 unmutes, without a fence.
    pub fn mute(&self, user: &UserId, until_ms: u64) -> u64 {
        let number = self.number_of(user);
        self.group.lock().muted.insert(number, until_ms);
        if until_ms > 0 {
            return self.fence(user, FenceKind::Mute);
        }
        self.group.lock().next_version()
    }

    /// Gives a user all permissions, from the next grant on.
    pub fn make_moderator(&self, user: &str) {
        let number = self.number_of(&UserId::new(user).unwrap());
        self.group.lock().moderator = Some(number);
    }

    /// Makes a user a member again.
    pub fn readmit(&self, user: &UserId) {
        self.non_members.lock().retain(|stranger| stranger != user);
        self.group.lock().next_version();
    }

    async fn answer_of(&self, node: NodeId, request: Request) -> ReplyResult {
        self.rounds.pass(&request).await;
        if matches!(request, Request::Node(NodeRequest::Leads)) && self.reports_leads.load(Ordering::SeqCst) {
            let map = self.map.lock();
            let shards = map.shards.iter().filter(|_| node == LEADER);
            let no_management = self.no_management.load(Ordering::SeqCst);
            let shards = shards.filter(|shard| !no_management || shard.plane != Plane::Management);
            let shards = shards.filter(|shard| !self.lists.lock().down.contains(&shard.id));
            return Ok(Reply::Leads(shards.map(|shard| shard.id).collect()));
        }
        let any = matches!(
            request,
            Request::Meta(MetaRequest::Map)
                | Request::Erasure(_)
                | Request::Suspensions(_)
                | Request::Node(NodeRequest::Upgrade(_) | NodeRequest::GrantLifetime)
        );
        if node != LEADER && !any {
            return Err(Refusal::NotLeader { leader: None });
        }
        if matches!(
            request,
            Request::Channel {
                request: ChannelRequest::Page { .. },
                ..
            }
        ) && *self.hold_pages.borrow()
        {
            self.page_held.notify_one();
            let mut hold = self.hold_pages.subscribe();
            let _ = hold.wait_for(|hold| !hold).await;
            return Err(refusal_of(Code::InvalidField));
        }
        let hold = match request {
            Request::Group {
                request: GroupRequest::Grant { .. },
                ..
            } => Some(&self.hold_grant),
            Request::Group {
                request: GroupRequest::Channel { .. },
                ..
            } => Some(&self.hold_channel),
            Request::Shard {
                request: cluster::ShardRequest::Append(_),
                ..
            } => Some(&self.hold_append),
            Request::Channel {
                request:
                    ChannelRequest::Page {
                        grant: None,
                        limit: 2..,
                        ..
                    },
                ..
            } => Some(&self.hold_catch_up),
            _ => None,
        };
        let answer = self.answer(request);
        if let Some(hold) = hold {
            hold.pass().await;
        }
        answer
    }

    /// Serves a feed lane. A follower opens feeds but sends no entries.
    async fn feed(&self, node: NodeId, version: u16, mut writer: LaneWriter, mut reader: LaneReader) {
        let mut grown = self.grown.subscribe();
        let mut cut = self.cut_feeds.subscribe();
        let mut pause_feeds = self.pause_feeds.subscribe();
        let mut feeds: BTreeMap<ChannelNumber, FeedCursor> = BTreeMap::new();
        let mut signals = self.signals.lock().len();
        loop {
            let mut events = Vec::new();
            tokio::select! {
                Ok(()) = cut.changed() => return,
                Ok(()) = grown.changed() => {}
                Ok(()) = pause_feeds.changed() => {}
                frame = reader.next() => {
                    let Ok(Some(frame)) = frame else { return };
                    match cluster::decode_at(&frame, version).unwrap() {
                        FeedRequest::Follow { channel, position, fenced } => {
                            self.rounds.pass_as("follow").await;
                            let channel = channel.number;
                            let head = self.page(channel, Anchor::Seq(Seq(0)), Direction::After, 0).head;
                            let from = if position.epoch == EPOCH { position.seq } else { head };
                            let (mut fences, fences_sent) = self.group.lock().table(channel, from);
                            let oldest = self.oldest(channel);
                            fences.oldest = oldest;
                            fences.base = fenced.min(fences.last);
                            fences.fenced.retain(|fence| fence.version > fenced);
                            self.fences_held.send_replace(fenced);
                            feeds.insert(channel, FeedCursor { sent: from, fences_sent, oldest });
                            events.push(FeedEvent::Opened { channel, epoch: EPOCH, from, head, fences });
                        }
                        FeedRequest::Unfollow { channel } => drop(feeds.remove(&channel)),
                        FeedRequest::Viewers { count, .. } => _ = self.audiences.viewers.send_replace(count),
                    }
                }
            }
            if node == LEADER && !*pause_feeds.borrow_and_update() {
                let deleted = self.group.lock().deleted.clone();
                for channel in deleted {
                    events.extend(feeds.remove(&channel).map(|_| FeedEvent::Refused {
                        channel,
                        refusal: refusal_of(Code::ChannelUnknown),
                    }));
                }
                for (channel, fed) in &mut feeds {
                    events.extend(self.next_feed_events(*channel, fed));
                }
                if events
                    .iter()
                    .any(|event| matches!(event, FeedEvent::Batch { .. } | FeedEvent::Fence { .. }))
                {
                    // More may be pending, so run the loop again.
                    grown.mark_changed();
                }
                events.append(&mut self.audiences.unsent.lock());
                events.append(&mut self.injected.lock());
                events.extend(self.signals_to(&feeds, &mut signals));
            }
            for event in events {
                if writer.write_one(event.encode(version)).await.is_err() {
                    return;
                }
            }
        }
    }
}

/// An edge under test and its stand-in core, on loopback.
pub struct Edge {
    pub gateway: Option<Gateway>,
    pub core: Arc<State>,
    pub addr: SocketAddr,
    pub ca: PathBuf,
    pub config: GatewayConfig,
    _dir: tempfile::TempDir,
    _watchdog: watchdog::Watchdog,
}

/// The options of the fixture.
struct Setup<'a> {
    limits: GatewayLimits,
    /// The number of workers, which run in real time. `None` is one worker on the test's runtime, in virtual time.
    workers: Option<usize>,
    nodes: &'a [NodeId],
    /// A further node of the map, which never answers.
    dead: Option<NodeId>,
    session_shards: u32,
    /// The wire versions of the core nodes.
    versions: &'a [u16],
    /// Maps the address of a node to the one at which the edge reaches it.
    front: &'a dyn Fn(&str) -> String,
}

impl Default for Setup<'_> {
    fn default() -> Self {
        Self {
            limits: GatewayLimits::default(),
            workers: None,
            nodes: &[LEADER],
            dead: None,
            session_shards: 1,
            versions: VERSIONS,
            front: &str::to_owned,
        }
    }
}

impl Edge {
    /// Starts an edge with the default setup. It runs in virtual time, like all edges for which the test does not ask for workers.
    pub async fn start() -> Self {
        Self::set_up(|_| ()).await
    }

    pub async fn with(limits: GatewayLimits) -> Self {
        Self::set_up(|setup| setup.limits = limits).await
    }

    /// Starts an edge in a cluster without session shards, like one that an older release created.
    pub async fn without_session_shards() -> Self {
        Self::set_up(|setup| setup.session_shards = 0).await
    }

    /// Starts an edge with two worker threads, in real time, for tests of cross-thread delivery.
    pub async fn threaded() -> Self {
        Self::with_workers(2).await
    }

    /// Like [`Self::threaded`], with other limits.
    pub async fn threaded_with(limits: GatewayLimits) -> Self {
        Self::set_up(|setup| (setup.workers, setup.limits) = (Some(2), limits)).await
    }

    /// Starts an edge with the given number of workers, in real time. A single worker runs on the test's runtime.
    pub async fn with_workers(workers: usize) -> Self {
        Self::set_up(|setup| setup.workers = Some(workers)).await
    }

    /// Starts an edge whose core node runs the first release.
    pub async fn of_an_older_core() -> Self {
        Self::speaking(&[FIRST_VERSION]).await
    }

    /// Starts an edge whose core node supports only these wire versions.
    pub async fn speaking(versions: &[u16]) -> Self {
        Self::set_up(|setup| setup.versions = versions).await
    }

    /// Starts an edge whose core has a leader of the first release and an unreachable follower.
    pub async fn of_an_older_core_with_dead_follower() -> Self {
        Self::set_up(|setup| (setup.versions, setup.dead) = (&[FIRST_VERSION], Some(FOLLOWER))).await
    }

    /// Starts an edge whose core also has a follower, which lags behind.
    pub async fn with_follower() -> Self {
        Self::set_up(|setup| setup.nodes = &[LEADER, FOLLOWER]).await
    }

    /// Starts an edge whose core also has a follower, which is unreachable.
    pub async fn with_dead_follower() -> Self {
        Self::set_up(|setup| setup.dead = Some(FOLLOWER)).await
    }

    /// Starts an edge whose core also has a follower. The edge reaches each node at the proxy address that `front` returns for it.
    pub async fn over(front: &dyn Fn(&str) -> String) -> Self {
        let edge = Self::set_up(|setup| (setup.nodes, setup.front) = (&[LEADER, FOLLOWER], front)).await;
        edge.core.reports_leads.store(true, Ordering::SeqCst);
        // Wait until the edge is ready: a distant edge that has just started would refuse its first logins as unavailable.
        edge.ready().await;
        edge
    }

    pub fn gateway(&self) -> &Gateway {
        self.gateway.as_ref().unwrap()
    }

    /// Sends new clients to another gateway.
    pub fn set_gateway(&mut self, gateway: Gateway) {
        self.addr = gateway.listen_addr();
        self.gateway = Some(gateway);
    }

    /// An endpoint that trusts the edge's CA.
    pub fn client_endpoint(&self) -> ClientEndpoint {
        ClientEndpoint::new(&Trust::ca_file(&self.ca).unwrap()).unwrap()
    }

    /// Waits until a load balancer would send clients to the edge.
    pub async fn ready(&self) {
        in_time("the edge's readiness", self.gateway().ready()).await;
    }

    /// The response of `/metrics`, in the Prometheus text format.
    pub async fn metrics(&self) -> String {
        self.get("/metrics").await
    }

    /// The whole HTTP response of a monitoring endpoint.
    pub async fn get(&self, path: &str) -> String {
        let addr = self.gateway().observe_addr().unwrap();
        let mut stream = tokio::net::TcpStream::connect(addr).await.unwrap();
        let request = format!("GET {path} HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n");
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await.unwrap();
        answer
    }

    fn set_up<'a>(change: impl FnOnce(&mut Setup<'a>)) -> LocalBoxFuture<'a, Self> {
        let mut setup = Setup::default();
        change(&mut setup);
        Box::pin(Self::launch(setup))
    }

    async fn launch(setup: Setup<'_>) -> Self {
        let watchdog = watchdog::Watchdog::start();
        if setup.workers.is_none() {
            virtual_time::start();
        }
        let dir = tempfile::tempdir().unwrap();
        let ca = DevCa::open(dir.path()).unwrap();
        let core = Arc::new(State::new());
        let start = |node: &NodeId| start_core(&ca, &core, *node, setup.versions);
        let mut nodes: Vec<NodeInfo> = setup.nodes.iter().map(start).collect();
        for node in &mut nodes {
            node.address = (setup.front)(&node.address);
        }
        nodes.extend(setup.dead.map(|id| NodeInfo {
            id,
            address: silent_address(),
        }));
        let address = nodes[0].address.clone();
        let replicas = nodes.len();
        *core.map.lock() = ClusterMap::initial(nodes, (2, 1, setup.session_shards), replicas);
        let public = ca.server("edge", &[]).unwrap();
        let node = ca.node(PeerId::Edge(EdgeId(1)), CLUSTER).unwrap();
        let config = GatewayConfig {
            id: EdgeId(1),
            name: Some("the edge".to_owned()),
            region: Some(Region::new("europe").unwrap()),
            cluster: CLUSTER.to_owned(),
            listen: ([127, 0, 0, 1], 0).into(),
            advertise: None,
            observe: Some(([127, 0, 0, 1], 0).into()),
            cores: vec![CoreAddress { id: LEADER, address }],
            tls: ClientTlsFiles {
                cert: public.cert,
                key: public.key,
            },
            cluster_tls: ClusterTlsFiles {
                ca: node.ca,
                cert: node.cert,
                key: node.key,
            },
            edges: vec!["other:7443".to_owned()],
            workers: setup.workers.or(Some(1)),
            web_socket: Some(([127, 0, 0, 1], 0).into()),
            web_origins: vec!["https://chat.example".to_owned()],
            pages: HistoryCacheConfig::default(),
            limits: setup.limits,
        };
        let gateway = start_gateway(config.clone()).await;
        let edge = Self {
            addr: gateway.listen_addr(),
            gateway: Some(gateway),
            core,
            ca: ca.ca_file(),
            config,
            _dir: dir,
            _watchdog: watchdog,
        };
        if setup.workers.is_some() {
            // Wait until the edge is ready, or its startup would use up the time budget of the first login.
            edge.ready().await;
        }
        edge
    }
}

/// Starts a gateway whose wall clock follows the test's time.
pub async fn start_gateway(config: GatewayConfig) -> Gateway {
    let time = TimeSource::Clock(virtual_time::unix_ms);
    Gateway::start_with_time(config, time).await.unwrap()
}

/// The address of a socket that never answers.
pub fn silent_address() -> String {
    static SOCKET: LazyLock<UdpSocket> = LazyLock::new(|| UdpSocket::bind(("127.0.0.1", 0)).unwrap());
    SOCKET.local_addr().unwrap().to_string()
}

fn start_core(ca: &DevCa, state: &Arc<State>, node: NodeId, versions: &[u16]) -> NodeInfo {
    let files = ca.node(PeerId::Core(node), CLUSTER).unwrap();
    let tls = ClusterTls::load(&files.ca, &files.cert, &files.key, CLUSTER).unwrap();
    let endpoint = ClusterEndpoint::bind(([127, 0, 0, 1], 0).into(), &tls).unwrap();
    endpoint.restrict_versions(versions);
    let addr = endpoint.local_addr().unwrap();
    let state = Arc::clone(state);
    tokio::spawn(async move {
        while let Some(handshake) = endpoint.accept().await {
            let state = Arc::clone(&state);
            // Finish handshakes concurrently, as a real node does: an abandoned handshake would otherwise block all later ones.
            tokio::spawn(async move {
                if let Ok(connection) = handshake.finish(Duration::from_secs(5)).await {
                    serve(state, node, connection).await;
                }
            });
        }
    });
    NodeInfo {
        id: node,
        address: addr.to_string(),
    }
}

async fn serve(state: Arc<State>, node: NodeId, connection: ClusterConnection) {
    let version = connection.version();
    while let Ok((kind, writer, reader)) = connection.accept_lane().await {
        if kind == throng_transport::cluster::RELAY_LANE {
            return connection.close(0, "the stand-in does not relay");
        }
        let state = Arc::clone(&state);
        tokio::spawn(async move {
            match kind {
                FEED_LANE => return state.feed(node, version, writer, reader).await,
                PRESENCE_LANE => return state.presence.serve(node, writer, reader).await,
                _ => {}
            }
            let handler = |payload: Bytes| {
                let state = Arc::clone(&state);
                async move {
                    let request = Request::decode(&payload, version).unwrap();
                    cluster::encode_reply(&state.answer_of(node, request).await, version)
                }
            };
            let _ = match kind {
                cluster::WORK_LANE => {
                    throng_transport::work::serve(writer, reader, handler, &|_| None, 64).await
                }
                _ => serve_rpc(writer, reader, handler, 64).await,
            };
        });
    }
}

fn refusal_of(code: Code) -> Refusal {
    Refusal::Code {
        code,
        text: code.name().to_owned(),
    }
}

pub fn group() -> GroupId {
    GroupId::new("group").unwrap()
}

pub fn user(name: &str) -> UserId {
    UserId::new(name).unwrap()
}

/// A position in a log of the stand-in.
pub fn at(seq: u64) -> Position {
    Position {
        epoch: EPOCH,
        seq: Seq(seq),
    }
}

/// The default limits, with hot rings of this many frames.
pub fn ring_of(ring_frames_max: usize) -> GatewayLimits {
    GatewayLimits {
        ring_frames_max,
        ..GatewayLimits::default()
    }
}

pub fn channel(number: u64) -> ChannelId {
    ChannelId::new(&number.to_string()).unwrap()
}

/// Whether a message quotes another channel whose number the edge could not look up.
fn quotes_nothing(qualities: Option<&MessageOptions>) -> bool {
    let quote = qualities.and_then(|qualities| qualities.quote.as_ref());
    quote.is_some_and(|quote| quote.channel.is_some() && quote.number == ChannelNumber(0))
}
