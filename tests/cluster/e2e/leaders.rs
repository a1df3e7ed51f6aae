//! Leader placement: configured preferences, and `throng ctl leaders`.

use std::time::{Duration, Instant};

use throng_cluster::nodes::Nodes;

use crate::support::Cluster;
use crate::{pause, steady, throng};

/// Leaders move only after the cluster has been stable for 30 s. The rest allows for a busy machine.
const SETTLED: Duration = Duration::from_secs(180);

/// How many shards each of three core nodes leads.
fn led(cluster: &Cluster) -> [usize; 3] {
    let report = cluster.ctl("leaders --json").json();
    [0, 1, 2].map(|place| report["nodes"][place]["leads"].as_array().map_or(0, Vec::len))
}

/// The example's configuration with more message shards, so that all nodes can lead equally many.
fn of_15_shards(example: String) -> String {
    steady(example).replace("message = 3", "message = 8")
}

#[test]
fn leaders_are_spread_over_all_nodes() {
    let dir = tempfile::tempdir().expect("a directory");
    let nodes = Nodes::configured(&throng(), dir.path(), 1, &[], of_15_shards).expect("the nodes serve");
    let cluster = Cluster::at(nodes.cluster());
    let began = Instant::now();
    while !cluster.ctl("leaders").is_ok() {
        assert!(began.elapsed() < SETTLED, "{}", cluster.ctl("leaders"));
        pause();
    }
    cluster.ctl("leaders move --all --to 1").ok();
    assert_eq!(led(&cluster), [15, 0, 0]);
    let plan = cluster.ctl("leaders spread --dry-run");
    plan.reports(0, "core-2 would take shards");
    assert_eq!(led(&cluster), [15, 0, 0]);
    let spread = || cluster.ctl("leaders spread").exits(0).text();
    let printed = spread();
    assert_eq!(led(&cluster), [5, 5, 5], "{printed}");
    assert_eq!(
        spread(),
        "the leaders are already balanced; nothing was changed\n"
    );
}

#[test]
fn leaders_follow_the_configured_preference_and_can_be_moved() {
    let dir = tempfile::tempdir().expect("a directory");
    let wish = |example: String| {
        let example = of_15_shards(example).replace("# region = \"eu\"", "region = \"eu\"");
        example.replace("# prefer = [\"eu\", 3]", "prefer = [\"eu\", 3]")
    };
    let nodes = Nodes::configured(&throng(), dir.path(), 1, &[], wish).expect("the nodes serve");
    let cluster = Cluster::at(nodes.cluster());

    let began = Instant::now();
    while led(&cluster) != [15, 0, 0] {
        assert!(began.elapsed() < SETTLED, "{:?}", led(&cluster));
        pause();
    }
    let printed = cluster.ctl("leaders").exits(0).text();
    assert!(
        printed.starts_with("core-1   eu           leads 15 of 15 shards: 0, 1, "),
        "{printed}"
    );
    assert!(
        printed.ends_with("preferred: core-1, then core-3, then core-2\n"),
        "{printed}"
    );

    let move_to = |flags: &str| cluster.ctl(&format!("leaders move {flags}"));
    let printed = move_to("--shard 101 --shard 0 --to 2").exits(0).text();
    assert!(printed.starts_with("core-2 leads shards 0, 101\n"), "{printed}");
    assert!(printed.contains("ranks core-1 and core-3 higher"), "{printed}");
    let printed = move_to("--all --to core-1").exits(0).text();
    assert_eq!(printed.lines().count(), 1, "{printed}");
    assert_eq!(led(&cluster), [15, 0, 0]);
    let printed = move_to("--all --to core-1").exits(0).text();
    assert!(printed.ends_with("nothing was changed\n"), "{printed}");

    move_to("--shard 7 --to 2").reports(2, "there is no shard 7");
    move_to("--all --to 4").reports(2, "only core-1, core-2, core-3");
}
