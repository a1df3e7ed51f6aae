//! The checkpoint position: which changes of the WAL are in LMDB, or are obsolete.

use bytes::{Buf as _, BufMut as _, Bytes};

use super::Salt;
use crate::store::{Op, Table};

/// It is stored in the same transaction as the changes that it describes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct WalPosition {
    /// The LSN of the last record that is no longer needed.
    pub lsn: u64,
    /// The salt of this store's records.
    pub salt: Salt,
    /// The LSN up to which LMDB has the changes of all tables but the log. It exceeds `lsn` only from format 5 on.
    pub state_lsn: u64,
    /// The purges that records after `lsn` have not seen.
    pub purges: Vec<Purge>,
}

/// A range of the log table that was deleted in LMDB, after the record with this LSN.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Purge {
    pub lsn: u64,
    pub from: Bytes,
    pub to: Bytes,
}

impl WalPosition {
    /// The position at which LMDB has everything up to an LSN.
    pub fn complete(salt: Salt, lsn: u64) -> Self {
        Self {
            lsn,
            salt,
            state_lsn: lsn,
            purges: Vec::new(),
        }
    }

    /// Whether LMDB's state of a log key supersedes its change by the record with this LSN.
    pub fn supersedes(&self, key: &[u8], lsn: u64) -> bool {
        let covers = |purge: &Purge| lsn <= purge.lsn && (&purge.from[..]..&purge.to[..]).contains(&key);
        lsn <= self.lsn || self.purges.iter().any(covers)
    }

    /// Whether recovery must replay a change of the record with this LSN, which follows the position.
    pub(super) fn lacks(&self, op: &Op, lsn: u64) -> bool {
        match op {
            Op::Put {
                table: Table::Log,
                key,
                ..
            } => !self.supersedes(key, lsn),
            _ => op.table() == Table::Log || lsn > self.state_lsn,
        }
    }

    /// A complete position is encoded as in format 2: `u64 lsn · salt`.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = [&self.lsn.to_be_bytes()[..], &self.salt].concat();
        if self.state_lsn > self.lsn {
            bytes.put_u64(self.state_lsn);
            for purge in &self.purges {
                bytes.put_u64(purge.lsn);
                for key in [&purge.from, &purge.to] {
                    bytes.put_u64(key.len() as u64);
                    bytes.put_slice(key);
                }
            }
        }
        bytes
    }

    pub fn decode(mut bytes: &[u8]) -> Option<Self> {
        let lsn = bytes.try_get_u64().ok()?;
        let mut position = Self::complete(bytes.split_off(..size_of::<Salt>())?.try_into().ok()?, lsn);
        if !bytes.is_empty() {
            position.state_lsn = bytes.try_get_u64().ok()?;
        }
        while !bytes.is_empty() {
            let lsn = bytes.try_get_u64().ok()?;
            let mut key = || {
                let length = bytes.try_get_u64().ok()?.try_into().ok()?;
                bytes.split_off(..length).map(Bytes::copy_from_slice)
            };
            let (from, to) = (key()?, key()?);
            position.purges.push(Purge { lsn, from, to });
        }
        Some(position)
    }
}
