//! Make-before-break failover: opens the next connection while the current one is still up.
//!
//! There are four triggers: the edge is silent, it is not serving, it is draining, or a faster edge may be back. In
//! each case the client races other edges and moves when one accepts. In-flight requests are resent under their
//! idempotency keys, and subscriptions resume from their positions. If the trigger clears first, the client stays.

use std::future::pending;
use std::time::Duration;

use futures_util::future::BoxFuture;
use rand::Rng;
use tokio::time::Instant;

use super::edges::Candidate;
use super::race::{Finish, Won, compare, race};
use super::token::Token;
use super::{DIAL_MAX, DIAL_MIN, Driver, Leave};

/// The range of the random interval between probes for a faster edge: soon enough for a user who was moved to a distant one, and
/// rarer than the session's pings, which wake a phone's radio anyway.
const RETURN_AFTER: std::ops::Range<Duration> = Duration::from_secs(60)..Duration::from_secs(120);
/// The maximum doublings of that interval while the faster edge accepts links but opens no session: each try interrupts service.
const DOUBLED_MAX: u32 = 5;
/// The initial backoff after a failed race; doubles up to [`PAUSE_MAX`]. The upper half of each delay is jitter.
const PAUSE_MIN: Duration = Duration::from_secs(1);
/// The maximum backoff between races while the client must move and no other edge accepts it.
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// Tracks voluntary moves to a faster edge.
#[derive(Debug, Default)]
pub(super) struct Returns {
    /// The target of the move in progress.
    to: Option<String>,
    /// Consecutive moves that did not end in a session at their target.
    in_vain: u32,
}

/// The search for the next link, while the current one is still up.
#[derive(Default)]
pub(super) struct Next {
    racing: Option<BoxFuture<'static, Finish>>,
    /// The client must move, so any edge will do. Otherwise only a clearly faster one is accepted.
    has_to_go: bool,
    /// The standby link: it has won the race, and waits while the last responses arrive on the current one.
    up: Option<Won>,
    /// The time of the next race, if one is scheduled.
    pub(super) at: Option<Instant>,
    /// Consecutive failed races.
    failed: u32,
}

impl Next {
    /// Waits for the running race to end; never returns if there is none. Cancel-safe.
    pub(super) async fn finish(&mut self) -> Finish {
        let Some(racing) = &mut self.racing else {
            return pending().await;
        };
        let finish = racing.await;
        self.racing = None;
        finish
    }

    pub(super) fn is_up(&self) -> bool {
        self.up.is_some()
    }

    /// Takes the standby link, if it is still open.
    pub(super) fn take_up(&mut self) -> Option<Won> {
        self.up.take().filter(|won| won.link.ended().is_none())
    }

    /// Resets the state after the link is lost, and returns the running race if it accepts any edge.
    pub(super) fn take_race(&mut self) -> Option<BoxFuture<'static, Finish>> {
        let next = std::mem::take(self);
        next.racing.filter(|_| next.has_to_go)
    }
}

