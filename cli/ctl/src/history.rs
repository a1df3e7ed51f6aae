//! `throng ctl history`: import and export of groups with their messages, through the Server API.
//!
//! An import stages the file in a temporary database, compares it with the cluster, creates the structure, and appends the messages.
//! It keeps no state between runs: each channel's history says where to continue.

mod batch;
mod check;
mod erased;
mod export;
mod files;
mod format;
mod messages;
mod reader;
mod references;
mod stage;
mod structure;
#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use throng_admin::cluster_file::ClusterFile;
use throng_admin::{datetime, diagnosis};
use throng_output::failure::{Exit, Failure};
use throng_output::output;
use throng_protocol::limits::PINS_MAX;

use self::files::Files;
use self::messages::Import;
use self::stage::Stage;
use crate::bulk::client::Client;
use crate::bulk::progress::Progress;

/// The dropped quotes, threads, files and pins whose lines are printed.
const OMISSIONS_SHOWN_MAX: u64 = 100;

/// The subcommands of `throng ctl history`.
#[derive(Debug, Clone, clap::Subcommand)]
pub enum HistoryCommand {
    /// Import users, groups and messages with their original times; safe to rerun, also with a later export
    Import(ImportArgs),
    /// Write groups and direct chats with their messages and files, in the format of the import
    Export(export::ExportArgs),
}

#[derive(Debug, Clone, clap::Args)]
pub struct ImportArgs {
    /// A history file (JSON Lines, optionally gzipped), or a directory that contains history.jsonl
    file: PathBuf,
    /// Directory that contains cluster.json; optional for a dry run
    #[arg(long, value_name = "DIR", required_unless_present = "dry_run")]
    cluster: Option<PathBuf>,
    /// Check the file and count what would be imported, without changing the cluster
    #[arg(long)]
    dry_run: bool,
    /// Reopen the file's channels at the end; without this they stay archived for a later export
    #[arg(long)]
    finish: bool,
    /// Where to write refused lines; the default for history.jsonl is history.refused.jsonl
    #[arg(long, value_name = "FILE")]
    refused: Option<PathBuf>,
    /// How long a failing request is retried, such as 30s or 10m; an overloaded cluster is awaited without limit
    #[arg(long, value_name = "DURATION", default_value = "2m", value_parser = datetime::parse_duration)]
    patience: Duration,
    /// Print the result as one JSON object
    #[arg(long)]
    json: bool,
}

pub async fn run(command: HistoryCommand) -> Result<Exit, Failure> {
    let args = match command {
        HistoryCommand::Import(args) => args,
        HistoryCommand::Export(args) => return Box::pin(export::run(args)).await,
    };
    let report = match &args.cluster {
        None => import(&args, None).await?,
        Some(dir) => {
            let file = ClusterFile::read(dir)?;
            let client = Client::open(&file, args.patience).await?.waiting_out_overload();
            diagnosis::with_diagnosis(&file, Box::pin(import(&args, Some(&client)))).await?
        }
    };
    if args.json {
        output::print(&report)
    } else {
        describe(&report)
    }
    Ok(if report["refused"] == 0 && report["stopped"] == json!([]) {
        Exit::Holds
    } else {
        Exit::Broken
    })
}

