//! Malformed commands, records and replies cause errors, never panics.

use bytes::Bytes;
use throng_protocol::cluster::{Anchor, Direction};
use throng_protocol::ids::{ChannelNumber, Epoch, Seq, Ts, UserNumber};
use throng_protocol::model::{Change, ClusterVersion, FenceKind, Permissions};
use throng_protocol::placement::Plane;
use throng_state::codec::DecodeError;
use throng_state::outbox::Delivery;
use throng_state::query::{FeedPosition, PageQuery};
use throng_state::testing::MapView;
use throng_state::{ApplyError, Command, Reply, apply, query};

use crate::changes::{change, command, expand, modify};
use crate::hidden::hide;
use crate::mentions::{WHOLE, mentioning, naming, session_commands, to_all};
use crate::support::*;

const PLANES: [Plane; 4] = [Plane::Meta, Plane::Management, Plane::Message, Plane::Session];

/// SplitMix64, a small deterministic random number generator.
pub struct Random(pub u64);

impl Random {
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    pub fn below(&mut self, end: usize) -> usize {
        (self.next() % end.max(1) as u64) as usize
    }

    fn bytes(&mut self, len: usize) -> Vec<u8> {
        (0..len).map(|_| self.next() as u8).collect()
    }

    /// Applies one to three mutations: replacing, inserting or removing a byte, or truncating.
    fn damage(&mut self, bytes: &[u8]) -> Vec<u8> {
        let mut bytes = bytes.to_vec();
        for _ in 0..=self.below(3) {
            let place = self.below(bytes.len());
            match self.below(4) {
                0 => bytes.truncate(place),
                1 => bytes.insert(place, self.next() as u8),
                _ if bytes.is_empty() => {}
                2 => drop(bytes.remove(place)),
                _ => bytes[place] = [0, 0xff, self.next() as u8][self.below(3)],
            }
        }
        bytes
    }
}

/// A fixed log of commands for each plane.
fn commands() -> Vec<(Plane, Command)> {
    let meta = [
        bootstrap(1),
        put_app(vec![app_key("a", 32)]),
        add_api_key("one", 7),
        remove_api_key("one"),
        put_map(2),
        lease(1, 10, 1),
        lease(1, 10, 2),
    ];
    let management = [
        add_range(1, 10),
        register(1),
        register(2),
        create_group("g", 1),
        join("g", 2),
        create_channel("g", "c", 1),
        create_channel("g", "d", 1),
        acked(1),
        mute("g", 2, NOW, Some(1)),
        kick("g", 2, None),
        join_all("g", &[2, 3]),
        create_channel_by("g", "e", None),
        kick_since("g", 3, None, Some(7)),
        archive("c", true),
        put_role("helper", Permissions::MUTE),
        assign(2, &["helper"]),
        put_role("everyone", Permissions::NONE),
        assign(2, &[]),
        assign(3, &["helper"]),
        remove_role("helper"),
        leave("g", 2),
    ];
    let message = [
        deliver(1, info(1)),
        append(&message(1, 1, "hello")),
        delivered(2, fence(5, 2, FenceKind::Kick)),
        delivered(3, fence(6, 2, FenceKind::Mute)),
        delivered(4, fence(7, 2, FenceKind::Rights)),
        delivered(5, rights_lost(1)),
        delivered(6, archive_delivery(ChannelNumber(1), false, 3)),
        append(&message(2, 1, "hello")),
        append(&message(1, 1, "hello")),
        command(&change(1, 7, 1, modify("better"))),
        command(&change(1, 8, 1, expand(&[("key", "value")], &["other"]))),
        command(&change(1, 9, 1, Change::Recall)),
        append(&naming(3, 1, &[2])),
        append(&mentioning(3, 2, to_all())),
        append(&at(
            NOW + throng_state::limits::IDEMPOTENCY_TTL_V1_MS + 1,
            message(1, 1, "hello"),
        )),
    ];
    let of = |plane, commands: &[Command]| commands.iter().map(|c| (plane, c.clone())).collect::<Vec<_>>();
    [
        of(Plane::Meta, &meta),
        of(Plane::Management, &management),
        of(Plane::Message, &message),
        of(Plane::Session, &session_commands()),
        of(Plane::Session, &[hide(2, 1, 1, &[1, 2_000])]),
    ]
    .concat()
}

/// A shard of each plane, after applying [`commands`].
pub fn shards() -> Vec<MapView> {
    shards_at(ClusterVersion::V1)
}

