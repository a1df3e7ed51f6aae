//! Join policies, the hand-over of a group, and invitations.

use throng_protocol::cluster::events::{EventFilter, EventStart};
use throng_protocol::cluster::invitations::JoinPolicy::{self, Invitation, Locked, Open};
use throng_protocol::cluster::invitations::{GroupPreview, InvitationInfo, InvitationReply, InvitationTerms};
use throng_protocol::code::Code;
use throng_protocol::ids::{GroupRef, ShardId, UserNumber};
use throng_protocol::limits::{INVITATION_LIFETIME_S_MAX, INVITATIONS_MAX, MEMBER_INVITATIONS_MAX};
use throng_protocol::model::{AccessChange, FenceKind, Permissions};
use throng_protocol::placement::{META_SHARD, Plane};
use throng_state::command::{JoinChange, JoinCommand, ManagementCommand};
use throng_state::erasure::Task;
use throng_state::testing::MapView;
use throng_state::{Command, Reply, Verdict, query};

use crate::events::caused;
use crate::support::*;
use crate::{bans, capped, direct, events, rebuild, recovery};

/// The end of an [`invite`].
const END: u64 = NOW + 60_000;

/// A command for group `g`.
pub fn command(change: JoinChange) -> Command {
    let command = JoinCommand {
        app: app(),
        group: group("g"),
        proposed_ms: NOW,
        change,
    };
    Command::Management(ManagementCommand::Joins(Box::new(command)))
}

/// Redirects a [`command`] to another group or time.
fn moved(name: &str, proposed_ms: u64, mut command: Command) -> Command {
    if let Command::Management(ManagementCommand::Joins(joins)) = &mut command {
        (joins.group, joins.proposed_ms) = (group(name), proposed_ms);
    }
    command
}

fn create(policy: JoinPolicy, members_max: Option<u32>, is_default: bool) -> Command {
    let (user, number) = (user(1), UserNumber(1));
    command(JoinChange::CreateGroup {
        user,
        number,
        members_max,
        policy,
        is_default,
    })
}

fn set_policy(policy: JoinPolicy, by: Option<u64>) -> Command {
    let by = by.map(UserNumber);
    command(JoinChange::SetPolicy { policy, by })
}

fn hand_over(to: u64, by: Option<u64>) -> Command {
    let (user, number, by) = (user(to), UserNumber(to), by.map(UserNumber));
    command(JoinChange::HandOver { user, number, by })
}

/// An invitation for a minute. `id` is its code and its idempotency key.
pub fn invite(id: u64, by: Option<u64>, uses_max: u32) -> Command {
    invite_with(id, by, (id, 60, uses_max))
}

fn invite_with(id: u64, by: Option<u64>, (key, lifetime_s, uses_max): (u64, u32, u32)) -> Command {
    let (code, by) = (id.to_string(), by.map(UserNumber));
    let terms = InvitationTerms {
        key,
        lifetime_s,
        uses_max,
    };
    command(JoinChange::Invite { code, terms, by })
}

fn revoke(id: u64, by: Option<u64>) -> Command {
    let (code, by) = (id.to_string(), by.map(UserNumber));
    command(JoinChange::Revoke { code, by })
}

fn accept(code: impl ToString, number: u64) -> Command {
    let (code, user, number) = (code.to_string(), user(number), UserNumber(number));
    command(JoinChange::Accept { code, user, number })
}

#[track_caller]
fn run(shard: &mut MapView, commands: &[Command]) {
    for command in commands {
        let reply = shard.reply(command);
        assert!(!matches!(reply, Reply::Refused { .. }), "{command:?}: {reply:?}");
    }
}

/// The private group `g` of its creator 1, the inviters 2 and 3, the manager 4 and the member 5, with a channel.
fn town() -> MapView {
    let mut shard = shard_at(Plane::Management, 5);
    let commands = [
        create(Invitation, None, false),
        create_channel("g", "hall", 1),
        join_all("g", &[2, 3, 4, 5]),
        put_role("host", Permissions::INVITE),
        put_role("mod", Permissions::MANAGE),
        assign(2, &["host"]),
        assign(3, &["host"]),
        assign(4, &["mod"]),
    ];
    run(&mut shard, &commands);
    shard
}

