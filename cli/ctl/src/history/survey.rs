//! Stages what the cluster has of the users and groups that a file names. Each list is read once, when it is first needed.

use futures_util::{StreamExt as _, stream};
use hyper::Method;
use serde_json::{Value, json};
use throng_output::failure::Failure;

use super::records::digest;
use super::stage::{self, Stage};
use super::structure::{PROFILES_MAX, items, text};
use crate::bulk::client::{Client, escape};
use crate::bulk::progress::Progress;

const QUERIES_IN_FLIGHT: usize = 8;

/// What a [`List`] holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// Only the group itself, under the empty name.
    Group,
    Members,
    Bans,
    Roles,
    UserGroups,
    Channels,
    /// The users of a channel's access list.
    Access,
    /// The users of a user group.
    Users,
}

impl Kind {
    /// Its name in the keys of import records, the field of a page with its items, and the field of an item with its name.
    pub fn fields(self) -> [&'static str; 3] {
        match self {
            Self::Group => ["group", "", ""],
            Self::Members => ["members", "members", "user"],
            Self::Bans => ["bans", "bans", "user"],
            Self::Roles => ["roles", "roles", "role"],
            Self::UserGroups => ["user_groups", "user_groups", "user_group"],
            Self::Channels => ["channels", "channels", "channel"],
            Self::Access => ["access", "members", "user"],
            Self::Users => ["users", "members", "user"],
        }
    }
}

/// A list of a group.
#[derive(Debug, Clone)]
pub struct List<'a> {
    pub kind: Kind,
    pub group: &'a str,
    /// The channel or user group that has the list; empty for the group's own.
    pub owner: &'a str,
    /// Identifies the list in the stage, and begins the keys of its import records.
    pub key: String,
}

impl<'a> List<'a> {
    pub fn new(kind: Kind, group: &'a str, owner: &'a str) -> Self {
        let key = format!("{}/{}/{}/", digest(group), kind.fields()[0], digest(owner));
        Self {
            kind,
            group,
            owner,
            key,
        }
    }

    /// The list of a line's group; for [`Kind::Access`] and [`Kind::Users`], of its channel or user group.
    pub fn of(kind: Kind, line: &'a Value) -> Self {
        let owner = match kind {
            Kind::Access => text(&line["channel"]),
            Kind::Users => text(&line["user_group"]),
            _ => "",
        };
        Self::new(kind, text(&line["group"]), owner)
    }

    /// The key of an item's import record, and its user.
    pub fn record<'n>(&self, name: &'n str) -> (String, &'n str) {
        match self.kind.fields()[2] {
            "user" => (self.key.clone(), name),
            _ => (format!("{}{}", self.key, digest(name)), ""),
        }
    }

    pub fn path(&self) -> String {
        let route = match self.kind {
            Kind::Group => String::new(),
            Kind::UserGroups => "/user-groups".to_owned(),
            Kind::Access => format!("/channels/{}/access/members", escape(self.owner)),
            Kind::Users => format!("/user-groups/{}/members", escape(self.owner)),
            kind => format!("/{}", kind.fields()[0]),
        };
        format!("/v1/groups/{}{route}", escape(self.group))
    }
}

impl std::fmt::Display for List<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { group, owner, .. } = self;
        match self.kind {
            Kind::Access => write!(f, "the access list of {group}/{owner}"),
            Kind::Users => write!(f, "the user group {owner} of {group}"),
            kind => write!(f, "the {} of {group}", kind.fields()[0].replace('_', " ")),
        }
    }
}

/// Without a client, the cluster counts as empty.
#[derive(Debug, Clone, Copy)]
pub struct Survey<'a> {
    pub stage: &'a Stage,
    pub client: Option<&'a Client<'a>>,
}

impl Survey<'_> {
    /// Stages the number and the profile of each of the file's users who exists.
    pub async fn load_users(&self) -> Result<(), Failure> {
        let Some(client) = self.client else { return Ok(()) };
        let mut after = String::new();
        let pages = std::iter::from_fn(|| {
            let sql = "SELECT name FROM users WHERE name > ? ORDER BY name LIMIT ?";
            match self.stage.rows::<(String,)>(sql, (&after, PROFILES_MAX)) {
                Ok(rows) => {
                    after.clone_from(&rows.last()?.0);
                    Some(Ok(Vec::from_iter(rows.into_iter().map(|row| row.0))))
                }
                Err(failure) => Some(Err(failure)),
            }
        });
        let query = |users: Result<Vec<String>, Failure>| async move {
            let body = json!({ "users": users? }).to_string();
            let response = client.call_path::<Value>(Method::POST, "/v1/profiles/query", body);
            Ok::<_, Failure>(response.await??)
        };
        let mut responses = stream::iter(pages).map(query).buffer_unordered(QUERIES_IN_FLIGHT);
        while let Some(response) = responses.next().await {
            for profile in items(&response?["profiles"]) {
                let row = (
                    profile["user_number"].as_u64(),
                    profile.to_string(),
                    text(&profile["user"]),
                );
                self.stage
                    .run("UPDATE users SET number = ?, json = ? WHERE name = ?", row)?;
            }
        }
        Ok(())
    }

    pub async fn load(&self, list: &List<'_>) -> Result<(), Failure> {
        let is_new = self
            .stage
            .run("INSERT OR IGNORE INTO surveyed VALUES (?)", [&list.key])?
            > 0;
        let Some(client) = self.client.filter(|_| is_new) else {
            return Ok(());
        };
        let (path, mut progress) = (list.path(), Progress::start());
        let [_, field, name] = list.kind.fields();
        let mut next = client.find(&path).await?;
        while let Some(page) = next.take() {
            if list.kind == Kind::Group {
                return self.insert(list, "", &page);
            }
            for item in items(&page[field]) {
                self.insert(list, text(&item[name]), item)?;
                // The records of a user whom the file lacks are found by number too.
                if let Some(number) = item["user_number"].as_u64() {
                    let sql = "INSERT OR IGNORE INTO users (name, number) VALUES (?, ?)";
                    self.stage.run(sql, (text(&item[name]), number))?;
                }
            }
            progress.report(format_args!("reading {list}"));
            if let Some(after) = page["next"].as_str() {
                next = Some(client.get(&format!("{path}?after={}", escape(after))).await?);
            }
        }
        Ok(())
    }

    /// An item as the Server API lists it.
    pub async fn find(&self, list: &List<'_>, name: &str) -> Result<Option<Value>, Failure> {
        self.load(list).await?;
        let sql = "SELECT json FROM surveyed_items WHERE list = ? AND name = ?";
        let row = self.stage.row::<(String,)>(sql, (&list.key, name))?;
        Ok(row.map(|(json,)| stage::value(&json)))
    }

    pub fn insert(&self, list: &List<'_>, name: &str, item: &Value) -> Result<(), Failure> {
        let row = (&list.key, name, item.to_string());
        self.stage
            .run("REPLACE INTO surveyed_items VALUES (?, ?, ?)", row)
            .map(drop)
    }
}
