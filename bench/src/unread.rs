//! `throng-bench unread`: the cost of counting a user's unread messages in a very long channel, relative to one with 10,000 messages.
//!
//! Everything runs in this process on a real store: the state machine applies real commands in large batches, and queries use the same
//! function as a node. Network, Raft log and quorum are left out, since their cost does not depend on a channel's length. The run also
//! compares the writes per message in a group of two and in one of a million.

mod generator;
mod groups;
mod queries;
mod replica;
mod size;

use std::fmt;
use std::sync::Arc;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use serde::Serialize;
use throng_protocol::ids::{GroupId, ShardId, UserNumber};
use throng_protocol::placement::Plane;
use throng_raft_store::{NodeStore, StoreOptions};
use throng_state::query;

use generator::Generator;
use groups::{BEGIN_MS, CREATOR, Groups};
use queries::{Cost, QueryStats, QueryTarget, Read};
pub use replica::NoopObserver;
use replica::Replica;
use size::{BySize, GroupSize, Written};

use crate::report::{Findings, Outcome};

/// Messages in the baseline channel.
const FEW_MESSAGES: u64 = 10_000;
/// The threshold for the records that a query reads in the large channel, relative to the small one.
const RECORDS_RATIO_MAX: f64 = 2.0;
/// The threshold for the median latency of a query with a read position: opening an app queries about a hundred channels. It does not apply
/// to a user without a read position, whose join time must be searched for in the log.
const P50_US_MAX: f64 = 50.0;
/// Members who write.
const SENDERS: u64 = 1_000;
/// Entries per apply batch, as on a replica that is catching up.
const BATCH: usize = 10_000;
/// Batches between two progress messages.
const PROGRESS_EVERY: u64 = 100;
/// The message shards: one for both channels, and one for each group of the size comparison.
const SHARDS: [ShardId; 3] = [ShardId(101), ShardId(102), ShardId(103)];

/// The arguments of `throng-bench unread`.
#[derive(Debug, clap::Args)]
pub struct UnreadArgs {
    /// Messages of the large channel
    #[arg(long, default_value_t = 10_000_000, value_parser = clap::value_parser!(u64).range(1..=100_000_000))]
    messages: u64,
    /// Members of the large group, in which a message must write no more than in a group of two
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u64).range(1..=10_000_000))]
    members: u64,
    /// Queries of each kind per channel
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(1..))]
    asks: u32,
    /// The seed of the messages and queries
    #[arg(long, default_value_t = 1)]
    seed: u64,
}

/// The cost of a query in the small and in the large channel.
#[derive(Debug, Clone, Copy, Serialize)]
struct Comparison {
    small: Cost,
    large: Cost,
    /// The mean records read per query in the large channel, relative to the small one.
    records_ratio: f64,
}

#[derive(Debug, Serialize)]
struct Report {
    messages: u64,
    /// Messages of the small channel.
    small_messages: u64,
    /// The time to apply the large channel's messages and write them to disk.
    fill_s: f64,
    /// For a user with a random read position.
    read: Comparison,
    /// For a user who joined at a random time and has read nothing.
    joined: Comparison,
    records_ratio_max: f64,
    p50_us_max: f64,
    checked: u64,
    wrong: u64,
    group_size: GroupSize,
    wall_s: f64,
}

pub async fn run(args: UnreadArgs) -> Result<Outcome> {
    let began = Instant::now();
    let dir = tempfile::tempdir().context("creating a directory")?;
    let node = NodeStore::open(&dir.path().join("store"), &StoreOptions::default())?;
    let mut groups = Groups::begin(&node).await?;
    let group_size = size::measure(&node, &mut groups, [SHARDS[1], SHARDS[2]], args.members).await?;
    eprintln!(
        "{} members after {:.0} s",
        args.members,
        began.elapsed().as_secs_f64()
    );
    let group = groups.create("unread", SENDERS).await?;
    let mut shard = Replica::begin(&node, SHARDS[0], Plane::Message).await?;
    let few = Filling {
        name: "few",
        messages: FEW_MESSAGES,
        seed: args.seed,
        begin_ms: BEGIN_MS,
    };
    let small = few.run(&mut groups, &group, &mut shard).await?;
    let filling = Instant::now();
    let many = Filling {
        name: "many",
        messages: args.messages,
        seed: args.seed,
        // A shard's clock must not go back.
        begin_ms: small.now_ms(),
    };
    let large = many.run(&mut groups, &group, &mut shard).await?;
    let fill_s = filling.elapsed().as_secs_f64();
    eprintln!("{} messages after {fill_s:.0} s more", args.messages);
    let channels = [small, large].map(|generator| QueryTarget {
        channel: generator.channel,
        epoch: generator.epoch,
        claims: generator.reader(),
        recount: generator.recount(),
    });
    let [read, joined] = ask(&args, &shard, &channels)?;
    let answers = || read.iter().chain(&joined);
    let report = Report {
        messages: args.messages,
        small_messages: FEW_MESSAGES,
        fill_s,
        read: Comparison::of(&read),
        joined: Comparison::of(&joined),
        records_ratio_max: RECORDS_RATIO_MAX,
        p50_us_max: P50_US_MAX,
        checked: answers().map(QueryStats::count).sum(),
        wrong: answers().map(|answers| answers.wrong).sum(),
        group_size,
        wall_s: began.elapsed().as_secs_f64(),
    };
    Outcome::new(&report, report.findings())
}

