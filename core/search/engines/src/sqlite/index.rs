//! The schema of one index, and its transactions. All [`parts`] share the file, so postings and watermarks commit together.

use std::collections::BTreeMap;
use std::mem::take;

use rusqlite::{Connection, OptionalExtension as _, Row, params};
use throng_protocol::ids::{ChannelNumber, Seq};
use throng_search::{Batch, Document, Scope, Selection, Usage};

use super::block::Key;
use super::parts;
use super::term::{Tag, age};

/// The version of the schema and the tokenizer. A file of another version is rebuilt.
const FORMAT: i64 = 4;
const PAGE_BYTES: u64 = 4096;
/// This bounds the time for which one call occupies the writer.
const TRIM_ROWS_MAX: usize = 1_000;
/// The postings that a write sorts in memory.
const BUFFERED_POSTINGS_MAX: usize = 48 * 1024;
/// The pages in the WAL that are worth a checkpoint's fsyncs.
const CHECKPOINT_PAGES_MIN: i64 = 32;

/// The page cache of a connection, and that of the one which is writing. A merge that overflows it writes and reads its pages repeatedly.
const CACHE_KIB: u32 = 512;
const WRITE_CACHE_KIB: u32 = 4096;

/// * `messages` has the live documents, and `removed` those whose postings await a purge. A number is never reused.
/// * `spans` has, per group and part, the range of its document numbers and of their ages, and how many are live. A part is named by its
///   first number.
/// * `state` has the next number and the open part. `removed_ms` is the first removal since a purge last started. While one runs,
///   `purging_ms` is the first removal that it covers, and the documents below `purging_below` remain to be done.
const SCHEMA: &str = "
    CREATE TABLE blocks(id INTEGER PRIMARY KEY, data BLOB);
    CREATE TABLE segments(last INTEGER PRIMARY KEY, first INTEGER, tier INTEGER, built_bytes INTEGER, root INTEGER, bytes INTEGER);
    CREATE TABLE messages(id INTEGER PRIMARY KEY, channel INTEGER, seq INTEGER, ts INTEGER, scope INTEGER, UNIQUE(channel, seq));
    CREATE TABLE removed(id INTEGER PRIMARY KEY);
    CREATE TABLE spans(scope INTEGER, part INTEGER, first INTEGER, last INTEGER, newest INTEGER, oldest INTEGER, live INTEGER,
                       PRIMARY KEY(scope, part)) WITHOUT ROWID;
    CREATE TABLE watermarks(channel BLOB PRIMARY KEY, watermark BLOB) WITHOUT ROWID;
    CREATE TABLE state(next INTEGER, part INTEGER, removed_ms INTEGER, purging_ms INTEGER, purging_below INTEGER);
    INSERT INTO state VALUES (1, 1, NULL, NULL, 0);";

/// It needs no fsync: an incomplete file is rebuilt.
pub(super) fn create(db: Connection) -> rusqlite::Result<Connection> {
    db.execute_batch(&format!(
        "PRAGMA synchronous = OFF; PRAGMA page_size = {PAGE_BYTES}; PRAGMA auto_vacuum = FULL; PRAGMA journal_mode = WAL;
         BEGIN; {SCHEMA} PRAGMA user_version = {FORMAT}; COMMIT;"
    ))?;
    Ok(db)
}

/// Returns whether the file has this format. Only checkpoints fsync, so a power failure may undo the last transactions, but each as a whole.
pub(super) fn configure(db: &Connection) -> rusqlite::Result<bool> {
    db.execute_batch(&format!(
        "PRAGMA synchronous = NORMAL; PRAGMA secure_delete = ON; PRAGMA temp_store = MEMORY;
         PRAGMA cache_size = -{CACHE_KIB}; PRAGMA journal_size_limit = 4194304;"
    ))?;
    db.query_row("PRAGMA user_version", [], |row| {
        Ok(row.get::<_, i64>(0)? == FORMAT)
    })
}

/// Runs a write with the larger cache. There is one writer, so memory does not grow with the number of indexes.
pub(super) fn with_write_cache<T>(
    db: &Connection,
    work: impl FnOnce(&Connection) -> rusqlite::Result<T>,
) -> rusqlite::Result<T> {
    let resize = |kib: u32| db.execute_batch(&format!("PRAGMA cache_size = -{kib}"));
    resize(WRITE_CACHE_KIB)?;
    let result = work(db);
    let restored = resize(CACHE_KIB);
    result.and_then(|value| restored.map(|()| value))
}

