//! The sans-IO session state machines of client and server.
//!
//! A machine takes frames and the current time, and returns frames, events and its next timer. It enforces
//! frame order and session limits and tracks requests. Transport, token verification and log contents are
//! left to the IO layer that drives it (the *shell*).

pub mod client;
pub mod server;

/// First byte of a stream a server opens for live deliveries; frames follow. There are at most
/// `LIVE_LANES` of them, and a channel's live deliveries all come on one.
pub const STREAM_LIVE: u8 = 1;

/// First byte of the one stream a server opens for catch-up; frames follow. It has a lower priority
/// than the live lanes.
pub const STREAM_BULK: u8 = 2;

/// First byte of the one stream a server opens for signals that go into no datagram; frames follow. What a client
/// does not take in time is dropped.
pub const STREAM_VOLATILE: u8 = 3;
