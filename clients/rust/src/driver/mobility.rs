//! Network changes, and suspending in the background.
//!
//! QUIC connections migrate to a new local address by themselves, and a WebSocket reconnects. The client probes the edge immediately; while the edge is
//! silent, it also dials all edges, including the current one. In the background the client is disconnected and sends
//! nothing.

use std::convert::Infallible;
use std::future::pending;
use std::time::Duration;

use throng_protocol::code::Class;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::failover::Failover;
use super::token::Token;
use super::{Answered, Driver, Leave, Shared};
use crate::error::RequestError;
use crate::session::State;

/// Network notifications do not restart a connection attempt younger than this: the OS sends several for one change.
const RESTART_DEBOUNCE: Duration = Duration::from_secs(1);

/// The driver's state for network changes and background suspension.
#[derive(Debug, Default)]
pub(super) struct Mobility {
    /// The reply to a pending `Client::background` call, sent once the edge has been notified.
    pub(super) background_reply: Option<oneshot::Sender<()>>,
    /// The client is suspended in the background.
    pub(super) is_suspended: bool,
    /// The client has moved to a new socket, and has neither received anything nor opened a link since.
    pub(super) moved: bool,
    /// The next connection attempt skips the backoff.
    pub(super) skips_backoff: bool,
    /// The start of the current attempt to open a session.
    pub(super) attempt_started: Option<Instant>,
}

impl Mobility {
    /// Whether the current attempt is too young to be restarted.
    fn is_attempt_recent(&self) -> bool {
        self.attempt_started
            .is_some_and(|since| since.elapsed() < RESTART_DEBOUNCE)
    }
}

impl Driver {
    /// Moves to a new socket.
    pub(super) fn rebind(&mut self, reply: Answered<()>) {
        let moved = self.dialler.endpoint.rebind().map(drop);
        self.fallback.network_changed();
        self.mobility.moved = true;
        self.backoff.hurry();
        let _ = reply.send(moved.map_err(|error| RequestError::local(Class::Retryable, error.to_string())));
    }

    /// Rebinds while disconnected. Handshakes in flight used the old network, so they restart unless they have just begun.
    pub(super) fn rebind_offline(&mut self, reply: Answered<()>) -> Result<(), Leave> {
        self.rebind(reply);
        match self.mobility.is_suspended || self.mobility.is_attempt_recent() {
            true => Ok(()),
            false => Err(Leave::ReconnectNow),
        }
    }

    /// Like [`Self::rebind_offline`], while the link is up but the session is not yet open.
    pub(super) fn rebind_opening(&mut self, reply: Answered<()>) -> Option<Leave> {
        self.rebind(reply);
        (!self.mobility.is_attempt_recent()).then_some(Leave::ReconnectNow)
    }

    /// Resumes from the background.
    pub(super) fn wake(&mut self, reply: Answered<()>) -> Result<(), Leave> {
        self.mobility.is_suspended = false;
        self.rebind_offline(reply)
    }

    /// Resets the backoff, so that the next connection attempt waits only for the server's `retry_after`, if there is one.
    pub(super) fn reset_backoff(&mut self) {
        self.welcomed = false;
        self.mobility.skips_backoff = true;
        self.attempts = 0;
        self.backoff.reset();
    }

    /// Saves positions, and sends nothing until the app returns to the foreground or closes the client. Requests are queued meanwhile.
    pub(super) async fn suspend(&mut self, completion: oneshot::Sender<()>) -> Result<Infallible, Leave> {
        self.mobility.is_suspended = true;
        self.mobility.attempt_started = None;
        self.welcomed = false;
        self.failover = Failover::default();
        self.token = Token::None;
        self.turn();
        self.machine.set_active(self.now_ms(), false);
        for place in self.positions_to_save(Shared::handled) {
            self.save_position_at_once(&place);
        }
        self.watched.state.send_replace(State::Connecting { attempts: 0 });
        self.linger().await;
        let _ = completion.send(());
        let rested = self.offline(pending()).await;
        self.mobility.is_suspended = false;
        rested
    }
}
