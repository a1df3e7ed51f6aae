//! The vectors about skipping, typing, viewers and online users.

use serde_json::{Value as Json, json};
use throng_protocol::ids::{ChannelNumber, Epoch, Position, Seq, Ts, UserNumber};
use throng_protocol::limits::{ONLINE_USERS_MAX, SKIPPED_CHANGES_MAX, TYPISTS_NAMED_MAX};
use throng_protocol::message::{
    Audience, Message, Online, OnlineState, Place, ReadOnline, Resume, SkipReason, Skipped, Subscribe,
    SubscribeOptions, Typist,
};

use super::json::{hex, long};
use super::malformed::{Malformed, field};
use super::raw::{Value, text};
use super::samples::{Sample, channel, group, user};
use super::support::at;

const CHANNEL: ChannelNumber = ChannelNumber((3 << 40) | 7);

pub fn samples() -> Vec<Sample> {
    [subscriptions(), skips(), presence()].concat()
}

fn subscriptions() -> Vec<Sample> {
    let options = |allow_skip, audience| SubscribeOptions { allow_skip, audience };
    let subscribe = |options| Subscribe {
        request: 6,
        group: group(),
        channel: channel(),
        position: Position::default(),
        ts: Ts(0),
        options,
    };
    let place = Place {
        group: group(),
        channel: channel(),
        position: at(1, 41),
        ts: Ts(0),
    };
    let resume = |options| Resume {
        request: 6,
        places: vec![place.clone()],
        options,
    };
    vec![
        ("subscribe_with_skipping", subscribe(options(true, false)).into()),
        ("subscribe_with_audience", subscribe(options(false, true)).into()),
        ("resume_with_skipping", resume(options(true, false)).into()),
        ("resume_with_audience", resume(options(false, true)).into()),
    ]
}

fn skips() -> Vec<Sample> {
    let skipped = |reason, changed: &[u64], revalidate| {
        Message::from(Skipped {
            channel: CHANNEL,
            epoch: Epoch(1),
            prev: Seq(41),
            seq: Seq(516),
            reason,
            messages: 470,
            changed: changed.iter().copied().map(Seq).collect(),
            revalidate,
        })
    };
    vec![
        ("skipped_busy", skipped(SkipReason::Busy, &[], false)),
        (
            "skipped_with_changes",
            skipped(SkipReason::Overload, &[1, 7, 41], false),
        ),
        ("skipped_slow", skipped(SkipReason::Slow, &[], true)),
        (
            "skipped_for_a_later_reason",
            skipped(SkipReason::Other(200), &[], false),
        ),
    ]
}

fn presence() -> Vec<Sample> {
    let typist = |name, number| Typist {
        user: user(name),
        user_number: UserNumber(number),
        sent_ms: 1_795_478_400_000 + number,
    };
    let audience = |typists, typing, viewers| Audience {
        channel: CHANNEL,
        typists,
        typing,
        viewers,
    };
    let typists = vec![typist("ann", 3), typist("bob", 4), typist("жора", 1 << 40)];
    let read = |users| ReadOnline {
        request: 50,
        group: group(),
        users,
    };
    let online = |states| Online { request: 50, states };
    let states = vec![OnlineState::Online, OnlineState::Offline, OnlineState::Unknown];
    vec![
        ("audience", audience(typists, 1_000, u32::MAX).into()),
        ("audience_without_typists", audience(Vec::new(), 0, 2).into()),
        (
            "read_online",
            read(vec![user("ann"), user("bob"), user("жора")]).into(),
        ),
        ("read_online_one", read(vec![user("ann")]).into()),
        ("online", online(states).into()),
        ("online_unknown", online(vec![OnlineState::Unknown]).into()),
    ]
}

pub fn fields(message: &Message) -> Option<Json> {
    Some(match message {
        Message::Skipped(m) => json!({
            "channel": long(m.channel.0), "epoch": m.epoch.0, "prev": long(m.prev.0), "seq": long(m.seq.0),
            "reason": m.reason.number(), "messages": m.messages, "revalidate": m.revalidate,
            "changed": m.changed.iter().map(|seq| long(seq.0)).collect::<Json>(),
        }),
        Message::Audience(m) => {
            let typist = |t: &Typist| json!({"user": t.user, "user_number": long(t.user_number.0), "sent_ms": long(t.sent_ms)});
            json!({
                "channel": long(m.channel.0), "typists": m.typists.iter().map(typist).collect::<Json>(),
                "typing": m.typing, "viewers": m.viewers,
            })
        }
        Message::ReadOnline(m) => json!({"request": long(m.request), "group": m.group, "users": m.users}),
        Message::Online(m) => {
            let states: Vec<u8> = m.states.iter().map(|state| state.number()).collect();
            json!({"request": long(m.request), "states": hex(&states)})
        }
        _ => return None,
    })
}

pub fn malformed() -> Vec<Malformed> {
    let skipped = |name, seq, changed| {
        let table = vec![
            (2, Value::U64(100)),
            (3, Value::U64(seq)),
            (6, Value::Longs(changed)),
        ];
        field(name, 87, 0, &table)
    };
    let audience = |name, typists| field(name, 88, 0, &vec![(1, Value::Tables(typists))]);
    let read = |name, users| {
        field(
            name,
            89,
            8,
            &vec![(0, Value::U64(8)), (1, text("g")), (2, Value::Texts(users))],
        )
    };
    let states = vec![
        (0, Value::U64(8)),
        (1, text("\u{1}".repeat(ONLINE_USERS_MAX + 1))),
    ];
    vec![
        skipped("skipped_nothing", 100, Vec::new()),
        skipped(
            "skipped_changed_65",
            200,
            (1..).take(SKIPPED_CHANGES_MAX + 1).collect(),
        ),
        skipped("skipped_changed_0", 200, vec![0]),
        skipped("skipped_changed_twice", 200, vec![7, 7]),
        skipped("skipped_changed_after_prev", 200, vec![101]),
        audience(
            "audience_4_typists",
            vec![vec![(0, text("u"))]; TYPISTS_NAMED_MAX + 1],
        ),
        audience("typist_without_a_name", vec![Vec::new()]),
        read("read_online_of_nobody", Vec::new()),
        read("read_online_101", vec!["u".to_owned(); ONLINE_USERS_MAX + 1]),
        read("read_online_empty_name", vec![String::new()]),
        field("online_101", 91, 8, &states),
    ]
}
