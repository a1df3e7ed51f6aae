//! The edge's cache of user numbers, grants and channel metadata.

mod generations;
mod grants;
mod prefetch;
mod upkeep;

use std::collections::BTreeSet;
use std::sync::Arc;

use futures_util::{StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use throng_fanout::Rights;
use throng_protocol::cluster::{ChannelInfo, Grant, GroupRequest, Reply, Request, UserRequest};
use throng_protocol::code::{Class, Code};
use throng_protocol::ids::{AppId, ChannelId, ChannelNumber, Epoch, GroupId, ShardId, UserId, UserNumber};
use throng_protocol::placement::PlacementKey;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout_at};

use super::{Cache, Coalesce};
use crate::limits::{
    CACHED_MIN, CACHED_PER_CONNECTION, CHANNEL_NAMES_MAX, EARLY_LOOK_UPS_MAX, SILENCE_TRUSTED, SOON,
    USER_READS_MAX,
};
use crate::refused::Refused;
use crate::upstream::{Deadline, Upstream};

use generations::Generations;
use grants::HeldGrant;
pub(crate) use prefetch::Opens;

/// The epoch of a channel's log unless it was made anew, or another channel had its name.
const FIRST_EPOCH: Epoch = Epoch(1);

/// A user of an app, as the token and the core say.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Identity {
    pub app: AppId,
    pub user: UserId,
    pub number: UserNumber,
}

type UserKey = (AppId, UserId);
type GrantKey = (AppId, GroupId, UserNumber);
type ChannelKey = (AppId, GroupId, ChannelId);
type Answered<T> = Result<T, Refused>;

/// A grant, and whether it was made for this very request.
#[derive(Debug, Clone)]
pub(crate) struct Granted {
    pub grant: Grant,
    /// What it says.
    pub rights: Rights,
    pub fresh: bool,
}

/// A channel by its name.
#[derive(Debug, Clone)]
pub(crate) struct KnownChannel {
    pub info: Arc<ChannelInfo>,
    /// Whether only members on its access list get in.
    pub private: bool,
    /// When management was last asked for it in vain.
    unanswered: Option<Instant>,
}

impl KnownChannel {
    fn new(info: ChannelInfo, private: bool) -> Self {
        Self {
            info: Arc::new(info),
            private,
            unanswered: None,
        }
    }
}

/// What the edge knows of users, members and channels.
#[derive(Debug)]
pub(crate) struct Directory {
    upstream: Arc<Upstream>,
    started: Instant,
    users: Cache<UserKey, UserNumber>,
    grants: Cache<GrantKey, HeldGrant>,
    /// A grant that is forgotten while it is asked for is then not held.
    asking: Generations<GrantKey>,
    channels: Cache<ChannelKey, KnownChannel>,
    /// Epochs of logs that are not the first of their channel.
    epochs: Cache<ChannelNumber, Epoch>,
    /// Bounds what is looked up for users whose tokens are not verified yet.
    early: Semaphore,
    /// When a core node last did not know the question about a user who arrives.
    older_core: Mutex<Option<Instant>>,
    asked_users: Coalesce<UserKey, Answered<UserNumber>>,
    /// By generation as well: an answer from before a membership changed is nobody's after it.
    asked_grants: Coalesce<(GrantKey, u64), Answered<Grant>>,
    asked_channels: Coalesce<ChannelKey, Answered<KnownChannel>>,
    asked_versions: Coalesce<(AppId, GroupId), Answered<u64>>,
}

impl Directory {
    pub fn new(upstream: Arc<Upstream>, connections_max: usize) -> Self {
        Self {
            upstream,
            started: Instant::now(),
            users: Cache::new(capacity(connections_max)),
            grants: Cache::new(capacity(connections_max)),
            asking: Generations::default(),
            channels: Cache::new(CHANNEL_NAMES_MAX),
            epochs: Cache::new(CHANNEL_NAMES_MAX),
            early: Semaphore::new(EARLY_LOOK_UPS_MAX),
            older_core: Mutex::default(),
            asked_users: Coalesce::default(),
            asked_grants: Coalesce::default(),
            asked_channels: Coalesce::default(),
            asked_versions: Coalesce::default(),
        }
    }

    /// Sizes the caches of users and grants for a reloaded `connections_max`.
    pub fn resize(&self, connections_max: usize) {
        self.users.resize(capacity(connections_max));
        self.grants.resize(capacity(connections_max));
    }

    /// A user's number.
    pub async fn user(&self, app: &AppId, user: &UserId, by: Deadline) -> Result<UserNumber, Refused> {
        let key = (app.clone(), user.clone());
        if let Some(number) = self.users.get(&key) {
            return Ok(number);
        }
        let upstream = Arc::clone(&self.upstream);
        let (app, user) = key.clone();
        let asked = self.asked_users.ask(key.clone(), || async move {
            let request = Request::User(UserRequest::Number {
                app: app.clone(),
                user: user.clone(),
            });
            let placed = PlacementKey::Directory(&app, &user);
            match upstream.call_key(placed, &request, Deadline::start()).await? {
                Reply::User(number) => Ok(number),
                other => Err(Refused::unexpected(&other)),
            }
        });
        let number = within(by, asked).await??;
        self.users.insert(key, number);
        Ok(number)
    }

