//! A subscription delivers no entry twice, even across reconnects.

use super::Violation;
use crate::run::Run;

pub(super) fn check(run: &Run) -> Result<(), Violation> {
    for stretch in &run.stretches {
        let mut last = stretch.at;
        for delivery in &stretch.deliveries {
            let at = throng_protocol::ids::Position {
                epoch: delivery.epoch,
                seq: delivery.entry.seq,
            };
            if at <= last {
                let text = format!(
                    "{} had {last:?} of {} and was given {at:?} by {:?}",
                    stretch.client, stretch.channel, stretch.sub
                );
                return Err(Violation::at(delivery.event, text));
            }
            last = at;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::story::{D1, Story, seen};
    use super::*;
    use crate::history::{From, Start, User};

    #[test]
    fn ascending_deliveries_are_fine_and_a_second_one_is_a_violation() {
        for (again, fine) in [(3, true), (2, false), (1, false)] {
            let mut story = Story::new();
            story.subscribed(D1, 1, From::Start, (Start::Resumed, 0));
            story.delivered(D1, 1, 0, seen(User(1), 1));
            story.delivered(D1, 1, 1, seen(User(1), 2));
            story.delivered(D1, 1, 2, seen(User(1), again));
            assert_eq!(story.check_with(check).is_ok(), fine, "{again}");
        }
    }

    #[test]
    fn delivering_the_entry_at_the_starting_position_is_a_violation() {
        let mut story = Story::new();
        story.subscribed(D1, 1, From::Head, (Start::Head, 4));
        story.delivered(D1, 1, 3, seen(User(1), 4));
        assert!(story.check_with(check).is_err());
    }
}
