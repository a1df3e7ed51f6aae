//! Events of the server state machine.

use crate::frames::message::{ClientAck, Intent};
use crate::model::code::Code;
use crate::model::ids::DeviceId;

/// A request of a client, checked against every limit of the protocol.
pub use crate::frames::message::Request as ServerRequest;

/// What the shell has to do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ServerEvent {
    /// Verify a token; answer with `authenticated` or `refuse`.
    Authenticate {
        /// The token.
        token: String,
        /// The device.
        device: DeviceId,
        /// What the client is about to ask for: a hint.
        opens: Vec<Intent>,
    },
    /// Carry out a request; answer with `respond` or `error`.
    Request(ServerRequest),
    /// Entries have arrived at the client.
    ClientAck(ClientAck),
    /// Write what `poll_transmit` still has, then close the connection with the code's number.
    Close {
        /// The code.
        code: Code,
        /// Why, for people.
        reason: String,
    },
}

/// Why a session wants to be woken.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reason {
    /// The client has not authenticated in time.
    Authenticate,
    /// A frame that has begun was not finished in time.
    Frame,
    /// The client was silent for too long.
    Idle,
    /// The token expires.
    TokenExpiry,
    /// The drain deadline is reached.
    Drain,
}
