//! A quote's original can be fetched: a read by position returns exactly that message, unless it was recalled, deleted or removed by
//! retention.

use super::{Violation, log};
use crate::history::{Ask, Channel};
use crate::run::Run;
use throng_protocol::ids::Position;

pub(super) fn check(run: &Run) -> Result<(), Violation> {
    for (asked, channel, page) in run.originals() {
        let Ask::Original { at, .. } = asked.ask else {
            continue;
        };
        let log = log(run, channel)?;
        let is_kept = at.seq >= log.oldest && log.at(at.seq).is_some_and(|stored| stored.shown.kind == 1);
        let found = match page.entries.as_slice() {
            [entry] => entry.seq == at.seq,
            [] => !is_kept || may_be_ended(run, channel, at),
            _ => false,
        };
        if !found {
            let text = format!(
                "{} asked for message {} of {channel} and got {page:?}",
                asked.client, at.seq
            );
            return Err(Violation::at(asked.event, text));
        }
    }
    Ok(())
}

/// Whether a recall or deletion of the message was requested.
fn may_be_ended(run: &Run, channel: Channel, at: Position) -> bool {
    run.changes()
        .any(|((of, ..), change, _)| (of, change.target) == (channel, at) && change.deed.ends())
}

#[cfg(test)]
mod tests {
    use super::super::story::{C0, D1, MESSAGE, Story, page, position, seen};
    use super::*;
    use crate::changes::Deed;
    use crate::history::{Answer, User};

    #[test]
    fn a_read_by_position_must_return_exactly_that_message_unless_removed() {
        for (given, ended, fine) in [
            (&[1][..], false, true),
            (&[], false, false),
            (&[], true, true),
            (&[2], false, false),
            (&[1, 2], false, false),
        ] {
            let mut story = Story::new();
            story.stored(&[(seen(User(1), 1), MESSAGE), (seen(User(1), 2), MESSAGE)]);
            if ended {
                story.changed(D1, 3, (User(1), 1), Deed::Recall);
            }
            let (channel, at) = (C0, position(1));
            let op = story.ask(D1, Ask::Original { channel, at });
            let entries: Vec<_> = given.iter().map(|seq| seen(User(1), *seq)).collect();
            story.answer(D1, op, Answer::Page(page(0, 2, &entries)));
            assert_eq!(story.check_with(check).is_ok(), fine, "{given:?} {ended}");
        }
    }
}
