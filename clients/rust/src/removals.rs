//! Reconciles open chats and the local store with removals that no delivery announces: hides on other devices, and retention.
//!
//! Both change the channel's row in the list of all channels (SPEC 5.7, 5.8). So one task per client follows that list, with a version of its
//! own. A changed row names the oldest entry, and is the cue to read the channel's hidden messages again. The version is the checkpoint in
//! the store: the next run checks only the channels that have changed since.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use throng_protocol::code::Class;
use throng_protocol::ids::{Position, Seq};
use throng_protocol::limits::LIST_ROWS_MAX;
use throng_protocol::message::{ListNews, ReadList, UNSENT};
use tokio::sync::{Notify, mpsc};
use tokio::time::{Instant, sleep_until};

use crate::client::Client;
use crate::driver::Key;
use crate::error::RequestError;
use crate::kept::noted;
use crate::session::State;

/// Rate limit for checks of channels that are stored but not open. A new message changes a row just as a hide does, so most checks find
/// nothing, and in the long run they must cost the cluster no more than reports of read positions do.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// Checks that may go out without a pause, as after a start.
const CHECK_BURST: u32 = 64;

/// The driver's notifications for the task.
#[derive(Debug, Default)]
pub(crate) struct Removals {
    is_followed: AtomicBool,
    pending: Mutex<Pending>,
    changed: Notify,
}

#[derive(Debug, Default)]
struct Pending {
    /// The list is to be read.
    list: bool,
    /// The oldest entries that list updates have named, of at most `LIST_ROWS_MAX` channels.
    oldest: BTreeMap<Key, Position>,
}

impl Removals {
    /// The list has changed, or may have while there was no service.
    pub(crate) fn note_changed(&self) {
        self.pending.lock().list = true;
        self.changed.notify_one();
    }

    /// A list update has come.
    pub(crate) fn note_news(&self, news: &ListNews) {
        if !self.is_followed.load(Ordering::SeqCst) {
            return;
        }
        for row in news.rows.iter().filter(|row| row.oldest > Seq(1)) {
            let mut pending = self.pending.lock();
            if pending.oldest.len() < LIST_ROWS_MAX {
                let oldest = Position {
                    epoch: row.epoch,
                    seq: row.oldest,
                };
                pending
                    .oldest
                    .insert((news.group.clone(), row.channel.clone()), oldest);
            } else {
                pending.list = true;
            }
            self.changed.notify_one();
        }
    }
}

impl Client {
    /// Starts the task, unless it runs. It ends with the client.
    pub(crate) fn follow_removals(&self) {
        if self.shared.removals.is_followed.swap(true, Ordering::SeqCst) {
            return;
        }
        let client = Self {
            // The client closes when the last sender of its controls is dropped, so this handle must not hold one.
            controls: mpsc::channel(1).0,
            is_internal: true,
            ..self.clone()
        };
        let mut state = self.state();
        tokio::spawn(async move {
            tokio::select! {
                biased;
                _ = state.wait_for(|state| matches!(state, State::Closed(_))) => {}
                () = Reconciler::new(client).run() => {}
            }
        });
    }
}

struct Reconciler {
    client: Client,
    /// The version of the last list, and the one that the store has as its checkpoint.
    version: Bytes,
    checkpoint: Bytes,
    /// The oldest entry that was applied last, by channel.
    oldest: BTreeMap<Key, Position>,
    /// Channels whose hidden messages are to be read, first in, first out, and the same as a set.
    queue: VecDeque<Key>,
    queued: BTreeSet<Key>,
    /// When the token bucket of the checks is full again.
    full_at: Instant,
}

impl Reconciler {
    fn new(client: Client) -> Self {
        // Without a checkpoint everything is checked.
        let stored = client
            .store
            .keeps_entries()
            .then(|| client.store.load_checkpoint());
        let version = Bytes::from(stored.and_then(Result::ok).unwrap_or_default());
        Self {
            client,
            checkpoint: version.clone(),
            version,
            oldest: BTreeMap::new(),
            queue: VecDeque::new(),
            queued: BTreeSet::new(),
            full_at: Instant::now(),
        }
    }

    async fn run(mut self) {
        loop {
            let pending = std::mem::take(&mut *self.client.shared.removals.pending.lock());
            for (key, oldest) in pending.oldest {
                self.apply_oldest(&key, oldest);
            }
            // It has been retried until its deadline. The next connection, or the return of the service, brings another attempt.
            if pending.list
                && let Err(error) = self.read_list().await
            {
                tracing::debug!(%error, "the list cannot be checked for removed messages");
            }
            self.save_checkpoint();
            let now = Instant::now();
            let wait = self
                .full_at
                .saturating_duration_since(now)
                .saturating_sub(CHECK_INTERVAL * CHECK_BURST);
            tokio::select! {
                () = self.client.shared.removals.changed.notified() => continue,
                () = sleep_until(now + wait), if !self.queue.is_empty() => {}
            }
            if let Some(key) = self.queue.pop_front() {
                self.queued.remove(&key);
                self.full_at = self.full_at.max(Instant::now()) + CHECK_INTERVAL;
                self.check(key).await;
            }
        }
    }

    /// Reads the rows that have changed. Open chats are checked at once, stored channels in their turn.
    async fn read_list(&mut self) -> Result<(), RequestError> {
        loop {
            let read = ReadList {
                request: UNSENT,
                version: self.version.clone(),
                live: true,
            };
            let list = self.client.ask(read).await?;
            for changed in list.groups {
                for row in changed.rows {
                    let key = (changed.group.clone(), row.channel);
                    self.apply_oldest(
                        &key,
                        Position {
                            epoch: row.epoch,
                            seq: row.oldest,
                        },
                    );
                    if self.client.followed(&key.0, &key.1).is_some() {
                        self.check(key).await;
                    } else if !self.queued.contains(&key)
                        && self.client.stored_epoch(&key.0, &key.1) == Some(row.epoch)
                    {
                        self.enqueue(key);
                    }
                }
            }
            self.version = list.version;
            if !list.more {
                return Ok(());
            }
        }
    }

    fn apply_oldest(&mut self, key: &Key, oldest: Position) {
        if self.oldest.len() >= LIST_ROWS_MAX {
            self.oldest.clear();
        }
        if oldest.seq > Seq(1) && self.oldest.insert(key.clone(), oldest) != Some(oldest) {
            self.client.keep_oldest(&key.0, &key.1, oldest);
        }
    }

    /// The queue has each channel once, so the store and the open chats bound it.
    fn enqueue(&mut self, key: Key) {
        if self.queued.insert(key.clone()) {
            self.queue.push_back(key);
        }
    }

    /// Reads the hidden messages of a channel. [`Client::hidden`] applies them to the store and the chat.
    async fn check(&mut self, key: Key) {
        let mut after = Some(Seq(0));
        while let Some(seq) = after {
            match self.client.hidden(&key.0, &key.1, seq).await {
                Ok(hidden) => after = hidden.seqs.last().copied().filter(|_| hidden.more),
                // An error without a code is the client's own, as when it closes: the checkpoint must not pass the channel.
                Err(error) if error.class == Class::Retryable || error.code.is_none() => {
                    return self.enqueue(key);
                }
                Err(error) => {
                    return tracing::debug!(%error, channel = %key.1, "hidden messages cannot be read");
                }
            }
        }
    }

    /// Stores the version once all its rows are checked.
    fn save_checkpoint(&mut self) {
        if self.queue.is_empty() && self.checkpoint != self.version && self.client.store.keeps_entries() {
            noted(self.client.store.save_checkpoint(&self.version));
            self.checkpoint = self.version.clone();
        }
    }
}
