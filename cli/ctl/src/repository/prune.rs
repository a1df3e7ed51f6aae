//! Deletes old backups, and then the files that no remaining backup references (mark and sweep).

use std::collections::BTreeSet;
use std::num::NonZeroUsize;

use futures_util::stream::{self, StreamExt as _};
use throng_output::failure::Failure;

use super::{
    BACKUPS, INDEXES, JSON, Manifest, PACKS, REQUESTS_MAX, Repository, is_listed, sequence, unusable,
};

/// The deletions of one prune.
#[derive(Debug)]
pub struct Plan {
    pub kept: Vec<String>,
    pub removed: Vec<String>,
    /// The keys of the unreferenced packs and indexes.
    pub files: Vec<String>,
    pub bytes: u64,
    /// The latest complete backup, if others are removed in its favour.
    survivor: Option<String>,
}

impl Plan {
    /// Plans to keep the latest `keep` complete backups and all later ones; without a number, every backup. Fails if a manifest is
    /// unreadable, or if a backup to keep lacks a file: an older one may be the last that can be restored.
    pub async fn new(repository: &Repository, keep: Option<NonZeroUsize>) -> Result<Self, Failure> {
        let refuse = |name: &str, damage: &str| refusal(repository, name, damage);
        let mut manifests = Vec::new();
        for name in repository.names().await? {
            let manifest = repository.manifest(&name).await?;
            manifests.push(manifest.map_err(|damage| refuse(&name, &damage))?);
        }
        let number = |manifest: &Manifest| sequence(&manifest.name);
        let latest = manifests.last().map_or(0, number);
        let mut complete = manifests.iter().rev().filter(|manifest| manifest.is_complete());
        let oldest = keep
            .and_then(|keep| complete.nth(keep.get() - 1))
            .map_or(0, number);
        // Backups that finished at the same moment share a number, and either may be the base of a running one.
        let (removed, kept) =
            manifests.split_at(manifests.partition_point(|manifest| number(manifest) < oldest));
        let (packs, indexes) = (repository.files(PACKS).await?, repository.files(INDEXES).await?);
        let mut referenced = BTreeSet::new();
        for Manifest { name, shards, .. } in kept {
            for copy in shards {
                let index = repository.index(copy.index).await?;
                for pack in index.map_err(|damage| refuse(name, &damage))?.packs {
                    if !is_listed(&pack, &packs) {
                        return Err(refuse(name, &unusable(PACKS, pack.id)));
                    }
                    referenced.insert(pack.id);
                }
                referenced.insert(copy.index);
            }
        }
        let names = |manifests: &[Manifest]| manifests.iter().map(|manifest| manifest.name.clone()).collect();
        let survivor = kept.iter().rfind(|manifest| manifest.is_complete());
        let mut plan = Self {
            survivor: survivor
                .filter(|_| !removed.is_empty())
                .map(|manifest| manifest.name.clone()),
            kept: names(kept),
            removed: names(removed),
            files: Vec::new(),
            bytes: 0,
        };
        for (directory, files) in [(INDEXES, indexes), (PACKS, packs)] {
            // A greater number belongs to a backup that is running, or that the next one resumes.
            for (id, bytes) in files {
                if id.sequence <= latest && !referenced.contains(&id) {
                    plan.files.push(id.key(directory));
                    plan.bytes += bytes;
                }
            }
        }
        Ok(plan)
    }

    /// Reads the latest complete backup, and fails if it is damaged. Backups reuse packs unread, so all kept ones may share a corrupt pack.
    pub async fn verify_survivor(&self, repository: &Repository) -> Result<(), Failure> {
        let damage = repository.verify(self.survivor.as_slice()).await?.concat();
        match self.survivor.as_ref().filter(|_| !damage.is_empty()) {
            Some(name) => Err(refusal(repository, name, &damage.join("; "))),
            None => Ok(()),
        }
    }

    /// Deletes the manifests durably before any other file, so that an interruption leaves no damaged backup.
    pub async fn execute(&self, repository: &Repository) -> Result<(), Failure> {
        let storage = &repository.storage;
        for name in &self.removed {
            storage.delete(&format!("{BACKUPS}/{name}{JSON}")).await?;
        }
        storage.sync(BACKUPS)?;
        let deletions = self.files.iter().map(|key| storage.delete(key));
        let mut deletions = stream::iter(deletions).buffer_unordered(REQUESTS_MAX);
        while let Some(deleted) = deletions.next().await {
            deleted?;
        }
        storage.sync(INDEXES)?;
        storage.sync(PACKS)
    }
}

fn refusal(repository: &Repository, name: &str, damage: &str) -> Failure {
    Failure::new(
        format!("nothing was pruned, because the backup {name} is damaged: {damage}"),
        &repository.location,
        format!(
            "delete the corrupt files, take a new backup, check it with `throng ctl backups verify`, and delete {BACKUPS}/{name}{JSON}"
        ),
    )
}
