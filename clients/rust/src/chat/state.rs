//! The task that keeps a chat current.
//!
//! Four loops run side by side, so that deliveries never wait for a request. The first applies the subscription's
//! updates, the second loads entries that must be visible but were left out, the third refreshes stale messages,
//! and the fourth reads the user's own reactions.

mod indexes;
mod pending;

use std::convert::Infallible;
use std::future::pending;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::future::{FutureExt, maybe_done};
use parking_lot::Mutex;
use throng_protocol::code::Class;
use throng_protocol::ids::{ChannelId, Epoch, GroupId, Position, Seq};
use throng_protocol::message::{Direction, SkipReason};
use throng_protocol::model::MessageIndex;
use throng_protocol::session::client::Audience;
use throng_protocol::sort::sort_by;
use throng_protocol::timeline::{Timeline, TimelineSlot};
use tokio::sync::{Notify, watch};
use tokio::time::{sleep, timeout};

use super::window::Window;
use crate::PendingMessage;
use crate::client::Client;
use crate::driver::Key;
use crate::error::RequestError;
use crate::presence;
use crate::resume::SkippedRuns;
use crate::subscription::{Event, Reader, SubscribeOptions, Subscription, Update};

pub(super) use self::pending::is_stored_as;

/// The maximum number of queued updates that are applied in one batch after the first, so that they share a single redraw.
const BATCH_MAX: usize = 300;

/// The pause after a retryable error. Most attempts have already waited for the request deadline.
const RETRY_BACKOFF: Duration = Duration::from_secs(1);

/// How long an open subscription waits for the hidden set. Its shard may be down while the channel's shard works.
const HIDDEN_SET_TIMEOUT: Duration = Duration::from_millis(1_500);

/// The pause between two refreshes of a channel that skips.
const REFRESH_INTERVAL: Duration = Duration::from_secs(1);

/// The longest random delay before such a refresh: all subscribers receive the same skip at once.
const REFRESH_JITTER_MS: u32 = 500;

/// The maximum number of the user's messages that are tracked as acked but not yet loaded: more than a user sends between two skips.
const SENT_MAX: usize = 64;

/// The state that the task of a channel and its `Chat`s share.
#[derive(Debug)]
pub(super) struct ChatState {
    pub(super) client: Client,
    pub(super) group: GroupId,
    pub(super) channel: ChannelId,
    pub(super) timeline: Mutex<Timeline>,
    /// The view's version, and the final error once updates have ended.
    pub(super) versions: watch::Sender<(u64, Option<RequestError>)>,
    pub(super) audience: watch::Sender<Audience>,
    pub(super) skips: AtomicU64,
    pub(super) may_be_stale: Notify,
    /// Locked after `timeline`.
    missing: Mutex<MissingEntries>,
    pub(super) may_be_missing: Notify,
    /// Locked after `missing`.
    pending_deliveries: Mutex<pending::PendingDeliveries>,
    /// One for each `Chat`, which closes it when it is dropped. Locked after `timeline`.
    pub(super) windows: Mutex<Vec<watch::Receiver<Window>>>,
    options: Mutex<SubscribeOptions>,
    options_changed: Notify,
    /// Set for a view of an index, which gets its updates from the channel's screen.
    pub(super) index: Option<MessageIndex>,
    /// The views of the channel's indexes. Locked after `timeline`.
    indexes: Mutex<Vec<Weak<Self>>>,
    /// Whether the subscription has started and the hidden messages are known, so that indexes can be read.
    is_open: AtomicBool,
}

/// Entries that must be visible, and may have been left out.
#[derive(Debug, Default)]
struct MissingEntries {
    /// If set, the newest page must be loaded: the one that precedes this seq.
    newest: Option<Seq>,
    /// The last entry before a reset within the epoch. If few entries follow it, all of them are loaded instead of the newest page.
    backlog_after: Option<Seq>,
    /// The user's own messages, oldest first.
    sent: Vec<Position>,
}

impl MissingEntries {
    /// The seqs of the user's messages that deliveries have skipped, ascending. Also stops tracking the messages that are now loaded.
    fn skipped_sends(&mut self, timeline: &Timeline) -> Vec<Seq> {
        let epoch = timeline.epoch();
        let head = timeline.head();
        self.sent.retain(|sent| {
            sent.epoch > epoch || sent.epoch == epoch && timeline.get(sent.seq) == TimelineSlot::NotLoaded
        });
        let skipped = self
            .sent
            .iter()
            .filter(|sent| sent.epoch == epoch && sent.seq <= head);
        let mut seqs: Vec<Seq> = skipped.map(|sent| sent.seq).collect();
        sort_by(&mut seqs, Ord::cmp);
        seqs.dedup();
        seqs
    }
}

