//! Scenarios: each puts its own load on a simulated cluster, and takes measurements that must stay within bounds.
//!
//! Most check latency and throughput, which need a steady load and fixed faults; the seed still decides network delays, disk
//! latencies and jitter. `bans`, `events`, `hot`, `import`, `inbox`, `invitations`, `lists`, `notifications`, `planes`, `push`,
//! `reactions`, `scale_out`, `shard_loss` and `suspensions` check safety under the seed's random faults, and `mixed_ages` after its random
//! recoveries. The drills check the standard invariants in scripted situations.

use std::num::NonZeroU32;

use crate::runner::Violation;

pub(crate) mod bans;
mod drills;
mod error_bound;
pub(crate) mod events;
pub(crate) mod hot;
pub(crate) mod import;
pub(crate) mod inbox;
pub(crate) mod invitations;
mod kit;
pub(crate) mod lists;
pub(crate) mod mixed_ages;
mod noisy_neighbour;
pub(crate) mod notifications;
pub(crate) mod peak;
pub(crate) mod planes;
pub(crate) mod push;
mod push_limits;
pub(crate) mod reactions;
pub(crate) mod scale_out;
pub(crate) mod shard_loss;
mod slow_mode;
pub(crate) mod suspensions;
mod testbed;

/// The default disk bandwidth for Raft logs. Unless a scenario limits the service rate, this is the resource that requests compete for.
pub const LOG_KIB_PER_S: NonZeroU32 = NonZeroU32::new(1_024).expect("not zero");

const ALL: &[Scenario] = &[
    bans::SCENARIO,
    error_bound::SCENARIO,
    events::SCENARIO,
    hot::SCENARIO,
    import::SCENARIO,
    inbox::SCENARIO,
    invitations::SCENARIO,
    lists::SCENARIO,
    mixed_ages::SCENARIO,
    noisy_neighbour::SCENARIO,
    notifications::SCENARIO,
    peak::SCENARIO,
    planes::SCENARIO,
    planes::GRANT_EXPIRY,
    push::SCENARIO,
    push_limits::SCENARIO,
    reactions::SCENARIO,
    scale_out::SCENARIO,
    shard_loss::SCENARIO,
    slow_mode::SCENARIO,
    suspensions::SCENARIO,
];

#[derive(Debug, Clone, Copy)]
pub struct Scenario {
    /// Its name on the command line.
    pub name: &'static str,
    /// Runs it. An error means that the script could not be completed.
    pub run: fn(Options, &mut Findings) -> anyhow::Result<()>,
}

/// The parameters of a run.
#[derive(Debug, Clone, Copy)]
pub struct Options {
    /// The scenario's name, which distinguishes its random streams.
    pub name: &'static str,
    pub seed: u64,
    /// See [`LOG_KIB_PER_S`].
    pub log_kib_per_s: NonZeroU32,
    /// Whether the script ends at its first failed check.
    pub fail_fast: bool,
}

/// The results of a run.
#[derive(Debug, Default)]
pub struct Findings {
    /// All measurements.
    pub figures: Vec<String>,
    /// The measurements that are out of bounds.
    pub misses: Vec<String>,
    /// The standard invariants that a drill has broken.
    pub violations: Vec<Violation>,
}

impl Findings {
    /// Records a measurement, and whether it is within its bounds.
    fn check(&mut self, holds: bool, figure: String) {
        let verdict = if holds { "ok  " } else { "MISS" };
        self.figures.push(format!("{verdict} {figure}"));
        if !holds {
            self.misses.push(figure);
        }
    }
}

/// The names of all drills.
#[doc(hidden)]
pub fn drill_names() -> impl Iterator<Item = &'static str> {
    drills::all().map(|drill| drill.name)
}

/// Looks a scenario or drill up by name. The error lists all valid names.
pub fn named(name: &str) -> Result<Scenario, String> {
    let all = ALL.iter().copied().chain(drills::all());
    let found = all.clone().find(|scenario| scenario.name == name);
    found.ok_or_else(|| {
        let names: Vec<&str> = all.map(|scenario| scenario.name).collect();
        format!("expected one of {}", names.join(", "))
    })
}
