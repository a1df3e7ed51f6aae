//! Nodes of the released build are killed under load, one of them long before the others. The new build recovers their stores.

use std::path::Path;

use anyhow::{Context, Result};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::report::{Killed, Report};
use super::traffic::Traffic;
use super::{Orders, PATIENCE, SHAPE};
use crate::audit;
use crate::logs;
use crate::status;
use crate::system::CORES;

/// Acks per channel that a killed node misses. The others purge their logs meanwhile, so it needs snapshots.
const MISSED: usize = 300;

/// The upper bound of the random number of acks per channel between two steps.
const WAIT_ACKS_MAX: usize = 8;

/// Makes two lagging nodes catch up by snapshot: first one that is upgraded, and then one that is rolled back.
pub async fn run(orders: &Orders, dir: &Path, report: &mut Report) -> Result<()> {
    let mut random = StdRng::seed_from_u64(orders.seed);
    let (old, new) = (&orders.released.binary, &orders.binary);
    let mut system = orders.start_released(dir, random.random(), SHAPE).await?;
    let cluster = system.cluster();
    let traffic = Traffic::start(new, &cluster, random.random()).await?;
    let killed = report.killed.insert(Killed::default());

    let behind = random.random_range(1..=CORES);
    traffic
        .load
        .served(random.random_range(1..=WAIT_ACKS_MAX))
        .await?;
    system.kill_core(behind)?;
    traffic.load.served(MISSED).await.context("with a node away")?;
    let left = system.kill_and_read()?;
    let held = audit::replicas(&left, &traffic.load.ledger)?;

    system.use_binary(new);
    let others = || (1..=CORES).filter(|id| *id != behind);
    for id in others() {
        system.spawn_core(id)?;
    }
    for id in others() {
        system
            .await_core(id)
            .context("on the store of the released build")?;
    }
    // A leader of the first release purges nothing while a follower is away, and could now catch it up without a snapshot.
    traffic.load.served(MISSED).await.context("with the new build")?;
    system
        .start_core(behind)
        .context("on the store of the released build")?;
    traffic
        .load
        .served(random.random_range(1..=WAIT_ACKS_MAX))
        .await?;
    status::await_whole(new, &cluster, PATIENCE).context("a node that was far behind")?;

    // The new build sends snapshots to a node that is rolled back.
    let back = behind % CORES + 1;
    system.kill_core(back)?;
    traffic
        .load
        .served(MISSED)
        .await
        .context("with another node away")?;
    system.use_binary(old);
    system.start_core(back)?;
    status::await_whole(old, &cluster, PATIENCE).context("a node that went back")?;

    killed.traffic = traffic.finish(&system).await?;
    killed.traffic.lost += held.lost;
    let nodes = system.kill_and_read()?;
    let snapshots = |id: usize| {
        nodes[id - 1]
            .iter()
            .filter(|replica| replica.generation > 0)
            .count()
    };
    (killed.snapshots_to_new, killed.snapshots_to_old) = (snapshots(behind) as u64, snapshots(back) as u64);
    let compared = logs::compare(&nodes);
    killed.divergent = compared.divergent;
    let failures = std::mem::take(&mut killed.traffic.failures);
    let wrong = held
        .violations
        .into_iter()
        .chain(failures)
        .chain(compared.violations);
    report.failures.extend(wrong);
    Ok(())
}
