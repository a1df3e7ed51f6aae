//! Publishes the inbox changes of a session replica to its presence lanes.
//!
//! They come from the apply path, so they are in commit order and do not depend on the request that proposed them. The entries of a
//! batch bypass the Raft log: the leader stages them here, and attaches them when the batch is applied.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use throng_protocol::cluster::inbox::{InboxUpdate, JournalPosition, LiveEntries};
use throng_protocol::ids::{ChannelNumber, ShardId};
use tokio::sync::Notify;

use crate::limits::{INBOX_QUEUE_BYTES_MAX, INBOX_ROW_BYTES};

type Entries = BTreeMap<ChannelNumber, LiveEntries>;

/// The publisher of one replica.
#[derive(Debug, Default)]
pub(crate) struct InboxUpdates {
    /// The end and the entries of each message shard's batch in flight.
    staged: Mutex<BTreeMap<ShardId, (JournalPosition, Entries)>>,
    subscribers: Mutex<Vec<Weak<Subscription>>>,
}

/// The queue of one lane. All lanes share the memory of the updates.
#[derive(Debug, Default)]
pub(crate) struct Subscription {
    queue: Mutex<Queue>,
    notify: Notify,
}

#[derive(Debug, Default)]
struct Queue {
    updates: VecDeque<(Arc<InboxUpdate>, usize)>,
    bytes: usize,
    /// Updates after the queued ones were dropped.
    lagged: bool,
}

/// Updates were dropped: the subscriber must read the current versions.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Lagged;

impl InboxUpdates {
    /// Queues all later updates, until the subscription is dropped.
    pub fn subscribe(&self) -> Arc<Subscription> {
        let subscription = Arc::<Subscription>::default();
        let mut subscribers = self.subscribers.lock();
        subscribers.retain(|subscriber| subscriber.strong_count() > 0);
        subscribers.push(Arc::downgrade(&subscription));
        subscription
    }

    /// Keeps the entries of a batch until the next batch of its source is staged or applied.
    pub fn stage(&self, source: ShardId, to: JournalPosition, entries: Entries) {
        self.staged.lock().insert(source, (to, entries));
    }

    pub(super) fn publish(&self, mut update: InboxUpdate) {
        for (number, entries) in self.take_staged(&update).unwrap_or_default() {
            if let Some((_, live)) = update.channels.get_mut(&number) {
                *live = entries;
            }
        }
        let entries = update.channels.values().flat_map(|(_, live)| &live.entries);
        let rows = update.users.iter().map(|user| user.rows.len() * INBOX_ROW_BYTES);
        let bytes: usize = entries.map(|(entry, _)| entry.size()).chain(rows).sum();
        let update = Arc::new(update);
        self.for_each_queue(|queue| {
            queue.lagged |= queue.bytes >= INBOX_QUEUE_BYTES_MAX;
            if !queue.lagged {
                queue.bytes += bytes;
                queue.updates.push_back((Arc::clone(&update), bytes));
            }
        });
    }

    /// A snapshot has replaced the state.
    pub(super) fn reset(&self) {
        self.staged.lock().clear();
        self.for_each_queue(|queue| queue.lagged = true);
    }

    fn take_staged(&self, update: &InboxUpdate) -> Option<Entries> {
        let source = update.channels.values().next()?.0.shard;
        let applied = update.watermarks.get(&source)?;
        let (to, entries) = self.staged.lock().remove(&source)?;
        (to == *applied).then_some(entries)
    }

    fn for_each_queue(&self, change: impl Fn(&mut Queue)) {
        for subscriber in self.subscribers.lock().iter().filter_map(Weak::upgrade) {
            change(&mut subscriber.queue.lock());
            subscriber.notify.notify_one();
        }
    }
}

impl Subscription {
    /// Waits for the next update. Cancel-safe.
    pub async fn next(&self) -> Result<Arc<InboxUpdate>, Lagged> {
        loop {
            {
                let mut queue = self.queue.lock();
                if let Some((update, bytes)) = queue.updates.pop_front() {
                    queue.bytes -= bytes;
                    return Ok(update);
                }
                if std::mem::take(&mut queue.lagged) {
                    return Err(Lagged);
                }
            }
            self.notify.notified().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use throng_protocol::cluster::inbox::{InboxChannel, RowUpdate};
    use throng_protocol::ids::{ChannelId, Epoch, GroupId, Seq, UserNumber};

    use super::*;

    const SOURCE: ShardId = ShardId(101);
    const CHANNEL: ChannelNumber = ChannelNumber(7);

    fn position(index: u64) -> JournalPosition {
        JournalPosition { index, channel: 0 }
    }

    fn update(index: u64, rows: usize) -> InboxUpdate {
        let channel = InboxChannel {
            group: GroupId::new("team").unwrap(),
            name: ChannelId::new("chat").unwrap(),
            number: CHANNEL,
            shard: SOURCE,
            epoch: Epoch(1),
        };
        let row = RowUpdate {
            channel: CHANNEL,
            reference: None,
            is_new: false,
        };
        let mut update = InboxUpdate::hints([(UserNumber(1), index)]);
        update.users[0].rows = vec![row; rows];
        update.watermarks.insert(SOURCE, position(index));
        update.channels.insert(CHANNEL, (channel, LiveEntries::default()));
        update
    }

    fn versions(subscription: &Subscription) -> Vec<Result<u64, Lagged>> {
        let queued = std::iter::from_fn(|| subscription.next().now_or_never());
        queued.map(|update| Ok(update?.users[0].version)).collect()
    }

    #[test]
    fn an_overflow_or_a_snapshot_is_reported_after_the_queued_updates() {
        let updates = InboxUpdates::default();
        let (slow, fast) = (updates.subscribe(), updates.subscribe());
        for index in 1..=4 {
            updates.publish(update(index, INBOX_QUEUE_BYTES_MAX / INBOX_ROW_BYTES / 2));
            assert_eq!(versions(&fast), [Ok(index)]);
        }
        assert_eq!(versions(&slow), [Ok(1), Ok(2), Err(Lagged)]);
        updates.publish(update(5, 1));
        updates.reset();
        assert_eq!(versions(&slow), [Ok(5), Err(Lagged)]);
    }

    #[test]
    fn staged_entries_accompany_only_their_own_batch() {
        let updates = InboxUpdates::default();
        let subscription = updates.subscribe();
        for (staged, applied, through) in [(1, 1, Seq(9)), (3, 2, Seq(0))] {
            let live = LiveEntries {
                through: Seq(9),
                ..LiveEntries::default()
            };
            updates.stage(SOURCE, position(staged), [(CHANNEL, live)].into());
            updates.publish(update(applied, 1));
            let published = subscription.next().now_or_never().unwrap().unwrap();
            assert_eq!(published.channels[&CHANNEL].1.through, through);
        }
        assert!(updates.staged.lock().is_empty());
    }
}
