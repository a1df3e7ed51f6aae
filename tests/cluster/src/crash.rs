//! Crash testing under load. Each round injects a fault, waits for recovery and kills all core nodes. It then compares the
//! replicas with each other and with the acks that clients received.
//!
//! A cluster is reused for several rounds, so that each starts from the state that earlier ones left. It is discarded after
//! a violation.

mod fault;
pub(crate) mod inject;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::Result;
use rand::RngExt;
use serde::Serialize;
use throng_protocol::ids::ShardId;

pub use self::fault::{Fault, plan};
use self::inject::{Injected, Injector};
use crate::figures::Gaps;
use crate::ledger::ChannelIndex;
use crate::load::Load;
use crate::logs;
use crate::process::Binary;
use crate::progress;
use crate::system::{Shape, System};
use crate::{PATIENCE, audit};

/// Rounds per cluster: by default one of each fault. With more, the logs would get too long to compare after every round.
const ROUNDS_EACH: usize = Fault::ALL.len();

/// The number of users. Each sends to every channel.
const USERS: usize = 4;

/// The number of channels: on average two per message shard.
const CHANNELS: usize = 4;

/// The maximum of the random number of acks per channel that are awaited before and after a fault.
const WAIT_ACKS_MAX: usize = 8;

const SHAPE: Shape = Shape::SHORT_LOGS;

/// The parameters of a run.
#[derive(Debug, Clone)]
pub struct Orders {
    pub binary: Binary,
    pub rounds: usize,
    /// The seed of all random choices.
    pub seed: u64,
    /// The kinds of fault to inject.
    pub faults: Vec<Fault>,
    /// The parent directory of the clusters.
    pub dir: PathBuf,
}

/// The result of a crash test. Its serialized field names are a stable interface.
#[derive(Debug, Default, Serialize)]
pub struct Report {
    pub seed: u64,
    /// Rounds that were run.
    pub rounds: usize,
    /// Rounds with a violation. A failed audit after a cluster's last round also counts as one.
    pub failed_rounds: usize,
    /// Rounds by kind of fault.
    pub faults: BTreeMap<&'static str, u64>,
    /// Processes killed, including those at the end of each round.
    pub kills: u64,
    /// Processes paused with SIGSTOP.
    pub pauses: u64,
    /// Network faults: partitions and degraded links.
    pub partitions: u64,
    /// Disks whose fsync was blocked.
    pub held_disks: u64,
    /// Stores that were wiped.
    pub emptied_disks: u64,
    /// Bits flipped in stores.
    pub flipped_bits: u64,
    /// Nodes started on an older copy of their data directory.
    pub stale_disks: u64,
    /// Nodes started on the data directory of another cluster.
    pub foreign_disks: u64,
    /// Nodes on an older or foreign data directory that reported ready although they could not serve.
    pub falsely_ready: u64,
    /// Packets that the proxy dropped.
    pub packets_lost: u64,
    pub acked: u64,
    /// Acked writes that are missing or altered.
    pub lost: u64,
    /// Messages stored or acked twice.
    pub doubled: u64,
    /// Pairs of Raft logs compared.
    pub logs_compared: u64,
    /// Pairs of log entries compared.
    pub entries_compared: u64,
    /// Pairs of states compared, each at the same applied entry.
    pub states_compared: u64,
    /// Logs that begin after a snapshot.
    pub logs_purged: u64,
    /// Entries and states that differ between replicas, and inconsistent replicas.
    pub divergent: u64,
    /// Terms with log entries, not counting each shard's first.
    pub leader_changes: u64,
    /// Per round, the longest time that any one channel went without an ack, from the fault to the recovery.
    pub gap_ms: Gaps,
    /// The duration of the run.
    pub wall_s: f64,
    pub violations: Vec<String>,
}

impl Report {
    fn count(&mut self, injected: Injected) {
        self.kills += injected.kills;
        self.pauses += injected.pauses;
        self.partitions += injected.partitions;
        self.held_disks += injected.held;
        self.emptied_disks += injected.emptied;
        self.flipped_bits += injected.flipped;
        self.stale_disks += injected.stale;
        self.foreign_disks += injected.foreign;
        self.falsely_ready += injected.falsely_ready;
    }

