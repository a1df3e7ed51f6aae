//! Skipping to the head after a long absence, for applications that want the newest entries first.
//!
//! The size of the backlog is known only from the edge's response. If it is too large, the client subscribes
//! again at the head and reports the new position; the application loads older entries on demand.
//!
//! A delivered edit always has its whole body, and a page need not. A view therefore takes even a short backlog as pages.

use super::orphans::SubscriptionFrame;
use super::subscriptions::Subscription;
use super::{ClientMachine, CommandError, Key, OpId, SubscribeFrom};
use crate::client::timeline::starts_at_head;
use crate::frames::message::{SubscribeOptions, Subscribed};
use crate::model::ids::{ChannelId, ChannelNumber, GroupId, Seq};

/// The time without a frame after which a paged subscription restarts at the head. A quick failover resumes, and costs no page.
const PAGED_AFTER_MS: u64 = 3_000;

/// How a subscription handles the backlog that built up while the client was offline.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum BacklogPolicy {
    /// Receive the whole backlog.
    FullBacklog,
    /// Skip to the head if the backlog is too large.
    NewestFirst,
    /// Like `NewestFirst`, and skip any backlog after [`PAGED_AFTER_MS`].
    Paged,
    /// The backlog was too large, so the client is resubscribing at the head, which is at or after this seq.
    ToHead(Seq),
}

impl Subscription {
    /// Whether a newest-first subscription would start too far behind the head. If so, it switches to [`BacklogPolicy::ToHead`].
    pub(super) fn exceeds_backlog(&mut self, subscribed: &Subscribed) -> bool {
        let exceeds = matches!(self.backlog, BacklogPolicy::NewestFirst | BacklogPolicy::Paged)
            && starts_at_head(subscribed.position.seq, subscribed.head);
        if exceeds {
            self.backlog = BacklogPolicy::ToHead(subscribed.head);
        }
        exceeds
    }

    /// On a new connection: whether a paged subscription was interrupted for too long. If so, it switches to [`BacklogPolicy::ToHead`].
    pub(super) fn restarts_at_head(&mut self, now_ms: u64) -> bool {
        let restarts = self.backlog == BacklogPolicy::Paged && now_ms >= self.live_until_ms + PAGED_AFTER_MS;
        if restarts {
            self.backlog = BacklogPolicy::ToHead(self.position.unwrap_or_default().seq);
        }
        restarts
    }

    /// Whether a resubscription at the head is due or in flight.
    pub(super) fn wants_head(&self) -> bool {
        matches!(self.backlog, BacklogPolicy::ToHead(_))
    }

    /// Returns [`Self::wants_head`] and clears that state.
    pub(super) fn take_wants_head(&mut self) -> bool {
        let wanted = self.wants_head();
        if wanted {
            self.backlog = self.requested_backlog;
        }
        wanted
    }

    /// Whether a delivery belongs to the backlog that is being skipped: it was already in flight when the client resubscribed.
    pub(super) fn is_skipped_backlog(&self, live: &SubscriptionFrame) -> bool {
        matches!((self.backlog, live.last()), (BacklogPolicy::ToHead(head), Some(last)) if last <= head)
    }
}

impl ClientMachine {
    /// [`Self::subscribe`] for an application that wants the newest entries first. If more than
    /// [`ABSENCE_ENTRIES_MAX`](crate::limits::ABSENCE_ENTRIES_MAX) are missing, now or at any later reconnect, the subscription starts at
    /// the head. The command's result or a [`ClientEvent::Reset`](super::ClientEvent::Reset) gives the new position.
    pub fn subscribe_newest_first(
        &mut self,
        now_ms: u64,
        group: GroupId,
        channel: ChannelId,
        from: SubscribeFrom,
    ) -> Result<OpId, CommandError> {
        self.subscribe_with(now_ms, group, channel, from, SubscribeOptions::default(), true)
    }

    /// Subscribes at the head, for a view that loads its backlog as pages. After an interruption of a few seconds it restarts at the
    /// head, and a [`ClientEvent::Reset`](super::ClientEvent::Reset) reports the entries that it has missed.
    #[doc(hidden)]
    pub fn subscribe_paged(
        &mut self,
        now_ms: u64,
        key: Key,
        options: SubscribeOptions,
    ) -> Result<OpId, CommandError> {
        self.add_subscription(now_ms, key, SubscribeFrom::Head, options, BacklogPolicy::Paged)
    }

    /// Drops the deliveries buffered for the channel and queues a resubscription at the head.
    pub(super) fn resubscribe_at_head(&mut self, key: &Key, number: ChannelNumber) {
        self.orphans.take(number);
        self.subscriptions.todo.insert(key.clone());
    }
}
