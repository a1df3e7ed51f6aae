//! Streams of signals and of profile changes.

use std::sync::Arc;

use throng_client::{GroupId, ProfileChanges, Signals, UserId};
use tokio::sync::{Mutex, watch};

use crate::client::Session;
use crate::stream::{Latest, Received, StreamEvent};
use crate::types::texts;

/// A client's incoming signals, or its profile changes, for one reader.
#[derive(Debug, uniffi::Object)]
pub struct Notices {
    stream: Mutex<(Source, Latest)>,
    closed: watch::Sender<bool>,
    _session: Arc<Session>,
}

#[derive(Debug)]
pub(crate) enum Source {
    Signals(Signals),
    Profiles(ProfileChanges),
}

impl Notices {
    pub(crate) fn new(source: Source, session: Arc<Session>) -> Self {
        Self {
            stream: Mutex::new((source, Latest::default())),
            closed: watch::Sender::new(false),
            _session: session,
        }
    }

    async fn take(&self, received: u64) -> Option<Received> {
        let (source, latest) = &mut *self.stream.lock().await;
        if let Some(missed) = latest.missed(received) {
            return Some(missed);
        }
        let event = match source {
            Source::Signals(signals) => StreamEvent::Signalled {
                signal: signals.recv().await?.into(),
            },
            Source::Profiles(changes) => {
                let change = changes.recv().await?;
                StreamEvent::ProfilesChanged {
                    users: texts(&change.users, UserId::as_str),
                    groups: texts(&change.groups, GroupId::as_str),
                    all: change.all,
                }
            }
        };
        Some(latest.advance(event))
    }
}

#[uniffi::export]
impl Notices {
    /// Returns the event after number `received` (0 at first), or nothing once the stream or the client is closed.
    /// Cancel-safe.
    pub async fn receive(&self, received: u64) -> Option<Received> {
        let mut closed = self.closed.subscribe();
        tokio::select! {
            biased;
            _ = closed.wait_for(|closed| *closed) => None,
            next = self.take(received) => next,
        }
    }

    /// Closes the stream, and wakes any pending `receive`.
    pub fn end(&self) {
        self.closed.send_replace(true);
    }
}
