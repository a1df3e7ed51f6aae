//! Disaster recovery from a single node, whose shards have each lost a different suffix of their logs.

use throng_protocol::ids::{ChannelNumber, Epoch, NodeId, Seq, ShardId, UserNumber};
use throng_protocol::model::AccessChange;
use throng_protocol::placement::{ClusterMap, META_SHARD, NodeInfo, Placement, Plane};
use throng_state::command::{ClusterKey, MetaCommand};
use throng_state::rebuild::incarnation::{ClockError, Incarnation};
use throng_state::rebuild::{Rebuild, Recovery, RecoveryScan};
use throng_state::record::{
    ChannelCounterRecord, ChannelRecord, FencesRecord, GroupRecord, LogRecord, OutgoingRecord, Record as _,
};
use throng_state::testing::MapView;
use throng_state::{Command, Effect, Reply, keys, query};

use crate::support::*;

/// Delivers the management shard's outbox records from number `from` on. Returns the last number.
fn deliver_from(management: &MapView, message: &mut MapView, from: u64) -> u64 {
    for number in from.. {
        let key = keys::outgoing(MESSAGE, number);
        let Some(value) = management.records.get(&key) else {
            return number - 1;
        };
        let delivery = OutgoingRecord::decode(&key, value).expect("readable").delivery;
        let command = delivered(number, delivery);
        assert_eq!(message.reply(&command), Reply::Done, "{command:?}");
    }
    unreachable!("numbers do not end")
}

fn apply_effects(shard: &mut MapView, effects: Vec<Effect>) {
    for effect in effects {
        match effect {
            Effect::Put { key, value } => drop(shard.records.insert(key, value)),
            Effect::Delete { key } => drop(shard.records.remove(&key)),
            other => panic!("{other:?}"),
        }
    }
}

/// 2027-01-15, at the start of a second.
const TODAY: u64 = 1_800_000_000_000;

const YEAR: u64 = 365 * 86_400_000;

pub fn rebuild(shards: &mut [(ShardId, &mut MapView)]) {
    recover(shards, &Recovery::new(TODAY, [2; 32])).expect("the clock is right");
}

fn recover(shards: &mut [(ShardId, &mut MapView)], recovery: &Recovery) -> Result<Rebuild, ClockError> {
    let mut remains = RecoveryScan::default();
    for (id, shard) in shards.iter() {
        for (key, value) in &shard.records {
            remains.add(*id, key, value).expect("readable");
        }
    }
    let node = NodeInfo {
        id: NodeId(9),
        address: "127.0.0.1:9".to_owned(),
    };
    let mut rebuild = remains.recover(node, recovery)?.expect("there is a map");
    for (id, shard) in shards.iter_mut() {
        let level = query::cluster_version(&**shard).expect("readable");
        for (key, value) in shard.records.clone() {
            let effects = rebuild.record(level, *id, &key, &value).expect("readable");
            apply_effects(shard, effects);
        }
        apply_effects(shard, rebuild.added(level, *id));
        if level.indexes_users() && *id != META_SHARD {
            assert_indexed(shard);
        }
    }
    Ok(rebuild)
}

/// The management shard in the cluster map of these tests.
const IN_MAP: ShardId = ShardId(1);

/// A backup with one group, and with no leased user numbers or channels.
#[derive(Clone)]
struct Backup {
    meta: MapView,
    management: MapView,
    message: MapView,
}

impl Backup {
    fn new() -> Self {
        let [mut meta, mut management, message] =
            [Plane::Meta, Plane::Management, Plane::Message].map(MapView::new);
        meta.run(&bootstrap(1));
        management.run(&create_group("g", 1));
        Self {
            meta,
            management,
            message,
        }
    }

    fn recover(&mut self, recovery: &Recovery) -> Result<Rebuild, ClockError> {
        let mut shards = [
            (META_SHARD, &mut self.meta),
            (IN_MAP, &mut self.management),
            (MESSAGE, &mut self.message),
        ];
        recover(&mut shards, recovery)
    }

