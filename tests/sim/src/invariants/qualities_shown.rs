//! A message's options are shown as they were sent or edited. After a recall or deletion, only its recipients and its `uncounted` flag
//! remain.

use super::Violation;
use super::edits::Edits;
use crate::run::Run;
use crate::{qualities, world};

pub(super) fn check(run: &Run) -> Result<(), Violation> {
    let edits = Edits::of(run)?;
    for sighting in run.sightings() {
        let (seen, shown) = (sighting.entry, sighting.shown);
        if shown.kind != 1 || shown.hole == qualities::WITHHELD || seen.sender == world::APP {
            continue;
        }
        let message = (seen.sender, seen.key);
        let edited = edits.users(sighting.channel, seen.seq, shown.version);
        if shown.beside != qualities::shown(sighting.channel, message, shown.hole != 0, edited) {
            let text = format!(
                "{} was shown message {} of {} as {shown:?}, with other qualities than {:?}",
                sighting.client,
                seen.seq,
                sighting.channel,
                qualities::of(sighting.channel, message)
            );
            return Err(Violation::at(sighting.event, text));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::story::{C0, D1, MESSAGE, Story, seen};
    use super::*;
    use crate::changes::Shown;
    use crate::history::{BodyHash, User};

    #[test]
    fn wrong_options_and_options_that_survive_a_recall_are_violations() {
        let with_something = (1..).find(|seq| {
            let message = seen(User(1), *seq);
            let beside = |gone| qualities::shown(C0, (message.sender, message.key), gone, None);
            beside(false) != beside(true) && beside(true) != BodyHash::default()
        });
        let entry = seen(User(1), with_something.expect("some message has qualities"));
        let beside = |gone| qualities::shown(C0, (entry.sender, entry.key), gone, None);
        for (hole, beside, fine) in [
            (0, beside(false), true),
            (1, beside(true), true),
            (1, beside(false), false),
            (0, beside(true), false),
            (0, BodyHash(7), false),
        ] {
            let shown = Shown {
                hole,
                beside,
                ..MESSAGE
            };
            let mut story = Story::new();
            story.stored(&[(entry, shown)]);
            story.paged(D1, &[(entry, shown)]);
            assert_eq!(story.check_with(check).is_ok(), fine, "{hole} {beside:?}");
        }
    }
}
