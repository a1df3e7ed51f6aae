//! `throng-cluster`: long fault tests with real processes.
//!
//! The report goes to stdout, and progress to stderr. Exit codes: 0 passed, 1 a check failed, 2 usage error, 3 could not run.

mod backlog;
mod bad_day;
mod catch_up;
mod devices;
mod grey;
mod growth;
mod migration;
mod planes;
mod raid;
mod sealed_history;
mod upgrades;

use std::io::Write as _;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use clap::error::ErrorKind;
use clap::{Args, Parser, Subcommand, ValueEnum};
use serde::Serialize;
use throng_cluster::crash::{self, Fault};
use throng_cluster::process::Binary;
use throng_cluster::regions::{self, Phase};
use throng_cluster::upgrade::{self, released, released::Release, released::Released};
use throng_cluster::{
    cleanup, fallback, files, history, invitations, leader_kill, linearizable, member_search, operate, phone,
    pools, shard_loss,
};
// What the modules above name as `crate::…`, here and in the library's unit tests.
use throng_cluster::{
    PATIENCE, audit, clean_up, ctl, deployment, disk, figures, ledger, load, logs, preload, process,
    progress, proxy, relay, sdk, shards, single_node, status, storage, system, throttle, trace,
};

/// Fault tests with real processes: every acked write must be stored exactly once, and all replicas must agree.
///
/// Exit codes: 0 passed, 1 a check failed, 2 usage error, 3 could not run.
#[derive(Debug, Parser)]
#[command(name = "throng-cluster", version)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Kill, pause and partition nodes under load; compare the logs of all replicas after every round
    Crash {
        /// Number of rounds
        #[arg(long, default_value_t = 100)]
        rounds: usize,
        /// Kinds of fault to inject [default: all]
        #[arg(long = "fault", value_delimiter = ',')]
        faults: Vec<Fault>,
        #[command(flatten)]
        common: Common,
    },
    /// Simulate a power cut at every recorded write of a store, and check its recovery
    #[command(name = "power-cut")]
    PowerCut(throng_power::cli::PowerCut),
    /// Send, read, join, leave and kick while leaders are killed; check that the history is linearizable
    Linearizable {
        /// Number of rounds
        #[arg(long, default_value_t = 10)]
        rounds: usize,
        /// Check the history in this file instead of running a cluster
        #[arg(long)]
        judge: Option<PathBuf>,
        #[command(flatten)]
        common: Common,
    },
    /// Simulate remote regions; partition them, kill an edge, and measure the recovery times
    Regions {
        /// Number of clients in all regions together
        #[arg(long, default_value_t = 30)]
        clients: usize,
        /// Messages that each client sends between two faults, at one per second
        #[arg(long, default_value_t = 10)]
        seconds: usize,
        /// Phases to run [default: all]
        #[arg(long = "only", value_name = "PHASE", value_delimiter = ',')]
        phases: Vec<Phase>,
        #[command(flatten)]
        common: Common,
    },
    /// Kill leaders of message shards under load; measure the failover time
    LeaderKill {
        /// Number of kills
        #[arg(long, default_value_t = 200)]
        kills: usize,
        #[command(flatten)]
        common: Common,
    },
    /// Let a follower miss many messages while the other nodes restart; check that it installs no snapshot
    CatchUp(CatchUp),
    /// Measure the disk, starts, cold pages, a ban and an erasure at two sizes of the history; needs Linux
    Growth(Growth),
    /// Measure backups, refills and deletions of a long, sealed history on one node; needs Linux
    SealedHistory(SealedHistory),
    /// Seal the data directory of each release while its nodes are killed; check that its answers stay the same
    Migration {
        /// Directory of the releases' archives, their answers and the scripts that query them
        samples: PathBuf,
        #[command(flatten)]
        common: Common,
    },
    /// Stall and slow down disks, and cut single paths; check failover times, goodput, `ctl status` and the alerts
    Grey(Grey),
    /// Take one cluster of 0.2.0 through an upgrade and an hour of overlapping faults; check messages, alerts, memory and a backup; needs Linux
    BadDay(BadDay),
    /// Add, replace, drain and remove core nodes under load, and kill leaders in between
    Operate(Operate),
    /// Upgrade from a release to this build and roll back, node by node; check compatibility with the release's clients
    Upgrade(Upgrade),
    /// Print the path of a release's `throng`, which is built from the git history on first use
    Released { commit: Release },
    /// Check that reconnecting devices write nothing, and that contested push tokens end with one owner while leaders are killed
    Devices(Devices),
    /// Undo a raid with one `ctl members remove` across slow links; measure outbox batches and kicks in another group
    Raid(Raid),
    /// Ban raiders across a leader kill, page past deletions, erase evidence and suspend a user; check that only honest content is left
    Cleanup(Cleanup),
    /// Let 200 users race for a code with 50 uses across a leader kill; check that invalid codes are refused alike
    Invitations(Common),
    /// Search members by name on one node; compare the answers with a model, and the import's time with that of 0.2.0
    MemberSearch(MemberSearch),
    /// Kill each plane of a nine-node cluster under load; check every cell of the table in docs/operate/isolation.md
    Planes(Planes),
    /// Check that a pool stores its app's messages and no others, and that another app survives its loss
    Pools(Pools),
    /// Lose the disks of a shard's quorum under load; recover the shard online, and check that no other is affected
    ShardLoss(ShardLoss),
    /// Block UDP and disturb TCP in front of an edge; check the Rust SDK's fallback to WebSocket
    Fallback(Fallback),
    /// Play days of phones that are suspended, killed and cut off; check their outboxes, views and traffic; needs Linux
    Phones(Phones),
    /// Upload, download and delete attachments while leaders are killed; check that no object is leaked or orphaned
    Files(Files),
    /// Import a trace as history, also while leaders and the tool are killed; check the export and the absence of side effects
    History(History),
    /// Run the Helm chart's pods as processes; restart, rotate, scale and restore under a replay; needs Linux, root and helm
    Chart(Deploy),
    /// Run the Compose file's services as processes, and restart them; needs Linux, root and docker-compose
    Compose(Deploy),
}

