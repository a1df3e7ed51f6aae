//! An app's policy for the delivery of a channel's entries.

use std::ops::RangeInclusive;

/// The delivery modes that edges may use for a channel.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum DeliveryMode {
    /// All modes: direct push, coalescing, and skipping for subscribers that allow it.
    #[default]
    Auto,
    /// Every subscriber gets every entry, coalesced if the channel is hot.
    Complete,
    /// Every subscriber gets every entry at once.
    Direct,
}

/// The policy in effect for a channel.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DeliveryPolicy {
    /// The allowed modes.
    pub mode: DeliveryMode,
    /// The most entries per second for a subscriber that allows skipping; within [`Self::RATES`].
    pub max_rate: u32,
}

impl DeliveryPolicy {
    /// Valid values of `max_rate`. A notice, sent twice a second, has at least one entry; no screen shows more than the maximum.
    pub const RATES: RangeInclusive<u32> = 2..=10_000;
}

impl Default for DeliveryPolicy {
    fn default() -> Self {
        Self {
            mode: DeliveryMode::Auto,
            max_rate: 50,
        }
    }
}
