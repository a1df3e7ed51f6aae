//! The figures and the verdict of `throng-bench firehose`, from the clients' records.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Display};
use std::ops::Range;
use std::time::Duration;

use anyhow::Result;
use hdrhistogram::Histogram;
use serde::Serialize;

use crate::fanout::verdict::RATE_SHARE_MIN;
use crate::hot::Refusals;

/// The highest allowed ratio of the bytes per subscriber at any rate to those at `REFERENCE_RATE`.
const BYTES_RATIO_MAX: f64 = 1.5;

/// Every run has a phase at this rate, which is below the default limit for screens.
const REFERENCE_RATE: u32 = 40;

const AGE_P99_MAX_MS: u64 = 1_500;
const AT_HEAD_MAX_MS: u64 = 2_000;

/// The interval between two samples of the age of a screen's newest message.
const AGE_STEP: Duration = Duration::from_millis(10);

/// The responses to the sends of a phase.
#[derive(Debug, Default)]
pub struct Acks {
    pub seqs: BTreeSet<u64>,
    pub last_at: Duration,
    pub refused: Refusals,
}

/// The frames that a subscriber received in a phase.
#[derive(Debug, Clone, Default)]
pub struct Screen {
    pub bytes: u64,
    pub entries: u64,
    /// `Skipped` frames by reason.
    pub skips: BTreeMap<&'static str, u64>,
    /// One for each frame with entries, in the order of arrival.
    pub updates: Vec<Update>,
    /// The seqs of all entries; recorded only for a subscriber that allows no skipping.
    pub seqs: Option<BTreeSet<u64>>,
}

/// The arrival of entries.
#[derive(Debug, Clone, Copy)]
pub struct Update {
    pub at: Duration,
    /// The last entry.
    pub seq: u64,
    /// When the newest message among them was due.
    pub due: Duration,
}

/// The mean number of busy cores.
#[derive(Debug, Clone, Copy, Default, Serialize)]
pub struct Cpu {
    pub edge: f64,
    pub core: f64,
    pub load: f64,
}

/// The figures of one rate. Unless stated otherwise they are those of the subscribers that allow skipping.
#[derive(Debug, Serialize)]
pub struct Phase {
    rate: u32,
    acked: u64,
    /// Acked messages per second, measured until the end of the phase or the last ack, whichever is later.
    acked_per_s: f64,
    refused: Refusals,
    /// The mean bytes that a subscriber received in all frames, without QUIC's overhead.
    bytes_per_subscriber: f64,
    entries_per_subscriber: f64,
    /// `Skipped` frames by reason, of all subscribers together.
    skips: BTreeMap<&'static str, u64>,
    /// The median age of the newest message on a screen, sampled on all screens throughout the phase.
    age_p50_ms: u64,
    age_p99_ms: u64,
    /// From the end of the phase until the last screen showed the last message; `None` if one never did.
    at_head_ms: Option<u64>,
    /// The subscribers that allow no skipping.
    complete_subscribers: usize,
    /// The entries that they lack.
    complete_missing: usize,
    /// The `Skipped` frames that they received.
    complete_skips: u64,
    cpu: Cpu,
}

impl Acks {
    pub fn answered(&self) -> u64 {
        self.seqs.len() as u64 + self.refused.values().sum::<u64>()
    }

    fn head(&self) -> u64 {
        self.seqs.last().copied().unwrap_or_default()
    }
}

impl Screen {
    pub fn clear(&mut self) {
        let seqs = self.seqs.as_ref().map(|_| BTreeSet::new());
        *self = Self {
            seqs,
            ..Self::default()
        };
    }

    /// Whether the subscriber has reached the head and, if it allows no skipping, has every acked entry.
    pub fn has_all(&self, acks: &Acks) -> bool {
        self.reached(acks.head()).is_some() && self.missing(acks) == 0
    }

    fn reached(&self, seq: u64) -> Option<Duration> {
        let update = self.updates.iter().find(|update| update.seq >= seq)?;
        Some(update.at)
    }

    fn missing(&self, acks: &Acks) -> usize {
        self.seqs
            .as_ref()
            .map_or(0, |seqs| acks.seqs.difference(seqs).count())
    }

