//! Verifies a store in a child process, for `throng ctl verify`, backups and recovery, and describes its contents.

use std::fmt;
use std::path::{Path, PathBuf};
use std::process::Command;

#[doc(hidden)]
pub use crate::compat::store_check::*;
use serde::{Deserialize, Serialize};
use throng_core::{Contents, DanglingRefs, StoreSummary, is_store, missing_wal};
use throng_output::failure::Failure;
use throng_output::output;
use throng_protocol::ids::ShardId;

/// The result of verifying a store.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoreCheck {
    /// The store's directory.
    pub store: PathBuf,
    /// The damage, if the store is corrupt.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub damage: Option<String>,
    /// The contents, if the store is intact.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[serde(deserialize_with = "contents")]
    pub holds: Option<Contents>,
}

/// Deserializes [`Contents`] by hand, because serde cannot read the integer keys of a flattened struct from JSON.
fn contents<'de, D: serde::Deserializer<'de>>(from: D) -> Result<Option<Contents>, D::Error> {
    let parse = |value: serde_json::Value| -> serde_json::Result<Contents> {
        let mut contents = Contents::default();
        contents.holding = StoreSummary::deserialize(&value)?;
        contents.missing = Option::deserialize(&value["missing"])?.unwrap_or_default();
        contents.gathered = value["gathered"] == true;
        contents.without_quorum = Option::deserialize(&value["without_quorum"])?.unwrap_or_default();
        Ok(contents)
    };
    Option::deserialize(from)?
        .map(parse)
        .transpose()
        .map_err(serde::de::Error::custom)
}

/// Displays the counts of a store's contents.
#[derive(Debug)]
pub struct Counts<'a>(pub &'a Contents);

impl fmt::Display for Counts<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let StoreSummary {
            users,
            groups,
            channels,
            entries,
            ..
        } = &self.0.holding;
        let missing = &self.0.missing;
        write!(
            f,
            "users {users}, groups {groups}, channels {channels}, messages and changes {entries}"
        )?;
        if !missing.is_empty() {
            write!(
                f,
                "; it lacks {}, so it is not a complete backup",
                shard_list(missing)
            )?;
        }
        Ok(())
    }
}

/// Warns on stderr about the shards that had no quorum when the backup was made.
pub fn warn_without_quorum(contents: &Contents) {
    if !contents.without_quorum.is_empty() {
        output::note(format_args!(
            "warning: no quorum of {} was available: writes that only the other replicas had are not in the backup",
            shard_list(&contents.without_quorum)
        ));
    }
}

/// Describes one kind of dangling references in a line.
#[doc(hidden)]
pub fn describe(dangling: &DanglingRefs) -> String {
    let DanglingRefs {
        description,
        count,
        examples,
        ..
    } = dangling;
    let more = if *count > examples.len() as u64 {
        ", …"
    } else {
        ""
    };
    format!("{description}: {count} ({}{more})", examples.join(", "))
}

/// Names shards in a sentence: `shard 101`, or `shards 101, 102`.
pub fn shard_list(shards: &[ShardId]) -> String {
    let ids: Vec<String> = shards.iter().map(ToString::to_string).collect();
    let noun = if ids.len() == 1 { "shard" } else { "shards" };
    format!("{noun} {}", ids.join(", "))
}

impl fmt::Display for StoreCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let store = self.store.display();
        match (&self.damage, &self.holds) {
            (None, Some(contents)) => write!(f, "{store} is intact: {}", Counts(contents)),
            (Some(corruption), _) if missing_wal(&self.store).is_some() => write!(
                f,
                "{store} is corrupt: {corruption}\n  Put the files `journal-*` back. If they are lost, a node with healthy peers rebuilds \
                 itself at its start; otherwise its log names the recovery, which loses the last writes."
            ),
            _ if throng_core::is_unfinished_backup(&self.store) => write!(
                f,
                "{store} is an unfinished backup\n  Repeat the `throng ctl backup` or `throng ctl fetch` that wrote it."
            ),
            (corruption, _) => write!(
                f,
                "{store} is corrupt: {}\n  Start a node with healthy peers again: it rebuilds its store once it finds the damage, or at \
                 once on an empty data directory. Without peers, keep the store and restore a backup. Replace a corrupt backup with a new one.",
                corruption.as_deref().unwrap_or("it cannot be read")
            ),
        }
    }
}

/// The contents of a store that is to be recovered. It must be intact, except that it may have lost its WAL files.
pub(crate) fn intact_store(store: &Path) -> Result<Contents, Failure> {
    let location = store.display().to_string();
    if !is_store(store) {
        return Err(Failure::usage(
            "the directory contains no store",
            location,
            "pass a backup with --copy, or correct `data` and --id. A repository of incremental backups needs `throng ctl fetch` first",
        ));
    }
    let StoreCheck {
        damage: corruption,
        holds: contents,
        ..
    } = run_child(store, missing_wal(store).is_some())?;
    contents.ok_or_else(|| {
        let reason = corruption.unwrap_or_default();
        let next = "use another node's data, or pass a backup with --copy";
        Failure::new("the store is corrupt", location, next).with_cause(reason)
    })
}

/// Verifies a store in a child process, because a corrupt file can crash its reader.
pub fn verify_isolated(store: &Path) -> Result<StoreCheck, Failure> {
    run_child(store, false)
}

fn run_child(store: &Path, without_wal: bool) -> Result<StoreCheck, Failure> {
    let failed = |error: std::io::Error| Failure::io("verifying the store", store, &error);
    let program = std::env::current_exe().map_err(failed)?;
    let mut command = Command::new(program);
    let output = command
        .args(["ctl", "verify", "--here"])
        .args(without_wal.then_some("--without-wal"))
        .arg(store)
        .output()
        .map_err(failed)?;
    if let Ok(check) = serde_json::from_slice(&output.stdout) {
        return Ok(check);
    }
    if let Some(code) = output.status.code() {
        let output_text = String::from_utf8_lossy(&output.stderr);
        let first = output_text.trim().lines().next();
        let reason = match first.and_then(|line| line.strip_prefix("error: ")) {
            Some(reason) => reason.to_owned(),
            None => format!("{} (exit code {code})", output_text.trim()),
        };
        let next = if reason.contains("in use by another process") {
            "stop the node first, or verify a backup: `throng ctl backup` works while the node runs"
        } else {
            "fix the reported error and retry"
        };
        let failure = Failure::new("the store cannot be verified", store.display().to_string(), next);
        return Err(failure.with_cause(reason));
    }
    Ok(StoreCheck {
        store: store.to_owned(),
        damage: Some(format!("the process that read it crashed ({})", output.status)),
        holds: None,
    })
}
