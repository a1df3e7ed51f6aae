//! Rolling upgrades and rollbacks under load. Sends may be delayed, but none may be lost.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};

use super::replays::Replays;
use super::report::{Report, Rolling};
use super::traffic::Traffic;
use super::{Orders, SHAPE};
use crate::figures::Gaps;
use crate::logs;
use crate::progress;
use crate::proxy::Party;
use crate::system::{CORES, System};

/// Acks per channel that are awaited between two restarts.
const BETWEEN: usize = 3;

/// Restarts all nodes with the other build, [`Orders::turns`] times.
pub async fn run(orders: &Orders, dir: &Path, report: &mut Report) -> Result<()> {
    let mut random = StdRng::seed_from_u64(orders.seed);
    let (old, new) = (&orders.released.binary, &orders.binary);
    let mut system = orders.start_released(dir, random.random(), SHAPE).await?;
    let traffic = Traffic::start(new, &system.cluster(), random.random()).await?;
    let replays = Replays::start([old, new], &system.cluster(), dir, random.random())?;
    let rolling = report.rolling.insert(Rolling::default());
    let mut gaps = Vec::new();
    let mut changed = Ok(());
    for turn in 0..orders.turns {
        system.use_binary(if turn % 2 == 0 { new } else { old });
        for node in order(&mut random) {
            changed = change(&mut system, node, &traffic)
                .await
                .map(|gap| gaps.push(gap));
            changed = changed.with_context(|| format!("turn {turn}, {node:?}"));
            if changed.is_err() {
                break;
            }
            rolling.restarts += 1;
        }
        if changed.is_err() {
            break;
        }
        progress(format_args!("turn {turn}: all nodes run the other build"));
    }
    rolling.gap_ms = Gaps::of(&gaps);
    let replayed = replays.finish().await;
    rolling.traffic = traffic.finish(&system).await?;
    let compared = logs::compare(&system.kill_and_read()?);
    (rolling.states, rolling.divergent) = (compared.states, compared.divergent);
    let wrong = std::mem::take(&mut rolling.traffic.failures);
    changed?;
    rolling.replayed = replayed?;
    report
        .failures
        .extend(wrong.into_iter().chain(compared.violations));
    Ok(())
}

/// A random order that begins and ends with an edge, so that an edge of each build meets core nodes of the other.
fn order(random: &mut StdRng) -> Vec<Party> {
    let mut cores: Vec<Party> = (1..=CORES).map(Party::Core).collect();
    cores.shuffle(random);
    let mut edges: Vec<Party> = (1..=SHAPE.edges).map(Party::Edge).collect();
    edges.shuffle(random);
    let last = edges.split_off(1);
    [edges, cores, last].concat()
}

/// Restarts a node on the same data with the selected build. Returns the longest time that any one channel went without an ack.
async fn change(system: &mut System, node: Party, traffic: &Traffic) -> Result<Duration> {
    let at = Instant::now();
    match node {
        Party::Core(id) => {
            system.stop_core(id)?;
            system.start_core(id)?;
        }
        Party::Edge(id) => {
            system.stop_edge(id)?;
            system.start_edge(id)?;
        }
        Party::Clients(_) => {}
    }
    // Like an operator, wait until this node has caught up before the next restart.
    system.await_whole()?;
    traffic.load.served(BETWEEN).await?;
    let channels = 0..traffic.load.channels.len();
    let silences = channels.map(|channel| traffic.load.ledger.longest_silence(channel, at));
    Ok(silences.max().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_build_runs_an_edge_while_core_nodes_restart() {
        for seed in 0..20 {
            let order = order(&mut StdRng::seed_from_u64(seed));
            assert_eq!(order.len(), CORES + SHAPE.edges);
            let is_edge: Vec<bool> = order.iter().map(|node| matches!(node, Party::Edge(_))).collect();
            assert_eq!(is_edge, [true, false, false, false, true]);
        }
    }
}
