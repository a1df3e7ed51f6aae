//! One feed lane: an edge's follow and unfollow requests in one direction, and the events of its channels in the other.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use throng_planted::injected_bug;
use throng_protocol::cluster::{
    self, AUDIENCE_SINCE, AudienceState, ChannelInfo, FeedEvent, FeedRequest, FenceTable, Refusal,
};
use throng_protocol::code::Code;
use throng_protocol::fair::Flow;
use throng_protocol::ids::{ChannelNumber, Epoch, Position, Seq};
use throng_protocol::placement::Plane;
use throng_state::query::{self, ChannelHead, FeedPosition, FeedStep};
use throng_state::{ApplyError, View};
use throng_transport::cluster::{LaneReadError, LaneReader, LaneWriteError, LaneWriter};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::registry::{FeedKey, FeedRegistry, LaneWaker};
use crate::cluster::Cluster;
use crate::feed::signal_queue::{QueuedSignal, SignalQueue};
use crate::limits::{DEFERRED_FEED_REQUESTS_MAX, FOLLOW_LINEARIZE_TIMEOUT, FOLLOWED_PER_LANE_MAX};
use crate::refusal::refused;
use crate::shard::replica::Replica;

/// Why a feed lane ended other than by the edge finishing it.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FeedError {
    #[error(transparent)]
    Read(#[from] LaneReadError),
    #[error(transparent)]
    Write(#[from] LaneWriteError),
    #[error(transparent)]
    Decode(#[from] cluster::ClusterDecodeError),
}

type Prefetch = dyn Fn(&dyn View) -> Result<(), ApplyError> + Send + Sync;

/// The cursor of one followed channel. It buffers no entries.
#[derive(Debug)]
struct Feed {
    replica: Arc<Replica>,
    info: ChannelInfo,
    position: FeedPosition,
    /// The number of viewers that the edge last reported for the channel.
    viewers: u32,
    /// The channel's typists and viewers, as last sent to the edge.
    audience: Option<Arc<AudienceState>>,
}

impl Feed {
    fn set_viewers(&mut self, registry: &FeedRegistry, count: u32) {
        let before = std::mem::replace(&mut self.viewers, count);
        let channel = (self.info.shard, self.info.number);
        registry.audiences.replace_viewers(channel, before, count);
    }
}

/// The feeds of one lane. Dropping it unfollows all of them.
struct Lane<'a> {
    cluster: &'a Cluster,
    registry: &'a FeedRegistry,
    /// The negotiated wire version.
    version: u16,
    waker: Arc<LaneWaker>,
    feeds: HashMap<ChannelNumber, Feed>,
    /// The channels that wait for the disk, each with the requests that have arrived meanwhile. The other channels do not wait.
    cold: HashMap<ChannelNumber, Vec<FeedRequest>>,
    /// The number of requests in `cold`.
    deferred: usize,
    /// The signals behind a fence that a channel in `cold` has yet to send. In the waker's queue they would keep the lane spinning.
    held_signals: SignalQueue<Vec<FeedKey>>,
    prefetches: JoinSet<FeedKey>,
}

impl Drop for Lane<'_> {
    fn drop(&mut self) {
        for feed in self.feeds.values_mut() {
            feed.set_viewers(self.registry, 0);
            self.registry.unfollow(&feed.info, &self.waker);
        }
        let followed = i64::try_from(self.feeds.len()).unwrap_or(i64::MAX);
        self.cluster.counters().feed_followers.dec_by(followed);
        self.cluster.counters().feed_lanes.dec();
    }
}

