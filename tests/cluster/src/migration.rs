//! The data directories that the releases have written give the same answers after their history is sealed, although every core node is
//! killed during the migration. docs/develop/testing.md describes the directory of these samples.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use serde::Serialize;
use throng_harness::cluster_file::{ClusterFile, Node};
use throng_harness::{observe, poll};

use crate::ctl::Ctl;
use crate::deployment::eventually;
use crate::process::{Binary, Running, keep_search, log_file, serve, succeed};
use crate::storage::{self, SEALED_RECORDS};
use crate::upgrade::released::RELEASES;
use crate::{PATIENCE, progress, status};

/// The scripts that query a cluster. Each release has added one.
const QUERIES: [&str; RELEASES.len()] = ["ask.sh", "ask-users.sh", "ask-more.sh", "ask-features.sh"];

/// The migration of a sample takes only milliseconds.
const KILL_POLL_INTERVAL: Duration = Duration::from_millis(1);

/// The parameters of a run.
#[derive(Debug)]
pub struct Orders {
    pub binary: Binary,
    /// The directory of the archives, their answers and the scripts.
    pub samples: PathBuf,
    pub dir: PathBuf,
}

/// The result of a run. Its serialized field names are a stable interface.
#[derive(Debug, Default, Serialize)]
pub struct Report {
    /// The releases whose directories have passed.
    pub migrated: Vec<&'static str>,
    pub violations: Vec<String>,
}

struct Sample<'a> {
    orders: &'a Orders,
    commit: &'static str,
    queries: &'a [&'a str],
    dir: PathBuf,
    ctl: Ctl,
}

/// Migrates the directory of every release. An error means that one cannot be unpacked.
pub async fn run(orders: &Orders) -> Result<Report> {
    let mut report = Report::default();
    for (index, release) in RELEASES.iter().enumerate() {
        let (commit, dir) = (release.commit, orders.dir.join(release.commit));
        fs::create_dir_all(&dir)?;
        let archive = orders.samples.join(format!("data-{commit}.tar.xz"));
        succeed(Command::new("tar").arg("-xf").arg(archive).arg("-C").arg(&dir))?;
        let sample = Sample {
            orders,
            commit,
            queries: &QUERIES[..=index],
            ctl: Ctl::new(&orders.binary, &dir.join("released")),
            dir,
        };
        let outcome = sample.check().await;
        crate::clean_up(&sample.dir, outcome.is_ok())?;
        match outcome {
            Ok(()) => report.migrated.push(commit),
            Err(error) => report.violations.push(format!("{commit}: {error:#}")),
        }
    }
    Ok(report)
}

impl Sample<'_> {
    async fn check(&self) -> Result<()> {
        let mut up = self.up()?;
        // `throng up` finishes the upgrade as soon as it serves.
        let cores = self.cores()?;
        self.kill_at_first_segments(&cores).await?;
        eventually(async || {
            for (old, new) in cores.iter().zip(self.cores()?) {
                ensure!(new.pid()? != old.pid()?, "{} is not restarted", new.id);
            }
            status::await_whole(&self.ctl.binary, &self.ctl.cluster, PATIENCE)
        })
        .await?;
        let cores = self.cores()?;
        let addresses = cores.iter().map(|core| core.observe().map(str::to_owned));
        storage::settle(&addresses.collect::<Result<Vec<_>>>()?).await?;
        let resumed = observe::total(&cores, SEALED_RECORDS).await?;
        progress(format_args!(
            "{}: {resumed} records were sealed after the kills",
            self.commit
        ));
        ensure!(resumed > 0, "the kills came after the migration");
        self.compare("after the migration")?;
        up.stop_cleanly(PATIENCE)?;

        let mut compact = Command::new(self.ctl.binary.path());
        succeed(compact.args(["ctl", "compact"]).arg(&self.ctl.cluster))?;
        let _up = self.up()?;
        self.compare("after the compaction")?;
        let blocks = observe::total(&self.cores()?, "throng_core_segment_block_reads_total").await?;
        ensure!(blocks > 0, "no answer came from a segment");
        self.ctl.run(&["verify", "--live"]).await?;
        crate::history::exports::move_app(&self.ctl, &self.dir.join("moved")).await
    }

    fn up(&self) -> Result<Running> {
        let mut command = self.ctl.binary.up_command(&self.ctl.cluster, &["--supervised"]);
        command.env("THRONG_CORE_STORAGE_SEAL_AFTER_SECONDS", "0");
        serve(keep_search(&mut command).stderr(log_file(&self.dir.join("up.log"))?))
    }

    fn cores(&self) -> Result<Vec<Node>> {
        Ok(ClusterFile::read(&self.ctl.cluster)?.cores_and_edges().0)
    }

    fn has_segments(&self, core: &Node) -> bool {
        !storage::files(&self.ctl.cluster.join(&core.id).join("store/segments")).is_empty()
    }

    /// Kills each core node as soon as it has created a segment. `throng up` restarts it.
    async fn kill_at_first_segments(&self, cores: &[Node]) -> Result<()> {
        let mut killed = BTreeSet::new();
        let attempt = async || {
            for core in cores {
                if self.has_segments(core) && killed.insert(&core.id) {
                    core.signal(Signal::KILL)?;
                }
            }
            ensure!(killed.len() == cores.len(), "only {killed:?} have begun to seal");
            Ok(())
        };
        poll(PATIENCE, KILL_POLL_INTERVAL, attempt).await
    }

    fn compare(&self, when: &str) -> Result<()> {
        let script =
            |name: &str, args: [&Path; 2]| succeed(Command::new(self.orders.samples.join(name)).args(args));
        let cluster = [self.ctl.binary.path(), &self.ctl.cluster];
        let answers = self.queries.iter().map(|query| script(query, cluster));
        let actual = self.dir.join("answers.txt");
        fs::write(&actual, answers.collect::<Result<String>>()?)?;
        let expected = self.orders.samples.join(format!("answers-{}.txt", self.commit));
        let verdict = script("compare.py", [&expected, &actual]).with_context(|| when.to_owned())?;
        progress(format_args!("{} {when}: {}", self.commit, verdict.trim()));
        Ok(())
    }
}
