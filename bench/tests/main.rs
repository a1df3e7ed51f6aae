//! Small runs of the benchmarks, and the instruction guards, in one executable to save build time.

mod fanout;
mod guards;
mod unread;

const BENCH: &str = env!("CARGO_BIN_EXE_throng-bench");
