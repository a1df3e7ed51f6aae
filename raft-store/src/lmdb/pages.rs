//! A structural check of LMDB's B+trees, like `fsck`: the pages must be consistent and reach every record.
//!
//! Records have checksums, but LMDB's pages do not. A flipped bit in a page can hide records, crash the process or make LMDB overwrite
//! live pages. So the file is checked before LMDB opens it: every page has the right number and kind, keys ascend within the bounds of
//! the parent page, the counts match, and no page is referenced twice. The bits that this leaves unchecked are never read.
//!
//! The check is read-only and does not interpret records.

pub(super) mod layout;
pub(super) mod residency;

use std::cmp::Ordering;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use crate::lmdb::sizes::SizesAt;
use crate::lmdb::wal_position::{self, WalPosition};
use crate::store::Table;
use crate::store::record::{self, RecordError};

use layout::{Kind, META_BYTES, Meta, Node, Page, Tree, Value};

/// The name of LMDB's data file.
pub(crate) const FILE: &str = "data.mdb";

/// The number of meta pages. They hold the roots of the trees, and commits alternate between them.
const METAS: u64 = 2;

/// How far the last page may lie beyond the end of the file. LMDB does not write a page that one transaction both allocates and frees.
const UNWRITTEN_BYTES_MAX: u64 = 1 << 40;

/// Corruption found in the file.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Corruption {
    /// Reading the page failed, or the file ends before it.
    #[error("page {page} cannot be read: {error}")]
    Unreadable { page: u64, error: io::Error },
    /// The page is structurally invalid.
    #[error("page {page}: {reason}")]
    Page { page: u64, reason: String },
    /// The page is valid, but a record in it fails its checksum.
    #[error("page {page}: {error}")]
    Record { page: u64, error: RecordError },
}

impl Corruption {
    fn new(page: u64, reason: impl Into<String>) -> Self {
        Self::Page {
            page,
            reason: reason.into(),
        }
    }
}

/// The result for a file whose page structure is intact.
#[derive(Debug)]
pub(crate) struct CheckReport {
    /// The checkpoint position; `None` if the store has no WAL.
    pub wal: Option<WalPosition>,
    /// The first corrupt record, if any.
    pub corruption: Option<Corruption>,
    /// The bytes of the state records.
    pub sizes: SizesAt,
}

/// Checks the data file of the environment in `data`, which must not be open.
pub(crate) fn check(data: &Path) -> Result<CheckReport, Corruption> {
    let file = File::open(data.join(FILE)).map_err(|error| Corruption::Unreadable { page: 0, error })?;
    let (newest, previous) = metas(&file)?;
    let mut walk = Walk::new(&file, &newest)?;
    for page in 0..METAS {
        walk.mark(page, 1)?;
    }
    walk.tree(&newest.free, Order::Number, &mut |walk, page, node| {
        walk.mark_free(page, node, newest.txn)
    })?;
    let mut tables = Vec::new();
    walk.tree(&newest.main, Order::Bytes, &mut |_, page, node| {
        let Value::Tree(tree) = node.value else {
            return Err(Corruption::new(page, "expected a table, found a value"));
        };
        tables.push((page, node.key.to_vec(), tree));
        Ok(())
    })?;
    let mut wal = None;
    if tables
        .first()
        .is_some_and(|(_, name, _)| name == wal_position::TABLE.as_bytes())
    {
        let (_, _, tree) = tables.remove(0);
        walk.tree(&tree, Order::Bytes, &mut |walk, page, node| {
            let position = match node.value {
                Value::Inline(value) => wal_position::read(node.key, value),
                Value::Overflow { first, bytes } => {
                    wal_position::read(node.key, &walk.overflow(first, bytes)?)
                }
                Value::Tree(_) => None,
            };
            wal = Some(position.ok_or_else(|| Corruption::new(page, "the checkpoint position is corrupt"))?);
            Ok(())
        })?;
    }
    let expected = [Table::Log, Table::Meta, Table::State];
    let names = expected.map(|table| table.to_string().into_bytes());
    if !tables.iter().map(|(_, name, _)| name).eq(&names) {
        return Err(Corruption::new(newest.main.root, "a table is missing"));
    }
    let mut corruption = None;
    let mut sizes = SizesAt::new(newest.txn);
    for (table, (_, _, tree)) in expected.into_iter().zip(tables) {
        walk.tree(&tree, Order::Bytes, &mut |walk, page, node| {
            let checked = match node.value {
                Value::Inline(value) => record::check(table, node.key, value),
                Value::Overflow { first, bytes } => {
                    record::check(table, node.key, &walk.overflow(first, bytes)?)
                }
                Value::Tree(_) => return Err(Corruption::new(page, "expected a value, found a table")),
            };
            sizes.count(table, node.key, node.value.bytes());
            if let Err(error) = checked {
                corruption.get_or_insert(Corruption::Record { page, error });
            }
            Ok(())
        })?;
    }
    // The last page must be in a tree or on the free list. Otherwise its number is corrupt, and the file would grow needlessly.
    if !walk.is_marked(newest.last) {
        return Err(Corruption::new(newest.last, "the last page is unreachable"));
    }
    walk.check_no_rollback(&previous.free, newest.txn)?;
    Ok(CheckReport {
        wal,
        corruption,
        sizes,
    })
}