    /// Samples the age of the newest message throughout a period, so that a stalled screen counts for as long as it stalls.
    fn sample_ages(&self, period: &Range<Duration>, ages_ms: &mut Histogram<u64>) {
        let mut updates = self.updates.iter().peekable();
        let (mut now, mut newest) = (period.start, period.start);
        while now < period.end {
            while let Some(update) = updates.next_if(|update| update.at <= now) {
                newest = newest.max(update.due);
            }
            ages_ms.saturating_record(now.saturating_sub(newest).as_millis() as u64);
            now += AGE_STEP;
        }
    }
}

impl Phase {
    pub fn new(
        rate: u32,
        period: &Range<Duration>,
        acks: &Acks,
        skipping: &[Screen],
        complete: &[Screen],
        cpu: Cpu,
    ) -> Result<Self> {
        let (mut ages_ms, mut skips) = (Histogram::new_with_max(600_000, 4)?, BTreeMap::new());
        for screen in skipping {
            screen.sample_ages(period, &mut ages_ms);
            for (reason, count) in &screen.skips {
                *skips.entry(*reason).or_default() += count;
            }
        }
        let mean =
            |of: fn(&Screen) -> u64| skipping.iter().map(of).sum::<u64>() as f64 / skipping.len() as f64;
        let at_head = skipping.iter().try_fold(period.end, |latest, screen| {
            Some(latest.max(screen.reached(acks.head())?))
        });
        Ok(Self {
            rate,
            acked: acks.seqs.len() as u64,
            acked_per_s: acks.seqs.len() as f64 / (acks.last_at.max(period.end) - period.start).as_secs_f64(),
            refused: acks.refused.clone(),
            bytes_per_subscriber: mean(|screen| screen.bytes),
            entries_per_subscriber: mean(|screen| screen.entries),
            skips,
            age_p50_ms: ages_ms.value_at_quantile(0.5),
            age_p99_ms: ages_ms.value_at_quantile(0.99),
            at_head_ms: at_head.map(|at| (at - period.end).as_millis() as u64),
            complete_subscribers: complete.len(),
            complete_missing: complete.iter().map(|screen| screen.missing(acks)).sum(),
            complete_skips: complete.iter().flat_map(|screen| screen.skips.values()).sum(),
            cpu,
        })
    }

    fn failures(&self, reference: &Self) -> Vec<String> {
        let mut failures = Vec::new();
        if self.acked_per_s < RATE_SHARE_MIN * f64::from(self.rate) || !self.refused.is_empty() {
            let (reached, refused) = (self.acked_per_s, &self.refused);
            failures.push(format!(
                "the load reached {reached:.0} messages/s; refusals: {refused:?}"
            ));
        }
        let ratio = self.bytes_per_subscriber / reference.bytes_per_subscriber;
        if ratio > BYTES_RATIO_MAX {
            failures.push(format!(
                "a subscriber gets {ratio:.2} times the bytes of {REFERENCE_RATE}/s, over {BYTES_RATIO_MAX}"
            ));
        }
        if self.age_p99_ms > AGE_P99_MAX_MS {
            let age = self.age_p99_ms;
            failures.push(format!(
                "the newest message is {age} ms old at p99, over {AGE_P99_MAX_MS}"
            ));
        }
        match self.at_head_ms {
            Some(ms) if ms <= AT_HEAD_MAX_MS => {}
            Some(ms) => failures.push(format!(
                "the last screen is at the head after {ms} ms, over {AT_HEAD_MAX_MS}"
            )),
            None => failures.push("a screen never reaches the head".to_owned()),
        }
        if self.complete_missing > 0 || self.complete_skips > 0 {
            let (missing, skips) = (self.complete_missing, self.complete_skips);
            failures.push(format!(
                "subscribers that allow no skipping lack {missing} entries, and got {skips} skips"
            ));
        }
        failures
    }
}

/// The rates of a run: the requested ones, then the reference if it is not among them.
pub fn with_reference(requested: &[u32]) -> Vec<u32> {
    let mut rates = requested.to_vec();
    if !rates.contains(&REFERENCE_RATE) {
        rates.push(REFERENCE_RATE);
    }
    rates
}

/// The thresholds that the phases miss.
pub fn failures(phases: &[Phase]) -> Vec<String> {
    let Some(reference) = phases.iter().find(|phase| phase.rate == REFERENCE_RATE) else {
        return vec![format!("no phase ran at {REFERENCE_RATE}/s")];
    };
    let of_phase = |phase: &Phase| {
        let (rate, failures) = (phase.rate, phase.failures(reference).into_iter());
        failures.map(move |failure| format!("at {rate}/s: {failure}"))
    };
    phases.iter().flat_map(of_phase).collect()
}

