//! Fences on the management plane: the permissions for kicks and mutes, the ledger records that they leave,
//! and the shards that get an outbox record.

use throng_protocol::cluster::sanctions::Note;
use throng_protocol::code::Code;
use throng_protocol::ids::{ShardId, UserNumber};
use throng_protocol::model::{Fence, FenceKind, Permissions};
use throng_protocol::placement::Plane;
use throng_state::command::ManagementCommand;
use throng_state::outbox::Delivery;
use throng_state::query::{self, MemberStatus};
use throng_state::record::{GroupRecord, OutboxRecord, OutgoingRecord};
use throng_state::testing::MapView;
use throng_state::{Command, Effect, keys};

use crate::support::*;

const OTHER: ShardId = ShardId(102);

/// Group `g` of user 1 with members 1 to 3 at version 3, and no channels.
fn members() -> MapView {
    let mut shard = MapView::new(Plane::Management);
    shard.reply(&create_group("g", 1));
    for number in 2..=3 {
        shard.reply(&join("g", number));
    }
    shard
}

/// [`members`] with a channel on each of two shards, at version 5.
fn two_shards() -> MapView {
    let mut shard = members();
    for (target, name) in [(MESSAGE, "c"), (OTHER, "d")] {
        shard.reply(&create_channel_on(target, name, Some(1)));
    }
    shard
}

#[test]
fn a_kick_ends_the_membership_and_sends_one_fence_to_each_shard_with_channels() {
    let mut shard = two_shards();
    // A second channel on the same shard causes no second fence record.
    shard.reply(&create_channel_on(MESSAGE, "e", Some(1)));
    let fence = fence(7, 2, FenceKind::Kick);
    assert_eq!(
        shard.run(&kick("g", 2, Some(1))),
        (
            fenced(7, true, &[(MESSAGE, 3), (OTHER, 2)]),
            vec![
                Effect::Delete {
                    key: keys::member(&app(), &group("g"), UserNumber(2))
                },
                Effect::Delete {
                    key: keys::member_roles(&app(), &group("g"), UserNumber(2))
                },
                put(
                    keys::group(&app(), &group("g")),
                    &GroupRecord {
                        fenced: 7,
                        ..group_record(7, 2, 3)
                    }
                ),
                put(keys::ledger(&app(), &group("g"), UserNumber(2)), &ledger(2, 7, 7)),
                put(
                    keys::outgoing(MESSAGE, 3),
                    &OutgoingRecord {
                        delivery: fence.clone()
                    }
                ),
                put(keys::outbox(MESSAGE), &OutboxRecord { last: 3, acked: 0 }),
                Effect::Outbox(outgoing(MESSAGE, 3)),
                put(keys::outgoing(OTHER, 2), &OutgoingRecord { delivery: fence }),
                put(keys::outbox(OTHER), &OutboxRecord { last: 2, acked: 0 }),
                Effect::Outbox(outgoing(OTHER, 2)),
            ]
        )
    );
    assert_eq!(standing(&shard, 2), MemberStatus::NotMember { version: 7 });
}

#[test]
fn a_retried_kick_gets_the_same_version_until_the_user_rejoins() {
    let mut shard = two_shards();
    let first = shard.reply(&kick("g", 2, Some(1)));
    assert_eq!(first, fenced(6, true, &[(MESSAGE, 2), (OTHER, 2)]));
    unchanged(&mut shard, &kick("g", 2, Some(1)), &fenced(6, false, &[]));
    unchanged(&mut shard, &kick("g", 2, None), &fenced(6, false, &[]));
    shard.reply(&join("g", 3));
    unchanged(&mut shard, &kick("g", 2, None), &fenced(6, false, &[]));
    // After a rejoin and a voluntary leave, a kick no longer counts as a retry.
    assert_eq!(shard.reply(&join("g", 2)), membership(7, true));
    assert_eq!(shard.reply(&leave("g", 2)), membership(8, true));
    refused(&mut shard, &kick("g", 2, None), Code::NotMember);
    // The user rejoins, is muted, and is kicked again.
    shard.reply(&join("g", 2));
    shard.reply(&mute("g", 2, NOW, None));
    assert_eq!(
        shard.reply(&kick("g", 2, None)),
        fenced(11, true, &[(MESSAGE, 5), (OTHER, 5)])
    );
    unchanged(&mut shard, &kick("g", 2, None), &fenced(11, false, &[]));
}

