//! The README's first program must equal the example `first`, and run. Cargo builds the example along with this test.

use std::process::Command;

use super::*;

const README: &str = include_str!("../../README.md");
const EXAMPLE: &str = include_str!("../../examples/first.rs");

/// The README's first code block in a language.
fn block(language: &str) -> &'static str {
    let (_, rest) = README.split_once(&format!("```{language}\n")).expect("a block");
    rest.split_once("```").expect("its end").0
}

#[test]
fn the_readme_manifest_lists_every_crate_that_its_program_uses() {
    let manifest = block("toml");
    assert!(manifest.contains("throng-client = { git = ") && manifest.contains("rev = "));
    let uses = EXAMPLE.lines().filter_map(|line| line.strip_prefix("use "));
    let crates = uses.map(|path| path.split("::").next().expect("a crate"));
    for name in crates.filter(|name| *name != "std") {
        assert!(manifest.contains(&name.replace('_', "-")), "{name}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_readme_program_equals_its_example_and_runs() {
    assert_eq!(
        block("rust"),
        EXAMPLE,
        "clients/rust/README.md shows examples/first.rs"
    );
    // `target/debug/build/throng-client/HASH/out/sdk-…` is this test.
    let test = std::env::current_exe().expect("a path");
    let dir = test.ancestors().nth(5).expect("the target directory");
    let program = dir.join("examples/first");
    assert!(
        program.exists(),
        "`cargo test -p throng-client` builds it, `--test sdk` alone does not"
    );
    let world = World::new();
    let (edge, ca) = (world.edge("edge-1"), world.ca_file());
    let mut program = Command::new(program);
    program.arg(edge).arg(ca).arg(TOKEN);
    let output = tokio::task::spawn_blocking(move || program.output());
    let output = output.await.unwrap().expect("it runs");
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{stderr}");
    assert_eq!(
        String::from_utf8_lossy(&output.stdout),
        "1 me: hello\n",
        "{stderr}"
    );
}
