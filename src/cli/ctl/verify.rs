//! `throng ctl verify`: an offline integrity check of a backup or of a stopped node's store; [`live`] checks a running cluster.

mod live;

use std::fmt;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde::{Deserialize, Serialize};
use throng_core::{Contents, Holding, STORE_FOLDER, is_store, missing_wal, verify_without_wal};
use throng_protocol::ids::ShardId;

use crate::cli::failure::{Exit, Failure};
use crate::cli::tell;

/// The arguments of `throng ctl verify`.
#[derive(Debug, Clone, clap::Args)]
pub struct VerifyArgs {
    /// A backup, the data directory of a stopped node, or the directory of `throng up`
    #[arg(value_name = "DIR", required_unless_present = "cluster")]
    folder: Option<PathBuf>,
    /// Compare the replicas of a running cluster instead, by digests of their state at one log index
    #[arg(long, conflicts_with = "here")]
    live: bool,
    /// With --live: the directory that contains cluster.json
    #[arg(long, value_name = "DIR", conflicts_with = "folder")]
    cluster: Option<PathBuf>,
    /// Print one JSON object per store; with --live, one for the cluster
    #[arg(long)]
    json: bool,
    /// Check a single store in this process
    #[arg(long, hide = true)]
    here: bool,
    /// Accept a store that has lost its write-ahead log
    #[arg(long, hide = true, requires = "here")]
    without_wal: bool,
}

/// What was found in a store.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Found {
    /// The folder.
    pub store: PathBuf,
    /// What is wrong, if it is not whole.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub damage: Option<String>,
    /// What it holds, if it is whole.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[serde(deserialize_with = "contents")]
    pub holds: Option<Contents>,
}

