//! Rolls back the erasures that a recovery cannot resume: the user is still in the directory, and the meta shard has no job.
//!
//! That happens if the meta shard is older than others. The tombstones would block the name for ever, and hide the user from a
//! repeated erasure.

use std::collections::BTreeSet;

use throng_protocol::ids::UserNumber;

use crate::record::{ErasureJobRecord, ErasureRecord, Record as _, UserRecord};
use crate::{ApplyError, keys};

/// The users and their erasures.
#[derive(Debug, Clone, Default)]
pub(super) struct Erasures {
    registered: BTreeSet<UserNumber>,
    jobs: BTreeSet<UserNumber>,
}

impl Erasures {
    /// Adds a directory entry or a job.
    pub fn add(&mut self, key: &[u8], value: &[u8]) -> Result<(), ApplyError> {
        match keys::table(key) {
            keys::USER => self.registered.insert(UserRecord::decode(key, value)?.number),
            _ => self
                .jobs
                .insert(ErasureJobRecord::decode(key, value)?.subject.number),
        };
        Ok(())
    }

    /// Whether a tombstone, or the meta shard's record of an erasure, is to be removed.
    pub fn is_undone(&self, key: &[u8], value: &[u8]) -> Result<bool, ApplyError> {
        let user = match keys::table(key) {
            keys::ERASURE => Some(ErasureRecord::decode(key, value)?.number),
            _ => keys::last_number(key).map(UserNumber),
        };
        Ok(user.is_some_and(|user| self.registered.contains(&user) && !self.jobs.contains(&user)))
    }
}
