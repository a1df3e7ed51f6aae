//! The vectors of read positions and unread counts.

use serde_json::{Value as Json, json};
use throng_protocol::cluster::ReadUpTo as Read;
use throng_protocol::ids::{ChannelId, ChannelNumber, Epoch, GroupId, Seq};
use throng_protocol::limits::CHANNELS_LISTED_MAX;
use throng_protocol::message::{
    GroupTotal, MarkRead, Message, ReadTotals, ReadUnread, ReadUpTo, Totals, Unread, UnreadChannel,
};

use super::json::long;
use super::malformed::{Malformed, field};
use super::raw::{Table, Value, text};
use super::samples::{Sample, channel, group};
use super::support::at;

fn read(epoch: u32, seq: u64, generation: u32) -> Read {
    let position = at(epoch, seq);
    Read { position, generation }
}

fn named(name: &str) -> ChannelId {
    ChannelId::new(name).expect("valid")
}

fn totals_after(after: Option<&str>) -> ReadTotals {
    ReadTotals {
        request: 27,
        after: after.map(|name| GroupId::new(name).expect("valid")),
    }
}

fn totals(groups: &[(&str, u64)], more: bool) -> Totals {
    let total = |(name, unread): &(&str, u64)| GroupTotal {
        group: GroupId::new(name).expect("valid"),
        unread: *unread,
        mentions: 1,
    };
    Totals {
        request: 27,
        groups: groups.iter().map(total).collect(),
        more,
    }
}

pub fn samples() -> Vec<Sample> {
    let mark = |read, back| MarkRead {
        request: 25,
        group: group(),
        channel: channel(),
        read,
        back,
    };
    let ask = |after: Option<&str>| ReadUnread {
        request: 26,
        group: group(),
        after: after.map(named),
    };
    let row = |name: &str, unread, read| UnreadChannel {
        channel: named(name),
        number: ChannelNumber((3 << 40) | 7),
        epoch: Epoch(1),
        head: Seq(1 << 33),
        oldest: Seq(17),
        unread,
        mentions: unread.min(2),
        read,
    };
    let unread = |channels, more| Unread {
        request: 26,
        channels,
        more,
    };
    let some = vec![
        row("general", 1 << 32, read(1, 42, 0)),
        row("new", 3, Read::default()),
    ];
    let most = (0..CHANNELS_LISTED_MAX).map(|number| row(&format!("c{number:02}"), 0, read(1, 1 << 33, 2)));
    vec![
        ("mark_read", mark(read(1, 42, 0), false).into()),
        ("mark_unread", mark(read(2, 0, 3), true).into()),
        (
            "read_up_to",
            ReadUpTo {
                request: 25,
                read: read(1, 42, 0),
            }
            .into(),
        ),
        (
            "read_up_to_by_another_device",
            ReadUpTo {
                request: 25,
                read: read(1, 7, 4),
            }
            .into(),
        ),
        ("read_unread", ask(None).into()),
        ("read_more_unread", ask(Some("general")).into()),
        ("unread", unread(some, false).into()),
        ("unread_of_no_channel", unread(Vec::new(), false).into()),
        ("unread_of_most_channels", unread(most.collect(), true).into()),
        ("read_totals", totals_after(None).into()),
        ("read_more_totals", totals_after(Some("town")).into()),
        ("totals", totals(&[("crew", 0), ("town", 1 << 33)], false).into()),
        ("no_totals", totals(&[], false).into()),
    ]
}

pub fn fields(message: &Message) -> Option<Json> {
    Some(match message {
        Message::MarkRead(m) => json!({
            "request": long(m.request), "group": m.group.as_str(), "channel": m.channel.as_str(),
            "epoch": m.read.position.epoch.0, "seq": long(m.read.position.seq.0),
            "generation": m.read.generation, "back": m.back,
        }),
        Message::ReadUpTo(m) => json!({
            "request": long(m.request), "epoch": m.read.position.epoch.0,
            "seq": long(m.read.position.seq.0), "generation": m.read.generation,
        }),
        Message::ReadUnread(m) => json!({
            "request": long(m.request), "group": m.group.as_str(),
            "after_name": m.after.as_ref().map_or("", ChannelId::as_str),
        }),
        Message::Unread(m) => {
            let row = |m: &UnreadChannel| {
                json!({
                    "channel": m.channel.as_str(), "number": long(m.number.0), "epoch": m.epoch.0,
                    "head": long(m.head.0), "oldest": long(m.oldest.0), "unread": long(m.unread), "mentions": long(m.mentions),
                    "read_epoch": m.read.position.epoch.0, "read_seq": long(m.read.position.seq.0),
                    "generation": m.read.generation,
                })
            };
            json!({
                "request": long(m.request), "channels": m.channels.iter().map(row).collect::<Vec<_>>(),
                "more": m.more,
            })
        }
        Message::ReadTotals(m) => json!({
            "request": long(m.request), "after_name": m.after.as_ref().map_or("", GroupId::as_str),
        }),
        Message::Totals(m) => {
            let row = |m: &GroupTotal| json!({"group": m.group.as_str(), "unread": long(m.unread), "mentions": long(m.mentions)});
            json!({
                "request": long(m.request), "groups": m.groups.iter().map(row).collect::<Vec<_>>(),
                "more": m.more,
            })
        }
        _ => return None,
    })
}

pub fn malformed() -> Vec<Malformed> {
    let place = |epoch| {
        vec![
            (0, Value::U64(8)),
            (1, text("g")),
            (2, text("c")),
            (3, Value::U32(epoch)),
        ]
    };
    let row = |names: &[String]| -> Table {
        let tables = names.iter().map(|name| vec![(0, text(name.clone()))]);
        vec![(0, Value::U64(8)), (1, Value::Tables(tables.collect()))]
    };
    let many: Vec<String> = (0..=CHANNELS_LISTED_MAX)
        .map(|number| format!("c{number:03}"))
        .collect();
    let backwards = ["b", "a"].map(str::to_owned);
    vec![
        field("mark_read_of_no_log", 52, 8, &place(0)),
        field("read_unread_without_a_group", 54, 8, &vec![(0, Value::U64(8))]),
        field("unread_of_101", 55, 8, &row(&many)),
        field("unread_backwards", 55, 8, &row(&backwards)),
        field("totals_101", 57, 8, &row(&many)),
        field("totals_backwards", 57, 8, &row(&backwards)),
    ]
}
