//! Channel administration by members with the permission `manage`.

use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelNumber, UserNumber};
use throng_protocol::model::{AccessChange, Permissions};
use throng_protocol::notify::NotifyLevel;
use throng_protocol::placement::Plane;
use throng_state::command::ManagementCommand;
use throng_state::testing::MapView;
use throng_state::{Command, Reply};

use crate::support::*;

const BOB: u64 = 2;
const EVE: u64 = 3;

/// Group `g` of user 1 with members 2, who has `manage`, and 3. Channel `open` is public, and `closed` admits only user 3.
fn town() -> MapView {
    let mut shard = MapView::new(Plane::Management);
    shard.reply(&create_group("g", 1));
    shard.reply(&join_all("g", &[BOB, EVE]));
    shard.reply(&put_role("keeper", Permissions::MANAGE));
    shard.reply(&assign(BOB, &["keeper"]));
    shard.reply(&create_channel("g", "open", 1));
    shard.reply(&create_private("g", "closed", true));
    shard.reply(&let_in("closed", &[EVE]));
    shard
}

/// The same command, issued by a member instead of the app.
fn of_member(number: u64, command: Command) -> Command {
    let Command::Management(mut command) = command else {
        panic!("{command:?}")
    };
    match &mut command {
        ManagementCommand::ArchiveChannel { by, .. } | ManagementCommand::Access { by, .. } => {
            *by = Some(UserNumber(number));
        }
        ManagementCommand::SetRetention(asked) => asked.by = Some(UserNumber(number)),
        other => panic!("{other:?}"),
    }
    Command::Management(command)
}

/// Six different commands that administer a channel.
fn decisions(name: &str) -> [Command; 6] {
    [
        archive(name, true),
        set_retention(name, last_entries(5_000)),
        set_list(name, true, &["keeper"], &[]),
        let_in(name, &[EVE]),
        set_default(Some(name)),
        delete_channel(name, ChannelNumber((3 << 40) | 1)),
    ]
}

#[test]
fn a_member_with_manage_administers_channels_like_the_app() {
    for decision in decisions("open") {
        let mut shard = town();
        decides(&mut shard, &of_member(BOB, decision.clone()));
        refused(&mut town(), &of_member(EVE, decision.clone()), Code::Forbidden);
        refused(&mut town(), &of_member(9, decision), Code::NotMember);
    }
}

#[test]
fn a_member_with_manage_can_undo_their_changes() {
    let mut shard = town();
    for decision in [
        archive("open", true),
        archive("open", false),
        let_in("open", &[EVE]),
        put_out("open", EVE),
    ] {
        decides(&mut shard, &of_member(BOB, decision));
    }
}

#[test]
fn an_inaccessible_channel_is_indistinguishable_from_an_unknown_one() {
    let mut shard = town();
    let too_few = last_entries(1);
    let asked = |name| {
        let mut asked = decisions(name).to_vec();
        // An invalid command must not reveal that the channel exists either.
        asked.extend([
            set_retention(name, too_few),
            put_out(name, EVE),
            archive(name, false),
        ]);
        asked
    };
    for (there, nowhere) in asked("closed").into_iter().zip(asked("nowhere")) {
        let of = |answered: Reply, name| format!("{answered:?}").replace(name, "it");
        let there = of(shard.reply(&of_member(BOB, there)), "closed");
        assert!(there.contains("ChannelUnknown"), "{there}");
        assert_eq!(there, of(shard.reply(&of_member(BOB, nowhere)), "nowhere"));
    }
}

#[test]
fn a_member_cannot_clear_an_inaccessible_default_channel() {
    let mut shard = town();
    shard.reply(&set_default(Some("closed")));
    let unset =
        |changed| move |reply: Reply| matches!(reply, Reply::Fenced { changed: is, .. } if is == changed);
    assert!(unset(false)(shard.reply(&of_member(BOB, set_default(None)))));
    shard.reply(&set_default(Some("open")));
    assert!(unset(true)(shard.reply(&of_member(BOB, set_default(None)))));
    refused(&mut shard, &of_member(EVE, set_default(None)), Code::Forbidden);
}

#[test]
fn only_the_app_changes_user_groups_or_closes_or_deletes_a_group() {
    let mut shard = town();
    for change in [
        AccessChange::PutUserGroup {
            user_group: user_group("crew"),
        },
        AccessChange::Fill {
            user_group: user_group("crew"),
            members: vec![(user(BOB), UserNumber(BOB))],
        },
        AccessChange::SetClosed { closed: true },
        AccessChange::DeleteGroup { since: 1 },
    ] {
        refused(&mut shard, &of_member(1, access(change)), Code::Forbidden);
    }
}

#[test]
fn a_muted_member_changes_nothing_until_the_mute_ends() {
    const END_MS: u64 = NOW + 1_000;
    let muted_at = |level| {
        let mut shard = town();
        raise(&mut shard, level);
        decides(&mut shard, &mute("g", BOB, END_MS, None));
        shard
    };
    let timed = |command: &Command, now_ms: u64| {
        let timed = command.with_time(ClusterVersion::V4, || now_ms);
        timed.expect("a member's command")
    };
    let others = [
        create_channel("g", "new", BOB),
        set_heading(None, Some(BOB), Some("title"), None),
        set_heading(Some("open"), Some(BOB), None, Some("topic")),
        set_notify_default(None, Some(BOB), Some(NotifyLevel::All)),
    ];
    let administered = decisions("open").map(|decision| of_member(BOB, decision));
    for command in others.iter().chain(&administered) {
        refused(&mut muted_at(4), &timed(command, END_MS - 1), Code::Muted);
        for (level, now_ms) in [(4, END_MS), (3, NOW)] {
            let reply = muted_at(level).reply(&timed(command, now_ms));
            assert!(!matches!(reply, Reply::Refused { .. }), "{level}: {reply:?}");
        }
        assert_eq!(command.with_time(ClusterVersion::V3, || NOW), None);
    }
    // Requests that change nothing succeed, as the retry of one from before the mute must.
    let shard = &mut muted_at(4);
    assert!(!creates(shard, &timed(&create_channel("g", "open", BOB), NOW)));
    let same = timed(&set_heading(None, Some(BOB), Some(""), None), NOW);
    assert!(matches!(shard.reply(&same), Reply::Profile(_)));
}
