//! Disk fault injection: an `LD_PRELOAD` library that blocks a node's fsyncs, or fails its writes with `ENOSPC`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};

use crate::preload;

const SOURCE: &str = include_str!("../interposer/disk.c");

/// Compiles the library into a directory. It needs a C compiler, as building throng does.
pub fn build(dir: &Path) -> Result<PathBuf> {
    preload::build(dir, "disk", SOURCE)
}

/// The fault switches of one node's disk. Each is on while its marker file exists.
#[derive(Debug, Clone)]
pub struct Disk {
    library: PathBuf,
    hold: PathBuf,
    full: PathBuf,
}

impl Disk {
    /// Names the marker files in a directory, without creating them.
    pub fn new(library: &Path, dir: &Path, name: &str) -> Self {
        let file = |switch: &str| dir.join(format!("{name}.{switch}"));
        Self {
            library: library.to_owned(),
            hold: file("hold"),
            full: file("full"),
        }
    }

    /// Makes a command preload the library, with these switches.
    pub fn preload(&self, command: &mut Command) {
        command.env("LD_PRELOAD", &self.library);
        command
            .env("THRONG_DISK_HOLD", &self.hold)
            .env("THRONG_DISK_FULL", &self.full);
    }

    /// Blocks every fsync until [`Self::release`].
    pub fn hold(&self) -> Result<()> {
        fs::write(&self.hold, "").context("holding the disk")
    }

    pub fn release(&self) -> Result<()> {
        fs::remove_file(&self.hold).context("releasing the disk")
    }

    /// Fails file writes with `ENOSPC` until [`Self::free`].
    pub fn fill(&self) -> Result<()> {
        fs::write(&self.full, "").context("filling the disk")
    }

    pub fn free(&self) -> Result<()> {
        fs::remove_file(&self.full).context("freeing the disk")
    }
}
