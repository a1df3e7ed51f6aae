//! A tiny run of `throng-bench inbox`.

use crate::{can_start_clusters, run};

#[test]
fn an_inbox_delivers_all_chats_without_a_feed_and_its_costs_are_counted() {
    if !can_start_clusters() {
        return;
    }
    let args = "inbox --chats 20 --absences 1 --members 3 --messages 4";
    let (code, report) = run(args, &[]);
    let broken = report["broken"].as_array().unwrap();
    assert_eq!(code, Some(i32::from(!broken.is_empty())), "{report}");
    // Tolerate two failures: a loaded machine spreads a burst over time, and a periodic task can write more records than the four
    // messages do. `.ci/release inbox` checks both thresholds.
    for failure in broken.iter().map(|failure| failure.as_str().unwrap()) {
        assert!(
            failure.starts_with("burst:") || failure.starts_with("records:"),
            "{report}"
        );
    }
    let seller = &report["chats"][0];
    assert_eq!(seller["connected"]["delivered"], 40, "{report}");
    assert_eq!(report["super_group"]["references_per_message"], 0.0, "{report}");
    // A broken counter that stays at zero would meet its threshold, so check that each one has counted something.
    for figure in ["requests", "core_requests", "records_read", "bytes"] {
        for cost in ["list_return", "inbox_return"] {
            assert!(seller[cost][figure].as_u64().unwrap() > 0, "{report}");
        }
    }
    for figure in ["records_per_message", "references_per_message"] {
        assert!(
            report["capped_groups"][0]["single"][figure].as_f64().unwrap() > 0.0,
            "{report}"
        );
    }
}
