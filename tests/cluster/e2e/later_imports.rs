//! What a later `throng ctl history import` must not undo, also if the run before it was killed.

use std::time::{SystemTime, UNIX_EPOCH};

use serde_json::{Value, json};
use throng_cluster::ctl::Ctl;
use throng_cluster::history::kill;

use crate::support::{Cluster, Finished, TempCluster, until};
use crate::throng;

/// 2023-11-14 22:13:20 UTC.
const START_MS: u64 = 1_700_000_000_000;

/// The imports of one group, whose creator is `ann`, and whose source has its name.
struct Migration<'a> {
    cluster: &'a Cluster,
    group: String,
}

impl<'a> Migration<'a> {
    fn new(cluster: &'a Cluster, group: &str) -> Self {
        let group = group.to_owned();
        Self { cluster, group }
    }

    /// Writes a file with these members and further lines, and returns its path.
    fn write(&self, exported_ms: Option<u64>, members: &[&str], lines: &[Value]) -> String {
        let mut text =
            json!({"type": "source", "source": self.group, "exported_ms": exported_ms}).to_string();
        let mut all = vec![
            json!({"type": "group", "creator": "ann"}),
            json!({"type": "complete", "list": "members"}),
        ];
        all.extend(members.iter().map(|user| json!({"type": "member", "user": user})));
        all.extend((!lines.is_empty()).then(|| json!({"type": "channel", "channel": "hall"})));
        for mut line in all.into_iter().chain(lines.iter().cloned()) {
            line["group"] = json!(self.group);
            text += &format!("\n{line}");
        }
        let path = self.cluster.dir.join(format!("{}.jsonl", self.group));
        std::fs::write(&path, text).expect("written");
        path.display().to_string()
    }

    /// The groups of a test share their users.
    fn import(&self, file: &str, flags: &[&str]) -> Finished {
        self.cluster
            .ctl_with("history import --merge --json", &[&[file], flags].concat())
    }

    /// Returns `false` if the import ends first.
    async fn kill_when(&self, file: &str, mut is_due: impl FnMut() -> bool) -> bool {
        let (ctl, args) = (
            Ctl::new(&throng(), &self.cluster.dir),
            ["history", "import", "--merge", file],
        );
        kill::when(&ctl, &args, async || Ok(is_due()))
            .await
            .expect("it runs")
    }

    /// The response to a route of the group, also if it is an error.
    fn get(&self, route: &str) -> Value {
        self.cluster
            .request("GET", &format!("groups/{}/{route}", self.group), json!({}))
    }

    fn members(&self) -> Vec<String> {
        let page = self.get("members");
        let members = page["members"].as_array().into_iter().flatten();
        let mut names =
            Vec::from_iter(members.map(|member| member["user"].as_str().expect("a name").to_owned()));
        names.sort();
        names
    }
}

fn message(sender: &str, at_ms: u64) -> Value {
    json!({"type": "message", "channel": "hall", "id": at_ms.to_string(), "at_ms": at_ms, "sender": sender, "text": "text"})
}