/// The meta page of the last commit, and that of the one before it.
fn metas(file: &File) -> Result<(Meta, Meta), Corruption> {
    // The first meta page gives the page size, and so the offset of the second.
    let first = read(file, 0, 0, META_BYTES)?;
    let size = Meta::page_bytes(&first).ok_or_else(|| Corruption::new(0, "invalid page size"))?;
    let meta = |number: u64| {
        let bytes = read(file, number, number * size as u64, META_BYTES)?;
        let meta = Meta::read(&bytes, number).map_err(|reason| Corruption::new(number, reason))?;
        match meta.page_bytes == size {
            true => Ok(meta),
            false => Err(Corruption::new(
                number,
                "the meta pages disagree on the page size",
            )),
        }
    };
    let (even, odd) = (meta(0)?, meta(1)?);
    // Transaction ids are consecutive, and each commit writes the meta page that matches the parity of its id.
    if even.txn.abs_diff(odd.txn) > 1 || even.txn % 2 == 1 || odd.txn % 2 == 0 && odd.txn > 0 {
        let reason = format!(
            "inconsistent transaction ids {} and {} in the meta pages",
            even.txn, odd.txn
        );
        return Err(Corruption::new(1, reason));
    }
    Ok(match even.txn > odd.txn {
        true => (even, odd),
        false => (odd, even),
    })
}

fn read(file: &File, page: u64, from: u64, bytes: usize) -> Result<Vec<u8>, Corruption> {
    let mut buffer = vec![0; bytes];
    match file.read_exact_at(&mut buffer, from) {
        Ok(()) => Ok(buffer),
        Err(error) => Err(Corruption::Unreadable { page, error }),
    }
}

/// The key order of a tree.
#[derive(Debug, Clone, Copy)]
enum Order {
    Bytes,
    /// Transaction ids in native byte order, as in the free list.
    Number,
}

impl Order {
    fn compare(self, one: &[u8], other: &[u8]) -> Ordering {
        match self {
            Self::Bytes => one.cmp(other),
            Self::Number => layout::number(one).cmp(&layout::number(other)),
        }
    }
}

type Visit<'v> = dyn FnMut(&mut Walk<'_>, u64, &Node<'_>) -> Result<(), Corruption> + 'v;

/// The key range of a page: an inclusive lower and an exclusive upper bound.
type Bounds<'b> = (Option<&'b [u8]>, Option<&'b [u8]>);

/// A traversal of all reachable pages.
struct Walk<'a> {
    file: &'a File,
    /// The page size.
    size: usize,
    /// The number of the last page.
    last: u64,
    /// A bitmap of the pages that were referenced so far.
    marked: Vec<u64>,
    /// The number of overflow pages visited.
    overflow_pages: u64,
}

impl<'a> Walk<'a> {
    fn new(file: &'a File, meta: &Meta) -> Result<Self, Corruption> {
        let (size, last) = (meta.page_bytes, meta.last);
        let metadata = file.metadata();
        let bytes = metadata
            .map_err(|error| Corruption::Unreadable { page: 0, error })?
            .len();
        // This bounds the size of the bitmap, 32 MiB per TiB.
        if last >= bytes.saturating_add(UNWRITTEN_BYTES_MAX) / size as u64 {
            return Err(Corruption::new(
                0,
                format!("the last page, {last}, is far beyond the end of the file"),
            ));
        }
        Ok(Self {
            file,
            size,
            last,
            marked: vec![0; (last / 64 + 1) as usize],
            overflow_pages: 0,
        })
    }

