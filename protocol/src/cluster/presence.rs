//! Presence: the messages between an edge and the leader of a session shard about online users.
//!
//! Each lane serves one shard and ends when the node loses leadership. The edge then opens a lane to the new
//! leader and resends its full state, so nothing needs to be persisted.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::{FedSignal, ReadUpTo};
use crate::model::ids::{AppId, ChannelId, EdgeId, GroupId, Region, ShardId, UserNumber};

/// The kind of a lane that carries [`PresenceRequest`]s one way and [`PresenceEvent`]s the other, one per frame.
pub const PRESENCE_LANE: u8 = 3;

/// The text of the refusal of presence for clients below cluster version 3.
pub const PRESENCE_UNSUPPORTED: &str =
    "presence needs cluster version 3; upgrade all nodes, then run `throng ctl upgrade finish`";

/// How often a node says over a lane that it leads the shard still. A few bytes, and what bounds how long users cannot be
/// signalled to after their shard's leader has died.
pub const PRESENCE_BEAT: Duration = Duration::from_millis(500);

/// Since which version of the cluster wire an edge says where it is. A node of an older one ends the lane at it.
pub const EDGE_PLACE_SINCE: u16 = 9;

/// The first version of the cluster wire with activity reports and sign-outs.
pub const SIGN_OUTS_SINCE: u16 = 11;

/// The first version of the cluster wire with [`PresenceEvent::Rows`].
pub const ROW_CHANGES_SINCE: u16 = 11;

/// Most bytes of an address: the longest name of a host, and its port.
pub const ADDRESS_BYTES_MAX: usize = 261;

/// Where an edge is, as its configuration says.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EdgePlace {
    /// Its region; `None` if it was given none.
    pub region: Option<Region>,
    /// Where clients reach it, at most [`ADDRESS_BYTES_MAX`] bytes; `None` if its configuration does not say it.
    pub address: Option<String>,
}

/// An edge at which a user is online.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OnlineAt {
    /// The edge.
    pub edge: EdgeId,
    /// Where it is; `None` for an edge of an older version, which does not say it.
    pub place: Option<EdgePlace>,
}

/// Up to where a user has read a channel on one device, for the others.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeviceRead {
    /// The user.
    pub user: UserNumber,
    /// The group.
    pub group: GroupId,
    /// The channel.
    pub channel: ChannelId,
    /// Up to where.
    pub read: ReadUpTo,
}

/// A committed change of one row in a user's channel list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RowChange {
    /// The user.
    pub user: UserNumber,
    /// The channel, with its group.
    pub channel: (GroupId, ChannelId),
    /// The stored read position after a report; `None` for a draft, a pin or hiding.
    pub read: Option<ReadUpTo>,
}

/// Most [`DeviceRead`]s that wait for a lane, some 100 bytes each. Devices hear of further ones when they are stored, a second later.
pub const DEVICE_READS_MAX: usize = 10_000;

/// Most [`DeviceRead`]s or [`RowChange`]s in one frame of a lane.
pub const DEVICE_READS_PER_FRAME: usize = 500;

/// What has been read on devices and is to be told to others: the last place of each user and channel.
#[derive(Debug, Default)]
pub struct DeviceReads(BTreeMap<(UserNumber, GroupId, ChannelId), ReadUpTo>);

impl DeviceReads {
    /// Takes one over; whether there was room.
    pub fn push(&mut self, told: DeviceRead) -> bool {
        let key = (told.user, told.group, told.channel);
        let has_room = self.0.len() < DEVICE_READS_MAX || self.0.contains_key(&key);
        if has_room {
            self.0.insert(key, told.read);
        }
        has_room
    }

    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// All of them; none is left.
    pub fn take(&mut self) -> Vec<DeviceRead> {
        let all = std::mem::take(&mut self.0).into_iter();
        let told = |((user, group, channel), read)| DeviceRead {
            user,
            group,
            channel,
            read,
        };
        all.map(told).collect()
    }
}

/// What an edge says of its users.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum PresenceRequest {
    /// Which session shard the lane is about. The first request, and none of the others.
    Open {
        /// The shard.
        shard: ShardId,
    },
    /// These users of the shard have sessions here.
    Online {
        /// Their numbers. Those that were said to be online already stay so.
        users: Vec<UserNumber>,
    },
    /// These have none any more.
    Offline {
        /// Their numbers.
        users: Vec<UserNumber>,
    },
    /// Where the edge is. Only to nodes that speak [`EDGE_PLACE_SINCE`].
    At(EdgePlace),
    /// What users have read here, for their devices at other edges. Only to nodes that speak [`EDGE_PLACE_SINCE`].
    Read(Vec<DeviceRead>),
    /// Online users who now have an active session here, and users who have none any more. A user is idle until reported, and
    /// again after `Offline`. Only to nodes that speak [`SIGN_OUTS_SINCE`].
    Activity {
        /// The users who have become active.
        active: Vec<UserNumber>,
        /// The users who have become idle.
        idle: Vec<UserNumber>,
    },
}

/// What a node has for users of an edge.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum PresenceEvent {
    /// The node leads the shard and listens. The first event.
    Opened,
    /// It leads the shard still: said every [`PRESENCE_BEAT`], since a node that has died says nothing.
    Leading,
    /// A signal to some of the users.
    Signal {
        /// The group it was sent in.
        group: GroupId,
        /// Those of them whom it is for.
        users: Vec<UserNumber>,
        /// The signal; its content names nobody.
        signal: Box<FedSignal>,
    },
    /// Something in the lists of these users has changed. Only to edges that have said where they are.
    Listed(Vec<UserNumber>),
    /// What these users have read at other edges. Only to edges that have said where they are.
    Read(Vec<DeviceRead>),
    /// Online users who were signed out, with the time up to which their tokens are revoked, in Unix milliseconds. Sent at the
    /// sign-out and after each `Online` of such a user. Only to edges that speak [`SIGN_OUTS_SINCE`].
    SignedOut(Vec<(UserNumber, u64)>),
    /// Changed rows in the lists of online users. Edges that do not speak [`ROW_CHANGES_SINCE`] get `Listed` instead.
    Rows(Vec<RowChange>),
    /// Changes of online users' inboxes, in commit order. Hints follow each `Online`, and replace changes that were dropped. Only to
    /// edges that speak [`INBOX_SINCE`](super::inbox::INBOX_SINCE).
    Inbox(Box<super::inbox::InboxUpdate>),
}

/// What stands for a group in news of lists: short, and the same on every node. A group that has the mark of another one is asked about too
/// often, and nothing else.
pub fn group_mark(app: &AppId, group: &GroupId) -> u64 {
    let mut hash = Sha256::new_with_prefix(app.as_str());
    hash.update([0]);
    hash.update(group.as_str());
    let [a, b, c, d, e, f, g, h, ..] = <[u8; 32]>::from(hash.finalize());
    u64::from_be_bytes([a, b, c, d, e, f, g, h])
}
