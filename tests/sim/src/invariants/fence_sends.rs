//! No message of a user who is out of the group is appended after the fence.
//!
//! This is checked twice: by the order of the shard's log, and by time. No new message may be acked if it was sent after a kick had
//! completed and before a rejoin was requested.

use super::fences::{causes, first_seen, joins, placed};
use super::{Violation, log};
use crate::history::{Answer, FenceKind};
use crate::run::Run;
use crate::world;

pub(super) fn check(run: &Run) -> Result<(), Violation> {
    for channel in world::channels() {
        let log = log(run, channel)?;
        let seen = first_seen(run, channel);
        for placed in placed(run, channel, log)
            .iter()
            .filter(|placed| placed.ends_membership())
        {
            for stored in log.behind(placed.place) {
                let Some((at_us, event)) = seen.get(&stored.seen.seq) else {
                    continue;
                };
                if stored.seen.sender == placed.fence.user && *at_us < placed.back_us {
                    let text = format!("{:?} of {channel} is after {placed:?}", stored.seen);
                    return Err(Violation::at(*event, text));
                }
            }
        }
    }
    acked_while_out(run)
}

fn acked_while_out(run: &Run) -> Result<(), Violation> {
    for ((channel, user, _), _, send) in run.sends() {
        let Some(Answer::Acked { repeat: false, .. }) = send.answer() else {
            continue;
        };
        let group = channel.group();
        for kick in causes(run, group, user, FenceKind::Kick) {
            let returned = joins(run, group, user)
                .any(|join| join.ends_us() >= kick.at_us && join.at_us <= send.answered_us());
            if kick.is_fenced_everywhere() && kick.answered_us() < send.at_us && !returned {
                let text = format!("{user} was kicked by {:?} and {:?} was acked", kick.op, send.ask);
                return Err(Violation::at(send.event, text));
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::story::{D0, D1, D2, NOT_MEMBER, Story, seen};
    use super::*;
    use crate::history::User;

    /// A story in which user 1 sends entry 1 and is then kicked. After that, `sender` sends entry 2.
    fn kicked(sender: crate::history::Client, rejoined: bool) -> Story {
        let mut story = Story::new();
        story.join(D1);
        story.sent(D1, 1);
        story.kicked(User(1), 4);
        story.fence(User(1), FenceKind::Kick, 4, 1);
        if rejoined {
            story.join(D2);
        }
        story.sent(sender, 2);
        story.logged(&[seen(User(1), 1), seen(sender.user(), 2)]);
        story
    }

    #[test]
    fn other_users_and_rejoined_users_may_send() {
        assert_eq!(kicked(D0, false).check_with(check), Ok(()));
        assert_eq!(kicked(D1, true).check_with(check), Ok(()));
    }

    #[test]
    fn a_message_of_a_kicked_user_is_a_violation_from_any_device() {
        assert!(kicked(D1, false).check_with(check).is_err());
        assert!(kicked(D2, false).check_with(check).is_err());
    }

    #[test]
    fn a_send_in_flight_must_precede_the_fence_in_the_log() {
        for (place, fine) in [(1, true), (0, false)] {
            let mut story = Story::new();
            let on_its_way = story.send(D1, 1);
            story.kicked(User(1), 4);
            story.acked(D1, on_its_way, 1, false);
            story.fence(User(1), FenceKind::Kick, 4, place);
            story.logged(&[seen(User(1), 1)]);
            assert_eq!(story.check_with(check).is_ok(), fine);
        }
    }

    #[test]
    fn a_kicked_user_may_get_a_repeated_ack_or_a_refusal() {
        let mut story = kicked(D0, false);
        let again = story.send(D1, 1);
        story.acked(D1, again, 1, true);
        let refused = story.send(D1, 9);
        story.refused(D1, refused, NOT_MEMBER, false);
        assert_eq!(story.check_with(check), Ok(()));
    }

    #[test]
    fn a_leave_blocks_sends_like_a_kick() {
        for (rejoined, fine) in [(false, false), (true, true)] {
            let mut story = Story::new();
            story.leave(D1);
            story.fence(User(1), FenceKind::Left, 3, 0);
            if rejoined {
                story.join(D1);
            }
            story.sent(D2, 1);
            story.logged(&[seen(User(1), 1)]);
            assert_eq!(story.check_with(check).is_ok(), fine);
        }
    }
}
