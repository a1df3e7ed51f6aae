//! The packages that each command compiles, from `cargo tree`.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;

use crate::budget::Counts;
use crate::cargo;

/// Takes part in feature resolution, but its dependencies are not compiled for it.
const FEATURES: &str = "throng-features";

/// A package with its version and enabled features, as `cargo tree` prints it.
type Variant = String;

/// The variants that the README's two commands and the whole workspace compile.
pub struct Graphs {
    up: BTreeSet<Variant>,
    quick: BTreeSet<Variant>,
    all: BTreeSet<Variant>,
}

impl Graphs {
    pub fn read() -> Result<Self> {
        Ok(Self {
            up: tree("--edges no-dev", |root| root == "throng")?,
            quick: tree("--edges normal,build,dev", |root| root != FEATURES)?,
            all: tree("--workspace", |root| root != FEATURES)?,
        })
    }

    /// The number of third-party variants per command.
    pub fn dependencies(&self) -> Counts {
        let count = |graph: &BTreeSet<Variant>| graph.iter().filter(|variant| !is_ours(variant)).count();
        [("up", &self.up), ("quick", &self.quick), ("all", &self.all)]
            .map(|(name, graph)| (name.to_owned(), count(graph)))
            .into()
    }

    /// The names of all packages that `cargo test` compiles.
    pub fn quick_tier(&self) -> BTreeSet<String> {
        self.quick
            .iter()
            .map(|variant| name(variant).to_owned())
            .collect()
    }

    /// The commands that do not share the workspace's build, each with a variant that only it compiles.
    pub fn unshared(&self) -> Result<Vec<(String, Variant)>> {
        let mut graphs = vec![
            ("cargo run".to_owned(), self.up.clone()),
            ("cargo test".to_owned(), self.quick.clone()),
        ];
        for package in self
            .all
            .iter()
            .filter(|variant| is_ours(variant))
            .map(|ours| name(ours))
        {
            let selection = format!("--package {FEATURES} --package {package}");
            let graph = tree(&selection, |root| root == package)?;
            graphs.push((format!("cargo test-package {package}"), graph));
        }
        let own = graphs.into_iter().flat_map(|(command, graph)| {
            let variants = graph.into_iter().filter(|variant| !self.all.contains(variant));
            variants.map(move |variant| (command.clone(), variant))
        });
        Ok(own.collect())
    }
}

fn tree(selection: &str, is_compiled: impl Fn(&str) -> bool) -> Result<BTreeSet<Variant>> {
    let options = "--quiet --target x86_64-unknown-linux-gnu --prefix depth --format |{p}[{f}]";
    Ok(reachable(
        &cargo::run(&format!("tree {selection} {options}"))?,
        is_compiled,
    ))
}

/// The variants below the chosen roots. Cargo prints a package's dependencies only once, possibly under another root.
fn reachable(tree: &str, is_compiled: impl Fn(&str) -> bool) -> BTreeSet<Variant> {
    let mut edges: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    let (mut path, mut open) = (Vec::new(), Vec::new());
    for (depth, variant) in tree.lines().filter_map(|line| line.split_once('|')) {
        let variant = variant.trim_end_matches(" (*)");
        path.truncate(depth.parse().unwrap_or(0));
        match path.last() {
            Some(parent) => edges.entry(*parent).or_default().push(variant),
            None if is_compiled(name(variant)) => open.push(variant),
            None => {}
        }
        path.push(variant);
    }
    let mut found = BTreeSet::new();
    while let Some(variant) = open.pop() {
        if found.insert(variant.to_owned()) {
            open.extend(edges.get(variant).into_iter().flatten());
        }
    }
    found
}

fn name(variant: &str) -> &str {
    variant.split(' ').next().unwrap_or(variant)
}

fn is_ours(variant: &str) -> bool {
    variant.starts_with("throng")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_subtree_printed_under_another_root_is_followed() {
        let tree = "0|a v1[]\n1|b v1[x]\n2|c v1[]\n1|d v1[]\n\n0|e v1[]\n1|b v1[x] (*)\n";
        let found = reachable(tree, |root| root == "e");
        assert_eq!(Vec::from_iter(found), ["b v1[x]", "c v1[]", "e v1[]"]);
    }
}