/// Like [`shards`], but raised to `level` first.
pub fn shards_at(level: ClusterVersion) -> Vec<MapView> {
    let mut shards: Vec<MapView> = PLANES.into_iter().map(MapView::new).collect();
    for shard in shards.iter_mut().filter(|_| level > ClusterVersion::V1) {
        let raise = Command::Raise {
            level: level.number(),
        };
        shard.apply(&raise.encode(ClusterVersion::V1)).expect("applies");
    }
    for (plane, command) in commands() {
        let shard = shards
            .iter_mut()
            .find(|shard| shard.plane == plane)
            .expect("a shard of each plane");
        shard.apply(&command.encode(level)).expect("applies");
    }
    shards
}

#[test]
fn commands_replies_and_deliveries_round_trip() {
    for (_, command) in commands() {
        let bytes = command.encode(ClusterVersion::V2);
        assert_eq!(Command::decode(&bytes), Ok(command));
    }
    let reply = Reply::OutOfOrder { expected: 7 };
    assert_eq!(Reply::decode(&reply.encode()), Ok(reply));
    let delivery = open_channel(info(1), 7);
    for delivery in [
        delivery,
        fence(5, 2, FenceKind::Left),
        rights_lost(9),
        archive_delivery(ChannelNumber(1), true, 3),
        crate::quotes::quoted(),
    ] {
        assert_eq!(
            Delivery::decode(&delivery.encode(ClusterVersion::V1)),
            Ok(delivery)
        );
    }
}

#[test]
fn a_command_of_another_version_or_plane_stops_the_replica() {
    let mut bytes = register(1).encode(ClusterVersion::V1).to_vec();
    let stopped = |plane, bytes: &[u8]| match apply(plane, &MapView::new(plane), 42, bytes) {
        Err(ApplyError::Command { index: 42, reason }) => reason,
        other => panic!("{other:?}"),
    };
    for plane in [Plane::Meta, Plane::Message, Plane::Session] {
        assert!(stopped(plane, &bytes).contains("plane"));
    }
    bytes[0] = 1;
    assert_eq!(
        stopped(Plane::Management, &bytes),
        DecodeError::Version { found: 1, known: 14 }.to_string()
    );
    assert_eq!(stopped(Plane::Management, &[]), DecodeError::Empty.to_string());
}

#[test]
fn a_command_is_never_in_the_encoding_of_a_level_that_lacks_it() {
    for level in ClusterVersion::all().skip(1) {
        let raise = Command::Raise {
            level: level.number(),
        };
        let mut bytes = raise.encode(ClusterVersion::V1).to_vec();
        assert_eq!(Command::level_of(&bytes), level);
        bytes[0] -= 1;
        assert!(matches!(Command::decode(&bytes), Err(DecodeError::Malformed(_))));
    }
}

#[test]
fn a_shard_adopts_a_higher_cluster_version_and_stops_at_an_unknown_one() {
    let raise = |level| Command::Raise { level };
    for plane in PLANES {
        let mut shard = MapView::new(plane);
        assert_eq!(query::cluster_version(&shard).unwrap(), ClusterVersion::V1);
        for level in [2, 1, 2] {
            assert_eq!(shard.run(&raise(level)).0, Reply::Done);
            assert_eq!(
                query::cluster_version(&shard).unwrap(),
                ClusterVersion::V2,
                "it never falls"
            );
        }
        // An unknown version stops the replica instead of being refused, because newer replicas do apply it.
        let next = ClusterVersion::NEWEST.number() + 1;
        let unknown = apply(plane, &shard, 9, &raise(next).encode(ClusterVersion::NEWEST));
        assert!(
            matches!(unknown, Err(ApplyError::Command { index: 9, .. })),
            "{unknown:?}"
        );
    }
}

#[test]
fn ten_thousand_damaged_commands_do_not_panic() {
    let (shards, mut random) = (shards(), Random(1));
    let valid: Vec<Bytes> = commands()
        .iter()
        .map(|(_, command)| command.encode(ClusterVersion::V1))
        .collect();
    let (mut applied, mut refused) = (0, 0);
    for round in 0..10_000 {
        let bytes = if round % 4 == 0 {
            let len = random.below(80);
            [&[3], &random.bytes(len)[..]].concat()
        } else {
            let place = random.below(valid.len());
            random.damage(&valid[place])
        };
        for shard in &shards {
            match apply(shard.plane, shard, 1, &bytes) {
                Ok(_) => applied += 1,
                Err(ApplyError::Command { .. }) => refused += 1,
                Err(error) => panic!("the state is sound, and yet: {error}"),
            }
        }
        let _ = (Reply::decode(&bytes), Delivery::decode(&bytes));
    }
    assert!(
        applied > 100 && refused > 1_000,
        "{applied} applied, {refused} refused"
    );
}

