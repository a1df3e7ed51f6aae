//! The steady load. There is a group on each management shard, with a channel on each message shard.
//!
//! Each member subscribes to all channels, keeps a live list and writes to one channel. The apps never retry, resubscribe or request a
//! list: that is the SDK's job.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result};
use bytes::Bytes;
use futures_util::future::try_join_all;
use parking_lot::Mutex;
use rand::RngExt as _;
use throng_client::{
    ChannelId, Client as Sdk, Epoch, Event, From, GroupId, ListRow, LiveList, Position, RequestError, Seq,
};
use throng_protocol::ids::{AppId, ShardId};
use throng_protocol::placement::{ClusterMap, PlacementKey, Plane};
use tokio::sync::watch;

use super::{MS, wait};
use crate::cluster::{EDGES, REQUEST_DEADLINE};
use crate::history::User;
use crate::host::spawn;
use crate::net::{Network, Us};
use crate::scenario::kit::{Env, SDK_DEADLINE};
use crate::{rng, world};

/// The mean pause between two messages of a member.
pub(super) const PAUSE: Us = 700 * MS;
/// The owner's edge.
const OWNER_EDGE: u8 = 1;
/// The edge of all guests, which therefore does not see the owner's kicks pass.
pub(super) const GUEST_EDGE: u8 = 2;
/// Members have lower numbers.
const FIRST_GUEST: u8 = 100;

#[derive(Debug)]
pub(super) struct Clients {
    pub dialer: Dialer,
    pub owner: Session,
    pub channels: Vec<Arc<Channel>>,
    pub members: Vec<Arc<Member>>,
    /// The current [`PAUSE`]; `None` stops the load.
    pub pause: watch::Sender<Option<Us>>,
    /// The errors that the members' apps have seen.
    pub errors: Mutex<Vec<String>>,
}

#[derive(Debug)]
pub(super) struct Dialer {
    env: Env,
    next_guest: AtomicU8,
}

#[derive(Debug, Clone)]
pub(super) struct Session {
    pub user: User,
    pub edge: u8,
    pub sdk: Sdk,
    net: Network,
}

#[derive(Debug)]
pub(super) struct Channel {
    pub group: GroupId,
    pub id: ChannelId,
    pub management: ShardId,
    pub shard: ShardId,
    pub journal: Mutex<Journal>,
    sent: AtomicU64,
}

#[derive(Debug, Default)]
pub(super) struct Journal {
    pub acked: BTreeMap<Seq, Acked>,
    /// The start of the member's send in flight.
    pub sending_since: Option<Us>,
    /// The last read position that each member has reported.
    pub reported: BTreeMap<User, Seq>,
    /// The acked read positions, with the times of their acks.
    pub read: BTreeMap<(User, Seq), Us>,
}

#[derive(Debug)]
pub(super) struct Acked {
    pub at: Us,
    pub sender: User,
    pub body: Bytes,
}

#[derive(Debug)]
pub(super) struct Member {
    pub session: Session,
    pub session_shard: ShardId,
    /// In the order of [`Clients::channels`].
    pub inboxes: Vec<Arc<Mutex<Inbox>>>,
    pub list: Mutex<View>,
}

/// The output of a subscription.
#[derive(Debug, Default)]
pub(super) struct Inbox {
    pub entries: Vec<(Seq, Bytes)>,
    pub ended: Option<RequestError>,
}

/// A list as an app shows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct View {
    pub is_partial: bool,
    /// Each row, and whether it is stale.
    pub rows: BTreeMap<(GroupId, ChannelId), (ListRow, bool)>,
}

impl Clients {
    pub async fn start(env: Env, map: ClusterMap) -> Result<Arc<Self>> {
        let (channels, users) = (channels(&map, &env.app)?, users(&map, &env.app)?);
        env.back_end.create_app(&env.app).await;
        let next_guest = AtomicU8::new(FIRST_GUEST);
        let dialer = Dialer { env, next_guest };
        let owner = dialer
            .connect(world::CREATOR, OWNER_EDGE, "main", SDK_DEADLINE)
            .await?;
        for channel in &channels {
            owner.sdk.create_group(&channel.group).await?;
            owner.sdk.create_channel(&channel.group, &channel.id).await?;
        }
        let members = users
            .into_iter()
            .map(|(user, edge, shard)| dialer.member(user, edge, shard, &channels));
        let (members, lists): (Vec<_>, Vec<_>) = try_join_all(members).await?.into_iter().unzip();
        let clients = Arc::new(Self {
            dialer,
            owner,
            channels,
            members,
            pause: watch::Sender::new(Some(PAUSE)),
            errors: Mutex::default(),
        });
        for (place, list) in lists.into_iter().enumerate() {
            spawn(Arc::clone(&clients).follow(place, list));
            spawn(Arc::clone(&clients).write(place));
            // A read can cause a list request, which would repair a wrong row, so one member never reads.
            if place > 0 {
                spawn(Arc::clone(&clients).mark_read(place));
            }
        }
        Ok(clients)
    }

