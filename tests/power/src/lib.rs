//! Crash consistency tests: simulates a power cut at every write that a real store makes.
//!
//! ```text
//! workload (a child process, real raft-store on real LMDB)
//!   └─ interposer/capture.c ──► record: writes, fsyncs, directory entries, and the workload's marks
//!                                  │
//!            for every change in the record, several fates of the unsynced writes
//!                                  ▼
//!      disk image ──► opened by the real store ──► compared with the marks before the cut
//! ```
//!
//! [`disk`] is the fault model: unsynced writes and directory entries may persist, be lost or be torn, in any order, and only a sector of
//! 512 bytes is atomic. [`expect`] derives the data that the store must have. Images are opened in worker processes ([`workers`]), because
//! a corrupt memory map can crash a process.
//!
//! The crate knows neither LMDB's file format nor the Raft protocol: it sees only bytes on the disk and a replica's storage API.

pub mod capture;
pub mod check;
pub mod cli;
pub mod disk;
pub mod expect;
pub mod load;
pub mod mark;
pub mod record;
pub mod sealing;
pub mod shards;
pub mod walk;
pub mod workers;
