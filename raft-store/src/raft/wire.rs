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

/// The cluster wire version that lacks [`RaftAnswer::Draining`].
const WITHOUT_DRAINING: u16 = 1;

/// A message to a replica of a shard.
#[derive(Debug, Clone)]
pub struct RaftRequest {
    pub shard: ShardId,
    /// The disk incarnation of the addressed replica. The votes and acks of one incarnation do not bind any other.
    pub life: u16,
    pub body: RaftBody,
}

/// The kinds of Raft RPCs.
#[derive(Debug, Clone)]
pub enum RaftBody {
    /// `AppendEntries`; without entries, a heartbeat.
    Append(AppendEntriesRequest<TypeConfig>),
    /// `RequestVote`.
    Vote(VoteRequest<TypeConfig>),
    /// Checks whether a vote would be granted, without raising the term.
    PreVote(VoteRequest<TypeConfig>),
    /// A leadership transfer.
    Transfer(TransferLeaderRequest<TypeConfig>),
    /// Starts a snapshot transfer, and aborts an unfinished one of the same shard, whichever node sent it.
    SnapshotBegin,
    /// The next part of the snapshot stream.
    SnapshotChunk {
        /// The position of `bytes` in the stream.
        offset: u64,
        bytes: Bytes,
    },
    /// Completes the snapshot transfer.
    SnapshotEnd {
        /// The vote of the leader that sent it.
        vote: Vote,
    },
    /// Queries the replica's [`Stand`], regardless of its disk incarnation.
    Look,
    /// A request to the leader to admit an empty replica as a member.
    Join {
        /// The replica's disk incarnation, once the leader has assigned it.
        life: Option<u16>,
    },
}

/// The bootstrap state of a replica, as reported to peers that are joining.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stand {
    /// The replica is empty: the group may not exist yet, or the disk was wiped.
    New,
    /// The replica is a founding member and waits for the group to be initialized, having found all its peers empty too.
    Founds,
    /// The group exists, and the replica has some of its log.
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
    /// To [`RaftBody::SnapshotBegin`] and [`RaftBody::SnapshotChunk`].
    SnapshotChunk,
    /// To [`RaftBody::SnapshotEnd`].
    SnapshotInstalled {
        /// The vote of the replica.
        vote: Vote,
    },
    /// The request failed, for example because the replica is absent or stopped, or the request is invalid.
    Failed(String),
    /// The node refuses a leadership transfer, because it is shutting down or an operator has drained it.
    Draining,
    /// To [`RaftBody::Look`].
    Stands(Stand),
    /// To [`RaftBody::Join`].
    Joins {
        /// The disk incarnation that the replica has, or must adopt.
        life: u16,
        /// Whether the join is complete: the committed membership gives the replica its final role, and has no earlier incarnation of it.
        votes: bool,
    },
}

/// The bytes are not a valid Raft message.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("a Raft message is malformed: {0}")]
pub struct WireError(String);

impl From<DecodeError> for WireError {
    fn from(error: DecodeError) -> Self {
        Self(error.0)
    }
}

impl RaftRequest {
    pub fn encode(&self) -> Bytes {
        encode(self)
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, WireError> {
        Ok(decode(bytes)?)
    }
}

impl RaftAnswer {
    /// Encodes the answer for a connection with the given cluster wire version.
    pub fn encode(&self, version: u16) -> Bytes {
        match self {
            Self::Draining if version == WITHOUT_DRAINING => {
                encode(&Self::Failed("this node is draining as well".to_owned()))
            }
            answer => encode(answer),
        }
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, WireError> {
        Ok(decode(bytes)?)
    }
}
