//! The postcard encodings of Raft RPCs. Variants are identified by position: add new ones at the end, and send them only to nodes that
//! know them.

use bytes::{Bytes, BytesMut};
use openraft::raft::{
    AppendEntriesRequest, TransferLeaderError, TransferLeaderRequest, VoteRequest, VoteResponse,
};
use serde::{Deserialize, Deserializer, Serialize};
use throng_protocol::ids::ShardId;

use super::{AppendEntriesResponse, BootstrapState, RaftBody, RaftRequest, RaftResponse};
use crate::raft::encoding::{DecodeError, Encodable, EncodedLogId, EncodedVote, read, write};
use crate::raft::entry;
use crate::raft::types::{Entry, LogId, TypeConfig, Vote};

#[derive(Serialize, Deserialize)]
pub(crate) struct Request {
    shard: u32,
    body: Body,
}

#[derive(Serialize, Deserialize)]
enum Body {
    Append(Append),
    Vote(WireVoteRequest),
    PreVote(WireVoteRequest),
    Transfer(Transfer),
    SnapshotBegin,
    SnapshotChunk {
        offset: u64,
        bytes: Bytes,
    },
    SnapshotEnd {
        vote: EncodedVote,
    },
    /// An envelope that adds the disk incarnation. The inner `Body` is nested as bytes, so that decoding cannot recurse without bound.
    OfLife {
        life: u16,
        body: Bytes,
    },
    Look,
    Join {
        life: Option<u16>,
    },
    SnapshotBlocks,
}

#[derive(Serialize, Deserialize)]
struct Append {
    vote: EncodedVote,
    prev: Option<EncodedLogId>,
    commit: Option<EncodedLogId>,
    #[serde(deserialize_with = "read_entries")]
    entries: Vec<Bytes>,
}

/// Encodes entries into one shared allocation.
fn write_entries(entries: &[Entry]) -> Vec<Bytes> {
    let bytes = entries
        .iter()
        .map(|entry| entry::HEADER_BYTES + entry::payload_bytes(entry));
    let mut shared = BytesMut::with_capacity(bytes.sum());
    let write = |entry| {
        entry::put(&mut shared, entry);
        shared.split().freeze()
    };
    entries.iter().map(write).collect()
}

/// Copies entries into one shared allocation, since they are evicted from the log's tail at about the same time.
fn read_entries<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Bytes>, D::Error> {
    let entries = Vec::<&[u8]>::deserialize(deserializer)?;
    let mut shared = Bytes::from(entries.concat());
    Ok(entries.iter().map(|entry| shared.split_to(entry.len())).collect())
}

#[derive(Serialize, Deserialize)]
struct WireVoteRequest {
    vote: EncodedVote,
    last: Option<EncodedLogId>,
    transfer: bool,
}

#[derive(Serialize, Deserialize)]
struct Transfer {
    from: EncodedVote,
    to: u64,
    last: Option<EncodedLogId>,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum WireResponse {
    Append(WireAppendResponse),
    Vote(WireVoteResponse),
    Transfer(Result<(), TransferRefusal>),
    SnapshotChunk,
    SnapshotInstalled { vote: EncodedVote },
    Failed(String),
    Draining,
    Stands(WireBootstrapState),
    Joins { life: u16, votes: bool },
    SnapshotBlocks { ids: Bytes, is_last: bool },
}

#[derive(Serialize, Deserialize)]
pub(crate) enum WireBootstrapState {
    New,
    Founds,
    Holds,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum WireAppendResponse {
    All,
    Upto(Option<EncodedLogId>),
    Conflict,
    HigherVote(EncodedVote),
}

#[derive(Serialize, Deserialize)]
pub(crate) struct WireVoteResponse {
    vote: EncodedVote,
    granted: bool,
    last: Option<EncodedLogId>,
}

/// Why a leadership transfer was refused.
#[derive(Serialize, Deserialize)]
pub(crate) enum TransferRefusal {
    VoteChanged {
        expected: EncodedVote,
        actual: EncodedVote,
    },
    LogNotFlushed {
        expected: Option<EncodedLogId>,
        actual: Option<EncodedLogId>,
    },
}

impl Encodable for RaftRequest {
    type Encoding = Request;

