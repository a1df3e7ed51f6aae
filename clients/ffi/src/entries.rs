//! A subscription that loses no event when a foreign caller cancels its wait.

use std::sync::Arc;

use throng_client::Subscription;
use tokio::sync::{Mutex, watch};

use crate::client::Session;
use crate::types::{Event, Place};

/// An event and its ordinal in the stream.
#[derive(Debug, Clone, uniffi::Record)]
pub struct Next {
    /// The ordinal, starting at 1.
    pub number: u64,
    /// The entry or gap.
    pub event: Event,
}

/// A channel's entries: in order, without gaps and exactly once. Releasing the object unsubscribes.
#[derive(Debug, uniffi::Object)]
pub struct Entries {
    start: Place,
    taking: Mutex<Taking>,
    closed: watch::Sender<bool>,
    _session: Arc<Session>,
}

#[derive(Debug)]
struct Taking {
    /// Nothing once it is closed.
    subscription: Option<Subscription>,
    /// What was taken last. A language may have stopped waiting before it got that: then it gets it again.
    last: Option<Next>,
}

impl Taking {
    fn number(&self) -> u64 {
        self.last.as_ref().map_or(0, |last| last.number)
    }
}

impl Entries {
    pub(crate) fn new(subscription: Subscription, session: Arc<Session>) -> Self {
        subscription.confirm_by_hand();
        Self {
            start: subscription.start().into(),
            taking: Mutex::new(Taking {
                subscription: Some(subscription),
                last: None,
            }),
            closed: watch::Sender::new(false),
            _session: session,
        }
    }

    async fn take(&self, received: u64) -> Option<Next> {
        let mut taking = self.taking.lock().await;
        if taking.number() > received {
            return taking.last.clone();
        }
        let number = taking.number() + 1;
        let subscription = taking.subscription.as_mut()?;
        subscription.confirm();
        let event = subscription.recv_event().await?.into();
        taking.last = Some(Next { number, event });
        taking.last.clone()
    }
}

#[uniffi::export]
impl Entries {
    /// The position after which every entry is delivered.
    pub fn start(&self) -> Place {
        self.start
    }

    /// Returns the event after number `received` (0 at first), or nothing once the subscription has ended. The call
    /// confirms event `received` as processed. Cancel-safe.
    pub async fn next(&self, received: u64) -> Option<Next> {
        let mut closed = self.closed.subscribe();
        tokio::select! {
            biased;
            _ = closed.wait_for(|closed| *closed) => None,
            next = self.take(received) => next,
        }
    }

    /// Confirms an event as processed without requesting the next one.
    pub fn done(&self, number: u64) {
        // Whoever asks for the next one says the same.
        if let Ok(taking) = self.taking.try_lock()
            && taking.number() == number
            && let Some(subscription) = &taking.subscription
        {
            subscription.confirm();
        }
    }

    /// The reason why the cluster ended the subscription, once the stream has ended.
    pub async fn ended(&self) -> Option<String> {
        let taking = self.taking.lock().await;
        let ended = taking.subscription.as_ref()?.ended()?;
        Some(ended.text.clone())
    }

    /// Unsubscribes, and wakes any pending `next`.
    pub async fn end(&self) {
        self.closed.send_replace(true);
        self.taking.lock().await.subscription = None;
    }
}
