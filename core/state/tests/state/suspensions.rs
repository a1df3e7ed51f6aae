//! Suspensions: their history and change log on the meta shard, and the work that other shards derive from it.

use throng_protocol::cluster::suspensions::{PERMANENT, SuspensionUpdate};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, ChannelNumber, Epoch, Seq, Ts, UserNumber};
use throng_protocol::model::ReactionAction;
use throng_protocol::placement::Plane;
use throng_state::command::{ManagementCommand, MessageCommand, MetaCommand};
use throng_state::erasure::Task;
use throng_state::limits::SUSPENSION_HISTORY_MAX;
use throng_state::query::{self, suspensions};
use throng_state::testing::MapView;
use throng_state::{Command, Reply};

use crate::events::caused;
use crate::support::*;

/// Suspends a user, or with an `until_ms` of 0 lifts the suspension.
pub fn suspend(number: u64, until_ms: u64, delete_messages_s: u32, proposed_ms: u64) -> Command {
    let update = Box::new(SuspensionUpdate {
        app: app(),
        user: user(number),
        number: UserNumber(number),
        until_ms,
        delete_messages_s,
        note: note(),
    });
    Command::Meta(MetaCommand::Suspend { update, proposed_ms })
}

pub fn scan_step() -> Command {
    Command::Message(MessageCommand::ScanApp {
        app: app(),
        proposed_ms: NOW,
    })
}

/// The commands for a management shard and a message shard that each entry of the change log causes.
pub fn follow_ups(meta: &MapView) -> Vec<(Command, Option<Command>)> {
    let (mut commands, mut after) = (Vec::new(), Ts(0));
    while let Some(next) = suspensions::next_follow_up(meta, after).expect("readable") {
        after = next.announcement.change.position;
        let announce = ManagementCommand::AnnounceSuspension(Box::new(next.announcement));
        let cleanup = next.cleanup.map(Box::new).map(MessageCommand::QueueCleanup);
        commands.push((Command::Management(announce), cleanup.map(Command::Message)));
    }
    commands
}

fn meta_after(commands: &[Command]) -> MapView {
    let mut meta = shard_at(Plane::Meta, 5);
    meta.reply(&bootstrap(1));
    meta.reply(&put_app(vec![app_key("1", 32)]));
    for command in commands {
        assert_eq!(meta.reply(command), Reply::Done);
    }
    meta
}

fn listed(meta: &MapView, now_ms: u64) -> Vec<u64> {
    let page = suspensions::list(meta, &app(), UserNumber(0), 9, now_ms).expect("readable");
    page.suspensions.iter().map(|found| found.number.0).collect()
}

#[test]
fn a_suspension_holds_until_it_ends_and_its_log_is_ordered_and_bounded() {
    // The second leader's clock is behind.
    let meta = &mut meta_after(&[suspend(2, NOW + 9, 0, NOW), suspend(3, PERMANENT, 0, NOW - 9)]);
    for repeat in [suspend(2, NOW + 9, 0, NOW), suspend(4, 0, 0, NOW)] {
        unchanged(meta, &repeat, &Reply::Done);
    }
    for invalid in [
        suspend(0, PERMANENT, 0, NOW),
        suspend(4, NOW, 0, NOW),
        suspend(4, PERMANENT, u32::MAX, NOW),
    ] {
        refused(meta, &invalid, Code::InvalidField);
    }
    assert_eq!(
        [listed(meta, NOW + 8), listed(meta, NOW + 9)],
        [vec![2, 3], vec![3]]
    );
    for until_ms in [PERMANENT, 0].repeat(SUSPENSION_HISTORY_MAX) {
        meta.reply(&suspend(2, until_ms, 0, NOW));
    }
    assert_eq!(listed(meta, NOW), [3]);
    let log = suspensions::changes(meta, Ts(0)).expect("readable").changes;
    let expected = [
        vec![(3, PERMANENT)],
        [(2, PERMANENT), (2, 0)].repeat(SUSPENSION_HISTORY_MAX / 2),
    ];
    assert_eq!(
        Vec::from_iter(log.iter().map(|(_, number, until_ms)| (number.0, *until_ms))),
        expected.concat()
    );
}

