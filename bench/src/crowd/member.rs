//! A minimal wire-level client, and the counters that all such clients share.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use anyhow::{Context, Result};
use bytes::{Buf as _, Bytes, BytesMut};
use hdrhistogram::Histogram;
use parking_lot::Mutex;
use throng_protocol::frame;
use throng_protocol::ids::{ChannelId, ChannelNumber, ClientMessageId, GroupId, Position, Seq};
use throng_protocol::message::{ClientAck, Deliver, Error, Message, Ping, Send};
use throng_transport::{FrameReader, FrameWriter, Link, RecvHalf};

use super::CHANNEL;
use crate::fanout::load::throng::Factory;
use crate::fanout::load::wire::Control;

/// Bytes read at once.
const READ_BYTES: usize = 4 * 1024;

/// Only this many refusals are printed.
const REFUSALS_PRINTED: u64 = 5;

/// Statistics of the frames that all members have received.
#[derive(Debug)]
pub struct Stats {
    began: Instant,
    /// Acked messages, by group.
    pub acked: Vec<AtomicU64>,
    pub refused: AtomicU64,
    pub delivered: AtomicU64,
    /// Duplicate deliveries.
    pub repeated: AtomicU64,
    /// Deliveries whose predecessor is not the last entry received.
    pub gaps: AtomicU64,
    /// The members that have deliveries to ack: the arrival time of the first such delivery, and the member's number.
    pub unacked: Mutex<Vec<(Instant, usize)>>,
    /// Delivery latency, measured from the time when the message was due.
    pub late_us: Mutex<Histogram<u64>>,
}

impl Stats {
    pub fn new(groups: usize) -> Result<Arc<Self>> {
        Ok(Arc::new(Self {
            began: Instant::now(),
            acked: (0..groups).map(|_| AtomicU64::new(0)).collect(),
            refused: AtomicU64::new(0),
            delivered: AtomicU64::new(0),
            repeated: AtomicU64::new(0),
            gaps: AtomicU64::new(0),
            unacked: Mutex::default(),
            late_us: Mutex::new(Histogram::new_with_bounds(1, 600_000_000, 2)?),
        }))
    }

    /// A body that starts with its due time.
    pub fn body(&self, due: Instant, size: usize) -> Bytes {
        let mut body = vec![b'x'; size.max(8)];
        let due = due.saturating_duration_since(self.began).as_micros();
        body[..8].copy_from_slice(&u64::try_from(due).unwrap_or(u64::MAX).to_be_bytes());
        body.into()
    }

    fn arrived(&self, body: &[u8]) {
        self.delivered.fetch_add(1, Ordering::Relaxed);
        let due = body.first_chunk::<8>().map_or(0, |due| u64::from_be_bytes(*due));
        let now = u64::try_from(self.began.elapsed().as_micros()).unwrap_or(u64::MAX);
        self.late_us
            .lock()
            .saturating_record(now.saturating_sub(due).max(1));
    }

    /// Counts a refusal. Only the first few are printed, since there may be tens of thousands.
    fn refused(&self, error: &Error) {
        if self.refused.fetch_add(1, Ordering::Relaxed) < REFUSALS_PRINTED {
            eprintln!("refused: {error:?}");
        }
    }

    /// The acked messages of all groups.
    pub fn acked(&self) -> u64 {
        self.acked.iter().map(|acked| acked.load(Ordering::Relaxed)).sum()
    }
}

/// A member's position in its first channel.
#[derive(Debug)]
struct ChannelProgress {
    position: Position,
    /// Whether the member is in the shared `unacked` list.
    listed: bool,
}

/// A connected client with its subscriptions.
#[derive(Debug)]
pub struct Member {
    link: Arc<dyn Link>,
    writer: FrameWriter,
    group: GroupId,
    channel: ChannelNumber,
    progress: Arc<Mutex<ChannelProgress>>,
    requests: u64,
}

