//! A user who was kicked or has left receives no entry after the fence.
//!
//! While the user is out, none of their devices gets such an entry by any kind of read. A subscription that started before the fence also
//! ends there if the user has rejoined meanwhile; a new one starts after the fence.

use super::fences::{Placed, placed};
use super::{Violation, log};
use crate::history::FenceKind;
use crate::run::{Delivery, Run, Stretch};
use crate::world;

pub(super) fn check(run: &Run) -> Result<(), Violation> {
    for channel in world::channels() {
        let log = log(run, channel)?;
        let all = placed(run, channel, log);
        for placed in all.iter().filter(|placed| placed.ends_membership()) {
            // An access fence for this user or for all users ends subscriptions, and the client resubscribes on the same connection.
            // `asked_again` is true if such a fence is at the same position in the log.
            let asked_again = all.iter().any(|other| {
                let concerns = [world::APP, placed.fence.user].contains(&other.fence.user);
                concerns && other.fence.kind == FenceKind::Access && other.place == placed.place
            });
            let of_user = |client: crate::history::Client| client.user() == placed.fence.user;
            for stretch in run.stretches.iter().filter(|stretch| stretch.channel == channel) {
                let across = across(stretch, placed, asked_again);
                if let (true, true, Some(delivery)) =
                    (of_user(stretch.client), stretch.at.seq < placed.place, across)
                {
                    let text = format!(
                        "{} started after {} of {channel} and received {} after {placed:?}",
                        stretch.client, stretch.at.seq, delivery.entry.seq
                    );
                    return Err(Violation::at(delivery.event, text));
                }
            }
            for sighting in run.sightings().filter(|sighting| sighting.channel == channel) {
                let out = sighting.at_us < placed.back_us && sighting.entry.seq > placed.place;
                if of_user(sighting.client) && out {
                    let text = format!(
                        "{} was shown {} of {channel}, which is after {placed:?}",
                        sighting.client, sighting.entry.seq
                    );
                    return Err(Violation::at(sighting.event, text));
                }
            }
        }
    }
    Ok(())
}

/// The first delivery after a fence; `None` if there is none or it is legitimate. It is legitimate if the user may have rejoined by then,
/// and the client had all entries up to the fence and has reconnected or resubscribed (`asked_again`) since.
fn across<'a>(stretch: &'a Stretch, placed: &Placed, asked_again: bool) -> Option<&'a Delivery> {
    let place = stretch
        .deliveries
        .partition_point(|delivery| delivery.entry.seq <= placed.place);
    let behind = stretch.deliveries.get(place)?;
    let before = place
        .checked_sub(1)
        .and_then(|place| stretch.deliveries.get(place));
    let came_back = behind.at_us >= placed.back_us
        && before.is_some_and(|before| {
            before.entry.seq == placed.place && (asked_again || before.connection < behind.connection)
        });
    (!came_back).then_some(behind)
}

#[cfg(test)]
mod tests {
    use super::super::story::{D0, D1, D2, Story, seen};
    use super::*;
    use crate::history::{Anchor, Client, Direction, From, Start, User};
    use throng_protocol::ids::Seq;

    /// Two entries of the creator, with the kick of user 1 between them.
    fn kicked() -> Story {
        let mut story = Story::new();
        story.join(D1);
        story.logged(&[seen(User(0), 1), seen(User(0), 2)]);
        story.fence(User(1), FenceKind::Kick, 4, 1);
        story.subscribed(D0, 1, From::Start, (Start::Resumed, 0));
        story.subscribed(D1, 2, From::Start, (Start::Resumed, 0));
        story.kicked(User(1), 4);
        story.delivered(D0, 1, 0, seen(User(0), 1));
        story.delivered(D1, 2, 0, seen(User(0), 1));
        story.delivered(D0, 1, 1, seen(User(0), 2));
        story
    }

    fn page(story: &mut Story, client: Client) {
        let from = (Anchor::Seq(Seq(1)), Direction::After);
        story.page(client, from, (1, 2, &[seen(User(0), 2)]));
    }

    #[test]
    fn entries_before_the_fence_may_arrive_late_and_other_users_continue() {
        assert_eq!(kicked().check_with(check), Ok(()));
        let mut other = kicked();
        page(&mut other, D0);
        assert_eq!(other.check_with(check), Ok(()));
    }

    #[test]
    fn a_delivery_or_a_page_after_the_fence_is_a_violation() {
        let mut delivered = kicked();
        delivered.delivered(D1, 2, 1, seen(User(0), 2));
        assert!(delivered.check_with(check).is_err());
        let mut read = kicked();
        page(&mut read, D2);
        assert!(read.check_with(check).is_err());
    }

    #[test]
    fn a_rejoined_user_may_read_pages_and_subscribe_after_the_fence() {
        let mut story = kicked();
        story.join(D2);
        page(&mut story, D1);
        story.subscribed(D2, 3, From::Head, (Start::Head, 1));
        story.delivered(D2, 3, 1, seen(User(0), 2));
        assert_eq!(story.check_with(check), Ok(()));
    }

    #[test]
    fn an_access_fence_permits_resubscribing_on_the_same_connection() {
        let put_out = |user| {
            let mut story = kicked();
            story.fence(user, FenceKind::Access, 3, 1);
            story.join(D1);
            story.delivered(D1, 2, 1, seen(User(0), 2));
            story.check_with(check)
        };
        assert_eq!(put_out(User(1)), Ok(()));
        assert_eq!(put_out(world::APP), Ok(()));
        assert!(put_out(User(2)).is_err());
    }

    #[test]
    fn deliveries_across_the_fence_are_violations_even_after_a_rejoin() {
        let mut story = kicked();
        story.join(D2);
        story.delivered(D1, 2, 1, seen(User(0), 2));
        assert!(story.check_with(check).is_err());
        let mut anew = kicked();
        anew.join(D2);
        anew.subscribed(D2, 3, From::Start, (Start::Resumed, 0));
        anew.delivered(D2, 3, 0, seen(User(0), 1));
        anew.delivered(D2, 3, 1, seen(User(0), 2));
        assert!(anew.check_with(check).is_err());
    }
}
