//! A core node of throng: shard replicas as Raft groups, request dispatch, outboxes, and feeds to edges.
//!
//! ```text
//!  edges, operators ──► Listener ──► dispatch ──► Replica ──► ShardHandle ──► raft ◄──► other nodes
//!                          │                        │  ▲                       │
//!                          └──► feed ◄── Observer ◄─┘  └── outbox ─► forward ──┘
//! ```
//!
//! [`CoreNode`] is the entry point: it is started from a [`CoreConfig`], drained and awaited, and it provides [`BackEnds`] to the Server
//! API. `throng-state` defines the effect of a command, and `throng-raft-store` makes it durable. This crate connects the two over the
//! network; it knows nothing of clients and sessions.
//!
//! Large entry points return boxed futures, because the body of an `async fn` is compiled again in every crate that awaits it.
//!
//! # Layers
//!
//! From the highest to the lowest:
//!
//! | directory | job | may import |
//! |---|---|---|
//! | `node/` | startup, configuration, reload, repair, readiness, metrics, the listener, graceful shutdown | all below |
//! | `dispatch/` | authorizes, executes and forwards requests | `presence`, `feed` and below |
//! | `presence/` | the edges at which users are online | `feed`, `cluster` and below |
//! | `feed/` | streams applied entries and signals to edges | `cluster` and below |
//! | `cluster/` | the map, membership, peers, heartbeats, leader placement, cluster versions, clock skew | `shard`, `raft` |
//! | `shard/` | `ShardHost`, replicas, and their outbox, retention, purge and indexer tasks | `raft` |
//! | `raft/` | Raft groups behind a facade, group commit, replication; the only user of openraft | no other directory |
//!
//! Any layer may import the modules beside these directories: `safety`, `settings`, `counters`, `refusal`, `reply`, `text`, `limits` and
//! `clock`. `tools/tidy/src/layers.rs` enforces the order, so no import cycle joins two directories.
//!
//! The layers share no global context: `shard` has `ShardContext`, `cluster` has `Cluster`, and `dispatch` has `Context`. A layer calls
//! upward only through a trait that it defines:
//!
//! | trait | purpose | implemented by |
//! |---|---|---|
//! | `raft::Transport` | RPCs to other nodes | `cluster::peers` |
//! | `shard::LogListener` | wakes feeds after an apply | `feed` |
//! | `shard::ShardEnv` | outbox calls to other shards; the tasks that `cluster` runs for each replica | `dispatch` |

mod clock;
mod cluster;
mod compat;
mod counters;
mod dispatch;
mod feed;
mod limits;
mod node;
mod presence;
mod raft;
mod refusal;
mod reply;
#[doc(hidden)]
pub mod safety;
mod settings;
mod shard;
mod text;

#[doc(hidden)]
pub use crate::compat::root::*;
pub use clock::{Clock, SharedClock, SystemClock};
pub use cluster::leader_placement::Leaders;
pub use dispatch::push::hosted::HostedPush;
pub use limits::READY_LAG_MAX;
pub use node::config::{CoreConfig, GroupLimitsTable, PeerConfig, Storage, TlsFiles};
pub use node::error::CoreError;
#[doc(hidden)]
pub use node::recover::recover_on;
pub use node::recover::{
    RecoverySummary, ShardGaps, dangling_references, preview_recovery, recover, recover_with, summarize_store,
};
pub use node::repair::{DiscardBlocker, PeerReport, discard_blocker};
#[doc(hidden)]
pub use node::starting::Starting;
pub use node::{BackEnds, CoreNode, CoreParts, STORE_DIR};
pub use settings::{
    CoreSettings, EventSettings, FileSettings, GroupLimitSettings, InitialShards, LeaderSettings, Preferred,
    SearchEngine, SearchSettings, StorageSettings, Timings,
};
pub use shard::replica::Progress;
pub use throng_raft_store::rebuild::{RecoverOptions, ShardBackup};
pub use throng_raft_store::{
    BackupDir, BackupReader, ClosedStore, CorruptionKind, OpenError, StoreSummary, is_store, verify,
};
pub use throng_raft_store::{Contents, Merge, missing_wal, verify_contents, verify_without_wal};
#[doc(hidden)]
pub use throng_raft_store::{backup::parts as backup_parts, store::block, transfer};
#[doc(hidden)]
pub use throng_raft_store::{compact, is_unfinished_backup};
#[doc(hidden)]
pub use throng_raft_store::{rebuild::extract_store, store::segments::SEGMENTS_DIR};
#[doc(hidden)]
pub use throng_state::rebuild::dangling::DanglingRefs;
pub use throng_state::rebuild::incarnation::ClockError;
#[doc(hidden)]
pub use throng_state::rebuild::spread::NODES_MIN as SPLIT_NODES_MIN;
