//! The cluster version rises only when all nodes support it. Afterwards a release that does not support it is refused with
//! a reason, and one that does can still rejoin.

use std::path::Path;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde::Deserialize;
use throng_protocol::model::ClusterVersion;

use super::replays::Replays;
use super::report::{Finish, Report};
use super::traffic::Traffic;
use super::{Orders, PATIENCE, SHAPE, invitations, moderation, reactions};
use crate::ctl::{self, Ctl};
use crate::logs;
use crate::process::Binary;
use crate::status::{self, Status};
use crate::system::{CORES, System};

/// Acks per channel that a stopped node must miss to need snapshots.
const MISSED: usize = 300;

/// Acks per channel that are awaited between two steps.
const BETWEEN: usize = 3;

/// The checked fields of `throng ctl upgrade finish --json`.
#[derive(Debug, Deserialize)]
struct FinishReport {
    level: u64,
    finished: bool,
    nodes: Vec<Node>,
}

#[derive(Debug, Deserialize)]
struct Node {
    id: String,
    holds_back: Option<String>,
}

/// Upgrades all nodes, tries `upgrade finish` along the way, and checks whether the release can rejoin afterwards.
pub async fn run(orders: &Orders, dir: &Path, report: &mut Report) -> Result<()> {
    let mut random = StdRng::seed_from_u64(orders.seed);
    let (old, new) = (&orders.released.binary, &orders.binary);
    let is_older = orders.released.release.level < ClusterVersion::NEWEST;
    let mut system = match is_older {
        true => orders.start_released(dir, random.random(), SHAPE).await?,
        // Leave the cluster at the first cluster version, so that there is a higher one to raise it to.
        false => System::start(old, &dir.join("system"), random.random(), SHAPE).await?,
    };
    let traffic = Traffic::start(new, &system.cluster(), random.random()).await?;
    let finish = report.finish.insert(Finish::default());
    // Clients of both builds keep running throughout.
    let replays = Replays::start([old, new], &system.cluster(), dir, random.random())?;
    let raised = raise(&mut system, new, orders.released.release.level, finish).await;
    let refused = match raised {
        Ok(()) if is_older => refuse(&mut system, (old, new), &traffic, finish).await,
        Ok(()) => readmit(&mut system, old, &traffic, finish).await,
        Err(error) => Err(error),
    };
    let replayed = replays.finish().await;
    finish.traffic = traffic.finish(&system).await?;
    let compared = logs::compare(&system.kill_and_read()?);
    finish.divergent = compared.divergent;
    let failures = std::mem::take(&mut finish.traffic.failures);
    refused?;
    finish.replayed = replayed?;
    report
        .failures
        .extend(failures.into_iter().chain(compared.violations));
    Ok(())
}

/// Upgrades all nodes and raises the cluster version. Until then, each older or unreachable node must be named as blocking it.
async fn raise(
    system: &mut System,
    new: &Binary,
    released: ClusterVersion,
    finish: &mut Finish,
) -> Result<()> {
    let is_older = released < ClusterVersion::NEWEST;
    let has_sanctions = is_older && released.stores_bans() && released.stores_reports();
    if has_sanctions {
        moderation::report_and_ban(&Ctl::of(system))?;
    }
    let (ctl, lacks_invitations) = (Ctl::new(new, &system.cluster()), !released.stores_invitations());
    if lacks_invitations {
        invitations::close_and_name(&ctl, released)?;
    }
    // Try the new tool before any node is restarted. Skip this for the first release, whose nodes it cannot query for their versions.
    if is_older && released > ClusterVersion::V1 {
        let cores = ["core-1", "core-2", "core-3"].map(|core| (core, "older"));
        held_back(new, &system.cluster(), &cores)?;
    }
    system.use_binary(new);
    for id in 1..CORES {
        system.restart_core(id)?;
    }
    system.stop_edge(1)?;
    system.start_edge(1)?;
    let cluster = system.cluster();
    if is_older {
        held_back(new, &cluster, &[("core-3", "older"), ("edge-2", "older")])?;
        finish.held_back += 1;
    }
    if lacks_invitations {
        invitations::refuses_closed_groups(&ctl).await?;
    }
    system.stop_edge(2)?;
    system.stop_core(CORES)?;
    held_back(new, &cluster, &[("core-3", "away"), ("edge-2", "away")])?;
    finish.held_back += 1;
    system.start_core(CORES)?;
    system.start_edge(2)?;
    status::await_whole(new, &cluster, PATIENCE)?;
    if !released.stores_bans() {
        moderation::refuses_bans(new, &cluster).await?;
    }
    if !released.stores_annotations() {
        reactions::refuses_reactions(new, &cluster).await?;
    }
    if lacks_invitations {
        invitations::refuses_closed_groups(&ctl).await?;
    }
    // The other nodes learn of a restarted node with a short delay.
    let deadline = Instant::now() + PATIENCE;
    let outcome = loop {
        let (done, outcome) = try_finish(new, &cluster)?;
        if done || Instant::now() > deadline {
            break outcome;
        }
    };
    ensure!(outcome.finished, "the cluster version does not rise: {outcome:?}");
    finish.level = outcome.level;
    if has_sanctions {
        moderation::close_and_lift(new, &cluster).await?;
    }
    if lacks_invitations {
        invitations::invite_and_search(&ctl, released).await?;
    }
    Ok(())
}