impl Display for Phase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Cpu { edge, core, load } = self.cpu;
        write!(
            f,
            "{}/s: {:.0} acks/s; {:.0} entries and {:.0} bytes per subscriber; age p50 {} ms, p99 {} ms; at the head {}; \
             cores: edge {edge:.2}, core {core:.2}, load {load:.2}",
            self.rate,
            self.acked_per_s,
            self.entries_per_subscriber,
            self.bytes_per_subscriber,
            self.age_p50_ms,
            self.age_p99_ms,
            self.at_head_ms
                .map_or_else(|| "never".to_owned(), |ms| format!("after {ms} ms")),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Run {
        acks: Acks,
        skipping: Screen,
        complete: Screen,
    }

    const fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    /// Ten seconds in which a screen gets the newest message twice a second, 100 ms after it was due.
    fn phase(rate: u32, bytes: u64, adjust: fn(&mut Run)) -> Phase {
        let seqs: BTreeSet<u64> = (1..=10 * u64::from(rate)).collect();
        let update = |n: u64| Update {
            at: ms(500 * n + 100),
            seq: n * u64::from(rate) / 2,
            due: ms(500 * n),
        };
        let mut run = Run {
            skipping: Screen {
                bytes,
                updates: (1..=20).map(update).collect(),
                ..Screen::default()
            },
            complete: Screen {
                seqs: Some(seqs.clone()),
                ..Screen::default()
            },
            acks: Acks {
                seqs,
                last_at: ms(10_010),
                ..Acks::default()
            },
        };
        adjust(&mut run);
        let period = ms(0)..ms(10_000);
        Phase::new(
            rate,
            &period,
            &run.acks,
            &[run.skipping],
            &[run.complete],
            Cpu::default(),
        )
        .unwrap()
    }

    fn verdict(adjust: fn(&mut Run)) -> String {
        failures(&[phase(1_000, 1_500, adjust), phase(40, 1_000, |_| ())]).join("\n")
    }

    #[test]
    fn a_screen_that_follows_the_notices_passes() {
        let good = phase(1_000, 1, |_| ());
        assert_eq!((good.age_p99_ms, good.at_head_ms), (590, Some(100)));
        assert_eq!(verdict(|_| ()), "");
    }

    #[test]
    fn bytes_are_compared_with_the_reference_rate_whichever_rates_are_requested() {
        assert!(
            verdict(|run| run.skipping.bytes = 1_510).contains("at 1000/s: a subscriber gets 1.51 times")
        );
        // Without skipping, the bytes grow with the rate.
        let unskipped = |rate: u32| phase(rate, rate.into(), |_| ());
        for requested in [&[1_000][..], &[10, 1_000], &[800, 50], &[40, 1_000]] {
            let phases: Vec<Phase> = with_reference(requested).into_iter().map(unskipped).collect();
            let missed = failures(&phases);
            assert_eq!(missed.len(), 1, "{missed:?}");
            assert!(missed[0].contains("times the bytes of 40/s"), "{missed:?}");
        }
    }

    #[test]
    fn a_stalled_screen_is_old_although_each_delivery_is_fresh() {
        assert!(verdict(|run| drop(run.skipping.updates.drain(4..7))).contains("old at p99"));
    }

    #[test]
    fn every_screen_must_reach_the_head_in_time() {
        assert!(verdict(|run| run.skipping.updates[19].at = ms(12_001)).contains("after 2001 ms"));
        assert!(verdict(|run| run.skipping.updates.truncate(19)).contains("never"));
    }

    #[test]
    fn a_subscriber_without_consent_must_get_every_entry_and_no_skip() {
        let lose = |run: &mut Run| assert!(run.complete.seqs.as_mut().unwrap().remove(&7));
        assert!(verdict(lose).contains("lack 1 entries"));
        assert!(verdict(|run| run.complete.skips = [("busy", 2)].into()).contains("got 2 skips"));
    }

    #[test]
    fn a_load_that_misses_its_rate_or_is_refused_fails() {
        assert!(verdict(|run| run.acks.last_at = ms(11_000)).contains("reached 909"));
        assert!(verdict(|run| run.acks.refused = [("overloaded", 1)].into()).contains("overloaded"));
    }
}
