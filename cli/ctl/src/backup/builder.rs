//! Gathers one backup from several nodes: downloads each shard from its most advanced replica, and merges the parts.
//!
//! The shards are from different moments, so each is copied after the data that it governs:
//!
//! * Management follows the message shards, so it has every revocation that precedes a copied message. Recovery reapplies it.
//! * Session shards follow the message shards, so a mention is in the sender's outbox or in the receiver's copy.
//! * The meta shard is last, and erasure jobs are held meanwhile, so it has the job of every erasure that only some copies reflect.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use futures_util::future::join_all;
use throng_admin::Admin;
use throng_core::Merge;
use throng_core::backup_parts::LogPosition;
use throng_output::failure::Failure;
use throng_output::output;
use throng_protocol::cluster::ShardBackupRequest;
use throng_protocol::ids::{NodeId, ShardId};
use throng_protocol::placement::{META_SHARD, Plane};
use throng_server::store_check::shard_list;

use super::inventory::{ReplicaInventory, Source};
use super::{BackupReport, await_applied, create, download, incremental, verify_backup};
use crate::repository::{Manifest, Writer};

/// The directory within an unfinished backup that holds the downloaded shards.
const PARTS: &str = "parts";

/// A backup in progress. Dropping it removes the parts.
struct BackupBuilder<'a> {
    admin: &'a Admin,
    /// The nodes that answered at the start. Each query of a dead one would cost a timeout.
    nodes: Vec<NodeId>,
    inventory: ReplicaInventory,
    parts: PathBuf,
    /// The number of downloads so far, which names the next part.
    downloads: usize,
    merge: Merge,
    sources: BTreeMap<u32, String>,
    /// The destination of an incremental backup. Only the meta shard is then in `merge`, for its erasures.
    writer: Option<&'a mut Writer>,
    /// The last log entry of each shard's best copy.
    ends: BTreeMap<ShardId, LogPosition>,
}

/// Writes and verifies the backup.
pub(super) async fn run(
    admin: &Admin,
    inventory: ReplicaInventory,
    allow_missing: bool,
    dir: &Path,
) -> Result<BackupReport, Failure> {
    let lost = omitted_shards(&inventory, allow_missing)?;
    let failed = |error: io::Error| Failure::io("writing the backup", dir, &error);
    let writer = create(dir)?;
    let parts = dir.join(PARTS);
    if parts.exists() {
        fs::remove_dir_all(&parts).map_err(failed)?;
    }
    fs::create_dir(&parts).map_err(failed)?;
    let mut builder = BackupBuilder::new(admin, inventory, parts, None);
    builder.copy_with_erasure_hold(&lost).await?;
    let sources = std::mem::take(&mut builder.sources);
    let merge = std::mem::take(&mut builder.merge);
    let merged = tokio::task::spawn_blocking(move || merge.write(writer)).await;
    let bytes = merged.map_err(io::Error::from).flatten().map_err(failed)?;
    drop(builder);
    let contents = verify_backup(dir).await.map_err(|failure| Failure {
        next: "remove this directory; find a corrupt replica with `throng ctl verify --live`, stop its node, and retry".to_owned(),
        ..failure
    })?;
    Ok(BackupReport {
        node: sources.get(&META_SHARD.0).cloned().unwrap_or_default(),
        sources,
        without_quorum: contents.without_quorum.clone(),
        folder: dir.to_owned(),
        bytes,
        level: contents.holding.level,
        holds: Some(contents),
    })
}

/// Adds the shards to an incremental backup.
pub(super) async fn run_incremental(
    admin: &Admin,
    inventory: ReplicaInventory,
    allow_missing: bool,
    writer: &mut Writer,
) -> Result<(), Failure> {
    let lost = omitted_shards(&inventory, allow_missing)?;
    writer.manifest().missing.clone_from(&lost);
    let parts = tempfile::Builder::new().prefix("throng-copy-").tempdir();
    let parts =
        parts.map_err(|error| Failure::io("staging the meta shard", &std::env::temp_dir(), &error))?;
    let mut builder = BackupBuilder::new(admin, inventory, parts.keep(), Some(writer));
    builder.copy_with_erasure_hold(&lost).await
}

