//! Permanent loss of a shard's quorum under load, and its online recovery with `throng ctl recover --shard`.

mod chat;
mod plan;
mod verdict;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use rand::SeedableRng;
use rand::rngs::StdRng;
use rustix::process::Signal;
use serde::Deserialize;
use throng_raft_store::inspect::Replica;

use self::chat::{Chat, Guests};
use self::plan::{Plan, Source};
pub use self::verdict::Report;
use crate::deployment::{App, Deployment, eventually};
use crate::load::APP;
use crate::process::Binary;
use crate::shards::Shard;
use crate::status::{self, Status};
use crate::system::blocking;
use crate::{PATIENCE, ctl, logs, progress};

const REPLICAS: usize = 3;

/// Acks per channel that show that it is served.
const WAIT_ACKS: u64 = 10;

/// How often returned nodes are inspected, [`WAIT_ACKS`] apart. Together that outlasts two election timeouts.
const INSPECTIONS: usize = 3;

/// The parameters of a run.
#[derive(Debug, Clone)]
pub struct Orders {
    pub binary: Binary,
    pub rounds: usize,
    /// The seed of the choice of shards and nodes.
    pub seed: u64,
    /// The parent directory of the cluster.
    pub dir: PathBuf,
}

/// Runs all rounds on one cluster, up to the first violation. An error means that the cluster could not be set up.
pub async fn run(orders: &Orders) -> Result<Report> {
    let began = Instant::now();
    let dir = orders.dir.join("shard-loss");
    let zones = ["zone = 'a'", "zone = 'b'", "zone = 'c'"].repeat(plan::NODES / REPLICAS);
    let mut cluster = Deployment::start(&orders.binary, &dir, zones, String::new())?;
    let app = cluster.adopt(APP)?;
    app.operate(&["shards", "balance", "--replicas=3"]).await?;
    cluster.start_edges(["", ""])?;
    let mut run = Run {
        chat: Chat::start(&app).await?,
        cluster,
        app,
        backup: dir.join("backup"),
        report: Report::default(),
    };
    let mut random = StdRng::seed_from_u64(orders.seed);
    for round in 1..=orders.rounds {
        if let Err(error) = run.round(round, &mut random).await {
            run.report.violations.push(format!("round {round}: {error:#}"));
            break;
        }
        run.report.rounds += 1;
        progress(format_args!("  passed at {:.1?}", began.elapsed()));
    }
    let mut report = run.report;
    report.seed = orders.seed;
    report.wall_s = began.elapsed().as_secs_f64();
    report.check_coverage(orders.rounds);
    drop(run.chat);
    run.cluster.finish(report.holds(orders.rounds))?;
    Ok(report)
}

struct Run {
    cluster: Deployment,
    app: App,
    chat: Chat,
    backup: PathBuf,
    report: Report,
}

/// The output of `ctl shards list`.
#[derive(Debug, Deserialize)]
struct Map {
    version: u64,
    changing: bool,
    shards: Vec<Shard>,
}

/// The most up-to-date replica of each recovered shard on the lost disks. They held a quorum, so it has every committed entry.
type LostReplicas = BTreeMap<u32, Replica>;

impl Run {
    async fn round(&mut self, round: usize, random: &mut StdRng) -> Result<()> {
        let plan = Plan::choose(round, &self.map().await?.shards, random)?;
        progress(format_args!("round {round}: {plan}"));
        self.carry_out(&plan).await.with_context(|| plan.to_string())?;
        self.report.count(&plan, self.chat.affected(&plan));
        Ok(())
    }

    async fn carry_out(&mut self, plan: &Plan) -> Result<()> {
        let guests = self.prepare(plan).await.context("before the loss")?;
        let before = self.map().await?;
        self.refuse(plan, &plan.victims).await?;
        let lost = self.lose(plan, &before).await.context("during the outage")?;
        self.recover(plan, &before, &lost).await.context("recovering")?;
        let resumed = self.chat.served(|_| true).await;
        resumed.context("after the recovery")?;
        self.return_disks(plan, &lost).await.context("returning disks")?;
        self.chat.audit(plan, &mut self.report).await?;
        self.chat.check_revocations(&guests, &mut self.report).await?;
        self.chat.create_channel(plan, "after").await?;
        self.heal(plan).await.context("on new disks")?;
        self.chat
            .audit(plan, &mut self.report)
            .await
            .context("on new disks")
    }

    /// Arranges the placement, and makes the changes that must outlast the loss.
    async fn prepare(&mut self, plan: &Plan) -> Result<Guests> {
        for (shard, from, to) in &plan.moves {
            let (shard, from, to) = (shard.to_string(), format!("--from={from}"), format!("--to={to}"));
            self.app.operate(&["shards", "move", &shard, &from, &to]).await?;
        }
        let guests = self.chat.begin_round(plan).await?;
        // A management shard's backup undoes later kicks. Any other backup predates them, so the recovery must reapply them.
        let revokes_first = plan.source_of(plan.management()) == Some(Source::Backup);
        if revokes_first {
            self.chat.revoke(&guests).await?;
        }
        if plan.uses_backup() {
            self.chat.expect_acked(plan, Source::Backup);
            self.app
                .ctl
                .run(&["backup", &self.backup.to_string_lossy()])
                .await?;
        }
        if !revokes_first {
            self.chat.revoke(&guests).await?;
        }
        self.chat.create_channel(plan, "before").await?;
        self.chat.served(|_| true).await?;
        self.chat.expect_acked(plan, Source::Replica);
        status::await_whole(&self.app.ctl.binary, &self.app.ctl.cluster, PATIENCE)?;
        Ok(guests)
    }

