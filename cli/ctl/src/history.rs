//! `throng ctl history`: import and export of groups with their messages, through the Server API.
//!
//! An import stages the file in a temporary database and compares it with the cluster. It then revokes rights, applies the structure,
//! appends the new messages and updates the stored ones. All state between runs is in the cluster: each channel's history says where to
//! continue, and the [import records](records) what earlier runs have done.

mod age;
mod bans;
mod batch;
mod check;
mod differences;
mod erased;
mod export;
mod files;
mod format;
mod messages;
mod reader;
mod reconcile;
mod records;
mod references;
mod removals;
mod renames;
mod settings;
mod stage;
mod structure;
mod survey;
#[cfg(test)]
mod tests;
mod updates;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use throng_admin::cluster_file::ClusterFile;
use throng_admin::{datetime, diagnosis};
use throng_output::failure::{Exit, Failure};
use throng_output::output;
use throng_protocol::limits::PINS_MAX;

use self::bans::Bans;
use self::differences::Differences;
use self::erased::ErasedUsers;
use self::files::Files;
use self::messages::Import;
use self::reconcile::Reconciler;
use self::records::{Phase, Records};
use self::removals::Turn;
use self::renames::Renames;
use self::stage::Stage;
use self::structure::Step;
use self::survey::Survey;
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

#[derive(Debug, Clone, Default, clap::Args)]
#[expect(clippy::struct_excessive_bools, reason = "flags of a command")]
pub struct ImportArgs {
    /// A history file (JSON Lines, optionally gzipped), or a directory that contains history.jsonl
    file: PathBuf,
    /// Directory that contains cluster.json; optional for a dry run
    #[arg(long, value_name = "DIR", required_unless_present = "dry_run")]
    cluster: Option<PathBuf>,
    /// Check the file and show how it differs from the cluster, without changing anything
    #[arg(long)]
    dry_run: bool,
    /// Reopen the file's channels at the end; without this they stay archived for a later export
    #[arg(long)]
    finish: bool,
    /// Treat refused lines and missing files as omitted, and reopen their channels
    #[arg(long)]
    accept_loss: bool,
    /// Rename users by a CSV file with the name in the history file and the name in throng
    #[arg(long, value_name = "FILE")]
    user_map: Option<PathBuf>,
    /// Put this text before every user name that --user-map does not rename
    #[arg(long, value_name = "TEXT")]
    user_prefix: Option<String>,
    /// Take existing users and groups with the file's names to be the same people and groups
    #[arg(long, alias = "merge-users")]
    merge: bool,
    /// Apply every line again, which readmits kicked users and undoes other changes made in throng
    #[arg(long)]
    reapply: bool,
    /// Import an export that is older than the last imported one, which undoes the source's changes between them
    #[arg(long)]
    allow_older: bool,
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
    let is_whole = report["closed"] == json!([]) && (report["refused"] == 0 || args.accept_loss);
    Ok(if is_whole && report["stopped"] == json!([]) {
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
    let lines = stage.load(
        &path,
        &Renames::new(args.user_map.as_deref(), args.user_prefix.as_deref())?,
    )?;
    let (source, stated_ms) = stage.source()?;
    let erased_users = match client {
        Some(client) => erased::remove(&stage, client).await?,
        None => ErasedUsers::new(),
    };
    references::check_privacy(&stage)?;
    let (records, differences) = (
        Records::load(&stage, client, &source).await?,
        Differences::default(),
    );
    let dir = path.parent().filter(|dir| !dir.as_os_str().is_empty());
    let mut files = Files::new(dir.unwrap_or(Path::new(".")))?;
    if client.is_some() {
        adapt_to_cluster(&stage, &records, &mut files)?;
    }
    let plan = Reconciler {
        stage: &stage,
        survey: Survey {
            stage: &stage,
            client,
        },
        records: &records,
        differences: &differences,
        args,
    };
    Box::pin(compare_structure(&plan, &source, stated_ms, &erased_users)).await?;
    let import = Import::new(&plan, &files, Box::pin(Bans::load(&plan)).await?)?;
    import.inspect().await?;
    if let Some(client) = import.writer() {
        records.write(client, Phase::Before).await?;
        Box::pin(import.record_known_losses(client)).await?;
        removals::apply(&stage, client, Turn::Rights).await?;
        create_structure(&stage, &records, client).await?;
        removals::apply(&stage, client, Turn::Channels).await?;
        records.write(client, Phase::After).await?;
    }
    import.append_all().await?;
    Box::pin(import.update_all()).await?;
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
        "erased_users": erased_users.len(),
        "differences": differences.counts(),
        "stopped": import.stopped.take(),
        "closed": import.closed.take(),
        "finished": finished,
        "dry_run": args.dry_run,
        "seconds": started.elapsed().as_secs_f64(),
    }))
}