impl Member {
    /// Connects, joins `groups` and subscribes to the channel of each. Sends go to the first group, and count in `acked[first]`.
    pub async fn connect(
        factory: &Factory,
        number: usize,
        groups: &[String],
        first: usize,
        stats: &Arc<Stats>,
    ) -> Result<Self> {
        let token = factory.token(&format!("member-{number}"))?;
        let (link, mut control) = Control::open(factory.endpoint(number), factory.edge()?, token).await?;
        let mut subscribed = Vec::new();
        for group in groups {
            subscribed.push(
                control
                    .enter(&GroupId::new(group)?, &ChannelId::new(CHANNEL)?)
                    .await?,
            );
        }
        let &(channel, position) = subscribed.first().context("a member needs at least one group")?;
        let progress = Arc::new(Mutex::new(ChannelProgress {
            position,
            listed: false,
        }));
        let (writer, reader) = control.split();
        tokio::spawn(read_responses(reader, Arc::clone(stats), first));
        let lanes = Lanes {
            number,
            channel,
            progress: Arc::clone(&progress),
            stats: Arc::clone(stats),
        };
        tokio::spawn(read(Arc::clone(&link), Arc::new(lanes)));
        Ok(Self {
            link,
            writer,
            group: GroupId::new(&groups[0])?,
            channel,
            progress,
            // Start above the request ids that were used for joining and subscribing.
            requests: 1_000,
        })
    }

    /// Whether the connection is still open.
    pub fn is_open(&self) -> bool {
        self.link.ended().is_none()
    }

    pub async fn ping(&mut self) -> Result<()> {
        self.write_message(Ping { nonce: 0 }).await
    }

    pub async fn send(&mut self, number: u64, now_ms: u64, body: Bytes) -> Result<()> {
        self.requests += 1;
        let send = Send {
            expansion: Vec::new(),
            qualities: None,
            request: self.requests,
            group: self.group.clone(),
            channel: ChannelId::new(CHANNEL)?,
            client_message_id: ClientMessageId(number),
            first_attempt_ms: now_ms,
            body,
            push_text: String::new(),
            silent: false,
            thread: None,
            attachments: Vec::new(),
        };
        self.write_message(send).await
    }

    /// Acks the entries received so far in the member's first channel.
    pub async fn ack(&mut self) -> Result<()> {
        let position = {
            let mut progress = self.progress.lock();
            progress.listed = false;
            progress.position
        };
        let channel = self.channel;
        self.write_message(ClientAck { channel, position }).await
    }

    async fn write_message(&mut self, message: impl Into<Message>) -> Result<()> {
        let message = message.into().encode();
        self.writer.write_one(message).await.context("writing")
    }
}

/// Counts the acks and refusals on the control stream until it ends.
async fn read_responses(mut reader: FrameReader, stats: Arc<Stats>, group: usize) {
    while let Ok(Some(frame)) = reader.next().await {
        match Message::decode(&frame) {
            Ok(Some(Message::Ack(_))) => {
                stats.acked[group].fetch_add(1, Ordering::Relaxed);
            }
            Ok(Some(Message::Error(error))) => stats.refused(&error),
            _ => {}
        }
    }
}

/// The state that the readers of a member's lanes share.
struct Lanes {
    number: usize,
    channel: ChannelNumber,
    progress: Arc<Mutex<ChannelProgress>>,
    stats: Arc<Stats>,
}

async fn read(link: Arc<dyn Link>, lanes: Arc<Lanes>) {
    while let Ok(lane) = link.accept_uni().await {
        tokio::spawn(read_lane(lane, Arc::clone(&lanes)));
    }
}

async fn read_lane(mut lane: Box<dyn RecvHalf>, lanes: Arc<Lanes>) {
    let (mut buffer, mut begun) = (BytesMut::new(), false);
    while let Ok(true) = lane.read(&mut buffer, READ_BYTES).await {
        if !begun && !buffer.is_empty() {
            // Skip the stream type.
            buffer.advance(1);
            begun = true;
        }
        while let Ok(Some(frame)) = frame::decode(&mut buffer) {
            if let Ok(Some(Message::Deliver(deliver))) = Message::decode(&frame) {
                lanes.received(&deliver);
            }
        }
        if buffer.is_empty() {
            // Free the buffer between messages, since there are very many members.
            buffer = BytesMut::new();
        }
    }
}

