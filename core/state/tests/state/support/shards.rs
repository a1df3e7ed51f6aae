//! Preparing shards, running commands with an expected outcome, and reading the result.

use throng_protocol::cluster::{AffectedMembers, Anchor, Direction, Entry};
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelNumber, Seq, ShardId, UserNumber};
use throng_protocol::limits::PAGE_ENTRIES_MAX;
use throng_protocol::model::GrantClaims;
use throng_protocol::placement::Plane;
use throng_state::command::{AppendMessage, ManagementCommand, MessageCommand};
use throng_state::keys::Key;
use throng_state::limits::OUTBOX_PENDING_MAX;
use throng_state::outbox::Delivery;
use throng_state::record::{OutboxRecord, Record};
use throng_state::testing::MapView;
use throng_state::{ApplyError, Command, Effect, ListChange, Reply, keys, query};

use super::{
    MANAGEMENT, MESSAGE, NOW, acked, app, append, channel, deliver, delivered, entries_at, group, info,
};

/// Unwraps the result of a query whose subject must exist.
pub trait Present<T> {
    fn present(self) -> T;
}

impl<T> Present<T> for Result<Option<T>, ApplyError> {
    #[track_caller]
    fn present(self) -> T {
        self.expect("readable").expect("present")
    }
}

/// Raises the cluster version of a shard.
pub fn raise(shard: &mut MapView, level: u16) {
    assert_eq!(shard.reply(&Command::Raise { level }), Reply::Done);
}

/// An empty shard at a cluster version.
pub fn shard_at(plane: Plane, level: u16) -> MapView {
    let mut shard = MapView::new(plane);
    raise(&mut shard, level);
    shard
}

/// A [`message_shard`] that is raised to a cluster version after its channels are opened.
pub fn message_shard_at(channels: u64, level: u16) -> MapView {
    let mut shard = message_shard(channels);
    raise(&mut shard, level);
    shard
}

pub fn with_fence_bound(fences_per_group: u64, mut shard: MapView) -> MapView {
    shard.bounds.fences_per_group = fences_per_group;
    shard
}

/// Writes a record directly, in the encoding of the shard's cluster version.
pub fn overwrite(shard: &mut MapView, key: Key, record: &impl Record) {
    let level = query::cluster_version(shard).expect("readable");
    shard.records.insert(key, record.encode(level));
}

/// Fakes a backlog that leaves room for only `room` records in the outbox to `target`.
pub fn fill_outbox(shard: &mut MapView, target: ShardId, room: u64) {
    // `acked` is not 0, so that code which compares only `last` with the limit fails the test.
    let acked = 5;
    let last = acked + OUTBOX_PENDING_MAX - room;
    overwrite(shard, keys::outbox(target), &OutboxRecord { last, acked });
}

/// A message shard with channels 1 to `channels`.
pub fn message_shard(channels: u64) -> MapView {
    let mut shard = MapView::new(Plane::Message);
    for number in 1..=channels {
        assert_eq!(shard.reply(&deliver(number, info(number))), Reply::Done);
    }
    shard
}

/// Applies a delivery as the next outbox record from the management shard.
pub fn take(shard: &mut MapView, delivery: Delivery) {
    let next = query::inbox_position(shard, MANAGEMENT).expect("readable") + 1;
    assert_eq!(shard.reply(&delivered(next, delivery)), Reply::Done);
}

/// Delivers and acknowledges up to `most` outbox records from a management shard to a message shard. Returns how many there were.
pub fn deliver_outbox(management: &mut MapView, message: &mut MapView, most: usize) -> usize {
    let pending = query::outbox_pending(management, MESSAGE, 0, most).expect("readable");
    for record in &pending {
        let taken = message.reply(&delivered(record.number, record.delivery.clone()));
        assert_eq!(taken, Reply::Done, "{:?}", record.delivery);
    }
    if let Some(last) = pending.last() {
        management.reply(&acked(last.number));
    }
    pending.len()
}

/// Runs retention passes until none is due, as a shard's leader does. Returns their commands.
pub fn run_sweeps(shard: &mut MapView, now_ms: u64) -> Vec<Command> {
    let mut sweeps = Vec::new();
    loop {
        let found = query::due_channels(shard, &[], now_ms, 9).expect("readable");
        if found.0.is_empty() {
            let polled = query::retention_due(shard, ChannelNumber(0), now_ms, 9).expect("readable");
            assert_eq!(polled.0, [], "a timer is late");
            return sweeps;
        }
        let sweep = Command::Message(MessageCommand::Sweep {
            channels: found.0,
            proposed_ms: now_ms,
        });
        assert_eq!(shard.reply(&sweep), Reply::Done);
        sweeps.push(sweep);
        assert!(sweeps.len() < 100, "sweeps do not terminate");
    }
}

