//! The files of a repository, in a local directory or in an S3-compatible store.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind, Read as _, Seek as _, SeekFrom, Write as _};
use std::ops::Range;
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use throng_backup::{Bucket, Variables, strip_scheme};
use throng_output::collect::CollectTree as _;
use throng_output::failure::Failure;

use super::{BACKUPS, INDEXES, JSON, PACKS};
use crate::{backup, s3};

const DIRECTORIES: [&str; 3] = [BACKUPS, INDEXES, PACKS];

#[derive(Debug, Clone)]
pub enum Storage {
    Directory(PathBuf),
    S3(Arc<Bucket>),
}

impl Storage {
    pub fn at(location: &Path) -> Result<Self, Failure> {
        match bucket(location) {
            Some(bucket) => Ok(Self::S3(Arc::new(bucket?.for_backups()))),
            None => {
                let next = "use s3://BUCKET/PREFIX, with AWS_ENDPOINT_URL for a store other than Amazon S3";
                s3::refuse_url(location, next)?;
                Ok(Self::Directory(location.to_owned()))
            }
        }
    }

    pub async fn is_repository(location: &Path) -> bool {
        match bucket(location) {
            Some(Ok(bucket)) => {
                let objects = bucket.list(BACKUPS, "", usize::MAX).await.unwrap_or_default();
                objects.iter().any(|(key, _)| key.ends_with(JSON))
            }
            Some(Err(_)) => false,
            None => has_layout(location),
        }
    }

    /// Creates the directories of a new repository. Refuses a directory with other contents.
    pub fn create(&self) -> Result<(), Failure> {
        let Self::Directory(dir) = self else { return Ok(()) };
        let failed = |error| Failure::io("creating the repository", dir, &error);
        backup::create_private(dir)?;
        let is_foreign = |entry: fs::DirEntry| {
            let name = entry.file_name();
            name != "lost+found" && !DIRECTORIES.iter().any(|known| name == *known)
        };
        if !has_layout(dir) && fs::read_dir(dir).map_err(failed)?.flatten().any(is_foreign) {
            return Err(Failure::usage(
                "the directory is neither empty nor a repository of incremental backups",
                dir.display().to_string(),
                "choose a new directory",
            ));
        }
        for name in DIRECTORIES {
            let created = DirBuilder::new()
                .recursive(true)
                .mode(0o700)
                .create(dir.join(name));
            created.map_err(failed)?;
        }
        sync(dir).and_then(|()| sync(&dir.join(".."))).map_err(failed)
    }

    /// The names and sizes of the files in one of the repository's directories.
    pub async fn list(&self, directory: &str) -> Result<BTreeMap<String, u64>, Failure> {
        match self {
            Self::S3(bucket) => {
                let objects = bucket
                    .list(directory, "", usize::MAX)
                    .await
                    .map_err(s3::failure)?;
                let named = |(mut key, bytes): (String, u64)| (key.split_off(directory.len() + 1), bytes);
                Ok(objects.into_iter().map(named).collect_tree())
            }
            Self::Directory(dir) => {
                let path = dir.join(directory);
                list(&path).map_err(|error| Failure::io("listing the repository", &path, &error))
            }
        }
    }

    /// Reads a file, or the part of `range` that it has; `None` if it does not exist.
    pub async fn get(&self, key: &str, range: Option<Range<u64>>) -> Result<Option<Bytes>, Failure> {
        let read = |path: &Path, range: Range<u64>| {
            let mut file = File::open(path)?;
            file.seek(SeekFrom::Start(range.start))?;
            let mut bytes = Vec::new();
            file.take(range.end - range.start).read_to_end(&mut bytes)?;
            Ok(bytes.into())
        };
        match self {
            Self::S3(bucket) => bucket.get(key, range).await.map_err(s3::failure),
            Self::Directory(dir) => {
                let path = dir.join(key);
                let bytes = optional(read(&path, range.unwrap_or(0..u64::MAX)));
                bytes.map_err(|error| Failure::io("reading the repository", &path, &error))
            }
        }
    }

    /// Writes a new file. Its name is durable only after the next [`Self::publish`].
    pub async fn put(&self, key: &str, bytes: Bytes) -> Result<(), Failure> {
        match self {
            Self::S3(bucket) => bucket.put(key, bytes).await.map_err(s3::failure),
            Self::Directory(dir) => {
                let path = dir.join(key);
                let target = path.clone();
                let written = tokio::task::spawn_blocking(move || write(&target, &bytes)).await;
                let written = written.map_err(io::Error::from).flatten();
                written.map_err(|error| Failure::io("writing the backup", &path, &error))
            }
        }
    }

    /// Makes all earlier files durable, and then writes a manifest atomically, by way of the name `temporary` if necessary.
    pub async fn publish(&self, key: &str, temporary: &str, bytes: Bytes) -> Result<(), Failure> {
        let Self::Directory(dir) = self else {
            return self.put(key, bytes).await;
        };
        self.put(temporary, bytes).await?;
        self.sync(PACKS)?;
        self.sync(INDEXES)?;
        let renamed = fs::rename(dir.join(temporary), dir.join(key));
        renamed.map_err(|error| Failure::io("writing the backup", &dir.join(key), &error))?;
        self.sync(BACKUPS)
    }

    /// Deletes a file, which may be missing.
    pub async fn delete(&self, key: &str) -> Result<(), Failure> {
        match self {
            Self::S3(bucket) => bucket.delete(key).await.map_err(s3::failure),
            Self::Directory(dir) => {
                let path = dir.join(key);
                let deleted = optional(fs::remove_file(&path)).map(drop);
                deleted.map_err(|error| Failure::io("pruning the repository", &path, &error))
            }
        }
    }

    /// Makes the creations and deletions in one of the repository's directories durable.
    pub fn sync(&self, directory: &str) -> Result<(), Failure> {
        let Self::Directory(dir) = self else { return Ok(()) };
        let path = dir.join(directory);
        sync(&path).map_err(|error| Failure::io("syncing the repository", &path, &error))
    }
}

/// `None` unless the location is an `s3://` URL.
fn bucket(location: &Path) -> Option<Result<Bucket, Failure>> {
    let url = location.to_str().filter(|url| strip_scheme(url).is_some())?;
    let bucket = Bucket::new(url, None, Variables(&|name| std::env::var(name).ok()));
    Some(bucket.map_err(s3::failure))
}

fn has_layout(dir: &Path) -> bool {
    [BACKUPS, PACKS].iter().all(|name| dir.join(name).is_dir())
}

fn list(dir: &Path) -> io::Result<BTreeMap<String, u64>> {
    let mut files = BTreeMap::new();
    for entry in optional(fs::read_dir(dir))?.into_iter().flatten() {
        let entry = entry?;
        // A concurrent prune may have deleted it.
        if let Some(metadata) = optional(fs::metadata(entry.path()))? {
            files.insert(entry.file_name().to_string_lossy().into_owned(), metadata.len());
        }
    }
    Ok(files)
}

fn write(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut file = File::options()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path)?;
    file.write_all(bytes)?;
    file.sync_all()
}

fn sync(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all()
}

fn optional<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}
