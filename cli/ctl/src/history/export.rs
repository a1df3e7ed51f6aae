//! `throng ctl history export`: writes groups and direct chats as a history file, or one user's data. Equal contents give equal history
//! files on any cluster.

mod groups;
mod messages;
mod settings;
mod user;

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, File};
use std::io::{self, BufWriter, Write as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::PathBuf;
use std::time::Duration;

use rusqlite::Connection;
use serde_json::{Value, json};
use throng_admin::cluster_file::ClusterFile;
use throng_admin::{datetime, diagnosis};
use throng_output::failure::{Exit, Failure};
use throng_output::output;
use throng_protocol::ids::{GroupId, UserId};

use super::files::Files;
use super::format::{FILE_NAME, compact};
use super::structure::{PROFILES_MAX, items, text};
use crate::bulk::client::{Client, escape};
use crate::bulk::progress::Progress;

/// The name of a user's export, which the import cannot read.
const USER_FILE_NAME: &str = "user.jsonl";

/// The data that no history file has.
const LEFT_OUT: [&str; 5] = [
    "earlier versions of edited messages, and the threads of removed replies",
    "users' read positions, drafts, followed threads, notification settings, receipt choices and rate limits",
    "devices, push tokens and blocks",
    "mutes, suspensions, reports, invitations, dates of joining, and the actors, reasons and locks of bans and extension keys",
    "keys, webhooks, events and pre-send hooks",
];

const LEFT_OUT_OF_GROUPS: [&str; 1] =
    ["the app's settings, and its default moderation policy, push policy and rate limits"];

const LEFT_OUT_OF_USER: [&str; 5] = [
    "other users' messages, including quoted ones and the extension keys that the user has set on them",
    "earlier versions of edited messages, and uploads that no message has",
    "read positions, drafts, hidden messages, and pinned or hidden chats",
    "reports, invitations, access lists, user groups, and bans in groups without a message or reaction of the user",
    "push tokens, and the names of moderators",
];

/// The arguments of `throng ctl history export`.
#[derive(Debug, Clone, clap::Args)]
pub struct ExportArgs {
    /// New or empty directory for history.jsonl, or user.jsonl, and files/
    #[arg(value_name = "OUTPUT")]
    dir: PathBuf,
    /// Directory that contains cluster.json
    #[arg(long, value_name = "DIR")]
    cluster: PathBuf,
    /// Group to export; may be repeated
    #[arg(long, value_parser = GroupId::new, required_unless_present_any = ["direct", "all", "user"])]
    group: Vec<GroupId>,
    /// Direct chat to export, as its two users; may be repeated
    #[arg(long, value_name = "USER,USER", value_parser = parse_pair)]
    direct: Vec<[UserId; 2]>,
    /// Export the whole app: its groups, direct chats, profiles and settings
    #[arg(long, conflicts_with_all = ["group", "direct", "user"])]
    all: bool,
    /// Export one user's data into user.jsonl, to answer a data request
    #[arg(long, value_name = "NAME", value_parser = UserId::new, conflicts_with_all = ["group", "direct"])]
    user: Option<UserId>,
    /// How long a failing request is retried, such as 30s or 10m
    #[arg(long, value_name = "DURATION", default_value = "2m", value_parser = datetime::parse_duration)]
    patience: Duration,
    /// Print the result as one JSON object
    #[arg(long)]
    json: bool,
}

impl ExportArgs {
    fn file_name(&self) -> &'static str {
        if self.user.is_some() {
            USER_FILE_NAME
        } else {
            FILE_NAME
        }
    }

    fn left_out(&self) -> Vec<&'static str> {
        match (&self.user, self.all) {
            (Some(_), _) => LEFT_OUT_OF_USER.into(),
            (None, true) => LEFT_OUT.into(),
            (None, false) => [&LEFT_OUT[..], &LEFT_OUT_OF_GROUPS].concat(),
        }
    }
}

struct Export<'a> {
    client: &'a Client<'a>,
    files: Files,
    out: BufWriter<File>,
    /// The history file's name until it is complete.
    partial: PathBuf,
    /// Sorts users and chats on disk: the cluster lists them by number, which differs between clusters.
    db: Connection,
    progress: Progress,
    messages: u64,
    saved_files: u64,
    missing_files: u64,
    /// The word lists that the file has.
    word_lists: BTreeSet<String>,
    left_out: BTreeSet<String>,
}

