//! Network changes, and suspending in the background.
//!
//! Connections migrate to a new local address by themselves. The client probes the edge immediately; while the edge is
//! silent, it also dials all edges, including the current one. In the background the client is disconnected and sends
//! nothing.

use std::convert::Infallible;
use std::future::pending;
use std::time::Duration;

use throng_protocol::code::Class;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::next::Next;
use super::token::Token;
use super::{Answered, Driver, Leave, Shared};
use crate::error::RequestError;
use crate::session::State;

/// Network notifications do not restart a connection attempt younger than this: the OS sends several for one change.
const SETTLES: Duration = Duration::from_secs(1);

/// The driver's state for network changes and background suspension.
#[derive(Debug, Default)]
pub(super) struct Absence {
    /// The reply to a pending `Client::background` call, sent once the edge has been notified.
    pub(super) told: Option<oneshot::Sender<()>>,
    /// The client is suspended in the background.
    pub(super) rests: bool,
    /// The local address has changed, and nothing has been received from the edge since.
    pub(super) moved: bool,
    /// The next connection attempt skips the backoff.
    pub(super) hurries: bool,
    /// The start of the current attempt to open a session.
    pub(super) asks_since: Option<Instant>,
}

impl Absence {
    /// Whether the current attempt is too young to be restarted.
    fn settles(&self) -> bool {
        self.asks_since.is_some_and(|since| since.elapsed() < SETTLES)
    }
}

impl Driver {
    /// Moves to a new socket.
    pub(super) fn rebind(&mut self, reply: Answered<()>) {
        let moved = self.endpoint.rebind().map(drop);
        self.absence.moved = true;
        let _ = reply.send(moved.map_err(|error| RequestError::local(Class::Retryable, error.to_string())));
    }

    /// Rebinds while disconnected. Handshakes in flight used the old network, so they restart unless they have just begun.
    pub(super) fn rebind_offline(&mut self, reply: Answered<()>) -> Result<(), Leave> {
        self.rebind(reply);
        match self.absence.rests || self.absence.settles() {
            true => Ok(()),
            false => Err(Leave::Anew),
        }
    }

    /// Like [`Self::rebind_offline`], while the link is up but the session is not yet open.
    pub(super) fn rebind_opening(&mut self, reply: Answered<()>) -> Option<Leave> {
        self.rebind(reply);
        (!self.absence.settles()).then_some(Leave::Anew)
    }

    /// Resumes from the background.
    pub(super) fn wake(&mut self, reply: Answered<()>) -> Result<(), Leave> {
        self.absence.rests = false;
        self.rebind_offline(reply)
    }

    /// Resets the backoff, so that the next connection attempt starts immediately.
    pub(super) fn begin_anew(&mut self) {
        self.welcomed = false;
        self.absence.hurries = true;
        self.attempts = 0;
        self.asked_for = Duration::ZERO;
    }

    /// Saves positions, and sends nothing until the app returns to the foreground or closes the client. Requests are queued meanwhile.
    pub(super) async fn rest(&mut self, told: oneshot::Sender<()>) -> Result<Infallible, Leave> {
        self.absence.rests = true;
        self.absence.asks_since = None;
        self.welcomed = false;
        self.next = Next::default();
        self.token = Token::None;
        self.turn();
        self.machine.set_active(self.now_ms(), false);
        for place in self.done_with(Shared::handled) {
            self.save_position_at_once(&place);
        }
        self.watched.state.send_replace(State::Connecting { attempts: 0 });
        self.last_words().await;
        let _ = told.send(());
        let rested = self.offline(pending()).await;
        self.absence.rests = false;
        rested
    }
}
