//! By the end of a run, a channel has a notice for the last change of each untargeted message that it quotes from another channel, and no
//! notice for any other message.

use std::collections::{BTreeMap, BTreeSet};

use throng_protocol::ids::{ClientMessageId, Seq};

use super::{Violation, log};
use crate::history::Channel;
use crate::run::Run;
use crate::{qualities, quotes, world};

pub(super) fn check(run: &Run) -> Result<(), Violation> {
    let mut changes: BTreeMap<(Channel, Seq), Vec<Seq>> = BTreeMap::new();
    for channel in world::channels() {
        for stored in &log(run, channel)?.entries {
            if stored.shown.target != Seq(0) {
                let of_target = changes.entry((channel, stored.shown.target)).or_default();
                of_target.push(stored.seen.seq);
            }
        }
    }
    for channel in world::channels() {
        let entries = &log(run, channel)?.entries;
        let news = entries.iter().filter(|stored| stored.seen.sender == world::APP);
        let notice_keys: BTreeSet<ClientMessageId> = news.map(|stored| stored.seen.key).collect();
        let messages = entries.iter().filter(|stored| stored.shown.kind == 1);
        let quoted: BTreeSet<(Channel, Seq)> = messages
            .filter_map(|stored| quotes::of(channel, stored.seen.key))
            .filter(|(of, seq)| is_for_all(run, *of, *seq))
            .collect();
        let mut right = BTreeSet::new();
        for original in &quoted {
            let of_original = changes.get(original).into_iter().flatten();
            right.extend(of_original.map(|version| quotes::news(*original, *version)));
            let last = changes.get(original).and_then(|of_original| of_original.last());
            if let Some(last) = last.filter(|last| !notice_keys.contains(&quotes::news(*original, **last))) {
                let text = format!("{channel} quotes {original:?} and has no notice of its change {last}");
                return Err(Violation::in_logs(text));
            }
        }
        if !notice_keys.is_subset(&right) {
            let text = format!("{channel} has a notice for an unquoted message or a nonexistent change");
            return Err(Violation::in_logs(text));
        }
    }
    Ok(())
}

/// Whether a message is not targeted. Changes to targeted messages cause no notices.
fn is_for_all(run: &Run, channel: Channel, seq: Seq) -> bool {
    let original = run.logs.log(channel).and_then(|log| log.at(seq));
    original.is_none_or(|original| {
        let message = (original.seen.sender, original.seen.key);
        qualities::of(channel, message).targets.is_empty()
    })
}

#[cfg(test)]
mod tests {
    use super::super::story::{D1, Story, real_message, seen};
    use super::*;
    use crate::changes::{Deed, Shown};
    use crate::history::{Seen, User};

    /// Checks a story in which a message of channel 0 is edited at seq 2. Channel 1 quotes it, and has a notice for each of `versions`.
    fn verdict(versions: &[u64]) -> Result<(), Violation> {
        let mut story = Story::new();
        let (sent, first) = real_message(User(1), 1);
        let change = story.changed(D1, 2, (User(1), 1), Deed::Modify);
        let entry = Seen {
            hash: change.identity(),
            ..seen(User(1), 2)
        };
        let of_entry = Shown {
            kind: 2,
            target: Seq(1),
            ..Shown::default()
        };
        story.stored(&[(sent, first), (entry, of_entry)]);
        let original = (Channel(0), Seq(1));
        let key = (0..100_000).map(ClientMessageId);
        let key = key
            .into_iter()
            .find(|key| quotes::of(Channel(1), *key) == Some(original));
        let quote = Seen {
            key: key.expect("some key quotes it"),
            ..seen(User(1), 1)
        };
        let message = Shown {
            kind: 1,
            ..Shown::default()
        };
        let mut entries = vec![(quote, message)];
        for (seq, version) in (2..).zip(versions) {
            let news = Seen {
                key: quotes::news(original, Seq(*version)),
                ..seen(world::APP, seq)
            };
            let shown = Shown {
                kind: 6,
                version: Seq(*version),
                ..Shown::default()
            };
            entries.push((news, shown));
        }
        story.stored_in(Channel(1), &entries);
        story.check_with(check)
    }

    #[test]
    fn a_missing_or_spurious_notice_about_a_quoted_message_is_a_violation() {
        assert_eq!(verdict(&[2]), Ok(()));
        assert!(verdict(&[]).is_err(), "the notice is missing");
        assert!(verdict(&[2, 3]).is_err(), "there is no such change");
    }
}