    fn recover_at(&mut self, now_ms: u64) -> Result<Rebuild, ClockError> {
        self.recover(&Recovery::new(now_ms, [2; 32]))
    }

    fn group(&self) -> GroupRecord {
        let key = keys::group(&app(), &group("g"));
        GroupRecord::decode(&key, &self.management.records[&key]).expect("readable")
    }

    /// The next epoch, group version, user number and channel counter.
    fn counters(&self) -> [u64; 4] {
        let Reply::Leased { start, .. } = self.meta.clone().reply(&lease(1, 10, 1)) else {
            panic!("no lease");
        };
        let key = keys::channel_counter();
        let channels = ChannelCounterRecord::decode(&key, &self.management.records[&key]).expect("readable");
        [
            self.group().epoch.0.into(),
            self.group().version,
            start,
            channels.last,
        ]
    }
}

#[test]
fn recoveries_of_one_backup_without_a_pause_share_no_number() {
    let (mut now, mut before) = (TODAY + 400, [0; 4]);
    for _ in 0..3 {
        let mut backup = Backup::new();
        now = backup.recover_at(now).expect("recovered").due_ms();
        let counters = backup.counters();
        assert!(
            counters.iter().zip(before).all(|(new, old)| *new > old),
            "{counters:?}"
        );
        before = counters;
    }
}

#[test]
fn the_first_key_stays_unless_a_new_cluster_is_made_and_the_last_is_the_incarnation() {
    let mut backup = Backup::new();
    let keys = |backup: &Backup| query::cluster_keys(&backup.meta).expect("readable");
    assert_eq!(Incarnation::of(&keys(&backup)), None);
    // Run 64 recoveries, more than the map versions would allow at their usual step. Each starts a second before the last one is due.
    let mut before = None;
    for _ in 0..8 {
        for _ in 0..8 {
            let now = before.map_or(TODAY, |(_, due)| due - 1_000);
            let rebuild = backup.recover_at(now).expect("recovered");
            assert!(
                before.is_none_or(|(last, _)| last < rebuild.incarnation()) && rebuild.map().version < 2_048
            );
            before = Some((rebuild.incarnation(), rebuild.due_ms()));
        }
        let found = keys(&backup);
        assert_eq!(Incarnation::of(&found), before.map(|(last, _)| last));
        assert_eq!(found.iter().map(|key| key.secret[0]).collect::<Vec<_>>(), [1, 2]);
    }
    let clone = Recovery::new(TODAY + YEAR, [3; 32]).as_new_cluster([4; 32]);
    backup.recover(&clone).expect("recovered");
    assert_eq!(
        keys(&backup).iter().map(|key| key.secret[0]).collect::<Vec<_>>(),
        [4, 3]
    );
}

#[test]
fn files_are_unclaimed_after_each_recovery_if_any_shard_can_have_some() {
    let mut backup = Backup::new();
    let is_claimed = |backup: &Backup| query::files_claimed(&backup.meta).expect("readable");
    backup.recover_at(TODAY).expect("recovered");
    assert!(is_claimed(&backup));
    raise(&mut backup.message, 4);
    let again = Recovery::new(TODAY + YEAR, [3; 32]);
    for recovery in [again.clone(), again.as_new_cluster([4; 32])] {
        backup.recover(&recovery).expect("recovered");
        assert!(!is_claimed(&backup));
        raise(&mut backup.meta, 4);
        backup.meta.run(&Command::Meta(MetaCommand::ClaimFiles));
        assert!(is_claimed(&backup));
    }
}