pub(super) fn watermarks(
    db: &Connection,
    selection: Selection,
) -> rusqlite::Result<Vec<(ChannelNumber, Vec<u8>)>> {
    let parse = |row: &Row<'_>| Ok((ChannelNumber(u64::from_be_bytes(row.get(0)?)), row.get(1)?));
    match selection {
        Selection::Listed(mut channels) => {
            channels.sort_unstable();
            let _snapshot = db.unchecked_transaction()?;
            let mut select = db.prepare("SELECT * FROM watermarks WHERE channel = ?")?;
            let mut found: Vec<(ChannelNumber, Vec<u8>)> = Vec::new();
            for channel in channels {
                found.extend(
                    select
                        .query_row(params![channel.0.to_be_bytes()], parse)
                        .optional()?,
                );
            }
            Ok(found)
        }
        Selection::After { channel, limit } => db
            .prepare("SELECT * FROM watermarks WHERE channel > ? ORDER BY channel")?
            .query_map(params![channel.0.to_be_bytes()], parse)?
            .take(limit)
            .collect(),
    }
}

pub(super) fn write(
    db: &Connection,
    batch: &Batch,
    scopes: &BTreeMap<ChannelNumber, Scope>,
    part_bytes: i64,
) -> rusqlite::Result<()> {
    let transaction = db.unchecked_transaction()?;
    let mut documents: Vec<(ChannelNumber, Tag, &Document)> = Vec::new();
    let mut stale: Vec<i64> = Vec::new();
    let mut select = db.prepare_cached("SELECT id FROM messages WHERE channel = ? AND seq = ?")?;
    let mut select_last = db.prepare_cached("SELECT max(seq) FROM messages WHERE channel = ?")?;
    let mut replace_watermark = db.prepare_cached("REPLACE INTO watermarks VALUES (?, ?)")?;
    for update in &batch.updates {
        let written = update.added.iter().chain(&update.replaced);
        let tag = Tag::of(scopes.get(&update.channel).unwrap_or(&Scope::default()));
        documents.extend(written.clone().map(|document| (update.channel, tag, document)));
        let last: Option<i64> = select_last.query_row([update.channel.0.cast_signed()], |row| row.get(0))?;
        let seqs = written.map(|document| &document.seq).chain(&update.removed);
        for seq in seqs.filter(|seq| Some(seq.0.cast_signed()) <= last) {
            let key = [update.channel.0.cast_signed(), seq.0.cast_signed()];
            stale.extend(select.query_row(key, integer).optional()?);
        }
        let channel = update.channel.0.to_be_bytes();
        match &update.watermark {
            Some(watermark) => replace_watermark.execute(params![channel, watermark])?,
            None => db.execute("DELETE FROM watermarks WHERE channel = ?", params![channel])?,
        };
    }
    remove(db, &stale, batch.read_ms)?;
    if !documents.is_empty() {
        add(db, &documents, part_bytes)?;
    }
    transaction.commit()
}

fn add(
    db: &Connection,
    documents: &[(ChannelNumber, Tag, &Document)],
    part_bytes: i64,
) -> rusqlite::Result<()> {
    let (mut first, mut part): (i64, i64) = db.query_row("SELECT next, part FROM state", [], |row| {
        Ok((row.get(0)?, row.get(1)?))
    })?;
    let mut insert_message = db.prepare_cached("INSERT INTO messages VALUES (?, ?, ?, ?, ?)")?;
    let mut extend_span = db.prepare_cached(
        "INSERT INTO spans VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?4 - ?3 + 1)
         ON CONFLICT DO UPDATE SET last = ?4, newest = min(newest, ?5), oldest = max(oldest, ?6), live = live + ?4 - ?3 + 1",
    )?;
    let end = first + documents.len() as i64;
    let mut entries = Vec::new();
    // The first number, the newest age and the oldest one of the last documents, which belong to one span.
    let mut run: Option<[i64; 3]> = None;
    for ((id, (channel, tag, document)), next) in (first..end).zip(documents).zip(1..) {
        let age = age(document.ts);
        let [number, seq, ts] = [channel.0, document.seq.0, document.ts.0].map(u64::cast_signed);
        insert_message.execute([id, number, seq, ts, tag.number()])?;
        entries.extend(tag.entries(*channel, document, Key { age, document: id }));
        let is_full = entries.len() >= BUFFERED_POSTINGS_MAX || id + 1 == end;
        let [from, newest, oldest] = run.take().unwrap_or([id, age, age]);
        let (newest, oldest) = (newest.min(age), oldest.max(age));
        if is_full || documents[next].1.number() != tag.number() {
            extend_span.execute([tag.number(), part, from, id, newest, oldest])?;
        } else {
            run = Some([from, newest, oldest]);
        }
        if is_full {
            if parts::append(db, part, [first, id], take(&mut entries), part_bytes)? {
                part = id + 1;
            }
            first = id + 1;
        }
    }
    db.execute("UPDATE state SET next = ?, part = ?", [end, part])
        .map(drop)
}

