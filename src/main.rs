//! The throng binary: all server roles and operator tools.
//!
//! It only parses the command line, assembles the workspace's packages, and turns their results into text, JSON and exit codes.
//! Product logic does not belong here.

mod cli;

fn main() -> std::process::ExitCode {
    cli::run()
}
