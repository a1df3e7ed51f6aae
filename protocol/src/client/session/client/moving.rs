//! Opening a connection in few round trips, and make-before-break migration to another edge.
//!
//! A shell that calls [`ClientMachine::move_first`] connects to the next edge while the current connection is
//! still up, and calls [`ClientMachine::leave_edge`] once the new link is ready. Outstanding responses still
//! arrive on the old connection, but no new request is sent on it.

use super::{ClientEvent, ClientMachine, LEAVE_WAIT_MS, Phase};
use crate::frames::message::{HelloOk, VERSIONS};

// With a second version it is `HelloOk` that says what `Authenticate` looks like.
const _: () = assert!(VERSIONS.len() == 1, "wait for HelloOk before Authenticate");

impl ClientMachine {
    /// Whether [`Self::authenticate`] is waited for.
    pub fn wants_token(&self) -> bool {
        matches!(self.phase, Phase::Hello | Phase::Token)
    }

    /// The name that the edge of this connection gave itself; empty before it has.
    pub fn edge(&self) -> &str {
        self.edge.as_deref().unwrap_or_default()
    }

    pub(super) fn handle_hello(&mut self, now_ms: u64, hello: HelloOk) {
        self.keepalive.greeted(now_ms.saturating_sub(self.phase_since_ms));
        self.edge = Some(hello.edge.clone());
        if self.phase == Phase::Hello {
            self.phase = Phase::Token;
            self.events
                .push_back(ClientEvent::TokenNeeded { edge: hello.edge });
        }
    }

    /// From now on a connection that the edge wants to end stays until [`Self::leave_edge`] is called, or
    /// [`LEAVE_WAIT_MS`] have passed: its deliveries go on meanwhile.
    pub fn move_first(&mut self) {
        self.moves_first = true;
    }

    /// The next link is up. A [`ClientEvent::Disconnect`] follows once answers are in, at the latest after
    /// [`LEAVE_WAIT_MS`]; requests wait for the next connection.
    pub fn leave_edge(&mut self, now_ms: u64) {
        if self.phase == Phase::Open {
            self.start_leaving(now_ms + LEAVE_WAIT_MS);
        }
        self.awaits_next = false;
        self.pump(now_ms);
    }

    /// Whether this connection takes no requests any more.
    pub fn is_leaving(&self) -> bool {
        matches!(self.phase, Phase::Leaving { .. })
    }

    pub(super) fn start_leaving(&mut self, until_ms: u64) {
        self.phase = Phase::Leaving { until_ms };
        self.awaits_next = self.moves_first;
    }
}
