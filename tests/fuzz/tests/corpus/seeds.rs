//! The seed inputs of the corpora: real encodings for each target.

use std::fs;
use std::path::Path;

use bytes::Bytes;
use serde_json::Value;
use throng_fuzz::token as tokens;
use throng_protocol::cluster::sanctions::Note;
use throng_protocol::cluster::{
    self, AccessChange, Change, ChannelInfo, ClusterHello, Direction, FeedEvent, FeedRequest, Fence,
    FenceKind, Grant, GrantClaims, GroupRequest, MetaRequest, Permissions, PresenceEvent, PresenceRequest,
    Refusal, Reply, ReplyResult, Request, Retention, UserRequest,
};
use throng_protocol::code::Code;
use throng_protocol::encoding::{self, encoded};
use throng_protocol::ids::{
    AppId, ChannelId, ChannelNumber, ClientMessageId, Epoch, GroupId, NodeId, Position, PrincipalId, RoleId,
    Seq, ShardId, UserId, UserNumber,
};
use throng_protocol::model::ClusterVersion;
use throng_protocol::placement::{ClusterMap, NodeInfo};
use throng_raft_store::record;
use throng_raft_store::store::block::{Block, BlockBuilder};
use throng_raft_store::store::segments::{Descriptor, Location};
use throng_raft_store::transfer::{Part, PartEncoder};
use throng_state::command::{
    AppendMessage, ChangeMessage, ManagementCommand, MessageCommand, RoleChange, SetRetention,
};
use throng_state::outbox::Delivery;
use throng_state::{Command, keys};

const NOW_MS: u64 = 1_700_000_000_000;

/// The golden Raft messages, one name and its hex bytes per line.
const RAFT_WIRE_1: &str = include_str!("../../../../raft-store/tests/golden/wire-1.txt");
const RAFT_WIRE_9: &str = include_str!("../../../../raft-store/tests/golden/wire-9.txt");

/// The maximum size of a test vector that becomes a seed. Larger ones would not help a fuzzer.
const SEED_BYTES_MAX: usize = 4 * 1024;

type Seed = (String, Vec<u8>);

/// The seeds of a target.
pub fn of(target: &str) -> Vec<Seed> {
    match target {
        "frame" => frames(),
        "message" => messages(),
        "session" => sessions(),
        "token" => token_texts(),
        "record" => records(),
        "cluster" => cluster_messages(),
        "segment" => segments(),
        "stream" => streams(),
        other => panic!("no seeds for {other}"),
    }
}

/// The frames of the protocol's test vectors of at most [`SEED_BYTES_MAX`] bytes, with their names.
fn vectors() -> Vec<Seed> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../protocol/vectors");
    let mut all = Vec::new();
    for kind in ["messages", "malformed"] {
        let mut files: Vec<_> = fs::read_dir(root.join(kind))
            .unwrap()
            .map(|entry| entry.unwrap().path())
            .collect();
        files.sort();
        for path in files {
            let vectors: Vec<Value> = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
            for vector in vectors {
                let bytes = unhex(vector["hex"].as_str().unwrap());
                if bytes.len() <= SEED_BYTES_MAX {
                    all.push((format!("{kind}-{}", vector["name"].as_str().unwrap()), bytes));
                }
            }
        }
    }
    all
}

fn unhex(text: &str) -> Vec<u8> {
    let digits: Vec<u8> = text
        .bytes()
        .map(|digit| char::from(digit).to_digit(16).unwrap() as u8)
        .collect();
    digits.chunks(2).map(|pair| pair[0] << 4 | pair[1]).collect()
}

/// Streams of several frames. Their first bytes vary, so that they cover all three ways of splitting a stream into chunks.
fn frames() -> Vec<Seed> {
    let vectors = vectors();
    let seeds = vectors.chunks(7).enumerate().map(|(place, group)| {
        let stream: Vec<u8> = group.iter().flat_map(|(_, bytes)| bytes.clone()).collect();
        (format!("stream-{place}"), [&[place as u8][..], &stream].concat())
    });
    seeds.collect()
}

