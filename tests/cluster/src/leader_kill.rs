//! Failover time: repeatedly kills the leader of a message shard under load, measures the gap in acks, and restarts the node.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use serde::Serialize;
use throng_protocol::ids::{AppId, ChannelId, GroupId, NodeId};
use throng_protocol::placement::{ClusterMap, NodeInfo, PlacementKey};

use crate::audit;
use crate::figures::Gaps;
use crate::load::{APP, GROUP, Load};
use crate::process::Binary;
use crate::progress;
use crate::system::{CORES, Shape, System};

/// The number of users. Each sends to every channel.
const USERS: usize = 2;

const CHANNELS_PER_SHARD: usize = 1;

/// The maximum of the random number of acks per channel that are awaited before a leader is killed.
const WAIT_ACKS_MAX: usize = 6;

/// The documented bound on the 99th percentile of the failover time.
pub const P99_MS_MAX: u64 = 2_000;

const SHAPE: Shape = Shape {
    management: 4,
    message: 8,
    ..Shape::LONG_LOGS
};

/// The parameters of a run.
#[derive(Debug, Clone)]
pub struct Orders {
    pub binary: Binary,
    pub kills: usize,
    /// The seed of all random choices.
    pub seed: u64,
    /// The parent directory of the cluster.
    pub dir: PathBuf,
}

/// The result of a failover test. Its serialized field names are a stable interface.
#[derive(Debug, Default, Serialize)]
pub struct Report {
    pub seed: u64,
    pub kills: usize,
    pub acked: u64,
    /// Acked writes that are missing or altered.
    pub lost: u64,
    /// Messages stored or acked twice.
    pub doubled: u64,
    /// Per kill, the longest time without an ack in a channel of the shard, from its last ack before the kill on.
    pub gap_ms: Gaps,
    /// The duration of the run.
    pub wall_s: f64,
    pub violations: Vec<String>,
}

impl Report {
    /// Whether all kills were done without a violation, and the 99th percentile of the failover time is within [`P99_MS_MAX`].
    pub fn holds(&self, requested: usize) -> bool {
        self.kills == requested
            && self.acked > 0
            && self.lost + self.doubled == 0
            && self.violations.is_empty()
            && self.gap_ms.p99 <= P99_MS_MAX
    }
}

/// Runs all kills. An error means that the run could not be carried out; violations are in the report.
pub async fn run(orders: &Orders) -> Result<Report> {
    let began = Instant::now();
    let mut random = StdRng::seed_from_u64(orders.seed);
    let dir = orders.dir.join("leader-kill");
    let mut system = System::start(&orders.binary, &dir, random.random(), SHAPE).await?;
    let placed = channels(SHAPE, CHANNELS_PER_SHARD)?;
    let names = placed.iter().map(|(_, name)| name.clone()).collect();
    let mut load = Load::start(&orders.binary, &system.cluster(), USERS, names, random.random()).await?;
    let mut report = Report {
        seed: orders.seed,
        ..Report::default()
    };
    let mut gaps = Vec::new();
    for kill in 1..=orders.kills {
        match kill_once(&mut system, &load, &placed, &mut random).await {
            Ok((shard, gap)) => {
                progress(format_args!("kill {kill}, shard {shard}: {} ms", gap.as_millis()));
                gaps.push(gap);
                report.kills += 1;
            }
            Err(error) => {
                report.violations.push(format!("kill {kill}: {error:#}"));
                break;
            }
        }
    }
    report.violations.extend(load.finish().await.err());
    let audited = audit::exports(system.binary(), &system.cluster(), &load.channels, &load.ledger)?;
    report.acked = load.ledger.total();
    report.lost = audited.lost;
    report.doubled = audited.doubled;
    report.violations.extend(audited.violations);
    report.gap_ms = Gaps::of(&gaps);
    report.wall_s = began.elapsed().as_secs_f64();
    system.finish(report.violations.is_empty())?;
    Ok(report)
}

/// Kills and restarts the leader of a random message shard. Returns the shard and its gap in acks.
async fn kill_once(
    system: &mut System,
    load: &Load,
    placed: &[(u32, String)],
    random: &mut StdRng,
) -> Result<(u32, Duration)> {
    let status = system.await_whole()?;
    load.served(random.random_range(1..=WAIT_ACKS_MAX)).await?;
    let shard = placed.choose(random).map_or(0, |(shard, _)| *shard);
    let leader = status
        .leader(shard)
        .ok_or_else(|| anyhow!("shard {shard} has no leader"))? as usize;
    let of_shard: Vec<usize> = (0..placed.len())
        .filter(|place| placed[*place].0 == shard)
        .collect();
    let at = Instant::now();
    system.kill_core(leader)?;
    // Acks that were in flight arrive after the kill, so only several acks prove a recovery.
    load.served(USERS * 4).await?;
    let gaps = of_shard
        .iter()
        .map(|channel| load.ledger.longest_silence(*channel, at));
    let gap = gaps.max().unwrap_or_default();
    system.start_core(leader)?;
    Ok((shard, gap))
}

/// `per_shard` channel names for each message shard of a new cluster, each with its shard.
pub fn channels(shape: Shape, per_shard: usize) -> Result<Vec<(u32, String)>> {
    channels_on(shape.message, per_shard)
}

/// Like [`channels`], for a number of message shards.
pub fn channels_on(shards: u32, per_shard: usize) -> Result<Vec<(u32, String)>> {
    let nodes = (1..=CORES as u64).map(|id| NodeInfo {
        id: NodeId(id),
        address: String::new(),
    });
    let map = ClusterMap::initial(nodes.collect(), (1, shards, 0), CORES);
    let (app, group) = (AppId::new(APP)?, GroupId::new(GROUP)?);
    let mut placed: Vec<(u32, String)> = Vec::new();
    for n in 0.. {
        if placed.len() == shards as usize * per_shard {
            break;
        }
        let name = format!("channel-{n}");
        let channel = ChannelId::new(&name)?;
        let shard = map.shard_of(PlacementKey::Channel(&app, &group, &channel));
        let shard = shard
            .map(|shard| shard.id.0)
            .context("a shard for every channel")?;
        if placed.iter().filter(|(other, _)| *other == shard).count() < per_shard {
            placed.push((shard, name));
        }
    }
    Ok(placed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn channels_are_spread_evenly_over_the_message_shards() {
        let mut shards: Vec<u32> = channels(SHAPE, CHANNELS_PER_SHARD)
            .expect("placed")
            .into_iter()
            .map(|(shard, _)| shard)
            .collect();
        shards.sort_unstable();
        assert_eq!(shards, (101..=108).collect::<Vec<u32>>());
    }

    #[test]
    fn a_report_fails_on_a_slow_failover_or_a_lost_write() {
        let report = || Report {
            kills: 2,
            acked: 5,
            gap_ms: Gaps {
                count: 2,
                median: 900,
                p99: P99_MS_MAX,
                max: 2_500,
            },
            ..Report::default()
        };
        assert!(report().holds(2));
        assert!(!report().holds(3));
        let broken: [fn(&mut Report); 5] = [
            |r| r.gap_ms.p99 += 1,
            |r| r.lost = 1,
            |r| r.doubled = 1,
            |r| r.acked = 0,
            |r| r.violations.push("it".to_owned()),
        ];
        for (case, breakage) in broken.iter().enumerate() {
            let mut report = report();
            breakage(&mut report);
            assert!(!report.holds(2), "case {case}");
        }
    }
}
