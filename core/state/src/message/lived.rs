//! The monotonic shard clock, by which idempotency keys expire.
//!
//! Leaders supply wall-clock time, which can be days off on all of them when a cluster runs on one machine.
//! Timestamps never decrease, so one bad clock advances a channel's timestamps permanently. That must neither
//! make a message late nor expire a key. With [`Level::has_shard_clock`], a shard therefore accumulates the forward
//! steps of the reported time, each capped at [`LEAP_MS`]. The leader reports the time twice per such
//! interval, even on an idle shard. At cluster version 1, keys expire by the timestamps of their entries.

use throng_planted::planted;
use throng_protocol::ids::{Seq, Ts};
use throng_protocol::model::Level;

use crate::effect::Effects;
use crate::limits::{CLOCK_STORED_MS, KEY_VALID_MS, LEAP_MS, SENT_VALID_MS};
use crate::record::{ClockRecord, SentRecord, TailRecord, read};
use crate::{ApplyError, View, keys, level};

/// The time by which keys are forgotten, now.
#[derive(Debug, Clone, Copy)]
pub(crate) struct KeyTime {
    now: Ts,
    level: Level,
    /// When the shard came to the second level; 0 on the first.
    begun_ms: u64,
    /// What is to be stored of the shard's clock.
    news: Option<ClockRecord>,
}

impl KeyTime {
    /// At a time that a leader tells; `log` is that of the channel's log.
    pub fn at(view: &dyn View, level: Level, told_ms: u64, log: Ts) -> Result<Self, ApplyError> {
        if !level.has_shard_clock() {
            return Ok(Self::by_stamps(log));
        }
        let stored = read::<ClockRecord>(view, &keys::clock())?;
        let now = stored.map_or(ClockRecord::begin(told_ms), |stored| stored.at(told_ms));
        let is_news = stored.is_none_or(|stored| stored.told_ms.abs_diff(now.told_ms) >= CLOCK_STORED_MS);
        Ok(Self {
            now: Ts::from_millis(now.lived_ms),
            level,
            begun_ms: now.begun_ms,
            news: is_news.then_some(now),
        })
    }

    /// When the shard was told last; `log` is the time of the channel's log.
    pub fn last(view: &dyn View, log: Ts) -> Result<Self, ApplyError> {
        let level = level::read(view)?;
        let stored = read::<ClockRecord>(view, &keys::clock())?;
        match stored.filter(|_| level.has_shard_clock()) {
            Some(stored) => Self::at(view, level, stored.told_ms, log),
            None => Ok(Self::by_stamps(log)),
        }
    }

    fn by_stamps(now: Ts) -> Self {
        Self {
            now,
            level: Level::FIRST,
            begun_ms: 0,
            news: None,
        }
    }

    /// Whether keys go by the time stamps of their entries.
    pub fn is_by_stamps(self) -> bool {
        !self.level.has_shard_clock()
    }

    /// How long the shard has lived; 0 on the first level.
    pub fn lived_ms(self) -> u64 {
        match self.is_by_stamps() {
            true => 0,
            false => self.now.millis(),
        }
    }

    /// Whether a key that was used first at this time may be one that the first level has removed, by a clock that was ahead. The
    /// second removes none before all from the first are too old.
    pub fn may_have_lost(self, tail: &TailRecord, first_attempt_ms: u64) -> bool {
        tail.expired > Seq(0) && self.lived_ms() <= KEY_VALID_MS && first_attempt_ms < self.begun_ms
    }

    /// Whether a key is forgotten.
    pub fn is_over(self, key: &SentRecord) -> bool {
        self.has_passed(key.ts, key.lived_ms)
    }

    /// Whether the key of the first entry that expiry has not passed is forgotten.
    pub fn is_due(self, tail: &TailRecord) -> bool {
        self.has_passed(tail.due, tail.due_lived_ms)
    }

    /// The same for a key that was used at these times.
    pub fn has_passed(self, ts: Ts, lived_ms: u64) -> bool {
        let (used_ms, valid_ms) = match self.is_by_stamps() {
            true => (ts.millis(), SENT_VALID_MS),
            false => (lived_ms, KEY_VALID_MS),
        };
        let valid_ms = if planted!("dedupe_expires_early") {
            500
        } else {
            valid_ms
        };
        used_ms.saturating_add(valid_ms) < self.now.millis()
    }

    /// Stores how long the shard has lived, if that is news.
    pub fn store(self, effects: &mut Effects) {
        if let Some(clock) = &self.news {
            effects.put(keys::clock(), clock);
        }
    }
}

/// Whether a leader is to tell a shard the time, since nobody has for long.
pub(crate) fn is_to_be_told(view: &dyn View, now_ms: u64) -> Result<bool, ApplyError> {
    if !level::read(view)?.has_shard_clock() {
        return Ok(false);
    }
    let stored = read::<ClockRecord>(view, &keys::clock())?;
    let is_news = |stored: ClockRecord| stored.at(now_ms).told_ms.abs_diff(stored.told_ms) >= LEAP_MS / 2;
    Ok(stored.is_none_or(is_news))
}

impl ClockRecord {
    /// Not at 0, which stands for keys from the first level: they live one window more.
    fn begin(told_ms: u64) -> Self {
        Self {
            lived_ms: 1,
            told_ms,
            begun_ms: told_ms,
        }
    }

    /// The same at a time that a leader tells.
    fn at(self, told_ms: u64) -> Self {
        let passed = told_ms.saturating_sub(self.told_ms);
        // Leaders' clocks differ a little, and what passes between the two is not to count twice.
        if passed == 0 && self.told_ms.abs_diff(told_ms) < LEAP_MS {
            return self;
        }
        Self {
            lived_ms: self.lived_ms.saturating_add(passed.min(LEAP_MS)),
            told_ms,
            ..self
        }
    }
}
