//! `throng ctl words`: an app's word lists and their selection, through the Server API with the key of `cluster.json`.

use std::fs::File;
use std::path::{Path, PathBuf};

use clap::Subcommand;
use hyper::Method;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::{Deserialize, Serialize};
use serde_json::json;
use throng_admin::cluster_file::ClusterFile;
use throng_output::failure::{Exit, Failure};
use throng_output::output;

use super::api::escape_controls;
use super::bulk::word_file::{Contents, WordFile, WordLayout};
use super::events::call;

const LISTS: &str = "/v1/moderation/word-lists";
const HOOKS: &str = "/v1/moderation/hooks";
const DEFAULT_POLICY: &str = "/v1/moderation/policy";

/// The subcommands of `throng ctl words`.
#[derive(Debug, Clone, Subcommand)]
pub enum WordsCommand {
    /// Create or replace a word list from a text or CSV file
    Load(LoadArgs),
    /// Show the lists and the default policy, or the words of one list
    Show {
        /// Name of the list
        name: Option<String>,
        /// Show the list's exceptions instead of its words
        #[arg(long, requires = "name")]
        exceptions: bool,
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Choose the lists that apply to the app or to one group; the hook stays as it is, unless it was deleted
    Select(SelectArgs),
    /// Remove a word list
    Remove {
        /// Name of the list
        name: String,
        #[command(flatten)]
        common: CommonArgs,
    },
}

/// The arguments that all subcommands share.
#[derive(Debug, Clone, clap::Args)]
pub struct CommonArgs {
    /// Directory that contains cluster.json, whose API key selects the app
    #[arg(long, value_name = "DIR")]
    cluster: PathBuf,
    /// Print the result as one JSON object
    #[arg(long)]
    json: bool,
}

/// The arguments of `throng ctl words load`.
#[derive(Debug, Clone, clap::Args)]
pub struct LoadArgs {
    /// Name of the list
    name: String,
    /// File with one word or phrase per line, or CSV with a column `word`; UTF-8 or UTF-16
    file: PathBuf,
    /// Effect on a text with one of the words
    #[arg(long, value_parser = ["reject", "mask"])]
    action: String,
    /// File of harmless words and phrases that contain a word of the list, in the same format or with a column `exception`
    #[arg(long, value_name = "FILE")]
    exceptions: Option<PathBuf>,
    /// Let a * at the start or the end of an entry stand for any letters, as in darn* and *heck*
    #[arg(long)]
    wildcards: bool,
    #[command(flatten)]
    layout: WordLayout,
    #[command(flatten)]
    common: CommonArgs,
}

/// The arguments of `throng ctl words select`.
#[derive(Debug, Clone, clap::Args)]
pub struct SelectArgs {
    /// Names of all lists that apply from now on
    #[arg(required_unless_present_any = ["none", "default"])]
    names: Vec<String>,
    /// Select no list
    #[arg(long, conflicts_with = "names")]
    none: bool,
    /// Give this group a policy of its own, instead of changing the app's default
    #[arg(long, value_parser = clap::builder::NonEmptyStringValueParser::new())]
    group: Option<String>,
    /// Return the group to the app's default policy, including its hook
    #[arg(long, requires = "group", conflicts_with_all = ["names", "none"])]
    default: bool,
    #[command(flatten)]
    common: CommonArgs,
}

#[derive(Debug, Serialize, Deserialize)]
struct List {
    name: String,
    action: String,
    count: usize,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    words: Vec<String>,
    // An older node sends none of the following.
    #[serde(default)]
    exception_count: usize,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    exceptions: Vec<String>,
    #[serde(default)]
    wildcards: bool,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

/// The lists and hooks that exist. A policy can also name deleted ones.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Inventory {
    word_lists: Vec<List>,
    hooks: Vec<Hook>,
}

#[derive(Debug, Deserialize)]
struct Hook {
    name: String,
}

#[derive(Debug, Serialize, Deserialize)]
struct Policy {
    word_lists: Vec<String>,
    hook: Option<String>,
    default: bool,
}

#[derive(Debug, Deserialize)]
struct DeleteResponse {
    existed: bool,
}

pub async fn run(command: WordsCommand) -> Result<Exit, Failure> {
    match command {
        WordsCommand::Load(args) => load(&args).await?,
        WordsCommand::Show {
            name: None, common, ..
        } => show_all(&common).await?,
        WordsCommand::Show {
            name: Some(name),
            exceptions,
            common,
        } => {
            let file = ClusterFile::read(&common.cluster)?;
            let list: List = call(&file, Method::GET, &list_path(&name), String::new()).await?;
            common.print(
                &json!(list),
                if exceptions { &list.exceptions } else { &list.words },
            );
            if !common.json && (list.wildcards || list.exception_count > 0) {
                output::note(list.line());
            }
        }
        WordsCommand::Select(args) => select(&args).await?,
        WordsCommand::Remove { name, common } => {
            let file = ClusterFile::read(&common.cluster)?;
            let DeleteResponse { existed } =
                call(&file, Method::DELETE, &list_path(&name), String::new()).await?;
            let line = if existed {
                format!("the word list {name} is removed")
            } else {
                format!("there is no word list {name}; nothing was changed")
            };
            common.print(&json!({"name": name, "existed": existed}), &[line]);
        }
    }
    Ok(Exit::Holds)
}

async fn load(args: &LoadArgs) -> Result<(), Failure> {
    let mut warnings = Vec::new();
    let mut read = |path: &Path, contents| -> Result<Vec<String>, Failure> {
        let input = File::open(path).map_err(|error| Failure::io("reading", path, &error))?;
        let location = path.display().to_string();
        let file = WordFile::read(input, &args.layout, contents, &location)?;
        let locate = |text: &String| format!("{location}: {text}");
        file.notes.iter().map(locate).for_each(output::note);
        warnings.extend(file.warnings.iter().map(locate));
        if file.has_unread_exceptions && args.exceptions.is_none() {
            warnings.push(format!(
                "{location}: the column of exceptions is ignored; to load it, also pass the file as --exceptions"
            ));
        }
        Ok(file.words)
    };
    let mut body = json!({"action": args.action, "words": read(&args.file, Contents::Words)?});
    // An older node refuses these fields, so they are sent only on request.
    if let Some(path) = &args.exceptions {
        body["exceptions"] = json!(read(path, Contents::Exceptions)?);
    }
    if args.wildcards {
        body["wildcards"] = json!(true);
    }
    let file = ClusterFile::read(&args.common.cluster)?;
    let Inventory { word_lists, .. } = call(&file, Method::GET, LISTS, String::new()).await?;
    let had_exceptions = |old: &List| old.name == args.name && old.exception_count > 0;
    if args.exceptions.is_none() && word_lists.iter().any(had_exceptions) {
        warnings
            .push("the list's previous exceptions are removed, because --exceptions is missing".to_owned());
    }
    let mut list: List = call(&file, Method::PUT, &list_path(&args.name), body.to_string()).await?;
    list.warnings.append(&mut warnings);
    for warning in &list.warnings {
        output::note(format_args!("warning: {}", escape_controls(warning)));
    }
    let policy: Policy = call(&file, Method::GET, DEFAULT_POLICY, String::new()).await?;
    args.common.print(&json!(list), &[list.line()]);
    if !policy.word_lists.contains(&list.name) {
        output::note("the app's default policy does not select it; `throng ctl words select` does that");
    }
    Ok(())
}

async fn show_all(common: &CommonArgs) -> Result<(), Failure> {
    let file = ClusterFile::read(&common.cluster)?;
    let existing = Inventory::read(&file).await?;
    let policy: Policy = call(&file, Method::GET, DEFAULT_POLICY, String::new()).await?;
    let mut lines: Vec<String> = existing.word_lists.iter().map(List::line).collect();
    lines.push(policy.line(&existing));
    common.print(
        &json!({"word_lists": existing.word_lists, "policy": policy}),
        &lines,
    );
    Ok(())
}

async fn select(args: &SelectArgs) -> Result<(), Failure> {
    let file = ClusterFile::read(&args.common.cluster)?;
    let path = match &args.group {
        Some(group) => format!(
            "/v1/groups/{}/moderation",
            utf8_percent_encode(group, NON_ALPHANUMERIC)
        ),
        None => DEFAULT_POLICY.to_owned(),
    };
    let existing = Inventory::read(&file).await?;
    if let Some(name) = args.names.iter().find(|name| !existing.has_list(name)) {
        let next = "check the name with `throng ctl words show`";
        return Err(Failure::usage(
            format!("there is no word list {name:?}"),
            LISTS,
            next,
        ));
    }
    let before: Policy = call(&file, Method::GET, &path, String::new()).await?;
    let hook = before.hook.filter(|name| existing.has_hook(name));
    let (method, body) = if args.default {
        (Method::DELETE, String::new())
    } else {
        (
            Method::PUT,
            json!({"word_lists": args.names, "hook": hook}).to_string(),
        )
    };
    let policy: Policy = call(&file, method, &path, body).await?;
    args.common.print(&json!(policy), &[policy.line(&existing)]);
    Ok(())
}

fn list_path(name: &str) -> String {
    format!("{LISTS}/{}", utf8_percent_encode(name, NON_ALPHANUMERIC))
}

impl CommonArgs {
    fn print(&self, json: &serde_json::Value, lines: &[String]) {
        if self.json {
            output::print(escape_controls(&json.to_string()))
        } else {
            lines.iter().for_each(|line| output::print(escape_controls(line)))
        }
    }
}

impl Inventory {
    async fn read(file: &ClusterFile) -> Result<Self, Failure> {
        let Self { word_lists, .. } = call(file, Method::GET, LISTS, String::new()).await?;
        let Self { hooks, .. } = call(file, Method::GET, HOOKS, String::new()).await?;
        Ok(Self { word_lists, hooks })
    }