    /// Whether all rounds ran without a violation, and exercised acks, comparisons and leader changes.
    pub fn holds(&self, requested: usize) -> bool {
        self.rounds == requested
            && self.violations.is_empty()
            && self.lost + self.doubled + self.divergent + self.falsely_ready == 0
            && self.acked > 0
            && self.entries_compared > 0
            && self.states_compared > 0
            && self.leader_changes > 0
    }
}

/// Runs all rounds. An error means that the run could not be carried out; violations are in the report.
pub async fn run(orders: &Orders) -> Result<Report> {
    let began = Instant::now();
    let mut run = Run {
        report: Report {
            seed: orders.seed,
            ..Report::default()
        },
        gaps: Vec::new(),
        terms: BTreeMap::new(),
    };
    let plan = plan(&orders.faults, orders.rounds, orders.seed);
    let (mut next, mut number) = (0, 0);
    while next < plan.len() {
        let rounds = &plan[next..plan.len().min(next + ROUNDS_EACH)];
        let dir = orders.dir.join(format!("system-{number}"));
        number += 1;
        next += run.system(orders, &dir, next, rounds).await?;
    }
    let mut report = run.report;
    report.gap_ms = Gaps::of(&run.gaps);
    report.wall_s = began.elapsed().as_secs_f64();
    Ok(report)
}

/// The results so far.
struct Run {
    report: Report,
    gaps: Vec<Duration>,
    /// The terms seen in the current cluster's logs.
    terms: BTreeMap<ShardId, BTreeSet<u64>>,
}

impl Run {
    /// Runs rounds on a new cluster, and returns how many ran. Its directory is kept after a violation.
    async fn system(&mut self, orders: &Orders, dir: &Path, first: usize, rounds: &[Fault]) -> Result<usize> {
        let mut random = fault::of_round(orders.seed, first);
        let mut system = System::start(&orders.binary, dir, random.random(), SHAPE).await?;
        // A node with a wiped store can rejoin only from cluster version 2 on.
        system.finish_upgrade()?;
        let channels = (0..CHANNELS).map(|n| format!("channel-{n}")).collect();
        let (binary, cluster) = (orders.binary.clone(), system.cluster());
        let mut load = Load::start(&binary, &cluster, USERS, channels, random.random()).await?;
        let mut done = 0;
        let mut broken = false;
        for (place, fault) in rounds.iter().enumerate() {
            let number = first + place;
            let before = self.report.violations.len();
            self.round(&mut system, &load, number, orders.seed, *fault)
                .await?;
            done += 1;
            broken = self.report.violations.len() > before;
            self.log_round(number, *fault, broken);
            if broken {
                break;
            }
        }
        if !broken {
            let before = self.report.violations.len();
            self.end(&mut system, &mut load).await?;
            broken = self.report.violations.len() > before;
        }
        self.report.failed_rounds += usize::from(broken);
        self.report.acked += load.ledger.total();
        self.report.packets_lost += system.net.counted().1;
        let terms = std::mem::take(&mut self.terms);
        let changes = terms.values().map(|terms| terms.len().saturating_sub(1) as u64);
        self.report.leader_changes += changes.sum::<u64>();
        system.finish(!broken)?;
        Ok(done)
    }

    fn log_round(&self, number: usize, fault: Fault, broken: bool) {
        let verdict = if broken { "BROKEN" } else { "sound" };
        let gap = self.gaps.last().map_or(0, Duration::as_millis);
        progress(format_args!(
            "round {number}, {}: {verdict}, longest gap {gap} ms, {} pairs of entries compared so far",
            fault.name(),
            self.report.entries_compared
        ));
    }