#[test]
fn a_clock_that_contradicts_the_data_is_refused_unless_it_is_trusted() {
    let mut backup = Backup::new();
    assert!(matches!(backup.recover_at(0), Err(ClockError::Behind { .. })));
    backup.recover_at(TODAY).expect("recovered");
    assert!(matches!(
        backup.recover_at(TODAY - 60_000),
        Err(ClockError::Behind { .. })
    ));
    assert!(matches!(
        backup.recover_at(TODAY + 6 * YEAR),
        Err(ClockError::Ahead { .. })
    ));
    let trusted = |now_ms| {
        let mut recovery = Recovery::new(now_ms, [2; 32]);
        recovery.trust_clock = true;
        recovery
    };
    for now in [TODAY - YEAR, TODAY + 57 * YEAR] {
        let before = backup.counters();
        backup.recover(&trusted(now)).expect("recovered");
        assert!(backup.counters().iter().zip(before).all(|(new, old)| *new > old));
    }
    let [epoch, version, user, channels] = backup.counters();
    assert!(epoch < 1 << 31 && version.max(user) < 1 << 53 && channels < 1 << 40);
    for now in [TODAY + 58 * YEAR, u64::MAX] {
        assert!(matches!(
            backup.recover(&trusted(now)),
            Err(ClockError::OutOfRange { .. })
        ));
    }
}

#[test]
fn a_log_that_awaits_deletion_gets_a_lower_epoch_than_a_successor_of_its_name() {
    let mut backup = Backup::new();
    let Reply::Channel { info, .. } = backup.management.reply(&create_channel("g", "a", 1)) else {
        panic!("no channel");
    };
    deliver_outbox(&mut backup.management, &mut backup.message, 10);
    let (channel, number) = (info.channel, info.number);
    backup
        .management
        .run(&access(AccessChange::DeleteChannel { channel, number }));
    let incarnation = backup.recover_at(TODAY).expect("recovered").incarnation();
    let key = keys::log(number);
    let log = LogRecord::decode(&key, &backup.message.records[&key]).expect("readable");
    assert!(log.epoch == Epoch(incarnation.number()) && log.epoch < backup.group().epoch);
}

#[test]
fn outbox_delivery_works_after_a_recovery_whichever_shard_lost_commands() {
    let mut meta = MapView::new(Plane::Meta);
    // The map must list the management shard, or the recovery would not advance its channel counter.
    meta.run(&Command::Meta(MetaCommand::Bootstrap {
        map: ClusterMap::initial(cluster_map(1).nodes, (MANAGEMENT.0, 2, 0), 1),
        cluster_key: ClusterKey {
            id: 1,
            secret: [1; 32],
        },
    }));
    let mut management = MapView::new(Plane::Management);
    for command in [create_group("g", 1), join("g", 2), create_channel("g", "a", 1)] {
        management.run(&command);
    }
    let mut message = MapView::new(Plane::Message);
    let first = deliver_from(&management, &mut message, 1);
    management.run(&acked(first));
    let before = (management.clone(), message.clone());
    management.run(&create_channel("g", "b", 1));
    let last = deliver_from(&management, &mut message, first + 1);
    management.run(&acked(last));

    // Three cases: both shards have the second channel, the message shard has lost it, or the management shard has.
    let (older_management, older_message) = before;
    for (mut management, mut message) in [
        (management.clone(), message.clone()),
        (management, older_message),
        (older_management, message),
    ] {
        let mut shards = [
            (META_SHARD, &mut meta),
            (MANAGEMENT, &mut management),
            (MESSAGE, &mut message),
        ];
        // Run the recovery twice, as an operator would after an interruption.
        rebuild(&mut shards);
        rebuild(&mut shards);
        let next = query::outbox_acked(&management, MESSAGE).expect("readable") + 1;
        management.run(&archive("a", true));
        management.run(&kick("g", 2, None));
        management.run(&create_channel("g", "c", 1));
        assert_eq!(deliver_from(&management, &mut message, next), next + 2);
        let key = keys::fences(&app(), &group("g"));
        let fences = FencesRecord::decode(&key, &message.records[&key]).expect("readable");
        assert!(fences.count == 1 && fences.last > fences.floor, "{fences:?}");
    }
}

