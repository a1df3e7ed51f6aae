//! `throng ctl user` finds a user's edges, and those edges export latency histograms.

use serde_json::Value;

use crate::observed::{Process, processes};
use crate::support::{Cluster, Room, TempCluster, until};

/// A name with characters that are special to shells, URL paths and terminals.
const NAME: &str = "Zoë \"1/2\" $x";

/// Polls until the user is online at exactly this many edges.
fn await_edges(cluster: &Cluster, edges: usize) -> Value {
    let user = || cluster.ctl_with("user --json", &[NAME]).exits(0).json();
    until(user, |user| user["edges"].as_array().map(Vec::len) == Some(edges))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_user_is_found_at_each_of_their_edges_until_they_leave() {
    let cluster = TempCluster::up(2);
    let ctl_user = |name| cluster.ctl_with("user", &[name]);
    ctl_user(NAME).prints(2, "the app \"demo\" has no user");
    cluster.ctl_with("user --json", &[&"x".repeat(65)]).exits(2);

    let clients = cluster.devices(NAME).await;
    let user = await_edges(&cluster, 2);
    assert_eq!((&user["user"], &user["online"]), (&NAME.into(), &true.into()));
    let edges = processes(&cluster.dir).split_off(3);
    for (place, edge) in edges.iter().enumerate() {
        assert_eq!(user["edges"][place]["id"], *edge.name, "{user}");
    }
    let printed = ctl_user(NAME).ok();
    assert!(
        printed.starts_with("\"Zoë \\\"1/2\\\" $x\" is online at 2 edges\nedge-1 "),
        "{printed}"
    );

    let hall = Room::create("town", &clients[0], &[]).await;
    let mut received = hall.subscribe(&clients[1]).await;
    hall.send(&clients[0], "hello").await;
    received.recv().await.expect("delivered");
    await_timed(&edges[0], "ack");
    await_timed(&edges[1], "delivery");

    drop((clients, received));
    assert_eq!(await_edges(&cluster, 0)["online"], false);
}

/// Waits until an edge's histogram has a sample. All samples must be at most 10 s, because the processes share one clock.
fn await_timed(edge: &Process, metric: &str) {
    let figure = |metrics: &str, name: &str| -> u64 {
        let name = format!("throng_gateway_{metric}_seconds_{name} ");
        let value = metrics.lines().find_map(|line| line.strip_prefix(&name));
        value.expect("it is there").parse().expect("a number")
    };
    let scrape = || edge.get("/metrics").expect("it answers").1;
    let metrics = until(scrape, |metrics| figure(metrics, "count") > 0);
    let fast = figure(&metrics, "bucket{le=\"10.0\"}");
    assert_eq!(fast, figure(&metrics, "count"), "{metrics}");
}
