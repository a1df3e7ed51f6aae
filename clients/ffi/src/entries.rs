//! A subscription that loses no event when a foreign caller cancels its wait.

use std::sync::Arc;

use throng_client::Subscription;
use tokio::sync::{Mutex, watch};

use crate::client::Session;
use crate::failure::Failure;
use crate::stream::{Latest, Received, StreamEvent};
use crate::types::{Event, Place};

// An event and its ordinal in the stream.
#[derive(Debug, Clone, uniffi::Record)]
pub struct Next {
    // The ordinal, starting at 1.
    pub number: u64,
    // The entry or gap.
    pub event: Event,
}

// A channel's entries: in order, without gaps and exactly once. Releasing the object unsubscribes.
#[derive(Debug, uniffi::Object)]
pub struct Entries {
    start: Place,
    taking: Mutex<Consumer>,
    closed: watch::Sender<bool>,
    session: Arc<Session>,
}

#[derive(Debug)]
struct Consumer {
    /// Nothing once it is closed.
    subscription: Option<Subscription>,
    latest: Latest,
}

impl Entries {
    pub(crate) fn new(subscription: Subscription, session: Arc<Session>) -> Self {
        subscription.confirm_manually();
        Self {
            start: subscription.start().into(),
            taking: Mutex::new(Consumer {
                subscription: Some(subscription),
                latest: Latest::default(),
            }),
            closed: watch::Sender::new(false),
            session,
        }
    }

    async fn next_event(&self, received: u64) -> Result<Option<Received>, Failure> {
        let Consumer { subscription, latest } = &mut *self.taking.lock().await;
        if let Some(missed) = latest.missed(received) {
            return Ok(Some(missed));
        }
        let Some(subscription) = subscription else {
            return Ok(None);
        };
        subscription.confirm();
        while let Some(update) = subscription.recv_annotated().await {
            if let Some(event) = StreamEvent::from_update(update, self.session.user().as_ref()) {
                return Ok(Some(latest.advance(event)));
            }
        }
        subscription
            .ended()
            .map_or(Ok(None), |error| Err(error.clone().into()))
    }
}

#[uniffi::export]
impl Entries {
    // The position after which every entry is delivered.
    pub fn start(&self) -> Place {
        self.start
    }

    // Returns the event after number `received` (0 at first), or nothing once the subscription or the client is closed.
    // Fails if the cluster has ended the subscription. The call confirms event `received` as processed. Cancel-safe.
    pub async fn receive(&self, received: u64) -> Result<Option<Received>, Failure> {
        let mut closed = self.closed.subscribe();
        tokio::select! {
            biased;
            _ = closed.wait_for(|closed| *closed) => Ok(None),
            next = self.next_event(received) => next,
        }
    }

    // Like [`Self::receive`], with the frozen types. Returns nothing instead of failing, see [`Self::ended`].
    pub async fn next(&self, received: u64) -> Option<Next> {
        let Received { number, event } = self.receive(received).await.ok()??;
        let event = match event {
            StreamEvent::Delivered { entry } => Event::Delivery { entry: entry.into() },
            StreamEvent::Skipped {
                after,
                up_to,
                for_good: permanent,
                ..
            } => Event::Missing {
                after,
                up_to,
                for_good: permanent,
            },
            _ => return None,
        };
        Some(Next { number, event })
    }

    // Confirms an event as processed without requesting the next one.
    pub fn done(&self, number: u64) {
        // Whoever asks for the next one says the same.
        if let Ok(consumer) = self.taking.try_lock()
            && consumer.latest.number() == number
            && let Some(subscription) = &consumer.subscription
        {
            subscription.confirm();
        }
    }

    // The reason why the cluster ended the subscription, once the stream has ended.
    pub async fn ended(&self) -> Option<String> {
        let consumer = self.taking.lock().await;
        let ended = consumer.subscription.as_ref()?.ended()?;
        Some(ended.text.clone())
    }

    // Unsubscribes, and wakes any pending `receive`.
    pub async fn end(&self) {
        self.closed.send_replace(true);
        self.taking.lock().await.subscription = None;
    }
}