/// The state accumulates, so that the debug assertions also see the records that damaged commands leave.
#[test]
fn sequences_of_damaged_commands_violate_no_assertion_at_any_level() {
    let mut valid: Vec<Command> = commands().into_iter().map(|(_, command)| command).collect();
    valid.extend(
        crate::golden::commands::all()
            .into_iter()
            .map(|(_, command)| command),
    );
    valid.retain(|command| !matches!(command, Command::Raise { .. }));
    let (mut random, mut applied) = (Random(3), 0);
    for number in 1..=ClusterVersion::NEWEST.number() {
        let level = ClusterVersion::new(number).expect("a known level");
        for _ in 0..throng_tools::cases(20) {
            let mut shards = shards_at(level);
            for _ in 0..500 {
                let mut bytes = valid[random.below(valid.len())].encode(level).to_vec();
                if random.below(3) > 0 {
                    bytes = random.damage(&bytes);
                }
                for shard in &mut shards {
                    applied += usize::from(shard.apply(&bytes).is_ok());
                }
            }
        }
    }
    assert!(applied > 100, "{applied} applied");
}

#[test]
fn damaged_records_cause_record_errors_or_decode_but_never_panic() {
    let (shards, mut random) = (shards(), Random(2));
    let commands = commands();
    let (mut errors, cases) = (0, throng_tools::cases(3_000));
    for _ in 0..cases {
        for shard in &shards {
            let mut damaged = shard.clone();
            let place = random.below(damaged.records.len());
            let (key, value) = damaged.records.iter().nth(place).expect("one of them");
            let (key, value) = (key.clone(), random.damage(value));
            damaged.records.insert(key, value.into());
            for (_, command) in commands.iter().filter(|(plane, _)| *plane == shard.plane) {
                match apply(damaged.plane, &damaged, 1, &command.encode(ClusterVersion::V1)) {
                    Ok(_) => {}
                    Err(ApplyError::Record { .. }) => errors += 1,
                    Err(error) => panic!("{error}"),
                }
            }
            read_everything(&damaged);
        }
    }
    assert!(errors > cases / 3, "{errors}");
}

/// Runs a wide range of queries and ignores their results.
fn read_everything(shard: &MapView) {
    let _ = (
        query::cluster_map(shard),
        query::cluster_keys(shard),
        query::app_keys(shard, &app()),
    );
    let _ = query::member_status(shard, &app(), &group("g"), UserNumber(1));
    let _ = query::channel_by_name(shard, &app(), &group("g"), &channel("c"));
    let _ = (
        query::user_number(shard, &app(), &user(1)),
        query::number_pool(shard),
    );
    let _ = (
        query::outboxes(shard, 10),
        query::outbox_pending(shard, MESSAGE, 0, 10),
    );
    let _ = (
        query::inbox_position(shard, MANAGEMENT),
        query::channel_head(shard, ChannelNumber(1)),
    );
    for direction in [Direction::After, Direction::Before] {
        for anchor in [Anchor::Seq(Seq(1)), Anchor::Ts(Ts::from_millis(NOW))] {
            let wanted = PageQuery {
                fences: true,
                ..entries_at(anchor, direction, 10, 1_000)
            };
            let _ = query::page(shard, ChannelNumber(1), &wanted);
        }
    }
    let _ = query::channels_on(shard, &app(), &group("g"), &[MESSAGE]);
    let claims = message(2, 1, "").claims;
    let _ = query::check_group_read(shard, &claims);
    let _ = (
        query::mentions(shard, &claims, &WHOLE),
        query::inbox_mentions(shard, &claims, &WHOLE),
        query::group_shards(shard, &app(), &group("g")),
    );
    let _ = query::hidden(shard, &app(), &user(2), ChannelNumber(1), Epoch(1), Seq(0), 10);
    let _ = query::fence_waits(shard, &app(), &group("g"), 5);
    for seq in [Seq(0), Seq(1), Seq(9)] {
        let _ = query::fence_table(shard, ChannelNumber(1), seq);
        let at = FeedPosition {
            sent: seq,
            ..FEED_START
        };
        let _ = query::feed_step(shard, ChannelNumber(1), &at);
    }
}

#[test]
fn the_error_for_a_damaged_record_names_its_key() {
    let mut shard = message_shard(1);
    let key = throng_state::keys::tail(ChannelNumber(1));
    shard.records.insert(key.clone(), Bytes::from_static(&[9]));
    let error = shard
        .apply(&append(&message(1, 1, "x")).encode(ClusterVersion::V1))
        .expect_err("damaged");
    assert!(
        error.to_string().starts_with("record 410000000000000001 "),
        "{error}"
    );
    shard.records.remove(&key);
    let error = shard
        .apply(&append(&message(1, 1, "x")).encode(ClusterVersion::V1))
        .expect_err("missing");
    assert!(error.to_string().contains("missing"), "{error}");
}
