//! Shard recovery: a shard goes back to an earlier state, and is reconciled with one that did not.

use bytes::Bytes;
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelNumber, Epoch, Seq, ShardId, UserNumber};
use throng_protocol::model::StoredQuote;
use throng_protocol::placement::{ClusterMap, Plane};
use throng_state::erasure::Task;
use throng_state::outbox::Delivery;
use throng_state::query::{self, GrantCheck};
use throng_state::record::{LogRecord, read};
use throng_state::recovery::{self, Resync, Scan, Step};
use throng_state::testing::MapView;
use throng_state::{Command, Effect, Reply, keys};

use crate::devices::{self, SHARDS, Sessions};
use crate::direct::set_block;
use crate::support::*;

const TICK: u32 = 1_000;

/// The channels `a`, `b` and `c` of group `g`.
const NUMBERS: [ChannelNumber; 3] = [
    ChannelNumber(3 << 40 | 1),
    ChannelNumber(3 << 40 | 2),
    ChannelNumber(3 << 40 | 3),
];

fn step(shard: &mut MapView, step: Step) -> Reply {
    shard.reply(&Command::Recovery(Box::new(step)))
}

fn scan(shard: &mut MapView, scan: Scan) {
    let cursor = Bytes::new();
    assert_eq!(step(shard, Step::Scan { scan, cursor }), Reply::Scanned(None));
}

/// The first recovery of a shard has the tick [`TICK`].
pub fn recover(shard: &mut MapView, id: ShardId) {
    let map = ClusterMap::initial(Vec::new(), (3, 1, 3), 1);
    let previous = recovery::progress(shard).expect("readable");
    for effect in recovery::begin(&map, id, shard.plane, previous.tick + TICK, previous) {
        let Effect::Put { key, value } = effect else {
            panic!("{effect:?}")
        };
        shard.records.insert(key, value);
    }
    scan(shard, Scan::Own);
}

fn resynchronise(management: &mut MapView, message: &mut MapView) {
    let (peer, peer_tick) = (MESSAGE, recovery::progress(message).expect("readable").tick);
    let references = recovery::references(message, &[]).expect("readable").items;
    assert_eq!(
        step(
            management,
            Step::Compare {
                peer,
                peer_tick,
                references
            }
        ),
        Reply::Done
    );
    scan(management, Scan::Channels { peer, tick: TICK });
    scan(management, Scan::Groups { peer });
    step(management, Step::Sent { peer, tick: TICK });
    deliver_outbox(management, message, 100);
    assert_eq!(
        recovery::progress(message).expect("readable").received[&MANAGEMENT],
        TICK
    );
}

/// Group `g` with members 1 to 3, the public channels `a` and `b`, and the private channel `c`, which lists member 2.
fn shards() -> (MapView, MapView) {
    let (mut management, mut message) = (shard_at(Plane::Management, 4), shard_at(Plane::Message, 4));
    let channels = [
        create_channel("g", "a", 1),
        create_channel("g", "b", 1),
        create_private("g", "c", true),
    ];
    let commands = [create_group("g", 1), join_all("g", &[2, 3])]
        .into_iter()
        .chain(channels);
    run(
        &mut management,
        &mut message,
        &Vec::from_iter(commands.chain([let_in("c", &[2])])),
    );
    (management, message)
}

fn run(management: &mut MapView, message: &mut MapView, commands: &[Command]) {
    for command in commands {
        assert!(
            !matches!(management.reply(command), Reply::Refused { .. }),
            "{command:?}"
        );
    }
    deliver_outbox(management, message, 100);
}

fn log(message: &MapView, channel: ChannelNumber) -> Option<LogRecord> {
    read(message, &keys::log(channel)).expect("readable")
}

fn right(management: &MapView, message: &MapView, channel: ChannelNumber, user: u64) -> GrantCheck {
    query::check_channel_read(message, channel, &grant_now(management, user).expect("a member")).present()
}

