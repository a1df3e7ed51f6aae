//! Streaming bulk load of an LMDB file: builds the B+trees bottom-up from sorted records, with one open page per tree level.
//!
//! LMDB's own compacting copy duplicates whole pages, and with them deleted bytes: in the gap between nodes, after the end of an
//! overflow value, and in the separator keys of branch pages. Here every page starts as zeros.
//!
//! The meta pages come first and name the last page, so the records are read twice: once to count the pages, and once to write them.
//! [`pages`](super::pages) reads the same layout, and checks every backup.

use std::io::{self, Write};

use super::MAP_BYTES;
use super::pages::layout::{Kind, MAGIC, NUMBER_KEYS, Page, Tree, VALUE_IS_OVERFLOW, VALUE_IS_TREE, VERSION};
use crate::store::Table;
use crate::store::export::Visit;

/// LMDB takes the page size from the file, so this one opens on every platform.
const PAGE_BYTES: usize = 4_096;

/// The largest node of a leaf; a longer value goes to overflow pages. LMDB's splits rely on two nodes fitting into a page.
const NODE_BYTES_MAX: usize = (PAGE_BYTES - Page::HEADER_BYTES) / 2 - OFFSET_BYTES;

/// Bytes of a node's entry in the offset array of its page.
const OFFSET_BYTES: usize = 2;

/// The first page after the meta pages.
const FIRST_PAGE: u64 = 2;

/// Visits the records of a table in key order, the same ones each time.
type Source<'a> = &'a dyn Fn(Table, &mut Visit<'_>) -> io::Result<()>;

/// Writes an LMDB file with the selected records. While it counts, it writes nothing and only flushes `writer`.
pub(crate) fn write(select: Source<'_>, writer: &mut dyn Write) -> io::Result<()> {
    let main = write_trees(select, &mut DiscardingWriter(&mut *writer))?;
    writer.write_all(&meta_page(0, &Tree::EMPTY, FIRST_PAGE - 1))?;
    writer.write_all(&meta_page(1, &main, main.root))?;
    if write_trees(select, writer)? == main {
        Ok(())
    } else {
        Err(io::Error::other("the records changed while they were copied"))
    }
}

/// Writes the tables, and then the main tree that names them. Its root is the last page.
fn write_trees(select: Source<'_>, writer: &mut dyn Write) -> io::Result<Tree> {
    let mut file = Output {
        writer,
        next: FIRST_PAGE,
    };
    let mut main = Builder::new();
    // Ascending by name.
    for table in [Table::Log, Table::Meta, Table::State] {
        let mut builder = Builder::new();
        select(table, &mut |key, value| builder.add(&mut file, key, value, 0))?;
        let tree = tree_bytes(&builder.finish(&mut file)?, 0, 0);
        main.add(&mut file, table.to_string().as_bytes(), &tree, VALUE_IS_TREE)?;
    }
    main.finish(&mut file)
}

/// Discards the pages of the first pass. The flushes let the receiver see progress, and cancel the copy.
struct DiscardingWriter<'a>(&'a mut dyn Write);

impl Write for DiscardingWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.flush().map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

/// Numbers pages in the order in which they are written.
struct Output<'a> {
    writer: &'a mut dyn Write,
    next: u64,
}

impl Output<'_> {
    /// Writes a leaf or a branch; returns its number.
    fn nodes(&mut self, kind: Kind, nodes: &[Node]) -> io::Result<u64> {
        let mut page = self.begin(kind, 1);
        let mut lower = Page::HEADER_BYTES;
        let mut upper = PAGE_BYTES;
        for (index, node) in nodes.iter().enumerate() {
            // The first key of a branch is implied by its parent.
            let key = match (kind, index) {
                (Kind::Branch, 0) => &[][..],
                _ => &node.key[..],
            };
            upper -= node_bytes(key, &node.data);
            put(&mut page, lower, &[&u16_bytes(upper)]);
            lower += OFFSET_BYTES;
            let low = node.low.to_ne_bytes();
            let high = node.high.to_ne_bytes();
            put(
                &mut page,
                upper,
                &[&low, &high, &u16_bytes(key.len()), key, &node.data],
            );
        }
        put(&mut page, 12, &[&u16_bytes(lower), &u16_bytes(upper)]);
        self.end(&page)
    }

    /// Writes a value into overflow pages; returns the number of the first.
    fn overflow(&mut self, value: &[u8], pages: u64) -> io::Result<u64> {
        let count = u32::try_from(pages).map_err(io::Error::other)?;
        let mut run = self.begin(Kind::Overflow, count as usize);
        put(&mut run, 12, &[&count.to_ne_bytes(), value]);
        self.end(&run)
    }

    fn begin(&self, kind: Kind, pages: usize) -> Vec<u8> {
        blank(self.next, kind, pages)
    }

    fn end(&mut self, pages: &[u8]) -> io::Result<u64> {
        self.writer.write_all(pages)?;
        let first = self.next;
        self.next += (pages.len() / PAGE_BYTES) as u64;
        Ok(first)
    }
}

/// A node of a leaf or a branch.
struct Node {
    /// Leaf: the length of the value. Branch: the low bits of the child's number.
    low: u32,
    /// Leaf: the flags. Branch: the high bits of the child's number.
    high: u16,
    key: Vec<u8>,
    data: Vec<u8>,
}

impl Node {
    /// The bytes that it takes in a page.
    fn bytes(&self) -> usize {
        OFFSET_BYTES + node_bytes(&self.key, &self.data)
    }
}

/// The nodes of a page that is not full yet.
#[derive(Default)]
struct OpenPage {
    nodes: Vec<Node>,
    bytes: usize,
}

