//! Capped groups on a management shard: the cap, the membership indexes, and the roster in the outbox.

use throng_protocol::cluster::{CAPPED_CHANNELS_MAX, Selection};
use throng_protocol::code::Code;
use throng_protocol::ids::UserNumber;
use throng_protocol::model::Permissions;
use throng_protocol::notify::NotifyLevel;
use throng_protocol::placement::Plane;
use throng_state::command::{CappedChange, CappedCommand, ManagementCommand};
use throng_state::outbox::{Delivery, RosterChange, RosterMember};
use throng_state::testing::MapView;
use throng_state::{Command, Reply, keys, query};

use crate::direct::open;
use crate::support::*;

pub fn command(name: &str, change: CappedChange) -> Command {
    let (app, group) = (app(), group(name));
    Command::Management(ManagementCommand::Capped(CappedCommand { app, group, change }))
}

/// A capped group of user 1.
pub fn create_capped(name: &str, members_max: u32) -> Command {
    let (user, number) = (user(1), UserNumber(1));
    command(
        name,
        CappedChange::Create {
            user,
            number,
            members_max,
        },
    )
}

pub fn set_cap(name: &str, members_max: Option<u32>) -> Command {
    command(name, CappedChange::SetCap(members_max))
}

/// A management shard at level 3 after some commands.
pub fn shard_after(commands: &[Command]) -> MapView {
    let mut shard = shard_at(Plane::Management, 3);
    for command in commands {
        sent(&mut shard, command);
    }
    shard
}

/// Runs a command that must succeed, and drains the outbox. A member is shown as `number/count of badges`.
pub fn sent(shard: &mut MapView, command: &Command) -> String {
    let reply = shard.reply(command);
    assert!(!matches!(reply, Reply::Refused { .. }), "{reply:?}");
    let pending = query::outbox_pending(shard, MESSAGE, 0, 1_000).expect("readable");
    if let Some(last) = pending.last() {
        shard.reply(&acked(last.number));
    }
    let shown: Vec<_> = pending.iter().map(|record| show(&record.delivery)).collect();
    shown.join(", ")
}

fn show(delivery: &Delivery) -> String {
    let list = |members: &[RosterMember]| {
        let show = |member: &RosterMember| format!("{}/{}", member.number.0, member.badges.len());
        members.iter().map(show).collect::<Vec<_>>().join(" ")
    };
    let variant = |debug: String| debug.chars().take_while(char::is_ascii_alphabetic).collect();
    match delivery {
        Delivery::Roster(update) => match &update.change {
            RosterChange::Cap { members, channels } => format!("Cap {} in {}", list(members), channels.len()),
            RosterChange::Put(members) => format!("Put {}", list(members)),
            other => variant(format!("{other:?}")),
        },
        Delivery::Fence { fence, .. } => format!("{:?} {}", fence.kind, fence.number.0),
        other => variant(format!("{other:?}")),
    }
}

/// The selected groups of a user, read in pages of two.
pub fn groups(shard: &MapView, number: u64, select: &Selection) -> String {
    let mut all = Vec::new();
    loop {
        let page = query::memberships(shard, &app(), UserNumber(number), select, all.last(), 2).present();
        if page.is_empty() {
            return all.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ");
        }
        all.extend(page.into_iter().map(|(group, _)| group));
    }
}

fn set_title() -> Command {
    set_heading(None, None, Some("Crew"), None)
}

#[test]
fn the_cap_bounds_members_and_channels() {
    let shard = &mut shard_after(&[create_capped("g", 3), join("g", 2)]);
    for wrong in [0, 501, u32::MAX] {
        refused(shard, &create_capped("h", wrong), Code::InvalidField);
        refused(shard, &set_cap("g", Some(wrong)), Code::InvalidField);
    }
    refused(shard, &set_cap("h", None), Code::GroupUnknown);
    refused(shard, &join_all("g", &[3, 4]), Code::GroupLimit);
    assert_eq!(
        shard.reply(&join_all("g", &[2, 3, 3])),
        Reply::Joined { joined: 1 }
    );
    refused(shard, &join("g", 4), Code::GroupLimit);
    sent(shard, &join("g", 3));
    refused(shard, &set_cap("g", Some(2)), Code::GroupLimit);
    unchanged(shard, &set_cap("g", Some(3)), &Reply::Done);

    for number in 0..CAPPED_CHANNELS_MAX {
        sent(shard, &create_channel("g", &number.to_string(), 1));
    }
    refused(shard, &create_channel("g", "more", 1), Code::GroupLimit);
    sent(shard, &set_cap("g", None));
    sent(shard, &join_all("g", &Vec::from_iter(4..=501)));
    refused(shard, &set_cap("g", Some(500)), Code::GroupLimit);
    sent(shard, &leave("g", 2));
    assert_eq!(sent(shard, &set_cap("g", Some(500))).matches('/').count(), 500);
    sent(shard, &set_cap("g", None));
    sent(shard, &create_channel("g", "more", 1));
    refused(shard, &set_cap("g", Some(500)), Code::GroupLimit);
}

