//! Runs the shell examples of every Markdown page in order, in a directory that has only the repository's files, and checks the
//! output that the page shows.
//!
//! Examples run verbatim. The three tables below list the exceptions with their reasons; any other example that fails is reported
//! with its page and line. `throng` and `cargo run -- …` run the binary under test, and `throng up`, `core` and `gateway` continue
//! in the background. Pages that use `throng-data` without starting a cluster share one.
//! A `json` block that follows an `sh` block, with at most one line of text between them, is the expected last response of its
//! commands. In it, `…` is a wildcard.

mod install;
mod page;
mod shell;
mod shown;

use std::path::Path;
use std::process::Command;

use crate::python::present;
use crate::up_with_search;
use page::Page;

/// The prefixes of commands that are skipped, each with the reason.
const LEFT_OUT: &[(&str, &str)] = &[
    (".ci/release", "the long checks, which take hours"),
    (".ci/run", "runs these tests"),
    ("apt-get install", "changes the machine"),
    ("cargo build", "cargo has built what these tests run"),
    ("cargo install", "changes the machine"),
    (
        "cargo run --manifest-path tools/flatc/",
        "three minutes of C++; tools/tidy/tests/generated.rs runs it",
    ),
    (
        "cargo run --release -p throng-sim",
        "many minutes; tests/sim/tests/seeds.rs runs some seeds",
    ),
    ("cargo test", "runs these tests, or others beside them"),
    (
        "fuzz/run.sh",
        "ten minutes for each target; tests/fuzz replays what was found",
    ),
    ("go install", "changes the machine"),
    ("rustup target add aarch64-apple-ios", "changes the toolchain"),
    (
        "clients/swift/package.sh",
        "compiles for minutes; `.ci/release swift` runs it",
    ),
    ("clients/swift/docs.sh", "tests/sdk/languages/swift.rs runs it"),
    (
        "swift build",
        "builds the reader's project; `.ci/release swift` builds the example so",
    ),
    (
        "python3 tests/python/conformance.py",
        "needs packages of its own; tests/cluster/e2e/python.rs runs it with them",
    ),
    ("tests/all", "runs these tests"),
    ("tests/events/run", "tests/cluster/e2e/events.rs runs its checks"),
    (
        "tests/push/run",
        "many minutes; `.ci/release push-providers` runs it",
    ),
    (
        "target/planted/release/throng-cluster",
        "needs a build with injected bugs; .ci/release makes and runs one",
    ),
    (
        "target/planted/release/throng-power",
        "needs a build with injected bugs; .ci/release makes and runs one",
    ),
    (
        "target/dist/throng-bench",
        "many minutes of load on a machine that does nothing else",
    ),
    (
        "target/release/throng-cluster",
        "many minutes; tests/cluster/e2e/crashes.rs runs some rounds",
    ),
    (
        "throng-bench",
        "many minutes of load on a machine that does nothing else",
    ),
    (
        "throng-cluster",
        "many minutes; tests/cluster/e2e/crashes.rs runs some rounds",
    ),
    (
        "throng-conformance",
        "minutes; conformance/tests/command.rs runs it",
    ),
    (
        "throng-sim",
        "many minutes, and a build with injected bugs; .ci/release makes and runs one",
    ),
];

/// Placeholders and fixed addresses in the pages, each with its replacement.
const FILLED_IN: &[(&str, &str)] = &[
    ("http://ADDRESS/", "http://$(observed)/"),
    ("--cluster DIR ", "--cluster throng-data "),
    ("http://127.0.0.1:9000/push", "$(example_relay)"),
    ("http://127.0.0.1:9000/events", "$(example_receiver)"),
    // The first directory of PATH has a stub for python3.
    ("python3 tools/", "PATH=\"${PATH#*:}\" python3 -B tools/"),
];

