//! Retry jitter from xorshift64*, which spreads retries well enough and is deterministic for a given seed.

/// The base backoff of the first retry. It doubles up to [`RETRY_MS_MAX`].
const RETRY_MS_MIN: u64 = 100;

/// The longest backoff. With the default timings, a leader election normally takes less time.
const RETRY_MS_MAX: u64 = 2_000;

#[derive(Debug)]
pub(super) struct Jitter(u64);

impl Jitter {
    pub(super) fn new(seed: u64) -> Self {
        // The state must not be 0. The multiplication spreads small, similar seeds.
        Self(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1)
    }

    /// The backoff before retry number `attempt` (from 1): exponential, with full jitter.
    pub(super) fn wait_ms(&mut self, attempt: u32) -> u64 {
        let full = (RETRY_MS_MIN << attempt.saturating_sub(1).min(10)).min(RETRY_MS_MAX);
        1 + self.up_to_ms(full - 1)
    }

    /// A pseudo-random duration in `0..=max_ms`.
    pub(super) fn up_to_ms(&mut self, max_ms: u64) -> u64 {
        self.0 ^= self.0 >> 12;
        self.0 ^= self.0 << 25;
        self.0 ^= self.0 >> 27;
        let random = self.0.wrapping_mul(0x2545_f491_4f6c_dd1d) >> 32;
        random % (max_ms + 1)
    }
}
