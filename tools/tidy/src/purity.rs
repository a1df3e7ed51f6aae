//! Pure (sans-IO) packages perform no IO and read no clock, randomness or global state: they take `now` and seeds as arguments,
//! and return effects. The determinism of replicas and of the simulation depends on it.
use crate::manifest::{Kind, Manifest};
use crate::rust::{code, lines_with, without_tests};
use crate::{Finding, Tree};

/// The pure packages and their source directories.
const PURE: &[(&str, &str)] = &[
    ("throng-protocol", "protocol/src/"),
    ("throng-state", "core/state/src/"),
    ("throng-search", "core/search/src/"),
    ("throng-fanout", "gateway/fanout/src/"),
    ("throng-pages", "gateway/pages/src/"),
];

/// The pure modules of other packages, as path prefixes.
const PURE_MODULES: &[&str] = &[
    "core/src/safety",
    "core/src/cluster/moderation/matcher",
    "core/push/src/scheduler",
    "core/push/src/select",
    "core/push/src/decide",
    "core/push/src/services",
    "core/push/src/withdrawal",
];

/// Names that pure code must not use, each with advice.
const BANNED: &[(&str, &str)] = &[
    (
        "std::net",
        "addresses are strings or bytes here; sockets belong to throng-transport",
    ),
    ("std::fs", "files belong to throng-raft-store and the binary"),
    ("std::thread", "threads belong to the IO layer"),
    ("std::env", "settings are arguments"),
    ("std::process", "processes belong to the binary"),
    ("Instant::now", "take `now` as an argument"),
    ("SystemTime", "take `now` as an argument"),
    ("tokio", "return effects, which the IO layer executes"),
    ("rand::", "take a seed or the random bytes as an argument"),
    ("HashMap", "its order differs between replicas; use BTreeMap"),
    ("HashSet", "its order differs between replicas; use BTreeSet"),
    ("Mutex", "state is owned, not shared; take `&mut self`"),
    ("RwLock", "state is owned, not shared; take `&mut self`"),
    ("println!", "return an effect or an error"),
    ("eprintln!", "return an effect or an error"),
];

/// Exact names that are allowed under a path prefix, although they contain a banned one.
const EXEMPT: &[(&str, &str)] = &[
    // This is only the trait through which callers pass in their randomness.
    ("core/push/src/services", "ring::rand::SecureRandom"),
    // ring needs this generator to load or generate a key, which happens before any request.
    ("core/push/src/services/keys.rs", "ring::rand::SystemRandom"),
];

/// The third-party crates that a pure package may use: none performs IO.
const VENDORS: &[&str] = &[
    "bytes",
    "caseless",
    "crc32fast",
    "flatbuffers",
    "icu_properties",
    "postcard",
    // Its only IO is in `ring::rand::`, which is banned by name.
    "ring",
    "serde",
    "serde_json",
    "serde_with",
    "sha2",
    "smallvec",
    "smol_str",
    "thiserror",
    "unicode-normalization",
];

/// Banned names in pure packages and modules, except in tests and generated code.
#[must_use]
pub fn in_sources(tree: &Tree) -> Vec<Finding> {
    let mut found = Vec::new();
    for file in tree.rust() {
        let mut prefixes = PURE.iter().map(|(_, folder)| folder).chain(PURE_MODULES);
        let pure = prefixes.any(|prefix| file.path.starts_with(prefix));
        if !pure || file.is_test() {
            continue;
        }
        let exempt = EXEMPT.iter().filter(|(prefix, _)| file.path.starts_with(prefix));
        let code = exempt.fold(code(without_tests(&file.text)), |code, (_, name)| {
            code.replace(name, "")
        });
        for (name, instead) in BANNED {
            for line in lines_with(&code, name) {
                found.push(format!(
                    "{}:{line}: `{name}` in a pure package; {instead}",
                    file.path
                ));
            }
        }
    }
    found
}

/// Dependencies of pure packages that are not known to be pure.
#[must_use]
pub fn in_manifests(packages: &[Manifest]) -> Vec<Finding> {
    let mut found = Vec::new();
    for package in packages
        .iter()
        .filter(|package| PURE.iter().any(|(name, _)| *name == package.name))
    {
        for dependency in &package.dependencies {
            let name = dependency.package.as_str();
            let ours = name == "throng-protocol" || crate::dependencies::ALLOWED_FOR_ALL.contains(&name);
            if dependency.kind == Kind::Dev || ours || VENDORS.contains(&name) {
                continue;
            }
            found.push(format!(
                "{}: `{name}` is not on the list of crates for pure packages; take its result as an argument, \
                 or show that it performs no IO and add it to tools/tidy/src/purity.rs",
                package.path
            ));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manifest::tests::one;

    #[test]
    fn every_banned_name_is_found_in_a_pure_package_and_nowhere_else() {
        for (name, _) in BANNED {
            let text = format!("//! Doc.\nuse {name};\n");
            let pure = Tree::of(&[("core/state/src/message.rs", &text)]);
            assert!(
                in_sources(&pure).iter().any(|found| found.contains(name)),
                "{name}"
            );
            assert!(
                in_sources(&Tree::of(&[("core/src/node.rs", &text)])).is_empty(),
                "{name}"
            );
        }
    }

    #[test]
    fn an_adapter_may_take_randomness_but_not_create_it() {
        let found = |text| in_sources(&Tree::of(&[("core/push/src/services/apns.rs", text)])).len();
        assert_eq!(found("use ring::rand::SecureRandom;\n"), 0);
        assert_eq!(found("use ring::rand::SystemRandom;\nuse rand::RngExt;\n"), 2);
    }

    #[test]
    fn tests_of_a_pure_package_may_read_files() {
        let text = "fn f() {}\n#[cfg(test)]\nmod tests {\n    use std::fs;\n}\n";
        assert!(in_sources(&Tree::of(&[("protocol/src/frames/frame.rs", text)])).is_empty());
    }

    #[test]
    fn a_runtime_among_the_dependencies_is_found_and_among_the_dev_dependencies_is_not() {
        assert_eq!(
            in_manifests(&[one("throng-state", "[dependencies]\ntokio.workspace = true")]).len(),
            1
        );
        assert!(in_manifests(&[one("throng-state", "[dev-dependencies]\nrand.workspace = true")]).is_empty());
    }
}
