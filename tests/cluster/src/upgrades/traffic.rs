//! Audited background traffic: a [`Load`], and subscribers that read every channel from its start.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, Result};
use throng_client::{ChannelId, Client, Event, From, GroupId, Subscription};
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::report::TrafficAudit;
use crate::ledger::{ChannelIndex, Reader};
use crate::load::{GROUP, Load};
use crate::process::Binary;
use crate::sdk;
use crate::system::System;
use crate::{PATIENCE, audit};

/// The number of senders. Each sends to every channel.
const SENDERS: usize = 3;

/// The number of readers. Each subscribes to every channel.
const READERS: usize = 3;

const CHANNELS: usize = 4;

/// The entry kind of a message.
const MESSAGE: u8 = 1;

#[derive(Debug)]
pub struct Traffic {
    pub load: Load,
    readers: JoinSet<(ChannelIndex, Reader, Option<String>)>,
    clients: Vec<Client>,
    /// The last seq to read in each channel; `None` while the load is running.
    ends: watch::Sender<Option<Vec<u64>>>,
}

impl Traffic {
    /// Starts the load, and subscribes the readers.
    pub async fn start(binary: &Binary, cluster: &Path, seed: u64) -> Result<Self> {
        let names: Vec<String> = (0..CHANNELS).map(|n| format!("channel-{n}")).collect();
        let load = Load::start(binary, cluster, SENDERS, names.clone(), seed).await?;
        let mut traffic = Self {
            load,
            readers: JoinSet::new(),
            clients: Vec::new(),
            ends: watch::Sender::new(None),
        };
        let group = GroupId::new(GROUP).context("naming the group")?;
        for reader in 0..READERS {
            let client = sdk::connect(binary, cluster, &format!("reader-{reader}"), reader).await?;
            client.join(&group).await.context("joining")?;
            for (channel, name) in names.iter().enumerate() {
                let name = ChannelId::new(name).context("naming a channel")?;
                let subscription = client.subscribe(&group, &name, From::Start).await;
                let subscription = subscription.context("subscribing")?;
                traffic
                    .readers
                    .spawn(read(subscription, channel, traffic.ends.subscribe()));
            }
            traffic.clients.push(client);
        }
        Ok(traffic)
    }

    /// Stops the load, waits for the readers, and audits their deliveries and the exported logs against the acks.
    pub async fn finish(mut self, system: &System) -> Result<TrafficAudit> {
        let mut result = TrafficAudit::default();
        result.failures.extend(self.load.finish().await.err());
        let ledger = &self.load.ledger;
        let acked: Vec<BTreeMap<_, _>> = (0..CHANNELS).map(|channel| ledger.of(channel)).collect();
        let last = |acked: &BTreeMap<u64, _>| acked.last_key_value().map_or(0, |(seq, _)| *seq);
        self.ends.send_replace(Some(acked.iter().map(last).collect()));
        let all_read = async {
            while let Some(reader) = self.readers.join_next().await {
                let Ok((channel, reader, trouble)) = reader else {
                    continue;
                };
                result.delivered += reader.count();
                result.lost += reader.lost(&acked[channel]);
                result.duplicated += reader.doubled();
                result.reordered += reader.reordered();
                result.failures.extend(trouble);
            }
        };
        if tokio::time::timeout(PATIENCE, all_read).await.is_err() {
            let left = self.readers.len();
            let text = format!("{left} subscriptions were incomplete after {PATIENCE:?}");
            result.failures.push(text);
        }
        for client in &self.clients {
            client.close().await;
        }
        result.acked = ledger.total();
        let audited = audit::exports(system.binary(), &system.cluster(), &self.load.channels, ledger)?;
        result.lost += audited.lost;
        result.duplicated += audited.doubled;
        result.failures.extend(audited.violations);
        Ok(result)
    }
}

/// Reads one channel up to its entry in `ends`. Stops early, with a description, at any event other than a delivery.
async fn read(
    mut subscription: Subscription,
    channel: ChannelIndex,
    mut ends: watch::Receiver<Option<Vec<u64>>>,
) -> (ChannelIndex, Reader, Option<String>) {
    let mut reader = Reader::default();
    loop {
        let has_all =
            |ends: &Option<Vec<u64>>| ends.as_ref().is_some_and(|ends| reader.newest() >= ends[channel]);
        if has_all(&ends.borrow_and_update()) {
            return (channel, reader, None);
        }
        let event = tokio::select! {
            event = subscription.recv_event() => event,
            Ok(()) = ends.changed() => continue,
        };
        let trouble = match event {
            Some(Event::Delivery(delivery)) => {
                if delivery.kind == MESSAGE {
                    reader.take(delivery.seq.0, delivery.client_message_id.0);
                }
                continue;
            }
            Some(other) => format!("a reader of channel {channel} got the unexpected event {other:?}"),
            None => {
                let why = subscription.ended().map(ToString::to_string);
                format!(
                    "a subscription to channel {channel} has ended: {}",
                    why.unwrap_or_default()
                )
            }
        };
        return (channel, reader, Some(trouble));
    }
}
