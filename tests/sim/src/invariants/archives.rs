//! Members append nothing to a channel between the completion of its archiving and the next request to unarchive it. No request is refused
//! as archived while the channel certainly is not.

use std::collections::BTreeMap;

use throng_protocol::code::Code;

use super::Violation;
use super::roles::{Switch, of};
use crate::history::{Answer, Ask, Channel};
use crate::places::Placing;
use crate::run::Run;
use crate::world;

pub(super) fn check(run: &Run) -> Result<(), Violation> {
    let archives: BTreeMap<Channel, Switch<'_>> = world::channels()
        .map(|channel| (channel, archived(run, channel)))
        .collect();
    for ((channel, user, _), _, send) in run.sends() {
        let Some(archived) = archives.get(&channel) else {
            continue;
        };
        for (at_us, event, answer) in &send.answers {
            let span = (send.at_us, *at_us);
            let wrong = match *answer {
                // A retry of an earlier message still gets its ack.
                Answer::Acked { repeat: false, .. } => archived.is(true, false, span),
                Answer::Refused { code, .. } if Code::from_number(code) == Some(Code::ChannelArchived) => {
                    archived.is(false, true, span)
                }
                _ => false,
            };
            if wrong {
                let text = format!("{user} asked for {:?} and was answered {answer:?}", send.ask);
                return Err(Violation::at(*event, text));
            }
        }
    }
    Ok(())
}

/// The operations that archive and unarchive a channel.
fn archived(run: &Run, channel: Channel) -> Switch<'_> {
    let asked = |archived: bool| {
        let placing = Placing::Archive(archived);
        of(run, move |ask, _| ask == Ask::Place { channel, placing })
    };
    Switch {
        on: asked(true),
        off: asked(false),
    }
}

#[cfg(test)]
mod tests {
    use super::super::story::{C0, D0, D1, Story};
    use super::*;

    const ARCHIVED: u16 = 309;

    fn archive(story: &mut Story, archived: bool) {
        let (channel, placing) = (C0, Placing::Archive(archived));
        story.governed(Ask::Place { channel, placing });
    }

    #[test]
    fn a_new_message_in_an_archived_channel_is_a_violation() {
        let mut story = Story::new();
        story.sent(D1, 1);
        archive(&mut story, true);
        let again = story.send(D1, 1);
        story.acked(D1, again, 1, true);
        assert_eq!(story.check_with(check), Ok(()));
        for (opened, fine) in [(false, false), (true, true)] {
            let mut story = Story::new();
            archive(&mut story, true);
            if opened {
                archive(&mut story, false);
            }
            story.sent(D1, 1);
            assert_eq!(story.check_with(check).is_ok(), fine);
        }
    }

    #[test]
    fn a_refusal_as_archived_requires_an_archived_channel() {
        for (steps, fine) in [(&[][..], false), (&[true], true), (&[true, false], false)] {
            let mut story = Story::new();
            steps.iter().for_each(|step| archive(&mut story, *step));
            let op = story.send(D1, 1);
            story.refused(D1, op, ARCHIVED, false);
            assert_eq!(story.check_with(check).is_ok(), fine, "{steps:?}");
        }
    }

    #[test]
    fn a_concurrent_or_unconfirmed_archiving_permits_either_outcome() {
        let mut overlaps = Story::new();
        let op = overlaps.send(D1, 1);
        archive(&mut overlaps, true);
        overlaps.acked(D1, op, 1, false);
        assert_eq!(overlaps.check_with(check), Ok(()));
        for code in [None, Some(ARCHIVED)] {
            let mut unknown = Story::new();
            let (channel, placing) = (C0, Placing::Archive(true));
            let asked = unknown.ask(D0, Ask::Place { channel, placing });
            unknown.refused(D0, asked, 0, true);
            let op = unknown.send(D1, 1);
            match code {
                None => unknown.acked(D1, op, 1, false),
                Some(code) => unknown.refused(D1, op, code, false),
            }
            assert_eq!(unknown.check_with(check), Ok(()));
        }
    }
}