#[derive(Debug, Args)]
struct CatchUp {
    /// Number of messages that the follower misses
    #[arg(long, default_value_t = 200_000)]
    messages: u32,
    #[command(flatten)]
    common: Common,
}

#[derive(Debug, Args)]
struct Growth {
    /// Number of messages at the larger size
    #[arg(long, default_value_t = 1_400_000, value_parser = clap::value_parser!(u32).range(100_000..))]
    messages: u32,
    #[command(flatten)]
    common: Common,
}

#[derive(Debug, Args)]
struct SealedHistory {
    /// Number of messages
    #[arg(long, default_value_t = 1_400_000, value_parser = clap::value_parser!(u64).range(10_000..))]
    messages: u64,
    /// Go on with fewer messages if the import takes longer than this
    #[arg(long)]
    import_seconds: Option<u64>,
    /// Steps to leave out
    #[arg(long = "skip", value_name = "STEP", value_delimiter = ',')]
    skipped: Vec<sealed_history::Step>,
    #[command(flatten)]
    common: Common,
}

#[derive(Debug, Args)]
struct Grey {
    /// Cases to run [default: all]
    #[arg(long = "only", value_name = "CASE", value_delimiter = ',')]
    cases: Vec<grey::Case>,
    /// The `throng` binary of 0.2.0, for the case `failover` [default: a cached one, built on first use]
    #[arg(long, value_name = "BINARY")]
    baseline: Option<PathBuf>,
    /// Prometheus's tool, which evaluates the alert rules
    #[arg(long, value_name = "BINARY", default_value = "promtool")]
    promtool: PathBuf,
    #[command(flatten)]
    common: Common,
}

