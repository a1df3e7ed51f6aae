//! The releases that upgrades start from: their sources and binaries, built once from the git history and cached.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::str::FromStr;

use anyhow::{Context, Result, ensure};
use throng_protocol::model::ClusterVersion;

use crate::process::{Binary, succeed};
use crate::progress;

/// Every release, oldest first. CONTRIBUTING.md lists the same.
pub const RELEASES: [Release; 4] = [
    Release {
        commit: "f3a9132",
        level: ClusterVersion::V1,
    },
    Release {
        commit: "524a827",
        level: ClusterVersion::V2,
    },
    Release {
        commit: "c1c21dc",
        level: ClusterVersion::V3,
    },
    Release {
        commit: "23fac94",
        level: ClusterVersion::V4,
    },
];

/// The root of the git repository.
const REPOSITORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

/// The file name of a cached performance baseline.
const OPTIMISED: &str = "throng-dist";

/// A released commit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Release {
    /// Its abbreviated hash.
    pub commit: &'static str,
    /// The newest cluster version that it supports.
    pub level: ClusterVersion,
}

impl FromStr for Release {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let found = RELEASES
            .into_iter()
            .find(|release| text.starts_with(release.commit));
        found.ok_or_else(|| format!("the releases are: {}", RELEASES.map(|one| one.commit).join(", ")))
    }
}

impl Release {
    /// Where its sources and its binary are cached.
    fn dir(self) -> PathBuf {
        cache().join(self.commit)
    }

    /// Its sources, which are extracted from the git history on first use.
    pub fn source(self) -> Result<PathBuf> {
        source(self.commit, &self.dir())
    }
}

/// A build of a release.
#[derive(Debug, Clone)]
pub struct Released {
    pub release: Release,
    pub binary: Binary,
}

impl Released {
    /// Uses an existing binary.
    pub fn with(release: Release, binary: &Path) -> Result<Self> {
        ensure!(binary.is_file(), "there is no binary at {}", binary.display());
        let binary = Binary::new(binary);
        Ok(Self { release, binary })
    }

    /// Uses a cached binary of either profile, or builds the one that compiles faster.
    pub fn kept_or_built(release: Release) -> Result<Self> {
        if !release.dir().join("throng").is_file() && release.dir().join(OPTIMISED).is_file() {
            return Self::optimised(release);
        }
        // Up to cluster version 3, `dev` was the optimised profile with debug assertions.
        match release.level <= ClusterVersion::V3 {
            true => Self::with_profile(release, "throng", "dev", "debug"),
            false => Self::with_profile(release, "throng", "ci", "ci"),
        }
    }

    /// Like [`Self::kept_or_built`], but always with the profile for production, as a performance baseline.
    pub fn optimised(release: Release) -> Result<Self> {
        // The first release has the settings of `dist` under another name.
        let profile = if release.level == ClusterVersion::V1 {
            "release"
        } else {
            "dist"
        };
        Self::with_profile(release, OPTIMISED, profile, profile)
    }

    /// `output` is the directory to which Cargo writes the profile's binaries.
    fn with_profile(release: Release, name: &str, profile: &str, output: &str) -> Result<Self> {
        let dir = release.dir();
        let kept = dir.join(name);
        if !kept.is_file() {
            let source = release.source()?;
            progress(format_args!(
                "building throng as of {} into {}: once, and it takes minutes",
                release.commit,
                dir.display()
            ));
            let build = dir.join("build");
            let mut cargo = cargo("build", &source.join("Cargo.toml"), &build);
            succeed(cargo.args(["--locked", "--package", "throng", "--profile", profile]))?;
            // Atomic: an interrupted build leaves no partial binary.
            std::fs::rename(build.join(output).join("throng"), &kept).context("keeping the binary")?;
            std::fs::remove_dir_all(&build).context("removing the build directory")?;
        }
        Self::with(release, &kept)
    }
}

/// The directory of everything that is built for upgrade tests.
pub fn cache() -> PathBuf {
    target().join("released")
}

pub fn repository() -> &'static Path {
    Path::new(REPOSITORY)
}

/// The interpreter of the virtual environment that the tests create for the Python client, if it exists.
pub fn python() -> Option<PathBuf> {
    let python = target().join("tmp/python/bin/python3");
    if python.is_file() {
        return Some(python);
    }
    progress(format_args!(
        "the Python client is left out: name an interpreter with --python, or run `cargo test-processes python` first"
    ));
    None
}

fn target() -> PathBuf {
    let target = std::env::var_os("CARGO_TARGET_DIR");
    target.map_or_else(|| repository().join("target"), PathBuf::from)
}

fn source(commit: &str, dir: &Path) -> Result<PathBuf> {
    let source = dir.join("source");
    if source.is_dir() {
        return Ok(source);
    }
    let (fresh, archive) = (dir.join("source.new"), dir.join("source.tar"));
    if fresh.is_dir() {
        std::fs::remove_dir_all(&fresh).context("removing half of the sources")?;
    }
    std::fs::create_dir_all(&fresh).context("creating a directory for the sources")?;
    let mut git = Command::new("git");
    git.arg("-C")
        .arg(repository())
        .args(["archive", commit, "--output"]);
    succeed(git.arg(&archive))
        .context("it takes a clone with the whole history (`git fetch --unshallow`)")?;
    let mut tar = Command::new("tar");
    succeed(tar.arg("-xf").arg(&archive).arg("-C").arg(&fresh))?;
    std::fs::remove_file(&archive).context("removing the archive")?;
    std::fs::rename(&fresh, &source).context("keeping the sources")?;
    Ok(source)
}

/// A cargo command for another workspace, with its own target directory.
pub fn cargo(command: &str, manifest: &Path, target: &Path) -> Command {
    let program = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let mut cargo = Command::new(program);
    cargo.arg(command).arg("--manifest-path").arg(manifest);
    cargo.arg("--target-dir").arg(target);
    // It would inherit this from our `.cargo/config.toml`, and an older mimalloc then cannot reserve its arenas.
    cargo.env("CFLAGS_x86_64_unknown_linux_gnu", "");
    cargo
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_release_is_built_without_our_c_flags() {
        let config = std::fs::read_to_string(repository().join(".cargo/config.toml")).unwrap();
        let names = config.lines().filter_map(|line| Some(line.split_once(" = ")?.0));
        let ours = Vec::from_iter(names.filter(|name| name.contains("CFLAGS")));
        let command = cargo("build", Path::new("Cargo.toml"), Path::new("target"));
        assert_eq!(Vec::from_iter(command.get_envs().map(|(name, _)| name)), ours);
    }

    #[test]
    fn the_releases_are_those_that_contributing_lists() {
        let page = std::fs::read_to_string(repository().join("CONTRIBUTING.md")).unwrap();
        let (_, section) = page.split_once("\n## Compatibility\n").unwrap();
        let rows = section
            .lines()
            .filter(|line| line.starts_with("| ") && line.ends_with("` |"));
        let listed: Vec<Release> = rows
            .filter_map(|row| row.split('`').nth(1))
            .map(|commit| commit.parse().unwrap())
            .collect();
        assert_eq!(listed, RELEASES);
    }
}