#[test]
fn notification_settings_survive_only_with_their_group() {
    use crate::notification_settings::{followers, session_shard, set, settings};

    let (mut backup, mut session) = (Backup::new(), session_shard());
    let all = Some(throng_protocol::notify::NotifyLevel::All);
    backup.management.run(&join_all("g", &[2, 3]));
    // The management shard has lost the creation of `lost`, and the deletion and re-creation of `g`.
    for (number, of) in [(1, ("g", 1)), (2, ("g", 5)), (3, ("lost", 1))] {
        session.reply(&set(number, of, None, all));
    }
    rebuild(&mut [
        (META_SHARD, &mut backup.meta),
        (IN_MAP, &mut backup.management),
        (ShardId(201), &mut session),
    ]);
    let kept =
        [(1, "g"), (2, "g"), (3, "lost")].map(|(number, name)| settings(&session, number, name).is_some());
    assert_eq!(kept, [true, false, false]);
    assert_eq!(followers(&session, "g", 0), [(1, 1)]);
    assert_eq!(followers(&session, "lost", 0), []);
}

/// The two planes of a group with users 1 to 3 and the channel `a`.
#[derive(Clone)]
struct Planes {
    management: MapView,
    message: MapView,
}

impl Planes {
    fn new() -> Self {
        let [mut management, mut message] = [Plane::Management, Plane::Message].map(MapView::new);
        management.run(&Command::Raise { level: 3 });
        message.run(&Command::Raise { level: 3 });
        Self { management, message }.after(&[
            create_group("g", 1),
            join_all("g", &[2, 3]),
            create_channel("g", "a", 1),
        ])
    }

    fn after(&self, commands: &[Command]) -> Self {
        let mut next = self.clone();
        for command in commands {
            next.management.run(command);
        }
        deliver_outbox(&mut next.management, &mut next.message, 100);
        next
    }

    /// Recovers this management shard together with the message shard of `other`. Runs the recovery twice, as after an interruption.
    fn recovered_with(&self, other: &Self) -> Self {
        let (mut management, mut message) = (self.management.clone(), other.message.clone());
        let mut meta = Backup::new().meta;
        let mut shards = [
            (META_SHARD, &mut meta),
            (MANAGEMENT, &mut management),
            (MESSAGE, &mut message),
        ];
        rebuild(&mut shards);
        rebuild(&mut shards);
        Self { management, message }
    }

    fn channel(&self) -> ChannelRecord {
        let key = keys::channel(&app(), &group("g"), &channel("a"));
        ChannelRecord::decode(&key, &self.management.records[&key]).expect("readable")
    }

    fn deletion(&self) -> Command {
        let info = self.channel().info;
        delete_channel(info.channel.as_str(), info.number)
    }

    fn log(&self, number: ChannelNumber) -> Option<LogRecord> {
        let key = keys::log(number);
        Some(LogRecord::decode(&key, self.message.records.get(&key)?).expect("readable"))
    }
}

#[test]
fn an_older_message_shard_gets_the_access_list_of_management() {
    let older = Planes::new().after(&[let_in("a", &[2]), put_user_group("staff")]);
    let newer = older.after(&[
        set_list("a", true, &[], &["staff"]),
        put_out("a", 2),
        let_in("a", &[3]),
        archive("a", true),
    ]);
    let (recovered, number) = (newer.recovered_with(&older), newer.channel().info.number);
    let (log, expected) = (
        recovered.log(number).expect("a log"),
        newer.log(number).expect("a log"),
    );
    assert!(log.private > 0 && log.archived && log.badges.len() == 1);
    assert_eq!(
        log,
        LogRecord {
            epoch: log.epoch,
            ..expected
        }
    );
    let is_listed = |user| {
        recovered
            .message
            .records
            .contains_key(&keys::log_acl_entry(number, UserNumber(user)))
    };
    assert_eq!([2, 3].map(is_listed), [false, true]);
}