    /// A user's number, if there is one: a name that nobody has gets none by being asked for.
    pub async fn known_user(
        &self,
        app: &AppId,
        user: &UserId,
        by: Deadline,
    ) -> Result<Option<UserNumber>, Refused> {
        let key = (app.clone(), user.clone());
        if let Some(number) = self.users.get(&key) {
            return Ok(Some(number));
        }
        let request = Request::User(UserRequest::KnownNumber {
            app: app.clone(),
            user: user.clone(),
        });
        let placed = PlacementKey::Directory(app, user);
        match self.upstream.call_key(placed, &request, by).await? {
            Reply::KnownUser(number) => {
                if let Some(number) = number {
                    self.users.insert(key, number);
                }
                Ok(number)
            }
            other => Err(Refused::unexpected(&other)),
        }
    }

    /// The numbers of users, in their order. A name that nobody has stands for nobody.
    pub async fn numbers(
        &self,
        app: &AppId,
        users: &[UserId],
        by: Deadline,
    ) -> Result<Vec<UserNumber>, Refused> {
        let known = |user: UserId| async move { self.known_user(app, &user, by).await };
        let numbers = stream::iter(users.iter().cloned().map(known)).buffered(USER_READS_MAX);
        numbers.map_ok(Option::unwrap_or_default).try_collect().await
    }

    /// Whether a channel is cached as public.
    pub fn is_public(&self, app: &AppId, group: &GroupId, channel: &ChannelId) -> bool {
        let known = self.channels.get(&(app.clone(), group.clone(), channel.clone()));
        known.is_some_and(|known| !known.private)
    }

    /// Whether a group's management shard is down.
    pub fn is_down(&self, app: &AppId, group: &GroupId) -> bool {
        self.upstream.is_key_down(PlacementKey::Group(app, group))
    }

    /// A version that a group had when this was asked, or later.
    pub async fn version(&self, app: &AppId, group: &GroupId, by: Deadline) -> Result<u64, Refused> {
        let question = || {
            let (upstream, app, group) = (Arc::clone(&self.upstream), app.clone(), group.clone());
            async move { Ok(extent(&upstream, app, group, None, Deadline::start()).await?.0) }
        };
        let asked = self
            .asked_versions
            .ask_anew((app.clone(), group.clone()), question, |_| true);
        within(by, asked).await?.0
    }

    /// A group's version, and the shards that may know where a user was mentioned in it.
    pub async fn extent(
        &self,
        who: &Identity,
        group: &GroupId,
        by: Deadline,
    ) -> Result<(u64, Vec<ShardId>), Refused> {
        let (app, user) = (who.app.clone(), who.user.clone());
        extent(&self.upstream, app, group.clone(), Some(user), by).await
    }

    /// Forgets the names of erased users, which may get new numbers.
    pub fn forget_users(&self, erased: &BTreeSet<UserNumber>) {
        self.users.retain_values(|number| !erased.contains(number));
    }

    /// The epoch that a channel's log most likely has.
    pub fn epoch(&self, channel: ChannelNumber) -> Epoch {
        self.epochs.get(&channel).unwrap_or(FIRST_EPOCH)
    }

    /// Takes note of the epoch that a channel's log has.
    pub fn note_epoch(&self, channel: ChannelNumber, epoch: Epoch) {
        if epoch != FIRST_EPOCH {
            self.epochs.insert(channel, epoch);
        }
    }

    /// A channel by name. Channels are never renamed, so what is found stays found until its shard says otherwise.
    pub async fn channel(
        &self,
        app: &AppId,
        group: &GroupId,
        channel: &ChannelId,
        by: Deadline,
    ) -> Result<Arc<ChannelInfo>, Refused> {
        Ok(self.known_channel(app, group, channel, by).await?.info)
    }

    /// The same, with whether it was private when it was asked for.
    pub async fn known_channel(
        &self,
        app: &AppId,
        group: &GroupId,
        channel: &ChannelId,
        by: Deadline,
    ) -> Result<KnownChannel, Refused> {
        let key = (app.clone(), group.clone(), channel.clone());
        match self.channels.get(&key) {
            Some(known) => Ok(known),
            // Others may have asked before the channel was made.
            None => Box::pin(self.ask_channel(key, is_unknown, by)).await,
        }
    }

    /// A channel as management knows it now; an answer that others had asked for is no good if it is `outdated`.
    async fn ask_channel(
        &self,
        key: ChannelKey,
        outdated: impl FnOnce(&Answered<KnownChannel>) -> bool,
        by: Deadline,
    ) -> Answered<KnownChannel> {
        let asked = self.asked_channels.ask_anew(
            key.clone(),
            || channel(Arc::clone(&self.upstream), key.clone()),
            outdated,
        );
        let known = within(by, asked).await?.0.map_err(|refused| match refused.code {
            Code::ChannelUnknown => Refused::channel_unknown(),
            _ => refused,
        })?;
        self.channels.insert(key, known.clone());
        Ok(known)
    }

