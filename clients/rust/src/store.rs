//! Local persistence: unacknowledged messages and subscription positions, and optionally entries, the channel list and profiles.
//!
//! The client's task calls the store, so calls must not block for long; a disk-backed store queues its writes.

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use throng_protocol::channel_list::ChannelList;
use throng_protocol::ids::{ChannelId, ClientMessageId, Epoch, GroupId, Position, Seq, Ts, UserId};
use throng_protocol::message::Place;
use throng_protocol::session::client::Draft;
use throng_protocol::timeline::{StaleRange, Timeline};

use crate::client::Page;
use crate::offline_cache::log_write_error;
use crate::pages::AnnotatedPage;
use crate::unsent::UnsentMessage;

/// A [`LocalStore`] operation has failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct StoreError(pub String);

/// An unacknowledged message whose options fit into a [`Draft`]. [`UnsentMessage`] is the general form.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredSend {
    /// The destination group.
    pub group: GroupId,
    /// The destination channel.
    pub channel: ChannelId,
    /// The idempotency key.
    pub client_message_id: ClientMessageId,
    /// The time of the first attempt in Unix milliseconds, by the cluster's clock; `None` before that attempt.
    pub first_attempt_ms: Option<u64>,
    /// The body and its options.
    pub draft: Draft,
}

/// The state that an earlier run has persisted.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PersistedState {
    /// The unacknowledged messages, in send order.
    pub sends: Vec<StoredSend>,
    /// The subscription positions that the application had consumed.
    pub positions: Vec<Place>,
}

/// Persists a client's state across restarts.
pub trait LocalStore: Send + Sync + fmt::Debug + 'static {
    /// Loads the state of the previous run.
    fn load(&self) -> Result<PersistedState, StoreError>;

    /// Persists a message, or updates it with the time of its first attempt. Called by the default
    /// [`Self::save_unsent`].
    fn save_send(&self, send: &StoredSend) -> Result<(), StoreError>;

    /// Persists a message before it is sent, and again with the time of its first attempt. If the first call fails, the
    /// send fails.
    ///
    /// The client calls this instead of [`Self::save_send`], to which the default forwards. Override it together with
    /// [`Self::load_unsent`] to support the options that a [`StoredSend`] cannot hold: the default refuses a reply,
    /// and a message with a push text or `silent`.
    fn save_unsent(&self, message: &UnsentMessage) -> Result<(), StoreError> {
        if message.exceeds_stored_send() {
            let text = "`enqueue`, a reply, a push text or `silent` needs a store that implements `LocalStore::save_unsent`";
            return Err(StoreError(text.to_owned()));
        }
        self.save_send(&message.clone().into())
    }

    /// Loads the unacknowledged messages, in the order in which they were first saved. Defaults to those of
    /// [`Self::load`].
    fn load_unsent(&self) -> Result<Vec<UnsentMessage>, StoreError> {
        Ok(self.load()?.sends.into_iter().map(Into::into).collect())
    }

    /// Removes a message that was acknowledged or cancelled, or one of `send` that has failed.
    fn remove_send(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        id: ClientMessageId,
    ) -> Result<(), StoreError>;

    /// Records that the application has consumed a channel up to `place`. Called about once a second and on close, so a
    /// crash redelivers up to a second of entries.
    fn save_position(&self, place: &Place) -> Result<(), StoreError>;

    /// Like [`Self::save_position`], but the position must be written before the call returns, because the process may
    /// be killed at once. Called when a subscription starts, and when the client closes or moves to the background.
    fn save_position_at_once(&self, place: &Place) -> Result<(), StoreError> {
        self.save_position(place)
    }

    /// How long a message is retried, including time offline; `None` uses the client's `request_deadline` for `send`,
    /// and 30 days for `enqueue`.
    fn sends_wait(&self) -> Option<Duration> {
        None
    }

    /// The user whose data this is. A token of anybody else closes the client before it sends anything.
    fn owner(&self) -> Option<&UserId> {
        None
    }

    /// A client has started or returned to the foreground, so the store may keep its file open. The client follows each
    /// call with one of [`Self::suspend`]. The calls of two clients may overlap, so a store counts them.
    fn resume(&self) {}

    /// A client is suspended or closed, and the process may be frozen: finishes the queued writes and releases all files
    /// and locks. Until [`Self::resume`], an operation may hold them only for its own duration.
    fn suspend(&self) -> Result<(), StoreError> {
        Ok(())
    }

    /// Deletes everything, including [`Self::files_dir`]. Late writes of a closed client must not bring it back.
    fn erase(&self) -> Result<(), StoreError> {
        Ok(())
    }

    /// Like [`Self::erase`], for [`Client::sign_out`](crate::Client::sign_out): leaves an empty file in place of the store's
    /// own, because an application may go on to delete it, or to start another client on it.
    fn clear(&self) -> Result<(), StoreError> {
        self.erase()
    }

    /// The directory for the outbox's copies of attachments, which need not exist yet. The client deletes the files in it
    /// that no message needs.
    fn files_dir(&self) -> Option<&Path> {
        None
    }

    /// Creates [`Self::files_dir`] if it is missing. Fails after [`Self::erase`].
    fn create_files_dir(&self) -> Result<(), StoreError> {
        Ok(())
    }

    /// Whether the store also caches entries, the channel list and profiles. The methods below are needed only if it does.
    fn keeps_entries(&self) -> bool {
        false
    }

    /// Caches a page of a channel, from history or from deliveries. A page without entries reports retention through
    /// its `oldest`. In the pages of a chat, an edit that a later one has superseded may have the kind of a publication.
    fn save_page(&self, group: &GroupId, channel: &ChannelId, page: Page) -> Result<(), StoreError> {
        let _ = (group, channel, page);
        Ok(())
    }

    /// Caches all changed messages of a range, in their state as of the page's `head`.
    fn save_changes(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        stale: StaleRange,
        page: Page,
    ) -> Result<(), StoreError> {
        let _ = (group, channel, stale, page);
        Ok(())
    }

    /// Caches a page with its annotations or, with `stale`, the changed messages of that range.
    ///
    /// The default drops the annotations and calls [`Self::save_page`] or [`Self::save_changes`]; a chat then fetches the changed
    /// messages again whenever it loads them. A store that keeps them fills timelines with [`Timeline::page_annotated`].
    fn save_annotated(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        stale: Option<StaleRange>,
        page: AnnotatedPage,
    ) -> Result<(), StoreError> {
        match stale {
            Some(stale) => self.save_changes(group, channel, stale, page.page),
            None => self.save_page(group, channel, page.page),
        }
    }

    /// Records the messages that the user has hidden, and erases their content.
    fn save_hidden(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        epoch: Epoch,
        seqs: &[Seq],
    ) -> Result<(), StoreError> {
        let _ = (group, channel, epoch, seqs);
        Ok(())
    }

    /// Fills a timeline from the cache: up to 300 entries before `before`, or the newest ones for 0.
    fn fill(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        timeline: &mut Timeline,
        before: Seq,
    ) -> Result<(), StoreError> {
        let _ = (group, channel, timeline, before);
        Ok(())
    }

    /// The epoch of the stored entries of a channel; `None` if there are none.
    fn epoch(&self, group: &GroupId, channel: &ChannelId) -> Result<Option<Epoch>, StoreError> {
        let mut timeline = Timeline::default();
        self.fill(group, channel, &mut timeline, Seq(0))?;
        Ok(timeline.last().map(|last| last.epoch))
    }

    /// Stores an opaque checkpoint, ordered after all earlier writes: hides and retention up to it have been applied to
    /// the store. Without a checkpoint, each start checks all stored channels.
    fn save_checkpoint(&self, checkpoint: &[u8]) -> Result<(), StoreError> {
        let _ = checkpoint;
        Ok(())
    }

    /// The last checkpoint; empty if there is none.
    fn load_checkpoint(&self) -> Result<Vec<u8>, StoreError> {
        Ok(Vec::new())
    }

    /// Replaces the cached channel list.
    fn save_list(&self, list: &ChannelList) -> Result<(), StoreError> {
        let _ = list;
        Ok(())
    }

    /// Loads the cached channel list; empty if there is none.
    fn load_list(&self) -> Result<ChannelList, StoreError> {
        Ok(ChannelList::default())
    }

    /// Caches profiles as opaque keys and values; `None` deletes a key. The store bounds their number.
    fn save_profiles(&self, profiles: Vec<(String, Option<String>)>) -> Result<(), StoreError> {
        let _ = profiles;
        Ok(())
    }

    /// Loads the value of each key, in order. Missing items count as `None`.
    fn load_profiles(&self, keys: &[String]) -> Result<Vec<Option<String>>, StoreError> {
        let _ = keys;
        Ok(Vec::new())
    }
}

