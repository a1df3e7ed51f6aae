//! Stable postcard encodings of Raft's votes, log ids, memberships and snapshot metadata, for the disk and the wire.
//!
//! openraft's types may gain fields in any release, and postcard identifies fields by position alone, so the encodings are separate
//! structs. They are frozen, and `tests/golden` pins their bytes. A change needs a new version beside the old one.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use openraft::vote::RaftLeaderId as _;
use openraft::{EmptyNode, Membership};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use throng_protocol::compact;

use crate::raft::member::Member;
use crate::raft::types::{Applied, LogId, SnapshotMeta, StoredMembership, Vote, log_id};

/// The bytes are not a valid encoding.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub(crate) struct DecodeError(pub String);

impl From<throng_protocol::encoding::Error> for DecodeError {
    fn from(error: throng_protocol::encoding::Error) -> Self {
        Self(error.to_string())
    }
}

/// A type with a stable encoding.
pub(crate) trait Encodable: Sized {
    /// The serialised form.
    type Encoding: Serialize + DeserializeOwned;

    fn to_encoding(&self) -> Self::Encoding;

    fn from_encoding(encoded: Self::Encoding) -> Result<Self, DecodeError>;
}

pub(crate) fn encode(value: &impl Encodable) -> Bytes {
    write(&value.to_encoding())
}

pub(crate) fn write(encoded: &impl Serialize) -> Bytes {
    compact::write(&[], encoded)
}

/// Decodes a value; trailing bytes are an error.
pub(crate) fn decode<T: Encodable>(bytes: &[u8]) -> Result<T, DecodeError> {
    T::from_encoding(read(bytes)?)
}

pub(crate) fn read<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, DecodeError> {
    let (encoded, rest) = postcard::take_from_bytes(bytes)?;
    if !rest.is_empty() {
        return Err(DecodeError(format!("{} trailing bytes", rest.len())));
    }
    Ok(encoded)
}

/// A log id.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct EncodedLogId {
    term: u64,
    index: u64,
}

impl From<LogId> for EncodedLogId {
    fn from(id: LogId) -> Self {
        Self {
            term: id.leader_id.term,
            index: id.index,
        }
    }
}

impl From<EncodedLogId> for LogId {
    fn from(encoded: EncodedLogId) -> Self {
        log_id(encoded.term, encoded.index)
    }
}

/// A vote. `node` is always `Some`, and is optional only to keep the encoding stable.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct EncodedVote {
    term: u64,
    node: Option<u64>,
    committed: bool,
}

impl From<Vote> for EncodedVote {
    fn from(vote: Vote) -> Self {
        Self {
            term: vote.leader_id.term(),
            node: Some(*vote.leader_id.node_id()),
            committed: vote.committed,
        }
    }
}

impl TryFrom<EncodedVote> for Vote {
    type Error = DecodeError;

    fn try_from(encoded: EncodedVote) -> Result<Self, DecodeError> {
        let node = encoded
            .node
            .ok_or_else(|| DecodeError("a vote has no node id".to_owned()))?;
        Ok(if encoded.committed {
            Self::new_committed(encoded.term, node)
        } else {
            Self::new(encoded.term, node)
        })
    }
}

/// A membership: the voters and all nodes. A joint configuration has more than one set of voters.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct EncodedMembership {
    voters: Vec<BTreeSet<u64>>,
    nodes: BTreeSet<u64>,
}

/// A membership and the log id of the entry that set it.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct EncodedStoredMembership {
    by: Option<EncodedLogId>,
    members: EncodedMembership,
}

/// The encoding of [`Applied`].
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct AppliedEncoding {
    generation: u32,
    last: Option<EncodedLogId>,
    members: EncodedStoredMembership,
}

/// Snapshot metadata.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct EncodedSnapshotMeta {
    last: Option<EncodedLogId>,
    members: EncodedStoredMembership,
    /// Always empty.
    id: String,
}

impl Encodable for Member {
    type Encoding = u64;

    fn to_encoding(&self) -> u64 {
        self.id()
    }

    fn from_encoding(id: u64) -> Result<Self, DecodeError> {
        Ok(Self::from_id(id))
    }
}

impl Encodable for LogId {
    type Encoding = EncodedLogId;

    fn to_encoding(&self) -> EncodedLogId {
        (*self).into()
    }

    fn from_encoding(encoded: EncodedLogId) -> Result<Self, DecodeError> {
        Ok(encoded.into())
    }
}

impl Encodable for Vote {
    type Encoding = EncodedVote;

    fn to_encoding(&self) -> EncodedVote {
        (*self).into()
    }

    fn from_encoding(encoded: EncodedVote) -> Result<Self, DecodeError> {
        encoded.try_into()
    }
}

impl Encodable for Membership<u64, EmptyNode> {
    type Encoding = EncodedMembership;

    fn to_encoding(&self) -> EncodedMembership {
        EncodedMembership {
            voters: self.get_joint_config().clone(),
            nodes: self.nodes().map(|(id, _)| *id).collect(),
        }
    }

    fn from_encoding(members: EncodedMembership) -> Result<Self, DecodeError> {
        let nodes = members.nodes.into_iter().map(|id| (id, EmptyNode {}));
        Self::new(members.voters, nodes.collect::<BTreeMap<_, _>>())
            .map_err(|error| DecodeError(error.to_string()))
    }
}

impl Encodable for StoredMembership {
    type Encoding = EncodedStoredMembership;

    fn to_encoding(&self) -> EncodedStoredMembership {
        EncodedStoredMembership {
            by: self.log_id().map(EncodedLogId::from),
            members: self.membership().to_encoding(),
        }
    }

    fn from_encoding(encoded: EncodedStoredMembership) -> Result<Self, DecodeError> {
        Ok(Self::new(
            encoded.by.map(LogId::from),
            Membership::from_encoding(encoded.members)?,
        ))
    }
}

impl Encodable for Applied {
    type Encoding = AppliedEncoding;

    fn to_encoding(&self) -> AppliedEncoding {
        AppliedEncoding {
            generation: self.generation,
            last: self.log_id.map(EncodedLogId::from),
            members: self.membership.to_encoding(),
        }
    }

    fn from_encoding(applied: AppliedEncoding) -> Result<Self, DecodeError> {
        Ok(Self {
            generation: applied.generation,
            log_id: applied.last.map(LogId::from),
            membership: StoredMembership::from_encoding(applied.members)?,
        })
    }
}

impl Encodable for SnapshotMeta {
    type Encoding = EncodedSnapshotMeta;

    fn to_encoding(&self) -> EncodedSnapshotMeta {
        EncodedSnapshotMeta {
            last: self.last_log_id.map(EncodedLogId::from),
            members: self.last_membership.to_encoding(),
            id: String::new(),
        }
    }

    fn from_encoding(snapshot: EncodedSnapshotMeta) -> Result<Self, DecodeError> {
        Ok(Self {
            last_log_id: snapshot.last.map(LogId::from),
            last_membership: StoredMembership::from_encoding(snapshot.members)?,
        })
    }
}
