//! `throng-bench changes`: the cost of an @all message in a large group and of editing a much-quoted message, each relative to a baseline
//! that has no quotes and only the owner as a member.
//!
//! A message is stored once and a quote holds no text, so neither cost may depend on the number of members or quotes. Each round runs both
//! cases on the same cluster, in alternating order, and compares the CPU time of all nodes per operation.

use std::fmt;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use bytes::Bytes;
use serde::Serialize;
use throng_client::{ChannelId, Client, Direction, Draft, Epoch, GroupId, Mentions, Position, Seq};

use crate::cluster::{Cluster, Program};
use crate::fanout::load::throng::Factory;
use crate::fanout::machine;
use crate::operator::Operator;
use crate::report::{Findings, Outcome, spread};

/// The highest allowed cost relative to the baseline.
const RATIO_MAX: f64 = 1.1;
/// Concurrent senders of quotes. A client has one send per channel in flight, so it takes many to benefit from group commit.
const QUOTERS: u64 = 64;

/// The arguments of `throng-bench changes`.
#[derive(Debug, clap::Args)]
pub struct ChangesArgs {
    /// Members of the large group
    #[arg(long, default_value_t = 1_000_000)]
    members: u64,
    /// Messages that quote the message that is modified
    #[arg(long, default_value_t = 100_000)]
    quotes: u64,
    /// Seconds of each half of a round
    #[arg(long, default_value_t = 6, value_parser = clap::value_parser!(u64).range(1..=60))]
    seconds: u64,
    /// Rounds of each comparison
    #[arg(long, default_value_t = 9, value_parser = clap::value_parser!(u32).range(1..=100))]
    rounds: u32,
    #[command(flatten)]
    program: Program,
}

/// The cost of one operation. Reports hold the median of the rounds.
#[derive(Debug, Clone, Copy, Default, Serialize)]
struct Cost {
    /// CPU time of all nodes.
    cpu_ms: f64,
    /// Mean latency.
    answer_ms: f64,
}

/// The cost of an operation with many members or quotes (`full`), and of its baseline (`empty`).
#[derive(Debug, Clone, Copy, Serialize)]
struct Comparison {
    full: Cost,
    empty: Cost,
    /// CPU time of `full` relative to `empty`: the median of the rounds' ratios.
    ratio: f64,
}

#[derive(Debug, Serialize)]
struct Report {
    members: u64,
    quotes: u64,
    /// An @all message, in the large group and in one that has only its owner.
    mention_all: Comparison,
    /// An edit of the quoted message, and of one without quotes.
    modify_quoted: Comparison,
    /// The threshold for both ratios.
    ratio_max: f64,
    wall_s: f64,
}

/// The channel of one side of a comparison.
struct BenchChannel {
    client: Client,
    group: GroupId,
    channel: ChannelId,
    /// The message that is modified.
    message: Position,
}

pub async fn run(args: ChangesArgs) -> Result<Outcome> {
    let began = Instant::now();
    let cluster = args.program.start(&[])?;
    let factory = cluster.factory(1)?;
    let client = factory.client("owner").await?;
    let (full, empty) = (
        create_target(&client, "full").await?,
        create_target(&client, "empty").await?,
    );
    Operator::of(cluster.dir())?
        .fill(&full.group, args.members)
        .await?;
    eprintln!(
        "{} members after {:.0} s",
        args.members,
        began.elapsed().as_secs_f64()
    );
    let mention_all = compare(&args, &cluster, (&full, &empty), mention).await?;
    quote(&factory, &full, args.quotes).await?;
    eprintln!(
        "{} quotes after {:.0} s",
        args.quotes,
        began.elapsed().as_secs_f64()
    );
    let modify_quoted = compare(&args, &cluster, (&full, &empty), modify).await?;
    client.close().await;
    let report = Report {
        members: args.members,
        quotes: args.quotes,
        mention_all,
        modify_quoted,
        ratio_max: RATIO_MAX,
        wall_s: began.elapsed().as_secs_f64(),
    };
    let mut findings = Findings::default();
    findings.at_most("the ratio of @all", mention_all.ratio, RATIO_MAX);
    findings.at_most("the ratio of a modification", modify_quoted.ratio, RATIO_MAX);
    Outcome::new(&report, findings)
}

/// Creates a group with one channel and one message.
async fn create_target(client: &Client, name: &str) -> Result<BenchChannel> {
    let (group, channel) = (GroupId::new(name)?, ChannelId::new("general")?);
    client.create_group(&group).await?;
    client.create_channel(&group, &channel).await?;
    let sent = client.send(&group, &channel, "original").await?;
    Ok(BenchChannel {
        client: client.clone(),
        group,
        channel,
        message: Position {
            epoch: sent.epoch,
            seq: sent.seq,
        },
    })
}

