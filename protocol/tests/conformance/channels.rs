//! The vectors of a group's channel directory: `ReadChannels` and `Channels`.

use serde_json::{Value as Json, json};
use throng_protocol::ids::{ChannelId, ChannelNumber};
use throng_protocol::limits::CHANNELS_LISTED_MAX;
use throng_protocol::message::{Channels, ListedChannel, Message, ReadChannels};

use super::json::long;
use super::malformed::{Malformed, field};
use super::raw::{Table, Value, text};
use super::samples::{Sample, group};

fn named(name: &str) -> ChannelId {
    ChannelId::new(name).expect("valid")
}

pub fn samples() -> Vec<Sample> {
    let read = |after: Option<&str>| ReadChannels {
        request: 22,
        group: group(),
        after: after.map(named),
    };
    let listed = |name: &str, private, archived| ListedChannel {
        channel: named(name),
        number: ChannelNumber((3 << 40) | 7),
        private,
        archived,
    };
    let channels = |channels, default: Option<&str>, more| Channels {
        request: 22,
        channels,
        default_channel: default.map(named),
        more,
    };
    let some = vec![
        listed("council", true, false),
        listed("general", false, false),
        listed("old", false, true),
    ];
    let most = (0..CHANNELS_LISTED_MAX).map(|number| listed(&format!("c{number:02}"), false, false));
    vec![
        ("read_channels", read(None).into()),
        ("read_more_channels", read(Some("general")).into()),
        ("channels", channels(some, Some("general"), false).into()),
        ("no_channels", channels(Vec::new(), None, false).into()),
        ("most_channels", channels(most.collect(), None, true).into()),
    ]
}

pub fn fields(message: &Message) -> Option<Json> {
    let name = |channel: &Option<ChannelId>| channel.as_ref().map_or("", ChannelId::as_str).to_owned();
    Some(match message {
        Message::ReadChannels(m) => json!({
            "request": long(m.request), "group": m.group.as_str(), "after_name": name(&m.after),
        }),
        Message::Channels(m) => {
            let listed = |m: &ListedChannel| {
                json!({
                    "channel": m.channel.as_str(), "number": long(m.number.0), "private": m.private,
                    "archived": m.archived,
                })
            };
            json!({
                "request": long(m.request), "channels": m.channels.iter().map(listed).collect::<Vec<_>>(),
                "default_channel": name(&m.default_channel), "more": m.more,
            })
        }
        _ => return None,
    })
}

pub fn malformed() -> Vec<Malformed> {
    let listed = |names: &[String]| -> Table {
        let tables = names.iter().map(|name| vec![(0, text(name.clone()))]);
        vec![(0, Value::U64(8)), (1, Value::Tables(tables.collect()))]
    };
    let names = |names: &[&str]| {
        names
            .iter()
            .map(|name| (*name).to_owned())
            .collect::<Vec<String>>()
    };
    let many: Vec<String> = (0..=CHANNELS_LISTED_MAX)
        .map(|number| format!("c{number:03}"))
        .collect();
    let long = text("x".repeat(65));
    vec![
        field("read_channels_without_a_group", 45, 8, &vec![(0, Value::U64(8))]),
        field(
            "read_channels_behind_no_name",
            45,
            8,
            &vec![(0, Value::U64(8)), (1, text("g")), (2, long)],
        ),
        field("channels_101", 46, 8, &listed(&many)),
        field("channels_backwards", 46, 8, &listed(&names(&["b", "a"]))),
        field("channels_one_twice", 46, 8, &listed(&names(&["a", "a"]))),
        field("channels_without_a_name", 46, 8, &listed(&names(&[""]))),
    ]
}
