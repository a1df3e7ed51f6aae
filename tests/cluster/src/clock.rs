//! Clock skew injection: an `LD_PRELOAD` library that offsets a process's wall clock.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;

use crate::preload;

const SOURCE: &str = include_str!("../interposer/clock.c");

/// The compiled library.
#[derive(Debug, Clone)]
pub struct Clock(PathBuf);

impl Clock {
    /// Compiles the library into a directory. It needs a C compiler, as building throng does.
    pub fn build(dir: &Path) -> Result<Self> {
        preload::build(dir, "clock", SOURCE).map(Self)
    }

    /// Sets a command's wall clock `ahead_s` seconds ahead, or behind if that is negative.
    pub fn set(&self, command: &mut Command, ahead_s: i64) {
        command
            .env("LD_PRELOAD", &self.0)
            .env("THRONG_CLOCK_AHEAD", ahead_s.to_string());
    }
}