/// Builds one tree from records in key order.
struct Builder {
    /// The open page of each level, from the leaf up.
    levels: Vec<OpenPage>,
    tree: Tree,
}

impl Builder {
    fn new() -> Self {
        Self {
            levels: Vec::new(),
            tree: Tree::EMPTY,
        }
    }

    fn add(&mut self, file: &mut Output<'_>, key: &[u8], value: &[u8], flags: u16) -> io::Result<()> {
        let (high, data) = if Page::NODE_HEADER_BYTES + key.len() + value.len() > NODE_BYTES_MAX {
            let pages = Page::overflow_pages(value.len(), PAGE_BYTES);
            self.tree.overflow_pages += pages;
            let first = file.overflow(value, pages)?;
            (VALUE_IS_OVERFLOW, first.to_ne_bytes().to_vec())
        } else {
            (flags, value.to_vec())
        };
        self.tree.entries += 1;
        let node = Node {
            low: u32::try_from(value.len()).map_err(io::Error::other)?,
            high,
            key: key.to_vec(),
            data,
        };
        self.push(file, 0, node)
    }

    fn push(&mut self, file: &mut Output<'_>, level: usize, node: Node) -> io::Result<()> {
        if level == self.levels.len() {
            self.levels.push(OpenPage::default());
        }
        if self.levels[level].bytes + node.bytes() > PAGE_BYTES - Page::HEADER_BYTES {
            let mut full = std::mem::take(&mut self.levels[level]).nodes;
            // LMDB requires two children of every branch, and `node` may be the last of its level.
            let moved = if level > 0 { full.pop() } else { None };
            self.close(file, level, full)?;
            if let Some(moved) = moved {
                self.push(file, level, moved)?;
            }
        }
        let open = &mut self.levels[level];
        open.bytes += node.bytes();
        open.nodes.push(node);
        Ok(())
    }

    /// Writes a page, and adds it to its parent.
    fn close(&mut self, file: &mut Output<'_>, level: usize, nodes: Vec<Node>) -> io::Result<()> {
        let number = self.write(file, level, &nodes)?;
        let first = nodes.into_iter().next();
        let node = Node {
            low: (number & u64::from(u32::MAX)) as u32,
            high: u16::try_from(number >> 32).map_err(io::Error::other)?,
            key: first.map(|first| first.key).unwrap_or_default(),
            data: Vec::new(),
        };
        self.push(file, level + 1, node)
    }

    fn write(&mut self, file: &mut Output<'_>, level: usize, nodes: &[Node]) -> io::Result<u64> {
        let (kind, count) = match level {
            0 => (Kind::Leaf, &mut self.tree.leaves),
            _ => (Kind::Branch, &mut self.tree.branches),
        };
        *count += 1;
        file.nodes(kind, nodes)
    }

    /// Writes the open pages. The topmost is the root.
    fn finish(mut self, file: &mut Output<'_>) -> io::Result<Tree> {
        let mut level = 0;
        while level < self.levels.len() {
            let nodes = std::mem::take(&mut self.levels[level]).nodes;
            match level + 1 == self.levels.len() {
                true => self.tree.root = self.write(file, level, &nodes)?,
                false => self.close(file, level, nodes)?,
            }
            self.tree.depth += 1;
            level += 1;
        }
        Ok(self.tree)
    }
}

/// A meta page, whose transaction id is its number, as after LMDB's own copy.
fn meta_page(number: u64, main: &Tree, last: u64) -> Vec<u8> {
    let mut page = blank(number, Kind::Meta, 1);
    let fields: [&[u8]; 8] = [
        &MAGIC.to_ne_bytes(),
        &VERSION.to_ne_bytes(),
        // No fixed address of the map.
        &[0; 8],
        // The size of the map. LMDB raises it to that of the file.
        &(MAP_BYTES as u64).to_ne_bytes(),
        // The tree of free pages also holds the page size.
        &tree_bytes(&Tree::EMPTY, PAGE_BYTES as u32, NUMBER_KEYS),
        &tree_bytes(main, 0, 0),
        &last.to_ne_bytes(),
        &number.to_ne_bytes(),
    ];
    put(&mut page, Page::HEADER_BYTES, &fields);
    page
}

fn tree_bytes(tree: &Tree, page_bytes: u32, flags: u16) -> Vec<u8> {
    let mut bytes = page_bytes.to_ne_bytes().to_vec();
    bytes.extend(flags.to_ne_bytes());
    bytes.extend(tree.depth.to_ne_bytes());
    for number in [
        tree.branches,
        tree.leaves,
        tree.overflow_pages,
        tree.entries,
        tree.root,
    ] {
        bytes.extend(number.to_ne_bytes());
    }
    bytes
}

/// Zeroed pages, the first with its number and kind.
fn blank(number: u64, kind: Kind, pages: usize) -> Vec<u8> {
    let mut bytes = vec![0; pages * PAGE_BYTES];
    put(
        &mut bytes,
        0,
        &[&number.to_ne_bytes(), &[0; 2], &(kind as u16).to_ne_bytes()],
    );
    bytes
}

/// Nodes start at even offsets.
fn node_bytes(key: &[u8], data: &[u8]) -> usize {
    (Page::NODE_HEADER_BYTES + key.len() + data.len()).next_multiple_of(2)
}

/// An offset or a length within a page.
fn u16_bytes(number: usize) -> [u8; 2] {
    (number as u16).to_ne_bytes()
}

/// Copies consecutive fields into a page.
fn put(page: &mut [u8], mut offset: usize, fields: &[&[u8]]) {
    for field in fields {
        page[offset..offset + field.len()].copy_from_slice(field);
        offset += field.len();
    }
}