impl ChatState {
    pub(super) fn new(
        client: Client,
        (group, channel): Key,
        timeline: Timeline,
        options: SubscribeOptions,
    ) -> Self {
        Self {
            client,
            group,
            channel,
            timeline: Mutex::new(timeline),
            versions: watch::Sender::new((0, None)),
            audience: watch::Sender::new(Audience::default()),
            skips: AtomicU64::new(0),
            may_be_stale: Notify::new(),
            missing: Mutex::default(),
            may_be_missing: Notify::new(),
            pending_deliveries: Mutex::default(),
            windows: Mutex::default(),
            options: Mutex::new(options),
            options_changed: Notify::new(),
            index: None,
            indexes: Mutex::default(),
            is_open: AtomicBool::new(false),
        }
    }

    /// Adds the options of another `Chat`. If they require more, the subscription restarts.
    pub(super) fn merge_options(&self, other: SubscribeOptions) {
        let mut options = self.options.lock();
        let before = *options;
        options.allow_skip &= other.allow_skip;
        options.audience |= other.audience;
        options.hide_replies |= other.hide_replies;
        if *options != before {
            self.options_changed.notify_one();
        }
    }

    pub(super) fn record_sent(&self, position: Position, message: &PendingMessage) {
        let mut missing = self.missing.lock();
        if missing.sent.len() == SENT_MAX {
            missing.sent.remove(0);
        }
        missing.sent.push(position);
        drop(missing);
        self.for_each(&|state| state.pending_deliveries.lock().record_ack(position, message));
        self.may_be_missing.notify_one();
    }

    pub(super) fn is_current(&self) -> bool {
        let timeline = self.timeline.lock();
        let mut missing = self.missing.lock();
        missing.newest.is_none() && missing.skipped_sends(&timeline).is_empty() && timeline.is_current()
    }

    /// Calls `read` with the timeline as a chat with this option sees it.
    pub(super) fn read<T>(&self, hides_replies: bool, read: impl FnOnce(&Timeline) -> T) -> T {
        let mut timeline = self.timeline.lock();
        timeline.hide_replies(hides_replies);
        let result = read(&timeline);
        timeline.hide_replies(false);
        result
    }

    fn request_newest(&self, before: Seq) {
        self.missing.lock().newest = Some(before);
        self.may_be_missing.notify_one();
    }

    /// Applies the windows, and increments the version, which wakes the `Chat`s.
    pub(super) fn redraw(&self) {
        let mut timeline = self.timeline.lock();
        self.prune_acked(&timeline);
        self.trim(&mut timeline);
        drop(timeline);
        self.versions.send_modify(|(version, _)| *version += 1);
    }

    fn has_skipped(&self) -> bool {
        self.skips.load(Ordering::SeqCst) > 0
    }

    /// Keeps the view current until the subscription ends for good, and resubscribes when the options change.
    pub(super) async fn run_with_retries(self: Arc<Self>) {
        let error = loop {
            let hides_replies = self.options.lock().hide_replies;
            self.search_store(Seq(0), Direction::Before, hides_replies);
            tokio::select! {
                biased;
                () = self.options_changed.notified() => {}
                error = self.run() => break error,
            }
        };
        presence::publish(&self.audience, Audience::default());
        self.versions.send_modify(|(_, ended)| *ended = Some(error));
    }

    /// Runs one subscription, and returns why it has ended.
    async fn run(&self) -> RequestError {
        let mut hidden = pin!(maybe_done(self.read_hidden_set()));
        let opened = tokio::select! {
            biased;
            opened = self.open() => opened,
            never = hidden.as_mut().then(|()| pending::<Infallible>()) => match never {},
        };
        let entries = match opened {
            Ok(entries) => entries,
            Err(error) => return error,
        };
        let head = entries.head();
        self.for_each(&|state| {
            state.timeline.lock().reread_own_reactions(head, 0);
        });
        let mut load_hidden = pin!(
            async {
                hidden.as_mut().await;
                // Remove the hidden messages again: the timeline and the store may have held another epoch when the responses arrived.
                for (epoch, seqs) in hidden.as_mut().take_output().unwrap_or_default() {
                    self.client
                        .remove_hidden(&self.group, &self.channel, epoch, &seqs);
                }
            }
            .fuse()
        );
        let _ = timeout(HIDDEN_SET_TIMEOUT, load_hidden.as_mut()).await;
        self.redraw();
        self.may_be_missing.notify_one();
        self.is_open.store(true, Ordering::SeqCst);
        self.for_each_index(&|view| view.request_newest(head.next()));
        tokio::select! {
            error = self.receive(entries) => error,
            never = self.load_missing() => match never {},
            never = self.refresh_stale() => match never {},
            never = self.read_own_reactions() => match never {},
            never = load_hidden.then(|()| pending::<Infallible>()) => match never {},
        }
    }