#[derive(Debug, Args)]
struct BadDay {
    /// A trace as for `history`: the imported history and the live chat
    #[arg(long, value_name = "FILE")]
    trace: PathBuf,
    /// Length of the day; faults keep their length, and the calm periods change
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u64).range(24..=600))]
    minutes: u64,
    /// The `throng` binary of 0.2.0 [default: a cached one, built on first use]
    #[arg(long, value_name = "BINARY")]
    old: Option<PathBuf>,
    /// The Prometheus server, with `promtool` beside it
    #[arg(long, value_name = "BINARY", default_value = "prometheus")]
    prometheus: PathBuf,
    #[command(flatten)]
    common: Common,
}

#[derive(Debug, Args)]
struct Deploy {
    /// A trace for `throng replay` [default: docs/sample-trace.jsonl]
    #[arg(long, value_name = "FILE")]
    trace: Option<PathBuf>,
    #[command(flatten)]
    common: Common,
}

#[derive(Debug, Args)]
struct History {
    /// A trace as for `throng replay`, plain or gzip, with a time `t` in every line
    #[arg(long, value_name = "FILE")]
    trace: PathBuf,
    /// Also import this many copies of each message, and compare the time and the tool's memory; needs Linux
    #[arg(long, value_name = "COPIES", value_parser = clap::value_parser!(u16).range(2..=100))]
    scale: Option<u16>,
    /// Enforce the time limit in a build with debug assertions too; for an optimised --binary
    #[arg(long)]
    timed: bool,
    #[command(flatten)]
    common: Common,
}

#[derive(Debug, Args)]
struct Phones {
    /// Number of phones; each plays one seed, from --seed on
    #[arg(long, default_value_t = 200, value_parser = clap::value_parser!(u32).range(1..))]
    seeds: u32,
    #[command(flatten)]
    common: Common,
}

#[derive(Debug, Args)]
struct Files {
    /// The object store
    #[arg(long, default_value = "directory")]
    store: files::StoreKind,
    /// A command that must also succeed; THRONG_FILES and the AWS_ variables give it access to the bucket
    #[arg(last = true)]
    command: Vec<String>,
    #[command(flatten)]
    common: Common,
}

#[derive(Debug, Args)]
struct Fallback {
    /// Checks to run [default: all]
    #[arg(long = "only", value_name = "CHECK", value_delimiter = ',')]
    checks: Vec<fallback::Check>,
    #[command(flatten)]
    common: Common,
}

#[derive(Debug, Args)]
struct ShardLoss {
    /// Number of losses; three cover every plane and a backup, and six every plane with and without a survivor
    #[arg(long, default_value_t = 6, value_parser = clap::value_parser!(u16).range(1..))]
    rounds: u16,
    #[command(flatten)]
    common: Common,
}

#[derive(Debug, Args)]
struct Planes {
    /// Length of the management outage before the table is checked; the other outages last up to 30 s
    #[arg(long, default_value_t = 360, value_parser = clap::value_parser!(u64).range(10..=3_000))]
    outage_seconds: u64,
    #[command(flatten)]
    common: Common,
}

#[derive(Debug, Args)]
struct Pools {
    /// Messages that the pool's app sends, at least
    #[arg(long, default_value_t = 20_000, value_parser = clap::value_parser!(u32).range(1..=200_000))]
    messages: u32,
    /// How long the other app sends after the pool's nodes are killed
    #[arg(long, default_value_t = 30, value_parser = clap::value_parser!(u64).range(0..=3_000))]
    outage_seconds: u64,
    #[command(flatten)]
    common: Common,
}

#[derive(Debug, Args)]
struct Operate {
    /// Number of changes
    #[arg(long, default_value_t = 30)]
    rounds: usize,
    /// Core nodes at the start; more than --replicas [default: three, which hold every shard]
    #[arg(long, requires = "replicas", value_parser = clap::value_parser!(u8).range(4..=15))]
    nodes: Option<u8>,
    /// Replicas of each shard, each in its own zone; replicas are then also moved, and zones killed
    #[arg(long, requires = "nodes", value_parser = clap::value_parser!(u8).range(3..=5))]
    replicas: Option<u8>,
    #[command(flatten)]
    common: Common,
}

