//! Subscriptions: a channel's entries as an ordered stream.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

use bytes::Bytes;
use futures_util::Stream;
use parking_lot::Mutex;
use throng_protocol::ids::{
    ChannelId, ChannelNumber, ClientMessageId, Epoch, GroupId, MessageId, Position, Seq, Ts, UserId,
    UserNumber,
};
use throng_protocol::message::{Entry, MessageOptions, Start};
use throng_protocol::model::Annotations;
use throng_protocol::session::client::Audience;
use throng_protocol::timeline::{AnnotatedEntry, Skip};
use tokio::sync::{Notify, mpsc, watch};

use crate::calls::CallQueue;
use crate::driver::Command;
use crate::error::RequestError;

/// The starting point of a subscription.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum From {
    /// After the newest entry: new entries only.
    Head,
    /// At the beginning of the log.
    Start,
    /// After a previously saved position.
    Position(Position),
    /// After the last entry with this timestamp or an earlier one.
    Ts(Ts),
    /// After the channel's position in the local store; like `Head` if none is stored.
    Stored,
}

/// The optional behaviour of a subscription. The default receives every entry, and typing as signals.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SubscribeOptions {
    /// See [`Self::allow_skip()`].
    pub allow_skip: bool,
    /// See [`Self::audience()`].
    pub audience: bool,
    /// See [`Self::hide_replies()`].
    pub hide_replies: bool,
}

impl SubscribeOptions {
    /// The options for a channel that a person is reading: skipping and audience.
    pub fn interactive() -> Self {
        Self::default().allow_skip(true).audience(true)
    }

    /// Lets the edge skip entries when the channel is too busy to read or the subscriber falls behind. Each skipped
    /// range is reported as an [`Update::Skipped`], and stays available in history.
    #[must_use]
    pub fn allow_skip(mut self, allow_skip: bool) -> Self {
        self.allow_skip = allow_skip;
        self
    }

    /// Requests the channel's typists and viewers, see [`Subscription::audience`].
    #[must_use]
    pub fn audience(mut self, audience: bool) -> Self {
        self.audience = audience;
        self
    }

    /// Makes a [`Chat`](crate::Chat) omit replies that are only in their thread, and removed messages that did not count as unread.
    /// Other chats of the channel, and subscriptions, are unaffected.
    #[must_use]
    pub fn hide_replies(mut self, hide_replies: bool) -> Self {
        self.hide_replies = hide_replies;
        self
    }
}

/// A delivered log entry: a message, or a change to one. It has no attachments, thread or reactions:
/// [`Subscription::recv_annotated`] returns those too.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Delivery {
    /// The group of the channel.
    pub group: GroupId,
    /// The channel's name.
    pub channel: ChannelId,
    /// The channel's number.
    pub channel_number: ChannelNumber,
    /// The epoch of the channel's log.
    pub epoch: Epoch,
    /// The sequence number of the previous entry for this subscriber.
    pub prev: Seq,
    /// The entry's sequence number.
    pub seq: Seq,
    /// The server timestamp.
    pub ts: Ts,
    /// The entry kind, see [`EntryKind::number`](crate::EntryKind::number): 1 is a message, 2 to 5 are changes to one,
    /// and 6 announces a change to a message of another channel that is quoted in this one.
    pub kind: u8,
    /// The globally unique id.
    pub id: MessageId,
    /// The sender's name.
    pub sender: UserId,
    /// The sender's number.
    pub sender_number: UserNumber,
    /// The sender's idempotency key.
    pub client_message_id: ClientMessageId,
    /// The body. For a change, the current body of the target message.
    pub body: Bytes,
    /// For a change, the sequence number of the target message.
    pub target: Seq,
    /// For a message, the last change that this copy includes. For a change, the target's previous change. 0 if there
    /// is none.
    pub version: Seq,
    /// The reason why the content is missing, see [`Hole::number`](crate::Hole::number); 0 if it is present. For a
    /// change, that of the target.
    pub hole: u8,
    /// For a message, its key-value extensions. For an extension change, the pairs that it set.
    pub expansion: Vec<(String, String)>,
    /// For an extension change, the affected keys that no longer exist.
    pub removed: Vec<String>,
    /// For a message, its extensions are omitted: read them with [`Client::expansion`](crate::Client::expansion).
    pub keys_elsewhere: bool,
    /// The running total of log entries that count as unread, up to this one.
    pub counted: u64,
    /// The message options; `None` for a plain message. For kind 6, the quote identifies the message that has changed.
    pub qualities: Option<Box<MessageOptions>>,
    /// The name of the edge that delivered it.
    pub edge: Arc<str>,
    /// The ordinal of the connection that delivered it, starting at 1.
    pub connection: u32,
}

