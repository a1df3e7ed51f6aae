//! An adapter must stay small enough to be a model for others. With this test, `cargo test --workspace` also builds the Rust adapter.

const LINES_MAX: usize = 300;

/// The source files of each adapter, relative to `clients`.
const ADAPTERS: [&[&str]; 5] = [
    &["rust/adapter/src/main.rs"],
    &["web/test/programs/adapter.ts", "web/test/adapter.ts"],
    &["python/scripts/adapter.py"],
    &["kotlin/src/test/kotlin/throng/Adapter.kt"],
    &["swift/tests/Sources/Adapter/main.swift"],
];

#[test]
fn each_adapter_has_at_most_300_lines() {
    let read = |file| std::fs::read_to_string(format!("{}/../../{file}", env!("CARGO_MANIFEST_DIR")));
    for files in ADAPTERS {
        let lines: usize = files
            .iter()
            .map(|file| read(file).expect(file).lines().count())
            .sum();
        assert!(lines <= LINES_MAX, "{files:?}: {lines} lines");
    }
}
