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
//! | `profiles` | the profile of a user, a group or a channel, in the order of saving |
//!
//! Messages and entries are stored as frames of the client protocol, which every later release can decode. Earlier releases
//! ignore the table `profiles`, so it needs no new format version.

use std::time::Duration;

use rusqlite::{Connection, OptionalExtension as _, Transaction, TransactionBehavior};
use throng_client::{ChannelList, UserId};

use crate::error::{Kind, Result, failed};

/// The format version, stored in SQLite's `user_version`.
const FORMAT: i64 = 1;

/// How long to wait for another process's write lock. A push notification may be handled in a separate process.
pub const BUSY_TIMEOUT: Duration = Duration::from_secs(1);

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

const ADDED_TABLES: &str = "CREATE TABLE IF NOT EXISTS profiles (place INTEGER PRIMARY KEY, name TEXT NOT NULL UNIQUE, value TEXT NOT NULL)";

/// Checks a database's format version and owner, configures the connection for writing, and adds missing tables.
pub fn prepare(connection: &Connection, user: &UserId, may_create: bool) -> Result<()> {
    if !may_create {
        require(connection, user)?;
    }
    let is_new = may_create && !exists(connection, user)?;
    // Commits survive a process crash. A power cut may lose the last ones, including an unacknowledged message; an fsync per commit
    // would stall the client.
    connection.pragma_update(None, "journal_mode", "WAL")?;
    connection.pragma_update(None, "synchronous", "NORMAL")?;
    // Hidden and expired messages must not stay in free pages.
    connection.pragma_update(None, "secure_delete", "ON")?;
    if is_new {
        let transaction = Transaction::new_unchecked(connection, TransactionBehavior::Immediate)?;
        // Another process may have created it meanwhile.
        if !exists(connection, user)? {
            connection.execute_batch(TABLES)?;
            connection.pragma_update(None, "user_version", FORMAT)?;
            connection.execute("INSERT INTO about VALUES ('user', ?1)", [user.as_str()])?;
        }
        transaction.commit()?;
    }
    Ok(connection.execute_batch(ADDED_TABLES)?)
}

/// Whether the database has a schema. Fails if it belongs to another user or has a newer format.
pub fn exists(connection: &Connection, user: &UserId) -> Result<bool> {
    match connection.query_row("PRAGMA user_version", [], |row| row.get(0))? {
        0 => return Ok(false),
        FORMAT => {}
        newer => {
            let text = format!(
                "it has format {newer}, but this build supports format {FORMAT}: a newer release wrote it"
            );
            return Err(Kind::Unavailable.error(text));
        }
    }
    let owner: String = connection.query_row("SELECT value FROM about WHERE name = 'user'", [], |row| {
        row.get(0)
    })?;
    if owner != user.as_str() {
        let text = format!("it is the store of {owner}, and not of {user}: give each user a file");
        return Err(Kind::Unavailable.error(text));
    }
    Ok(true)
}

/// Like [`exists`], but an empty database is an error too.
pub fn require(connection: &Connection, user: &UserId) -> Result<()> {
    match exists(connection, user)? {
        true => Ok(()),
        false => Err(failed("it is empty: the user is not signed in")),
    }
}

/// Stores a metadata value.
pub fn save_meta(connection: &Connection, name: &str, value: &[u8]) -> Result<()> {
    let saved = connection.execute("INSERT OR REPLACE INTO about VALUES (?1, ?2)", (name, value));
    Ok(saved.map(drop)?)
}

/// Reads a metadata value.
pub fn load_meta(connection: &Connection, name: &str) -> Result<Option<Vec<u8>>> {
    let found = connection.query_row("SELECT value FROM about WHERE name = ?1", [name], |row| {
        row.get(0)
    });
    Ok(found.optional()?)
}

pub fn save_list(connection: &Connection, list: &ChannelList) -> Result<()> {
    save_meta(connection, "list", &postcard::to_vec(list).map_err(failed)?)
}

/// Loads the cached channel list; empty if there is none.
pub fn list(connection: &Connection) -> Result<ChannelList> {
    let Some(list) = load_meta(connection, "list")? else {
        return Ok(ChannelList::default());
    };
    // Another release may have used a different encoding. An undecodable list counts as empty, so the client fetches it in full.
    Ok(postcard::from_bytes(&list).unwrap_or_default())
}