/// Takes the cluster's limit of files, or leaves out what an older cluster lacks.
fn adapt_to_cluster(stage: &Stage, records: &Records<'_>, files: &mut Files) -> Result<(), Failure> {
    let Some(limits) = &records.limits else {
        output::note(
            "below cluster version 5, an import removes and updates nothing, readmits kicked users, does not check whose names it \
             takes, and stores reactions without their users",
        );
        let sql = r#"SELECT line, json FROM messages WHERE line > ? AND instr(json, '"reactions":[') ORDER BY line LIMIT 1"#;
        let mut after = 0_u64;
        while let Some((line, json)) = stage.row::<(u64, String)>(sql, [after])? {
            let mut message = format::Message::from_json(&json);
            message.reactions.iter_mut().for_each(|total| total.users.clear());
            stage.run(
                "UPDATE messages SET json = ? WHERE line = ?",
                (message.to_json(), line),
            )?;
            after = line;
        }
        return Ok(());
    };
    files.bytes_max = limits["file_bytes"].as_u64().unwrap_or(0);
    let sql = r#"SELECT line FROM messages WHERE instr(json, '"files":[') LIMIT 1"#;
    if files.bytes_max == 0
        && let Some((line,)) = stage.row::<(u64,)>(sql, [])?
    {
        let message = "the message has files, but the cluster takes no uploads";
        let next = "give the cluster a writable file store with the setting `files.url`";
        return Err(Failure::new(message, format!("line {line}"), next));
    }
    Ok(())
}

async fn compare_structure(
    plan: &Reconciler<'_>,
    source: &str,
    stated_ms: Option<u64>,
    erased: &ErasedUsers,
) -> Result<(), Failure> {
    let exported_ms = plan.export_time(source, stated_ms)?;
    if let Some(ms) = exported_ms {
        plan.check_age(ms).await?;
    }
    plan.survey.load_users().await?;
    plan.check_names(source, erased).await?;
    plan.run().await?;
    plan.plan_removals().await?;
    if let Some(ms) = exported_ms {
        plan.plan_age(ms)?;
    }
    if plan.args.dry_run {
        let channels_max = plan
            .records
            .limits
            .as_ref()
            .and_then(|limits| limits["channels"].as_u64());
        references::predict(plan.survey, channels_max).await?;
        settings::predict(plan.survey).await?;
    }
    Ok(())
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

async fn create_structure(stage: &Stage, records: &Records<'_>, client: &Client<'_>) -> Result<(), Failure> {
    let mut progress = Progress::start();
    for (kind, step) in structure::STEPS {
        let mut page = stage.structure(kind, 0)?;
        while let Some(&(last, _)) = page.last() {
            if step == Step::Members {
                records.write_page(client, Phase::Before, &page).await?;
            }
            for (line, reason) in structure::apply(client, step, &page).await? {
                stage.refuse_structure(line, &reason, step != Step::DefaultChannels)?;
            }
            if matches!(step, Step::Bans | Step::Members | Step::UserGroups | Step::Access) {
                records.write_page(client, Phase::After, &page).await?;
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
    for (kind, count) in report["differences"].as_object().into_iter().flatten() {
        output::print(format_args!("{}: {count}", kind.replace('_', " ")));
    }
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
    for (list, state) in [("stopped", "stopped"), ("closed", "stays closed")] {
        for stop in structure::items(&report[list]) {
            let [group, channel, line, reason] = ["group", "channel", "line", "reason"].map(|key| &stop[key]);
            let line = if line == 0 {
                String::new()
            } else {
                format!(" at line {line}")
            };
            output::print(format_args!(
                "channel {channel} of {group} {state}{line}: {reason}"
            ));
        }
    }
    if report["closed"] != json!([]) {
        output::print(
            "fix those lines and run again, after deleting a channel that has later messages than a refused one; \
             or pass --accept-loss",
        );
    } else if !is_dry && report["finished"] == false {
        output::print("imported channels stay archived until a run with --finish completes every channel");
    }
}
