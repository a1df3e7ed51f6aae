//! The encoding of a block: sorted postings, with prefix-compressed terms and delta-coded keys.
//!
//! Every block has the same size, and fills one page of SQLite. So a rewrite overwrites it in place, and no B-tree balancing leaves a copy
//! of its terms in the free space of a page, which `secure_delete` would not clear.

use rusqlite::ffi;

/// With the checksum and SQLite's headers, this fills a page.
const POSTINGS_BYTES: usize = 4_044;

/// A document's place in a posting list. The newest comes first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Key {
    /// The negated time in milliseconds.
    pub age: i64,
    pub document: i64,
}

/// One occurrence of a term.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Posting {
    pub key: Key,
    pub position: u32,
}

#[derive(Debug, Default)]
pub(super) struct Encoder {
    bytes: Vec<u8>,
    term: Vec<u8>,
    key: Key,
}

impl Encoder {
    pub fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// Returns whether the posting fits. Any subset of a block's postings fits into a block.
    pub fn push(&mut self, term: &[u8], posting: Posting) -> bool {
        let start = self.bytes.len();
        let has_term = term != self.term;
        // Zero ends the block.
        self.varint((u64::from(posting.position) << 1 | u64::from(has_term)) + 1);
        if has_term {
            let shared = term.iter().zip(&self.term).take_while(|(a, b)| a == b).count();
            self.varint(shared as u64);
            self.varint((term.len() - shared) as u64);
            self.bytes.extend_from_slice(&term[shared..]);
        }
        self.zigzag(posting.key.age.wrapping_sub(self.key.age));
        self.zigzag(posting.key.document.wrapping_sub(self.key.document));
        if self.bytes.len() > POSTINGS_BYTES {
            self.bytes.truncate(start);
            return false;
        }
        if has_term {
            term.clone_into(&mut self.term);
        }
        self.key = posting.key;
        true
    }

    pub fn finish(mut self) -> Vec<u8> {
        self.bytes.resize(POSTINGS_BYTES, 0);
        let checksum = crc32fast::hash(&self.bytes);
        self.bytes.extend(checksum.to_le_bytes());
        self.bytes
    }

    fn zigzag(&mut self, number: i64) {
        self.varint((number << 1 ^ number >> 63).cast_unsigned());
    }

    fn varint(&mut self, mut number: u64) {
        while number >= 0x80 {
            self.bytes.push(number.to_le_bytes()[0] | 0x80);
            number >>= 7;
        }
        self.bytes.push(number.to_le_bytes()[0]);
    }
}

/// It begins before the first posting, with an empty term.
#[derive(Debug, Default)]
pub(super) struct Decoder {
    bytes: Vec<u8>,
    offset: usize,
    pub term: Vec<u8>,
    pub posting: Posting,
}

impl Decoder {
    pub fn new(mut bytes: Vec<u8>) -> rusqlite::Result<Self> {
        let (postings, checksum) = bytes.split_at_checked(POSTINGS_BYTES).ok_or_else(corrupt)?;
        if checksum != crc32fast::hash(postings).to_le_bytes() {
            return Err(corrupt());
        }
        bytes.truncate(POSTINGS_BYTES);
        Ok(Self {
            bytes,
            ..Self::default()
        })
    }

    /// Moves to the next posting, and returns whether there is one.
    pub fn advance(&mut self) -> rusqlite::Result<bool> {
        if self.bytes.get(self.offset).is_none_or(|head| *head == 0) {
            return Ok(false);
        }
        self.decode().map(|()| true).ok_or_else(corrupt)
    }

    pub fn is_before(&self, term: &[u8], key: Key) -> bool {
        (self.term.as_slice(), self.posting.key) < (term, key)
    }

    fn decode(&mut self) -> Option<()> {
        let head = self.varint()?.checked_sub(1)?;
        if head & 1 == 1 {
            let shared = usize::try_from(self.varint()?).ok()?;
            let length = usize::try_from(self.varint()?).ok()?;
            let suffix = self.bytes.get(self.offset..)?.get(..length)?;
            self.term.truncate(shared);
            self.term.extend_from_slice(suffix);
            self.offset += length;
        }
        let Key { age, document } = self.posting.key;
        self.posting.key.age = age.wrapping_add(self.zigzag()?);
        self.posting.key.document = document.wrapping_add(self.zigzag()?);
        self.posting.position = u32::try_from(head >> 1).ok()?;
        Some(())
    }

    fn zigzag(&mut self) -> Option<i64> {
        let number = self.varint()?;
        Some((number >> 1).cast_signed() ^ -(number & 1).cast_signed())
    }

    fn varint(&mut self) -> Option<u64> {
        let (mut number, mut shift) = (0, 0);
        loop {
            let byte = *self.bytes.get(self.offset)?;
            self.offset += 1;
            number |= u64::from(byte & 0x7f).checked_shl(shift)?;
            if byte < 0x80 {
                return Some(number);
            }
            shift += 7;
        }
    }
}

pub(super) fn corrupt() -> rusqlite::Error {
    let text = "a block of postings is damaged".to_owned();
    rusqlite::Error::SqliteFailure(ffi::Error::new(ffi::SQLITE_CORRUPT), Some(text))
}
