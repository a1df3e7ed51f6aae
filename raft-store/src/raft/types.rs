//! openraft's type configuration. Commands and replies are opaque bytes here; `throng-state` interprets them.

use std::fmt;

use bytes::Bytes;
use openraft::alias;

/// An encoded command (`throng_state::Command::encode`).
#[derive(Clone, PartialEq, Eq, Default)]
pub struct CommandBytes(pub Bytes);

/// An encoded reply of the state machine (`throng_state::Reply::decode`). Empty for entries without a command.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct ReplyBytes(pub Bytes);

macro_rules! format_as_length {
    ($($name:ident),*) => {$(
        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{}({} bytes)", stringify!($name), self.0.len())
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{} bytes", self.0.len())
            }
        }
    )*};
}

// openraft prints entries, and message bodies must not appear in logs.
format_as_length!(CommandBytes, ReplyBytes);

openraft::declare_raft_types!(
    /// openraft's type parameters. Leader ids are those of standard Raft: a term has at most one leader, and a log id is (term, index).
    pub TypeConfig:
        D = CommandBytes,
        R = ReplyBytes,
        NodeId = u64,
        Node = openraft::EmptyNode,
        LeaderId = openraft::impls::leader_id_std::LeaderId<u64, u64>,
        AsyncRuntime = crate::raft::runtime::Runtime,
);

/// A log id, (term, index).
pub type LogId = alias::LogIdOf<TypeConfig>;
pub type Vote = alias::VoteOf<TypeConfig>;
pub type Entry = alias::EntryOf<TypeConfig>;
/// A membership and the entry that set it.
pub type StoredMembership = alias::StoredMembershipOf<TypeConfig>;
/// The last log id and the membership of a snapshot.
pub type SnapshotMeta = alias::SnapshotMetaOf<TypeConfig>;

/// The metadata record that selects a shard's current state.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Applied {
    /// The current generation of state records. Any other is garbage, unless a snapshot install is writing it.
    pub generation: u32,
    /// The last applied entry.
    pub log_id: Option<LogId>,
    /// The last applied membership.
    pub membership: StoredMembership,
}

/// A log id from its parts.
pub fn log_id(term: u64, index: u64) -> LogId {
    use openraft::vote::RaftLeaderIdExt as _;
    // The committed form of a standard leader id holds the term alone.
    LogId {
        leader_id: alias::LeaderIdOf::<TypeConfig>::new_committed(term, 0),
        index,
    }
}
