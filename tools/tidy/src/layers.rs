//! Layering inside a crate: a top-level module imports only the modules below it, so no import cycle joins two of them.
//!
//! Paths are read as text, in tests too: `crate::a`, groups such as `crate::{a, b::c}`, and chains of `super` that reach the crate
//! root. A name that the root only re-exports is a finding, because it hides the layer it comes from. The exception is
//! `$crate::` in a file that exports a macro, which expands in other crates and so needs the public path.
use std::collections::BTreeSet;

use crate::{Finding, Tree, rust};

/// The module with the released names of renamed items. It has no layer, because it only re-exports and forwards.
const ALIASES: &str = "compat";

/// The layered source directories, each with all its top-level modules from the lowest to the highest.
pub const LAYERS: &[(&str, &[&str])] = &[
    (
        "core/src/",
        &[
            "clock", "limits", "text", "refusal", "reply", "counters", "settings", "safety", "raft", "shard",
            "cluster", "feed", "presence", "dispatch", "node",
        ],
    ),
    (
        "core/state/src/",
        &[
            "limits",
            "view",
            "error",
            "codec",
            "digest",
            "reply",
            "record",
            "command",
            "format",
            "keys",
            "sealing",
            "effect",
            "outcome",
            "cluster_version",
            "batch",
            "incarnation",
            "tombstone",
            "suspension_cursor",
            "outbox",
            "resync",
            "user_index",
            "purge",
            "event_log",
            "devices",
            "meta",
            "management",
            "message",
            "session",
            "backfill",
            "erasure",
            "recovery",
            "events",
            "rebuild",
            "query",
            "apply",
            "testing",
        ],
    ),
    ("protocol/src/", &["util", "model", "frames", "client", "cluster"]),
    (
        "gateway/src/",
        &[
            "clock",
            "limits",
            "rejection",
            "settings",
            "config",
            "metrics",
            "memory",
            "token",
            "upstream",
            "cache",
            "live",
            "requests",
            "session",
            "node",
        ],
    ),
    (
        "raft-store/src/",
        &[
            "store", "wal", "lmdb", "sim_disk", "raft", "log", "state", "transfer", "snapshot", "replica",
            "backup", "node", "golden",
        ],
    ),
];

/// Imports that point upward, in all crates of [`LAYERS`].
#[must_use]
pub fn findings(tree: &Tree) -> Vec<Finding> {
    LAYERS
        .iter()
        .flat_map(|(folder, order)| check(tree, folder, order))
        .collect()
}

/// Checks the crate whose sources are in `folder` against `order`, which lists its top-level modules from the lowest to the highest.
#[must_use]
pub fn check(tree: &Tree, folder: &str, order: &[&str]) -> Vec<Finding> {
    let rank = |module: &str| order.iter().position(|listed| *listed == module);
    let (mut found, mut present) = (Vec::new(), BTreeSet::new());
    for file in tree.rust() {
        let module_path = file
            .path
            .strip_prefix(folder)
            .and_then(|path| path.strip_suffix(".rs"));
        let Some(module_path) = module_path.filter(|path| !["lib", ALIASES].contains(path)) else {
            continue;
        };
        let module = module_path.split('/').next().unwrap_or(module_path);
        present.insert(module);
        let Some(own) = rank(module) else {
            found.push(format!(
                "{}: add the module `{module}` to the layers in tools/tidy/src/layers.rs",
                file.path
            ));
            continue;
        };
        let code = rust::code(&file.text);
        for name in root_names(&code, module_path.split('/').count()) {
            match rank(name) {
                Some(other) if other <= own => {}
                None if name == ALIASES => {}
                Some(_) => found.push(format!(
                    "{}: `{module}` imports the higher layer `{name}`; move the item down, or call up through a trait",
                    file.path
                )),
                None => found.push(format!(
                    "{}: imports `{name}` through the crate root; name the module that defines it",
                    file.path
                )),
            }
        }
    }
    let stale = order.iter().filter(|module| !present.contains(*module));
    found.extend(
        stale.map(|module| {
            format!("{folder} has no module `{module}`; remove it from tools/tidy/src/layers.rs")
        }),
    );
    found
}

/// The names in the crate root that `code` refers to. Its module is `depth` levels below the root.
fn root_names(code: &str, depth: usize) -> BTreeSet<&str> {
    let tokens = tokens(code);
    let exports_macro = tokens.contains(&"macro_export");
    let mut names = BTreeSet::new();
    // `braces` records for each open brace whether it begins an inline module.
    let mut braces = Vec::new();
    for (at, token) in tokens.iter().enumerate() {
        let before = |back: usize| at.checked_sub(back).map(|at| tokens[at]);
        match (*token, &tokens[at + 1..]) {
            ("{", _) => braces.push(before(2) == Some("mod")),
            ("}", _) => drop(braces.pop()),
            ("crate", _) if exports_macro && before(1) == Some("$") => {}
            ("crate", ["::", rest @ ..]) => resolve(rest, 0, &mut names),
            ("super", _) if before(1) != Some("::") || before(2) == Some("self") => {
                let inline = braces.iter().filter(|is_module| **is_module).count();
                resolve(&tokens[at..], depth + inline, &mut names);
            }
            _ => {}
        }
    }
    names
}

