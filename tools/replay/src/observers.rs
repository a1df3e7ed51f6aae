//! In-process observers, which subscribe to all channels: most stay connected, some disconnect and resume, and some join late.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufWriter, Write};
use std::sync::Arc;

use futures_util::StreamExt;
use futures_util::stream::SelectAll;
use hdrhistogram::Histogram;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use throng_client::{
    ChannelId, Client, Delivery, Entry, EntryKind, From, Position, Seq, Subscription, Timeline,
};
use tokio::time::Instant;

use super::audit::{DeliveryLog, DeliveryRecord};
use super::changes::{self, references::References};
use super::context::Context;
use super::record::{DeliveryLine, JoinLine, Record, hash, now_us, write_line};
use super::senders::histogram;
use super::trace::Line;
use crate::Error;
use crate::collect::CollectTree as _;

/// Quoted messages are fetched in batches: after this many deliveries with a quote, and at the end.
const QUOTE_BATCH: usize = 50;

/// An observer's connection pattern. The numbers are counts of answered messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Behavior {
    /// Connected from the first message to the last.
    Connected,
    /// Disconnects at the first count, and resumes from its positions at the second.
    Reconnects(usize, usize),
    /// Subscribes at this count.
    JoinsLate(usize),
}

/// The behaviors of all observers: of each ten, seven stay, two disconnect and resume, and one is late. The seed decides the times.
pub fn behaviors(observers: usize, messages: usize, seed: u64) -> Vec<Behavior> {
    let mut random = StdRng::seed_from_u64(seed ^ 0x0b5e_2e25);
    (0..observers)
        .map(|observer| match observer % 10 {
            0..=6 => Behavior::Connected,
            7 | 8 => {
                let offline_at = random.random_range(messages / 10..=messages / 2);
                Behavior::Reconnects(
                    offline_at,
                    offline_at + random.random_range(messages / 20..=messages / 3),
                )
            }
            _ => Behavior::JoinsLate(random.random_range(messages / 10..=messages * 4 / 5)),
        })
        .collect()
}

/// The deliveries to one observer, and the state built from them.
#[derive(Debug)]
pub struct Observations {
    /// The deliveries, by channel.
    pub channels: BTreeMap<ChannelId, DeliveryLog>,
    /// How often a connection was replaced and its session resumed.
    pub resumes: u64,
    /// Latency from the first send attempt to the delivery, in microseconds. In-process observers record it only if they stay connected.
    pub times: Histogram<u64>,
    /// The number of channels that had not caught up at the timeout or, if all had, the number of quoted messages that were outdated.
    pub lagging: u64,
    /// With `--changes`: the timeline of each channel, built from deliveries and fetched originals.
    pub timelines: BTreeMap<ChannelId, Timeline>,
    /// Copies of the timelines at the disconnect, which are synced incrementally at the end.
    pub refreshed: BTreeMap<ChannelId, Timeline>,
    /// The state of quoted messages.
    pub references: References,
    /// For an external observer, if messages are changed: the seq and the body's hash of each delivery.
    pub hashes: BTreeMap<ChannelId, Vec<(u64, String)>>,
}

impl Observations {
    pub fn new() -> Self {
        Self {
            channels: BTreeMap::new(),
            resumes: 0,
            times: histogram(),
            lagging: 0,
            timelines: BTreeMap::new(),
            refreshed: BTreeMap::new(),
            references: References::default(),
            hashes: BTreeMap::new(),
        }
    }
}

/// The state of one observer's task.
struct Observer {
    name: String,
    device: String,
    behavior: Behavior,
    context: Arc<Context>,
    record: Option<(Arc<Record>, BufWriter<File>)>,
    /// The index of a message in the trace, by its `n`.
    index_of: Arc<BTreeMap<u64, usize>>,
    observed: Observations,
}

