//! The records of bans, and of the scans that delete the messages of banned users.

use super::*;

/// Management: a user's ban from a group. An expired one has no effect, and stays until the leader removes it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BanRecord {
    /// The banned user's name.
    pub name: UserId,
    /// The end of the ban, Unix milliseconds; 0 for a permanent one.
    pub until_ms: u64,
    /// Whether it is part of the group's [`BanCountRecord`].
    pub is_counted: bool,
    /// `None` below cluster version 5.
    #[serde(with = "Since::<5>")]
    pub attribution: Option<Attribution>,
    /// Whether members can neither lift nor replace it.
    #[serde(with = "Since::<5>")]
    pub is_locked: bool,
}

impl BanRecord {
    pub(crate) fn is_in_effect(&self, now_ms: u64) -> bool {
        self.until_ms == 0 || now_ms < self.until_ms
    }
}

/// Management: the usage of the quotas that bound the bans by a group's members.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BanCountRecord {
    /// The stored bans of non-members.
    pub bans: u32,
    /// The names that bans have registered. It never decreases, because a name stays registered.
    pub names: u32,
}

/// Management: an entry of the index of timed bans by their end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BanExpiryRecord {}

/// Message: one cleanup of a group or an app, which removes the recent writes of its [`ScanTargetRecord`]s.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MessageScanRecord {
    /// The earliest `from_ms` of its targets.
    pub from_ms: u64,
    /// The unfinished channels, of which the last has the next turn. Each has the oldest entry examined so far.
    pub channels: Vec<(ChannelNumber, Option<Seq>)>,
    /// Whether it has had a step. Further bans can join it only before that.
    pub is_started: bool,
    /// The work that follows `channels`.
    #[serde(with = "Since::<5>")]
    pub phase: ScanPhase,
}

/// The phases of a scan, in order. Each has the key at which it continues; an empty one is its start.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ScanPhase {
    /// Finding the recently written channels of an app, after this one. A group's scan is given its channels instead.
    Channels(ChannelNumber),
    /// Reading the last channels. It is the only phase below cluster version 5.
    #[default]
    Entries,
    Reports(Bytes),
    /// The first target's reactions. A finished target is deleted.
    Reactions(Bytes),
}

/// Message: the writes of one user that a scan removes. An erasure keeps it, like the sender's number in those messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScanTargetRecord {
    /// The earliest time of such a message, Unix milliseconds.
    pub from_ms: u64,
    /// The Raft log index of the fence that ended the user's membership. Later messages belong to a new one.
    pub fence_index: u64,
    /// The end of a suspension, Unix milliseconds. Later writes stay.
    #[serde(with = "Since::<5>")]
    pub until_ms: Option<u64>,
    /// The member who banned the user; 0 for the app or the group's creator. Reports of that member's messages, and of
    /// private or targeted ones, stay.
    #[serde(with = "Since::<5>")]
    pub by: UserNumber,
}
