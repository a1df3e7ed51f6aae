//! An unread count covers the messages after the highest read position of any of the user's devices. It excludes the user's own messages,
//! and those that are uncounted, targeted at others, removed or hidden.
//!
//! Channel lists must report the same. Marking a channel as unread overrides the read positions of devices that do not know of it. In this
//! workload no device learns of it, so only a read position that the same device reports while that request is in flight can override it.
//!
//! A live list may be seconds old, so it is checked as of its own head. It must eventually catch up without a request.
//!
//! Concurrent operations may count or not. The lower bound is checked only for the creator, because the other users leave and rejoin, which
//! clears their unread messages. Messages from before the cluster version with unread counts need not count.

use std::collections::BTreeSet;

use throng_protocol::ids::Seq;

use super::hidden::hidden;
use super::{Violation, log};
use crate::history::{Answer, Ask, Channel, User};
use crate::logs::Stored;
use crate::run::{Asked, Run};
use crate::{qualities, world};

/// An unread count or a list row, with its request.
struct UnreadAnswer<'a> {
    asked: &'a Asked,
    channel: Channel,
    read: Seq,
    head: Seq,
    count: u64,
}

pub(super) fn check(run: &Run) -> Result<(), Violation> {
    for reported in all(run) {
        let event = reported.asked.answer_event();
        let verdict = reported.check_positions(run).and_then(|()| {
            let log = log(run, reported.channel).map_err(|violation| violation.text)?;
            reported.check_count(run, &log.entries)
        });
        verdict.map_err(|text| {
            Violation::at(
                event,
                format!("{} of {}: {text}", reported.asked.client, reported.channel),
            )
        })?;
    }
    Ok(())
}

fn all(run: &Run) -> impl Iterator<Item = UnreadAnswer<'_>> {
    run.ops
        .values()
        .filter_map(|asked| match (asked.ask, asked.answer()) {
            (
                Ask::Unread { channel } | Ask::Listed { channel } | Ask::Live { channel, .. },
                Some(Answer::Unread { read, head, count }),
            ) => Some(UnreadAnswer {
                asked,
                channel,
                read: *read,
                head: *head,
                count: *count,
            }),
            _ => None,
        })
}

/// Whether the request `read` was made while a mark as unread from the same device may still have been in flight. The read position
/// is then the later call, and overrides the mark.
fn follows_own_mark(run: &Run, read: &Asked, channel: Channel) -> bool {
    run.ops.values().any(|mark| {
        matches!(mark.ask, Ask::MarkUnread { channel: of, .. } if of == channel)
            && mark.client == read.client
            && (mark.at_us..=mark.ends_us()).contains(&read.at_us)
    })
}