    /// One round: traffic, the fault, recovery, a kill of all core nodes under load, the comparison, and a restart.
    async fn round(
        &mut self,
        system: &mut System,
        load: &Load,
        number: usize,
        seed: u64,
        fault: Fault,
    ) -> Result<()> {
        let mut random = fault::of_round(seed, number);
        self.report.rounds += 1;
        *self.report.faults.entry(fault.name()).or_default() += 1;
        let acks = random.random_range(1..=WAIT_ACKS_MAX);
        if let Err(silent) = load.served(acks).await {
            return self.broken(number, fault, format!("before the fault: {silent}"));
        }
        let at = Instant::now();
        let mut injector = Injector {
            system,
            ledger: &load.ledger,
            random: &mut random,
            injected: Injected::default(),
        };
        let result = injector.inject(fault).await;
        self.report.count(injector.injected);
        let recovered = match result.and_then(|()| system.await_cores()) {
            Ok(()) => load.served(random.random_range(1..=WAIT_ACKS_MAX)).await,
            Err(error) => Err(error),
        };
        if let Err(silent) = recovered {
            return self.broken(number, fault, format!("after the fault: {silent:#}"));
        }
        self.gap(load, at);
        system.kill_all()?;
        self.report.kills += crate::system::CORES as u64;
        self.compare(system, load, number, fault)?;
        for id in 1..=crate::system::CORES {
            system.spawn_core(id)?;
        }
        system.await_cores()
    }

    fn gap(&mut self, load: &Load, from: Instant) {
        let channels: std::ops::Range<ChannelIndex> = 0..load.channels.len();
        let silences = channels.map(|channel| load.ledger.longest_silence(channel, from));
        self.gaps.extend(silences.max());
    }

    /// Compares the stores of the killed nodes with each other and with the ledger.
    fn compare(&mut self, system: &System, load: &Load, number: usize, fault: Fault) -> Result<()> {
        let nodes = crate::system::blocking(|| logs::read(&system.stores()));
        let nodes = match nodes {
            Ok(nodes) => nodes,
            Err(error) => return self.broken(number, fault, format!("a store cannot be read: {error:#}")),
        };
        let compared = logs::compare(&nodes);
        self.report.logs_compared += compared.logs;
        self.report.entries_compared += compared.entries;
        self.report.states_compared += compared.states;
        self.report.logs_purged += compared.purged;
        self.report.divergent += compared.divergent;
        for (shard, terms) in compared.terms {
            self.terms.entry(shard).or_default().extend(terms);
        }
        let (recorded, doubled) = load.ledger.take_violations();
        let audited = audit::replicas(&nodes, &load.ledger)?;
        self.report.lost += audited.lost;
        self.report.doubled += doubled + audited.doubled;
        let all = compared
            .violations
            .into_iter()
            .chain(recorded)
            .chain(audited.violations);
        for violation in all {
            self.broken(number, fault, violation)?;
        }
        Ok(())
    }

    /// Stops the load, and audits the exported logs against all acks.
    async fn end(&mut self, system: &mut System, load: &mut Load) -> Result<()> {
        if let Err(unanswered) = load.finish().await {
            self.report.violations.push(format!("at the end: {unanswered}"));
        }
        let audited = audit::exports(system.binary(), &system.cluster(), &load.channels, &load.ledger)?;
        self.report.lost += audited.lost;
        self.report.doubled += audited.doubled;
        let all = audited.violations.into_iter();
        self.report
            .violations
            .extend(all.map(|violation| format!("at the end: {violation}")));
        Ok(())
    }

    fn broken(&mut self, number: usize, fault: Fault, violation: String) -> Result<()> {
        let violation = format!("round {number}, {}: {violation}", fault.name());
        progress(format_args!("{violation}"));
        self.report.violations.push(violation);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report() -> Report {
        Report {
            rounds: 3,
            acked: 9,
            entries_compared: 9,
            states_compared: 3,
            leader_changes: 2,
            ..Report::default()
        }
    }

    #[test]
    fn a_report_fails_on_a_violation_or_an_incomplete_run() {
        assert!(report().holds(3));
        assert!(!report().holds(4));
        let broken: [fn(&mut Report); 9] = [
            |r| r.falsely_ready = 1,
            |r| r.lost = 1,
            |r| r.doubled = 1,
            |r| r.divergent = 1,
            |r| r.acked = 0,
            |r| r.entries_compared = 0,
            |r| r.states_compared = 0,
            |r| r.leader_changes = 0,
            |r| r.violations.push("it".to_owned()),
        ];
        for (case, breakage) in broken.iter().enumerate() {
            let mut report = report();
            breakage(&mut report);
            assert!(!report.holds(3), "case {case}");
        }
    }
}