#[derive(Debug, Args)]
struct Raid {
    /// Users who join and are removed
    #[arg(long, default_value_t = 20_000, value_parser = clap::value_parser!(u32).range(1..))]
    users: u32,
    /// Round-trip time between core nodes; the default election timeouts suit up to 150
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u64).range(0..=150))]
    latency_ms: u64,
    #[command(flatten)]
    common: Common,
}

#[derive(Debug, Args)]
struct Cleanup {
    /// Accounts that raid a channel; a report records at most 200 reporters
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u8).range(20..200))]
    raiders: u8,
    /// Deleted messages that a view pages past
    #[arg(long, default_value_t = 3_000, value_parser = clap::value_parser!(u16).range(1..=30_000))]
    deletions: u16,
    #[command(flatten)]
    common: Common,
}

#[derive(Debug, Args)]
struct MemberSearch {
    /// Number of members of the largest group
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u32).range(1_000..))]
    members: u32,
    /// Share of the users who have a display name; setting those takes most of the time
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u32).range(1..=100))]
    named_percent: u32,
    /// Timed imports of a fifth of the members, for each build; 0 skips the comparison
    #[arg(long, default_value_t = 5)]
    import_rounds: usize,
    /// The `throng` binary of 0.2.0, in the same profile [default: a cached one of `dist`, built on first use]
    #[arg(long, value_name = "BINARY")]
    baseline: Option<PathBuf>,
    #[command(flatten)]
    common: Common,
}

#[derive(Debug, Args)]
struct Devices {
    /// Clients that register and reconnect
    #[arg(long, default_value_t = 5_000, value_parser = clap::value_parser!(u16).range(1..))]
    clients: u16,
    /// Contested tokens
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u16).range(1..))]
    tokens: u16,
    /// Leaders to kill during the claims
    #[arg(long, default_value_t = 10)]
    kills: usize,
    #[command(flatten)]
    common: Common,
}

#[derive(Debug, Args)]
struct Upgrade {
    /// Number of rolling restarts, which alternate between this build and the release
    #[arg(long, default_value_t = 3)]
    turns: usize,
    /// Phases to run [default: all]
    #[arg(long = "only", value_name = "PHASE", value_delimiter = ',')]
    phases: Vec<upgrades::Phase>,
    /// The release to upgrade from
    #[arg(long, value_name = "COMMIT", default_value = released::RELEASES[0].commit)]
    from: Release,
    /// The `throng` binary of that release [default: a cached one, built on first use]
    #[arg(long, value_name = "BINARY")]
    old: Option<PathBuf>,
    /// A Python with the packages of tests/python/requirements.txt [default: the virtual environment of the tests]
    #[arg(long)]
    python: Option<PathBuf>,
    #[command(flatten)]
    common: Common,
}

#[derive(Debug, Args)]
struct Common {
    /// Seed of all random choices
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Print the report on one line
    #[arg(long)]
    json: bool,
    /// The `throng` binary [default: the one next to this program]
    #[arg(long)]
    binary: Option<PathBuf>,
    /// Directory for the clusters' data and logs, which are kept after a failure [default: a temporary one]
    #[arg(long)]
    dir: Option<PathBuf>,
}

fn main() -> ExitCode {
    phone::run_if_launched();
    let cli = Cli::parse();
    run(cli.command).unwrap_or_else(|error| {
        let _ = writeln!(std::io::stderr(), "error: {error:#}");
        ExitCode::from(3)
    })
}

/// Prints a report, and returns the exit code: 0 if it holds, and otherwise 1.
fn conclude(report: &impl Serialize, json: bool, holds: bool) -> Result<ExitCode> {
    print(report, json)?;
    Ok(ExitCode::from(u8::from(!holds)))
}

