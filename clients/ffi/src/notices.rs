//! The streams of a whole client: signals, profile changes and the inbox. They share one object to keep the library small.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;

use throng_client::{CloseReason, GroupId, Inbox, InboxStart, ProfileChanges, Signals, UserId};
use tokio::sync::{Mutex, watch};

use crate::client::Session;
use crate::failure::Failure;
use crate::runtime::runtime;
use crate::stream::{Latest, Received, StreamEvent};
use crate::types::texts;

// A client's incoming signals, its profile changes or its inbox, for one reader.
#[derive(Debug, uniffi::Object)]
pub struct Notices {
    stream: Mutex<(Source, Latest)>,
    closed: watch::Sender<bool>,
    session: Arc<Session>,
}

#[derive(Debug)]
pub(crate) enum Source {
    Signals(Signals),
    Profiles(ProfileChanges),
    UnopenedInbox(InboxStart),
    Inbox(Inbox),
    Closed,
}

impl Notices {
    pub(crate) fn new(source: Source, session: Arc<Session>) -> Self {
        Self {
            stream: Mutex::new((source, Latest::default())),
            closed: watch::Sender::new(false),
            session,
        }
    }

    async fn next_event(&self, received: u64) -> Result<Option<Received>, Failure> {
        let (source, latest) = &mut *self.stream.lock().await;
        if let Some(missed) = latest.missed(received) {
            return Ok(Some(missed));
        }
        let event = match source {
            Source::Signals(signals) => signals.recv().await.map(|signal| StreamEvent::Signalled {
                signal: signal.into(),
            }),
            Source::Profiles(changes) => changes.recv().await.map(|change| StreamEvent::ProfilesChanged {
                users: texts(&change.users, UserId::as_str),
                groups: texts(&change.groups, GroupId::as_str),
                all: change.all,
            }),
            Source::UnopenedInbox(start) => {
                *source = Source::Inbox(self.session.client.inbox(start.clone()).await?);
                Some(StreamEvent::InboxOpened)
            }
            Source::Inbox(inbox) => loop {
                let event = match inbox.next().await {
                    Err(error) if error.code_name() == CloseReason::Local.code_name() => break None,
                    event => StreamEvent::from_inbox(event?, self.session.user().as_ref()),
                };
                if event.is_some() {
                    break event;
                }
            },
            Source::Closed => None,
        };
        Ok(event.map(|event| latest.advance(event)))
    }
}

#[uniffi::export]
impl Notices {
    // Returns the event after number `received` (0 at first), or nothing once the stream or the client is closed. Only an
    // inbox can fail. Cancel-safe.
    pub async fn receive(&self, received: u64) -> Result<Option<Received>, Failure> {
        let mut closed = self.closed.subscribe();
        {
            let mut event = pin!(self.next_event(received));
            // An inbox needs the runtime's timers.
            let event = poll_fn(|context| {
                let _guard = runtime()?.enter();
                event.as_mut().poll(context)
            });
            tokio::select! {
                biased;
                _ = closed.wait_for(|closed| *closed) => {}
                next = event => return next,
            }
        }
        self.end();
        Ok(None)
    }

    // Closes the stream, and wakes any pending `receive`.
    pub fn end(&self) {
        self.closed.send_replace(true);
        // A pending `receive` holds the lock, and calls this again.
        if let Ok(mut stream) = self.stream.try_lock() {
            stream.0 = Source::Closed;
        }
    }
}
