//! The valid and malformed vectors of signals.

use bytes::Bytes;
use serde_json::{Value as Json, json};
use throng_protocol::ids::{ChannelId, UserId, UserNumber};
use throng_protocol::limits::SIGNAL_BODY_BYTES_MAX;
use throng_protocol::message::{Message, Signal, Signalled};

use super::json::hex;
use super::malformed::{Malformed, field};
use super::raw::{Table, Value, text};
use super::samples::{Sample, channel, group};

const TIME_MS: u64 = 1_795_478_400_000;

fn signal(channel: Option<ChannelId>, users: usize, body: Bytes) -> Signal {
    let user = |n: usize| UserId::new(&format!("user-{n}")).expect("valid");
    Signal {
        request: 12,
        group: group(),
        channel,
        users: (0..users).map(user).collect(),
        content_type: "typing".to_owned(),
        low: users > 0,
        body,
    }
}

fn signalled(channel: Option<ChannelId>, sender: &str, sender_number: u64) -> Signalled {
    Signalled {
        group: group(),
        channel,
        sender: UserId::new(sender).expect("valid"),
        sender_number: UserNumber(sender_number),
        sent_ms: TIME_MS,
        content_type: "call".to_owned(),
        body: Bytes::from_static(b"ring"),
    }
}

pub fn samples() -> Vec<Sample> {
    let longest = Bytes::from(vec![b'x'; SIGNAL_BODY_BYTES_MAX]);
    vec![
        ("signal", signal(Some(channel()), 0, Bytes::new()).into()),
        ("signal_to_the_whole_group", signal(None, 0, longest).into()),
        (
            "signal_to_as_many_users_as_allowed",
            signal(Some(channel()), 300, Bytes::new()).into(),
        ),
        ("signalled", signalled(Some(channel()), "ann", 3).into()),
        (
            "signalled_to_the_whole_group_by_the_app",
            signalled(None, "app", 0).into(),
        ),
    ]
}

pub fn malformed() -> Vec<Malformed> {
    let with = |more: &[(u16, Value)]| -> Table {
        let names = [(0, Value::U64(8)), (1, text("g")), (2, text("c"))];
        [&names[..], more].concat()
    };
    let users = |count: usize| Value::Texts((0..count).map(|n| n.to_string()).collect());
    let refused = |name, more: &[(u16, Value)]| field(name, 36, 8, &with(more));
    let long_body = Value::Text("x".repeat(SIGNAL_BODY_BYTES_MAX + 1));
    vec![
        refused("signal_of_priority_2", &[(5, Value::U8(2))]),
        refused("signal_to_301_users", &[(3, users(301))]),
        refused(
            "signal_to_a_user_without_a_name",
            &[(3, Value::Texts(vec![String::new()]))],
        ),
        refused("signal_of_a_long_content_type", &[(4, text("x".repeat(65)))]),
        Malformed {
            outcome: "message_too_large",
            ..refused("signal_with_a_body_of_1025_bytes", &[(6, long_body)])
        },
        field("signal_of_no_group", 36, 8, &vec![(0, Value::U64(8))]),
        field("signal_request_0", 36, 0, &vec![(1, text("g"))]),
        field("signalled_without_a_sender", 37, 0, &vec![(0, text("g"))]),
    ]
}

pub fn fields(message: &Message) -> Option<Json> {
    let name = |channel: &Option<ChannelId>| channel.as_ref().map_or(String::new(), ToString::to_string);
    Some(match message {
        Message::Signal(m) => json!({
            "request": m.request.to_string(), "group": m.group.as_str(), "channel": name(&m.channel),
            "users": m.users.iter().map(UserId::as_str).collect::<Vec<_>>(), "content_type": m.content_type,
            "priority": u8::from(m.low), "body": hex(&m.body),
        }),
        Message::Signalled(m) => json!({
            "group": m.group.as_str(), "channel": name(&m.channel), "sender": m.sender.as_str(),
            "sender_number": m.sender_number.0.to_string(), "sent_ms": m.sent_ms.to_string(),
            "content_type": m.content_type, "body": hex(&m.body),
        }),
        _ => return None,
    })
}
