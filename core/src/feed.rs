//! Feeds: stream the entries of this node's replicas to edges as they are applied.
//!
//! A feed is only a cursor into a channel's log. When the log grows, the feed reads the next page from the replica's applied
//! state and writes it to its lane. A slow edge stalls only its own lane, by stream flow control (backpressure), and no entry is
//! buffered in memory. Only committed entries are applied, so a feed never shows an entry that a crash could undo. Signals travel
//! beside the entries; they alone are queued in memory, briefly, and are dropped under pressure. Of a channel's typists and
//! viewers a feed sends only the newest state.
//!
//! The edge's side is `gateway/src/live/channels.rs`, which shares one feed per channel among its sessions.

pub(crate) mod audience;
mod lane;
mod registry;
pub(crate) mod signal_queue;
mod typists;

pub(crate) use lane::serve;
pub(crate) use registry::FeedRegistry;
pub(crate) use typists::Typing;
