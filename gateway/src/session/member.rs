//! The authenticated user of a session, and the session's subscriptions.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use throng_fanout::Seat;
use throng_protocol::ids::{ChannelNumber, Position, SessionId};
use throng_protocol::limits::SUBSCRIPTIONS_MAX;
use throng_transport::Link;

use super::outbox::Outbox;
use crate::channels::Channel;
use crate::directory::Identity;
use crate::lists::Watch;
use crate::shared::Shared;
use crate::workers::Worker;

/// Whether a subscription fits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reserved {
    /// It has a place now.
    New,
    /// It had one already.
    Held,
    /// The session has as many as allowed.
    Full,
}

/// A user at an open session. Dropping it ends its subscriptions.
#[derive(Debug)]
pub(super) struct Member {
    pub seat: Seat,
    pub who: Identity,
    pub outbox: Arc<Outbox>,
    /// What the client is to hear of the list.
    pub watch: Arc<Watch>,
    shared: Arc<Shared>,
    subscriptions: Mutex<HashMap<ChannelNumber, Arc<Channel>>>,
}

impl Member {
    pub fn new(
        shared: Arc<Shared>,
        worker: Arc<Worker>,
        link: Arc<dyn Link>,
        session: SessionId,
        who: Identity,
    ) -> Arc<Self> {
        let seat = Seat {
            worker: worker.number,
            session,
        };
        Arc::new_cyclic(|me| Self {
            seat,
            who,
            outbox: Outbox::new(Arc::clone(&shared), worker, link, seat, me.clone()),
            watch: shared.lists.watch(),
            shared,
            subscriptions: Mutex::default(),
        })
    }

    /// From now on, and as long as it lives, the session hears signals to its user.
    pub fn appear(&self) {
        self.shared.presence.enter(&self.who, &self.outbox);
    }

    /// Makes room for a subscription.
    pub fn reserve(&self, channel: &Arc<Channel>) -> Reserved {
        let mut subscriptions = self.subscriptions.lock();
        let number = channel.info().number;
        if subscriptions.contains_key(&number) {
            return Reserved::Held;
        }
        if subscriptions.len() >= SUBSCRIPTIONS_MAX {
            return Reserved::Full;
        }
        subscriptions.insert(number, Arc::clone(channel));
        Reserved::New
    }

    /// Holds a subscription that has begun, unless it is over already.
    pub fn hold(&self, channel: &Arc<Channel>) {
        let mut subscriptions = self.subscriptions.lock();
        let number = channel.info().number;
        if channel.is_subscribed(self.seat) {
            subscriptions.insert(number, Arc::clone(channel));
        } else {
            subscriptions.remove(&number);
        }
    }

    /// A subscription is over; its place is free unless it has begun anew meanwhile.
    pub fn ended(&self, channel: &Channel) {
        let mut subscriptions = self.subscriptions.lock();
        if !channel.is_subscribed(self.seat) {
            subscriptions.remove(&channel.info().number);
        }
    }

    /// Ends a subscription; `false` if there was none.
    pub fn unsubscribe(&self, channel: ChannelNumber) -> bool {
        let channel = self.subscriptions.lock().remove(&channel);
        channel.is_some_and(|channel| channel.unsubscribe(self.seat))
    }

    /// Records an ack; one for a channel that is not subscribed says nothing.
    pub fn acked(&self, channel: ChannelNumber, position: Position) {
        let channel = self.subscriptions.lock().get(&channel).cloned();
        if let Some(channel) = channel {
            channel.acked(self.seat, position);
        }
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        self.shared.presence.leave(&self.who, &self.outbox);
        self.shared.lists.leave(self.seat.session, &self.watch);
        self.shared.profiles.leave(self.seat.session);
        for (_, channel) in self.subscriptions.get_mut().drain() {
            channel.unsubscribe(self.seat);
        }
    }
}