fn code_of(reply: Reply) -> Code {
    match reply {
        Reply::Refused { code, .. } => code,
        other => panic!("{other:?}"),
    }
}

/// A group's policy, and whether the member is its creator.
fn policy(shard: &MapView, name: &str, member: u64) -> Result<(JoinPolicy, bool), Code> {
    let (app, group) = (&app(), &group(name));
    let found = query::join_policy(shard, GroupRef { app, group }, UserNumber(member));
    found.expect("readable").map_err(code_of)
}

fn preview(shard: &MapView, name: &str, code: &str, holder: u64, now_ms: u64) -> Verdict<GroupPreview> {
    let (app, group, holder) = (&app(), &group(name), Some(UserNumber(holder)));
    query::preview_invitation(shard, GroupRef { app, group }, code, holder, now_ms).expect("readable")
}

/// The code and the uses of each invitation that a member, or the app, sees.
fn listed(shard: &MapView, by: Option<u64>) -> Result<Vec<(u64, u32)>, Code> {
    let (app, group) = (&app(), &group("g"));
    let found = query::invitations(shard, GroupRef { app, group }, by.map(UserNumber), NOW);
    let found = found.expect("readable").map_err(code_of)?.into_iter();
    Ok(Vec::from_iter(
        found.map(|info| (info.code.parse().expect("a number"), info.uses)),
    ))
}

/// The valid codes among 1 to 4, on which the list, the preview and the acceptance must agree.
#[track_caller]
fn valid(shard: &MapView) -> Vec<u64> {
    let codes = Vec::from_iter(
        listed(shard, None)
            .expect("a group")
            .into_iter()
            .map(|(id, _)| id),
    );
    for id in 1..=4 {
        let is_accepted = matches!(shard.clone().reply(&accept(id, 99)), Reply::Membership { .. });
        let is_shown = preview(shard, "g", &id.to_string(), 99, NOW).is_ok();
        assert_eq!([is_accepted, is_shown], [codes.contains(&id); 2], "code {id}");
    }
    codes
}

fn permissions(shard: &MapView, number: u64) -> Permissions {
    grant_now(shard, number).expect("a member").permissions
}

#[test]
fn a_group_is_private_from_its_creation() {
    for cap in [None, Some(9)] {
        let shard = &mut shard_at(Plane::Management, 5);
        let events = caused(shard, &create(Invitation, cap, false));
        assert_eq!(events, ["group.created g", "member.joined user-1"]);
        refused(shard, &join("g", 2), Code::Forbidden);
        unchanged(shard, &create(Invitation, cap, false), &group_reply(1, false));
        unchanged(shard, &create(Open, cap, false), &group_reply(1, false));
        refused(shard, &create(Locked, cap, false), Code::AlreadyExists);
        assert_eq!(policy(shard, "g", 1), Ok((Invitation, true)));
        assert_eq!(policy(shard, "g", 2), Err(Code::NotMember));
        assert_eq!(policy(shard, "h", 1), Err(Code::GroupUnknown));
    }
}

#[test]
fn an_existing_open_group_is_refused_only_to_a_caller_who_relies_on_the_policy() {
    let shard = &mut capped::shard_after(&[create_group("g", 1)]);
    raise(shard, 5);
    refused(shard, &create(Invitation, None, false), Code::AlreadyExists);
    unchanged(shard, &create(Invitation, None, true), &group_reply(1, false));
}

#[test]
fn a_manager_opens_and_closes_a_group_and_its_codes_survive() {
    let shard = &mut town();
    refused(shard, &set_policy(Open, Some(2)), Code::Forbidden);
    refused(shard, &set_policy(Open, Some(9)), Code::NotMember);
    refused(shard, &set_policy(Locked, Some(1)), Code::Forbidden);
    run(shard, &[invite(1, Some(2), 0)]);
    assert_eq!(caused(shard, &set_policy(Open, Some(4))), ["group.changed g"]);
    run(shard, &[join("g", 6), invite(2, Some(2), 0)]);
    decides(shard, &set_policy(Invitation, Some(4)));
    refused(shard, &join("g", 7), Code::Forbidden);
    assert_eq!(valid(shard), [1, 2]);
}

