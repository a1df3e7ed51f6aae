//! Reads are not stale: a page's head is at least the highest seq that was acked, or reported as another page's head, before its request.

use std::collections::BTreeMap;

use throng_protocol::ids::Seq;

use super::Violation;
use crate::history::{Answer, Ask, Channel, What};
use crate::run::Run;
use crate::world::FLEETING;

pub(super) fn check(run: &Run) -> Result<(), Violation> {
    // `known` holds the highest seq of each channel that has so far been acked or reported as a page's head.
    let mut known: BTreeMap<Channel, Seq> = BTreeMap::new();
    let mut asked: BTreeMap<crate::history::Op, (Channel, Seq)> = BTreeMap::new();
    for (event, at) in run.history.events().iter().enumerate() {
        match &at.what {
            // Skip the channel that is recreated, because its seqs restart.
            What::Asked(op, Ask::Page { channel, .. }) if *channel != FLEETING => {
                asked.insert(*op, (*channel, known.get(channel).copied().unwrap_or_default()));
            }
            What::Answered(op, answer) => {
                let ask = run.ops.get(op).map(|asked| asked.ask);
                let seen = match (ask, answer) {
                    (
                        Some(Ask::Send { channel, .. } | Ask::Change { channel, .. }),
                        Answer::Acked { seq, .. },
                    ) => Some((channel, *seq)),
                    (Some(Ask::Page { channel, .. }), Answer::Page(page)) => Some((channel, page.head)),
                    _ => None,
                };
                if let (Some((channel, at_least)), Answer::Page(page)) = (asked.get(op), answer)
                    && page.head < *at_least
                {
                    let text = format!(
                        "the log of {channel} had {at_least} when the page was asked for, and its end is given as {}",
                        page.head
                    );
                    return Err(Violation::at(event, text));
                }
                if let Some((channel, seq)) = seen {
                    let newest = known.entry(channel).or_default();
                    *newest = seq.max(*newest);
                }
            }
            _ => {}
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::story::{C0, D1, D2, Story, page};
    use super::*;
    use crate::history::{Anchor, Direction};

    #[test]
    fn a_page_requested_after_an_ack_must_cover_its_entry() {
        for (head, fine) in [(1, true), (2, true), (0, false)] {
            let mut story = Story::new();
            story.sent(D1, 1);
            story.page(D2, (Anchor::Seq(Seq(9)), Direction::After), (1, head, &[]));
            assert_eq!(story.check_with(check).is_ok(), fine, "{head}");
        }
    }

    fn ask(story: &mut Story) -> crate::history::Op {
        story.ask_page(C0, D2, (Anchor::Seq(Seq(9)), Direction::After))
    }

    fn shown(story: &mut Story, op: crate::history::Op, head: u64) {
        story.answer(D2, op, Answer::Page(page(head, head, &[])));
    }

    #[test]
    fn a_page_need_not_cover_a_concurrent_send() {
        let mut story = Story::new();
        let page = ask(&mut story);
        story.sent(D1, 1);
        shown(&mut story, page, 0);
        assert_eq!(story.check_with(check), Ok(()));
    }

    #[test]
    fn a_head_below_that_of_an_earlier_page_is_a_violation() {
        let mut story = Story::new();
        for head in [3, 2] {
            let page = ask(&mut story);
            shown(&mut story, page, head);
        }
        assert!(story.check_with(check).is_err());
    }
}
