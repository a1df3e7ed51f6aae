//! The frame by which an edge reports whether it can serve requests.

use super::codec::{Decoded, Text};
use super::fields::Fields;
use crate::frames::wire::v1;
use crate::model::limits::TEXT_BYTES_MAX;

macro_rules! service {
    ($($listed:tt)*) => {
        list! { $($listed)*
            /// Server: whether it can carry out requests.
            Service = 47,
        }
    };
}

tables! {
    /// See [`Message::Service`](super::Message::Service).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct Service: Notice<ServiceArgs> where check_edges {
        /// Whether it can. The connection goes on either way.
        pub serves: bool,
        /// Why not, for people; empty if it can.
        pub reason: String = Text(TEXT_BYTES_MAX),
        /// Other edges, `host:port`; may be empty.
        pub edges: Vec<String> = Text(TEXT_BYTES_MAX),
    }
}

/// An error in the edges takes precedence.
fn check_edges(fields: &Fields<'_>, t: &v1::Service<'_>) -> Decoded<()> {
    fields.texts("edges", t.edges(), TEXT_BYTES_MAX).map(drop)
}
