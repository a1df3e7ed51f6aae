//! A small end-to-end run of `throng-bench unread`: every result must equal the recount, and the costs are reported.

mod push;

use crate::run;

#[test]
fn unread_counts_are_exact_and_costs_do_not_grow_with_messages_or_members() {
    let (code, report) = run("unread --messages 30000 --members 2000 --asks 1000 --seed 7", &[]);
    // Exit code 1 is a missed latency threshold, which a busy machine can cause.
    assert!(matches!(code, Some(0 | 1)), "{report}");
    assert_eq!((&report["checked"], &report["wrong"]), (&4000.into(), &0.into()));
    for kind in ["read", "joined"] {
        let ratio = report[kind]["records_ratio"].as_f64().unwrap();
        assert!(ratio > 0.9 && ratio <= 2.0, "{report}");
    }
    let [few, many] = ["few", "many"].map(|size| &report["group_size"]["message"][size]);
    assert!(few["records"].as_f64().unwrap() >= 1.0, "{report}");
    assert_eq!(
        (&few["records"], &few["bytes"]),
        (&many["records"], &many["bytes"])
    );
}
