//! Rounds of changes that LMDB does not have yet, in files beside it.
//!
//! A commit of LMDB writes whole pages and waits for the disk twice. A round is written here with one write and one sync, over
//! bytes that the file has already: a sync after such a write takes half of one after an append. LMDB gets the changes later, many
//! rounds in one commit, which says up to which round it has everything. The two files take turns: one is written while LMDB gets
//! what is in the other.
//!
//! A power cut may leave a part of the last round, which nobody was told of. Anything else that is missing is damage: rounds have
//! ascending numbers, and each is synced before the next is written. The last one that was synced is named in a third file, which
//! is not synced itself: it tells whether a process that was killed has left more.

mod file;
pub(crate) mod memtable;
mod record;

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::Path;

use bytes::Bytes;

use self::file::JournalFile;
use crate::store::Op;
use crate::store::folder::{self, OpenError};

pub(crate) use record::{Mark, Round};

const FILES: [&str; 2] = ["journal-0", "journal-1"];

/// Names the last round that was synced.
const LAST: &str = "journal-last";

/// The journal of an open store.
#[derive(Debug)]
pub(crate) struct Journal {
    files: [JournalFile; 2],
    /// The one that is written, and where.
    turn: usize,
    at: usize,
    last: File,
    mark: Mark,
    buffer: Vec<u8>,
}

impl Journal {
    /// Opens the files in the folder of a store, and makes those that are missing. What they hold is written over, so LMDB has it.
    pub fn open(dir: &Path, mark: Mark) -> io::Result<Self> {
        let open = |name| {
            let mut options = File::options();
            options.write(true).create(true).truncate(false).mode(0o600);
            options.open(dir.join(name))
        };
        let files = [
            JournalFile::new(open(FILES[0])?)?,
            JournalFile::new(open(FILES[1])?)?,
        ];
        let last = open(LAST)?;
        folder::sync_dir(dir)?;
        Ok(Self {
            files,
            turn: 0,
            at: 0,
            last,
            mark,
            buffer: Vec::new(),
        })
    }

    /// Writes the round that follows the one before; it is durable when this returns.
    pub fn write(&mut self, number: u64, ops: &[&Op]) -> io::Result<()> {
        self.buffer.clear();
        record::write(&mut self.buffer, &self.mark, number, ops);
        self.files[self.turn].write(&self.buffer, self.at)?;
        self.at += self.buffer.len();
        self.last.write_all_at(&last_of(number), 0)
    }

    /// Goes on in the other file, all of which LMDB has.
    pub fn turn(&mut self) {
        self.turn = 1 - self.turn;
        self.at = 0;
    }

    /// Begins anew in the same file: LMDB has all of both.
    pub fn begin_anew(&mut self) {
        self.at = 0;
    }
}

/// What the file about the last round holds.
fn last_of(number: u64) -> [u8; 12] {
    let mut last = [0; 12];
    last[..8].copy_from_slice(&number.to_be_bytes());
    let crc = crc32fast::hash(&last[..8]);
    last[8..].copy_from_slice(&crc.to_be_bytes());
    last
}

/// What the journal of a closed store has beyond LMDB.
#[derive(Debug, Default)]
pub(crate) struct Left {
    /// The rounds that follow those which LMDB has, without a gap.
    pub rounds: Vec<Round>,
    /// What is missing or damaged.
    pub damage: Option<String>,
}

/// Looks for rounds after a number, up to which LMDB has everything.
pub(crate) fn left(dir: &Path, mark: &Mark, written: u64) -> Result<Left, OpenError> {
    let mut left = Left::default();
    // The highest number of anything that was written, or synced.
    let mut last = synced(dir)?;
    for name in FILES {
        let path = dir.join(name);
        let file = match fs::read(&path) {
            Ok(bytes) => Bytes::from(bytes),
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            Err(error) if folder::is_damage(&error) => {
                left.damage = Some(format!("{name} cannot be read: {error}"));
                continue;
            }
            Err(error) => return Err(OpenError::io(&path, error)),
        };
        let mut at = 0;
        while at < file.len() {
            let Some(round) = record::read(&file, mark, at) else {
                // Between rounds is what was there before.
                at += record::ALIGNED;
                continue;
            };
            at = round.end;
            last = last.max(round.number);
            if round.number > written {
                left.rounds.push(round);
            }
        }
    }
    left.rounds.sort_by_key(|round| round.number);
    let whole = (written + 1..)
        .zip(&left.rounds)
        .take_while(|(number, round)| *number == round.number);
    let whole = whole.count();
    left.rounds.truncate(whole);
    let next = written + 1 + whole as u64;
    if last >= next {
        let what = format!("round {next} of the journal is missing, and round {last} was written");
        left.damage.get_or_insert(what);
    }
    Ok(left)
}

/// The last round that was synced, as far as that is known; else 0.
fn synced(dir: &Path) -> Result<u64, OpenError> {
    let path = dir.join(LAST);
    let found = match fs::read(&path) {
        Ok(found) => found,
        Err(error) if error.kind() == io::ErrorKind::NotFound || folder::is_damage(&error) => return Ok(0),
        Err(error) => return Err(OpenError::io(&path, error)),
    };
    let number = found.first_chunk().map(|number| u64::from_be_bytes(*number));
    // A damaged one says nothing.
    Ok(number.filter(|number| found == last_of(*number)).unwrap_or(0))
}

/// Removes the files of a store that goes on without what was damaged in them.
pub(crate) fn remove(dir: &Path) -> io::Result<()> {
    for name in FILES.into_iter().chain([LAST]) {
        match fs::remove_file(dir.join(name)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
    }
    folder::sync_dir(dir)
}
