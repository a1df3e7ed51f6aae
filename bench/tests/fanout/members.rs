//! A run of `throng-bench members` at a size where only counts are checked, so the machine's speed does not matter.

use crate::{can_start_clusters, run};

#[test]
fn an_imported_group_of_100_000_is_exact_and_as_cheap_to_serve_as_a_small_one() {
    if !can_start_clusters() {
        return;
    }
    let args = "members --members 100000 --no-baseline";
    let (code, report) = run(args, &[]);
    assert_eq!(code, Some(0), "{report}");
    assert_eq!(report["exact"], true, "{report}");
    assert_eq!(report["delivery"]["devices_once"], 1_000, "{report}");
    // A broken counter that stays at zero would meet its threshold, so check that each one has counted something.
    let stage = &report["stages"][0];
    for figure in ["entries_per_member", "disk_bytes_per_member", "anonymous_bytes"] {
        assert!(stage[figure].as_f64().unwrap() > 0.0, "{report}");
    }
    let records = report["records"].as_array().unwrap();
    assert_eq!(records.len(), 4, "{report}");
    for operation in records {
        let least = if operation["operation"] == "page" { 100 } else { 1 };
        assert!(operation["large"].as_u64().unwrap() >= least, "{report}");
    }
}
