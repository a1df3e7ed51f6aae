//! The TypeScript SDK in Node. Its linter, unit tests, manual and examples are tested in `tests/cluster/e2e/web.rs`.

use std::path::Path;
use std::process::Command;
use std::sync::LazyLock;

use crate::stage::{Observer, ROOT};

/// Bundles and runs a program of `clients/web/test/programs`.
const RUNNER: &str = "clients/web/scripts/program.mjs";

static PACKAGES: LazyLock<bool> =
    LazyLock::new(|| throng_tools::npm_packages(&Path::new(ROOT).join("clients/web")));

/// The conformance adapter.
pub fn adapter() -> Option<Command> {
    program("adapter")
}

/// The scenario's driver, without its arguments.
pub fn driver() -> Option<Command> {
    program("driver")
}

fn program(name: &str) -> Option<Command> {
    let mut node = Command::new("node");
    node.arg(Path::new(ROOT).join(RUNNER)).arg(name);
    PACKAGES.then_some(node)
}

/// The replay observer.
pub fn observer() -> Option<Observer> {
    PACKAGES.then(|| (format!("node {RUNNER} observer"), Vec::new()))
}