impl Delivery {
    /// Returns the entry's position, which identifies a message in changes and quotes.
    pub fn position(&self) -> Position {
        Position {
            epoch: self.epoch,
            seq: self.seq,
        }
    }

    /// Converts the delivery into an [`Entry`] for a [`Timeline`](crate::Timeline).
    pub fn entry(&self) -> Entry {
        Entry {
            seq: self.seq,
            ts: self.ts,
            kind: self.kind,
            sender: self.sender.clone(),
            sender_number: self.sender_number,
            client_message_id: self.client_message_id,
            body: self.body.clone(),
            target: self.target,
            version: self.version,
            hole: self.hole,
            expansion: self.expansion.clone(),
            removed: self.removed.clone(),
            keys_elsewhere: self.keys_elsewhere,
            counted: self.counted,
            qualities: self.qualities.clone(),
        }
    }
}

/// An event of a subscription: an entry or a gap.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// The next entry.
    Delivery(Box<Delivery>),
    /// The stream skips a range, because the log was rebuilt or the user was temporarily out of the group. A
    /// subscription from [`Client::resume`](crate::Client::resume) also skips if it missed more than 300 entries while
    /// disconnected, and [`Subscription::recv_event`] reports a [`Skip`] in this way. The application loads the range
    /// from history.
    Reset {
        /// The last position before the gap.
        from: Position,
        /// The position after which deliveries continue.
        to: Position,
    },
    /// Retention has permanently removed the next entries.
    Gone {
        /// The last position before the removed range.
        from: Position,
        /// The last removed position.
        to: Position,
    },
}

/// An entry, a gap or a skipped range, from [`Subscription::recv_annotated`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Update {
    /// A gap. From [`Subscription::recv_update`], also an entry.
    Event(Event),
    /// The edge has skipped a range. Requires [`SubscribeOptions::allow_skip()`].
    Skipped(Skip),
    /// The next entry, with its annotations. Only from [`Subscription::recv_annotated`].
    #[non_exhaustive]
    Entry {
        /// The sequence number of the previous entry for this subscriber.
        prev: Seq,
        /// The message, or the change to one.
        entry: Box<AnnotatedEntry>,
    },
}

/// An item in the queue from the driver to a subscription.
#[derive(Debug)]
pub(crate) enum Item {
    Delivery(Box<Delivery>, Option<Box<Annotations>>),
    Reset(Position, Position),
    Removed(Position, Position),
    Skipped(Box<Skip>),
    Ended(RequestError),
}

/// Wakes the driver when a full subscription has room again.
#[derive(Debug, Default)]
pub(crate) struct CapacityNotify {
    pub(crate) stalled: AtomicBool,
    pub(crate) freed: Notify,
}

/// The kind of consumer of a subscription.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reader {
    /// Catches up on every entry.
    Stream,
    /// Restarts at the head if too many entries are missing.
    Display,
    /// Starts at the head and loads its backlog as pages, for [`Client::chat`](crate::Client::chat). A newer one replaces an older
    /// one of the same channel.
    Chat,
}

/// The application's progress in a subscription.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Positions {
    /// The position of the last event that the application has received.
    pub(crate) received: Position,
    /// The position of the last event that the application has processed, which it shows by confirming it or by polling for the next.
    pub(crate) processed: Position,
    /// Manual confirmation: only `confirm` advances `processed`.
    pub(crate) is_manual: bool,
}

impl Positions {
    /// The position to save when the subscription is dropped or the client closes.
    pub(crate) fn at_close(self) -> Position {
        if self.is_manual {
            self.processed
        } else {
            self.received
        }
    }
}

pub(crate) type SharedPositions = Arc<Mutex<Positions>>;

/// Notifies the driver of unsaved positions, at most once between two saves.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    is_pending: AtomicBool,
    advanced: Notify,
}

impl Progress {
    fn notify(&self) {
        if !self.is_pending.swap(true, Ordering::SeqCst) {
            self.advanced.notify_one();
        }
    }

    /// Waits until there is a position to save. Cancel-safe.
    pub(crate) async fn advanced(&self) {
        self.advanced.notified().await;
    }

    /// Re-arms the notification. Call it before reading the positions, so that no later progress is missed.
    pub(crate) fn mark_saved(&self) {
        self.is_pending.store(false, Ordering::SeqCst);
    }
}

/// A channel's entries: in order, exactly once and, unless it allows skipping, without gaps, across reconnects.
/// Dropping it unsubscribes. The stream ends when the client closes or the cluster ends the subscription
/// ([`Self::ended`]).
///
/// Receive with [`Self::recv_annotated`]. The other `recv` methods and the [`Stream`] omit attachments, threads and reactions.
#[derive(Debug)]
pub struct Subscription {
    pub(crate) id: u64,
    pub(crate) group: GroupId,
    pub(crate) channel: ChannelId,
    pub(crate) number: ChannelNumber,
    pub(crate) start: Position,
    pub(crate) start_reason: Start,
    pub(crate) start_ts: Ts,
    pub(crate) head: Seq,
    pub(crate) items: mpsc::Receiver<Item>,
    pub(crate) audience: watch::Receiver<Audience>,
    pub(crate) consumed: SharedPositions,
    pub(crate) capacity: Arc<CapacityNotify>,
    pub(crate) progress: Arc<Progress>,
    pub(crate) commands: CallQueue,
    pub(crate) reset: Option<(Position, Position)>,
    pub(crate) ended: Option<RequestError>,
}

