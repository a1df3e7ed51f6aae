//! The write-ahead log (WAL): makes each group commit durable with one write and one fsync, ahead of LMDB.
//!
//! An LMDB commit writes whole pages and syncs twice. A WAL record overwrites preallocated space, and an fsync after an overwrite takes
//! half as long as one after an append. A later checkpoint writes many records to LMDB in one transaction, together with the log
//! sequence number (LSN) of the last one. The files `journal-0` and `journal-1` alternate: one is written while the other is
//! checkpointed.
//!
//! In a busy store the WAL is also the Raft log: its entries stay here until they are purged, and a [position](WalPosition) tells
//! recovery which of them to skip.
//!
//! # Recovery
//!
//! A power cut may tear the last record, which was never acknowledged. Any other missing record is corruption, because LSNs are
//! consecutive and each record is synced before the next is written. A third file, `journal-last`, holds the LSN of the last synced
//! record. It is not synced itself; after a process kill it reveals a lost record at the end of the WAL.
//!
//! A backup has no WAL, and a cleanly closed store needs none. The marker `data/UNCLEAN` distinguishes a crashed store from these: it
//! exists from before the first record until the last checkpoint of a clean close, and while it does, none of the three files is empty.
//! It is a file because a flag in LMDB would be copied into every backup. Older releases ignore it.

mod file;
pub(crate) mod memtable;
mod position;
mod record;

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use bytes::Bytes;

use self::file::WalFile;
use throng_protocol::sort;

use crate::store::Op;
use crate::store::dir::{self, OpenError};

pub(crate) use file::TRIM_INTERVAL;
pub(crate) use position::{Purge, WalPosition};
pub(crate) use record::{Salt, WalRecord};

const FILES: [&str; 2] = ["journal-0", "journal-1"];

/// Holds the LSN of the last synced record.
const LAST: &str = "journal-last";

/// The marker of a store that is open or has crashed. It lies beside LMDB's file, so that the two are moved together.
const UNCLEAN: &str = "UNCLEAN";

/// The WAL of an open store.
#[derive(Debug)]
pub(crate) struct Wal {
    files: [WalFile; 2],
    /// The index of the active file, and the write offset in it.
    active: usize,
    offset: usize,
    last: File,
    salt: Salt,
}

impl Wal {
    /// Opens or creates the WAL files. Their contents will be overwritten, so they must have been replayed into LMDB.
    pub fn open(dir: &Path, salt: Salt) -> io::Result<Self> {
        let open = |name, first: &[u8]| {
            let mut options = File::options();
            options.write(true).create(true).truncate(false).mode(0o600);
            let file = options.open(dir.join(name))?;
            if file.metadata()?.len() == 0 {
                file.write_all_at(first, 0)?;
            }
            // Also if it existed: the process that created it may have been killed before the fsync.
            file.sync_data()?;
            io::Result::Ok(file)
        };
        let filler = [u8::MAX; record::ALIGNMENT];
        let files = [
            WalFile::new(open(FILES[0], &filler)?)?,
            WalFile::new(open(FILES[1], &filler)?)?,
        ];
        let last = open(LAST, &encode_last(0))?;
        dir::sync_dir(dir)?;
        File::options()
            .write(true)
            .create(true)
            .truncate(false)
            .open(marker(dir))?;
        dir::sync_dir(&dir.join(dir::DATA))?;
        Ok(Self {
            files,
            active: 0,
            offset: 0,
            last,
            salt,
        })
    }

    /// Appends the record with the next LSN; it is durable when this returns.
    pub fn write(&mut self, lsn: u64, ops: &[&Op]) -> io::Result<()> {
        let bytes = record::size(ops);
        self.files[self.active].write(self.offset, bytes, &|out| {
            record::write(out, &self.salt, lsn, ops)
        })?;
        self.offset += bytes;
        self.last.write_all_at(&encode_last(lsn), 0)
    }

    /// The bytes of the records in the active file.
    pub fn active_bytes(&self) -> usize {
        self.offset
    }

    pub fn is_other_longer(&self) -> bool {
        self.files[1 - self.active].length() > self.files[self.active].length()
    }

    /// Switches to the other file, whose records must all be checkpointed. If that has not been trimmed recently, it is cut to `keep` bytes.
    pub fn rotate(&mut self, keep: usize) {
        self.files[self.active].release_buffer();
        self.active = 1 - self.active;
        self.offset = 0;
        self.files[self.active].trim_if_due(keep);
    }

    /// Cuts the active file, which must have no records since the rotation.
    pub fn trim_active(&mut self) {
        self.files[self.active].trim(0);
    }

    /// Cuts both files, whose records must all be checkpointed, so that the next start need not read them.
    pub fn trim(&mut self) {
        self.files.iter_mut().for_each(|file| file.trim(0));
    }

