//! Applies rate limits to a session's requests: the refusal cache and the history limit before a request starts, and their
//! updates when it ends. Large sends and edits also wait here for their share of the memory budget.

use std::hash::BuildHasher as _;
use std::sync::Arc;

use rustc_hash::FxBuildHasher;
use throng_protocol::cluster::Permissions;
use throng_protocol::fair::Flow;
use throng_protocol::ids::{ChannelId, ChannelNumber, GroupId};
use throng_protocol::message::Message;
use throng_protocol::model::{Change, ReactionAction};
use throng_protocol::rate_limit::{Kind, RateLimited};
use throng_protocol::session::server::ServerRequest;
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

use super::{HandlerFuture, Requests, Response};
use crate::cache::rate_limits::{Attempt, Origin, Reservation};
use crate::limits::{CHARGED_SEND_BYTES_MIN, RETRY_AGE_MIN_MS};
use crate::live::member::Member;
use crate::metrics::LimitOutcome;
use crate::rejection::Rejection;

/// A running request that a rate limit may refuse.
pub(crate) struct AdmittedRequest {
    member: Arc<Member>,
    attempt: Attempt,
    /// The idempotency key of a send or change, the hash of a change of a reaction or pin, or the frame type of a join or creation.
    key: u64,
    /// Only for a read.
    reservation: Option<Reservation>,
}

impl Requests {
    /// Refuses a request without any lookup, or admits it. `None` if no limit can apply to it.
    pub fn admit(&self, request: &ServerRequest) -> Result<Option<AdmittedRequest>, Rejection> {
        let limits = self.member.limits();
        let Some((attempt, key)) = classify(request, limits.limits_history()) else {
            return Ok(None);
        };
        let mut admitted = AdmittedRequest {
            member: Arc::clone(&self.member),
            attempt,
            key,
            reservation: None,
        };
        if limits.has_refusals() {
            self.check_cache(request, &admitted)?;
        }
        if admitted.attempt.kinds == [Kind::HistoryBytes] {
            let reserved = limits.reserve_history(self.member.identity.number);
            admitted.reservation = Some(reserved.map_err(|limited| admitted.refuse_read(limited))?);
        }
        Ok(Some(admitted))
    }

    /// The work of an admitted request. A large send or edit first waits for memory.
    pub fn execute(&self, request: ServerRequest) -> HandlerFuture {
        let large = self.large_write(&request);
        let is_send = matches!(request, ServerRequest::Send(_));
        let work: HandlerFuture = request.carry_out_by(self.clone());
        let Some((flow, bytes)) = large else { return work };
        let context = Arc::clone(&self.context);
        // A separate task, because a session whose client does not read would hold the admission without polling its work.
        let task = AbortOnDropHandle::new(tokio::spawn(async move {
            let admission = context.live.channels.memory.admit_send(flow, bytes).await;
            if is_send && let Err(error) = &admission {
                context.metrics.count_send_error(error);
            }
            let _admission = admission?;
            work.await
        }));
        Box::pin(async {
            task.await
                .map_err(|_| Rejection::unavailable("the edge is stopping"))?
        })
    }

    /// The flow and the size of a send or edit that counts towards the memory budget.
    fn large_write(&self, request: &ServerRequest) -> Option<(Flow, usize)> {
        let (group, body, options) = match request {
            ServerRequest::Send(send) => (&send.group, &send.body, send.qualities.as_ref()),
            ServerRequest::Change(request) => match &request.change {
                Change::Modify { body, .. } => (&request.group, body, None),
                _ => return None,
            },
            _ => return None,
        };
        let flow = || {
            Flow::group(&self.member.identity.app, group).low_if(options.is_some_and(|options| options.low))
        };
        (body.len() >= CHARGED_SEND_BYTES_MIN).then(|| (flow(), body.len()))
    }