/// Runs a command that must be refused with `code` and have no effects.
pub fn refused(shard: &mut MapView, command: &Command, code: Code) {
    match shard.run(command) {
        (Reply::Refused { code: found, text }, effects) => {
            assert_eq!(found, code, "{text}");
            assert!(!text.is_empty());
            assert_eq!(effects, [], "a refusal has effects");
        }
        (reply, _) => panic!("{command:?} was answered {reply:?}"),
    }
}

/// Runs a command that must return `reply` and have no effects.
pub fn unchanged(shard: &mut MapView, command: &Command, reply: &Reply) {
    assert_eq!(shard.run(command), (reply.clone(), vec![]));
}

/// Runs a command on a management shard. Returns whose channel lists it affects in group `g`.
pub fn affected(shard: &mut MapView, command: &Command) -> Vec<AffectedMembers> {
    let (reply, effects) = shard.run(command);
    assert!(!matches!(reply, Reply::Refused { .. }), "{reply:?}");
    let managed = |effect| match effect {
        Effect::Listed {
            group,
            change: ListChange::Managed(affected),
            ..
        } if group.as_str() == "g" => Some(affected),
        _ => None,
    };
    effects.into_iter().filter_map(managed).collect()
}

/// A fresh grant for a member of group `g`; `None` for any other user.
pub fn grant_now(management: &MapView, number: u64) -> Option<GrantClaims> {
    match standing(management, number) {
        query::MemberStatus::Member {
            version,
            since,
            name,
            fenced,
            muted_until,
            permissions,
            roles,
            user_groups,
            limits,
            ..
        } => Some(GrantClaims {
            app: app(),
            group: group("g"),
            user: name,
            number: UserNumber(number),
            version,
            since,
            issued_ms: NOW,
            muted_until,
            fenced,
            permissions,
            roles,
            user_groups,
            limits: Some(limits),
        }),
        _ => None,
    }
}

/// Sends a message that must become a new entry.
#[track_caller]
pub fn appends(shard: &mut MapView, message: &AppendMessage) {
    let reply = shard.reply(&append(message));
    let is_new = matches!(reply, Reply::Appended { repeat: false, .. });
    assert!(is_new, "{reply:?}");
}

/// Runs a change of a message that must succeed.
#[track_caller]
pub fn applies_change(shard: &mut MapView, command: &Command) {
    let reply = shard.reply(command);
    assert!(matches!(reply, Reply::Changed { .. }), "{reply:?}");
}

/// Runs a management command that must change its group; returns the new version.
#[track_caller]
pub fn decides(shard: &mut MapView, command: &Command) -> u64 {
    match shard.reply(command) {
        Reply::Fenced { version, changed, .. } if changed => version,
        other => panic!("{command:?} was answered {other:?}"),
    }
}

/// Requests a channel, which must succeed; returns whether it is new.
#[track_caller]
pub fn creates(shard: &mut MapView, command: &Command) -> bool {
    match shard.reply(command) {
        Reply::Channel { created, .. } => created,
        other => panic!("{command:?} was answered {other:?}"),
    }
}

/// Purges all deleted data of a management or message shard.
pub fn purge(shard: &mut MapView) {
    let step = match shard.plane {
        Plane::Management => Command::Management(ManagementCommand::Purge),
        _ => Command::Message(MessageCommand::Purge),
    };
    while shard.reply(&step) == (Reply::Purged { more: true }) {}
}

/// The version of group `g`.
pub fn group_version(shard: &MapView) -> u64 {
    query::group_info(shard, &app(), &group("g")).present().version
}

/// A user's standing in group `g`.
pub fn standing(shard: &MapView, number: u64) -> query::MemberStatus {
    query::member_status(shard, &app(), &group("g"), UserNumber(number)).expect("readable")
}

/// The number of a channel of group `g`.
pub fn channel_number(shard: &MapView, name: &str) -> Option<ChannelNumber> {
    let info = query::channel_by_name(shard, &app(), &group("g"), &channel(name));
    info.expect("readable").map(|info| info.number)
}

/// The unacknowledged outbox records for a shard, in order.
pub fn deliveries(shard: &MapView, target: ShardId) -> Vec<Delivery> {
    let pending = query::outbox_pending(shard, target, 0, 100).expect("readable");
    pending.into_iter().map(|pending| pending.delivery).collect()
}

/// The first page of channel 1, as readers get it.
pub fn shown(shard: &MapView) -> Vec<Entry> {
    let start = Anchor::Seq(Seq(0));
    let wanted = entries_at(start, Direction::After, PAGE_ENTRIES_MAX, usize::MAX);
    query::page(shard, ChannelNumber(1), &wanted).present().entries
}

/// Whether the value of any record contains a text.
pub fn has_text(shard: &MapView, text: &str) -> bool {
    let mut values = shard.records.values();
    values.any(|value| value.windows(text.len()).any(|part| part == text.as_bytes()))
}