/// The named items, or all if none is named.
fn some_or_all<T: Clone>(named: Vec<T>, all: &[T]) -> Vec<T> {
    if named.is_empty() { all.to_vec() } else { named }
}

fn run(command: Command) -> Result<ExitCode> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()
        .context("starting threads")?;
    match command {
        Command::Crash {
            rounds,
            faults,
            common,
        } => {
            let orders = crash::Orders {
                binary: common.binary()?,
                rounds,
                seed: common.seed,
                faults: some_or_all(faults, &Fault::ALL),
                dir: common.dir()?,
            };
            let report = runtime.block_on(crash::run(&orders))?;
            conclude(&report, common.json, report.holds(rounds))
        }
        Command::PowerCut(args) => Ok(throng_power::cli::run(&args)),
        Command::Linearizable {
            rounds,
            judge,
            common,
        } => runtime.block_on(check_linearizability(rounds, judge, common)),
        Command::Regions {
            clients,
            seconds,
            phases,
            common,
        } => {
            let json = common.json;
            let orders = regions_orders((clients, seconds), phases, common)?;
            let report = runtime.block_on(regions::run(&orders))?;
            conclude(&report, json, report.holds())
        }
        Command::LeaderKill { kills, common } => runtime.block_on(kill_leaders(kills, common)),
        Command::CatchUp(args) => runtime.block_on(args.run()),
        Command::Growth(args) => runtime.block_on(args.run()),
        Command::SealedHistory(args) => runtime.block_on(args.run()),
        Command::Migration { samples, common } => runtime.block_on(migrate(samples, common)),
        Command::Grey(args) => runtime.block_on(args.run()),
        Command::BadDay(args) => runtime.block_on(args.run()),
        Command::Operate(args) => runtime.block_on(args.run()),
        Command::Upgrade(args) => runtime.block_on(args.run()),
        Command::Released { commit } => print_binary(commit),
        Command::Devices(args) => runtime.block_on(args.run()),
        Command::Raid(args) => runtime.block_on(args.run()),
        Command::Cleanup(args) => runtime.block_on(args.run()),
        Command::Invitations(common) => runtime.block_on(race_for_code(common)),
        Command::MemberSearch(args) => runtime.block_on(args.run()),
        Command::Planes(args) => runtime.block_on(args.run()),
        Command::Pools(args) => runtime.block_on(args.run()),
        Command::ShardLoss(args) => runtime.block_on(args.run()),
        Command::Fallback(args) => runtime.block_on(args.run()),
        Command::Phones(args) => runtime.block_on(args.run()),
        Command::Files(args) => runtime.block_on(args.run()),
        Command::History(args) => runtime.block_on(args.run()),
        Command::Chart(args) => args.run("chart.py"),
        Command::Compose(args) => args.run("compose.py"),
    }
}

fn print_binary(release: Release) -> Result<ExitCode> {
    println!("{}", Released::kept_or_built(release)?.binary.path().display());
    Ok(ExitCode::SUCCESS)
}

/// Checks the history file `judge` if there is one, and otherwise records and checks new rounds.
async fn check_linearizability(rounds: usize, judge: Option<PathBuf>, common: Common) -> Result<ExitCode> {
    if let Some(file) = judge {
        let report = linearizable::judge(&file)?;
        return conclude(&report, common.json, report.holds(1));
    }
    let orders = linearizable::Orders {
        binary: common.binary()?,
        rounds,
        seed: common.seed,
        dir: common.dir()?,
    };
    let report = linearizable::run(&orders).await?;
    conclude(&report, common.json, report.holds(rounds))
}

async fn migrate(samples: PathBuf, common: Common) -> Result<ExitCode> {
    let (binary, dir) = (common.binary()?, common.dir()?);
    let report = migration::run(&migration::Orders { binary, samples, dir }).await?;
    conclude(&report, common.json, report.violations.is_empty())
}

