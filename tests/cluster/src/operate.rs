//! Membership changes under load: core nodes are added, replaced, drained and removed, while leaders are killed and commands
//! are interrupted and repeated. With a [`Layout`], replicas are also moved and whole zones are killed.

mod zones;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use serde::Serialize;

pub use self::zones::Layout;
use crate::ctl::Ctl;
use crate::figures::Gaps;
use crate::load::Load;
use crate::nodes::Nodes;
use crate::process::{Binary, Running};
use crate::progress;
use crate::status::{self, Status};
use crate::{PATIENCE, audit};

/// The number of users. Each sends to every channel.
const USERS: usize = 2;

const CHANNELS: usize = 4;

/// Acks per channel that are awaited before and after each change.
const WAIT_ACKS: usize = 10;

/// The maximum of the random number of acks per channel that are awaited before a leader is killed during a change.
const WAIT_ACKS_MAX: usize = 40;

/// The bound on the time that a channel goes without an ack during a change.
pub const GAP_MS_MAX: u64 = 3_000;

/// The size at which a cluster without a [`Layout`] shrinks instead of growing.
const CORES_MAX: usize = 4;

/// The parameters of a run.
#[derive(Debug, Clone)]
pub struct Orders {
    pub binary: Binary,
    /// The number of changes.
    pub rounds: usize,
    /// The seed of all random choices.
    pub seed: u64,
    /// The parent directory of the cluster.
    pub dir: PathBuf,
}

/// The result of a membership change test. Its serialized field names are a stable interface.
#[derive(Debug, Default, Serialize)]
pub struct Report {
    pub seed: u64,
    /// Completed changes.
    pub rounds: usize,
    /// Changes by kind.
    pub changes: BTreeMap<&'static str, u64>,
    /// Leaders killed during a change.
    pub kills: u64,
    /// Commands that were killed and repeated.
    pub interrupted: u64,
    pub acked: u64,
    /// Acked writes that are missing or altered.
    pub lost: u64,
    /// Messages stored or acked twice.
    pub doubled: u64,
    /// Per change, the longest time that any one channel went without an ack.
    pub gap_ms: Gaps,
    /// The duration of the run.
    pub wall_s: f64,
    pub violations: Vec<String>,
}

impl Report {
    /// Whether all changes completed without a violation, and no gap exceeds [`GAP_MS_MAX`].
    pub fn holds(&self, requested: usize) -> bool {
        self.is_sound(requested) && self.gap_ms.max <= GAP_MS_MAX
    }

    /// [`Self::holds`] without the bound on gaps, which a busy machine can exceed.
    pub fn is_sound(&self, requested: usize) -> bool {
        self.rounds == requested
            && self.acked > 0
            && self.lost + self.doubled == 0
            && self.violations.is_empty()
    }
}

/// The operation of one round.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Change {
    Add,
    Remove,
    Replace,
    /// Kills a node, and replaces it without its data.
    ReplaceDead,
    /// Drains and restarts a node.
    Drain,
    /// Moves one replica.
    Move,
    /// Kills and restarts all nodes of a zone.
    KillZone,
}

impl Change {
    fn name(self) -> &'static str {
        match self {
            Self::Add => "add",
            Self::Remove => "remove",
            Self::Replace => "replace",
            Self::ReplaceDead => "replace-dead",
            Self::Drain => "drain",
            Self::Move => "move",
            Self::KillZone => "kill-zone",
        }
    }

    /// A random change that keeps the cluster between three and [`CORES_MAX`] nodes.
    fn any(cores: usize, random: &mut StdRng) -> Self {
        let size = if cores < CORES_MAX {
            Self::Add
        } else {
            Self::Remove
        };
        let all = [size, Self::Replace, Self::ReplaceDead, Self::Drain];
        all.choose(random).copied().unwrap_or(size)
    }
}

/// Runs all changes. An error means that the run could not be carried out; violations are in the report.
pub async fn run(orders: &Orders) -> Result<Report> {
    run_with(orders, None).await
}