#[test]
fn each_change_has_one_event_and_an_erasure_leaves_only_a_waiting_cleanup() {
    let meta = &mut meta_after(&[
        suspend(2, PERMANENT, 60, NOW),
        suspend(2, 0, 0, NOW),
        suspend(2, PERMANENT, 0, NOW),
    ]);
    let management = &mut shard_at(Plane::Management, 5);
    let events = follow_ups(meta)
        .into_iter()
        .flat_map(|(announce, _)| caused(management, &announce));
    assert_eq!(
        Vec::from_iter(events),
        [
            "user.suspended user-2",
            "user.unsuspended user-2",
            "user.suspended user-2"
        ]
    );
    assert!(has_text(management, &note().reason));

    meta.reply(&begin_erasure(2, false));
    management.reply(&erase(Task::Scrub, 2));
    assert!(!has_text(meta, &note().reason) && !has_text(management, &note().reason));
    assert!(listed(meta, NOW).is_empty() && !has_text(management, "user-2"));
    assert!(follow_ups(meta)[0].1.is_some());
    refused(meta, &suspend(2, PERMANENT, 0, NOW), Code::Forbidden);
}

#[test]
fn a_cleanup_covers_its_period_in_all_groups_of_its_app() {
    let shard = &mut message_shard_at(1, 5);
    let other = AppId::new("other").expect("valid");
    let [mut of_group, mut of_app] = [2, 3].map(info);
    (of_group.group, of_app.app) = (group("h"), other.clone());
    for info in [of_group, of_app] {
        take(shard, open_channel(info, 0));
    }
    for (channel, sender, text, at_ms) in [
        (1, 2, "too old", NOW - 60_001),
        (1, 3, "of another user", NOW),
        (1, 2, "spam", NOW),
        (2, 2, "spam", NOW),
        (3, 2, "of another app", NOW),
        (1, 2, "after the lifting", NOW + 10),
    ] {
        let mut sent = at(at_ms, message(sender, shard.index, text));
        sent.channel = ChannelNumber(channel);
        match channel {
            2 => sent.claims.group = group("h"),
            3 => sent.claims.app = other.clone(),
            _ => {}
        }
        appends(shard, &sent);
    }
    for (seq, proposed_ms) in [(1, NOW - 60_001), (2, NOW)] {
        let mut reaction = crate::reactions::reaction(2, seq, "like", ReactionAction::Add);
        reaction.proposed_ms = proposed_ms;
        shard.reply(&Command::Message(MessageCommand::React(reaction)));
    }
    let meta = meta_after(&[suspend(2, PERMANENT, 60, NOW), suspend(2, 0, 0, NOW + 9)]);
    let cleanup = follow_ups(&meta).remove(0).1.expect("a cleanup");
    shard.reply(&cleanup);
    let is_waiting =
        |shard: &MapView| suspensions::is_scan_target(shard, &app(), UserNumber(2)).expect("readable");
    assert!(is_waiting(shard));
    shard.reply(&scan_step());
    unchanged(shard, &cleanup, &Reply::Done);
    assert!(!is_waiting(shard) && !has_text(shard, "spam"));
    let kept = [
        "too old",
        "of another user",
        "of another app",
        "after the lifting",
    ];
    assert_eq!(kept.map(|text| has_text(shard, text)), [true; 4]);
    let own = query::own_reactions(
        shard,
        ChannelNumber(1),
        Epoch(1),
        &[Seq(1), Seq(2)],
        UserNumber(2),
    );
    let sets = own.expect("readable").messages;
    assert_eq!(Vec::from_iter(sets.iter().map(|set| set.reactions.len())), [1, 0]);
}
