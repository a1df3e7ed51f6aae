//! Retention policies of channels.

use crate::model::ids::Ts;

/// The lowest allowed `max_age_ms`: a disconnected client that returns within a minute can still catch up.
pub const RETENTION_AGE_MS_MIN: u64 = 60_000;

/// The lowest allowed `max_entries`: about one second of a busy channel, so that a slightly lagging reader misses nothing.
pub const RETENTION_ENTRIES_MIN: u64 = 1_000;

/// The lowest allowed `max_bytes`: eight of the largest bodies, so that the newest entries are always retained.
pub const RETENTION_BYTES_MIN: u64 = 1 << 20;

/// A channel's retention policy. All limits that are set apply together; without any, entries are kept forever.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Retention {
    /// Entries older than this are removed.
    pub max_age_ms: Option<u64>,
    /// The oldest entries are removed while there are more than this many messages. Below cluster version 5, changes count too.
    pub max_entries: Option<u64>,
    /// The oldest entries are removed while the total size of the message bodies exceeds this.
    pub max_bytes: Option<u64>,
}

/// A retention limit is below its minimum.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum RetentionError {
    /// `max_age_ms` is below [`RETENTION_AGE_MS_MIN`].
    #[error("entries are kept for {RETENTION_AGE_MS_MIN} ms at least, not {0} ms")]
    Age(u64),
    /// `max_entries` is below [`RETENTION_ENTRIES_MIN`].
    #[error("{RETENTION_ENTRIES_MIN} entries are kept at least, not {0}")]
    Entries(u64),
    /// `max_bytes` is below 1 MiB.
    #[error("{RETENTION_BYTES_MIN} bytes are kept at least, not {0}")]
    Bytes(u64),
}

impl Retention {
    /// The policy that never removes entries.
    pub const FOREVER: Self = Self {
        max_age_ms: None,
        max_entries: None,
        max_bytes: None,
    };

    /// Checks that no limit is below its minimum.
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

    /// Whether an entry with the timestamp `ts` is within the age limit at `now`.
    pub fn retains(&self, ts: Ts, now: Ts) -> bool {
        let is_recent = |age_ms: u64| ts.millis().saturating_add(age_ms) >= now.millis();
        self.max_age_ms.is_none_or(is_recent)
    }

    /// Whether a log with this many entries and bytes of bodies is within the count and size limits.
    pub fn is_within(&self, entries: u64, bytes: u64) -> bool {
        self.max_entries.is_none_or(|max| entries <= max) && self.max_bytes.is_none_or(|max| bytes <= max)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_are_kept_while_every_bound_keeps_them() {
        let is_recent = |max_age_ms| {
            let retention = Retention {
                max_age_ms,
                ..Retention::FOREVER
            };
            let retained = |at: &u64| retention.retains(Ts::from_millis(*at), Ts::from_millis(95));
            [69, 70, 95].iter().filter(|at| retained(at)).count()
        };
        assert_eq!(
            [None, Some(25), Some(0), Some(u64::MAX)].map(is_recent),
            [3, 2, 1, 3]
        );
        let within = |max_entries, max_bytes| {
            let retention = Retention {
                max_entries,
                max_bytes,
                max_age_ms: None,
            };
            [(2, 7), (3, 7), (2, 8)].map(|(entries, bytes)| retention.is_within(entries, bytes))
        };
        assert_eq!(within(None, None), [true; 3]);
        assert_eq!(within(Some(2), None), [true, false, true]);
        assert_eq!(within(None, Some(7)), [true, true, false]);
        assert_eq!(within(Some(2), Some(7)), [true, false, false]);
    }

    #[test]
    fn limits_below_their_minimums_are_rejected() {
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
