//! No refusal has an error code that the history contradicts. For example, a user who certainly is a member never gets `not_member`, a user
//! who was never muted never gets `muted`, and an unused key never causes an idempotency conflict.

use super::Violation;
use super::fences::{causes, departures, joins};
use super::{access, deleted, retention, roles};
use crate::changes::Changing;
use crate::history::{Answer, Ask, Channel, FenceKind, Group, User};
use crate::places::Placing;
use crate::qualities;
use crate::run::{Asked, Run};
use crate::{quotes, world};
use throng_protocol::code::Code;

/// The number of the error code `muted`.
const MUTED: u16 = 307;

pub(super) fn check(run: &Run) -> Result<(), Violation> {
    for asked in run.ops.values() {
        for (_, event, answer) in &asked.answers {
            let Answer::Refused { code, .. } = *answer else {
                continue;
            };
            if let Err(why) = reason(run, asked, code) {
                let text = format!("{} was refused {:?} with {code}: {why}", asked.client, asked.ask);
                return Err(Violation::at(*event, text));
            }
        }
    }
    Ok(())
}

/// The group of a request, and the user that it concerns.
fn concerns(asked: &Asked) -> (Group, User) {
    let user = asked.client.user();
    match asked.ask {
        Ask::Kick { group, user } | Ask::Mute { group, user, .. } | Ask::Assign { group, user, .. } => {
            (group, user)
        }
        Ask::Enlist { group, user } => (group, user),
        Ask::Permit { group, .. } | Ask::Mentions { group, .. } | Ask::Signal { group, .. } => (group, user),
        Ask::Join { group } | Ask::Leave { group } => (group, user),
        Ask::Place { channel, placing } => (channel.group(), placing.user().unwrap_or(user)),
        ask => (
            ask.channel()
                .expect("invariant: all other requests name a channel")
                .group(),
            user,
        ),
    }
}

fn reason(run: &Run, asked: &Asked, code: u16) -> Result<(), &'static str> {
    let user = asked.client.user();
    let (group, target) = concerns(asked);
    if code == MUTED {
        let muted = causes(run, group, user, FenceKind::Mute);
        let muted = muted.iter().any(|mute| mute.at_us <= asked.answered_us());
        return if muted { Ok(()) } else { Err("there was no mute") };
    }
    if let Ask::Change { channel, change, .. } = asked.ask {
        // A user who may not read a message must learn nothing about it.
        let readable = qualities::is_for(channel, change.owner, change.key, user);
        match Code::from_number(code) {
            Some(Code::TargetUnknown) if !readable => return Ok(()),
            Some(Code::Forbidden | Code::TargetGone | Code::ExpansionFull) if !readable => {
                return Err("there is no such message for them");
            }
            Some(Code::Forbidden) if change.is_allowed_for(user) => return Err("they have the permission"),
            Some(Code::Forbidden) if roles::certainly(run, group, user, asked.span()) => {
                return Err("they have a role that lets them");
            }
            Some(Code::TargetGone) if !was_ended(run, channel, &change, asked) => {
                return Err("it was neither recalled nor deleted");
            }
            Some(Code::Forbidden | Code::TargetGone) => return Ok(()),
            Some(Code::TargetUnknown) if retention::is_gone(run, channel, change.target.seq) => return Ok(()),
            Some(Code::TargetUnknown) => return Err("the message is there"),
            Some(Code::ExpansionFull) => return Err("the message has few keys"),
            _ => {}
        }
    }
    if code == Code::ChannelUnknown.number()
        && (deleted::may_lack(run, asked.ask, asked.span()) || access_list_is_pending(run, asked))
    {
        return Ok(());
    }
    if code == Code::ChannelUnknown.number() && names_private(asked.ask) {
        let lets_in = access::Access::of(run, user).certainly(asked.span());
        return match lets_in && certainly_member(run, group, user, asked) {
            true => Err("they have access to the private channel"),
            false => Ok(()),
        };
    }
    match Code::from_number(code) {
        Some(Code::NotMember) if certainly_member(run, group, target, asked) => {
            Err("they were a member all the time")
        }
        Some(Code::IdempotencyConflict) if !key_was_used(run, asked) => Err("no other message has that key"),
        Some(Code::GroupUnknown | Code::ChannelUnknown | Code::RoleUnknown) => Err("it exists"),
        Some(Code::RetryTooOld) => Err("it is not old"),
        Some(
            Code::Forbidden
            | Code::InvalidField
            | Code::OutOfOrder
            | Code::MalformedFrame
            | Code::MessageTooLarge,
        ) => Err("the request was valid"),
        _ => Ok(()),
    }
}

/// Whether a refused send to the secret channel may have reached the channel's shard before its sender was on the access list there:
/// adding the sender was answered as pending, and no send to the channel had been acked by the time of the refusal.
fn access_list_is_pending(run: &Run, asked: &Asked) -> bool {
    let is_secret = |ask| matches!(ask, Ask::Send { channel, .. } if channel == world::SECRET);
    let lets_in = |ask| {
        matches!(
            ask,
            Ask::Place {
                channel: world::SECRET,
                placing: Placing::LetIn(_)
            }
        )
    };
    let is_pending = |answer: &Answer| matches!(answer, Answer::Fenced { pending, .. } if pending.contains(&world::SECRET));
    let before = |other: &&Asked| other.answered_us() <= asked.answered_us();
    let mut others = run.ops.values().filter(before);
    is_secret(asked.ask)
        && others
            .clone()
            .any(|other| lets_in(other.ask) && other.answer().is_some_and(is_pending))
        && !others.any(|other| is_secret(other.ask) && matches!(other.answer(), Some(Answer::Acked { .. })))
}

