//! The Server API as a back end uses it: curl, TLS and a running system.

use std::path::Path;
use std::process::Command;

use serde_json::Value;

use crate::python::present;
use crate::{throng, up};

const PAGE: &str = include_str!("../../../docs/backend/server-api.md");

/// The lines of the page that a back end is written in.
fn lines_of_curl() -> String {
    let (_, rest) = PAGE.split_once("```sh\n").expect("a block of shell");
    let (block, _) = rest.split_once("```").expect("its end");
    block.to_owned()
}

#[test]
fn back_ends_and_operators_ask_it() {
    let folder = tempfile::tempdir().expect("a folder");
    let _system = up(folder.path(), 1);
    the_back_end_of_the_page_works_as_it_stands(folder.path());
    an_operator_asks_it_without_a_key_at_hand(folder.path());
    an_operator_mutes_and_kicks_by_it_also_where_nodes_were_started_by_hand(folder.path());
}

fn the_back_end_of_the_page_works_as_it_stands(folder: &Path) {
    if present("curl", Command::new("curl").arg("--version").output()).is_none() {
        return;
    }
    let script = lines_of_curl().replace("dir=throng-data", &format!("dir='{}'", folder.display()));
    assert!(script.lines().count() <= 10, "the page says ten lines");
    // Twice: every line may be repeated.
    for round in 0..2 {
        let output = Command::new("sh")
            .args(["-e", "-c", &script])
            .output()
            .expect("runs");
        let said = String::from_utf8_lossy(&output.stdout);
        assert!(
            output.status.success(),
            "{said}\n{}",
            String::from_utf8_lossy(&output.stderr)
        );
        let answers: Vec<Value> = said
            .lines()
            .filter(|line| !line.is_empty())
            .map(|line| serde_json::from_str(line).expect("JSON"))
            .collect();
        let [group, channel, joined, muted, sent, history] = &answers[..] else {
            panic!("six answers: {said}");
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
fn a_key_that_was_removed_stays_removed() {
    let folder = tempfile::tempdir().expect("a folder");
    let dir = folder.path().display().to_string();
    let keys = |args: &[&str]| {
        let output = throng().run([&["ctl", "api-key"], args].concat()).expect("runs");
        assert!(
            output.status.success(),
            "{}",
            String::from_utf8_lossy(&output.stderr)
        );
        String::from_utf8(output.stdout).expect("text")
    };
    {
        let _system = up(folder.path(), 1);
        assert_eq!(keys(&["list", "--cluster", &dir]), "up\n");
        let key = keys(&["add", "--cluster", &dir, "billing"]);
        assert_eq!(key.trim().split('.').count(), 3, "app, id and secret");
        keys(&["remove", "--cluster", &dir, "up"]);
        assert!(keys(&["remove", "--cluster", &dir, "up"]).contains("nothing was changed"));
    }
    let _system = up(folder.path(), 1);
    assert_eq!(keys(&["list", "--cluster", &dir]), "billing\n");
}

fn an_operator_asks_it_without_a_key_at_hand(folder: &Path) {
    let dir = folder.display().to_string();
    let ask = |args: &[&str]| {
        let output = throng()
            .run([&["ctl", "api", "--cluster", &dir], args].concat())
            .expect("runs");
        let said = String::from_utf8(output.stdout).expect("text");
        let answer: Value = serde_json::from_str(&said).unwrap_or_default();
        (output.status.code(), answer)
    };
    let (code, made) = ask(&["PUT", "/v1/groups/village", r#"{"creator": "ann"}"#]);
    assert_eq!((code, &made["creator"]), (Some(0), &Value::from("ann")));
    let enabled = serde_json::json!({"clients_set_profiles": true, "clients_set_titles": true, "notification_level": null, "direct_chats": true, "events": false});
    assert_eq!(ask(&["GET", "/v1/settings"]), (Some(0), enabled), "under `up`");
    let (code, refused) = ask(&["GET", "/v1/groups/nowhere"]);
    assert_eq!(
        (code, &refused["error"]["name"]),
        (Some(1), &Value::from("group_unknown"))
    );
}

/// What tells `ctl adopt` of a system's nodes as if they had been started by hand.
fn adopt(file: &Value, into: &str) -> Vec<String> {
    let text = |value: &Value| value.as_str().expect("text").to_owned();
    let (tls, name) = (text(&file["tls"]), text(&file["cluster"]));
    let mut args = ["ctl", "adopt", "--cluster", into, "--tls", &tls, "--name", &name]
        .map(str::to_owned)
        .to_vec();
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

fn an_operator_mutes_and_kicks_by_it_also_where_nodes_were_started_by_hand(folder: &Path) {
    let file = std::fs::read_to_string(folder.join("cluster.json")).expect("readable");
    let file: Value = serde_json::from_str(&file).expect("JSON");
    let by_hand = folder.join("by-hand").display().to_string();
    let run = |args: &[String]| {
        let output = throng().run(args).expect("runs");
        let said = String::from_utf8(output.stdout).expect("text");
        let failed = String::from_utf8(output.stderr).expect("text");
        (output.status.code(), said, failed)
    };
    assert_eq!(run(&adopt(&file, &by_hand)).0, Some(0));
    let adopted = std::fs::read_to_string(folder.join("by-hand/cluster.json")).expect("readable");
    let adopted: Value = serde_json::from_str(&adopted).expect("JSON");
    assert_eq!(
        adopted["app_secret"], file["app_secret"],
        "the first file goes on working"
    );
    let ctl = |args: &[&str]| {
        let mut all = vec!["ctl", args[0], "--cluster", &by_hand];
        all.extend(&args[1..]);
        run(&all.into_iter().map(str::to_owned).collect::<Vec<_>>())
    };
    assert_eq!(
        ctl(&["api", "PUT", "/v1/groups/t%20o", r#"{"creator": "ann"}"#]).0,
        Some(0)
    );
    assert_eq!(
        ctl(&["api", "POST", "/v1/groups/t%20o/members", r#"{"users": ["b/b"]}"#]).0,
        Some(0)
    );
    let bob = ["--group", "t o", "--user", "b/b"];
    let (code, said, _) = ctl(&[&["mute"], &bob[..], &["--seconds", "60", "--json"]].concat());
    assert_eq!((code, said.contains(r#""done":true"#)), (Some(0), true), "{said}");
    assert_eq!(
        ctl(&[&["mute"], &bob[..], &["--seconds", "0"]].concat()).0,
        Some(0)
    );
    let (code, said, _) = ctl(&[&["kick"], &bob[..]].concat());
    assert_eq!(
        (code, said.as_str()),
        (Some(0), "b/b is removed from t o, in every channel\n")
    );
    let (code, said, _) = ctl(&[&["kick"], &bob[..]].concat());
    assert!(
        code == Some(0) && said.ends_with("nothing was changed\n"),
        "{said}"
    );
    let (code, _, failed) = ctl(&["kick", "--group", "t o", "--user", "nobody"]);
    assert!(code != Some(0) && failed.contains("not_member"), "{failed}");
    // The user exists, and is no member of this group.
    let (code, said, _) = ctl(&["kick", "--group", "village", "--user", "b/b"]);
    assert_eq!(
        (code, said.as_str()),
        (Some(0), "b/b is not a member of village; nothing was changed\n")
    );
    assert_ne!(ctl(&["kick", "--group", "nowhere", "--user", "b/b"]).0, Some(0));
}
