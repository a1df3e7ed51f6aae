//! The edge's cache of user numbers, grants and channel metadata.

mod generations;
mod grants;
mod prefetch;
mod refresh;

use std::collections::BTreeSet;
use std::sync::Arc;

use futures_util::{StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use throng_fanout::Rights;
use throng_protocol::cluster::{ChannelInfo, Grant, GroupRequest, UserRequest};
use throng_protocol::code::{Class, Code};
use throng_protocol::ids::{AppId, ChannelId, ChannelNumber, Epoch, GroupId, ShardId, UserId, UserNumber};
use throng_protocol::placement::PlacementKey;
use throng_protocol::rpc;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout_at};

use super::{Cache, Coalesce};
use crate::limits::{
    CACHED_MIN, CACHED_PER_CONNECTION, CHANNEL_NAMES_MAX, CHANNEL_REFRESH_RETRY, EARLY_LOOKUPS_MAX,
    FALLBACK_TIMEOUT, USER_READS_MAX,
};
use crate::rejection::Rejection;
use crate::upstream::{Deadline, Upstream};

use generations::Generations;
use grants::CachedGrant;
pub(crate) use prefetch::PrefetchList;

/// The epoch of a channel's log, unless the log was rebuilt or the channel reuses a deleted channel's name.
const FIRST_EPOCH: Epoch = Epoch(1);

/// An authenticated user: the app and name from the token, and the number from the core.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Identity {
    pub app: AppId,
    pub user: UserId,
    pub number: UserNumber,
}

type UserKey = (AppId, UserId);
type GrantKey = (AppId, GroupId, UserNumber);
type ChannelKey = (AppId, GroupId, ChannelId);
type LookupResult<T> = Result<T, Rejection>;

/// A grant, and whether it was issued for this request.
#[derive(Debug, Clone)]
pub(crate) struct GrantLookup {
    pub grant: Grant,
    /// Decoded from `grant`.
    pub rights: Rights,
    pub fresh: bool,
}

impl GrantLookup {
    /// Whether the grants differ at most in when they were issued. A group's version also rises with the changes of other members.
    pub fn has_rights_of(&self, other: &Grant) -> bool {
        let rights = |grant: &Grant| {
            let mut claims = grant.read().ok()?;
            (claims.version, claims.issued_ms) = (0, 0);
            Some((claims, grant.allowed_reactions().ok()?))
        };
        rights(other).is_some_and(|other| rights(&self.grant) == Some(other))
    }
}

/// A channel's cached metadata.
#[derive(Debug, Clone)]
pub(crate) struct CachedChannel {
    pub info: Arc<ChannelInfo>,
    /// Whether access is restricted to the members on its access list.
    pub private: bool,
    /// When a refresh from management last failed with a retryable error.
    failed_at: Option<Instant>,
}

impl CachedChannel {
    fn new(info: ChannelInfo, private: bool) -> Self {
        Self {
            info: Arc::new(info),
            private,
            failed_at: None,
        }
    }
}

/// A read-through cache of user numbers, grants and channel metadata.
#[derive(Debug)]
pub(crate) struct Directory {
    upstream: Arc<Upstream>,
    started: Instant,
    users: Cache<UserKey, UserNumber>,
    grants: Cache<GrantKey, CachedGrant>,
    /// Prevents caching a grant that was invalidated while its lookup was in flight.
    generations: Generations<GrantKey>,
    channels: Cache<ChannelKey, CachedChannel>,
    /// Log epochs other than [`FIRST_EPOCH`].
    epochs: Cache<ChannelNumber, Epoch>,
    /// Bounds the concurrent lookups for users whose tokens are not verified yet.
    early_lookups: Semaphore,
    /// When the core last turned out to be too old for `UserRequest::Arrive`.
    old_core_at: Mutex<Option<Instant>>,
    user_calls: Coalesce<UserKey, LookupResult<UserNumber>>,
    /// Keyed by generation too, so that a lookup after a membership change never joins a request from before it.
    grant_calls: Coalesce<(GrantKey, u64), LookupResult<Grant>>,
    channel_calls: Coalesce<ChannelKey, LookupResult<CachedChannel>>,
    version_calls: Coalesce<(AppId, GroupId), LookupResult<u64>>,
}