    fn to_encoding(&self) -> Request {
        let body = match &self.body {
            RaftBody::Append(append) => Body::Append(append.into()),
            RaftBody::Vote(request) => Body::Vote(request.into()),
            RaftBody::PreVote(request) => Body::PreVote(request.into()),
            RaftBody::Transfer(request) => Body::Transfer(request.into()),
            RaftBody::SnapshotBegin => Body::SnapshotBegin,
            RaftBody::SnapshotChunk { offset, bytes } => Body::SnapshotChunk {
                offset: *offset,
                bytes: bytes.clone(),
            },
            RaftBody::SnapshotEnd { vote } => Body::SnapshotEnd { vote: (*vote).into() },
            RaftBody::Look => Body::Look,
            RaftBody::Join { life } => Body::Join { life: *life },
            RaftBody::SnapshotBlocks => Body::SnapshotBlocks,
        };
        let body = match self.life {
            // Incarnation 0 is sent without the `OfLife` envelope, because it is the only one that the first release knows.
            0 => body,
            life => Body::OfLife {
                life,
                body: write(&body),
            },
        };
        Request {
            shard: self.shard.0,
            body,
        }
    }

    fn from_encoding(request: Request) -> Result<Self, DecodeError> {
        let (life, body) = match request.body {
            Body::OfLife { life, body } => (life, read(&body)?),
            body => (0, body),
        };
        let body = match body {
            Body::Append(append) => RaftBody::Append(append.try_into()?),
            Body::Vote(vote_request) => RaftBody::Vote(vote_request.try_into()?),
            Body::PreVote(vote_request) => RaftBody::PreVote(vote_request.try_into()?),
            Body::Transfer(transfer) => RaftBody::Transfer(transfer.try_into()?),
            Body::SnapshotBegin => RaftBody::SnapshotBegin,
            Body::SnapshotChunk { offset, bytes } => RaftBody::SnapshotChunk { offset, bytes },
            Body::SnapshotEnd { vote } => RaftBody::SnapshotEnd {
                vote: vote.try_into()?,
            },
            Body::Look => RaftBody::Look,
            Body::Join { life } => RaftBody::Join { life },
            Body::SnapshotBlocks => RaftBody::SnapshotBlocks,
            Body::OfLife { .. } => return Err(DecodeError("nested incarnation envelopes".to_owned())),
        };
        Ok(Self {
            shard: ShardId(request.shard),
            life,
            body,
        })
    }
}

impl Encodable for RaftResponse {
    type Encoding = WireResponse;

    fn to_encoding(&self) -> WireResponse {
        match self {
            Self::Append(response) => WireResponse::Append(response.into()),
            Self::Vote(response) => WireResponse::Vote(WireVoteResponse {
                vote: response.vote.into(),
                granted: response.vote_granted,
                last: response.last_log_id.map(EncodedLogId::from),
            }),
            Self::Transfer(response) => {
                WireResponse::Transfer(response.as_ref().copied().map_err(TransferRefusal::from))
            }
            Self::SnapshotChunk => WireResponse::SnapshotChunk,
            Self::SnapshotInstalled { vote } => WireResponse::SnapshotInstalled { vote: (*vote).into() },
            Self::Failed(reason) => WireResponse::Failed(reason.clone()),
            Self::Draining => WireResponse::Draining,
            Self::Stands(state) => WireResponse::Stands(match state {
                BootstrapState::New => WireBootstrapState::New,
                BootstrapState::Founds => WireBootstrapState::Founds,
                BootstrapState::Holds => WireBootstrapState::Holds,
            }),
            Self::Joins { life, votes } => WireResponse::Joins {
                life: *life,
                votes: *votes,
            },
            Self::SnapshotBlocks { ids, is_last } => WireResponse::SnapshotBlocks {
                ids: ids.clone(),
                is_last: *is_last,
            },
        }
    }

    fn from_encoding(response: WireResponse) -> Result<Self, DecodeError> {
        Ok(match response {
            WireResponse::Append(response) => Self::Append(response.try_into()?),
            WireResponse::Vote(WireVoteResponse { vote, granted, last }) => Self::Vote(VoteResponse {
                vote: vote.try_into()?,
                vote_granted: granted,
                last_log_id: last.map(LogId::from),
            }),
            WireResponse::Transfer(Ok(())) => Self::Transfer(Ok(())),
            WireResponse::Transfer(Err(cause)) => Self::Transfer(Err(cause.try_into()?)),
            WireResponse::SnapshotChunk => Self::SnapshotChunk,
            WireResponse::SnapshotInstalled { vote } => Self::SnapshotInstalled {
                vote: vote.try_into()?,
            },
            WireResponse::Failed(reason) => Self::Failed(reason),
            WireResponse::Draining => Self::Draining,
            WireResponse::Stands(state) => Self::Stands(match state {
                WireBootstrapState::New => BootstrapState::New,
                WireBootstrapState::Founds => BootstrapState::Founds,
                WireBootstrapState::Holds => BootstrapState::Holds,
            }),
            WireResponse::Joins { life, votes } => Self::Joins { life, votes },
            WireResponse::SnapshotBlocks { ids, is_last } => Self::SnapshotBlocks { ids, is_last },
        })
    }
}

impl From<&AppendEntriesRequest<TypeConfig>> for Append {
    fn from(request: &AppendEntriesRequest<TypeConfig>) -> Self {
        Self {
            vote: request.vote.into(),
            prev: request.prev_log_id.map(EncodedLogId::from),
            commit: request.leader_commit.map(EncodedLogId::from),
            entries: write_entries(&request.entries),
        }
    }
}

impl TryFrom<Append> for AppendEntriesRequest<TypeConfig> {
    type Error = DecodeError;