/// Like [`run`], with the nodes and replication factor of `layout`. Without a layout, three nodes hold every shard.
pub async fn run_with(orders: &Orders, layout: Option<Layout>) -> Result<Report> {
    let began = Instant::now();
    let mut random = StdRng::seed_from_u64(orders.seed);
    let dir = orders.dir.join("operate");
    std::fs::create_dir_all(&dir).context("creating a directory")?;
    let mut system = System::new(&orders.binary, &dir, layout)?;
    let (channels, schedule) = match layout {
        Some(_) => (Layout::channels()?, Layout::schedule(orders.rounds, &mut random)),
        None => (
            (0..CHANNELS).map(|n| format!("channel-{n}")).collect(),
            Vec::new(),
        ),
    };
    let cluster = system.nodes.cluster();
    let mut load = Load::start(&orders.binary, &cluster, USERS, channels, random.random()).await?;
    let mut report = Report {
        seed: orders.seed,
        ..Report::default()
    };
    let mut gaps = Vec::new();
    for round in 1..=orders.rounds {
        let scheduled = schedule.get(round - 1).copied();
        let change = scheduled.unwrap_or_else(|| Change::any(system.cores.len(), &mut random));
        let at = Instant::now();
        if let Err(error) = system.round(change, &load, &mut random, &mut report).await {
            let name = change.name();
            report
                .violations
                .push(format!("round {round}, {name}: {error:#}"));
            break;
        }
        let silences = (0..CHANNELS).map(|channel| load.ledger.longest_silence(channel, at));
        let gap = silences.max().unwrap_or_default();
        progress(format_args!(
            "round {round}, {}: {} ms",
            change.name(),
            gap.as_millis()
        ));
        gaps.push(gap);
        report.rounds += 1;
        *report.changes.entry(change.name()).or_default() += 1;
    }
    report.violations.extend(load.finish().await.err());
    let audited = audit::exports(&orders.binary, &cluster, &load.channels, &load.ledger)?;
    report.acked = load.ledger.total();
    report.lost = audited.lost;
    report.doubled = audited.doubled;
    report.violations.extend(audited.violations);
    if let Some(layout) = layout
        && report.violations.is_empty()
        && let Err(error) = system.check_stores(layout)
    {
        report.violations.push(format!("{error:#}"));
    }
    report.gap_ms = Gaps::of(&gaps);
    report.wall_s = began.elapsed().as_secs_f64();
    drop(system);
    crate::clean_up(&dir, report.violations.is_empty())?;
    Ok(report)
}

/// The cluster with its current core nodes.
struct System {
    binary: Binary,
    nodes: Nodes,
    layout: Option<Layout>,
    cores: BTreeMap<usize, Running>,
    /// The id of the next new node. Ids are never reused.
    next: usize,
}

/// The context of one change.
struct Round<'a> {
    load: &'a Load,
    /// The status before the change, which names the leaders.
    status: Status,
    random: &'a mut StdRng,
    report: &'a mut Report,
}

impl System {
    fn new(binary: &Binary, dir: &Path, layout: Option<Layout>) -> Result<Self> {
        let mut nodes = match layout {
            Some(layout) => layout.start(binary, dir),
            None => Nodes::start(binary, dir, 2, &[]),
        }?;
        let cores = std::mem::take(&mut nodes.cores);
        let system = Self {
            binary: binary.clone(),
            next: cores.len() + 1,
            cores: (1..).zip(cores).collect(),
            nodes,
            layout,
        };
        status::await_whole(binary, &system.nodes.cluster(), PATIENCE)?;
        if let Some(layout) = layout {
            system.shards(&["balance", "--replicas", &layout.replicas.to_string()])?;
            system.check_placement(layout)?;
        }
        Ok(system)
    }

    async fn round(
        &mut self,
        change: Change,
        load: &Load,
        random: &mut StdRng,
        report: &mut Report,
    ) -> Result<()> {
        let status = status::await_whole(&self.binary, &self.nodes.cluster(), PATIENCE)?;
        load.served(WAIT_ACKS).await?;
        let mut ids: Vec<usize> = self.cores.keys().copied().collect();
        // No zone may lose its last node.
        ids.retain(|id| change != Change::Remove || self.zone_of(*id).len() > 1);
        let old = *ids.choose(random).context("there are nodes")?;
        let round = Round {
            load,
            status,
            random,
            report,
        };
        self.carry_out(change, old, round).await?;
        if let Some(layout) = self.layout {
            self.check_placement(layout)?;
        }
        load.served(WAIT_ACKS).await
    }