pub async fn run(args: ExportArgs) -> Result<Exit, Failure> {
    let file = ClusterFile::read(&args.cluster)?;
    let client = Client::open(&file, args.patience).await?;
    diagnosis::with_diagnosis(&file, Box::pin(export(&client, &args))).await
}

async fn export(client: &Client<'_>, args: &ExportArgs) -> Result<Exit, Failure> {
    // Before the directory is written, so that a mistyped name leaves nothing behind.
    let groups = look_up(client, args).await?;
    let mut export = Export::create(client, args)?;
    if let Some(user) = &args.user {
        Box::pin(export.user(user.as_str())).await?;
    } else {
        let time = json!({ "exported_ms": datetime::now_ms() });
        export.write_exact(&merge(super::records::own_source(client), &time))?;
        if args.all {
            export.app_settings().await?;
            export.select_app().await?;
        }
        for group in groups {
            export.select(group).await?;
        }
        Box::pin(export.selected()).await?;
        export.profiles().await?;
    }
    let path = args.dir.join(args.file_name());
    let done = export.out.flush().and_then(|()| export.out.get_ref().sync_all());
    let done = done.and_then(|()| fs::rename(&export.partial, &path));
    done.map_err(|error| Failure::io("writing the export", &path, &error))?;
    let messages = export.messages;
    let files = export.saved_files;
    let missing = export.missing_files;
    let path = path.display().to_string();
    let mut left_out = args.left_out();
    left_out.extend(export.left_out.iter().map(String::as_str));
    let report = json!({ "file": path, "messages": messages, "files": files, "missing_files": missing, "omitted": left_out });
    output::print(if args.json {
        report.to_string()
    } else {
        let left_out = left_out.join("\n  ");
        format!(
            "written to {path}: messages {messages}, files {files}, missing files {missing}\nleft out:\n  {left_out}"
        )
    });
    Ok(if missing == 0 { Exit::Holds } else { Exit::Broken })
}

/// Checks that everything named in the arguments exists, and returns the groups, including those of direct chats.
async fn look_up(client: &Client<'_>, args: &ExportArgs) -> Result<Vec<Value>, Failure> {
    if let Some(user) = &args.user {
        // This request also needs the cluster version of a user's export.
        let path = format!("/v1/users/{}/reactions?limit=1", escape(user));
        client.get::<Value>(&path).await?;
    }
    let mut paths = Vec::from_iter(
        args.group
            .iter()
            .map(|name| format!("/v1/groups/{}", escape(name))),
    );
    for [user, other] in &args.direct {
        let path = format!("/v1/direct/{}/{}", escape(user), escape(other));
        paths.push(group_path(&client.get::<Value>(&path).await?));
    }
    let mut groups = Vec::new();
    for path in paths {
        groups.push(client.get(&path).await?);
    }
    Ok(groups)
}

impl<'a> Export<'a> {
    fn create(client: &'a Client<'a>, args: &ExportArgs) -> Result<Self, Failure> {
        let dir = &args.dir;
        if fs::read_dir(dir).is_ok_and(|mut entries| entries.next().is_some()) {
            let message = "the directory is not empty";
            let next = "empty it, or pass a new one";
            return Err(Failure::usage(message, dir.display().to_string(), next));
        }
        let failed = |error: io::Error| Failure::io("creating the export", dir, &error);
        // It will hold private messages.
        let mut builder = DirBuilder::new();
        builder.recursive(true).mode(0o700);
        builder.create(dir.join("files")).map_err(failed)?;
        let partial = dir.join(format!("{}.partial", args.file_name()));
        // An empty name opens a temporary database on disk.
        let db = Connection::open("").map_err(sort_failure)?;
        let schema = "CREATE TABLE names (list, name, fields, PRIMARY KEY (list, name)) WITHOUT ROWID";
        db.execute_batch(schema).map_err(sort_failure)?;
        Ok(Self {
            client,
            files: Files::new(dir)?,
            out: BufWriter::new(File::create_new(&partial).map_err(failed)?),
            partial,
            db,
            progress: Progress::start(),
            messages: 0,
            saved_files: 0,
            missing_files: 0,
            word_lists: BTreeSet::new(),
            left_out: BTreeSet::new(),
        })
    }