    /// Subscribes, with retries.
    async fn open(&self) -> Result<Subscription, RequestError> {
        let group = &self.group;
        let channel = &self.channel;
        loop {
            let mut timeline = &self.timeline;
            let options = *self.options.lock();
            let resumed = self
                .client
                .resume_into(group, channel, &mut timeline, Reader::Chat, options);
            match resumed.await {
                Ok(entries) => return Ok(entries),
                Err(error) if error.class == Class::Retryable => sleep(RETRY_BACKOFF).await,
                Err(error) => return Err(error),
            }
        }
    }

    async fn receive(&self, mut entries: Subscription) -> RequestError {
        let mut audience = entries.audience();
        audience.mark_changed();
        loop {
            tokio::select! {
                update = entries.recv_annotated() => {
                    let Some(first) = update else {
                        return entries.ended().cloned().unwrap_or_else(RequestError::closed);
                    };
                    let further = std::iter::from_fn(|| entries.recv_annotated().now_or_never().flatten());
                    let batch: Vec<Update> = std::iter::once(first).chain(further.take(BATCH_MAX)).collect();
                    self.for_each(&|view| {
                        let mut timeline = view.timeline.lock();
                        for update in &batch {
                            view.apply(&mut timeline, update);
                        }
                        drop(timeline);
                        view.redraw();
                    });
                }
                Ok(()) = audience.changed() => presence::publish(&self.audience, audience.borrow().clone()),
            }
        }
    }

    fn apply(&self, timeline: &mut Timeline, update: &Update) {
        match update {
            Update::Entry { prev, entry } => {
                timeline.deliver_entry(*prev, entry);
                if timeline.has_unloaded_pin(entry) {
                    self.request_newest(entry.entry.seq.next());
                }
            }
            // `recv_annotated` does not return it.
            Update::Event(Event::Delivery(_)) => {}
            Update::Event(Event::Gone { to, .. }) => timeline.trim_before(to.epoch, to.seq.next()),
            Update::Event(Event::Reset { from, to }) => {
                let mut missing = self.missing.lock();
                let after = missing.backlog_after.unwrap_or(from.seq);
                missing.backlog_after = (from.epoch == to.epoch).then_some(after);
                missing.newest = Some(to.seq.next());
                self.may_be_missing.notify_one();
            }
            Update::Skipped(skip) => {
                timeline.skip(skip);
                self.skips.fetch_add(1, Ordering::SeqCst);
                // After a `Busy` or `Overload` skip, the edge delivers the newest entries. After any other, they must be loaded.
                // An index may have gained messages in any skipped range.
                if self.index.is_some() || !matches!(skip.reason, SkipReason::Busy | SkipReason::Overload) {
                    self.missing.lock().newest = Some(skip.to.seq.next());
                }
                self.may_be_missing.notify_one();
            }
        }
    }

    /// Loads the newest page if entries were left out, the user's own messages in skipped ranges, and the annotations that the
    /// store lacks.
    async fn load_missing(&self) -> Infallible {
        self.search_newest().await;
        loop {
            self.may_be_missing.notified().await;
            let (newest, after) = {
                let mut missing = self.missing.lock();
                (missing.newest, missing.backlog_after.take())
            };
            if let Some(anchor) = newest {
                while self.should_retry(self.load_backlog(after, Seq(anchor.0.saturating_sub(1))).await) {
                    sleep(RETRY_BACKOFF).await;
                }
                self.search_newest().await;
                // Entries may have been left out again meanwhile.
                self.missing.lock().newest.take_if(|newest| *newest == anchor);
                self.redraw();
            }
            let (epoch, seqs) = {
                let timeline = self.timeline.lock();
                (timeline.epoch(), self.missing.lock().skipped_sends(&timeline))
            };
            if !seqs.is_empty() {
                while self.should_retry(self.load_messages(epoch, &seqs).await) {
                    sleep(RETRY_BACKOFF).await;
                }
                // Also forget messages that the response omitted, so that they are not requested again.
                self.missing
                    .lock()
                    .sent
                    .retain(|sent| sent.epoch != epoch || !seqs.contains(&sent.seq));
                self.redraw();
            }
            self.may_be_stale.notify_one();
            if !self.timeline.lock().stale_annotations().is_empty() {
                let group = &self.group;
                let channel = &self.channel;
                let mut shared_timeline = &self.timeline;
                while self.should_retry(
                    self.client
                        .load_annotations_into(group, channel, &mut shared_timeline)
                        .await,
                ) {
                    sleep(RETRY_BACKOFF).await;
                }
                self.redraw();
            }
        }
    }

