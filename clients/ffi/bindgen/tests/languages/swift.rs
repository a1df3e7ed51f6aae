//! The Swift package: its bindings, tests, style and API docs, the program of its page, and its example.

use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::LazyLock;
use std::time::Duration;

use serde_json::{Value, json};
use throng_cluster::process::Running;

use crate::stage::{ROOT, Stage, built, first_program, said};

/// How long a program may take to react on a busy machine.
const PATIENCE: Duration = Duration::from_secs(60);

/// The directory of the one build that all tests share.
static BUILD: LazyLock<PathBuf> = LazyLock::new(|| {
    said(script("tests/build.sh").env("THRONG_LIBRARY", built("libthrong_ffi.so")));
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

/// The scenario driver, without its arguments.
pub fn driver() -> Option<Command> {
    has_swift().then(|| program("Driver"))
}

/// The command of the replay observer, and its environment.
pub fn observer() -> Option<(String, Vec<(&'static str, PathBuf)>)> {
    has_swift().then(|| {
        LazyLock::force(&BUILD);
        ("sh clients/swift/observer.sh".to_owned(), environment())
    })
}

/// SwiftPM cannot run the generator for a package that it fetches from a git URL, so its output is committed.
#[test]
fn the_committed_bindings_are_those_of_the_library() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut generate = Command::new(env!("CARGO_BIN_EXE_throng-bindgen"));
    generate.args(["generate", "--language", "swift", "--no-format", "--out-dir"]);
    said(generate.arg(folder.path()).arg(built("libthrong_ffi.so")));
    for (module, name) in [("ThrongFFI", "ThrongFFI.swift"), ("throng_ffi", "throng_ffi.h")] {
        let generated = fs::read(folder.path().join(name)).expect("generated");
        let committed = format!("{ROOT}/clients/swift/Sources/{module}/{name}");
        if std::env::var_os("THRONG_WRITE_BINDINGS").is_some() {
            fs::write(&committed, &generated).expect("written");
        }
        assert!(
            fs::read(committed).expect("committed") == generated,
            "{name} is stale; run `THRONG_WRITE_BINDINGS=1 cargo test --workspace --test languages bindings`"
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
    said(lint.current_dir(format!("{ROOT}/clients/swift")));

    LazyLock::force(&BUILD);
    let docs = PathBuf::from(said(&mut script("docs.sh")).trim_end());
    assert!(docs.join("documentation/throng/client/index.html").exists());
}

#[test]
fn the_package_passes_its_tests_and_its_first_program_and_example_run() {
    if !has_swift() {
        return;
    }
    let mut tests = program("ThrongTestsPackageTests.xctest");
    let stage = Stage::set();
    tests.env("THRONG_EDGE", &stage.edge).env("THRONG_CA", &stage.ca);
    tests.env("THRONG_TOKEN_ANN", stage.token("ann"));
    let report = said(tests.env("THRONG_TOKEN_BOB", stage.token("bob")));
    assert!(!report.contains("Executed 0 tests"), "{report}");

    let source = format!("{ROOT}/clients/swift/tests/Sources/FirstProgram/main.swift");
    assert_eq!(fs::read_to_string(source).expect("read"), first_program("swift"));
    let printed = said(program("FirstProgram").args([&stage.edge, &stage.ca, &stage.token("ann")]));
    assert!(printed.ends_with(" ann hello\n"), "{printed}");

    the_example_answers_a_mention(&stage, program("bot"));
    // `.ci/release swift` names the copies that it has installed outside the checkout.
    for installed in std::env::var("THRONG_SWIFT_BOTS").unwrap_or_default().lines() {
        let mut bot = script("toolchain.sh");
        bot.arg(installed);
        the_example_answers_a_mention(&stage, bot);
    }
}

/// In the channel that the first program has created.
fn the_example_answers_a_mention(stage: &Stage, mut bot: Command) {
    let cluster = stage.folder().join("cluster/cluster.json");
    bot.arg(&cluster).args([&stage.token("bot"), "lobby", "general"]);
    let mut bot = Running::start(&mut bot).expect("the bot starts");
    let ann = |mut request: Value| {
        (request["group"], request["channel"]) = (json!("lobby"), json!("general"));
        let mut driver = program("Driver");
        driver.arg(&cluster).args(["ann", &stage.token("ann")]);
        let driver = driver.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut driver = driver.spawn().expect("the driver starts");
        writeln!(driver.stdin.take().expect("stdin"), "{request}").expect("written");
        let output = driver.wait_with_output().expect("the driver ends").stdout;
        let lines = serde_json::Deserializer::from_slice(&output).into_iter::<Value>();
        let reply = lines.flatten().find_map(|line| line.get("ok").cloned());
        reply.unwrap_or_else(|| panic!("{}", String::from_utf8_lossy(&output)))
    };
    let mut prints = |line: &str| drop(bot.wait_for_line(line, PATIENCE).expect("the bot's output"));

    prints("listening as bot");
    ann(json!({"op": "set_profile", "display_name": "Ann Lee"}));
    ann(json!({"op": "typing"}));
    prints("Ann Lee is typing");
    let sent = ann(json!({"op": "send", "text": "hi", "mentions": {"users": ["bot"]}}));
    prints("Ann Lee: hi");
    prints("bot: Hello, Ann Lee!");

    let history = ann(json!({"op": "history"}));
    let entries = history.as_array().expect("entries");
    let mention = entries.iter().find(|entry| entry["position"] == sent["position"]);
    assert_eq!(mention.expect("the mention")["reactions"], json!({"👍": 1}));
    let answer = entries.last().expect("the answer");
    assert_eq!(answer["quote"]["position"], sent["position"]);
    assert_eq!(answer["mentions"]["users"], json!(["ann"]));
}
