//! Search through all layers: the SDK, `throng chat` and `throng ctl search`. `throng-bench search` compares it with a scan.

use futures_util::future::join_all;
use rustix::process::Signal;
use serde_json::{Value, json};
use throng_client::{Client, Code, GroupId, OutgoingMessage, Position, SearchPage, SearchQuery};
use throng_cluster::status::await_whole;

use crate::chat::with_input;
use crate::observed::processes;
use crate::support::{Cluster, Finished, Room, assert_refused, eventually, position, user};
use crate::{START, throng};

/// Repeats a search until its page has exactly these hits.
async fn finds(client: &Client, group: &GroupId, query: &SearchQuery, expected: &[Position]) -> SearchPage {
    let search = async || client.search(group, query).await.expect("a page");
    let has_them = |page: &SearchPage| page.hits.iter().map(|hit| &hit.position).eq(expected);
    eventually(search, |page| page.missing == 0 && has_them(page)).await
}

/// Waits until the three replicas have indexed everything, and returns the shard with the three messages.
fn await_indexes(cluster: &Cluster) -> u32 {
    let indexes = |status: &Finished| status.json()["indexes"].as_array().cloned().unwrap_or_default();
    let is_done = |index: &Value| index["counted"] == true && index["pending"] == 0;
    let status = cluster.ctl_until("search --json", |status| {
        let all = if status.is_ok() {
            indexes(status)
        } else {
            Vec::new()
        };
        all.iter().all(is_done) && all.iter().filter(|index| index["entries"] == 3).count() == 3
    });
    let all = indexes(&status);
    let index = all.iter().find(|index| index["entries"] == 3).expect("an index");
    index["shard"].as_u64().expect("a shard") as u32
}

#[tokio::test(flavor = "multi_thread")]
async fn members_find_messages_across_a_leader_kill_and_a_rebuild() {
    let dir = tempfile::tempdir().expect("a directory");
    let _up = throng()
        .up_with_search(dir.path(), &["--session-shards=2"])
        .expect("up serves");
    let cluster = &Cluster::at(dir.path());
    let (ann, bob) = tokio::join!(cluster.connect("ann", 0), cluster.connect("bob", 0));
    let room @ Room { group, .. } = &Room::create("town", &ann, &[]).await;
    let mut sent = Vec::new();
    for text in ["Café at nine", "no cafe today", "CAFE 北京"] {
        sent.insert(0, room.send(&ann, text).await);
    }
    let mut query = SearchQuery::new("cafe");
    assert_refused(bob.search(group, &query).await, Code::NotMember, "");

    let shard = await_indexes(cluster);
    query.limit = 2;
    query.cursor = finds(&ann, group, &query, &sent[..2]).await.next;
    let status = await_whole(&throng(), dir.path(), START).expect("a status");
    let leader = status.leader(shard).expect("a leader");
    processes(dir.path())[leader as usize - 1].signal(Signal::KILL);
    assert_eq!(finds(&ann, group, &query, &sent[2..]).await.next, None);

    await_indexes(cluster);
    cluster.ctl_until("search rebuild", Finished::is_ok);
    await_indexes(cluster);
    finds(&ann, group, &SearchQuery::new("京"), &sent[..1]).await;
    let chat = || cluster.command(&["chat", "--user=ann", "--group=town", "--channel=hall"]);
    let notes = async || with_input(chat(), "/search nin* from:ann in:hall\n").stderr;
    eventually(notes, |notes| notes.contains("Café at nine")).await;

    finds_a_file_in_a_direct_chat(cluster, &ann, &bob).await;
    a_burst_is_limited(cluster, &ann, group).await;
}

async fn finds_a_file_in_a_direct_chat(cluster: &Cluster, ann: &Client, bob: &Client) {
    cluster.api("PATCH", "settings", json!({"direct_chats": true}));
    let (group, channel) = &ann.open_direct(&user("bob")).await.expect("opened");
    let path = cluster.dir.join("budget_2027.txt");
    std::fs::write(&path, "figures").expect("written");
    let file = ann.upload(group, channel, &path, "text/plain", |_, _| {}).await;
    let message = OutgoingMessage::new("").attach(file.expect("uploaded"));
    let ack = ann.send_message(group, channel, message).await.expect("sent");
    let mut query = SearchQuery::new("budget");
    query.has_attachment = true;
    finds(bob, group, &query, &[position(&ack)]).await;
}

/// The SDK hides the refusals by retrying, so only the metrics show them.
async fn a_burst_is_limited(cluster: &Cluster, client: &Client, group: &GroupId) {
    let refusals = || -> u64 {
        let nodes = processes(&cluster.dir);
        let scrapes = nodes.iter().filter_map(|node| node.get("/metrics"));
        let series = r#"throng_core_searches_total{outcome="refused"}"#;
        let count = |text: &str| {
            text.lines()
                .find_map(|line| line.strip_prefix(series)?.trim().parse::<u64>().ok())
        };
        scrapes.filter_map(|(_, text)| count(&text)).sum()
    };
    let (before, query) = (refusals(), SearchQuery::new("cafe"));
    let burst = async || {
        for page in join_all((0..30).map(|_| client.search(group, &query))).await {
            page.expect("a page");
        }
        refusals()
    };
    eventually(burst, |after| *after > before).await;
}
