//! `throng-bench reactions`: a crowd reacts to one message, across a leader kill, and the message is then edited and recalled.
//!
//! The first edge serves only the subscribers, who never react, so every request that it counts is theirs.

mod cleanup;
mod released;
mod subscribers;

use std::cell::Cell;
use std::fmt::{self, Display};
use std::ops::Range;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clap::value_parser;
use futures_util::{StreamExt, TryStreamExt, stream};
use http::Method;
use serde::Serialize;
use serde_json::{Value, json};
use throng_client::{Ack, Client, GroupId, Position};
use throng_harness::poll;
use throng_protocol::ids::ShardId;
use throng_protocol::placement::Plane;

use self::released::ReleasedChat;
use self::subscribers::Subscribers;
use crate::cluster::{Cluster, Program};
use crate::fanout::load::throng::Factory;
use crate::fanout::load::wire::Place;
use crate::members::import::by_calls;
use crate::members::names::Names;
use crate::members::nodes::Nodes;
use crate::operator::{Operator, Shards};
use crate::report::{Findings, Outcome};

const REACTION: &str = "👍";
const REACTION_IN_URL: &str = "%F0%9F%91%8D";
const EDITED: &str = "edited after the crowd";

/// The long election timeout keeps the leaders in place while the load saturates the machine.
const FLAGS: [&str; 2] = ["--edges=2", "--election-min-ms=2000"];

/// Reactions in flight.
const CONCURRENCY: usize = 64;

/// One reactor in this many connects with the SDK. The others use the Server API, which needs no handshake per user.
const SDK_EVERY: u64 = 100;

/// The first and the last reactions whose records are compared.
const SAMPLE: u64 = 1_000;

/// A sample is measured in rounds. Publications and background work add records to some, so the minimum counts.
const ROUNDS: u64 = 10;

/// Each round starts this much later in the 300 ms between Raft heartbeats, so that some wait only briefly for the followers.
const PHASE_STEP_MS: u64 = 300 / ROUNDS;

/// What a publication may add to a round. It is less than one record per reaction of a full round.
const RECORDS_TOLERANCE: u64 = 90;

const EXACT_MS_MAX: f64 = 2_000.0;
const UPDATES_MAX: f64 = 2.0;

/// The timeout of waits that normally take seconds.
const PATIENCE: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(100);

/// The arguments of `throng-bench reactions`.
#[derive(Debug, clap::Args)]
pub struct ReactionsArgs {
    /// Members who add the same reaction to one message
    #[arg(long, default_value_t = 100_000, value_parser = value_parser!(u64).range(8..=10_000_000))]
    reactors: u64,
    /// SDK clients that show the channel and do not react
    #[arg(long, default_value_t = 1_000, value_parser = value_parser!(u32).range(1..=100_000))]
    subscribers: u32,
    /// A `throng` binary of release c1c21dc, whose chat must print every entry
    #[arg(long, value_name = "PATH")]
    released_client: Option<PathBuf>,
    #[command(flatten)]
    program: Program,
}

#[derive(Debug, Serialize)]
struct Report {
    #[serde(flatten)]
    figures: Value,
    #[serde(flatten)]
    findings: Findings,
}

/// The message and its reactors.
struct Crowd<'a> {
    cluster: &'a Cluster,
    factory: Factory,
    /// The edge of all clients but the subscribers.
    edge: String,
    names: Names,
    shard: ShardId,
    place: Place,
    author: Client,
    message: Position,
    /// Of the Server API.
    last_ack: Cell<Instant>,
}