impl Subscription {
    /// The group of the channel.
    pub fn group(&self) -> &GroupId {
        &self.group
    }

    /// The channel's name.
    pub fn channel(&self) -> &ChannelId {
        &self.channel
    }

    /// The channel's number.
    pub fn number(&self) -> ChannelNumber {
        self.number
    }

    /// The position after which every entry is delivered.
    pub fn start(&self) -> Position {
        self.start
    }

    /// The reason for [`Self::start`]. A requested position of another epoch, or from before the user was out of the
    /// group, starts at the head. One that is older than retention starts at the oldest entry. One beyond the head is
    /// kept, because the edge is lagging.
    pub fn start_reason(&self) -> Start {
        self.start_reason
    }

    /// The timestamp of the entry at [`Self::start`]; `None` if there is no such entry or the edge did not have it.
    pub fn start_ts(&self) -> Option<Ts> {
        (self.start_ts != Ts(0)).then_some(self.start_ts)
    }

    /// The newest entry of the log when the subscription started.
    pub fn head(&self) -> Seq {
        self.head
    }

    /// The position of the last event that the application has received.
    pub fn position(&self) -> Position {
        self.consumed.lock().received
    }

    /// The `from` and `to` of the last [`Event::Reset`], for callers of [`Self::recv`].
    pub fn last_reset(&self) -> Option<(Position, Position)> {
        self.reset
    }

    /// The reason why the cluster ended the subscription, once the stream has ended. The `code` is `NotMember` if the
    /// user was kicked or has left; after rejoining, subscribe again.
    pub fn ended(&self) -> Option<&RequestError> {
        self.ended.as_ref()
    }

    /// Watches the channel's typists and viewers. Requires [`SubscribeOptions::audience()`].
    pub fn audience(&self) -> watch::Receiver<Audience> {
        self.audience.clone()
    }

    /// Receives the next entry with its attachments, thread and reactions, as an [`Update::Entry`], or a gap as another variant;
    /// `None` once the stream has ended. This is the recommended way to receive. Cancel-safe.
    ///
    /// ```
    /// # use throng_client::{Subscription, Update};
    /// # async fn print(mut updates: Subscription) {
    /// while let Some(update) = updates.recv_annotated().await {
    ///     let Update::Entry { entry: received, .. } = update else { continue };
    ///     println!("{:?} with {} files", received.entry.body, received.annotations.attachments.len());
    /// }
    /// # }
    /// ```
    pub async fn recv_annotated(&mut self) -> Option<Update> {
        std::future::poll_fn(|context| self.poll_update(context, true)).await
    }

    /// Receives the next entry, skipping gap events; `None` once the stream has ended. Cancel-safe.
    ///
    /// Prefer [`Self::recv_annotated`]: this omits attachments, threads and reactions.
    pub async fn recv(&mut self) -> Option<Delivery> {
        std::future::poll_fn(|context| self.poll_delivery(context)).await
    }

    /// Receives the next entry or gap; `None` once the stream has ended. A gap is reported immediately, without waiting
    /// for the next entry. Cancel-safe.
    ///
    /// Prefer [`Self::recv_annotated`]: this omits attachments, threads and reactions.
    pub async fn recv_event(&mut self) -> Option<Event> {
        std::future::poll_fn(|context| self.poll_event(context)).await
    }

    /// Like [`Self::recv_event`], but reports a skipped range with its details instead of as an [`Event::Reset`].
    /// Cancel-safe.
    ///
    /// Prefer [`Self::recv_annotated`]: this omits attachments, threads and reactions.
    pub async fn recv_update(&mut self) -> Option<Update> {
        std::future::poll_fn(|context| self.poll_update(context, false)).await
    }

    fn poll_delivery(&mut self, context: &mut Context<'_>) -> Poll<Option<Delivery>> {
        loop {
            match self.poll_event(context) {
                Poll::Pending => return Poll::Pending,
                Poll::Ready(None) => return Poll::Ready(None),
                Poll::Ready(Some(Event::Delivery(delivery))) => return Poll::Ready(Some(*delivery)),
                Poll::Ready(Some(Event::Reset { .. } | Event::Gone { .. })) => {}
            }
        }
    }

