//! Probing a silent network: once no edge has responded for [`RACE_CUTOFF`], single handshakes replace the races.
//!
//! A QUIC handshake that nobody answers costs datagrams of 1,248 bytes: one at the start, two after 1, 3 and 7 s each, and one to close. A
//! long probe (six of them, and a WebSocket) and three short ones (two each) take 23 s, so any minute costs at most 46 KB.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use rand::RngExt;
use rand::rngs::StdRng;
use tokio::time::Instant;

use super::dial::Dialler;
use super::race::{REDIAL_TIMEOUT, RaceResult, race};
use super::{DIAL_TIMEOUT_MIN, Driver};
use crate::address::Transport;

/// The silence after which no race starts. The last one then ends within 30 s.
const RACE_CUTOFF: Duration = Duration::from_secs(25);
/// How long races are allowed after a network change or a suspension.
const RACES_AFTER_CHANGE: Duration = Duration::from_secs(10);
/// The interval after a short probe: the longest that a user should wait once the network is back.
const INTERVAL: Duration = Duration::from_secs(5);
/// The timeout of a long probe, for a slow network or a radio that wakes up. It ends before the retransmission at 7 s.
const LONG_TIMEOUT: Duration = Duration::from_millis(6_500);
/// The interval after a long probe, whose last retransmission is at 3 s.
const LONG_INTERVAL: Duration = Duration::from_secs(8);
/// The minimum interval between long probes.
const LONG_PROBE_INTERVAL: Duration = Duration::from_secs(23);

#[derive(Debug)]
pub(super) struct SilenceDetector {
    cutoff_at: Instant,
    /// A whole race has gone unanswered. Without this evidence, the silence may be that of one edge, or of a frozen process.
    is_confirmed: bool,
    probe_at: Option<Instant>,
    long_at: Instant,
    /// The numbers of the next short and long probes, each of which rotates through the edges and their addresses.
    numbers: [usize; 2],
}

impl SilenceDetector {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            cutoff_at: Instant::now() + RACE_CUTOFF,
            is_confirmed: false,
            probe_at: None,
            long_at: Instant::now(),
            numbers: [usize::from(seed as u8); 2],
        }
    }

    /// Notes a response of an edge.
    pub(super) fn on_response(&mut self) {
        self.allow_races(RACE_CUTOFF);
    }

    pub(super) fn network_changed(&mut self) {
        self.allow_races(RACES_AFTER_CHANGE);
    }

    fn allow_races(&mut self, span: Duration) {
        self.cutoff_at = self.cutoff_at.max(Instant::now() + span);
        self.is_confirmed = false;
        self.probe_at = None;
    }

    pub(super) fn on_race(&mut self, result: &RaceResult) {
        if result.has_response || result.winner.is_some() {
            self.on_response()
        } else {
            self.is_confirmed = true;
        }
    }

    pub(super) fn is_past_cutoff(&self) -> bool {
        self.is_confirmed && self.cutoff_at <= Instant::now()
    }

    /// The maximum timeout of a race that starts now.
    pub(super) fn race_limit(&self) -> Duration {
        self.cutoff_at
            .duration_since(Instant::now())
            .max(DIAL_TIMEOUT_MIN)
    }

    /// The earliest time of the next probe; `None` while races are allowed. The first is random, because the clients of an edge fall silent
    /// together.
    pub(super) fn probe_at(&mut self, random: &mut StdRng) -> Option<Instant> {
        let first = || Instant::now() + INTERVAL.mul_f64(random.random());
        self.is_past_cutoff()
            .then(|| *self.probe_at.get_or_insert_with(first))
    }
}

impl Driver {
    /// Dials one address of one edge: in a long probe by both transports, and in a short one by the transport that worked last.
    pub(super) fn probe(&mut self) -> BoxFuture<'static, RaceResult> {
        let now = Instant::now();
        let silence = &mut self.silence;
        let is_long = silence.long_at <= now;
        silence.probe_at = Some(now + if is_long { LONG_INTERVAL } else { INTERVAL });
        if is_long {
            silence.long_at = now + LONG_PROBE_INTERVAL;
        }
        let number = silence.numbers[usize::from(is_long)];
        silence.numbers[usize::from(is_long)] += 1;
        let (transports, limit) = match is_long {
            true => (&[Transport::Quic, Transport::WebSocket][..], LONG_TIMEOUT),
            false if self.is_on_web_socket() || !self.edges.has(Transport::Quic) => {
                (&[Transport::WebSocket][..], INTERVAL)
            }
            false => (&[Transport::Quic][..], REDIAL_TIMEOUT),
        };
        if is_long && self.config.endpoint.is_none() {
            // The socket itself may be what is broken. If there is no new one, the old one stays.
            let _ = self.dialler.endpoint.rebind();
        }
        let (candidates, round) = self.edges.round_robin(transports, number);
        let dialler = Dialler {
            only_address: Some(round),
            ..Dialler::clone(&self.dialler)
        };
        Box::pin(race(Arc::new(dialler), candidates, limit, None))
    }
}
