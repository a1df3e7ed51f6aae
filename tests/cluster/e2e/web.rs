//! The web SDK's own tests, and the web app of `throng up` in a real browser.
//!
//! Browsers are sensitive to load. These tests start last, by their names, and run one browser at a time; the filter `web::` selects them.

use std::net::TcpListener;
use std::path::Path;
use std::process::{Command, Output};
use std::sync::LazyLock;

use parking_lot::Mutex;
use throng_cluster::process::{Running, keep_search};

use crate::{START, STEADY_ELECTION_MS, throng};

const PROJECT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/clients/web");

/// Whether the npm packages of the lock file are installed. The first use installs them.
static PACKAGES: LazyLock<bool> = LazyLock::new(|| throng_tools::npm_packages(Path::new(PROJECT)));

/// Held by the test that is running a browser.
static BROWSER: Mutex<()> = Mutex::new(());

/// Runs Node in the web SDK's directory, and panics if it fails.
fn script(args: &[&str], environment: &[(&str, &str)]) {
    let output = Command::new("node")
        .args(args)
        .envs(environment.iter().copied())
        .current_dir(PROJECT)
        .output()
        .expect("node runs");
    assert!(
        output.status.success(),
        "{}\n{}",
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    );
}

/// Runs one browser test of a file, or all of them for `.*`, against a new cluster.
fn in_a_browser(file: &str, test: &str) {
    in_a_browser_with(file, test, &[], &[]);
}

/// Like [`in_a_browser`], with additional flags for `up` and additional environment variables for the tests.
fn in_a_browser_with(file: &str, test: &str, flags: &[&str], variables: &[(&str, &str)]) {
    if !*PACKAGES || !throng_tools::has("chromium") {
        return;
    }
    let _browser = BROWSER.lock();
    let dir = tempfile::tempdir().expect("a directory");
    let mut command = Command::new(throng().path());
    command.args(["up", "--dir"]).arg(dir.path()).args(flags);
    command.arg(format!("--election-min-ms={STEADY_ELECTION_MS}"));
    // Browsers should meet an edge with several workers, even on a small machine.
    command.env("TOKIO_WORKER_THREADS", "2");
    let mut up = Running::start(keep_search(&mut command)).expect("up starts");
    let edge = up.wait_for_line("edge-1", START).expect("a table of nodes");
    let pid = edge.split_whitespace().nth(2).expect("a pid").to_owned();
    let link = up.wait_for_line("  http://localhost:", START).expect("a link");
    let cluster = dir.path().to_str().expect("a path in UTF-8");
    let environment = [("LINK", link.trim()), ("EDGE_PID", &pid), ("CLUSTER", cluster)];
    script(
        &["scripts/test.mjs", file, test],
        &[&environment[..], variables].concat(),
    );
}

#[test]
fn the_sources_pass_lint_and_type_checks_and_match_the_committed_build() {
    if *PACKAGES {
        script(&["node_modules/@biomejs/biome/bin/biome", "ci"], &[]);
        script(&["node_modules/typescript/bin/tsc", "--noEmit"], &[]);
        script(&["scripts/build.mjs", "--check"], &[]);
        script(&["scripts/test.mjs", "kit.strings"], &[]);
    }
}

#[test]
fn the_web_sdk_passes_its_vector_client_list_and_size_tests() {
    if *PACKAGES {
        for tests in ["vectors", "client", "list", "size"] {
            script(&["scripts/test.mjs", tests], &[]);
        }
    }
}

#[test]
fn the_examples_of_the_feature_pages_print_what_the_pages_show() {
    if *PACKAGES {
        let throng = throng();
        let binary = throng.path().to_str().expect("a path in UTF-8");
        script(&["scripts/test.mjs", "features"], &[("THRONG", binary)]);
    }
}

#[test]
fn two_people_chat_in_browsers() {
    in_a_browser("page", "two people chat");
}

#[test]
fn two_people_chat_in_browsers_where_udp_is_dropped() {
    in_a_browser("page", "two people chat where UDP is dropped");
}

