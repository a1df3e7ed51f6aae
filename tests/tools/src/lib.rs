//! Tools beside Rust that tests drive: compilers, interpreters, valgrind, curl.
//!
//! A test without its tool holds nothing, and `ok` beside its name says otherwise. So it says on the terminal what it left out,
//! past what `cargo test` captures; where everything is to be tested, with `CI` set, it fails.
//!
//! Tests also get from here what else depends on the machine: free ports, and whether bounds on wall time are checked.

mod npm;
mod ports;
mod profile;
mod python;
mod timed;

use std::env;
use std::io::{self, Write as _};
use std::path::Path;
use std::process::Output;
use std::thread;

pub use npm::npm_packages;
pub use ports::free_addresses;
pub use profile::{OPT_LEVEL, cases};
pub use python::python;
pub use timed::{assert_timed, is_timed};

/// The output of a tool, or `None` where it is absent.
///
/// # Panics
///
/// If the tool cannot be run, and under CI if it is absent.
pub fn present(tool: &str, output: io::Result<Output>) -> Option<Output> {
    match output {
        Ok(output) => Some(output),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            left_out(&format!("{tool} is not installed"));
            None
        }
        Err(error) => panic!("{tool}: {error}"),
    }
}

/// Whether a program is installed; a test without it leaves out what it is for.
#[must_use]
pub fn has(program: &str) -> bool {
    let found = env::var_os("PATH").is_some_and(|path| is_in(env::split_paths(&path), program));
    if !found {
        left_out(&format!("{program} is not installed"));
    }
    found
}

/// Whether this is Linux. Elsewhere the running test is left out, because it needs the named facility.
#[must_use]
pub fn on_linux(facility: &str) -> bool {
    if !cfg!(target_os = "linux") {
        left_out(&format!("it needs {facility} of Linux"));
    }
    cfg!(target_os = "linux")
}

/// Tells that the running test leaves something out for want of what everybody can have. With `CI` set that is a failure.
///
/// # Panics
///
/// Under CI.
pub fn left_out(why: &str) {
    assert!(env::var_os("CI").is_none(), "{why}; under CI that is a failure");
    tell(why);
}

/// Tells that the running test leaves something out, as it may anywhere.
pub fn tell(why: &str) {
    // Threads of tests have their names. A terminal that is gone is nobody's loss.
    let line = line(thread::current().name().unwrap_or("a test"), why);
    let _ = io::stderr().write_all(line.as_bytes());
}

/// A line of its own, whatever stands on the terminal.
fn line(test: &str, why: &str) -> String {
    format!("\nLEFT OUT {test}: {why}\n")
}

fn is_in(folders: impl IntoIterator<Item = impl AsRef<Path>>, program: &str) -> bool {
    folders
        .into_iter()
        .any(|folder| folder.as_ref().join(program).is_file())
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    /// Run by the next one, in a process without any tools.
    #[test]
    fn a_test_that_needs_a_tool() {
        if has("sh") {
            assert!(is_in(env::split_paths(&env::var_os("PATH").unwrap()), "sh"));
        }
    }

    #[test]
    fn what_is_left_out_is_seen_past_the_capture_and_fails_under_ci() {
        let run = |ci: bool| {
            let mut command = Command::new(env::current_exe().unwrap());
            command.args(["--exact", "tests::a_test_that_needs_a_tool"]);
            command.env("PATH", "/nowhere").env_remove("CI");
            if ci {
                command.env("CI", "true");
            }
            let output = command.output().unwrap();
            let told = String::from_utf8(output.stderr).unwrap();
            (output.status.success(), told)
        };
        let told = "\nLEFT OUT tests::a_test_that_needs_a_tool: sh is not installed\n";
        assert_eq!(run(false), (true, told.to_owned()));
        assert!(!run(true).0);
    }
}
