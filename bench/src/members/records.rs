//! Compares the records that an operation touches in the large group and in a group of 1,000.

use std::time::Duration;

use anyhow::{Context, Result};
use http::Method;
use serde::Serialize;
use serde_json::Value;
use throng_client::{ChannelId, Direction, GroupId, Seq};

use super::names::Names;
use super::nodes::Nodes;
use super::{CHANNEL, GROUP, create_group, import, mention_all};
use crate::cluster::Cluster;
use crate::fanout::load::throng::Factory;

const SMALL_GROUP: &str = "small";

/// The small group has the first members of the large one.
const SMALL_MEMBERS: u64 = 1_000;

/// Background work adds records to some rounds, so the minimum counts. Each round takes its members from another hundred.
const ROUNDS: u64 = 9;

/// Each round starts this much later in the 300 ms between Raft heartbeats, so that some wait only briefly for the followers.
const PHASE_STEP_MS: u64 = 300 / ROUNDS;

const OPERATIONS: [&str; 4] = ["grant", "kick", "page", "mention_all"];

/// The records that all nodes together read and write for one operation.
#[derive(Debug, Serialize)]
pub struct Records {
    pub operation: &'static str,
    pub large: u64,
    pub small: u64,
}

/// Creates the small group, and measures both groups in turns.
pub async fn compare(cluster: &Cluster, names: Names) -> Result<Vec<Records>> {
    create_group(cluster, SMALL_GROUP, names).await?;
    import::by_calls(cluster, SMALL_GROUP, names, 0..SMALL_MEMBERS).await?;
    let factory = cluster.factory(1)?;
    let (mut large, mut small) = (Vec::new(), Vec::new());
    for round in 0..ROUNDS {
        let [first, second] = names.kicked(round);
        let delay = Duration::from_millis(round * PHASE_STEP_MS);
        large.push(measure(cluster, &factory, GROUP, &first, delay).await?);
        small.push(measure(cluster, &factory, SMALL_GROUP, &second, delay).await?);
    }
    let compared = OPERATIONS
        .into_iter()
        .enumerate()
        .map(|(column, operation)| Records {
            operation,
            large: minimum(&large, column),
            small: minimum(&small, column),
        });
    Ok(compared.collect())
}

/// One round in one group, in the order of [`OPERATIONS`].
async fn measure(
    cluster: &Cluster,
    factory: &Factory,
    group: &str,
    user: &str,
    delay: Duration,
) -> Result<[u64; 4]> {
    let (group_id, channel) = (GroupId::new(group)?, ChannelId::new(CHANNEL)?);
    let (nodes, client) = (Nodes(cluster), factory.client(user).await?);
    // The edge requests a grant for a member's first read.
    let grant = nodes
        .touched(Duration::ZERO, async {
            let page = client
                .history(&group_id, &channel, Seq(0), Direction::Before, 1)
                .await;
            page.map(drop).context("reading as a member")
        })
        .await?;
    client.close().await;
    let (member, page) = (
        format!("{group}/members/{user}"),
        format!("{group}/members?limit=100"),
    );
    let kick = cluster.api.call(Method::DELETE, &member, Value::Null);
    let kick = nodes.touched(delay, kick).await?;
    let page = cluster.api.call(Method::GET, &page, Value::Null);
    let page = nodes.touched(Duration::ZERO, page).await?;
    // Silent, because the push round that would follow reads the devices of the whole group. A record in the write buffer counts as
    // no read, so the first message puts the channel's records there for both groups.
    mention_all(cluster, group, true).await?;
    let mention = nodes.touched(delay, mention_all(cluster, group, true)).await?;
    Ok([grant, kick, page, mention])
}

fn minimum(rounds: &[[u64; 4]], column: usize) -> u64 {
    let values = rounds.iter().filter_map(|round| round.get(column).copied());
    values.min().unwrap_or_default()
}
