//! A user who certainly has no access to a private channel cannot write to it, read its pages or find it in a list, and receives no message
//! that was sent after the loss. A user who regains access misses nothing.
//!
//! A change takes effect between its request and its answer, so a loss is certain from its answer until the next request that may restore
//! access. Earlier messages may arrive late.

use std::collections::BTreeMap;

use throng_protocol::ids::ClientMessageId;

use super::Violation;
use super::fences::departures;
use super::roles::{self, Switch, of};
use crate::history::{Answer, Ask, Group, Start, User};
use crate::places::Placing;
use crate::run::Run;
use crate::world::{self, PRIVATE, SECRET};

pub(super) fn check(run: &Run) -> Result<(), Violation> {
    let access: BTreeMap<User, Access<'_>> =
        world::users().map(|user| (user, Access::of(run, user))).collect();
    let is_out = |user: User, span: (u64, u64)| access.get(&user).is_some_and(|of| of.certainly_not(span));
    let mut asked_us: BTreeMap<(User, ClientMessageId), u64> = BTreeMap::new();
    for ((channel, user, key), _, send) in run.sends().filter(|((channel, ..), ..)| *channel == PRIVATE) {
        let first = asked_us.entry((user, key)).or_insert(send.at_us);
        *first = send.at_us.min(*first);
        // A retry of a message that was stored before the loss still gets its ack.
        let fresh = matches!(send.answer(), Some(Answer::Acked { repeat: false, .. }));
        if fresh && is_out(user, send.span()) {
            let text = format!("{user} has no access to {channel} and {:?} was acked", send.ask);
            return Err(Violation::at(send.event, text));
        }
    }
    for (asked, channel, _) in run.pages().chain(run.originals()) {
        if channel == PRIVATE && is_out(asked.client.user(), asked.span()) {
            let text = format!("{} has no access to {channel} and was given a page", asked.client);
            return Err(Violation::at(asked.event, text));
        }
    }
    for asked in run.ops.values() {
        let is_listed = matches!(asked.answer(), Some(Answer::Unread { .. }));
        let of_list = asked.ask == Ask::Listed { channel: PRIVATE };
        if of_list && is_listed && is_out(asked.client.user(), asked.span()) {
            let text = format!(
                "{} has no access to {PRIVATE} and finds it in the list",
                asked.client
            );
            return Err(Violation::at(asked.event, text));
        }
        let of_secret = matches!(asked.ask, Ask::Live { channel: SECRET, .. });
        if of_secret && is_listed && asked.client.user() != world::CREATOR {
            let text = format!(
                "the live list of {} has {SECRET}, to which only the creator has access",
                asked.client
            );
            return Err(Violation::at(asked.event, text));
        }
        // A live list may lag behind a loss, so check only users who never had access.
        let of_live = matches!(asked.ask, Ask::Live { channel: PRIVATE, .. });
        if of_live && is_listed && is_out(asked.client.user(), (0, asked.answered_us())) {
            let text = format!(
                "{} was never in {PRIVATE}, and has it in the live list",
                asked.client
            );
            return Err(Violation::at(asked.event, text));
        }
    }
    for sighting in run.sightings().filter(|sighting| sighting.channel == PRIVATE) {
        let entry = sighting.entry;
        let sent_us = asked_us.get(&(entry.sender, entry.key));
        if sent_us.is_some_and(|sent_us| is_out(sighting.client.user(), (*sent_us, sighting.at_us))) {
            let text = format!(
                "{} was shown {entry:?}, which was sent while they had no access",
                sighting.client
            );
            return Err(Violation::at(sighting.event, text));
        }
    }
    nothing_kept_back(run)
}

/// Checks that a subscription starts with `Start::FullFence`, which skips entries, only if its user may have been out of the group.
/// Losing access to a channel does not justify that.
fn nothing_kept_back(run: &Run) -> Result<(), Violation> {
    for stretch in &run.stretches {
        let user = stretch.client.user();
        let was_out =
            || departures(run, stretch.channel.group(), user).any(|end| end.at_us <= stretch.began_us);
        if stretch.start == Some(Start::FullFence) && !was_out() {
            let text = format!(
                "{user} was never out of the group, and {:?} starts after a fence",
                stretch.sub
            );
            return Err(Violation::at(stretch.event, text));
        }
    }
    Ok(())
}

