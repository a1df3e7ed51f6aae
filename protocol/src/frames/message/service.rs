//! The frame by which an edge reports whether it can serve requests.

use super::codec::{Decoded, Text};
use super::fields::Fields;
use crate::frames::wire::v1;
use crate::model::limits::TEXT_BYTES_MAX;

macro_rules! service {
    ($($listed:tt)*) => {
        list! { $($listed)*
            /// Server: the edge's availability has changed.
            Service = 47,
        }
    };
}

tables! {
    /// See [`Message::Service`](super::Message::Service).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct Service: Notice<ServiceArgs> where check_edges {
        /// Whether the edge can serve requests. The connection stays open either way.
        pub serves: bool,
        /// A human-readable reason if it cannot; otherwise empty.
        pub reason: String = Text(TEXT_BYTES_MAX),
        /// Alternative edges as `host:port`; may be empty.
        pub edges: Vec<String> = Text(TEXT_BYTES_MAX),
    }
}

/// Checks `edges` before the other fields are decoded, so that an error in it is the one reported.
fn check_edges(fields: &Fields<'_>, t: &v1::Service<'_>) -> Decoded<()> {
    fields.texts("edges", t.edges(), TEXT_BYTES_MAX).map(drop)
}