pub async fn run(args: ReactionsArgs) -> Result<Outcome> {
    let began = Instant::now();
    let cluster = args.program.start(&FLAGS)?;
    separate_edges(&cluster).await?;
    let shards = Operator::of(cluster.dir())?.shards().await?;
    let crowd = Crowd::create(&args, &cluster, &shards).await?;
    let other = create_channel(&cluster, &shards, crowd.shard, "other").await?;
    let start = |path: &PathBuf| ReleasedChat::start(path, &crowd);
    let mut released = args.released_client.as_ref().map(start).transpose()?;
    let subscribers = Subscribers::connect(&crowd, args.subscribers as usize).await?;
    let mut findings = Findings::default();
    let mut figures = crowd.measure(&subscribers, &mut findings).await?;

    let Place { group, channel } = &crowd.place;
    let edit = crowd.author.modify(group, channel, crowd.message, EDITED).await?;
    let edited = released.as_mut().map(|chat| chat.read(edit.position.seq, EDITED));
    // The edit is a list update. The requests that follow it are no cost of the recall.
    subscribers.settled_requests().await?;
    let (recall, latencies) = cleanup::recall(&crowd, other, &mut findings).await?;
    if let Some((mut chat, edited)) = released.zip(edited) {
        let failure = edited.and_then(|()| chat.read(recall, "took")).err();
        figures["released_client_complete"] = failure.is_none().into();
        findings.missed.extend(failure.map(|error| format!("{error:#}")));
    }
    findings.check(subscribers.await_recall().await, "a view misses the recall");
    figures["recall"] = latencies;
    figures["subscribers"] = args.subscribers.into();
    figures["wall_s"] = began.elapsed().as_secs_f64().into();
    let report = Report { figures, findings };
    Outcome::new(&report, report.findings.clone())
}

/// Removes each edge from the configuration of the other. Otherwise an edge redirects its clients there during the leader kill.
async fn separate_edges(cluster: &Cluster) -> Result<()> {
    for (edge, other) in [("edge-1", 2), ("edge-2", 1)] {
        let change = |text: &str| {
            let (before, entry) = text.split_once(&format!("[[edges]]\nid = {other}\n"))?;
            Some(format!("{before}{}", &entry[entry.find("\n[")?..]))
        };
        cluster.reconfigure(edge, &change).await?;
    }
    Ok(())
}

/// Creates a group of `author` with one channel on a message shard.
async fn create_channel(cluster: &Cluster, shards: &Shards, shard: ShardId, name: &str) -> Result<Place> {
    let (api, group) = (&cluster.api, GroupId::new(name)?);
    let channel = shards.channel_on(shard, &group, &|number| format!("c{number}"))?;
    api.call(Method::PUT, name, json!({"creator": "author"})).await?;
    let path = format!("{name}/channels/{channel}");
    api.call(Method::PUT, &path, Value::Null).await?;
    Ok(Place { group, channel })
}

/// Waits until a counter has not changed for `window`, and returns it.
async fn settled(window: Duration, read: impl AsyncFn() -> Result<u64>) -> Result<u64> {
    /// A counter that still rises then is returned as it is.
    const WAIT_MAX: Duration = Duration::from_secs(900);
    let (began, mut value) = (Instant::now(), read().await?);
    let mut changed = began;
    while changed.elapsed() < window && began.elapsed() < WAIT_MAX {
        // Rarely, because a scrape takes CPU time from the nodes.
        tokio::time::sleep(Duration::from_secs(1)).await;
        let now = read().await?;
        if now != value {
            (value, changed) = (now, Instant::now());
        }
    }
    Ok(value)
}

fn millis(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1_000.0
}

impl<'a> Crowd<'a> {
    async fn create(args: &ReactionsArgs, cluster: &'a Cluster, shards: &Shards) -> Result<Self> {
        let shard = shards.of_plane(Plane::Message).next().context("no shard")?;
        let place = create_channel(cluster, shards, shard, "crowd").await?;
        let names = Names::new(1, args.reactors);
        by_calls(cluster, place.group.as_str(), names, 0..names.count).await?;
        let factory = cluster.factory(1)?;
        let edge = factory.edges().get(1).context("no second edge")?.clone();
        let author = factory.client_at("author", edge.clone()).await?;
        let Ack { epoch, seq, .. } = author.send(&place.group, &place.channel, "news").await?;
        Ok(Self {
            cluster,
            factory,
            edge,
            names,
            shard,
            place,
            author,
            message: Position { epoch, seq },
            last_ack: Cell::new(Instant::now()),
        })
    }

