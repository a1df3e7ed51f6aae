//! The openraft binding: type configuration, timing, member ids, and the encodings of Raft's records and RPCs.

pub mod config;
pub(crate) mod encoding;
pub mod entry;
pub(crate) mod health;
pub(crate) mod member;
pub mod runtime;
pub(crate) mod types;
pub mod wire;
