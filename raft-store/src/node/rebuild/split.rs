//! Splits a store that was recovered for several nodes into one store per node.

use std::fs;
use std::io;
use std::path::Path;

use futures_util::future::BoxFuture;
use throng_protocol::ids::NodeId;
use throng_protocol::placement::{ClusterMap, META_SHARD};

use super::invalid;
use crate::backup::BackupDir;
use crate::backup::merge::Merge;
use crate::log::{decode_meta, load_meta, put_meta};
use crate::node::side_file::FORMER_NODES_FILE;
use crate::node::{NodeStore, StoreOptions};
use crate::raft::health::Health;
use crate::raft::member::Member;
use crate::store::keys::Meta;
use crate::store::{Batch, submit_and_wait};

/// Writes the store of `node` into the new directory `to`: the meta shard, and the shards that `map` gives it. `recovered` is the closed
/// store for which [`rebuild_on`](super::rebuild_on) returned that map. No node may start on `to` unless this succeeds.
#[doc(hidden)]
pub fn extract_store<'a>(
    recovered: &'a Path,
    map: &'a ClusterMap,
    node: NodeId,
    to: &'a Path,
) -> BoxFuture<'a, io::Result<()>> {
    Box::pin(async move {
        let mut merge = Merge::default();
        merge.add(recovered)?;
        merge.retain(&|shard| {
            shard == META_SHARD || map.shard(shard).is_some_and(|info| info.voters.contains(&node))
        });
        merge.write(BackupDir::create(to).map_err(invalid)?)?;
        let store = NodeStore::open(to, &StoreOptions::default()).map_err(invalid)?;
        match fs::read(recovered.join(FORMER_NODES_FILE)) {
            Ok(former) => store.write_side_file(FORMER_NODES_FILE, former.into()).await?,
            // A clone has none.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
        // The replicas of the meta shard differ only in their member ids.
        let first = load_meta(store.store(), &Health::default(), META_SHARD, Meta::Member)?;
        let first: Member = decode_meta(first.ok_or_else(|| invalid("it has not been recovered"))?)?;
        let mut batch = Batch::new();
        put_meta(&mut batch, META_SHARD, Meta::Member, &Member { node, ..first });
        Ok(submit_and_wait(store.store(), batch).await?)
    })
}
