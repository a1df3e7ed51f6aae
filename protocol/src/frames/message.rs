//! Typed messages of the client protocol.
//!
//! Both sides work with [`Message`]: `encode` produces a whole frame, and `decode` verifies a frame against
//! tight limits before reading any field. Bodies are zero-copy slices of the received frame.
//! [`crate::session`] enforces which message is allowed when.

#[macro_use]
mod declare;

// Each of these modules lists its frames in a macro; `kinds` joins the lists.
#[macro_use]
mod change;
#[macro_use]
mod channel;
#[macro_use]
mod device;
#[macro_use]
mod direct;
#[macro_use]
mod file;
#[macro_use]
mod group;
#[macro_use]
mod hidden;
#[macro_use]
mod inbox;
#[macro_use]
mod invitation;
#[macro_use]
mod listing;
#[macro_use]
mod log;
#[macro_use]
mod member;
#[macro_use]
mod membership;
#[macro_use]
mod mention;
#[macro_use]
mod moderation;
#[macro_use]
mod notify;
#[macro_use]
mod handshake;
#[macro_use]
mod presence;
#[macro_use]
mod profile;
#[macro_use]
mod reaction;
#[macro_use]
mod receipt;
#[macro_use]
mod rights;
#[macro_use]
mod search;
#[macro_use]
mod service;
#[macro_use]
mod session;
#[macro_use]
mod signal;
#[macro_use]
mod skipped;
#[macro_use]
mod subscription;
#[macro_use]
mod thread;
#[macro_use]
mod unread;
#[macro_use]
mod version;

pub mod annotated_inbox;
mod annotations;
mod codec;
mod decode;
mod fields;
mod kinds;
mod options;
mod prefetch_hint;
mod table;

pub use annotations::{Annotated, AnnotationMap};
pub use change::*;
pub use channel::*;
pub use decode::DecodeError;
pub use device::*;
pub use direct::*;
pub use file::*;
pub use group::*;
pub use handshake::*;
pub use hidden::*;
pub use inbox::*;
pub use invitation::*;
pub use kinds::{AnyOperation, Message, Operation, Request, RequestHandler};
pub use listing::*;
pub use log::*;
pub use member::*;
pub use membership::*;
pub use mention::*;
pub use moderation::*;
pub use notify::*;
pub use prefetch_hint::Intent;
pub use presence::*;
pub use profile::*;
pub use reaction::*;
pub use receipt::*;
pub use rights::*;
pub use search::*;
pub use service::*;
pub use session::*;
pub use signal::*;
pub use skipped::*;
pub use subscription::*;
pub use thread::*;
pub use unread::*;
pub use version::*;

#[doc(hidden)]
pub use crate::compat::frames_message::*;
pub use crate::model::{
    Anchor, Direction, EntryKind, Hole, InboxState, Mentions, MessageOptions, OnlineState, Quote,
    ReportReason,
};

/// The ALPN protocol id of the client protocol.
pub const ALPN: &[u8] = b"throng/1";

/// The protocol versions that this build supports, newest first.
pub const VERSIONS: &[u16] = &[1];

/// Request types from here on are served only by edges that list them in [`Capabilities`].
pub const NEGOTIATED_KINDS_FROM: u8 = 67;

/// Frame types from this one on are critical: a receiver that does not know one must not skip it.
pub const CRITICAL_KINDS_FROM: u8 = 128;

/// Matches a response to its request. The client chooses it, and it is never 0; an error with id 0 concerns the connection.
pub type RequestId = u64;

/// The placeholder id of a request that has not been sent yet. The session assigns the real id.
pub const UNSENT: RequestId = 0;

#[cfg(test)]
pub(crate) mod tests;
