//! The file layout of LMDB 0.9 (data version 1), in native byte order: page headers, node offsets and nodes. Every read is
//! bounds-checked, because the file may be corrupt.

/// The size of the used part of a meta page.
pub(super) const META_BYTES: usize = Page::HEADER_BYTES + 136;

const PAGE_BYTES_MAX: usize = 64 * 1024;

const PAGE_BYTES_MIN: usize = 512;
pub(crate) const MAGIC: u32 = 0xBEEF_C0DE;
pub(crate) const VERSION: u32 = 1;

/// The flag of the free list's tree, whose keys are integers (`MDB_INTEGERKEY`).
pub(crate) const NUMBER_KEYS: u16 = 0x08;

pub(crate) const VALUE_IS_OVERFLOW: u16 = 0x01;
pub(crate) const VALUE_IS_TREE: u16 = 0x02;

fn bytes_at<const N: usize>(bytes: &[u8], offset: usize) -> Option<[u8; N]> {
    bytes.get(offset..)?.first_chunk().copied()
}

fn u16_at(bytes: &[u8], offset: usize) -> Option<u16> {
    bytes_at(bytes, offset).map(u16::from_ne_bytes)
}

fn u32_at(bytes: &[u8], offset: usize) -> Option<u32> {
    bytes_at(bytes, offset).map(u32::from_ne_bytes)
}

fn u64_at(bytes: &[u8], offset: usize) -> Option<u64> {
    bytes_at(bytes, offset).map(u64::from_ne_bytes)
}

/// Decodes exactly eight bytes as an integer.
pub(super) fn number(bytes: &[u8]) -> Option<u64> {
    bytes.try_into().ok().map(u64::from_ne_bytes)
}

/// The type of a page, with the value of its flags field.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u16)]
pub(crate) enum Kind {
    /// An inner node of a B+tree.
    Branch = 1,
    Leaf = 2,
    /// The first page of a value that is too long for a leaf.
    Overflow = 4,
    /// Holds the roots of the trees as of one commit.
    Meta = 8,
}

/// The root and the statistics of a B+tree (`MDB_db`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Tree {
    pub depth: u16,
    pub branches: u64,
    pub leaves: u64,
    pub overflow_pages: u64,
    pub entries: u64,
    pub root: u64,
}

impl Tree {
    pub const EMPTY: Self = Self {
        depth: 0,
        branches: 0,
        leaves: 0,
        overflow_pages: 0,
        entries: 0,
        root: u64::MAX,
    };

    const BYTES: usize = 48;

    pub(super) fn read(bytes: &[u8], flags: u16) -> Option<Self> {
        (u16_at(bytes, 4)? == flags).then_some(())?;
        Some(Self {
            depth: u16_at(bytes, 6)?,
            branches: u64_at(bytes, 8)?,
            leaves: u64_at(bytes, 16)?,
            overflow_pages: u64_at(bytes, 24)?,
            entries: u64_at(bytes, 32)?,
            root: u64_at(bytes, 40)?,
        })
    }
}

/// The fields of a meta page.
#[derive(Debug, Clone, Copy)]
pub(super) struct Meta {
    pub page_bytes: usize,
    pub free: Tree,
    pub main: Tree,
    pub last: u64,
    pub txn: u64,
}

impl Meta {
    const TREES: usize = Page::HEADER_BYTES + 24;

    /// The page size in a meta page, if it is valid.
    pub fn page_bytes(bytes: &[u8]) -> Option<usize> {
        let size = u32_at(bytes, Self::TREES)? as usize;
        (size.is_power_of_two() && (PAGE_BYTES_MIN..=PAGE_BYTES_MAX).contains(&size)).then_some(size)
    }

    pub fn read(bytes: &[u8], number: u64) -> Result<Self, &'static str> {
        Page::new(bytes).check(number, Kind::Meta)?;
        let decode = || {
            let free = bytes.get(Self::TREES..)?;
            let main = bytes.get(Self::TREES + Tree::BYTES..)?;
            Some(Self {
                page_bytes: Self::page_bytes(bytes)?,
                free: Tree::read(free, NUMBER_KEYS)?,
                main: Tree::read(main, 0)?,
                last: u64_at(main, Tree::BYTES)?,
                txn: u64_at(main, Tree::BYTES + 8)?,
            })
        };
        let has_valid_header = u32_at(bytes, Page::HEADER_BYTES) == Some(MAGIC)
            && u32_at(bytes, Page::HEADER_BYTES + 4) == Some(VERSION);
        decode()
            .filter(|_| has_valid_header)
            .ok_or("it is not a valid LMDB meta page")
    }
}