/// Returns the JSON report.
async fn import(args: &ImportArgs, client: Option<&Client<'_>>) -> Result<Value, Failure> {
    let started = Instant::now();
    let path = if args.file.is_dir() {
        args.file.join(format::FILE_NAME)
    } else {
        args.file.clone()
    };
    let stage = Stage::new(&path, args.refused.as_deref())?;
    let lines = stage.load(&path)?;
    let erased_users = match client {
        Some(client) => erased::remove(&stage, client).await?,
        None => 0,
    };
    references::check_privacy(&stage)?;
    if args.dry_run {
        references::predict(&stage, client).await?;
    }
    let dir = path.parent().filter(|dir| !dir.as_os_str().is_empty());
    let files = Files::new(dir.unwrap_or(Path::new(".")))?;
    let import = Import::new(&stage, &files, client, args.dry_run)?;
    import.inspect().await?;
    if let Some(client) = import.writer() {
        create_structure(&stage, client).await?;
    }
    import.append_all().await?;
    let finished = args.finish && import.finish().await?;
    let dropped = |kind: &str| stage.number("SELECT count(*) FROM dropped WHERE kind = ?", [kind]);
    list_omissions(&stage)?;
    let refused = stage.refused.get();
    Ok(json!({
        "lines": lines,
        "imported": import.imported.get(),
        "skipped": import.skipped.get(),
        "refused": refused,
        "refused_file": (refused > 0).then(|| stage.refused_path.display().to_string()),
        "dropped": { "quotes": dropped("quote")?, "threads": dropped("thread")?, "files": dropped("file")? },
        "erased_users": erased_users,
        "stopped": import.stopped.take(),
        "finished": finished,
        "dry_run": args.dry_run,
        "seconds": started.elapsed().as_secs_f64(),
    }))
}

fn list_omissions(stage: &Stage) -> Result<(), Failure> {
    let sql = "SELECT line, kind FROM dropped GROUP BY line, kind ORDER BY line, kind LIMIT 1 OFFSET ?";
    for index in 0..=OMISSIONS_SHOWN_MAX {
        let Some((line, kind)) = stage.row::<(u64, String)>(sql, [index])? else {
            break;
        };
        output::note(match kind.as_str() {
            _ if index == OMISSIONS_SHOWN_MAX => "further omissions are only counted".to_owned(),
            "quote" => format!("line {line} loses its quote: the original is missing or later"),
            "thread" => format!("line {line} loses its thread: the root is missing, later or targeted"),
            "file" => {
                format!("line {line} loses a file that is missing, empty, too large or outside the directory")
            }
            _ => format!("line {line} loses its pin: a channel has at most {PINS_MAX}"),
        });
    }
    Ok(())
}

async fn create_structure(stage: &Stage, client: &Client<'_>) -> Result<(), Failure> {
    let mut progress = Progress::start();
    for (kind, step) in structure::STEPS {
        let mut page = stage.structure(kind, 0)?;
        while let Some(&(last, _)) = page.last() {
            for (line, reason) in structure::apply(client, step, &page).await? {
                stage.refuse_structure(line, &reason, step != structure::Step::DefaultChannels)?;
            }
            progress.report(format_args!("{kind} lines applied up to line {last}"));
            page = stage.structure(kind, last)?;
        }
    }
    Ok(())
}

fn describe(report: &Value) {
    let is_dry = report["dry_run"] == true;
    let dropped = &report["dropped"];
    let verb = if is_dry { "would be imported" } else { "imported" };
    output::print(format_args!(
        "lines: {}; messages {verb}: {}; already stored: {}\nmissing quotes: {}; thread roots: {}; files: {}",
        report["lines"],
        report["imported"],
        report["skipped"],
        dropped["quotes"],
        dropped["threads"],
        dropped["files"],
    ));
    if report["erased_users"] != 0 {
        output::print(format_args!(
            "users skipped because they were erased: {}; their messages are anonymized or deleted, as by the erasure",
            report["erased_users"]
        ));
    }
    if let Some(path) = report["refused_file"].as_str() {
        let count = &report["refused"];
        output::print(format_args!(
            "refused: {count}; see {path} for the lines and reasons"
        ));
    }
    for stop in structure::items(&report["stopped"]) {
        let [group, channel, line, reason] = ["group", "channel", "line", "reason"].map(|key| &stop[key]);
        output::print(format_args!(
            "channel {channel} of {group} stopped at line {line}: {reason}"
        ));
    }
    if !is_dry && report["finished"] == false {
        output::print(
            "channels that an import has archived reopen after a run with --finish in which no channel stops",
        );
    }
}