/// Serves a lane until the edge finishes it. A write to a slow edge blocks the whole lane, including the edge's requests
/// (backpressure).
pub(crate) async fn serve(
    cluster: &Cluster,
    registry: &FeedRegistry,
    version: u16,
    mut writer: LaneWriter,
    mut reader: LaneReader,
) -> Result<(), FeedError> {
    cluster.counters().feed_lanes.inc();
    let mut lane = Lane {
        cluster,
        registry,
        version,
        waker: Arc::default(),
        feeds: HashMap::new(),
        cold: HashMap::new(),
        deferred: 0,
        held_signals: SignalQueue::default(),
        prefetches: JoinSet::new(),
    };
    let waker = Arc::clone(&lane.waker);
    loop {
        let event = tokio::select! {
            // Requests first, so that an unfollow ends a feed before its next read.
            biased;
            request = reader.next(), if lane.deferred < DEFERRED_FEED_REQUESTS_MAX => match request? {
                Some(request) => match lane.defer_if_cold(cluster::decode_at(&request, version)?) {
                    Some(request) => lane.request(request).await,
                    None => None,
                },
                None => {
                    writer.finish();
                    return Ok(());
                }
            },
            Some(Ok(key)) = lane.prefetches.join_next() => {
                for request in lane.resume(key) {
                    if let Some(event) = lane.request(request).await {
                        lane.write(&mut writer, &event).await?;
                    }
                }
                None
            }
            () = waker.notified() => None,
        };
        if let Some(event) = event {
            lane.write(&mut writer, &event).await?;
        }
        // Advance one channel per iteration, so that requests are handled between batches. `wake_if_pending` below re-arms the waker
        // while work is left.
        if let Some(channel) = lane.waker.dequeue() {
            let step = lane.advance(channel).await;
            let audience = lane.audience(channel, step.is_some());
            for event in step.iter().chain(&audience) {
                lane.write(&mut writer, event).await?;
            }
        }
        let (signal, expired) = lane.waker.dequeue_signal(Instant::now());
        cluster.counters().signals_dropped.inc_by(expired);
        if let Some(event) = signal.and_then(|signal| lane.signal(signal)) {
            lane.write(&mut writer, &event).await?;
        }
        lane.waker.wake_if_pending();
    }
}