    /// All reactions: the first sample, the leader kill at half of them, and the last sample.
    async fn measure(&self, subscribers: &Subscribers, findings: &mut Findings) -> Result<Value> {
        let (count, half) = (self.names.count, self.names.count / 2);
        let size = SAMPLE.min(count / 4);
        let round = (size / ROUNDS).max(1);
        let sample = size - size % round;
        let at_start = subscribers.settled_requests().await?;
        ensure!(at_start > 0, "the subscribers' requests are not counted");
        let first = self.records(0..sample, round).await?;
        self.react_all(sample..half, true).await?;

        let leaders = self.cluster.ctl.leaders().await?;
        let leader = leaders.get(&self.shard.0).context("the shard has no leader")?;
        let before_kill = subscribers.requests().await?;
        // The second follows the first too closely to be published at once, and no later reaction makes up for a lost publication.
        self.react_all(half..half + 1, false).await?;
        self.react_all(half + 1..half + 2, false).await?;
        self.cluster.restart(&format!("core-{leader}")).await?;
        let failover_ms = subscribers.await_count(half + 2, self.last_ack.get()).await;
        findings.check(failover_ms.is_some(), "the kill loses a publication");
        let after_kill = subscribers.settled_requests().await?;

        self.react_all(half + 2..count - sample, true).await?;
        let last = self.records(count - sample..count, round).await?;
        let exact_ms = subscribers.await_count(count, self.last_ack.get()).await;
        let exact_ms = exact_ms.unwrap_or(f64::INFINITY);
        let requests = before_kill - at_start + subscribers.settled_requests().await? - after_kill;
        let (updates, records_max) = (subscribers.updates_per_s(), first + RECORDS_TOLERANCE);
        findings.at_most("ms until the final count is exact", exact_ms, EXACT_MS_MAX);
        findings.at_most("updates per second", updates as f64, UPDATES_MAX);
        findings.at_most("requests of subscribers", requests as f64, 0.0);
        findings.at_most("records of a last round", last as f64, records_max as f64);
        Ok(json!({
            "reactors": count, "exact": exact_ms <= EXACT_MS_MAX, "exact_after_ms": exact_ms, "updates_per_s": updates,
            "subscriber_requests": requests, "failover_ms": failover_ms, "failover_requests": after_kill - before_kill,
            "round": round, "records_first": first, "records_last": last,
        }))
    }

    /// Reacts in rounds through the Server API, and returns the fewest records that a round touches.
    async fn records(&self, reactors: Range<u64>, round: u64) -> Result<u64> {
        let (nodes, mut least) = (Nodes(self.cluster), u64::MAX);
        nodes.await_quiet().await?;
        for (turn, first) in (0_u64..).zip(reactors.step_by(round as usize)) {
            let delay = Duration::from_millis(turn * PHASE_STEP_MS);
            let reactions = self.react_all(first..first + round, false);
            least = least.min(nodes.touched(delay, reactions).await?);
        }
        Ok(least)
    }

    async fn react_all(&self, reactors: Range<u64>, with_sdk: bool) -> Result<()> {
        let reactions = stream::iter(reactors).map(|index| async move {
            let uses_sdk = with_sdk && index.is_multiple_of(SDK_EVERY);
            // A reaction is idempotent, so any failure may be retried.
            poll(PATIENCE, POLL, async || self.react(index, uses_sdk).await).await
        });
        reactions.buffer_unordered(CONCURRENCY).try_collect::<()>().await
    }

    async fn react(&self, index: u64, uses_sdk: bool) -> Result<()> {
        let (Place { group, channel }, message, user) = (&self.place, self.message, self.names.name(index));
        if uses_sdk {
            let client = self.factory.client_at(&user, self.edge.clone()).await?;
            client.add_reaction(group, channel, message, REACTION).await?;
            client.close().await;
        } else {
            let Position { epoch, seq } = message;
            let message = format!("{group}/channels/{channel}/messages/{epoch}-{seq}");
            let path = format!("{message}/reactions/{REACTION_IN_URL}/users/{user}");
            self.cluster.api.call(Method::PUT, &path, Value::Null).await?;
            self.last_ack.set(Instant::now());
        }
        Ok(())
    }
}

impl Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:#}\n{}", self.figures, self.findings)
    }
}
