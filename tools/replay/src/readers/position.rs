//! The reference model of a read position: merges the reports of a user's devices.

use std::fmt;

/// A read position in a channel.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ReadPosition {
    /// The epoch of the channel's log; 0 if the channel was never read.
    pub epoch: u32,
    /// The last entry that was read.
    pub seq: u64,
    /// How often messages were marked as unread again.
    pub generation: u32,
}

impl fmt::Display for ReadPosition {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.epoch {
            0 => write!(out, "nowhere"),
            epoch => write!(out, "{epoch}-{} in generation {}", self.seq, self.generation),
        }
    }
}

/// A device's report of a read position.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Mark {
    /// The position, with the last generation that the device has seen.
    pub position: ReadPosition,
    /// Whether it marks the messages after the position as unread again.
    pub back: bool,
}

impl ReadPosition {
    /// The position after concurrent reports, of which at most one marks as unread. Their order does not matter: marking as unread starts a
    /// new generation, which makes the other reports stale.
    pub fn after(self, marks: &[Mark]) -> Self {
        let (back, forward): (Vec<Mark>, Vec<Mark>) = marks.iter().partition(|mark| mark.back);
        let counts = |mark: &&Mark| mark.position.generation >= self.generation;
        if let Some(mark) = back.iter().find(counts) {
            return Self {
                generation: self.generation + 1,
                ..mark.position
            };
        }
        let forward = forward.iter().filter(counts).map(|mark| Self {
            generation: self.generation,
            ..mark.position
        });
        forward.fold(self, |held, position| {
            match position.seq > held.seq || held.epoch == 0 {
                true => position,
                false => held,
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn position(seq: u64, generation: u32) -> ReadPosition {
        ReadPosition {
            epoch: 1,
            seq,
            generation,
        }
    }

    fn mark(seq: u64, generation: u32, back: bool) -> Mark {
        Mark {
            position: position(seq, generation),
            back,
        }
    }

    #[test]
    fn the_higher_of_two_positions_wins() {
        let held = ReadPosition::default().after(&[mark(0, 0, false)]);
        assert_eq!(held, position(0, 0));
        assert_eq!(
            held.after(&[mark(7, 0, false), mark(4, 0, false)]),
            position(7, 0)
        );
        assert_eq!(position(9, 0).after(&[mark(7, 0, false)]), position(9, 0));
    }

    #[test]
    fn marking_as_unread_wins_over_reports_of_the_old_generation() {
        let back = position(9, 0).after(&[mark(12, 0, false), mark(3, 0, true)]);
        assert_eq!(back, position(3, 1));
        assert_eq!(back.after(&[mark(12, 0, false)]), back);
        assert_eq!(back.after(&[mark(1, 0, true)]), back);
        assert_eq!(back.after(&[mark(12, 1, false)]), position(12, 1));
    }
}
