//! Keepalive pings and failure detection.
//!
//! A ping is sent at the interval given in `Welcome`, and whenever a response is late relative to the latency
//! measured on this connection. Responses may come from a core on another continent while pongs come from the
//! edge, so each has its own estimate. While a pong is late the connection is *silent*: the shell looks for
//! another edge but keeps this one. Any incoming frame ends that state, and `PONG_TIMEOUT_MS` of silence ends
//! the connection. A timer that itself fires late (a frozen process, a suspended machine) proves nothing
//! about the peer, so the connection is probed again first.
//!
//! Pings and pongs suffer head-of-line blocking: on a slow network a large frame delays them by many seconds.
//! The shell detects from the link's byte counter that packets still arrive. The connection is then not
//! silent, and the timeout is extended up to `PONG_TIMEOUT_BUSY_MS`.

use std::ops::RangeInclusive;

use super::rtt::RttEstimator;
use super::{ClientMachine, DisconnectReason, HANDSHAKE_TIMEOUT_MS, Phase, Reason};
use crate::frames::message::{Message, Ping};

/// How long after a ping a connection counts as dead if no frame or packet arrives. Centrifugo also waits 8 s.
pub const PONG_TIMEOUT_MS: u64 = 8_000;

/// Replaces [`PONG_TIMEOUT_MS`] while packets arrive but no complete frame does. It is long enough to transfer the largest frame in each
/// direction at 64 kbit/s.
pub const PONG_TIMEOUT_BUSY_MS: u64 = 60_000;

/// The maximum time that a request waits without any incoming frame before a ping probes the edge.
pub const PROBE_AFTER_MS: u64 = 2_000;

/// The bounds for the time after which a response is late. The lower one exceeds the pauses of a busy edge; the upper one leaves time for a
/// ping and a move to another edge within three seconds.
const RESPONSE_LATE_MS: RangeInclusive<u64> = 400..=1_000;

/// The bounds for the time after which a pong is late while a request is in flight; chosen like [`RESPONSE_LATE_MS`].
const PONG_LATE_MS: RangeInclusive<u64> = 400..=1_000;

/// The time after which a pong is late on an idle connection: a phone's radio takes up to two seconds to wake.
const PONG_LATE_IDLE_MS: u64 = 2_000;

/// The time without a frame after which the handshake is late. The edge may need a core node to verify the token.
const HANDSHAKE_LATE_MS: u64 = 2_000;

/// A timer that fires this late shows that our own process was stalled.
const TIMER_STALL_MS: u64 = 1_000;

#[derive(Debug, Default)]
pub(super) struct KeepAlive {
    interval_ms: u64,
    ping_at_ms: u64,
    pub(super) last_frame_ms: u64,
    /// The oldest ping that no frame has followed.
    pending_ping: Option<PendingPing>,
    /// Whether the handshake is late.
    is_handshake_late: bool,
    /// When the last ping was sent; `nonce` is its nonce.
    pinged_ms: u64,
    nonce: u64,
    /// The number of probe pings since the last response to a request.
    probes: u32,
    responses: RttEstimator,
    pongs: RttEstimator,
}

#[derive(Debug, Clone, Copy)]
struct PendingPing {
    since_ms: u64,
    late_at_ms: u64,
    dead_at_ms: u64,
    is_late: bool,
}

impl PendingPing {
    /// When the connection turns silent or dead.
    fn due_ms(&self) -> u64 {
        match self.is_late {
            true => self.dead_at_ms,
            // After slow transfers the measured pong time may exceed the wait itself.
            false => self.late_at_ms.min(self.dead_at_ms),
        }
    }
}

impl KeepAlive {
    pub(super) fn open(&mut self, now_ms: u64, interval_ms: u64) {
        self.interval_ms = interval_ms.max(1_000);
        self.ping_at_ms = now_ms + self.interval_ms;
        self.last_frame_ms = now_ms;
        self.pending_ping = None;
    }

    pub(super) fn on_frame(&mut self, now_ms: u64) {
        self.last_frame_ms = now_ms;
        self.pending_ping = None;
        self.is_handshake_late = false;
    }

    /// Records the round trip of `Hello` as a pong sample: the edge answers both without a core node.
    pub(super) fn on_hello_ok(&mut self, elapsed_ms: u64) {
        self.pongs.record(elapsed_ms);
    }

    pub(super) fn on_pong(&mut self, now_ms: u64, nonce: u64) {
        if nonce == self.nonce && nonce > 0 {
            self.pongs.record(now_ms.saturating_sub(self.pinged_ms));
        }
    }

    /// How long a request may wait without any incoming frame before a probe ping. It doubles after each probe, because a pong shows that
    /// the edge is alive and the cluster behind it is slow.
    fn probe_delay_ms(&self) -> u64 {
        (self.responses.late_ms(&RESPONSE_LATE_MS) << self.probes.min(3)).min(PROBE_AFTER_MS)
    }
}

impl ClientMachine {
    /// Whether a pong or the handshake is late: the edge may be down, or the network slow.
    pub fn is_silent(&self) -> bool {
        self.keepalive.is_handshake_late
            || self
                .keepalive
                .pending_ping
                .is_some_and(|pending_ping| pending_ping.is_late)
    }