#[test]
fn every_change_reaches_the_roster_before_its_fence() {
    let shard = &mut shard_after(&[
        create_capped("g", 9),
        put_role("mod", Permissions::KICK),
        put_user_group("staff"),
    ]);
    let default = set_notify_default(None, None, Some(NotifyLevel::Named));
    for (command, expected) in [
        (join("g", 2), ""),
        (create_private("g", "c", true), "Cap 1/0 2/0 in 0, OpenChannel"),
        (create_channel("g", "d", 1), "OpenChannel"),
        (join("g", 3), "Put 3/0"),
        (join("g", 3), ""),
        (join_all("g", &[3, 4, 5]), "Put 4/0 5/0"),
        (assign(2, &["mod"]), "Put 2/1"),
        (fill("staff", &[2, 3]), "Put 2/2 3/1"),
        (assign(2, &[]), "Put 2/1, Access 2"),
        (take_out("staff", 3), "Put 3/0, Access 3"),
        (let_in("c", &[3]), "LetIn"),
        (remove_role("mod"), "Revoke, Access 0"),
        (remove_user_group("staff"), "Revoke, Access 0"),
        (set_title(), "Touch"),
        (set_title(), ""),
        (default, "Touch"),
        (leave("g", 3), "Left 3"),
        (kick("g", 4, None), "Kick 4"),
        (remove(&[5], None), "Kick 5"),
        (set_cap("g", Some(5)), ""),
        (set_cap("g", None), "Uncap"),
        (join("g", 6), ""),
        (set_cap("g", Some(5)), "Cap 1/0 2/0 6/0 in 2"),
        (delete_group(1), "DeleteGroup"),
        (create_capped("g", 2), "Cap 1/0 in 0"),
        (create_channel("g", "d", 1), "OpenChannel"),
    ] {
        assert_eq!(sent(shard, &command), expected, "{command:?}");
    }
    assert_eq!(groups(shard, 2, &Selection::All), "");
    assert!(
        !shard
            .records
            .contains_key(&keys::outbox_share(&app(), &group("g"), MESSAGE))
    );
}

#[test]
fn a_change_that_does_not_fit_into_the_outbox_has_no_effect() {
    let shard = &mut shard_after(&[
        create_capped("g", 9),
        create_private("g", "c", true),
        put_role("mod", Permissions::KICK),
        assign(1, &["mod"]),
    ]);
    fill_outbox(shard, MESSAGE, 1);
    for needs_two in [assign(1, &[]), open([1, 2])] {
        refused(shard, &needs_two, Code::Unavailable);
    }
    shard.reply(&join("g", 2));
    for command in [join("g", 3), set_cap("g", None), set_title()] {
        refused(shard, &command, Code::Unavailable);
    }
}

#[test]
fn memberships_are_selected_by_kind_or_name_and_keep_their_join_time() {
    let shard = &mut shard_after(&[
        create_capped("a", 2),
        create_group("b", 1),
        create_group("c", 2),
        create_group("é", 1),
        open([1, 2]),
        join("a", 2),
    ]);
    let named = Selection::Named(["a", "c", "none", "~direct~1~2", "é"].map(group).into());
    for (select, expected) in [
        (Selection::All, "a b ~direct~1~2 é"),
        (Selection::Super, "b é"),
        (Selection::NoDirect, "a b é"),
        (named, "a ~direct~1~2 é"),
    ] {
        assert_eq!(groups(shard, 1, &select), expected);
    }
    for (cap, expected) in [(None, "a c"), (Some(2), "c")] {
        sent(shard, &set_cap("a", cap));
        assert_eq!(groups(shard, 2, &Selection::Super), expected);
        assert_eq!(groups(shard, 2, &Selection::NoDirect), "a c");
        let since = query::member_since(shard, &app(), &group("a"), UserNumber(2));
        assert_eq!(since.expect("readable"), Some(NOW));
    }
}
