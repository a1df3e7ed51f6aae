//! The throng binary: all server roles and operator tools.
//!
//! It only chooses the allocator. The commands are libraries in the directories beside this file, so that they compile in parallel.

mod allocator;

fn main() -> std::process::ExitCode {
    throng_cli::run(allocator::release_free_memory)
}
