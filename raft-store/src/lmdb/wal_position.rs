//! How far LMDB is in the journal: the number of the last round that it has, in a table of its own.
//!
//! It is written in each commit, so a commit and its number are there together or not at all.

use heed::{CommitOrAbort, Env, RwTxn, WithoutTls};

use super::{Db, Raw};
use crate::store::Table;
use crate::store::record;
use crate::wal::Mark;

/// The name of the table. A store that never had a journal has none.
pub(crate) const TABLE: &str = "journal";

const KEY: &[u8] = b"written";

/// What the table says.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Written {
    /// The last round of the journal that LMDB has.
    pub round: u64,
    /// By what the journal's rounds are known.
    pub mark: Mark,
}

/// Opens the table, creating it, and reads what it says.
pub(super) fn open(env: &Env<WithoutTls>) -> heed::Result<(Db, Written)> {
    let txn = env.write_txn()?;
    let created = env.create_databases_and_commit(txn, |opener, txn| {
        let table = opener.create_database::<Raw, Raw>(txn, Some(TABLE))?;
        Ok::<_, heed::Error>(CommitOrAbort::<_, ()>::Commit(table))
    })?;
    let table = created.unwrap_commit();
    let mut txn = env.write_txn()?;
    if let Some(value) = table.get(&txn, KEY)? {
        let said = read(KEY, value).ok_or(heed::MdbError::Corrupted)?;
        return Ok((table, said));
    }
    let (round, mark) = (0, rand::random());
    let first = Written { round, mark };
    put(&mut txn, &table, first)?;
    txn.commit()?;
    Ok((table, first))
}

pub(super) fn put(txn: &mut RwTxn<'_>, table: &Db, written: Written) -> heed::Result<()> {
    let value = [&written.round.to_be_bytes()[..], &written.mark].concat();
    table.put(txn, KEY, &record::seal(KEY, &value))
}

/// What a record of the table says; `None` if it is not what was written.
pub(crate) fn read(key: &[u8], value: &[u8]) -> Option<Written> {
    record::check(Table::Meta, key, value).ok()?;
    let (round, mark) = value.get(record::RECORD_HEAD..)?.split_first_chunk()?;
    (key == KEY).then_some(Written {
        round: u64::from_be_bytes(*round),
        mark: mark.try_into().ok()?,
    })
}
