//! The vectors of block versions: `ReadVersions` and `Versions`.

use serde_json::{Value as Json, json};
use throng_protocol::block::{Block, BlockVersions, ChangedBlock};
use throng_protocol::ids::{ChannelNumber, Epoch, Seq};
use throng_protocol::limits::VERSIONS_MAX;
use throng_protocol::message::{Message, ReadVersions, Versions};

use super::json::long;
use super::malformed::{Malformed, field};
use super::raw::{Table, Value, text};
use super::samples::{Sample, channel, group};
use super::support::at;

pub fn samples() -> Vec<Sample> {
    let read = |from, to, since| ReadVersions {
        request: 21,
        group: group(),
        channel: channel(),
        from: at(1, from),
        to: Seq(to),
        since: Seq(since),
    };
    let versions = |through, changed| Versions {
        request: 21,
        channel: ChannelNumber((3 << 40) | 7),
        found: BlockVersions {
            epoch: Epoch(1),
            head: Seq(400_001),
            oldest: Seq(41),
            through: Seq(through),
            changed,
        },
    };
    let changed = |block, version| ChangedBlock {
        block: Block(block),
        version: Seq(version),
    };
    let most = (0..VERSIONS_MAX as u64).map(|block| changed(block, 400_000));
    vec![
        ("read_versions", read(41, 50_000, 50_012).into()),
        ("read_versions_of_everything", read(1, u64::MAX, 0).into()),
        (
            "versions",
            versions(50_000, vec![changed(0, 50_013), changed(166, 50_020)]).into(),
        ),
        (
            "versions_of_nothing_that_changed",
            versions(50_000, Vec::new()).into(),
        ),
        (
            "versions_of_as_many_blocks_as_allowed",
            versions(300_000, most.collect()).into(),
        ),
    ]
}

pub fn fields(message: &Message) -> Option<Json> {
    Some(match message {
        Message::ReadVersions(m) => json!({
            "request": long(m.request), "group": m.group.as_str(), "channel": m.channel.as_str(),
            "epoch": m.from.epoch.0, "from": long(m.from.seq.0), "to": long(m.to.0),
            "since": long(m.since.0),
        }),
        Message::Versions(m) => {
            let of = |number: fn(&ChangedBlock) -> u64| {
                let numbers = m.found.changed.iter().map(|changed| long(number(changed)));
                numbers.collect::<Vec<_>>()
            };
            json!({
                "request": long(m.request), "channel": long(m.channel.0), "epoch": m.found.epoch.0,
                "head": long(m.found.head.0), "oldest": long(m.found.oldest.0),
                "through": long(m.found.through.0),
                "blocks": of(|changed| changed.block.0), "versions": of(|changed| changed.version.0),
            })
        }
        _ => return None,
    })
}

pub fn malformed() -> Vec<Malformed> {
    let read = |epoch, from, to| -> Table {
        vec![
            (0, Value::U64(8)),
            (1, text("g")),
            (2, text("c")),
            (3, Value::U32(epoch)),
            (4, Value::U64(from)),
            (5, Value::U64(to)),
        ]
    };
    let versions = |blocks: Vec<u64>, versions: Vec<u64>| -> Table {
        vec![
            (0, Value::U64(8)),
            (6, Value::Longs(blocks)),
            (7, Value::Longs(versions)),
        ]
    };
    let many = 0..=VERSIONS_MAX as u64;
    vec![
        field("read_versions_of_epoch_0", 43, 8, &read(0, 1, 9)),
        field("read_versions_from_0", 43, 8, &read(1, 0, 9)),
        field("read_versions_of_no_entry", 43, 8, &read(1, 9, 8)),
        field(
            "versions_of_1001_blocks",
            44,
            8,
            &versions(many.clone().collect(), many.collect()),
        ),
        field(
            "versions_without_a_version",
            44,
            8,
            &versions(vec![1, 2], vec![9]),
        ),
        field(
            "versions_of_a_block_twice",
            44,
            8,
            &versions(vec![2, 2], vec![9, 9]),
        ),
    ]
}
