//! The Kotlin library against a real cluster: the manual's first program, the example and the library's tests. Also its style.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

use crate::example;
use crate::stage::{Observer, ROOT, Stage, built, first_program, stdout_of};

/// JVM options: the optimizing JIT compiler and the parallel collector cost a short run more than they save.
/// Without that compiler the code cache would shrink to 48 MB, which Kotlin's compiler can exhaust. It then crashes.
const SHORT_RUN: [&str; 3] = [
    "-XX:TieredStopAtLevel=1",
    "-XX:ReservedCodeCacheSize=240m",
    "-XX:+UseSerialGC",
];

/// The directory in which Maven has built the library, its tests, the example and the page's program.
static BUILD: LazyLock<PathBuf> = LazyLock::new(|| {
    let into = Path::new(env!("CARGO_TARGET_TMPDIR")).join("kotlin");
    fs::create_dir_all(into.join("page")).expect("a directory");
    fs::write(into.join("page/Program.kt"), first_program("kotlin")).expect("written");
    stdout_of(maven(&into).args(["-Pstyle", "-DskipTests", "verify"]));
    into
});

fn is_installed() -> bool {
    ["mvn", "java"].into_iter().all(throng_tools::has)
}

fn maven(build: &Path) -> Command {
    let property = |name: &str, path: &Path| format!("-Dthrong.{name}={}", path.display());
    let mut maven = Command::new("mvn");
    maven
        .args(["--quiet", "--batch-mode", "--file"])
        .arg(format!("{ROOT}/clients/kotlin/pom.xml"))
        .arg(property("build", build))
        .arg(property("library", &built("libthrong_ffi.so")))
        .arg(property("bindgen", &built("throng-bindgen")))
        .env("JAVA_TOOL_OPTIONS", SHORT_RUN.join(" "));
    maven
}

fn java(main: &str) -> Command {
    let classes =
        ["test-classes", "classes", "libraries/*"].map(|part| BUILD.join(part).display().to_string());
    let mut java = Command::new("java");
    java.arg("--enable-native-access=ALL-UNNAMED");
    java.args(SHORT_RUN).args(["-cp", &classes.join(":"), main]);
    java
}

/// The conformance adapter.
pub fn adapter() -> Option<Command> {
    is_installed().then(|| java("throng.adapter.AdapterKt"))
}

/// The scenario's driver, without its arguments.
pub fn driver() -> Option<Command> {
    is_installed().then(|| java("throng.driver.DriverKt"))
}

/// The replay's observer.
pub fn observer() -> Option<Observer> {
    let command = "sh clients/kotlin/observer.sh".to_owned();
    is_installed().then(|| (command, vec![("THRONG_KOTLIN", BUILD.clone())]))
}

#[tokio::test(flavor = "multi_thread")]
async fn the_page_the_example_and_the_tests_of_the_library_run() {
    if !is_installed() {
        return;
    }
    let stage = Stage::set();
    let output = stdout_of(java("ProgramKt").args([&stage.addresses(), &stage.ca, &stage.token("ann")]));
    assert!(output.ends_with(" ann hello\n"), "{output}");

    let mut tests = maven(&BUILD);
    tests.env("THRONG", built("throng"));
    tests.env("THRONG_CLUSTER", stage.cluster_file());
    stdout_of(tests.args(["surefire:test", "-DfailIfNoTests"]));
    example::answers_a_mention(&stage, java("bot.BotKt")).await;
}
