//! The postcard encodings of Raft RPCs. Variants are identified by position: add new ones at the end, and send them only to nodes that
//! know them.

use bytes::{Bytes, BytesMut};
use openraft::raft::{
    AppendEntriesRequest, TransferLeaderError, TransferLeaderRequest, VoteRequest, VoteResponse,
};
use serde::{Deserialize, Deserializer, Serialize};
use throng_protocol::ids::ShardId;

use super::{AppendEntriesResponse, RaftAnswer, RaftBody, RaftRequest, Stand};
use crate::raft::encoding::{At, Ballot, DecodeError, Encodable, read, write};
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
    Vote(Candidacy),
    PreVote(Candidacy),
    Transfer(Transfer),
    SnapshotBegin,
    SnapshotChunk {
        offset: u64,
        bytes: Bytes,
    },
    SnapshotEnd {
        vote: Ballot,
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
}

#[derive(Serialize, Deserialize)]
struct Append {
    vote: Ballot,
    prev: Option<At>,
    commit: Option<At>,
    #[serde(deserialize_with = "read_entries")]
    entries: Vec<Bytes>,
}

/// Encodes entries into one shared allocation.
fn write_entries(entries: &[Entry]) -> Vec<Bytes> {
    let bytes = entries.iter().map(|entry| entry::HEAD + entry::weight(entry));
    let mut shared = BytesMut::with_capacity(bytes.sum());
    let write = |entry| {
        entry::put(&mut shared, entry);
        shared.split().freeze()
    };
    entries.iter().map(write).collect()
}

/// Copies entries into one shared allocation, since they are evicted from the log's tail at about the same time.
fn read_entries<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<Bytes>, D::Error> {
    let entries = Vec::<&[u8]>::deserialize(from)?;
    let mut shared = Bytes::from(entries.concat());
    Ok(entries.iter().map(|entry| shared.split_to(entry.len())).collect())
}

#[derive(Serialize, Deserialize)]
struct Candidacy {
    vote: Ballot,
    last: Option<At>,
    transfer: bool,
}

