//! Helpers for the permission invariants: the periods in which a user certainly could, or certainly could not, change other users' messages
//! through the moderator role.
//!
//! A change takes effect between its request and its answer. A user therefore certainly lacks the role from the answer to a removal until
//! the next request that may assign it, and vice versa.

use crate::history::{Answer, Ask, Group, User};
use crate::run::{Asked, Run};

/// A boolean state, given by the operations that may have turned it on and off.
pub(super) struct Switch<'a> {
    pub on: Vec<&'a Asked>,
    pub off: Vec<&'a Asked>,
}

impl Switch<'_> {
    /// Whether the state was certainly equal to `on` throughout a span. `at_first` is whether it had that value at the start of the run.
    pub fn is(&self, on: bool, at_first: bool, (from_us, to_us): (u64, u64)) -> bool {
        let (makes, ends) = match on {
            true => (&self.on, &self.off),
            false => (&self.off, &self.on),
        };
        let undisturbed = |since_us: u64| {
            let harmless = |end: &&Asked| ends_us(end) < since_us || end.at_us > to_us;
            ends.iter().all(harmless)
        };
        let done = |asked: &&&Asked| is_done(asked, on) && asked.answered_us() < from_us;
        (at_first && undisturbed(0)) || makes.iter().filter(done).any(|asked| undisturbed(asked.at_us))
    }
}

/// Whether the answer proves that a change is in effect. A right that is gained through a role is in effect once it is committed. Any
/// other change is in effect once all shards have it.
fn is_done(asked: &Asked, on: bool) -> bool {
    let gain = on && !matches!(asked.ask, Ask::Place { .. });
    asked.is_fenced_everywhere() || (gain && matches!(asked.answer(), Some(Answer::Fenced { .. })))
}

/// The time after which an operation can no longer take effect; `u64::MAX` if its outcome is unknown. Unlike clients, the back end does not
/// retry after a lost response, so its operations with a known outcome end with their answer.
pub(super) fn ends_us(asked: &Asked) -> u64 {
    match (asked.ask, asked.answer()) {
        (
            Ask::Assign { .. } | Ask::Permit { .. } | Ask::Place { .. } | Ask::Enlist { .. },
            Some(Answer::Refused { unknown: true, .. }),
        ) => u64::MAX,
        (Ask::Assign { .. } | Ask::Permit { .. } | Ask::Place { .. } | Ask::Enlist { .. }, _) => {
            asked.answered_us()
        }
        _ => asked.ends_us(),
    }
}

pub(super) fn of(run: &Run, is: impl Fn(Ask, User) -> bool) -> Vec<&Asked> {
    run.ops
        .values()
        .filter(|asked| asked.may_have_happened() && is(asked.ask, asked.client.user()))
        .collect()
}

/// The operations that give a member the moderator role, and those that take it away.
pub(super) fn assigned(run: &Run, group: Group, user: User) -> Switch<'_> {
    let mine = (group, user);
    Switch {
        on: of(
            run,
            |ask, _| matches!(ask, Ask::Assign { group, user, has: true } if (group, user) == mine),
        ),
        off: of(run, |ask, asker| match ask {
            Ask::Assign {
                group,
                user,
                has: false,
            }
            | Ask::Kick { group, user } => (group, user) == mine,
            Ask::Leave { group } => (group, asker) == mine,
            _ => false,
        }),
    }
}

/// The operations that give the moderator role its permissions, and those that remove them.
fn permitted(run: &Run, group: Group) -> Switch<'_> {
    let put = |wanted: bool| {
        of(
            run,
            |ask, _| matches!(ask, Ask::Permit { group: of, may } if of == group && may == wanted),
        )
    };
    Switch {
        on: put(true),
        off: put(false),
    }
}

/// Whether the role certainly did not let a user change others' messages at any time in a span.
pub(super) fn certainly_not(run: &Run, group: Group, user: User, span: (u64, u64)) -> bool {
    assigned(run, group, user).is(false, true, span) || permitted(run, group).is(false, false, span)
}

/// Whether the role certainly let a user change others' messages throughout a span.
pub(super) fn certainly(run: &Run, group: Group, user: User, span: (u64, u64)) -> bool {
    assigned(run, group, user).is(true, false, span) && permitted(run, group).is(true, true, span)
}

#[cfg(test)]
mod tests {
    use super::super::story::{D0, D1, D2, Story};
    use super::*;
    use crate::changes::Deed;
    use crate::invariants::change_rights;
    use crate::world;

    const GROUP: Group = Group(0);

    fn assignment(has: bool) -> Ask {
        let (group, user) = (GROUP, D1.user());
        Ask::Assign { group, user, has }
    }

    fn assign(story: &mut Story, has: bool) {
        story.governed(assignment(has));
    }

    /// A story in which user 1 has the role.
    fn given() -> Story {
        let mut story = Story::new();
        assign(&mut story, true);
        story
    }

    fn permit(story: &mut Story, may: bool) {
        story.governed(Ask::Permit { group: GROUP, may });
    }

    /// Lets user 1 recall another user's message at the end of the story, and returns whether `change_rights` reports a violation.
    fn is_found(mut story: Story) -> bool {
        let owner = world::users()
            .find(|user| *user != D1.user())
            .unwrap_or(D0.user());
        story.changed(D1, 5, (owner, 1), Deed::Recall);
        story.check_with(change_rights::check).is_err()
    }

    #[test]
    fn a_role_permits_changes_from_its_request_until_its_loss_is_complete() {
        assert!(is_found(Story::new()));
        assert!(!is_found(given()));
        let taken = || {
            let mut story = given();
            assign(&mut story, false);
            story
        };
        assert!(is_found(taken()));
        let mut again = taken();
        assign(&mut again, true);
        assert!(!is_found(again));
        let emptied = || {
            let mut story = given();
            permit(&mut story, false);
            story
        };
        assert!(is_found(emptied()));
        let mut refilled = emptied();
        permit(&mut refilled, true);
        assert!(!is_found(refilled));
        let mut kicked = given();
        kicked.kicked(D1.user(), 9);
        kicked.join(D2);
        assert!(is_found(kicked));
        let mut left = given();
        left.leave(D2);
        // A leave is answered before it has reached all shards, so the user may still be able to use the role.
        assert!(!is_found(left));
    }

    #[test]
    fn a_role_change_with_an_unknown_outcome_leaves_the_role_possible() {
        let mut unknown = Story::new();
        assign(&mut unknown, true);
        let op = unknown.ask(D0, assignment(false));
        unknown.refused(D0, op, 0, true);
        assert!(!is_found(unknown));
        let mut maybe = Story::new();
        let op = maybe.ask(D0, assignment(true));
        maybe.refused(D0, op, 0, true);
        assign(&mut maybe, false);
        // The assignment, whose outcome is unknown, may take effect after the removal.
        assert!(!is_found(maybe));
    }

    #[test]
    fn a_permission_is_certain_only_with_the_role_and_the_membership() {
        type Step = fn(&mut Story);
        let steps: [(Step, bool); 5] = [
            (|_| (), false),
            (|story| assign(story, true), true),
            (|story| permit(story, false), false),
            (|story| permit(story, true), true),
            (|story| story.leave(D2), false),
        ];
        for upto in 0..steps.len() {
            let mut story = Story::new();
            steps[..=upto].iter().for_each(|(step, _)| step(&mut story));
            let run = story.run();
            let certain = certainly(&run, GROUP, D1.user(), (u64::MAX - 1, u64::MAX));
            assert_eq!(certain, steps[upto].1, "{upto}");
        }
    }
}
