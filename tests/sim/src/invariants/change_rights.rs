//! Only a message's sender or the group's creator edits or recalls it, and only the creator deletes it. The exception is a user who may
//! have had the moderator role with its permissions.

use super::{Violation, roles};
use crate::history::Answer;
use crate::run::{Asked, Run};

pub(super) fn check(run: &Run) -> Result<(), Violation> {
    for ((channel, user, _), change, asked) in run.changes() {
        let is_acked = matches!(asked.answer(), Some(Answer::Acked { .. }));
        let by_role = || !roles::certainly_not(run, channel.group(), user, since_first(run, asked));
        if is_acked && !change.is_allowed_for(user) && !by_role() {
            let text = format!("{} was allowed to make {change:?}", asked.client);
            return Err(Violation::at(asked.answer_event(), text));
        }
    }
    Ok(())
}

/// The span from the first attempt of a change to this answer, since a retry gets the first attempt's result.
fn since_first(run: &Run, asked: &Asked) -> (u64, u64) {
    let same = run
        .ops
        .values()
        .filter(|other| other.ask == asked.ask && other.client.user() == asked.client.user());
    let first = same.map(|other| other.at_us).min().unwrap_or(asked.at_us);
    (first, asked.answered_us())
}

#[cfg(test)]
mod tests {
    use super::super::story::{D1, Story};
    use super::*;
    use crate::changes::Deed;
    use crate::history::User;
    use crate::world;

    #[test]
    fn only_changes_without_permission_are_violations() {
        let own = D1.user();
        let other = world::users()
            .find(|user| *user != own && *user != world::CREATOR)
            .unwrap_or(User(9));
        for (owner, deed, fine) in [
            (own, Deed::Modify, true),
            (own, Deed::Recall, true),
            (own, Deed::Delete, own == world::CREATOR),
            (other, Deed::Set(1), true),
            (other, Deed::Unset(1), true),
            (other, Deed::Modify, own == world::CREATOR),
            (other, Deed::Recall, own == world::CREATOR),
        ] {
            let mut story = Story::new();
            story.changed(D1, 5, (owner, 1), deed);
            assert_eq!(story.check_with(check).is_ok(), fine, "{owner} {deed:?}");
        }
    }
}
