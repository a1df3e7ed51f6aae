//! The packets of the simulated network.

use std::cmp::Ordering;

use bytes::Bytes;

use super::stream::Piece;
use super::{Flow, Us};

/// The id of a link, unique in a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct LinkId(pub u64);

/// `Near` is the end that connected, and `Far` the end that accepted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum End {
    Near = 0,
    Far = 1,
}

impl End {
    pub fn other(self) -> Self {
        match self {
            Self::Near => Self::Far,
            Self::Far => Self::Near,
        }
    }
}

/// The id of a stream within its link. Each opener numbers its streams separately for each kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct StreamId {
    pub opener: End,
    pub one_way: bool,
    pub number: u64,
}

/// The payload of a packet.
#[derive(Debug, Clone)]
pub(super) enum Kind {
    /// The first flight of a handshake, with the names in the certificate.
    ClientHello(Flow, Vec<String>),
    /// The listener's response, with the names in its certificate.
    ServerHello(Flow, Vec<String>),
    /// The last flight of a handshake.
    HandshakeDone,
    /// The listener rejects the connection.
    Refused,
    Piece(StreamId, u64, Piece),
    /// The sender resets a stream, with an error code and the final size.
    Reset(StreamId, u32, u64),
    Stop(StreamId, u32),
    /// The receiver has all data of a finished stream.
    Complete(StreamId),
    /// Flow-control credit: the new absolute byte limits of a stream, if any, and of the link.
    Credit(Option<(StreamId, u64)>, u64),
    Datagram(Bytes),
    Ping,
    Ack,
    Close(u32, String),
    /// A stateless reset: the response to a packet of an unknown link.
    StatelessReset,
}

impl Kind {
    /// Whether it is retransmitted when lost.
    pub fn is_reliable(&self) -> bool {
        !matches!(
            self,
            Self::Refused
                | Self::Datagram(_)
                | Self::Ping
                | Self::Ack
                | Self::Close(..)
                | Self::StatelessReset
        )
    }

    /// Whether it belongs to the handshake, whose packets are retransmitted slowly.
    pub fn is_handshake(&self) -> bool {
        matches!(
            self,
            Self::ClientHello(..) | Self::ServerHello(..) | Self::HandshakeDone
        )
    }

    /// Whether the receiver acknowledges it.
    pub fn is_acknowledged(&self) -> bool {
        !matches!(
            self,
            Self::Ack | Self::Close(..) | Self::StatelessReset | Self::Refused
        )
    }
}

#[derive(Debug, Clone)]
pub(super) struct Packet {
    pub link: LinkId,
    pub from: End,
    pub kind: Kind,
    pub tries: u32,
}

/// A packet with its time of sending or arrival. `order` breaks ties.
#[derive(Debug, Clone)]
pub(super) struct Timed {
    pub at: Us,
    pub order: u64,
    pub packet: Packet,
}

impl PartialEq for Timed {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other) == Ordering::Equal
    }
}

impl Eq for Timed {}

impl PartialOrd for Timed {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Timed {
    fn cmp(&self, other: &Self) -> Ordering {
        (self.at, self.order).cmp(&(other.at, other.order))
    }
}
