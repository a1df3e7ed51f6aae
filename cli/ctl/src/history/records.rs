//! What the imports of a source have done, as import records in the cluster. It is the base of a three-way merge: a run applies what has
//! changed in the file since the last one, and leaves what has changed in the cluster.
//!
//! A record is written ahead of its change, with the changing parts marked as unknown, and again after it. Records hold no names or texts,
//! only user numbers and digests.

use hyper::Method;
use serde_json::{Value, json};
use throng_output::failure::Failure;
use throng_protocol::cluster::import::{RECORDS_MAX, message_id};

use super::stage::Stage;
use super::structure::{items, text};
use crate::bulk::client::{Client, FINISH_UPGRADE, escape};

const ROUTE: &str = "/v1/import/records";

/// The key of the records of users. Their first field is the person's id in the source.
pub const USER_KEY: &str = "users";

/// The digest of a field that an interrupted run may have changed.
pub const UNKNOWN: &str = "?";

/// A short digest of a name or a field. That of the empty text is empty.
pub fn digest(text: &str) -> String {
    match text {
        "" => String::new(),
        _ => format!("{:x}", message_id(text).0),
    }
}

/// The `source` line of the cluster's own exports. Development clusters have the same app id, but each has its own CA.
pub fn own_source(client: &Client<'_>) -> Value {
    let ca = std::fs::read_to_string(&client.file.ca_cert).unwrap_or_default();
    json!({ "type": "source", "source": format!("throng:{}", client.file.app_id), "id": digest(ca.trim()) })
}

/// The record of a user, a group or a part of a group.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Record {
    /// Whether an import of the source has created the item.
    pub is_own: bool,
    /// Whether a run was about to create or remove it. Otherwise its absence means that it was removed in the cluster.
    pub is_pending: bool,
    /// Whether the run had got as far as adding this pending member.
    pub is_attempted: bool,
    /// The version of the group that had lacked a pending item. A kick after it has ended what the run added.
    pub version: u64,
    /// The digests of the fields, as the file last had them.
    pub fields: Vec<String>,
}

impl Record {
    fn parse(value: &str) -> Self {
        let (flags, fields) = value.split_once(':').unwrap_or_default();
        Self {
            is_own: flags.contains('o'),
            is_pending: flags.contains('p'),
            is_attempted: flags.contains('a'),
            version: flags.trim_start_matches(char::is_alphabetic).parse().unwrap_or(0),
            fields: fields.split(',').map(str::to_owned).collect(),
        }
    }

    fn encode(&self) -> String {
        let flag = |is_set, flag| if is_set { flag } else { "" };
        let flags = [
            flag(self.is_attempted, "a"),
            flag(self.is_own, "o"),
            flag(self.is_pending, "p"),
        ]
        .concat();
        let version = if self.version > 0 {
            self.version.to_string()
        } else {
            String::new()
        };
        format!("{flags}{version}:{}", self.fields.join(",").trim_end_matches(','))
    }

    pub fn field(&self, index: usize) -> &str {
        self.fields.get(index).map_or("", String::as_str)
    }
}

/// The key of a record below its source, and its user's name, which is empty for none.
pub type Key<'a> = (&'a str, &'a str);

/// A staged write: its row, and the key, the user's name, the user's number and the value of its record.
type Write = (u64, String, String, u64, String);

/// The two writes of a record.
#[derive(Debug, Clone, Copy)]
pub enum Phase {
    Before,
    After,
}

#[derive(Debug)]
pub struct Records<'a> {
    stage: &'a Stage,
    /// The start of the source's keys.
    prefix: String,
    /// The cluster's limits; `None` without a cluster, or if it is too old to keep records.
    pub limits: Option<Value>,
}

