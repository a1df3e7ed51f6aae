//! `throng-bench readers`: the commands on session shards that many readers of a busy channel cause.
//!
//! Every reader subscribes and reports each message as read. Clients, the edge and the shards coalesce these reports.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde::Serialize;
use throng_client::{ChannelId, Client, From, GroupId, ReadUpTo, Subscription};
use throng_harness::cluster_file::Node;
use tokio::task::JoinSet;

use crate::cluster::Program;
use crate::fanout::load::run_bounded;
use crate::fanout::load::throng::Factory;
use crate::fanout::load::wire::Place;
use crate::report::{Findings, Outcome};

/// The threshold for commands/s on each session shard.
const COMMANDS_MAX: f64 = 2.0;
/// The ids of session shards are above this.
const SESSION_SHARDS: u32 = 200;

/// The arguments of `throng-bench readers`.
#[derive(Debug, clap::Args)]
pub struct ReadersArgs {
    /// Clients that read the channel
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    readers: u32,
    /// Messages/s
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    rate: u32,
    /// Duration of the measurement
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..=3_600))]
    seconds: u32,
    #[command(flatten)]
    program: Program,
}

#[derive(Debug, Serialize)]
struct Report {
    readers: u32,
    messages: u32,
    /// Messages that were delivered, each of which was reported as read.
    read: u64,
    /// Commands/s, by session shard.
    commands: BTreeMap<u32, f64>,
    commands_max: f64,
}

pub async fn run(args: ReadersArgs) -> Result<Outcome> {
    let cluster = args.program.start(&[])?;
    let factory = Arc::new(cluster.factory(args.readers as usize)?);
    let core = &cluster.cores[0];
    let place = Place {
        group: GroupId::new("readers")?,
        channel: ChannelId::new("hall")?,
    };
    let writer = factory.client("writer").await?;
    writer.create_group(&place.group).await?;
    writer.create_channel(&place.group, &place.channel).await?;
    let messages = args.rate * args.seconds;
    // Two seconds of warm-up, because the first reports are sent without delay.
    let before_that = 2 * args.rate;
    let mut readers = connect(&factory, &place, args.readers, before_that + messages).await?;
    write(&writer, &place, args.rate, before_that).await?;

    let (before, began) = (commands(core).await?, Instant::now());
    write(&writer, &place, args.rate, messages).await?;
    let (after, took) = (commands(core).await?, began.elapsed().as_secs_f64());
    let mut read = 0;
    while let Some(reader) = readers.join_next().await {
        read += reader??;
    }
    writer.close().await;
    let all = u64::from(before_that + messages) * u64::from(args.readers);
    ensure!(read == all, "{read} of {all} messages were delivered");
    let rate = |(shard, index): (&u32, &u64)| {
        let before = before.get(shard).copied().unwrap_or(0);
        (*shard, (index - before) as f64 / took)
    };
    let report = Report {
        readers: args.readers,
        messages,
        read,
        commands: after.iter().map(rate).collect(),
        commands_max: COMMANDS_MAX,
    };
    let mut findings = Findings::default();
    for (shard, rate) in &report.commands {
        findings.at_most(&format!("commands/s on shard {shard}"), *rate, COMMANDS_MAX);
    }
    Outcome::new(&report, findings)
}

/// Subscribes all readers, and starts a task for each that reads `messages` messages and returns that count.
async fn connect(
    factory: &Arc<Factory>,
    place: &Place,
    readers: u32,
    messages: u32,
) -> Result<JoinSet<Result<u64>>> {
    let subscribed = run_bounded(readers as usize, |number| {
        let (factory, place) = (Arc::clone(factory), place.clone());
        async move {
            let client = factory.client(&format!("reader-{number}")).await?;
            client.join(&place.group).await?;
            let live = client.subscribe(&place.group, &place.channel, From::Head).await?;
            Ok((client, live))
        }
    });
    let start = |(client, live)| read(client, live, place.clone(), messages);
    Ok(subscribed.await?.into_iter().map(start).collect())
}

/// Receives `messages` deliveries, and reports each as read.
async fn read(client: Client, mut live: Subscription, place: Place, messages: u32) -> Result<u64> {
    for _ in 0..messages {
        let delivery = live.recv().await.context("the channel ended")?;
        let position = delivery.position();
        let read = ReadUpTo {
            position,
            generation: 0,
        };
        client.has_read(&place.group, &place.channel, read);
    }
    client.close().await;
    Ok(u64::from(messages))
}

/// Sends `messages` messages at `rate` per second, and waits for their acks.
async fn write(writer: &Client, place: &Place, rate: u32, messages: u32) -> Result<()> {
    let mut turns = tokio::time::interval(Duration::from_secs(1) / rate);
    let mut sending = JoinSet::new();
    for _ in 0..messages {
        turns.tick().await;
        let (writer, place) = (writer.clone(), place.clone());
        sending.spawn(async move { writer.send(&place.group, &place.channel, "hello").await });
    }
    while let Some(sent) = sending.join_next().await {
        sent??;
    }
    Ok(())
}

/// The applied index of each session shard.
async fn commands(core: &Node) -> Result<BTreeMap<u32, u64>> {
    let shards = core.metrics().await?.applied_indexes().into_iter();
    Ok(shards.filter(|(shard, _)| *shard > SESSION_SHARDS).collect())
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "{} clients have read {} messages: {} reports",
            self.readers, self.messages, self.read
        )?;
        for (shard, rate) in &self.commands {
            writeln!(f, "session shard {shard}: {rate:.2} commands/s")?;
        }
        writeln!(f, "{COMMANDS_MAX} at most")
    }
}
