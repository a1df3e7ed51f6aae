//! The steps of a client case. While a step waits, every frame that is not held gets its default response.
use std::cell::RefMut;

use super::defaults::{CHANNEL, GROUP, Log};
use super::edge::{Edge, Request};
use crate::net::Close;
use crate::prelude::*;

/// The time in which a forbidden retry or fetch would show: twice the 500 ms of DL-6.2-S1. No barrier can prove
/// that a client has set no timer. A stall can hide a violation here, but cannot fail a correct client.
const TIMER_WINDOW: Duration = Duration::from_secs(1);

impl Edge {
    /// The log of the default channel.
    pub fn channel(&self) -> RefMut<'_, Log> {
        RefMut::map(self.defaults(), |defaults| defaults.log(GROUP, CHANNEL))
    }

    /// Leaves frames of this type unanswered from now on, for [`Self::expect`] and [`Self::take`].
    pub fn hold(&self, name: &'static str) {
        self.held_types.borrow_mut().push(name);
    }

    /// Ends all holds, and answers the frames that no step has taken.
    pub fn release(&self) {
        self.held_types.take();
        self.held.take().iter().for_each(|request| self.answer(request));
    }

    /// The oldest held frame of this type.
    pub fn take(&self, name: &str) -> Option<Request> {
        self.held
            .borrow_mut()
            .extract_if(.., |request| request.is(name))
            .next()
    }

    /// Waits for a frame of this type, and leaves the response to the caller.
    pub fn expect(&self, clause: &str, name: &'static str) -> Check<Request> {
        self.under(clause, self.next_frame(name))
    }

    /// Like [`Self::expect`], as a preparatory step.
    pub fn next_frame(&self, name: &'static str) -> Check<Request> {
        self.hold(name);
        let request = self.wait(name, || self.take(name));
        self.held_types.borrow_mut().pop();
        request
    }

    /// Serves the client until `probe`, which is called after each input, has a result.
    pub fn wait<T>(&self, awaited: &str, mut probe: impl FnMut() -> Option<T>) -> Check<T> {
        let deadline = self.patience();
        loop {
            if let Some(found) = probe() {
                return Ok(found);
            }
            if !self.serve_one(deadline)? {
                return Err(format!("timed out waiting for {awaited}").into());
            }
        }
    }

    /// Serves the client for long enough that its short timers fire.
    pub fn let_timers_fire(&self) -> Check {
        let deadline = Instant::now() + TIMER_WINDOW;
        while self.serve_one(deadline)? {}
        Ok(())
    }

    /// Waits until the current connection has a session, and returns its index.
    pub fn session(&self) -> Check<usize> {
        self.wait("a session", || {
            self.peers
                .borrow()
                .get(self.current())?
                .is_open()
                .then(|| self.current())
        })
    }

    /// A round trip, after which the client has read the current control stream, and the edge its earlier frames.
    pub fn barrier(&self) -> Check {
        match self.ping(self.current())? {
            None => Ok(()),
            Some(close) => Err(format!("the client closed the connection: {close:?}").into()),
        }
    }

    /// Like [`Self::barrier`], for a connection that may close instead.
    pub fn ping(&self, peer: usize) -> Check<Option<Close>> {
        let nonce = self.peers.borrow()[peer].received.len();
        self.send_to(peer, Stream::Control, &frame!(Ping { nonce }));
        self.wait("Pong", || {
            let peer = &self.peers.borrow()[peer];
            let ponged = peer.received[nonce..]
                .iter()
                .any(|frame| frame.is("Pong") && frame["nonce"] == nonce);
            if ponged {
                Some(None)
            } else {
                peer.closed.clone().map(Some)
            }
        })
    }

    /// Asserts that the client closes a connection and, if it names an error in doing so, one of `codes`.
    /// Naming it is only a SHOULD (CL-7.3-S1), so the result is whether it did.
    pub fn rejects(&self, clause: &str, peer: usize, codes: &[&str]) -> Check<bool> {
        let close = self.under(
            clause,
            self.wait("the client to close the connection", || {
                self.peers.borrow()[peer].closed.clone()
            }),
        )?;
        let peers = self.peers.borrow();
        let errors = peers[peer].received.iter().filter_map(Frame::error);
        let named: Vec<_> = errors
            .chain(close.code.and_then(spec::error).map(|error| error.name))
            .collect();
        self.check(
            clause,
            named.iter().all(|code| codes.contains(code)),
            format_args!("the client closed with {named:?}, not with {codes:?}"),
        )?;
        Ok(!named.is_empty())
    }

    /// The client's frames of this type so far, on all connections.
    pub fn received(&self, name: &str) -> Vec<Frame> {
        self.peers
            .borrow()
            .iter()
            .flat_map(|peer| &peer.received)
            .filter(|frame| frame.is(name))
            .cloned()
            .collect()
    }

    /// The adapter's events of this name so far.
    pub fn events(&self, name: &str) -> Vec<Value> {
        self.lines
            .borrow()
            .iter()
            .filter(|line| line.str("event") == name)
            .cloned()
            .collect()
    }

    /// The reply to a command, if it has arrived.
    pub fn reply_to(&self, id: u64) -> Option<Value> {
        self.replies.borrow().get(&id).cloned()
    }

    /// Waits for the reply to a command, which has `ok` or `error`.
    pub fn outcome(&self, id: u64) -> Check<Value> {
        self.wait(&format!("the adapter's reply to command {id}"), || {
            self.reply_to(id)
        })
    }

    /// Waits for a command to succeed.
    pub fn result(&self, id: u64) -> Check<Value> {
        let reply = self.outcome(id)?;
        match &reply["error"] {
            Value::Null => Ok(reply["ok"].clone()),
            error => Err(format!("command {id} failed with {error}").into()),
        }
    }

    pub fn call(&self, op: &str, arguments: Value) -> Check<Value> {
        self.result(self.start(op, arguments)?)
    }
}
