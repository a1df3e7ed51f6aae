//! The Server API of a running cluster, through curl and `throng ctl`.

use std::process::Command;

use serde_json::{Value, json};

use crate::python::present;
use crate::support::{Cluster, Finished, TempCluster};
use crate::up;

const PAGE: &str = include_str!("../../../docs/backend/server-api.md");

/// The page's first shell block, a minimal back end.
fn lines_of_curl() -> String {
    let (_, rest) = PAGE.split_once("```sh\n").expect("a block of shell");
    let (block, _) = rest.split_once("```").expect("its end");
    block.to_owned()
}

#[test]
fn the_server_api_serves_back_ends_and_operators() {
    let cluster = TempCluster::up(1);
    the_manuals_back_end_runs_verbatim(&cluster);
    ctl_api_needs_no_explicit_key(&cluster);
    ctl_mutes_and_kicks_in_an_adopted_cluster(&cluster);
}

fn the_manuals_back_end_runs_verbatim(cluster: &Cluster) {
    if present("curl", Command::new("curl").arg("--version").output()).is_none() {
        return;
    }
    let script = lines_of_curl().replace("dir=throng-data", &format!("dir='{}'", cluster.dir.display()));
    assert!(script.lines().count() <= 10, "the page says ten lines");
    // Run the script twice, because every request in it must be idempotent.
    for round in 0..2 {
        let printed = Finished::of(Command::new("sh").args(["-e", "-c", &script])).ok();
        let answers: Vec<Value> = printed
            .lines()
            .filter(|line| !line.is_empty())
            .map(|line| serde_json::from_str(line).expect("JSON"))
            .collect();
        let [group, channel, joined, muted, sent, history] = &answers[..] else {
            panic!("six answers: {printed}");
        };
        assert_eq!(group["creator"], "ann");
        assert_eq!(channel["channel"], "hall");
        assert_eq!(joined["joined"], if round == 0 { 2 } else { 0 });
        assert_eq!(muted["done"], true);
        assert_eq!(sent["repeat"], round == 1);
        assert_eq!(history["head"], 1, "{history}");
        assert_eq!(history["messages"][0]["text"], "welcome");
    }
}

#[test]
fn a_removed_api_key_stays_removed_after_a_restart() {
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = Cluster::at(dir.path());
    let keys = |line: &str| cluster.ctl(&format!("api-key {line}")).ok();
    {
        let _system = up(dir.path(), 1);
        assert_eq!(keys("list"), "up\n");
        assert_eq!(
            keys("add billing").trim().split('.').count(),
            3,
            "app, id and secret"
        );
        keys("remove up");
        assert!(keys("remove up").contains("nothing was changed"));
    }
    let _system = up(dir.path(), 1);
    assert_eq!(keys("list"), "billing\n");
}

fn ctl_api_needs_no_explicit_key(cluster: &Cluster) {
    assert_eq!(
        cluster.api("PUT", "groups/village", json!({"creator": "ann"}))["creator"],
        "ann"
    );
    let enabled = json!({"clients_set_profiles": true, "clients_set_titles": true, "notification_level": null, "direct_chats": true,
        "events": false, "read_receipts": true, "search": true, "report_evidence_seconds": 2_592_000, "private_groups": false});
    assert_eq!(cluster.get("settings"), enabled, "under `up`");
    let refused = cluster.ctl("api GET /v1/groups/nowhere").exits(1);
    assert_eq!(refused.json()["error"]["name"], "group_unknown");
}

/// The flags for `ctl adopt` that describe a cluster's nodes as if they had been started by hand.
fn adopt(file: &Value) -> Vec<String> {
    let text = |value: &Value| value.as_str().expect("text").to_owned();
    let mut args = vec![format!("--tls={}", text(&file["tls"]))];
    args.push(format!("--name={}", text(&file["cluster"])));
    for node in file["nodes"].as_array().expect("nodes") {
        let (id, addr) = (text(&node["id"]), text(&node["addr"]));
        let Some(id) = id.strip_prefix("core-") else {
            args.extend(["--edge".to_owned(), addr]);
            continue;
        };
        args.extend(["--core".to_owned(), format!("{id}={addr}")]);
        let api = text(&node["server_api"]);
        let api = api.trim_start_matches("https://").to_owned();
        args.extend(["--server-api".to_owned(), api]);
    }
    args
}

fn ctl_mutes_and_kicks_in_an_adopted_cluster(cluster: &Cluster) {
    let (file, by_hand) = (cluster.file(), Cluster::at(cluster.dir.join("by-hand")));
    let flags = adopt(&file);
    let flags = Vec::from_iter(flags.iter().map(String::as_str));
    by_hand.ctl_with("adopt", &flags).ok();
    assert_eq!(
        by_hand.file()["app_secret"],
        file["app_secret"],
        "the first file goes on working"
    );
    by_hand.api("PUT", "groups/t%20o", json!({"creator": "ann"}));
    by_hand.api("POST", "groups/t%20o/members", json!({"users": ["b/b"]}));
    let ctl = |line, group, user| by_hand.ctl_with(line, &["--group", group, "--user", user]);
    ctl("mute --seconds 60 --json", "t o", "b/b").prints(0, r#""done":true"#);
    ctl("mute --seconds 0", "t o", "b/b").ok();
    assert_eq!(
        ctl("kick", "t o", "b/b").ok(),
        "b/b is removed from t o, in every channel\n"
    );
    let printed = ctl("kick", "t o", "b/b").ok();
    assert!(printed.ends_with("nothing was changed\n"), "{printed}");
    ctl("kick", "t o", "nobody").fails("not_member");
    // The user exists, and is no member of this group.
    let printed = ctl("kick", "village", "b/b").ok();
    assert_eq!(printed, "b/b is not a member of village; nothing was changed\n");
    assert!(!ctl("kick", "nowhere", "b/b").is_ok());
}
