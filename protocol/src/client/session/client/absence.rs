//! Skipping to the head after a long absence, for applications that want the newest entries first.
//!
//! The size of the backlog is known only from the edge's response. If it is too large, the client subscribes
//! again at the head and reports the new position; the application loads older entries on demand.

use super::orphans::Live;
use super::subscriptions::Subscription;
use super::{ClientMachine, CommandError, Key, OpId, SubscribeFrom};
use crate::client::timeline::begins_at_head;
use crate::frames::message::{SubscribeOptions, Subscribed};
use crate::model::ids::{ChannelId, ChannelNumber, GroupId, Seq};

/// What a subscription does about entries that came while its client was away.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Absence {
    /// It takes them all.
    TakesAll,
    /// It begins at the head if there are too many.
    NewestFirst,
    /// There were too many: it asks for the head, which lies at this entry or after it.
    ToHead(Seq),
}

impl Subscription {
    /// Whether the edge would begin too far from the head, which is then asked for.
    pub(super) fn is_too_far(&mut self, subscribed: &Subscribed) -> bool {
        let too_far =
            self.absence == Absence::NewestFirst && begins_at_head(subscribed.position.seq, subscribed.head);
        if too_far {
            self.absence = Absence::ToHead(subscribed.head);
        }
        too_far
    }

    /// Whether the head is to be asked for, or was.
    pub(super) fn wants_head(&self) -> bool {
        matches!(self.absence, Absence::ToHead(_))
    }

    /// [`Self::wants_head`], which is over by that.
    pub(super) fn take_wants_head(&mut self) -> bool {
        let wanted = self.wants_head();
        if wanted {
            self.absence = Absence::NewestFirst;
        }
        wanted
    }

    /// Whether a delivery is of what is left out: it was on its way when the head was asked for.
    pub(super) fn leaves_out(&self, live: &Live) -> bool {
        matches!((self.absence, live.last()), (Absence::ToHead(head), Some(last)) if last <= head)
    }
}

impl ClientMachine {
    /// [`Self::subscribe`] for an application that wants the newest entries first. If more than
    /// [`ABSENCE_ENTRIES_MAX`](crate::limits::ABSENCE_ENTRIES_MAX) are missing, the subscription begins at the head: now, and
    /// whenever a connection comes after a long time without one. The answer or a
    /// [`ClientEvent::Reset`](super::ClientEvent::Reset) names the place.
    pub fn subscribe_newest_first(
        &mut self,
        now_ms: u64,
        group: GroupId,
        channel: ChannelId,
        from: SubscribeFrom,
    ) -> Result<OpId, CommandError> {
        self.subscribe_with(now_ms, group, channel, from, SubscribeOptions::default(), true)
    }

    /// Begins a subscription anew that the edge has begun too far from the head.
    pub(super) fn ask_for_head(&mut self, key: &Key, number: ChannelNumber) {
        self.orphans.take(number);
        self.subscriptions.todo.insert(key.clone());
    }
}