/// The sources of a user's access to the private channel, any of which suffices. The access list initially has the role and the user group,
/// and always the creator.
pub(super) struct Access<'a> {
    public: Switch<'a>,
    named: Switch<'a>,
    /// For the role and the user group: whether it is on the access list, and whether the user has it.
    held: [(Switch<'a>, Switch<'a>); 2],
    is_creator: bool,
}

impl<'a> Access<'a> {
    pub(super) fn of(run: &'a Run, user: User) -> Self {
        let group = PRIVATE.group();
        let lists = |wanted: bool, what: fn(Placing) -> Option<bool>| {
            of(run, move |ask, _| match ask {
                Ask::Place { channel, placing } => channel == PRIVATE && what(placing) == Some(wanted),
                _ => false,
            })
        };
        let listed = |what| Switch {
            on: lists(true, what),
            off: lists(false, what),
        };
        let public = |placing| match placing {
            Placing::List { private, .. } => Some(!private),
            _ => None,
        };
        let role = |placing| match placing {
            Placing::List { role, .. } => Some(role),
            _ => None,
        };
        let team = |placing| match placing {
            Placing::List { team, .. } => Some(team),
            _ => None,
        };
        let named = (Placing::LetIn(user), Placing::PutOut(user));
        let in_team = (Placing::Fill(user), Placing::TakeOut(user));
        Self {
            public: listed(public),
            named: membership(run, (group, user), named),
            held: [
                (listed(role), roles::assigned(run, group, user)),
                (listed(team), membership(run, (group, user), in_team)),
            ],
            is_creator: user == world::CREATOR,
        }
    }

    /// Whether the user certainly had access throughout the span, provided that they were a member.
    pub(super) fn certainly(&self, span: (u64, u64)) -> bool {
        let by = |(listed, has): &(Switch<'_>, Switch<'_>)| {
            listed.is(true, true, span) && has.is(true, false, span)
        };
        self.public.is(true, false, span)
            || self.named.is(true, self.is_creator, span)
            || self.held.iter().any(by)
    }

    /// Whether the user certainly had no access throughout the span.
    pub(super) fn certainly_not(&self, span: (u64, u64)) -> bool {
        let not_by = |(listed, has): &(Switch<'_>, Switch<'_>)| {
            listed.is(false, false, span) || has.is(false, true, span)
        };
        !self.is_creator
            && self.public.is(false, true, span)
            && self.named.is(false, true, span)
            && self.held.iter().all(not_by)
    }
}