pub(super) fn trim(
    db: &Connection,
    channel: ChannelNumber,
    before: Seq,
    now_ms: u64,
) -> rusqlite::Result<bool> {
    let transaction = db.unchecked_transaction()?;
    let mut select = db.prepare_cached("SELECT id FROM messages WHERE channel = ? AND seq < ?")?;
    let key = [
        channel.0.cast_signed(),
        i64::try_from(before.0).unwrap_or(i64::MAX),
    ];
    let ids: Vec<i64> = select
        .query_map(key, integer)?
        .take(TRIM_ROWS_MAX)
        .collect::<Result<_, _>>()?;
    remove(db, &ids, now_ms)?;
    transaction.commit()?;
    Ok(ids.len() < TRIM_ROWS_MAX)
}

/// The postings stay until [`purge`].
fn remove(db: &Connection, ids: &[i64], now_ms: u64) -> rusqlite::Result<()> {
    if ids.is_empty() {
        return Ok(());
    }
    let mut select_span = db.prepare(
        "SELECT scope, part, live FROM spans
         WHERE scope = (SELECT scope FROM messages WHERE id = ?1) AND part <= ?1 ORDER BY part DESC LIMIT 1",
    )?;
    let mut shrink_span = db.prepare("UPDATE spans SET live = live - 1 WHERE scope = ? AND part = ?")?;
    let mut delete_span = db.prepare("DELETE FROM spans WHERE scope = ? AND part = ?")?;
    let mut delete_message = db.prepare("DELETE FROM messages WHERE id = ?")?;
    let mut insert_removed = db.prepare("INSERT INTO removed VALUES (?)")?;
    for id in ids {
        let (span, live): ([i64; 2], i64) =
            select_span.query_row([id], |row| Ok(([row.get(0)?, row.get(1)?], row.get(2)?)))?;
        if live > 1 {
            shrink_span.execute(span)?;
        } else {
            delete_span.execute(span)?;
        }
        delete_message.execute([id])?;
        insert_removed.execute([id])?;
    }
    let mark = "UPDATE state SET removed_ms = ? WHERE removed_ms IS NULL";
    db.execute(mark, [now_ms.cast_signed()]).map(drop)
}

/// Purges one segment that has removals. It goes from the newest to the oldest, so that later writes cannot keep it from ending.
pub(super) fn purge(db: &Connection, part_bytes: i64) -> rusqlite::Result<bool> {
    let next = || -> rusqlite::Result<Option<i64>> {
        let sql = "SELECT max(id) FROM removed WHERE id < (SELECT purging_below FROM state)";
        db.query_row(sql, [], |row| row.get(0))
    };
    let transaction = db.unchecked_transaction()?;
    db.execute_batch(
        "UPDATE state SET purging_ms = removed_ms, removed_ms = NULL, purging_below = next
         WHERE purging_ms IS NULL AND removed_ms IS NOT NULL",
    )?;
    if let Some(document) = next()? {
        let part = db.query_row("SELECT part FROM state", [], integer)?;
        let first = parts::purge(db, document, part, part_bytes)?;
        db.execute("UPDATE state SET purging_below = ?", [first])?;
    }
    let is_done = next()?.is_none();
    if is_done {
        db.execute_batch("UPDATE state SET purging_below = 0")?;
    }
    transaction.commit()?;
    // The WAL has earlier versions of the blocks. A reader may keep it busy.
    if !is_done || db.query_row("PRAGMA wal_checkpoint(TRUNCATE)", [], integer)? != 0 {
        return Ok(false);
    }
    db.execute_batch("UPDATE state SET purging_ms = NULL")?;
    Ok(true)
}

/// Copies the WAL into the file, unless it is short.
pub(super) fn checkpoint(db: &Connection) -> rusqlite::Result<()> {
    let pending = |row: &Row<'_>| Ok(row.get::<_, i64>(1)? - row.get::<_, i64>(2)?);
    if db.query_row("PRAGMA wal_checkpoint(NOOP)", [], pending)? >= CHECKPOINT_PAGES_MIN {
        db.query_row("PRAGMA wal_checkpoint(PASSIVE)", [], integer)?;
    }
    Ok(())
}

pub(super) fn usage(db: &Connection) -> rusqlite::Result<Usage> {
    let pages = db.query_row("PRAGMA page_count", [], integer)?;
    let since: Option<i64> =
        db.query_row("SELECT coalesce(purging_ms, removed_ms) FROM state", [], |row| {
            row.get(0)
        })?;
    Ok(Usage {
        bytes: pages.cast_unsigned() * PAGE_BYTES,
        unpurged_since_ms: since.map(i64::cast_unsigned),
    })
}

fn integer(row: &Row<'_>) -> rusqlite::Result<i64> {
    row.get(0)
}