/// Examples that are skipped here: the page, a text that identifies the block, and where it runs instead, if anywhere.
const ELSEWHERE: &[(&str, &str, &str)] = &[
    (
        "docs/operate/nodes.md",
        "throng config core >",
        "tests/cluster/e2e/by_hand.rs, at addresses that are free",
    ),
    (
        "docs/operate/nodes.md",
        "throng core --config",
        "tests/cluster/e2e/by_hand.rs, at addresses that are free",
    ),
    (
        "docs/operate/nodes.md",
        "throng ctl adopt",
        "tests/cluster/e2e/by_hand.rs, at addresses that are free",
    ),
    (
        "docs/operate/membership.md",
        "throng core --config",
        "tests/cluster/e2e/nodes.rs, at addresses that are free",
    ),
    (
        "docs/operate/membership.md",
        "--cluster throng-data-by-hand",
        "tests/cluster/e2e/nodes.rs and pages/install.rs, at addresses that are free",
    ),
    (
        "docs/operate/backup.md",
        "throng ctl recover",
        "tests/cluster/e2e/recover.rs, with nodes that are lost",
    ),
    (
        "docs/operate/backup.md",
        "s3://BUCKET/",
        "tests/cluster/e2e/backup.rs, with a store on this machine",
    ),
    (
        "docs/operate/backup.md",
        "/var/lib/throng",
        "tests/cluster/e2e/recover.rs, without the package",
    ),
    (
        "docs/operate/backup.md",
        "/root/throng",
        "tests/cluster/e2e/recover.rs, without the package",
    ),
    (
        "docs/operate/backup.md",
        "systemctl",
        "tests/cluster/e2e/recover.rs, without the package",
    ),
    (
        "docs/operate/backup.md",
        "rehearsal",
        "tests/cluster/e2e/recover.rs, which can stop and start `up`",
    ),
    (
        "docs/operate/sizing.md",
        "throng ctl compact",
        "tests/cluster/e2e/segments.rs, on a stopped node",
    ),
    (
        "docs/operate/upgrade.md",
        "throng ctl compact",
        "tests/cluster/e2e/segments.rs, without systemd",
    ),
    (
        "docs/operate/install.md",
        "deploy/package.sh",
        "tests/cluster/e2e/package.rs, with the binary under test",
    ),
    (
        "docs/operate/install.md",
        "docker build",
        "nowhere: it needs a container engine; tests/cluster/e2e/package.rs runs the script of its first stage",
    ),
    (
        "docs/operate/install.md",
        "systemctl enable",
        "tests/cluster/e2e/pages/install.rs, which runs the commands of the units",
    ),
    (
        "docs/operate/install.md",
        "--cluster /root/throng",
        "tests/cluster/e2e/pages/install.rs, on loopback addresses",
    ),
    (
        "docs/operate/kubernetes.md",
        "",
        "tests/deploy/chart.py, which takes these steps with the rendered pods as processes",
    ),
    (
        "docs/operate/compose.md",
        "docker compose",
        "nowhere: it needs a container engine; tests/deploy/compose.py runs the services as processes",
    ),
    (
        "docs/push.md",
        "python3 docs/push-relay.py",
        "`example_relay` of tests/cluster/e2e/pages/shell.rs, at a port that is free",
    ),
    (
        "docs/backend/server-api.md",
        "python3 docs/streaming-bot.py",
        "tests/cluster/e2e/push/streaming_bot.rs, with the example relay",
    ),
    (
        "docs/events.md",
        "python3 docs/events-receiver.py",
        "`example_receiver` of tests/cluster/e2e/pages/shell.rs, at a port that is free",
    ),
    (
        "docs/moderation.md",
        "python3 docs/moderation-hook.py",
        "tests/cluster/e2e/word_lists.rs, at a port that is free",
    ),
    (
        "docs/develop/replay.md",
        "throng replay docs/sample-trace.jsonl",
        "docs/tour.md has the same command",
    ),
    (
        "docs/clients/web.md",
        "npm",
        "tests/cluster/e2e/web.rs, with the packed client",
    ),
    (
        "docs/clients/kit.md",
        "npm",
        "clients/web/test/kit.test.ts, with the packed kit",
    ),
    (
        "docs/clients/android.md",
        "",
        "nowhere: it needs the NDK or a device; .github/workflows/platforms.yml has the build",
    ),
    (
        "docs/tutorial.md",
        "",
        "every block in clients/web/test/tutorial.test.ts, with a browser",
    ),
    (
        "docs/backend/node-hooks.md",
        "",
        "every block in clients/web/test/tutorial.test.ts, in the tutorial's app",
    ),
    (
        "clients/rust/README.md",
        "cargo run -- EDGES CA.pem",
        "nowhere: it runs the program that the reader has written by then",
    ),
    (
        "clients/rust/README.md",
        "--example bot",
        "tests/sdk/languages/rust.rs, which also talks to the bot",
    ),
];

/// Runs the examples of the pages whose paths are `chosen`.
fn run_examples(chosen: impl Fn(&str) -> bool) {
    if present("curl", Command::new("curl").arg("--version").output()).is_none() {
        return;
    }
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let pages: Vec<Page> = page::all(root)
        .into_iter()
        .filter(|page| chosen(&page.path))
        .collect();
    assert!(!pages.is_empty(), "there are no such pages");
    let shared = pages.iter().any(shell::needs_a_cluster).then(|| {
        let dir = tempfile::tempdir().expect("a directory");
        let system = up_with_search(dir.path());
        (system, dir)
    });
    let data = shared.as_ref().map(|(_, dir)| dir.path());
    for page in pages {
        shell::run(root, &page, data);
    }
}

#[test]
fn the_examples_of_the_readme_run_in_their_order() {
    run_examples(|path| path == "README.md");
}

#[test]
fn the_examples_of_the_server_api_run_in_their_order() {
    run_examples(|path| path == "docs/backend/server-api.md");
}

#[test]
fn the_examples_of_push_run_with_the_example_relay() {
    if throng_tools::has("python3") {
        run_examples(|path| path == "docs/push.md");
    }
}

#[test]
fn the_examples_of_events_run_with_the_example_receiver() {
    if crate::events::interpreter().is_some() {
        run_examples(|path| path == "docs/events.md");
    }
}

#[test]
fn the_examples_of_every_other_page_run_in_their_order() {
    let tested = [
        "README.md",
        "docs/backend/server-api.md",
        "docs/events.md",
        "docs/push.md",
    ];
    let tools = [
        ("docs/clients/README.md", "jq"),
        ("docs/clients/kotlin.md", "jq"),
        ("docs/converters.md", "python3"),
        ("docs/migrate.md", "python3"),
    ];
    let can_run = |path: &str| {
        tools
            .iter()
            .all(|(page, tool)| *page != path || throng_tools::has(tool))
    };
    run_examples(|path| !tested.contains(&path) && can_run(path));
}
