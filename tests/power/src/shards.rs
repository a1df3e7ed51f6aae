//! The shards of the workload, and their commands: a meta shard, a management shard and two message shards, so that several shards share
//! an fsync as on a real node.

use anyhow::Result;
use bytes::Bytes;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use throng_protocol::cluster::{AppKey, ChannelInfo, GrantClaims, Permissions, Retention, TokenAlgorithm};
use throng_protocol::ids::{
    AppId, ChannelId, ChannelNumber, ClientMessageId, Epoch, GroupId, Position, Seq, ShardId, UserId,
    UserNumber,
};
use throng_protocol::model::{Change, ClusterVersion};
use throng_protocol::placement::Plane;
use throng_state::command::{AppendMessage, ChangeMessage, ManagementCommand, MessageCommand, MetaCommand};
use throng_state::outbox::Delivery;
use throng_state::record::{Record as _, TailRecord};
use throng_state::{Command, View, keys};

/// The shards of the load and their planes.
pub const SHARDS: [(ShardId, Plane); 4] = [
    (ShardId(0), Plane::Meta),
    (MANAGEMENT, Plane::Management),
    (ShardId(101), Plane::Message),
    (ShardId(102), Plane::Message),
];

const MANAGEMENT: ShardId = ShardId(3);

const CHANNEL: ChannelNumber = ChannelNumber(1);

/// The time at which a run starts.
const NOW: u64 = 1_700_000_000_000;
/// The time between two entries of a message shard.
pub const ENTRY_INTERVAL_MS: u64 = 100;
/// The channel's retention limit.
const RETAINED_MESSAGES: u64 = 60;
/// How many entries back a retry or a change reaches.
const TARGET_DISTANCE_MAX: u64 = 70;

/// The command for an entry. A change targets a message shortly before `head`.
/// `salt` varies its contents, and key material has `size.max(32)` bytes.
pub fn command(plane: Plane, index: u64, head: Seq, salt: u64, size: usize) -> Bytes {
    let command = match plane {
        Plane::Meta => Command::Meta(MetaCommand::PutApp {
            app: AppId::new(&format!("app-{}", salt % 40)).expect("valid"),
            keys: vec![AppKey {
                kid: format!("k{salt}"),
                algorithm: TokenAlgorithm::Hs256,
                material: Bytes::from(vec![salt as u8; size.max(32)]),
            }],
        }),
        Plane::Management => management(index, salt),
        Plane::Message | Plane::Session => Command::Message(message(index, head, salt)),
    };
    command.encode(ClusterVersion::V1)
}

fn app() -> AppId {
    AppId::new("app").expect("valid")
}

fn group() -> GroupId {
    GroupId::new("g").expect("valid")
}

fn management(index: u64, salt: u64) -> Command {
    let number = UserNumber(salt % 500 + 2);
    Command::Management(match index {
        1 => ManagementCommand::CreateGroup {
            app: app(),
            group: group(),
            user: UserId::new("u1").expect("valid"),
            number: UserNumber(1),
        },
        _ if salt.is_multiple_of(3) => ManagementCommand::Leave {
            app: app(),
            group: group(),
            number,
            proposed_ms: NOW,
        },
        _ => ManagementCommand::Join {
            app: app(),
            group: group(),
            user: UserId::new(&format!("u{}", number.0)).expect("valid"),
            number,
            proposed_ms: NOW,
        },
    })
}

/// The seq in the key of an entry.
pub fn entry_seq(key: &[u8]) -> Option<Seq> {
    keys::entry_seq(key).filter(|seq| *key == *keys::entry(CHANNEL, *seq))
}

/// The channel's last seq; 0 on a shard without it.
pub fn head(view: &dyn View) -> Result<Seq> {
    let key = keys::tail(CHANNEL);
    let tail = view.get(&key)?.map(|tail| TailRecord::decode(&key, &tail));
    Ok(tail.transpose()?.map_or(Seq(0), |tail| tail.head))
}

