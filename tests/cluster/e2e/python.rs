//! Runs the independent Python client, which was written from SPEC and the schema alone, against a cluster.

use std::path::PathBuf;
use std::process::Command;

use crate::up_with_search;

pub use throng_tools::present;

const PROJECT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/python");

/// An interpreter with the client's packages.
pub fn interpreter() -> Option<PathBuf> {
    let place = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("python");
    throng_tools::python(&place, &PathBuf::from(PROJECT).join("requirements.txt"))
}

fn conformance(args: &[&str]) {
    let Some(python) = interpreter() else { return };
    let output = Command::new(python)
        .arg(format!("{PROJECT}/conformance.py"))
        .args(args)
        .output()
        .expect("runs");
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(
        output.status.success(),
        "{printed}\n{}",
        String::from_utf8_lossy(&output.stderr)
    );
}

#[test]
fn the_independent_client_reads_every_vector_and_works_with_a_cluster() {
    let dir = tempfile::tempdir().expect("a directory");
    let _system = up_with_search(dir.path());
    let vectors = concat!(env!("CARGO_MANIFEST_DIR"), "/protocol/vectors");
    conformance(&[
        "--vectors",
        vectors,
        "--cluster",
        &dir.path().display().to_string(),
    ]);
}
