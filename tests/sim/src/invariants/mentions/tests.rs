use super::super::story::{C0, D0, D1, D2, MESSAGE, Story, keyed, seen};
use super::*;
use crate::changes::{Deed, Shown};
use crate::history::{Client, Seen};

const GROUP: Group = Group(0);
const ALL: u8 = 1;
const ROLE: u8 = 2;
const CREW: u8 = 4;
const NAMED: u8 = 8;

/// A key for which the creator's message has options that satisfy `is`.
fn key_with(is: impl Fn(&SimQualities) -> bool) -> u64 {
    let key = (1..).find(|key| is(&qualities::of(C0, (world::CREATOR, ClientMessageId(*key)))));
    key.expect("some key matches")
}

/// The creator sends a message with `key`, which is stored as entry 1.
fn send_as_creator(story: &mut Story, key: u64, gone: bool) {
    let op = story.send(D0, key);
    story.acked(D0, op, 1, false);
    let shown = Shown {
        hole: u8::from(gone),
        ..MESSAGE
    };
    story.stored(&[(keyed(world::CREATOR, 1, key), shown)]);
}

fn asks(story: &mut Story, client: Client, whole: bool, reported: &[(u64, u8)]) {
    let op = story.ask(client, Ask::Mentions { group: GROUP, whole });
    let mention = |(seq, how): &(u64, u8)| Mention {
        channel: C0,
        seq: Seq(*seq),
        how: *how,
    };
    let found = reported.iter().map(mention).collect();
    story.answer(client, op, Answer::Mentioned { found, more: false });
}

fn is_fine(mut story: Story, reported: &[(u64, u8)]) -> bool {
    asks(&mut story, D1, true, reported);
    story.check_with(check).is_ok()
}

#[test]
fn a_member_gets_exactly_the_mentions_of_everyone_and_of_their_name() {
    let named = |options: &SimQualities| options.users == [D1.user()];
    let other = |options: &SimQualities| {
        !options.all && !options.users.is_empty() && !options.users.contains(&D1.user())
    };
    let story = |key| {
        let mut story = Story::new();
        story.join(D1);
        send_as_creator(&mut story, key, false);
        story
    };
    for (key, how) in [(key_with(|options| options.all), ALL), (key_with(named), NAMED)] {
        assert!(is_fine(story(key), &[(1, how)]));
        assert!(!is_fine(story(key), &[]), "it is missing");
        assert!(!is_fine(story(key), &[(1, how), (1, how)]), "it comes twice");
        assert!(!is_fine(story(key), &[(1, ROLE)]), "it is not by a role");
        assert!(
            !is_fine(story(key), &[(1, how), (2, how)]),
            "there is no such message"
        );
    }
    assert!(is_fine(story(key_with(other)), &[]));
    assert!(!is_fine(story(key_with(other)), &[(1, NAMED)]));
}

#[test]
fn a_mention_does_not_apply_to_a_user_who_joined_or_rejoined_later() {
    let key = key_with(|options| options.all);
    let mut later = Story::new();
    send_as_creator(&mut later, key, false);
    later.join(D1);
    assert!(is_fine(later, &[]));
    for reported in [vec![], vec![(1, ALL)]] {
        let mut away = Story::new();
        away.join(D1);
        send_as_creator(&mut away, key, false);
        away.kicked(D1.user(), 3);
        away.join(D2);
        assert_eq!(is_fine(away, &reported), reported.is_empty());
    }
}

#[test]
fn a_role_or_user_group_must_be_held_from_the_send_until_the_query() {
    let user = D1.user();
    let give = Ask::Assign {
        group: GROUP,
        user,
        has: true,
    };
    let take = Ask::Assign {
        group: GROUP,
        user,
        has: false,
    };
    let enlist = Ask::Enlist { group: GROUP, user };
    for (key, how, before, after, fine) in [
        (key_with(|options| options.role), ROLE, Some(give), None, true),
        (key_with(|options| options.role), ROLE, None, Some(give), false),
        (
            key_with(|options| options.role),
            ROLE,
            Some(give),
            Some(take),
            false,
        ),
        (key_with(|options| options.crew), CREW, Some(enlist), None, true),
        (key_with(|options| options.crew), CREW, None, Some(enlist), false),
        (key_with(|options| options.crew), CREW, Some(give), None, false),
    ] {
        for reported in [vec![(1, how)], vec![]] {
            let mut story = Story::new();
            story.join(D1);
            before.into_iter().for_each(|ask| story.governed(ask));
            send_as_creator(&mut story, key, false);
            after.into_iter().for_each(|ask| story.governed(ask));
            assert_eq!(
                is_fine(story, &reported),
                fine != reported.is_empty(),
                "{how} {before:?} {after:?}"
            );
        }
    }
}

#[test]
fn a_recalled_message_has_no_mentions() {
    for reported in [vec![], vec![(1, ALL)]] {
        let mut story = Story::new();
        story.join(D1);
        send_as_creator(&mut story, key_with(|options| options.all), true);
        assert_eq!(is_fine(story, &reported), reported.is_empty());
    }
}

#[test]
fn incremental_reads_must_return_each_mention_exactly_once() {
    let story = |pages: &[&[(u64, u8)]]| {
        let mut story = Story::new();
        story.join(D1);
        send_as_creator(&mut story, key_with(|options| options.all), false);
        let (last, before) = pages.split_last().expect("a page");
        before.iter().for_each(|page| asks(&mut story, D1, false, page));
        story.liveness();
        asks(&mut story, D1, false, last);
        story.check_with(check).is_ok()
    };
    assert!(story(&[&[(1, ALL)], &[]]));
    assert!(story(&[&[], &[(1, ALL)]]));
    assert!(!story(&[&[(1, ALL)], &[(1, ALL)]]), "it comes twice");
    assert!(!story(&[&[], &[]]), "it never comes");
    assert!(story(&[&[]]), "new mentions may follow the older ones");
}

#[test]
fn an_edit_replaces_the_mentions() {
    let bob = 1 << D1.user().0;
    for (bits, reported, fine) in [
        (bob, vec![(1, NAMED)], true),
        (bob, vec![(1, ALL)], false),
        (bob, vec![], false),
        (0, vec![], true),
        (0, vec![(1, ALL)], false),
    ] {
        let mut story = Story::new();
        story.join(D1);
        send_as_creator(&mut story, key_with(|options| options.all), false);
        let change = story.changed(D0, 2, (world::CREATOR, 1), Deed::Mention(bits));
        let entry = Seen {
            hash: change.identity(),
            ..seen(world::CREATOR, 2)
        };
        let of_message = Shown {
            kind: 2,
            target: Seq(1),
            ..Shown::default()
        };
        story.stored(&[(entry, of_message)]);
        assert_eq!(is_fine(story, &reported), fine, "{bits} {reported:?}");
    }
}