/// The vectors without their lengths: type and payload.
fn messages() -> Vec<Seed> {
    let payload = |(name, bytes): Seed| {
        let length = 1 + bytes.iter().take_while(|byte| **byte & 0x80 != 0).count();
        (name, bytes.get(length..).unwrap_or_default().to_vec())
    };
    vectors()
        .into_iter()
        .map(payload)
        .filter(|(_, bytes)| bytes.len() > 1)
        .collect()
}

/// Pseudo-random lists of operations, as starting points for the fuzzer.
fn sessions() -> Vec<Seed> {
    let seeds = (0..48u32).map(|place| {
        let mut state = place.wrapping_mul(2_654_435_761).wrapping_add(12_345);
        let mut next = || {
            state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
            (state >> 24) as u8
        };
        // Every fourth one is hostile.
        let mode = u8::from(place % 4 == 3);
        let input = std::iter::once(mode).chain((0..200 + 40 * place).map(|_| next()));
        (format!("operations-{place:02}"), input.collect())
    });
    seeds.collect()
}

/// An input of the token target that signs claims.
pub fn token(mode: u8, app: &str, issued: u64, expires: u64) -> Vec<u8> {
    let claims = serde_json::json!({ "app": app, "sub": "ann", "iat": issued, "exp": expires });
    signed(
        mode,
        &serde_json::json!({ "alg": "HS256", "kid": tokens::KID }),
        &claims,
    )
}

fn signed(mode: u8, header: &Value, claims: &Value) -> Vec<u8> {
    let mut input = vec![mode];
    input.extend(format!("{header}\n{claims}").into_bytes());
    input
}

fn token_texts() -> Vec<Seed> {
    let now = tokens::NOW_S;
    let mut seeds: Vec<Seed> = (1..4)
        .map(|mode| (format!("signed-{mode}"), token(mode, "app", now, now + 60)))
        .collect();
    let claims = serde_json::json!({ "app": "app", "sub": "ann", "iat": now, "exp": now + 60 });
    for header in [
        serde_json::json!({ "alg": "none", "kid": "1" }),
        serde_json::json!({ "alg": "HS512", "kid": "1" }),
        serde_json::json!({ "alg": "RS256", "kid": "1", "jwk": {} }),
        serde_json::json!({ "alg": "HS256" }),
        serde_json::json!({ "alg": "HS256", "kid": "2", "typ": "JWT", "crit": ["exp"] }),
    ] {
        seeds.push((format!("header-{}", seeds.len()), signed(1, &header, &claims)));
    }
    for claims in [
        serde_json::json!({ "app": "app", "sub": "ann", "iat": now, "exp": now }),
        serde_json::json!({ "app": "app", "sub": "ann", "iat": now + 6, "exp": now + 60 }),
        serde_json::json!({ "app": "app", "sub": "ann", "iat": 0, "exp": u64::MAX }),
        serde_json::json!({ "app": "app", "sub": "", "iat": now, "exp": now + 60 }),
        serde_json::json!({ "app": "app", "sub": "ann", "iat": now, "exp": now + 60, "nbf": now + 50, "aud": "x" }),
        serde_json::json!({ "app": "other", "sub": "ann", "iat": -1, "exp": 1.5 }),
    ] {
        let header = serde_json::json!({ "alg": "HS256", "kid": "1" });
        seeds.push((format!("claims-{}", seeds.len()), signed(1, &header, &claims)));
    }
    let good = token(1, "app", now, now + 60);
    let (header, claims) = std::str::from_utf8(&good[1..]).unwrap().split_once('\n').unwrap();
    let parts = [header, claims].map(|part| throng_fuzz::base64::encode(part.as_bytes()));
    let text = parts.join(".");
    let whole = format!("{text}.{}", tokens::sign(&text, tokens::SECRET));
    for (name, text) in [
        ("whole", whole),
        ("unsigned", format!("{text}.")),
        ("dots", "...".to_owned()),
    ] {
        seeds.push((name.to_owned(), [&[0], text.as_bytes()].concat()));
    }
    seeds
}

