//! A load generator: each user sends to every channel through the SDK, one message at a time. Acks go into the ledger.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Error, Result};
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use sha2::{Digest, Sha256};
use throng_client::{ChannelId, Class, Client, ClientMessageId, GroupId};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Interval, MissedTickBehavior, interval};

use crate::ledger::{Acked, Ledger};
use crate::process::Binary;
use crate::{PATIENCE, sdk};

/// The group of all channels.
pub const GROUP: &str = "crash";

/// The app that `throng ctl adopt` and `throng up` register by default.
pub const APP: &str = "demo";

/// The default interval between a user's messages to a channel. This pacing makes the results depend on the faults and not on the
/// machine's speed, and keeps the logs small enough to compare after every round.
const PACE: Duration = Duration::from_millis(20);

/// The usual body sizes. Every [`LONG_BODY_EVERY`]th message is long instead.
const BODY_BYTES: std::ops::Range<usize> = 20..400;
const LONG_BODY_BYTES: usize = 8_000;
const LONG_BODY_EVERY: u64 = 50;

#[derive(Debug)]
pub struct Load {
    pub ledger: Arc<Ledger>,
    pub channels: Vec<String>,
    clients: Vec<Client>,
    timings: Arc<Mutex<Vec<Timing>>>,
    senders: JoinSet<()>,
    stop: watch::Sender<bool>,
}

/// The timing of an acked send, including its retries.
#[derive(Debug, Clone, Copy)]
pub struct Timing {
    /// The index of its sender.
    pub user: usize,
    /// The index of its channel.
    pub channel: usize,
    /// When the pace called for the message.
    pub due: Instant,
    /// The first attempt.
    pub sent: Instant,
    /// The arrival of the ack.
    pub acked: Instant,
}

impl Load {
    /// Connects the users, creates the group and its channels, and starts sending.
    pub async fn start(
        binary: &Binary,
        cluster: &Path,
        users: usize,
        channels: Vec<String>,
        seed: u64,
    ) -> Result<Self> {
        let mut clients = Vec::new();
        for user in 0..users {
            clients.push(sdk::connect(binary, cluster, &format!("user-{user}"), user).await?);
        }
        Self::paced(clients, channels, PACE, seed).await
    }

    /// Like [`Self::start`], with the clients of `user-0`, `user-1` and so on. Each sends to each channel once per `pace`.
    pub async fn paced(
        clients: Vec<Client>,
        channels: Vec<String>,
        pace: Duration,
        seed: u64,
    ) -> Result<Self> {
        Self::begin(clients, channels, pace, MissedTickBehavior::Delay, seed).await
    }

    /// Like [`Self::paced`], but open-loop: messages become due at a fixed rate, and queue at their sender while an ack is late.
    pub async fn open_loop(
        clients: Vec<Client>,
        channels: Vec<String>,
        pace: Duration,
        seed: u64,
    ) -> Result<Self> {
        Self::begin(clients, channels, pace, MissedTickBehavior::Burst, seed).await
    }

    async fn begin(
        clients: Vec<Client>,
        channels: Vec<String>,
        pace: Duration,
        when_late: MissedTickBehavior,
        seed: u64,
    ) -> Result<Self> {
        let group = GroupId::new(GROUP).context("naming the group")?;
        let names: Vec<ChannelId> = channels
            .iter()
            .map(|name| ChannelId::new(name).context("naming a channel"))
            .collect::<Result<_>>()?;
        let mut load = Self {
            ledger: Arc::new(Ledger::new(channels.len())),
            channels,
            clients,
            timings: Arc::default(),
            senders: JoinSet::new(),
            stop: watch::Sender::new(false),
        };
        for (user, client) in load.clients.iter().enumerate() {
            if user == 0 {
                client.create_group(&group).await.context("making the group")?;
                for name in &names {
                    client
                        .create_channel(&group, name)
                        .await
                        .context("making a channel")?;
                }
            } else {
                client.join(&group).await.context("joining")?;
            }
        }
        for (user, client) in load.clients.iter().enumerate() {
            for (channel, name) in names.iter().enumerate() {
                let sender = Sender {
                    client: client.clone(),
                    user,
                    channel,
                    group: group.clone(),
                    name: name.clone(),
                    ledger: Arc::clone(&load.ledger),
                    timings: Arc::clone(&load.timings),
                    random: StdRng::seed_from_u64(seed ^ (user as u64) << 32 ^ channel as u64),
                };
                let mut pace = interval(pace);
                pace.set_missed_tick_behavior(when_late);
                load.senders.spawn(sender.run(pace, load.stop.subscribe()));
            }
        }
        Ok(load)
    }

    /// The timings of all acked sends so far.
    pub fn timings(&self) -> Vec<Timing> {
        self.timings.lock().clone()
    }

    /// Waits for `count` further acks in every channel.
    pub async fn served(&self, count: usize) -> Result<()> {
        self.ledger.all_more(count, PATIENCE).await.map_err(Error::msg)
    }

    /// Stops the load, and waits for the sends in flight. Fails if they time out.
    pub async fn finish(&mut self) -> Result<(), String> {
        self.stop.send_replace(true);
        let answered = async { while self.senders.join_next().await.is_some() {} };
        let answered = tokio::time::timeout(PATIENCE, answered).await;
        for client in &self.clients {
            client.close().await;
        }
        answered.map_err(|_| format!("{} sends have no answer after {PATIENCE:?}", self.senders.len()))
    }
}

/// The task that sends one user's messages to one channel.
struct Sender {
    client: Client,
    user: usize,
    channel: usize,
    group: GroupId,
    name: ChannelId,
    ledger: Arc<Ledger>,
    timings: Arc<Mutex<Vec<Timing>>>,
    random: StdRng,
}

impl Sender {
    async fn run(mut self, mut pace: Interval, stop: watch::Receiver<bool>) {
        for message in 1.. {
            if *stop.borrow() {
                return;
            }
            let due = pace.tick().await.into_std();
            let client_id = (self.user as u64) << 40 | message;
            let body = self.body(message);
            let sent = Instant::now();
            if !self.send(client_id, &body).await {
                return;
            }
            self.timings.lock().push(Timing {
                user: self.user,
                channel: self.channel,
                due,
                sent,
                acked: Instant::now(),
            });
        }
    }

    /// Retries a message until it is acked. After an error that is not retryable, records a violation and returns `false`.
    async fn send(&self, client_id: u64, body: &[u8]) -> bool {
        loop {
            let id = ClientMessageId(client_id);
            let sent = self
                .client
                .send_with_id(&self.group, &self.name, id, body.to_vec());
            match sent.await {
                Ok(ack) => {
                    let acked = Acked {
                        sender: self.user,
                        client_id,
                        seq: ack.seq.0,
                        ts: ack.ts.0,
                        hash: Sha256::digest(body).into(),
                    };
                    self.ledger.ack(self.channel, ack.channel.0, acked);
                    return true;
                }
                Err(error) if error.class == Class::Retryable => {}
                Err(error) => {
                    self.ledger.violation(format!(
                        "user {} may not send in channel {}: {error}",
                        self.user, self.channel
                    ));
                    return false;
                }
            }
        }
    }

    fn body(&mut self, message: u64) -> Vec<u8> {
        let bytes = match message % LONG_BODY_EVERY {
            0 => LONG_BODY_BYTES,
            _ => self.random.random_range(BODY_BYTES),
        };
        let mut body = format!("message {message} of user {} ", self.user).into_bytes();
        body.resize_with(bytes.max(body.len()), || self.random.random_range(b'a'..=b'z'));
        body
    }
}