impl UnreadAnswer<'_> {
    fn user(&self) -> User {
        self.asked.client.user()
    }

    /// Whether it comes from a live list, which may be seconds old.
    fn is_live(&self) -> bool {
        matches!(self.asked.ask, Ask::Live { .. })
    }

    /// Whether another operation was answered before this request.
    fn came_before(&self, other: &Asked) -> bool {
        other.answered_us() < self.asked.at_us
    }

    /// Whether another operation may have taken effect before this answer.
    fn may_have_come(&self, other: &Asked) -> bool {
        other.may_have_happened() && other.at_us <= self.asked.answered_us()
    }

    fn check_positions(&self, run: &Run) -> Result<(), String> {
        let (mut least, mut most, mut acked) = (Seq(0), Seq(0), Seq(0));
        let (mut again, mut is_again) = (BTreeSet::new(), false);
        for other in run.ops.values() {
            match (other.ask, other.answer()) {
                (Ask::MarkUnread { channel, upto }, answer)
                    if channel == self.channel && other.client.user() == self.user() =>
                {
                    is_again |= matches!(answer, Some(Answer::ReadUpTo(_))) && self.came_before(other);
                    if self.may_have_come(other) {
                        again.insert(upto);
                    }
                }
                (Ask::MarkRead { channel, upto }, answer)
                    if channel == self.channel && other.client.user() == self.user() =>
                {
                    if matches!(answer, Some(Answer::ReadUpTo(_))) && self.came_before(other) {
                        least = least.max(upto);
                    }
                    if self.may_have_come(other) {
                        most = most.max(upto);
                        again.extend(follows_own_mark(run, other, channel).then_some(upto));
                    }
                }
                (Ask::Send { channel, .. }, Some(Answer::Acked { seq, .. }))
                    if channel == self.channel && self.came_before(other) =>
                {
                    acked = acked.max(*seq);
                }
                _ => {}
            }
        }
        let (read, head) = (self.read, self.head);
        if let Ask::Live { read: known, .. } = self.asked.ask {
            (least, acked, is_again) = (known, Seq(0), false);
        }
        if again.contains(&read) {
            // Any of these positions is valid: the first mark as unread wins, but the order of concurrent ones is unknown.
        } else if is_again {
            return Err(format!(
                "read up to {read}, but the user marked the channel as unread after one of {again:?}"
            ));
        } else if !again.is_empty() {
            // A mark as unread may or may not have taken effect.
            least = Seq(0);
        }
        if !again.contains(&read) && !(least..=most).contains(&read) {
            return Err(format!(
                "read up to {read}, and the user has read up to {least} at least and {most} at most"
            ));
        }
        match head >= acked {
            true => Ok(()),
            false => Err(format!("counted up to {head}, and {acked} was acked before")),
        }
    }

    fn check_count(&self, run: &Run, entries: &[Stored]) -> Result<(), String> {
        let of = (self.channel, self.user());
        let gone = self.removed(run, |change| match change.answer() {
            Some(Answer::Acked { seq, .. }) => {
                self.came_before(change) && (!self.is_live() || *seq <= self.head)
            }
            _ => false,
        });
        let may_be_gone = self.removed(run, |change| self.may_have_come(change));
        let hides = hidden(run, of, |hide| {
            hide.answer() == Some(&Answer::Done) && self.came_before(hide) && !self.is_live()
        });
        let may_hide = hidden(run, of, |hide| self.may_have_come(hide));
        let counting = entries.iter().filter(|stored| {
            let place = stored.seen.seq;
            place > self.read && place <= self.head && self.counts(stored)
        });
        let places: Vec<Seq> = counting.clone().map(|stored| stored.seen.seq).collect();
        let most = places
            .iter()
            .filter(|seq| !gone.contains(seq) && !hides.contains(seq))
            .count() as u64;
        let known = self.known_from(run);
        let least = counting
            .filter(|stored| !self.may_lack(stored))
            .map(|stored| &stored.seen.seq)
            .filter(|seq| **seq > known && !may_be_gone.contains(seq) && !may_hide.contains(seq))
            .count() as u64;
        let least = if self.user() == world::CREATOR { least } else { 0 };
        match (least..=most).contains(&self.count) {
            true => Ok(()),
            false => Err(format!(
                "{} unread from {} to {}, and {least} to {most} are",
                self.count, self.read, self.head
            )),
        }
    }

    /// Whether a live list that is sampled under load may not count an entry yet. An update moves the head past a targeted message,
    /// which only the refresh after it adds (LI-5.10-M13).
    fn may_lack(&self, stored: &Stored) -> bool {
        let options = qualities::of(self.channel, (stored.seen.sender, stored.seen.key));
        matches!(self.asked.ask, Ask::Live { head: Seq(0), .. }) && !options.targets.is_empty()
    }

    /// Whether an entry counts as unread for the user, unless it is removed or hidden.
    fn counts(&self, stored: &Stored) -> bool {
        let (sender, user) = (stored.seen.sender, self.user());
        let options = qualities::of(self.channel, (sender, stored.seen.key));
        let is_for = options.targets.is_empty() || options.targets.contains(&user);
        stored.shown.kind == 1 && sender != user && is_for && !options.uncounted
    }

    /// The targets of those recalls and deletions that `which` selects.
    fn removed(&self, run: &Run, which: impl Fn(&Asked) -> bool) -> BTreeSet<Seq> {
        let removes = run.changes().filter(|((channel, ..), change, asked)| {
            *channel == self.channel && change.deed.ends() && which(asked)
        });
        removes.map(|(_, change, _)| change.target.seq).collect()
    }

    /// The lowest head that an earlier unread count reported, or this count's head if there was none. Entries after it were certainly
    /// written with unread counts enabled.
    fn known_from(&self, run: &Run) -> Seq {
        let others = all(run).filter(|other| other.channel == self.channel && self.came_before(other.asked));
        others.map(|other| other.head).min().unwrap_or(self.head)
    }
}