    /// The same as management says now: what is private since, or has another channel's name, is known then. Where management
    /// does not answer soon, as it was known before, which other requests go on with meanwhile.
    pub async fn channel_now(
        &self,
        app: &AppId,
        group: &GroupId,
        channel: &ChannelId,
        by: Deadline,
    ) -> Result<KnownChannel, Refused> {
        let key = (app.clone(), group.clone(), channel.clone());
        let Some(held) = self.channels.get(&key) else {
            return self.ask_channel(key, |_| true, by).await;
        };
        if held
            .unanswered
            .is_some_and(|since| since.elapsed() < SILENCE_TRUSTED)
        {
            return Ok(held);
        }
        match self.ask_channel(key.clone(), |_| true, by.at_most(SOON)).await {
            Err(refused) if refused.code.class() == Class::Retryable => {
                // Nobody waits for it again so soon.
                let unanswered = Some(Instant::now());
                self.channels.update(&key, |known| known.unanswered = unanswered);
                Ok(held)
            }
            Err(refused) => {
                self.channels.remove(&key);
                Err(refused)
            }
            asked => asked,
        }
    }

    /// Those of some channels that a member gets into, as management knows it now.
    pub async fn accessible(
        &self,
        who: &Identity,
        group: &GroupId,
        channels: Vec<ChannelId>,
        by: Deadline,
    ) -> Result<Vec<ChannelInfo>, Refused> {
        let request = GroupRequest::Accessible {
            number: who.number,
            channels,
        }
        .of(&who.app, group);
        let placed = PlacementKey::Group(&who.app, group);
        match self.upstream.call_key(placed, &request, by).await? {
            Reply::Accessible(channels) => Ok(channels),
            other => Err(Refused::unexpected(&other)),
        }
    }

    /// A group's version, and some users, with 0 in place of those who are no members now.
    pub async fn members_among(
        &self,
        app: &AppId,
        group: &GroupId,
        users: Vec<UserNumber>,
        by: Deadline,
    ) -> Result<(u64, Vec<UserNumber>), Refused> {
        let request = GroupRequest::MembersAmong { users }.of(app, group);
        let placed = PlacementKey::Group(app, group);
        match self.upstream.call_key(placed, &request, by).await? {
            Reply::MembersAmong { version, members } => Ok((version, members)),
            other => Err(Refused::unexpected(&other)),
        }
    }

    /// Whether a channel that its shard does not know is there still; refuses if it was deleted.
    pub async fn confirm_channel(&self, info: &ChannelInfo, by: Deadline) -> Result<(), Refused> {
        let ChannelInfo {
            app,
            group,
            channel,
            number,
            ..
        } = info;
        let key = (app.clone(), group.clone(), channel.clone());
        self.channels.remove(&key);
        match self.channel(app, group, channel, by).await?.number == *number {
            true => Ok(()),
            false => Err(Refused::unavailable(
                "the name now belongs to another channel; retry",
            )),
        }
    }
}

fn is_unknown(answer: &Answered<KnownChannel>) -> bool {
    answer
        .as_ref()
        .is_err_and(|refused| refused.code == Code::ChannelUnknown)
}

async fn channel(upstream: Arc<Upstream>, (app, group, channel): ChannelKey) -> Answered<KnownChannel> {
    let request = GroupRequest::Channel { channel }.of(&app, &group);
    let placed = PlacementKey::Group(&app, &group);
    match upstream.call_key(placed, &request, Deadline::start()).await? {
        Reply::Channel { info, private } => Ok(KnownChannel::new(info, private)),
        other => Err(Refused::unexpected(&other)),
    }
}

async fn extent(
    upstream: &Upstream,
    app: AppId,
    group: GroupId,
    user: Option<UserId>,
    by: Deadline,
) -> Answered<(u64, Vec<ShardId>)> {
    let request = GroupRequest::Extent { user }.of(&app, &group);
    match upstream
        .call_key(PlacementKey::Group(&app, &group), &request, by)
        .await?
    {
        Reply::Extent { version, shards } => Ok((version, shards)),
        other => Err(Refused::unexpected(&other)),
    }
}

/// The capacity of the user cache, and of the grant cache.
fn capacity(connections_max: usize) -> usize {
    connections_max
        .saturating_mul(CACHED_PER_CONNECTION)
        .max(CACHED_MIN)
}

async fn within<T>(by: Deadline, asked: impl Future<Output = Option<T>>) -> Answered<T> {
    match timeout_at(by.at(), asked).await {
        Ok(Some(answer)) => Ok(answer),
        Ok(None) | Err(_) => Err(Refused::unavailable("the core did not answer in time")),
    }
}

#[cfg(test)]
mod tests;