impl Directory {
    pub fn new(upstream: Arc<Upstream>, connections_max: usize) -> Self {
        Self {
            upstream,
            started: Instant::now(),
            users: Cache::new(capacity(connections_max)),
            grants: Cache::new(capacity(connections_max)),
            generations: Generations::default(),
            channels: Cache::new(CHANNEL_NAMES_MAX),
            epochs: Cache::new(CHANNEL_NAMES_MAX),
            early_lookups: Semaphore::new(EARLY_LOOKUPS_MAX),
            old_core_at: Mutex::default(),
            user_calls: Coalesce::default(),
            grant_calls: Coalesce::default(),
            channel_calls: Coalesce::default(),
            version_calls: Coalesce::default(),
        }
    }

    /// Sizes the caches of users and grants for a reloaded `connections_max`.
    pub fn resize(&self, connections_max: usize) {
        self.users.resize(capacity(connections_max));
        self.grants.resize(capacity(connections_max));
    }

    /// A user's number. Registers the user if necessary.
    pub async fn user(
        &self,
        app: &AppId,
        user: &UserId,
        deadline: Deadline,
    ) -> Result<UserNumber, Rejection> {
        let key = (app.clone(), user.clone());
        if let Some(number) = self.users.get(&key) {
            return Ok(number);
        }
        let upstream = Arc::clone(&self.upstream);
        let (app, user) = key.clone();
        let call = self.user_calls.call(key.clone(), || async move {
            let request = rpc!(UserRequest::Number {
                app: app.clone(),
                user: user.clone(),
            });
            let shard_key = PlacementKey::Directory(&app, &user);
            upstream.call_key(shard_key, &request, deadline.restart()).await
        });
        let number = with_timeout(deadline, call).await??;
        self.users.insert(key, number);
        Ok(number)
    }

    /// A user's number, or `None` for an unknown name. Never registers a user.
    pub async fn find_user(
        &self,
        app: &AppId,
        user: &UserId,
        deadline: Deadline,
    ) -> Result<Option<UserNumber>, Rejection> {
        let key = (app.clone(), user.clone());
        if let Some(number) = self.users.get(&key) {
            return Ok(Some(number));
        }
        let request = rpc!(UserRequest::KnownNumber {
            app: app.clone(),
            user: user.clone(),
        });
        let shard_key = PlacementKey::Directory(app, user);
        let number = self.upstream.call_key(shard_key, &request, deadline).await?;
        if let Some(number) = number {
            self.users.insert(key, number);
        }
        Ok(number)
    }

    /// The numbers of `users`, in order, with 0 for unknown names.
    pub async fn numbers(
        &self,
        app: &AppId,
        users: &[UserId],
        deadline: Deadline,
    ) -> Result<Vec<UserNumber>, Rejection> {
        let find = |user: UserId| async move { self.find_user(app, &user, deadline).await };
        let numbers = stream::iter(users.iter().cloned().map(find)).buffered(USER_READS_MAX);
        numbers.map_ok(Option::unwrap_or_default).try_collect().await
    }

    /// Whether a channel is cached as public.
    pub fn is_public(&self, app: &AppId, group: &GroupId, channel: &ChannelId) -> bool {
        let cached = self.channels.get(&(app.clone(), group.clone(), channel.clone()));
        cached.is_some_and(|cached| !cached.private)
    }

    /// Whether a group's management shard is down.
    pub fn is_down(&self, app: &AppId, group: &GroupId) -> bool {
        self.upstream.is_key_down(PlacementKey::Group(app, group))
    }