#[test]
fn direct_chats_and_groups_that_the_app_has_closed_are_locked() {
    const CHAT: &str = "~direct~1~2";
    let close = access(AccessChange::SetClosed { closed: true });
    let shard = &mut capped::shard_after(&[create_group("g", 1), close, direct::open([1, 2])]);
    raise(shard, 5);
    for name in ["g", CHAT] {
        assert_eq!(policy(shard, name, 1).map(|(policy, _)| policy), Ok(Locked));
        for command in [
            set_policy(Open, Some(1)),
            set_policy(Invitation, Some(1)),
            invite(1, Some(1), 0),
            invite(1, None, 0),
        ] {
            refused(shard, &moved(name, NOW, command), Code::Forbidden);
        }
    }
    for command in [set_policy(Invitation, None), hand_over(2, None)] {
        refused(shard, &moved(CHAT, NOW, command), Code::Forbidden);
    }
    run(shard, &[set_policy(Invitation, None), invite(1, Some(1), 0)]);
    assert_eq!(valid(shard), [1]);
}

#[test]
fn a_hand_over_fences_the_previous_creator_whose_retry_succeeds() {
    let shard = &mut town();
    refused(shard, &hand_over(5, Some(4)), Code::Forbidden);
    refused(shard, &hand_over(1, Some(9)), Code::NotMember);
    refused(shard, &hand_over(9, Some(1)), Code::NotMember);
    let version = decides(shard, &hand_over(5, Some(1)));
    assert_eq!(
        deliveries(shard, MESSAGE).pop(),
        Some(fence(version, 1, FenceKind::Rights))
    );
    let rights = [1, 5].map(|number| permissions(shard, number));
    assert_eq!(rights, [Permissions::EVERYONE, Permissions::ALL]);
    unchanged(shard, &hand_over(5, Some(1)), &fenced(version, false, &[]));
    refused(shard, &hand_over(1, Some(1)), Code::Forbidden);
}

#[test]
fn only_a_kick_after_the_hand_over_ends_the_creators_rights() {
    let shard = &mut town();
    for by in [Some(1), None] {
        run(shard, &[kick("g", 5, None), join_all("g", &[5])]);
        assert_eq!(permissions(shard, 5), Permissions::EVERYONE);
        refused(shard, &hand_over(5, Some(5)), Code::Forbidden);
        decides(shard, &hand_over(5, by));
        assert_eq!(permissions(shard, 5), Permissions::ALL);
    }
}

#[test]
fn only_a_new_member_spends_a_use() {
    let shard = &mut town();
    run(
        shard,
        &[set_heading(None, None, Some("Town"), None), invite(1, Some(2), 2)],
    );
    let shown = |members, is_member| {
        let title = "Town".to_owned();
        Ok(GroupPreview {
            title,
            members,
            is_member,
        })
    };
    assert_eq!(preview(shard, "g", "1", 6, NOW), shown(5, false));
    let version = group_version(shard) + 1;
    assert_eq!(shard.reply(&accept(1, 6)), membership(version, true));
    for retry in [accept(1, 6), accept("unknown", 5)] {
        unchanged(shard, &retry, &membership(version, false));
    }
    assert_eq!(preview(shard, "g", "1", 6, NOW), shown(6, true));
    assert_eq!(listed(shard, None), Ok(vec![(1, 1)]));
    assert_eq!(shard.reply(&accept(1, 7)), membership(version + 1, true));
    unchanged(shard, &accept(1, 7), &membership(version + 1, false));
    assert!(valid(shard).is_empty());
}

#[test]
fn an_invitation_expires_on_time_and_the_next_one_removes_it() {
    let shard = &mut town();
    for lifetime_s in [0, INVITATION_LIFETIME_S_MAX + 1] {
        refused(
            shard,
            &invite_with(1, None, (1, lifetime_s, 0)),
            Code::InvalidField,
        );
    }
    run(shard, &[invite(1, None, 0), moved("g", END - 1, accept(1, 6))]);
    refused(shard, &moved("g", END, accept(1, 7)), Code::Forbidden);
    run(shard, &[moved("g", END, invite(2, None, 0))]);
    assert_eq!(table_len(shard, "INVITATION"), 1);
}

