//! Counts deliveries and records their latency, in the load process.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use bytes::Bytes;
use hdrhistogram::Histogram;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use throng_protocol::message::Message;
use tokio::sync::Notify;

use super::load::wire::Sink;
use super::scenario::{STAMP_BYTES, Scenario};

/// Warm-up messages are numbered from here.
const WARM_UP: u32 = 1 << 31;

/// The number of the message after a quiet second.
const PROBE: u32 = u32::MAX;

/// The load's results of one run.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Seen {
    pub expected: u64,
    pub delivered: u64,
    /// Messages that did not reach each subscriber exactly once.
    pub uneven: u64,
    /// Delivery latency, measured from the time when a message was due.
    pub p50_ms: f64,
    pub p99_ms: f64,
    pub max_ms: f64,
    /// The latency until a message reaches its last subscriber; the median over all messages.
    pub last_ms: f64,
    /// Seconds until the last message was published or, for throng, acked.
    pub sent_s: f64,
    /// `Deliver` frames. This and the following are measured for throng only.
    pub frames: u64,
    /// Their bytes.
    pub frame_bytes: u64,
    /// The longest time from a message's ack to its first delivery, in milliseconds.
    pub held_max_ms: f64,
    /// That time for a message after a quiet second, if the channel coalesced before it.
    pub held_after_quiet_ms: Option<f64>,
}

/// The deliveries of one message.
#[derive(Debug, Clone, Copy, Default)]
struct Deliveries {
    count: u64,
    latency_max_us: u64,
    acked: Option<Instant>,
    first: Option<Instant>,
}

impl Deliveries {
    /// Milliseconds from the message's ack to its first delivery. This excludes the commit and the fan-out, so what remains is the time
    /// for which the edge holds the message until its next tick.
    fn held_ms(&self) -> Option<f64> {
        Some(self.first?.saturating_duration_since(self.acked?).as_secs_f64() * 1e3)
    }
}

#[derive(Debug)]
struct Counts {
    began: Instant,
    delivered: u64,
    warm: u64,
    latency_us: Histogram<u64>,
    messages: Vec<Deliveries>,
    probe: Deliveries,
    frames: u64,
    frame_bytes: u64,
}

impl Counts {
    fn of(&mut self, message: u32) -> Option<&mut Deliveries> {
        match message {
            PROBE => Some(&mut self.probe),
            _ => self.messages.get_mut(message as usize),
        }
    }
}

/// The due time and the number in a body.
fn stamp(body: &[u8]) -> Option<(Duration, u32)> {
    let (due, rest) = body.split_first_chunk()?;
    let due = Duration::from_nanos(u64::from_be_bytes(*due));
    Some((due, u32::from_be_bytes(*rest.first_chunk()?)))
}

/// Shared by all clients of a load.
#[derive(Debug)]
pub struct Meter {
    scenario: Scenario,
    counts: Mutex<Counts>,
    changed: Notify,
}

impl Meter {
    /// For one run of a scenario.
    pub fn new(scenario: Scenario) -> Result<Arc<Self>> {
        ensure!(
            scenario.size >= STAMP_BYTES,
            "a body has at least {STAMP_BYTES} bytes"
        );
        let counts = Counts {
            began: Instant::now(),
            delivered: 0,
            warm: 0,
            latency_us: Histogram::new_with_bounds(1, 600_000_000, 3)?,
            messages: vec![Deliveries::default(); scenario.messages() as usize],
            probe: Deliveries::default(),
            frames: 0,
            frame_bytes: 0,
        };
        Ok(Arc::new(Self {
            scenario,
            counts: Mutex::new(counts),
            changed: Notify::new(),
        }))
    }

    /// Starts the measurement, and returns the instant from which due times count.
    pub fn begin(&self) -> Instant {
        let now = Instant::now();
        let mut counts = self.counts.lock();
        (counts.began, counts.frames, counts.frame_bytes) = (now, 0, 0);
        now
    }

    /// The body of a measured message.
    pub fn body(&self, message: u32) -> Bytes {
        self.stamped(message, self.scenario.due(message))
    }

    /// The body of a warm-up message.
    pub fn warm_up(&self, message: u32) -> Bytes {
        self.stamped(WARM_UP + message, Duration::ZERO)
    }

    /// The body of the message after a quiet second.
    pub fn probe(&self) -> Bytes {
        self.stamped(PROBE, Duration::ZERO)
    }

    fn stamped(&self, message: u32, due: Duration) -> Bytes {
        let mut body = vec![b'x'; self.scenario.size];
        let due = u64::try_from(due.as_nanos()).unwrap_or(u64::MAX);
        body[..8].copy_from_slice(&due.to_be_bytes());
        body[8..STAMP_BYTES].copy_from_slice(&message.to_be_bytes());
        body.into()
    }

    /// Records that the message with this body was acked.
    pub fn acked(&self, body: &[u8]) {
        let mut counts = self.counts.lock();
        if let Some(deliveries) = stamp(body).and_then(|(_, message)| counts.of(message)) {
            deliveries.acked = Some(Instant::now());
        }
    }

