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

/// How long an attempt to connect is left alone when the system tells of a network again: it does so several times for one change.
const SETTLES: Duration = Duration::from_secs(1);

/// What is known of a client that moves and rests.
#[derive(Debug, Default)]
pub(super) struct Absence {
    /// The application goes to the background, and waits until the edge has been told.
    pub(super) told: Option<oneshot::Sender<()>>,
    /// It is there.
    pub(super) rests: bool,
    /// The address has changed, and nothing was heard of the edge since.
    pub(super) moved: bool,
    /// The next attempt to connect begins at once.
    pub(super) hurries: bool,
    /// When the present attempt to open a session has begun.
    pub(super) asks_since: Option<Instant>,
}

impl Absence {
    /// Whether to let the present attempt go on.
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

    /// The same without a connection: what is on its way to an edge has gone into the old network.
    pub(super) fn rebind_offline(&mut self, reply: Answered<()>) -> Result<(), Leave> {
        self.rebind(reply);
        match self.absence.rests || self.absence.settles() {
            true => Ok(()),
            false => Err(Leave::Anew),
        }
    }

    /// The same while an edge opens the session.
    pub(super) fn rebind_opening(&mut self, reply: Answered<()>) -> Option<Leave> {
        self.rebind(reply);
        (!self.absence.settles()).then_some(Leave::Anew)
    }

    /// The application is back.
    pub(super) fn wake(&mut self, reply: Answered<()>) -> Result<(), Leave> {
        self.absence.rests = false;
        self.rebind_offline(reply)
    }

    /// Lets the next attempt to connect begin at once.
    pub(super) fn begin_anew(&mut self) {
        self.welcomed = false;
        self.absence.hurries = true;
        self.attempts = 0;
        self.asked_for = Duration::ZERO;
    }

    /// Sends nothing until the application is back, or closes the client. What it asks for meanwhile waits.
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