    fn is_marked(&self, page: u64) -> bool {
        let word = self.marked.get((page / 64) as usize);
        word.is_some_and(|bits| bits >> (page % 64) & 1 == 1)
    }

    /// Marks pages as referenced. Fails if one is out of range or was marked before.
    fn mark(&mut self, first: u64, count: u64) -> Result<(), Corruption> {
        if first.saturating_add(count) > self.last + 1 {
            let reason = format!("it is after the last page, {}", self.last);
            return Err(Corruption::new(first, reason));
        }
        for page in first..first + count {
            let (word, bit) = ((page / 64) as usize, 1 << (page % 64));
            match self.marked.get_mut(word) {
                Some(bits) if *bits & bit == 0 => *bits |= bit,
                _ => return Err(Corruption::new(page, "it is referenced twice")),
            }
        }
        Ok(())
    }

    /// Marks the pages of a free list record, whose key is the id of the transaction that freed them.
    fn mark_free(&mut self, page: u64, node: &Node<'_>, newest: u64) -> Result<(), Corruption> {
        if layout::number(node.key).is_none_or(|txn| txn > newest) {
            return Err(Corruption::new(
                page,
                "its free list has an invalid or future transaction id",
            ));
        }
        let overflow;
        let value = match node.value {
            Value::Inline(value) => value,
            Value::Overflow { first, bytes } => {
                overflow = self.overflow(first, bytes)?;
                &overflow
            }
            Value::Tree(_) => return Err(Corruption::new(page, "expected a free list, found a table")),
        };
        let mut numbers = value.as_chunks().0.iter().copied().map(u64::from_ne_bytes);
        let count = numbers.next().and_then(|count| usize::try_from(count).ok());
        let Some(count) = count.filter(|count| *count <= numbers.len()) else {
            return Err(Corruption::new(page, "its free list is truncated"));
        };
        numbers.take(count).try_for_each(|free| self.mark(free, 1))
    }

    /// Reads a value from overflow pages. There may be more pages than it needs, if it replaced a longer value.
    fn overflow(&mut self, first: u64, bytes: usize) -> Result<Vec<u8>, Corruption> {
        let corruption = |reason: &str| Corruption::new(first, reason);
        if first > self.last {
            // A read at a huge offset fails with an OS error that would not be classified as corruption.
            return Err(corruption(&format!("it is after the last page, {}", self.last)));
        }
        let offset = first * self.size as u64;
        let head = read(self.file, first, offset, Page::HEADER_BYTES)?;
        let page = Page::new(&head);
        page.check(first, Kind::Overflow).map_err(corruption)?;
        let pages = page.pages().unwrap_or_default();
        if pages < Page::overflow_pages(bytes, self.size) {
            return Err(corruption("the value is longer than its overflow pages"));
        }
        self.mark(first, pages)?;
        self.overflow_pages += pages;
        read(self.file, first, offset + Page::HEADER_BYTES as u64, bytes)
    }

    /// Visits every node of a tree, and compares the tree with its own counts.
    fn tree(&mut self, tree: &Tree, order: Order, visit: &mut Visit<'_>) -> Result<(), Corruption> {
        let mut counted = Tree {
            root: tree.root,
            depth: tree.depth,
            ..Tree::EMPTY
        };
        if tree.root != Tree::EMPTY.root {
            let overflow_pages = self.overflow_pages;
            let mut count = |walk: &mut Walk<'_>, page: u64, node: &Node<'_>| {
                counted.entries += 1;
                visit(walk, page, node)
            };
            let (branches, leaves) = self.page(tree.root, tree.depth, (None, None), order, &mut count)?;
            (counted.branches, counted.leaves) = (branches, leaves);
            counted.overflow_pages = self.overflow_pages - overflow_pages;
        }
        match counted == *tree {
            true => Ok(()),
            false => Err(Corruption::new(
                tree.root,
                "the tree does not match its recorded page and entry counts",
            )),
        }
    }