#[test]
fn an_inviters_key_returns_the_first_invitation() {
    let shard = &mut town();
    let created = Reply::Invitations(Box::new(InvitationReply::Created(InvitationInfo {
        code: "1".to_owned(),
        inviter: Some(user(2)),
        created_ms: NOW,
        expires_ms: END,
        uses: 0,
        uses_max: 5,
    })));
    assert_eq!(shard.reply(&invite(1, Some(2), 5)), created);
    unchanged(
        shard,
        &moved("g", NOW + 1, invite_with(2, Some(2), (1, 60, 5))),
        &created,
    );
    refused(
        shard,
        &invite_with(2, Some(2), (1, 60, 6)),
        Code::IdempotencyConflict,
    );
    run(shard, &[invite_with(3, Some(3), (1, 60, 5))]);
    assert_eq!(valid(shard), [1, 3]);
}

#[test]
fn a_member_and_a_group_have_a_limit_of_valid_invitations() {
    let (empty, shard) = (town(), &mut town());
    let (own, all) = (MEMBER_INVITATIONS_MAX as u64, INVITATIONS_MAX as u64);
    run(shard, &Vec::from_iter((0..own).map(|id| invite(id, Some(2), 0))));
    refused(shard, &invite(all, Some(2), 0), Code::GroupLimit);
    // Each creation reads all invitations, so these are created on copies of the empty group.
    for id in own..all - 1 {
        let mut copy = empty.clone();
        copy.reply(&invite(id, None, 0));
        shard.records.extend(copy.records);
    }
    run(shard, &[invite(all - 1, Some(3), 0)]);
    refused(shard, &invite(all, None, 0), Code::GroupLimit);
    run(shard, &[revoke(0, None), invite(all, Some(2), 0)]);
}

#[test]
fn an_inviter_sees_and_revokes_their_own_invitations_and_a_manager_all() {
    let shard = &mut town();
    run(
        shard,
        &[invite(1, Some(2), 0), invite(2, Some(3), 0), invite(3, None, 0)],
    );
    assert_eq!(listed(shard, Some(2)), Ok(vec![(1, 0)]));
    assert_eq!(listed(shard, Some(4)), Ok(vec![(1, 0), (2, 0), (3, 0)]));
    refused(shard, &invite(4, Some(4), 0), Code::Forbidden);
    for (by, code) in [(Some(5), Code::Forbidden), (Some(9), Code::NotMember)] {
        assert_eq!(listed(shard, by), Err(code));
        refused(shard, &invite(4, by, 0), code);
        refused(shard, &revoke(1, by), code);
    }
    let revoked = |existed| Reply::Invitations(Box::new(InvitationReply::Revoked { existed }));
    for invisible in [2, 3, 4] {
        unchanged(shard, &revoke(invisible, Some(2)), &revoked(false));
    }
    assert_eq!(shard.reply(&revoke(1, Some(2))), revoked(true));
    assert_eq!(shard.reply(&revoke(3, Some(4))), revoked(true));
    assert_eq!(valid(shard), [2]);
}

#[test]
fn every_invalid_code_gets_the_same_refusal() {
    let shard = &mut town();
    run(
        shard,
        &[invite(1, None, 0), invite(2, None, 1), invite(3, None, 0)],
    );
    run(shard, &[accept(2, 6), revoke(3, None), create_group("other", 1)]);
    // A ban must not reveal the group either.
    run(shard, &[bans::ban_at(NOW, bans::terms(&[9], None))]);
    let (expected, long) = (shard.reply(&accept(4, 8)), "1".repeat(1_000));
    assert!(is_refused(&expected, Code::Forbidden));
    let of_g = ["2", "3", "4", "", "1\0", &long].map(|code| ("g", code, NOW));
    let others = [("g", "1", END), ("other", "1", NOW), ("missing", "1", NOW)];
    for (name, code, now_ms) in of_g.into_iter().chain(others) {
        unchanged(shard, &moved(name, now_ms, accept(code, 9)), &expected);
        assert_eq!(preview(shard, name, code, 9, now_ms), Err(expected.clone()));
    }
}

