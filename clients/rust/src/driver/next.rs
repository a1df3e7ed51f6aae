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

/// When a quicker edge is looked for again, by chance between the two: soon enough for a person who was moved away, and rare
/// for a phone's radio, which session pings wake more often.
const RETURN_AFTER: std::ops::Range<Duration> = Duration::from_secs(60)..Duration::from_secs(120);
/// How often that range doubles at most while the quicker edge takes the client and opens no session: each try is a gap.
const DOUBLED_MAX: u32 = 5;
/// First wait after a race that nobody has won; doubles to [`PAUSE_MAX`], half of it jitter.
const PAUSE_MIN: Duration = Duration::from_secs(1);
/// Longest wait between two races while the edge does not serve and there is nowhere to go.
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// How it went when the client left an edge for a quicker one.
#[derive(Debug, Default)]
pub(super) struct Returns {
    /// Where it is going.
    to: Option<String>,
    /// How often in a row no session was opened there.
    in_vain: u32,
}

/// What is on its way beside the link that the client has.
#[derive(Default)]
pub(super) struct Next {
    racing: Option<BoxFuture<'static, Finish>>,
    /// The client has to go, so any edge will do. Otherwise it may as well stay, and only a clearly quicker one is of use.
    has_to_go: bool,
    /// The link that has won, while the last answers come on the old one.
    up: Option<Won>,
    /// When to begin a race, unless there is a reason to begin at once.
    pub(super) at: Option<Instant>,
    /// Races in a row that nobody has won.
    failed: u32,
}

impl Next {
    /// Waits for the end of a race; for ever without one. Cancel-safe.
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

    /// The link to go to, if it still lives.
    pub(super) fn take_up(&mut self) -> Option<Won> {
        self.up.take().filter(|won| won.link.ended().is_none())
    }

    /// The race of a client that had to go, and has no link any more.
    pub(super) fn take_race(&mut self) -> Option<BoxFuture<'static, Finish>> {
        let next = std::mem::take(self);
        next.racing.filter(|_| next.has_to_go)
    }
}

impl Driver {
    /// Asks edges after so many failures in a row, and those that are silent `again` in this interval.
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

    /// The edge says whether it can carry out requests.
    pub(super) fn handle_service(&mut self, serves: bool, reason: String, edges: Vec<String>) {
        tracing::debug!(serves, %reason, "the edge's service status has changed");
        self.unserved = (!serves).then_some(reason);
        if serves {
            self.shared.removals.note_changed();
        } else {
            // Others may have been named: they are asked at once.
            self.edges.name(edges);
            self.next.failed = 0;
        }
    }

    fn has_to_go(&self) -> bool {
        self.machine.is_silent() || self.machine.is_leaving() || self.unserved.is_some()
    }

    /// Begins a race if there is a reason for one, and ends one whose reason is gone.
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
            // Silence says nothing of the edge then.
            true if silent && self.absence.moved => self.edges.any(0, &mut self.random),
            true => self.edges.others(silent, &mut self.random),
            false => self.edges.nearer(&mut self.random),
        };
        if candidates.is_empty() {
            // Until an edge names another one.
            self.next.failed = 1;
            if self.machine.is_leaving() {
                // The edge waits for its clients to leave, and may be back soon after that.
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

    /// A race beside the client's link is over.
    pub(super) fn raced(&mut self, finish: Finish) -> Option<Leave> {
        if self.next.has_to_go && !self.has_to_go() {
            // The edge was heard at the last moment.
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
                // No answer is waited for that would not come.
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

    /// An edge has opened a session.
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

    /// Looks for a quicker edge later if there may be one. Where the client is at the quickest, no timer runs.
    pub(super) fn plan_return(&mut self) {
        let wait = self.random.random_range(RETURN_AFTER) * (1 << self.returns.in_vain.min(DOUBLED_MAX));
        self.next.at = self.edges.has_nearer().then(|| Instant::now() + wait);
    }
}
