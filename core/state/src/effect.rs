//! The side effects that a state machine can request, as one enum.

use bytes::Bytes;
use throng_protocol::cluster::AffectedMembers;
use throng_protocol::cluster::inbox::InboxUpdate;
use throng_protocol::ids::{AppId, ChannelId, ChannelNumber, Epoch, GroupId, Seq};
use throng_protocol::model::ClusterVersion;

pub use crate::reply::Outgoing;

use crate::keys::Key;
use crate::record::Record;
use crate::reply::Reply;

/// An output of `apply`, which the caller carries out. Tests assert on these lists.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// Write a record.
    Put {
        /// The record's key inside the shard.
        key: Key,
        /// The encoded record, beginning with its version byte.
        value: Bytes,
    },
    /// Remove a record; it may be absent.
    Delete {
        /// The record's key inside the shard.
        key: Key,
    },
    /// The encoded [`Reply`] to the proposer; exactly one per command. Every replica computes it, but only the proposer uses it.
    Reply(Bytes),
    /// Wakes a channel's feeds: its log has grown to `head`, or was opened, trimmed by retention or deleted.
    Advanced {
        channel: ChannelNumber,
        /// The last entry of the log.
        head: Seq,
    },
    /// A group has a new fence, which the feeds of its channels must deliver.
    Fenced { app: AppId, group: GroupId },
    /// The channel lists of some of a group's members are outdated, for example by a change of access.
    Listed {
        app: AppId,
        group: GroupId,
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
    /// A message was marked as having unpublished annotations; the leader publishes them.
    Unpublished,
}

/// A change of members' channel lists, other than new entries in their channels.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ListChange {
    /// Affects the users who match one of these [marks](throng_protocol::cluster::UpdateTarget::hash_users): hashes that each identify a
    /// set of users.
    For(Vec<u64>),
    /// May affect every member, each in a different way.
    ForAll,
    /// A public channel was deleted; its log had this epoch.
    Gone(ChannelId, Epoch),
    /// A change on a management shard.
    Managed(AffectedMembers),
}

/// Collects the effects of one command. Handlers return their reply instead of adding it, so that there is exactly one.
#[derive(Debug)]
pub(crate) struct Effects {
    level: ClusterVersion,
    effects: Vec<Effect>,
}

impl Effects {
    /// The effects of a plain message.
    pub(crate) const PER_MESSAGE: usize = 6;

    /// An empty list for a shard at cluster version `level`.
    pub(crate) fn at(level: ClusterVersion) -> Self {
        Self {
            level,
            effects: Vec::with_capacity(Self::PER_MESSAGE + 2),
        }
    }

    /// The shard's cluster version.
    pub(crate) fn level(&self) -> ClusterVersion {
        self.level
    }

    /// Writes a record.
    pub(crate) fn put(&mut self, key: impl AsRef<[u8]>, record: &impl Record) {
        self.effects.push(Effect::Put {
            key: Key::from(key.as_ref()),
            value: record.encode(self.level),
        });
    }

    /// Removes a record.
    pub(crate) fn delete(&mut self, key: impl AsRef<[u8]>) {
        self.effects.push(Effect::Delete {
            key: Key::from(key.as_ref()),
        });
    }

    /// Records a change of members' channel lists. Does nothing at cluster version 1, which has no lists.
    pub(crate) fn list_changed(&mut self, app: &AppId, group: &GroupId, change: ListChange) {
        if self.level.tracks_lists() {
            self.effects.push(Effect::Listed {
                app: app.clone(),
                group: group.clone(),
                change,
            });
        }
    }

    /// Records whose lists a command of a management shard affects.
    pub(crate) fn mark_affected(&mut self, app: &AppId, group: &GroupId, affected: AffectedMembers) {
        self.list_changed(app, group, ListChange::Managed(affected));
    }

    /// Adds an effect for which there is no other method.
    pub(crate) fn push(&mut self, effect: Effect) {
        debug_assert!(
            !matches!(effect, Effect::Reply(_)),
            "only `finish` adds the reply"
        );
        self.effects.push(effect);
    }

    /// Appends the effects of another list.
    pub(crate) fn extend(&mut self, other: Self) {
        self.effects.extend(other.effects);
    }

    pub(crate) fn reserve(&mut self, additional: usize) {
        self.effects.reserve(additional);
    }

    /// Discards the effects after the first `count`.
    pub(crate) fn truncate(&mut self, count: usize) {
        self.effects.truncate(count);
    }

    /// The effects so far.
    pub(crate) fn as_slice(&self) -> &[Effect] {
        &self.effects
    }

    /// The effects without a reply, for handlers within a batch and for disaster recovery.
    pub(crate) fn into_changes(self) -> Vec<Effect> {
        self.effects
    }

    /// Appends the reply, and returns all effects.
    pub(crate) fn finish(mut self, reply: &Reply) -> Vec<Effect> {
        debug_assert!(
            self.effects.is_empty() || !is_refusal(reply),
            "a refused command has effects: {reply:?}"
        );
        self.effects.push(Effect::Reply(reply.encode()));
        self.effects
    }

    /// [`Self::finish`] for a batch.
    pub(crate) fn finish_all(mut self, replies: &[Reply]) -> Vec<Effect> {
        self.effects.push(Effect::Reply(Reply::encode_all(replies)));
        self.effects
    }
}

/// Whether a reply rejects its command.
fn is_refusal(reply: &Reply) -> bool {
    matches!(
        reply,
        Reply::Refused { .. } | Reply::GrantStale | Reply::NoAccess | Reply::OutOfOrder { .. }
    )
}
