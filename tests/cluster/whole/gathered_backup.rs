//! Backup and recovery of a cluster in which no node holds every shard.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use throng_client::{ChannelId, Code, Direction, GroupId, Seq};
use throng_cluster::nodes::Nodes;
use throng_cluster::process::Running;
use throng_cluster::sdk::connect;

use crate::{START, throng};

/// The channels of a generated trace.
const CHANNELS: usize = 6;

/// Runs a change of shards as soon as its preconditions hold: it is refused during an election.
fn change_shards(args: &[String]) {
    let deadline = Instant::now() + START;
    loop {
        let output = throng().run(args).expect("it runs");
        if output.status.success() {
            return;
        }
        assert!(
            output.status.code() == Some(2) && Instant::now() < deadline,
            "{output:?}"
        );
    }
}

/// Five core nodes with three replicas of each shard.
struct Cluster<'a> {
    dir: &'a Path,
    nodes: Nodes,
}

impl<'a> Cluster<'a> {
    fn start(dir: &'a Path) -> Self {
        let few_shards = |text: String| {
            text.replace("session = 2", "session = 1")
                .replace("message = 3", "message = 1")
                .replace("management = 4", "management = 1")
        };
        let nodes =
            Nodes::in_zones(&throng(), dir, 2, &[1, 2, 3, 4, 5], few_shards).expect("the nodes serve");
        let cluster = Self { dir, nodes };
        change_shards(&cluster.args("ctl shards balance --replicas 3 --cluster @cluster"));
        cluster.ok("ctl api-key add --save operator --cluster @cluster");
        cluster
    }

    /// Splits a command line. `@NAME` is a path in the test's directory.
    fn args(&self, line: &str) -> Vec<String> {
        let path = |name| self.dir.join(name).display().to_string();
        line.split(' ')
            .map(|word| word.strip_prefix('@').map_or_else(|| word.to_owned(), path))
            .collect()
    }

    fn spawn(&self, line: &str) -> Running {
        throng().start(self.args(line)).expect("started")
    }

    /// The stdout and stderr of a command that must exit with `code`.
    fn run(&self, line: &str, code: i32) -> [String; 2] {
        let output = throng().run(self.args(line)).expect("it runs");
        assert_eq!(output.status.code(), Some(code), "{line}: {output:?}");
        [output.stdout, output.stderr].map(|text| String::from_utf8(text).expect("text"))
    }

    fn ok(&self, line: &str) -> String {
        let [stdout, _] = self.run(line, 0);
        stdout
    }

    fn json(&self, line: &str) -> Value {
        serde_json::from_str(&self.ok(line)).expect("JSON")
    }

    fn reports(&self, line: &str, code: i32, expected: &str) {
        let text = self.run(line, code).concat();
        assert!(text.contains(expected), "{line}: {text}");
    }

    fn api(&self, method: &str, rest: &str) {
        self.ok(&format!("ctl api --cluster @cluster {method} /v1/groups/{rest}"));
    }

    fn voters(&self, shard: u64) -> Vec<usize> {
        let list = self.json("ctl shards list --json --cluster @cluster");
        let shards = list["shards"].as_array().expect("shards");
        let found = shards.iter().find(|row| row["shard"] == shard).expect("listed");
        serde_json::from_value(found["nodes"].clone()).expect("node ids")
    }

    /// The lines of a replayed channel's log; none if it does not exist yet.
    fn log(&self, channel: usize) -> Vec<Value> {
        let line = format!("export --cluster @cluster --group community --channel channel-{channel}");
        let output = throng().run(self.args(&line)).expect("it runs");
        let text = String::from_utf8(output.stdout).expect("text");
        text.lines()
            .map(|line| serde_json::from_str(line).expect("JSON"))
            .collect()
    }

    /// The committed messages of the replay, by channel and position.
    fn messages(&self) -> BTreeMap<(usize, Option<u64>), Value> {
        let mut messages = BTreeMap::new();
        for channel in 0..CHANNELS {
            for line in self.log(channel).iter().filter(|line| line["kind"] != "fence") {
                messages.insert(
                    (channel, line["seq"].as_u64()),
                    json!([line["sender"], line["ts"], line["hash"]]),
                );
            }
        }
        messages
    }

    /// Starts a replay that outlasts the test, and waits for its first kick.
    fn start_replay(&self) -> Running {
        throng_cluster::trace::write(&self.dir.join("trace"), 4_000, 4).expect("a trace");
        let mut replay = self.spawn("replay @trace --cluster @cluster --rate 50 --observers 4 --kicks 80");
        let deadline = Instant::now() + START;
        while self.log(0).iter().all(|line| line["kind"] != "fence") {
            assert!(Instant::now() < deadline && !replay.has_exited().expect("a status"));
            std::thread::sleep(Duration::from_millis(100));
        }
        replay
    }