/// Runs an observer until it has caught up with the final heads or times out. `joined` is notified once it has first subscribed, or at once
/// for a late observer.
pub async fn watch(
    context: Arc<Context>,

    name: String,
    behavior: Behavior,
    record: Option<Arc<Record>>,
    index_of: Arc<BTreeMap<u64, usize>>,
    joined: tokio::sync::oneshot::Sender<()>,
) -> Result<Observations, Error> {
    let record = match record {
        Some(record) => Some((record.clone(), record.client(&name)?)),
        None => None,
    };
    let device = format!("{name}-device");
    let mut observer = Observer {
        name,
        device,
        behavior,
        context,
        record,
        index_of,
        observed: Observations::new(),
    };
    let mut joined = Some(joined);
    let mut from = None;
    if let Behavior::JoinsLate(index) = behavior {
        joined.take().map(|joined| joined.send(()));
        observer.context.acked_at_least(index).await;
    }
    loop {
        let client = observer
            .context
            .host
            .connect(&observer.name, &observer.device)
            .await?;
        let subscriptions = observer.subscribe(&client, from.as_ref()).await?;
        joined.take().map(|joined| joined.send(()));
        let leave_at = match (behavior, &from) {
            (Behavior::Reconnects(offline_at, _), None) => Some(offline_at),
            _ => None,
        };
        let positions = observer.consume(&client, subscriptions, leave_at).await?;
        observer.observed.resumes += crate::resumes(&client);
        if positions.is_none() {
            observer.refresh(&client).await?;
        }
        client.close().await;
        match (behavior, positions) {
            (Behavior::Reconnects(_, online_at), Some(positions)) => {
                observer.observed.refreshed = observer.observed.timelines.clone();
                observer.observed.resumes += 1;
                from = Some(positions);
                observer.context.acked_at_least(online_at).await;
            }
            _ => break,
        }
    }
    if let Some((record, out)) = &mut observer.record {
        record.check_write(out.flush())?;
    }
    Ok(observer.observed)
}

type Positions = BTreeMap<ChannelId, Position>;

impl Observer {
    async fn subscribe(
        &mut self,
        client: &Client,
        from: Option<&Positions>,
    ) -> Result<SelectAll<Subscription>, Error> {
        let mut all = SelectAll::new();
        for channel in self.context.trace.channels() {
            let start = match from.and_then(|positions| positions.get(&channel)) {
                Some(position) => From::Position(*position),
                None => From::Head,
            };
            let subscription = client
                .subscribe(&self.context.group, &channel, start)
                .await
                .map_err(|error| {
                    Error::refused(
                        &format!("{} cannot subscribe", self.name),
                        channel.as_str(),
                        &error,
                    )
                })?;
            if !self.observed.channels.contains_key(&channel) {
                let from_seq = subscription.start().seq.0;
                self.observed.channels.insert(
                    channel.clone(),
                    DeliveryLog {
                        from_seq,
                        ..DeliveryLog::default()
                    },
                );
                if let Some((record, _)) = &self.record {
                    record.join(&JoinLine {
                        client: &self.name,
                        ch: channel.as_str(),
                        from_seq,
                    })?;
                }
            }
            all.push(subscription);
        }
        Ok(all)
    }

