//! The schema and the SQL of one index.
//!
//! Row ids ascend with time, so FTS5 yields the newest matches first, without sorting. Filters are terms that begin with `§`, which the
//! tokenizer never yields, so a query reads no row of another channel.
//!
//! FTS5 merges all matches of a prefix before it filters them. So terms begin with a hash of their group, and a prefix covers only that group's.

use std::collections::BTreeMap;

use rusqlite::{Connection, OptionalExtension as _, Row, params};
use sha2::{Digest as _, Sha256};
use throng_protocol::cluster::search::Cursor;
use throng_protocol::ids::{ChannelNumber, Seq, Ts};
use throng_protocol::limits::SEARCH_PREFIX_CHARS_MIN;
use throng_search::{Batch, Candidate, Document, Lookup, Scope, Selection, Update, Usage};

/// The version of the schema and the tokenizer. A file of another version is rebuilt.
const FORMAT: i64 = 3;
const PAGE_BYTES: u64 = 4096;
/// The low bits of a row id number the messages of one millisecond.
const SLOT_BITS: u32 = 21;
const SLOT_MAX: i64 = (1 << SLOT_BITS) - 1;
/// These bound the time for which one call occupies the writer.
const TRIM_ROWS_MAX: usize = 1_000;
const MERGE_PAGES: i64 = 128;
const MERGES_PER_STEP: usize = 4;

/// The page cache of a connection, and that of the one which is writing. A merge that overflows it writes and reads its pages repeatedly.
const CACHE_KIB: u32 = 512;
const WRITE_CACHE_KIB: u32 = 4096;

