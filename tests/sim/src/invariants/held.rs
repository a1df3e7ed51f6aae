//! The position in a client's local store is never ahead of the entries that were handed to the application.

use std::collections::BTreeMap;

use throng_protocol::ids::Position;

use super::Violation;
use crate::history::{Channel, Client, From, Start};
use crate::run::Run;

pub(super) fn check(run: &Run) -> Result<(), Violation> {
    let mut had: BTreeMap<(Client, Channel), Position> = BTreeMap::new();
    for stretch in &run.stretches {
        let key = (stretch.client, stretch.channel);
        let before = had.get(&key).copied();
        if let (Some(From::Stored), Some(Start::Resumed), Some(before)) =
            (stretch.from, stretch.start, before)
            && stretch.at > before
        {
            let text = format!(
                "{} had {before:?} of {} and resumed after {:?}",
                stretch.client, stretch.channel, stretch.at
            );
            return Err(Violation::at(stretch.event, text));
        }
        let reached = stretch.reached();
        had.entry(key)
            .and_modify(|had| *had = reached.max(*had))
            .or_insert(reached);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::story::{D1, Story, seen};
    use super::*;
    use crate::history::{Host, Sub, User, What};

    #[test]
    fn resuming_beyond_the_last_delivered_entry_is_a_violation() {
        for (at, fine) in [(0, true), (1, true), (2, false)] {
            let mut story = Story::new();
            story.subscribed(D1, 1, From::Start, (Start::Resumed, 0));
            story.delivered(D1, 1, 0, seen(User(1), 1));
            story.event(Host::Client(D1), What::Dropped { sub: Sub(1) });
            story.subscribed(D1, 2, From::Stored, (Start::Resumed, at));
            assert_eq!(story.check_with(check).is_ok(), fine, "{at}");
        }
    }
}
