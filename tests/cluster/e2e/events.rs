//! Webhooks and the examples of docs/events.md, checked from outside by tests/events.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::support::Finished;

const CHECKS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/events");

/// The virtual environment of the checks and the examples.
pub fn venv() -> PathBuf {
    Path::new(env!("CARGO_TARGET_TMPDIR")).join("events")
}

/// An interpreter with the `standardwebhooks` library.
pub fn interpreter() -> Option<PathBuf> {
    throng_tools::python(&venv(), &Path::new(CHECKS).join("requirements.txt"))
}

#[test]
fn webhooks_are_signed_and_survive_bad_receivers_and_gaps() {
    let Some(python) = interpreter() else { return };
    let mut checks = Command::new(python);
    checks.arg(format!("{CHECKS}/main.py"));
    checks.args(["--json", "--seed", "1", "--binary", env!("CARGO_BIN_EXE_throng")]);
    Finished::of(&mut checks).ok();
}

#[test]
fn the_manual_shows_the_receiver_that_is_tested() {
    let block = format!(
        "```python\n{}```",
        include_str!("../../../docs/events-receiver.py")
    );
    assert!(
        include_str!("../../../docs/events.md").contains(&block),
        "copy docs/events-receiver.py into docs/events.md"
    );
}