#[test]
fn a_channel_is_private_if_the_newer_of_its_two_shards_has_it_so() {
    let public = Planes::new();
    let private = public.after(&[set_list("a", true, &[], &[])]);
    let reopened = private.after(&[set_list("a", false, &[], &[])]);
    for (management, is_private) in [(public, true), (reopened, false)] {
        let recovered = management.recovered_with(&private);
        let ChannelRecord { info, access, .. } = recovered.channel();
        assert_eq!(access.private > 0, is_private);
        assert_eq!(recovered.log(info.number).expect("a log").private, access.private);
        let key = keys::group(&app(), &group("g"));
        let group = GroupRecord::decode(&key, &recovered.management.records[&key]).expect("readable");
        assert_eq!(group.private, u32::from(is_private));
    }
}

#[test]
fn a_channel_has_the_retention_of_the_newer_of_its_two_shards() {
    let [short, long] = [1_000, 9_000].map(last_entries);
    let older = Planes::new().after(&[set_retention("a", short)]);
    let newer = older.after(&[set_retention("a", long)]);
    assert_eq!(older.channel().retention, short);
    for recovered in [older.recovered_with(&newer), newer.recovered_with(&older)] {
        let channel = recovered.channel();
        let log = recovered.log(channel.info.number).expect("a log");
        assert_eq!([channel.retention, log.retention], [long; 2]);
    }
}

#[test]
fn management_decides_whether_a_log_is_purged() {
    let mut older = Planes::new();
    let number = older.channel().info.number;
    let entry = keys::entry(number, Seq(1));
    older.message.records.insert(entry.clone(), "an entry".into());
    let newer = older.after(&[older.deletion()]);
    for (recovered, is_deleted) in [
        (newer.recovered_with(&older), true),
        (older.recovered_with(&newer), false),
    ] {
        assert_eq!(recovered.log(number).is_none(), is_deleted);
        for awaiting_purge in [&keys::pending_log_purge(number), &entry] {
            assert_eq!(recovered.message.records.contains_key(awaiting_purge), is_deleted);
        }
        let announced = query::deleted_channels(&recovered.message, 0).expect("readable");
        assert_eq!(announced.is_some(), is_deleted);
    }
}

#[test]
fn pending_changes_of_a_lost_and_deleted_log_do_not_block_the_outbox() {
    let mut planes = Planes::new();
    for command in [archive("a", true), planes.deletion()] {
        planes.management.run(&command);
    }
    planes.message = MapView::new(Plane::Message);
    let mut recovered = planes.recovered_with(&planes);
    assert_eq!(
        deliver_outbox(&mut recovered.management, &mut recovered.message, 10),
        2
    );
}

#[test]
fn the_placement_is_reset_and_a_shard_that_management_uses_enters_the_map() {
    let (mut backup, added, node) = (Backup::new(), ShardId(104), NodeId(1));
    let mut expected = Placement::default();
    expected.closed.insert(MESSAGE);
    let Placement { pools, tenants, .. } = crate::placement::placement();
    (expected.pools, expected.tenants) = (pools, tenants);
    let mut placement = Box::new(expected.clone());
    placement.replicas = Some(3);
    placement.moving.insert(MESSAGE, vec![node]);
    placement.forming.insert(ShardId(103), vec![node]);
    let next_generation = Command::Meta(MetaCommand::NextGeneration { shard: MESSAGE, node });
    backup.meta.run(&Command::Raise { level: 3 });
    backup.meta.run(&Command::Meta(MetaCommand::PutPlacement {
        map: cluster_map(2),
        placement,
    }));
    assert_eq!(backup.meta.reply(&next_generation), Reply::Generation(3));
    backup.management.run(&create_channel_on(added, "a", Some(1)));
    let rebuild = backup.recover_at(TODAY).expect("recovered");
    assert_eq!(
        rebuild.map().shard(added).expect("in the map").voters,
        [NodeId(9)]
    );
    expected.last_added = Some(added);
    assert_eq!(query::placement(&backup.meta).expect("readable"), expected);
    assert!(rebuild.generation() > 3);
    assert_eq!(
        backup.meta.reply(&next_generation),
        Reply::Generation(rebuild.generation() + 1)
    );
}
