//! What outlives a process: positions and sends without an answer, and for those who want it also entries and the list of channels.
//!
//! Calls come from the client's task and must be quick; an implementation on disk queues writes.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use parking_lot::Mutex;
use throng_protocol::channel_list::ChannelList;
use throng_protocol::ids::{ChannelId, ClientMessageId, Epoch, GroupId, Position, Seq, Ts};
use throng_protocol::message::Place;
use throng_protocol::session::client::Draft;
use throng_protocol::timeline::{Stale, Timeline};

use crate::client::Page;
use crate::unsent::UnsentMessage;

/// The store failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct StoreError(pub String);

/// A send without an answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredSend {
    /// The group.
    pub group: GroupId,
    /// The channel.
    pub channel: ChannelId,
    /// The message's key.
    pub client_message_id: ClientMessageId,
    /// When it first went out, server time; `None` if it never did.
    pub first_attempt_ms: Option<u64>,
    /// The message.
    pub draft: Draft,
}

/// What an earlier run left.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Stored {
    /// Sends without an answer, in the order they were given.
    pub sends: Vec<StoredSend>,
    /// The positions the application had consumed.
    pub positions: Vec<Place>,
}

/// Keeps what outlives a process.
pub trait LocalStore: Send + Sync + fmt::Debug + 'static {
    /// What an earlier run left.
    fn load(&self) -> Result<Stored, StoreError>;

    /// Keeps a send, or its first attempt. A send is refused if this fails.
    fn save_send(&self, send: &StoredSend) -> Result<(), StoreError>;

    /// Persists a message before it is sent, and again with the time of its first attempt. If the first call fails, the
    /// send fails.
    ///
    /// The client calls this instead of [`Self::save_send`], to which the default forwards. Override it together with
    /// [`Self::load_unsent`] to support message options that a [`StoredSend`] cannot hold.
    fn save_unsent(&self, message: &UnsentMessage) -> Result<(), StoreError> {
        self.save_send(&message.clone().into())
    }

    /// Loads the unacknowledged messages, in the order in which they were first saved. Defaults to those of
    /// [`Self::load`].
    fn load_unsent(&self) -> Result<Vec<UnsentMessage>, StoreError> {
        Ok(self.load()?.sends.into_iter().map(Into::into).collect())
    }

    /// A send has been answered.
    fn remove_send(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        id: ClientMessageId,
    ) -> Result<(), StoreError>;

    /// The application has consumed everything up to here. Comes about once a second and at the
    /// close: after a crash the last second is delivered again.
    fn save_position(&self, place: &Place) -> Result<(), StoreError>;

    /// The same, and it is kept when this returns: where a subscription begins, and where it is when the client closes or goes to the
    /// background. The process may be killed the next moment.
    fn save_position_at_once(&self, place: &Place) -> Result<(), StoreError> {
        self.save_position(place)
    }

    /// How long a message may wait for its answer, also without a network: `None` for no longer than any other request.
    fn sends_wait(&self) -> Option<Duration> {
        None
    }

    /// Whether the store keeps entries and the list of channels. The methods below are only called if it does.
    fn keeps_entries(&self) -> bool {
        false
    }

    /// Keeps a page of a channel: one that was asked for, or what was delivered. One without entries says which are gone, by its
    /// `oldest`.
    fn save_page(&self, group: &GroupId, channel: &ChannelId, page: Page) -> Result<(), StoreError> {
        let _ = (group, channel, page);
        Ok(())
    }

    /// Keeps the changed messages of a stretch: all of them, as they were when the log ended at the page's `head`.
    fn save_changes(
        &self,
        group: &GroupId,
        channel: &ChannelId,
        stale: Stale,
        page: Page,
    ) -> Result<(), StoreError> {
        let _ = (group, channel, stale, page);
        Ok(())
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

    /// Puts what is kept of a channel into a timeline: up to 300 entries before one, or the last ones for 0.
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

    /// Stores an opaque checkpoint, after everything that was saved before: hides and retention up to there have been applied to the
    /// store. Without one, each start checks all stored channels.
    fn save_checkpoint(&self, checkpoint: &[u8]) -> Result<(), StoreError> {
        let _ = checkpoint;
        Ok(())
    }

    /// The last checkpoint; empty if there is none.
    fn load_checkpoint(&self) -> Result<Vec<u8>, StoreError> {
        Ok(Vec::new())
    }

    /// Keeps the list of channels, in place of the one before.
    fn save_list(&self, list: &ChannelList) -> Result<(), StoreError> {
        let _ = list;
        Ok(())
    }

    /// The list that was kept last; an empty one if there is none.
    fn load_list(&self) -> Result<ChannelList, StoreError> {
        Ok(ChannelList::default())
    }
}

/// A store that lasts as long as its process; share it between clients to hand over.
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
    fn load(&self) -> Result<Stored, StoreError> {
        let stored = self.stored.lock();
        let positions = stored.positions.iter();
        Ok(Stored {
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
            Some(present) => *present = message.clone(),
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
}
