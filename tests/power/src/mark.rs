//! Marks: events that the workload writes into the record of its system calls when it starts a store operation or gets its
//! acknowledgement. They show which operations had been acknowledged before each disk write.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::record::{HEAD, MARK};

/// A mark for the start of an operation is written before the call to the store, and one for an acknowledgement after its response.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Mark {
    /// An entry is about to be appended, or to arrive inside a snapshot.
    Issue {
        shard: u32,
        term: u64,
        index: u64,
        command: Vec<u8>,
    },
    /// Entries were reported durable.
    Durable {
        shard: u32,
        term: u64,
        first: u64,
        last: u64,
    },
    /// The log is about to be truncated, so the entries starting at `from` need no longer be durable.
    Cut { shard: u32, from: u64 },
    /// A vote is about to be saved.
    Voting {
        shard: u32,
        term: u64,
        /// Whether a quorum granted it.
        committed: bool,
    },
    /// The most recent vote was reported durable.
    Voted { shard: u32 },
    /// Entries up to `upto` are about to be applied.
    Applying { shard: u32, upto: u64 },
    /// A snapshot that ends at `index` is about to be installed.
    Installing { shard: u32, index: u64 },
    /// The most recent snapshot was reported installed.
    Installed { shard: u32 },
    /// A step of a sealer is about to start. The steps of different shards do not overlap.
    Maintaining,
    /// That step has ended.
    Maintained {
        /// `None` if it has sealed nothing.
        sealed: Option<Activity>,
        /// Whether it went on to rewrite segments, into the last one that it created.
        has_rewritten: bool,
    },
    /// The shard's messages up to `seq` are sealed.
    Sealed { shard: u32, seq: u64 },
}

/// The work of a sealer's step.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Activity {
    /// Sealing history that was written before cluster version 5.
    Migration,
    /// Sealing later history, and merging changes into its blocks.
    Sealing,
    /// Copying the live blocks of segments, and deleting those.
    Rewriting,
}

impl Activity {
    pub const ALL: [Self; 3] = [Self::Migration, Self::Sealing, Self::Rewriting];
}

/// Appends marks to the record.
#[derive(Debug, Clone)]
pub struct Marks {
    record: Arc<File>,
}

impl Marks {
    /// Opens the record for appending.
    pub fn open(record: &Path) -> io::Result<Self> {
        let record = File::options().append(true).create(true).open(record)?;
        Ok(Self {
            record: Arc::new(record),
        })
    }

    /// Appends a mark with one atomic write, so it follows every step that was recorded before the call.
    pub fn put(&self, mark: &Mark) -> io::Result<()> {
        let data = postcard::to_vec(mark).map_err(io::Error::other)?;
        let mut bytes = vec![0; HEAD];
        bytes[0] = MARK;
        bytes[24..32].copy_from_slice(&(data.len() as u64).to_le_bytes());
        bytes.extend_from_slice(&data);
        let written = (&*self.record).write(&bytes)?;
        if written != bytes.len() {
            return Err(io::Error::other("a mark was written in part"));
        }
        Ok(())
    }
}
