//! The binary `throng-power`, a thin wrapper around the library.

use std::process::ExitCode;

use clap::Parser;
use throng_power::cli::{self, PowerCut};

#[derive(Debug, Parser)]
#[command(
    name = "throng-power",
    about = "Power cuts at every recorded write of a store"
)]
enum Command {
    /// Record a workload on a real store, simulate a power cut at every write, and check the store
    PowerCut(PowerCut),
}

fn main() -> ExitCode {
    let Command::PowerCut(args) = Command::parse();
    cli::run(&args)
}
