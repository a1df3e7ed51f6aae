//! Predicts the page faults of an LMDB read, and prefetches the pages of a scan.
//!
//! LMDB reads through a memory map, so it cannot report that a read would block. This module follows the same path through the B+tree,
//! and asks the kernel (`mincore`) whether a page is in the page cache before it looks at it. The result is only a hint: the records
//! always come from LMDB, so a wrong answer costs time and nothing else.

use std::ffi::{c_int, c_void};
use std::ops::ControlFlow::{self, Break, Continue};
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use heed::{CommitOrAbort, Env, RoTxn, WithoutTls};

use super::layout::{Kind, Page, Tree, Value};
use super::{metas, read};
use crate::lmdb::{Db, Raw};
use crate::store::lookup::Lookup;
use crate::store::{Limit, Table};

/// The pages that are remembered as resident, each until the end of the current second. That saves hot reads the system call.
const RECENT_PAGES: usize = 8_192;

/// Deeper than any real tree. It bounds the recursion in a corrupt one.
const DEPTH_MAX: u16 = 32;

/// The same on Linux, macOS and the BSDs.
const MADV_WILLNEED: c_int = 3;

// SAFETY: these are the signatures in sys/mman.h and unistd.h.
#[expect(unsafe_code, reason = "rustix does not have mincore")]
unsafe extern "C" {
    fn mincore(address: *mut c_void, bytes: usize, resident: *mut u8) -> c_int;
    fn madvise(address: *mut c_void, bytes: usize, advice: c_int) -> c_int;
    safe fn getpagesize() -> c_int;
}

/// LMDB's memory map of one environment.
pub(in crate::lmdb) struct PageMap {
    /// Keeps the map alive. It is never resized.
    env: Env<WithoutTls>,
    /// LMDB's unnamed table, which holds the roots of the others.
    roots: Db,
    address: usize,
    page_bytes: usize,
    os_page_bytes: usize,
    opened: Instant,
    /// A direct-mapped cache of page numbers, tagged with the second in which they were resident.
    recent: Box<[AtomicU64]>,
}

impl PageMap {
    /// Finds the map's address by comparing the address of a key with its offset in the file. Nothing may write meanwhile. `None` if the
    /// file is corrupt.
    pub fn locate(env: &Env<WithoutTls>) -> Option<Self> {
        let file = env.try_clone_inner_file().ok()?;
        let (meta, _) = metas(&file).ok().filter(|(meta, _)| meta.main.depth == 1)?;
        let page_offset = meta.main.root.checked_mul(meta.page_bytes as u64)?;
        let page = read(&file, meta.main.root, page_offset, meta.page_bytes).ok()?;
        let key_offset = Page::new(&page).leaf(0).ok()?.key.as_ptr().addr() - page.as_ptr().addr();
        let opened = env.open_databases_and_commit(env.read_txn().ok()?, |opener, txn| {
            let roots = opener.open_database::<Raw, Raw>(txn, None)?;
            Ok::<_, heed::Error>(CommitOrAbort::<_, ()>::Commit(roots))
        });
        let roots: Db = opened.ok()?.unwrap_commit()?;
        let txn = env.read_txn().ok()?;
        let (key, _) = roots.first(&txn).ok()??;
        let offset = usize::try_from(page_offset).ok()? + key_offset;
        (txn.id() as u64 == meta.txn).then_some(Self {
            env: env.clone(),
            roots,
            address: key.as_ptr().expose_provenance().checked_sub(offset)?,
            page_bytes: meta.page_bytes,
            os_page_bytes: usize::try_from(getpagesize()).ok()?,
            opened: Instant::now(),
            recent: (0..RECENT_PAGES).map(|_| AtomicU64::new(0)).collect(),
        })
    }

    /// Whether LMDB can serve a lookup without a major fault. Never blocks.
    pub fn is_resident(&self, txn: &RoTxn<'_, WithoutTls>, lookup: Lookup<'_>) -> bool {
        self.walk(txn, lookup, false) != Break(End::Miss)
    }

    /// Reads the pages of a scan with many requests in flight. LMDB would fault them in one by one, because its readahead is off.
    pub fn prefetch(&self, txn: &RoTxn<'_, WithoutTls>, lookup: Lookup<'_>) {
        let _ = self.walk(txn, lookup, true);
    }