#[test]
fn a_window_loses_no_message_that_it_cannot_send_or_store() {
    in_a_browser("page", "what a window cannot send or keep is not lost");
}

#[test]
fn a_browser_runs_the_web_app_at_desktop_and_phone_width() {
    web_app("app,!app.log,!app.shell");
}

#[test]
fn a_browser_runs_the_web_apps_shell_and_message_log() {
    if throng_tools::has("python3") {
        web_app("app.log,app.shell");
    }
}

fn web_app(files: &str) {
    // Holding the port on one loopback address keeps it free on another, where the test's push service listens.
    let reserved = TcpListener::bind("127.0.0.1:0").expect("a port");
    let origin = format!(
        "http://127.0.0.2:{}",
        reserved.local_addr().expect("an address").port()
    );
    let file = tempfile::NamedTempFile::new().expect("a file");
    let provider =
        format!("[[push.providers]]\nname = 'webpush'\ntype = 'webpush'\norigins = ['{origin}']\n");
    std::fs::write(&file, provider).expect("it is written");
    let path = file.path().to_str().expect("a path in UTF-8");
    let flags = ["--web-push", "--push-providers", path];
    let throng = throng();
    let binary = throng.path().to_str().expect("a path in UTF-8");
    let variables = [("PUSH_ORIGIN", origin.as_str()), ("THRONG", binary)];
    in_a_browser_with(files, ".*", &flags, &variables);
}

#[test]
fn staff_moderate_in_the_console() {
    let throng = throng();
    let binary = throng.path().to_str().expect("a path in UTF-8");
    in_a_browser_with("console", ".*", &[], &[("THRONG", binary)]);
}

#[test]
fn the_sdk_keeps_order_drops_removed_messages_and_crosses_slow_links() {
    in_a_browser("sdk", ".*");
}

#[test]
fn firefox_sends_and_receives() {
    if !throng_tools::has("firefox-esr") {
        return;
    }
    in_a_browser("firefox", "Firefox sends and receives");
}

/// Runs a replay with `command` as an external observer.
fn replay(command: &str) -> Output {
    let observer = format!("{command}=1");
    Command::new(throng().path())
        .args([
            "replay",
            "docs/sample-trace.jsonl",
            "--embedded",
            "--limit",
            "300",
        ])
        .args(["--observers", "1", "--observer", &observer, "--json"])
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .output()
        .expect("it runs")
}

#[test]
fn a_browser_observes_a_replay() {
    if !*PACKAGES || !throng_tools::has("chromium") {
        return;
    }
    let _browser = BROWSER.lock();
    let observers = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/clients/observers.txt"));
    // The other observers are tested in tests/sdk.
    let in_browsers = |command: &&str| command.starts_with("node ");
    for command in observers.expect("a list").lines().filter(in_browsers) {
        let output = replay(command);
        let printed = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{printed}");
        let report: serde_json::Value = serde_json::from_slice(&output.stdout).expect("JSON");
        assert_eq!(report["observers"], 2);
        assert_eq!(report["delivered"], report["expected"]);
    }
}

#[test]
fn an_observer_with_malformed_output_is_named_in_the_error() {
    let output = replay("echo good morning; cat");
    assert!(!output.status.success());
    let printed = String::from_utf8(output.stderr).expect("text");
    assert!(
        printed.contains("outsider-001") && printed.contains("good morning"),
        "{printed}"
    );
}

/// Runs the tests of a file that installs the SDK and starts its own cluster.
fn with_the_installed_client(file: &str) {
    if *PACKAGES && throng_tools::has("chromium") {
        let _browser = BROWSER.lock();
        let throng = throng();
        let binary = throng.path().to_str().expect("a path in UTF-8");
        script(&["scripts/test.mjs", file], &[("THRONG", binary)]);
    }
}

#[test]
fn the_manual_and_the_examples_run_with_the_installed_client() {
    with_the_installed_client("manual");
}

#[test]
fn two_users_chat_in_a_host_of_the_installed_kit() {
    with_the_installed_client("kit.test");
}

#[test]
fn the_tutorial_runs_in_an_empty_directory() {
    with_the_installed_client("tutorial");
}
