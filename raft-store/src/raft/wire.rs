//! Raft RPCs between nodes, and their encoding.
//!
//! Entries are sent in the encoding of the log. The wire version is the one that the connection negotiated. The caller provides the
//! transport, and splits a snapshot into messages ([`SpooledSnapshot::chunks`](crate::SpooledSnapshot::chunks)).

mod encoding;

use bytes::Bytes;
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, TransferLeaderRequest, TransferLeaderResponse,
    VoteRequest, VoteResponse,
};
use throng_protocol::ids::ShardId;

#[doc(hidden)]
pub use crate::compat::raft_wire::*;
use crate::raft::encoding::{DecodeError, decode, encode};
use crate::raft::types::{LogId, TypeConfig, Vote};

/// The cluster wire version that lacks [`RaftResponse::Draining`].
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
    /// `RequestVote`. The receiver must pass a decoded one through [`resolve_transfer`].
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
    /// Queries the replica's [`BootstrapState`], regardless of its disk incarnation.
    Look,
    /// A request to the leader to admit an empty replica as a member.
    Join {
        /// The replica's disk incarnation, once the leader has assigned it.
        life: Option<u16>,
    },
    /// Between [`Self::SnapshotBegin`] and the first chunk: requests the next page of the blocks that the replica has, which the
    /// stream then omits. From wire version 13 on.
    SnapshotBlocks,
}

/// The bootstrap state of a replica, as reported to peers that are joining.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BootstrapState {
    /// The replica is empty: the group may not exist yet, or the disk was wiped.
    New,
    /// The replica is a founding member and waits for the group to be initialized, having found all its peers empty too.
    Founds,
    /// The group exists, and the replica has some of its log.
    Holds,
}

/// The answer to a [`RaftRequest`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RaftResponse {
    /// To [`RaftBody::Append`].
    Append(AppendEntriesResponse),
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
    Stands(BootstrapState),
    /// To [`RaftBody::Join`].
    Joins {
        /// The disk incarnation that the replica has, or must adopt.
        life: u16,
        /// Whether the join is complete: the committed membership gives the replica its final role, and has no earlier incarnation of it.
        votes: bool,
    },
    /// To [`RaftBody::SnapshotBlocks`].
    SnapshotBlocks {
        /// Concatenated block ids.
        ids: Bytes,
        is_last: bool,
    },
}

/// A follower's response to an append. Unlike openraft's result, it does not repeat the log ids of the request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AppendEntriesResponse {
    /// All entries are durable.
    Success,
    /// The entries up to this one are durable.
    PartialSuccess(Option<LogId>),
    /// The log lacks the entry that precedes those of the request.
    Conflict,
    HigherVote(Vote),
}

impl From<AppendResult<TypeConfig>> for AppendEntriesResponse {
    fn from(result: AppendResult<TypeConfig>) -> Self {
        match result {
            // openraft accepts a request as a whole.
            Ok(_) => Self::Success,
            // Without the hint, the leader finds the common prefix by binary search.
            Err(AppendError::Conflict { log_id: _, hint: _ }) => Self::Conflict,
            Err(AppendError::HigherVote(vote)) => Self::HigherVote(vote),
        }
    }
}

impl AppendEntriesResponse {
    /// openraft's result for a request with the entries after `prev` up to `last`. `None` for a conflict with the start of the log,
    /// which no correct peer reports.
    #[doc(hidden)]
    pub fn into_result(self, prev: Option<LogId>, last: Option<LogId>) -> Option<AppendResult<TypeConfig>> {
        Some(match self {
            Self::Success => Ok(last),
            Self::PartialSuccess(upto) => Ok(upto),
            Self::Conflict => Err(AppendError::Conflict {
                log_id: prev?,
                hint: None,
            }),
            Self::HigherVote(vote) => Err(AppendError::HigherVote(vote)),
        })
    }
}

/// Completes a decoded vote request of a leadership transfer, given the voter's own vote.
///
/// Such a request overrides only the lease of the leader that started the transfer, and the wire does not name that leader. But the
/// target campaigns in the term after the leader's, and a term has at most one leader.
#[doc(hidden)]
pub fn resolve_transfer(request: &mut VoteRequest<TypeConfig>, local_vote: Vote) {
    let from = request.leadership_transfer_from;
    let is_current_leader =
        |from: Vote| local_vote.committed && from.leader_id.term == local_vote.leader_id.term;
    request.leadership_transfer_from = from.is_some_and(is_current_leader).then_some(local_vote);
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

impl RaftResponse {
    /// Encodes the answer for a connection with the given cluster wire version.
    pub fn encode(&self, version: u16) -> Bytes {
        match self {
            Self::Draining if version == WITHOUT_DRAINING => {
                encode(&Self::Failed("this node is draining as well".to_owned()))
            }
            response => encode(response),
        }
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, WireError> {
        Ok(decode(bytes)?)
    }
}
