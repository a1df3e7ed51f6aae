//! An edge on real links: clients over QUIC on one side, a stand-in for the core on the other.
//!
//! The stand-in speaks the real cluster wire over a real endpoint and keeps logs in memory; whole
//! systems with real core nodes are tested by `tests/cluster`.

#![expect(clippy::unwrap_used, reason = "tests fail by panicking")]

mod access;
mod audience;
mod bad_input;
mod capped_lists;
mod churn;
mod client;
mod delivery;
mod devices;
mod fences;
mod frames;
mod grants;
mod held;
mod hidden;
mod history_cache;
mod hot;
mod list_budget;
mod memberships;
mod memory;
mod mentions;
mod metrics;
mod notifications;
mod online;
mod operations;
mod partial_lists;
mod policy_reads;
mod presence;
mod rate_limits;
mod refusals;
mod remote_edge;
mod removed_runs;
mod renewal;
mod retention;
mod rights;
mod round_trips;
mod service;
mod signals;
mod slowloris;
mod stand_in;
mod suspensions;
mod timestamps;
mod tokens;
mod unread;
mod virtual_time;
mod wan_link;
mod workers;
