//! The ack latency of another channel on the same shard, while the message is recalled and its reactors are purged.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use throng_client::Seq;
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::{Crowd, millis, settled};
use crate::crowd::on_own_runtime;
use crate::fanout::load::throng::Factory;
use crate::fanout::load::wire::Place;
use crate::report::{Findings, spread};

/// With this many reactors the purge takes several steps. The metric omits the last one.
const MANY_REACTORS: u64 = 5_000;

/// For the slowest ack until the purge has ended, less the median before the recall.
const DELAY_MS_MAX: f64 = 100.0;

/// Longer than the 10 s after which an idle leader looks for records to purge.
const PURGE_DELAY_MAX: Duration = Duration::from_secs(12);

/// How long the other channel sends before the recall.
const BASELINE: Duration = Duration::from_secs(5);

/// Between an ack and the next send: short enough that no stall goes unnoticed.
const SEND_PAUSE: Duration = Duration::from_millis(10);

/// Recalls the message, and returns the seq of the recall with the figures.
pub async fn recall(crowd: &Crowd<'_>, other: Place, findings: &mut Findings) -> Result<(Seq, Value)> {
    let (dir, edge) = (crowd.cluster.dir().to_owned(), crowd.edge.clone());
    let stop = CancellationToken::new();
    let running = stop.clone().drop_guard();
    // The sender has a thread and sockets of its own, so it never waits behind the subscribers' tasks.
    let load = async move {
        let sender = Factory::of(&dir, 1)?.client_at("bystander", edge).await?;
        sender.join(&other.group).await?;
        let mut acks = Vec::new();
        while !stop.is_cancelled() {
            let sent = Instant::now();
            sender.send(&other.group, &other.channel, "meanwhile").await?;
            acks.push((Instant::now(), millis(sent.elapsed())));
            sleep(SEND_PAUSE).await;
        }
        anyhow::Ok(acks)
    };
    let sending = spawn_blocking(move || on_own_runtime(load));
    let steps = async || crowd.cluster.core_total("throng_core_purges_total").await;
    let steps_before = steps().await?;
    sleep(BASELINE).await;

    let (Place { group, channel }, began) = (&crowd.place, Instant::now());
    let recall = crowd.author.recall(group, channel, crowd.message).await?;
    let purges = settled(PURGE_DELAY_MAX, steps).await? - steps_before;
    drop(running);
    let acks = sending.await??;
    let (before, during) = acks.split_at(acks.partition_point(|(acked, _)| *acked < began));
    ensure!(!before.is_empty() && !during.is_empty(), "too few acks");
    let [before, during] = [before, during].map(|acks| spread(acks.iter().map(|(_, ms)| *ms).collect()));
    let delay_ms = during.max - before.median;
    let is_purged = purges > 0 || crowd.names.count < MANY_REACTORS;
    findings.at_most("ms by which the recall delays an ack", delay_ms, DELAY_MS_MAX);
    findings.check(is_purged, "no purge follows the recall");
    let figures = json!({"ms_before": before, "ms_during": during, "delay_ms": delay_ms, "purges": purges});
    Ok((recall.position.seq, figures))
}
