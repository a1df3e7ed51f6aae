//! Builds the workspace, and measures its artifacts: functions in object code, and the size of crate metadata.

use std::collections::{BTreeMap, HashSet};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result};
use serde::Deserialize;
use throng_tidy::tiers::{Row, Tier};

use crate::budget::{Counts, Measured};
use crate::cargo;

/// A `compiler-artifact` message of Cargo.
#[derive(Deserialize)]
struct Artifact {
    package_id: String,
    target: Target,
    profile: Profile,
    filenames: Vec<PathBuf>,
    executable: Option<PathBuf>,
}

#[derive(Deserialize)]
struct Target {
    name: String,
    kind: Vec<String>,
}

#[derive(Deserialize)]
struct Profile {
    test: bool,
}

impl Artifact {
    fn file(&self, extension: &str) -> Option<&Path> {
        let mut files = self.filenames.iter().map(PathBuf::as_path);
        files.find(|file| file.extension().is_some_and(|own| own == extension))
    }

    /// Its name in the budget, such as `throng-core lib`, `throng-core lib tests` or `throng-core test cluster`.
    /// Build scripts and third-party crates have none.
    fn name(&self) -> Option<String> {
        let (path, version) = self.package_id.strip_prefix("path+")?.split_once('#')?;
        // The id omits a name that equals the directory's.
        let package = version
            .split_once('@')
            .map(|(name, _)| name)
            .or(path.rsplit('/').next())?;
        match (self.target.kind.first()?.as_str(), self.profile.test) {
            ("custom-build", _) => None,
            (kind @ ("test" | "example"), _) => Some(format!("{package} {kind} {}", self.target.name)),
            ("bin", false) => Some(format!("{package} bin")),
            ("bin", true) => Some(format!("{package} bin tests")),
            (_, false) => Some(format!("{package} lib")),
            (_, true) => Some(format!("{package} lib tests")),
        }
    }
}

fn build(command: &str) -> Result<Vec<Artifact>> {
    let messages = cargo::run(&format!(
        "{command} --quiet --message-format json-render-diagnostics"
    ))?;
    let artifacts = messages
        .lines()
        .filter(|line| line.contains(r#""reason":"compiler-artifact""#));
    artifacts
        .map(|line| serde_json::from_str(line).context("parsing a message of Cargo"))
        .collect()
}

/// The size of each library's `.rmeta` file, which tracks the time of the compiler's front end.
pub fn measure_metadata(profile: &str) -> Result<Counts> {
    let mut sizes = Counts::new();
    // An optimised incremental build exports fewer inlinable functions, and its metadata is several percent smaller than that of CI.
    let config = if profile == "dev" {
        ""
    } else {
        " --config build.incremental=false"
    };
    for artifact in build(&format!("test --no-run --workspace --profile {profile}{config}"))? {
        if let Some((name, file)) = artifact.name().zip(artifact.file("rmeta")) {
            let bytes = file
                .metadata()
                .with_context(|| format!("reading {}", file.display()))?;
            sizes.insert(name, usize::try_from(bytes.len().div_ceil(1024))?);
        }
    }
    Ok(sizes)
}

/// The functions of each library, program and test harness in the profile `dev`, and their totals per command.
pub fn measure_functions(rows: &[Row], measured: &mut Measured) -> Result<()> {
    let (up, quick) = (build("build --bin throng")?, build("test --no-run")?);
    let mut all = build("test --no-run --workspace")?;
    all.extend(build(
        "test --no-run --workspace --features throng/process-tests --test *",
    )?);
    for row in rows
        .iter()
        .filter(|row| row.tier == Tier::Optimised && row.target == "lib")
    {
        all.extend(build(&format!("test-package {} --lib --no-run", row.package))?);
    }

    let libraries: BTreeMap<_, _> = all
        .iter()
        .filter_map(|one| Some((one.file("rlib")?, one.name())))
        .collect();
    let mut in_libraries = HashSet::new();
    for (file, name) in libraries {
        let functions = functions(file)?;
        measured
            .functions
            .extend(name.map(|name| (name, functions.len())));
        in_libraries.extend(functions);
    }
    // An executable is charged only for the functions that were compiled for it.
    let executables: BTreeMap<_, _> = all
        .iter()
        .filter_map(|one| one.name().zip(one.executable.as_ref()))
        .collect();
    for (name, file) in executables {
        let own = functions(file)?.difference(&in_libraries).count();
        measured.functions.insert(name, own);
    }
    for (command, artifacts) in [("up", up), ("quick", quick), ("all", all)] {
        let names = artifacts.iter().filter_map(Artifact::name).collect();
        measured.units.insert(command.to_owned(), names);
    }
    Ok(())
}

/// The distinct symbols of functions that a library or an executable defines.
fn functions(file: &Path) -> Result<HashSet<String>> {
    let symbols = cargo::output(Command::new("nm").args(["--defined-only", "--no-sort"]).arg(file))?;
    let functions = symbols
        .lines()
        .filter_map(|line| match *line.split(' ').collect::<Vec<_>>() {
            [_, "t" | "T" | "W", symbol] => Some(symbol.to_owned()),
            _ => None,
        });
    Ok(functions.collect())
}
