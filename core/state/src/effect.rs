//! The side effects that a state machine can request, as one enum.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::Affected;
use throng_protocol::cluster::inbox::InboxUpdate;
use throng_protocol::ids::{AppId, ChannelId, ChannelNumber, Epoch, GroupId, Seq, ShardId};
use throng_protocol::model::Level;

use crate::keys::Key;
use crate::record::Record;
use crate::reply::Reply;

/// What must be done after a command was applied. Tests assert these lists.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// Write a record.
    Put {
        /// The record's key inside the shard.
        key: Key,
        /// The record, its version byte first.
        value: Bytes,
    },
    /// Remove a record; it may be absent.
    Delete {
        /// The record's key inside the shard.
        key: Key,
    },
    /// Answer whoever proposed the command; exactly one per command. Every replica produces it,
    /// the one that proposed uses it. Encoded as a `Reply`, see the `reply` module.
    Reply(Bytes),
    /// A channel's log grew; feeds of it can be read up to `head`.
    Advanced {
        /// The channel.
        channel: ChannelNumber,
        /// Its last entry.
        head: Seq,
    },
    /// A group has a new fence; feeds of its channels must tell it.
    Fenced {
        /// The app.
        app: AppId,
        /// The group.
        group: GroupId,
    },
    /// Which channels of a group there are has changed, or who gets into them.
    Listed {
        /// The app.
        app: AppId,
        /// The group.
        group: GroupId,
        /// For whom, and how.
        change: ListChange,
    },
    /// An outbox record was added; the leader sends it until it is acknowledged.
    Outbox(Outgoing),
    /// Inboxes have changed; the leader sends that to the edges of their users.
    Inbox(Box<InboxUpdate>),
    /// A journal record was added; the leader sends its inbox references.
    Journaled,
    /// Compute a [digest](crate::digest) of the state as of this command.
    Digest,
}

/// What changes in the lists of a group's members apart from what comes to channels that they are in.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ListChange {
    /// Something for whoever has one of these [marks](throng_protocol::cluster::Whom::mark).
    For(Vec<u64>),
    /// Something that may be another for each.
    ForAll,
    /// A public channel is gone, with the log of this epoch.
    Gone(ChannelId, Epoch),
    /// A change on a management shard.
    Managed(Affected),
}

/// One outbox record: what this shard must tell another.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outgoing {
    /// The number of the record in this shard's outbox to `target`: dense per target, from 1.
    pub number: u64,
    /// The shard it is for.
    pub target: ShardId,
}

/// The effects of one command, as its handler collects them. Handlers return their reply, so that
/// there is exactly one.
#[derive(Debug)]
pub(crate) struct Effects {
    level: Level,
    effects: Vec<Effect>,
}

impl Effects {
    /// None yet, of a command to a shard of a level.
    pub(crate) fn at(level: Level) -> Self {
        Self {
            level,
            // A message has six.
            effects: Vec::with_capacity(8),
        }
    }

    /// The level of the shard.
    pub(crate) fn level(&self) -> Level {
        self.level
    }

    /// Writes a record.
    pub(crate) fn put(&mut self, key: impl AsRef<[u8]>, record: &impl Record) {
        self.effects.push(Effect::Put {
            key: Key::from_slice(key.as_ref()),
            value: record.encode(self.level),
        });
    }

    /// Removes a record.
    pub(crate) fn delete(&mut self, key: impl AsRef<[u8]>) {
        self.effects.push(Effect::Delete {
            key: Key::from_slice(key.as_ref()),
        });
    }

    /// Says what changes in the lists of a group's members. On the first level nobody has lists.
    pub(crate) fn listed(&mut self, app: &AppId, group: &GroupId, change: ListChange) {
        if self.level.tracks_lists() {
            self.effects.push(Effect::Listed {
                app: app.clone(),
                group: group.clone(),
                change,
            });
        }
    }

    /// Records whose lists a command of a management shard affects.
    pub(crate) fn affects(&mut self, app: &AppId, group: &GroupId, affected: Affected) {
        self.listed(app, group, ListChange::Managed(affected));
    }

    /// Asks for anything else.
    pub(crate) fn push(&mut self, effect: Effect) {
        self.effects.push(effect);
    }

    /// The effects so far.
    pub(crate) fn as_slice(&self) -> &[Effect] {
        &self.effects
    }

    /// The list without a reply, for what is no command.
    pub(crate) fn into_changes(self) -> Vec<Effect> {
        self.effects
    }

    /// The complete list.
    pub(crate) fn finish(mut self, reply: &Reply) -> Vec<Effect> {
        self.effects.push(Effect::Reply(reply.encode()));
        self.effects
    }
}