    /// Replaces the cluster by core node 1, recovered from a backup.
    fn restore(&mut self, flags: &str, expected: &str) {
        self.kill(1..=5);
        fs::remove_dir_all(self.nodes.store(1)).expect("removed");
        self.reports(&format!("{RECOVER} --id 1 {flags}"), 0, expected);
        self.nodes.start_core(1).expect("it serves");
    }

    fn kill(&mut self, nodes: impl IntoIterator<Item = usize>) {
        for id in nodes {
            let node = &mut self.nodes.cores[id - 1];
            if !node.has_exited().expect("a status") {
                node.kill().expect("killed");
            }
        }
    }

    /// Checks that only Ann reads the private channel.
    fn assert_access(&self, messages: usize) {
        let runtime = tokio::runtime::Runtime::new().expect("a runtime");
        let (town, hall) = (
            GroupId::new("town").expect("valid"),
            ChannelId::new("hall").expect("valid"),
        );
        let read = ["ann", "bob", "eve"].map(|user| {
            runtime.block_on(async {
                let client = connect(&throng(), &self.nodes.cluster(), user, 0)
                    .await
                    .expect("connected");
                let page = client.history(&town, &hall, Seq(0), Direction::After, 9).await;
                page.map(|page| page.entries.len()).map_err(|error| error.code)
            })
        });
        assert_eq!(
            read,
            [
                Ok(messages),
                Err(Some(Code::ChannelUnknown)),
                Err(Some(Code::NotMember))
            ]
        );
    }
}

const RECOVER: &str = "ctl recover --config @core.toml --others-are-lost";

#[test]
fn a_backup_during_a_replay_and_a_move_restores_all_acked_writes_and_no_access() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut cluster = Cluster::start(dir.path());
    // The only message shard so far is 101.
    cluster.api("PUT", r#"town {"creator":"ann"}"#);
    cluster.api("PUT", "town/channels/hall");
    cluster.api("POST", r#"town/members {"users":["bob","eve"]}"#);
    cluster.api("POST", r#"town/channels/hall/messages {"text":"public"}"#);
    cluster.reports("ctl backup core-2 --cluster @cluster @older", 0, "gathered");
    change_shards(&cluster.args("ctl shards add --message 1 --cluster @cluster"));

    let mut replay = cluster.start_replay();
    cluster.api(
        "POST",
        r#"town/channels/hall/access/members {"users":["ann","eve"]}"#,
    );
    cluster.api("PUT", r#"town/channels/hall/access {"private":true}"#);
    cluster.api("DELETE", "town/members/eve");
    cluster.api("POST", r#"town/channels/hall/messages {"text":"private"}"#);
    let (voters, acked) = (cluster.voters(101), cluster.messages());
    let (from, to) = (
        voters[0],
        (1..=5).find(|id| !voters.contains(id)).expect("a free node"),
    );
    let command = cluster.args(&format!(
        "ctl shards move 101 --from {from} --to {to} --cluster @cluster"
    ));
    let moving = std::thread::spawn(move || change_shards(&command));
    cluster.ok("ctl backup --cluster @cluster @backup");
    moving.join().expect("the move succeeds");
    assert!(!acked.is_empty() && !replay.has_exited().expect("a status"));
    replay.kill().expect("killed");
    assert_eq!(
        cluster.json("ctl verify --json @backup")["holds"]["missing"],
        Value::Null
    );

    let other = (1..=5).find(|id| *id != to && !voters.contains(id));
    back_up_without_shard_101(&mut cluster, other.expect("a fifth node"));
    cluster.restore("--copy @backup", "single-node cluster");
    let restored = cluster.messages();
    for (place, message) in &acked {
        assert_eq!(restored.get(place), Some(message), "{place:?}");
    }
    cluster.assert_access(2);
    assert_eq!(cluster.voters(101), [1]);

    // In the older backup the channel is public.
    cluster.restore("--copy @partial --fill-from @older", "kicks, erasures");
    cluster.assert_access(1);
    cluster.restore(
        "--copy @partial --allow-empty-shards",
        "shard 101 will start empty",
    );
    cluster.assert_access(0);
}

/// Kills all replicas of a shard, and with them the quorum of the meta shard. The `other` node has no replica of it.
fn back_up_without_shard_101(cluster: &mut Cluster<'_>, other: usize) {
    let voters = cluster.voters(101);
    cluster.kill(voters);
    let backup = "ctl backup --cluster @cluster @partial";
    cluster.reports(backup, 3, "no replica of shard 101");
    let partial = cluster.json(&format!("{backup} --allow-missing --json"));
    assert_eq!(partial["holds"]["missing"], json!([101]));
    assert_eq!(partial["without_quorum"][0], 0);
    cluster.kill(1..=5);
    cluster.reports(
        &format!("ctl verify @throng-data-by-hand/core-{other}"),
        0,
        "not a complete backup",
    );
    cluster.reports(
        &format!("{RECOVER} --id {other}"),
        2,
        "the source has no data of shard",
    );
}
