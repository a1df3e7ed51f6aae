//! A user's hidden messages stay hidden on all their devices across crashes, and no other message is hidden.

use std::collections::BTreeSet;

use throng_protocol::code::Code;
use throng_protocol::ids::Seq;

use super::Violation;
use super::fences::first_seen;
use crate::history::{Answer, Ask, Channel, User};
use crate::run::{Asked, Run};

pub(super) fn check(run: &Run) -> Result<(), Violation> {
    for asked in run.ops.values() {
        let event = asked.answer_event();
        match (asked.ask, asked.answer()) {
            (Ask::Hidden { channel }, Some(Answer::Hidden(found))) => {
                check_answer(run, asked, channel, found).map_err(|text| Violation::at(event, text))?;
            }
            (Ask::Hide { channel, from, more }, Some(Answer::Refused { code, unknown: false }))
                if *code == Code::TargetUnknown.number() =>
            {
                let seen = first_seen(run, channel);
                let there = |seq: Seq| seen.get(&seq).is_some_and(|(at_us, _)| *at_us < asked.at_us);
                if there(Seq(from.0 + u64::from(more))) {
                    let text = format!(
                        "{} was refused hiding an existing entry: {:?}",
                        asked.client, asked.ask
                    );
                    return Err(Violation::at(event, text));
                }
            }
            _ => {}
        }
    }
    Ok(())
}

fn check_answer(run: &Run, asked: &Asked, channel: Channel, found: &[Seq]) -> Result<(), String> {
    let user = asked.client.user();
    let must = hidden(run, (channel, user), |hide| {
        hide.answer() == Some(&Answer::Done) && hide.answered_us() < asked.at_us
    });
    let may = hidden(run, (channel, user), |hide| {
        hide.may_have_happened() && hide.at_us <= asked.answered_us()
    });
    let reported: BTreeSet<Seq> = found.iter().copied().collect();
    let ascending = found.windows(2).all(|pair| pair[0] < pair[1]);
    match ascending && must.is_subset(&reported) && reported.is_subset(&may) {
        true => Ok(()),
        false => Err(format!(
            "{} got {found:?} as the hidden entries of {channel}; expected at least {must:?} and at most {may:?}",
            asked.client
        )),
    }
}

/// The seqs that a user has requested to hide in a channel, counting only the requests that `which` selects.
pub(super) fn hidden(run: &Run, of: (Channel, User), which: impl Fn(&Asked) -> bool) -> BTreeSet<Seq> {
    let mut places = BTreeSet::new();
    for asked in run.ops.values() {
        if let Ask::Hide { channel, from, more } = asked.ask
            && (channel, asked.client.user()) == of
            && which(asked)
        {
            places.extend((from.0..=from.0 + u64::from(more)).map(Seq));
        }
    }
    places
}

#[cfg(test)]
mod tests {
    use super::super::story::{C0, D0, D1, D2, Story, UNAVAILABLE};
    use super::*;
    use crate::history::Client;

    fn hide(story: &mut Story, client: Client, answer: Answer) {
        let (from, more) = (Seq(4), 1);
        let op = story.ask(
            client,
            Ask::Hide {
                channel: C0,
                from,
                more,
            },
        );
        story.answer(client, op, answer);
    }

    fn is_fine(mut story: Story, client: Client, reported: &[u64]) -> bool {
        let op = story.ask(client, Ask::Hidden { channel: C0 });
        let reported = reported.iter().copied().map(Seq).collect();
        story.answer(client, op, Answer::Hidden(reported));
        story.check_with(check).is_ok()
    }

    #[test]
    fn messages_are_hidden_on_both_devices_and_for_no_other_user() {
        let story = || {
            let mut story = Story::new();
            hide(&mut story, D1, Answer::Done);
            story
        };
        for device in [D1, D2] {
            assert!(is_fine(story(), device, &[4, 5]));
            assert!(!is_fine(story(), device, &[4]), "one is missing");
            assert!(!is_fine(story(), device, &[4, 5, 6]), "one is too many");
            assert!(!is_fine(story(), device, &[5, 4]), "not ascending");
        }
        assert!(is_fine(story(), D0, &[]));
        assert!(!is_fine(story(), D0, &[4, 5]));
    }

    #[test]
    fn a_hide_with_an_unknown_outcome_may_apply_and_a_refused_one_must_not() {
        for (unknown, reported, fine) in [
            (true, vec![4, 5], true),
            (true, vec![], true),
            (false, vec![], true),
            (false, vec![4, 5], false),
        ] {
            let mut story = Story::new();
            let code = UNAVAILABLE;
            hide(&mut story, D1, Answer::Refused { code, unknown });
            assert_eq!(is_fine(story, D2, &reported), fine, "{unknown} {reported:?}");
        }
    }

    #[test]
    fn hiding_an_existing_message_must_not_fail_with_target_unknown() {
        for (there, fine) in [(4, true), (5, false)] {
            let mut story = Story::new();
            story.sent(D0, there);
            let (code, unknown) = (Code::TargetUnknown.number(), false);
            hide(&mut story, D1, Answer::Refused { code, unknown });
            assert_eq!(story.check_with(check).is_ok(), fine);
        }
    }
}