impl<'a> Records<'a> {
    /// Stages the records of a source. Files without one share the empty source.
    pub async fn load(stage: &'a Stage, client: Option<&Client<'_>>, source: &str) -> Result<Self, Failure> {
        let mut records = Self {
            stage,
            prefix: digest(source) + "/",
            limits: None,
        };
        let Some(client) = client else { return Ok(records) };
        let outdated = Failure::outdated_node("").next;
        match client.get("/v1/import/limits").await {
            Err(failure) if [FINISH_UPGRADE, &outdated].contains(&failure.next.as_str()) => {
                return Ok(records);
            }
            limits => records.limits = Some(limits?),
        }
        let first = format!("{ROUTE}?prefix={}", escape(&records.prefix));
        let mut next = Some(first.clone());
        while let Some(route) = next {
            let page: Value = client.get(&route).await?;
            for record in items(&page["records"]) {
                let key = text(&record["key"]).strip_prefix(&records.prefix);
                let row = (key, record["user_number"].as_u64(), text(&record["value"]));
                stage.run("INSERT OR IGNORE INTO records VALUES (?, ?, ?)", row)?;
                if key == Some(USER_KEY) {
                    let fields = Record::parse(row.2);
                    stage.run(
                        "INSERT OR IGNORE INTO known_ids VALUES (?, ?)",
                        (fields.field(0), row.1),
                    )?;
                }
            }
            next = page["next"]
                .as_str()
                .map(|after| format!("{first}&after={}", escape(after)));
        }
        Ok(records)
    }

    /// A record as the cluster has it, or will have it before the changes that are planned so far.
    pub fn get(&self, key: Key<'_>) -> Result<Option<Record>, Failure> {
        let sql = "SELECT before FROM writes WHERE key = ?1 AND user = ?2 UNION ALL SELECT value FROM records
            WHERE key = ?1 AND number = iif(?2 = '', 0, (SELECT number FROM users WHERE name = ?2))";
        let row = self.stage.row::<(String,)>(sql, key)?;
        Ok(row.map(|(value,)| Record::parse(&value)))
    }

    /// Plans the writes around the change of a line. Without `after`, the record is removed.
    pub fn plan(
        &self,
        key: Key<'_>,
        line: u64,
        before: &Record,
        after: Option<&Record>,
    ) -> Result<(), Failure> {
        let after = after.map(Record::encode).unwrap_or_default();
        let row = (key.0, key.1, line, before.encode(), after);
        self.stage
            .run("REPLACE INTO writes VALUES (?, ?, ?, ?, ?)", row)
            .map(drop)
    }

    /// Plans to remove the records whose keys have a prefix, because their group or list is gone.
    pub fn forget(&self, prefix: &str) -> Result<(), Failure> {
        let rows = "FROM records WHERE key >= ?1 AND key < ?1 || '~'";
        self.stage.run(
            &format!("INSERT INTO obsolete SELECT key, number {rows}"),
            [prefix],
        )?;
        self.stage.run(&format!("DELETE {rows}"), [prefix]).map(drop)
    }

    /// Writes the planned records. That of a refused line stays as it was before the change.
    pub async fn write(&self, client: &Client<'_>, phase: Phase) -> Result<(), Failure> {
        let obsolete =
            "SELECT rowid, key, '', number, '' FROM obsolete WHERE rowid > ? ORDER BY rowid LIMIT ?";
        let before = "SELECT rowid, key, user, 0, before FROM writes WHERE rowid > ? ORDER BY rowid LIMIT ?";
        let after = "SELECT rowid, key, user, 0, after FROM writes WHERE rowid > ? AND after != before
            AND line NOT IN refused ORDER BY rowid LIMIT ?";
        let queries: &[&str] = match phase {
            Phase::Before => &[obsolete, before],
            Phase::After => &[after],
        };
        for sql in queries {
            let mut last = 0_u64;
            loop {
                let rows = self.stage.rows::<Write>(sql, (last, RECORDS_MAX))?;
                let Some(row) = rows.last() else { break };
                last = row.0;
                self.send_rows(client, &rows).await?;
            }
        }
        Ok(())
    }