    /// Kills the victims, and reads their disks.
    async fn lose(&mut self, plan: &Plan, map: &Map) -> Result<LostReplicas> {
        // Only a survivor that lacks acked messages can reuse their positions, so it is paused until the kill.
        let survivor = map.shards.iter().find(|shard| shard.shard == plan.message());
        let survivor = survivor
            .filter(|shard| plan.source_of(shard.shard) == Some(Source::Replica))
            .and_then(|shard| shard.nodes.iter().find(|node| !plan.victims.contains(node)));
        if let Some(&node) = survivor {
            self.cluster.signal(node, Signal::STOP)?;
            self.chat.served(|_| true).await?;
        }
        self.cluster.kill(&plan.victims);
        if let Some(&node) = survivor {
            self.cluster.signal(node, Signal::CONT)?;
        }
        let stores: Vec<_> = plan.victims.iter().map(|id| self.cluster.store(*id)).collect();
        let mut replicas: Vec<Replica> = blocking(|| logs::read(&stores))?.into_iter().flatten().collect();
        replicas.retain(|replica| plan.source_of(replica.shard.0).is_some());
        replicas.sort_by_key(last_entry);
        self.chat.served(|channel| !channel.is_affected(plan)).await?;
        Ok(replicas
            .into_iter()
            .map(|replica| (replica.shard.0, replica))
            .collect())
    }

    /// Checks that the command is refused while one of `named` answers.
    async fn refuse(&mut self, plan: &Plan, named: &[usize]) -> Result<()> {
        let args = plan.command(named, &self.backup);
        let output = self.app.ctl.output(&borrowed(&args)).await?;
        ensure!(
            output.status.code() == Some(2),
            "{args:?} was not refused, although a named node runs: {output:?}"
        );
        self.report.refusals += 1;
        Ok(())
    }

    async fn recover(&mut self, plan: &Plan, before: &Map, lost: &LostReplicas) -> Result<()> {
        let args = plan.command(&plan.victims, &self.backup);
        let dry_run = [&borrowed(&args)[..], &["--dry-run"]].concat();
        // The meta shard may still be electing a leader.
        let planned = eventually(async || self.app.ctl.json(&dry_run).await).await?;
        let running = (1..=plan::NODES).find(|node| !plan.victims.contains(node));
        let named: Vec<usize> = plan.victims.iter().copied().chain(running).collect();
        self.refuse(plan, &named).await?;
        let (map, status) = tokio::try_join!(self.map(), self.status())?;
        let is_back = |shard: &Shard| plan.source_of(shard.shard).is_some() && status.has_quorum(shard);
        ensure!(
            map.version == before.version && !map.shards.iter().any(is_back),
            "a dry run or a refused command has changed {before:?} to {map:?}, with {status:?}"
        );
        self.chat.expect_applied(plan, &status, lost)?;
        let done = self.app.ctl.json(&borrowed(&args)).await?;
        verdict::check_output(plan, &status, &planned)?;
        verdict::check_output(plan, &status, &done)
    }

    /// Starts victims on their old disks, and checks that these take no part in the recovered shards.
    async fn return_disks(&mut self, plan: &Plan, lost: &LostReplicas) -> Result<()> {
        let returning = plan.returning();
        let ends = lost
            .iter()
            .map(|(shard, replica)| (*shard, last_entry(replica).1));
        let ends: BTreeMap<u32, u64> = ends.collect();
        self.cluster.start_cores(returning)?;
        for _ in 0..INSPECTIONS {
            self.chat.served(|_| true).await?;
            verdict::check_returned(returning, &ends, &self.status().await?)?;
        }
        for shard in self.map().await?.shards {
            let votes = shard.voters.iter().any(|node| plan.victims.contains(node));
            ensure!(
                !votes || !ends.contains_key(&shard.shard),
                "a lost node votes in {shard:?}"
            );
        }
        self.cluster.kill(returning);
        Ok(())
    }

    /// Starts the victims on empty disks, and waits until every shard has all its replicas and these agree.
    async fn heal(&mut self, plan: &Plan) -> Result<()> {
        for id in &plan.victims {
            std::fs::remove_dir_all(self.cluster.data(*id)).context("removing a data directory")?;
        }
        if plan.uses_backup() {
            std::fs::remove_dir_all(&self.backup).context("removing the backup")?;
        }
        self.cluster.start_cores(&plan.victims)?;
        eventually(async || {
            let map = self.map().await?;
            let is_whole =
                |shard: &Shard| shard.nodes.len() >= REPLICAS && shard.voters.len() == shard.nodes.len();
            ensure!(
                !map.changing && map.shards.iter().all(is_whole),
                "replicas are missing: {map:?}"
            );
            self.app.ctl.run(&["status"]).await
        })
        .await?;
        self.app.operate(&["verify", "--live"]).await
    }

    async fn map(&self) -> Result<Map> {
        let list = eventually(async || self.app.ctl.json(&["shards", "list", "--json"]).await).await?;
        serde_json::from_value(list).context("parsing the shards")
    }

    async fn status(&self) -> Result<Status> {
        ctl::report(&self.app.ctl.output(&["status", "--json"]).await?)
    }
}

/// The term and index of a replica's last entry, which may have been purged from its log.
fn last_entry(replica: &Replica) -> (u64, u64) {
    let at = replica.log.last().map(|entry| entry.at).or(replica.applied);
    at.map_or((0, 0), |at| (at.term, at.index))
}

fn borrowed(args: &[String]) -> Vec<&str> {
    args.iter().map(String::as_str).collect()
}
