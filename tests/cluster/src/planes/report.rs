//! The figures of a run, and their thresholds.

use std::ops::Range;
use std::time::{Duration, Instant};

use serde::Serialize;

use super::{Kicks, Outage, PACE, USERS};
use crate::figures::Gaps;
use crate::load::Timing;

/// The maximum allowed ack latency. It is longer than an election plus a reconnect, but shorter than the probes of an outage, so
/// that a send which waits for the outage to end exceeds it.
const ACK_LATENCY_MAX: Duration = Duration::from_secs(10);

/// The minimum percentage of the planned messages that must be sent. Senders wait for their acks, so slow acks lower the rate.
const RATE_PERCENT_MIN: u64 = 80;

/// The result of a plane outage test. Its serialized field names are a stable interface.
#[derive(Debug, Default, Serialize)]
pub struct Report {
    /// The control run without an outage, then each column of the table.
    pub outages: Vec<OutageReport>,
    /// Kicks from just before a management outage.
    pub kicks: Kicks,
    /// Acked messages of the load.
    pub acked: u64,
    /// Acked messages that are missing from the log or at a subscriber.
    pub lost: u64,
    /// Messages that were stored or delivered twice.
    pub doubled: u64,
    /// Messages that were delivered after a later one.
    pub reordered: u64,
    /// The number of channel lists that received live updates throughout the run.
    pub lists: usize,
    /// The number of those lists that equal a freshly loaded one at the end.
    pub lists_equal: usize,
    /// Other failures.
    pub violations: Vec<String>,
    /// The duration of the run.
    pub wall_s: f64,
}

/// The result of one outage. The load statistics cover only the channels whose shard is up.
#[derive(Debug, Default, Serialize)]
pub struct OutageReport {
    /// The heading of the outage's column in the table, or "no outage" for the control run.
    pub outage: &'static str,
    /// Its length, including the probes.
    pub seconds: u64,
    /// Cells that were checked.
    pub cells: usize,
    /// Cells that differ from the manual.
    pub wrong: Vec<String>,
    /// The ack latency in milliseconds.
    pub ack_ms: Gaps,
    /// Sends whose ack took over 10 s.
    pub stalled: usize,
    /// The share of the planned messages that was sent; `None` if no shard is up.
    pub rate_percent: Option<u64>,
}

impl Report {
    /// Whether the run is complete and has met all thresholds.
    pub fn holds(&self) -> bool {
        self.outages.len() == Outage::ALL.len()
            && self.outages.iter().all(OutageReport::holds)
            && self.kicks.holds()
            && (self.lost, self.doubled, self.reordered) == (0, 0, 0)
            && self.lists_equal == USERS
            && self.violations.is_empty()
    }
}

impl OutageReport {
    /// Evaluates the sends to `channels` that overlap `period`.
    pub(super) fn measure(&mut self, timings: &[Timing], channels: Range<usize>, period: Range<Instant>) {
        let sends = timings.iter().filter(|send| {
            channels.contains(&send.channel) && send.acked > period.start && send.sent < period.end
        });
        let latencies: Vec<Duration> = sends.map(|send| send.acked - send.sent).collect();
        let length = period.end - period.start;
        let planned = (USERS * channels.len()) as f64 * length.div_duration_f64(PACE);
        self.seconds = length.as_secs();
        self.ack_ms = Gaps::of(&latencies);
        self.stalled = latencies
            .iter()
            .filter(|latency| **latency > ACK_LATENCY_MAX)
            .count();
        self.rate_percent = (100 * latencies.len() as u64).checked_div(planned as u64);
    }

    fn holds(&self) -> bool {
        self.wrong.is_empty()
            && self.stalled == 0
            && self.rate_percent.is_none_or(|rate| rate >= RATE_PERCENT_MIN)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outage_fails_on_a_low_rate_and_on_one_send_that_waits_for_its_end() {
        let sent = Instant::now();
        let end = sent + 50 * PACE;
        let holds = |timings: &[Timing]| {
            let mut report = OutageReport::default();
            report.measure(timings, 0..1, sent..end);
            report.holds()
        };
        let send = |channel, acked| Timing {
            user: 0,
            channel,
            due: sent,
            sent,
            acked,
        };
        let mut timings = vec![send(0, sent + PACE); 50 * USERS];
        assert!(!holds(&timings[..25 * USERS]));
        timings.push(send(1, end));
        assert!(holds(&timings));
        timings.push(send(0, end));
        assert!(!holds(&timings));
    }
}