#[test]
fn a_valid_code_overrides_no_ban_later_kick_or_cap() {
    let shard = &mut town();
    run(
        shard,
        &[invite(1, None, 0), kick("g", 5, None), invite(2, None, 0)],
    );
    run(shard, &[bans::ban_at(NOW, bans::terms(&[9], None))]);
    for (number, reason) in [(5, "removed"), (9, "banned")] {
        let refusal = preview(shard, "g", "1", number, NOW).expect_err("refused");
        assert!(matches!(&refusal, Reply::Refused { code: Code::Forbidden, text } if text.contains(reason)));
        unchanged(shard, &accept(1, number), &refusal);
    }
    run(shard, &[capped::set_cap("g", Some(5)), accept(2, 5)]);
    refused(shard, &accept(2, 6), Code::GroupLimit);
    run(shard, &[leave("g", 4), accept(1, 4)]);
}

#[test]
fn an_invitation_ends_for_good_with_its_inviters_right_or_a_lock() {
    let (host, rehire) = (put_role("host", Permissions::INVITE), assign(2, &["host"]));
    let rejoin = vec![join_all("g", &[2]), rehire.clone()];
    let lock = access(AccessChange::SetClosed { closed: true });
    for (end, undo, left) in [
        (assign(2, &["mod"]), vec![rehire.clone()], &[1, 3, 4][..]),
        (put_role("host", Permissions::SEND), vec![host.clone()], &[1, 4]),
        (remove_role("host"), vec![host, rehire], &[1, 4]),
        (leave("g", 2), rejoin.clone(), &[1, 3, 4]),
        (kick("g", 2, None), rejoin, &[1, 3, 4]),
        (erase(Task::Mark, 2), vec![], &[1, 3, 4]),
        (hand_over(5, Some(1)), vec![hand_over(1, Some(5))], &[2, 3, 4]),
        (lock, vec![set_policy(Invitation, None)], &[]),
        // The right stays if it has another source.
        (hand_over(2, Some(1)), vec![assign(2, &[])], &[2, 3, 4]),
    ] {
        let shard = &mut town();
        run(
            shard,
            &[1, 2, 3, 4].map(|id| invite(id, Some(id).filter(|id| *id < 4), 0)),
        );
        run(shard, std::slice::from_ref(&end));
        assert_eq!(valid(shard), left, "{end:?}");
        run(shard, &undo);
        assert_eq!(valid(shard), left, "{end:?} was undone");
    }
}

#[test]
fn both_recoveries_end_all_invitations() {
    let (mut meta, mut offline) = (MapView::new(Plane::Meta), shard_at(Plane::Management, 5));
    meta.reply(&bootstrap(1));
    run(
        &mut offline,
        &[
            create(Invitation, None, false),
            invite(1, Some(1), 0),
            invite(2, None, 0),
        ],
    );
    let mut online = offline.clone();
    rebuild::rebuild(&mut [(META_SHARD, &mut meta), (ShardId(1), &mut offline)]);
    recovery::recover(&mut online, MANAGEMENT);
    for shard in [&mut offline, &mut online] {
        run(shard, &[invite(3, None, 0)]);
        assert_eq!(valid(shard), [3]);
    }
}

#[test]
fn a_muted_member_cannot_invite_set_the_policy_or_hand_over() {
    let shard = &mut town();
    run(shard, &[invite(1, Some(1), 0), mute("g", 1, END, None)]);
    let timed = |command: Command| command.with_time(ClusterVersion::V5, || NOW).unwrap_or(command);
    for command in [
        invite(2, Some(1), 0),
        set_policy(Open, Some(1)),
        hand_over(2, Some(1)),
    ] {
        refused(shard, &timed(command), Code::Muted);
    }
    run(shard, &[accept(1, 6), revoke(1, Some(1))].map(timed));
}

#[test]
fn the_event_of_a_join_names_the_inviter() {
    for inviter in [Some(2), None] {
        let shard = &mut town();
        run(shard, &[invite(1, inviter, 1)]);
        assert_eq!(caused(shard, &accept(1, 6)), ["member.joined user-6"]);
        let event = events::all(shard, EventStart::Time(0), &EventFilter::default(), 9).remove(0);
        let expected = inviter.map(|number| (user(number), UserNumber(number)));
        assert_eq!(event.attribution.and_then(|found| found.by), expected);
    }
}
