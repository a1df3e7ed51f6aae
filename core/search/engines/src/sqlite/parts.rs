//! The parts of an index: a log-structured merge tree whose merges stop at a fixed size.
//!
//! Documents are numbered as they arrive, and a segment covers a range of numbers. Each write adds a segment to the open part, where
//! segments merge in tiers. A full part is sealed: it becomes one segment, which only a purge changes.

#[cfg(test)]
mod tests;

use rusqlite::{Connection, Row};

use super::block::corrupt;
use super::segment::{Entry, Segment};

/// The [`Segment::bytes`] at which a part is sealed: about 50,000 messages. It bounds the time for which a merge or a step of a purge
/// occupies the writer. Smaller parts would slow the search for a rare word.
pub(super) const PART_BYTES: i64 = 12 << 20;

/// The segments of one tier that merge into one of the next.
const TIER_SEGMENTS: usize = 8;

/// A row of `segments`.
#[derive(Debug, Clone, Copy)]
pub(super) struct Listed {
    /// Its last and first document numbers.
    last: i64,
    first: i64,
    tier: i64,
    /// Its bytes before any purge.
    built_bytes: i64,
    pub segment: Segment,
}

/// The segments that overlap a range of document numbers, in ascending order.
pub(super) fn covering(db: &Connection, first: i64, last: i64) -> rusqlite::Result<Vec<Listed>> {
    let sql = "SELECT * FROM segments WHERE first <= ?2
               AND last BETWEEN ?1 AND coalesce((SELECT min(last) FROM segments WHERE last >= ?2), ?2) ORDER BY last";
    select(db, sql, &[first, last])
}

/// Adds the entries of the documents `first..=last` to the open part, which begins at `part`. Returns whether that is now sealed.
pub(super) fn append(
    db: &Connection,
    part: i64,
    [first, last]: [i64; 2],
    entries: Vec<Entry>,
    part_bytes: i64,
) -> rusqlite::Result<bool> {
    insert(db, [first, last], 0, Segment::create(db, entries)?)?;
    loop {
        let open = covering(db, part, last)?;
        if open.iter().map(|listed| listed.segment.bytes).sum::<i64>() >= part_bytes {
            if open.len() > 1 {
                merge(db, &open, 0)?;
            }
            return Ok(true);
        }
        match open.last_chunk::<TIER_SEGMENTS>() {
            Some(run @ [oldest, .., newest]) if oldest.tier == newest.tier => {
                merge(db, run, newest.tier + 1)?
            }
            _ => return Ok(false),
        }
    }
}

/// Purges the segment that has a document, and returns its first document number. `part` is where the open part begins.
///
/// An empty segment is dropped. One that has lost half of its postings is compacted, together with the sealed neighbours that fit.
pub(super) fn purge(db: &Connection, document: i64, part: i64, part_bytes: i64) -> rusqlite::Result<i64> {
    let mut listed = covering(db, document, document)?.pop().ok_or_else(corrupt)?;
    let range = [listed.first, listed.last];
    let removed: Vec<i64> = db
        .prepare("SELECT id FROM removed WHERE id BETWEEN ? AND ? ORDER BY id")?
        .query_map(range, |row| row.get(0))?
        .collect::<Result<_, _>>()?;
    db.execute("DELETE FROM removed WHERE id BETWEEN ? AND ?", range)?;
    let Some(segment) = listed.segment.purge(db, &removed)? else {
        db.execute("DELETE FROM segments WHERE last = ?", [listed.last])?;
        return Ok(listed.first);
    };
    listed.segment = segment;
    let values = [segment.root, segment.bytes, listed.last];
    db.execute("UPDATE segments SET root = ?, bytes = ? WHERE last = ?", values)?;
    if segment.bytes < listed.built_bytes / 2 {
        let mut run = vec![listed];
        let mut bytes = segment.bytes;
        for sql in [
            "SELECT * FROM segments WHERE last < ? ORDER BY last DESC LIMIT 1",
            "SELECT * FROM segments WHERE last > ? ORDER BY last LIMIT 1",
        ] {
            if let Some(neighbour) = select(db, sql, &[listed.last])?.pop()
                && neighbour.last.max(listed.last) < part
                && bytes + neighbour.segment.bytes <= part_bytes
            {
                bytes += neighbour.segment.bytes;
                run.push(neighbour);
            }
        }
        merge(db, &run, listed.tier)?;
    }
    Ok(listed.first)
}

/// Replaces adjacent segments with one.
fn merge(db: &Connection, run: &[Listed], tier: i64) -> rusqlite::Result<()> {
    let range = run.iter().fold([i64::MAX, 0], |[first, last], listed| {
        [first.min(listed.first), last.max(listed.last)]
    });
    let inputs: Vec<Segment> = run.iter().map(|listed| listed.segment).collect();
    db.prepare_cached("DELETE FROM segments WHERE last BETWEEN ? AND ?")?
        .execute(range)?;
    insert(db, range, tier, Segment::merge(db, &inputs)?)
}

fn insert(db: &Connection, [first, last]: [i64; 2], tier: i64, segment: Segment) -> rusqlite::Result<()> {
    let mut insert = db.prepare_cached("INSERT INTO segments VALUES (?, ?, ?, ?, ?, ?)")?;
    let Segment { root, bytes } = segment;
    insert.execute([last, first, tier, bytes, root, bytes]).map(drop)
}

fn select(db: &Connection, sql: &str, values: &[i64]) -> rusqlite::Result<Vec<Listed>> {
    let parse = |row: &Row<'_>| {
        Ok(Listed {
            last: row.get(0)?,
            first: row.get(1)?,
            tier: row.get(2)?,
            built_bytes: row.get(3)?,
            segment: Segment {
                root: row.get(4)?,
                bytes: row.get(5)?,
            },
        })
    };
    let mut select = db.prepare_cached(sql)?;
    select
        .query_map(rusqlite::params_from_iter(values), parse)?
        .collect()
}
