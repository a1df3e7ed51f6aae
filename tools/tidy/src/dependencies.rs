//! The allowed dependencies between workspace packages.
use std::collections::{BTreeMap, BTreeSet};

use crate::Finding;
use crate::manifest::{Kind, Manifest};

/// Every package, and the workspace packages that it may depend on in any table of its manifest.
/// A new dependency is a design decision: give its reason in docs/internals/decisions.md, in a separate commit.
pub const ALLOWED: &[(&str, &[&str])] = &[
    ("throng-protocol", &[]),
    ("throng-transport", &["throng-protocol"]),
    ("throng-state", &["throng-protocol"]),
    ("throng-fanout", &["throng-protocol"]),
    ("throng-pages", &["throng-protocol"]),
    ("throng-search", &["throng-protocol"]),
    ("throng-raft-store", &["throng-protocol", "throng-state"]),
    (
        "throng-core",
        &[
            "throng-protocol",
            "throng-transport",
            "throng-search",
            "throng-state",
            "throng-raft-store",
        ],
    ),
    (
        "throng-gateway",
        &[
            "throng-protocol",
            "throng-transport",
            "throng-fanout",
            "throng-pages",
        ],
    ),
    // The Server API does not depend on the core: it executes requests through a trait, which the binary implements with a core node.
    (
        "throng-server-api",
        &["throng-protocol", "throng-transport", "throng-http"],
    ),
    // The push engine is hosted in the same way as the Server API.
    ("throng-push", &["throng-protocol", "throng-http"]),
    // This package makes outgoing HTTP requests, and takes its TLS configurations from the transport.
    ("throng-http", &["throng-transport"]),
    ("throng-client", &["throng-protocol", "throng-transport"]),
    // The SDK's SQLite store is a separate package, so that applications that do not use it need not build SQLite.
    ("throng-client-sqlite", &["throng-protocol", "throng-client"]),
    // The SDK for other languages, with its store.
    ("throng-ffi", &["throng-client", "throng-client-sqlite"]),
    ("throng-bindgen", &[]),
    ("throng-adapter", &["throng-client"]),
    ("throng-backup", &["throng-http"]),
    (
        "throng-files",
        &["throng-backup", "throng-http", "throng-protocol"],
    ),
    (
        "throng-search-engines",
        &["throng-http", "throng-protocol", "throng-search"],
    ),
    // The command line. `throng-ctl` and `throng-dev` do not depend on each other, so that they compile in parallel.
    ("throng-output", &[]),
    ("throng-allocator", &[]),
    (
        "throng-admin",
        &[
            "throng-core",
            "throng-output",
            "throng-protocol",
            "throng-server-api",
            "throng-transport",
        ],
    ),
    (
        "throng-server",
        &[
            "throng-admin",
            "throng-core",
            "throng-files",
            "throng-gateway",
            "throng-http",
            "throng-output",
            "throng-protocol",
            "throng-push",
            "throng-search",
            "throng-search-engines",
            "throng-server-api",
            "throng-transport",
        ],
    ),
    (
        "throng-ctl",
        &[
            "throng-admin",
            "throng-backup",
            "throng-core",
            "throng-http",
            "throng-output",
            "throng-protocol",
            "throng-push",
            "throng-server",
            "throng-server-api",
            "throng-transport",
        ],
    ),
    (
        "throng-dev",
        &[
            "throng-admin",
            "throng-client",
            "throng-files",
            "throng-http",
            "throng-output",
            "throng-protocol",
            "throng-push",
            "throng-replay",
            "throng-server",
            "throng-server-api",
            "throng-transport",
        ],
    ),
    (
        "throng-cli",
        &[
            "throng-admin",
            "throng-ctl",
            "throng-dev",
            "throng-output",
            "throng-server",
        ],
    ),
    ("throng", &["throng-allocator", "throng-cli"]),
    ("throng-s3-store", &[]),
    // The audit is independent of the servers that it checks.
    ("throng-replay", &["throng-protocol", "throng-client"]),
    (
        "throng-cluster",
        // `throng-cluster` reads the data directories of stopped nodes, but treats a running cluster as a black box.
        &[
            "throng-protocol",
            "throng-state",
            "throng-raft-store",
            "throng-client",
            "throng-client-sqlite",
            // `throng-cluster` hosts the command for power-cut tests, so that all fault tests share one binary.
            "throng-power",
            // Checks recorded histories for linearizability.
            "throng-lin",
            "throng-harness",
        ],
    ),
    // The harness also drives released binaries, so it shares no types with the product.
    ("throng-harness", &["throng-http", "throng-tools"]),
    // The simulation assembles a whole cluster from its parts.
    (
        "throng-sim",
        &[
            "throng-protocol",
            "throng-transport",
            "throng-state",
            "throng-raft-store",
            "throng-core",
            "throng-server-api",
            "throng-push",
            "throng-search-engines",
            "throng-gateway",
            "throng-client",
            "throng-lin",
        ],
    ),
    // A checker must not share code, and so bugs, with the implementations.
    ("throng-conformance", &[]),
    ("throng-lin", &[]),
    ("throng-sdk-tests", &[]),
    ("throng-push-model", &["throng-protocol", "throng-push"]),
    (
        "throng-power",
        &["throng-protocol", "throng-state", "throng-raft-store"],
    ),
    (
        "throng-fuzz",
        &[
            "throng-protocol",
            "throng-search",
            "throng-state",
            "throng-raft-store",
            "throng-gateway",
        ],
    ),
    ("throng-planted", &[]),
    ("throng-tidy", &[]),
    ("throng-budget", &["throng-tidy"]),
    // This package has no code. It exists only to influence Cargo's feature resolution.
    (
        "throng-features",
        &[
            "throng-cli",
            "throng-client",
            "throng-cluster",
            "throng-ffi",
            "throng-s3-store",
            "throng-transport",
        ],
    ),
    ("throng-tools", &[]),
    // The benchmarks run plain quinn with the transport's settings as a baseline, and also measure the fan-out in isolation.
    (
        "throng-bench",
        &[
            "throng-allocator",
            "throng-protocol",
            "throng-transport",
            "throng-client",
            "throng-fanout",
            // `commit --dedupe-keys` fills the stores of stopped nodes, and `unread` runs a standalone replica.
            "throng-state",
            "throng-raft-store",
            // `push` runs a node and its engine in one process, and sends to the replay's relay.
            "throng-core",
            "throng-http",
            "throng-push",
            "throng-replay",
            "throng-harness",
            // `throng-bench` hosts the released command `push-model`.
            "throng-push-model",
            // `lists` builds its baseline release as the upgrade test does.
            "throng-cluster",
        ],
    ),
];