#[test]
fn an_export_that_is_older_than_the_imported_one_is_refused() {
    let cluster = TempCluster::up(1);
    for (group, is_stated) in [("inferred", false), ("stated", true)] {
        let migration = Migration::new(&cluster, group);
        // Without a stated time, a file has that of its last message.
        let export = |at_ms: u64, members: &[&str]| match is_stated {
            true => migration.write(Some(at_ms), members, &[]),
            false => migration.write(None, members, &[message("ann", at_ms)]),
        };
        migration.import(&export(START_MS, &["ann", "zoe"]), &[]).ok();
        migration.import(&export(START_MS + 5_000, &["ann"]), &[]).ok();
        let older = export(START_MS, &["ann", "zoe"]);
        for flag in ["--dry-run", "--finish"] {
            migration
                .import(&older, &[flag])
                .fails("22:13:20.000")
                .fails("22:13:25.000");
        }
        assert_eq!(migration.members(), ["ann"]);
        migration.import(&older, &["--allow-older"]).ok();
        assert_eq!(migration.members(), ["ann", "zoe"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_kick_after_a_run_that_was_killed_at_any_response_is_not_undone() {
    let (cluster, mut outcomes) = (TempCluster::up(1), Vec::new());
    for responses in 1.. {
        let migration = Migration::new(&cluster, &format!("g{responses}"));
        let (file, mut left) = (migration.write(None, &["ann", "zoe"], &[]), responses);
        let is_due = || {
            left -= 1;
            left == 0
        };
        if !migration.kill_when(&file, is_due).await {
            break;
        }
        let kicked = migration.members();
        for user in &kicked {
            cluster.api(
                "DELETE",
                &format!("groups/g{responses}/members/{user}"),
                json!({}),
            );
        }
        migration.import(&file, &[]).ok();
        let mut due = vec!["ann", "zoe"];
        due.retain(|user| kicked.iter().all(|other| other != user));
        assert_eq!(migration.members(), due, "killed at response {responses}");
        outcomes.push(kicked.len());
    }
    outcomes.sort_unstable();
    outcomes.dedup();
    assert_eq!(outcomes, [0, 1, 2]);

    // An import's own removal is no such kick.
    let migration = Migration::new(&cluster, "returning");
    migration
        .import(&migration.write(None, &["ann", "zoe"], &[]), &[])
        .ok();
    migration.import(&migration.write(None, &["ann"], &[]), &[]).ok();
    let file = migration.write(None, &["ann", "zoe"], &[]);
    let attempts = || {
        cluster
            .get("import/records")
            .to_string()
            .matches(r#""value":"aop"#)
            .count()
    };
    let before = attempts();
    assert!(migration.kill_when(&file, || attempts() > before).await);
    migration.import(&file, &[]).ok();
    assert_eq!(migration.members(), ["ann", "zoe"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_channel_in_which_a_killed_run_has_lost_something_stays_closed() {
    let cluster = TempCluster::up(1);
    for (group, field, value) in [
        ("line", "txt", json!("typo")),
        ("file", "files", json!([{"path": "gone"}])),
    ] {
        let migration = Migration::new(&cluster, group);
        let mut lines = [1, 2, 3].map(|ms| message("ann", START_MS + ms));
        lines[1][field] = value;
        let file = migration.write(None, &["ann"], &lines);
        let has_messages = || migration.get("channels/hall/messages")["head"].as_u64() > Some(0);
        assert!(migration.kill_when(&file, has_messages).await);
        let remainder = migration.write(None, &["ann"], &[message("ann", START_MS + 4)]);
        migration
            .import(&remainder, &["--finish"])
            .prints(1, "an earlier run has lost");
        assert_eq!(migration.get("channels/hall")["archived"], true);
        migration.import(&remainder, &["--finish", "--accept-loss"]).ok();
        assert_eq!(migration.get("channels/hall")["archived"], false);
    }
}

#[test]
fn a_later_run_does_not_undo_the_cleanup_of_a_ban() {
    let cluster = TempCluster::up(1);
    let (migration, members) = (Migration::new(&cluster, "club"), ["ann", "rude", "troll"]);
    let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("a time");
    let senders = ["ann", "rude", "troll"].repeat(2).into_iter();
    let mut lines = Vec::from_iter(
        (now.as_secs() * 1_000 - 600_000..)
            .zip(senders)
            .map(|(ms, user)| message(user, ms)),
    );
    let reactions = json!([{"reaction": "👍", "count": 3, "users": members}]);
    (lines[0]["reactions"], lines[3]["reactions"]) = (reactions.clone(), reactions);
    migration
        .import(&migration.write(None, &members, &lines[..3]), &[])
        .ok();
    cluster.api("PUT", "groups/club/bans/rude", json!({}));
    cluster.api(
        "PUT",
        "groups/club/bans/troll",
        json!({"delete_messages_seconds": 86_400}),
    );
    until(|| migration.get("deletion"), |status| status["done"] == true);

    let report = migration
        .import(&migration.write(None, &members, &lines), &[])
        .exits(0)
        .json();
    let reacted = members.map(|user| {
        cluster.get(&format!("users/{user}/reactions"))["reactions"]
            .as_array()
            .map(Vec::len)
    });
    assert_eq!(reacted, [2, 1, 0].map(Some), "{report}");
    let page = migration.get("channels/hall/messages?after=0");
    let entries = page["messages"].as_array().into_iter().flatten();
    let holes = entries
        .filter(|entry| entry["kind"] == "message")
        .map(|entry| entry["hole"] == "deleted");
    assert_eq!(Vec::from_iter(holes), [false, false, true].repeat(2), "{page}");
    assert_eq!(report["differences"]["banned_senders"], 1, "{report}");
}

#[test]
fn a_dry_run_refuses_the_settings_that_the_cluster_refuses() {
    let cluster = TempCluster::up(1);
    let list = |word: &str| json!({"action": "mask", "words": [word]});
    cluster.api("PUT", "moderation/word-lists/old", list("a"));
    cluster
        .ctl("limits set --scope app --kind message --rate 100/s")
        .ok();
    let lines = [
        json!({"type": "group", "group": "g", "creator": "ann"}),
        json!({"setting": "word_list", "name": "old", "value": list("a")}),
        json!({"setting": "word_list", "name": "new", "value": list("b")}),
        json!({"setting": "moderation", "group": "g", "value": {"word_lists": ["old", "new"]}}),
        json!({"setting": "word_list", "name": "old", "value": list("b")}),
        json!({"setting": "moderation", "value": {"word_lists": ["typo"]}}),
        json!({"setting": "moderation", "value": {"hook": "typo"}}),
        json!({"setting": "rate_limits", "group": "g", "value": {"message": {"rate": 1_000}}}),
        json!({"setting": "presence", "group": "typo", "value": {"visible": true}}),
        json!({"setting": "retention", "group": "g", "channel": "typo", "value": {}}),
        json!({"setting": "retention", "direct": ["ann", "typo"], "value": {}}),
    ];
    let lines = lines.map(|mut line| {
        line["type"] = json!(line["type"].as_str().unwrap_or("settings"));
        line.to_string()
    });
    let file = cluster.dir.join("settings.jsonl");
    std::fs::write(&file, lines.join("\n")).expect("written");
    for flag in ["--dry-run", "--finish"] {
        cluster
            .ctl_with("history import", &[&file.to_string_lossy(), flag])
            .exits(1);
        let refused = std::fs::read_to_string(file.with_extension("refused.jsonl")).expect("refused lines");
        let numbers = refused
            .lines()
            .map(|entry| serde_json::from_str::<Value>(entry).expect("JSON")["line"].take());
        assert_eq!(
            Vec::from_iter(numbers),
            Vec::from_iter(5..=11),
            "{flag}: {refused}"
        );
    }
}