/// A member's entry in an access list or user group: `puts` adds it, and `takes`, a kick or a leave removes it.
fn membership(run: &Run, mine: (Group, User), (puts, takes): (Placing, Placing)) -> Switch<'_> {
    let is = |ask: Ask, wanted: Placing| matches!(ask, Ask::Place { placing, .. } if placing == wanted);
    Switch {
        on: of(run, |ask, _| is(ask, puts)),
        off: of(run, |ask, asker| match ask {
            Ask::Kick { group, user } => (group, user) == mine,
            Ask::Leave { group } => (group, asker) == mine,
            ask => is(ask, takes),
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::super::refusals;
    use super::super::story::{D0, D1, D2, MESSAGE, Story, seen};
    use super::*;
    use crate::history::{Client, From, Host, Sub, What};
    use crate::places::PUBLIC;
    use throng_protocol::code::Code;
    use throng_protocol::ids::Seq;

    const USER: User = User(1);
    const PRIVATE_LIST: Placing = Placing::List {
        private: true,
        role: false,
        team: false,
    };

    fn story(decided: &[Placing]) -> Story {
        let mut story = Story::new();
        story.join(D1);
        let group = PRIVATE.group();
        story.exchange(D1, Ask::Join { group }, Answer::Done);
        decided.iter().for_each(|placing| decide(&mut story, *placing));
        story
    }

    fn decide(story: &mut Story, placing: Placing) {
        let channel = PRIVATE;
        story.governed(Ask::Place { channel, placing });
    }

    fn sent(story: &mut Story, client: Client, seq: u64, repeat: bool) {
        let op = story.send_in(PRIVATE, client, seq);
        story.acked(client, op, seq, repeat);
    }

    #[test]
    fn only_a_user_with_access_may_write() {
        let cases: [(&[Placing], bool); 9] = [
            (&[], false),
            (&[PUBLIC], true),
            (&[PUBLIC, PRIVATE_LIST], false),
            (&[Placing::LetIn(USER)], true),
            (&[Placing::LetIn(User(2))], false),
            (&[Placing::LetIn(USER), Placing::PutOut(USER)], false),
            (&[Placing::Fill(USER)], true),
            (&[Placing::Fill(USER), PRIVATE_LIST], false),
            (&[Placing::Fill(USER), Placing::TakeOut(USER)], false),
        ];
        for (decided, fine) in cases {
            let mut writes = story(decided);
            sent(&mut writes, D2, 1, false);
            assert_eq!(writes.check_with(check).is_ok(), fine, "{decided:?}");
            let mut repeats = story(decided);
            sent(&mut repeats, D2, 1, true);
            assert_eq!(repeats.check_with(check), Ok(()));
            let mut refused = story(decided);
            let op = refused.send_in(PRIVATE, D2, 1);
            refused.refused(D2, op, Code::ChannelUnknown.number(), false);
            assert_eq!(refused.check_with(refusals::check).is_err(), fine, "{decided:?}");
        }
    }

    #[test]
    fn a_kick_removes_the_access_list_entry_and_the_role() {
        let has = Ask::Assign {
            group: PRIVATE.group(),
            user: USER,
            has: true,
        };
        for by_role in [true, false] {
            let mut story = story(&[]);
            match by_role {
                true => story.governed(has),
                false => decide(&mut story, Placing::LetIn(USER)),
            }
            sent(&mut story, D1, 1, false);
            let (group, user) = (PRIVATE.group(), USER);
            story.governed(Ask::Kick { group, user });
            story.exchange(D1, Ask::Join { group }, Answer::Done);
            sent(&mut story, D1, 2, false);
            let violation = story.check_with(check).expect_err("the place is gone");
            assert!(
                violation.text.contains("ClientMessageId(2)"),
                "{}",
                violation.text
            );
        }
    }

    #[test]
    fn a_delivery_or_a_page_without_access_is_a_violation() {
        // `out`: the user loses access before the send. `again`: the user regains it before the delivery. `fine`: the check passes.
        for (out, again, fine) in [(false, false, true), (true, false, false), (true, true, true)] {
            let mut story = story(&[Placing::LetIn(USER)]);
            story.subscribed_in(PRIVATE, D1, 1, From::Start, (Start::Resumed, 0));
            if out {
                decide(&mut story, Placing::PutOut(USER));
            }
            sent(&mut story, D0, 1, false);
            if again {
                decide(&mut story, Placing::LetIn(USER));
            }
            story.delivered(D1, 1, 0, seen(User(0), 1));
            assert_eq!(story.check_with(check).is_ok(), fine, "{out} {again}");
        }
        for (decided, fine) in [(&[Placing::LetIn(USER)][..], true), (&[], false)] {
            let mut story = story(decided);
            story.paged_in(PRIVATE, D1, &[(seen(User(0), 1), MESSAGE)]);
            assert_eq!(story.check_with(check).is_ok(), fine);
        }
    }

    #[test]
    fn only_a_user_with_access_may_see_the_channel_in_a_list() {
        let (channel, read, head, count) = (PRIVATE, Seq(0), Seq(0), 0);
        let asks = [Ask::Listed { channel }, Ask::Live { channel, head, read }];
        let cases = [(&[Placing::LetIn(USER)][..], true), (&[], false)];
        for (ask, (decided, fine)) in asks.into_iter().flat_map(|ask| cases.map(|case| (ask, case))) {
            let mut story = story(decided);
            let op = story.ask(D1, ask);
            story.answer(D1, op, Answer::Unread { read, head, count });
            assert_eq!(story.check_with(check).is_ok(), fine);
        }
    }

    #[test]
    fn starting_after_a_fence_requires_a_departure_from_the_group() {
        for (left, fine) in [(true, true), (false, false)] {
            let mut story = Story::new();
            if left {
                story.leave(D1);
            }
            story.subscribed(D1, 1, From::Start, (Start::FullFence, 3));
            story.event(Host::Client(D1), What::Dropped { sub: Sub(1) });
            assert_eq!(story.check_with(check).is_ok(), fine);
        }
    }
}
