//! The knowledge of records and blocks that a repository of incremental backups needs, which stores [`Part`]s without building a store.

use std::io;

use throng_protocol::ids::ShardId;

use super::inspect;
pub use super::inspect::LogPosition;
use crate::store::block::BlockId;
use crate::store::image::Image;
use crate::store::keys::{self, Meta};
use crate::store::{Batch, Table, record};
use crate::transfer::{self, Part};

/// CRC-32.
pub fn checksum(bytes: &[u8]) -> u32 {
    crc32fast::hash(bytes)
}

/// Fails unless a frame decompresses to the block with this id.
pub fn verify_block(id: BlockId, frame: &[u8]) -> io::Result<()> {
    transfer::verify(id, frame).map(drop)
}

/// The last log entry in the parts of one shard, whose Raft records must be intact and consistent.
pub fn log_end(shard: ShardId, parts: &[Part]) -> io::Result<Option<LogPosition>> {
    let mut batch = Batch::new();
    for part in parts {
        let Part::Shard { meta, log, .. } = part else {
            continue;
        };
        for (table, records) in [(Table::Meta, meta), (Table::Log, log)] {
            for (key, value) in records {
                record::open(table, key, value).map_err(io::Error::other)?;
                batch.put(table, key.clone(), value.clone());
            }
        }
    }
    let mut image = Image::default();
    image.apply(&batch);
    let replica = inspect::shard(&image, shard).map_err(io::Error::other)?;
    replica.check().map_err(io::Error::other)?;
    inspect::log_end(&image, shard).map_err(io::Error::other)
}

/// Records in the parts of one shard that it was gathered, as [`Merge::mark_gathered`](super::merge::Merge::mark_gathered) does.
pub fn mark_gathered(parts: &mut [Part], has_quorum: bool) {
    if let Some(Part::Shard { shard, meta, .. }) = parts.first_mut() {
        let marker = keys::meta(*shard, Meta::Gathered);
        let value = record::seal(&marker, &[u8::from(has_quorum)]);
        meta.retain(|(key, _)| *key != marker);
        meta.insert(meta.partition_point(|(key, _)| *key < marker), (marker, value));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::encoding;
    use crate::raft::types::log_id;

    #[test]
    fn a_log_that_is_purged_beyond_the_state_is_refused() {
        let shard = ShardId(101);
        let key = keys::meta(shard, Meta::Purged);
        let value = record::seal(&key, &encoding::encode(&log_id(1, 5)));
        let (meta, log) = (vec![(key, value)], Vec::new());
        let error = log_end(shard, &[Part::Shard { shard, meta, log }]).unwrap_err();
        assert!(error.to_string().contains("purged"), "{error}");
    }
}
