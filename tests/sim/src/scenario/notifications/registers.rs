//! A model of regular registers: a read returns the value of the last write before it, or of a concurrent one.
//!
//! A write that failed or was retried counts as concurrent for as long as an abandoned attempt may still arrive.

use std::fmt::Debug;

use parking_lot::Mutex;

use super::Env;
use crate::net::Us;
use crate::run::LATE_US;

/// Edges and clients abandon no attempt sooner than this, so a write with a faster ack had only one.
const SINGLE_ATTEMPT: Us = 250_000;

/// Registers that start unset, with all writes to them.
pub(super) struct Registers<K, V> {
    writes: Mutex<Vec<Write<K, V>>>,
}

struct Write<K, V> {
    key: K,
    value: Option<V>,
    began: Us,
    /// Never for a pending or failed write.
    acked: Us,
    /// No attempt takes effect after this time.
    settled: Us,
}

impl<K: Copy + PartialEq + Debug, V: Copy + PartialEq + Debug> Registers<K, V> {
    pub fn new() -> Self {
        let writes = Mutex::default();
        Self { writes }
    }

    /// Runs a request that writes `value` to all `keys`.
    pub async fn write<T, E>(
        &self,
        env: &Env,
        (keys, value): (&[K], Option<V>),
        request: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        let began = env.now();
        let writes: Vec<usize> = keys.iter().map(|key| self.begin(*key, value, began)).collect();
        let result = request.await;
        let (now, is_acked) = (env.now(), result.is_ok());
        tracing::debug!("{began} to {now} us: {keys:?} = {value:?}, acked: {is_acked}");
        for write in writes {
            self.end(write, now, is_acked);
        }
        result
    }

    /// Records the value that a register is known to have now, when no write is in flight.
    pub fn pin(&self, key: K, value: Option<V>, now: Us) {
        self.end(self.begin(key, value, now), now, true);
    }

    /// The values that a read may return which began at `since` and ends now.
    pub fn possible(&self, key: K, since: Us) -> Vec<Option<V>> {
        let writes = self.writes.lock();
        let of_key = || writes.iter().filter(|write| write.key == key);
        let before = of_key().filter(|write| write.acked < since);
        let overwritten = before.map(|write| write.began).max();
        let mut values = Vec::from_iter(overwritten.is_none().then_some(None));
        for write in of_key().filter(|write| Some(write.settled) >= overwritten) {
            if !values.contains(&write.value) {
                values.push(write.value);
            }
        }
        values
    }

    fn begin(&self, key: K, value: Option<V>, began: Us) -> usize {
        let mut writes = self.writes.lock();
        writes.push(Write {
            key,
            value,
            began,
            acked: Us::MAX,
            settled: Us::MAX,
        });
        writes.len() - 1
    }

    fn end(&self, write: usize, now: Us, is_acked: bool) {
        let write = &mut self.writes.lock()[write];
        let is_single = is_acked && now - write.began < SINGLE_ATTEMPT;
        write.acked = if is_acked { now } else { Us::MAX };
        write.settled = if is_single { now } else { now + LATE_US };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The possible values at `since`, after writes of 1, 2, … with these times and outcomes.
    fn possible(writes: &[(Us, Us, bool)], since: Us) -> Vec<Option<u8>> {
        let registers = Registers::new();
        registers.pin("other", Some(9), 0);
        for (value, (began, ended, is_acked)) in (1..).zip(writes) {
            registers.end(registers.begin("key", Some(value), *began), *ended, *is_acked);
        }
        registers.possible("key", since)
    }

    #[test]
    fn only_a_write_that_was_acked_before_the_read_hides_earlier_values() {
        let writes = [(10, 20, true), (30, 40, true)];
        assert_eq!(possible(&writes, 15), [None, Some(1), Some(2)]);
        assert_eq!(possible(&writes, 35), [Some(1), Some(2)]);
        assert_eq!(possible(&writes, 50), [Some(2)]);
        assert_eq!(
            possible(&[(10, 35, true), (30, 40, true)], 50),
            [Some(1), Some(2)]
        );
        assert_eq!(
            possible(&[(10, 20, true), (30, 40, false)], 50),
            [Some(1), Some(2)]
        );
    }

    #[test]
    fn a_failed_or_slow_write_may_overtake_the_next_one_for_a_while() {
        for first in [(0, 10, false), (0, SINGLE_ATTEMPT, true)] {
            let next_at = |began| possible(&[first, (began, began + 1, true)], began + 2);
            assert_eq!(next_at(LATE_US), [Some(1), Some(2)]);
            assert_eq!(next_at(2 * LATE_US), [Some(2)]);
        }
    }
}
