//! Deterministic simulation of whole clusters: one seed decides everything that happens in a run.
//!
//! ```text
//!  runner ──► one process per seed ──► cluster: hosts (core nodes, edges, clients), faults
//!                                        │ carrier, clock, store
//!                                        ▼
//!                                     net, disk ──► history ──► invariants ──► summary
//! ```
//!
//! Raft, the state machines, both sides of a session, the edge and the SDK are the production code. Apart from clocks and randomness, only
//! QUIC and LMDB are replaced, by a network and a disk that lose, delay and tear data as the seed decides. The package contains no product
//! logic, and only its invariants and the checks of its scenarios define which results are correct.

pub mod carrier;
pub mod changes;
pub mod cli;
pub mod clients;
pub mod cluster;
mod cpu;
pub mod dumps;
pub mod entropy;
pub mod exchange;
pub mod faults;
mod grey;
pub mod history;
pub mod host;
pub mod hunt;
pub mod invariants;
pub mod levels;
pub mod logs;
pub mod net;
pub mod places;
pub mod planted;
pub mod qualities;
pub mod quotes;
pub mod rate_limits;
pub mod recorder;
pub mod remains;
mod requests;
pub mod rng;
pub mod run;
pub mod runner;
pub mod scan;
pub mod scenario;
mod sealing;
pub mod setup;
pub mod simulation;
mod stale;
pub mod summary;
pub mod token;
pub mod workload;
pub mod world;
