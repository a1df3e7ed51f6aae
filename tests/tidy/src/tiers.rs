//! Every test target has a tier in `tests/tiers.txt`, and its manifest makes Cargo run it in that tier.
use anyhow::{Context as _, bail};
use serde::Deserialize;

use crate::Finding;

/// The table of tiers.
pub const TABLE: &str = "tests/tiers.txt";

/// The quickest command that runs a test target. Each tier includes the ones before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tier {
    /// `cargo test`.
    Quick,
    /// `cargo test --workspace`.
    Workspace,
    /// `tests/all`.
    Optimised,
}

/// One test executable.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Row {
    /// Its tier.
    pub tier: Tier,
    /// Its package.
    pub package: String,
    /// `lib` or `bin` for unit tests, or the name of an integration test.
    pub target: String,
}

#[derive(Deserialize)]
struct Metadata {
    packages: Vec<Package>,
    workspace_default_members: Vec<String>,
}

#[derive(Deserialize)]
struct Package {
    id: String,
    name: String,
    targets: Vec<Target>,
}

#[derive(Deserialize)]
struct Target {
    name: String,
    kind: Vec<String>,
    test: bool,
}

/// The rows of the table.
///
/// # Errors
/// If a line is malformed.
pub fn rows(table: &str) -> anyhow::Result<Vec<Row>> {
    let lines = table.lines().map(str::trim);
    let lines = lines.filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines
        .map(|line| row(line).with_context(|| format!("{TABLE}: `{line}`")))
        .collect()
}

fn row(line: &str) -> anyhow::Result<Row> {
    let (tier, package, target) = match *line.split_whitespace().collect::<Vec<_>>() {
        [tier, package, target] => (tier, package, target),
        [tier @ "optimised", package, target, threads] if threads.parse::<u8>().is_ok() => {
            (tier, package, target)
        }
        _ => bail!("expected a tier, a package, a target and, for `optimised`, an optional thread count"),
    };
    let tier = match tier {
        "quick" => Tier::Quick,
        "workspace" => Tier::Workspace,
        "optimised" => Tier::Optimised,
        _ => bail!("the tiers are quick, workspace and optimised"),
    };
    Ok(Row {
        tier,
        package: package.to_owned(),
        target: target.to_owned(),
    })
}

/// Targets without a row, rows without a target, and rows whose tier differs from the one that the manifests give.
/// `metadata` is the output of `cargo metadata --no-deps`.
///
/// # Errors
/// If the table or the metadata is malformed.
pub fn findings(table: &str, metadata: &str) -> anyhow::Result<Vec<Finding>> {
    let metadata: Metadata = serde_json::from_str(metadata).context("parsing cargo metadata")?;
    let mut rows = rows(table)?;
    let mut found = Vec::new();
    for package in &metadata.packages {
        let is_default = metadata.workspace_default_members.contains(&package.id);
        for target in &package.targets {
            let is = |kind: &str| target.kind.iter().any(|own| own == kind);
            let Some(name) = [("test", &*target.name), ("bin", "bin"), ("lib", "lib")]
                .into_iter()
                .find_map(|(kind, name)| is(kind).then_some(name))
            else {
                continue;
            };
            let actual = match (target.test, is_default) {
                (true, true) => Tier::Quick,
                (true, false) => Tier::Workspace,
                (false, _) => Tier::Optimised,
            };
            let at = rows
                .iter()
                .position(|row| row.package == package.name && row.target == name);
            match at.map(|at| rows.remove(at).tier) {
                Some(listed) if listed != actual => found.push(format!(
                    "{TABLE}: `{} {name}` is listed as {listed:?}, but Cargo runs it as {actual:?}; \
                     quick targets are in `default-members`, and optimised ones have `test = false`",
                    package.name
                )),
                None if target.test || is("test") => found.push(format!(
                    "{TABLE}: add a row for `{} {name}`, or set `test = false` if it has no tests",
                    package.name
                )),
                _ => {}
            }
        }
    }
    found.extend(rows.iter().map(|row| {
        format!(
            "{TABLE}: `{} {}` is listed twice or is no target",
            row.package, row.target
        )
    }));
    Ok(found)
}

/// Libraries and programs that contain unit tests, although no tier runs them.
///
/// # Errors
/// If the table is malformed.
pub fn never_run(
    table: &str,
    tree: &crate::Tree,
    packages: &[crate::manifest::Manifest],
) -> anyhow::Result<Vec<Finding>> {
    let rows = rows(table)?;
    let mut found = Vec::new();
    for file in tree.rust().filter(|file| file.text.contains("test]")) {
        let owner = packages
            .iter()
            .filter(|package| {
                file.path
                    .starts_with(format!("{}/src/", package.folder()).trim_start_matches('/'))
            })
            .max_by_key(|package| package.folder().len());
        let Some(owner) = owner else { continue };
        let runs = |row: &Row| row.package == owner.name && matches!(&*row.target, "lib" | "bin");
        if crate::rust::code(&file.text).contains("test]") && !rows.iter().any(runs) {
            found.push(format!(
                "{}: no tier runs the unit tests of `{}`; remove `test = false` from its manifest and add a row to {TABLE}",
                file.path, owner.name
            ));
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Tree;
    use crate::manifest::tests::one;

    const METADATA: &str = r#"{"workspace_default_members": ["a"], "packages": [
        {"id": "a", "name": "a", "targets": [
            {"name": "a", "kind": ["lib"], "test": true},
            {"name": "tool", "kind": ["bin"], "test": false},
            {"name": "hello", "kind": ["example"], "test": false},
            {"name": "slow", "kind": ["test"], "test": false}]},
        {"id": "b", "name": "b", "targets": [{"name": "b", "kind": ["bin"], "test": true}]}]}"#;
    const GOOD: &str = "# a comment\nquick a lib\n\noptimised a slow 8\nworkspace b bin\n";

    #[test]
    fn a_complete_table_passes() {
        assert_eq!(findings(GOOD, METADATA).unwrap(), Vec::<String>::new());
    }

    #[test]
    fn each_disagreement_with_the_manifests_is_found() {
        for (from, to, finding) in [
            ("quick a lib", "", "add a row for `a lib`"),
            ("optimised a slow 8", "", "add a row for `a slow`"),
            ("optimised a slow 8", "quick a slow", "runs it as Optimised"),
            ("workspace b", "quick b", "runs it as Workspace"),
            (
                "# a comment",
                "quick a gone",
                "`a gone` is listed twice or is no target",
            ),
            ("# a comment", "quick a lib", "`a lib` is listed twice"),
        ] {
            let found = findings(&GOOD.replace(from, to), METADATA).unwrap();
            assert!(matches!(&*found, [one] if one.contains(finding)), "{found:?}");
        }
    }

    #[test]
    fn a_malformed_row_is_an_error() {
        for line in ["slow a lib", "quick a", "quick a lib 8", "optimised a slow many"] {
            assert!(rows(line).is_err(), "{line}");
        }
    }

    #[test]
    fn unit_tests_without_a_row_are_found() {
        let tree = Tree::of(&[("somewhere/src/lib.rs", "#[tokio::test]\nasync fn one() {}")]);
        let packages = [one("a", "")];
        assert_eq!(never_run("quick a it", &tree, &packages).unwrap().len(), 1);
        assert!(never_run("quick a lib", &tree, &packages).unwrap().is_empty());
    }
}
