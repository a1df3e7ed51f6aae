//! Gathers one backup from several nodes: downloads each shard from its most advanced replica, and merges the parts.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use throng_core::Merge;
use throng_protocol::ids::{NodeId, ShardId};
use throng_protocol::placement::{META_SHARD, Plane};

use super::survey::{Source, Survey};
use super::{Copied, await_applied, begin, download, look_at};
use crate::cli::admin::Admin;
use crate::cli::ctl::verify::shard_list;
use crate::cli::failure::Failure;
use crate::cli::tell;

/// Senders are copied before receivers, so an outbox record is either still in the sender's copy or already in the receiver's.
const ORDER: [Plane; 4] = [Plane::Meta, Plane::Management, Plane::Message, Plane::Session];

/// The directory within an unfinished backup that holds the downloaded shards.
const PARTS: &str = "parts";

/// A backup in progress. Dropping it removes the parts.
struct Gather<'a> {
    admin: &'a Admin,
    /// The nodes that answered at the start. Each query of a dead one would cost a timeout.
    nodes: Vec<NodeId>,
    survey: Survey,
    parts: PathBuf,
    merge: Merge,
}

/// Writes and verifies the backup.
pub(super) async fn run(
    admin: &Admin,
    survey: Survey,
    allow_missing: bool,
    folder: &Path,
) -> Result<Copied, Failure> {
    if survey.shards(Plane::Meta).is_empty() {
        return Err(no_map());
    }
    let lost = survey.lost();
    if !lost.is_empty() && !survey.is_placed() {
        let next = "start a node that has the data, or restore an older backup: a partial backup needs a replication factor".to_owned();
        return Err(Failure {
            next,
            ..no_replica(&lost)
        });
    }
    if !lost.is_empty() && !allow_missing {
        return Err(no_replica(&lost));
    }
    let failed = |error: io::Error| Failure::io("writing the backup", folder, &error);
    let (written, parts) = (begin(folder)?, folder.join(PARTS));
    if parts.exists() {
        fs::remove_dir_all(&parts).map_err(failed)?;
    }
    fs::create_dir(&parts).map_err(failed)?;
    let mut gather = Gather {
        admin,
        nodes: survey.nodes(),
        survey,
        parts,
        merge: Merge::default(),
    };
    let (mut sources, mut without_quorum) = (BTreeMap::new(), Vec::new());
    for plane in ORDER {
        // The copies so far may refer to later entries, and to shards that were added meanwhile.
        gather.refresh().await?;
        for shard in gather.survey.shards(plane) {
            if plane != Plane::Meta && lost.contains(&shard) {
                continue;
            }
            let source = gather.copy(shard).await?;
            sources.insert(shard.0, format!("core-{}", source.node));
            without_quorum.extend((!source.has_quorum).then_some(shard));
        }
    }
    let merge = std::mem::take(&mut gather.merge);
    let merged = tokio::task::spawn_blocking(move || merge.write(written)).await;
    let bytes = merged.map_err(io::Error::from).flatten().map_err(failed)?;
    drop(gather);
    let holds = look_at(folder).await.map_err(|failure| Failure {
        next: "remove this directory; find a corrupt replica with `throng ctl verify --live`, stop its node, and retry".to_owned(),
        ..failure
    })?;
    Ok(Copied {
        node: sources.get(&META_SHARD.0).cloned().unwrap_or_default(),
        sources,
        without_quorum,
        folder: folder.to_owned(),
        bytes,
        level: holds.holding.level,
        holds: Some(holds),
    })
}

impl Gather<'_> {
    async fn refresh(&mut self) -> Result<(), Failure> {
        self.survey = Survey::take(self.admin, self.nodes.clone()).await;
        match self.survey.shards(Plane::Meta).is_empty() {
            true => Err(no_map()),
            false => Ok(()),
        }
    }

    /// Copies a shard, trying each node once: a replica may fail or move away at any moment.
    async fn copy(&mut self, shard: ShardId) -> Result<Source, Failure> {
        let wanted = self.survey.applied(shard);
        let (mut tried, mut last) = (Vec::new(), no_replica(&[shard]));
        while let Some(source) = self.survey.source(shard, &tried) {
            match self.copy_from(source.node, shard, wanted).await {
                Ok(()) => return Ok(source),
                Err(failure) => last = failure,
            }
            tell::note(format_args!(
                "shard {shard} was not copied from core-{}: {}",
                source.node, last.what
            ));
            tried.push(source.node);
            self.refresh().await?;
        }
        Err(last)
    }

    async fn copy_from(&mut self, node: NodeId, shard: ShardId, wanted: u64) -> Result<(), Failure> {
        // Without a leader the replica may never apply these entries. Its log has them, and a recovery applies it.
        await_applied(self.admin, node, &BTreeMap::from([(shard.0, wanted)])).await;
        let part = self.parts.join(format!("{shard}-{node}"));
        download(self.admin, node, Some(shard), &part).await?;
        let added = self.merge.add(&part);
        added.map_err(|error| Failure::io("reading a downloaded shard", &part, &error))?;
        match self.merge.end(shard) {
            Some(end) if end.index >= wanted => Ok(()),
            _ => Err(Failure::new(
                format!("the replica of shard {shard} is lagging or has moved away"),
                format!("core-{node}"),
                "run the command again",
            )),
        }
    }
}

impl Drop for Gather<'_> {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_dir_all(&self.parts) {
            tell::note(format_args!("{} was not removed: {error}", self.parts.display()));
        }
    }
}

fn no_map() -> Failure {
    Failure::new(
        "no core node with data is reachable",
        "the cluster",
        "check the core nodes with `throng ctl status --cluster DIR`",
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