fn app() -> AppId {
    AppId::new("app").unwrap()
}

fn group() -> GroupId {
    GroupId::new("group").unwrap()
}

fn user() -> UserId {
    UserId::new("ann").unwrap()
}

fn bob() -> UserId {
    UserId::new("bob").unwrap()
}

/// A message from bob, under a grant of this group version.
fn append(id: u64, version: u64) -> AppendMessage {
    AppendMessage {
        expansion: Vec::new(),
        qualities: None,
        channel: ChannelNumber(7),
        claims: GrantClaims {
            limits: Default::default(),
            roles: Vec::new(),
            user_groups: Vec::new(),
            app: app(),
            group: group(),
            user: bob(),
            number: UserNumber(2),
            version,
            since: 1,
            issued_ms: NOW_MS,
            muted_until: 0,
            fenced: 0,
            permissions: Permissions::ALL,
        },
        client_message_id: ClientMessageId(id),
        first_attempt_ms: NOW_MS,
        proposed_ms: NOW_MS + id,
        body: Bytes::from_static(b"hi"),
    }
}

/// A change by bob.
fn change(id: u64, target: u64, change: Change) -> MessageCommand {
    let message = append(id, 2);
    MessageCommand::Change(ChangeMessage {
        channel: message.channel,
        claims: message.claims,
        client_message_id: message.client_message_id,
        first_attempt_ms: message.first_attempt_ms,
        proposed_ms: message.proposed_ms,
        target: Position {
            epoch: Epoch(1),
            seq: Seq(target),
        },
        change: change.into(),
        note: None,
        lock: None,
        notify: false,
    })
}

fn expand(set: &[&str], remove: &[&str]) -> Change {
    Change::Expand {
        set: set
            .iter()
            .map(|key| ((*key).to_owned(), "value".to_owned()))
            .collect(),
        remove: remove.iter().map(|key| (*key).to_owned()).collect(),
    }
}

/// A channel is opened, written to, its writer fenced, and written to again.
fn message_commands() -> Vec<Command> {
    let channel = ChannelNumber(7);
    let info = ChannelInfo {
        app: app(),
        group: group(),
        channel: ChannelId::new("channel").unwrap(),
        number: channel,
        shard: ShardId(101),
    };
    let deliver = |number, delivery| MessageCommand::Deliver {
        source: ShardId(3),
        number,
        delivery,
    };
    let body = Bytes::from_static(b"better");
    let fence = Delivery::Fence {
        app: app(),
        group: group(),
        fence: Fence {
            version: 5,
            number: UserNumber(2),
            kind: FenceKind::Kick,
        },
        user: bob(),
        at_ms: NOW_MS,
    };
    let rights = Delivery::Rights {
        app: app(),
        group: group(),
        version: 4,
    };
    let epoch = Epoch(1);
    let commands = [
        deliver(
            1,
            Delivery::OpenChannel {
                private: 0,
                info,
                epoch,
                floor: 0,
            },
        ),
        MessageCommand::Append(append(1, 2)),
        MessageCommand::Append(append(1, 2)),
        MessageCommand::Append(append(2, 2)),
        change(11, 1, Change::Modify { body, mentions: None }),
        change(12, 2, expand(&["a", "b"], &["c"])),
        change(13, 2, expand(&["a"], &["b"])),
        change(14, 2, Change::Recall),
        change(15, 2, expand(&["a"], &[])),
        change(16, 1, Change::Delete),
        deliver(2, fence),
        deliver(3, rights),
        MessageCommand::Append(append(3, 2)),
        MessageCommand::Append(append(3, 6)),
        deliver(4, closed(channel)),
        deliver(5, retain(channel)),
        MessageCommand::Sweep {
            channels: vec![channel, channel],
            proposed_ms: NOW_MS,
        },
        MessageCommand::Append(append(4, 9)),
    ];
    commands.into_iter().map(Command::Message).collect()
}

