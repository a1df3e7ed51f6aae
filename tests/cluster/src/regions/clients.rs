//! The SDK clients of all regions. They share one channel, to which each subscribes and sends one message per second.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use sha2::{Digest, Sha256};
use throng_client::{ChannelId, Class, Client, ClientMessageId, Event, From, GroupId, State, Subscription};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval_at};

use super::client_log::{ClientLog, ClientLogs, Edge};
use super::topology::REGIONS;
use crate::ledger::{Acked, Ledger};
use crate::load::GROUP;
use crate::process::Binary;
use crate::sdk;

pub const CHANNEL: &str = "world";

/// The interval between a client's messages.
const PACE: Duration = Duration::from_secs(1);

/// The entry kind of a message.
const MESSAGE: u8 = 1;

#[derive(Debug)]
pub struct Clients {
    pub ledger: Arc<Ledger>,
    pub logs: Arc<ClientLogs>,
    /// The edge to which each client connected first.
    pub first: Vec<Edge>,
    clients: Vec<Client>,
    senders: JoinSet<()>,
    readers: JoinSet<()>,
    stop: watch::Sender<bool>,
    trigger: watch::Sender<usize>,
}

/// Clients are assigned to regions round-robin, by index.
pub fn region_of(client: usize) -> usize {
    client % REGIONS + 1
}

impl Clients {
    /// Connects all clients concurrently, and starts sending. `clusters` has the directory of each region's `cluster.json`.
    pub async fn start(binary: &Binary, clusters: &[PathBuf], count: usize, seed: u64) -> Result<Self> {
        let place = ChannelName::new()?;
        let founder = sdk::visit(binary, &clusters[0], "founder", seed).await?;
        founder
            .create_group(&place.group)
            .await
            .context("making the group")?;
        let made = founder.create_channel(&place.group, &place.channel).await;
        made.context("making the channel")?;
        founder.close().await;

        let mut arriving = JoinSet::new();
        for client in 0..count {
            let cluster = clusters[region_of(client) - 1].clone();
            let (binary, place, seed) = (binary.clone(), place.clone(), seed ^ (client as u64 + 1) << 32);
            arriving.spawn(async move {
                let arrived = subscribe_client(&binary, &cluster, client, seed, &place).await;
                arrived.with_context(|| format!("client {client}"))
            });
        }
        let mut arrived = Vec::new();
        while let Some(one) = arriving.join_next().await {
            arrived.push(one.context("joining a client's task")??);
        }
        arrived.sort_by_key(|one| one.number);
        let mut clients = Self {
            ledger: Arc::new(Ledger::new(1)),
            logs: Arc::new(ClientLogs::new(count)),
            first: arrived.iter().map(|one| one.first).collect(),
            clients: arrived.iter().map(|one| one.client.clone()).collect(),
            senders: JoinSet::new(),
            readers: JoinSet::new(),
            stop: watch::Sender::new(false),
            trigger: watch::Sender::new(0),
        };
        for one in arrived {
            clients.begin(one, &place);
        }
        Ok(clients)
    }

    fn begin(&mut self, arrived: Subscribed, place: &ChannelName) {
        let Subscribed {
            number,
            client,
            subscription,
            ..
        } = arrived;
        let (logs, ledger) = (Arc::clone(&self.logs), Arc::clone(&self.ledger));
        let sender = Sender {
            client,
            number,
            place: place.clone(),
            logs: Arc::clone(&logs),
            ledger: Arc::clone(&ledger),
            // Spreads the clients' sends over the interval.
            offset: PACE.mul_f64(number as f64 / self.clients.len() as f64),
        };
        self.senders
            .spawn(sender.run(self.stop.subscribe(), self.trigger.subscribe()));
        self.readers.spawn(read(subscription, number, logs, ledger));
    }

    /// Makes all clients of a region send now, or right after their send in flight.
    pub fn send_now(&self, region: usize) {
        self.trigger.send_replace(region);
    }

    /// The highest seq that any client has received.
    pub fn newest(&self) -> u64 {
        let newest = |all: &[ClientLog]| all.iter().map(|log| log.reader.newest()).max();
        self.logs.read(newest).unwrap_or_default()
    }

    /// Waits until each client has had `messages` further acks.
    pub async fn await_acks(&self, messages: usize, patience: Duration) -> Result<(), String> {
        let before: Vec<usize> = self
            .logs
            .read(|all| all.iter().map(|log| log.acked() + messages).collect());
        let has_sent = |(log, goal): (&ClientLog, &usize)| log.acked() >= *goal;
        let all_have = |all: &[ClientLog]| all.iter().zip(&before).all(has_sent);
        if self.logs.until(patience, all_have).await {
            return Ok(());
        }
        let silent: Vec<usize> = self.logs.read(|all| {
            let places = (0..all.len()).filter(|place| !has_sent((&all[*place], &before[*place])));
            places.collect()
        });
        Err(format!(
            "clients {silent:?} had no {messages} messages acked in {patience:?}"
        ))
    }