#[derive(Serialize, Deserialize)]
struct Transfer {
    from: Ballot,
    to: u64,
    last: Option<At>,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Answer {
    Append(Appended),
    Vote(Voted),
    Transfer(Result<(), NotTaken>),
    SnapshotChunk,
    SnapshotInstalled { vote: Ballot },
    Failed(String),
    Draining,
    Stands(Standing),
    Joins { life: u16, votes: bool },
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Standing {
    New,
    Founds,
    Holds,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Appended {
    All,
    Upto(Option<At>),
    Conflict,
    HigherVote(Ballot),
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Voted {
    vote: Ballot,
    granted: bool,
    last: Option<At>,
}

/// Why a leadership transfer was refused.
#[derive(Serialize, Deserialize)]
pub(crate) enum NotTaken {
    VoteChanged {
        expected: Ballot,
        actual: Ballot,
    },
    LogNotFlushed {
        expected: Option<At>,
        actual: Option<At>,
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
            Body::Vote(candidacy) => RaftBody::Vote(candidacy.try_into()?),
            Body::PreVote(candidacy) => RaftBody::PreVote(candidacy.try_into()?),
            Body::Transfer(transfer) => RaftBody::Transfer(transfer.try_into()?),
            Body::SnapshotBegin => RaftBody::SnapshotBegin,
            Body::SnapshotChunk { offset, bytes } => RaftBody::SnapshotChunk { offset, bytes },
            Body::SnapshotEnd { vote } => RaftBody::SnapshotEnd {
                vote: vote.try_into()?,
            },
            Body::Look => RaftBody::Look,
            Body::Join { life } => RaftBody::Join { life },
            Body::OfLife { .. } => return Err(DecodeError("nested incarnation envelopes".to_owned())),
        };
        Ok(Self {
            shard: ShardId(request.shard),
            life,
            body,
        })
    }
}

impl Encodable for RaftAnswer {
    type Encoding = Answer;

    fn to_encoding(&self) -> Answer {
        match self {
            Self::Append(answer) => Answer::Append(answer.into()),
            Self::Vote(answer) => Answer::Vote(Voted {
                vote: answer.vote.into(),
                granted: answer.vote_granted,
                last: answer.last_log_id.map(At::from),
            }),
            Self::Transfer(answer) => Answer::Transfer(answer.as_ref().copied().map_err(NotTaken::from)),
            Self::SnapshotChunk => Answer::SnapshotChunk,
            Self::SnapshotInstalled { vote } => Answer::SnapshotInstalled { vote: (*vote).into() },
            Self::Failed(reason) => Answer::Failed(reason.clone()),
            Self::Draining => Answer::Draining,
            Self::Stands(stand) => Answer::Stands(match stand {
                Stand::New => Standing::New,
                Stand::Founds => Standing::Founds,
                Stand::Holds => Standing::Holds,
            }),
            Self::Joins { life, votes } => Answer::Joins {
                life: *life,
                votes: *votes,
            },
        }
    }

    fn from_encoding(answer: Answer) -> Result<Self, DecodeError> {
        Ok(match answer {
            Answer::Append(answer) => Self::Append(answer.try_into()?),
            Answer::Vote(Voted { vote, granted, last }) => Self::Vote(VoteResponse {
                vote: vote.try_into()?,
                vote_granted: granted,
                last_log_id: last.map(LogId::from),
            }),
            Answer::Transfer(Ok(())) => Self::Transfer(Ok(())),
            Answer::Transfer(Err(why)) => Self::Transfer(Err(why.try_into()?)),
            Answer::SnapshotChunk => Self::SnapshotChunk,
            Answer::SnapshotInstalled { vote } => Self::SnapshotInstalled {
                vote: vote.try_into()?,
            },
            Answer::Failed(reason) => Self::Failed(reason),
            Answer::Draining => Self::Draining,
            Answer::Stands(standing) => Self::Stands(match standing {
                Standing::New => Stand::New,
                Standing::Founds => Stand::Founds,
                Standing::Holds => Stand::Holds,
            }),
            Answer::Joins { life, votes } => Self::Joins { life, votes },
        })
    }
}

impl From<&AppendEntriesRequest<TypeConfig>> for Append {
    fn from(request: &AppendEntriesRequest<TypeConfig>) -> Self {
        Self {
            vote: request.vote.into(),
            prev: request.prev_log_id.map(At::from),
            commit: request.leader_commit.map(At::from),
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

impl From<&VoteRequest<TypeConfig>> for Candidacy {
    fn from(request: &VoteRequest<TypeConfig>) -> Self {
        Self {
            vote: request.vote.into(),
            last: request.last_log_id.map(At::from),
            transfer: request.leadership_transfer_from.is_some(),
        }
    }
}

impl TryFrom<Candidacy> for VoteRequest<TypeConfig> {
    type Error = DecodeError;

    fn try_from(candidacy: Candidacy) -> Result<Self, DecodeError> {
        let vote = Vote::try_from(candidacy.vote)?;
        // Only the term of the transferring leader is known here. The vote is uncommitted, so it overrides no lease until it is resolved.
        let from = Vote::new(vote.leader_id.term.saturating_sub(1), vote.leader_id.voted_for);
        Ok(Self {
            vote,
            last_log_id: candidacy.last.map(LogId::from),
            leadership_transfer_from: candidacy.transfer.then_some(from),
        })
    }
}

impl From<&TransferLeaderRequest<TypeConfig>> for Transfer {
    fn from(request: &TransferLeaderRequest<TypeConfig>) -> Self {
        Self {
            from: (*request.from_leader()).into(),
            to: *request.to_node_id(),
            last: request.last_log_id().copied().map(At::from),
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

impl From<&AppendEntriesResponse> for Appended {
    fn from(response: &AppendEntriesResponse) -> Self {
        match response {
            AppendEntriesResponse::Success => Self::All,
            AppendEntriesResponse::PartialSuccess(upto) => Self::Upto(upto.map(At::from)),
            AppendEntriesResponse::Conflict => Self::Conflict,
            AppendEntriesResponse::HigherVote(vote) => Self::HigherVote((*vote).into()),
        }
    }
}

impl TryFrom<Appended> for AppendEntriesResponse {
    type Error = DecodeError;

    fn try_from(appended: Appended) -> Result<Self, DecodeError> {
        Ok(match appended {
            Appended::All => Self::Success,
            Appended::Upto(upto) => Self::PartialSuccess(upto.map(LogId::from)),
            Appended::Conflict => Self::Conflict,
            Appended::HigherVote(vote) => Self::HigherVote(vote.try_into()?),
        })
    }
}

impl From<&TransferLeaderError<TypeConfig>> for NotTaken {
    fn from(error: &TransferLeaderError<TypeConfig>) -> Self {
        match error {
            TransferLeaderError::VoteChanged { expected, actual } => Self::VoteChanged {
                expected: (*expected).into(),
                actual: (*actual).into(),
            },
            TransferLeaderError::LogNotFlushed { expected, actual } => Self::LogNotFlushed {
                expected: expected.map(At::from),
                actual: actual.map(At::from),
            },
        }
    }
}

impl TryFrom<NotTaken> for TransferLeaderError<TypeConfig> {
    type Error = DecodeError;

    fn try_from(why: NotTaken) -> Result<Self, DecodeError> {
        Ok(match why {
            NotTaken::VoteChanged { expected, actual } => Self::VoteChanged {
                expected: expected.try_into()?,
                actual: actual.try_into()?,
            },
            NotTaken::LogNotFlushed { expected, actual } => Self::LogNotFlushed {
                expected: expected.map(LogId::from),
                actual: actual.map(LogId::from),
            },
        })
    }
}
