//! For every reader, an entry's `counted` is the number of messages up to it that count as unread: those that are neither targeted nor
//! marked as uncounted.

use std::collections::BTreeMap;

use throng_protocol::ids::Seq;

use super::{Violation, log};
use crate::history::Channel;
use crate::logs::ChannelLog;
use crate::run::Run;
use crate::{qualities, world};

pub(super) fn check(run: &Run) -> Result<(), Violation> {
    let mut counts = BTreeMap::new();
    for channel in world::channels() {
        counts.insert(channel, counts_of(channel, log(run, channel)?));
    }
    for sighting in run.sightings() {
        let of_channel = counts.get(&sighting.channel);
        let count = of_channel.and_then(|counts| counts.get(&sighting.entry.seq));
        if count.is_some_and(|count| *count != sighting.shown.counted) {
            let text = format!(
                "entry {} of {} was shown to {} with a count of {}; {count:?} count up to it",
                sighting.entry.seq, sighting.channel, sighting.client, sighting.shown.counted
            );
            return Err(Violation::at(sighting.event, text));
        }
    }
    Ok(())
}

/// The expected `counted` of each entry.
pub(super) fn counts_of(channel: Channel, log: &ChannelLog) -> BTreeMap<Seq, u64> {
    let mut count = 0;
    let entries = log.entries.iter().map(|stored| {
        let message = (stored.seen.sender, stored.seen.key);
        count += u64::from(stored.shown.kind == 1 && qualities::of(channel, message).counts());
        (stored.seen.seq, count)
    });
    entries.collect()
}

#[cfg(test)]
mod tests {
    use super::super::story::{C0, D1, MESSAGE, Story, seen};
    use super::*;
    use crate::changes::Shown;
    use crate::history::User;

    #[test]
    fn a_count_that_differs_from_the_log_is_a_violation() {
        let entries: Vec<_> = (1..=30).map(|seq| seen(User(1), seq)).collect();
        let mut story = Story::new();
        story.logged(&entries);
        let counts = counts_of(C0, story.logs.log(C0).expect("a log"));
        let last = counts[&Seq(30)];
        assert!(last > 10 && last < 30, "some count and some do not: {last}");
        for (counted, fine) in [(last, true), (last + 1, false), (30, false)] {
            let mut story = Story::new();
            story.logged(&entries);
            let shown = Shown { counted, ..MESSAGE };
            story.paged(D1, &[(seen(User(1), 30), shown)]);
            assert_eq!(story.check_with(check).is_ok(), fine, "{counted}");
        }
    }
}
