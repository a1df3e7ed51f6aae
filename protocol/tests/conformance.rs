//! SPEC.md against the code: its tables, its vectors, and its rules for both sides, through the
//! public API alone, as a stranger's implementation would be held to them.

mod capabilities;
mod channels;
mod client;
mod client_delivery;
mod decisions;
mod devices;
mod hidden;
mod hot_channels;
mod inbox;
mod inbox_stream;
mod json;
mod listing;
mod lists;
mod malformed;
mod members;
mod memberships;
mod mentions;
mod notifications;
mod originals;
mod personal_lists;
mod profiles;
mod raw;
mod receiving;
mod rights;
mod samples;
mod server;
mod service;
mod signals;
mod spec;
mod support;
mod timelines;
mod unread;
mod vectors;
mod versions;
