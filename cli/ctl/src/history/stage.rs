//! The temporary database that sorts a history file with constant memory, and the file of refused lines.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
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
use throng_protocol::cluster::ERASED_NAME;
use throng_protocol::cluster::import::message_id;
use throng_protocol::ids::{ChannelId, GroupId, UserId};

use super::check::{self, Valid};
use super::format::{self, Line, Message};
use super::reader;
use super::renames::Renames;
use super::structure::{PAGE_LINES, items, text};
use super::survey::{Kind, List};
use crate::api::escape_controls;
use crate::bulk::progress::Progress;

/// Flags of a channel: what the file says about it.
pub const DECLARED: u8 = 1;
pub const HAS_MESSAGES: u8 = 2;
pub const QUOTED: u8 = 4;
pub const STAYS_ARCHIVED: u8 = 8;
pub const COMPLETE: u8 = 16;

/// The refused lines that are also printed, and the bytes of each that the refused file repeats.
const REFUSALS_SHOWN_MAX: u64 = 5;
const ORIGINAL_BYTES_MAX: usize = 4096;

const TMPFS_MAGIC: i128 = 0x0102_1994;

/// - `excluded` has the groups (with an empty `name`) and channels whose own line was refused: what the cluster
///   has under that name may be open to other people.
/// - `groups` has those that any line names, and the empty name if the file has a direct chat.
/// - In `channels`, a direct chat has its two users as `grp` and `name`. `waits` is 0 if the channel is ready for
///   its next batch, or the line of the message that it waits for. `lacks` is a line that has lost a file.
/// - `messages` holds those that are not given up. A pending one has `json`, and a stored one `place` and `root` instead.
///   Updating its row spares two random writes to indexes by hash.
/// - `stored` has the cluster's messages that are not in the file, and `updates` those that differ from it.
/// - A `list` is the key of a [`List`], or a [`messages_key`]. `losses` has those with a refused line, or the empty key if
///   that could belong to any. `listed` has the file's items, and `surveyed_items` the cluster's.
///   `unlisted_creators` has those who are members by a `group` line alone.
/// - `banned` has the users of [throng's bans](super::bans), each with the time and the state of their last stored message.
/// - `records`, `known_ids`, `obsolete` and `writes` belong to the [import records](super::records).
const SCHEMA: &str = "
    PRAGMA journal_mode = OFF; PRAGMA cache_size = -8192; PRAGMA temp_store = FILE; BEGIN;
    CREATE TABLE structure (line INTEGER PRIMARY KEY, type, json);
    CREATE INDEX structure_by_type ON structure (type, line);
    CREATE TABLE refused (line INTEGER PRIMARY KEY);
    CREATE TABLE losses (list PRIMARY KEY, line) WITHOUT ROWID;
    CREATE TABLE groups (name PRIMARY KEY) WITHOUT ROWID;
    CREATE TABLE users (name PRIMARY KEY, id, number, json) WITHOUT ROWID;
    CREATE TABLE listed (list, name, PRIMARY KEY (list, name)) WITHOUT ROWID;
    CREATE TABLE unlisted_creators (list PRIMARY KEY, name) WITHOUT ROWID;
    CREATE TABLE complete (list PRIMARY KEY, json) WITHOUT ROWID;
    CREATE TABLE surveyed (list PRIMARY KEY) WITHOUT ROWID;
    CREATE TABLE surveyed_items (list, name, json, PRIMARY KEY (list, name)) WITHOUT ROWID;
    CREATE TABLE records (key, number, value, PRIMARY KEY (key, number)) WITHOUT ROWID;
    CREATE TABLE known_ids (id, number, PRIMARY KEY (id, number)) WITHOUT ROWID;
    CREATE TABLE obsolete (key, number);
    CREATE TABLE writes (key, user, line, before, after, UNIQUE (key, user));
    CREATE INDEX writes_by_line ON writes (line);
    CREATE TABLE banned (grp, user, last_ms, is_deleted, PRIMARY KEY (grp, user)) WITHOUT ROWID;
    CREATE TABLE banned_reactions (grp, user, channel, place, reaction, PRIMARY KEY (grp, user, channel, place, reaction)) WITHOUT ROWID;
    CREATE TABLE removals (turn, path, name, is_member);
    CREATE TABLE updates (channel, adds_pin, seq, place, difference, line, json, PRIMARY KEY (channel, adds_pin, seq));
    CREATE TABLE excluded (grp, name, line, PRIMARY KEY (grp, name)) WITHOUT ROWID;
    CREATE TABLE channels (id INTEGER PRIMARY KEY, direct, grp, name, flags, log, waits INTEGER, at_ms, lacks,
        UNIQUE (direct, grp, name));
    CREATE INDEX channels_by_turn ON channels (waits, at_ms);
    CREATE TABLE messages (line INTEGER PRIMARY KEY, channel, hash, at_ms, place, root, json, UNIQUE (channel, hash));
    CREATE INDEX pending_by_time ON messages (channel, at_ms) WHERE place IS NULL;
    CREATE TRIGGER given_up AFTER DELETE ON messages BEGIN UPDATE channels SET waits = 0 WHERE waits = old.line; END;
    CREATE TRIGGER placed AFTER UPDATE OF place ON messages WHEN EXISTS (SELECT 1 FROM channels WHERE waits = old.line)
        BEGIN UPDATE channels SET waits = 0 WHERE waits = old.line; END;
    CREATE TABLE stored (channel, hash, at_ms, place, root, PRIMARY KEY (channel, hash)) WITHOUT ROWID;
    CREATE TABLE dropped (line, kind, item, PRIMARY KEY (line, kind, item)) WITHOUT ROWID;";