/// Keeps a store resumed until it is dropped.
#[derive(Debug)]
pub(crate) struct StoreLease(Arc<dyn LocalStore>);

impl StoreLease {
    pub(crate) fn new(store: &Arc<dyn LocalStore>) -> Self {
        store.resume();
        Self(Arc::clone(store))
    }
}

impl Drop for StoreLease {
    fn drop(&mut self) {
        log_write_error(self.0.suspend());
    }
}

/// An in-memory store. Pass it from one client to the next to hand over state within a process.
#[derive(Debug, Default)]
pub struct MemoryStore {
    stored: Mutex<Memory>,
}

#[derive(Debug, Default)]
struct Memory {
    sends: Vec<UnsentMessage>,
    positions: BTreeMap<(GroupId, ChannelId), Position>,
}

impl LocalStore for MemoryStore {
    fn load(&self) -> Result<PersistedState, StoreError> {
        let stored = self.stored.lock();
        let positions = stored.positions.iter();
        Ok(PersistedState {
            sends: stored.sends.iter().cloned().map(Into::into).collect(),
            positions: positions
                .map(|((group, channel), position)| Place {
                    group: group.clone(),
                    channel: channel.clone(),
                    position: *position,
                    ts: Ts(0),
                })
                .collect(),
        })
    }

    fn save_send(&self, send: &StoredSend) -> Result<(), StoreError> {
        self.save_unsent(&send.clone().into())
    }

    fn save_unsent(&self, message: &UnsentMessage) -> Result<(), StoreError> {
        let mut stored = self.stored.lock();
        let key = (message.id(), message.channel(), message.group());
        let same = |other: &&mut UnsentMessage| (other.id(), other.channel(), other.group()) == key;
        match stored.sends.iter_mut().find(same) {
            Some(existing) => *existing = message.clone(),
            None => stored.sends.push(message.clone()),
        }
        Ok(())
    }

    fn load_unsent(&self) -> Result<Vec<UnsentMessage>, StoreError> {
        Ok(self.stored.lock().sends.clone())
    }

    fn remove_send(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        id: ClientMessageId,
    ) -> Result<(), StoreError> {
        self.stored
            .lock()
            .sends
            .retain(|send| (send.id(), send.channel(), send.group()) != (id, channel, group));
        Ok(())
    }

    fn save_position(&self, place: &Place) -> Result<(), StoreError> {
        let key = (place.group.clone(), place.channel.clone());
        self.stored.lock().positions.insert(key, place.position);
        Ok(())
    }

    fn erase(&self) -> Result<(), StoreError> {
        *self.stored.lock() = Memory::default();
        Ok(())
    }
}