    fn walk(&self, txn: &RoTxn<'_, WithoutTls>, lookup: Lookup<'_>, may_block: bool) -> ControlFlow<End> {
        let name: &[u8] = match lookup.table {
            Table::Log => b"log",
            Table::Meta => b"meta",
            Table::State => b"state",
        };
        let tree = self.roots.get(txn, name).ok().flatten();
        let tree = tree.and_then(|bytes| Tree::read(bytes, 0));
        let Some(tree) = tree.filter(|tree| (1..=DEPTH_MAX).contains(&tree.depth)) else {
            return Continue(());
        };
        let mut walk = Walk {
            map: self,
            lookup,
            may_block,
            last_page: self.env.info().last_page_number as u64,
            second: self.opened.elapsed().as_secs() + 1,
            remaining: lookup.limit,
            leaf_records: 0,
        };
        if let (true, Some(to)) = (lookup.is_reverse, lookup.to) {
            // LMDB seeks the first key after the range, which may be in the next leaf, and steps back from it.
            let mut seek = Walk {
                lookup: Lookup::range(lookup.table, to, to, lookup.limit),
                ..walk
            };
            if seek.subtree(tree.root, tree.depth) == Break(End::Miss) {
                return Break(End::Miss);
            }
        }
        walk.subtree(tree.root, tree.depth)
    }

    /// The start and the length of the OS pages that hold these pages.
    fn span(&self, pages: &Range<u64>) -> (*mut c_void, usize) {
        let [start, end] =
            [pages.start, pages.end].map(|page| self.address + page as usize * self.page_bytes);
        let start = start - start % self.os_page_bytes;
        (std::ptr::with_exposed_provenance_mut(start), end - start)
    }
}

/// Why a walk stops before the end of its tree.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum End {
    /// The lookup needs no further page, or the tree is corrupt, which LMDB reports.
    Done,
    Miss,
}

/// A traversal of the pages of one lookup, which lasts no longer than its read transaction.
#[derive(Clone, Copy)]
struct Walk<'a> {
    map: &'a PageMap,
    lookup: Lookup<'a>,
    may_block: bool,
    last_page: u64,
    /// The tag for [`PageMap::recent`]; never 0.
    second: u64,
    remaining: Limit,
    /// The number of records in the last leaf; 0 before the first.
    leaf_records: usize,
}

impl<'a> Walk<'a> {
    fn subtree(&mut self, number: u64, depth: u16) -> ControlFlow<End> {
        if depth == 1 {
            return self.leaf(number);
        }
        let page = self.page(number, Kind::Branch)?;
        // LMDB ignores the first key of a branch page.
        let is_before = |index, key| index == 0 || page.branch(index).is_ok_and(|(_, low)| low <= key);
        let first = partition_point(page.nodes(), &|index| is_before(index, self.start())).max(1) - 1;
        let count = self.count_from(first + usize::from(self.lookup.is_reverse), page.nodes());
        let is_reverse = self.lookup.is_reverse;
        let index = |step: usize| if is_reverse { first - step } else { first + step };
        let mut prefetched = 0;
        for step in 0..count {
            let Ok((child, _)) = page.branch(index(step)) else {
                return Break(End::Done);
            };
            if self.may_block && depth == 2 && step >= prefetched && !self.is_resident(child..child + 1)? {
                prefetched = count.min(step + self.leaves_needed());
                if prefetched > step + 1 {
                    self.prefetch_leaves(page, &mut (step..prefetched).map(index));
                }
            }
            self.subtree(child, depth - 1)?;
        }
        Continue(())
    }

    fn leaf(&mut self, number: u64) -> ControlFlow<End> {
        let page = self.page(number, Kind::Leaf)?;
        self.leaf_records = page.nodes();
        let is_before = |index| page.leaf(index).is_ok_and(|node| node.key < self.start());
        let first = partition_point(page.nodes(), &is_before);
        for step in 0..self.count_from(first, page.nodes()) {
            let index = if self.lookup.is_reverse {
                first - 1 - step
            } else {
                first + step
            };
            let Some(node) = page.leaf(index).ok().filter(|node| self.contains(node.key)) else {
                return Break(End::Done);
            };
            let bytes = match node.value {
                Value::Inline(value) => value.len(),
                Value::Overflow { first, bytes } => {
                    self.require(
                        first..first.saturating_add(Page::overflow_pages(bytes, self.map.page_bytes)),
                    )?;
                    bytes
                }
                Value::Tree(_) => return Break(End::Done),
            };
            self.remaining.records = self.remaining.records.saturating_sub(1);
            self.remaining.bytes = self.remaining.bytes.saturating_sub(node.key.len() + bytes);
            if self.remaining.records == 0 || self.remaining.bytes == 0 {
                return Break(End::Done);
            }
        }
        // A scan continues in the next leaf, if only to find its end.
        self.lookup.to.map_or(Break(End::Done), |_| Continue(()))
    }