    async fn follow(self: Arc<Self>, place: usize, mut list: LiveList) {
        let member = &self.members[place];
        loop {
            if let Err(error) = list.changed().await {
                return self.fail(member, "the live list", &error);
            }
            let view = View::of(&list);
            tracing::trace!(
                "{} us: {} has {view:?}",
                self.dialer.env.now(),
                member.session.user
            );
            *member.list.lock() = view;
        }
    }

    async fn write(self: Arc<Self>, place: usize) {
        let (member, channel) = (&self.members[place], &self.channels[place]);
        let mut random = rng::stream(self.dialer.env.seed, &format!("writer {place}"));
        loop {
            self.idle(random.random_range(50..=150)).await;
            channel.journal.lock().sending_since = Some(self.dialer.env.now());
            if let Err(error) = member.session.send(channel).await {
                self.fail(member, "a send", &error);
            }
            channel.journal.lock().sending_since = None;
        }
    }

    async fn mark_read(self: Arc<Self>, place: usize) {
        let member = &self.members[place];
        let Session { user, sdk, net, .. } = &member.session;
        let mut random = rng::stream(self.dialer.env.seed, &format!("reader {place}"));
        loop {
            self.idle(random.random_range(200..=600)).await;
            let chosen = random.random_range(0..self.channels.len());
            let (channel, seq) = (&self.channels[chosen], member.inboxes[chosen].lock().head());
            if seq == Seq(0) {
                continue;
            }
            channel.journal.lock().reported.insert(*user, seq);
            let position = Position { epoch: Epoch(1), seq };
            match sdk.mark_read_to(&channel.group, &channel.id, position).await {
                Ok(()) => {
                    channel
                        .journal
                        .lock()
                        .read
                        .entry((*user, seq))
                        .or_insert(net.now());
                }
                Err(error) => self.fail(member, "a read position", &error),
            }
        }
    }

    /// Waits for a share of the current pause, and for as long as the load is stopped.
    async fn idle(&self, percent: u64) {
        let pause = self.pause.borrow().unwrap_or(PAUSE);
        wait(pause * percent / 100).await;
        drop(self.pause.subscribe().wait_for(Option::is_some).await);
    }

    fn fail(&self, member: &Member, request: &str, error: &RequestError) {
        self.errors
            .lock()
            .push(format!("{request} of {} fails: {error}", member.session.user));
    }
}

impl Dialer {
    /// A user whom the cluster has never seen.
    pub fn new_user(&self) -> User {
        User(self.next_guest.fetch_add(1, Ordering::Relaxed))
    }

    /// Opens a session on a second device, whose requests time out soon.
    pub async fn visit(&self, user: User, edge: u8) -> Result<Session> {
        self.connect(user, edge, "second", REQUEST_DEADLINE).await
    }

    async fn connect(&self, user: User, edge: u8, device: &str, deadline: Duration) -> Result<Session> {
        let (net, mut config) = (self.env.net.clone(), self.env.client(user, device, &[edge])?);
        (config.request_deadline, config.connect_timeout) = (deadline, deadline);
        let sdk = Sdk::connect(config).await?;
        Ok(Session { user, edge, sdk, net })
    }

    async fn member(
        &self,
        user: User,
        edge: u8,
        session_shard: ShardId,
        channels: &[Arc<Channel>],
    ) -> Result<(Arc<Member>, LiveList)> {
        let session = self.connect(user, edge, "main", SDK_DEADLINE).await?;
        let mut inboxes = Vec::new();
        for channel in channels {
            session.sdk.join(&channel.group).await?;
            inboxes.push(session.subscribe(channel).await?);
        }
        let mut live = session.sdk.channel_list()?;
        live.changed().await?;
        let list = Mutex::new(View::of(&live));
        Ok((
            Arc::new(Member {
                session,
                session_shard,
                inboxes,
                list,
            }),
            live,
        ))
    }
}

