//! The build budget: counts the work of a build and compares it with `build-budget.json`.
//!
//! It counts work instead of time, so the verdict does not depend on the machine. `docs/develop/building.md` explains the figures.

mod artifacts;
mod budget;
mod cargo;
mod graph;

use std::fs;
use std::process::ExitCode;

use anyhow::{Context as _, Result};
use clap::Parser;
use throng_tidy::tiers::{self, Tier};

use crate::budget::{Budget, Counts, FILE, Measured};

/// Builds all tests in the profile `dev`, and checks the work of that build against build-budget.json.
///
/// Exit codes: 0 within the budget, 1 over it, 2 usage error, 3 could not run.
#[derive(Debug, Parser)]
struct Args {
    /// Check the build of this optimised profile instead, without function counts
    #[arg(long, value_name = "NAME")]
    profile: Option<String>,
    /// Record the measured figures; the totals of functions and the lists of packages are edited by hand
    #[arg(long)]
    write: bool,
}

fn main() -> ExitCode {
    match run(&Args::parse()) {
        Ok(findings) if findings.is_empty() => {
            println!("the figures above are within the budget");
            ExitCode::SUCCESS
        }
        Ok(findings) => {
            println!("{}", findings.join("\n"));
            println!(
                "Remove the cause, or raise {FILE} by adding `--write` to this command, and give the reason in the commit."
            );
            ExitCode::FAILURE
        }
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::from(3)
        }
    }
}

fn run(args: &Args) -> Result<Vec<String>> {
    std::env::set_current_dir(throng_tidy::tree::root()).context("entering the checkout")?;
    let mut budget: Budget = serde_json::from_str(&read(FILE)?).with_context(|| format!("parsing {FILE}"))?;
    let rows = tiers::rows(&read(tiers::TABLE)?)?;
    let graphs = graph::Graphs::read()?;
    let quick = rows.iter().filter(|row| row.tier == Tier::Quick).count();
    let mut measured = Measured {
        optimised_in_dev: optimised_in_dev(&read("Cargo.toml")?)?,
        dependencies: graphs.dependencies(),
        executables: Counts::from([("quick".into(), quick), ("all".into(), rows.len())]),
        in_quick_tier: graphs.quick_tier(),
        unshared: graphs.unshared()?,
        ..Measured::default()
    };
    let compiler = cargo::compiler()?;
    if !args.write && compiler != budget.compiler {
        println!(
            "LEFT OUT functions and metadata: the budget is for {}, not {compiler}",
            budget.compiler
        );
    } else if let Some(profile) = &args.profile {
        measured.optimised_metadata_kib = artifacts::measure_metadata(profile)?;
    } else {
        measured.metadata_kib = artifacts::measure_metadata("dev")?;
        artifacts::measure_functions(&rows, &mut measured)?;
    }
    if args.write {
        budget.record(compiler, &measured);
        let text = serde_json::to_string_pretty(&budget)? + "\n";
        fs::write(FILE, text).with_context(|| format!("writing {FILE}"))?;
    }
    println!("{}", measured.summary());
    Ok(budget.findings(&measured))
}

fn read(path: &str) -> Result<String> {
    fs::read_to_string(path).with_context(|| format!("reading {path}"))
}

/// The packages that the profiles `dev` and `test` optimise. Settings for many packages have names such as `*`.
fn optimised_in_dev(manifest: &str) -> Result<Vec<String>> {
    let manifest: toml::Table = manifest.parse().context("parsing Cargo.toml")?;
    let profiles = ["dev", "test"].map(|name| manifest.get("profile").and_then(|all| all.get(name)));
    let mut settings = Vec::new();
    for profile in profiles.into_iter().flatten() {
        settings.push(("the whole profile", profile));
        settings.extend(
            profile
                .get("build-override")
                .map(|table| ("build-override", table)),
        );
        let packages = profile.get("package").and_then(toml::Value::as_table);
        settings.extend(
            packages
                .into_iter()
                .flatten()
                .map(|(name, table)| (&**name, table)),
        );
    }
    settings.retain(|(_, table)| {
        table
            .get("opt-level")
            .is_some_and(|level| level.as_integer() != Some(0))
    });
    Ok(settings.into_iter().map(|(name, _)| name.to_owned()).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_way_to_optimise_the_dev_profile_is_seen() {
        let manifest = "[profile.dev]\nopt-level = 1\nbuild-override.opt-level = 3\n\
            [profile.dev.package]\n'*'.opt-level = 's'\nplain.opt-level = 0\nquiet.debug = false\n\
            [profile.test.package.ring]\nopt-level = 2\n[profile.ci]\nopt-level = 1";
        assert_eq!(
            optimised_in_dev(manifest).unwrap(),
            ["the whole profile", "build-override", "*", "ring"]
        );
    }
}
