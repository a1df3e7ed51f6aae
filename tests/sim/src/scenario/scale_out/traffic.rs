//! The clients: each channel has a writer on one edge and a subscriber on the other.
//!
//! A writer numbers its messages from 1 and retries each until it is acked, so message `n` must be the channel's entry `n`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::Result;
use bytes::Bytes;
use futures_util::future::try_join_all;
use parking_lot::Mutex;
use throng_client::{ChannelId, Client as Sdk, Event, From, GroupId};
use throng_protocol::ids::ClientMessageId;

use crate::cluster::EDGES;
use crate::host::spawn;
use crate::net::Us;
use crate::scenario::kit::{Env, MS, wait};
use crate::world;

/// A writer pauses this long for each channel that exists, which keeps the total rate constant.
const PAUSE: Us = 60 * MS;
const FIRST_CHANNELS: usize = 4;

#[derive(Debug)]
pub(super) struct Traffic {
    group: GroupId,
    /// One per edge.
    sessions: Vec<Sdk>,
    is_paused: AtomicBool,
    channels: Mutex<BTreeMap<ChannelId, Journal>>,
}

/// The clients' record of one channel.
#[derive(Debug, Default, Clone)]
pub(super) struct Journal {
    pub sent: usize,
    /// The sequence number of each ack, with the message's body.
    pub acked: Vec<(u64, Bytes)>,
    pub delivered: Vec<(u64, Bytes)>,
}

impl Traffic {
    /// Creates the app, its group and the first channels.
    pub async fn start(env: Env) -> Result<Arc<Self>> {
        env.back_end.create_app(&env.app).await;
        let mut sessions = Vec::new();
        for edge in 1..=EDGES {
            sessions.push(env.connect(world::CREATOR, &format!("d{edge}"), &[edge]).await?);
        }
        let group = GroupId::new("town")?;
        while sessions[0].create_group(&group).await.is_err() {
            wait(PAUSE).await;
        }
        let traffic = Arc::new(Self {
            group,
            sessions,
            is_paused: AtomicBool::new(false),
            channels: Mutex::default(),
        });
        try_join_all((0..FIRST_CHANNELS).map(|_| Arc::clone(&traffic).add_channel())).await?;
        Ok(traffic)
    }

    /// Creates a channel through both edges at once, and starts its writer and its subscriber.
    pub async fn add_channel(self: Arc<Self>) -> Result<ChannelId> {
        let number = self.channels.lock().len();
        let channel = ChannelId::new(&format!("room{number}"))?;
        self.channels.lock().insert(channel.clone(), Journal::default());
        let create = || {
            self.sessions
                .iter()
                .map(|sdk| sdk.create_channel(&self.group, &channel))
        };
        while let Err(error) = try_join_all(create()).await {
            tracing::debug!("{channel} is not created: {error}");
            wait(PAUSE).await;
        }
        let [writer, reader] =
            [number, number + 1].map(|turn| self.sessions[turn % self.sessions.len()].clone());
        spawn(Arc::clone(&self).write(writer, channel.clone()));
        spawn(Arc::clone(&self).read(reader, channel.clone()));
        Ok(channel)
    }

    /// Stops or resumes new messages. Retries continue, and a channel's first message is always sent.
    pub fn set_paused(&self, is_paused: bool) {
        self.is_paused.store(is_paused, Ordering::Relaxed);
    }

    pub fn journals(&self) -> BTreeMap<ChannelId, Journal> {
        self.channels.lock().clone()
    }

    pub fn acked(&self) -> usize {
        self.channels
            .lock()
            .values()
            .map(|journal| journal.acked.len())
            .sum()
    }

    fn note(&self, channel: &ChannelId, change: impl FnOnce(&mut Journal)) {
        change(self.channels.lock().entry(channel.clone()).or_default());
    }

    async fn write(self: Arc<Self>, sdk: Sdk, channel: ChannelId) {
        for key in 1..u64::MAX {
            self.note(&channel, |journal| journal.sent += 1);
            let body = Bytes::from(format!("{channel} {key}"));
            let ack = loop {
                match sdk
                    .send_with_id(&self.group, &channel, ClientMessageId(key), body.clone())
                    .await
                {
                    Ok(ack) => break ack,
                    Err(error) => tracing::debug!("message {key} of {channel} is retried: {error}"),
                }
                wait(PAUSE).await;
            };
            self.note(&channel, |journal| journal.acked.push((ack.seq.0, body)));
            let channels = self.channels.lock().len();
            wait(PAUSE * channels as Us).await;
            while self.is_paused.load(Ordering::Relaxed) {
                wait(PAUSE).await;
            }
        }
    }

    /// Subscribes only once: no move may end a subscription.
    async fn read(self: Arc<Self>, sdk: Sdk, channel: ChannelId) {
        let mut entries = loop {
            match sdk.subscribe(&self.group, &channel, From::Start).await {
                Ok(entries) => break entries,
                Err(_) => wait(PAUSE).await,
            }
        };
        while let Some(event) = entries.recv_event().await {
            if let Event::Delivery(delivery) = event {
                self.note(&channel, |journal| {
                    journal.delivered.push((delivery.seq.0, delivery.entry().body))
                });
            }
        }
        tracing::debug!("the subscription of {channel} ends: {:?}", entries.ended());
    }
}
