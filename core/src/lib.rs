//! A core node of throng: replicas of shards as Raft groups, requests, outboxes, feeds.
//!
//! ```text
//!  edges, operators ──► Listener ──► dispatch ──► Replica ──► ShardHandle ──► raft ◄──► other nodes
//!                          │                        │  ▲                       │
//!                          └──► feed ◄── Observer ◄─┘  └── outbox ──► calls ───┘
//! ```
//!
//! [`CoreNode`] is all of the interface: started from a [`CoreConfig`], drained, waited for; it gives
//! [`BackEnds`] to whoever serves those of apps. What a
//! command does is decided in `throng-state`; how it reaches the disk in `throng-raft-store`. This
//! crate brings them together over the network, and refuses to know clients and sessions.

mod clock;
mod cluster;
mod counters;
mod dispatch;
mod feed;
mod limits;
mod node;
mod presence;
mod raft;
mod refusal;
mod settings;
mod shard;
mod text;

pub use clock::{Clock, SharedClock, SystemClock};
pub use cluster::placement::Leaders;
pub use limits::FAR_BEHIND;
pub use node::config::{CoreConfig, GroupLimitsTable, PeerConfig, Storage, TlsFiles};
pub use node::error::CoreError;
pub use node::recover::{LeftOver, left_over, recover};
pub use node::repair::{DiscardBlocker, PeerReport, discard_blocker};
pub use node::{BackEnds, CoreNode, CoreParts, STORE_FOLDER};
pub use settings::{
    CoreSettings, GroupLimitSettings, InitialShards, LeaderSettings, Preferred, StorageSettings, Timings,
};
pub use shard::replica::Progress;
pub use throng_raft_store::{
    BackupFolder, ClosedStore, CopyReader, Damage, Holding, OpenError, is_store, verify,
};