/// Sends `count` quotes of the channel's first message, and checks that all are stored.
async fn quote(factory: &Factory, target: &BenchChannel, count: u64) -> Result<()> {
    let mut quoting = tokio::task::JoinSet::new();
    let before = head(target).await?;
    for quoter in 0..QUOTERS {
        let client = factory.client(&format!("quoter-{quoter}")).await?;
        client.join(&target.group).await?;
        let (group, channel, message) = (target.group.clone(), target.channel.clone(), target.message);
        let share = count / QUOTERS + u64::from(quoter < count % QUOTERS);
        quoting.spawn(async move {
            for _ in 0..share {
                let draft = Draft::from("see there").quoting(message);
                client.send(&group, &channel, draft).await?;
            }
            client.close().await;
            anyhow::Ok(())
        });
    }
    while let Some(sent) = quoting.join_next().await {
        sent??;
    }
    let stored = head(target).await?.0 - before.0;
    ensure!(
        stored == count,
        "{count} quotes were acked and {stored} are stored"
    );
    Ok(())
}

async fn head(target: &BenchChannel) -> Result<Seq> {
    let page = target
        .client
        .history(&target.group, &target.channel, Seq(0), Direction::Before, 1);
    Ok(page.await?.head)
}

async fn mention(target: &BenchChannel) -> Result<()> {
    let all = Mentions {
        all: true,
        ..Mentions::default()
    };
    let draft = Draft::from("to everybody").mentioning(all);
    target.client.send(&target.group, &target.channel, draft).await?;
    Ok(())
}

async fn modify(target: &BenchChannel) -> Result<()> {
    ensure!(target.message.epoch != Epoch(0), "there is a message to modify");
    let body = Bytes::from_static(b"better");
    let modified = target
        .client
        .modify(&target.group, &target.channel, target.message, body);
    modified.await?;
    Ok(())
}

/// Measures the operation `one` in both channels, in rounds of alternating order.
async fn compare(
    args: &ChangesArgs,
    cluster: &Cluster,
    (full, empty): (&BenchChannel, &BenchChannel),
    one: impl AsyncFn(&BenchChannel) -> Result<()>,
) -> Result<Comparison> {
    let (mut of_full, mut of_empty) = (Vec::new(), Vec::new());
    // Warm-up, so that one-time allocations are not measured.
    for target in [full, empty] {
        measure_half(Duration::from_secs(1), cluster, target, &one).await?;
    }
    for round in 0..args.rounds {
        let length = Duration::from_secs(args.seconds);
        if round % 2 == 0 {
            of_full.push(measure_half(length, cluster, full, &one).await?);
            of_empty.push(measure_half(length, cluster, empty, &one).await?);
        } else {
            of_empty.push(measure_half(length, cluster, empty, &one).await?);
            of_full.push(measure_half(length, cluster, full, &one).await?);
        }
    }
    let ratios = of_full.iter().zip(&of_empty);
    let ratios = ratios.map(|(full, empty)| full.cpu_ms / empty.cpu_ms).collect();
    Ok(Comparison {
        full: median_cost(&of_full),
        empty: median_cost(&of_empty),
        ratio: spread(ratios).median,
    })
}

/// Repeats `one` sequentially for `length`, and returns its mean cost.
async fn measure_half(
    length: Duration,
    cluster: &Cluster,
    target: &BenchChannel,
    one: &impl AsyncFn(&BenchChannel) -> Result<()>,
) -> Result<Cost> {
    let pids = cluster.pids()?.all();
    let (before, began) = (machine::cpu_s(&pids)?, Instant::now());
    let mut count = 0_u32;
    while began.elapsed() < length {
        one(target).await?;
        count += 1;
    }
    let each = 1_000.0 / f64::from(count);
    Ok(Cost {
        cpu_ms: (machine::cpu_s(&pids)? - before) * each,
        answer_ms: began.elapsed().as_secs_f64() * each,
    })
}

fn median_cost(costs: &[Cost]) -> Cost {
    Cost {
        cpu_ms: spread(costs.iter().map(|cost| cost.cpu_ms).collect()).median,
        answer_ms: spread(costs.iter().map(|cost| cost.answer_ms).collect()).median,
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let line = |comparison: &Comparison| {
            let Comparison { full, empty, ratio } = comparison;
            format!(
                "{:.3} ms of CPU time, latency {:.2} ms; baseline {:.3} and {:.2}; ratio {ratio:.2}",
                full.cpu_ms, full.answer_ms, empty.cpu_ms, empty.answer_ms
            )
        };
        writeln!(
            f,
            "@all to {} members   {}",
            self.members,
            line(&self.mention_all)
        )?;
        writeln!(
            f,
            "modify under {} quotes   {}",
            self.quotes,
            line(&self.modify_quoted)
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cost_is_the_median_of_the_rounds() {
        let costs = [3.0, 1.0, 2.0].map(|cpu_ms| Cost {
            cpu_ms,
            answer_ms: 10.0 * cpu_ms,
        });
        let median_cost = median_cost(&costs);
        assert_eq!((median_cost.cpu_ms, median_cost.answer_ms), (2.0, 20.0));
    }
}
