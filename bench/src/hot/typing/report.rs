//! The figures and the verdict of `throng-bench typing`, from the clients' records.

use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::ops::Range;
use std::time::Duration;

use serde::Serialize;

use crate::hot::Refusals;

/// A viewer gets at most one frame in this time.
const FRAME_INTERVAL: Duration = Duration::from_secs(2);

/// How much earlier a frame may arrive, because the one before it was delayed. It does not accumulate over frames.
const JITTER_MAX_MS: u64 = 400;

const FRAME_BYTES_MAX: usize = 300;

/// The counts must be accurate from this time after the first signal.
const ACCURATE_AFTER: Duration = Duration::from_secs(5);

const COUNT_ERROR_MAX: f64 = 0.1;

/// A load that sends a signal later than this has not offered its rate.
const LAG_MAX_MS: u64 = 500;

/// The counts of an `Audience`.
#[derive(Debug, Clone, Copy, Default)]
pub struct Counts {
    pub typing: u32,
    pub viewers: u32,
}

/// An `Audience`, or a `Signalled`, which has no counts.
#[derive(Debug, Clone, Copy)]
pub struct Frame {
    pub at: Duration,
    pub bytes: usize,
    pub counts: Option<Counts>,
}

/// The frames that a client received.
#[derive(Debug, Clone, Default)]
pub struct Record {
    /// In the order of arrival, including those from before the phase.
    pub frames: Vec<Frame>,
    /// Its own signals that were accepted.
    pub accepted: u64,
    pub refused: Refusals,
}

/// The signals that were offered.
#[derive(Debug)]
pub struct Load {
    pub typists: u32,
    /// The first records are those of the viewers.
    pub viewers: usize,
    pub period: Range<Duration>,
    pub signals: u64,
    /// The most that a signal was sent after it was due.
    pub lag: Duration,
}

/// The figures of one number of typists. Those about viewers are the worst viewer's.
#[derive(Debug, Serialize)]
pub struct Phase {
    typists: u32,
    viewers: usize,
    signals: u64,
    accepted: u64,
    refused: Refusals,
    load_lag_ms: u64,
    /// Until the end of typing was shown.
    frames_max: usize,
    frame_bytes_max: usize,
    /// The most that a frame came before one frame per 2 s would allow.
    frame_early_ms: u64,
    /// The relative errors of the counts, from 5 s after the first signal to the end of the phase.
    typing_error: f64,
    viewers_error: f64,
    /// The viewers that still show typists long after the last signal.
    still_typing: usize,
    raft_entries: u64,
    raft_entries_by_shard: BTreeMap<u32, u64>,
}

impl Record {
    pub fn shows_typing(&self) -> bool {
        self.shown_at(Duration::MAX).typing > 0
    }

    /// Returns the record, and keeps only the frame that is still shown.
    pub fn next_phase(&mut self) -> Self {
        let record = std::mem::take(self);
        self.frames
            .extend(record.frames.iter().rfind(|frame| frame.counts.is_some()));
        record
    }

    fn shown_at(&self, at: Duration) -> Counts {
        let mut earlier = self.frames.iter().rev().filter(|frame| frame.at <= at);
        earlier.find_map(|frame| frame.counts).unwrap_or_default()
    }

    /// All counts that were shown during a period.
    fn shown(&self, period: Range<Duration>) -> impl Iterator<Item = Counts> {
        let first = self.shown_at(period.start);
        let later = self.frames.iter().filter(move |frame| period.contains(&frame.at));
        later.filter_map(|frame| frame.counts).chain([first])
    }

    fn since(&self, start: Duration) -> impl Iterator<Item = &Frame> {
        self.frames.iter().filter(move |frame| frame.at >= start)
    }

    /// The burst tolerance that the frames need under the generic cell rate algorithm.
    fn earliness(&self, start: Duration) -> Duration {
        let (mut allowed, mut worst) = (Duration::ZERO, Duration::ZERO);
        for frame in self.since(start) {
            worst = worst.max(allowed.saturating_sub(frame.at));
            allowed = allowed.max(frame.at) + FRAME_INTERVAL;
        }
        worst
    }
}

impl Phase {
    pub fn new(load: &Load, records: &[Record], raft_entries_by_shard: BTreeMap<u32, u64>) -> Self {
        let (viewers, start) = (|| records.iter().take(load.viewers), load.period.start);
        let error = |of: fn(Counts) -> u32, truth: f64| {
            let shown = viewers().flat_map(|viewer| viewer.shown(start + ACCURATE_AFTER..load.period.end));
            shown
                .map(|counts| (f64::from(of(counts)) - truth).abs() / truth)
                .fold(0.0, f64::max)
        };
        let mut refused = Refusals::new();
        for (code, count) in records.iter().flat_map(|record| &record.refused) {
            *refused.entry(*code).or_default() += count;
        }
        let sizes = viewers()
            .flat_map(|viewer| &viewer.frames)
            .map(|frame| frame.bytes);
        let earliness = viewers().map(|viewer| viewer.earliness(start)).max();
        Self {
            typists: load.typists,
            viewers: load.viewers,
            signals: load.signals,
            accepted: records.iter().map(|record| record.accepted).sum(),
            refused,
            load_lag_ms: load.lag.as_millis() as u64,
            frames_max: viewers()
                .map(|viewer| viewer.since(start).count())
                .max()
                .unwrap_or_default(),
            frame_bytes_max: sizes.max().unwrap_or_default(),
            frame_early_ms: earliness.unwrap_or_default().as_millis() as u64,
            typing_error: error(|counts| counts.typing, load.typists.into()),
            viewers_error: error(|counts| counts.viewers, load.viewers as f64),
            still_typing: viewers().filter(|viewer| viewer.shows_typing()).count(),
            raft_entries: raft_entries_by_shard.values().sum(),
            raft_entries_by_shard,
        }
    }

