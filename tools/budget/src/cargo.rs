//! Runs Cargo and other programs for their output.

use std::env;
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, ensure};

/// The output of a Cargo command, whose arguments are separated by spaces.
pub fn run(arguments: &str) -> Result<String> {
    let mut cargo = Command::new("cargo");
    // `cargo run` sets these. Build scripts that watch them would run again, and everything above them would be recompiled.
    for (name, _) in env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("CARGO_PKG_") || text.starts_with("CARGO_MANIFEST_") {
            cargo.env_remove(&name);
        }
    }
    cargo.args(arguments.split(' ')).arg("--locked");
    output(cargo.stderr(Stdio::inherit()))
}

/// The compiler's version and target, such as `1.95.0 x86_64-unknown-linux-gnu`.
pub fn compiler() -> Result<String> {
    let text = output(Command::new("rustc").arg("-vV"))?;
    let field = |name| text.lines().find_map(|line| line.strip_prefix(name));
    let (release, host) = field("release: ")
        .zip(field("host: "))
        .context("parsing `rustc -vV`")?;
    Ok(format!("{release} {host}"))
}

/// The standard output of a command that must succeed.
pub fn output(command: &mut Command) -> Result<String> {
    let program = command.get_program().display().to_string();
    let output = command.output().with_context(|| format!("running {program}"))?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{program} failed\n{errors}");
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