/// The shards without a reachable replica. Fails unless the backup may leave them out.
fn omitted_shards(inventory: &ReplicaInventory, allow_missing: bool) -> Result<Vec<ShardId>, Failure> {
    if inventory.shards(Plane::Meta).is_empty() {
        return Err(no_map());
    }
    let lost = inventory.lost();
    if !lost.is_empty() && !inventory.is_partial() {
        let next = "start a node that has the data, or restore an older backup: a partial backup needs a replication factor".to_owned();
        return Err(Failure {
            next,
            ..no_replica(&lost)
        });
    }
    if !lost.is_empty() && !allow_missing {
        return Err(no_replica(&lost));
    }
    Ok(lost)
}

impl<'a> BackupBuilder<'a> {
    fn new(
        admin: &'a Admin,
        inventory: ReplicaInventory,
        parts: PathBuf,
        writer: Option<&'a mut Writer>,
    ) -> Self {
        Self {
            admin,
            nodes: inventory.nodes(),
            inventory,
            parts,
            downloads: 0,
            merge: Merge::default(),
            sources: BTreeMap::new(),
            writer,
            ends: BTreeMap::new(),
        }
    }

    /// One hold on the leader of any shard is enough, so nodes may fail. Two copies of the meta shard show whether all holds were lost.
    async fn copy_with_erasure_hold(&mut self, lost: &[ShardId]) -> Result<(), Failure> {
        let admin = self.admin;
        let parts = self.parts.clone();
        let failed = |error: io::Error| Failure::io("reading the meta shard", &parts, &error);
        let hold = |node| async move {
            let mut lane = admin.backup(node, Some(ShardBackupRequest::HoldErasures)).await?;
            lane.next().await.map(|_| lane)
        };
        let _holds = join_all(self.nodes.iter().copied().map(hold)).await;
        self.copy_plane(Plane::Meta, &[]).await?;
        let scrubbed = self
            .merge
            .erasures_except(|job| !job.checkpoint.is_scrubbed())
            .map_err(failed)?;
        self.copy_planes(lost).await?;
        let finished = self.merge.erasures_except(|_| true).map_err(failed)?;
        if finished.is_subset(&scrubbed) {
            Ok(())
        } else {
            Err(Failure::new(
                "an erasure finished while the backup was disconnected, and would be restored incompletely",
                "the cluster",
                "run the command again",
            ))
        }
    }

    /// Takes another round if message shards were added meanwhile. Their number is bounded.
    async fn copy_planes(&mut self, lost: &[ShardId]) -> Result<(), Failure> {
        let mut done = lost.to_vec();
        loop {
            done.extend(self.copy_plane(Plane::Message, &done).await?);
            output::note("copied the message shards; copying the management, session and meta shards");
            self.copy_plane(Plane::Management, lost).await?;
            self.copy_plane(Plane::Session, lost).await?;
            self.copy_plane(Plane::Meta, &[]).await?;
            self.refresh().await?;
            if self
                .inventory
                .shards(Plane::Message)
                .iter()
                .all(|shard| done.contains(shard))
            {
                return Ok(());
            }
        }
    }

    /// Copies the current state of a plane's shards, and returns them.
    async fn copy_plane(&mut self, plane: Plane, except: &[ShardId]) -> Result<BTreeSet<ShardId>, Failure> {
        self.refresh().await?;
        let mut shards = self.inventory.shards(plane);
        shards.retain(|shard| !except.contains(shard));
        for shard in &shards {
            let source = self.copy(*shard).await?;
            self.sources.insert(shard.0, format!("core-{}", source.node));
            self.merge.mark_gathered(*shard, source.has_quorum);
            if let Some(writer) = &mut self.writer
                && let Some(copy) = writer
                    .manifest()
                    .shards
                    .iter_mut()
                    .find(|copy| copy.shard == *shard)
            {
                copy.has_quorum = Some(source.has_quorum);
            }
        }
        Ok(shards)
    }

