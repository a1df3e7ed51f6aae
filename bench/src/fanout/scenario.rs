//! The parameters of a fan-out load, and the schedule and delivery counts that follow from them.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The prefix of a body that holds the message's due time (8 bytes) and number (4 bytes).
pub const STAMP_BYTES: usize = 12;

/// One load, the same for every system.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Scenario {
    /// Clients that send, round-robin.
    pub publishers: usize,
    /// Clients that receive every message of their group.
    pub subscribers: usize,
    /// Groups with one channel each, to which subscribers and messages are assigned round-robin. Always 1 for peers.
    pub groups: usize,
    /// Messages/s of all publishers together.
    pub rate: u32,
    /// Bytes of a body.
    pub size: usize,
    /// The duration of the load.
    pub seconds: u32,
}

impl Scenario {
    /// `fanout-<publishers>-<subscribers>-<rate>-<size>`.
    pub fn name(&self) -> String {
        let Self {
            publishers,
            subscribers,
            rate,
            size,
            ..
        } = self;
        format!("fanout-{publishers}-{subscribers}-{rate}-{size}")
    }

    /// The number of measured messages.
    pub fn messages(&self) -> u32 {
        self.rate * self.seconds
    }

    /// Subscribers per group. `subscribers` must be a multiple of `groups`.
    pub fn audience(&self) -> usize {
        self.subscribers / self.groups.max(1)
    }

    /// Whether an edge coalesces a channel: over 30 entries/s and 100 subscribers.
    pub fn coalesces(&self) -> bool {
        self.rate as usize > 30 * self.groups && self.audience() > 100
    }

    /// The expected number of deliveries.
    pub fn expected(&self) -> u64 {
        self.audience() as u64 * u64::from(self.messages())
    }

    /// The group of the message or subscriber with this number.
    pub fn group_of(&self, number: usize) -> usize {
        number % self.groups.max(1)
    }

    /// When a message is to be sent, relative to the start. The load is an open loop, so this time does not depend on earlier acks.
    pub fn due(&self, message: u32) -> Duration {
        Duration::from_secs(1) * message / self.rate.max(1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_scenario_determines_the_schedule_and_the_expected_deliveries() {
        let scenario = Scenario {
            publishers: 1,
            subscribers: 1_000,
            groups: 1,
            rate: 20,
            size: 256,
            seconds: 10,
        };
        assert_eq!(scenario.name(), "fanout-1-1000-20-256");
        assert_eq!((scenario.messages(), scenario.expected()), (200, 200_000));
        assert_eq!(scenario.due(50), Duration::from_millis(2_500));
    }

    #[test]
    fn each_message_is_expected_in_only_one_group() {
        let scenario = Scenario {
            publishers: 1,
            subscribers: 1_000,
            groups: 20,
            rate: 100,
            size: 256,
            seconds: 1,
        };
        assert_eq!((scenario.audience(), scenario.expected()), (50, 5_000));
        assert_eq!((scenario.group_of(19), scenario.group_of(20)), (19, 0));
    }
}
