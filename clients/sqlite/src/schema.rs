//! The database schema, its format version and the file's owner.
//!
//! | table | a row is |
//! |---|---|
//! | `about` | file metadata: the owner, the channel list, the checkpoint of removals |
//! | `channels` | a channel: its epoch, its oldest retained entry and its subscription position |
//! | `sends` | an unacknowledged message, in send order |
//! | `entries` | the latest known state of a log entry |
//! | `stretches` | a contiguous range of cached entries, and the entry up to which its changes are applied |
//! | `hidden` | an entry that the user has hidden; its row in `entries` has no content |
//!
//! Messages and entries are stored as frames of the client protocol, which every later release can decode.

use std::path::Path;
use std::time::Duration;

use rusqlite::{Connection, OptionalExtension as _};
use throng_client::{ChannelList, StoreError, UserId};

use crate::failed;

/// The format version, stored in SQLite's `user_version`.
const FORMAT: i64 = 1;

/// How long to wait for another process's write lock. A push notification may be handled in a separate process.
const BUSY_TIMEOUT: Duration = Duration::from_secs(1);

const TABLES: &str = "
    CREATE TABLE about (name TEXT PRIMARY KEY, value BLOB NOT NULL) WITHOUT ROWID;
    CREATE TABLE channels (
        id INTEGER PRIMARY KEY, in_group TEXT NOT NULL, name TEXT NOT NULL,
        epoch INTEGER NOT NULL DEFAULT 0, oldest INTEGER NOT NULL DEFAULT 0,
        read_epoch INTEGER NOT NULL DEFAULT 0, read_seq INTEGER NOT NULL DEFAULT 0,
        UNIQUE (in_group, name)
    );
    CREATE TABLE sends (
        place INTEGER PRIMARY KEY AUTOINCREMENT, in_group TEXT NOT NULL, channel TEXT NOT NULL, message INTEGER NOT NULL,
        frame BLOB NOT NULL, UNIQUE (in_group, channel, message)
    );
    CREATE TABLE entries (
        channel INTEGER NOT NULL, seq INTEGER NOT NULL, version INTEGER NOT NULL, gone INTEGER NOT NULL, frame BLOB NOT NULL,
        PRIMARY KEY (channel, seq)
    ) WITHOUT ROWID;
    CREATE TABLE stretches (
        channel INTEGER NOT NULL, first INTEGER NOT NULL, last INTEGER NOT NULL, since INTEGER NOT NULL,
        PRIMARY KEY (channel, first)
    ) WITHOUT ROWID;
    CREATE TABLE hidden (channel INTEGER NOT NULL, seq INTEGER NOT NULL, PRIMARY KEY (channel, seq)) WITHOUT ROWID;
";

/// Opens a user's database, creates the schema if it is new, and checks its format version and owner.
pub fn open(path: &Path, user: &UserId) -> Result<Connection, StoreError> {
    let at = |error: rusqlite::Error| StoreError(format!("{}: {error}", path.display()));
    let mut connection = Connection::open(path).map_err(at)?;
    connection.busy_timeout(BUSY_TIMEOUT).map_err(at)?;
    // Commits survive a process crash. A power cut may lose the last ones, including an unacknowledged message; an fsync per commit
    // would stall the client.
    connection
        .pragma_update(None, "journal_mode", "WAL")
        .map_err(at)?;
    connection
        .pragma_update(None, "synchronous", "NORMAL")
        .map_err(at)?;
    // Hidden and expired messages must not stay in free pages.
    connection
        .pragma_update(None, "secure_delete", "ON")
        .map_err(at)?;
    let transaction = connection.transaction_with_behavior(rusqlite::TransactionBehavior::Immediate);
    let transaction = transaction.map_err(at)?;
    let format: i64 = transaction
        .query_row("PRAGMA user_version", [], |row| row.get(0))
        .map_err(at)?;
    match format {
        0 => {
            transaction.execute_batch(TABLES).map_err(at)?;
            transaction
                .pragma_update(None, "user_version", FORMAT)
                .map_err(at)?;
            transaction
                .execute("INSERT INTO about VALUES ('user', ?1)", [user.as_str()])
                .map_err(at)?;
        }
        FORMAT => {}
        newer => {
            let text = format!(
                "{} has format {newer}, but this build supports format {FORMAT}: a newer release wrote it",
                path.display()
            );
            return Err(StoreError(text));
        }
    }
    let owner: String = transaction
        .query_row("SELECT value FROM about WHERE name = 'user'", [], |row| {
            row.get(0)
        })
        .map_err(at)?;
    if owner != user.as_str() {
        let text = format!(
            "{} is the store of {owner}, and not of {user}: give each user a file",
            path.display()
        );
        return Err(StoreError(text));
    }
    transaction.commit().map_err(at)?;
    Ok(connection)
}

/// Stores a metadata value.
pub fn save_about(connection: &Connection, name: &str, value: &[u8]) -> Result<(), StoreError> {
    let saved = connection.execute("INSERT OR REPLACE INTO about VALUES (?1, ?2)", (name, value));
    saved.map(drop).map_err(failed)
}

/// Reads a metadata value.
pub fn about(connection: &Connection, name: &str) -> Result<Option<Vec<u8>>, StoreError> {
    let found = connection.query_row("SELECT value FROM about WHERE name = ?1", [name], |row| {
        row.get(0)
    });
    found.optional().map_err(failed)
}

pub fn save_list(connection: &Connection, list: &ChannelList) -> Result<(), StoreError> {
    save_about(connection, "list", &postcard::to_allocvec(list).map_err(failed)?)
}

/// Loads the cached channel list; empty if there is none.
pub fn list(connection: &Connection) -> Result<ChannelList, StoreError> {
    let Some(list) = about(connection, "list")? else {
        return Ok(ChannelList::default());
    };
    // Another release may have used a different encoding. An undecodable list counts as empty, so the client fetches it in full.
    Ok(postcard::from_bytes(&list).unwrap_or_default())
}