impl Lane<'_> {
    /// Returns a request that can be handled now. Any other waits in order until its channel is in memory.
    fn defer_if_cold(&mut self, request: FeedRequest) -> Option<FeedRequest> {
        let channel = match &request {
            FeedRequest::Follow { channel, .. } => channel.number,
            FeedRequest::Unfollow { channel } | FeedRequest::Viewers { channel, .. } => *channel,
        };
        if let FeedRequest::Follow {
            channel: info,
            position,
            fenced,
        } = &request
            && !self.cold.contains_key(&channel)
            && let Ok(replica) = self.cluster.replica_of(info.shard, Plane::Message)
        {
            let (position, fenced) = (*position, *fenced);
            let query = move |view: &dyn View| {
                let head = query::channel_head(view, channel)?.map_or(Seq(0), |head| head.head);
                let from = if position == Position::default() {
                    head
                } else {
                    position.seq.min(head)
                };
                query::fence_table_since(view, channel, from, fenced).map(drop)
            };
            if matches!(replica.read_cached(query), Ok(None)) {
                self.prefetch(replica, info, Box::new(query));
            }
        }
        let Some(deferred) = self.cold.get_mut(&channel) else {
            return Some(request);
        };
        deferred.push(request);
        self.deferred += 1;
        None
    }

    fn prefetch(&mut self, replica: Arc<Replica>, info: &ChannelInfo, query: Box<Prefetch>) {
        let (key, flow) = ((info.shard, info.number), Flow::group(&info.app, &info.group));
        self.cold.insert(info.number, Vec::new());
        self.prefetches.spawn(async move {
            replica.prefetch(flow, &*query).await;
            key
        });
    }

    /// Continues a channel whose prefetch has ended, and returns its deferred requests.
    fn resume(&mut self, key: FeedKey) -> Vec<FeedRequest> {
        let requests = self.cold.remove(&key.1).unwrap_or_default();
        self.deferred -= requests.len();
        self.waker.mark_dirty(key);
        let dropped = self
            .held_signals
            .drain()
            .map(|held| self.waker.signal(held))
            .sum();
        self.cluster.counters().signals_dropped.inc_by(dropped);
        requests
    }

    async fn request(&mut self, request: FeedRequest) -> Option<FeedEvent> {
        match request {
            FeedRequest::Follow {
                channel,
                position,
                fenced,
            } => {
                let number = channel.number;
                Some(match self.follow(channel, position, fenced).await {
                    Ok(event) => event,
                    Err(refusal) => {
                        self.cluster.counters().count_refusal(&Err(refusal.clone()));
                        FeedEvent::Refused {
                            channel: number,
                            refusal,
                        }
                    }
                })
            }
            FeedRequest::Unfollow { channel } => {
                self.drop_feed(channel);
                None
            }
            FeedRequest::Viewers { channel, count } => {
                self.feeds.get_mut(&channel)?.set_viewers(self.registry, count);
                None
            }
        }
    }

    async fn follow(
        &mut self,
        info: ChannelInfo,
        position: Position,
        fenced: u64,
    ) -> Result<FeedEvent, Refusal> {
        let channel = info.number;
        if self.feeds.len() >= FOLLOWED_PER_LANE_MAX {
            let text = format!("a lane follows at most {FOLLOWED_PER_LANE_MAX} channels");
            return Err(refused(Code::Overloaded, text));
        }
        let replica = self.cluster.replica_of(info.shard, Plane::Message)?;
        let head = self.head(&replica, channel, position).await?;
        let ChannelHead { epoch, head, .. } = head;
        let from_head = position == Position::default();
        let reset = !from_head && (position.epoch != epoch || position.seq > head);
        // If the feed does not resume from the edge's position, ignore the fences that the edge holds: they are valid only with it.
        let (from, known_fence_version) = if from_head || reset {
            (head, 0)
        } else {
            (position.seq, fenced)
        };
        let fences = fence_table(&replica, channel, from, known_fence_version).await?;
        let from = skip_removed(from, &fences);
        self.drop_feed(channel);
        self.registry.follow(&info, &self.waker);
        self.cluster.counters().feed_followers.inc();
        let position = FeedPosition {
            epoch,
            sent: from,
            fenced: fences.last,
            oldest: fences.oldest,
        };
        // Queue a first read, which finds the entries that were applied since the head was read.
        self.waker.mark_dirty((info.shard, channel));
        let feed = Feed {
            replica,
            info,
            position,
            viewers: 0,
            audience: None,
        };
        self.feeds.insert(channel, feed);
        Ok(if reset {
            FeedEvent::Reset {
                channel,
                epoch,
                head,
                fences,
            }
        } else {
            FeedEvent::Opened {
                channel,
                epoch,
                from,
                head,
                fences,
            }
        })
    }

    /// Reads the head of a channel's log. If the replica is behind `position` or lacks the channel, it may only be lagging: a leader
    /// then repeats the read linearizably, and a follower redirects to the leader.
    async fn head(
        &self,
        replica: &Replica,
        channel: ChannelNumber,
        position: Position,
    ) -> Result<ChannelHead, Refusal> {
        let read = || replica.read(|view| query::channel_head(view, channel));
        let settled = |head: &ChannelHead| {
            position == Position::default() || (head.epoch == position.epoch && position.seq <= head.head)
        };
        if let Some(head) = read().await?.filter(settled) {
            return Ok(head);
        }
        // Use a short timeout, because this blocks the lane's other channels.
        let time_limit = self.cluster.quorum_timeout(FOLLOW_LINEARIZE_TIMEOUT);
        match tokio::time::timeout(time_limit, replica.linearize()).await {
            Ok(confirmed) => confirmed?,
            Err(_) => {
                return Err(refused(
                    Code::Unavailable,
                    "no quorum confirmed the end of the log in time",
                ));
            }
        }
        read().await?.ok_or_else(|| channel_unknown(channel))
    }

    /// Returns a channel's next unsent event, and advances its cursor. If the read fails or the channel is deleted, ends the feed instead.
    async fn advance(&mut self, key: FeedKey) -> Option<FeedEvent> {
        let (_, channel) = key;
        let feed = self
            .feeds
            .get_mut(&channel)
            .filter(|_| !self.cold.contains_key(&channel))?;
        let position = feed.position;
        let query = move |view: &dyn View| query::feed_step(view, channel, &position);
        let Some(step) = feed.replica.read_cached(query).transpose() else {
            let (replica, info) = (Arc::clone(&feed.replica), feed.info.clone());
            self.prefetch(replica, &info, Box::new(move |view| query(view).map(drop)));
            return None;
        };
        let step = match step {
            Ok(Some(step)) => step,
            Ok(None) => {
                let refusal = refused(Code::ChannelUnknown, "the channel was deleted");
                return Some(self.refuse(channel, refusal));
            }
            Err(refusal) => return Some(self.refuse(channel, refusal)),
        };
        match step {
            FeedStep::Nothing => None,
            FeedStep::Entries { page, more } => {
                if more {
                    self.waker.mark_dirty(key);
                }
                feed.position.sent = page.entries.last()?.seq;
                feed.position.oldest = page.oldest;
                self.cluster
                    .counters()
                    .feed_entries
                    .inc_by(page.entries.len() as u64);
                Some(FeedEvent::Batch {
                    channel,
                    epoch: page.epoch,
                    prev: page.prev,
                    entries: page.entries,
                    oldest: page.oldest,
                })
            }
            FeedStep::Kept { oldest } => {
                self.waker.mark_dirty(key);
                feed.position.oldest = oldest;
                Some(FeedEvent::Kept {
                    channel,
                    epoch: feed.position.epoch,
                    oldest,
                })
            }
            FeedStep::Fence { after, fence } => {
                self.waker.mark_dirty(key);
                feed.position.fenced = fence.version;
                self.cluster.counters().feed_fences.inc();
                Some(FeedEvent::Fence {
                    channel,
                    after,
                    fence,
                })
            }
            FeedStep::Folded => self.restart_feed(key, None).await,
            FeedStep::Reset { epoch, head } => self.restart_feed(key, Some((epoch, head))).await,
        }
    }

    /// Restarts a feed with a fresh fence table: at its current position or, with `reset`, at the head of the log that replaced the
    /// old one.
    async fn restart_feed(&mut self, key: FeedKey, reset: Option<(Epoch, Seq)>) -> Option<FeedEvent> {
        let (_, channel) = key;
        let feed = self.feeds.get_mut(&channel)?;
        let from = reset.map_or(feed.position.sent, |(_, head)| head);
        let started = async {
            let fences = fence_table(&feed.replica, channel, from, 0).await?;
            let head = feed
                .replica
                .read(|view| query::channel_head(view, channel))
                .await?;
            Ok((fences, head.map_or(from, |head| head.head)))
        };
        let (fences, head) = match started.await {
            Ok(started) => started,
            Err(refusal) => return Some(self.refuse(channel, refusal)),
        };
        let from = skip_removed(from, &fences);
        self.waker.mark_dirty(key);
        feed.position.sent = from;
        feed.position.fenced = fences.last;
        feed.position.oldest = fences.oldest;
        Some(if let Some((epoch, head)) = reset {
            feed.position.epoch = epoch;
            FeedEvent::Reset {
                channel,
                epoch,
                head,
                fences,
            }
        } else {
            FeedEvent::Opened {
                channel,
                epoch: feed.position.epoch,
                from,
                head,
                fences,
            }
        })
    }

    /// The event for a dequeued signal; `None` if the lane no longer follows its channels. If a fence that precedes the signal is still
    /// unsent, requeues the signal and returns `None`, so that the fenced user does not receive it.
    fn signal(&mut self, mut queued: QueuedSignal<Vec<FeedKey>>) -> Option<FeedEvent> {
        queued
            .recipients
            .retain(|(_, number)| self.feeds.contains_key(number));
        if queued.recipients.is_empty() {
            return None;
        }
        let unfenced = |(_, number): &&FeedKey| {
            let feed = self.feeds.get(number);
            feed.is_some_and(|feed| feed.position.fenced < queued.signal.fenced)
        };
        let unfenced: Vec<FeedKey> = queued.recipients.iter().filter(unfenced).copied().collect();
        if !unfenced.is_empty() {
            let dropped = if unfenced.iter().any(|(_, number)| self.cold.contains_key(number)) {
                self.held_signals.push(0, queued)
            } else {
                unfenced
                    .into_iter()
                    .for_each(|channel| self.waker.mark_dirty(channel));
                self.waker.signal(queued)
            };
            self.cluster.counters().signals_dropped.inc_by(dropped);
            return None;
        }
        Some(FeedEvent::Signal {
            channels: queued.recipients.iter().map(|(_, number)| *number).collect(),
            signal: Box::new(queued.signal),
        })
    }

    /// The channel's audience, if the follower lacks it. Like a signal, it waits for the fences that precede it.
    fn audience(&mut self, key: FeedKey, has_advanced: bool) -> Option<FeedEvent> {
        let (_, channel) = key;
        let feed = self
            .feeds
            .get_mut(&channel)
            .filter(|_| self.version >= AUDIENCE_SINCE)?;
        let state = self.registry.audiences.state(key)?;
        if feed
            .audience
            .as_ref()
            .is_some_and(|sent| Arc::ptr_eq(sent, &state))
        {
            return None;
        }
        if feed.position.fenced < state.fenced {
            if has_advanced {
                self.waker.mark_dirty(key);
            }
            return None;
        }
        let state = AudienceState::clone(feed.audience.insert(state));
        Some(FeedEvent::Audience { channel, state })
    }

    /// Ends a feed, and returns the event that reports the reason.
    fn refuse(&mut self, channel: ChannelNumber, refusal: Refusal) -> FeedEvent {
        self.drop_feed(channel);
        FeedEvent::Refused { channel, refusal }
    }

    fn drop_feed(&mut self, channel: ChannelNumber) {
        if let Some(mut feed) = self.feeds.remove(&channel) {
            feed.set_viewers(self.registry, 0);
            self.registry.unfollow(&feed.info, &self.waker);
            self.cluster.counters().feed_followers.dec();
        }
    }

    async fn write(&self, writer: &mut LaneWriter, event: &FeedEvent) -> Result<(), LaneWriteError> {
        let frame: Bytes = event.encode(self.version);
        self.cluster.counters().feed_bytes.inc_by(frame.len() as u64);
        writer.write_one(frame).await
    }
}

/// Moves a feed's start past the entries that retention has removed. No revocation is missed: `fences` covers the fences among these
/// entries that end a user's access.
fn skip_removed(from: Seq, fences: &FenceTable) -> Seq {
    from.max(Seq(fences.oldest.0.saturating_sub(1)))
}

/// The fences a feed of a channel begins with, for an edge that has those up to version `known_fence_version`.
async fn fence_table(
    replica: &Replica,
    channel: ChannelNumber,
    from: Seq,
    known_fence_version: u64,
) -> Result<FenceTable, Refusal> {
    let mut table = replica
        .read(|view| query::fence_table_since(view, channel, from, known_fence_version))
        .await?;
    if injected_bug!("feed_without_fences") {
        table.iter_mut().for_each(|table| table.fenced.clear());
    }
    table.ok_or_else(|| channel_unknown(channel))
}

fn channel_unknown(channel: ChannelNumber) -> Refusal {
    refused(
        Code::ChannelUnknown,
        format!("there is no channel with the number {channel} on this shard"),
    )
}