#[test]
fn the_records_a_repeated_kick_waits_for_are_found_until_they_are_acknowledged() {
    let mut shard = two_shards();
    shard.reply(&kick("g", 3, None));
    shard.reply(&kick("g", 2, None));
    let waits = |shard: &MapView, version| {
        let waits = query::fence_waits(shard, &app(), &group("g"), version).expect("readable");
        waits
            .iter()
            .map(|wait| (wait.target, wait.number))
            .collect::<Vec<_>>()
    };
    assert_eq!(waits(&shard, 6), [(MESSAGE, 2), (OTHER, 2)]);
    assert_eq!(waits(&shard, 7), [(MESSAGE, 3), (OTHER, 3)]);
    shard.reply(&acked(2));
    assert_eq!(waits(&shard, 6), [(OTHER, 2)]);
    assert_eq!(waits(&shard, 7), [(MESSAGE, 3), (OTHER, 3)]);
    assert_eq!(query::outbox_acked(&shard, MESSAGE).unwrap(), 2);
    assert_eq!(query::outbox_acked(&shard, OTHER).unwrap(), 0);
    shard.reply(&acked(3));
    assert_eq!(waits(&shard, 7), [(OTHER, 3)]);
    assert_eq!(waits(&shard, 8), [(OTHER, 3)], "it waits for earlier fences");
    assert_eq!(waits(&shard, 5), []);
    let late = |shards: &[ShardId]| query::channels_on(&shard, &app(), &group("g"), shards).unwrap();
    assert_eq!(late(&[OTHER]), [(channel("d"), false)]);
    assert_eq!(
        late(&[MESSAGE, OTHER]),
        [(channel("c"), false), (channel("d"), false)]
    );
    assert_eq!(late(&[ShardId(7)]), []);
}

#[test]
fn by_default_only_the_creator_and_the_app_revoke_and_only_the_app_the_creator() {
    for command in [kick, |name: &str, number, by| mute(name, number, NOW, by)] {
        let mut shard = two_shards();
        refused(&mut shard, &command("h", 2, Some(1)), Code::GroupUnknown);
        refused(&mut shard, &command("g", 2, Some(3)), Code::Forbidden);
        refused(&mut shard, &command("g", 2, Some(2)), Code::Forbidden);
        refused(&mut shard, &command("g", 1, Some(1)), Code::Forbidden);
        refused(&mut shard, &command("g", 4, None), Code::NotMember);
        assert_eq!(decides(&mut shard, &command("g", 2, Some(1))), 6);
        assert_eq!(decides(&mut shard, &command("g", 3, None)), 7);
        assert_eq!(decides(&mut shard, &command("g", 1, None)), 8);
    }
}

#[test]
fn a_kick_for_one_membership_does_not_affect_the_next() {
    let mut shard = two_shards();
    let since = |shard: &MapView| match standing(shard, 2) {
        MemberStatus::Member { since, .. } => since,
        other => panic!("{other:?}"),
    };
    let first = since(&shard);
    refused(
        &mut shard,
        &kick_since("g", 2, None, Some(first + 1)),
        Code::NotMember,
    );
    assert_eq!(decides(&mut shard, &kick_since("g", 2, None, Some(first))), 6);
    unchanged(
        &mut shard,
        &kick_since("g", 2, None, Some(first)),
        &fenced(6, false, &[]),
    );
    shard.reply(&join("g", 2));
    unchanged(
        &mut shard,
        &kick_since("g", 2, None, Some(first)),
        &fenced(6, false, &[]),
    );
    let second = since(&shard);
    assert_eq!(decides(&mut shard, &kick_since("g", 2, None, Some(second))), 8);
    // A membership that ended by leaving does not count as kicked.
    shard.reply(&join("g", 2));
    let third = since(&shard);
    shard.reply(&leave("g", 2));
    refused(
        &mut shard,
        &kick_since("g", 2, None, Some(third)),
        Code::NotMember,
    );
}

#[test]
fn a_name_that_does_not_match_the_user_number_is_not_a_member() {
    let of_another = |name: u64| {
        Command::Management(ManagementCommand::Kick {
            app: app(),
            group: group("g"),
            user: user(name),
            number: UserNumber(2),
            by: None,
            since: None,
            proposed_ms: NOW,
            note: Note::default(),
        })
    };
    let mut shard = two_shards();
    refused(&mut shard, &of_another(3), Code::NotMember);
    shard.reply(&of_another(2));
    refused(&mut shard, &of_another(3), Code::NotMember);
    unchanged(&mut shard, &of_another(2), &fenced(6, false, &[]));
    let muted = Command::Management(ManagementCommand::Mute {
        app: app(),
        group: group("g"),
        user: user(2),
        number: UserNumber(3),
        until_ms: NOW,
        by: None,
        proposed_ms: NOW,
        note: Note::default(),
    });
    refused(&mut shard, &muted, Code::NotMember);
}