impl Session {
    /// Sends a unique message, and records its ack.
    pub async fn send(&self, channel: &Channel) -> Result<Seq, RequestError> {
        let body = Bytes::from(format!(
            "message {}",
            channel.sent.fetch_add(1, Ordering::Relaxed)
        ));
        let (began, sender) = (self.net.now(), self.user);
        let sent = self.sdk.send(&channel.group, &channel.id, body.clone()).await;
        let (sent, at) = (sent.map(|ack| ack.seq), self.net.now());
        tracing::debug!("{began} to {at} us: {sender} sends to {}: {sent:?}", channel.id);
        let seq = sent?;
        // Of two acks for one position the first stays, so the audit finds its message missing.
        channel
            .journal
            .lock()
            .acked
            .entry(seq)
            .or_insert(Acked { at, sender, body });
        Ok(seq)
    }

    /// Subscribes to new entries.
    pub async fn subscribe(&self, channel: &Channel) -> Result<Arc<Mutex<Inbox>>, RequestError> {
        let mut subscription = self
            .sdk
            .subscribe(&channel.group, &channel.id, From::Head)
            .await?;
        let inbox = Arc::new(Mutex::new(Inbox::default()));
        let filled = Arc::clone(&inbox);
        spawn(async move {
            while let Some(event) = subscription.recv_event().await {
                if let Event::Delivery(delivery) = event {
                    filled.lock().entries.push((delivery.seq, delivery.entry().body));
                }
            }
            filled.lock().ended = subscription.ended().cloned();
        });
        Ok(inbox)
    }

    pub async fn fresh_list(&self) -> Result<View> {
        let mut list = self.sdk.channel_list()?;
        list.changed().await?;
        Ok(View::of(&list))
    }
}

impl Journal {
    /// The highest position that was acked by a time.
    pub fn head_at(&self, time: Us) -> Seq {
        let last = self.acked.iter().rfind(|(_, acked)| acked.at <= time);
        last.map_or(Seq(0), |(seq, _)| *seq)
    }

    /// The user's highest read position that was acked by a time.
    pub fn read_at(&self, user: User, time: Us) -> Seq {
        let mut reads = self.read.range((user, Seq(0))..=(user, Seq(u64::MAX)));
        reads
            .rfind(|(_, at)| **at <= time)
            .map_or(Seq(0), |((_, seq), _)| *seq)
    }
}

impl Inbox {
    pub fn head(&self) -> Seq {
        self.entries.last().map_or(Seq(0), |(seq, _)| *seq)
    }
}

impl View {
    fn of(list: &LiveList) -> Self {
        let rows = list.rows().into_iter();
        let rows = rows.map(|item| {
            (
                (item.group.clone(), item.row.channel.clone()),
                (item.row.clone(), item.stale),
            )
        });
        Self {
            is_partial: list.is_partial(),
            rows: rows.collect(),
        }
    }

    pub fn row(&self, channel: &Channel) -> Option<&(ListRow, bool)> {
        self.rows.get(&(channel.group.clone(), channel.id.clone()))
    }
}

fn is_on(map: &ClusterMap, key: PlacementKey<'_>, shard: ShardId) -> bool {
    map.shard_of(key).is_some_and(|found| found.id == shard)
}

/// A channel for each pair of a management shard and a message shard.
fn channels(map: &ClusterMap, app: &AppId) -> Result<Vec<Arc<Channel>>> {
    let mut channels = Vec::new();
    for management in map.shard_ids(Plane::Management) {
        let group = (0..u8::MAX)
            .filter_map(|number| GroupId::new(&format!("town{number}")).ok())
            .find(|group| is_on(map, PlacementKey::Group(app, group), management))
            .context("no group name fits")?;
        for shard in map.shard_ids(Plane::Message) {
            let id = (0..u8::MAX)
                .filter_map(|number| ChannelId::new(&format!("room-{management}-{shard}-{number}")).ok())
                .find(|id| is_on(map, PlacementKey::Channel(app, &group, id), shard))
                .context("no channel name fits")?;
            channels.push(Arc::new(Channel {
                group: group.clone(),
                id,
                management,
                shard,
                journal: Mutex::default(),
                sent: AtomicU64::new(0),
            }));
        }
    }
    Ok(channels)
}

/// A user for each pair of an edge and a session shard.
fn users(map: &ClusterMap, app: &AppId) -> Result<Vec<(User, u8, ShardId)>> {
    let (mut users, mut unused) = (Vec::new(), (1..FIRST_GUEST).map(User));
    for edge in 1..=EDGES {
        for shard in map.shard_ids(Plane::Session) {
            let fits = |user: &User| is_on(map, PlacementKey::Session(app, &user.id()), shard);
            users.push((unused.find(fits).context("no user name fits")?, edge, shard));
        }
    }
    Ok(users)
}
