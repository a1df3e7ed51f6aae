//! Make-before-break failover: opens the next connection while the current one is still up.
//!
//! The triggers: the edge is silent, it is not serving, it is draining, or a faster edge or QUIC may be back. In
//! each case the client races other edges and moves when one accepts. In-flight requests are resent under their
//! idempotency keys, and subscriptions resume from their positions. If the trigger clears first, the client stays.

use std::future::pending;
use std::time::Duration;

use futures_util::future::BoxFuture;
use rand::RngExt;
use tokio::time::Instant;

use super::backoff::Redials;
use super::edges::Candidate;
use super::fallback::probe_quic;
use super::race::{RaceResult, Winner, compare, race};
use super::token::Token;
use super::{DIAL_TIMEOUT_MAX, DIAL_TIMEOUT_MIN, Driver, ExitReason};
use crate::address::Transport;

/// The range of the random interval between probes for a faster edge: soon enough for a user who was moved to a distant one, and
/// rarer than the session's pings, which wake a phone's radio anyway.
const FAILBACK_INTERVAL: std::ops::Range<Duration> = Duration::from_secs(60)..Duration::from_secs(120);
/// The maximum number of doublings of [`FAILBACK_INTERVAL`]. It doubles after each move that opens no session at its target, since a move
/// interrupts service.
const DOUBLINGS_MAX: u32 = 5;
/// The initial backoff after a failed race; doubles up to [`BACKOFF_MAX`]. Each delay is random up to that value.
const BACKOFF_MIN: Duration = Duration::from_secs(1);
/// The maximum backoff between races while the client must move and no other edge accepts it.
const BACKOFF_MAX: Duration = Duration::from_secs(30);

/// Tracks voluntary moves to a faster edge.
#[derive(Debug, Default)]
pub(super) struct Failback {
    /// The target of the move in progress.
    target: Option<String>,
    /// Consecutive moves that did not end in a session at their target.
    failed_switches: u32,
}

/// The search for the next link, while the current one is still up.
#[derive(Default)]
pub(super) struct Failover {
    racing: Option<BoxFuture<'static, RaceResult>>,
    /// The client must move, so any edge will do. Otherwise only a clearly faster one is accepted.
    must_switch: bool,
    /// The standby link: it has won the race, and waits while the last responses arrive on the current one.
    standby: Option<Winner>,
    /// The time of the next race, if one is scheduled.
    pub(super) next_race_at: Option<Instant>,
    /// Consecutive failed races.
    failures: u32,
}

impl Failover {
    /// Waits for the running race to end; never returns if there is none. Cancel-safe.
    pub(super) async fn wait_race(&mut self) -> RaceResult {
        let Some(racing) = &mut self.racing else {
            return pending().await;
        };
        let result = racing.await;
        self.racing = None;
        result
    }

    pub(super) fn has_standby(&self) -> bool {
        self.standby.is_some()
    }

    /// Takes the standby link, if it is still open.
    pub(super) fn take_standby(&mut self) -> Option<Winner> {
        self.standby.take().filter(|winner| winner.link.ended().is_none())
    }

    /// Resets the state after the link is lost, and returns the running race if it accepts any edge.
    pub(super) fn take_race(&mut self) -> Option<BoxFuture<'static, RaceResult>> {
        let next = std::mem::take(self);
        next.racing.filter(|_| next.must_switch)
    }
}

