//! The sans-IO session state machines of client and server.
//!
//! A machine takes frames and the current time, and returns frames, events and its next timer. It enforces
//! frame order and session limits and tracks requests. Transport, token verification and log contents are
//! left to the IO layer that drives it (the *shell*).

pub mod client;
pub mod server;

/// The first byte of a server-opened stream for live deliveries; frames follow. There are at most `LIVE_LANES` such streams, and each
/// channel stays on one of them.
pub const STREAM_LIVE: u8 = 1;

/// The first byte of the single server-opened stream for catch-up; frames follow. It has a lower priority than the live lanes.
pub const STREAM_BULK: u8 = 2;

/// The first byte of the single server-opened stream for signals that cannot be sent as datagrams; frames follow. Signals are dropped if
/// the client reads too slowly.
pub const STREAM_VOLATILE: u8 = 3;