#[cfg(test)]
mod tests {
    use super::super::story::{C0, D0, D1, D2, Story, real_message, seen};
    use super::*;
    use crate::history::Client;

    fn reported(story: &mut Story, client: Client, read: u64, head: u64, count: u64) {
        let op = story.ask(client, Ask::Unread { channel: C0 });
        let (read, head) = (Seq(read), Seq(head));
        story.answer(client, op, Answer::Unread { read, head, count });
    }

    fn marked(story: &mut Story, client: Client, upto: u64) {
        let (channel, upto) = (C0, Seq(upto));
        let op = story.ask(client, Ask::MarkRead { channel, upto });
        story.answer(client, op, Answer::ReadUpTo(upto));
    }

    #[test]
    fn an_outdated_read_position_must_not_undo_a_mark_as_unread() {
        for (read, fine) in [(3, true), (7, false), (0, false)] {
            let (mut story, _) = written();
            marked(&mut story, D2, 7);
            let (channel, upto) = (C0, Seq(3));
            let op = story.ask(D1, Ask::MarkUnread { channel, upto });
            story.answer(D1, op, Answer::ReadUpTo(upto));
            marked(&mut story, D2, 7);
            reported(&mut story, D1, read, 20, 0);
            assert_eq!(story.check_with(check).is_ok(), fine, "{read}");
        }
    }

    /// A story with twenty messages of user 1 in the log, and an unread count of 0 at head 0 for the creator. Also returns how many of
    /// them count as unread.
    fn written() -> (Story, u64) {
        let mut story = Story::new();
        let entries: Vec<_> = (1..=20).map(|seq| seen(User(1), seq)).collect();
        story.logged(&entries);
        reported(&mut story, D0, 0, 0, 0);
        let counts = |seq: &u64| {
            let options = qualities::of(C0, (User(1), seen(User(1), *seq).key));
            !options.uncounted && options.targets.is_empty()
        };
        (story, (1..=20).filter(counts).count() as u64)
    }

    #[test]
    fn a_count_that_differs_from_the_log_is_a_violation() {
        let (_, all) = written();
        assert!(all > 5 && all < 20, "some count and some do not: {all}");
        for (count, fine) in [(all, true), (all - 1, false), (all + 1, false), (0, false)] {
            let (mut story, _) = written();
            reported(&mut story, D0, 0, 20, count);
            assert_eq!(story.check_with(check).is_ok(), fine, "{count} of {all}");
        }
        // A user's own messages never count.
        for (count, fine) in [(0, true), (1, false)] {
            let (mut story, _) = written();
            reported(&mut story, D2, 0, 20, count);
            assert_eq!(story.check_with(check).is_ok(), fine, "{count}");
        }
    }

    #[test]
    fn the_devices_of_a_user_share_the_highest_read_position() {
        for (read, fine) in [(7, true), (4, false), (0, false), (9, false)] {
            let (mut story, _) = written();
            marked(&mut story, D1, 7);
            marked(&mut story, D1, 4);
            reported(&mut story, D2, read, 20, 0);
            assert_eq!(story.check_with(check).is_ok(), fine, "{read}");
        }
    }

    #[test]
    fn a_live_list_may_lag_but_must_be_correct_up_to_its_head() {
        let (_, all) = written();
        for (head, count, fine) in [(20, all, true), (0, 0, true), (20, all - 1, false), (0, 1, false)] {
            let (mut story, _) = written();
            let (channel, read) = (C0, Seq(0));
            let ask = Ask::Live {
                channel,
                head: read,
                read,
            };
            let op = story.ask(D0, ask);
            let head = Seq(head);
            story.answer(D0, op, Answer::Unread { read, head, count });
            assert_eq!(story.check_with(check).is_ok(), fine, "{count} up to {head}");
        }
    }

    #[test]
    fn a_count_must_cover_all_entries_acked_before_its_request() {
        for (head, fine) in [(20, true), (19, false)] {
            let mut story = Story::new();
            story.logged(&[real_message(User(1), 20).0]);
            story.sent(D1, 20);
            reported(&mut story, D2, 0, head, 0);
            assert_eq!(story.check_with(check).is_ok(), fine, "{head}");
        }
    }
}