async fn race_for_code(common: Common) -> Result<ExitCode> {
    let orders = invitations::Orders {
        binary: common.binary()?,
        racers: 200,
        uses: 50,
        seed: common.seed,
        dir: common.dir()?,
    };
    let report = invitations::run(&orders).await?;
    conclude(&report, common.json, report.holds())
}

async fn kill_leaders(kills: usize, common: Common) -> Result<ExitCode> {
    let orders = leader_kill::Orders {
        binary: common.binary()?,
        kills,
        seed: common.seed,
        dir: common.dir()?,
    };
    let report = leader_kill::run(&orders).await?;
    conclude(&report, common.json, report.holds(kills))
}

fn regions_orders(
    (clients, seconds): (usize, usize),
    phases: Vec<Phase>,
    common: Common,
) -> Result<regions::Orders> {
    Ok(regions::Orders {
        timed: true,
        binary: common.binary()?,
        seed: common.seed,
        clients,
        seconds,
        phases: some_or_all(phases, &Phase::ALL),
        dir: common.dir()?,
    })
}

impl CatchUp {
    async fn run(self) -> Result<ExitCode> {
        let orders = catch_up::Orders {
            binary: self.common.binary()?,
            messages: self.messages.into(),
            seed: self.common.seed,
            dir: self.common.dir()?,
        };
        let report = catch_up::run(&orders).await?;
        conclude(&report, self.common.json, report.holds(&orders))
    }
}

impl Growth {
    async fn run(self) -> Result<ExitCode> {
        let orders = growth::Orders {
            binary: self.common.binary()?,
            messages: self.messages.into(),
            seed: self.common.seed,
            dir: self.common.dir()?,
        };
        let report = growth::run(&orders).await?;
        conclude(&report, self.common.json, report.violations.is_empty())
    }
}

impl SealedHistory {
    async fn run(self) -> Result<ExitCode> {
        let orders = sealed_history::Orders {
            binary: self.common.binary()?,
            messages: self.messages,
            import_time_max: self.import_seconds.map(Duration::from_secs),
            skipped: self.skipped,
            seed: self.common.seed,
            dir: self.common.dir()?,
        };
        let report = sealed_history::run(&orders).await?;
        conclude(&report, self.common.json, report.violations.is_empty())
    }
}

impl Grey {
    async fn run(self) -> Result<ExitCode> {
        let orders = grey::Orders {
            binary: self.common.binary()?,
            baseline: self.baseline.map(Binary::new),
            promtool: self.promtool,
            cases: some_or_all(self.cases, grey::Case::value_variants()),
            seed: self.common.seed,
            dir: self.common.dir()?,
        };
        let report = grey::run(&orders).await?;
        conclude(&report, self.common.json, report.holds())
    }
}

impl BadDay {
    async fn run(self) -> Result<ExitCode> {
        let orders = bad_day::Orders {
            binary: self.common.binary()?,
            old: match self.old {
                Some(path) => Binary::new(path),
                None => Released::kept_or_built("23fac94".parse().map_err(anyhow::Error::msg)?)?.binary,
            },
            prometheus: self.prometheus,
            trace: self.trace,
            length: Duration::from_mins(self.minutes),
            seed: self.common.seed,
            dir: self.common.dir()?,
        };
        let report = bad_day::run(&orders).await?;
        conclude(&report, self.common.json, report.violations.is_empty())
    }
}

impl Operate {
    async fn run(self) -> Result<ExitCode> {
        let layout = self
            .nodes
            .zip(self.replicas)
            .map(|(nodes, replicas)| operate::Layout {
                nodes: nodes.into(),
                replicas: replicas.into(),
            });
        if layout.is_some_and(|layout| layout.nodes <= layout.replicas) {
            clap::Error::raw(ErrorKind::ValueValidation, "--nodes must exceed --replicas\n").exit();
        }
        let orders = operate::Orders {
            binary: self.common.binary()?,
            rounds: self.rounds,
            seed: self.common.seed,
            dir: self.common.dir()?,
        };
        let report = operate::run_with(&orders, layout).await?;
        conclude(&report, self.common.json, report.holds(self.rounds))
    }
}

