//! Retention policies of channels.

use crate::model::ids::Ts;

/// Shortest time entries are kept for, in milliseconds: a client that has lost its connection is back within a
/// minute, and finds what it missed.
pub const RETENTION_AGE_MS_MIN: u64 = 60_000;

/// Fewest entries a channel keeps: what a busy one gets in a second or so, so that whoever follows it finds
/// everything even when a moment behind.
pub const RETENTION_ENTRIES_MIN: u64 = 1_000;

/// Fewest bytes a channel keeps: eight of the largest bodies, so that the newest entries are there whatever they are.
pub const RETENTION_BYTES_MIN: u64 = 1 << 20;

/// How long the entries of a channel are kept. All bounds hold at once; without any they are kept for ever.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Retention {
    /// Entries of a higher age go, in milliseconds.
    pub max_age_ms: Option<u64>,
    /// The oldest entries go while there are more; news of messages in other channels that this one quotes do not count.
    pub max_entries: Option<u64>,
    /// The oldest entries go while the bodies of all messages together have more bytes.
    pub max_bytes: Option<u64>,
}

/// Why entries cannot be kept for so long.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum RetentionError {
    /// The time is too short.
    #[error("entries are kept for {RETENTION_AGE_MS_MIN} ms at least, not {0} ms")]
    Age(u64),
    /// The number is too small.
    #[error("{RETENTION_ENTRIES_MIN} entries are kept at least, not {0}")]
    Entries(u64),
    /// The size is too small.
    #[error("{RETENTION_BYTES_MIN} bytes are kept at least, not {0}")]
    Bytes(u64),
}

impl Retention {
    /// Entries are kept for ever.
    pub const FOREVER: Self = Self {
        max_age_ms: None,
        max_entries: None,
        max_bytes: None,
    };

    /// Whether the bounds are not below the lowest ones.
    pub fn check(&self) -> Result<(), RetentionError> {
        match *self {
            Self {
                max_age_ms: Some(age_ms),
                ..
            } if age_ms < RETENTION_AGE_MS_MIN => Err(RetentionError::Age(age_ms)),
            Self {
                max_entries: Some(entries),
                ..
            } if entries < RETENTION_ENTRIES_MIN => Err(RetentionError::Entries(entries)),
            Self {
                max_bytes: Some(bytes),
                ..
            } if bytes < RETENTION_BYTES_MIN => Err(RetentionError::Bytes(bytes)),
            _ => Ok(()),
        }
    }

    /// Whether an entry of time `ts` is young enough at time `now`.
    pub fn keeps(&self, ts: Ts, now: Ts) -> bool {
        let young = |age_ms: u64| ts.millis().saturating_add(age_ms) >= now.millis();
        self.max_age_ms.is_none_or(young)
    }

    /// Whether so many entries are kept, with messages of so many bytes together.
    pub fn holds(&self, entries: u64, bytes: u64) -> bool {
        self.max_entries.is_none_or(|most| entries <= most) && self.max_bytes.is_none_or(|most| bytes <= most)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_are_kept_while_every_bound_keeps_them() {
        let young = |max_age_ms| {
            let retention = Retention {
                max_age_ms,
                ..Retention::FOREVER
            };
            let kept = |at: &u64| retention.keeps(Ts::from_millis(*at), Ts::from_millis(95));
            [69, 70, 95].iter().filter(|at| kept(at)).count()
        };
        assert_eq!([None, Some(25), Some(0), Some(u64::MAX)].map(young), [3, 2, 1, 3]);
        let held = |max_entries, max_bytes| {
            let retention = Retention {
                max_entries,
                max_bytes,
                max_age_ms: None,
            };
            [(2, 7), (3, 7), (2, 8)].map(|(entries, bytes)| retention.holds(entries, bytes))
        };
        assert_eq!(held(None, None), [true; 3]);
        assert_eq!(held(Some(2), None), [true, false, true]);
        assert_eq!(held(None, Some(7)), [true, true, false]);
        assert_eq!(held(Some(2), Some(7)), [true, false, false]);
    }

    #[test]
    fn bounds_below_the_lowest_ones_are_refused() {
        let check = |max_age_ms, max_entries| {
            let retention = Retention {
                max_age_ms,
                max_entries,
                max_bytes: Some(RETENTION_BYTES_MIN),
            };
            retention.check()
        };
        assert_eq!(check(None, None), Ok(()));
        assert_eq!(check(Some(60_000), Some(1_000)), Ok(()));
        assert_eq!(check(Some(59_999), None), Err(RetentionError::Age(59_999)));
        assert_eq!(check(None, Some(999)), Err(RetentionError::Entries(999)));
        let few = Retention {
            max_bytes: Some(RETENTION_BYTES_MIN - 1),
            ..Retention::FOREVER
        };
        assert_eq!(few.check(), Err(RetentionError::Bytes(RETENTION_BYTES_MIN - 1)));
    }
}
