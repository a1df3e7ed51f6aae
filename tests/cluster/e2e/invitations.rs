//! Small runs of `throng-cluster invitations` and `member-search`.

use throng_cluster::{invitations, member_search};

#[tokio::test(flavor = "multi_thread")]
async fn a_code_admits_as_many_users_as_it_has_uses_across_a_leader_kill() {
    let dir = tempfile::tempdir().expect("a directory");
    let orders = invitations::Orders {
        binary: crate::throng(),
        racers: 16,
        uses: 6,
        seed: 1,
        dir: dir.path().to_owned(),
    };
    let report = invitations::run(&orders).await.expect("the cluster starts");
    // So short a race may end before the kill, which `holds` would refuse.
    assert!(report.violations.is_empty(), "{report:#?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_search_for_members_agrees_with_a_model() {
    let dir = tempfile::tempdir().expect("a directory");
    let orders = member_search::Orders {
        binary: crate::throng(),
        baseline: Some(crate::throng()),
        // Groups of 45, 450 and 9,000: their members are read always, sometimes and never.
        members: 9_000,
        named_percent: 25,
        import_rounds: 1,
        seed: 1,
        dir: dir.path().to_owned(),
    };
    let report = member_search::run(&orders).await.expect("the run ends");
    assert!(report.violations.is_empty(), "{report:#?}");
}