#[test]
fn a_recovered_message_shard_regains_lost_fences_lists_openings_and_deletions() {
    let (mut management, mut message) = shards();
    let (mut recovered, grant) = (message.clone(), grant_now(&management, 1).unwrap());
    let lost = [
        kick("g", 1, None),
        put_out("c", 2),
        let_in("c", &[3]),
        delete_channel("a", NUMBERS[0]),
        create_private("g", "d", false),
    ];
    run(&mut management, &mut message, &lost);
    let acked = query::outbox_acked(&management, MESSAGE).unwrap();
    management.reply(&archive("d", true));

    recover(&mut recovered, MESSAGE);
    assert_eq!(
        recovered.reply(&delivered(acked, Resync::Restart.into())),
        Reply::Done
    );
    resynchronise(&mut management, &mut recovered);
    assert_eq!(
        query::check_channel_read(&recovered, NUMBERS[1], &grant).present(),
        GrantCheck::Stale
    );
    assert_eq!(
        [2, 3].map(|user| right(&management, &recovered, NUMBERS[2], user)),
        [GrantCheck::NoAccess, GrantCheck::Held]
    );
    assert_eq!(log(&recovered, NUMBERS[0]), None);
    assert!(
        log(&recovered, channel_number(&management, "d").unwrap())
            .unwrap()
            .archived
    );
    assert_eq!(log(&recovered, NUMBERS[1]).unwrap().epoch, Epoch(TICK));

    run(
        &mut management,
        &mut recovered,
        &[delete_channel("b", NUMBERS[1]), create_private("g", "b", false)],
    );
    let successor = log(&recovered, channel_number(&management, "b").unwrap());
    assert_eq!(successor.unwrap().epoch, Epoch(TICK + 1));
}

#[test]
fn a_recovered_management_shard_keeps_deletions_privacy_and_retention_and_reuses_no_number() {
    let (mut management, mut message) = shards();
    let mut recovered = management.clone();
    let lost = [
        join("g", 4),
        delete_channel("a", NUMBERS[0]),
        set_list("b", true, &[], &[]),
        set_retention("c", last_entries(1_000)),
        create_channel("g", "d", 1),
        create_group("h", 1),
    ];
    run(&mut management, &mut message, &lost);
    let (grant, orphan) = (
        grant_now(&management, 4).unwrap(),
        channel_number(&management, "d").unwrap(),
    );

    recover(&mut recovered, MANAGEMENT);
    resynchronise(&mut recovered, &mut message);
    assert_eq!(
        query::check_channel_read(&message, NUMBERS[1], &grant).present(),
        GrantCheck::Stale
    );
    assert_eq!(
        (channel_number(&recovered, "a"), log(&message, orphan)),
        (None, None)
    );
    assert_eq!(right(&recovered, &message, NUMBERS[1], 3), GrantCheck::NoAccess);
    let kept = log(&message, NUMBERS[2]).unwrap();
    assert_eq!((kept.epoch, kept.retention), (Epoch(1), last_entries(1_000)));

    run(
        &mut recovered,
        &mut message,
        &[
            create_channel("g", "d", 1),
            create_group("h", 1),
            create_channel("h", "a", 1),
        ],
    );
    let number = channel_number(&recovered, "d").unwrap();
    assert!(number > orphan);
    assert_eq!(
        [number.0, number.0 + 1].map(|number| log(&message, ChannelNumber(number)).unwrap().epoch),
        [Epoch(TICK); 2]
    );
}

#[test]
fn a_closed_message_shard_appends_no_notice_under_an_old_epoch() {
    let (_, mut message) = shards();
    recover(&mut message, MESSAGE);
    let notice = Delivery::Quoted {
        app: app(),
        group: group("g"),
        original: StoredQuote {
            said: Default::default(),
            shard: MESSAGE,
        },
        version: Seq(2),
        at_ms: NOW,
        channels: vec![NUMBERS[0]],
    };
    let notice = delivered_from(ShardId(102), 1, notice);
    refused(&mut message, &notice, Code::Unavailable);
    step(&mut message, Step::Open);
    assert_eq!(message.reply(&notice), Reply::Done);
}