impl Devices {
    async fn run(self) -> Result<ExitCode> {
        let orders = devices::Orders {
            binary: self.common.binary()?,
            clients: self.clients.into(),
            tokens: self.tokens.into(),
            kills: self.kills,
            seed: self.common.seed,
            dir: self.common.dir()?,
        };
        let report = devices::run(&orders).await?;
        conclude(&report, self.common.json, report.holds(&orders))
    }
}

impl Raid {
    async fn run(self) -> Result<ExitCode> {
        let orders = raid::Orders {
            binary: self.common.binary()?,
            users: self.users.try_into()?,
            latency_ms: self.latency_ms,
            seed: self.common.seed,
            dir: self.common.dir()?,
        };
        let report = raid::run(&orders).await?;
        conclude(&report, self.common.json, report.holds())
    }
}

impl Cleanup {
    async fn run(self) -> Result<ExitCode> {
        let orders = cleanup::Orders {
            binary: self.common.binary()?,
            raiders: self.raiders.into(),
            deletions: self.deletions.into(),
            seed: self.common.seed,
            dir: self.common.dir()?,
        };
        let report = cleanup::run(&orders).await?;
        conclude(&report, self.common.json, report.holds())
    }
}

impl MemberSearch {
    async fn run(self) -> Result<ExitCode> {
        let orders = member_search::Orders {
            binary: self.common.binary()?,
            baseline: self.baseline.map(Binary::new),
            members: self.members.try_into()?,
            named_percent: self.named_percent,
            import_rounds: self.import_rounds,
            seed: self.common.seed,
            dir: self.common.dir()?,
        };
        let report = member_search::run(&orders).await?;
        conclude(&report, self.common.json, report.holds())
    }
}

impl Planes {
    async fn run(self) -> Result<ExitCode> {
        let orders = planes::Orders {
            binary: self.common.binary()?,
            outage: Duration::from_secs(self.outage_seconds),
            seed: self.common.seed,
            dir: self.common.dir()?,
        };
        let report = planes::run(&orders).await?;
        conclude(&report, self.common.json, report.holds())
    }
}

impl Pools {
    async fn run(self) -> Result<ExitCode> {
        let orders = pools::Orders {
            binary: self.common.binary()?,
            messages: self.messages.try_into()?,
            outage: Duration::from_secs(self.outage_seconds),
            seed: self.common.seed,
            dir: self.common.dir()?,
        };
        let report = pools::run(&orders).await?;
        conclude(&report, self.common.json, report.holds())
    }
}

impl ShardLoss {
    async fn run(self) -> Result<ExitCode> {
        let orders = shard_loss::Orders {
            binary: self.common.binary()?,
            rounds: self.rounds.into(),
            seed: self.common.seed,
            dir: self.common.dir()?,
        };
        let report = shard_loss::run(&orders).await?;
        conclude(&report, self.common.json, report.holds(orders.rounds))
    }
}

impl Fallback {
    async fn run(self) -> Result<ExitCode> {
        let orders = fallback::Orders {
            binary: self.common.binary()?,
            checks: some_or_all(self.checks, fallback::Check::value_variants()),
            timed: true,
            unread_megabytes: 50,
            dir: self.common.dir()?,
        };
        let report = fallback::run(&orders).await?;
        conclude(&report, self.common.json, report.holds())
    }
}

impl Phones {
    async fn run(self) -> Result<ExitCode> {
        let orders = phone::Orders {
            binary: self.common.binary()?,
            seeds: self.common.seed..self.common.seed.saturating_add(self.seeds.into()),
            app_args: Vec::new(),
            quick: false,
            dir: self.common.dir()?,
        };
        let report = phone::run(&orders).await?;
        conclude(&report, self.common.json, report.violations.is_empty())
    }
}

