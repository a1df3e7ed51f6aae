//! `throng ctl backups`: lists, verifies and prunes the backups in a [repository](crate::repository).

use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use serde_json::json;
use throng_admin::datetime::timestamp;
use throng_output::failure::{Exit, Failure};
use throng_output::output;
use throng_server::store_check::shard_list;

use crate::repository::prune::Plan;
use crate::repository::{Manifest, Repository};
use crate::shards::show::size;

/// The subcommands of `throng ctl backups`.
#[derive(Debug, Clone, Subcommand)]
pub enum BackupsCommand {
    /// List the backups, oldest first
    List(RepositoryArgs),
    /// Read every file of every backup, and check it against its checksums
    Verify {
        #[command(flatten)]
        args: RepositoryArgs,
        /// Only this backup, by name or number
        #[arg(long, value_name = "NAME")]
        backup: Option<String>,
    },
    /// Delete old backups, and the files that no remaining backup needs
    Prune {
        #[command(flatten)]
        args: RepositoryArgs,
        /// Keep the latest N complete backups and all later ones [default: all]
        #[arg(long, value_name = "N", value_parser = parse_keep)]
        keep: Option<NonZeroUsize>,
        /// Show what would be deleted
        #[arg(long)]
        dry_run: bool,
        /// Do not read the latest complete backup before deleting older ones
        #[arg(long)]
        no_verify: bool,
    },
}

/// The arguments of all subcommands.
#[derive(Debug, Clone, Args)]
pub struct RepositoryArgs {
    /// Directory or s3://BUCKET/PREFIX, as passed to `throng ctl backup --incremental`
    #[arg(value_name = "REPO")]
    repository: PathBuf,
    /// Print JSON: one object per backup, or one for a prune
    #[arg(long)]
    json: bool,
}

fn parse_keep(text: &str) -> Result<NonZeroUsize, &'static str> {
    text.parse()
        .map_err(|_| "pass a number of at least 1: the latest backup is always kept")
}

pub async fn run(command: BackupsCommand) -> Result<Exit, Failure> {
    match command {
        BackupsCommand::List(args) => list(&args).await,
        BackupsCommand::Verify { args, backup } => {
            verify(&args.repository, backup.as_deref(), args.json).await
        }
        BackupsCommand::Prune {
            args,
            keep,
            dry_run,
            no_verify,
        } => prune(&args, keep, dry_run, no_verify).await,
    }
}

async fn list(args: &RepositoryArgs) -> Result<Exit, Failure> {
    let repository = Repository::at(&args.repository)?;
    let mut exit = Exit::Holds;
    for name in repository.names().await? {
        let manifest = repository.manifest(&name).await?;
        if manifest.is_err() {
            exit = Exit::Broken;
        }
        match (manifest, args.json) {
            (Ok(manifest), true) => output::print(to_json(&manifest)),
            (Ok(manifest), false) => output::print(format_args!(
                "{name}  {}  {}{}",
                timestamp(manifest.created_ms),
                size(Some(manifest.bytes())),
                shortcomings(&manifest)
            )),
            (Err(damage), true) => output::print(json!({"name": name, "damage": [damage]})),
            (Err(damage), false) => output::print(format_args!("{name}  {damage}")),
        }
    }
    Ok(exit)
}

/// Verifies all backups of a repository, or `only` one. As with an ordinary backup, a partial one fails the check.
pub async fn verify(location: &Path, only: Option<&str>, as_json: bool) -> Result<Exit, Failure> {
    let repository = Repository::at(location)?;
    let names = match only {
        Some(_) => vec![repository.name(only).await?],
        None => repository.names().await?,
    };
    let results = repository.verify(&names).await?;
    let mut exit = Exit::Holds;
    for (name, damage) in names.iter().zip(&results) {
        let manifest = repository.manifest(name).await?.ok();
        if !damage.is_empty()
            || manifest
                .as_ref()
                .is_none_or(|manifest| !manifest.missing.is_empty())
        {
            exit = Exit::Broken;
        }
        if as_json {
            let mut report = manifest.as_ref().map_or_else(|| json!({"name": name}), to_json);
            report["damage"] = json!(damage);
            output::print(report);
        } else if let Some(manifest) = manifest.filter(|_| damage.is_empty()) {
            output::print(format_args!("{name} is intact{}", shortcomings(&manifest)));
        } else {
            output::print(format_args!("{name} is damaged:\n  {}", damage.join("\n  ")));
        }
    }
    if results.iter().any(|damage| !damage.is_empty()) {
        output::note(
            "delete the corrupt files, so that no later backup references them, and take a new backup",
        );
    }
    Ok(exit)
}

async fn prune(
    args: &RepositoryArgs,
    keep: Option<NonZeroUsize>,
    dry_run: bool,
    no_verify: bool,
) -> Result<Exit, Failure> {
    let repository = Repository::at(&args.repository)?;
    let plan = Plan::new(&repository, keep).await?;
    if !no_verify {
        plan.verify_survivor(&repository).await?;
    }
    if !dry_run {
        plan.execute(&repository).await?;
    }
    let (kept, removed, files) = (&plan.kept, &plan.removed, plan.files.len());
    if args.json {
        output::print(
            json!({"kept": kept, "removed": removed, "files": files, "bytes": plan.bytes, "dry_run": dry_run}),
        );
        return Ok(Exit::Holds);
    }
    let verb = if dry_run { "would delete" } else { "deleted" };
    for name in removed {
        output::print(format_args!("{verb} {name}"));
    }
    output::print(format_args!(
        "{verb} {files} files ({}); backups kept: {}",
        size(Some(plan.bytes)),
        kept.len()
    ));
    Ok(Exit::Holds)
}

/// The fields that all JSON reports of a backup share.
pub fn to_json(manifest: &Manifest) -> serde_json::Value {
    let sources = manifest.shards.iter();
    let sources = sources.map(|copy| (copy.shard.to_string(), json!(format!("core-{}", copy.node))));
    json!({
        "name": manifest.name,
        "created_ms": manifest.created_ms,
        "bytes": manifest.bytes(),
        "level": manifest.level,
        "sources": sources.collect::<serde_json::Map<_, _>>(),
        "missing": manifest.missing,
        "without_quorum": manifest.without_quorum(),
    })
}

/// Clauses that explain why a backup is not complete; empty if it is.
pub fn shortcomings(manifest: &Manifest) -> String {
    let clauses = [
        ("; it is partial, and lacks", &manifest.missing),
        (
            "; it may lack acked writes, because it had no quorum of",
            &manifest.without_quorum(),
        ),
    ];
    let clauses = clauses.iter().filter(|(_, shards)| !shards.is_empty());
    let clauses: Vec<String> = clauses
        .map(|(text, shards)| format!("{text} {}", shard_list(shards)))
        .collect();
    clauses.concat()
}