    /// Visits a page and its subtree. Returns the numbers of branch and leaf pages.
    fn page(
        &mut self,
        number: u64,
        depth: u16,
        bounds: Bounds<'_>,
        order: Order,
        visit: &mut Visit<'_>,
    ) -> Result<(u64, u64), Corruption> {
        let corruption = |reason: &str| Corruption::new(number, reason);
        self.mark(number, 1)?;
        let bytes = read(self.file, number, number * self.size as u64, self.size)?;
        let page = Page::new(&bytes);
        let kind = match depth {
            0 => return Err(corruption("it is deeper than its tree")),
            1 => Kind::Leaf,
            _ => Kind::Branch,
        };
        page.check(number, kind).map_err(corruption)?;
        let mut low = bounds.0;
        let fits = |key: &[u8], low: Option<&[u8]>| {
            low.is_none_or(|low| order.compare(low, key).is_le())
                && bounds.1.is_none_or(|high| order.compare(key, high).is_lt())
        };
        if kind == Kind::Leaf {
            let mut previous = None;
            for index in 0..page.nodes() {
                let node = page.leaf(index).map_err(corruption)?;
                let ascends = previous.is_none_or(|previous| order.compare(previous, node.key).is_lt());
                if !ascends || !fits(node.key, low) {
                    return Err(corruption("its keys are out of order"));
                }
                previous = Some(node.key);
                visit(self, number, &node)?;
            }
            return Ok((0, 1));
        }
        let (mut branches, mut leaves) = (1, 0);
        let mut children = Vec::with_capacity(page.nodes());
        for index in 0..page.nodes() {
            children.push(page.branch(index).map_err(corruption)?);
        }
        self.prefetch(children.iter().map(|(child, _)| *child));
        for (index, (child, _)) in children.iter().enumerate() {
            // LMDB ignores the first key of a branch page.
            let next = children.get(index + 1).map(|(_, key)| *key);
            if next.is_some_and(|next| !fits(next, low)) {
                return Err(corruption("its keys are out of order"));
            }
            let below = self.page(*child, depth - 1, (low, next.or(bounds.1)), order, visit)?;
            (branches, leaves) = (branches + below.0, leaves + below.1);
            low = next.or(low);
        }
        Ok((branches, leaves))
    }

    /// Prefetches these pages into the page cache.
    fn prefetch(&self, pages: impl Iterator<Item = u64>) {
        #[cfg(target_os = "linux")]
        for page in pages.filter(|page| *page <= self.last) {
            let size = std::num::NonZeroU64::new(self.size as u64);
            // Only a hint, so an error does not matter.
            let _ = rustix::fs::fadvise(
                self.file,
                page * self.size as u64,
                size,
                rustix::fs::Advice::WillNeed,
            );
        }
        #[cfg(not(target_os = "linux"))]
        drop(pages);
    }

    /// Refuses a file in which corruption makes the newest meta page look like the older one, which would roll a commit back. In that case
    /// the free list of the seemingly older page, `previous`, has a record of a transaction after `newest`.
    fn check_no_rollback(&self, previous: &Tree, newest: u64) -> Result<(), Corruption> {
        let (mut number, mut depth) = (previous.root, previous.depth);
        while depth > 0 && number <= self.last {
            let bytes = read(self.file, number, number * self.size as u64, self.size)?;
            let page = Page::new(&bytes);
            let Some(index) = page.nodes().checked_sub(1) else {
                break;
            };
            if depth == 1 {
                let freed = page.leaf(index).ok().and_then(|node| layout::number(node.key));
                return match freed.is_some_and(|txn| txn > newest) {
                    true => Err(Corruption::new(
                        number,
                        "it belongs to a transaction after the last committed one",
                    )),
                    false => Ok(()),
                };
            }
            // The previous commit's pages are no longer needed, so corruption in them is harmless.
            let Ok((child, _)) = page.branch(index) else { break };
            (number, depth) = (child, depth - 1);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_overflow_page_beyond_the_last_page_is_corruption() {
        let file = tempfile::tempfile().unwrap();
        let mut walk = Walk {
            file: &file,
            size: 4_096,
            last: 10,
            marked: vec![0],
            overflow_pages: 0,
        };
        for first in [11, u64::MAX / 4_096, u64::MAX] {
            let corruption = walk.overflow(first, 10).unwrap_err().to_string();
            assert!(corruption.contains("after the last page, 10"), "{corruption}");
        }
    }
}
