//! An hour of one cluster that starts as 0.2.0, with overlapping faults and maintenance. docs/develop/testing.md has the schedule.

mod alerts;
mod community;
mod scroller;
mod usage;

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, Error, Result};
use futures_util::future::{FutureExt as _, try_join_all};
use serde::Serialize;
use serde_json::{Value, json};
use throng_cluster::history::Trace;
use tokio::time::{sleep, sleep_until};

use self::alerts::{Cause, Prometheus};
use self::community::Community;
use self::usage::Usage;
use crate::ctl::Ctl;
use crate::deployment::{Deployment, EDGES, eventually};
use crate::disk::{self, Disk};
use crate::load::Load;
use crate::process::{Binary, succeed};
use crate::storage::{self, SEALED_RECORDS};
use crate::{PATIENCE, audit, clean_up, progress, sdk, status};

const HUNG_NODE: usize = 2;
const LOST_NODE: usize = 3;
const NEW_NODE: usize = 4;

/// Each fault lasts longer than the `for` of its alert, whatever the length of the day.
const FAULT: Duration = Duration::from_secs(120);
/// How long a fault lasts before the next one joins it.
const HEAD_START: Duration = Duration::from_secs(30);

/// A peak offers 30,000 messages/s.
const PEAK_USERS: usize = 60;
const PEAK_CHANNELS: usize = 50;
const PEAK_PACE: Duration = Duration::from_millis(100);

/// The parameters of a run.
#[derive(Debug)]
pub struct Orders {
    pub binary: Binary,
    /// The release with which the cluster starts. Its clients stay all day.
    pub old: Binary,
    /// The server; `promtool` must be beside it.
    pub prometheus: PathBuf,
    pub trace: PathBuf,
    pub length: Duration,
    pub seed: u64,
    pub dir: PathBuf,
}

/// The result of a run.
#[derive(Debug, Default, Serialize)]
pub struct Report {
    figures: BTreeMap<String, Value>,
    pub violations: Vec<String>,
}

struct Day<'a> {
    orders: &'a Orders,
    dir: PathBuf,
    cluster: Deployment,
    prometheus: Prometheus,
    /// Two apps, with the clients of the release and those of this build.
    communities: [Community; 2],
    /// The finished peaks, each with its app.
    peaks: Vec<(Ctl, Load)>,
    began: Instant,
    report: Report,
}

/// Plays the day. An error means that the cluster could not be set up.
pub async fn run(orders: &Orders) -> Result<Report> {
    let (dir, trace) = (orders.dir.join("bad-day"), Trace::read(&orders.trace)?);
    let mut cluster = Deployment::start(&orders.old, &dir, vec![""; 3], String::new())?;
    cluster.start_edges([""; EDGES])?;
    let mut communities = [
        Community::import(cluster.adopt("old")?, &trace, orders).await?,
        Community::import(cluster.adopt("new")?, &trace, orders).await?,
    ];
    for (half, client) in [&orders.old, &orders.binary].into_iter().enumerate() {
        communities[half].start_replay(client, &trace, half, orders)?;
    }
    let mut day = Day {
        orders,
        prometheus: Prometheus::start(&orders.prometheus, &dir, &cluster)?,
        dir,
        cluster,
        communities,
        peaks: Vec::new(),
        began: Instant::now(),
        report: Report::default(),
    };
    let played = day.play().await;
    day.report.check(played);
    let (report, dir) = (std::mem::take(&mut day.report), day.dir.clone());
    drop(day);
    clean_up(&dir, report.violations.is_empty())?;
    Ok(report)
}

impl Report {
    fn note(&mut self, name: &str, value: Value) {
        progress(format_args!("  {name}: {value}"));
        self.figures.insert(name.to_owned(), value);
    }

    /// Records a failure after which the day can go on.
    fn check(&mut self, result: Result<()>) {
        if let Err(error) = result {
            progress(format_args!("  FAILED: {error:#}"));
            self.violations.push(format!("{error:#}"));
        }
    }
}