impl Driver {
    /// Starts a race whose timeout grows with the consecutive `failures`. `again` is the interval for redialling silent edges.
    pub(super) fn race(
        &self,
        candidates: Vec<Candidate>,
        failures: u32,
        again: Option<Duration>,
    ) -> BoxFuture<'static, Finish> {
        let limit = DIAL_MIN.saturating_mul(1 << failures.min(10)).min(DIAL_MAX);
        let (endpoint, name) = (self.endpoint.clone(), self.config.server_name.clone());
        Box::pin(race(endpoint, name, candidates, limit, again))
    }

    /// Handles the edge's notice that it has stopped or resumed serving requests.
    pub(super) fn handle_service(&mut self, serves: bool, reason: String, edges: Vec<String>) {
        tracing::debug!(serves, %reason, "the edge's service status has changed");
        self.unserved = (!serves).then_some(reason);
        if serves {
            self.shared.removals.note_changed();
        } else {
            // The notice may name new edges, so race them without backoff.
            self.edges.name(edges);
            self.next.failed = 0;
        }
    }

    fn has_to_go(&self) -> bool {
        self.machine.is_silent() || self.machine.is_leaving() || self.unserved.is_some()
    }

    /// Starts a race if one is needed or due, and cancels one whose trigger has changed.
    pub(super) fn look_ahead(&mut self) {
        if self.next.is_up() {
            return;
        }
        let has_to_go = self.has_to_go();
        if self.next.has_to_go != has_to_go {
            self.next = Next {
                has_to_go,
                ..Next::default()
            };
            if !has_to_go {
                if !self.machine.wants_token() {
                    self.token = Token::None;
                }
                self.plan_return();
            }
        }
        let is_due = self.next.at.is_some_and(|at| at <= Instant::now());
        if self.next.racing.is_none() && (is_due || has_to_go && self.next.failed == 0) {
            self.begin_race(has_to_go);
        }
    }

    fn begin_race(&mut self, has_to_go: bool) {
        self.next.at = None;
        let silent = self.machine.is_silent();
        let candidates = match has_to_go {
            // After a network change, the silence is no evidence against the current edge.
            true if silent && self.absence.moved => self.edges.any(0, &mut self.random),
            true => self.edges.others(silent, &mut self.random),
            false => self.edges.nearer(&mut self.random),
        };
        if candidates.is_empty() {
            // No further race until a notice names another edge.
            self.next.failed = 1;
            if self.machine.is_leaving() {
                // A draining edge waits for its clients to leave, and may restart soon afterwards.
                let now_ms = self.now_ms();
                self.machine.leave_edge(now_ms);
                self.turn();
            }
            return;
        }
        if silent {
            self.token.ask(&*self.config.tokens);
        }
        self.next.racing = Some(match has_to_go {
            true => self.race(candidates, self.next.failed, None),
            false => {
                let (endpoint, name) = (self.endpoint.clone(), self.config.server_name.clone());
                Box::pin(compare(endpoint, name, self.edges.here(), candidates, DIAL_MIN))
            }
        });
    }

    /// Handles the result of a race that ran beside the current link.
    pub(super) fn raced(&mut self, finish: Finish) -> Option<Leave> {
        if self.next.has_to_go && !self.has_to_go() {
            // The current edge has recovered just in time.
            self.edges.learn(finish.took);
            return None;
        }
        if self.next.has_to_go && finish.won.is_some() {
            self.edges.has_to_go();
        }
        self.edges.learn(finish.took);
        if let Some(won) = finish.won {
            self.next.up = Some(won);
            if self.machine.is_silent() || self.unserved.is_some() {
                // Outstanding responses will not arrive, so do not wait for them.
                return Some(Leave::Move);
            }
            if !self.next.has_to_go {
                self.returns.to = self.next.up.as_ref().map(|won| won.address.clone());
            }
            self.token.ask(&*self.config.tokens);
            let now_ms = self.now_ms();
            self.machine.leave_edge(now_ms);
        } else if self.next.has_to_go {
            let full = PAUSE_MIN
                .saturating_mul(1 << self.next.failed.min(10))
                .min(PAUSE_MAX);
            let pause = full.mul_f64(self.random.random_range(0.5..=1.0));
            self.next.failed += 1;
            self.next.at = Some(Instant::now() + pause);
        } else {
            self.plan_return();
        }
        None
    }

    /// Resets the failover state when a session opens.
    pub(super) fn arrived(&mut self) {
        self.absence.moved = false;
        self.absence.asks_since = None;
        if let Some(edge) = self.returns.to.take() {
            self.returns.in_vain = match *edge == *self.address {
                true => 0,
                false => self.returns.in_vain + 1,
            };
        }
        self.next = Next::default();
        self.plan_return();
    }

    /// Schedules a probe if a faster edge may exist. Otherwise no timer runs.
    pub(super) fn plan_return(&mut self) {
        let wait = self.random.random_range(RETURN_AFTER) * (1 << self.returns.in_vain.min(DOUBLED_MAX));
        self.next.at = self.edges.has_nearer().then(|| Instant::now() + wait);
    }
}
