//! A segment: a sorted run of postings, stored as a static B-tree in the table `blocks`.
//!
//! A block's row id consists of its segment's number, its level (0 for leaves) and its index in that level. An inner block has the first
//! posting of each child, with the child's index as its position. No term is in a key of SQLite.

use std::mem::take;

use rusqlite::{Connection, OptionalExtension as _, params};

use super::block::{Decoder, Encoder, Key, Posting, corrupt};

/// The row ids of one level, and of one segment. A part has far fewer blocks.
const LEVEL_IDS: i64 = 1 << 20;
const SEGMENT_IDS: i64 = LEVEL_IDS << 4;

/// A term and one of its postings.
pub(super) type Entry = (Vec<u8>, Posting);

#[derive(Debug, Clone, Copy)]
pub(super) struct Segment {
    /// The row id of its root block.
    pub root: i64,
    /// The length of the terms of all postings, before compression.
    pub bytes: i64,
}

impl Segment {
    /// Stores entries, of which there is at least one.
    pub fn create(db: &Connection, mut entries: Vec<Entry>) -> rusqlite::Result<Self> {
        entries.sort_unstable();
        let mut writer = Writer::for_new_segment(db)?;
        for (term, posting) in &entries {
            writer.push(term, *posting)?;
        }
        writer.finish_segment()
    }

    /// Replaces segments with one. Each leaf is deleted once it is read, so that the output reuses its page.
    pub fn merge(db: &Connection, inputs: &[Self]) -> rusqlite::Result<Self> {
        let mut writer = Writer::for_new_segment(db)?;
        let mut cursors = Vec::new();
        for input in inputs {
            input.delete_inner_blocks(db)?;
            let mut cursor = input.cursor(db);
            cursor.advance()?;
            cursors.push(cursor);
        }
        // The cursors stay sorted, so the first has the next posting.
        cursors.sort_unstable_by(|a, b| a.current().cmp(&b.current()));
        while let Some(cursor) = cursors.first_mut() {
            let (term, posting) = cursor.current().ok_or_else(corrupt)?;
            writer.push(term, posting)?;
            let leaf = cursor.leaf;
            cursor.advance()?;
            if cursor.is_done || cursor.leaf != leaf {
                delete(db, leaf, leaf + 1)?;
            }
            if cursor.is_done {
                cursors.remove(0);
                continue;
            }
            for index in 1..cursors.len() {
                if cursors[index - 1].current() <= cursors[index].current() {
                    break;
                }
                cursors.swap(index - 1, index);
            }
        }
        writer.finish_segment()
    }

    /// Removes the postings of the sorted `documents`. It reads all leaves, but writes only those that change. `None` if nothing remains.
    pub fn purge(self, db: &Connection, documents: &[i64]) -> rusqlite::Result<Option<Self>> {
        let mut cursor = self.cursor(db);
        let mut children = Vec::new();
        let mut bytes = 0;
        let mut has_stale_parent = false;
        while cursor.next_leaf()? {
            let (leaf, decoder) = (cursor.leaf, &mut cursor.decoder);
            let mut encoder = Encoder::default();
            let mut has_changed = false;
            while decoder.advance()? {
                if documents.binary_search(&decoder.posting.key.document).is_ok() {
                    has_changed = true;
                    has_stale_parent |= encoder.is_empty();
                    continue;
                }
                if encoder.is_empty() {
                    children.push(child(&decoder.term, decoder.posting.key, leaf));
                }
                if !encoder.push(&decoder.term, decoder.posting) {
                    return Err(corrupt());
                }
                bytes += decoder.term.len() as i64;
            }
            if encoder.is_empty() {
                delete(db, leaf, leaf + 1)?;
            } else if has_changed {
                db.prepare_cached("UPDATE blocks SET data = ? WHERE id = ?")?
                    .execute(params![encoder.finish(), leaf])?;
            }
        }
        if !has_stale_parent {
            return Ok(Some(Self { bytes, ..self }));
        }
        self.delete_inner_blocks(db)?;
        let root = write_inner_blocks(db, self.base(), children)?;
        Ok(root.map(|root| Self { root, bytes }))
    }

    /// A cursor before the first posting.
    pub fn cursor(self, db: &Connection) -> Cursor<'_> {
        Cursor {
            db,
            segment: self,
            leaf: self.base() - 1,
            decoder: Decoder::default(),
            is_done: false,
        }
    }

    fn base(self) -> i64 {
        self.root & -SEGMENT_IDS
    }

    fn delete_inner_blocks(self, db: &Connection) -> rusqlite::Result<()> {
        delete(db, self.base() + LEVEL_IDS, self.base() + SEGMENT_IDS)
    }
}

/// Reads a segment forwards.
pub(super) struct Cursor<'a> {
    db: &'a Connection,
    segment: Segment,
    leaf: i64,
    decoder: Decoder,
    is_done: bool,
}

