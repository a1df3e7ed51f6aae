//! Checks the code against SPEC.md: its tables, its vectors, and its rules for both sides. Only the
//! public API is used, as for a third-party implementation.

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
mod moderation;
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
