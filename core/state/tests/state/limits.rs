//! Per-group limits: the requests that they apply to, and when a change takes effect.

use throng_protocol::code::Code;
use throng_protocol::model::{GroupLimits, ReactionName};
use throng_protocol::placement::Plane;
use throng_state::command::{AppendMessage, ManagementCommand};
use throng_state::testing::MapView;
use throng_state::{Command, Reply};

use crate::changes::{change, command, expand, modify};
use crate::support::*;

fn limits(body_bytes: u32, expansion_keys: u32) -> GroupLimits {
    GroupLimits {
        body_bytes: Some(body_bytes),
        expansion_keys: Some(expansion_keys),
        ..GroupLimits::default()
    }
}

fn within(limits: GroupLimits, message: AppendMessage) -> AppendMessage {
    let mut message = message;
    message.claims.limits = Some(limits);
    message
}

fn set(limits: GroupLimits) -> Command {
    Command::Management(ManagementCommand::SetLimits {
        app: app(),
        group: group("g"),
        limits,
    })
}

#[test]
fn messages_and_changes_over_a_group_limit_are_refused() {
    let mut shard = message_shard(1);
    let small = limits(4, 1);
    refused(
        &mut shard,
        &append(&within(small, message(1, 1, "12345"))),
        Code::GroupLimit,
    );
    assert_eq!(
        shard.reply(&append(&within(small, message(1, 1, "1234")))),
        appended(1, stamp(1), false),
        "a refusal does not use up the idempotency key"
    );
    let mut changing = |id, becomes| {
        let mut asked = change(1, id, 1, becomes);
        asked.claims.limits = Some(small);
        shard.reply(&command(&asked))
    };
    let over = |reply: Reply| is_refused(&reply, Code::GroupLimit);
    assert!(over(changing(2, modify("12345"))));
    assert!(!over(changing(3, expand(&[("a", "1")], &[]))));
    assert!(over(changing(4, expand(&[("b", "1")], &[]))));
    assert!(!over(changing(5, expand(&[("b", "1")], &["a"]))));
}

#[test]
fn a_lowered_limit_does_not_refuse_retries_or_removals_of_keys() {
    let mut shard = message_shard(1);
    let long = message(1, 1, "12345");
    shard.reply(&append(&long));
    let again = within(limits(4, 0), long);
    assert_eq!(shard.reply(&append(&again)), appended(1, stamp(1), true));
    // Removing a key is allowed even if the message stays over the lowered limit.
    shard.reply(&command(&change(1, 2, 1, expand(&[("a", "1"), ("b", "1")], &[]))));
    let mut fewer = change(1, 3, 1, expand(&[], &["a"]));
    fewer.claims.limits = Some(limits(4, 0));
    applies_change(&mut shard, &command(&fewer));
}

fn channels(view: &mut MapView, names: &[&str]) -> Vec<bool> {
    let make = |name: &&str| matches!(view.reply(&create_channel("g", name, 1)), Reply::Channel { .. });
    names.iter().map(make).collect()
}

#[test]
fn a_group_cannot_exceed_its_channel_limit() {
    let mut shard = MapView::new(Plane::Management);
    shard.reply(&create_group("g", 1));
    let two = GroupLimits {
        channels: Some(2),
        ..GroupLimits::default()
    };
    decides(&mut shard, &set(two));
    assert_eq!(
        channels(&mut shard, &["a", "b", "c", "a"]),
        [true, true, false, true]
    );
    shard.reply(&set(GroupLimits::default()));
    assert_eq!(channels(&mut shard, &["c"]), [true]);
}

#[test]
fn only_a_lowered_limit_is_sent_to_shards_and_grants_carry_the_limits() {
    let mut shard = MapView::new(Plane::Management);
    shard.reply(&create_group("g", 1));
    channels(&mut shard, &["a"]);
    let outcome = |reply: Reply| match reply {
        Reply::Fenced { changed, sent, .. } => (changed, sent.len()),
        other => panic!("{other:?}"),
    };
    assert_eq!(outcome(shard.reply(&set(limits(4, 9)))), (true, 1));
    assert_eq!(outcome(shard.reply(&set(limits(4, 9)))), (false, 0));
    assert_eq!(outcome(shard.reply(&set(limits(5, 9)))), (true, 0));
    assert_eq!(grant_now(&shard, 1).expect("a member").limits, Some(limits(5, 9)));
    assert_eq!(outcome(shard.reply(&set(limits(5, 8)))), (true, 1));
    let above = limits(131_073, 9);
    refused(&mut shard, &set(above), Code::InvalidField);
    let nowhere = Command::Management(ManagementCommand::SetLimits {
        app: app(),
        group: group("elsewhere"),
        limits: limits(1, 1),
    });
    refused(&mut shard, &nowhere, Code::GroupUnknown);
}

#[test]
fn only_a_narrowed_set_of_reactions_is_sent_to_shards() {
    let mut shard = shard_at(Plane::Management, 4);
    shard.reply(&create_group("g", 1));
    channels(&mut shard, &["a"]);
    let allow = |names: Option<&str>| {
        let name = |name: &str| ReactionName::new(name).expect("valid");
        let allowed = names.map(|names| names.split_whitespace().map(name).collect());
        let (app, group) = (app(), group("g"));
        Command::Management(ManagementCommand::SetReactions { app, group, allowed })
    };
    for (names, expected) in [
        (None, (false, 0)),
        (Some("👍 ❤"), (true, 1)),
        (Some("👍 ❤"), (false, 0)),
        (Some("👍 ❤\u{fe0f}"), (true, 0)),
        (Some("🎉 ❤ 👍"), (true, 0)),
        (Some("🎉 ❤ 👀"), (true, 1)),
        (Some(""), (true, 1)),
        (None, (true, 0)),
    ] {
        match shard.reply(&allow(names)) {
            Reply::Fenced { changed, sent, .. } => assert_eq!((changed, sent.len()), expected, "{names:?}"),
            other => panic!("{other:?}"),
        }
    }
    let too_many: Vec<String> = (0..=50).map(|number| number.to_string()).collect();
    for wrong in [too_many.join(" ").as_str(), "❤ ❤\u{fe0f}"] {
        refused(&mut shard, &allow(Some(wrong)), Code::InvalidField);
    }
}
