//! Bulk removal, and a group's share of an outbox.

use throng_protocol::code::Code;
use throng_protocol::ids::UserNumber;
use throng_protocol::model::Permissions;
use throng_protocol::placement::{META_SHARD, Plane};
use throng_state::erasure::Task;
use throng_state::limits::{OUTBOX_GROUP_MAX, OUTBOX_GROUP_RESERVE};
use throng_state::record::{OutboxShareRecord, read};
use throng_state::testing::MapView;
use throng_state::{Command, Reply, keys, query};

use crate::rebuild::rebuild;
use crate::support::*;

/// The records that kicks in one group may have pending.
const QUOTA: u64 = OUTBOX_GROUP_MAX - OUTBOX_GROUP_RESERVE;

fn removed(shard: &mut MapView, command: &Command) -> u32 {
    match shard.reply(command) {
        Reply::Removed { removed, .. } => removed,
        other => panic!("{other:?}"),
    }
}

/// The groups `g` of users 1 to `members` and `other` of users 1 and 2, each with a channel, and an empty outbox.
fn town(level: u16, members: u64) -> MapView {
    let mut shard = shard_at(Plane::Management, level);
    for name in ["g", "other"] {
        shard.reply(&create_group(name, 1));
        shard.reply(&create_channel(name, "hall", 1));
        shard.reply(&join(name, 2));
    }
    for numbers in (3..=members).collect::<Vec<_>>().chunks(500) {
        shard.reply(&join_all("g", numbers));
    }
    shard.reply(&acked(2));
    shard
}

/// The pending records that count towards the quota of `g`.
fn share(shard: &MapView) -> Option<u64> {
    let key = keys::outbox_share(&app(), &group("g"), MESSAGE);
    let share = read::<OutboxShareRecord>(shard, &key).expect("readable");
    share.map(|share| share.pending)
}

#[test]
fn a_bulk_removal_has_the_effects_of_single_kicks_and_a_repeat_has_none() {
    let mut bulk = town(3, 5);
    for command in [
        put_role("mod", Permissions::KICK),
        assign(2, &["mod"]),
        put_user_group("staff"),
        fill("staff", &[2, 3, 5]),
    ] {
        decides(&mut bulk, &command);
    }
    let mut single = bulk.clone();
    let runs = [3, 1, 2].map(|number| single.run(&kick("g", number, None)));
    let Reply::Fenced { version, sent, .. } = runs[2].0.clone() else {
        panic!("{runs:?}")
    };
    let effects: Vec<_> = runs.into_iter().flat_map(|(_, effects)| effects).collect();
    let reply = |removed, sent| Reply::Removed {
        removed,
        version,
        sent,
    };
    let command = remove(&[3, 9, 1, 3, 2], None);
    assert_eq!(bulk.run(&command), (reply(3, sent), effects));
    unchanged(&mut bulk, &command, &reply(0, Vec::new()));
    refused(&mut bulk, &remove(&[4; 501], None), Code::InvalidField);
}

#[test]
fn a_cutoff_spares_earlier_members_and_those_without_a_join_time() {
    let mut shard = town(1, 2);
    shard.reply(&Command::Raise { level: 3 });
    shard.reply(&join("g", 3));
    shard.reply(&proposed_at(NOW + 1, join("g", 4)));
    let times = |shard: &MapView| -> Vec<u64> {
        let members = query::members(shard, &app(), &group("g"), UserNumber(0), 9).expect("readable");
        members.iter().map(|member| member.joined_at_ms).collect()
    };
    assert_eq!(times(&shard), [0, 0, NOW, NOW + 1]);
    assert_eq!(removed(&mut shard, &remove(&[1, 2, 3, 4], Some(NOW))), 1);
    assert_eq!(times(&shard), [0, 0, NOW]);
    assert_eq!(removed(&mut shard, &remove(&[1, 2, 3, 4], Some(0))), 1);
    assert_eq!(times(&shard), [0, 0]);
}

#[test]
fn a_group_takes_at_most_half_of_an_outbox_and_can_still_be_erased_from_and_deleted() {
    let mut shard = town(3, QUOTA + 3);
    for numbers in (5..=QUOTA + 3).collect::<Vec<_>>().chunks(500) {
        removed(&mut shard, &remove(numbers, None));
    }
    refused(&mut shard, &remove(&[3, 4], None), Code::Unavailable);
    decides(&mut shard, &kick("g", 4, None));
    assert_eq!(share(&shard), Some(QUOTA));
    for command in [
        kick("g", 3, None),
        leave("g", 3),
        archive("hall", true),
        create_channel("g", "new", 1),
    ] {
        refused(&mut shard, &command, Code::Unavailable);
    }
    decides(&mut shard, &kick("other", 2, None));

    let erase = erase(Task::Leave, 3);
    assert_eq!(shard.reply(&erase), Reply::Erased { next: None });
    decides(&mut shard, &delete_group(1));
    assert_eq!(share(&shard), Some(QUOTA + 2));

    let last = query::outboxes(&shard, 1).expect("readable")[0].last;
    while shard.reply(&acked(last)) != (Reply::OutboxAcked { through: last }) {
        assert!(share(&shard).is_some());
    }
    assert_eq!(share(&shard), None);
}

#[test]
fn records_from_before_an_upgrade_or_a_recovery_are_not_counted() {
    let mut shard = town(2, QUOTA + 9);
    for number in 9..=QUOTA + 9 {
        decides(&mut shard, &kick("g", number, None));
    }
    assert_eq!(share(&shard), None);
    shard.reply(&Command::Raise { level: 3 });
    assert_eq!(removed(&mut shard, &remove(&[2, 3], None)), 2);
    let last = query::outboxes(&shard, 1).expect("readable")[0].last;
    while shard.reply(&acked(last - 1)) != (Reply::OutboxAcked { through: last - 1 }) {
        assert_eq!(share(&shard), Some(2));
    }
    assert_eq!(share(&shard), Some(1));

    let mut meta = MapView::new(Plane::Meta);
    meta.reply(&bootstrap(1));
    rebuild(&mut [(META_SHARD, &mut meta), (MANAGEMENT, &mut shard)]);
    assert_eq!(share(&shard), None);
}
