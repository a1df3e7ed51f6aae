//! Storage tests on real directories and simulated disks. They share one binary, so that it is linked only once.
#![expect(
    clippy::unwrap_used,
    reason = "tests fail by panicking, also in their helper functions"
)]

mod apply;
mod backup;
mod cold;
mod contract;
mod crash_points;
mod damage;
mod digest;
mod export;
mod inspect;
mod openraft_suite;
mod raft;
mod remains;
mod restart;
mod sim_disk;
mod snapshot;
mod store;
mod support;
mod transfer;
mod wal;
