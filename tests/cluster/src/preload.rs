//! Builds the `LD_PRELOAD` libraries that intercept a process's calls to libc.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};

/// Compiles C source to a shared library in a directory, and returns its path.
pub fn build(dir: &Path, name: &str, text: &str) -> Result<PathBuf> {
    let (source, library) = (dir.join(format!("{name}.c")), dir.join(format!("{name}.so")));
    fs::write(&source, text).context("writing the interposer's source")?;
    let compiler = std::env::var_os("CC").unwrap_or_else(|| "cc".into());
    let status = Command::new(&compiler)
        .args(["-std=c23", "-Wall", "-Wextra", "-shared", "-fPIC", "-O1", "-o"])
        .arg(&library)
        .arg(&source)
        .arg("-ldl")
        .status()
        .with_context(|| format!("running {}", compiler.display()))?;
    ensure!(status.success(), "the interposer does not compile: {status}");
    Ok(library)
}
