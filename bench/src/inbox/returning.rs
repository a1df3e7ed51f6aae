//! The cost of returning after an absence, for a stored list and for a stored inbox cursor.

use std::time::Duration;

use anyhow::{Context, Result};
use throng_client::{ChannelList, Client, GroupId, Inbox, InboxCursor, InboxEvent, InboxStart};
use throng_protocol::ids::ShardId;
use tokio::time::{sleep, timeout};

use super::chats::{Chat, Seller};
use super::report::Cost;
use super::stage::{Stage, WAIT_TIMEOUT};
use crate::lists::meter::Meter;

/// A connection that is silent for this long has finished its handshake and its MTU probes. Each probe follows the ack of the previous
/// one, which an edge lets a client delay by up to 150 ms.
const SILENCE: Duration = Duration::from_millis(400);

const RECORDS_READ: &str = "throng_core_records_read_total";

/// The management shard and the message shard of a chat.
pub type Placement = [Option<ShardId>; 2];

/// Chooses the chats that change. A return costs a request per shard, so all sellers use the `placements` of the first.
pub fn choose<'a>(seller: &'a Seller<'_>, count: usize, placements: &mut Vec<Placement>) -> Vec<&'a Chat> {
    let (shards, channel) = (&seller.stage.shards, &seller.stage.channel);
    let placement = |chat: &Chat| {
        [
            shards.of_group(&chat.group),
            shards.of_channel(&chat.group, channel),
        ]
    };
    if placements.is_empty() {
        placements.extend(seller.chats.iter().take(count).map(placement));
    }
    let mut unused: Vec<&Chat> = seller.chats.iter().collect();
    let chosen = placements.iter().map(|wanted| {
        let found = unused.iter().position(|chat| placement(chat) == *wanted);
        unused.swap_remove(found.unwrap_or_default())
    });
    chosen.collect()
}

/// Returns the costs of the list and of the inbox loop. Periodic tasks add records to some absences, so the minimum counts.
pub async fn measure(
    seller: &Seller<'_>,
    changed: &[&Chat],
    mut list: ChannelList,
    absences: u32,
) -> Result<(Cost, Cost)> {
    let client = seller.stage.factory.client(&seller.name).await?;
    let (_, mut cursor) = catch_up(&mut client.inbox(InboxStart::Now).await?).await?;
    client.close().await;
    let mut due: Vec<GroupId> = changed.iter().map(|chat| chat.group.clone()).collect();
    due.sort();
    let (mut of_list, mut of_inbox) = (Vec::new(), Vec::new());
    for _ in 0..absences {
        seller.write(changed).await?;
        let sync = async |client: &Client| {
            let unread = list.unread().0;
            client.refresh_list(&mut list).await?;
            Ok(list.unread().0 == unread + due.len() as u64)
        };
        of_list.push(cost(seller, sync).await?);
        // Dropping the loop is a request, so it outlives the measurement.
        let mut inbox = None;
        let resume = async |client: &Client| {
            let opened = client.inbox(InboxStart::After(cursor.clone())).await?;
            let (groups, next) = catch_up(inbox.insert(opened)).await?;
            cursor = next;
            Ok(groups == due)
        };
        of_inbox.push(cost(seller, resume).await?);
    }
    Ok((Cost::minimum(&of_list), Cost::minimum(&of_inbox)))
}

/// The groups of the entries up to the first cursor, sorted, and that cursor.
async fn catch_up(inbox: &mut Inbox) -> Result<(Vec<GroupId>, InboxCursor)> {
    let mut groups = Vec::new();
    loop {
        match timeout(WAIT_TIMEOUT, inbox.next())
            .await
            .context("an inbox yields no cursor")??
        {
            InboxEvent::Entry { group, .. } => groups.push(group),
            InboxEvent::Cursor(cursor) => {
                groups.sort();
                return Ok((groups, cursor));
            }
            _ => {}
        }
    }
}

/// Measures `work` on a new connection. The fixed costs of connecting would dilute the ratios, so they are left out or kept apart.
async fn cost(seller: &Seller<'_>, work: impl AsyncFnOnce(&Client) -> Result<bool>) -> Result<Cost> {
    let stage = seller.stage;
    let meter = Meter::start(stage.factory.edge()?.parse()?).await?;
    let records_read = async || stage.cluster.core_total(RECORDS_READ).await;
    let offline = records_read().await?;
    let client = stage
        .factory
        .client_at(&seller.name, meter.addr.to_string())
        .await?;
    let mut bytes = 0;
    while bytes != meter.bytes() {
        bytes = meter.bytes();
        sleep(SILENCE).await;
    }
    let before = requests(stage).await?;
    let online = records_read().await?;
    let is_exact = work(&client).await?;
    let bytes = meter.bytes() - bytes;
    let records_read = records_read().await?.saturating_sub(online);
    let after = requests(stage).await?;
    client.close().await;
    Ok(Cost {
        requests: after.0.saturating_sub(before.0),
        core_requests: after.1.saturating_sub(before.1),
        records_read,
        records_read_max: records_read,
        connect_records_read: online.saturating_sub(offline),
        bytes,
        wrong: u64::from(!is_exact),
    })
}

/// The requests of clients to the edge, and of the edge to the core for lists and inboxes.
async fn requests(stage: &Stage) -> Result<(u64, u64)> {
    let metrics = stage.cluster.edge().metrics().await?;
    let upstream = metrics.count("throng_gateway_list_requests_total")?;
    Ok((metrics.sum("throng_gateway_requests_total", "")? as u64, upstream))
}