/// A high `automerge`, below `crisismerge`, rewrites each term less often. The other two options keep [`purge`] from stalling.
/// `removed_ms` is the first removal since a purge last started. While one runs, `purging_ms` is the first removal that it covers.
const SCHEMA: &str = "
    CREATE VIRTUAL TABLE terms USING fts5(text, content='', contentless_delete=1, tokenize='ascii tokenchars ''#''');
    INSERT INTO terms(terms, rank) VALUES ('automerge', 16), ('crisismerge', 32), ('usermerge', 2), ('deletemerge', 0);
    CREATE TABLE messages(id INTEGER PRIMARY KEY, channel INTEGER, seq INTEGER, ts INTEGER, UNIQUE(channel, seq));
    CREATE TABLE watermarks(channel BLOB PRIMARY KEY, watermark BLOB) WITHOUT ROWID;
    CREATE TABLE purge(removed_ms INTEGER, purging_ms INTEGER);
    INSERT INTO purge VALUES (NULL, NULL);";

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
) -> rusqlite::Result<()> {
    let transaction = db.unchecked_transaction()?;
    let mut documents: Vec<(&Update, &Document)> = Vec::new();
    let mut stale: Vec<i64> = Vec::new();
    let mut select = db.prepare_cached("SELECT id FROM messages WHERE channel = ? AND seq = ?")?;
    for update in &batch.updates {
        let written = update.added.iter().chain(&update.replaced);
        documents.extend(written.clone().map(|document| (update, document)));
        for seq in written.map(|document| &document.seq).chain(&update.removed) {
            let key = [update.channel.0.cast_signed(), seq.0.cast_signed()];
            stale.extend(select.query_row(key, integer).optional()?);
        }
        let channel = update.channel.0.to_be_bytes();
        match &update.watermark {
            Some(watermark) => db.execute(
                "REPLACE INTO watermarks VALUES (?, ?)",
                params![channel, watermark],
            )?,
            None => db.execute("DELETE FROM watermarks WHERE channel = ?", params![channel])?,
        };
    }
    stale.sort_unstable();
    remove(db, &stale, batch.read_ms)?;
    // FTS5 starts a new segment whenever a row id is lower than the previous one.
    documents.sort_unstable_by_key(|(_, document)| document.ts);
    let mut next_id =
        db.prepare_cached("SELECT coalesce(max(id) + 1, ?1) FROM messages WHERE id >= ?1 AND id < ?2")?;
    let mut insert_message = db.prepare_cached("INSERT INTO messages VALUES (?, ?, ?, ?)")?;
    let mut insert_terms = db.prepare_cached("INSERT INTO terms(rowid, text) VALUES (?, ?)")?;
    let no_scope = Scope::default();
    for (update, document) in documents {
        let channel = update.channel.0;
        let first = first_id(document.ts);
        let id = next_id.query_row([first, first | SLOT_MAX], integer)?;
        let [seq, ts] = [document.seq.0, document.ts.0].map(u64::cast_signed);
        insert_message.execute([id, channel.cast_signed(), seq, ts])?;
        let scope = scopes.get(&update.channel).unwrap_or(&no_scope);
        let terms = scoped(scope, &throng_search::terms(&document.texts));
        let attachment = if document.has_attachment { "§a" } else { "" };
        insert_terms.execute(params![
            id,
            format!("§c{channel} §s{} {attachment} {terms}", document.sender.0)
        ])?;
    }
    transaction.commit()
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

/// FTS5 only writes tombstones. The terms stay until their segment is merged.
fn remove(db: &Connection, ids: &[i64], now_ms: u64) -> rusqlite::Result<()> {
    for id in ids {
        db.prepare_cached("DELETE FROM terms WHERE rowid = ?")?
            .execute([id])?;
        db.prepare_cached("DELETE FROM messages WHERE id = ?")?
            .execute([id])?;
    }
    if !ids.is_empty() {
        db.execute(
            "UPDATE purge SET removed_ms = ? WHERE removed_ms IS NULL",
            [now_ms.cast_signed()],
        )?;
    }
    Ok(())
}

pub(super) fn find(db: &Connection, lookup: &Lookup, scope: &Scope) -> rusqlite::Result<Vec<Candidate>> {
    let channels: Vec<String> = lookup
        .channels
        .iter()
        .map(|channel| format!("§c{}", channel.0))
        .collect();
    if channels.is_empty() {
        return Ok(Vec::new());
    }
    let mut all = vec![format!("({})", channels.join(" OR "))];
    for phrase in &lookup.query.phrases {
        all.push(format!("\"{}\"", scoped(scope, &phrase.join(" "))));
    }
    for prefix in &lookup.query.prefixes {
        all.push(format!("\"{}\"*", scoped(scope, prefix)));
    }
    all.extend(lookup.sender.map(|sender| format!("§s{}", sender.0)));
    all.extend(lookup.has_attachment.then(|| "§a".to_owned()));
    let mut select = db.prepare(
        "SELECT channel, seq, ts FROM terms CROSS JOIN messages ON id = terms.rowid
         WHERE terms MATCH ? AND terms.rowid BETWEEN ? AND ? ORDER BY terms.rowid DESC",
    )?;
    let first = first_id(lookup.since);
    let last = first_id(lookup.before.ts) | SLOT_MAX;
    let mut rows = select.query(params![all.join(" AND "), first, last])?;
    let mut best: BTreeMap<Cursor, Seq> = BTreeMap::new();
    while let Some(row) = rows.next()? {
        let number = |column: usize| row.get(column).map(i64::cast_unsigned);
        let channel = ChannelNumber(number(0)?);
        let seq = Seq(number(1)?);
        let ts = Ts(number(2)?);
        // Within a millisecond, row ids are not in the order of cursors, so the last one is read to its end.
        if best.len() == lookup.limit
            && best
                .keys()
                .next()
                .is_none_or(|oldest| first_id(ts) < first_id(oldest.ts))
        {
            break;
        }
        let cursor = Cursor { ts, channel };
        if ts >= lookup.since && cursor < lookup.before {
            best.insert(cursor, seq);
        }
        if best.len() > lookup.limit {
            best.pop_first();
        }
    }
    Ok(best
        .into_iter()
        .rev()
        .map(|(cursor, seq)| Candidate { cursor, seq })
        .collect())
}

/// One step of merging all segments. A negative page count starts that merge. Only a positive one continues it: a negative one would
/// start again after every write.
pub(super) fn purge(db: &Connection) -> rusqlite::Result<bool> {
    let merge = |pages: i64| db.execute("INSERT INTO terms(terms, rank) VALUES ('merge', ?)", [pages]);
    let transaction = db.unchecked_transaction()?;
    let start = "UPDATE purge SET purging_ms = removed_ms, removed_ms = NULL
                 WHERE purging_ms IS NULL AND removed_ms IS NOT NULL";
    if db.execute(start, [])? > 0 {
        // With one more segment, FTS5 cannot resume a merge that has already copied removed terms. The new merge also has at least
        // `usermerge` inputs, without which it could stall.
        db.execute("REPLACE INTO terms(rowid, text) VALUES (-1, '§')", [])?;
        merge(-MERGE_PAGES)?;
    }
    transaction.commit()?;
    for _ in 0..MERGES_PER_STEP {
        let before = db.total_changes();
        merge(MERGE_PAGES)?;
        // The command itself counts as one change.
        if db.total_changes() - before < 2 {
            let is_busy: bool = db.query_row("PRAGMA wal_checkpoint(TRUNCATE)", [], |row| row.get(0))?;
            if !is_busy {
                db.execute("UPDATE purge SET purging_ms = NULL", [])?;
            }
            return Ok(!is_busy);
        }
    }
    Ok(false)
}

pub(super) fn usage(db: &Connection) -> rusqlite::Result<Usage> {
    let pages = db.query_row("PRAGMA page_count", [], integer)?;
    let since: Option<i64> =
        db.query_row("SELECT coalesce(purging_ms, removed_ms) FROM purge", [], |row| {
            row.get(0)
        })?;
    Ok(Usage {
        bytes: pages.cast_unsigned() * PAGE_BYTES,
        unpurged_since_ms: since.map(i64::cast_unsigned),
    })
}

/// Terms as the index stores them. Those too short for any prefix, such as Han characters, stay shared, which saves space. `#` sorts before
/// them, because a seek to a prefix reads the matches of the term before it. A collision costs only time: a query also names its channels.
fn scoped(scope: &Scope, terms: &str) -> String {
    let [a, b, c, d, e, f, ..]: [u8; 32] = Sha256::digest(&scope.0).into();
    let tag = format!("#{:012x}", u64::from_be_bytes([0, 0, a, b, c, d, e, f]));
    let parts = terms.split(' ').flat_map(|term| {
        let is_long = term.chars().count() >= SEARCH_PREFIX_CHARS_MIN;
        [" ", if is_long { &tag } else { "" }, term]
    });
    parts.skip(1).collect()
}

/// The first row id of a timestamp's millisecond. All times after the year 2109 share the last one.
fn first_id(ts: Ts) -> i64 {
    ts.millis().cast_signed().min(i64::MAX >> SLOT_BITS) << SLOT_BITS
}

fn integer(row: &Row<'_>) -> rusqlite::Result<i64> {
    row.get(0)
}
