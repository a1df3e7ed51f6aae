//! `throng ctl verify`: an offline integrity check of a backup or of a stopped node's store; [`live`] checks a running cluster.

mod live;

use std::fmt;
use std::path::{Path, PathBuf};

use throng_backup::strip_scheme;
use throng_core::{DanglingRefs, STORE_DIR, dangling_references, is_store, verify_without_wal};
use throng_output::failure::{Exit, Failure};
use throng_output::output;
use throng_protocol::sort;
use throng_server::store_check::{StoreCheck, describe, verify_isolated, warn_without_quorum};

use crate::repository::Repository;
use crate::{backup, backups};

const PERMANENT_HINT: &str = "But an earlier recovery has left its shards inconsistent. To repair the cluster, run `throng ctl upgrade finish` if it is \
                       below version 3, stop its edges, take a backup, and restore that with `throng ctl recover --copy`";

const TRANSIENT_HINT: &str = "Its shards were saved at different moments, which is normal. `throng ctl recover` reconciles these references, and \
                       a node with peers catches up";

/// The arguments of `throng ctl verify`.
#[derive(Debug, Clone, clap::Args)]
pub struct VerifyArgs {
    /// A backup, a repository of incremental backups, the data directory of a stopped node, or the directory of `throng up`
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

/// Verifies every store of a directory, or a running cluster.
pub async fn run(args: &VerifyArgs) -> Result<Exit, Failure> {
    let dir = match (args.live, &args.folder, &args.cluster) {
        (true, Some(cluster), _) | (true, _, Some(cluster)) => return live::run(cluster, args.json).await,
        (false, Some(dir), _) => dir,
        (_, None, _) => {
            return Err(Failure::usage(
                "--cluster needs --live",
                "the command line",
                "add --live to compare the replicas of a running cluster, or pass the directory of a backup or a stopped node",
            ));
        }
    };
    if args.here {
        output::print(serde_json::to_string(&verify_in_process(dir, args.without_wal)?).unwrap_or_default());
        return Ok(Exit::Holds);
    }
    if backup::is_single_object(dir).await {
        return Err(Failure::usage(
            "an ordinary backup cannot be verified in its bucket",
            dir.display().to_string(),
            "download it with `throng ctl fetch`, which also verifies it",
        ));
    }
    if dir.to_str().and_then(strip_scheme).is_some() || Repository::exists(dir).await {
        return backups::verify(dir, None, args.json).await;
    }
    let mut exit = Exit::Holds;
    for store in stores(dir)? {
        let check = verify_isolated(&store)?;
        let contents = check
            .holds
            .as_ref()
            .inspect(|contents| warn_without_quorum(contents));
        // Missing shards are an error only in a gathered backup. A node's own store may lack shards by design.
        if contents.is_none_or(|contents| contents.gathered && !contents.missing.is_empty()) {
            exit = Exit::Broken;
        }
        // A reference into a missing shard cannot be judged.
        let is_complete = contents.is_some_and(|contents| contents.missing.is_empty());
        let dangling = is_complete
            .then(|| dangling_references(&store))
            .transpose()
            .map_err(|error| {
                let next = "use the release that wrote the store, or another backup";
                Failure::new(
                    "the references between shards cannot be checked",
                    store.display().to_string(),
                    next,
                )
                .with_cause(error.to_string())
            })?;
        if dangling.iter().flatten().any(|dangling| dangling.lasting) {
            exit = Exit::Broken;
        }
        let report = Report {
            found: check,
            dangling,
        };
        if args.json {
            output::print(serde_json::to_string(&report).unwrap_or_default())
        } else {
            output::print(report)
        }
    }
    Ok(exit)
}

/// The result for one store.
#[derive(serde::Serialize)]
struct Report {
    #[serde(flatten)]
    found: StoreCheck,
    /// `None` if the references were not checked.
    #[serde(skip_serializing_if = "Option::is_none")]
    dangling: Option<Vec<DanglingRefs>>,
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.found)?;
        for (permanent, heading) in [(true, PERMANENT_HINT), (false, TRANSIENT_HINT)] {
            let refs = self
                .dangling
                .iter()
                .flatten()
                .filter(|dangling| dangling.lasting == permanent);
            let lines: Vec<String> = refs.map(describe).collect();
            if !lines.is_empty() {
                write!(f, "\n  {heading}:\n    {}", lines.join("\n    "))?;
            }
        }
        Ok(())
    }
}

/// Finds the stores in a backup, a node's data directory, or the directory of `throng up`.
pub(crate) fn stores(directory: &Path) -> Result<Vec<PathBuf>, Failure> {
    let direct = [directory.to_owned(), directory.join(STORE_DIR)]
        .into_iter()
        .find(|dir| is_store(dir));
    if let Some(store) = direct {
        return Ok(vec![store]);
    }
    let entries =
        std::fs::read_dir(directory).map_err(|error| Failure::io("looking for stores", directory, &error))?;
    let mut dirs: Vec<PathBuf> = entries
        .flatten()
        .map(|entry| entry.path().join(STORE_DIR))
        .filter(|dir| is_store(dir))
        .collect();
    sort::sort_by(&mut dirs, Ord::cmp);
    if dirs.is_empty() {
        return Err(Failure::usage(
            "the directory contains no store",
            directory.display().to_string(),
            "pass a backup, the data directory of a node, or the directory of `throng up`",
        ));
    }
    Ok(dirs)
}

fn verify_in_process(store: &Path, without_wal: bool) -> Result<StoreCheck, Failure> {
    let to_check = |corruption, checked_contents| StoreCheck {
        store: store.to_owned(),
        damage: corruption,
        holds: checked_contents,
    };
    let verified = if without_wal {
        verify_without_wal(store)
    } else {
        throng_core::verify_contents(store)
    };
    match verified {
        Ok(contents) => Ok(to_check(None, Some(contents))),
        Err(error) if error.is_corruption() => Ok(to_check(Some(error.to_string()), None)),
        Err(error) => Err(Failure::new(
            error.to_string(),
            store.display().to_string(),
            "fix the reported error and retry",
        )),
    }
}