/// The value of a node.
#[derive(Debug, Clone, Copy)]
pub(super) enum Value<'a> {
    /// Stored in the node itself.
    Inline(&'a [u8]),
    /// Stored in consecutive overflow pages.
    Overflow { first: u64, bytes: usize },
    /// A named table, in the main tree.
    Tree(Tree),
}

impl Value<'_> {
    /// The length of the value.
    pub fn bytes(self) -> usize {
        match self {
            Self::Inline(value) => value.len(),
            Self::Overflow { bytes, .. } => bytes,
            Self::Tree(_) => Tree::BYTES,
        }
    }
}

/// A record of a leaf.
#[derive(Debug, Clone, Copy)]
pub(super) struct Node<'a> {
    pub key: &'a [u8],
    pub value: Value<'a>,
}

/// A page, or only its first bytes.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Page<'a> {
    bytes: &'a [u8],
}

impl<'a> Page<'a> {
    /// The size of the page header.
    pub const HEADER_BYTES: usize = 16;

    /// The size of a node header, which precedes the key.
    pub const NODE_HEADER_BYTES: usize = 8;

    pub fn new(bytes: &'a [u8]) -> Self {
        Self { bytes }
    }

    /// Checks the page number and the page type in the header.
    pub fn check(self, number: u64, kind: Kind) -> Result<(), &'static str> {
        if u64_at(self.bytes, 0) != Some(number) {
            return Err("it has the number of another page");
        }
        // No other flag may be set: LMDB would mistake the page for a dirty one.
        match u16_at(self.bytes, 10) == Some(kind as u16) {
            true => Ok(()),
            false => Err("wrong page type"),
        }
    }

    /// The number of overflow pages that a value of this length needs.
    pub fn overflow_pages(bytes: usize, page_bytes: usize) -> u64 {
        ((Self::HEADER_BYTES - 1 + bytes) / page_bytes + 1) as u64
    }

    /// The number of overflow pages of a value, from the header of the first.
    pub fn pages(self) -> Option<u64> {
        u32_at(self.bytes, 12).map(u64::from)
    }

    pub fn nodes(self) -> usize {
        let end = u16_at(self.bytes, 12).map_or(0, usize::from);
        end.saturating_sub(Self::HEADER_BYTES) / 2
    }

    fn node(self, index: usize) -> Option<&'a [u8]> {
        let offset = usize::from(u16_at(self.bytes, Self::HEADER_BYTES + 2 * index)?);
        self.bytes
            .get(offset..)
            .filter(|_| offset >= Self::HEADER_BYTES + 2 * self.nodes())
    }

    /// Decodes a branch node: the child's page number and the lower bound of its keys.
    pub fn branch(self, index: usize) -> Result<(u64, &'a [u8]), &'static str> {
        let decode = || {
            let node = self.node(index)?;
            let [low, middle, high, key] = [0, 2, 4, 6].map(|offset| u16_at(node, offset));
            let child = u64::from(low?) | u64::from(middle?) << 16 | u64::from(high?) << 32;
            let key = node.get(Self::NODE_HEADER_BYTES..Self::NODE_HEADER_BYTES + usize::from(key?))?;
            Some((child, key))
        };
        decode().ok_or("a node is malformed or out of bounds")
    }

    /// Decodes a leaf node.
    pub(super) fn leaf(self, index: usize) -> Result<Node<'a>, &'static str> {
        let decode = || {
            let node = self.node(index)?;
            let bytes = u32_at(node, 0)? as usize;
            let flags = u16_at(node, 4)?;
            let value = Self::NODE_HEADER_BYTES + usize::from(u16_at(node, 6)?);
            let key = node.get(Self::NODE_HEADER_BYTES..value)?;
            let value = node.get(value..)?;
            let value = match flags {
                0 => Value::Inline(value.get(..bytes)?),
                VALUE_IS_OVERFLOW => Value::Overflow {
                    first: u64_at(value, 0)?,
                    bytes,
                },
                VALUE_IS_TREE if bytes == Tree::BYTES => Value::Tree(Tree::read(value, 0)?),
                _ => return None,
            };
            Some(Node { key, value })
        };
        decode().ok_or("a node is malformed or out of bounds")
    }
}