#[test]
fn a_lost_directory_entry_is_restored_unless_its_name_has_passed_to_another_user() {
    let mut directory = shard_at(Plane::Management, 4);
    directory.reply(&add_range(1, 100));
    assert_eq!(directory.reply(&register(1)), Reply::User(UserNumber(1)));
    recover(&mut directory, MANAGEMENT);
    step(&mut directory, Step::ErasedUntil(5));
    // A second recovery before the shard has opened keeps the evidence that the first has destroyed.
    recover(&mut directory, MANAGEMENT);
    let record = recovery::progress(&directory).unwrap();
    assert_eq!(
        (record.lost_users_from, record.erased_until_ms),
        (Some(2), Some(5))
    );
    let users = [(1, 7), (2, 8)].map(|(name, number)| (app(), user(name), UserNumber(number)));
    assert_eq!(
        step(&mut directory, Step::Adopt(users.into())),
        Reply::Users(vec![UserNumber(7)])
    );
    assert_eq!(directory.reply(&register(2)), Reply::User(UserNumber(8)));
    assert_eq!(directory.reply(&register(3)), Reply::NumbersExhausted);
}

#[test]
fn a_user_whom_only_a_block_names_keeps_the_number_and_the_block_stays_erasable() {
    // Before cluster version 5, the app is known only from a membership of the blocking user.
    for (level, membership) in [(4, Some(create_group("g", 1))), (5, None)] {
        let mut peer = shard_at(Plane::Management, level);
        for command in membership.into_iter().chain([set_block([1, 2], true)]) {
            peer.reply(&command);
        }
        let mut directory = shard_at(Plane::Management, level);
        recover(&mut directory, MANAGEMENT);
        let names = recovery::names(&peer, &[]).unwrap().items.into_iter();
        let users = names.filter_map(|(app, user, number)| Some((app, user, number?)));
        step(&mut directory, Step::Adopt(users.collect()));

        directory.reply(&add_range(100, 200));
        assert_eq!(
            directory.reply(&register(2)),
            Reply::User(UserNumber(2)),
            "level {level}"
        );
        peer.reply(&erase(Task::Scrub, 2));
        assert!(!has_text(&peer, "user-2"));
    }
}

#[test]
fn a_token_that_changed_owners_in_the_lost_entries_never_returns_to_its_former_owner() {
    for (lost, id) in SHARDS.into_iter().enumerate() {
        let mut sessions = Sessions::new();
        sessions.shards.iter_mut().for_each(|shard| raise(shard, 4));
        sessions.change(3, devices::register("old", "passed"));
        sessions.change(3, devices::register("own", "kept"));
        sessions.settle();
        let mut recovered = sessions.shards[lost].clone();
        sessions.change(4, devices::register("new", "passed"));
        sessions.settle();

        recovered.index = u64::from(TICK) << 20;
        recover(&mut recovered, id);
        sessions.shards[lost] = recovered;
        for (from, source) in SHARDS.into_iter().enumerate() {
            let acked = query::outbox_acked(&sessions.shards[from], id).unwrap();
            if from != lost && acked > 0 {
                sessions.shards[lost].reply(&delivered_to_session(source, acked, Resync::Restart.into()));
            }
            for to in (0..SHARDS.len()).filter(|to| [from, *to].contains(&lost)) {
                scan(&mut sessions.shards[from], Scan::Tokens { peer: SHARDS[to] });
            }
        }
        sessions.settle();
        assert!(
            !sessions.names().contains(&"3/old".to_owned()),
            "shard {lost}: {:?}",
            sessions.names()
        );
        // The client registers again when it connects.
        sessions.change(4, devices::register("new", "passed"));
        sessions.settle();
        assert_eq!(sessions.names(), ["3/own", "4/new"], "shard {lost}");
    }
}
