//! Checks that one @all message reaches the connected members, and every device once.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use futures_util::{StreamExt, TryStreamExt, stream};
use http::Method;
use serde::{Deserialize, Serialize};
use serde_json::json;
use throng_client::{ChannelId, GroupId};
use throng_harness::ctl::report;
use throng_protocol::message::{Message, SubscribeOptions};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout_at};

use super::names::Names;
use super::{CHANNEL, GROUP, mention_all};
use crate::cluster::Cluster;
use crate::fanout::load::run_bounded;
use crate::fanout::load::wire::{self, Place, Sink};
use crate::push::received::Received;

/// Members who connect.
pub const ONLINE: usize = 1_000;

/// Concurrent registrations of devices.
const CALLS_MAX: usize = 64;

/// The time for the deliveries, and for the push workers to start or finish.
const TIMEOUT: Duration = Duration::from_secs(60);
const STATUS_POLL: Duration = Duration::from_millis(250);

/// The recipients of the message.
#[derive(Debug, Serialize)]
pub struct Delivery {
    /// Connected members who received it exactly once.
    pub received: usize,
    pub devices: u64,
    /// Devices that got exactly one push.
    pub devices_once: u64,
    /// All pushes at the relay.
    pub pushes: u64,
}

/// Counts the entries that one client receives.
struct Entries(watch::Sender<usize>);

impl Sink for Entries {
    fn frame(&self, message: &Message, _bytes: usize) {
        if let Message::Deliver(deliver) = message {
            self.0.send_modify(|count| *count += deliver.entries.len());
        }
    }
}

/// Registers the devices, connects the members, and sends the message.
pub async fn check(cluster: &Cluster, received: &Received, names: Names) -> Result<Delivery> {
    let registrations = names.with_device().map(|user| async move {
        let (path, device) = (
            format!("users/{user}/devices/phone"),
            json!({"provider": "relay", "token": user}),
        );
        cluster.api.request(Method::PUT, &path, device).await.map(drop)
    });
    stream::iter(registrations)
        .buffer_unordered(CALLS_MAX)
        .try_collect::<()>()
        .await?;
    let devices = names.with_device().count() as u64;
    let mut clients = connect(cluster, &names.online(ONLINE)).await?;
    eprintln!(
        "{devices} devices are registered and {} members connected",
        clients.len()
    );
    // A worker's first start begins at the head of the logs.
    await_idle_workers(cluster).await?;
    mention_all(cluster, GROUP, false).await?;
    let deadline = Instant::now() + TIMEOUT;
    for (_, entries) in &mut clients {
        // A client that is late is missing in the report.
        let _ = timeout_at(deadline, entries.wait_for(|count| *count > 0)).await;
    }
    received.wait(|counts| counts.wide >= devices).await;
    // A repeat could still follow.
    await_idle_workers(cluster).await?;
    let (counts, invalid) = (received.counts(), received.relay().invalid());
    ensure!(invalid.is_empty(), "the relay refused requests: {invalid:?}");
    let once = clients
        .iter()
        .filter(|(_, entries)| *entries.borrow() == 1)
        .count();
    Ok(Delivery {
        received: once,
        devices,
        devices_once: received.once(names.with_device()),
        pushes: counts.wide + counts.named + counts.ordinary,
    })
}

/// Subscribes each user at the head of the channel.
async fn connect(cluster: &Cluster, users: &[String]) -> Result<Vec<(wire::Client, watch::Receiver<usize>)>> {
    let factory = Arc::new(cluster.factory(users.len())?);
    let place = Place {
        group: GroupId::new(GROUP)?,
        channel: ChannelId::new(CHANNEL)?,
    };
    run_bounded(users.len(), |number| {
        let (factory, place, user) = (Arc::clone(&factory), place.clone(), users[number].clone());
        async move {
            let (counter, entries) = watch::channel(0);
            let (endpoint, edge, token) = (factory.endpoint(number), factory.edge()?, factory.token(&user)?);
            let (options, sink) = (Some(SubscribeOptions::default()), Arc::new(Entries(counter)));
            let client = wire::Client::connect(endpoint, edge, token, place, options, sink).await?;
            anyhow::Ok((client, entries))
        }
    })
    .await
}

/// Waits until every push worker runs and has no round left.
async fn await_idle_workers(cluster: &Cluster) -> Result<()> {
    #[derive(Deserialize)]
    struct Status {
        workers: Vec<Worker>,
        providers: Vec<Provider>,
    }
    #[derive(Deserialize)]
    struct Worker {
        state: String,
    }
    #[derive(Deserialize)]
    struct Provider {
        running: u64,
        waiting: u64,
    }
    let deadline = Instant::now() + TIMEOUT;
    loop {
        // The exit code is not zero while a worker starts.
        let output = cluster.ctl.output(&["push", "status", "--json"]).await?;
        let status: Status = report(&output)?;
        let are_running = status.workers.iter().all(|worker| worker.state == "running");
        if are_running && status.providers.iter().all(|one| one.running + one.waiting == 0) {
            return Ok(());
        }
        let text = String::from_utf8_lossy(&output.stdout);
        ensure!(Instant::now() < deadline, "the push workers are not idle: {text}");
        sleep(STATUS_POLL).await;
    }
}
