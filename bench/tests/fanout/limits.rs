//! A small run of `throng-bench limits`. It checks only the results that do not depend on the machine's speed.

use crate::{can_start_clusters, run};

#[test]
fn under_rate_limits_the_log_matches_the_responses_and_the_sdk_loses_nothing() {
    if !can_start_clusters() {
        return;
    }
    let args =
        "limits --edges 2 --only accuracy,pacing --seconds 1 --rate 20 --burst 5 --clients 5 --messages 4";
    // The exit code depends on timing.
    let (_, report) = run(args, &[]);
    let cases = report["accuracy"]["cases"].as_array().unwrap();
    assert_eq!(cases.len(), 4, "{report}");
    for case in cases {
        assert_eq!(case["log_mismatches"], 0, "{report}");
    }
    assert_eq!(cases[3]["case"], "count-only");
    assert!(cases[3]["refused"].get("rate_limited").is_none(), "{report}");
    let pacing = &report["pacing"];
    assert_eq!(
        [&pacing["stored"], &pacing["clients_in_order"]],
        [20, 5],
        "{report}"
    );
}

#[test]
fn overload_runs_both_floods_and_no_other_part() {
    if !can_start_clusters() {
        return;
    }
    let (_, report) = run(
        "limits --edges 1 --only overload --seconds 1 --in-flight 100",
        &[],
    );
    assert!(report["flood"].is_null(), "{report}");
    for (part, connections) in [("overload", 2), ("overload_one_user", 16)] {
        assert_eq!(report[part]["connections"], connections, "{report}");
        assert!(report[part]["overloader"]["acked"].as_u64() > Some(0), "{report}");
    }
}
