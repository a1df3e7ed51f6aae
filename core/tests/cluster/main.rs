//! Three core nodes in one process, with real QUIC, Raft and LMDB.
#![expect(clippy::unwrap_used, reason = "helpers of tests fail like tests")]

mod access;
mod arrivals;
mod basics;
mod deletion;
mod devices;
mod emptied;
mod erasure;
mod far;
mod faults;
mod feeds;
mod fences;
mod forwarding;
mod hidden;
mod identity;
mod leaders;
mod levels;
mod mentions;
mod metrics;
mod moves;
mod nodes;
mod notifications;
mod overload;
mod presence;
mod push_control;
mod rate_limits;
mod readiness;
mod recover;
mod refill;
mod replicas;
mod retention;
mod signals;
mod stale;
mod starting;
mod support;
mod typing;