fn closed(channel: ChannelNumber) -> Delivery {
    Delivery::Access {
        app: app(),
        group: group(),
        channel,
        private: 6,
        badges: vec![PrincipalId(3)],
        version: 6,
        loses: true,
        at_ms: NOW_MS,
    }
}

/// Keeps the last two entries.
const RETENTION: Retention = Retention {
    max_age_ms: None,
    max_entries: Some(2),
    max_bytes: None,
};

fn retain(channel: ChannelNumber) -> Delivery {
    Delivery::Retain {
        app: app(),
        group: group(),
        channel,
        retention: RETENTION,
        version: 7,
    }
}

fn role_change(change: RoleChange) -> ManagementCommand {
    ManagementCommand::Roles {
        app: app(),
        group: group(),
        change,
    }
}

fn put_role(permissions: Permissions) -> ManagementCommand {
    let role = RoleId::new("helper").unwrap();
    role_change(RoleChange::Put { role, permissions })
}

fn assign_roles() -> ManagementCommand {
    role_change(RoleChange::Assign {
        user: bob(),
        number: UserNumber(2),
        roles: vec![RoleId::new("helper").unwrap()],
        proposed_ms: NOW_MS,
    })
}

fn kick(by: Option<UserNumber>, since: Option<u64>) -> ManagementCommand {
    ManagementCommand::Kick {
        app: app(),
        group: group(),
        user: bob(),
        number: UserNumber(2),
        by,
        since,
        proposed_ms: NOW_MS,
        note: Note::default(),
    }
}

fn set_list() -> ManagementCommand {
    ManagementCommand::Access {
        app: app(),
        group: group(),
        change: AccessChange::SetList {
            channel: ChannelId::new("channel").unwrap(),
            private: true,
            roles: vec![RoleId::new("helper").unwrap()],
            user_groups: Vec::new(),
        },
        proposed_ms: NOW_MS,
        by: None,
    }
}

fn keep_a_minute() -> SetRetention {
    SetRetention {
        app: app(),
        group: group(),
        channel: ChannelId::new("hall").unwrap(),
        retention: Retention {
            max_age_ms: Some(60_000),
            max_entries: None,
            max_bytes: None,
        },
        by: None,
    }
}

fn join_all() -> ManagementCommand {
    ManagementCommand::JoinAll {
        app: app(),
        group: group(),
        members: vec![(user(), UserNumber(1)), (bob(), UserNumber(2))],
        proposed_ms: NOW_MS,
    }
}

fn commands() -> Vec<Command> {
    let (number, shard) = (UserNumber(1), ShardId(3));
    let commands = [
        ManagementCommand::AddNumberRange { start: 1, end: 100 },
        ManagementCommand::RegisterUser {
            app: app(),
            user: user(),
        },
        ManagementCommand::CreateGroup {
            app: app(),
            group: group(),
            user: user(),
            number,
        },
        ManagementCommand::Join {
            app: app(),
            group: group(),
            user: bob(),
            number: UserNumber(2),
            proposed_ms: NOW_MS,
        },
        ManagementCommand::CreateChannel {
            configured: cluster::GroupLimits::default(),
            private: false,
            app: app(),
            group: group(),
            channel: ChannelId::new("channel").unwrap(),
            by: Some(number),
            issuer: shard,
            target: ShardId(101),
        },
        ManagementCommand::OutboxAcked {
            target: ShardId(101),
            through: 1,
        },
        ManagementCommand::Mute {
            app: app(),
            group: group(),
            user: bob(),
            number: UserNumber(2),
            until_ms: NOW_MS + 1_000,
            by: Some(number),
            proposed_ms: NOW_MS,
            note: Note::default(),
        },
        kick(None, None),
        ManagementCommand::Leave {
            app: app(),
            group: group(),
            number,
            proposed_ms: NOW_MS,
        },
        join_all(),
        ManagementCommand::ArchiveChannel {
            app: app(),
            group: group(),
            channel: ChannelId::new("hall").unwrap(),
            archived: true,
            by: None,
        },
        put_role(Permissions::MUTE),
        assign_roles(),
        put_role(Permissions::NONE),
        kick(Some(number), Some(3)),
        ManagementCommand::SetRetention(keep_a_minute()),
        set_list(),
    ];
    commands.into_iter().map(Command::Management).collect()
}

