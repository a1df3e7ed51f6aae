//! Events of the server state machine.

use crate::frames::message::{ClientAck, Intent};
use crate::model::code::Code;
use crate::model::ids::DeviceId;

/// A client request that has been validated against the protocol's limits.
pub use crate::frames::message::Request as ServerRequest;

/// An action for the shell to perform.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ServerEvent {
    /// Verify the token, and then call `authenticated` or `refuse`.
    Authenticate {
        /// The access token, not yet verified.
        token: String,
        /// The device id that the client has sent.
        device: DeviceId,
        /// Prefetch hints: the groups and channels that the client is about to use.
        opens: Vec<Intent>,
    },
    /// Execute the request, and then call `respond` or `error`.
    Request(ServerRequest),
    /// The client has acknowledged delivered entries.
    ClientAck(ClientAck),
    /// Write the frames left in `poll_transmit`, and then close the connection with the code's number.
    Close {
        /// The application close code.
        code: Code,
        /// A human-readable reason.
        reason: String,
    },
}

/// Which timeout the session's next wake-up is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reason {
    /// The client has not authenticated in time.
    Authenticate,
    /// A partly received frame was not completed in time.
    Frame,
    /// The client has sent no frame within the idle timeout.
    Idle,
    /// The token expires.
    TokenExpiry,
    /// The drain deadline is reached.
    Drain,
}
