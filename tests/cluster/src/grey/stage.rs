//! The cluster of one case, behind the proxy and with disk switches. It has an open-loop sender and a subscriber per edge and channel,
//! and ends with an audit.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Error, Result, ensure};
use futures_util::future::try_join_all;
use parking_lot::Mutex;
use serde_json::Value;
use throng_client::{ChannelId, Client, ClientConfig, DeviceId, From, GroupId, StaticToken, Subscription};
use throng_harness::poll;
use throng_protocol::model::EntryKind;
use tokio::task::JoinSet;

use super::Trial;
use crate::ctl::{Ctl, report};
use crate::deployment::eventually;
use crate::ledger::Reader;
use crate::load::{GROUP, Load};
use crate::process::Binary;
use crate::proxy::{Party, Weather};
use crate::system::{CORES, Shape, System};
use crate::{PATIENCE, audit, leader_kill, sdk};

/// With one edge, clients cannot escape a fault by moving to another.
pub(super) const SHAPE: Shape = Shape {
    edges: 1,
    message: 4,
    ..Shape::LONG_LOGS
};

/// The usual interval between a sender's messages, and so the resolution of ack gaps.
pub(super) const PACE: Duration = Duration::from_millis(50);

/// The interval between runs of `throng ctl` while a state is awaited.
pub(super) const POLL: Duration = Duration::from_millis(500);

/// How long the nodes may take to notice a fault, or its end.
pub(super) const DETECTION: Duration = Duration::from_secs(30);

pub(super) struct Stage {
    pub system: System,
    pub ctl: Ctl,
    /// `user-N` sends at edge N + 1, to one channel on each message shard.
    pub load: Load,
    /// The shard of each channel of the load.
    pub shards: Vec<u32>,
    /// Each subscription, with the index of its channel.
    readers: Vec<(usize, Arc<Mutex<Reader>>)>,
    _subscribers: JoinSet<()>,
}

impl Stage {
    /// The usual stage, with the build under test.
    pub async fn start(trial: &Trial<'_>) -> Result<Self> {
        Self::custom(trial, "cluster", &trial.orders.binary, SHAPE, Vec::new()).await
    }