impl Driver {
    /// Starts a race whose timeout grows with the consecutive `failures`. `redial` is the schedule for redialling silent edges.
    pub(super) fn race(
        &self,
        candidates: Vec<Candidate>,
        failures: u32,
        redial: Option<Redials>,
    ) -> BoxFuture<'static, RaceResult> {
        let limit = DIAL_TIMEOUT_MIN
            .saturating_mul(1 << failures.min(10))
            .min(DIAL_TIMEOUT_MAX);
        let limit = limit.min(self.silence.race_limit());
        Box::pin(race(self.dialler.clone(), candidates, limit, redial))
    }

    /// Handles the edge's notice that it has stopped or resumed serving requests.
    pub(super) fn handle_service(&mut self, is_serving: bool, reason: String, edges: Vec<String>) {
        tracing::debug!(serves = is_serving, %reason, "the edge's service status has changed");
        self.outage_reason = (!is_serving).then_some(reason);
        if is_serving {
            self.shared.removals.mark_changed();
        } else {
            // The notice may name new edges, so race them without backoff.
            self.edges.set_alternatives(edges);
            self.failover.failures = 0;
        }
    }

    fn must_switch(&self) -> bool {
        self.machine.is_silent() || self.machine.is_draining() || self.outage_reason.is_some()
    }

    /// Starts a race if one is needed or due. Cancels a running one when the need to move arises or ends.
    pub(super) fn poll_failover(&mut self) {
        if self.failover.has_standby() {
            return;
        }
        let must_switch = self.must_switch();
        if self.failover.must_switch != must_switch {
            self.failover = Failover {
                must_switch,
                ..Failover::default()
            };
            if !must_switch {
                if !self.machine.wants_token() {
                    self.token = Token::None;
                }
                self.plan_failback();
            }
        }
        let is_due = self.failover.next_race_at.is_some_and(|at| at <= Instant::now());
        if self.failover.racing.is_none() && (is_due || must_switch && self.failover.failures == 0) {
            self.begin_race(must_switch);
        }
    }

    fn begin_race(&mut self, must_switch: bool) {
        self.failover.next_race_at = None;
        let silent = self.machine.is_silent();
        if silent && self.silence.is_past_cutoff() {
            // The link ends within seconds unless the edge responds, and probes then take over.
            return;
        }
        let on_web_socket = self.is_on_web_socket();
        if silent && !on_web_socket && !self.mobility.moved {
            self.fallback.on_quic_silent(!self.machine.edge().is_empty());
        }
        let mut candidates = match must_switch {
            // After a network change, the silence is no evidence against the current edge.
            true if silent && self.mobility.moved => self.edges.initial_candidates(0, &mut self.random),
            true => self.edges.others(silent, &mut self.random),
            false if on_web_socket => self.edges.initial_candidates(0, &mut self.random),
            false => self.edges.nearer(&mut self.random),
        };
        // A notice over QUIC shows that UDP works.
        if must_switch && (silent || on_web_socket) {
            let quic = candidates.len();
            candidates = self.with_web_sockets(candidates, silent);
            // A draining edge must not wait for a race that only blocked UDP could win.
            if self.machine.is_draining() && on_web_socket && candidates.len() == quic {
                candidates.clear();
            }
        }
        if candidates.is_empty() {
            // Prevents an immediate retry. A `Service` notice, which can name other edges, resets the count.
            self.failover.failures = 1;
            if self.machine.is_draining() {
                // A draining edge waits for its clients to leave, and may restart soon afterwards.
                let now_ms = self.now_ms();
                self.machine.drain_edge(now_ms);
                self.process();
            }
            return;
        }
        if silent {
            self.token.fetch(&*self.config.tokens);
        }
        self.failover.racing = Some(match must_switch {
            true => self.race(candidates, self.failover.failures, None),
            false if on_web_socket => {
                self.fallback.probes += 1;
                Box::pin(probe_quic(self.dialler.clone(), candidates))
            }
            false => Box::pin(compare(
                self.dialler.clone(),
                self.edges.current(),
                candidates,
                DIAL_TIMEOUT_MIN,
            )),
        });
    }

    /// Handles the result of a race that ran beside the current link.
    pub(super) fn on_race(&mut self, result: RaceResult) -> Option<ExitReason> {
        if self.machine.is_silent() {
            self.silence.on_race(&result);
        }
        if self.failover.must_switch && !self.must_switch() {
            // The current edge has recovered just in time.
            self.edges.record_handshakes(result.durations);
            return None;
        }
        if self.failover.must_switch && result.winner.is_some() {
            self.edges.clear_current_latency();
        }
        self.edges.record_handshakes(result.durations);
        if let Some(winner) = result.winner {
            self.failover.standby = Some(winner);
            if self.machine.is_silent() || self.outage_reason.is_some() {
                // Outstanding responses will not arrive, so do not wait for them.
                return Some(ExitReason::Switch);
            }
            if !self.failover.must_switch {
                self.failback.target = self
                    .failover
                    .standby
                    .as_ref()
                    .map(|winner| winner.address.clone());
            }
            self.token.fetch(&*self.config.tokens);
            let now_ms = self.now_ms();
            self.machine.drain_edge(now_ms);
        } else if self.failover.must_switch {
            let ceiling = BACKOFF_MIN
                .saturating_mul(1 << self.failover.failures.min(10))
                .min(BACKOFF_MAX);
            let backoff = ceiling.mul_f64(self.random.random_range(0.0..=1.0));
            self.failover.failures += 1;
            self.failover.next_race_at = Some(Instant::now() + backoff);
        } else {
            self.plan_failback();
        }
        None
    }

    /// Resets the failover state when a session opens.
    pub(super) fn reset_failover(&mut self) {
        self.mobility.moved = false;
        self.mobility.attempt_started = None;
        if let Some(edge) = self.failback.target.take() {
            self.failback.failed_switches = if *edge == *self.address {
                0
            } else {
                self.failback.failed_switches + 1
            };
        }
        self.failover = Failover::default();
        self.plan_failback();
    }

    /// Schedules a probe if QUIC or a faster edge may be available. Otherwise no timer runs.
    pub(super) fn plan_failback(&mut self) {
        if self.is_on_web_socket() {
            let at = self.fallback.next_probe(self.random.random_range(0.75..=1.0));
            self.failover.next_race_at = self.edges.has(Transport::Quic).then_some(at);
            return;
        }
        let wait = self.random.random_range(FAILBACK_INTERVAL)
            * (1 << self.failback.failed_switches.min(DOUBLINGS_MAX));
        self.failover.next_race_at = self.edges.has_nearer().then(|| Instant::now() + wait);
    }
}