    /// Stops sending, waits until all messages are acked and delivered to all clients, and disconnects. Fails on a timeout.
    pub async fn finish(&mut self, patience: Duration) -> Result<(), String> {
        self.stop.send_replace(true);
        let answered = async { while self.senders.join_next().await.is_some() {} };
        let answered = tokio::time::timeout(patience, answered).await;
        let newest = self.ledger.of(0).last_key_value().map_or(0, |(seq, _)| *seq);
        let all_read = |all: &[ClientLog]| all.iter().all(|log| log.reader.newest() >= newest);
        let read = self.logs.until(patience, all_read).await;
        let mut leaving = JoinSet::new();
        for client in self.clients.clone() {
            leaving.spawn(async move { client.close().await });
        }
        while leaving.join_next().await.is_some() {}
        while self.readers.join_next().await.is_some() {}
        match (answered, read) {
            (Err(_), _) => Err(format!("messages have no answer after {patience:?}")),
            (_, false) => Err(format!("some clients had not read everything after {patience:?}")),
            _ => Ok(()),
        }
    }
}

#[derive(Debug, Clone)]
struct ChannelName {
    group: GroupId,
    channel: ChannelId,
}

impl ChannelName {
    fn new() -> Result<Self> {
        Ok(Self {
            group: GroupId::new(GROUP).context("naming the group")?,
            channel: ChannelId::new(CHANNEL).context("naming the channel")?,
        })
    }
}

/// A client that has joined and subscribed.
struct Subscribed {
    number: usize,
    client: Client,
    first: Edge,
    subscription: Subscription,
}

async fn subscribe_client(
    binary: &Binary,
    cluster: &std::path::Path,
    number: usize,
    seed: u64,
    place: &ChannelName,
) -> Result<Subscribed> {
    let client = sdk::visit(binary, cluster, &format!("user-{number}"), seed).await?;
    let first = edge_of(&client);
    client.join(&place.group).await.context("joining")?;
    let subscription = client.subscribe(&place.group, &place.channel, From::Start).await;
    Ok(Subscribed {
        number,
        client,
        first,
        subscription: subscription.context("subscribing")?,
    })
}

/// The edge to which a client is connected now.
fn edge_of(client: &Client) -> Edge {
    match &*client.state().borrow() {
        State::Open { edge, .. } => by_name(edge),
        State::Connecting { .. } | State::Closed(_) => 0,
    }
}

/// Parses the name `edge-N`.
fn by_name(edge: &str) -> Edge {
    let number = edge.strip_prefix("edge-").and_then(|number| number.parse().ok());
    number.unwrap_or_default()
}

async fn read(mut subscription: Subscription, number: usize, logs: Arc<ClientLogs>, ledger: Arc<Ledger>) {
    while let Some(event) = subscription.recv_event().await {
        match event {
            Event::Delivery(delivery) if delivery.kind == MESSAGE => {
                let message = (delivery.seq.0, delivery.client_message_id.0);
                logs.deliver(number, message, by_name(&delivery.edge));
            }
            Event::Delivery(_) => {}
            other => ledger.violation(format!("client {number} got the unexpected event {other:?}")),
        }
    }
    if let Some(why) = subscription.ended() {
        ledger.violation(format!("the subscription of client {number} has ended: {why}"));
    }
}

/// The sending task of one client.
struct Sender {
    client: Client,
    number: usize,
    place: ChannelName,
    logs: Arc<ClientLogs>,
    ledger: Arc<Ledger>,
    offset: Duration,
}

impl Sender {
    async fn run(self, mut stop: watch::Receiver<bool>, mut trigger: watch::Receiver<usize>) {
        let mut pace = interval_at(tokio::time::Instant::now() + self.offset, PACE);
        pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
        for message in 1.. {
            tokio::select! {
                _ = pace.tick() => {}
                Ok(()) = trigger.changed() => if *trigger.borrow() != region_of(self.number) { continue },
                _ = stop.changed() => return,
            }
            let client_id = (self.number as u64) << 40 | message;
            if !self
                .send(client_id, format!("message {message} of user {}", self.number))
                .await
            {
                return;
            }
        }
    }

    /// Retries a message until it is acked. After an error that is not retryable, records a violation and returns `false`.
    async fn send(&self, client_id: u64, body: String) -> bool {
        let ChannelName { group, channel } = &self.place;
        let began = Instant::now();
        loop {
            let id = ClientMessageId(client_id);
            let sent = self
                .client
                .send_with_id(group, channel, id, body.clone().into_bytes());
            match sent.await {
                Ok(ack) => {
                    self.logs.ack(self.number, began, edge_of(&self.client));
                    let acked = Acked {
                        sender: self.number,
                        client_id,
                        seq: ack.seq.0,
                        ts: ack.ts.0,
                        hash: Sha256::digest(&body).into(),
                    };
                    self.ledger.ack(0, ack.channel.0, acked);
                    return true;
                }
                Err(error) if error.class == Class::Retryable => {}
                Err(error) => {
                    let text = format!("client {} may not send: {error}", self.number);
                    self.ledger.violation(text);
                    return false;
                }
            }
        }
    }
}