    /// Reports that packets, though perhaps no complete frame, have arrived since the last ping. This restarts both the time until the pong
    /// is late and the `PONG_TIMEOUT_MS` timeout. The connection still ends after `PONG_TIMEOUT_BUSY_MS` without a frame.
    pub fn on_link_activity(&mut self, now_ms: u64) {
        let late_at_ms = now_ms + self.pong_late_ms();
        if let Some(pending_ping) = &mut self.keepalive.pending_ping {
            pending_ping.is_late = false;
            pending_ping.late_at_ms = late_at_ms;
            pending_ping.dead_at_ms =
                (now_ms + PONG_TIMEOUT_MS).min(pending_ping.since_ms + PONG_TIMEOUT_BUSY_MS);
        }
    }

    /// Reports a change of the client's network address. The path to the edge may be broken, so it is probed at once.
    pub fn handle_moved(&mut self, now_ms: u64) {
        if !matches!(self.phase, Phase::Open | Phase::Draining { .. }) {
            return;
        }
        self.keepalive.pending_ping = None;
        self.ping(now_ms);
        let late_at_ms = now_ms + self.keepalive.pongs.late_ms(&PONG_LATE_MS);
        if let Some(pending_ping) = &mut self.keepalive.pending_ping {
            pending_ping.late_at_ms = late_at_ms;
        }
    }

    /// The time after which a pong is late.
    fn pong_late_ms(&self) -> u64 {
        if self.in_flight.is_empty() {
            PONG_LATE_IDLE_MS
        } else {
            self.keepalive.pongs.late_ms(&PONG_LATE_MS)
        }
    }

    /// Records a response's latency. Other messages are ignored.
    pub(super) fn record_latency(&mut self, now_ms: u64, message: &Message) {
        if let Some(pending) = message.answers().and_then(|request| self.in_flight.get(&request)) {
            self.keepalive
                .responses
                .record(now_ms.saturating_sub(pending.since_ms));
            self.keepalive.probes = 0;
        }
    }

    fn probe_at_ms(&self) -> Option<u64> {
        if self.keepalive.pending_ping.is_some() {
            return None;
        }
        let oldest = self.in_flight.first_key_value()?.1.since_ms;
        Some(oldest.max(self.keepalive.last_frame_ms) + self.keepalive.probe_delay_ms())
    }

    /// When the handshake becomes late; `None` if it already is, or if it is not waiting for the edge, as while a token is needed.
    pub(super) fn handshake_late_at_ms(&self) -> Option<u64> {
        let waits =
            matches!(self.phase, Phase::Hello | Phase::Authenticating) && !self.keepalive.is_handshake_late;
        waits.then(|| self.phase_since_ms.max(self.keepalive.last_frame_ms) + HANDSHAKE_LATE_MS)
    }

    pub(super) fn keepalive_due(&self) -> Option<(u64, Reason)> {
        if !matches!(self.phase, Phase::Open | Phase::Draining { .. }) {
            return None;
        }
        let ping = Some((self.keepalive.ping_at_ms, Reason::Ping));
        let probe = self.probe_at_ms().map(|at_ms| (at_ms, Reason::Ping));
        let silence = self
            .keepalive
            .pending_ping
            .map(|pending_ping| (pending_ping.due_ms(), Reason::Silence));
        [ping, probe, silence]
            .into_iter()
            .flatten()
            .min_by_key(|due| due.0)
    }

    pub(super) fn keep_alive(&mut self, now_ms: u64) {
        match self.phase {
            Phase::Hello | Phase::Token | Phase::Authenticating => {
                if now_ms >= self.phase_since_ms + HANDSHAKE_TIMEOUT_MS {
                    self.request_disconnect(DisconnectReason::Handshake);
                }
                self.keepalive.is_handshake_late |=
                    self.handshake_late_at_ms().is_some_and(|at_ms| now_ms >= at_ms);
                return;
            }
            Phase::Open | Phase::Draining { .. } => {}
            Phase::Disconnected | Phase::Dead => return,
        }
        if let Some(pending_ping) = &mut self.keepalive.pending_ping {
            let due_ms = if pending_ping.is_late || now_ms >= pending_ping.dead_at_ms {
                pending_ping.dead_at_ms
            } else {
                pending_ping.late_at_ms
            };
            if now_ms >= due_ms + TIMER_STALL_MS {
                self.keepalive.pending_ping = None;
                return self.ping(now_ms);
            }
            if now_ms >= pending_ping.dead_at_ms {
                return self.request_disconnect(DisconnectReason::Silent);
            }
            pending_ping.is_late |= now_ms >= pending_ping.late_at_ms;
        }
        if self.probe_at_ms().is_some_and(|at_ms| now_ms >= at_ms) {
            self.keepalive.probes += 1;
            self.ping(now_ms);
        } else if now_ms >= self.keepalive.ping_at_ms {
            self.ping(now_ms);
        }
    }

    fn ping(&mut self, now_ms: u64) {
        let late_ms = self.pong_late_ms();
        let keepalive = &mut self.keepalive;
        keepalive.ping_at_ms = now_ms + keepalive.interval_ms;
        keepalive.pending_ping.get_or_insert(PendingPing {
            since_ms: now_ms,
            late_at_ms: now_ms + late_ms,
            dead_at_ms: now_ms + PONG_TIMEOUT_MS,
            is_late: false,
        });
        keepalive.pinged_ms = now_ms;
        keepalive.nonce += 1;
        let nonce = keepalive.nonce;
        self.transmit(Ping { nonce });
    }
}
