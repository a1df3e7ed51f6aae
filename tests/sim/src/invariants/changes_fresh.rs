//! A page that is requested after a change was acked shows the message with that change applied.

use std::collections::BTreeMap;

use throng_protocol::ids::Seq;

use super::Violation;
use crate::history::{Answer, Channel};
use crate::qualities;
use crate::run::Run;

pub(super) fn check(run: &Run) -> Result<(), Violation> {
    // This maps each message to the ack time and the seq of each of its changes.
    let mut acked: BTreeMap<(Channel, Seq), Vec<(u64, Seq)>> = BTreeMap::new();
    for ((channel, ..), change, asked) in run.changes() {
        if let Some(Answer::Acked { seq, .. }) = asked.answer() {
            let of_message = acked.entry((channel, change.target.seq)).or_default();
            of_message.push((asked.answered_us(), *seq));
        }
    }
    for (asked, channel, page) in run.pages() {
        for (entry, shown) in page.entries.iter().zip(&page.shown) {
            let changes = acked.get(&(channel, entry.seq)).into_iter().flatten();
            let before = changes.filter(|(acked_us, _)| *acked_us < asked.at_us);
            let newest = before.map(|(_, seq)| *seq).max().unwrap_or_default();
            // A withheld message has no version.
            let is_visible = shown.kind == 1 && shown.hole != qualities::WITHHELD;
            if is_visible && shown.version < newest {
                let text = format!(
                    "change {newest} of {} in {channel} was acked before the page was asked for, which shows {}",
                    entry.seq, shown.version
                );
                return Err(Violation::at(asked.answer_event(), text));
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::story::{D1, Story, real_message};
    use super::*;
    use crate::changes::{Deed, Shown};
    use crate::history::User;

    #[test]
    fn a_page_requested_after_a_change_must_include_it() {
        for (version, fine) in [(5, true), (6, true), (0, false)] {
            let mut story = Story::new();
            story.changed(D1, 5, (User(1), 1), Deed::Modify);
            let (seen, shown) = real_message(User(1), 1);
            let version = Seq(version);
            story.paged(D1, &[(seen, Shown { version, ..shown })]);
            assert_eq!(story.check_with(check).is_ok(), fine, "{version}");
        }
    }

    #[test]
    fn a_page_read_before_a_change_need_not_include_it() {
        let mut story = Story::new();
        story.paged(D1, &[real_message(User(1), 1)]);
        story.changed(D1, 5, (User(1), 1), Deed::Modify);
        assert_eq!(story.check_with(check), Ok(()));
    }
}
