//! SDK clients with default settings queue more messages than a channel's limit admits. All must be stored once and in order.
//!
//! `throng-cluster upgrade --only limits` checks the same with a released SDK.

use std::collections::HashMap;
use std::fmt::{self, Display};
use std::time::Instant;

use anyhow::Result;
use futures_util::future::join_all;
use serde::Serialize;
use throng_client::Client;
use throng_protocol::ids::ClientMessageId;

use super::cluster::{App, Cluster, Stored};
use super::session::{BODY, Session};
use super::{CHANGE_TIME_MAX, Findings, LimitsArgs};

/// The refusals of leaders, and those from the caches of edges.
const REFUSED_METRICS: [&str; 2] = [
    "throng_core_rate_limit_refused_total",
    "throng_gateway_rate_limit_cached_total",
];

#[derive(Debug, Serialize)]
pub struct Report {
    clients: u32,
    sent: u64,
    acked: u64,
    stored: u64,
    /// Clients whose messages are all in the log, once and in order.
    clients_in_order: u32,
    /// Attempts that the limit refused.
    refusals: u64,
    seconds: f64,
    /// The most messages that the limit admits in that time.
    allowance: f64,
}

pub async fn run(args: &LimitsArgs, cluster: &Cluster, findings: &mut Findings) -> Result<Report> {
    let app = cluster.app("pacing").await?;
    let factory = app.factory()?;
    Session::owner(&factory, &app).await?;
    let mut clients = Vec::new();
    for (index, edge) in (0..args.clients).zip(factory.edges().iter().cycle()) {
        let client = factory.client_at(&format!("user-{index}"), edge.clone()).await?;
        client.join(&app.group).await?;
        clients.push(client);
    }
    cluster
        .limits(&app, &format!("set {}", args.message_limit("channel")))
        .await?;
    tokio::time::sleep(CHANGE_TIME_MAX).await;

    let start = Instant::now();
    let acked = join_all(clients.iter().map(|client| send(client, &app, args.messages))).await;
    let took = start.elapsed();
    join_all(clients.iter().map(|client| client.close())).await;
    let log = cluster.log(&app, &app.channels[0])?;
    let mut refusals = 0;
    for metric in REFUSED_METRICS {
        refusals += cluster.counter(metric, &app).await?;
    }
    let report = Report {
        clients: args.clients,
        sent: u64::from(args.clients * args.messages),
        acked: acked.iter().sum(),
        stored: log.len() as u64,
        clients_in_order: senders_in_order(&log, args.messages),
        refusals,
        seconds: took.as_secs_f64(),
        allowance: args.allowance(took),
    };
    let is_complete =
        [report.acked, report.stored] == [report.sent; 2] && report.clients_in_order == args.clients;
    findings.check(
        is_complete && report.stored as f64 <= report.allowance,
        report.to_string().trim_end(),
    );
    findings.require(refusals > 0, "pacing: the clients never reached the limit");
    Ok(report)
}

/// Queues all messages at once, so that their order is the SDK's work. Returns the number of acks.
async fn send(client: &Client, app: &App, messages: u32) -> u64 {
    let keys = (1..=messages.into()).map(ClientMessageId);
    let sends = keys.map(|key| client.send_with_id(&app.group, &app.channels[0], key, BODY));
    join_all(sends).await.iter().filter(|ack| ack.is_ok()).count() as u64
}

/// The number of senders whose keys in the log are exactly 1 to `messages`.
fn senders_in_order(log: &[Stored], messages: u32) -> u32 {
    let mut keys: HashMap<&str, Vec<u64>> = HashMap::new();
    for entry in log {
        keys.entry(&entry.sender).or_default().push(entry.client_id);
    }
    keys.into_values()
        .filter(|keys| keys.iter().copied().eq(1..=u64::from(messages)))
        .count() as u32
}

impl Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "pacing: {} sent, {} acked, {} stored in {:.1} s (allowance {:.0}) with {} refusals; {} of {} clients complete and in order",
            self.sent,
            self.acked,
            self.stored,
            self.seconds,
            self.allowance,
            self.refusals,
            self.clients_in_order,
            self.clients
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sender_with_a_lost_duplicated_or_reordered_message_is_not_in_order() {
        let count = |keys: &[u64]| {
            let stored = |(seq, &client_id): (u64, &u64)| Stored {
                seq,
                sender: "ann".to_owned(),
                client_id,
            };
            senders_in_order(&(1..).zip(keys).map(stored).collect::<Vec<_>>(), 2)
        };
        assert_eq!([&[1, 2][..], &[1], &[1, 2, 2], &[2, 1]].map(count), [1, 0, 0, 0]);
    }
}
