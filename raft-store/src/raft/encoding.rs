//! The shapes in which what Raft keeps on disk and tells other nodes is written, in postcard.
//!
//! They are ours: openraft's types may gain fields with any of its releases, and postcard knows fields by their order alone. What
//! is here is on disks and on the wire for good. `tests/golden` holds its bytes; another form is another version beside it.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use openraft::vote::RaftLeaderId as _;
use openraft::{EmptyNode, Membership};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use throng_protocol::compact;

use crate::raft::member::Member;
use crate::raft::types::{Applied, LogId, SnapshotMeta, StoredMembership, Vote, log_id};

/// Bytes are not of the shape that was expected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub(crate) struct ShapeError(pub String);

impl From<postcard::Error> for ShapeError {
    fn from(error: postcard::Error) -> Self {
        Self(error.to_string())
    }
}

/// Something that is written in a shape of ours.
pub(crate) trait Shaped: Sized {
    /// How it is written.
    type Shape: Serialize + DeserializeOwned;

    fn shape(&self) -> Self::Shape;

    fn from_shape(shape: Self::Shape) -> Result<Self, ShapeError>;
}

pub(crate) fn encode(value: &impl Shaped) -> Bytes {
    write(&value.shape())
}

pub(crate) fn write(shape: &impl Serialize) -> Bytes {
    compact::write(&[], shape)
}

/// Reads all of some bytes.
pub(crate) fn decode<T: Shaped>(bytes: &[u8]) -> Result<T, ShapeError> {
    T::from_shape(read(bytes)?)
}

pub(crate) fn read<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, ShapeError> {
    let (shape, rest) = postcard::take_from_bytes(bytes)?;
    if !rest.is_empty() {
        return Err(ShapeError(format!("{} bytes are left over", rest.len())));
    }
    Ok(shape)
}

/// A log id.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct At {
    term: u64,
    index: u64,
}

impl From<LogId> for At {
    fn from(id: LogId) -> Self {
        Self {
            term: id.leader_id.term,
            index: id.index,
        }
    }
}

impl From<At> for LogId {
    fn from(at: At) -> Self {
        log_id(at.term, at.index)
    }
}

/// A vote. It always names a node, and says so.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Ballot {
    term: u64,
    node: Option<u64>,
    committed: bool,
}

impl From<Vote> for Ballot {
    fn from(vote: Vote) -> Self {
        Self {
            term: vote.leader_id.term(),
            node: Some(*vote.leader_id.node_id()),
            committed: vote.committed,
        }
    }
}

impl TryFrom<Ballot> for Vote {
    type Error = ShapeError;

    fn try_from(ballot: Ballot) -> Result<Self, ShapeError> {
        let node = ballot
            .node
            .ok_or_else(|| ShapeError("a vote is for nobody".to_owned()))?;
        Ok(if ballot.committed {
            Self::new_committed(ballot.term, node)
        } else {
            Self::new(ballot.term, node)
        })
    }
}

/// Who votes, and all nodes; more than one set of voters while they change.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Members {
    voters: Vec<BTreeSet<u64>>,
    nodes: BTreeSet<u64>,
}

/// Members and the entry that set them.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct SetMembers {
    by: Option<At>,
    members: Members,
}

/// What [`Applied`] is written as.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct AppliedShape {
    generation: u32,
    last: Option<At>,
    members: SetMembers,
}

/// What a snapshot is of.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct SnapshotOf {
    last: Option<At>,
    members: SetMembers,
    /// Always empty.
    id: String,
}

impl Shaped for Member {
    type Shape = u64;

    fn shape(&self) -> u64 {
        self.id()
    }

    fn from_shape(id: u64) -> Result<Self, ShapeError> {
        Ok(Self::of(id))
    }
}

impl Shaped for LogId {
    type Shape = At;

    fn shape(&self) -> At {
        (*self).into()
    }

    fn from_shape(at: At) -> Result<Self, ShapeError> {
        Ok(at.into())
    }
}

impl Shaped for Vote {
    type Shape = Ballot;

    fn shape(&self) -> Ballot {
        (*self).into()
    }

    fn from_shape(ballot: Ballot) -> Result<Self, ShapeError> {
        ballot.try_into()
    }
}

impl Shaped for Membership<u64, EmptyNode> {
    type Shape = Members;

    fn shape(&self) -> Members {
        Members {
            voters: self.get_joint_config().clone(),
            nodes: self.nodes().map(|(id, _)| *id).collect(),
        }
    }

    fn from_shape(members: Members) -> Result<Self, ShapeError> {
        let nodes = members.nodes.into_iter().map(|id| (id, EmptyNode {}));
        Self::new(members.voters, nodes.collect::<BTreeMap<_, _>>())
            .map_err(|error| ShapeError(error.to_string()))
    }
}

impl Shaped for StoredMembership {
    type Shape = SetMembers;

    fn shape(&self) -> SetMembers {
        SetMembers {
            by: self.log_id().map(At::from),
            members: self.membership().shape(),
        }
    }

    fn from_shape(set: SetMembers) -> Result<Self, ShapeError> {
        Ok(Self::new(
            set.by.map(LogId::from),
            Membership::from_shape(set.members)?,
        ))
    }
}

impl Shaped for Applied {
    type Shape = AppliedShape;

    fn shape(&self) -> AppliedShape {
        AppliedShape {
            generation: self.generation,
            last: self.log_id.map(At::from),
            members: self.membership.shape(),
        }
    }

    fn from_shape(applied: AppliedShape) -> Result<Self, ShapeError> {
        Ok(Self {
            generation: applied.generation,
            log_id: applied.last.map(LogId::from),
            membership: StoredMembership::from_shape(applied.members)?,
        })
    }
}

impl Shaped for SnapshotMeta {
    type Shape = SnapshotOf;

    fn shape(&self) -> SnapshotOf {
        SnapshotOf {
            last: self.last_log_id.map(At::from),
            members: self.last_membership.shape(),
            id: String::new(),
        }
    }

    fn from_shape(snapshot: SnapshotOf) -> Result<Self, ShapeError> {
        Ok(Self {
            last_log_id: snapshot.last.map(LogId::from),
            last_membership: StoredMembership::from_shape(snapshot.members)?,
        })
    }
}
