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

use super::diary::{Diaries, Diary, Edge};
use super::map::REGIONS;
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
pub struct People {
    pub ledger: Arc<Ledger>,
    pub diaries: Arc<Diaries>,
    /// The edge to which each client connected first.
    pub first: Vec<Edge>,
    clients: Vec<Client>,
    senders: JoinSet<()>,
    readers: JoinSet<()>,
    stop: watch::Sender<bool>,
    asked: watch::Sender<usize>,
}

/// Clients are assigned to regions round-robin, by index.
pub fn region_of(client: usize) -> usize {
    client % REGIONS + 1
}

impl People {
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
                let arrived = arrive(&binary, &cluster, client, seed, &place).await;
                arrived.with_context(|| format!("client {client}"))
            });
        }
        let mut arrived = Vec::new();
        while let Some(one) = arriving.join_next().await {
            arrived.push(one.context("joining a client's task")??);
        }
        arrived.sort_by_key(|one| one.number);
        let mut people = Self {
            ledger: Arc::new(Ledger::new(1)),
            diaries: Arc::new(Diaries::new(count)),
            first: arrived.iter().map(|one| one.first).collect(),
            clients: arrived.iter().map(|one| one.client.clone()).collect(),
            senders: JoinSet::new(),
            readers: JoinSet::new(),
            stop: watch::Sender::new(false),
            asked: watch::Sender::new(0),
        };
        for one in arrived {
            people.begin(one, &place);
        }
        Ok(people)
    }

    fn begin(&mut self, arrived: Arrived, place: &ChannelName) {
        let Arrived {
            number,
            client,
            subscription,
            ..
        } = arrived;
        let (diaries, ledger) = (Arc::clone(&self.diaries), Arc::clone(&self.ledger));
        let sender = Sender {
            client,
            number,
            place: place.clone(),
            diaries: Arc::clone(&diaries),
            ledger: Arc::clone(&ledger),
            // Spreads the clients' sends over the interval.
            offset: PACE.mul_f64(number as f64 / self.clients.len() as f64),
        };
        self.senders
            .spawn(sender.run(self.stop.subscribe(), self.asked.subscribe()));
        self.readers.spawn(read(subscription, number, diaries, ledger));
    }

    /// Makes all clients of a region send now, or right after their send in flight.
    pub fn ask(&self, region: usize) {
        self.asked.send_replace(region);
    }

    /// The highest seq that any client has received.
    pub fn newest(&self) -> u64 {
        let newest = |all: &[Diary]| all.iter().map(|diary| diary.reader.newest()).max();
        self.diaries.read(newest).unwrap_or_default()
    }

    /// Waits until each client has had `messages` further acks.
    pub async fn talk(&self, messages: usize, patience: Duration) -> Result<(), String> {
        let before: Vec<usize> = self
            .diaries
            .read(|all| all.iter().map(|diary| diary.acked() + messages).collect());
        let has_sent = |(diary, goal): (&Diary, &usize)| diary.acked() >= *goal;
        let all_have = |all: &[Diary]| all.iter().zip(&before).all(has_sent);
        if self.diaries.until(patience, all_have).await {
            return Ok(());
        }
        let silent: Vec<usize> = self.diaries.read(|all| {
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
        let all_read = |all: &[Diary]| all.iter().all(|diary| diary.reader.newest() >= newest);
        let read = self.diaries.until(patience, all_read).await;
        let mut leaving = JoinSet::new();
        for client in self.clients.clone() {
            leaving.spawn(async move { client.close().await });
        }
        while leaving.join_next().await.is_some() {}
        while self.readers.join_next().await.is_some() {}
        match (answered, read) {
            (Err(_), _) => Err(format!("messages have no answer after {patience:?}")),
            (_, false) => Err(format!("some had not read everything after {patience:?}")),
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
struct Arrived {
    number: usize,
    client: Client,
    first: Edge,
    subscription: Subscription,
}

async fn arrive(
    binary: &Binary,
    cluster: &std::path::Path,
    number: usize,
    seed: u64,
    place: &ChannelName,
) -> Result<Arrived> {
    let client = sdk::visit(binary, cluster, &format!("user-{number}"), seed).await?;
    let first = edge_of(&client);
    client.join(&place.group).await.context("joining")?;
    let subscription = client.subscribe(&place.group, &place.channel, From::Start).await;
    Ok(Arrived {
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

async fn read(mut subscription: Subscription, number: usize, diaries: Arc<Diaries>, ledger: Arc<Ledger>) {
    while let Some(event) = subscription.recv_event().await {
        match event {
            Event::Delivery(delivery) if delivery.kind == MESSAGE => {
                let message = (delivery.seq.0, delivery.client_message_id.0);
                diaries.deliver(number, message, by_name(&delivery.edge));
            }
            Event::Delivery(_) => {}
            other => ledger.violation(format!("client {number} was told {other:?}")),
        }
    }
    if let Some(why) = subscription.ended() {
        ledger.violation(format!("client {number} is told nothing more: {why}"));
    }
}

/// The sending task of one client.
struct Sender {
    client: Client,
    number: usize,
    place: ChannelName,
    diaries: Arc<Diaries>,
    ledger: Arc<Ledger>,
    offset: Duration,
}

impl Sender {
    async fn run(self, mut stop: watch::Receiver<bool>, mut asked: watch::Receiver<usize>) {
        let mut pace = interval_at(tokio::time::Instant::now() + self.offset, PACE);
        pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
        for message in 1.. {
            tokio::select! {
                _ = pace.tick() => {}
                Ok(()) = asked.changed() => if *asked.borrow() != region_of(self.number) { continue },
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
                    self.diaries.ack(self.number, began, edge_of(&self.client));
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
