//! A repository of incremental backups, in a directory or under an S3 prefix.
//!
//! ```text
//! backups/SEQUENCE-TIME-RANDOM.json   a manifest: one backup, with an index for each shard; written last
//! indexes/SEQUENCE-RANDOM             a shard's Raft state, its list of blocks, and the packs that hold them
//! packs/SEQUENCE-RANDOM               compressed blocks of one shard, as concatenated zstd frames
//! ```
//!
//! Files never change. A backup references a pack only if it needs all of its blocks, so none of its files holds deleted text.
//!
//! There are no locks, because some stores have no conditional writes. Instead, each file carries the sequence number of the backup that
//! wrote it. A running backup uses only the files of the latest manifest and those of its own, greater number, and [`prune`] deletes
//! neither. A backup fails if another one finishes first, which ends that protection.

mod format;
pub mod prune;
mod reader;
mod storage;
#[cfg(test)]
mod tests;
mod writer;

use std::collections::BTreeMap;
use std::path::Path;

use throng_output::failure::Failure;
use throng_protocol::sort;

use self::format::{FileId, Index, Pack};
pub use self::format::{Manifest, ShardCopy};
use self::storage::Storage;
pub use self::writer::{Download, Writer};

const BACKUPS: &str = "backups";
const INDEXES: &str = "indexes";
const PACKS: &str = "packs";

/// The extension of a manifest.
const JSON: &str = ".json";

/// The most reads, writes or deletions in flight. Packs are small, so latency limits the throughput.
const REQUESTS_MAX: usize = 16;

/// A repository, which may not exist yet.
#[derive(Debug, Clone)]
pub struct Repository {
    storage: Storage,
    /// The directory or URL, for messages.
    pub location: String,
}

impl Repository {
    /// The repository in a directory or under `s3://BUCKET/PREFIX`. Sends no request.
    pub fn at(location: &Path) -> Result<Self, Failure> {
        Ok(Self {
            storage: Storage::at(location)?,
            location: location.display().to_string(),
        })
    }

    /// Whether `location` is a repository, as opposed to an ordinary backup. An error is left to the caller's next request.
    pub async fn exists(location: &Path) -> bool {
        Storage::is_repository(location).await
    }

    /// The names of the backups, oldest first. Fails if there is none.
    pub async fn names(&self) -> Result<Vec<String>, Failure> {
        let names = self.list().await?;
        if names.is_empty() {
            return Err(Failure::usage(
                "no incremental backup was found",
                &self.location,
                "pass the directory or s3://BUCKET/PREFIX of a completed `throng ctl backup --incremental`",
            ));
        }
        Ok(names)
    }

    /// The backup with this name or sequence number, or else the latest.
    pub async fn find(&self, wanted: Option<&str>) -> Result<Manifest, Failure> {
        let manifest = self.manifest(&self.name(wanted).await?).await?;
        manifest.map_err(|damage| self.damaged(&damage))
    }

    /// The full name of the backup that [`Self::find`] reads.
    pub async fn name(&self, wanted: Option<&str>) -> Result<String, Failure> {
        let is_wanted = |name: &&String| {
            wanted.is_none_or(|wanted| wanted == *name || wanted.parse() == Ok(sequence(name)))
        };
        let names = self.names().await?;
        names.iter().rfind(is_wanted).cloned().ok_or_else(|| {
            Failure::usage(
                format!("there is no backup {}", wanted.unwrap_or_default()),
                &self.location,
                "`throng ctl backups list` shows the names",
            )
        })
    }

    /// Reads a manifest. The outer error is a failed request, and the inner one describes damage.
    pub async fn manifest(&self, name: &str) -> Result<Result<Manifest, String>, Failure> {
        let key = format!("{BACKUPS}/{name}{JSON}");
        let bytes = self.storage.get(&key, None).await?;
        let manifest = bytes.map_or(Err("it is missing".to_owned()), |bytes| {
            Manifest::decode(name, &bytes)
        });
        Ok(manifest.map_err(|reason| format!("{key} is unreadable: {reason}")))
    }

    async fn list(&self) -> Result<Vec<String>, Failure> {
        let files = self.storage.list(BACKUPS).await?;
        let names = files.keys().filter_map(|file| file.strip_suffix(JSON));
        let mut names: Vec<String> = names.map(str::to_owned).collect();
        sort::sort_by(&mut names, |a, b| (sequence(a), a).cmp(&(sequence(b), b)));
        Ok(names)
    }

    /// The packs or indexes that exist, with their sizes. Files with other names are not the repository's.
    async fn files(&self, directory: &str) -> Result<BTreeMap<FileId, u64>, Failure> {
        let mut files = BTreeMap::new();
        for (name, bytes) in self.storage.list(directory).await? {
            files.extend(FileId::parse(&name).map(|id| (id, bytes)));
        }
        Ok(files)
    }

    /// Reads an index; the errors are as in [`Self::manifest`].
    async fn index(&self, id: FileId) -> Result<Result<Index, String>, Failure> {
        let bytes = self.storage.get(&id.key(INDEXES), None).await?;
        let index = bytes.and_then(Index::decode);
        Ok(index.ok_or_else(|| unusable(INDEXES, id)))
    }

    fn damaged(&self, damage: &str) -> Failure {
        Failure::new(
            format!("the backup is damaged: {damage}"),
            &self.location,
            "`throng ctl backups verify` shows which backups are intact; fetch one with --backup NAME",
        )
    }
}

/// The sequence number in the name of a backup; 0 if it has none.
fn sequence(name: &str) -> u32 {
    let number = name.split_once('-').and_then(|(number, _)| number.parse().ok());
    number.unwrap_or_default()
}

fn unusable(directory: &str, id: FileId) -> String {
    format!("{} is missing or corrupt", id.key(directory))
}

/// Whether a listing has a pack, at its full size.
fn is_listed(pack: &Pack, files: &BTreeMap<FileId, u64>) -> bool {
    files.get(&pack.id) == Some(&pack.bytes())
}