    async fn carry_out(&mut self, change: Change, old: usize, mut round: Round<'_>) -> Result<()> {
        let (new, place) = (self.next.to_string(), format!("core-{old}"));
        match change {
            Change::Move => self.move_replica(&mut round).await,
            Change::KillZone => self.kill_zone(old, round.load).await,
            Change::Add => {
                let address = self.start_new(old)?;
                let args = ["node", "add", &new, "--address", &address];
                self.command(&args, None, &mut round).await
            }
            Change::Remove => {
                self.command(&["node", "remove", &place], Some(old), &mut round)
                    .await?;
                self.stop(old)
            }
            Change::Replace | Change::ReplaceDead => {
                if change == Change::ReplaceDead {
                    self.kill(old)?;
                }
                let address = self.start_new(old)?;
                let args = ["node", "replace", &place, "--with", &new, "--address", &address];
                if change == Change::ReplaceDead {
                    // No leader is killed here, because a second failure would cost the quorum.
                    return self.await_done(&args, round.load).await;
                }
                self.command(&args, Some(old), &mut round).await?;
                self.stop(old)
            }
            Change::Drain => {
                self.await_done(&["node", "drain", &place], round.load).await?;
                self.stop(old)?;
                self.start(old)
            }
        }
    }

    /// Starts a command, sometimes interrupts it, and kills and restarts a random shard's leader, unless that is the departing node
    /// `leaves`. Then repeats the command until it succeeds.
    async fn command(&mut self, args: &[&str], leaves: Option<usize>, round: &mut Round<'_>) -> Result<()> {
        let mut command = Running::start(&mut self.ctl().command(&[&["ctl"], args].concat()))?;
        let acks = round.random.random_range(1..=WAIT_ACKS_MAX);
        round.load.served(acks).await?;
        if round.random.random_bool(0.3) {
            command.kill()?;
            round.report.interrupted += 1;
        }
        let shard = round
            .status
            .shards
            .choose(round.random)
            .map_or(0, |replica| replica.shard);
        let leader = round
            .status
            .leader(shard)
            .and_then(|leader| usize::try_from(leader).ok());
        let leader = leader.filter(|leader| Some(*leader) != leaves && self.cores.contains_key(leader));
        if let Some(leader) = leader {
            self.kill(leader)?;
            round.report.kills += 1;
            self.start(leader)?;
        }
        drop(command);
        self.await_done(args, round.load).await
    }

    fn ctl(&self) -> Ctl {
        Ctl::new(&self.binary, &self.nodes.cluster())
    }

    /// Retries a command until it succeeds, as an operator would. Fails with the last error after [`PATIENCE`].
    async fn await_done(&self, args: &[&str], load: &Load) -> Result<()> {
        let deadline = Instant::now() + PATIENCE;
        while let Err(error) = self.ctl().run(args).await {
            ensure!(Instant::now() < deadline, error);
            load.served(1).await?;
        }
        Ok(())
    }

    /// Starts a new node in the zone of `neighbour`, and returns its address.
    fn start_new(&mut self, neighbour: usize) -> Result<String> {
        if let Some(&zone) = self.nodes.zones.get(&neighbour) {
            self.nodes.zones.insert(self.next, zone);
        }
        let address = self.nodes.enter_core(self.next)?;
        self.start(self.next)?;
        self.next += 1;
        Ok(address.to_string())
    }

    fn start(&mut self, id: usize) -> Result<()> {
        let core = self.nodes.spawn_core(id, None)?;
        self.cores.insert(id, core);
        Ok(())
    }

    fn kill(&mut self, id: usize) -> Result<()> {
        self.cores.remove(&id).map_or(Ok(()), |mut core| core.kill())
    }

    fn stop(&mut self, id: usize) -> Result<()> {
        let core = self.cores.remove(&id);
        core.map_or(Ok(()), |mut core| core.stop(PATIENCE).map(drop))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_fails_on_a_lost_write_or_a_long_gap_in_service() {
        let report = || Report {
            rounds: 2,
            acked: 5,
            gap_ms: Gaps {
                max: GAP_MS_MAX,
                ..Gaps::default()
            },
            ..Report::default()
        };
        assert!(report().holds(2));
        assert!(!report().holds(3));
        let broken: [fn(&mut Report); 5] = [
            |r| r.gap_ms.max += 1,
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

    #[test]
    fn random_changes_keep_the_cluster_at_three_or_four_nodes() {
        let mut random = StdRng::seed_from_u64(1);
        let mut any = |cores| {
            (0..100)
                .map(|_| Change::any(cores, &mut random))
                .collect::<Vec<_>>()
        };
        assert!(any(3).contains(&Change::Add) && !any(3).contains(&Change::Remove));
        assert!(any(4).contains(&Change::Remove) && !any(4).contains(&Change::Add));
    }
}