impl Day<'_> {
    async fn play(&mut self) -> Result<()> {
        let sampling = self.orders.length / 30;
        self.at(2, "rolling upgrade").await?;
        self.upgrade().await?;
        self.at(6, "finishing the upgrade, and sealing").await?;
        self.finish_upgrade().await?;
        self.at(12, "calm").await?;
        let calm = Usage::sample(&self.cluster, sampling).await?;
        let full = self.back_up().await?;
        self.report.note("full_backup", full);
        self.at(18, "a peak and a hung disk").await?;
        self.peak_and_hung_disk().await?;
        self.at(26, "a raid, an erasure and a backup").await?;
        let backed_up = self.raid_erasure_and_backup().await?;
        self.at(34, "a lost node, which is replaced during a peak")
            .await?;
        self.replace_node().await?;
        self.at(56, "calm").await?;
        let after = Usage::sample(&self.cluster, sampling).await?;
        after.compare(&calm, &mut self.report);
        self.at(58, "the last messages").await?;
        self.audit().await?;
        self.restore(backed_up).await
    }

    /// Waits for a sixtieth part of the day. Every process must still run by then.
    async fn at(&mut self, sixtieths: u32, step: &str) -> Result<()> {
        sleep_until((self.began + self.orders.length * sixtieths / 60).into()).await;
        progress(format_args!("{} s: {step}", self.began.elapsed().as_secs()));
        self.communities.iter_mut().try_for_each(Community::ensure_live)?;
        self.cluster.ensure_running()
    }

    fn ctl(&self) -> Ctl {
        self.communities[0].ctl.clone()
    }

    fn await_whole(&self) -> Result<()> {
        let Ctl { binary, cluster } = self.ctl();
        status::await_whole(&binary, &cluster, PATIENCE).map(drop)
    }

    async fn upgrade(&mut self) -> Result<()> {
        let new = &self.orders.binary;
        self.cluster.binary = new.clone();
        for community in &mut self.communities {
            community.ctl.binary = new.clone();
        }
        // The day's own messages are sealed too, and so early that the first calm period already reads them from their blocks.
        let age_s = self.orders.length.as_secs() / 60;
        self.cluster.tables = format!("[storage]\nseal_after_seconds = {age_s}\n");
        let disk = Disk::new(&disk::build(&self.dir)?, &self.dir, "disk");
        self.cluster.disks.insert(HUNG_NODE, disk);
        for id in 1..=3 {
            self.cluster.restart_core(id)?;
            self.await_whole()?;
        }
        (1..=EDGES).try_for_each(|id| self.cluster.restart_edge(id))
    }

    async fn finish_upgrade(&mut self) -> Result<()> {
        let (began, backup) = (Instant::now(), self.path("before-the-upgrade"));
        self.ctl()
            .run(&["upgrade", "finish", "--backup", &backup])
            .await?;
        self.await_sealed(3, 0).await?;
        self.report.note("sealed_s", json!(began.elapsed().as_secs()));
        // As before the second calm period.
        self.ctl().spread_leaders().await
    }

    /// Waits until the first `nodes` core nodes have no backlog, and have sealed the imported messages and `more`.
    async fn await_sealed(&self, nodes: usize, more: u64) -> Result<()> {
        let due = self.communities.iter().map(Community::imported).sum::<usize>() as u64 + more;
        for (name, address) in &self.cluster.observed()[..nodes] {
            let is_sealed =
                async || {
                    let metrics = storage::metrics(&address.to_string()).await?;
                    Ok(metrics.count(SEALED_RECORDS)? >= due
                        && metrics.count("throng_core_sealing_shards")? == 0)
                };
            storage::until(&format!("sealing on {name}"), is_sealed).await?;
        }
        Ok(())
    }

    async fn back_up(&self) -> Result<Value> {
        let repository = self.path("repository");
        self.ctl()
            .json(&["backup", "--incremental", &repository, "--json"])
            .await
    }

    async fn peak_and_hung_disk(&mut self) -> Result<()> {
        let (disk, ctl) = (self.cluster.disks[&HUNG_NODE].clone(), self.ctl());
        // The node must lead some shards when its disk hangs.
        ctl.spread_leaders().await?;
        let hang = async {
            sleep(HEAD_START).await;
            let began = SystemTime::now();
            disk.hold()?;
            sleep(FAULT).await;
            disk.release()?;
            let cause = Cause::hung_disk(HUNG_NODE, began);
            sleep(HEAD_START).await;
            Ok(cause)
        };
        let cause = self.during_peak(1, hang).await?;
        self.prometheus.causes.push(cause);
        self.await_whole()
    }

    /// Returns the start of the backup.
    async fn raid_erasure_and_backup(&mut self) -> Result<SystemTime> {
        let raided = SystemTime::now();
        let raids = self
            .communities
            .iter()
            .map(|community| community.raid(HEAD_START));
        let erasures = self.communities.iter().map(async |community| {
            sleep(HEAD_START).await;
            community.erase().await
        });
        let backup = async {
            sleep(HEAD_START).await;
            Ok((SystemTime::now(), self.back_up().await?))
        };
        let (raids, erasures, (began, backup)) =
            tokio::try_join!(try_join_all(raids), try_join_all(erasures), backup)?;
        self.prometheus.causes.push(Cause::raid(raided));
        self.report.note("raids", json!(raids));
        self.report.note("erasures_s", json!(erasures));
        self.report.note("incremental_backup", backup);
        Ok(began)
    }

    async fn replace_node(&mut self) -> Result<()> {
        let (lost, ctl) = (SystemTime::now(), self.ctl());
        self.cluster.kill(&[LOST_NODE]);
        fs::remove_dir_all(self.cluster.data(LOST_NODE))?;
        self.cluster.roles.push("");
        self.cluster.spawn_cores(&[NEW_NODE])?;
        sleep(FAULT).await;
        let (node, with) = (LOST_NODE.to_string(), NEW_NODE.to_string());
        let address = self.cluster.address(NEW_NODE).to_string();
        let args = ["node", "replace", &node, "--with", &with, "--address", &address];
        let began = Instant::now();
        // The peak begins with the replacement, and ends whether or not that is complete.
        let (replaced, peak) = tokio::join!(
            async { ctl.run(&args).await.map(|_| began.elapsed().as_secs()) },
            self.during_peak(0, sleep(FAULT - HEAD_START).map(Ok))
        );
        peak?;
        self.report.note("replaced_s", json!(replaced?));
        self.prometheus.scrape(&self.cluster)?;
        self.prometheus.causes.push(Cause::lost_node(LOST_NODE, lost));
        self.await_whole()?;
        ctl.spread_leaders().await
    }

    /// Overloads the cluster from another group of an app, until `work` ends.
    async fn during_peak<T>(&mut self, app: usize, work: impl Future<Output = Result<T>>) -> Result<T> {
        let (ctl, began) = (self.communities[app].ctl.clone(), SystemTime::now());
        let mut clients = Vec::new();
        for user in 0..PEAK_USERS {
            clients.push(sdk::connect(&ctl.binary, &ctl.cluster, &format!("user-{user}"), user).await?);
        }
        let channels = (0..PEAK_CHANNELS).map(|number| format!("channel-{number}"));
        let mut load = Load::open_loop(clients, channels.collect(), PEAK_PACE, self.orders.seed).await?;
        let result = work.await;
        self.report.check(load.finish().await.map_err(Error::msg));
        let name = format!("peak_{}_acked", self.peaks.len() + 1);
        self.report.note(&name, json!(load.ledger.total()));
        self.prometheus.causes.push(Cause::peak(began));
        self.peaks.push((ctl, load));
        result
    }

    async fn audit(&mut self) -> Result<()> {
        for community in &mut self.communities {
            community.finish_replay(self.orders.length, &mut self.report)?;
        }
        // Before the audits' own load.
        self.prometheus.audit(&mut self.report)?;
        self.await_sealed(1, self.peaks[0].1.ledger.total()).await?;
        for community in &self.communities {
            self.report.check(community.audit_logs(None));
            self.report.check(community.audit_raid());
        }
        self.audit_peaks(self.peaks.len())?;
        let verified = self.ctl().run(&["verify", "--live"]).await;
        self.report.check(verified.map(drop));
        let status = self.ctl().run(&["status"]).await;
        self.report.check(status.map(drop));
        Ok(())
    }

    fn audit_peaks(&mut self, count: usize) -> Result<()> {
        for (ctl, load) in &self.peaks[..count] {
            let audited = audit::exports(&ctl.binary, &ctl.cluster, &load.channels, &load.ledger)?;
            for violation in audited.violations {
                self.report.check(Err(Error::msg(violation)));
            }
        }
        Ok(())
    }

    /// Loses every node, and restores the backup that was taken during the raid and the erasure.
    async fn restore(&mut self, backed_up: SystemTime) -> Result<()> {
        progress(format_args!("restoring the incremental backup"));
        self.cluster.kill(&[1, HUNG_NODE, NEW_NODE]);
        fs::rename(self.cluster.data(1), self.dir.join("core-1-lost"))?;
        let (began, ctl, backup) = (Instant::now(), self.ctl(), self.path("fetched"));
        let offline = |args: &[&str]| {
            succeed(
                std::process::Command::new(ctl.binary.path())
                    .arg("ctl")
                    .args(args),
            )
        };
        offline(&["fetch", &self.path("repository"), &backup])?;
        let config = self.path("core-1.toml");
        offline(&[
            "recover",
            "--config",
            &config,
            "--copy",
            &backup,
            "--others-are-lost",
        ])?;
        self.cluster.start_cores(&[1])?;
        eventually(async || ctl.run(&["api", "GET", "/v1/groups/community"]).await)
            .await
            .context("the restored cluster does not serve")?;
        self.report.note("restored_s", json!(began.elapsed().as_secs()));
        for community in &self.communities {
            self.report.check(community.audit_logs(Some(backed_up)));
        }
        // The second peak came after the backup.
        self.audit_peaks(1)
    }

    fn path(&self, name: &str) -> String {
        self.dir.join(name).display().to_string()
    }
}