    /// A group's version, read after this call began.
    pub async fn version(&self, app: &AppId, group: &GroupId, deadline: Deadline) -> Result<u64, Rejection> {
        let query = || {
            let upstream = Arc::clone(&self.upstream);
            let app = app.clone();
            let group = group.clone();
            async move {
                Ok(mention_shards(&upstream, app, group, None, Deadline::start())
                    .await?
                    .0)
            }
        };
        let call = self
            .version_calls
            .call_fresh((app.clone(), group.clone()), query, |_| true);
        with_timeout(deadline, call).await?.0
    }

    /// A group's version, and the shards that may hold mentions of the user in it.
    pub async fn mention_shards(
        &self,
        identity: &Identity,
        group: &GroupId,
        deadline: Deadline,
    ) -> Result<(u64, Vec<ShardId>), Rejection> {
        let app = identity.app.clone();
        let user = identity.user.clone();
        mention_shards(&self.upstream, app, group.clone(), Some(user), deadline).await
    }

    /// Forgets the names of erased users, which may get new numbers.
    pub fn evict_users(&self, erased: &BTreeSet<UserNumber>) {
        self.users.retain_values(|number| !erased.contains(number));
    }

    /// Forgets the names whose numbers a shard recovery may have lost.
    pub fn evict_numbers(&self, lost: std::ops::Range<u64>) {
        self.users.retain_values(|number| !lost.contains(&number.0));
    }

    /// The most likely epoch of a channel's log.
    pub fn epoch(&self, channel: ChannelNumber) -> Epoch {
        self.epochs.get(&channel).unwrap_or(FIRST_EPOCH)
    }

    /// Records the epoch of a channel's log, unless it is the first.
    pub fn record_epoch(&self, channel: ChannelNumber, epoch: Epoch) {
        if epoch != FIRST_EPOCH {
            self.epochs.insert(channel, epoch);
        }
    }

    /// Resolves a channel's name. Channels are never renamed, so a cached entry is used until the shard reports the channel unknown.
    pub async fn channel(
        &self,
        app: &AppId,
        group: &GroupId,
        channel: &ChannelId,
        deadline: Deadline,
    ) -> Result<Arc<ChannelInfo>, Rejection> {
        Ok(self.resolve_channel(app, group, channel, deadline).await?.info)
    }

    /// Like [`Self::channel`], but also returns whether the channel was private when it was fetched.
    pub async fn resolve_channel(
        &self,
        app: &AppId,
        group: &GroupId,
        channel: &ChannelId,
        deadline: Deadline,
    ) -> Result<CachedChannel, Rejection> {
        let key = (app.clone(), group.clone(), channel.clone());
        match self.channels.get(&key) {
            Some(cached) => Ok(cached),
            // A request already in flight may predate the channel's creation, so ask again if it reports the channel unknown.
            None => Box::pin(self.fetch_channel(key, is_unknown, deadline)).await,
        }
    }

    /// Fetches a channel from management and caches it. If the call joins a request in flight and its result is `outdated`, asks again.
    async fn fetch_channel(
        &self,
        key: ChannelKey,
        outdated: impl FnOnce(&LookupResult<CachedChannel>) -> bool,
        deadline: Deadline,
    ) -> LookupResult<CachedChannel> {
        let call = self.channel_calls.call_fresh(
            key.clone(),
            || channel(Arc::clone(&self.upstream), key.clone()),
            outdated,
        );
        let fetched = with_timeout(deadline, call)
            .await?
            .0
            .map_err(|error| match error.code {
                Code::ChannelUnknown => Rejection::channel_unknown(),
                _ => error,
            })?;
        self.channels.insert(key, fetched.clone());
        Ok(fetched)
    }