fn records() -> Vec<Seed> {
    let encoded = |commands: Vec<Command>| -> Vec<Bytes> {
        commands
            .iter()
            .map(|command| command.encode(ClusterVersion::V1))
            .collect()
    };
    let (commands, messages) = (encoded(commands()), encoded(message_commands()));
    let mut seeds: Vec<Seed> = Vec::new();
    let mut seed = |name: &str, tag: u8, bytes: &[u8]| {
        seeds.push((format!("{name}-{tag}"), [&[tag], bytes].concat()));
    };
    let sealed = record::seal(b"key", b"payload");
    seed("record", 0, &[&[3], &b"key"[..], &sealed].concat());
    for (place, payload) in [&[0][..], &[1, 9, 9], &[2, 1, 1, 0, 0]].into_iter().enumerate() {
        let entry = [&7u64.to_be_bytes()[..], &9u64.to_be_bytes(), payload].concat();
        seed(&format!("entry-{place}"), 1, &entry);
    }
    for line in [RAFT_WIRE_1, RAFT_WIRE_9].into_iter().flat_map(str::lines) {
        let (name, hex) = line.split_once(' ').unwrap();
        let tag = if name.starts_with("request/") { 2 } else { 3 };
        seed(&name.replace('/', "-"), tag, &unhex(hex));
    }
    for (place, command) in commands.iter().enumerate() {
        seed(&format!("command-{place}"), 4, command);
    }
    for which in 0..23 {
        seed(
            &format!("stored-{which}"),
            5,
            &[which, 1, 1, b'a', 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1],
        );
    }
    for (place, command) in messages.iter().enumerate() {
        seed(&format!("message-{place}"), 4, command);
    }
    let log = |commands: &[Bytes]| -> Vec<u8> {
        let framed = |command: &Bytes| [&(command.len() as u16).to_le_bytes()[..], command].concat();
        commands.iter().flat_map(framed).collect()
    };
    seed("log", 6, &log(&commands));
    seed("log", 7, &log(&messages));
    seeds
}

fn map() -> ClusterMap {
    let node = |id: u64| NodeInfo {
        id: NodeId(id),
        address: format!("127.0.0.1:{id}"),
    };
    ClusterMap::initial(vec![node(1), node(2)], (1, 2, 1), 2)
}

fn cluster_requests() -> [Request; 5] {
    [
        Request::Meta(MetaRequest::Map),
        Request::Meta(MetaRequest::App { app: app() }),
        Request::User(UserRequest::Number {
            app: app(),
            user: user(),
        }),
        GroupRequest::CreateGroup {
            user: user(),
            number: UserNumber(1),
        }
        .for_group(&app(), &group()),
        GroupRequest::Join {
            user: user(),
            number: UserNumber(1),
        }
        .for_group(&app(), &group()),
    ]
}

