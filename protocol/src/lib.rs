//! The throng protocol: wire formats and the rules for both sides.
//!
//! This crate contains ids, limits, error codes, frames, typed messages over the FlatBuffers schema, and the
//! sans-IO session state machines of client and server. It uses no sockets, clocks, randomness, threads or
//! files: time is an argument, and bytes are return values. The crate's `SPEC.md` is normative for the client
//! protocol; [`cluster`] is the protocol between nodes.

pub mod block;
pub mod channel_list;
pub mod cluster;
pub mod code;
pub mod compact;
pub mod device;
pub mod encoding;
pub mod fair;
pub mod frame;
#[doc(hidden)]
pub mod hex;
pub mod ids;
pub mod inbox;
pub mod limits;
pub mod listing;
pub mod mentions;
pub mod message;
pub mod model;
pub mod notify;
pub mod originals;
pub mod placement;
pub mod profile;
pub mod push;
pub mod rate;
pub mod rate_limit;
pub mod session;
pub mod settings;
pub mod sort;
pub mod steady;
pub mod timeline;
#[doc(hidden)]
pub mod vec_map;
mod wire;

/// The released path of [`encoding`].
#[doc(hidden)]
pub mod shapes {
    pub use crate::encoding as v1;
    pub use crate::encoding::{As, DeserializeAs, Read, Same, SerializeAs, written};
}