/// The names that are remembered in memory, which spares most messages a write to `users`.
const RECENT_USERS_MAX: usize = 10_000;

/// Runs `$body` with the number and the JSON of each staged line of a type.
macro_rules! each_line {
    ($stage:expr, $kind:expr, |$number:pat_param, $line:ident| $body:block) => {
        let mut page = $stage.structure($kind, 0)?;
        while let Some(&(last, _)) = page.last() {
            for &($number, ref $line) in &page $body
            page = $stage.structure($kind, last)?;
        }
    };
}
pub(super) use each_line;

#[derive(Debug)]
pub struct Stage {
    db: Connection,
    pub refused: Cell<u64>,
    /// The first `user` line whose name an earlier one gives to another id.
    pub namesake: Cell<Option<u64>>,
    /// The last time at which a message of the file was sent, edited or pinned; 0 if it has none.
    pub latest_ms: Cell<u64>,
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

/// The key of a channel's messages as a list. A direct chat has its two users as `group` and `name`.
pub fn messages_key(direct: bool, group: &str, name: &str) -> String {
    json!([direct, group, name]).to_string()
}

/// Identifies the source that a `source` line names.
pub fn source_name(line: &Value) -> String {
    [text(&line["source"]), text(&line["id"])]
        .join(" ")
        .trim_end()
        .to_owned()
}

/// Parses a column of JSON.
pub fn value(json: &str) -> Value {
    serde_json::from_str(json).expect("the stage holds valid JSON")
}

/// The key of the list that a refused line belongs to: empty if that is unknown, and `-` for none.
fn losing_list(json: &Value, renames: &Renames) -> String {
    let user = |name: &Value| {
        let mut user = UserId::new(name.as_str()?).ok()?;
        renames.apply(&mut user).ok().map(|()| user)
    };
    let has_group = GroupId::new(text(&json["group"])).is_ok();
    let has_channel = has_group && ChannelId::new(text(&json["channel"])).is_ok();
    let kind = match (
        text(&json["type"]),
        user(&json["direct"][0]),
        user(&json["direct"][1]),
    ) {
        ("message" | "unreadable", Some(a), Some(b)) if json["group"].is_null() => {
            return messages_key(true, a.as_str().min(b.as_str()), a.as_str().max(b.as_str()));
        }
        ("message" | "unreadable", ..) if has_channel => {
            return messages_key(false, text(&json["group"]), text(&json["channel"]));
        }
        ("member", ..) if has_group => Kind::Members,
        ("ban", ..) if has_group => Kind::Bans,
        ("user_group", ..) if has_group => Kind::UserGroups,
        ("channel", ..) if has_group => Kind::Channels,
        ("access", ..) if has_channel => Kind::Access,
        ("user" | "group" | "role" | "direct" | "settings", ..) => return "-".to_owned(),
        _ => return String::new(),
    };
    List::of(kind, json).key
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
        db.set_prepared_statement_cache_capacity(128);
        db.execute_batch(SCHEMA).map_err(failed)?;
        Ok(Self {
            db,
            refused: Cell::new(0),
            namesake: Cell::new(None),
            latest_ms: Cell::new(0),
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

    /// All rows of a query whose result is bounded.
    pub fn rows<T>(&self, sql: &str, params: impl Params) -> Result<Vec<T>, Failure>
    where
        T: for<'a> TryFrom<&'a Row<'a>, Error = rusqlite::Error>,
    {
        let mut statement = self.db.prepare_cached(sql).map_err(failed)?;
        let rows = statement
            .query_map(params, |row| row.try_into())
            .map_err(failed)?;
        rows.collect::<rusqlite::Result<_>>().map_err(failed)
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
    pub fn load(&self, path: &Path, renames: &Renames) -> Result<u64, Failure> {
        let mut progress = Progress::start();
        let mut recent = BTreeSet::new();
        reader::read(path, |line, bytes| {
            progress.report(format_args!("{line} lines read"));
            let mut json = Value::Null;
            let parsed = match reader::message(bytes) {
                Some(message) => Ok(Line::Message(Box::new(message))),
                None => reader::json(bytes).and_then(|value| {
                    json = value;
                    reader::parse(&json)
                }),
            };
            let mut users = Vec::new();
            let valid = parsed.and_then(|mut parsed| {
                renames.apply_all(&mut parsed)?;
                users.extend(
                    parsed
                        .users()
                        .into_iter()
                        .filter(|user| !recent.contains(&**user))
                        .map(|user| user.clone()),
                );
                check::canonicalize(parsed)
            });
            for user in users
                .into_iter()
                .filter(|user| valid.is_ok() && user.as_str() != ERASED_NAME)
            {
                self.run("INSERT OR IGNORE INTO users (name) VALUES (?)", [user.as_str()])?;
                if recent.insert(user) && recent.len() > RECENT_USERS_MAX {
                    recent.clear();
                }
            }
            match valid {
                Ok(Valid::Structure(json)) => self.add_structure(line, &json),
                Ok(Valid::Message(message, json)) => self.add_message(line, &message, &json, bytes),
                // Without it, the run would not revoke what the source has revoked.
                Err(reason) if ["source", "complete"].contains(&text(&json["type"])) => Err(Failure::usage(
                    escape_controls(&reason),
                    format!("line {line}"),
                    "fix the line",
                )),
                Err(reason) => {
                    let json = reader::json(bytes).unwrap_or_default();
                    self.exclude(line, &json)?;
                    self.add_loss(&losing_list(&json, renames), line)?;
                    self.refuse(line, &reason, bytes)
                }
            }
        })
    }

    /// The file's source, which is empty if it names none, and the time of its export if it states one.
    pub fn source(&self) -> Result<(String, Option<u64>), Failure> {
        let (mut source, mut exported_ms) = (None, None);
        each_line!(self, "source", |number, line| {
            if *source.get_or_insert_with(|| source_name(line)) != source_name(line) {
                let next = "import the files of different sources one by one";
                return Err(Failure::usage(
                    "the file has a second source",
                    format!("line {number}"),
                    next,
                ));
            }
            exported_ms = exported_ms.max(line["exported_ms"].as_u64());
        });
        Ok((source.unwrap_or_default(), exported_ms))
    }

    /// The next of the file's groups in the order of their names.
    pub fn next_group(&self, after: Option<&str>) -> Result<Option<String>, Failure> {
        let row = match after {
            Some(name) => self.row::<(String,)>(
                "SELECT name FROM groups WHERE name > ? ORDER BY name LIMIT 1",
                [name],
            )?,
            None => self.row("SELECT name FROM groups ORDER BY name LIMIT 1", [])?,
        };
        Ok(row.map(|row| row.0))
    }

    /// Notes that a list lacks the item of a line.
    pub fn add_loss(&self, list: &str, line: u64) -> Result<(), Failure> {
        self.run("INSERT OR IGNORE INTO losses VALUES (?, ?)", (list, line))
            .map(drop)
    }

    /// A refused line that belongs to a list, or may belong to it.
    pub fn first_loss(&self, list: &str) -> Result<Option<u64>, Failure> {
        let row = self.row::<(u64,)>("SELECT line FROM losses WHERE list IN ('', ?)", [list])?;
        Ok(row.map(|row| row.0))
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
        } else if kind == "complete" && json["list"] == "messages" {
            match items(&json["direct"]) {
                [first, second] => self.channel(true, text(first), text(second), COMPLETE)?,
                _ => self.channel(false, text(&json["group"]), text(&json["channel"]), COMPLETE)?,
            };
        } else if kind == "user" && json["id"].is_string() {
            let user = (text(&json["user"]), text(&json["id"]));
            let sql = "SELECT 1 FROM users WHERE name = ? AND id != ?";
            if self.number(sql, user)? > 0 {
                self.namesake.set(self.namesake.get().or(Some(line)));
            }
            self.run("UPDATE users SET id = ?2 WHERE name = ?1", user)?;
        }
        if let Some(group) = json["group"].as_str() {
            self.run("INSERT OR IGNORE INTO groups VALUES (?)", [group])?;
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
        let latest_ms = message.at_ms.max(message.edited_ms).max(message.pinned_ms);
        self.latest_ms
            .set(self.latest_ms.get().max(latest_ms.unwrap_or(0)));
        let hash = hash(&message.id);
        let row = (line, channel, hash, message.at_ms, json);
        if self.run(
            "INSERT OR IGNORE INTO messages VALUES (?, ?, ?, ?, NULL, NULL, ?)",
            row,
        )? == 0
        {
            let sql = "SELECT line, json = ? FROM messages WHERE channel = ? AND hash = ?";
            let (first, is_equal) = self
                .row::<(u64, bool)>(sql, (json, channel, hash))?
                .unwrap_or_default();
            if !is_equal {
                self.add_loss(&messages_key(message.direct.is_some(), group, name), line)?;
            }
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
            0 => {
                self.run(
                    "INSERT OR IGNORE INTO groups VALUES (?)",
                    [if direct { "" } else { group }],
                )?;
                self.run(upsert, key).and_then(|_| self.number(find, key))
            }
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
        self.run("INSERT INTO refused VALUES (?)", [line])?;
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