/// The released build refuses the data directory, and its edge is refused by the core. A stopped node of the new build catches up.
async fn refuse(
    system: &mut System,
    (old, new): (&Binary, &Binary),
    traffic: &Traffic,
    finish: &mut Finish,
) -> Result<()> {
    traffic.load.served(BETWEEN).await?;
    system.stop_core(1)?;
    system.use_binary(old);
    system.spawn_core(1)?;
    ensure!(
        system.await_core(1).is_err(),
        "the released build opens a data directory of a later format"
    );
    await_logged(system, new, "core-1", &format!("format {}", finish.level))?;
    finish.refused_at_folder = true;
    system.kill_core(1)?;

    system.stop_edge(2)?;
    system.spawn_edge(2)?;
    await_logged(system, new, "gateway-2", "no version in common")?;
    finish.refused_by_nodes = true;
    system.use_binary(new);
    system.kill_edge(2)?;
    system.start_edge(2)?;

    traffic.load.served(MISSED).await?;
    system.start_core(1)?;
    status::await_whole(new, &system.cluster(), PATIENCE)?;
    traffic.load.served(BETWEEN).await
}

/// A core node and an edge roll back to a release that supports the new cluster version, and serve.
async fn readmit(system: &mut System, old: &Binary, traffic: &Traffic, finish: &mut Finish) -> Result<()> {
    system.use_binary(old);
    system.restart_core(1)?;
    system.stop_edge(2)?;
    system.start_edge(2)?;
    traffic.load.served(BETWEEN).await?;
    finish.readmitted = true;
    Ok(())
}

/// Runs `ctl upgrade finish`, and returns whether it succeeded, and its report.
fn try_finish(new: &Binary, cluster: &Path) -> Result<(bool, FinishReport)> {
    let args = ["ctl", "upgrade", "finish", "--without-backup", "--json"];
    let output = Ctl::new(new, cluster).tool_output(&args)?;
    Ok((output.status.success(), ctl::report(&output)?))
}

/// Repeats `ctl upgrade finish` until exactly these nodes block it, with these reasons. A stopped node is noticed with a delay.
fn held_back(new: &Binary, cluster: &Path, expected: &[(&str, &str)]) -> Result<()> {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let (done, outcome) = try_finish(new, cluster)?;
        ensure!(
            !done && !outcome.finished,
            "the cluster version rises without {expected:?}: {outcome:?}"
        );
        let holding = outcome
            .nodes
            .iter()
            .filter_map(|node| Some((&*node.id, node.holds_back.as_deref()?)));
        if holding.eq(expected.iter().copied()) {
            return Ok(());
        }
        ensure!(
            Instant::now() < deadline,
            "{expected:?} should block the upgrade: {outcome:?}"
        );
    }
}

/// Waits until the log of a process contains `text`.
fn await_logged(system: &System, new: &Binary, process: &str, text: &str) -> Result<()> {
    let path = system.dir().join(format!("{process}.log"));
    let deadline = Instant::now() + PATIENCE;
    loop {
        let log = std::fs::read_to_string(&path).context("reading a log")?;
        if log.contains(text) {
            return Ok(());
        }
        ensure!(
            Instant::now() < deadline,
            "{process} has not logged `{text}`: {log}"
        );
        // The result is not needed: the query only serves as a pause between polls.
        Status::ask(new, &system.cluster())?;
    }
}
