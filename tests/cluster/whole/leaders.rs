//! Who leads: as operators wish it in the configuration, see it, and change it.

use std::path::Path;
use std::time::{Duration, Instant};

use serde_json::Value;
use throng_cluster::nodes::Nodes;

use crate::{pause, steady, throng};

/// The half minute for which a cluster is to be quiet, and what a busy machine adds.
const SETTLED: Duration = Duration::from_secs(180);

/// Runs `throng ctl leaders`: its exit code, and what it says.
fn leaders(cluster: &Path, args: &[&str]) -> (Option<i32>, String) {
    let cluster = cluster.display().to_string();
    let all: Vec<&str> = ["ctl", "leaders"].iter().chain(args).copied().collect();
    let output = throng().run(all.into_iter().chain(["--cluster", &cluster]));
    let output = output.expect("it runs");
    let said = [output.stdout, output.stderr].concat();
    (output.status.code(), String::from_utf8(said).expect("text"))
}

/// How many shards each of three core nodes leads.
fn led(cluster: &Path) -> [usize; 3] {
    let (_, said) = leaders(cluster, &["--json"]);
    let report: Value = serde_json::from_str(&said).expect("JSON");
    [0, 1, 2].map(|place| report["nodes"][place]["leads"].as_array().map_or(0, Vec::len))
}

/// The example's configuration with more message shards, so that all nodes can lead equally many.
fn of_15_shards(example: String) -> String {
    steady(example).replace("message = 3", "message = 8")
}

#[test]
fn leaders_are_spread_over_all_nodes() {
    let dir = tempfile::tempdir().expect("a folder");
    let nodes = Nodes::configured(&throng(), dir.path(), 1, &[], of_15_shards).expect("the nodes serve");
    let cluster = nodes.cluster();
    let began = Instant::now();
    while leaders(&cluster, &[]).0 != Some(0) {
        assert!(began.elapsed() < SETTLED, "{:?}", leaders(&cluster, &[]));
        pause();
    }
    let (code, said) = leaders(&cluster, &["move", "--all", "--to", "1"]);
    assert_eq!(code, Some(0), "{said}");
    assert_eq!(led(&cluster), [15, 0, 0]);
    let (code, said) = leaders(&cluster, &["spread", "--dry-run"]);
    assert_eq!(code, Some(0), "{said}");
    assert!(said.contains("core-2 would take shards"), "{said}");
    assert_eq!(led(&cluster), [15, 0, 0]);
    let (code, said) = leaders(&cluster, &["spread"]);
    assert_eq!(code, Some(0), "{said}");
    assert_eq!(led(&cluster), [5, 5, 5], "{said}");
    let (code, said) = leaders(&cluster, &["spread"]);
    assert_eq!(
        (code, &*said),
        (Some(0), "the leaders are already balanced; nothing was changed\n")
    );
}

#[test]
fn leaders_go_where_the_configuration_wants_them_and_operators_move_them() {
    let dir = tempfile::tempdir().expect("a folder");
    let wish = |example: String| {
        let example = of_15_shards(example).replace("# region = \"eu\"", "region = \"eu\"");
        example.replace("# prefer = [\"eu\", 3]", "prefer = [\"eu\", 3]")
    };
    let nodes = Nodes::configured(&throng(), dir.path(), 1, &[], wish).expect("the nodes serve");
    let cluster = nodes.cluster();

    let began = Instant::now();
    while led(&cluster) != [15, 0, 0] {
        assert!(began.elapsed() < SETTLED, "{:?}", led(&cluster));
        pause();
    }
    let (code, said) = leaders(&cluster, &[]);
    assert_eq!(code, Some(0), "{said}");
    assert!(
        said.starts_with("core-1   eu           leads 15 of 15 shards: 0, 1, "),
        "{said}"
    );
    assert!(
        said.ends_with("preferred: core-1, then core-3, then core-2\n"),
        "{said}"
    );

    let (code, said) = leaders(&cluster, &["move", "--shard", "101", "--shard", "0", "--to", "2"]);
    assert_eq!(code, Some(0), "{said}");
    assert!(said.starts_with("core-2 leads shards 0, 101\n"), "{said}");
    assert!(said.contains("ranks core-1 and core-3 higher"), "{said}");
    let (code, said) = leaders(&cluster, &["move", "--all", "--to", "core-1"]);
    assert_eq!((code, said.lines().count()), (Some(0), 1), "{said}");
    assert_eq!(led(&cluster), [15, 0, 0]);
    let (code, said) = leaders(&cluster, &["move", "--all", "--to", "core-1"]);
    assert!(
        code == Some(0) && said.ends_with("nothing was changed\n"),
        "{said}"
    );

    let (code, said) = leaders(&cluster, &["move", "--shard", "7", "--to", "2"]);
    assert_eq!(code, Some(2));
    assert!(said.contains("there is no shard 7"), "{said}");
    let (code, said) = leaders(&cluster, &["move", "--all", "--to", "4"]);
    assert_eq!(code, Some(2));
    assert!(said.contains("only core-1, core-2, core-3"), "{said}");
}
