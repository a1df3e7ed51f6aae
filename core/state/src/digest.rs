//! The digest of a shard's state: SHA-256 over all records in key order. Replicas that applied the same log have the same digest.

use sha2::{Digest as _, Sha256};

/// The digest of a state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct StateDigest {
    /// The number of records.
    pub records: u64,
    /// The hash of their keys and values.
    pub hash: [u8; 32],
}

/// Computes a [`StateDigest`] incrementally.
#[derive(Debug, Default)]
pub struct StateHasher {
    records: u64,
    hash: Sha256,
}

impl StateHasher {
    /// Adds the next record in key order.
    pub fn add(&mut self, key: &[u8], value: &[u8]) {
        self.records += 1;
        for part in [key, value] {
            self.hash.update((part.len() as u64).to_be_bytes());
            self.hash.update(part);
        }
    }

    /// The digest of the added records.
    pub fn finish(self) -> StateDigest {
        StateDigest {
            records: self.records,
            hash: self.hash.finalize().into(),
        }
    }
}
