//! Timeouts that adapt to the round-trip time to a core node.

use tokio::time::Duration;

/// The round trip that is assumed to a node as long as none was measured: one to another continent.
const FAR: Duration = Duration::from_millis(250);

/// How long something may take at a node: some round trips, within bounds.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ByDistance {
    /// What it may take however near the node is: its work, and pauses of busy machines.
    pub least: Duration,
    pub round_trips: u32,
    /// What nobody waits beyond, however far it is.
    pub most: Duration,
}

impl ByDistance {
    /// The time at a node with this round trip, as far as one was measured.
    pub fn of(self, round_trip: Option<Duration>) -> Duration {
        let travel = round_trip.unwrap_or(FAR).saturating_mul(self.round_trips);
        travel.clamp(self.least, self.most)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::{ATTEMPT, FOLLOW_TIMEOUT, LATE, PRESENCE_SILENCE, REQUEST_BUDGET};

    /// What an answer takes over a link where the question, or the answer, is lost so often in a row: QUIC repeats a packet after
    /// a round trip, four times its deviation and 25 ms for the acknowledgement, and then after twice that.
    fn answer(round_trip: Duration, jitter: Duration, lost: u32) -> Duration {
        let repeated = round_trip + 4 * jitter + Duration::from_millis(25);
        round_trip + jitter + repeated * (2u32.pow(lost) - 1)
    }

    #[test]
    fn an_answer_from_another_continent_is_waited_for_though_a_packet_is_lost() {
        for round_trip in [1, 20, 80, 130, 180, 250].map(Duration::from_millis) {
            let known = Some(round_trip);
            let answered = |lost| answer(round_trip, round_trip * 3 / 25, lost);
            assert!(
                LATE.of(known) > answered(0),
                "{round_trip:?}: each answer is late"
            );
            assert!(ATTEMPT.of(known) > answered(1), "{round_trip:?}: one lost packet");
            assert!(PRESENCE_SILENCE.of(known) > answered(1) + PRESENCE_SILENCE.least / 3);
            // A connection, whose packets are repeated later, and the question.
            assert!(FOLLOW_TIMEOUT.of(known) > answered(0) * 3 + Duration::from_secs(1));
            // Enough is left to ask the node that another one names.
            assert!(REQUEST_BUDGET - ATTEMPT.of(known) > answered(0), "{round_trip:?}");
        }
    }

    #[test]
    fn a_node_without_a_measured_round_trip_is_taken_for_a_far_one() {
        assert_eq!(ATTEMPT.of(None), ATTEMPT.of(Some(FAR)));
        assert_eq!(ATTEMPT.of(Some(Duration::ZERO)), ATTEMPT.least);
        assert_eq!(ATTEMPT.of(Some(Duration::from_secs(9))), ATTEMPT.most);
    }
}
