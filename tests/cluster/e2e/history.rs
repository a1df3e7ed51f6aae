//! `throng-cluster history` on the start of the sample trace, and the converters' output as input of the import.

use std::fs;
use std::process::Command;

use throng_cluster::history::{self, Orders};
use throng_cluster::process::succeed;

#[tokio::test(flavor = "multi_thread")]
async fn imported_history_survives_kills_and_a_round_trip_without_side_effects() {
    let dir = tempfile::tempdir().expect("a directory");
    let orders = Orders {
        binary: crate::throng(),
        trace: dir.path().join("trace.jsonl"),
        timed: false,
        scale: None,
        seed: 1,
        dir: dir.path().to_owned(),
    };
    let sample = include_str!("../../../docs/sample-trace.jsonl");
    fs::write(&orders.trace, Vec::from_iter(sample.lines().take(300)).join("\n")).expect("written");
    let report = history::run(&orders).await.expect("the clusters start");
    assert!(
        report.violations.is_empty() && report.imported == 300,
        "{report:#?}"
    );
}

#[test]
fn the_import_refuses_no_line_of_a_converter() {
    let dir = tempfile::tempdir().expect("a directory");
    let fixtures = concat!(env!("CARGO_MANIFEST_DIR"), "/tools/convert/fixtures");
    for name in ["slack", "discord", "rongcloud"] {
        let (mut import, refused) = (Command::new(crate::throng().path()), dir.path().join(name));
        import.args([
            "ctl",
            "history",
            "import",
            &format!("{fixtures}/{name}/golden.jsonl"),
            "--dry-run",
            // The attachments are not beside this file.
            "--accept-loss",
        ]);
        let outcome = succeed(import.arg("--refused").arg(&refused));
        let refused = fs::read_to_string(refused);
        assert!(outcome.is_ok() && refused.is_err(), "{outcome:?}: {refused:?}");
    }
}
