//! The Python package against a real cluster: the manual's programs, the example and its own tests. Also its types, style and API docs.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

use crate::example;
use crate::stage::{Observer, Stage, built, first_program, program, stdout_of};

const PROJECT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../clients/python");
const CONVERTERS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tools/convert");
const DEPLOY_TESTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/deploy");

/// A directory with the package as a wheel installs it.
static INSTALLED: LazyLock<PathBuf> = LazyLock::new(|| {
    let into = Path::new(env!("CARGO_TARGET_TMPDIR")).join("python-sdk");
    if into.exists() {
        fs::remove_dir_all(&into).expect("the previous copy is removed");
    }
    let native = into.join("throng/_native");
    fs::create_dir_all(&native).expect("a directory");
    for file in fs::read_dir(format!("{PROJECT}/throng")).expect("the package") {
        let file = file.expect("an entry");
        if file.path().is_file() {
            fs::copy(file.path(), into.join("throng").join(file.file_name())).expect("copied");
        }
    }
    let library = built("libthrong_ffi.so");
    let mut bindgen = Command::new(built("throng-bindgen"));
    bindgen.args(["generate", "--language", "python", "--no-format", "--out-dir"]);
    stdout_of(bindgen.arg(&native).arg(&library));
    fs::copy(&library, native.join("libthrong_ffi.so")).expect("copied");
    fs::write(native.join("__init__.py"), "from .throng import *\n").expect("written");
    into
});

/// Runs a program with the package. A relative path starts at the package's project.
fn python(program: impl AsRef<Path>) -> Command {
    let mut python = Command::new("python3");
    python.arg(Path::new(PROJECT).join(program));
    python.env("PYTHONPATH", &*INSTALLED);
    python
}

/// The conformance adapter.
pub fn adapter() -> Option<Command> {
    throng_tools::has("python3").then(|| python("scripts/adapter.py"))
}

/// The scenario's driver, without its arguments.
pub fn driver() -> Option<Command> {
    throng_tools::has("python3").then(|| python("scripts/driver.py"))
}

/// The replay's observer.
pub fn observer() -> Option<Observer> {
    let command = "python3 clients/python/scripts/observer.py".to_owned();
    throng_tools::has("python3").then(|| (command, vec![("PYTHONPATH", INSTALLED.clone())]))
}

#[test]
fn the_package_passes_its_linter_and_type_checker_and_has_api_docs() {
    let venv = Path::new(env!("CARGO_TARGET_TMPDIR")).join("checks");
    let Some(python) = throng_tools::python(&venv, &Path::new(PROJECT).join("checks.txt")) else {
        return;
    };
    let tool = |name: &str| {
        let mut tool = Command::new(&python);
        tool.args(["-m", name]).current_dir(&*INSTALLED);
        tool
    };
    let relay = format!("{PROJECT}/../../docs/push-relay.py");
    let push_tests = format!("{PROJECT}/../../tests/push");
    let events = [
        "tests/events",
        "docs/events-receiver.py",
        "docs/moderation-hook.py",
        "docs/streaming-bot.py",
    ];
    let events = events.map(|path| format!("{PROJECT}/../../{path}"));
    let sources = [
        PROJECT,
        CONVERTERS,
        DEPLOY_TESTS,
        &relay,
        &push_tests,
        &events[0],
        &events[1],
        &events[2],
        &events[3],
    ];
    stdout_of(tool("ruff").args(["check", "--no-cache"]).args(sources));
    stdout_of(
        tool("ruff")
            .args(["format", "--check", "--no-cache"])
            .args(sources),
    );
    stdout_of(tool("mypy").args([&format!("--config-file={push_tests}/pyproject.toml"), &push_tests]));
    stdout_of(
        tool("mypy")
            .arg(format!("--config-file={push_tests}/pyproject.toml"))
            .args(&events)
            .env("MYPYPATH", &push_tests),
    );
    stdout_of(tool("mypy").args(["--strict", CONVERTERS]));
    let settings = format!("--config-file={DEPLOY_TESTS}/pyproject.toml");
    stdout_of(tool("mypy").args([&settings, DEPLOY_TESTS]));
    let settings = format!("--config-file={PROJECT}/pyproject.toml");
    let programs = [
        "examples/bot/bot.py",
        "scripts/adapter.py",
        "scripts/driver.py",
        "tests/idioms.py",
    ];
    let programs = programs.map(|program| format!("{PROJECT}/{program}"));
    stdout_of(
        tool("mypy")
            .args([&settings, "--exclude=_native", "throng", &relay])
            .args(programs),
    );

    stdout_of(tool("pdoc").args(["throng", "--no-show-source", "--no-search", "-o", "api"]));
    let page = fs::read_to_string(INSTALLED.join("api/throng.html")).expect("the reference");
    assert!(page.contains("id=\"Client.send\""));
    assert!(
        !page.contains("_native"),
        "a public signature has a generated type"
    );
}

#[test]
fn the_history_converters_pass_their_tests() {
    if throng_tools::has("python3") {
        stdout_of(Command::new("python3").args(["-m", "unittest", "discover", "-s", CONVERTERS]));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_page_the_example_and_the_tests_of_the_package_run() {
    if !throng_tools::has("python3") {
        return;
    }
    let stage = Stage::set();
    let run = |program: &Path, more: &[&str]| {
        let mut python = python(program);
        stdout_of(
            python
                .args([&stage.edge, &stage.ca, &stage.token("ann")])
                .args(more),
        )
    };
    let excerpt = program("../README", "## Examples", "python");
    assert!(
        first_program("python").contains(&excerpt),
        "README.md shows a part of the first program"
    );
    let page = stage.dir().join("program.py");
    fs::write(&page, first_program("python")).expect("written");
    let output = stdout_of(python(&page).args([&stage.addresses(), &stage.ca, &stage.token("ann")]));
    assert!(output.ends_with(" ann hello\n"), "{output}");

    let directory = stage.dir().display().to_string();
    run(Path::new("tests/released.py"), &[&directory]);
    run(Path::new("tests/fork.py"), &[&directory]);
    let cluster_file = stage.cluster_file().display().to_string();
    run(
        Path::new("tests/idioms.py"),
        &[&stage.token("bob"), &cluster_file],
    );
    example::answers_a_mention(&stage, python("examples/bot/bot.py")).await;

    let bot = program("direct-chats", "## The inbox", "python");
    assert!(bot.lines().count() <= 20);
    fs::write(&page, bot).expect("written");
    example::echoes_across_a_restart(&stage, python(&page)).await;
}