    async fn refresh(&mut self) -> Result<(), Failure> {
        self.inventory = ReplicaInventory::query(self.admin, self.nodes.clone()).await;
        if self.inventory.shards(Plane::Meta).is_empty() {
            Err(no_map())
        } else {
            Ok(())
        }
    }

    /// Copies a shard, trying each node once: a replica may fail or move away at any moment.
    async fn copy(&mut self, shard: ShardId) -> Result<Source, Failure> {
        if let Some(node) = self.copy_from_previous_source(shard).await {
            return Ok(Source {
                node,
                has_quorum: true,
            });
        }
        let target = self.inventory.applied(shard);
        let mut tried = Vec::new();
        let mut last = no_replica(&[shard]);
        while let Some(source) = self.inventory.source(shard, &tried) {
            match self.copy_from(source.node, shard, target).await {
                Ok(()) => return Ok(source),
                Err(failure) => last = failure,
            }
            output::note(format_args!(
                "shard {shard} was not copied from core-{}: {}",
                source.node, last.what
            ));
            tried.push(source.node);
            self.refresh().await?;
        }
        Err(last)
    }

    /// Copies a shard from the node that the previous incremental backup used, if that catches up with the best replica.
    async fn copy_from_previous_source(&mut self, shard: ShardId) -> Option<NodeId> {
        let node = self.writer.as_ref()?.previous_source(shard)?;
        let target = self.inventory.substitute_index(shard, node)?;
        let lag = await_applied(self.admin, node, &BTreeMap::from([(shard.0, target)])).await;
        (lag.is_none() && self.copy_from(node, shard, target).await.is_ok()).then_some(node)
    }

    async fn copy_from(&mut self, node: NodeId, shard: ShardId, target: u64) -> Result<(), Failure> {
        // Without a leader the replica may never apply these entries. Its log has them, and a recovery applies it.
        await_applied(self.admin, node, &BTreeMap::from([(shard.0, target)])).await;
        self.downloads += 1;
        let part = self.parts.join(format!("{shard}-{}", self.downloads));
        let failed = |error: io::Error| Failure::io("reading a downloaded shard", &part, &error);
        if let Some(writer) = &mut self.writer {
            let copies = incremental::download(self.admin, node, Some(shard), writer).await?;
            if let Some((copy, Some(end))) = copies.into_iter().find(|(copy, _)| copy.shard == shard)
                && Some(&end) > self.ends.get(&shard)
            {
                if shard == META_SHARD {
                    let meta = Manifest {
                        shards: vec![copy.clone()],
                        ..writer.manifest().clone()
                    };
                    writer.repository().restore(&meta, &part).await?;
                    self.merge.add(&part).map_err(failed)?;
                }
                writer.insert(copy);
                self.ends.insert(shard, end);
            }
        } else {
            download(self.admin, node, Some(shard), &part).await?;
            self.merge.add(&part).map_err(failed)?;
            self.ends.extend(self.merge.end(shard).map(|end| (shard, end)));
        }
        match self.ends.get(&shard) {
            Some(end) if end.index >= target => Ok(()),
            _ => Err(Failure::new(
                format!("the replica of shard {shard} is lagging or has moved away"),
                format!("core-{node}"),
                "run the command again",
            )),
        }
    }
}

impl Drop for BackupBuilder<'_> {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_dir_all(&self.parts) {
            output::note(format_args!("{} was not removed: {error}", self.parts.display()));
        }
    }
}

fn no_map() -> Failure {
    Failure::new(
        "no core node with data is reachable",
        "the cluster",
        "check the core nodes with `throng ctl status --cluster DIR`. If a recovery has halted them by mistake, they need no backup: see \
         docs/operate/identity.md",
    )
}

fn no_replica(shards: &[ShardId]) -> Failure {
    Failure::new(
        format!("no replica of {} is reachable", shard_list(shards)),
        "the cluster",
        "start a node that has the data; if none is left, pass --allow-missing for a partial backup, which `throng ctl recover \
         --fill-from` completes from an older one",
    )
}