    fn check_cache(&self, request: &ServerRequest, admitted: &AdmittedRequest) -> Result<(), Rejection> {
        let identity = &self.member.identity;
        let limits = self.member.limits();
        let grant = self
            .context
            .directory
            .cached_grant(identity, &admitted.attempt.group);
        let Some(limited) = limits.cached_refusal(&admitted.attempt, identity.number, grant.is_some()) else {
            return Ok(());
        };
        // The edge does not know whose message it is, so every removal by a possible moderator goes to the leader.
        let may_moderate = moderation(request).is_some_and(|needed| {
            let claims = grant.and_then(|grant| grant.read().ok());
            claims.is_none_or(|claims| claims.permissions.has(needed))
        });
        let bypass = || {
            self.member
                .retries()
                .bypass(admitted.fingerprint(), limits.now_ms())
        };
        // The cached grant may predate a promotion.
        let may_be_exempt = limited.kind == Kind::SlowMode || moderation(request).is_some();
        if may_moderate || ((may_be_exempt || self.may_be_retry(request)) && bypass()) {
            return Ok(());
        }
        limits.count(
            admitted.origin(),
            &limited.subject,
            limited.kind,
            LimitOutcome::Cached,
        );
        self.member.retry_timer.lock().on_limited(Instant::now());
        Err(Rejection::cached(limited))
    }

    /// Whether an earlier attempt of a request may have been executed.
    fn may_be_retry(&self, request: &ServerRequest) -> bool {
        let is_old =
            |first_attempt_ms: u64| self.clock.now_ms().abs_diff(first_attempt_ms) >= RETRY_AGE_MIN_MS;
        match request {
            ServerRequest::Send(send) => is_old(send.first_attempt_ms),
            ServerRequest::Change(change) => is_old(change.first_attempt_ms),
            ServerRequest::Join(_) | ServerRequest::CreateGroup(_) | ServerRequest::CreateChannel(_) => true,
            ServerRequest::AcceptInvitation(_) | ServerRequest::CreateGroupWithPolicy(_) => true,
            ServerRequest::React(_) | ServerRequest::PinMessage(_) => true,
            _ => false,
        }
    }
}

impl AdmittedRequest {
    /// Charges the response of a read, which it may replace with a refusal, and caches a refusal.
    pub fn settle(mut self, mut result: Result<Response, Rejection>) -> Result<Response, Rejection> {
        if let Some(reservation) = self.reservation.take() {
            reservation.release();
            result = result.and_then(|reply| self.charge(reply));
        }
        let member = &self.member;
        let limits = self.member.limits();
        if let Err(Rejection {
            limited: Some(limited),
            ..
        }) = &result
        {
            member.retry_timer.lock().on_limited(Instant::now());
            let Attempt { group, channel, .. } = &self.attempt;
            let is_public = |channel| member.is_public(group, channel);
            let is_public = channel.as_ref().is_some_and(is_public);
            limits.cache_refusal(&self.attempt, member.identity.number, is_public, limited);
            if !matches!(limited.kind, Kind::Signal | Kind::HistoryBytes) {
                member
                    .retries()
                    .record_refused(self.fingerprint(), limits.now_ms());
            }
        }
        result
    }

    fn charge(&self, reply: Response) -> Result<Response, Rejection> {
        let channel = match &reply.message {
            // 0 stands for a channel that the user cannot access.
            Message::Page(page) => (page.channel != ChannelNumber(0)).then_some(page.channel),
            Message::AnnotatedPage(page) => Some(page.frame.channel),
            Message::Expansion(extensions) => Some(extensions.channel),
            _ => None,
        };
        let allowance = self.member.limits().admit_history(self.origin(), channel);
        let allowance = allowance.map_err(|limited| self.refuse_read(limited))?;
        allowance.debit(reply.message.encode().len() as u64);
        Ok(reply)
    }

    fn refuse_read(&self, limited: RateLimited) -> Rejection {
        let limits = self.member.limits();
        limits.count(
            self.origin(),
            &limited.subject,
            limited.kind,
            LimitOutcome::Refused,
        );
        Rejection::rate_limited(limited)
    }

    fn origin(&self) -> Origin<'_> {
        Origin {
            identity: &self.member.identity,
            group: Some(&self.attempt.group),
            channel: self.attempt.channel.as_ref(),
        }
    }

    /// Equal for the attempts of one request. A collision only costs the session a bypass.
    fn fingerprint(&self) -> u64 {
        FxBuildHasher.hash_one((&self.attempt.group, &self.attempt.channel, self.key))
    }
}