/// Serde cannot read the integer keys of a flattened struct from JSON.
fn contents<'de, D: serde::Deserializer<'de>>(from: D) -> Result<Option<Contents>, D::Error> {
    let parse = |value: serde_json::Value| -> serde_json::Result<Contents> {
        let mut contents = Contents::default();
        contents.holding = Holding::deserialize(&value)?;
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

/// What people want to know of that.
pub struct Counts<'a>(pub &'a Contents);

impl fmt::Display for Counts<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Holding {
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

/// Warns on stderr of the shards that were gathered without a quorum.
pub fn warn_without_quorum(holds: &Contents) {
    if !holds.without_quorum.is_empty() {
        tell::note(format_args!(
            "warning: no quorum of {} was available: writes that only the other replicas had are not in the backup",
            shard_list(&holds.without_quorum)
        ));
    }
}

/// Names shards in a sentence: `shard 101`, or `shards 101, 102`.
pub fn shard_list(shards: &[ShardId]) -> String {
    let ids: Vec<String> = shards.iter().map(ToString::to_string).collect();
    let noun = if ids.len() == 1 { "shard" } else { "shards" };
    format!("{noun} {}", ids.join(", "))
}

impl fmt::Display for Found {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let store = self.store.display();
        match (&self.damage, &self.holds) {
            (None, Some(holds)) => write!(f, "{store} is intact: {}", Counts(holds)),
            (Some(damage), _) if missing_wal(&self.store).is_some() => write!(
                f,
                "{store} is corrupt: {damage}\n  Put the files `journal-*` back. If they are lost, a node with healthy peers rebuilds \
                 itself at its start; without peers, `throng ctl recover` continues without the last writes."
            ),
            (damage, _) => write!(
                f,
                "{store} is corrupt: {}\n  Do not start a node on it. Rebuild the node by starting it on an empty data directory, or take \
                 a new backup.",
                damage.as_deref().unwrap_or("it cannot be read")
            ),
        }
    }
}

/// Verifies every store of a directory, or a running cluster.
pub async fn run(args: &VerifyArgs) -> Result<Exit, Failure> {
    let folder = match (args.live, &args.folder, &args.cluster) {
        (true, Some(cluster), _) | (true, _, Some(cluster)) => return live::run(cluster, args.json).await,
        (false, Some(folder), _) => folder,
        (_, None, _) => {
            return Err(Failure::usage(
                "--cluster needs --live",
                "the command line",
                "add --live to compare the replicas of a running cluster, or pass the directory of a backup or a stopped node",
            ));
        }
    };
    if args.here {
        tell::say(serde_json::to_string(&here(folder, args.without_wal)?).unwrap_or_default());
        return Ok(Exit::Holds);
    }
    let mut exit = Exit::Holds;
    for store in stores(folder)? {
        let found = apart(&store)?;
        let holds = found.holds.as_ref().inspect(|holds| warn_without_quorum(holds));
        // A node's store lacks shards by design.
        if holds.is_none_or(|holds| holds.gathered && !holds.missing.is_empty()) {
            exit = Exit::Broken;
        }
        match args.json {
            true => tell::say(serde_json::to_string(&found).unwrap_or_default()),
            false => tell::say(found),
        }
    }
    Ok(exit)
}

/// The stores of a folder, whichever it is.
fn stores(folder: &Path) -> Result<Vec<PathBuf>, Failure> {
    let one = [folder.to_owned(), folder.join(STORE_FOLDER)]
        .into_iter()
        .find(|dir| is_store(dir));
    if let Some(store) = one {
        return Ok(vec![store]);
    }
    let entries =
        std::fs::read_dir(folder).map_err(|error| Failure::io("looking for stores", folder, &error))?;
    let mut found: Vec<PathBuf> = entries
        .flatten()
        .map(|entry| entry.path().join(STORE_FOLDER))
        .filter(|dir| is_store(dir))
        .collect();
    found.sort();
    if found.is_empty() {
        return Err(Failure::usage(
            "the directory contains no store",
            folder.display().to_string(),
            "pass a backup, the data directory of a node, or the directory of `throng up`",
        ));
    }
    Ok(found)
}

/// The contents of a store that is to be recovered. It must be intact, except that it may have lost its WAL files.
pub fn whole_store(store: &Path) -> Result<Contents, Failure> {
    let place = store.display().to_string();
    if !is_store(store) {
        return Err(Failure::usage(
            "the directory contains no store",
            place,
            "pass a backup with --copy, or correct `data` and --id",
        ));
    }
    let Found { damage, holds, .. } = in_child(store, missing_wal(store).is_some())?;
    holds.ok_or_else(|| {
        let why = damage.unwrap_or_default();
        let next = "use another node's data, or pass a backup with --copy";
        Failure::new("the store is corrupt", place, next).because(why)
    })
}

/// Verifies a store in a child process, because a corrupt file can crash its reader.
pub fn apart(store: &Path) -> Result<Found, Failure> {
    in_child(store, false)
}

fn in_child(store: &Path, without_wal: bool) -> Result<Found, Failure> {
    let failed = |error: std::io::Error| Failure::io("verifying the store", store, &error);
    let program = std::env::current_exe().map_err(failed)?;
    let mut command = Command::new(program);
    let output = command
        .args(["ctl", "verify", "--here"])
        .args(without_wal.then_some("--without-wal"))
        .arg(store)
        .output()
        .map_err(failed)?;
    if let Ok(found) = serde_json::from_slice(&output.stdout) {
        return Ok(found);
    }
    if let Some(code) = output.status.code() {
        let said = String::from_utf8_lossy(&output.stderr);
        let first = said.trim().lines().next();
        let why = match first.and_then(|line| line.strip_prefix("error: ")) {
            Some(why) => why.to_owned(),
            None => format!("{} (exit code {code})", said.trim()),
        };
        let next = match why.contains("in use by another process") {
            true => "stop the node first, or verify a backup: `throng ctl backup` works while the node runs",
            false => "fix the reported error and retry",
        };
        let failure = Failure::new("the store cannot be verified", store.display().to_string(), next);
        return Err(failure.because(why));
    }
    Ok(Found {
        store: store.to_owned(),
        damage: Some(format!("the process that read it crashed ({})", output.status)),
        holds: None,
    })
}

fn here(store: &Path, without_wal: bool) -> Result<Found, Failure> {
    let found = |damage, holds| Found {
        store: store.to_owned(),
        damage,
        holds,
    };
    let verified = match without_wal {
        true => verify_without_wal(store),
        false => throng_core::verify_contents(store),
    };
    match verified {
        Ok(holding) => Ok(found(None, Some(holding))),
        Err(error) if error.is_damage() => Ok(found(Some(error.to_string()), None)),
        Err(error) => Err(Failure::new(
            error.to_string(),
            store.display().to_string(),
            "fix the reported error and retry",
        )),
    }
}
