//! The temporary database that sorts a history file with constant memory, and the file of refused lines.

use std::cell::{Cell, RefCell};
use std::io::{self, Write as _};
use std::ops::ControlFlow;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::{env, fs};

use rusqlite::config::DbConfig;
use rusqlite::{Connection, OptionalExtension as _, Params, Row};
use serde_json::{Value, json};
use throng_output::failure::Failure;
use throng_output::output;
use throng_protocol::cluster::import::message_id;

use super::check::{self, Valid};
use super::format::{self, Line, Message};
use super::reader;
use super::structure::{PAGE_LINES, text};
use crate::api::escape_controls;
use crate::bulk::progress::Progress;

/// Flags of a channel: what the file says about it.
pub const DECLARED: u8 = 1;
pub const HAS_MESSAGES: u8 = 2;
pub const QUOTED: u8 = 4;
pub const STAYS_ARCHIVED: u8 = 8;

/// The refused lines that are also printed, and the bytes of each that the refused file repeats.
const REFUSALS_SHOWN_MAX: u64 = 5;
const ORIGINAL_BYTES_MAX: usize = 4096;

const TMPFS_MAGIC: i128 = 0x0102_1994;

/// - `excluded` has the groups (with an empty `name`) and channels whose own line was refused: what the cluster
///   has under that name may be open to other people.
/// - In `channels`, a direct chat has its two users as `grp` and `name`. `waits` is 0 if the channel is ready for
///   its next batch, or the line of the message that it waits for.
/// - `messages` holds those that are not given up. A pending one has `json`, and a stored one `place` and `root` instead.
///   Updating its row spares two random writes to indexes by hash.
/// - `stored` has the cluster's messages that are not in the file.
const SCHEMA: &str = "
    PRAGMA journal_mode = OFF; PRAGMA cache_size = -8192; PRAGMA temp_store = FILE; BEGIN;
    CREATE TABLE structure (line INTEGER PRIMARY KEY, type, json);
    CREATE INDEX structure_by_type ON structure (type, line);
    CREATE TABLE declared (grp, kind, name, PRIMARY KEY (grp, kind, name)) WITHOUT ROWID;
    CREATE TABLE excluded (grp, name, line, PRIMARY KEY (grp, name)) WITHOUT ROWID;
    CREATE TABLE channels (id INTEGER PRIMARY KEY, direct, grp, name, flags, log, waits INTEGER, at_ms,
        UNIQUE (direct, grp, name));
    CREATE INDEX channels_by_turn ON channels (waits, at_ms);
    CREATE TABLE messages (line INTEGER PRIMARY KEY, channel, hash, at_ms, place, root, json, UNIQUE (channel, hash));
    CREATE INDEX pending_by_time ON messages (channel, at_ms) WHERE place IS NULL;
    CREATE TRIGGER given_up AFTER DELETE ON messages BEGIN UPDATE channels SET waits = 0 WHERE waits = old.line; END;
    CREATE TRIGGER placed AFTER UPDATE OF place ON messages WHEN EXISTS (SELECT 1 FROM channels WHERE waits = old.line)
        BEGIN UPDATE channels SET waits = 0 WHERE waits = old.line; END;
    CREATE TABLE stored (channel, hash, at_ms, place, root, PRIMARY KEY (channel, hash)) WITHOUT ROWID;
    CREATE TABLE dropped (line, kind, item, PRIMARY KEY (line, kind, item)) WITHOUT ROWID;";

#[derive(Debug)]
pub struct Stage {
    db: Connection,
    pub refused: Cell<u64>,
    pub refused_path: PathBuf,
    /// Created with the first refused line.
    refused_file: RefCell<Option<fs::File>>,
}

/// A staged message that is not stored yet.
#[derive(Debug, Clone, Copy)]
pub struct Pending<'a> {
    pub at_ms: u64,
    pub line: u64,
    pub hash: i64,
    pub json: &'a str,
}

