//! Raft's log and state on disk.
//!
//! ```text
//! openraft ── LogStore ──────┐                       ┌─ apply: throng-state, pure
//!          └─ StateMachine ──┤── Store (one writer) ─┤
//! core ────── StateReader ───┘        │              └─ snapshot streams
//!                        HeedStore, or SimDisk
//! ```
//!
//! A node opens one [`NodeStore`] and on it one [`Shard`] per replica:
//!
//! ```no_run
//! # use std::{path::Path, sync::Arc};
//! # use throng_protocol::{ids::ShardId, placement::Plane};
//! # use throng_raft_store::{NodeStore, Notice, Observer, ShardTiming, StoreOptions, raft_config};
//! # struct Feeds;
//! # impl Observer for Feeds {
//! #     fn applied(&self, _: ShardId, _: u64, _: Vec<Notice>) {}
//! #     fn installed(&self, _: ShardId, _: u64) {}
//! # }
//! # async fn start() -> Result<(), Box<dyn std::error::Error>> {
//! let node = NodeStore::open(Path::new("node-1/store"), &StoreOptions::default())?;
//! let shard = node.shard(ShardId(101), Plane::Message, Arc::new(Feeds)).await?;
//! let config = raft_config(ShardTiming::default())?;
//! // Raft::new(id, config, network, shard.log, shard.state_machine).await?;
//! // Reads: shard.reader (a throng_state::View). RPCs: the `wire` module.
//! # Ok(()) }
//! ```
//!
//! Invariants:
//! * A callback says durable only after a full sync; after one failed commit nothing ever does.
//! * Batches of a node reach the disk in the order they were submitted, each as a whole. So durable
//!   state is never ahead of the durable log, and a purge is never ahead of durable state.
//! * A record that fails its checksum stops the replica; its bytes are handed to nobody.
//! * A shard's state on disk is the whole state of one applied entry, also in the middle of an
//!   install.
//!
//! This crate refuses to know commands, networks and who leads.

pub mod backup;
#[cfg(test)]
mod golden;
pub mod lmdb;
mod log;
pub mod node;
mod raft;
mod replica;
pub mod sim_disk;
pub mod snapshot;
mod state;
pub mod store;
mod wal;

// Released module paths.
pub use backup::{inspect, verify};
pub use lmdb::{self as heed_store, closed};
pub use node::rebuild;
pub use raft::{config, entry, runtime, wire};
pub use replica::{reader, state_machine};
pub use store::{folder, group_commit as writer, metrics, record};

/// openraft's types as this crate configures them.
pub mod types {
    pub use crate::raft::types::{
        CommandBytes, Entry, LogId, ReplyBytes, SnapshotMeta, StoredMembership, TypeConfig, Vote, log_id,
    };
    pub use crate::snapshot::Snapshot;
}

pub use backup::verify::{Holding, VerifyError, is_store, verify};
pub use backup::{BackupFolder, CopyReader, StoreCopy};
pub use lmdb::HeedStore;
pub use lmdb::closed::{ClosedStore, Damage};
pub use log::{LogReader, LogStore, READ_BYTES_MAX, TAIL_BYTES_MAX};
pub use node::{NodeStore, Shard, StoreOptions};
pub use raft::config::{ShardTiming, raft_config};
pub use raft::member::{Member, NODE_MAX};
pub use raft::runtime::align_ticks;
pub use raft::types::{CommandBytes, ReplyBytes, TypeConfig};
pub use replica::reader::StateReader;
pub use replica::state_machine::{Notice, Observer, StateMachine};
pub use sim_disk::SimDisk;
pub use snapshot::{SnapshotChunks, SnapshotData, SnapshotReceiver, SpooledSnapshot};
pub use state::UNFLUSHED_BYTES_MAX;
pub use store::folder::OpenError;
pub use store::keys::STATE_KEY_BYTES_MAX;
pub use store::metrics::StoreMetrics;
pub use store::{Batch, FailureKind, Store, StoreFailure, Table};
