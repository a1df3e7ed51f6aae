//! Raft RPCs between nodes, and their encoding.
//!
//! Entries are sent in the encoding of the log. The wire version is the one that the connection negotiated. The caller provides the
//! transport, and splits a snapshot into messages ([`SpooledSnapshot::chunks`](crate::SpooledSnapshot::chunks)).

mod encoding;

use bytes::Bytes;
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, TransferLeaderRequest, TransferLeaderResponse, VoteRequest,
    VoteResponse,
};
use throng_protocol::ids::ShardId;

use crate::raft::encoding::{DecodeError, decode, encode};
use crate::raft::types::{TypeConfig, Vote};

/// The version of the wire between nodes whose nodes have not heard of [`RaftAnswer::Draining`].
const WITHOUT_DRAINING: u16 = 1;

/// A message to a replica of a shard.
#[derive(Debug, Clone)]
pub struct RaftRequest {
    /// The shard.
    pub shard: ShardId,
    /// The life of the replica's disk that it is meant for: another one has promised nothing of what this one has.
    pub life: u16,
    /// What it says.
    pub body: RaftBody,
}

/// What a message to a replica says.
#[derive(Debug, Clone)]
pub enum RaftBody {
    /// Entries, or none: a heartbeat.
    Append(AppendEntriesRequest<TypeConfig>),
    /// A candidate asks for a vote.
    Vote(VoteRequest<TypeConfig>),
    /// A candidate-to-be asks whether it would get one.
    PreVote(VoteRequest<TypeConfig>),
    /// A leader hands its office over.
    Transfer(TransferLeaderRequest<TypeConfig>),
    /// A snapshot begins; one that was on its way from the same node is given up.
    SnapshotBegin,
    /// The bytes of it that come next.
    SnapshotChunk {
        /// How many came before them.
        offset: u64,
        /// The bytes.
        bytes: Bytes,
    },
    /// It is complete.
    SnapshotEnd {
        /// The vote of the leader that sent it.
        vote: Vote,
    },
    /// Asks how the replica stands, whichever life its disk is in.
    Look,
    /// The replica of an emptied disk asks a leader to become a member.
    Join {
        /// Its life, once it has been told.
        life: Option<u16>,
    },
}

/// How a replica stands to its Raft group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stand {
    /// Its store is new: the group may not exist yet, or the disk was emptied.
    New,
    /// All others were new as well when it asked: it waits for the group to be formed.
    Founds,
    /// The group exists, and it holds something of it.
    Holds,
}

/// The answer to a [`RaftRequest`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RaftAnswer {
    /// To [`RaftBody::Append`].
    Append(AppendEntriesResponse<TypeConfig>),
    /// To [`RaftBody::Vote`] and [`RaftBody::PreVote`].
    Vote(VoteResponse<TypeConfig>),
    /// To [`RaftBody::Transfer`].
    Transfer(TransferLeaderResponse<TypeConfig>),
    /// The beginning or a chunk of a snapshot was taken.
    SnapshotChunk,
    /// To [`RaftBody::SnapshotEnd`].
    SnapshotInstalled {
        /// The vote of the replica.
        vote: Vote,
    },
    /// The replica cannot take it: it is not here, or has stopped, or the message makes no sense.
    Failed(String),
    /// The node is stopping and takes no leadership over.
    Draining,
    /// To [`RaftBody::Look`].
    Stands(Stand),
    /// To [`RaftBody::Join`].
    Joins {
        /// The life that the replica has, or is to take.
        life: u16,
        /// Whether it has its vote, and the one before it has none any more.
        votes: bool,
    },
}

/// Bytes are not a message of this module.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("a Raft message is malformed: {0}")]
pub struct WireError(String);

impl From<DecodeError> for WireError {
    fn from(error: DecodeError) -> Self {
        Self(error.0)
    }
}

impl RaftRequest {
    /// The message as bytes.
    pub fn encode(&self) -> Bytes {
        encode(self)
    }

    /// Reads a message.
    pub fn decode(bytes: &[u8]) -> Result<Self, WireError> {
        Ok(decode(bytes)?)
    }
}

impl RaftAnswer {
    /// The answer as bytes for a connection of a version of the wire between nodes.
    pub fn encode(&self, version: u16) -> Bytes {
        match self {
            Self::Draining if version == WITHOUT_DRAINING => {
                encode(&Self::Failed("this node is draining as well".to_owned()))
            }
            answer => encode(answer),
        }
    }

    /// Reads an answer.
    pub fn decode(bytes: &[u8]) -> Result<Self, WireError> {
        Ok(decode(bytes)?)
    }
}
