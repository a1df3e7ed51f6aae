//! The records of the session plane.

use super::*;

/// The length of a block's bitmap in 64-bit words.
pub(crate) const HIDDEN_WORDS: usize = HIDDEN_BLOCK_SEQS as usize / u64::BITS as usize;

/// Session: the size of a user's mention inbox for one group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MentionsRecord {
    pub count: u64,
}

/// Session: locates the [`MentionRecord`] of a message in a user's inbox.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MentionedRecord {
    /// The log index in its key.
    pub index: u64,
}

/// Session: the messages that a user has hidden in one block of a log; absent if there are none.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HiddenRecord {
    /// One bit per seq, the lowest first.
    pub bits: [u64; HIDDEN_WORDS],
}

/// Session: the number of a user's [`HiddenRecord`]s for a channel.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HiddenBlocksRecord {
    pub count: u64,
}

/// Session: a user's read position in a channel.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct ReadRecord {
    /// The last entry that was read.
    pub position: Position,
    /// How often the user has marked messages as unread.
    pub generation: u32,
    /// The log index of the last "mark as unread"; 0 for none.
    pub back: u64,
    /// The log index of this record's last change.
    pub changed: u64,
    /// The head of the log at the last report. Earlier replies in threads have left the badge of apps that show no threads.
    #[serde(with = "Since::<5>")]
    pub head: Seq,
}

/// Session: a user's "mark all as read" positions.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct ReadAllRecord {
    /// The log index of each message shard up to which entries count as read, ascending by shard.
    pub shards: Vec<(ShardId, u64)>,
    /// The log index of the last "mark all as read", not counting outdated requests, which name a position behind one in `shards`. It
    /// overrides any earlier "mark as unread".
    pub changed: u64,
}

/// Session: a user's settings for one channel in the channel list.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct ListSettingsRecord {
    /// Whether the channel is pinned to the top.
    pub pinned: bool,
    /// The channel is hidden from the list until a message follows this position.
    pub hidden: Position,
    /// The user's unsent text; opaque.
    pub draft: Bytes,
    /// The log index of the last change of this record, or of the user's hidden messages in the channel.
    pub changed: u64,
}
