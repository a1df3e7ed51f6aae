//! The session state machines of client and edge, driven against each other by a list of operations.
//!
//! The first byte selects the mode. In honest mode the wire carries only the machines' own frames, with disconnects and refusals at any
//! point. A model checks that neither side reports a protocol violation, that every command is answered once, that at most one send per
//! channel is in flight, and that entries arrive in order, without gaps other than the skips that a subscription allows. In hostile mode
//! forged and corrupted frames are injected: the machines may close, but must neither panic nor exceed their bounds.

mod edge;
mod model;
mod world;

use arbitrary::{Arbitrary, Unstructured};

use world::World;

/// The maximum number of operations per input; the rest of a longer input is ignored.
const OPERATIONS_MAX: usize = 400;

/// One step of a run.
#[derive(Debug, Clone, Arbitrary)]
pub enum Operation {
    /// The application sends into a channel.
    Send {
        channel: u8,
        /// The length of the body.
        bytes: u8,
    },
    /// The application subscribes.
    Subscribe {
        channel: u8,
        /// Selects the head, the start or a position, and whether skipping is allowed.
        from: u8,
    },
    /// The application unsubscribes from a channel.
    Unsubscribe(u8),
    /// The application joins its group, or leaves it.
    Member(bool),
    /// The application requests a page of history.
    Page {
        channel: u8,
        /// The seq at which the page is anchored.
        anchor: u8,
        /// Whether the page precedes or follows the anchor.
        before: bool,
    },
    /// The application pauses or resumes its deliveries.
    Pause(bool),
    /// A connection comes up.
    Connect,
    /// The connection is lost, with all frames in flight.
    Disconnect,
    /// The edge reads frames of the client.
    ToEdge(u8),
    /// The client reads frames of the control stream.
    ToClient(u8),
    /// The client reads a frame from a delivery lane.
    Delivery(u8),
    /// The edge answers a pending request.
    Answer {
        /// Selects the request.
        which: u8,
        /// Selects success or a kind of failure.
        luck: u8,
    },
    /// The edge delivers entries to a subscription.
    Deliver {
        channel: u8,
        count: u8,
        /// Selects the lane, and a fault: duplicated, lost or skipped entries.
        luck: u8,
    },
    /// Another user writes to a channel.
    Append(u8),
    /// The edge verifies the token: accepts or refuses it.
    Judge(bool),
    /// The edge drains.
    Drain(u16),
    /// The edge has received the first bytes of a frame.
    Begun,
    /// The clock advances by this many milliseconds.
    Tick(u16),
    /// One side receives a forged frame (hostile mode only).
    Forge {
        to_client: bool,
        kind: u8,
        payload: Vec<u8>,
    },
    /// One byte of the next frame in flight is overwritten (hostile mode only).
    Twist {
        to_client: bool,
        /// The offset, modulo the frame's length.
        at: u16,
        /// The new value of the byte.
        with: u8,
    },
}

/// Runs the target.
pub fn run(data: &[u8]) {
    entries_taken(data);
}

/// Runs the target, and returns the number of entries that the application received. They are not counted in hostile mode.
pub fn entries_taken(data: &[u8]) -> u64 {
    let Some((&mode, rest)) = data.split_first() else {
        return 0;
    };
    let mut input = Unstructured::new(rest);
    let mut world = World::new(mode % 2 == 1);
    for _ in 0..OPERATIONS_MAX {
        if input.is_empty() {
            break;
        }
        let Ok(operation) = Operation::arbitrary(&mut input) else {
            break;
        };
        world.run(operation);
    }
    world.settle();
    world.taken()
}
