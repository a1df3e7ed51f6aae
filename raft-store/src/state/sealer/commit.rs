//! The writes of a [step](super), in their order: the new segment, the index, and the deletion of obsolete segments.

use std::io;
use std::sync::Arc;

use throng_planted::injected_bug;
use tokio::sync::oneshot;

use super::Sealer;
use super::rewrite::{Plan, io_failure};
use crate::store::sealed::{MARKS_COMPLETE, PURGE_MARKS, ReadError, SEALED_FORMAT, index_key, put_change};
use crate::store::segments::{Descriptor, SegmentId, Segments};
use crate::store::{Batch, DeferredBatch, Table, closed, keys};

/// The free disk space that even a removal leaves to LMDB and the WAL.
const REMOVAL_RESERVE_BYTES: u64 = 8 * 1024 * 1024;

type FileJob = Box<dyn FnOnce(&dyn Segments) -> io::Result<Vec<Descriptor>> + Send>;

impl Sealer {
    /// Steps 3 and 4.
    pub(super) async fn commit(&mut self, mut plan: Plan, now_ms: u64) -> Result<(), ReadError> {
        let (shard, mut writer) = (self.state.shard, std::mem::take(&mut plan.segment));
        let bytes = writer.bytes() as u64;
        let step = Arc::new(());
        let waiting = Arc::downgrade(&step);
        let added = self.files(Box::new(move |segments| {
            if bytes > 0 && segments.free_bytes() < bytes + REMOVAL_RESERVE_BYTES {
                return Err(io::ErrorKind::StorageFull.into());
            }
            let added = writer.write(segments, shard)?;
            // The step was cancelled. If its replica is being discarded, nothing else would find the file.
            if let Some(block) = added.first().filter(|_| waiting.strong_count() == 0) {
                let number = block.location.segment;
                segments.remove(SegmentId { shard, number })?;
            }
            Ok(added)
        }));
        let added = added.await?;
        let emptied: Vec<u64> = plan
            .replaced
            .iter()
            .filter_map(|block| self.ledger.remove(block))
            .collect();
        let mut batch = self.index_changes(&plan, added, bytes, &emptied, now_ms);
        if injected_bug!("segment_deleted_early") {
            self.unlink(emptied.clone()).await?;
        }
        let (done, durable) = oneshot::channel();
        let (state, generation) = (&self.state, self.generation);
        {
            let flushes = state.flush_log.lock();
            let newer = flushes
                .remaining()
                .ok_or_else(|| io_failure(&io::Error::other("too much was written meanwhile")))?;
            let size = batch.bytes() + plan.merged.iter().map(|key| key.len()).sum::<usize>();
            let build = move || {
                for key in plan
                    .merged
                    .iter()
                    .filter(|key| newer.iter().all(|newer| newer.get(key).is_none()))
                {
                    batch.delete(Table::State, keys::state(shard, generation, key));
                }
                batch
            };
            state.store.submit_late(
                DeferredBatch::new(size, build),
                Box::new(|result| drop(done.send(result))),
            );
        }
        if bytes > 0 {
            state.store.hasten();
        }
        durable.await.map_err(|_| closed())??;
        self.retire(emptied);
        Ok(())
    }

    /// Completes the ledger's changes, and returns those of the store's own records.
    fn index_changes(
        &mut self,
        plan: &Plan,
        added: Vec<Descriptor>,
        bytes: u64,
        emptied: &[u64],
        now_ms: u64,
    ) -> Batch {
        let (mut batch, of, ledger) = (
            Batch::new(),
            (self.state.shard, self.generation),
            &mut self.ledger,
        );
        let mut change =
            |key: &[u8], value: Option<&[u8]>| put_change(&mut batch, of, SEALED_FORMAT, key, value);
        let mark = |number: u64| [&PURGE_MARKS[..], &number.to_be_bytes()].concat();
        plan.replaced
            .iter()
            .for_each(|block| change(&index_key(&block.summary.last), None));
        emptied.iter().for_each(|number| change(&mark(*number), None));
        for mut block in added {
            block
                .superseded
                .retain(|number| ledger.segments.contains_key(number));
            ledger.add(&block, bytes);
            change(&index_key(&block.summary.last), Some(&block.encode()));
        }
        for number in &plan.marks {
            if let Some(segment) = ledger
                .segments
                .get_mut(number)
                .filter(|segment| segment.marked_ms.is_none())
            {
                segment.marked_ms = Some(now_ms);
                change(&mark(*number), Some(&now_ms.to_be_bytes()));
            }
        }
        if !ledger.segments.is_empty() && !std::mem::replace(&mut ledger.has_all_marks, true) {
            change(&MARKS_COMPLETE, Some(&[]));
        }
        batch
    }

    /// Runs blocking work on the files, outside any read transaction.
    async fn files(&self, job: FileJob) -> Result<Vec<Descriptor>, ReadError> {
        self.check_current()?;
        let store = Arc::clone(&self.state.store);
        let work = move || job(store.segments().ok_or(io::ErrorKind::Unsupported)?);
        self.state
            .spool
            .run(work)
            .await
            .map_err(|error| io_failure(&error))
    }

    /// Queues the files to which nothing refers.
    pub(super) fn find_obsolete(&mut self) {
        let files = self
            .state
            .store
            .segments()
            .map(|segments| segments.list(self.state.shard));
        let unused = files
            .unwrap_or_default()
            .into_keys()
            .filter(|number| !self.ledger.uses(*number));
        self.retire(unused.collect());
    }

    fn retire(&mut self, numbers: Vec<u64>) {
        if let Some(segments) = self.state.store.segments().filter(|_| !numbers.is_empty()) {
            let epoch = segments.pins().advance();
            for number in numbers.into_iter().filter(|number| !self.ledger.uses(*number)) {
                self.obsolete.entry(number).or_insert(epoch);
            }
        }
    }

    /// Step 5. Returns false if a reader has outlasted a whole step, and still keeps a segment.
    pub(super) async fn delete_obsolete(&mut self) -> Result<bool, ReadError> {
        let store = Arc::clone(&self.state.store);
        let is_released = |epoch| {
            store
                .segments()
                .is_some_and(|segments| segments.pins().is_released(epoch))
        };
        let released = self.obsolete.extract_if(.., |_, epoch| is_released(*epoch));
        let released: Vec<u64> = released.map(|(number, _)| number).collect();
        if !released.is_empty() {
            self.unlink(released).await?;
        }
        Ok(self.obsolete.is_empty())
    }

    async fn unlink(&self, numbers: Vec<u64>) -> Result<(), ReadError> {
        let shard = self.state.shard;
        let remove = move |segments: &dyn Segments| {
            numbers
                .into_iter()
                .try_for_each(|number| segments.remove(SegmentId { shard, number }))?;
            Ok(Vec::new())
        };
        self.files(Box::new(remove)).await.map(drop)
    }
}
