//! The edge (gateway): the process that terminates client connections.
//!
//! ```text
//!             ┌ worker, one per CPU core ──────────────────────────────┐
//!  clients ═══╪► listener ─► session: control stream, requests ────────┼─► upstream ══► core nodes
//!  throng/1   │                 ▲ lanes, bulk stream                   │       ▲
//!             └─────────────────┼──────────────────────────────────────┘       │
//!                               ├──── channels: hot rings ◄───────── feeds ────┤
//!                               └──── presence: who is online ◄───── lanes ────┘
//! ```
//!
//! An edge verifies tokens, holds sessions, follows each channel with local subscribers once, and forwards
//! requests to shard leaders. It has only soft state: clients own their positions, and the core owns logs and
//! memberships. It is independent of the core's storage and replication. It retries a request only for about
//! the duration of an election; further retries belong to the SDK.

mod auth;
mod cache;
mod channels;
mod clock;
mod config;
mod directory;
mod erasures;
mod error;
mod floods;
mod gateway;
mod generations;
mod incarnation;
mod limits;
mod listener;
mod lists;
mod metrics;
mod observe;
mod pages;
mod presence;
mod profiles;
mod rate_limits;
mod reads;
mod refused;
mod reload;
mod service;
mod session;
mod settings;
mod shared;
pub mod token;
mod upstream;
mod workers;

pub use clock::TimeSource;
pub use config::{ClientTlsFiles, ClusterTlsFiles, CoreAddress, GatewayConfig, GatewayLimits, KeptPages};
pub use error::GatewayError;
pub use gateway::{ClientSide, Gateway, GatewayParts};
pub use pages::PageStore;
pub use settings::{CONNECTIONS_MAX, GatewaySettings, HandshakeLimits, PageSettings};