    /// Records a delivery to one subscriber.
    pub fn received(&self, body: &[u8]) {
        let Some((due, message)) = stamp(body) else {
            return;
        };
        let (now, mut counts) = (Instant::now(), self.counts.lock());
        let late = (now - counts.began).saturating_sub(due);
        let late = u64::try_from(late.as_micros()).unwrap_or(u64::MAX).max(1);
        if message >= WARM_UP {
            counts.warm += 1;
        } else {
            counts.delivered += 1;
            counts.latency_us.saturating_record(late);
        }
        if let Some(deliveries) = counts.of(message) {
            deliveries.count += 1;
            deliveries.latency_max_us = late.max(deliveries.latency_max_us);
            deliveries.first.get_or_insert(now);
        }
        let whole = self.scenario.audience() as u64;
        if counts.delivered.is_multiple_of(whole) && counts.warm.is_multiple_of(whole) {
            drop(counts);
            self.changed.notify_waiters();
        }
    }

    /// Waits until this many warm-up messages have reached all their subscribers.
    pub async fn warmed(&self, messages: u32) {
        let expected = self.scenario.audience() as u64 * u64::from(messages);
        self.reached(|counts| counts.warm >= expected).await;
    }

    /// Waits until the expected number of deliveries has arrived.
    pub async fn complete(&self) {
        let expected = self.scenario.expected();
        self.reached(|counts| counts.delivered >= expected).await;
    }

    /// Waits until the acked probe has reached all subscribers, and returns the milliseconds from its ack to its first delivery.
    pub async fn probe_held_ms(&self) -> f64 {
        let expected = self.scenario.audience() as u64;
        self.reached(|counts| counts.probe.count >= expected).await;
        self.counts.lock().probe.held_ms().unwrap_or_default()
    }

    async fn reached(&self, is: impl Fn(&Counts) -> bool) {
        loop {
            let changed = self.changed.notified();
            tokio::pin!(changed);
            changed.as_mut().enable();
            if is(&self.counts.lock()) {
                return;
            }
            changed.await;
        }
    }

    /// The results so far.
    pub fn seen(&self) -> Seen {
        let counts = self.counts.lock();
        let mut last = Histogram::<u64>::new_with_bounds(1, 600_000_000, 3);
        let mut uneven = 0;
        for message in &counts.messages {
            uneven += u64::from(message.count != self.scenario.audience() as u64);
            if let Ok(last) = &mut last {
                last.saturating_record(message.latency_max_us.max(1));
            }
        }
        let ms = |us: u64| us as f64 / 1_000.0;
        Seen {
            expected: self.scenario.expected(),
            delivered: counts.delivered,
            uneven,
            p50_ms: ms(counts.latency_us.value_at_quantile(0.5)),
            p99_ms: ms(counts.latency_us.value_at_quantile(0.99)),
            max_ms: ms(counts.latency_us.max()),
            last_ms: last.map_or(0.0, |last| ms(last.value_at_quantile(0.5))),
            frames: counts.frames,
            frame_bytes: counts.frame_bytes,
            held_max_ms: counts
                .messages
                .iter()
                .filter_map(Deliveries::held_ms)
                .fold(0.0, f64::max),
            ..Seen::default()
        }
    }
}

impl Sink for Meter {
    fn frame(&self, message: &Message, bytes: usize) {
        let Message::Deliver(deliver) = message else {
            return;
        };
        {
            let mut counts = self.counts.lock();
            counts.frames += 1;
            counts.frame_bytes += bytes as u64;
        }
        for entry in &deliver.entries {
            self.received(&entry.body);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SMALL: Scenario = Scenario {
        publishers: 1,
        subscribers: 2,
        groups: 1,
        rate: 2,
        size: 16,
        seconds: 1,
    };

    #[tokio::test]
    async fn deliveries_are_counted_per_message_and_exclude_the_warm_up() {
        let meter = Meter::new(SMALL).unwrap();
        let warm = meter.warm_up(0);
        meter.received(&warm);
        meter.received(&warm);
        meter.warmed(1).await;
        meter.begin();
        for message in [0, 0, 1, 1] {
            assert!(meter.seen().uneven > 0);
            meter.received(&meter.body(message));
        }
        meter.complete().await;
        let seen = meter.seen();
        assert_eq!((seen.expected, seen.delivered, seen.uneven), (4, 4, 0));
    }

    #[test]
    fn a_duplicate_does_not_hide_a_missing_delivery() {
        let meter = Meter::new(SMALL).unwrap();
        for message in [0, 0, 0, 1] {
            meter.received(&meter.body(message));
        }
        let seen = meter.seen();
        assert_eq!((seen.delivered, seen.uneven), (4, 2));
    }

    #[test]
    fn a_message_is_held_from_its_ack_to_its_first_delivery() {
        let (early, late) = (Instant::now(), Instant::now() + Duration::from_secs(1));
        let held = |acked, first| {
            Deliveries {
                acked,
                first,
                ..Deliveries::default()
            }
            .held_ms()
        };
        assert!(held(Some(early), Some(late)).unwrap() >= 1_000.0);
        assert_eq!(held(Some(late), Some(early)), Some(0.0));
        assert_eq!(held(None, Some(late)), None);
    }

    #[tokio::test]
    async fn the_probe_is_not_counted_as_a_delivery() {
        let meter = Meter::new(SMALL).unwrap();
        meter.received(&meter.probe());
        meter.received(&meter.probe());
        meter.acked(&meter.probe());
        assert_eq!((meter.probe_held_ms().await, meter.seen().delivered), (0.0, 0));
    }

    #[test]
    fn a_body_without_room_for_its_stamp_is_refused() {
        assert!(Meter::new(Scenario { size: 11, ..SMALL }).is_err());
    }
}
