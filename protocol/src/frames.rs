//! The client wire: framing, typed messages over the FlatBuffers schema, and packed list rows.

pub mod frame;
pub mod listing;
pub mod message;
mod wire;