    /// Switches to manual confirmation: only [`Self::confirm`] marks entries as processed. By default, an entry counts
    /// as processed when the application requests the next one or closes the client.
    pub fn confirm_manually(&self) {
        self.consumed.lock().is_manual = true;
    }

    /// Marks all entries received so far as processed, so that [`From::Stored`] resumes after them in the next run.
    pub fn confirm(&self) {
        self.record_processed(true);
    }

    fn record_processed(&self, confirmed: bool) {
        let mut positions = self.consumed.lock();
        if positions.processed != positions.received && (confirmed || !positions.is_manual) {
            positions.processed = positions.received;
            drop(positions);
            self.progress.notify();
        }
    }

    fn poll_event(&mut self, context: &mut Context<'_>) -> Poll<Option<Event>> {
        Poll::Ready(match std::task::ready!(self.poll_update(context, false)) {
            Some(Update::Event(event)) => Some(event),
            Some(Update::Skipped(Skip { from, to, .. })) => Some(Event::Reset { from, to }),
            Some(Update::Entry { .. }) | None => None,
        })
    }

    fn poll_update(&mut self, context: &mut Context<'_>, is_annotated: bool) -> Poll<Option<Update>> {
        self.record_processed(false);
        loop {
            let item = match self.items.poll_recv(context) {
                Poll::Pending => return Poll::Pending,
                Poll::Ready(None) => return Poll::Ready(None),
                Poll::Ready(Some(item)) => item,
            };
            // The driver sets the flag before its final check for room, so no wake-up is lost.
            if self.capacity.stalled.load(Ordering::SeqCst) {
                self.capacity.freed.notify_one();
            }
            match item {
                Item::Delivery(delivery, annotations) => {
                    let epoch = delivery.epoch;
                    let seq = delivery.seq;
                    self.consumed.lock().received = Position { epoch, seq };
                    if is_annotated {
                        let annotations = annotations.map(|boxed| *boxed).unwrap_or_default();
                        let entry = Box::new(AnnotatedEntry::new(epoch, delivery.entry(), annotations));
                        let prev = delivery.prev;
                        return Poll::Ready(Some(Update::Entry { prev, entry }));
                    }
                    return Poll::Ready(Some(Update::Event(Event::Delivery(delivery))));
                }
                Item::Reset(from, to) => {
                    self.consumed.lock().received = to;
                    self.reset = Some((from, to));
                    return Poll::Ready(Some(Update::Event(Event::Reset { from, to })));
                }
                Item::Removed(from, to) => {
                    self.consumed.lock().received = to;
                    return Poll::Ready(Some(Update::Event(Event::Gone { from, to })));
                }
                Item::Skipped(skip) => {
                    self.consumed.lock().received = skip.to;
                    self.reset = Some((skip.from, skip.to));
                    return Poll::Ready(Some(Update::Skipped(*skip)));
                }
                Item::Ended(error) => {
                    self.ended = Some(error);
                    self.items.close();
                }
            }
        }
    }
}

impl Stream for Subscription {
    type Item = Delivery;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Delivery>> {
        self.get_mut().poll_delivery(context)
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        // If the queue drops this command, the driver notices the closed receiver at the next delivery.
        self.commands.call_detached(Command::Unsubscribe {
            key: (self.group.clone(), self.channel.clone()),
            id: self.id,
        });
        self.capacity.freed.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn position(seq: u64) -> Position {
        Position {
            epoch: Epoch(1),
            seq: Seq(seq),
        }
    }

    #[tokio::test]
    async fn a_gap_is_reported_without_waiting_for_the_next_entry() {
        let (sender, items) = mpsc::channel(1);
        let mut subscription = Subscription {
            id: 1,
            group: GroupId::new("town").unwrap(),
            channel: ChannelId::new("hall").unwrap(),
            number: ChannelNumber(1),
            start: position(0),
            start_reason: Start::Resumed,
            start_ts: Ts(0),
            head: Seq(0),
            items,
            audience: watch::Sender::default().subscribe(),
            consumed: Arc::default(),
            capacity: Arc::default(),
            progress: Arc::default(),
            commands: CallQueue::default(),
            reset: None,
            ended: None,
        };
        sender.send(Item::Reset(position(3), position(7))).await.unwrap();
        let event = subscription.recv_event().await;
        assert_eq!(
            event,
            Some(Event::Reset {
                from: position(3),
                to: position(7)
            })
        );
        assert_eq!(subscription.position(), position(7));
        assert_eq!(subscription.last_reset(), Some((position(3), position(7))));
        sender
            .send(Item::Removed(position(7), position(9)))
            .await
            .unwrap();
        let removed = Event::Gone {
            from: position(7),
            to: position(9),
        };
        assert_eq!(subscription.recv_event().await, Some(removed));
        assert_eq!(subscription.position(), position(9));
        assert_eq!(subscription.last_reset(), Some((position(3), position(7))));
    }
}
