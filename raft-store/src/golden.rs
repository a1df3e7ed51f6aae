//! Golden bytes of the Raft records on disk. Existing data directories and running nodes depend on them.

mod stream;
mod wire;

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use openraft::{EntryPayload, Membership};
use throng_protocol::ids::{NodeId, ShardId};
use throng_protocol::model::ClusterVersion;
use throng_protocol::placement::Plane;
use throng_state::Command;

use crate::log::{decode_meta, put_meta};
use crate::node::NodeStore;
use crate::raft::encoding::Encodable;
use crate::raft::entry;
use crate::raft::member::Member;
use crate::raft::types::{Applied, CommandBytes, Entry, StoredMembership, Vote, log_id};
use crate::replica::state_machine::{Notice, Observer};
use crate::sim_disk::SimDisk;
use crate::store::keys::{self, Meta};
use crate::store::record;
use crate::store::{Batch, Op, Table, submit_and_wait};

/// The records that cluster version 1 writes to disk, one name and its hex bytes per line.
const DISK_1: &str = include_str!("../tests/golden/disk-1.txt");

/// The records that are new or different at cluster version 2.
const DISK_2: &str = include_str!("../tests/golden/disk-2.txt");

/// The shard of the golden records. Its id is too large to be encoded in one byte.
const SHARD: ShardId = ShardId(1_000);

/// Asserts that the encodings match a golden file. The failure message explains how to change a format.
fn compare(found: &[(String, Bytes)], golden: &str) {
    let lines: Vec<String> = found
        .iter()
        .map(|(name, bytes)| {
            bytes.iter().fold(format!("{name} "), |mut line, byte| {
                write!(line, "{byte:02x}").unwrap();
                line
            })
        })
        .collect();
    let expected: Vec<&str> = golden.lines().collect();
    let others: Vec<&String> = lines
        .iter()
        .filter(|line| !expected.contains(&line.as_str()))
        .collect();
    assert!(
        others.is_empty(),
        "These encodings differ from those that existing data directories and nodes use:\n{}\n\
         Never change a line of tests/golden: give the new encoding its own version, write it only from a new cluster version on, \
         keep writing the old one below that, and put the new bytes into a new file.",
        others
            .into_iter()
            .fold(String::new(), |text, line| text + line + "\n")
    );
    assert_eq!(lines.len(), expected.len(), "a golden line matches no encoding");
}

fn unhex(text: &str) -> Vec<u8> {
    let byte = |at| u8::from_str_radix(&text[at..at + 2], 16).unwrap();
    (0..text.len()).step_by(2).map(byte).collect()
}

fn membership() -> StoredMembership {
    let joint = vec![BTreeSet::from([1, 2, 300]), BTreeSet::from([2, 300, 4])];
    StoredMembership::new(Some(log_id(2, 200)), Membership::new_with_defaults(joint, [5]))
}

fn applied() -> Applied {
    Applied {
        generation: 3,
        log_id: Some(log_id(300, 70_000)),
        membership: membership(),
    }
}

/// A replica's metadata records, log entries of each kind, and one state record.
fn records() -> Batch {
    let mut batch = Batch::new();
    let all = &mut batch;
    put_meta(all, SHARD, Meta::Vote, &Vote::new(300, 2));
    put_meta(all, SHARD, Meta::Vote, &Vote::new_committed(300, 2));
    put_meta(all, SHARD, Meta::Committed, &log_id(300, 69_999));
    put_meta(all, SHARD, Meta::Purged, &log_id(299, 60_000));
    put_meta(all, SHARD, Meta::Applied, &Applied::default());
    put_meta(all, SHARD, Meta::Applied, &applied());
    let payloads = [
        EntryPayload::Blank,
        EntryPayload::Normal(CommandBytes(Bytes::from_static(b"command"))),
        EntryPayload::Membership(membership().membership().clone()),
    ];
    for (index, payload) in (70_000..).zip(payloads) {
        let entry = Entry {
            log_id: log_id(300, index),
            payload,
        };
        let key = keys::log(SHARD, index);
        let record = record::seal(&key, &entry::encode(&entry));
        all.put(Table::Log, key, record);
    }
    let key = keys::state(SHARD, 3, b"key");
    let record = record::seal(&key, b"value");
    all.put(Table::State, key, record);
    batch
}