    /// Reads a list that a group's limits bound.
    async fn list(&self, path: &str, field: &str) -> Result<Vec<Value>, Failure> {
        let (mut all, mut pages) = (Vec::new(), Pages::new(path, ""));
        while let Some(page) = pages.next(self.client).await? {
            all.extend_from_slice(items(&page[field]));
        }
        Ok(all)
    }

    fn write(&mut self, line: &Value, fields: Value) -> Result<(), Failure> {
        self.write_exact(&compact(&merge(fields, line)))
    }

    fn write_exact(&mut self, line: &Value) -> Result<(), Failure> {
        let (messages, files) = (self.messages, self.saved_files);
        self.progress
            .report(format_args!("{messages} messages and {files} files exported"));
        let written = writeln!(self.out, "{line}");
        written.map_err(|error| Failure::io("writing the export", &self.partial, &error))
    }

    /// Names an omission that only some exports have.
    fn leave_out(&mut self, data: impl Into<String>) {
        self.left_out.insert(data.into());
    }

    fn save_name(&self, list: &str, name: &str, fields: &Value) -> Result<(), Failure> {
        let sql = "INSERT OR IGNORE INTO names VALUES (?, ?, ?)";
        let mut insert = self.db.prepare_cached(sql).map_err(sort_failure)?;
        let inserted = insert.execute((list, name, fields.to_string()));
        inserted.map(drop).map_err(sort_failure)
    }

    /// Removes the first names of a list, and returns them with their fields; `None` if it is empty.
    fn pop_names(&self, list: &str) -> rusqlite::Result<Option<(Vec<String>, Vec<Value>)>> {
        let sql = format!("SELECT name, fields FROM names WHERE list = ? ORDER BY name LIMIT {PROFILES_MAX}");
        let mut select = self.db.prepare_cached(&sql)?;
        let mut rows = select.query([list])?;
        let mut names = Vec::new();
        let mut users = Vec::new();
        while let Some(row) = rows.next()? {
            names.push(row.get::<_, String>(0)?);
            users.push(row.get::<_, String>(1)?.parse::<Value>().unwrap_or_default());
        }
        let sql = "DELETE FROM names WHERE list = ? AND name <= ?";
        let deleted = self.db.execute(sql, (list, names.last()))?;
        Ok((deleted > 0).then_some((names, users)))
    }
}

/// Follows the cursors of a list.
struct Pages {
    /// The URL of a later page, up to its cursor.
    prefix: String,
    next: Option<String>,
}

impl Pages {
    /// `query` is empty, or ends with `after=0`.
    fn new(path: &str, query: &str) -> Self {
        let prefix = format!("{path}{}", query.strip_suffix('0').unwrap_or("?after="));
        let next = Some(format!("{path}{query}"));
        Self { prefix, next }
    }

    async fn next(&mut self, client: &Client<'_>) -> Result<Option<Value>, Failure> {
        let Some(path) = self.next.take() else {
            return Ok(None);
        };
        Ok(Some(self.advance(client.get(&path).await?)))
    }

    /// Like [`Self::next`], for a list that ends if its owner is removed meanwhile.
    async fn next_if_exists(&mut self, client: &Client<'_>) -> Result<Option<Value>, Failure> {
        let Some(path) = self.next.take() else {
            return Ok(None);
        };
        Ok(client.find(&path).await?.map(|page| self.advance(page)))
    }

    fn advance(&mut self, page: Value) -> Value {
        let after = page["next"].as_str();
        self.next = after.map(|after| format!("{}{}", self.prefix, escape(after)));
        page
    }
}

fn group_path(group: &Value) -> String {
    format!("/v1/groups/{}", escape(text(&group["group"])))
}

/// Adds the fields of `other`, replacing those of the same name.
fn merge(mut object: Value, other: &Value) -> Value {
    for (name, field) in other.as_object().into_iter().flatten() {
        object[name] = field.clone();
    }
    object
}

fn parse_pair(pair: &str) -> Result<[UserId; 2], String> {
    let (user, other) = pair.split_once(',').ok_or("expected two users, as in ann,bob")?;
    let parse = |name: &str| UserId::new(name).map_err(|error| error.to_string());
    Ok([parse(user.min(other))?, parse(user.max(other))?])
}

fn sort_failure(error: rusqlite::Error) -> Failure {
    let message = format!("sorting names failed: {error}");
    Failure::new(
        message,
        "the temporary directory",
        "free some space, or set TMPDIR",
    )
}
