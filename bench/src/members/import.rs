//! The two ways to import members, and the check of the result.

use std::fs::File;
use std::io::{BufWriter, Write as _};
use std::ops::Range;
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures_util::{StreamExt, TryStreamExt, stream};
use http::Method;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;

use super::GROUP;
use super::names::{Listing, Names};
use crate::cluster::Cluster;

/// The most that `POST …/members` accepts.
const NAMES_PER_CALL: u64 = 500;

const PARALLEL_CALLS: usize = 8;

/// Runs `throng ctl members import`, and returns its duration.
pub async fn by_command(cluster: &Cluster, names: Names, indexes: Range<u64>) -> Result<Duration> {
    let dir = tempfile::tempdir().context("creating a directory")?;
    let path = dir.path().join("members.txt");
    let mut file = BufWriter::new(File::create(&path).context("creating the input")?);
    for index in indexes {
        writeln!(file, "{}", names.name(index)).context("writing the input")?;
    }
    file.flush().context("writing the input")?;
    let path = path
        .to_str()
        .context("the temporary directory's path is not UTF-8")?;
    let began = Instant::now();
    cluster
        .ctl
        .run(&["members", "import", path, "--group", GROUP, "--json"])
        .await?;
    Ok(began.elapsed())
}

/// Adds members by parallel calls of the Server API, and returns their duration.
pub async fn by_calls(cluster: &Cluster, group: &str, names: Names, indexes: Range<u64>) -> Result<Duration> {
    let (path, end, began) = (format!("{group}/members"), indexes.end, Instant::now());
    let calls = indexes.step_by(NAMES_PER_CALL as usize).map(|first| {
        let batch = first..end.min(first + NAMES_PER_CALL);
        let users: Vec<String> = batch.map(|index| names.name(index)).collect();
        cluster.api.call(Method::POST, &path, json!({"users": users}))
    });
    stream::iter(calls)
        .buffer_unordered(PARALLEL_CALLS)
        .try_collect::<()>()
        .await?;
    Ok(began.elapsed())
}

/// Whether the group's member count and the output of `throng ctl members export` equal the input.
pub async fn is_exact(cluster: &Cluster, names: Names) -> Result<bool> {
    let group = cluster
        .api
        .request(Method::GET, &format!("groups/{GROUP}"), Value::Null)
        .await?;
    let group: Value = serde_json::from_str(&group).context("reading the group")?;
    let mut command = Command::from(
        cluster
            .ctl
            .command(&["ctl", "members", "export", "--group", GROUP]),
    );
    let mut export = command
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .context("running throng")?;
    let mut rows = BufReader::new(export.stdout.take().context("the export has no stdout")?).lines();
    let _header = rows.next_line().await?;
    let mut listing = Listing::new(names);
    while let Some(row) = rows.next_line().await? {
        listing.add(row.split(',').next().unwrap_or_default().trim_matches('"'));
    }
    ensure!(
        export.wait().await?.success(),
        "`throng ctl members export` failed"
    );
    Ok(group["members"] == names.count && listing.is_exact())
}