    /// Writes the records of a page of lines around its application: before it the attempts to add members, and after it the results.
    /// A killed run then leaves at most one page in doubt.
    pub async fn write_page(
        &self,
        client: &Client<'_>,
        phase: Phase,
        page: &[(u64, Value)],
    ) -> Result<(), Failure> {
        let sql = match phase {
            Phase::Before => {
                "UPDATE writes SET before = 'a' || before WHERE line = ? AND before GLOB 'op*'
                RETURNING rowid, key, user, 0, before"
            }
            Phase::After => {
                "UPDATE writes SET before = after WHERE line = ? AND after != before AND line NOT IN refused
                RETURNING rowid, key, user, 0, before"
            }
        };
        let mut rows = Vec::new();
        for (line, _) in page {
            rows.extend(self.stage.rows::<Write>(sql, [line])?);
            while rows.len() >= RECORDS_MAX {
                let rest = rows.split_off(RECORDS_MAX);
                self.send_rows(client, &std::mem::replace(&mut rows, rest))
                    .await?;
            }
        }
        self.send_rows(client, &rows).await
    }

    /// Plans the record of a member who is added outside a page of members as an attempt.
    pub fn plan_attempt(&self, key: Key<'_>) -> Result<(), Failure> {
        let sql = "UPDATE writes SET before = 'a' || before WHERE key = ? AND user = ? AND before GLOB 'op*'";
        self.stage.run(sql, key).map(drop)
    }

    async fn send_rows(&self, client: &Client<'_>, rows: &[Write]) -> Result<(), Failure> {
        let records = rows.iter().map(|(_, key, user, number, value)| {
            let (key, user) = (
                format!("{}{key}", self.prefix),
                Some(user).filter(|user| !user.is_empty()),
            );
            json!({ "key": key, "user": user, "user_number": number, "value": value })
        });
        self.send(client, &Vec::from_iter(records)).await
    }

    /// Notes that a run is about to append messages up to a time, from a seq of the channel with this number on.
    pub async fn claim_messages(
        &self,
        client: &Client<'_>,
        channel: &str,
        seq: u64,
        until_ms: u64,
    ) -> Result<(), Failure> {
        let key = format!("{}runs/{channel}/{seq}", self.prefix);
        self.send(client, &[json!({ "key": key, "value": until_ms.to_string() })])
            .await
    }

    /// The first seq and the last time of each run that has appended to the channel with this number.
    pub fn claimed_messages(&self, channel: &str) -> Result<Vec<(u64, u64)>, Failure> {
        let sql = "SELECT CAST(substr(key, length(?1) + 1) AS INTEGER), CAST(value AS INTEGER) FROM records
            WHERE key >= ?1 AND key < ?1 || '~'";
        self.stage.rows(sql, [format!("runs/{channel}/")])
    }

    /// The time of the first message of a file with which the channel of this number was left incomplete.
    pub fn loss(&self, channel: &str) -> Result<Option<u64>, Failure> {
        let sql = "SELECT CAST(value AS INTEGER) FROM records WHERE key = 'losses/' || ? AND number = 0 AND value != ''";
        Ok(self.stage.row::<(u64,)>(sql, [channel])?.map(|row| row.0))
    }

    pub async fn set_loss(
        &self,
        client: &Client<'_>,
        channel: &str,
        from_ms: Option<u64>,
    ) -> Result<(), Failure> {
        let key = format!("{}losses/{channel}", self.prefix);
        let value = from_ms.map(|ms| ms.to_string()).unwrap_or_default();
        self.send(client, &[json!({ "key": key, "value": value })])
            .await?;
        let sql = "REPLACE INTO records VALUES ('losses/' || ?, 0, ?)";
        self.stage.run(sql, (channel, value)).map(drop)
    }

    async fn send(&self, client: &Client<'_>, records: &[Value]) -> Result<(), Failure> {
        if self.limits.is_some() && !records.is_empty() {
            let body = json!({ "records": records }).to_string();
            client.call_path::<Value>(Method::PATCH, ROUTE, body).await??;
        }
        Ok(())
    }
}