    /// Refreshes a channel from management, to detect that it has become private or that its name was reused. Falls back to the
    /// cached entry after a retryable error or [`FALLBACK_TIMEOUT`] without a reply, and then skips refreshes for
    /// [`CHANNEL_REFRESH_RETRY`].
    pub async fn refresh_channel(
        &self,
        app: &AppId,
        group: &GroupId,
        channel: &ChannelId,
        deadline: Deadline,
    ) -> Result<CachedChannel, Rejection> {
        let key = (app.clone(), group.clone(), channel.clone());
        let Some(cached) = self.channels.get(&key) else {
            return self.fetch_channel(key, |_| true, deadline).await;
        };
        if cached
            .failed_at
            .is_some_and(|since| since.elapsed() < CHANNEL_REFRESH_RETRY)
        {
            return Ok(cached);
        }
        match self
            .fetch_channel(key.clone(), |_| true, deadline.at_most(FALLBACK_TIMEOUT))
            .await
        {
            Err(error) if error.code.class() == Class::Retryable => {
                // Skip further refreshes for `CHANNEL_REFRESH_RETRY`.
                let failed = Some(Instant::now());
                self.channels.update(&key, |entry| entry.failed_at = failed);
                Ok(cached)
            }
            Err(error) => {
                self.channels.remove(&key);
                Err(error)
            }
            result => result,
        }
    }

    /// Those of `channels` that a member may access, according to management. Not cached.
    pub async fn accessible(
        &self,
        identity: &Identity,
        group: &GroupId,
        channels: Vec<ChannelId>,
        deadline: Deadline,
    ) -> Result<Vec<ChannelInfo>, Rejection> {
        let request = rpc!(GroupRequest::Accessible {
            number: identity.number,
            channels,
        })
        .of(&identity.app, group);
        let key = PlacementKey::Group(&identity.app, group);
        self.upstream.call_key(key, &request, deadline).await
    }

    /// A group's version, and `users` with 0 in place of non-members.
    pub async fn members_among(
        &self,
        app: &AppId,
        group: &GroupId,
        users: Vec<UserNumber>,
        deadline: Deadline,
    ) -> Result<(u64, Vec<UserNumber>), Rejection> {
        let request = rpc!(GroupRequest::MembersAmong { users }).of(app, group);
        let key = PlacementKey::Group(app, group);
        self.upstream.call_key(key, &request, deadline).await
    }

    /// Checks with management that a channel which its shard does not know still exists. Fails if it was deleted or replaced.
    pub async fn confirm_channel(&self, info: &ChannelInfo, deadline: Deadline) -> Result<(), Rejection> {
        let ChannelInfo {
            app,
            group,
            channel,
            number,
            ..
        } = info;
        let key = (app.clone(), group.clone(), channel.clone());
        self.channels.remove(&key);
        if self.channel(app, group, channel, deadline).await?.number == *number {
            Ok(())
        } else {
            Err(Rejection::unavailable(
                "the name now belongs to another channel; retry",
            ))
        }
    }
}

fn is_unknown(reply: &LookupResult<CachedChannel>) -> bool {
    reply
        .as_ref()
        .is_err_and(|error| error.code == Code::ChannelUnknown)
}

async fn channel(upstream: Arc<Upstream>, (app, group, channel): ChannelKey) -> LookupResult<CachedChannel> {
    let request = rpc!(GroupRequest::Channel { channel }).of(&app, &group);
    let key = PlacementKey::Group(&app, &group);
    let (info, private) = upstream.call_key(key, &request, Deadline::start()).await?;
    Ok(CachedChannel::new(info, private))
}

async fn mention_shards(
    upstream: &Upstream,
    app: AppId,
    group: GroupId,
    user: Option<UserId>,
    deadline: Deadline,
) -> LookupResult<(u64, Vec<ShardId>)> {
    let request = rpc!(GroupRequest::Extent { user }).of(&app, &group);
    upstream
        .call_key(PlacementKey::Group(&app, &group), &request, deadline)
        .await
}

/// The capacity of the user cache, and of the grant cache.
fn capacity(connections_max: usize) -> usize {
    connections_max
        .saturating_mul(CACHED_PER_CONNECTION)
        .max(CACHED_MIN)
}

async fn with_timeout<T>(deadline: Deadline, call: impl Future<Output = Option<T>>) -> LookupResult<T> {
    match timeout_at(deadline.at(), call).await {
        Ok(Some(reply)) => Ok(reply),
        Ok(None) | Err(_) => Err(Rejection::unavailable("the core did not answer in time")),
    }
}

#[cfg(test)]
mod tests;
