//! Fail-stop state of a replica. One corrupt record stops the whole replica: from then on all its handles return the first error.

use std::io;
use std::sync::OnceLock;
use std::sync::atomic::Ordering;

use tokio::sync::watch;

use crate::store::Store;
use crate::store::record::RecordError;

/// The health of one shard's replica, shared by its handles.
#[derive(Debug, Default)]
pub(crate) struct Health {
    reason: OnceLock<String>,
    damage: Damage,
}

/// What is wrong with a node's store, told by the shard that finds it first.
pub(crate) type Damage = watch::Sender<Option<String>>;

impl Health {
    /// Of a shard in a store.
    pub fn new(damage: Damage) -> Self {
        Self {
            reason: OnceLock::new(),
            damage,
        }
    }

    /// Refuses if the shard has stopped.
    pub fn check(&self) -> Result<(), String> {
        match self.reason.get() {
            Some(reason) => Err(reason.clone()),
            None => Ok(()),
        }
    }

    /// [`check`](Self::check) for openraft.
    pub fn check_io(&self) -> io::Result<()> {
        self.check().map_err(io::Error::other)
    }

    /// Stops the shard because of a damaged record.
    pub fn damaged(&self, store: &dyn Store, error: &RecordError) -> String {
        store.metrics().corrupt_records.fetch_add(1, Ordering::Relaxed);
        self.lacks(&error.to_string())
    }

    /// Stops the shard because something is not in the store that was written.
    pub fn lacks(&self, reason: &str) -> String {
        self.damage.send_if_modified(|told| {
            let is_first = told.is_none();
            told.get_or_insert_with(|| reason.to_owned());
            is_first
        });
        self.stop(reason)
    }

    /// Stops the shard; the first reason stays.
    pub fn stop(&self, reason: &str) -> String {
        let first = self.reason.get_or_init(|| {
            tracing::error!(reason, "stopping the replica");
            reason.to_owned()
        });
        first.clone()
    }

    /// Why the shard has stopped.
    pub fn reason(&self) -> Option<&str> {
        self.reason.get().map(String::as_str)
    }
}