/// The time of a message shard's entry, in Unix milliseconds.
pub fn time_ms(index: u64) -> u64 {
    NOW + index * ENTRY_INTERVAL_MS
}

/// Opens the channel, and then mixes new messages with retries, changes and retention passes.
fn message(index: u64, head: Seq, salt: u64) -> MessageCommand {
    let deliver = |delivery| MessageCommand::Deliver {
        source: MANAGEMENT,
        number: index,
        delivery,
    };
    // A recent message, so that retention has rarely removed it.
    let distance = salt / 100 % TARGET_DISTANCE_MAX;
    let (earlier, target) = (
        index.saturating_sub(distance),
        Seq(head.0.saturating_sub(distance)),
    );
    match (index, salt % 100) {
        (1, _) => deliver(Delivery::OpenChannel {
            private: 0,
            info: ChannelInfo {
                app: app(),
                group: group(),
                channel: ChannelId::new("c").expect("valid"),
                number: CHANNEL,
                shard: ShardId(101),
            },
            epoch: Epoch(1),
            floor: 0,
        }),
        (2, _) => deliver(Delivery::Retain {
            app: app(),
            group: group(),
            channel: CHANNEL,
            retention: Retention {
                max_age_ms: None,
                max_entries: Some(RETAINED_MESSAGES),
                max_bytes: None,
            },
            version: 1,
        }),
        (_, 0..5) => MessageCommand::Sweep {
            channels: vec![CHANNEL],
            proposed_ms: time_ms(index),
        },
        (_, 5..20) => MessageCommand::Append(append(index, earlier)),
        (_, 20..25) => change(index, target, Change::Recall),
        (_, 25..30) => change(index, target, Change::Delete),
        (_, 30..40) => {
            let body = body(salt);
            change(index, target, Change::Modify { body, mentions: None })
        }
        _ => MessageCommand::Append(append(index, index)),
    }
}

/// Commands after the index `last` that retry and change messages which are old enough to be sealed.
pub fn revisits(last: u64, head: Seq) -> Vec<Command> {
    let pairs = (20..40).flat_map(|distance| {
        let index = last + 2 * (distance - 19);
        [
            MessageCommand::Append(append(index - 1, last - distance)),
            change(index, Seq(head.0 - distance), Change::Delete),
        ]
    });
    pairs.map(Command::Message).collect()
}

/// A body that compresses about as well as text.
fn body(seed: u64) -> Bytes {
    let mut random = StdRng::seed_from_u64(seed);
    let length = random.random_range(16..400);
    (0..length).map(|_| random.random_range(b'a'..=b'p')).collect()
}

/// A message that depends only on its key, so that the same key makes a retry.
fn append(index: u64, key: u64) -> AppendMessage {
    AppendMessage {
        expansion: Vec::new(),
        qualities: None,
        channel: CHANNEL,
        claims: GrantClaims {
            limits: Default::default(),
            roles: Vec::new(),
            user_groups: Vec::new(),
            app: app(),
            group: group(),
            user: UserId::new("u1").expect("valid"),
            number: UserNumber(1),
            version: 1,
            since: 1,
            issued_ms: NOW,
            muted_until: 0,
            fenced: 0,
            permissions: Permissions::EVERYONE.with(Permissions::DELETE),
        },
        client_message_id: ClientMessageId(key),
        first_attempt_ms: time_ms(key),
        proposed_ms: time_ms(index),
        body: body(key),
    }
}

fn change(index: u64, target: Seq, change: Change) -> MessageCommand {
    let message = append(index, index);
    MessageCommand::Change(ChangeMessage {
        channel: CHANNEL,
        claims: message.claims,
        client_message_id: message.client_message_id,
        first_attempt_ms: message.first_attempt_ms,
        proposed_ms: message.proposed_ms,
        target: Position {
            epoch: Epoch(1),
            seq: target,
        },
        change: change.into(),
        note: None,
        lock: None,
        notify: false,
    })
}
