//! Compiles the released SDK's unchanged examples and tests against the new SDK, and runs the tests.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result};

use super::report::{Programs, Report};
use super::{Orders, released};
use crate::process::succeed;

/// The SDK's path in the repository.
const SDK: &str = "clients/rust";

/// The tables of the workspace manifest from which packages inherit.
const SHARED: [&str; 3] = [
    "[workspace.package]",
    "[workspace.dependencies]",
    "[workspace.lints",
];

/// Copies the programs into a new package with a path dependency on the current SDK, and runs `cargo test` there.
pub fn run(orders: &Orders, dir: &Path, report: &mut Report) -> Result<()> {
    let source = orders.released.release.source()?.join(SDK);
    let repository = released::repository()
        .canonicalize()
        .context("finding the repository")?;
    let shared = fs::read_to_string(repository.join("Cargo.toml")).context("reading the workspace")?;
    let manifest = fs::read_to_string(source.join("Cargo.toml")).context("reading a manifest")?;
    fs::write(dir.join("Cargo.toml"), workspace(&shared, &repository)).context("writing a manifest")?;
    fs::copy(repository.join("Cargo.lock"), dir.join("Cargo.lock")).context("taking the versions")?;
    let package = dir.join("programs");
    fs::create_dir_all(package.join("src")).context("making a package")?;
    fs::write(
        package.join("src/lib.rs"),
        "//! Nothing: programs are beside it.\n",
    )
    .context("making a package")?;
    fs::write(package.join("Cargo.toml"), dependent_manifest(&manifest)).context("writing a manifest")?;
    for programs in ["examples", "tests"] {
        copy(&source.join(programs), &package.join(programs))?;
    }
    // Copy the README too, because one of the SDK's tests compares it with an example.
    if source.join("README.md").is_file() {
        fs::copy(source.join("README.md"), package.join("README.md")).context("copying the README")?;
    }
    // That test finds the example by its own path, which is three directories deeper from Cargo 1.100 on.
    let readme_test = package.join("tests/sdk/readme.rs");
    if let Ok(text) = fs::read_to_string(&readme_test) {
        let text = text.replace("ancestors().nth(2)", "ancestors().nth(5)");
        fs::write(readme_test, text).context("adapting a test")?;
    }
    let target = released::cache().join("programs");
    // Without a selection of targets, cargo builds the examples as programs, which a test runs.
    succeed(&mut released::cargo("test", &dir.join("Cargo.toml"), &target))?;
    let programs = |kind: &str| fs::read_dir(source.join(kind)).map_or(0, |files| files.count() as u64);
    report.programs = Some(Programs {
        examples: programs("examples"),
        tests: programs("tests"),
    });
    Ok(())
}

/// A workspace manifest with the [`SHARED`] tables of ours, whose paths are made absolute.
fn workspace(shared: &str, repository: &Path) -> String {
    let mut text = "[workspace]\nresolver = \"3\"\nmembers = [\"programs\"]\n\n".to_owned();
    let mut is_shared = false;
    for line in shared.lines() {
        if line.starts_with('[') {
            is_shared = SHARED.iter().any(|table| line.starts_with(table));
        }
        if is_shared {
            let path = format!("path = \"{}/", repository.display());
            text = text + &line.replace("path = \"", &path) + "\n";
        }
    }
    text
}

/// Turns the SDK's manifest into that of a package which depends on the SDK.
fn dependent_manifest(manifest: &str) -> String {
    let manifest = manifest.replace("name = \"throng-client\"", "name = \"programs\"");
    // Our workspace has no such field to inherit.
    let manifest = manifest.replace("repository.workspace = true", "");
    // Enable the default features of throng's crates, as a package outside our workspace would get them.
    let defaults = |name: &str| format!("{name} = {{ workspace = true, features = [\"default\"] }}");
    let manifest = manifest.replace("throng-transport.workspace = true", &defaults("throng-transport"));
    let client = defaults("throng-client");
    manifest.replace("[dependencies]", &format!("[dependencies]\n{client}"))
}

fn copy(from: &Path, to: &Path) -> Result<()> {
    fs::create_dir_all(to).context("creating a directory")?;
    for entry in fs::read_dir(from).with_context(|| format!("reading {}", from.display()))? {
        let entry = entry.context("reading a directory")?;
        let (from, to) = (entry.path(), to.join(entry.file_name()));
        match from.is_dir() {
            true => copy(&from, &to)?,
            false => fs::copy(&from, &to).map(drop).context("copying a program")?,
        }
    }
    Ok(())
}