    /// `name` is its subdirectory. The `variables` go to all processes.
    pub async fn custom(
        trial: &Trial<'_>,
        name: &str,
        binary: &Binary,
        shape: Shape,
        variables: Vec<(&'static str, String)>,
    ) -> Result<Self> {
        let (dir, seed) = (trial.dir.join(name), trial.orders.seed);
        let system = System::with_variables(binary, &dir, seed, shape, variables).await?;
        system.adopt_observed()?;
        let ctl = Ctl::of(&system);
        let (shards, channels): (_, Vec<_>) = leader_kill::channels(shape, 1)?.into_iter().unzip();
        let mut clients = Vec::new();
        for user in 0..shape.edges {
            let config = config(&ctl, &format!("user-{user}"), user + 1)?;
            clients.push(Client::connect(config).await?);
        }
        let load = Load::open_loop(clients, channels.clone(), trial.pace, seed).await?;
        let (mut readers, mut subscribers) = (Vec::new(), JoinSet::new());
        for edge in 1..=shape.edges {
            let client = Client::connect(config(&ctl, &format!("reader-{edge}"), edge)?).await?;
            let group = GroupId::new(GROUP)?;
            client.join(&group).await?;
            for (channel, name) in channels.iter().enumerate() {
                let subscription = client
                    .subscribe(&group, &ChannelId::new(name)?, From::Start)
                    .await?;
                let reader = Arc::default();
                subscribers.spawn(read(client.clone(), subscription, Arc::clone(&reader)));
                readers.push((channel, reader));
            }
        }
        load.served(2).await?;
        Ok(Self {
            system,
            ctl,
            load,
            shards,
            readers,
            _subscribers: subscribers,
        })
    }

    /// Makes a node the leader of one shard, or of all, and waits until the senders have caught up.
    pub async fn lead(&self, node: usize, shard: Option<u32>) -> Result<()> {
        let shards = shard.map_or_else(|| "--all".to_owned(), |shard| format!("--shard={shard}"));
        let args = ["leaders", "move", &format!("--to={node}"), &shards];
        eventually(async || self.ctl.run(&args).await).await?;
        let since = Instant::now();
        eventually(async || {
            let timings = self.load.timings();
            let is_current = |channel| {
                timings
                    .iter()
                    .any(|one| one.channel == channel && one.due > since)
            };
            ensure!(
                (0..self.shards.len()).all(is_current),
                "the senders do not catch up"
            );
            Ok(())
        })
        .await
    }

    /// Sets the link conditions of both directions.
    pub fn link(&self, one: Party, other: Party, weather: Weather) {
        self.system.net.set(one, other, weather);
        self.system.net.set(other, one, weather);
    }

    /// The longest ack gap of each channel since `since`. It waits for up to `patience` for an ack that was not in flight; without
    /// one, the gap is the whole time.
    pub async fn gaps(&self, since: Instant, patience: Duration) -> Vec<Duration> {
        let ledger = &self.load.ledger;
        let is_served = ledger.all_more(self.system.edges() + 1, patience).await.is_ok();
        let gap = |channel| match is_served {
            true => ledger.longest_silence(channel, since),
            false => since.elapsed(),
        };
        (0..self.shards.len()).map(gap).collect()
    }

    /// Waits until all subscribers have every message that is acked by now.
    pub async fn delivered(&self, patience: Duration) -> Result<()> {
        let acked = Vec::from_iter((0..self.shards.len()).map(|channel| self.load.ledger.of(channel)));
        poll(patience, PACE, async || {
            let readers = self.readers.iter();
            let missing: u64 = readers
                .map(|(channel, reader)| reader.lock().lost(&acked[*channel]))
                .sum();
            ensure!(
                missing == 0,
                "{missing} acked messages are not delivered after {patience:?}"
            );
            Ok(())
        })
        .await
    }

    /// The report of `ctl status --json`.
    pub async fn status(&self) -> Result<Value> {
        report(&self.ctl.output(&["status", "--json"]).await?)
    }

    /// Checks that `ctl status` and `ctl node drain` clear the same nodes, and none of `needed`. They look at different moments, so a
    /// difference counts only if it is seen twice.
    pub async fn check_may_fail(&self, needed: &[usize]) -> Result<()> {
        let compare = async || {
            let status = self.status().await?;
            let drains = try_join_all((1..=CORES).map(async |node| {
                self.ctl
                    .output(&["node", "drain", "--dry-run", &node.to_string()])
                    .await
            }));
            for (node, drain) in (1..).zip(drains.await?) {
                let may_fail = &status["nodes"][node - 1]["may_fail"];
                let printed = String::from_utf8_lossy(if drain.status.success() {
                    &drain.stdout
                } else {
                    &drain.stderr
                });
                ensure!(
                    *may_fail == drain.status.success(),
                    "core-{node} has may_fail {may_fail}, but its drain prints: {printed}"
                );
                ensure!(
                    *may_fail == false || !needed.contains(&node),
                    "core-{node} is cleared, although a quorum needs it"
                );
            }
            Ok(())
        };
        if compare().await.is_err() {
            return compare().await;
        }
        Ok(())
    }

    /// Checks that the status clears a node and that a real drain succeeds, and then kills the node.
    pub async fn check_drain(&mut self, node: usize) -> Result<()> {
        let is_cleared = async || {
            let status = self.status().await?;
            ensure!(
                status["nodes"][node - 1]["may_fail"] == true,
                "core-{node} is not cleared: {status}"
            );
            Ok(())
        };
        poll(DETECTION, POLL, is_cleared).await?;
        self.ctl.run(&["node", "drain", &node.to_string()]).await?;
        self.system.kill_core(node)
    }

    /// Ends all faults of disks and links, restarts killed nodes, and waits until every node is ready.
    pub async fn heal(&mut self) -> Result<()> {
        self.system.net.calm();
        self.system.disks.iter().try_for_each(|disk| disk.release())?;
        for node in 1..=CORES {
            if !self.system.runs(node) {
                self.system.start_core(node)?;
            }
            ensure!(!self.system.has_exited(node)?, "core-{node} has exited");
        }
        self.system.await_whole()?;
        poll(PATIENCE, PACE, async || {
            for node in 1..=CORES {
                let (is_ready, text) = self.system.readyz(node).await.context("no response")?;
                ensure!(is_ready, "core-{node} is not ready after the fault: {text}");
            }
            Ok(())
        })
        .await
    }

    /// Heals the cluster, stops the load, and checks that each acked message is stored and delivered once and in order.
    pub async fn audit(mut self, trial: &mut Trial<'_>) -> Result<()> {
        self.heal().await?;
        self.load.finish().await.map_err(Error::msg)?;
        trial.check(self.delivered(PATIENCE).await);
        for (channel, reader) in &self.readers {
            let reader = reader.lock();
            if reader.doubled() + reader.reordered() > 0 {
                trial.violation(format!("channel {channel} had duplicate or reordered deliveries"));
            }
        }
        audit_log(trial, &self.ctl, &self.load)
    }
}

/// Compares the stored messages with the acks of a finished load.
pub(super) fn audit_log(trial: &mut Trial<'_>, ctl: &Ctl, load: &Load) -> Result<()> {
    let audited = audit::exports(&ctl.binary, &ctl.cluster, &load.channels, &load.ledger)?;
    audited
        .violations
        .into_iter()
        .for_each(|text| trial.violation(text));
    trial.note("acked", load.ledger.total() as f64);
    Ok(())
}

/// The configuration of a client that knows only one edge.
pub(super) fn config(ctl: &Ctl, user: &str, edge: usize) -> Result<ClientConfig> {
    let (edges, trust) = sdk::reach(&ctl.cluster)?;
    let (token, device) = (Arc::new(StaticToken(ctl.token(user)?)), DeviceId::new("grey")?);
    Ok(ClientConfig::new(
        vec![edges[edge - 1].clone()],
        trust,
        token,
        device,
    ))
}

/// `_client` keeps the session open.
async fn read(_client: Client, mut subscription: Subscription, reader: Arc<Mutex<Reader>>) {
    while let Some(delivery) = subscription.recv().await {
        if delivery.kind == EntryKind::Message.number() {
            reader.lock().take(delivery.seq.0, delivery.client_message_id.0);
        }
    }
}
