//! Small runs of `throng-bench push` and `push-model`. Only counts are checked: CPU time and delays depend on the machine's load.

use crate::run;

#[test]
fn mention_all_reaches_each_device_once_and_an_ordinary_round_reads_only_followers() {
    let (code, report) = run("push --members 10000 --rounds 1", &[]);
    assert!(matches!(code, Some(0 | 1)), "{report}");
    let (ordinary, wide) = (&report["ordinary"], &report["wide"]);
    assert_eq!(ordinary["pushes"], 200, "{report}");
    assert!(
        (1..10_000).contains(&ordinary["records"].as_u64().unwrap()),
        "{report}"
    );
    assert_eq!(wide["pushes"], 10_000, "{report}");
    assert_eq!(wide["devices_once"], 10_000, "{report}");
}

#[test]
fn the_scheduler_equals_its_model_on_the_sample_trace() {
    let trace = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/sample-trace.jsonl");
    let (code, report) = run("push-model --seed 1 --min-pushes 20000", &[trace.as_ref()]);
    assert_eq!(code, Some(0), "{report}");
    assert_eq!(report["wrong"], 0, "{report}");
    for case in ["everybody", "role", "private", "targeted", "edited", "failed"] {
        assert!(report["cases"][case].as_u64() > Some(100), "{case}: {report}");
    }
}
