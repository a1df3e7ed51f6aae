//! The records of the session plane.

use super::*;

/// Words that hold a bit for each message of a block.
pub(crate) const HIDDEN_WORDS: usize = HIDDEN_BLOCK_SEQS as usize / u64::BITS as usize;

/// Session: the mentions of a user by name in a group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MentionsRecord {
    /// How many are kept.
    pub count: u64,
}

/// Session: where the [`MentionRecord`] of a message is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MentionedRecord {
    /// The log index in its key.
    pub index: u64,
}

/// Session: which messages of a block of a channel's log a user has hidden; absent if none.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HiddenRecord {
    /// A bit for each place, the lowest first.
    pub bits: [u64; HIDDEN_WORDS],
}

/// Session: what a user has hidden of a channel.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HiddenBlocksRecord {
    /// How many [`HiddenRecord`]s there are.
    pub count: u64,
}

/// Session: up to where a user has read a channel.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct ReadRecord {
    /// The last entry that was read.
    pub position: Position,
    /// How often the user has marked messages as unread again.
    pub generation: u32,
    /// The log index at which the user did so last; 0 for never.
    pub back: u64,
    /// The log index at which this changed last.
    pub changed: u64,
}

/// Session: that a user has read everything that there was at a moment.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct ReadAllRecord {
    /// How far each message shard had come then, ascending by shard.
    pub shards: Vec<(ShardId, u64)>,
    /// The log index at which this changed last.
    pub changed: u64,
}

/// Session: what a user keeps of a channel in the list of all channels.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct KeptChannelRecord {
    /// Whether it stands before others.
    pub pinned: bool,
    /// Up to which entry the user wants to see nothing of it; a later message brings it back.
    pub hidden: Position,
    /// What the user has begun to write; opaque.
    pub draft: Bytes,
    /// The log index at which this changed last.
    pub changed: u64,
}