    fn try_from(append: Append) -> Result<Self, DecodeError> {
        let decode = |bytes| entry::decode(bytes).map_err(|error| DecodeError(error.to_string()));
        Ok(Self {
            vote: append.vote.try_into()?,
            prev_log_id: append.prev.map(LogId::from),
            leader_commit: append.commit.map(LogId::from),
            entries: append.entries.into_iter().map(decode).collect::<Result<_, _>>()?,
        })
    }
}

impl From<&VoteRequest<TypeConfig>> for WireVoteRequest {
    fn from(request: &VoteRequest<TypeConfig>) -> Self {
        Self {
            vote: request.vote.into(),
            last: request.last_log_id.map(EncodedLogId::from),
            transfer: request.leadership_transfer_from.is_some(),
        }
    }
}

impl TryFrom<WireVoteRequest> for VoteRequest<TypeConfig> {
    type Error = DecodeError;

    fn try_from(vote_request: WireVoteRequest) -> Result<Self, DecodeError> {
        let vote = Vote::try_from(vote_request.vote)?;
        // Only the term of the transferring leader is known here. The vote is uncommitted, so it overrides no lease until it is resolved.
        let from = Vote::new(vote.leader_id.term.saturating_sub(1), vote.leader_id.voted_for);
        Ok(Self {
            vote,
            last_log_id: vote_request.last.map(LogId::from),
            leadership_transfer_from: vote_request.transfer.then_some(from),
        })
    }
}

impl From<&TransferLeaderRequest<TypeConfig>> for Transfer {
    fn from(request: &TransferLeaderRequest<TypeConfig>) -> Self {
        Self {
            from: (*request.from_leader()).into(),
            to: *request.to_node_id(),
            last: request.last_log_id().copied().map(EncodedLogId::from),
        }
    }
}

impl TryFrom<Transfer> for TransferLeaderRequest<TypeConfig> {
    type Error = DecodeError;

    fn try_from(transfer: Transfer) -> Result<Self, DecodeError> {
        let last = transfer.last.map(LogId::from);
        Ok(Self::new(transfer.from.try_into()?, transfer.to, last))
    }
}

impl From<&AppendEntriesResponse> for WireAppendResponse {
    fn from(response: &AppendEntriesResponse) -> Self {
        match response {
            AppendEntriesResponse::Success => Self::All,
            AppendEntriesResponse::PartialSuccess(upto) => Self::Upto(upto.map(EncodedLogId::from)),
            AppendEntriesResponse::Conflict => Self::Conflict,
            AppendEntriesResponse::HigherVote(vote) => Self::HigherVote((*vote).into()),
        }
    }
}

impl TryFrom<WireAppendResponse> for AppendEntriesResponse {
    type Error = DecodeError;

    fn try_from(appended: WireAppendResponse) -> Result<Self, DecodeError> {
        Ok(match appended {
            WireAppendResponse::All => Self::Success,
            WireAppendResponse::Upto(upto) => Self::PartialSuccess(upto.map(LogId::from)),
            WireAppendResponse::Conflict => Self::Conflict,
            WireAppendResponse::HigherVote(vote) => Self::HigherVote(vote.try_into()?),
        })
    }
}

impl From<&TransferLeaderError<TypeConfig>> for TransferRefusal {
    fn from(error: &TransferLeaderError<TypeConfig>) -> Self {
        match error {
            TransferLeaderError::VoteChanged { expected, actual } => Self::VoteChanged {
                expected: (*expected).into(),
                actual: (*actual).into(),
            },
            TransferLeaderError::LogNotFlushed { expected, actual } => Self::LogNotFlushed {
                expected: expected.map(EncodedLogId::from),
                actual: actual.map(EncodedLogId::from),
            },
        }
    }
}

impl TryFrom<TransferRefusal> for TransferLeaderError<TypeConfig> {
    type Error = DecodeError;

    fn try_from(reason: TransferRefusal) -> Result<Self, DecodeError> {
        Ok(match reason {
            TransferRefusal::VoteChanged { expected, actual } => Self::VoteChanged {
                expected: expected.try_into()?,
                actual: actual.try_into()?,
            },
            TransferRefusal::LogNotFlushed { expected, actual } => Self::LogNotFlushed {
                expected: expected.map(LogId::from),
                actual: actual.map(LogId::from),
            },
        })
    }
}