const RECORDS: [&str; 10] = [
    "vote",
    "vote-committed",
    "committed",
    "purged",
    "applied-nothing",
    "applied",
    "entry-blank",
    "entry-command",
    "entry-membership",
    "state",
];

struct NoObserver;

impl Observer for NoObserver {
    fn applied(&self, _: ShardId, _: u64, _: Vec<Notice>) {}
    fn installed(&self, _: ShardId, _: u64) {}
}

/// The snapshot stream of the state in [`records`], after `commands` are applied to it.
async fn snapshot(commands: &[Command]) -> Bytes {
    use openraft::storage::{RaftSnapshotBuilder as _, RaftStateMachine as _};

    let store = SimDisk::new(1).store();
    submit_and_wait(&*store, records()).await.unwrap();
    let node = NodeStore::in_memory(store);
    let mut shard = node
        .shard(SHARD, Plane::Meta, Arc::new(NoObserver))
        .await
        .unwrap();
    let entries = (70_001..).zip(commands).map(|(index, command)| Entry {
        log_id: log_id(300, index),
        payload: EntryPayload::Normal(CommandBytes(command.encode(ClusterVersion::V1))),
    });
    let entries = futures_util::stream::iter(entries.map(|entry| Ok((entry, None))));
    shard.state_machine.apply(entries).await.unwrap();
    let mut builder = shard.state_machine.get_snapshot_builder().await;
    let snapshot = builder.build_snapshot().await.unwrap();
    let mut chunks = snapshot.snapshot.spool().await.unwrap().chunks();
    let mut stream = BytesMut::new();
    while let Some(chunk) = chunks.next().await.unwrap() {
        stream.extend_from_slice(&chunk);
    }
    stream.freeze()
}

#[tokio::test(start_paused = true)]
async fn stored_records_match_the_golden_bytes() {
    let batch = records();
    assert_eq!(batch.ops().len(), RECORDS.len());
    let mut found = Vec::new();
    for (name, op) in RECORDS.iter().zip(batch.ops()) {
        let Op::Put { key, value, .. } = op else {
            panic!("{name} is written");
        };
        found.push((format!("{name}/key"), key.clone()));
        found.push(((*name).to_owned(), value.clone()));
    }
    found.push(("snapshot".to_owned(), snapshot(&[]).await));
    compare(&found, DISK_1);
}

#[tokio::test(start_paused = true)]
async fn cluster_version_2_snapshots_and_member_ids_match_the_golden_bytes() {
    let raise = Command::Raise {
        level: ClusterVersion::V2.number(),
    };
    let mut found = vec![("snapshot".to_owned(), snapshot(&[raise]).await)];
    let mut member = Batch::new();
    let emptied = Member {
        node: NodeId(3),
        life: 2,
    };
    put_meta(&mut member, SHARD, Meta::Member, &emptied);
    for op in member.ops() {
        let Op::Put { key, value, .. } = op else {
            panic!("it is written");
        };
        found.push(("member/key".to_owned(), key.clone()));
        found.push(("member".to_owned(), value.clone()));
    }
    compare(&found, DISK_2);
}

#[test]
fn golden_metadata_records_decode() {
    fn read<T: Encodable + PartialEq + std::fmt::Debug>(name: &str, expected: &T) {
        let of = |name: &str| {
            let line = DISK_1.lines().find_map(|line| line.strip_prefix(name));
            Bytes::from(unhex(line.unwrap().trim()))
        };
        let payload = record::open(
            Table::Meta,
            &of(&format!("{name}/key ")),
            &of(&format!("{name} ")),
        );
        assert_eq!(
            decode_meta::<T>(payload.unwrap()).as_ref().unwrap(),
            expected,
            "{name}"
        );
    }
    read("vote", &Vote::new(300, 2));
    read("vote-committed", &Vote::new_committed(300, 2));
    read("committed", &log_id(300, 69_999));
    read("purged", &log_id(299, 60_000));
    read("applied-nothing", &Applied::default());
    read("applied", &applied());
}