/// Follows a path or a group of paths that starts `depth` levels below the crate root, and collects the names it takes from the root.
fn resolve<'a>(path: &[&'a str], depth: usize, names: &mut BTreeSet<&'a str>) {
    match path {
        ["super", "::", rest @ ..] => resolve(rest, depth.saturating_sub(1), names),
        ["{", ..] => {
            let mut open = 0;
            for (at, token) in path.iter().enumerate() {
                match *token {
                    "{" => open += 1,
                    "}" if open == 1 => return,
                    "}" => open -= 1,
                    _ => {}
                }
                if open == 1 && matches!(*token, "{" | ",") {
                    resolve(&path[at + 1..], depth, names);
                }
            }
        }
        [name, ..] if depth == 0 && *name != "}" => drop(names.insert(*name)),
        _ => {}
    }
}

/// Splits code into identifiers, `::` and single characters.
fn tokens(code: &str) -> Vec<&str> {
    let (mut rest, mut tokens) = (code.trim_start(), Vec::new());
    while let Some(first) = rest.chars().next() {
        let length = match rest.bytes().take_while(|byte| rust::is_word(*byte)).count() {
            0 if rest.starts_with("::") => 2,
            0 => first.len_utf8(),
            word => word,
        };
        tokens.push(&rest[..length]);
        rest = rest[length..].trim_start();
    }
    tokens
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The findings for a crate with the layers `low`, `mid` and `high`, and one more file.
    fn with(path: &str, text: &str) -> Vec<Finding> {
        let tree = Tree::of(&[
            ("a/src/lib.rs", "pub use crate::high::Top;"),
            ("a/src/low.rs", ""),
            ("a/src/mid.rs", ""),
            ("a/src/high.rs", ""),
            (path, text),
        ]);
        check(&tree, "a/src/", &["low", "mid", "high"])
    }

    #[test]
    fn an_upward_import_is_found_in_every_spelling() {
        for (path, text) in [
            ("a/src/mid.rs", "use crate::high::Top;"),
            ("a/src/mid.rs", "fn f() { crate::high::run() }"),
            ("a/src/mid.rs", "use crate::{low::{A, B}, high};"),
            ("a/src/mid.rs", "use crate::{\n    high::{A, B},\n    low,\n};"),
            ("a/src/mid.rs", "macro_rules! m { () => { $crate::high::Top } }"),
            ("a/src/mid.rs", "use super::high::Top;"),
            ("a/src/mid.rs", "mod tests { use super::super::high::Top; }"),
            ("a/src/mid.rs", "mod inner { fn f() {} }\nuse super::high::Top;"),
            ("a/src/mid/part.rs", "use super::super::high::Top;"),
            ("a/src/mid/part.rs", "use super::super::{low, high};"),
            ("a/src/mid/part.rs", "use super::{Own, super::high};"),
        ] {
            let found = with(path, text);
            assert!(
                found.len() == 1 && found[0].contains("higher layer `high`"),
                "{text}: {found:?}"
            );
        }
    }

    #[test]
    fn imports_of_the_same_or_a_lower_layer_pass() {
        for (path, text) in [
            ("a/src/mid.rs", "use crate::{low::high, mid::{high, A},};"),
            ("a/src/mid.rs", "pub(crate) fn high() {}\npub(super) fn f() {}"),
            ("a/src/mid.rs", "// crate::high\nconst A: &str = \"crate::high\";"),
            ("a/src/mid.rs", "mod tests { use super::*; use super::high; }"),
            (
                "a/src/mid.rs",
                "#[macro_export] macro_rules! m { () => { $crate::Top } }",
            ),
            ("a/src/mid/part.rs", "use super::high;"),
            ("b/src/mid.rs", "use crate::high::Top;"),
        ] {
            assert_eq!(with(path, text), Vec::<Finding>::new(), "{text}");
        }
    }

    #[test]
    fn a_re_export_of_the_root_cannot_hide_a_layer() {
        for text in ["use crate::Top;", "use crate::*;", "use super::*;"] {
            assert!(
                with("a/src/low.rs", text)[0].contains("through the crate root"),
                "{text}"
            );
        }
    }

    #[test]
    fn the_table_lists_exactly_the_modules_that_exist() {
        assert!(with("a/src/new/part.rs", "")[0].contains("add the module `new`"));
        let found = check(&Tree::of(&[("a/src/low.rs", "")]), "a/src/", &["low", "gone"]);
        assert!(found[0].contains("no module `gone`"));
    }
}
