//! The checkpoint position is stored in a table of its own.
//!
//! It is written in the same transaction as the records' changes, so the two always agree.

use heed::{CommitOrAbort, Env, RoTxn, RwTxn, WithoutTls};

use super::{Db, Raw};
use crate::store::Table;
use crate::store::record;
pub(crate) use crate::wal::WalPosition;

/// The name of the table, which is part of the format. A store that never had a WAL does not have it.
pub(crate) const TABLE: &str = "journal";

const KEY: &[u8] = b"written";

/// Opens or creates the table, and reads the position.
pub(super) fn open(env: &Env<WithoutTls>) -> heed::Result<(Db, WalPosition)> {
    let txn = env.write_txn()?;
    let created = env.create_databases_and_commit(txn, |opener, txn| {
        let table = opener.create_database::<Raw, Raw>(txn, Some(TABLE))?;
        Ok::<_, heed::Error>(CommitOrAbort::<_, ()>::Commit(table))
    })?;
    let table = created.unwrap_commit();
    let mut txn = env.write_txn()?;
    if let Some(stored) = get(&txn, &table)? {
        return Ok((table, stored));
    }
    let first = WalPosition::complete(rand::random(), 0);
    put(&mut txn, &table, &first)?;
    txn.commit()?;
    Ok((table, first))
}

/// Reads the position without writing; `None` if the store never had a WAL.
pub(super) fn stored(env: &Env<WithoutTls>) -> heed::Result<Option<WalPosition>> {
    let opened = env.open_databases_and_commit(env.read_txn()?, |opener, txn| {
        let table = opener.open_database::<Raw, Raw>(txn, Some(TABLE))?;
        Ok::<_, heed::Error>(table.map_or(CommitOrAbort::Abort(()), CommitOrAbort::Commit))
    })?;
    let CommitOrAbort::Commit(table) = opened else {
        return Ok(None);
    };
    get(&env.read_txn()?, &table)
}

pub(super) fn get(txn: &RoTxn<'_, WithoutTls>, table: &Db) -> heed::Result<Option<WalPosition>> {
    let position = table
        .get(txn, KEY)?
        .map(|value| read(KEY, value).ok_or(heed::MdbError::Corrupted));
    Ok(position.transpose()?)
}

pub(super) fn put(txn: &mut RwTxn<'_>, table: &Db, position: &WalPosition) -> heed::Result<()> {
    table.put(txn, KEY, &record::seal(KEY, &position.encode()))
}

/// Decodes the table's record; `None` if it is corrupt.
pub(crate) fn read(key: &[u8], value: &[u8]) -> Option<WalPosition> {
    record::check(Table::Meta, key, value).ok()?;
    WalPosition::decode(value.get(record::RECORD_HEADER_BYTES..)?).filter(|_| key == KEY)
}