    fn has_list(&self, name: &str) -> bool {
        self.word_lists.iter().any(|list| list.name == name)
    }

    fn has_hook(&self, name: &str) -> bool {
        self.hooks.iter().any(|hook| hook.name == name)
    }
}

impl List {
    fn line(&self) -> String {
        let noun = if self.count == 1 { "word" } else { "words" };
        let wildcards = if self.wildcards { ", with wildcards" } else { "" };
        let exceptions = match self.exception_count {
            0 => String::new(),
            1 => "; 1 exception".to_owned(),
            count => format!("; {count} exceptions"),
        };
        format!(
            "{}: {} {noun} to {}{wildcards}{exceptions}",
            self.name, self.count, self.action
        )
    }
}

impl Policy {
    fn line(&self, existing: &Inventory) -> String {
        let owner = if self.default { "default" } else { "group's own" };
        let label = |name: &str, exists| format!("{name}{}", if exists { "" } else { " (deleted)" });
        let names = self
            .word_lists
            .iter()
            .map(|name| label(name, existing.has_list(name)));
        let lists = if self.word_lists.is_empty() {
            "no word list".to_owned()
        } else {
            names.collect::<Vec<_>>().join(", ")
        };
        let hook = self
            .hook
            .as_ref()
            .map(|name| format!(", and the hook {}", label(name, existing.has_hook(name))));
        format!("the {owner} policy selects {lists}{}", hook.unwrap_or_default())
    }
}