    /// Restarts at the beginning of the active file. The records of both files must be checkpointed.
    pub fn rewind(&mut self) {
        self.offset = 0;
    }
}

/// The contents of `journal-last`: an LSN and its CRC-32.
fn encode_last(lsn: u64) -> [u8; 12] {
    let mut last = [0; 12];
    last[..8].copy_from_slice(&lsn.to_be_bytes());
    let crc = crc32fast::hash(&last[..8]);
    last[8..].copy_from_slice(&crc.to_be_bytes());
    last
}

/// The WAL records of a closed store that are not checkpointed.
#[derive(Debug)]
pub(crate) struct Recovered {
    /// The contiguous records after the checkpoint.
    pub records: Vec<WalRecord>,
    /// Describes a missing or unreadable record.
    pub corruption: Option<String>,
}

/// Scans both files for the changes that LMDB lacks.
pub(crate) fn recover(dir: &Path, position: &WalPosition) -> Result<Recovered, OpenError> {
    let (salt, checkpointed) = (&position.salt, position.lsn);
    let mut recovered = Recovered {
        records: Vec::new(),
        corruption: missing(dir),
    };
    // The highest LSN known to have been written or synced.
    let mut last = synced(dir)?.max(position.state_lsn);
    for name in FILES {
        let path = dir.join(name);
        let file = match fs::read(&path) {
            Ok(bytes) => Bytes::from(bytes),
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            Err(error) if dir::is_corruption(&error) => {
                recovered.corruption = Some(format!("{name} cannot be read: {error}"));
                continue;
            }
            Err(error) => return Err(OpenError::io(&path, error)),
        };
        let mut offset = 0;
        while offset < file.len() {
            let Some(mut record) = record::read(&file, salt, offset) else {
                // Stale bytes of an earlier pass through the file.
                offset += record::ALIGNMENT;
                continue;
            };
            offset = record.end;
            last = last.max(record.lsn);
            if record.lsn > checkpointed {
                record.ops.retain(|op| position.lacks(op, record.lsn));
                recovered.records.push(record);
            }
        }
    }
    sort::sort_by_key(&mut recovered.records, |record| record.lsn);
    let complete = (checkpointed + 1..)
        .zip(&recovered.records)
        .take_while(|(lsn, record)| *lsn == record.lsn);
    let complete = complete.count();
    recovered.records.truncate(complete);
    let next = checkpointed + 1 + complete as u64;
    if last >= next {
        let reason = format!("WAL record {next} is missing, although record {last} was written");
        let before = recovered.corruption.take();
        recovered.corruption = Some(before.map_or(reason.clone(), |before| format!("{before}; {reason}")));
    }
    Ok(recovered)
}

/// The LSN of the last synced record, or 0 if it is unknown.
fn synced(dir: &Path) -> Result<u64, OpenError> {
    let path = dir.join(LAST);
    let contents = match fs::read(&path) {
        Ok(contents) => contents,
        Err(error) if error.kind() == io::ErrorKind::NotFound || dir::is_corruption(&error) => return Ok(0),
        Err(error) => return Err(OpenError::io(&path, error)),
    };
    let lsn = contents.first_chunk().map(|lsn| u64::from_be_bytes(*lsn));
    // A corrupt file is ignored.
    Ok(lsn.filter(|lsn| contents == encode_last(*lsn)).unwrap_or(0))
}

fn marker(dir: &Path) -> PathBuf {
    dir.join(dir::DATA).join(UNCLEAN)
}

/// Describes the files that are missing or empty in a store that was not closed cleanly.
pub(crate) fn missing(dir: &Path) -> Option<String> {
    let is_lost = |name: &&str| match fs::metadata(dir.join(name)) {
        Ok(file) => file.len() == 0,
        Err(error) => error.kind() == io::ErrorKind::NotFound,
    };
    let lost: Vec<&str> = FILES.into_iter().chain([LAST]).filter(is_lost).collect();
    (!lost.is_empty() && marker(dir).exists()).then(|| {
        format!(
            "it was not closed cleanly, and files of its write-ahead log (WAL) are missing or empty: {}",
            lost.join(", ")
        )
    })
}

/// Records that the store no longer depends on its WAL.
pub(crate) fn mark_clean(dir: &Path) -> io::Result<()> {
    match fs::remove_file(marker(dir)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => dir::sync_dir(&dir.join(dir::DATA)),
    }
}

/// Removes a damaged WAL, so that the store can continue without it.
pub(crate) fn remove(dir: &Path) -> io::Result<()> {
    mark_clean(dir)?;
    for name in FILES.into_iter().chain([LAST]) {
        match fs::remove_file(dir.join(name)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
    }
    dir::sync_dir(dir)
}