    /// The key at which the lookup begins.
    fn start(&self) -> &'a [u8] {
        let end = self.lookup.to.filter(|_| self.lookup.is_reverse);
        end.unwrap_or(self.lookup.from)
    }

    /// The number of nodes from a position to the end of its page, in the direction of the lookup.
    fn count_from(&self, position: usize, nodes: usize) -> usize {
        if self.lookup.is_reverse {
            position
        } else {
            nodes - position
        }
    }

    fn contains(&self, key: &[u8]) -> bool {
        match self.lookup.to {
            Some(to) => self.lookup.from <= key && key < to,
            None => self.lookup.from == key,
        }
    }

    /// An estimate of the leaves that the rest of the scan takes; at least one.
    fn leaves_needed(&self) -> usize {
        let by_records = self.remaining.records.checked_div(self.leaf_records);
        by_records
            .unwrap_or(0)
            .min(self.remaining.bytes / self.map.page_bytes)
            + 1
    }

    /// Starts to read the children of a branch page, up to the end of the range. Adjacent ones share a request.
    fn prefetch_leaves(&self, page: Page<'_>, children: &mut dyn Iterator<Item = usize>) {
        let mut run = 0..0;
        for (child, low) in children.map_while(|index| page.branch(index).ok()) {
            if child == run.end {
                run.end += 1;
            } else if child + 1 == run.start {
                run.start -= 1;
            } else {
                self.advise(&std::mem::replace(&mut run, child..child + 1));
            }
            let is_last = match self.lookup.is_reverse {
                true => low < self.lookup.from,
                false => self.lookup.to.is_none_or(|to| low >= to),
            };
            if is_last {
                break;
            }
        }
        self.advise(&run);
    }

    #[expect(unsafe_code, reason = "heed has no access to pages")]
    fn page(&self, number: u64, kind: Kind) -> ControlFlow<End, Page<'a>> {
        self.require(number..number.saturating_add(1))?;
        let address = self.map.address + number as usize * self.map.page_bytes;
        // SAFETY: the page is within the map (`require`), and reachable from the root of a read transaction that outlives the walk, so
        // LMDB does not write to it.
        let bytes = unsafe {
            std::slice::from_raw_parts(std::ptr::with_exposed_provenance(address), self.map.page_bytes)
        };
        let page = Page::new(bytes);
        match page.check(number, kind) {
            Ok(()) if page.nodes() > 0 => Continue(page),
            _ => Break(End::Done),
        }
    }

    /// Continues if the pages are resident, or if the walk may block, after starting to read them.
    fn require(&self, pages: Range<u64>) -> ControlFlow<End> {
        match self.is_resident(pages.clone())? {
            true => {}
            // A single page is read by its fault.
            false if self.may_block && pages.end - pages.start == 1 => {}
            false if self.may_block => self.advise(&pages),
            false => return Break(End::Miss),
        }
        Continue(())
    }

    #[expect(unsafe_code, reason = "rustix does not have mincore")]
    fn is_resident(&self, pages: Range<u64>) -> ControlFlow<End, bool> {
        if pages.is_empty() || pages.end > self.last_page + 1 {
            return Break(End::Done);
        }
        let slot = &self.map.recent[pages.start as usize % RECENT_PAGES];
        let tag = pages.start ^ self.second << 44;
        if slot.load(Ordering::Relaxed) == tag {
            return Continue(true);
        }
        let (address, bytes) = self.map.span(&pages);
        let mut flags = smallvec::from_elem::<u8, 32>(0, bytes.div_ceil(self.map.os_page_bytes));
        // SAFETY: the call writes one byte per OS page of the range, and does not touch the range itself.
        let has_failed = unsafe { mincore(address, bytes, flags.as_mut_ptr()) } != 0;
        // Where the call is forbidden, reads block as they would without this module.
        let is_resident = has_failed || flags.iter().all(|flags| flags & 1 == 1);
        if is_resident {
            slot.store(tag, Ordering::Relaxed);
        }
        Continue(is_resident)
    }

    #[expect(unsafe_code, reason = "rustix's madvise is unsafe too")]
    fn advise(&self, pages: &Range<u64>) {
        if !pages.is_empty() && pages.end <= self.last_page + 1 {
            let (address, bytes) = self.map.span(pages);
            // SAFETY: the advice changes neither the contents nor the protection of any memory.
            unsafe { madvise(address, bytes, MADV_WILLNEED) };
        }
    }
}

/// The number of leading indexes below `count` that satisfy `is_before`, by binary search.
fn partition_point(count: usize, is_before: &dyn Fn(usize) -> bool) -> usize {
    let (mut low, mut high) = (0, count);
    while low < high {
        let middle = low.midpoint(high);
        match is_before(middle) {
            true => low = middle + 1,
            false => high = middle,
        }
    }
    low
}
