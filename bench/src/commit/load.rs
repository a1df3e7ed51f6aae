//! The write load. Each writer sends its next message when the previous one is acked (closed loop), or on a schedule (open loop).

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use bytes::Bytes;
use hdrhistogram::Histogram;
use throng_client::{ChannelId, Client, ClientMessageId, GroupId};
use tokio::task::JoinSet;
use tokio::time::{sleep_until, timeout};

/// How long the last acks may take after the end of the load.
const ACK_TIMEOUT: Duration = Duration::from_secs(60);

/// A client of the system under test.
pub trait Writer: Send + 'static {
    /// Writes one message and waits for its ack.
    fn write(&mut self) -> impl Future<Output = Result<()>> + Send;
}

/// The result of [`drive`].
pub struct Sent {
    pub acked: u64,
    /// The time from each send to its ack. In an open loop it counts from when the send was due.
    pub latency_us: Histogram<u64>,
}

/// Runs all writers concurrently for `time`. With a `rate`, each sends that many messages/s.
pub async fn drive<W: Writer>(writers: Vec<W>, time: Duration, rate: Option<u32>) -> Result<Sent> {
    let until = Instant::now() + time;
    let mut running = JoinSet::new();
    for mut writer in writers {
        running.spawn(async move {
            // A histogram per writer would cost the load a cache miss per message.
            let mut latency_us = Vec::new();
            let mut due = Instant::now();
            while Instant::now() < until {
                writer.write().await?;
                latency_us.push(u64::try_from(due.elapsed().as_micros())?);
                if let Some(rate) = rate {
                    due += Duration::from_secs(1) / rate;
                    sleep_until(due.into()).await;
                } else {
                    due = Instant::now();
                }
            }
            anyhow::Ok(latency_us)
        });
    }
    let mut latency_us = Histogram::new(3)?;
    while let Some(ended) = timeout(time + ACK_TIMEOUT, running.join_next())
        .await
        .context("a message got no ack")?
    {
        ended??
            .into_iter()
            .try_for_each(|sample| latency_us.record(sample))?;
    }
    Ok(Sent {
        acked: latency_us.len(),
        latency_us,
    })
}

/// Writes into a channel of throng through the SDK.
pub struct Sender {
    pub client: Client,
    pub group: GroupId,
    pub channel: ChannelId,
    /// The next idempotency key, shared by all senders of a load.
    pub ids: Arc<AtomicU64>,
    pub body: Bytes,
}

impl Writer for Sender {
    async fn write(&mut self) -> Result<()> {
        let id = ClientMessageId(self.ids.fetch_add(1, Ordering::Relaxed));
        let sent = self
            .client
            .send_with_id(&self.group, &self.channel, id, self.body.clone());
        sent.await?;
        Ok(())
    }
}

/// Writes each message through a random one of several senders.
pub struct Scattered(pub Vec<Sender>);

impl Writer for Scattered {
    async fn write(&mut self) -> Result<()> {
        let index = rand::random_range(0..self.0.len());
        self.0[index].write().await
    }
}