    /// Records deliveries. Returns `None` once the observer has caught up or timed out. If `leave_at` messages have been answered before
    /// that, returns the positions from which the observer can resume.
    async fn consume(
        &mut self,
        client: &Client,
        mut all: SelectAll<Subscription>,
        leave_at: Option<usize>,
    ) -> Result<Option<Positions>, Error> {
        let context = self.context.clone();
        let mut finished = context.finished();
        let mut completed = context.completed();
        let mut deadline: Option<Instant> = None;
        let mut versions = None;
        loop {
            let heads = finished.borrow().clone();
            if self.observed.references.pending() >= QUOTE_BATCH {
                self.read_quoted(client).await?;
            }
            if let Some(heads) = &heads {
                let versions = versions.get_or_insert_with(|| context.changes.versions());
                let mut lagging = self.lagging_channels(heads);
                if lagging == 0 {
                    self.read_quoted(client).await?;
                    lagging = self.observed.references.stale_count(versions);
                }
                deadline = deadline.or_else(|| Some(Instant::now() + context.timeout));
                if lagging == 0 || deadline.is_some_and(|deadline| Instant::now() >= deadline) {
                    self.observed.lagging = lagging;
                    return Ok(None);
                }
            }
            let leaving = async {
                match leave_at {
                    Some(index) => drop(completed.wait_for(|completed| *completed >= index).await),
                    None => std::future::pending().await,
                }
            };
            let timeout = async {
                match deadline {
                    Some(deadline) => tokio::time::sleep_until(deadline).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                biased;
                () = leaving => return Ok(Some(all.iter().map(|one| (one.channel().clone(), one.position())).collect_tree())),
                delivery = all.next() => match delivery {
                    Some(delivery) => self.on_delivery(&delivery)?,
                    None => return Err(Error::new(format!("{}'s session ended", self.name), "replay", "check the edge's log")),
                },
                _ = finished.changed(), if heads.is_none() => {}
                () = timeout => {}
            }
        }
    }

    async fn read_quoted(&mut self, client: &Client) -> Result<(), Error> {
        let Observations {
            references,
            timelines,
            ..
        } = &mut self.observed;
        references.fetch(&self.context, client, timelines).await
    }

    /// Syncs the timelines that were saved at the disconnect.
    async fn refresh(&mut self, client: &Client) -> Result<(), Error> {
        let heads = self.context.heads();
        for (channel, timeline) in &mut self.observed.refreshed {
            let head = heads.get(channel).copied().unwrap_or_default();
            changes::refresh(&self.context, client, channel, timeline, head).await?;
        }
        Ok(())
    }

    fn lagging_channels(&self, heads: &BTreeMap<ChannelId, u64>) -> u64 {
        let is_behind = |(channel, log): (&ChannelId, &DeliveryLog)| {
            heads.get(channel).is_some_and(|head| log.last() < *head)
        };
        self.observed
            .channels
            .iter()
            .filter(|entry| is_behind(*entry))
            .count() as u64
    }

    fn on_delivery(&mut self, delivery: &Delivery) -> Result<(), Error> {
        let channel = &delivery.channel;
        let index = self.index_of.get(&delivery.client_message_id.0).copied();
        let line = index.map(|index| &self.context.trace.lines[index]);
        if let (Some(index), Behavior::Connected) = (index, self.behavior)
            // The key of a publication may equal a number of the trace.
            && delivery.kind == EntryKind::Message.number()
            && let Some(latency) = self.context.elapsed_us(index)
        {
            self.observed.times.saturating_record(latency.max(1));
        }
        if delivery.kind == EntryKind::Quoted.number() {
            self.context.ledger.add_non_message(channel, delivery.seq.0, None);
        }
        let delivered = delivery_record(delivery, line);
        if self.context.changes.is_enabled() {
            let timeline = self.observed.timelines.entry(channel.clone());
            let timeline = timeline.or_insert_with(|| Timeline::new(delivery.epoch));
            let mut entry = delivery.entry();
            // Copy the body, since a slice would keep its whole frame in memory.
            entry.body = bytes::Bytes::copy_from_slice(&entry.body);
            timeline.deliver(delivery.epoch, delivery.prev, &[entry]);
            self.observed.references.track(delivery, timeline);
        }
        if let Some(log) = self.observed.channels.get_mut(channel) {
            log.delivered.push(delivered);
        }
        let Some((record, out)) = &mut self.record else {
            return Ok(());
        };
        record.check_write(write_delivery(out, &self.name, &self.device, delivery))
    }
}

/// Converts a delivery for the audit, and compares it with the trace line of its idempotency key.
pub fn delivery_record(delivery: &Delivery, line: Option<&Line>) -> DeliveryRecord {
    entry_record(&delivery.channel, &delivery.entry(), line)
}

/// Like [`delivery_record`], for an entry of a channel.
pub fn entry_record(channel: &ChannelId, entry: &Entry, line: Option<&Line>) -> DeliveryRecord {
    // The bodies of changed messages are checked against the model of `--changes` instead.
    let changed = entry.kind != EntryKind::Message.number() || entry.version != Seq(0);
    let quoting = entry.client_message_id.0;
    let quotes = changes::is_quoting(quoting) && (changed || entry.body == changes::quoting_body(quoting));
    let as_sent = line.is_some_and(|line| {
        let body = changed || line.body() == entry.body;
        line.u == entry.sender.as_str() && line.ch == *channel && body
    });
    let intact = as_sent || quotes || entry.kind != EntryKind::Message.number();
    DeliveryRecord {
        seq: entry.seq.0,
        client_id: entry.client_message_id.0,
        intact,
    }
}

/// Records a delivery.
pub fn write_delivery(
    out: &mut impl Write,
    client: &str,
    device: &str,
    delivery: &Delivery,
) -> std::io::Result<()> {
    let line = DeliveryLine {
        client,
        device,
        edge: &delivery.edge,
        conn: u64::from(delivery.connection),
        ch: delivery.channel.as_str(),
        seq: delivery.seq.0,
        prev: delivery.prev.0,
        ts: delivery.ts.0,
        ts_str: delivery.ts.0,
        id: &delivery.id.to_string(),
        sender: delivery.sender.as_str(),
        client_id: delivery.client_message_id.0,
        client_id_str: delivery.client_message_id.0,
        len: delivery.body.len(),
        hash: &hash(&delivery.body),
        t_us: now_us(),
    };
    write_line(out, &line)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn behaviors_are_determined_by_the_seed_and_stay_inside_the_trace() {
        let behaviors_of = |seed| behaviors(100, 1_000, seed);
        assert_eq!(behaviors_of(1), behaviors_of(1));
        assert_ne!(behaviors_of(1), behaviors_of(2));
        let connected = behaviors_of(1)
            .iter()
            .filter(|behavior| **behavior == Behavior::Connected)
            .count();
        assert_eq!(connected, 70);
        for behavior in behaviors_of(3) {
            match behavior {
                Behavior::Reconnects(offline_at, online_at) => {
                    assert!(100 <= offline_at && offline_at < online_at && online_at <= 834)
                }
                Behavior::JoinsLate(index) => assert!((100..=800).contains(&index)),
                Behavior::Connected => {}
            }
        }
    }
}
