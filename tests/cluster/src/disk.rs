//! Disk fault injection: an `LD_PRELOAD` library that blocks or delays a node's fsyncs, or fails its writes with `ENOSPC`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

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
    hold_checkpoint: PathBuf,
    delay: PathBuf,
    full: PathBuf,
}

impl Disk {
    /// Names the marker files in a directory, without creating them.
    pub fn new(library: &Path, dir: &Path, name: &str) -> Self {
        let file = |switch: &str| dir.join(format!("{name}.{switch}"));
        Self {
            library: library.to_owned(),
            hold: file("hold"),
            hold_checkpoint: file("hold-checkpoint"),
            delay: file("delay"),
            full: file("full"),
        }
    }

    /// Makes a command preload the library, with these switches.
    pub fn preload(&self, command: &mut Command) {
        command.env("LD_PRELOAD", &self.library);
        command
            .env("THRONG_DISK_HOLD", &self.hold)
            .env("THRONG_DISK_HOLD_CHECKPOINT", &self.hold_checkpoint)
            .env("THRONG_DISK_DELAY", &self.delay)
            .env("THRONG_DISK_FULL", &self.full);
    }

    /// Blocks every fsync until [`Self::release`].
    pub fn hold(&self) -> Result<()> {
        fs::write(&self.hold, "").context("holding the disk")
    }

    /// Like [`Self::hold`], but only for LMDB's checkpoints: the WAL keeps working.
    pub fn hold_checkpoint(&self) -> Result<()> {
        fs::write(&self.hold_checkpoint, "").context("holding the checkpoints")
    }

    /// Adds a delay to every fsync until [`Self::release`].
    pub fn delay(&self, delay: Duration) -> Result<()> {
        fs::write(&self.delay, delay.as_millis().to_string()).context("slowing the disk")
    }

    /// Ends any hold or delay.
    pub fn release(&self) -> Result<()> {
        let markers = [&self.hold, &self.hold_checkpoint, &self.delay].into_iter();
        let removed = markers
            .filter(|marker| marker.exists())
            .try_for_each(fs::remove_file);
        removed.context("releasing the disk")
    }

    /// Fails file writes with `ENOSPC` until [`Self::free`].
    pub fn fill(&self) -> Result<()> {
        fs::write(&self.full, "").context("filling the disk")
    }

    pub fn free(&self) -> Result<()> {
        fs::remove_file(&self.full).context("freeing the disk")
    }
}
