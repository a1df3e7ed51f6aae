//! The handlers of client requests, one file per subject. This file executes calls under the user's grant.
//!
//! Membership is checked before the channel, so that errors do not reveal whether a channel exists.

mod admission;
mod bans;
mod changes;
mod channel_list;
mod channels;
mod counts;
mod devices;
mod direct;
mod files;
mod groups;
mod hidden;
mod history;
mod inbox;
mod invitations;
mod members;
mod memberships;
mod mentions;
mod notifications;
mod preferences;
mod presence;
mod profiles;
mod reactions;
mod read_batches;
mod receipts;
mod reports;
mod search;
mod send;
mod signal;
mod subscribe;
mod threads;
mod unread;
mod versions;

use std::sync::Arc;

use futures_util::future::BoxFuture;
use throng_planted::injected_bug;
use throng_protocol::cluster::{ChannelInfo, Direction, Grant, Page, Rpc};
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelId, ChannelNumber, GroupId};
use throng_protocol::limits::IDEMPOTENCY_WINDOW_MS;
use throng_protocol::message::{Done, Message, RequestId};
use throng_protocol::placement::PlacementKey;

use crate::cache::Caches;
use crate::cache::directory::{CachedChannel, Directory, GrantLookup};
use crate::cache::files::FileUrls;
use crate::cache::history::HistoryCache;
use crate::clock::Clock;
use crate::limits::{ATTEMPT_AHEAD_MS, ELECTION_BACKOFF, FALLBACK_TIMEOUT};
use crate::live::channels::Channel;
use crate::live::member::Member;
use crate::live::{LiveState, page};
use crate::metrics::Metrics;
use crate::rejection::Rejection;
use crate::upstream::{Deadline, PageQuery, Upstream};
use read_batches::ReadBatches;

/// The dependencies of the handlers, shared by all sessions.
#[derive(Debug)]
pub(crate) struct Context {
    upstream: Arc<Upstream>,
    directory: Arc<Directory>,
    history: Arc<HistoryCache>,
    files: FileUrls,
    live: Arc<LiveState>,
    reads: Arc<ReadBatches>,
    metrics: Metrics,
}

impl Context {
    pub fn new(upstream: &Arc<Upstream>, caches: &Caches, live: &Arc<LiveState>, metrics: &Metrics) -> Self {
        Self {
            upstream: Arc::clone(upstream),
            directory: Arc::clone(&caches.directory),
            history: Arc::clone(&caches.history),
            files: FileUrls::new(Arc::clone(upstream)),
            live: Arc::clone(live),
            reads: Arc::new(ReadBatches::new(Arc::clone(upstream))),
            metrics: metrics.clone(),
        }
    }
}

/// The response to a successful request.
pub(crate) struct Response {
    pub message: Message,
    /// The channel whose deliveries start once `message` is written.
    pub attach: Option<Arc<Channel>>,
}

impl From<Message> for Response {
    fn from(message: Message) -> Self {
        Self {
            message,
            attach: None,
        }
    }
}

/// The future of a handler.
pub(crate) type HandlerFuture = BoxFuture<'static, Result<Response, Rejection>>;

/// Maps request types to their handler methods on [`Requests`].
macro_rules! handlers {
    ($($request:ident by $function:ident,)*) => {
        $(impl throng_protocol::message::RequestHandler<throng_protocol::message::$request, $crate::requests::HandlerFuture>
            for Requests
        {
            fn carry_out(self, request: throng_protocol::message::$request) -> $crate::requests::HandlerFuture {
                Box::pin(async move { self.$function(request).await })
            }
        })*
    };
}
use handlers;

/// The request handlers of one session.
#[derive(Clone)]
pub(crate) struct Requests {
    pub context: Arc<Context>,
    pub member: Arc<Member>,
    /// The connection's clock, on which the client bases its timestamps.
    pub clock: Clock,
}

impl Requests {
    /// Converts the time of a first attempt to the core's clock. A time that is already plausible on that clock stays unchanged, since
    /// it is most likely based on another edge's clock.
    fn first_attempt(&self, unix_ms: u64) -> u64 {
        let now_ms = self.core_now_ms();
        let valid_range =
            now_ms.saturating_sub(IDEMPOTENCY_WINDOW_MS)..=now_ms.saturating_add(ATTEMPT_AHEAD_MS);
        if valid_range.contains(&unix_ms) {
            unix_ms
        } else {
            self.to_core_clock(unix_ms)
        }
    }

