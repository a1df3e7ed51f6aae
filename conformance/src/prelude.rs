//! The imports of a file of cases.
pub use std::time::{Duration, Instant};

pub use serde_json::json;

pub use crate::case::{Case, Cases, Check, Context, Role, Stop, THIS, now_ms};
pub use crate::frame::Frame;
pub(crate) use crate::frame::frame;
pub use crate::net::{Stream, Transport};
pub use crate::rewrite::Rewrite;
pub use crate::server::{Room, Server, Session, message_id};
pub(crate) use crate::spec;
pub(crate) use crate::value::table;
pub use crate::value::{ToValue, Value, hex, unhex};
