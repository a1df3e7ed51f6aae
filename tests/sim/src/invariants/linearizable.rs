//! Each channel is linearizable: one total order explains all answers, and in it each send, read, join, leave and kick takes effect between
//! its request and its answer.
//!
//! `throng-lin` does the search, and this module only translates the history. An unfinished search is a failure.

use throng_lin::{ChannelHistory, Entry, Operation, Outcome, Timed, Verdict};
use throng_protocol::code::Code;
use throng_protocol::ids::ClientMessageId;

use super::{Violation, log};
use crate::history::{Answer, Ask, BodyHash, Channel, Seen, User};
use crate::run::{Asked, Run};
use crate::world;

pub(super) fn check(run: &Run) -> Result<(), Violation> {
    for channel in world::channels() {
        let history = history(run, channel)?;
        if history.operations.is_empty() {
            continue;
        }
        match throng_lin::check(&history) {
            Verdict::Linearizable => {}
            Verdict::Violated(why) => return Err(Violation::in_logs(format!("{channel}: {why}"))),
            Verdict::Unknown(why) => {
                return Err(Violation::in_logs(format!(
                    "{channel} could not be checked: {why}"
                )));
            }
        }
    }
    Ok(())
}

/// Translates a channel's operations and its final log.
fn history(run: &Run, channel: Channel) -> Result<ChannelHistory, Violation> {
    let log = log(run, channel)?;
    let mut operations = Vec::new();
    for asked in run.ops.values() {
        let Some(timed) = timed(asked, channel) else {
            continue;
        };
        operations.extend(again(asked, &timed));
        operations.push(timed);
    }
    let notices = log
        .entries
        .iter()
        .filter(|stored| stored.seen.sender == world::APP);
    operations.extend(notices.map(|stored| notice_send(stored.seen)));
    Ok(ChannelHistory {
        log: log.entries.iter().map(|stored| entry(stored.seen)).collect(),
        operations,
        // The initial membership is left unknown.
        ..ChannelHistory::default()
    })
}

/// Models a notice that the cluster appends by itself as a send with an unknown outcome, at any time.
fn notice_send(notices: Seen) -> Timed {
    Timed {
        start: 0,
        end: u64::MAX,
        operation: Operation::Send {
            entry: entry(notices),
            outcome: Outcome::Unknown,
        },
    }
}

/// If an attempt of `asked` may still take effect after its answer, returns extra operations that model such attempts.
fn again(asked: &Asked, timed: &Timed) -> Vec<Timed> {
    if asked.ends_us() == asked.answered_us() {
        return Vec::new();
    }
    timed.again()
}

fn user(user: User) -> throng_lin::User {
    throng_lin::User(user.0.into())
}

fn entry(seen: Seen) -> Entry {
    Entry {
        user: user(seen.sender),
        key: seen.key.0,
        body: seen.hash.0,
    }
}

/// Translates an operation; `None` if it is irrelevant to the channel's linearizability.
fn timed(asked: &Asked, channel: Channel) -> Option<Timed> {
    let who = user(asked.client.user());
    let send = |key: ClientMessageId, hash: BodyHash| Operation::Send {
        entry: Entry {
            user: who,
            key: key.0,
            body: hash.0,
        },
        outcome: outcome(asked, |answer| match answer {
            Answer::Acked { seq, .. } => Some(seq.0),
            _ => None,
        }),
    };
    let operation = match asked.ask {
        Ask::Send { key, hash, .. } if asked.ask.channel() == Some(channel) => send(key, hash),
        Ask::Change { key, change, .. } if asked.ask.channel() == Some(channel) => {
            send(key, change.identity())
        }
        Ask::Page { channel: of, .. } if of == channel => Operation::Read {
            user: Some(who),
            outcome: outcome(asked, |answer| match answer {
                Answer::Page(page) => {
                    let shown = page.entries.iter().map(|seen| (seen.seq.0, entry(*seen)));
                    Some((page.head.0, shown.collect()))
                }
                _ => None,
            }),
        },
        Ask::Join { group } if group == channel.group() => Operation::Join {
            user: who,
            outcome: outcome(asked, done),
        },
        Ask::Leave { group } if group == channel.group() => Operation::Leave {
            user: who,
            outcome: outcome(asked, done),
        },
        Ask::Kick { group, user: whom } if group == channel.group() => Operation::Kick {
            user: user(whom),
            outcome: outcome(asked, |answer| match answer {
                // If `more` is not 0, this channel may be among the unlisted pending ones, so the kick is not known to be complete.
                Answer::Fenced { pending, more, .. } => Some(*more == 0 && !pending.contains(&channel)),
                _ => None,
            }),
        },
        _ => return None,
    };
    Some(Timed {
        start: asked.at_us,
        end: asked.answered_us(),
        operation,
    })
}

fn done(answer: &Answer) -> Option<()> {
    matches!(answer, Answer::Done).then_some(())
}

fn outcome<T>(asked: &Asked, done: impl Fn(&Answer) -> Option<T>) -> Outcome<T> {
    match asked.answer() {
        None | Some(Answer::Refused { unknown: true, .. }) => Outcome::Unknown,
        Some(Answer::Refused { code, .. }) if Code::from_number(*code) == Some(Code::NotMember) => {
            Outcome::NotMember
        }
        Some(answer) => done(answer).map_or(Outcome::Refused, Outcome::Done),
    }
}

#[cfg(test)]
mod tests {
    use super::super::story::{C0, D0, D1, D2, NOT_MEMBER, Story, seen};
    use super::*;
    use crate::history::{Anchor, Direction, Group};
    use throng_protocol::ids::Seq;

    fn page(story: &mut Story, head: u64) {
        let shown: Vec<Seen> = (1..=head).map(|seq| seen(D1.user(), seq)).collect();
        story.page(D2, (Anchor::Seq(Seq(0)), Direction::After), (0, head, &shown));
    }

    #[test]
    fn a_read_after_an_ack_must_include_its_entry() {
        for (head, fine) in [(1, true), (0, false)] {
            let mut story = Story::new();
            story.logged(&[seen(D1.user(), 1)]);
            story.sent(D1, 1);
            page(&mut story, head);
            assert_eq!(story.check_with(check).is_ok(), fine, "{head}");
        }
    }

    #[test]
    fn a_lost_acked_message_and_an_invented_one_are_not_linearizable() {
        let mut story = Story::new();
        story.sent(D1, 1);
        assert!(story.check_with(check).is_err());
        let mut story = Story::new();
        story.logged(&[seen(D1.user(), 1)]);
        page(&mut story, 1);
        assert!(story.check_with(check).is_err());
    }

    #[test]
    fn a_send_acked_after_a_completed_kick_is_not_linearizable() {
        for (pending, fine) in [(vec![], false), (vec![C0], true)] {
            let mut story = Story::new();
            story.logged(&[seen(D1.user(), 1)]);
            let ask = Ask::Kick {
                group: Group(0),
                user: D1.user(),
            };
            let op = story.ask(D0, ask);
            let fenced = Answer::Fenced {
                version: 2,
                pending,
                more: 0,
            };
            story.answer(D0, op, fenced);
            story.sent(D1, 1);
            assert_eq!(story.check_with(check).is_ok(), fine);
        }
    }

    #[test]
    fn refusing_a_member_as_not_member_is_not_linearizable() {
        let mut story = Story::new();
        story.join(D1);
        let op = story.send(D1, 1);
        story.refused(D1, op, NOT_MEMBER, false);
        assert!(story.check_with(check).is_err());
    }
}
