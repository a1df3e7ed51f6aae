//! The records that a ban touches in a large and in a small group, and a permanent and a timed ban across a crash of all core nodes.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Result, ensure};
use futures_util::future::try_join_all;
use http::Method;
use serde_json::{Value, json};
use throng_client::{Client, Code, GroupId};

use super::ModerationArgs;
use crate::cluster::Cluster;
use crate::members::import::by_calls;
use crate::members::names::Names;
use crate::members::nodes::Nodes;
use crate::report::Findings;

const SMALL_MEMBERS: u64 = 1_000;

/// Background work adds records to some rounds, so the minimum counts.
const ROUNDS: u64 = 9;

/// Each round starts this much later in the 300 ms between Raft heartbeats, so that some wait only briefly for the followers.
const PHASE_STEP_MS: u64 = 300 / ROUNDS;

/// The groups may differ by this many records: read caches and background work are not the same on their shards.
const RECORDS_TOLERANCE: u64 = 10;

/// The length of the timed ban, which must outlast the restart.
const BAN_MS: i64 = 20_000;

/// How much earlier and later than the ban's end a join may first succeed. The nodes' clocks may be slewed against the system's.
const EARLY_MS_MAX: i64 = 20;
const LATE_MS_MAX: i64 = 1_000;

const JOIN_INTERVAL: Duration = Duration::from_millis(50);

pub async fn run(args: &ModerationArgs, cluster: &Cluster, findings: &mut Findings) -> Result<Value> {
    let names = Names::new(args.seed, args.members);
    let [large, small] = records(cluster, names).await?;
    let max = (small + RECORDS_TOLERANCE) as f64;
    findings.at_most("bans: records in the large group", large as f64, max);

    // `records` has banned the first of these members for good.
    let (factory, group) = (cluster.factory(2)?, GroupId::new("large")?);
    let (permanent, timed) = (names.name(1), names.name(ROUNDS + 1));
    let (path, until_ms) = (format!("large/bans/{timed}"), now_ms() + BAN_MS);
    let (permanent, timed) = (factory.client(&permanent).await?, factory.client(&timed).await?);
    cluster
        .api
        .call(Method::PUT, &path, json!({"until_ms": until_ms}))
        .await?;
    try_join_all(cluster.cores.iter().map(|node| cluster.restart(&node.id))).await?;
    let mut is_refused = is_banned(&timed, &group).await?;
    let is_in_time = is_refused || now_ms() < until_ms;
    while is_refused && now_ms() <= until_ms + LATE_MS_MAX {
        tokio::time::sleep(JOIN_INTERVAL).await;
        is_refused = is_banned(&timed, &group).await?;
    }
    let late_ms = now_ms() - until_ms;
    if findings.require(is_in_time, "bans: the restart outlasted the timed ban") {
        findings.check(
            (-EARLY_MS_MAX..=LATE_MS_MAX).contains(&late_ms),
            format_args!("bans: a timed ban held until {late_ms} ms after its end"),
        );
    }
    let survives = is_banned(&permanent, &group).await?;
    findings.check(survives, "bans: a permanent ban did not survive the restart");
    Ok(json!({
        "members": args.members, "records_large": large, "records_small": small, "survives_restart": survives, "expiry_late_ms": late_ms,
    }))
}

/// Creates both groups, and bans the members from index 1 on in turns. Returns the records of a ban in each.
async fn records(cluster: &Cluster, names: Names) -> Result<[u64; 2]> {
    let (api, nodes) = (&cluster.api, Nodes(cluster));
    let groups = [("large", names.count), ("small", SMALL_MEMBERS)];
    for (group, members) in groups {
        api.call(Method::PUT, group, json!({"creator": names.name(0)}))
            .await?;
        api.call(Method::PUT, &format!("{group}/channels/hall"), Value::Null)
            .await?;
        by_calls(cluster, group, names, 0..members).await?;
    }
    nodes.await_quiet().await?;
    let mut least = [u64::MAX; 2];
    for round in 0..ROUNDS {
        for (least, (group, _)) in least.iter_mut().zip(groups) {
            let path = format!("{group}/bans/{}", names.name(round + 1));
            let delay = Duration::from_millis(round * PHASE_STEP_MS);
            let touched = nodes
                .touched(delay, api.call(Method::PUT, &path, json!({})))
                .await?;
            *least = touched.min(*least);
        }
    }
    Ok(least)
}

/// Tries to join.
async fn is_banned(client: &Client, group: &GroupId) -> Result<bool> {
    let Err(error) = client.join(group).await else {
        return Ok(false);
    };
    ensure!(error.code == Some(Code::Forbidden), "a join failed: {error}");
    Ok(true)
}

fn now_ms() -> i64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    now.as_millis() as i64
}