/// The parameters of a channel to fill.
struct Filling {
    name: &'static str,
    messages: u64,
    seed: u64,
    /// The time before the first entry, Unix milliseconds.
    begin_ms: u64,
}

impl Filling {
    /// Creates the channel, applies generated entries until it has `messages` messages, and waits until they are on disk.
    async fn run(&self, groups: &mut Groups, group: &GroupId, shard: &mut Replica) -> Result<Generator> {
        let channel = groups.create_channel(group, self.name, shard).await?;
        let numbers = (CREATOR.0..=SENDERS).map(UserNumber);
        let grants = numbers.map(|number| groups.grant(group, number));
        let grants: Arc<[_]> = grants.collect::<Result<_>>()?;
        let ends = query::channel_head(shard.reader(), channel)?;
        let ends = ends.context("the channel was not opened")?;
        let mut generator = Generator::begin(self.seed, channel, ends.epoch, grants, self.begin_ms);
        let mut batches = 0_u64;
        while generator.messages() < self.messages {
            let more = || (generator.messages() < self.messages).then(|| generator.next());
            shard.apply(std::iter::from_fn(more).take(BATCH)).await?;
            batches += 1;
            if batches.is_multiple_of(PROGRESS_EVERY) {
                eprintln!("{} messages", generator.messages());
            }
        }
        shard.settle().await?;
        let head = query::channel_head(shard.reader(), channel)?.map_or(0, |ends| ends.head.0);
        let entries = generator.entries();
        // A command that is refused leaves no entry.
        ensure!(
            head == entries,
            "{entries} entries were applied and {head} are in the log"
        );
        Ok(generator)
    }
}

/// Queries both channels alternately. The result is indexed by the kind of query, and then by channel, the small one first.
fn ask(args: &UnreadArgs, shard: &Replica, channels: &[QueryTarget; 2]) -> Result<[[QueryStats; 2]; 2]> {
    let none = || Ok::<_, anyhow::Error>([QueryStats::new()?, QueryStats::new()?]);
    let mut answers = [none()?, none()?];
    let mut random = StdRng::seed_from_u64(args.seed);
    for round in 0..args.asks {
        for (read, answers) in [Read::UpTo, Read::Nothing].into_iter().zip(&mut answers) {
            for turn in 0..2 {
                let which = (round as usize + turn) % 2;
                answers[which].ask(shard.reader(), &channels[which], read, &mut random)?;
            }
        }
    }
    Ok(answers)
}

impl Comparison {
    fn of([small, large]: &[QueryStats; 2]) -> Self {
        let (small, large) = (small.cost(), large.cost());
        Self {
            small,
            large,
            records_ratio: large.records_mean / small.records_mean,
        }
    }
}

impl Report {
    fn findings(&self) -> Findings {
        let ratio = self.read.records_ratio.max(self.joined.records_ratio);
        let p50_us = self.read.small.p50_us.max(self.read.large.p50_us);
        let mut findings = Findings::default();
        findings.check(self.wrong == 0, "a count is wrong");
        findings.at_most("the ratio of records", ratio, RECORDS_RATIO_MAX);
        findings.at_most("p50 in µs", p50_us, P50_US_MAX);
        findings.check(self.group_size.is_equal(), "writes depend on the group's size");
        findings
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{} messages in {:.0} s", self.messages, self.fill_s)?;
        for (kind, comparison) in [
            ("with a read position", &self.read),
            ("joined, read nothing", &self.joined),
        ] {
            let Comparison {
                small,
                large,
                records_ratio,
            } = comparison;
            let line = |cost: &Cost| {
                let Cost {
                    records_mean,
                    records_max,
                    p50_us,
                    p99_us,
                } = cost;
                format!(
                    "{records_mean:.1} records (at most {records_max}), p50 {p50_us:.1} µs, p99 {p99_us:.1} µs"
                )
            };
            writeln!(f, "{kind:<22}{}", line(large))?;
            writeln!(
                f,
                "  of {:<19}{}; ratio {records_ratio:.2}",
                self.small_messages,
                line(small)
            )?;
        }
        writeln!(f, "{} answers checked, {} wrong", self.checked, self.wrong)?;
        let GroupSize {
            few,
            many,
            message,
            mention_all,
        } = &self.group_size;
        for (
            kind,
            BySize {
                few: of_few,
                many: of_many,
            },
        ) in [("message", message), ("@all", mention_all)]
        {
            for (members, written) in [(few, of_few), (many, of_many)] {
                let Written {
                    records,
                    bytes,
                    log_bytes,
                } = written;
                writeln!(
                    f,
                    "{kind} to {members} members   {records:.3} records, {bytes:.1} bytes; {log_bytes:.1} bytes in the log"
                )?;
            }
        }
        Ok(())
    }
}