impl Files {
    async fn run(self) -> Result<ExitCode> {
        let orders = files::Orders {
            binary: self.common.binary()?,
            seaweedfs: self.store == files::StoreKind::Seaweedfs,
            quick: false,
            command: self.command,
            dir: self.common.dir()?,
        };
        let report = files::run_on(&orders, self.store).await?;
        conclude(&report, self.common.json, report.violations.is_empty())
    }
}

impl History {
    async fn run(self) -> Result<ExitCode> {
        let orders = history::Orders {
            binary: self.common.binary()?,
            dir: self.common.dir()?,
            trace: self.trace,
            timed: self.timed || !cfg!(debug_assertions),
            scale: self.scale,
            seed: self.common.seed,
        };
        let report = history::run(&orders).await?;
        conclude(&report, self.common.json, report.violations.is_empty())
    }
}

impl Deploy {
    /// Runs a script of `tests/deploy`, which has the same exit codes as this program.
    fn run(self, script: &str) -> Result<ExitCode> {
        let scripts = PathBuf::from(concat!(env!("CARGO_MANIFEST_DIR"), "/../deploy"));
        let mut python = std::process::Command::new("python3");
        python.arg("-B").arg(scripts.join(script));
        python.arg("--binary").arg(self.common.binary()?.path());
        python.arg("--seed").arg(self.common.seed.to_string());
        for (flag, path) in [("--trace", self.trace), ("--dir", self.common.dir)] {
            if let Some(path) = path {
                python.arg(flag).arg(path);
            }
        }
        python.args(self.common.json.then_some("--json"));
        let status = python.status().context("starting python3")?;
        let code = status.code().and_then(|code| u8::try_from(code).ok());
        code.map(ExitCode::from)
            .with_context(|| format!("{script} ended with {status}"))
    }
}

impl Upgrade {
    async fn run(self) -> Result<ExitCode> {
        let (json, orders) = (self.common.json, self.orders()?);
        let report = upgrades::run(&orders).await?;
        conclude(&report, json, report.holds(&orders.phases))
    }

    fn orders(self) -> Result<upgrades::Orders> {
        let phases = some_or_all(self.phases, &upgrades::Phase::ALL);
        let python = self.python.or_else(|| {
            let is_used = phases.contains(&upgrades::Phase::Clients);
            is_used.then(released::python).flatten()
        });
        Ok(upgrades::Orders {
            binary: self.common.binary()?,
            released: match &self.old {
                Some(binary) => Released::with(self.from, binary)?,
                None => Released::kept_or_built(self.from)?,
            },
            python,
            seed: self.common.seed,
            turns: self.turns,
            phases,
            dir: self.common.dir()?,
        })
    }
}

impl Common {
    fn binary(&self) -> Result<Binary> {
        let path = match &self.binary {
            Some(path) => path.clone(),
            None => {
                let me = std::env::current_exe().context("finding this program")?;
                me.with_file_name("throng")
            }
        };
        if path.is_file() {
            return Ok(Binary::new(path));
        }
        Err(anyhow!(
            "there is no binary at {}; build it with `cargo build -p throng` (in the same profile), or name it with --binary",
            path.display()
        ))
    }

    fn dir(&self) -> Result<PathBuf> {
        match &self.dir {
            Some(dir) => Ok(dir.clone()),
            // Not removed on drop: each run removes its own data if it passes.
            None => Ok(tempfile::Builder::new()
                .prefix("throng-cluster-")
                .tempdir()
                .context("creating a temporary directory")?
                .keep()),
        }
    }
}

fn print(report: &impl Serialize, json: bool) -> Result<()> {
    let text = if json {
        serde_json::to_string(report)
    } else {
        serde_json::to_string_pretty(report)
    };
    let mut out = std::io::stdout().lock();
    writeln!(out, "{}", text.context("writing the report")?).context("printing the report")
}