impl Lanes {
    fn received(&self, deliver: &Deliver) {
        if deliver.channel != self.channel {
            return;
        }
        let mut progress = self.progress.lock();
        let mut previous = deliver.prev;
        for entry in &deliver.entries {
            self.check_entry(&mut progress.position, previous, entry.seq, &entry.body);
            previous = entry.seq;
        }
        progress.position.epoch = deliver.epoch;
        if !std::mem::replace(&mut progress.listed, true) {
            self.stats.unacked.lock().push((Instant::now(), self.number));
        }
    }

    fn check_entry(&self, position: &mut Position, previous: Seq, seq: Seq, body: &[u8]) {
        if seq <= position.seq {
            self.stats.repeated.fetch_add(1, Ordering::Relaxed);
            return;
        }
        if previous != position.seq {
            self.stats.gaps.fetch_add(1, Ordering::Relaxed);
        }
        position.seq = seq;
        self.stats.arrived(body);
    }
}

#[cfg(test)]
mod tests {
    use throng_protocol::ids::{Epoch, Ts};
    use throng_protocol::message::Entry;

    use super::*;

    fn lanes() -> Lanes {
        Lanes {
            number: 7,
            channel: ChannelNumber(1),
            progress: Arc::new(Mutex::new(ChannelProgress {
                position: Position {
                    epoch: Epoch(1),
                    seq: Seq(10),
                },
                listed: false,
            })),
            stats: Stats::new(1).unwrap(),
        }
    }

    fn deliver(prev: u64, seqs: &[u64]) -> Deliver {
        let entry = |seq: &u64| Entry {
            seq: Seq(*seq),
            ts: Ts(*seq),
            kind: 1,
            sender: throng_protocol::ids::UserId::new("ann").unwrap(),
            sender_number: throng_protocol::ids::UserNumber(1),
            client_message_id: ClientMessageId(*seq),
            body: Bytes::from_static(b"12345678"),
            target: Seq(0),
            version: Seq(0),
            hole: 0,
            expansion: Vec::new(),
            removed: Vec::new(),
            keys_elsewhere: false,
            counted: 0,
            qualities: None,
        };
        Deliver {
            oldest: Seq(1),
            channel: ChannelNumber(1),
            epoch: Epoch(1),
            prev: Seq(prev),
            entries: seqs.iter().map(entry).collect(),
        }
    }

    fn counts(lanes: &Lanes) -> (u64, u64, u64) {
        let stats = &lanes.stats;
        let of = |count: &AtomicU64| count.load(Ordering::Relaxed);
        (of(&stats.delivered), of(&stats.repeated), of(&stats.gaps))
    }

    #[test]
    fn entries_in_order_count_as_deliveries_and_queue_one_ack() {
        let lanes = lanes();
        lanes.received(&deliver(10, &[11, 12]));
        lanes.received(&deliver(12, &[13]));
        assert_eq!(counts(&lanes), (3, 0, 0));
        assert_eq!(lanes.stats.unacked.lock().len(), 1);
        assert_eq!(lanes.progress.lock().position.seq, Seq(13));
    }

    #[test]
    fn a_repeated_entry_is_a_duplicate_and_a_skipped_one_is_a_gap() {
        let lanes = lanes();
        lanes.received(&deliver(10, &[11]));
        lanes.received(&deliver(10, &[11]));
        lanes.received(&deliver(12, &[13]));
        assert_eq!(counts(&lanes), (2, 1, 1));
        lanes.received(&Deliver {
            channel: ChannelNumber(2),
            ..deliver(0, &[1])
        });
        assert_eq!(counts(&lanes), (2, 1, 1), "other channels are not counted");
    }
}
