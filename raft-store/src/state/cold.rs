//! Reads of a shard's state that never wait for the disk while they hold its lock.
//!
//! | view | runs on | consistent because |
//! |---|---|---|
//! | [`ShardState::try_with_view`] | the async runtime | it holds the lock, and gives up at its first cache miss |
//! | [`ShardState::with_frozen_view`] | a blocking thread | it has a copy of the write buffer, and one read transaction |
//! | [`PausedView`] | a blocking thread | `apply` waits for it |

use std::cell::OnceCell;

use bytes::Bytes;
use throng_state::{View, ViewError};

use super::view::{FailureTrackingReads, LiveView};
use super::{LiveState, ShardState};
use crate::store::StoreFailure;
use crate::store::lookup::Miss;

impl ShardState {
    /// Like [`Self::with_view`], but a read that would block fails instead. Whatever `work` has made of that must be discarded.
    pub fn try_with_view(&self, work: &mut dyn FnMut(&dyn View)) -> Result<(), Miss> {
        let miss = OnceCell::new();
        work(&LiveView::new(self, &self.live.read()).non_blocking(&miss));
        miss.into_inner().map_or(Ok(()), Err)
    }

    /// Runs `work` with a consistent view that does not hold the lock. Blocks.
    pub fn with_frozen_view(&self, work: &mut dyn FnMut(&dyn View)) -> Result<(), StoreFailure> {
        let mut locked = Some(self.live.read());
        // The transaction starts under the lock, so it has every record that has left the overlay, and none that is newer.
        self.store.read(&mut |reads| {
            let frozen = locked.take().map(|live| LiveState {
                applied: live.applied.clone(),
                overlay: live.overlay.clone(),
                ..LiveState::default()
            });
            let reads = FailureTrackingReads::new(reads);
            if let Some(frozen) = &frozen {
                work(&LiveView::new(self, frozen).with_reads(&reads));
            }
            reads.end()
        })
    }
}

/// The view for a command whose records are not in memory. It takes the lock for each read, and fetches missing data without it.
pub(crate) struct PausedView<'a>(pub &'a ShardState);

impl PausedView<'_> {
    /// Calls `read` once or twice; the last call counts.
    fn fetching(&self, read: &mut dyn FnMut(&dyn View)) {
        if let Err(miss) = self.0.try_with_view(read) {
            miss.fetch(&*self.0.store);
            self.0.with_view(|view| read(view));
        }
    }
}

impl View for PausedView<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, ViewError> {
        let mut result = Ok(None);
        self.fetching(&mut |view| result = view.get(key));
        result
    }

    fn scan(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<(Bytes, Bytes)>, ViewError> {
        let mut result = Ok(Vec::new());
        self.fetching(&mut |view| result = view.scan(from, to, limit));
        result
    }

    fn scan_back(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<(Bytes, Bytes)>, ViewError> {
        let mut result = Ok(Vec::new());
        self.fetching(&mut |view| result = view.scan_back(from, to, limit));
        result
    }
}
