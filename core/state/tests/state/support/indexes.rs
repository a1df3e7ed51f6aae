//! Checks of the derived indexes of cluster version 5.

use std::collections::BTreeMap;

use bytes::Bytes;
use throng_protocol::block::Block;
use throng_protocol::ids::ChannelNumber;
use throng_state::keys::Key;
use throng_state::keys::schema::Table;
use throng_state::record::{Record as _, RetainedRecord, UserBlockRecord};
use throng_state::testing::MapView;
use throng_state::{Command, View as _, keys, query};

fn table_of(key: &[u8]) -> &'static str {
    Table::of(key).expect("a declared table").name
}

fn table<'a>(shard: &'a MapView, name: &str) -> BTreeMap<&'a [u8], &'a Bytes> {
    let records = shard.records.iter().filter(|(key, _)| table_of(key) == name);
    records.map(|(key, value)| (&key[..], value)).collect()
}

/// The number of records in a table.
pub fn table_len(shard: &MapView, name: &str) -> usize {
    table(shard, name).len()
}

/// Completes the backfill, as a shard's leader does.
pub fn backfill(shard: &mut MapView) {
    while query::has_pending_backfill(shard).expect("readable") {
        shard.reply(&Command::Backfill);
    }
}

/// A copy of a shard without its user index, on which erasures scan.
pub fn without_index(shard: &MapView) -> MapView {
    let mut copy = shard.clone();
    let is_index = |key: &Key| {
        matches!(
            table_of(key),
            "USER_BLOCK" | "FORMER_USER" | "USER_RECORD" | "INDEX_BACKFILL"
        )
    };
    copy.records.retain(|key, _| !is_index(key));
    copy
}

/// Compares a shard's user index with one that is built from its records, and its queue of timers with the channels' own.
#[track_caller]
pub fn assert_indexed(shard: &MapView) {
    let mut built = without_index(shard);
    backfill(&mut built);
    assert_eq!(table(shard, "USER_RECORD"), table(&built, "USER_RECORD"));
    let first = |value: &Bytes| UserBlockRecord::decode(&[], value).expect("readable").first;
    let mut unreferenced = table(shard, "USER_BLOCK");
    for (key, value) in table(&built, "USER_BLOCK") {
        let stored = unreferenced.remove(key);
        assert!(
            stored.is_some_and(|stored| first(stored) <= first(value)),
            "{key:x?} is not indexed"
        );
    }
    let number = |bytes: &[u8]| u64::from_be_bytes(bytes.try_into().expect("eight bytes"));
    for key in table(shard, "FORMER_USER").into_keys() {
        let (channel, block) = (ChannelNumber(number(&key[1..9])), Block(number(&key[9..17])));
        let [from, to] = [block, block.next()].map(|block| keys::entry(channel, block.first()));
        assert!(
            !shard.scan(&from, &to, 1).expect("readable").is_empty(),
            "{key:x?} has outlived its block"
        );
        unreferenced.retain(|block, _| block[1..] != [&key[17..], &key[1..17]].concat());
    }
    assert!(unreferenced.is_empty(), "nothing would remove {unreferenced:x?}");
    let mut timers = Vec::new();
    for (key, value) in table(shard, "RETAINED") {
        let record = RetainedRecord::decode(key, value).expect("readable");
        for (clock, due_ms) in [(0, record.due_ms), (1, record.tombstones_due_ms)] {
            timers.extend(due_ms.map(|due_ms| [&[clock], &due_ms.to_be_bytes()[..], &key[1..]].concat()));
        }
    }
    timers.sort_unstable();
    assert_eq!(
        timers,
        Vec::from_iter(table(shard, "RETENTION_TIMER").into_keys().map(|key| &key[1..]))
    );
}
