//! What a later `throng ctl history import` must not undo, also if the run before it was killed.

use serde_json::{Value, json};

use crate::support::{Cluster, Finished, TempCluster};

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
