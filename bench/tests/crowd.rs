//! A small run of `throng-bench crowd`, of which only the counts are checked, so the machine's speed does not matter.

use crate::{can_start_clusters, run};

#[test]
fn subscribers_lose_nothing_when_one_edge_is_drained_and_the_other_killed() {
    if !can_start_clusters() {
        return;
    }
    let args =
        "crowd --subscribers 40 --members 100 --messages 1 --interval 1 --ping-interval 1 --timeout 60";
    let (code, report) = run(args, &[]);
    assert!(matches!(code, Some(0 | 1)), "{report}");
    for name in ["steady", "drain", "kill"] {
        let phase = &report[name];
        assert_eq!(
            phase["delivered"],
            40 * phase["messages"].as_u64().unwrap(),
            "{report}"
        );
        for count in ["lost", "duplicated", "reordered"] {
            assert_eq!(phase[count], 0, "{report}");
        }
    }
    for name in ["drain", "kill"] {
        assert!(report[name]["subscribes"].as_u64().unwrap() > 0, "{report}");
        assert!(
            report[name]["other_app"]["acked"].as_u64().unwrap() > 0,
            "{report}"
        );
    }
}
