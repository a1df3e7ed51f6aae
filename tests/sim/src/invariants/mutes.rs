//! After a mute's fence, no message of the user has a timestamp before the mute's end, unless another mute or unmute may have replaced it.
//! Leaving and rejoining does not lift a mute.

use super::fences::{first_seen, mute_periods};
use super::{Violation, log};
use crate::run::Run;
use crate::world;

pub(super) fn check(run: &Run) -> Result<(), Violation> {
    for channel in world::channels() {
        let log = log(run, channel)?;
        let seen = first_seen(run, channel);
        for period in mute_periods(run, channel) {
            for stored in log.behind(log.place(period.index)) {
                let Some((at_us, event)) = seen.get(&stored.seen.seq) else {
                    continue;
                };
                // A muted user may still recall and delete.
                let speaks = !matches!(stored.shown.kind, 3 | 4);
                let is_muted = speaks && stored.seen.sender == period.user && stored.seen.ts < period.until;
                if is_muted && *at_us < period.next_us {
                    let text = format!("{:?} of {channel} lies within {period:?}", stored.seen);
                    return Err(Violation::at(*event, text));
                }
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::story::{D1, D2, Story, seen};
    use super::*;
    use crate::history::{FenceKind, Host, User, What};

    fn muted(until_ms: u64) -> Story {
        let mut story = Story::new();
        story.sent(D1, 1);
        story.muted(User(1), until_ms, 4);
        story.fence(User(1), FenceKind::Mute, 4, 1);
        story.logged(&[seen(User(1), 1), seen(User(1), 2)]);
        story
    }

    #[test]
    fn a_message_from_the_end_of_the_mute_on_is_fine() {
        let mut story = muted(seen(User(1), 2).ts.millis());
        story.sent(D2, 2);
        assert_eq!(story.check_with(check), Ok(()));
    }

    #[test]
    fn a_message_before_the_end_of_the_mute_is_a_violation_from_any_device() {
        let mut story = muted(seen(User(1), 2).ts.millis() + 1);
        story.join(D2);
        story.sent(D2, 2);
        assert!(story.check_with(check).is_err());
    }

    #[test]
    fn an_unmuted_user_may_send() {
        let mut story = muted(9_000);
        story.muted(User(1), 0, 5);
        story.sent(D1, 2);
        assert_eq!(story.check_with(check), Ok(()));
    }

    #[test]
    fn a_mute_may_end_earlier_by_the_clock_offset_of_an_edge() {
        let end_ms = seen(User(1), 2).ts.millis() + 1_400;
        for (jump_ms, fits) in [(0, false), (1_300, true)] {
            let mut story = muted(end_ms);
            story.event(Host::Edge(1), What::Clock { jump_ms });
            story.join(D2);
            story.sent(D2, 2);
            assert_eq!(story.check_with(check).is_ok(), fits, "{jump_ms}");
        }
    }
}