fn cluster_messages() -> Vec<Seed> {
    let channel = ChannelNumber(7);
    let answers: [ReplyResult; 5] = [
        Ok(Reply::Done),
        Ok(Reply::Map(map())),
        Ok(Reply::App(None)),
        Err(Refusal::NotLeader {
            leader: Some(NodeId(2)),
        }),
        Err(Refusal::Code {
            code: Code::NotMember,
            text: "no".to_owned(),
        }),
    ];
    let hello = ClusterHello {
        versions: vec![1],
        cluster: "throng".to_owned(),
    };
    let unfollow = FeedRequest::Unfollow { channel };
    let batch = FeedEvent::Batch {
        oldest: Seq(1),
        channel,
        epoch: Epoch(1),
        prev: Seq(3),
        entries: vec![],
    };
    let mut all: Vec<(u8, Bytes)> = cluster_requests()
        .iter()
        .map(|request| (0, cluster::encode(request)))
        .collect();
    all.extend(answers.iter().map(|answer| (1, cluster::encode(answer))));
    all.push((2, cluster::encode(&unfollow)));
    all.push((3, cluster::encode(&batch)));
    all.push((4, cluster::encode(&hello)));
    all.push((
        5,
        cluster::encode(&(7u32, Bytes::from_static(b"claims"), [9u8; 32])),
    ));
    all.push((6, Grant::write(&append(1, 2).claims, ClusterVersion::V1)));
    let online = PresenceRequest::Online {
        users: vec![UserNumber(1), UserNumber(300)],
    };
    all.push((7, cluster::encode(&online)));
    all.push((8, cluster::encode(&PresenceEvent::Opened)));
    all.push((8, cluster::encode(&PresenceEvent::Leading)));
    all.push((9, cluster::encode(&encoded::<encoding::ClusterMap, _>(&map()))));
    all.push((
        0,
        cluster::encode(&(12u32, Position::default(), Direction::After)),
    ));
    let seeds = all.into_iter().enumerate();
    seeds
        .map(|(place, (which, bytes))| (format!("message-{place:02}"), [&[which], &bytes[..]].concat()))
        .collect()
}

/// A block with the entries of two channels.
fn block() -> Block {
    let mut builder = BlockBuilder::new(1 << 30);
    for (channel, seq) in [(7, 1), (7, 2), (7, 300), (9, 1)] {
        assert!(
            builder
                .push(&keys::entry(ChannelNumber(channel), Seq(seq)), b"a message")
                .is_none()
        );
    }
    builder.finish().unwrap()
}

fn segments() -> Vec<Seed> {
    let frame = block().compress().unwrap();
    let descriptor = Descriptor {
        summary: block().summary(),
        location: Location {
            segment: 3,
            offset: 200,
            length: 80,
            crc: 0xdead_beef,
        },
        superseded: vec![1, 2],
    };
    let inputs = [
        ("frame", frame.to_vec()),
        ("records", zstd::bulk::decompress(&frame, SEED_BYTES_MAX).unwrap()),
        ("descriptor", descriptor.encode()),
    ];
    let seeds = (0..)
        .zip(inputs)
        .map(|(kind, (name, bytes))| (name.to_owned(), [vec![kind], bytes].concat()));
    seeds.collect()
}

fn streams() -> Vec<Seed> {
    let records = vec![(Bytes::from_static(b"key"), Bytes::from_static(b"value"))];
    let shard = |shard| Part::Shard {
        shard: ShardId(shard),
        meta: records.clone(),
        log: records.clone(),
    };
    let block = |is_sealed, frame| Part::Block {
        id: block().summary().id,
        is_sealed,
        frame,
    };
    let begin = Part::Begin {
        level: ClusterVersion::V5,
    };
    let frame = Some(Bytes::from_static(b"a frame"));
    let streams = [
        ("empty", vec![begin.clone(), Part::End]),
        (
            "shards",
            vec![
                begin,
                shard(0),
                shard(0),
                block(true, None),
                block(false, frame),
                shard(101),
                Part::End,
            ],
        ),
    ];
    let seeds = streams.map(|(name, parts)| {
        let mut encoder = PartEncoder::default();
        let stream = parts.iter().flat_map(|part| encoder.encode(part));
        (name.to_owned(), std::iter::once(2).chain(stream).collect())
    });
    seeds.into()
}