/// The limits that can refuse a request, and its [`AdmittedRequest::key`].
fn classify(request: &ServerRequest, limits_history: bool) -> Option<(Attempt, u64)> {
    let attempt = |kinds: &'static [Kind], group: &GroupId, channel: Option<&ChannelId>, key: u64| {
        let group = group.clone();
        let channel = channel.cloned();
        Some((
            Attempt {
                kinds,
                group,
                channel,
            },
            key,
        ))
    };
    let join = |group, channel| attempt(&[Kind::Join], group, channel, request.kind().into());
    let read = |group, channel| limits_history.then(|| attempt(&[Kind::HistoryBytes], group, channel, 0))?;
    match request {
        ServerRequest::Send(m) => {
            let kinds: &[Kind] = match &m.qualities {
                Some(options) if options.mentions.is_broadcast() => {
                    &[Kind::Message, Kind::SlowMode, Kind::MassMention]
                }
                _ => &[Kind::Message, Kind::SlowMode],
            };
            attempt(kinds, &m.group, Some(&m.channel), m.client_message_id.0)
        }
        ServerRequest::Change(m) => {
            let kinds: &[Kind] = match &m.change {
                Change::Modify {
                    mentions: Some(mentions),
                    ..
                } if mentions.is_broadcast() => &[Kind::Change, Kind::MassMention],
                _ => &[Kind::Change],
            };
            attempt(kinds, &m.group, Some(&m.channel), m.client_message_id.0)
        }
        ServerRequest::React(m) => {
            let key = FxBuildHasher.hash_one((&m.channel, m.position, &m.reaction, m.action as u8));
            // A channel's own limit does not apply to reactions.
            attempt(&[Kind::Change], &m.group, None, key)
        }
        ServerRequest::PinMessage(m) => {
            let key = FxBuildHasher.hash_one((m.position, m.pinned));
            attempt(&[Kind::Change], &m.group, Some(&m.channel), key)
        }
        ServerRequest::Signal(m) if !m.is_typing() => {
            attempt(&[Kind::Signal], &m.group, m.channel.as_ref(), 0)
        }
        ServerRequest::Join(m) => join(&m.group, None),
        ServerRequest::CreateGroup(m) => join(&m.group, None),
        ServerRequest::CreateGroupWithPolicy(m) => join(&m.group, None),
        ServerRequest::AcceptInvitation(m) => join(&m.group, None),
        ServerRequest::CreateChannel(m) => join(&m.group, Some(&m.channel)),
        ServerRequest::History(m) => read(&m.group, Some(&m.channel)),
        ServerRequest::Sync(m) => read(&m.group, Some(&m.channel)),
        ServerRequest::Changes(m) => read(&m.group, Some(&m.channel)),
        ServerRequest::ReadMessages(m) => read(&m.group, Some(&m.channel)),
        ServerRequest::ReadExpansion(m) => read(&m.group, Some(&m.channel)),
        ServerRequest::ReadIndexed(m) => read(&m.group, Some(&m.channel)),
        ServerRequest::ReadFiles(m) => read(&m.group, Some(&m.channel)),
        ServerRequest::ReadReactors(m) => read(&m.group, Some(&m.channel)),
        ServerRequest::ReadOwnReactions(m) => read(&m.group, Some(&m.channel)),
        ServerRequest::ReadMentions(m) => read(&m.group, None),
        ServerRequest::Search(m) => read(&m.group, None),
        _ => None,
    }
}

/// The permission with which a request removes the message or the reactions of other members.
fn moderation(request: &ServerRequest) -> Option<Permissions> {
    match request {
        ServerRequest::Change(m) if m.change == Change::Recall => Some(Permissions::RECALL_OTHERS),
        ServerRequest::Change(m) if m.change == Change::Delete => Some(Permissions::DELETE),
        ServerRequest::React(m) if m.action == ReactionAction::Clear => Some(Permissions::DELETE),
        _ => None,
    }
}
