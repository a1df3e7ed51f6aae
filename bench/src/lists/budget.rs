//! The scene `budget`: after a session leader is killed, the edge paces the list requests of all its users.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde::Serialize;
use throng_client::OutgoingMessage;
use throng_harness::cluster_file::Node;
use tokio::time::{Instant, MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;

use super::crowd::{View, Wrong};
use super::requests::Requests;
use super::scenes::{Expected, Scene};
use super::stage::{BODY, Stage, client_name};
use super::{ListsArgs, on_own_runtime};
use crate::cluster::Cluster;

/// List requests per second.
pub const BUDGET: u64 = 200;

/// The budget in the edge's configuration file.
const SETTING: &str = "list_requests_per_second";

const WINDOW: Duration = Duration::from_secs(1);

/// Each sample adds at most two requests of uncertainty at [`BUDGET`].
const SAMPLE_INTERVAL: Duration = Duration::from_millis(10);

#[derive(Debug, Serialize)]
pub struct Report {
    pub budget: u64,
    pub killed: String,
    /// Clients whose session shard the killed node led.
    pub affected: usize,
    /// `ReadList` frames, including those that the edge deferred.
    pub requests: u64,
    pub forwarded: u64,
    /// The most requests forwarded in any second.
    pub peak: Bounds,
    /// From the kill until every affected client had a new list response, and every list the last message.
    pub current_s: f64,
    pub behind: Wrong,
    pub unequal: Wrong,
}

/// The range of a value that is known only from samples.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub struct Bounds {
    pub at_least: u64,
    pub at_most: u64,
}

/// The counter had this value at some time between the two.
#[derive(Debug, Clone, Copy)]
struct Sample {
    requested: Instant,
    answered: Instant,
    count: u64,
}

pub async fn run(args: &ListsArgs, program: &Path) -> Result<Report> {
    eprintln!(
        "connecting {} clients within a budget of {BUDGET}/s",
        args.clients
    );
    let cluster = Cluster::start(program, &[])?;
    let set_budget = |text: &str| {
        let line = text.lines().find(|line| line.starts_with(SETTING))?;
        Some(text.replace(line, &format!("{SETTING} = {BUDGET}")))
    };
    cluster.reconfigure("edge-1", &set_budget).await?;
    let stage = Stage::set(cluster, args.clients as usize).await?;
    let (killed, affected) = victim(&stage).await?;
    stage.await_quiet().await?;
    // The message advances its shard, so any later list response has another version than the clients hold.
    let channel = stage.channel(Scene::Budget)?;
    stage.send(&channel, OutgoingMessage::new(BODY)).await?;
    let members = stage.crowd.0.iter();
    let versions: Vec<_> = members
        .map(|member| member.view.borrow().version.clone())
        .collect();

    let (before, edge, stop) = (
        stage.requests().await?,
        stage.cluster.edge().clone(),
        CancellationToken::new(),
    );
    let first = Sample::take(&edge).await?;
    let sampling = stop.clone().drop_guard();
    // On its own thread, so that the clients do not delay it.
    let samples = tokio::task::spawn_blocking(move || on_own_runtime(sample(edge, first, stop)));
    let killed_at = Instant::now();
    stage.cluster.kill(&killed)?;
    let head = stage.send(&channel, OutgoingMessage::new(BODY)).await?;
    let expected = Expected::plain(&stage, &channel, head.seq, 2);
    let is_current = |number: usize, view: &View| match affected[number] && view.version == versions[number] {
        true => Err("it has not requested its list again".to_owned()),
        false => expected.is_in(number, view),
    };
    stage.crowd.wait(is_current).await;
    let current_at = Instant::now();
    stage.await_quiet().await?;
    drop(sampling);
    let peak = peak(&samples.await??);
    let requests = stage.requests().await?.since(&before);
    ensure!(
        !before.causes.is_empty(),
        "the edge does not count forwarded list requests"
    );
    Ok(Report {
        budget: BUDGET,
        killed,
        affected: affected.iter().filter(|affected| **affected).count(),
        requests: requests.received,
        forwarded: requests.forwarded(),
        peak,
        current_s: (current_at.max(stage.crowd.changed_at()) - killed_at).as_secs_f64(),
        behind: stage.crowd.check(is_current),
        unequal: stage.crowd.compare_with_fresh().await?,
    })
}

/// The leader of the first client's session shard, and for each client whether that node leads its session shard.
async fn victim(stage: &Stage) -> Result<(String, Vec<bool>)> {
    stage.cluster.ctl.spread_leaders().await?;
    let leaders = stage.cluster.ctl.leaders().await?;
    let leader_of = |number: usize| {
        let shard = stage.shards.of_user(&client_name(number));
        let leader = shard.and_then(|shard| leaders.get(&shard.0));
        leader.copied().context("a session shard has no leader")
    };
    let victim = leader_of(0)?;
    let affected = (0..stage.crowd.0.len()).map(|number| Ok(leader_of(number)? == victim));
    Ok((format!("core-{victim}"), affected.collect::<Result<_>>()?))
}

async fn sample(edge: Node, first: Sample, stop: CancellationToken) -> Result<Vec<Sample>> {
    let (mut samples, mut ticks) = (vec![first], interval(SAMPLE_INTERVAL));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    while !stop.is_cancelled() {
        ticks.tick().await;
        samples.push(Sample::take(&edge).await?);
    }
    Ok(samples)
}

impl Sample {
    async fn take(edge: &Node) -> Result<Self> {
        let requested = Instant::now();
        let count = Requests::read(edge).await?.forwarded();
        Ok(Self {
            requested,
            answered: Instant::now(),
            count,
        })
    }
}

/// The counter's largest increase in any sliding [`WINDOW`]. Late samples widen the bounds, and never falsify them.
fn peak(samples: &[Sample]) -> Bounds {
    let (mut at_least, mut at_most) = (0, 0);
    for (index, first) in samples.iter().enumerate() {
        let later = &samples[index + 1..];
        let Some(next) = later.first() else { break };
        let increase = |last: &Sample| last.count.saturating_sub(first.count);
        // These samples certainly lie within one window.
        let within = later
            .iter()
            .take_while(|last| last.answered <= first.requested + WINDOW);
        at_least = at_least.max(within.last().map_or(0, increase));
        // This one certainly follows every window that begins between `first` and `next`.
        let after = later.iter().find(|last| last.requested >= next.answered + WINDOW);
        at_most = at_most.max(after.or(later.last()).map_or(0, increase));
    }
    Bounds { at_least, at_most }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bounds(times_ms: impl Iterator<Item = u64>, counter: fn(u64) -> u64) -> (u64, u64) {
        let start = Instant::now();
        let samples = times_ms.map(|ms| Sample {
            requested: start + Duration::from_millis(ms),
            answered: start + Duration::from_millis(ms + 1),
            count: counter(ms),
        });
        let bounds = peak(&samples.collect::<Vec<_>>());
        (bounds.at_least, bounds.at_most)
    }

    #[test]
    fn a_gap_in_the_samples_neither_fakes_nor_hides_a_peak() {
        let dense = || (0..4_000).step_by(10);
        let with_gap = || dense().filter(|ms| !(1_000..2_500).contains(ms));
        let steady = |ms| ms / 5;
        let burst = |ms| ms / 5 + if ms > 1_500 { 30 } else { 0 };
        assert_eq!(bounds(dense(), steady), (198, 204));
        assert_eq!(bounds(dense(), burst), (228, 234));
        assert_eq!(bounds(with_gap(), steady).0, 198);
        assert!(bounds(with_gap(), burst).1 >= 230);
    }
}
