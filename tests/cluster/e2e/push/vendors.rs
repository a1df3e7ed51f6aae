//! The built-in providers of the Chinese vendors against the mocks of tests/push. `.ci/release` runs the long checks there.

use std::process::Command;

#[test]
fn every_vendor_delivers_once_its_wrong_key_is_replaced() {
    // The only package that this check needs, `cryptography`, comes with the QUIC library of tests/python.
    let Some(python) = crate::python::interpreter() else {
        return;
    };
    let output = Command::new(python)
        .arg(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/push/main.py"))
        .args(["smoke", "--seed", "1", "--binary", env!("CARGO_BIN_EXE_throng")])
        .output()
        .expect("Python runs");
    assert!(
        output.status.success(),
        "{}\n{}",
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    );
}