/// Packages that every other may depend on. The macro for injected bugs expands to `false` in normal builds.
pub const ALLOWED_FOR_ALL: &[&str] = &["throng-planted"];

/// Dependencies for tests only: the process tests are in the package of the binary that they run, the Server API is tested
/// over a real core node, and tests detect external tools through `throng-tools`.
pub const ALLOWED_IN_TESTS: &[(&str, &[&str])] = &[
    (
        "throng",
        &[
            "throng-client",
            "throng-client-sqlite",
            "throng-cluster",
            "throng-protocol",
            "throng-replay",
            "throng-s3-store",
            "throng-server-api",
            "throng-tools",
            "throng-transport",
        ],
    ),
    // Signed tokens are checked by the code of an edge.
    ("throng-admin", &["throng-gateway"]),
    ("throng-cli", &["throng-protocol"]),
    (
        "throng-s3-store",
        &[
            "throng-backup",
            "throng-files",
            "throng-http",
            "throng-protocol",
            "throng-transport",
        ],
    ),
    // Pages served from the history cache are compared with the shard's own.
    ("throng-state", &["throng-pages", "throng-tools"]),
    ("throng-protocol", &["throng-tools"]),
    ("throng-fanout", &["throng-tools"]),
    ("throng-server", &["throng-tools"]),
    ("throng-tidy", &["throng-tools"]),
    ("throng-bench", &["throng-tools"]),
    ("throng-power", &["throng-tools"]),
    ("throng-transport", &["throng-tools"]),
    ("throng-core", &["throng-tools"]),
    ("throng-raft-store", &["throng-tools"]),
    (
        "throng-server-api",
        &[
            "throng-core",
            "throng-files",
            "throng-push",
            "throng-search",
            "throng-search-engines",
        ],
    ),
    // Other languages load the FFI library and connect to a real cluster.
    (
        "throng-sdk-tests",
        &[
            "throng-client",
            "throng-ffi",
            "throng-harness",
            "throng-tools",
            "throng-transport",
        ],
    ),
];