impl Cursor<'_> {
    pub fn current(&self) -> Option<(&[u8], Posting)> {
        (!self.is_done).then_some((&self.decoder.term, self.decoder.posting))
    }

    pub fn advance(&mut self) -> rusqlite::Result<()> {
        while !self.is_done && !self.decoder.advance()? {
            self.is_done = !self.next_leaf()?;
        }
        Ok(())
    }

    /// Skips all postings before this term and key.
    pub fn skip_to(&mut self, term: &[u8], key: Key) -> rusqlite::Result<()> {
        loop {
            if self.is_done || !self.decoder.is_before(term, key) {
                return Ok(());
            }
            if !self.decoder.advance()? {
                break;
            }
        }
        // The leaf that has just ended is not read again.
        self.leaf = self.leaf.max(self.find_leaf(term, key)? - 1);
        while !self.is_done && self.decoder.is_before(term, key) {
            self.advance()?;
        }
        Ok(())
    }

    /// The last leaf that begins before this term and key, or else the first.
    fn find_leaf(&self, term: &[u8], key: Key) -> rusqlite::Result<i64> {
        let mut select = self.db.prepare_cached("SELECT data FROM blocks WHERE id = ?")?;
        let mut block = self.segment.root;
        while block - self.segment.base() >= LEVEL_IDS {
            let mut decoder = Decoder::new(select.query_row([block], |row| row.get(0))?)?;
            let mut index = None;
            while decoder.advance()? && (index.is_none() || decoder.is_before(term, key)) {
                index = Some(i64::from(decoder.posting.position) % LEVEL_IDS);
            }
            block = (block & -LEVEL_IDS) - LEVEL_IDS + index.ok_or_else(corrupt)?;
        }
        Ok(block)
    }

    /// A purge may have left gaps between the leaves' ids.
    fn next_leaf(&mut self) -> rusqlite::Result<bool> {
        let sql = "SELECT id, data FROM blocks WHERE id > ? AND id < ? ORDER BY id LIMIT 1";
        let mut select = self.db.prepare_cached(sql)?;
        let range = [self.leaf, self.segment.base() + LEVEL_IDS];
        let row = select.query_row(range, |row| Ok((row.get(0)?, row.get(1)?)));
        let Some((leaf, data)) = row.optional()? else {
            return Ok(false);
        };
        (self.leaf, self.decoder) = (leaf, Decoder::new(data)?);
        Ok(true)
    }
}

/// Writes one level of a segment.
struct Writer<'a> {
    db: &'a Connection,
    /// The row id of the block in `encoder`.
    block: i64,
    encoder: Encoder,
    /// The entries of the next level.
    children: Vec<Entry>,
    bytes: i64,
}

impl<'a> Writer<'a> {
    fn new(db: &'a Connection, block: i64) -> Self {
        Self {
            db,
            block,
            encoder: Encoder::default(),
            children: Vec::new(),
            bytes: 0,
        }
    }

    fn for_new_segment(db: &'a Connection) -> rusqlite::Result<Self> {
        let mut select = db.prepare_cached("SELECT coalesce(max(id), 0) FROM blocks")?;
        let last: i64 = select.query_row([], |row| row.get(0))?;
        let base = (last & -SEGMENT_IDS).checked_add(SEGMENT_IDS);
        Ok(Self::new(db, base.ok_or_else(corrupt)?))
    }

    fn push(&mut self, term: &[u8], posting: Posting) -> rusqlite::Result<()> {
        self.bytes += term.len() as i64;
        if !self.encoder.is_empty() {
            if self.encoder.push(term, posting) {
                return Ok(());
            }
            self.flush()?;
        }
        self.children.push(child(term, posting.key, self.block));
        // The tokenizer limits the length of a term.
        self.encoder.push(term, posting).then_some(()).ok_or_else(corrupt)
    }

    fn flush(&mut self) -> rusqlite::Result<()> {
        let mut insert = self.db.prepare_cached("INSERT INTO blocks VALUES (?, ?)")?;
        insert.execute(params![self.block, take(&mut self.encoder).finish()])?;
        self.block += 1;
        Ok(())
    }

    fn finish_segment(mut self) -> rusqlite::Result<Segment> {
        self.flush()?;
        let root = write_inner_blocks(self.db, self.block & -SEGMENT_IDS, self.children)?;
        Ok(Segment {
            root: root.ok_or_else(corrupt)?,
            bytes: self.bytes,
        })
    }
}

/// Writes the levels above the one whose ids begin at `level`, and returns the root.
fn write_inner_blocks(
    db: &Connection,
    mut level: i64,
    mut children: Vec<Entry>,
) -> rusqlite::Result<Option<i64>> {
    while children.len() > 1 {
        level += LEVEL_IDS;
        let mut writer = Writer::new(db, level);
        for (term, posting) in &children {
            writer.push(term, *posting)?;
        }
        writer.flush()?;
        children = writer.children;
    }
    Ok(children.pop().map(|(_, root)| level + i64::from(root.position)))
}

/// The entry that points to a block.
fn child(term: &[u8], key: Key, block: i64) -> Entry {
    let position = u32::try_from(block & (LEVEL_IDS - 1)).expect("invariant: an index has 20 bits");
    (term.to_vec(), Posting { key, position })
}

fn delete(db: &Connection, from: i64, until: i64) -> rusqlite::Result<()> {
    let mut delete = db.prepare_cached("DELETE FROM blocks WHERE id >= ? AND id < ?")?;
    delete.execute([from, until]).map(drop)
}