#[test]
fn leaving_sends_a_fence_to_each_shard_like_a_kick() {
    let mut shard = two_shards();
    assert_eq!(shard.reply(&leave("g", 2)), membership(6, true));
    for target in [MESSAGE, OTHER] {
        assert_eq!(deliveries(&shard, target)[1..], [fence(6, 2, FenceKind::Left)]);
    }
    unchanged(&mut shard, &leave("g", 2), &membership(6, false));
}

#[test]
fn a_mute_outlives_the_membership_and_ends_without_a_fence() {
    let mut shard = two_shards();
    assert_eq!(
        shard.reply(&mute("g", 2, NOW + 5, Some(1))),
        fenced(6, true, &[(MESSAGE, 2), (OTHER, 2)])
    );
    assert_eq!(deliveries(&shard, MESSAGE)[1..], [fence(6, 2, FenceKind::Mute)]);
    let member = |version, since, fenced, muted_until| MemberStatus::Member {
        limits: Default::default(),
        allowed_reactions: None,
        roles: Vec::new(),
        user_groups: Vec::new(),
        version,
        since,
        name: user(2),
        fenced,
        muted_until,
        permissions: Permissions::EVERYONE,
    };
    assert_eq!(standing(&shard, 2), member(6, 2, 6, NOW + 5));
    unchanged(&mut shard, &mute("g", 2, NOW + 5, None), &fenced(6, false, &[]));
    shard.reply(&leave("g", 2));
    refused(&mut shard, &mute("g", 2, 0, None), Code::NotMember);
    shard.reply(&join("g", 2));
    assert_eq!(standing(&shard, 2), member(8, 8, 7, NOW + 5));
    assert_eq!(shard.reply(&mute("g", 2, 0, None)), fenced(9, true, &[]));
    assert_eq!(
        deliveries(&shard, MESSAGE).len(),
        3,
        "an unmute sent an outbox record"
    );
    assert_eq!(standing(&shard, 2), member(9, 8, 7, 0));
    unchanged(&mut shard, &mute("g", 2, 0, None), &fenced(9, false, &[]));
    // Unmuting a user who was never muted changes nothing.
    unchanged(&mut shard, &mute("g", 3, 0, None), &fenced(9, false, &[]));
}

#[test]
fn revocations_are_refused_while_the_outbox_to_any_shard_is_full() {
    let mut shard = two_shards();
    shard.reply(&mute("g", 3, NOW, None));
    fill_outbox(&mut shard, OTHER, 0);
    for command in [kick("g", 2, None), leave("g", 2), mute("g", 2, NOW, None)] {
        refused(&mut shard, &command, Code::Unavailable);
    }
    // An unmute succeeds, because it needs no outbox record.
    assert_eq!(shard.reply(&mute("g", 3, 0, None)), fenced(7, true, &[]));
    fill_outbox(&mut shard, OTHER, 1);
    decides(&mut shard, &kick("g", 2, None));
}

#[test]
fn a_shard_that_gets_its_first_channel_later_receives_the_last_fence_as_a_floor() {
    let mut shard = members();
    let floor = |shard: &MapView, target| match deliveries(shard, target).last() {
        Some(Delivery::OpenChannel { floor, .. }) => *floor,
        other => panic!("{other:?}"),
    };
    assert_eq!(shard.reply(&kick("g", 2, None)), fenced(4, true, &[]));
    shard.reply(&join("g", 4));
    shard.reply(&create_channel_on(MESSAGE, "c", Some(1)));
    assert_eq!(floor(&shard, MESSAGE), 4);
    shard.reply(&leave("g", 4));
    // That shard has received the fence itself, so it needs no floor.
    shard.reply(&create_channel_on(MESSAGE, "d", Some(1)));
    assert_eq!(floor(&shard, MESSAGE), 0);
    assert_eq!(deliveries(&shard, OTHER), []);
    shard.reply(&create_channel_on(OTHER, "e", Some(1)));
    assert_eq!(floor(&shard, OTHER), 7);
}

#[test]
fn fences_go_only_to_the_shards_of_their_own_group() {
    let mut shard = two_shards();
    shard.reply(&create_group("gg", 1));
    shard.reply(&join("gg", 2));
    assert_eq!(shard.reply(&kick("gg", 2, None)), fenced(3, true, &[]));
    assert!(matches!(
        standing(&shard, 2),
        MemberStatus::Member { fenced: 0, .. }
    ));
    let kicked = Fence {
        version: 6,
        number: UserNumber(2),
        kind: FenceKind::Kick,
    };
    shard.reply(&kick("g", 2, None));
    assert!(matches!(&deliveries(&shard, OTHER)[1], Delivery::Fence { fence, .. } if *fence == kicked));
}