    /// The thresholds that the phase misses.
    pub fn failures(&self) -> Vec<String> {
        let mut failures = Vec::new();
        let mut fail = |failure: String| failures.push(format!("with {} typists: {failure}", self.typists));
        if self.accepted != self.signals || self.load_lag_ms > LAG_MAX_MS {
            fail(format!(
                "{} of {} signals were accepted, and sent up to {} ms late; refusals: {:?}",
                self.accepted, self.signals, self.load_lag_ms, self.refused
            ));
        }
        if self.frame_early_ms > JITTER_MAX_MS {
            fail(format!(
                "a viewer got over one frame per 2 s: one was {} ms early",
                self.frame_early_ms
            ));
        }
        if self.frame_bytes_max > FRAME_BYTES_MAX {
            fail(format!(
                "a frame has {} bytes, over {FRAME_BYTES_MAX}",
                self.frame_bytes_max
            ));
        }
        for (name, error) in [("typists", self.typing_error), ("viewers", self.viewers_error)] {
            if error > COUNT_ERROR_MAX {
                fail(format!(
                    "a count of {name} is {:.0} % off after 5 s",
                    100.0 * error
                ));
            }
        }
        if self.still_typing > 0 {
            fail(format!(
                "{} viewers never see the end of typing",
                self.still_typing
            ));
        }
        if self.raft_entries > 0 {
            fail(format!(
                "Raft entries were written, by shard: {:?}",
                self.raft_entries_by_shard
            ));
        }
        failures
    }
}

impl Display for Phase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} typists: {} signals; a viewer gets at most {} frames of {} bytes; typists are {:.1} % off, viewers {:.1} %; {} Raft entries",
            self.typists,
            self.accepted,
            self.frames_max,
            self.frame_bytes_max,
            100.0 * self.typing_error,
            100.0 * self.viewers_error,
            self.raft_entries,
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOAD: Load = Load {
        typists: 100,
        viewers: 1,
        period: Duration::from_secs(10)..Duration::from_secs(22),
        signals: 400,
        lag: Duration::ZERO,
    };

    fn frame(at_ms: u64, typing: u32) -> Frame {
        let (at, counts) = (Duration::from_millis(at_ms), Some(Counts { typing, viewers: 1 }));
        Frame {
            at,
            bytes: 300,
            counts,
        }
    }

    /// The failures of a viewer whose count is accurate from 4 s on, after a change to its record.
    fn verdict(adjust: fn(&mut Record)) -> String {
        let frames = [
            (9_900, 0),
            (10_100, 1),
            (12_000, 60),
            (14_000, 90),
            (20_000, 110),
            (26_000, 0),
        ];
        let frames = frames.map(|(at_ms, typing)| frame(at_ms, typing)).into();
        let mut record = Record {
            frames,
            accepted: 400,
            ..Record::default()
        };
        adjust(&mut record);
        Phase::new(&LOAD, &[record], BTreeMap::new())
            .failures()
            .join("\n")
    }

    #[test]
    fn frames_must_be_rare_and_small() {
        assert_eq!(verdict(|_| ()), "");
        assert!(verdict(|record| record.frames[2].bytes = 301).contains("301 bytes"));
        assert!(verdict(|record| record.frames[2] = frame(11_500, 60)).contains("600 ms early"));
        let signal = |record: &mut Record| {
            record.frames.insert(
                4,
                Frame {
                    counts: None,
                    ..frame(14_500, 0)
                },
            )
        };
        assert!(verdict(signal).contains("early"));
    }

    #[test]
    fn jitter_does_not_accumulate() {
        let steady =
            |record: &mut Record| record.frames = (0..9).map(|n| frame(10_000 + 1_900 * n, 100)).collect();
        assert!(verdict(steady).contains("800 ms early"));
    }

    #[test]
    fn counts_must_be_accurate_from_five_seconds_to_the_end() {
        assert!(verdict(|record| record.frames[3] = frame(15_001, 100)).contains("typists is 40 % off"));
        assert!(verdict(|record| record.frames[4] = frame(20_000, 111)).contains("typists is 11 % off"));
        let silent = verdict(|record| record.frames.clear());
        assert!(silent.contains("typists is 100 % off") && silent.contains("viewers is 100 % off"));
        assert!(verdict(|record| record.frames.truncate(5)).contains("never see the end"));
    }

    #[test]
    fn a_raft_entry_a_refusal_and_a_late_load_each_fail() {
        assert!(verdict(|record| record.accepted = 399).contains("399 of 400"));
        let late = Load {
            lag: Duration::from_secs(1),
            ..LOAD
        };
        let failures = Phase::new(&late, &[], [(7, 1)].into()).failures().join("\n");
        assert!(
            failures.contains("1000 ms late") && failures.contains("{7: 1}"),
            "{failures}"
        );
    }

    #[test]
    fn the_last_counts_carry_over_to_the_next_phase() {
        let mut record = Record {
            frames: vec![frame(1, 5), frame(2, 7)],
            accepted: 3,
            ..Record::default()
        };
        assert_eq!(record.next_phase().frames.len(), 2);
        assert_eq!(
            (
                record.shown_at(Duration::MAX).typing,
                record.frames.len(),
                record.accepted
            ),
            (7, 1, 0)
        );
    }
}
