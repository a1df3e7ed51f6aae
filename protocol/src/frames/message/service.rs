//! The frame by which an edge reports whether it can serve requests.

use super::DecodeError;
use super::table::{Builder, Payload, Table};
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

/// See [`Message::Service`](super::Message::Service).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Service {
    /// Whether it can. The connection goes on either way.
    pub serves: bool,
    /// Why not, for people; empty if it can.
    pub reason: String,
    /// Other edges, `host:port`; may be empty.
    pub edges: Vec<String>,
}

impl Table for Service {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::Service<'_>>()?;
        let fields = payload.fields(0);
        let mut edges = Vec::new();
        for edge in t.edges().iter().flatten() {
            edges.push(fields.text("edges", Some(edge), TEXT_BYTES_MAX)?);
        }
        Ok(Self {
            serves: t.serves(),
            reason: fields.text("reason", t.reason(), TEXT_BYTES_MAX)?,
            edges,
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let reason = Some(b.create_string(&self.reason));
        let edges: Vec<_> = self.edges.iter().map(|edge| b.create_string(edge)).collect();
        let edges = Some(b.create_vector(&edges));
        let args = v1::ServiceArgs {
            serves: self.serves,
            reason,
            edges,
        };
        let table = v1::Service::create(b, &args);
        b.finish_minimal(table);
    }
}