    async fn search_newest(&self) {
        // A message to show without replies is also one to show with them.
        let hides_replies = self.options.lock().hide_replies;
        while self.should_retry(self.search(Seq(0), Direction::Before, hides_replies).await) {
            sleep(RETRY_BACKOFF).await;
        }
    }

    /// Reads the user's own reactions whenever an update of the view has made the timeline want some.
    async fn read_own_reactions(&self) -> Infallible {
        let mut versions = self.versions.subscribe();
        loop {
            let (epoch, seqs) = {
                let mut timeline = self.timeline.lock();
                (timeline.epoch(), timeline.take_stale_own_reactions())
            };
            while !seqs.is_empty() && self.should_retry(self.load_own_reactions(epoch, &seqs).await) {
                sleep(RETRY_BACKOFF).await;
            }
            // Cannot fail: `self` keeps the sender alive.
            let _ = versions.changed().await;
        }
    }

    async fn load_own_reactions(&self, epoch: Epoch, seqs: &[Seq]) -> Result<(), RequestError> {
        let read = self.client.own_reactions(&self.group, &self.channel, epoch, seqs);
        for own_reactions in read.await? {
            let message = Position {
                epoch,
                seq: own_reactions.seq,
            };
            self.timeline.lock().own_reactions_read(
                message,
                own_reactions.revision,
                &own_reactions.reactions,
            );
        }
        self.redraw();
        Ok(())
    }

    /// Refreshes stale messages, one round at a time. Triggers during a round are coalesced into the next.
    async fn refresh_stale(&self) -> Infallible {
        loop {
            self.may_be_stale.notified().await;
            if self.has_skipped() && !self.timeline.lock().is_current() {
                let jitter_ms = rand::random::<u32>() % REFRESH_JITTER_MS;
                sleep(Duration::from_millis(u64::from(jitter_ms))).await;
            }
            if self.timeline.lock().is_current() {
                continue;
            }
            let outcome = self.refresh().await;
            let has_succeeded = outcome.is_ok();
            self.redraw();
            let should_retry = self.should_retry(outcome);
            if should_retry || self.has_skipped() {
                sleep(REFRESH_INTERVAL).await;
                // Check again even after a success: the response may be older than a skip that arrived before it.
                if should_retry || has_succeeded {
                    self.may_be_stale.notify_one();
                }
            }
        }
    }

    fn should_retry(&self, result: Result<(), RequestError>) -> bool {
        let Err(error) = result else { return false };
        tracing::debug!(%error, channel = %self.channel, "cannot refresh a chat");
        error.class == Class::Retryable
    }

    pub(super) async fn load(
        &self,
        anchor: Seq,
        direction: Direction,
        hides_replies: bool,
    ) -> Result<(), RequestError> {
        let mut timeline = &self.timeline;
        let runs = if hides_replies {
            SkippedRuns::Replies
        } else {
            SkippedRuns::Removed
        };
        self.client
            .load_into(&self.group, &self.channel, &mut timeline, anchor, direction, runs)
            .await
            .map(drop)
    }

    async fn load_backlog(&self, last: Option<Seq>, head: Seq) -> Result<(), RequestError> {
        let (mut timeline, runs) = (&self.timeline, SkippedRuns::Removed);
        self.client
            .load_backlog(&self.group, &self.channel, &mut timeline, last, head, runs)
            .await
    }

    async fn load_messages(&self, epoch: Epoch, seqs: &[Seq]) -> Result<(), RequestError> {
        let mut timeline = &self.timeline;
        self.client
            .load_messages(&self.group, &self.channel, &mut timeline, epoch, seqs)
            .await
    }

    async fn refresh(&self) -> Result<(), RequestError> {
        let mut timeline = &self.timeline;
        let head = timeline.lock().head();
        self.client
            .refresh_into(&self.group, &self.channel, &mut timeline, head)
            .await
    }

    /// Reads the hidden set, however long its shard is unavailable. A cluster that cannot hide messages has none.
    async fn read_hidden_set(&self) -> Vec<(Epoch, Vec<Seq>)> {
        let mut all: Vec<(Epoch, Vec<Seq>)> = Vec::new();
        let mut after = Some(Seq(0));
        while let Some(cursor) = after {
            match self.client.hidden(&self.group, &self.channel, cursor).await {
                // A log that was rebuilt between two pages is read from its start (HI-5.8-M7).
                Ok(hidden) if all.last().is_some_and(|page| page.0 != hidden.epoch) => {
                    all = Vec::new();
                    after = Some(Seq(0));
                }
                Ok(hidden) => {
                    after = hidden.seqs.last().copied().filter(|_| hidden.more);
                    all.push((hidden.epoch, hidden.seqs));
                }
                Err(error) if error.class == Class::Retryable => sleep(RETRY_BACKOFF).await,
                Err(_) => break,
            }
        }
        all
    }
}
