//! Small files in a store's directory. They move and vanish with the store, are in no backup, and older releases ignore them.

use std::fs::{self, File};
use std::io::{self, Write as _};

use bytes::Bytes;
use throng_protocol::cluster::{IDENTITY_SINCE, decode_at, encode_at};
use throng_protocol::ids::NodeId;
use throng_protocol::placement::NodeInfo;

use crate::node::NodeStore;
use crate::store::dir::sync_dir;

/// The side file of a recovered store with the nodes of earlier incarnations.
pub(super) const FORMER_NODES_FILE: &str = "FORMER_NODES";

/// Most former nodes that are remembered: those of several recoveries of a large cluster.
const FORMER_NODES_MAX: usize = 64;

impl NodeStore {
    /// The ids and addresses of the nodes that recoveries have removed from the map, the latest first.
    pub async fn former_nodes(&self) -> io::Result<Vec<(NodeId, String)>> {
        let saved = self.read_side_file(FORMER_NODES_FILE).await?;
        let former = saved.and_then(|bytes| decode_at(&bytes, IDENTITY_SINCE).ok());
        Ok(former.unwrap_or_default())
    }

    /// Adds to [`Self::former_nodes`].
    pub(super) async fn record_former_nodes(&self, nodes: &[NodeInfo]) -> io::Result<()> {
        let mut former = self.former_nodes().await?;
        let nodes: Vec<_> = nodes.iter().map(|node| (node.id, node.address.clone())).collect();
        former.retain(|node| !nodes.contains(node));
        let all: Vec<_> = nodes.into_iter().chain(former).take(FORMER_NODES_MAX).collect();
        self.write_side_file(FORMER_NODES_FILE, encode_at(&all, IDENTITY_SINCE))
            .await
    }

    /// The contents of a side file; `None` if it does not exist, or the store has no directory.
    pub async fn read_side_file(&self, name: &'static str) -> io::Result<Option<Vec<u8>>> {
        let Some(dir) = self.dir.clone() else {
            return Ok(None);
        };
        let read = move || match fs::read(dir.join(name)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            read => read.map(Some),
        };
        self.spool.run(read).await
    }

    /// Replaces a side file atomically and durably. Does nothing if the store has no directory.
    pub async fn write_side_file(&self, name: &'static str, contents: Bytes) -> io::Result<()> {
        let Some(dir) = self.dir.clone() else {
            return Ok(());
        };
        let write = move || {
            let temporary = dir.join(format!("{name}.tmp"));
            let mut file = File::create(&temporary)?;
            file.write_all(&contents)?;
            file.sync_all()?;
            fs::rename(&temporary, dir.join(name))?;
            sync_dir(&dir)
        };
        self.spool.run(write).await
    }
}
