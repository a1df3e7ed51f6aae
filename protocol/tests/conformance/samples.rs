//! The messages of the positive vectors: at least two of every type, typically a plain one and one with
//! boundary values.

use bytes::Bytes;
use throng_protocol::cluster;
use throng_protocol::code::{Class, Code};
use throng_protocol::ids::{
    ChannelId, ChannelNumber, ClientMessageId, DeviceId, Epoch, GroupId, RoleId, Seq, SessionId, Ts,
    UserGroupId, UserId, UserNumber,
};
use throng_protocol::message::{
    Ack, Authenticate, Change, Changes, ClientAck, CreateChannel, CreateGroup, Deliver, Direction, Done,
    Drain, Ended, Entry, EntryKind, Error, Expansion, Fenced, Hello, HelloOk, History, Hole, Join, Kick,
    Leave, Mentions, Message, MessageOptions, Mute, Page, Ping, Place, Pong, QuerySend, Quote, ReadExpansion,
    ReadMessages, Resume, Send, Start, Subscribe, Subscribed, Sync, Unsubscribe, Welcome,
};
use throng_protocol::rate_limit::{ExceededLimit, Kind, Scope};

use super::support::at;

/// A named message.
pub type Sample = (&'static str, Message);

/// A name of the maximum length, 64 bytes.
const LONG: &str = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef";
/// A channel number as clusters issue them: shard 3, counter 7.
const CHANNEL: u64 = (3 << 40) | 7;
const TIME_MS: u64 = 1_795_478_400_000;

pub fn group() -> GroupId {
    GroupId::new("community").expect("valid")
}

pub fn channel() -> ChannelId {
    ChannelId::new("lean4").expect("valid")
}

pub fn user(name: &str) -> UserId {
    UserId::new(name).expect("valid")
}

fn long_group() -> GroupId {
    GroupId::new(LONG).expect("valid")
}

fn other_channel() -> ChannelId {
    ChannelId::new("général ☕").expect("valid")
}

pub fn entry(seq: u64, body: &'static [u8]) -> Entry {
    Entry {
        seq: Seq(seq),
        ts: Ts::from_millis(TIME_MS + seq),
        kind: 1,
        sender: UserId::new("ann").expect("valid"),
        sender_number: UserNumber(3),
        client_message_id: ClientMessageId(0x1234_5678_9abc_def0 + seq),
        body: Bytes::from_static(body),
        target: Seq(0),
        version: Seq(0),
        hole: 0,
        expansion: Vec::new(),
        removed: Vec::new(),
        keys_elsewhere: false,
        counted: 0,
        qualities: None,
    }
}

/// The samples of all message types.
pub fn all() -> Vec<Sample> {
    [
        opening(),
        groups(),
        sends(),
        subscriptions(),
        resumptions(),
        deliveries(),
        pages(),
        rights(),
        modifications(),
        changes(),
        asked_alone(),
        super::signals::samples(),
        super::mentions::samples(),
        super::versions::samples(),
        super::hidden::samples(),
        super::channels::samples(),
        super::rights::samples(),
        super::memberships::samples(),
        super::unread::samples(),
        super::listing::samples(),
        super::service::samples(),
        super::capabilities::samples(),
        super::members::samples(),
        super::profiles::samples(),
        super::notifications::samples(),
        super::devices::samples(),
        super::hot_channels::samples(),
        super::inbox::samples(),
        super::moderation::samples(),
        super::reactions::samples(),
        super::threads::samples(),
        super::files::samples(),
        super::search::samples(),
        super::invitations::samples(),
        rest(),
    ]
    .concat()
}

fn welcome() -> Welcome {
    Welcome {
        session: SessionId(9),
        user: UserId::new("ann").expect("valid"),
        user_number: UserNumber(3),
        server_time_ms: TIME_MS,
        token_expires_ms: TIME_MS + 3_600_000,
        idempotency_window_ms: 172_800_000,
        ping_interval_ms: 25_000,
        body_bytes_max: 131_072,
        requests_in_flight_max: 64,
        subscriptions_max: 1_000,
    }
}

fn opening() -> Vec<Sample> {
    let hello = |versions: &[u16], client: &str| Hello {
        versions: versions.to_vec(),
        client: client.to_owned(),
    };
    let largest = Welcome {
        session: SessionId(u64::MAX),
        user: UserId::new("Zoë").expect("valid"),
        user_number: UserNumber(u64::MAX),
        ping_interval_ms: u32::MAX,
        ..welcome()
    };
    let authenticate = |token: &str, device: &str| Authenticate {
        token: token.to_owned(),
        device: DeviceId::new(device).expect("valid"),
        opens: Vec::new(),
        capabilities: false,
    };
    let hello_ok = |edge: &str, server_time_ms| HelloOk {
        version: 1,
        edge: edge.to_owned(),
        server_time_ms,
    };
    vec![
        ("hello", hello(&[1], "example/1.0").into()),
        ("hello_without_a_name", hello(&[3, 2, 1], "").into()),
        (
            "hello_with_as_many_versions_as_allowed",
            hello(&(1..=16).rev().collect::<Vec<_>>(), "x").into(),
        ),
        ("hello_ok", hello_ok("edge-1", TIME_MS).into()),
        ("hello_ok_at_the_epoch", hello_ok("", 0).into()),
        (
            "authenticate",
            authenticate("eyJhbGciOiJIUzI1NiJ9.e30.c2ln", "phone").into(),
        ),
        (
            "authenticate_with_the_longest_names",
            authenticate(&"t".repeat(4_096), LONG).into(),
        ),
        ("welcome", welcome().into()),
        ("welcome_with_the_largest_numbers", largest.into()),
    ]
}

fn groups() -> Vec<Sample> {
    vec![
        (
            "create_group",
            CreateGroup {
                request: 1,
                group: group(),
            }
            .into(),
        ),
        (
            "create_group_with_the_longest_name",
            CreateGroup {
                request: u64::MAX,
                group: long_group(),
            }
            .into(),
        ),
        (
            "create_channel",
            CreateChannel {
                request: 2,
                group: group(),
                channel: channel(),
            }
            .into(),
        ),
        (
            "create_channel_with_a_name_beyond_ascii",
            CreateChannel {
                request: 3,
                group: group(),
                channel: other_channel(),
            }
            .into(),
        ),
        (
            "join",
            Join {
                request: 3,
                group: group(),
            }
            .into(),
        ),
        (
            "join_with_the_longest_name",
            Join {
                request: 4,
                group: long_group(),
            }
            .into(),
        ),
        (
            "leave",
            Leave {
                request: 4,
                group: group(),
            }
            .into(),
        ),
        (
            "leave_with_the_longest_name",
            Leave {
                request: 5,
                group: long_group(),
            }
            .into(),
        ),
        ("done", Done { request: 4 }.into()),
        ("done_of_the_largest_request", Done { request: u64::MAX }.into()),
    ]
}

fn sends() -> Vec<Sample> {
    let send = Send {
        expansion: Vec::new(),
        qualities: None,
        request: 5,
        group: group(),
        channel: channel(),
        client_message_id: ClientMessageId(77),
        first_attempt_ms: TIME_MS,
        body: Bytes::from_static(b"hello, world"),
        push_text: String::new(),
        silent: false,
        thread: None,
        attachments: Vec::new(),
    };
    let empty = Send {
        client_message_id: ClientMessageId(u64::MAX),
        channel: other_channel(),
        body: Bytes::new(),
        ..send.clone()
    };
    let binary = Send {
        body: Bytes::from_static(&[0, 255, 128, 10, 0]),
        ..send.clone()
    };
    let with = |qualities: MessageOptions| Send {
        qualities: qualities.boxed(),
        ..send.clone()
    };
    let expanded = Send {
        expansion: vec![("like".to_owned(), "0".to_owned())],
        ..send.clone()
    };
    let pushed = |push_text: String, silent| Send {
        push_text,
        silent,
        ..send.clone()
    };
    let ack = Ack {
        request: 5,
        channel: ChannelNumber(CHANNEL),
        epoch: Epoch(1),
        seq: Seq(42),
        ts: Ts::from_millis(TIME_MS),
        repeat: false,
        before: Seq(0),
    };
    let repeat = Ack {
        repeat: true,
        ts: Ts(u64::MAX),
        seq: Seq(u64::MAX),
        epoch: Epoch(u32::MAX),
        ..ack
    };
    vec![
        ("send_what_quotes_another_channel", with(quoting()).into()),
        ("send_what_mentions", with(mentioning()).into()),
        ("send_to_as_many_as_allowed", with(targeted()).into()),
        ("send_with_an_expansion", expanded.into()),
        (
            "send_with_the_longest_push_text",
            pushed("é".repeat(512), false).into(),
        ),
        ("send_silently", pushed(String::new(), true).into()),
        ("send", send.into()),
        ("send_an_empty_body", empty.into()),
        ("send_bytes_that_are_no_text", binary.into()),
        ("ack", ack.into()),
        ("ack_of_a_repeat", repeat.into()),
    ]
}

fn quote(channel: Option<ChannelId>, number: u64) -> Quote {
    Quote {
        channel,
        position: at(1, 42),
        number: ChannelNumber(number),
        ..Quote::default()
    }
}

fn quoting() -> MessageOptions {
    MessageOptions {
        quote: Some(quote(Some(other_channel()), 0)),
        content_type: "text/markdown".to_owned(),
        low: true,
        ..MessageOptions::default()
    }
}

fn mentioning() -> MessageOptions {
    let user = |name| UserId::new(name).expect("valid");
    MessageOptions {
        mentions: Mentions {
            all: true,
            roles: vec![RoleId::new("moderator").expect("valid")],
            user_groups: vec![UserGroupId::new("on call").expect("valid")],
            users: vec![user("ann"), user("Zoë")],
            ..Mentions::default()
        },
        uncounted: true,
        ..MessageOptions::default()
    }
}

fn targeted() -> MessageOptions {
    let user = |n| UserId::new(&format!("user-{n}")).expect("valid");
    MessageOptions {
        targets: (0..300).map(user).collect(),
        ..MessageOptions::default()
    }
}

/// Twenty positions, as a reconnecting client sends them.
fn many_places() -> Vec<Place> {
    (0..20)
        .map(|number| Place {
            group: group(),
            channel: ChannelId::new(&format!("channel-{number}")).expect("valid"),
            position: at(1, number * 1_000),
            ts: Ts(0),
        })
        .collect()
}

fn subscriptions() -> Vec<Sample> {
    let subscribe = |position| Subscribe {
        request: 6,
        group: group(),
        channel: channel(),
        position,
        ts: Ts(0),
        options: Default::default(),
    };
    let by_ts = Subscribe {
        ts: Ts::from_millis(TIME_MS),
        ..subscribe(at(0, 0))
    };
    let subscribed = |position, head, start| Subscribed {
        request: 6,
        group: group(),
        channel_name: channel(),
        channel: ChannelNumber(CHANNEL),
        position,
        head: Seq(head),
        start,
        ts: Ts(0),
    };
    let with_ts = Subscribed {
        ts: Ts(u64::MAX),
        ..subscribed(at(1, 41), 50, Start::Resumed)
    };
    vec![
        ("subscribe_at_the_head", subscribe(at(0, 0)).into()),
        ("subscribe_behind_a_position", subscribe(at(1, 41)).into()),
        (
            "subscribed_resumed",
            subscribed(at(1, 41), 50, Start::Resumed).into(),
        ),
        ("subscribed_head", subscribed(at(1, 0), 0, Start::Head).into()),
        (
            "subscribed_full_epoch",
            subscribed(at(2, 30), 30, Start::FullEpoch).into(),
        ),
        (
            "subscribed_full_ahead",
            subscribed(at(1, 30), 30, Start::FullAhead).into(),
        ),
        ("subscribe_behind_a_time_stamp", by_ts.into()),
        ("subscribed_with_a_time_stamp", with_ts.into()),
        (
            "subscribed_full_fence",
            subscribed(at(1, 30), 30, Start::FullFence).into(),
        ),
        (
            "subscribed_full_retention",
            subscribed(at(1, 30), 50, Start::FullRetention).into(),
        ),
    ]
}

fn deliveries() -> Vec<Sample> {
    let deliver = |prev, entries| Deliver {
        oldest: Seq(0),
        channel: ChannelNumber(CHANNEL),
        epoch: Epoch(1),
        prev: Seq(prev),
        entries,
    };
    let unknown_kind = Entry {
        kind: 200,
        ..entry(2, b"of a later version")
    };
    let ack = |position| ClientAck {
        channel: ChannelNumber(CHANNEL),
        position,
    };
    vec![
        ("deliver_one", deliver(41, vec![entry(42, b"one")]).into()),
        (
            "deliver_several_with_holes",
            deliver(41, vec![entry(42, b"one"), entry(44, b""), entry(50, b"x")]).into(),
        ),
        ("deliver_the_first", deliver(0, vec![entry(1, b"first")]).into()),
        ("deliver_an_unknown_kind", deliver(1, vec![unknown_kind]).into()),
        ("client_ack", ack(at(1, 42)).into()),
        ("client_ack_of_nothing", ack(at(1, 0)).into()),
        (
            "deliver_behind_what_is_gone",
            Deliver {
                oldest: Seq(60),
                ..deliver(41, vec![entry(60, b"one")])
            }
            .into(),
        ),
    ]
}

fn resumptions() -> Vec<Sample> {
    let place = |group, channel, position| Place {
        group,
        channel,
        position,
        ts: Ts(0),
    };
    let by_ts = Place {
        ts: Ts::from_millis(TIME_MS),
        ..place(group(), other_channel(), at(0, 0))
    };
    vec![
        (
            "unsubscribe",
            Unsubscribe {
                request: 7,
                channel: ChannelNumber(CHANNEL),
            }
            .into(),
        ),
        (
            "unsubscribe_channel_0",
            Unsubscribe {
                request: 8,
                channel: ChannelNumber(0),
            }
            .into(),
        ),
        (
            "resume",
            Resume {
                request: 10,
                places: vec![place(group(), channel(), at(1, 41))],
                options: Default::default(),
            }
            .into(),
        ),
        (
            "resume_many",
            Resume {
                request: 11,
                places: many_places(),
                options: Default::default(),
            }
            .into(),
        ),
        (
            "resume_behind_a_time_stamp",
            Resume {
                request: 12,
                places: vec![place(group(), channel(), at(1, 41)), by_ts],
                options: Default::default(),
            }
            .into(),
        ),
    ]
}

fn pages() -> Vec<Sample> {
    let sync = |position, limit| Sync {
        request: 8,
        group: group(),
        channel: channel(),
        position,
        limit,
        ts: Ts(0),
    };
    let sync_by_ts = Sync {
        ts: Ts(u64::MAX),
        ..sync(at(0, 0), 100)
    };
    let history = |anchor, direction, limit| History {
        request: 9,
        group: group(),
        channel: channel(),
        anchor: Seq(anchor),
        direction,
        limit,
        ts: Ts(0),
        skip_publications: direction == Direction::Before && anchor > 0,
        skip_replies: false,
        skip_removed: false,
        skip_superseded: false,
    };
    let history_by_ts = History {
        ts: Ts::from_millis(TIME_MS),
        ..history(0, Direction::Before, 20)
    };
    let page = |prev, head, entries| Page {
        oldest: Seq(1),
        request: 9,
        channel: ChannelNumber(CHANNEL),
        epoch: Epoch(1),
        prev: Seq(prev),
        head: Seq(head),
        entries,
    };
    vec![
        ("sync", sync(at(1, 41), 100).into()),
        ("sync_from_the_start", sync(at(1, 0), 0).into()),
        ("sync_with_the_largest_limit", sync(at(1, u64::MAX), 300).into()),
        ("history_before_the_end", history(0, Direction::Before, 20).into()),
        ("history_after", history(10, Direction::After, 0).into()),
        ("history_skipping", history(10, Direction::Before, 0).into()),
        ("page", page(0, 2, vec![entry(1, b"a"), entry(2, b"b")]).into()),
        ("page_of_nothing", page(41, 41, Vec::new()).into()),
        ("sync_behind_a_time_stamp", sync_by_ts.into()),
        ("history_before_a_time_stamp", history_by_ts.into()),
        (
            "page_from_the_oldest_entry_kept",
            Page {
                oldest: Seq(60),
                ..page(59, 60, vec![entry(60, b"one")])
            }
            .into(),
        ),
    ]
}

fn rights() -> Vec<Sample> {
    let user = |name| UserId::new(name).expect("valid");
    let kick = |request, group, user| Kick {
        request,
        group,
        user,
        reason: String::new(),
    };
    let mute = |request, until_ms| Mute {
        request,
        group: group(),
        user: user("bob"),
        until_ms,
        reason: String::new(),
    };
    let fenced = |pending, more| Fenced {
        request: 12,
        version: 8,
        pending,
        more,
    };
    let ended = |seq, code: u16, message: &str| Ended {
        request: 6,
        channel: ChannelNumber(CHANNEL),
        position: at(1, seq),
        code,
        message: message.to_owned(),
    };
    vec![
        ("kick", kick(12, group(), user("bob")).into()),
        (
            "kick_with_the_longest_names",
            kick(u64::MAX, long_group(), user(LONG)).into(),
        ),
        ("mute", mute(13, TIME_MS + 60_000).into()),
        ("unmute", mute(14, 0).into()),
        ("fenced_everywhere", fenced(Vec::new(), 0).into()),
        (
            "fenced_but_for_some_channels",
            fenced(vec![channel(), other_channel()], 3).into(),
        ),
        ("ended", ended(42, 302, "the membership has ended").into()),
        ("ended_with_an_unknown_code", ended(u64::MAX, 999, "").into()),
    ]
}

fn change(request: u64, change: cluster::Change) -> Change {
    Change {
        request,
        group: group(),
        channel: channel(),
        client_message_id: ClientMessageId(0x1234_5678_9abc_def0),
        first_attempt_ms: TIME_MS,
        target: at(1, 42),
        change,
    }
}

fn modifications() -> Vec<Sample> {
    let modify = |mentions: Option<Mentions>| {
        let body = Bytes::from_static(b"better");
        let mentions = mentions.map(Box::new);
        change(15, cluster::Change::Modify { body, mentions }).into()
    };
    vec![
        ("modify", modify(None)),
        ("modify_what_mentions", modify(Some(mentioning().mentions))),
        (
            "modify_so_that_nobody_is_mentioned",
            modify(Some(Mentions::default())),
        ),
    ]
}

fn changes() -> Vec<Sample> {
    let pair = |key: &str, value: &str| (key.to_owned(), value.to_owned());
    let full = cluster::Change::Expand {
        set: (0..19).map(|n| pair(&format!("{n:032}"), "")).collect(),
        remove: vec!["ключ ☕".to_owned()],
    };
    let changes = |to, since| Changes {
        request: 16,
        group: group(),
        channel: other_channel(),
        from: at(1, 41),
        to: Seq(to),
        since: Seq(since),
    };
    let read = |after: &str| ReadExpansion {
        request: 17,
        group: group(),
        channel: channel(),
        target: at(1, 42),
        after: after.to_owned(),
    };
    let expansion = |version, expansion, more| Expansion {
        request: 17,
        channel: ChannelNumber(CHANNEL),
        target: at(1, 42),
        version: Seq(version),
        expansion,
        more,
    };
    let set = vec![pair("like", "3")];
    vec![
        ("recall", change(15, cluster::Change::Recall).into()),
        ("delete", change(u64::MAX, cluster::Change::Delete).into()),
        (
            "expand",
            change(
                15,
                cluster::Change::Expand {
                    set: set.clone(),
                    remove: Vec::new(),
                },
            )
            .into(),
        ),
        ("expand_with_as_many_keys_as_allowed", change(15, full).into()),
        ("changes", changes(99, 120).into()),
        ("changes_of_the_largest_range", changes(340, 0).into()),
        ("read_expansion", read("").into()),
        ("read_expansion_behind_a_key", read("ключ ☕").into()),
        ("expansion", expansion(44, set, true).into()),
        ("expansion_of_nothing", expansion(0, Vec::new(), false).into()),
        ("deliver_changes", Message::from(changed())),
        ("deliver_qualities", Message::from(qualified())),
    ]
}

fn asked_alone() -> Vec<Sample> {
    let query = |group, key| QuerySend {
        request: 19,
        group,
        channel: channel(),
        client_message_id: ClientMessageId(key),
    };
    let messages = |seqs| ReadMessages {
        request: 18,
        group: group(),
        channel: channel(),
        epoch: Epoch(1),
        seqs,
    };
    vec![
        ("query_send", query(group(), 77).into()),
        (
            "query_send_with_the_largest_key",
            query(long_group(), u64::MAX).into(),
        ),
        ("read_messages", messages(vec![Seq(42)]).into()),
        (
            "read_as_many_messages_as_allowed",
            messages((1..=300).map(Seq).collect()).into(),
        ),
    ]
}

/// A delivery of an edit, an extension change, a recall, and two messages that already have extensions.
fn changed() -> Deliver {
    let of = |seq, kind: EntryKind| Entry {
        kind: kind.number(),
        target: Seq(42),
        ..entry(seq, b"")
    };
    let pair = |key: &str, value: &str| (key.to_owned(), value.to_owned());
    Deliver {
        oldest: Seq(0),
        channel: ChannelNumber(CHANNEL),
        epoch: Epoch(1),
        prev: Seq(43),
        entries: vec![
            Entry {
                body: Bytes::from_static(b"better"),
                ..of(44, EntryKind::Modify)
            },
            Entry {
                expansion: vec![pair("like", "3")],
                removed: vec!["seen".to_owned()],
                ..of(45, EntryKind::Expand)
            },
            Entry {
                version: Seq(40),
                expansion: vec![pair("a", "1"), pair("b", "")],
                ..entry(46, b"changed before it was delivered")
            },
            Entry {
                hole: Hole::Recalled.number(),
                ..of(47, EntryKind::Recall)
            },
            Entry {
                version: Seq(41),
                keys_elsewhere: true,
                ..entry(48, b"with a large expansion")
            },
        ],
    }
}

/// Messages with options, and a notice that a quoted original has changed.
fn qualified() -> Deliver {
    let with = |seq, qualities: MessageOptions| Entry {
        counted: 40,
        qualities: qualities.boxed(),
        ..entry(seq, b"more than this")
    };
    let original = MessageOptions {
        quote: Some(quote(Some(other_channel()), CHANNEL + 1)),
        ..MessageOptions::default()
    };
    Deliver {
        oldest: Seq(0),
        channel: ChannelNumber(CHANNEL),
        epoch: Epoch(1),
        prev: Seq(50),
        entries: vec![
            with(51, original.clone()),
            with(52, mentioning()),
            Entry {
                kind: EntryKind::Quoted.number(),
                version: Seq(43),
                body: Bytes::new(),
                ..with(53, original)
            },
        ],
    }
}

fn rest() -> Vec<Sample> {
    let drain = |deadline_ms, reason: &str, edges: &[&str]| Drain {
        deadline_ms,
        reason: reason.to_owned(),
        edges: edges.iter().map(|edge| (*edge).to_owned()).collect(),
    };
    let waiting = Error {
        retry_after_ms: 1_500,
        ..Error::new(7, Code::Overloaded, "try again")
    };
    let limited = Error {
        retry_after_ms: 900,
        limit: Some(ExceededLimit::new(Scope::Channel, Kind::SlowMode, 28_500)),
        ..Error::new(8, Code::RateLimited, "slow mode allows one message every 30 s")
    };
    let future = Error {
        request: 3,
        code: 999,
        class: Class::Redirect,
        message: "a code of a later version".to_owned(),
        retry_after_ms: 0,
        limit: None,
    };
    vec![
        ("ping", Ping { nonce: 1 }.into()),
        ("ping_with_nonce_0", Ping { nonce: 0 }.into()),
        (
            "pong",
            Pong {
                nonce: 1,
                time_ms: TIME_MS,
            }
            .into(),
        ),
        (
            "pong_with_the_largest_nonce",
            Pong {
                nonce: u64::MAX,
                time_ms: 0,
            }
            .into(),
        ),
        (
            "drain",
            drain(10_000, "upgrade", &["edge-2.example:4433", "[::1]:4433"]).into(),
        ),
        ("drain_without_edges", drain(0, "", &[]).into()),
        (
            "error_of_a_request",
            Error::new(9, Code::NotMember, "not a member of community").into(),
        ),
        (
            "error_of_the_connection",
            Error::new(0, Code::TokenExpired, "").into(),
        ),
        ("error_with_a_wait", waiting.into()),
        ("error_of_an_unknown_code", future.into()),
        ("error_of_a_rate_limit", limited.into()),
    ]
}
