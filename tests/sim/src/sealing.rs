//! Sealed history in a run: which seeds seal, and what the segments on the disks hold.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use rand::RngExt as _;
use throng_protocol::ids::{ChannelNumber, Seq, ShardId};
use throng_raft_store::sim_disk::Image;
use throng_raft_store::store::Reads as _;
use throng_raft_store::store::block::Block;
use throng_raft_store::store::segments::Descriptor;
use throng_raft_store::{Table, inspect, record};
use throng_state::record::{LogRecord, Record as _};
use throng_state::{keys, sealing};

use crate::cluster::Core;
use crate::history::Channel;
use crate::rng::stream;

/// The settings `storage.segment_purge_after_seconds` and `storage.scrub_interval_seconds` of a node that seals.
pub const PURGE_S: u64 = 1;
pub const SCRUB_S: u64 = 5;

/// The prefix, after the shard and the generation, of the descriptors that an unfinished snapshot transfer has staged.
const STAGED: [u8; 2] = [0xff, 3];

/// A fault of all segments on a disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Damage {
    Missing,
    /// The last byte is flipped.
    Corrupt,
}

/// A node's sealing age in seconds; `None` keeps the default, which no run reaches. The nodes of a seed differ, so their segments do.
pub fn age_s(seed: u64, node: u8) -> Option<u64> {
    let age = stream(seed, &format!("sealing age of {node}")).random_range(0..5);
    (!seed.is_multiple_of(3)).then_some([0, 0, 0, 1, 3][age])
}

pub fn damaged(disk: &Image, damage: Damage) -> Image {
    let mut disk = disk.clone();
    disk.segment_files_mut().retain(|_, contents| {
        let mut bytes = contents.to_vec();
        *bytes.last_mut().expect("invariant: no segment is empty") ^= 1;
        *contents = bytes.into();
        damage == Damage::Corrupt
    });
    disk
}

/// For each channel that keeps all its entries, the last one that a disk has only in a segment.
pub fn last_sealed(disk: &Image, shard: ShardId) -> BTreeMap<Channel, Seq> {
    let has_segments = disk.segment_files().keys().any(|id| id.shard == shard);
    let Some(Ok(replica)) = has_segments.then(|| inspect::shard(disk, shard)) else {
        return BTreeMap::new();
    };
    let prefix = [shard.0, replica.generation].map(u32::to_be_bytes).concat();
    let mut last = BTreeMap::new();
    for (key, _) in &replica.state {
        if let Some((number, seq)) = sealing::entry_position(key)
            && disk.get(Table::State, &[&prefix, &key[..]].concat()) == Ok(None)
        {
            last.insert(number, Seq(seq));
        }
    }
    let named = last.into_iter().filter_map(|(number, seq)| {
        let key = keys::log(ChannelNumber(number));
        let log = LogRecord::decode(&key, value(&replica, &key)?).ok()?;
        Some((Channel::named(&log.info.channel)?, seq))
    });
    named.filter(|(channel, _)| channel.keeps_all()).collect()
}

/// The entries, by node, shard and key, of which some segment has a version that was since replaced or deleted. All frames are
/// decompressed, dead ones too. Staged segments are exempt, because they expire later than any run ends.
pub fn removed_entries(cores: &[Core]) -> BTreeSet<(u8, ShardId, Bytes)> {
    let mut removed = BTreeSet::new();
    for core in cores.iter().filter(|core| core.host.is_up() && !core.is_damaged) {
        let (disk, mut replicas) = (core.disk.durable(), BTreeMap::new());
        let staged = staged_segments(&disk);
        for (id, contents) in disk
            .segment_files()
            .iter()
            .filter(|(id, _)| !staged.contains(&id.number))
        {
            let replica = replicas
                .entry(id.shard)
                .or_insert_with(|| inspect::shard(&*disk, id.shard));
            // The invariant `durable` reports an unreadable replica.
            let Ok(replica) = replica else { continue };
            for (key, sealed) in blocks(contents).iter().flat_map(Block::records) {
                if sealing::entry_position(key).is_some() && value(replica, key) != Some(sealed) {
                    removed.insert((core.id, id.shard, Bytes::copy_from_slice(key)));
                }
            }
        }
    }
    removed
}

fn staged_segments(disk: &Image) -> BTreeSet<u64> {
    let staged = disk
        .records(Table::State)
        .filter(|(key, _)| key[8..].starts_with(&STAGED));
    let payloads = staged.filter_map(|(key, stored)| record::open(Table::State, key, stored).ok());
    payloads
        .filter_map(|payload| Some(Descriptor::decode(&payload)?.location.segment))
        .collect()
}

fn blocks(mut segment: &[u8]) -> Vec<Block> {
    let mut blocks = Vec::new();
    while !segment.is_empty() {
        let length = zstd::zstd_safe::find_frame_compressed_size(segment);
        let (frame, rest) = segment.split_at(length.expect("invariant: a segment consists of frames"));
        blocks.push(Block::decode(frame).expect("invariant: each frame is a block"));
        segment = rest;
    }
    blocks
}

fn value<'a>(replica: &'a inspect::Replica, key: &[u8]) -> Option<&'a [u8]> {
    let index = replica.state.binary_search_by(|(other, _)| other[..].cmp(key));
    Some(&replica.state[index.ok()?].1)
}