/// Edge and client packages, which must not depend on a core package, even transitively.
const OUTER: &[&str] = &["throng-gateway", "throng-client", "throng-replay"];
const CORE: &[&str] = &["throng-core", "throng-state", "throng-raft-store"];

/// Dependencies and packages that are missing from the table, and transitive dependencies of edge or client packages on the core.
#[must_use]
pub fn findings(packages: &[Manifest]) -> Vec<Finding> {
    let ours: BTreeSet<&str> = packages.iter().map(|package| package.name.as_str()).collect();
    let mut found = Vec::new();
    for package in packages {
        let Some((_, allowed)) = ALLOWED.iter().find(|(name, _)| *name == package.name) else {
            found.push(format!(
                "{}: package `{}` is not in the table of dependencies; add it to tools/tidy/src/dependencies.rs and to docs/internals/decisions.md",
                package.path, package.name
            ));
            continue;
        };
        for dependency in &package.dependencies {
            let target = dependency.package.as_str();
            // Cargo has no optional dev-dependencies, so a feature for tests enables normal ones.
            let in_tests = (dependency.kind == Kind::Dev || dependency.optional)
                && ALLOWED_IN_TESTS
                    .iter()
                    .any(|(name, to)| *name == package.name && to.contains(&target));
            let for_all = ALLOWED_FOR_ALL.contains(&target);
            if ours.contains(target) && !allowed.contains(&target) && !in_tests && !for_all {
                found.push(format!(
                    "{}: `{}` must not depend on `{target}`; move the shared code to a package both may use \
                     (mostly throng-protocol), or justify the dependency in docs/internals/decisions.md and add it to tools/tidy/src/dependencies.rs",
                    package.path, package.name
                ));
            }
        }
    }
    found.extend(transitive_core_dependencies(packages));
    found
}

/// Indirect dependencies of an edge or client package on a core package.
fn transitive_core_dependencies(packages: &[Manifest]) -> Vec<Finding> {
    let targets: BTreeMap<&str, Vec<&str>> = packages
        .iter()
        .map(|package| {
            (
                package.name.as_str(),
                package
                    .dependencies
                    .iter()
                    .map(|to| to.package.as_str())
                    .collect(),
            )
        })
        .collect();
    let mut found = Vec::new();
    for start in OUTER {
        let mut seen = BTreeSet::new();
        let mut open = vec![*start];
        while let Some(at) = open.pop() {
            for next in targets.get(at).into_iter().flatten() {
                if seen.insert(*next) {
                    open.push(next);
                }
                if CORE.contains(next) && at != *start {
                    found.push(format!(
                        "`{start}` reaches `{next}` through `{at}`; gateway, clients and core meet only in throng-protocol"
                    ));
                }
            }
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manifest::tests::one;

    fn pair(from: &str, to: &str) -> Vec<Manifest> {
        vec![
            one(from, &format!("[dev-dependencies]\n{to}.workspace = true")),
            one(to, ""),
        ]
    }

    #[test]
    fn a_listed_dependency_passes() {
        assert_eq!(
            findings(&pair("throng-core", "throng-state")),
            Vec::<String>::new()
        );
    }

    #[test]
    fn an_unlisted_dependency_is_found() {
        let found = findings(&pair("throng-gateway", "throng-state"));
        assert!(
            found[0].contains("`throng-gateway` must not depend on `throng-state`"),
            "{found:?}"
        );
    }

    #[test]
    fn a_test_only_dependency_is_not_allowed_in_the_product() {
        assert!(findings(&pair("throng", "throng-cluster")).is_empty());
        let program = one("throng", "[dependencies]\nthrong-cluster.workspace = true");
        assert_eq!(findings(&[program, one("throng-cluster", "")]).len(), 1);
    }

    #[test]
    fn a_transitive_dependency_of_a_client_on_the_core_is_found() {
        let mut packages = pair("throng-client", "throng-transport");
        packages.extend(pair("throng-transport", "throng-core"));
        assert!(
            findings(&packages)
                .iter()
                .any(|found| found.contains("reaches `throng-core` through"))
        );
    }

    #[test]
    fn an_unknown_package_is_found() {
        assert!(findings(&[one("throng-novelty", "")])[0].contains("not in the table"));
    }
}
