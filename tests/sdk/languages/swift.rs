//! The Swift package: its bindings, tests, style and API docs, the program of its page, and its example.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

use crate::example;
use crate::stage::{Observer, ROOT, Stage, built, first_program, stdout_of};

/// The directory of the one build that all tests share.
static BUILD: LazyLock<PathBuf> = LazyLock::new(|| {
    stdout_of(script("tests/build.sh").env("THRONG_LIBRARY", built("libthrong_ffi.so")));
    build_directory().join("debug")
});

fn build_directory() -> PathBuf {
    Path::new(env!("CARGO_TARGET_TMPDIR")).join("swift")
}

/// `.ci/swift-root` mounts cargo's target directory, wherever it is configured to be.
fn environment() -> Vec<(&'static str, PathBuf)> {
    let target = Path::new(env!("CARGO_TARGET_TMPDIR")).join("..");
    vec![("THRONG_SWIFT", build_directory()), ("CARGO_TARGET_DIR", target)]
}

fn script(name: &str) -> Command {
    let mut command = Command::new(format!("{ROOT}/clients/swift/{name}"));
    command.envs(environment());
    command
}

/// Whether Swift is in the root of `.ci/swift-root` or on the PATH.
fn has_swift() -> bool {
    let root = Command::new(format!("{ROOT}/.ci/swift-root"))
        .arg("installed")
        .status();
    throng_tools::on_linux("the shared library")
        && (root.is_ok_and(|status| status.success()) || throng_tools::has("swift"))
}

fn program(name: &str) -> Command {
    let mut command = script("toolchain.sh");
    command.arg(BUILD.join(name));
    command
}

/// The conformance adapter.
pub fn adapter() -> Option<Command> {
    has_swift().then(|| program("Adapter"))
}

/// The scenario driver, without its arguments.
pub fn driver() -> Option<Command> {
    has_swift().then(|| program("Driver"))
}

/// The command of the replay observer, and its environment.
pub fn observer() -> Option<Observer> {
    has_swift().then(|| {
        LazyLock::force(&BUILD);
        ("sh clients/swift/observer.sh".to_owned(), environment())
    })
}

/// SwiftPM cannot run the generator for a package that it fetches from a git URL, so its output is committed.
#[test]
fn the_committed_bindings_are_those_of_the_library() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut generate = Command::new(built("throng-bindgen"));
    generate.args(["generate", "--language", "swift", "--no-format", "--out-dir"]);
    stdout_of(generate.arg(dir.path()).arg(built("libthrong_ffi.so")));
    for (module, name) in [("ThrongFFI", "ThrongFFI.swift"), ("throng_ffi", "throng_ffi.h")] {
        let generated = fs::read(dir.path().join(name)).expect("generated");
        let committed = format!("{ROOT}/clients/swift/Sources/{module}/{name}");
        if std::env::var_os("THRONG_WRITE_BINDINGS").is_some() {
            fs::write(&committed, &generated).expect("written");
        }
        assert!(
            fs::read(committed).expect("committed") == generated,
            "{name} is stale; run `THRONG_WRITE_BINDINGS=1 tests/all --test languages bindings`"
        );
    }
}

#[test]
fn the_sources_pass_the_linter_and_the_api_docs_build() {
    if !has_swift() {
        return;
    }
    let mut lint = script("toolchain.sh");
    lint.args(["swift", "format", "lint", "--strict", "--recursive"])
        .args(["Sources/Throng", "Package.swift", "../../Package.swift"])
        .args(["tests/Sources", "tests/Tests", "examples/bot/Sources"]);
    stdout_of(lint.current_dir(format!("{ROOT}/clients/swift")));

    LazyLock::force(&BUILD);
    let docs = PathBuf::from(stdout_of(&mut script("docs.sh")).trim_end());
    assert!(docs.join("documentation/throng/client/index.html").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn the_package_passes_its_tests_and_its_first_program_and_example_run() {
    if !has_swift() {
        return;
    }
    let mut tests = program("ThrongTestsPackageTests.xctest");
    let stage = Stage::set();
    tests.env("THRONG_EDGE", &stage.edge).env("THRONG_CA", &stage.ca);
    tests.env("THRONG_TOKEN_ANN", stage.token("ann"));
    let report = stdout_of(tests.env("THRONG_TOKEN_BOB", stage.token("bob")));
    assert!(!report.contains("Executed 0 tests"), "{report}");

    let source = format!("{ROOT}/clients/swift/tests/Sources/FirstProgram/main.swift");
    assert_eq!(fs::read_to_string(source).expect("read"), first_program("swift"));
    let printed =
        stdout_of(program("FirstProgram").args([&stage.addresses(), &stage.ca, &stage.token("ann")]));
    assert!(printed.ends_with(" ann hello\n"), "{printed}");

    example::answers_a_mention(&stage, program("bot")).await;
    // `.ci/release swift` names the copies that it has installed outside the checkout.
    for installed in std::env::var("THRONG_SWIFT_BOTS").unwrap_or_default().lines() {
        let mut bot = script("toolchain.sh");
        bot.arg(installed);
        example::answers_a_mention(&stage, bot).await;
    }
}