    /// The current time on the core's clock.
    fn core_now_ms(&self) -> u64 {
        let ahead_ms = self.context.upstream.core_ahead_ms();
        self.clock.resampled().now_ms().saturating_add_signed(ahead_ms)
    }

    /// Converts a time from the client's clock to the core's.
    fn to_core_clock(&self, unix_ms: u64) -> u64 {
        self.clock
            .convert_time(self.context.upstream.core_ahead_ms(), unix_ms)
    }

    /// Calls a channel's shard with the user's grant. Renews an outdated grant and retries.
    async fn call<T>(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        request: impl Fn(&ChannelInfo, Grant) -> Rpc<T>,
    ) -> Result<(Arc<ChannelInfo>, T), Rejection> {
        let deadline = Deadline::start();
        let (mut granted, info) = self.grant_and_channel(group, channel, deadline).await?;
        loop {
            let request = request(&info, granted.grant.clone());
            match self
                .context
                .upstream
                .call_shard(info.shard, &request, deadline)
                .await
            {
                Ok(reply) => return Ok((info, reply)),
                // Boxed to keep the future of a send small.
                Err(error) => Box::pin(self.prepare_retry(error, &mut granted, &info, deadline)).await?,
            }
        }
    }

    /// Executes a request on the management shard of a group of the user's app.
    fn call_group<'a, T>(
        &'a self,
        group: &'a GroupId,
        request: &'a Rpc<T>,
        deadline: Deadline,
    ) -> impl Future<Output = Result<T, Rejection>> + 'a {
        let key = PlacementKey::Group(&self.member.identity.app, group);
        self.context.upstream.call_key(key, request, deadline)
    }

    /// The placement key of the user's session shard.
    fn session_key(&self) -> PlacementKey<'_> {
        PlacementKey::Session(&self.member.identity.app, &self.member.identity.user)
    }

    /// The response with a page of a channel's log, as the user may see it.
    fn page_response(
        &self,
        request: RequestId,
        channel: ChannelNumber,
        page: Page,
        direction: Direction,
    ) -> Response {
        page::to_response(request, channel, page, direction, self.member.identity.number).into()
    }

    /// Executes a request on the user's session shard, for a `feature` of cluster version 3, named by a plural noun.
    async fn call_session_shard<T>(
        &self,
        feature: &str,
        request: Rpc<T>,
        deadline: Deadline,
    ) -> Result<T, Rejection> {
        let key = self.session_key();
        let upstream = &self.context.upstream;
        if !upstream.has_shard_for(key, deadline).await? {
            let text = format!("the cluster has no session shards, which store {feature}");
            return Err(Rejection::new(Code::NotSupported, text));
        }
        let result = upstream.call_key(key, &request, deadline).await;
        result.map_err(|error| error.requiring_v3(feature))
    }

    /// The user's grant and the channel. Errors do not reveal to a non-member whether the channel exists.
    async fn grant_and_channel(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        deadline: Deadline,
    ) -> Result<(GrantLookup, Arc<ChannelInfo>), Rejection> {
        let (granted, metadata) = self.grant_and_channel_metadata(group, channel, deadline).await?;
        Ok((granted, metadata.info))
    }

    /// Like [`Self::grant_and_channel`], with all cached metadata of the channel. Both lookups run concurrently, and a refused grant takes
    /// precedence over the channel's result.
    async fn grant_and_channel_metadata(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        deadline: Deadline,
    ) -> Result<(GrantLookup, CachedChannel), Rejection> {
        let directory = &self.context.directory;
        let identity = &self.member.identity;
        let metadata = directory.resolve_channel(&identity.app, group, channel, deadline);
        let metadata = async { Ok::<_, Rejection>(metadata.await) };
        let (granted, metadata) = tokio::try_join!(directory.grant(identity, group, deadline), metadata)?;
        match metadata {
            Ok(metadata) => Ok((granted, metadata)),
            Err(error) => {
                // Only members may learn that a channel does not exist, and a cached grant may be a former member's.
                if error.code == Code::ChannelUnknown && !granted.fresh {
                    Box::pin(directory.fresh_grant(identity, group, deadline)).await?;
                }
                Err(error)
            }
        }
    }

    /// Reads a page, which the shard authorizes by the grant. Renews an outdated grant and retries.
    async fn page(
        &self,
        info: &ChannelInfo,
        query: PageQuery,
        granted: &mut GrantLookup,
        deadline: Deadline,
    ) -> Result<Page, Rejection> {
        loop {
            let query = PageQuery {
                grant: Some(granted.grant.clone()),
                ..query.clone()
            };
            let reader = Some(self.member.identity.number);
            match self.context.history.page(info, query, reader, deadline).await {
                Ok(page) => {
                    self.context.directory.record_epoch(info.number, page.epoch);
                    return Ok(page);
                }
                Err(error) => self.prepare_retry(error, granted, info, deadline).await?,
            }
        }
    }

    /// Checks the user's access at the channel's shard. Returns the version up to which the shard knew the group's fences.
    async fn check_access(
        &self,
        info: &ChannelInfo,
        granted: &mut GrantLookup,
        deadline: Deadline,
    ) -> Result<u64, Rejection> {
        let page = self.page(info, PageQuery::newest(), granted, deadline).await?;
        Ok(page.fenced)
    }

    /// Returns `Ok` if a refused request should be retried: as in [`Self::prepare_grant_retry`], or because management knows a channel
    /// that has not reached its shard yet.
    async fn prepare_retry(
        &self,
        error: Rejection,
        granted: &mut GrantLookup,
        info: &ChannelInfo,
        deadline: Deadline,
    ) -> Result<(), Rejection> {
        let error = match self
            .prepare_grant_retry(error, granted, &info.group, deadline)
            .await
        {
            Err(error) if error.code == Code::ChannelUnknown && !error.no_access => error,
            confirmed => return confirmed,
        };
        tracing::debug!(channel = %info.number, refused = %error, "the channel may not have reached its shard yet");
        self.context.directory.confirm_channel(info, deadline).await?;
        deadline.wait(ELECTION_BACKOFF).await;
        if deadline.expired() {
            return Err(Rejection::unavailable("the channel is being created"));
        }
        Ok(())
    }

    /// Renews a grant that may have caused a refusal. Returns `Ok` if the request should be retried, and otherwise the error.
    async fn prepare_grant_retry(
        &self,
        error: Rejection,
        granted: &mut GrantLookup,
        group: &GroupId,
        deadline: Deadline,
    ) -> Result<(), Rejection> {
        if error.stale {
            return self.renew(granted, group, deadline).await;
        }
        let identity = &self.member.identity;
        let directory = &self.context.directory;
        if error.may_be_exempt() && !granted.fresh && !directory.is_down(&identity.app, group) {
            let permissions =
                |granted: &GrantLookup| granted.grant.read().ok().map(|claims| claims.permissions);
            if let Ok(fresh) = directory
                .fresh_grant(identity, group, deadline.at_most(FALLBACK_TIMEOUT))
                .await
                && permissions(&fresh) != permissions(granted)
            {
                *granted = fresh;
                return Ok(());
            }
        }
        if !error.is_grant_based() || granted.fresh || injected_bug!("old_grant_is_final") {
            return Err(error);
        }
        let refused = granted.grant.clone();
        self.renew(granted, group, deadline).await?;
        // A fresh grant with the same rights would be refused again, unless the refusal was `NotMember`. A grant that is not `fresh` came
        // from a lookup that was already in flight and may be outdated, so the request is retried.
        let same = granted.fresh && granted.has_rights_of(&refused) && error.code != Code::NotMember;
        if same { Err(error) } else { Ok(()) }
    }

    /// Fetches a fresh grant from management, whose refusal is the error for the client.
    async fn renew(
        &self,
        granted: &mut GrantLookup,
        group: &GroupId,
        deadline: Deadline,
    ) -> Result<(), Rejection> {
        if granted.fresh {
            // Even the fresh grant predated the fence, so pause before the next one.
            deadline.wait(ELECTION_BACKOFF).await;
        }
        if deadline.expired() {
            return Err(Rejection::unavailable("the user's grant is being renewed"));
        }
        let directory = &self.context.directory;
        *granted = directory
            .fresh_grant(&self.member.identity, group, deadline)
            .await?;
        Ok(())
    }
}

fn done(request: RequestId) -> Response {
    Message::from(Done { request }).into()
}