impl<'a> Pending<'a> {
    fn read(row: &'a Row<'_>) -> rusqlite::Result<Self> {
        Ok(Self {
            at_ms: row.get(0)?,
            line: row.get(1)?,
            hash: row.get(2)?,
            json: row.get_ref(3)?.as_str()?,
        })
    }
}

/// The key under which the cluster knows a message's source id.
pub fn hash(id: &str) -> i64 {
    message_id(id).0.cast_signed()
}

/// Parses a column of JSON.
pub fn value(json: &str) -> Value {
    serde_json::from_str(json).expect("the stage holds valid JSON")
}

fn failed(error: rusqlite::Error) -> Failure {
    let next = "set TMPDIR to a directory on a disk with room for twice the unpacked file";
    Failure::new(format!("staging failed: {error}"), "the temporary database", next)
}

impl Stage {
    pub fn new(input: &Path, refused: Option<&Path>) -> Result<Self, Failure> {
        let parent = if input.is_file() {
            input
        } else {
            Path::new(format::FILE_NAME)
        };
        let refused_path = refused.map_or_else(|| parent.with_extension("refused.jsonl"), Path::to_owned);
        let identity = |path: &Path| fs::metadata(path).ok().map(|stat| (stat.dev(), stat.ino()));
        if identity(input).is_some_and(|input| Some(input) == identity(&refused_path)) {
            let message = "the refused lines would overwrite the input";
            let next = "pass another path to --refused";
            return Err(Failure::usage(message, input.display().to_string(), next));
        }
        // SQLite unlinks a database without a name as soon as it creates it, so even a killed process leaves nothing behind.
        let db = Connection::open("").map_err(failed)?;
        let is_disk = |dir: &&str| {
            let stat = rustix::fs::statfs(*dir);
            stat.is_ok_and(|stat| i128::from(stat.f_type) != TMPFS_MAGIC)
                && tempfile::tempfile_in(dir).is_ok()
        };
        let chosen = env::var("TMPDIR").unwrap_or_default();
        if let Some(dir) = [chosen.as_str(), "/var/tmp", "/tmp", "."]
            .into_iter()
            .find(is_disk)
        {
            db.pragma_update(None, "temp_store_directory", dir)
                .map_err(failed)?;
        }
        // Otherwise SQLite compiles a range query again whenever its parameters change.
        db.set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_QPSG, true)
            .map_err(failed)?;
        db.set_prepared_statement_cache_capacity(64);
        db.execute_batch(SCHEMA).map_err(failed)?;
        Ok(Self {
            db,
            refused: Cell::new(0),
            refused_path,
            refused_file: RefCell::new(None),
        })
    }

    pub fn run(&self, sql: &str, params: impl Params) -> Result<usize, Failure> {
        let mut statement = self.db.prepare_cached(sql).map_err(failed)?;
        statement.execute(params).map_err(failed)
    }

    /// The first row of a query, as a tuple.
    pub fn row<T>(&self, sql: &str, params: impl Params) -> Result<Option<T>, Failure>
    where
        T: for<'a> TryFrom<&'a Row<'a>, Error = rusqlite::Error>,
    {
        let mut statement = self.db.prepare_cached(sql).map_err(failed)?;
        let row: rusqlite::Result<T> = statement.query_row(params, |row| row.try_into());
        row.optional().map_err(failed)
    }

    /// The first value of a query, or 0 if it has no rows.
    pub fn number(&self, sql: &str, params: impl Params) -> Result<u64, Failure> {
        Ok(self.row::<(u64,)>(sql, params)?.map_or(0, |row| row.0))
    }

    /// Calls `visit` with a channel's pending messages in the order of their import, until it breaks.
    pub fn each_pending(
        &self,
        channel: u64,
        visit: &mut dyn FnMut(Pending<'_>) -> Result<ControlFlow<()>, Failure>,
    ) -> Result<(), Failure> {
        let sql = "SELECT at_ms, line, hash, json FROM messages WHERE channel = ? AND place IS NULL ORDER BY at_ms, line";
        let mut statement = self.db.prepare_cached(sql).map_err(failed)?;
        let mut rows = statement.query([channel]).map_err(failed)?;
        while let Some(row) = rows.next().map_err(failed)?
            && visit(Pending::read(row).map_err(failed)?)?.is_continue()
        {}
        Ok(())
    }

    /// The time and line of a channel's next message.
    pub fn first_pending(&self, channel: u64) -> Result<Option<(u64, u64)>, Failure> {
        let sql = "SELECT at_ms, line FROM messages WHERE channel = ? AND place IS NULL ORDER BY at_ms, line LIMIT 1";
        self.row(sql, [channel])
    }

    /// Stages the valid lines of a file and refuses the others. Returns the number of lines.
    pub fn load(&self, path: &Path) -> Result<u64, Failure> {
        let mut progress = Progress::start();
        reader::read(path, |line, bytes| {
            progress.report(format_args!("{line} lines read"));
            let (parsed, json) = match reader::message(bytes) {
                Some(message) => (Ok(Line::Message(Box::new(message))), Value::Null),
                None => match reader::json(bytes) {
                    Ok(json) => (reader::parse(&json), json),
                    Err(reason) => return self.refuse(line, &reason, bytes),
                },
            };
            match parsed.and_then(check::canonicalize) {
                Ok(Valid::Structure(json)) => self.add_structure(line, &json),
                Ok(Valid::Message(message, json)) => self.add_message(line, &message, &json, bytes),
                Err(reason) => self
                    .exclude(line, &json)
                    .and_then(|()| self.refuse(line, &reason, bytes)),
            }
        })
    }

    fn add_structure(&self, line: u64, json: &Value) -> Result<(), Failure> {
        let kind = text(&json["type"]);
        let flags = DECLARED
            | if json["archived"] == true {
                STAYS_ARCHIVED
            } else {
                0
            };
        if kind == "channel" {
            self.channel(false, text(&json["group"]), text(&json["channel"]), flags)?;
        } else if kind == "direct" {
            self.channel(true, text(&json["users"][0]), text(&json["users"][1]), flags)?;
        }
        let sql = "INSERT INTO structure VALUES (?, ?, ?)";
        self.run(sql, (line, kind, json.to_string())).map(drop)
    }

    fn add_message(&self, line: u64, message: &Message, json: &str, original: &[u8]) -> Result<(), Failure> {
        let (group, name) = message.channel_key();
        if let Some(quoted) = message.quote.as_ref().and_then(|quote| quote.channel.as_ref()) {
            self.channel(false, group, quoted.as_str(), QUOTED)?;
        }
        let channel = self.channel(message.direct.is_some(), group, name, HAS_MESSAGES)?;
        let hash = hash(&message.id);
        let row = (line, channel, hash, message.at_ms, json);
        if self.run(
            "INSERT OR IGNORE INTO messages VALUES (?, ?, ?, ?, NULL, NULL, ?)",
            row,
        )? == 0
        {
            let first = self.number(
                "SELECT line FROM messages WHERE channel = ? AND hash = ?",
                (channel, hash),
            )?;
            self.refuse(line, &format!("duplicate id: line {first} has it too"), original)?;
        }
        Ok(())
    }

    /// Finds or adds a channel, sets flags, and returns its id.
    pub fn channel(&self, direct: bool, group: &str, name: &str, flags: u8) -> Result<u64, Failure> {
        let key = (direct, group, name, flags);
        let find = "SELECT id FROM channels WHERE direct = ? AND grp = ? AND name = ? AND flags | ? = flags";
        let upsert = "INSERT INTO channels (direct, grp, name, flags, log) VALUES (?1, ?2, ?3, ?4, '{}')
            ON CONFLICT DO UPDATE SET flags = flags | ?4";
        match self.number(find, key)? {
            0 => self.run(upsert, key).and_then(|_| self.number(find, key)),
            id => Ok(id),
        }
    }

    /// The next page of structure lines of a type. Refuses those of a refused group.
    pub fn structure(&self, kind: &str, mut after: u64) -> Result<Vec<(u64, Value)>, Failure> {
        let sql = "SELECT line, json FROM structure WHERE type = ? AND line > ? ORDER BY line LIMIT 1";
        let mut page = Vec::new();
        while page.len() < PAGE_LINES
            && let Some((line, json)) = self.row::<(u64, String)>(sql, (kind, after))?
        {
            let json = value(&json);
            match self.excluded(text(&json["group"]), "")? {
                Some(reason) => self.refuse_structure(line, &reason, false)?,
                None => page.push((line, json)),
            }
            after = line;
        }
        Ok(page)
    }

    /// With `excludes`, a refused group or channel gets no messages either.
    pub fn refuse_structure(&self, line: u64, reason: &str, excludes: bool) -> Result<(), Failure> {
        let Some((json,)) = self.row::<(String,)>("SELECT json FROM structure WHERE line = ?", [line])?
        else {
            return Ok(());
        };
        self.run("DELETE FROM structure WHERE line = ?", [line])?;
        if excludes {
            self.exclude(line, &value(&json))?;
        }
        self.refuse(line, reason, json.as_bytes())
    }

    /// Refuses all pending messages of a channel.
    pub fn refuse_pending(&self, channel: u64, reason: &str) -> Result<(), Failure> {
        self.each_pending(channel, &mut |pending| {
            let mut json = value(pending.json);
            json["type"] = "message".into();
            self.refuse(pending.line, reason, json.to_string().as_bytes())
                .map(ControlFlow::Continue)
        })
    }

    /// Removes a field from a pending message.
    pub fn remove_field(&self, line: u64, field: &str) -> Result<(), Failure> {
        if let Some((json,)) = self.row::<(String,)>("SELECT json FROM messages WHERE line = ?", [line])? {
            let mut json = value(&json);
            json[field] = Value::Null;
            let row = (format::compact(&json).to_string(), line);
            self.run("UPDATE messages SET json = ? WHERE line = ?", row)?;
        }
        Ok(())
    }

    fn exclude(&self, line: u64, json: &Value) -> Result<(), Failure> {
        let name = match json["type"].as_str() {
            Some("group") => Some(""),
            Some("channel") => json["channel"].as_str(),
            _ => None,
        };
        // An empty name would stand for something else. The statement ignores a row with a null.
        let name = name.filter(|_| json["group"] != "" && json["channel"] != "");
        let sql = "INSERT OR IGNORE INTO excluded VALUES (?, ?, ?)";
        self.run(sql, (json["group"].as_str(), name, line)).map(drop)
    }

    /// Why nothing may be imported into a channel.
    pub fn excluded(&self, group: &str, channel: &str) -> Result<Option<String>, Failure> {
        let line = self.number(
            "SELECT line FROM excluded WHERE grp = ? AND name IN ('', ?)",
            (group, channel),
        )?;
        Ok((line > 0).then(|| format!("its group or channel was refused in line {line}")))
    }

    pub fn refuse(&self, line: u64, reason: &str, original: &[u8]) -> Result<(), Failure> {
        let reason = &reason[..reason.floor_char_boundary(ORIGINAL_BYTES_MAX)];
        if self.refused.replace(self.refused.get() + 1) < REFUSALS_SHOWN_MAX {
            output::note(format_args!(
                "line {line} is refused: {}",
                escape_controls(reason)
            ));
        }
        let original = String::from_utf8_lossy(original.get(..ORIGINAL_BYTES_MAX).unwrap_or(original));
        let entry = json!({ "line": line, "reason": reason, "original": original });
        let write = || -> io::Result<()> {
            let mut file = self
                .refused_file
                .take()
                .map_or_else(|| fs::File::create(&self.refused_path), Ok)?;
            file.write_all(format!("{entry}\n").as_bytes())?;
            self.refused_file.replace(Some(file));
            Ok(())
        };
        write().map_err(|error| {
            let message = format!("the refused lines cannot be written: {error}");
            Failure::new(
                message,
                self.refused_path.display().to_string(),
                "pass a writable path to --refused",
            )
        })
    }
}
