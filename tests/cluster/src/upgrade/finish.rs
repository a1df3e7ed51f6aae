//! The level of the cluster rises when all nodes know it, and not before. From then on a release that does not support the
//! level is refused with a reason, and one that does can still rejoin.

use std::path::Path;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use serde::Deserialize;
use throng_protocol::model::Level;

use super::replays::Replays;
use super::report::{Finish, Report};
use super::talk::Talk;
use super::{Orders, PATIENCE, SHAPE};
use crate::ctl::{self, Ctl};
use crate::logs;
use crate::process::Binary;
use crate::status::{self, Status};
use crate::system::{CORES, System};

/// Messages acked in every channel while a node is away that then needs snapshots.
const MISSED: usize = 300;

/// Messages acked in every channel between two steps.
const BETWEEN: usize = 3;

/// What `throng ctl upgrade finish --json` says, as far as it is looked at.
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

/// Changes all nodes to the new build, asks for the level at every step, and looks at who is let in afterwards.
pub async fn run(orders: &Orders, folder: &Path, report: &mut Report) -> Result<()> {
    let mut random = StdRng::seed_from_u64(orders.seed);
    let (old, new) = (&orders.released.binary, &orders.binary);
    let is_older = orders.released.release.level < Level::NEWEST;
    let mut system = match is_older {
        true => orders.start_released(folder, random.random(), SHAPE).await?,
        // At the first level, so that there is one to rise to.
        false => System::start(old, &folder.join("system"), random.random(), SHAPE).await?,
    };
    let talk = Talk::start(new, &system.cluster(), random.random()).await?;
    let finish = report.finish.insert(Finish::default());
    // Clients of both builds go on through it.
    let replays = Replays::start([old, new], &system.cluster(), folder, random.random())?;
    let raised = raise(&mut system, new, orders.released.release.level, finish).await;
    let refused = match raised {
        Ok(()) if is_older => refuse(&mut system, (old, new), &talk, finish).await,
        Ok(()) => readmit(&mut system, old, &talk, finish).await,
        Err(error) => Err(error),
    };
    let replayed = replays.finish().await;
    finish.talked = talk.finish(&system).await?;
    let compared = logs::compare(&system.kill_and_read()?);
    finish.divergent = compared.divergent;
    let told = std::mem::take(&mut finish.talked.failures);
    refused?;
    finish.replayed = replayed?;
    report
        .failures
        .extend(told.into_iter().chain(compared.violations));
    Ok(())
}

/// Brings all nodes to the new build. A node of an older level, or one that is away, holds the level back and is named.
async fn raise(system: &mut System, new: &Binary, released: Level, finish: &mut Finish) -> Result<()> {
    let is_older = released < Level::NEWEST;
    // Installed, but no node restarted yet. The first release cannot be surveyed at all.
    if is_older && released > Level::FIRST {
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
    system.stop_edge(2)?;
    system.stop_core(CORES)?;
    held_back(new, &cluster, &[("core-3", "away"), ("edge-2", "away")])?;
    finish.held_back += 1;
    system.start_core(CORES)?;
    system.start_edge(2)?;
    status::await_whole(new, &cluster, PATIENCE)?;
    // A node that has just come is known to the others a moment later.
    let deadline = Instant::now() + PATIENCE;
    let said = loop {
        let (done, said) = ask(new, &cluster)?;
        if done || Instant::now() > deadline {
            break said;
        }
    };
    ensure!(said.finished, "the level does not rise: {said:?}");
    finish.level = said.level;
    Ok(())
}

/// The released build is refused at the folder and by the other nodes; a node of the new one that was away catches up.
async fn refuse(
    system: &mut System,
    (old, new): (&Binary, &Binary),
    talk: &Talk,
    finish: &mut Finish,
) -> Result<()> {
    talk.load.served(BETWEEN).await?;
    system.stop_core(1)?;
    system.use_binary(old);
    system.spawn_core(1)?;
    ensure!(
        system.await_core(1).is_err(),
        "the released build opens a folder of a later format"
    );
    said(system, new, "core-1", &format!("format {}", finish.level))?;
    finish.refused_at_folder = true;
    system.kill_core(1)?;

    system.stop_edge(2)?;
    system.spawn_edge(2)?;
    said(system, new, "gateway-2", "no version in common")?;
    finish.refused_by_nodes = true;
    system.use_binary(new);
    system.kill_edge(2)?;
    system.start_edge(2)?;

    talk.load.served(MISSED).await?;
    system.start_core(1)?;
    status::await_whole(new, &system.cluster(), PATIENCE)?;
    talk.load.served(BETWEEN).await
}

/// A core node and an edge go back to a release that supports the new level, and serve.
async fn readmit(system: &mut System, old: &Binary, talk: &Talk, finish: &mut Finish) -> Result<()> {
    system.use_binary(old);
    system.restart_core(1)?;
    system.stop_edge(2)?;
    system.start_edge(2)?;
    talk.load.served(BETWEEN).await?;
    finish.readmitted = true;
    Ok(())
}

/// Asks for the level; whether it has risen, and what was said.
fn ask(new: &Binary, cluster: &Path) -> Result<(bool, FinishReport)> {
    let args = ["ctl", "upgrade", "finish", "--without-backup", "--json"];
    let output = Ctl::new(new, cluster).tool_output(&args)?;
    Ok((output.status.success(), ctl::report(&output)?))
}

/// Asks for the level until exactly these hold it back: of who has just gone that is known a moment later.
fn held_back(new: &Binary, cluster: &Path, who: &[(&str, &str)]) -> Result<()> {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let (done, said) = ask(new, cluster)?;
        ensure!(
            !done && !said.finished,
            "the level rises without {who:?}: {said:?}"
        );
        let holding = said
            .nodes
            .iter()
            .filter_map(|node| Some((&*node.id, node.holds_back.as_deref()?)));
        if holding.eq(who.iter().copied()) {
            return Ok(());
        }
        ensure!(
            Instant::now() < deadline,
            "{who:?} should hold the level back: {said:?}"
        );
    }
}

/// Waits until the log of a process has a text.
fn said(system: &System, new: &Binary, process: &str, text: &str) -> Result<()> {
    let path = system.dir().join(format!("{process}.log"));
    let deadline = Instant::now() + PATIENCE;
    loop {
        let log = std::fs::read_to_string(&path).context("reading a log")?;
        if log.contains(text) {
            return Ok(());
        }
        ensure!(
            Instant::now() < deadline,
            "{process} does not say `{text}`: {log}"
        );
        // Asking takes as long as it may take until there is news.
        Status::ask(new, &system.cluster())?;
    }
}
