//! Where an operator finds a user, and what the edges there measure.

use std::path::Path;
use std::time::{Duration, Instant};

use serde_json::Value;
use throng_client::{ChannelId, From, GroupId};
use throng_cluster::sdk::devices;
use throng_cluster::system::blocking;

use crate::observed::processes;
use crate::{pause, throng, up};

/// How long something may take on a busy machine.
const PATIENCE: Duration = Duration::from_secs(60);
/// One that a shell, a path and a terminal would each read in their own way.
const NAME: &str = "Zoë \"1/2\" $x";

/// What `ctl user` comes to: its code, and its answer or what it says on stderr.
fn ask(cluster: &Path, name: &str, json: bool) -> (Option<i32>, String) {
    let cluster = cluster.display().to_string();
    let mut args = vec!["ctl", "user", "--cluster", &cluster, name];
    args.extend(json.then_some("--json"));
    let output = blocking(|| throng().run(args)).expect("it runs");
    let said = match output.status.success() {
        true => output.stdout,
        false => output.stderr,
    };
    (output.status.code(), String::from_utf8(said).expect("text"))
}

/// Asks until a user is online at so many edges.
fn await_edges(cluster: &Path, edges: usize) -> Value {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let (code, said) = ask(cluster, NAME, true);
        assert_eq!(code, Some(0), "{said}");
        let user: Value = serde_json::from_str(&said).expect("JSON");
        if user["edges"].as_array().map(Vec::len) == Some(edges) {
            return user;
        }
        assert!(Instant::now() < deadline, "{user}");
        pause();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_user_is_found_at_each_of_their_edges_until_they_leave() {
    let folder = tempfile::tempdir().expect("a folder");
    let _system = up(folder.path(), 2);
    let (code, said) = ask(folder.path(), NAME, false);
    assert_eq!(code, Some(2), "{said}");
    assert!(said.contains("the app \"demo\" has no user"), "{said}");
    let (code, said) = ask(folder.path(), &"x".repeat(65), true);
    assert_eq!(code, Some(2), "{said}");

    let clients = devices(&throng(), folder.path(), NAME, PATIENCE).await;
    let clients = clients.expect("connected");
    let user = await_edges(folder.path(), 2);
    assert_eq!((&user["user"], &user["online"]), (&NAME.into(), &true.into()));
    let edges = processes(folder.path()).split_off(3);
    for (place, edge) in edges.iter().enumerate() {
        assert_eq!(user["edges"][place]["id"], *edge.name, "{user}");
    }
    let (_, said) = ask(folder.path(), NAME, false);
    assert!(
        said.starts_with("\"Zoë \\\"1/2\\\" $x\" is online at 2 edges\nedge-1 "),
        "{said}"
    );

    let (group, hall) = (
        GroupId::new("town").expect("valid"),
        ChannelId::new("hall").expect("valid"),
    );
    clients[0].create_group(&group).await.expect("made");
    clients[0].create_channel(&group, &hall).await.expect("made");
    let mut heard = clients[1]
        .subscribe(&group, &hall, From::Head)
        .await
        .expect("begins");
    clients[0].send(&group, &hall, "hello").await.expect("acked");
    heard.recv().await.expect("delivered");
    blocking(|| {
        await_timed(&edges[0], "ack");
        await_timed(&edges[1], "delivery");
    });

    drop((clients, heard));
    assert_eq!(await_edges(folder.path(), 0)["online"], false);
}

/// Waits until an edge has timed something, and expects that it took less than ten seconds: clocks of one machine agree.
fn await_timed(edge: &crate::observed::Process, what: &str) {
    let deadline = Instant::now() + PATIENCE;
    let figure = |metrics: &str, name: &str| -> u64 {
        let name = format!("throng_gateway_{what}_seconds_{name} ");
        let value = metrics.lines().find_map(|line| line.strip_prefix(&name));
        value.expect("it is there").parse().expect("a number")
    };
    loop {
        let (_, metrics) = edge.get("/metrics").expect("it answers");
        let count = figure(&metrics, "count");
        if count > 0 {
            assert_eq!(figure(&metrics, "bucket{le=\"10.0\"}"), count, "{metrics}");
            return;
        }
        assert!(Instant::now() < deadline, "no {what} is timed at {}", edge.name);
        pause();
    }
}