/// Whether a request concerns the private channel, or quotes one of its messages.
fn names_private(ask: Ask) -> bool {
    match ask {
        Ask::Send { channel, key, .. } => {
            let quoted = quotes::of(channel, key).map(|(channel, _)| channel);
            channel == world::PRIVATE || quoted == Some(world::PRIVATE)
        }

        Ask::Signal { channel, .. } => channel == Some(world::PRIVATE),
        _ => ask.channel() == Some(world::PRIVATE),
    }
}

/// Whether the user was a member from the request to the answer, in every order of concurrent operations.
fn certainly_member(run: &Run, group: Group, user: User, asked: &Asked) -> bool {
    let ends: Vec<&Asked> = departures(run, group, user)
        .filter(|end| end.at_us <= asked.answered_us())
        .collect();
    let joined = joins(run, group, user)
        .filter(|join| join.answer() == Some(&Answer::Done) && join.answered_us() < asked.at_us);
    // Membership is certain only if a join began after all departures had ended, and completed before the request.
    joined
        .max_by_key(|join| join.at_us)
        .is_some_and(|join| ends.iter().all(|end| end.ends_us() < join.at_us))
}

/// Whether the message may have been recalled or deleted before the answer.
fn was_ended(run: &Run, channel: Channel, change: &Changing, asked: &Asked) -> bool {
    run.changes().any(|((of, ..), end, other)| {
        let ends_it = (of, end.target) == (channel, change.target) && end.deed.ends();
        ends_it && other.may_have_happened() && other.at_us <= asked.answered_us()
    })
}

fn key_was_used(run: &Run, asked: &Asked) -> bool {
    let (channel, key, hash) = match asked.ask {
        Ask::Send { channel, key, hash } => (channel, key, hash),
        Ask::Change { channel, key, change } => (channel, key, change.identity()),
        _ => return false,
    };
    let user = asked.client.user();
    run.all_sends().any(|(of, other, send)| {
        of == (channel, user, key) && other != hash && send.at_us <= asked.answered_us()
    })
}

#[cfg(test)]
mod tests {

    use super::super::story::{D0, D1, D2, NOT_MEMBER, Story, UNAVAILABLE};
    use super::*;

    fn refused(story: &mut Story, code: u16) {
        let op = story.send(D1, 7);
        story.refused(D1, op, code, false);
    }

    #[test]
    fn not_member_needs_a_kick_or_a_leave_since_the_join() {
        let mut stranger = Story::new();
        refused(&mut stranger, NOT_MEMBER);
        assert_eq!(stranger.check_with(check), Ok(()));
        let mut member = Story::new();
        member.join(D1);
        refused(&mut member, NOT_MEMBER);
        assert!(member.check_with(check).is_err());
        let mut kicked = Story::new();
        kicked.join(D1);
        kicked.kicked(User(1), 3);
        refused(&mut kicked, NOT_MEMBER);
        assert_eq!(kicked.check_with(check), Ok(()));
        let mut back = Story::new();
        back.kicked(User(1), 3);
        back.join(D2);
        refused(&mut back, NOT_MEMBER);
        assert!(back.check_with(check).is_err());
    }

    #[test]
    fn a_conflict_needs_another_message_of_the_key() {
        let mut none = Story::new();
        refused(&mut none, 401);
        assert!(none.check_with(check).is_err());
        let mut other = Story::new();
        other.send_body(D2, 7, 70);
        refused(&mut other, 401);
        assert_eq!(other.check_with(check), Ok(()));
    }

    #[test]
    fn muted_needs_a_mute_and_unavailable_needs_nothing() {
        let mut never = Story::new();
        refused(&mut never, MUTED);
        assert!(never.check_with(check).is_err());
        let mut muted = Story::new();
        muted.muted(User(1), 9_000, 3);
        refused(&mut muted, MUTED);
        assert_eq!(muted.check_with(check), Ok(()));
        let mut unavailable = Story::new();
        refused(&mut unavailable, UNAVAILABLE);
        assert_eq!(unavailable.check_with(check), Ok(()));
    }

    #[test]
    fn refusals_that_the_workload_cannot_cause_are_violations() {
        for code in [300, 301, 303, 308, 105, 402] {
            let mut story = Story::new();
            refused(&mut story, code);
            assert!(story.check_with(check).is_err(), "{code}");
        }
    }

    #[test]
    fn a_channel_may_be_unknown_while_its_access_list_change_is_pending() {
        for pending in [vec![world::SECRET], Vec::new()] {
            let may_be_unknown = !pending.is_empty();
            let mut story = Story::new();
            let channel = world::SECRET;
            let lets_in = Ask::Place {
                channel,
                placing: Placing::LetIn(D0.user()),
            };
            let op = story.ask(D0, lets_in);
            let (version, more) = (1, 0);
            story.answer(
                D0,
                op,
                Answer::Fenced {
                    version,
                    pending,
                    more,
                },
            );
            let op = story.send_in(channel, D0, 1);
            story.refused(D0, op, Code::ChannelUnknown.number(), false);
            assert_eq!(story.check_with(check).is_ok(), may_be_unknown);
        }
    }
}
