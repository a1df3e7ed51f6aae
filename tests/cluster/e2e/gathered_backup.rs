//! Backup and recovery of a cluster in which no node holds every shard.

use std::collections::BTreeMap;
use std::fs;
use std::io::{Read as _, Write as _};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};
use throng_client::{ChannelId, Code, Direction, GroupId, Seq};
use throng_cluster::nodes::Nodes;
use throng_cluster::process::Running;
use throng_cluster::sdk::connect;
use throng_s3_store as s3;

use crate::backup::run_with_store;
use crate::support::{Finished, run, until};
use crate::{START, throng};

/// The channels of a generated trace.
const CHANNELS: usize = 6;

/// Runs a change of shards as soon as its preconditions hold: it is refused during an election.
fn change_shards(args: &[String]) {
    until(|| run(args), |done| done.code != Some(2)).ok();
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

    fn run(&self, line: &str) -> Finished {
        run(self.args(line))
    }

    fn ok(&self, line: &str) -> String {
        self.run(line).ok()
    }

    fn json(&self, line: &str) -> Value {
        self.run(line).exits(0).json()
    }

    fn reports(&self, line: &str, code: i32, expected: &str) {
        self.run(line).reports(code, expected);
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
        let text = self.run(&line).stdout;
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
        let has_kick = || self.log(0).iter().any(|line| line["kind"] == "fence");
        until(has_kick, |has_kick| *has_kick);
        assert!(!replay.has_exited().expect("a status"));
        replay
    }

    /// The command that moves a replica of a shard to a node without one.
    fn move_of(&self, shard: u64) -> Vec<String> {
        let voters = self.voters(shard);
        // Moving whichever node leads shard 1 could put it on the same nodes as shard 101, which are killed later.
        let from = match shard {
            1 => *voters.iter().max().expect("voters"),
            _ => voters[0],
        };
        let to = free_node(&voters);
        self.args(&format!(
            "ctl shards move {shard} --from {from} --to {to} --cluster @cluster"
        ))
    }

    /// Takes a backup, and calls `meanwhile` between the copies of shard 101 and of management. The command prints its progress there,
    /// and blocks, because its stderr is full.
    fn back_up_around(&self, meanwhile: impl FnOnce()) {
        let (mut stderr, mut reader) = UnixStream::pair().expect("sockets");
        stderr.set_nonblocking(true).expect("set");
        while stderr.write(b" ").is_ok() {}
        stderr.set_nonblocking(false).expect("set");
        let args = self.args("ctl backup --cluster @cluster @backup");
        let mut backup = Running::start(
            Command::new(throng().path())
                .args(args)
                .stderr(OwnedFd::from(stderr)),
        )
        .expect("started");
        let has_part = |prefix: &str| {
            let parts = fs::read_dir(self.dir.join("backup/parts")).into_iter().flatten();
            parts
                .flatten()
                .any(|part| part.file_name().to_string_lossy().starts_with(prefix))
        };
        until(|| has_part("102-"), |exists| *exists);
        meanwhile();
        assert!(has_part("101-") && !has_part("1-"), "the backup was not held");
        let mut text = String::new();
        reader.set_read_timeout(Some(START)).expect("set");
        reader.read_to_string(&mut text).expect("it ends");
        assert!(backup.wait(START).expect("it ends").success(), "{}", text.trim());
    }

    /// Takes a backup to a mock S3 server, and fetches it into the directory `name`.
    fn back_up_through_s3(&self, name: &str) {
        let runtime = tokio::runtime::Runtime::new().expect("a runtime");
        let bucket = tempfile::tempdir().expect("a directory");
        let server = runtime
            .block_on(s3::serve(bucket.path(), "copies"))
            .expect("a server");
        let run = |line: String| {
            let args = self.args(&line);
            let args: Vec<&str> = args.iter().map(String::as_str).collect();
            run_with_store(&format!("http://{server}"), self.dir, s3::SECRET, &args).ok();
        };
        run(format!("ctl backup --cluster @cluster s3://copies/{name}"));
        run(format!("ctl fetch s3://copies/{name} @{name}"));
    }

    /// The state of Zed's erasure.
    fn erasure(&self) -> Value {
        self.json("ctl api --cluster @cluster GET /v1/users/zed/erasure")["state"].clone()
    }

    fn has_message_of_zed(&self) -> bool {
        self.ok("export --cluster @cluster --group town --channel porch")
            .contains("\"zed\"")
    }

    /// Replaces the cluster by core node 1, recovered from a backup.
    fn restore(&mut self, flags: &str, expected: &[&str]) {
        self.kill(1..=5);
        fs::remove_dir_all(self.nodes.store(1)).expect("removed");
        let text = self.run(&format!("{RECOVER} --id 1 {flags}")).exits(0).text();
        assert!(expected.iter().all(|part| text.contains(part)), "{text}");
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

    /// Checks that only Ann reads the private channels, and how many messages the hall has.
    fn assert_access(&self, messages: usize) {
        let runtime = tokio::runtime::Runtime::new().expect("a runtime");
        let town = GroupId::new("town").expect("valid");
        let (hidden, kicked) = (Err(Some(Code::ChannelUnknown)), Err(Some(Code::NotMember)));
        for (user, expected) in [
            ("ann", [Ok(messages), Ok(0)]),
            ("bob", [hidden; 2]),
            ("cat", [hidden; 2]),
            ("dan", [kicked; 2]),
            ("eve", [kicked; 2]),
        ] {
            runtime.block_on(async {
                let client = connect(&throng(), &self.nodes.cluster(), user, 0)
                    .await
                    .expect("connected");
                for (name, expected) in ["hall", "yard"].into_iter().zip(expected) {
                    let channel = ChannelId::new(name).expect("valid");
                    let page = client.history(&town, &channel, Seq(0), Direction::After, 9).await;
                    let read = page.map(|page| page.entries.len()).map_err(|error| error.code);
                    assert_eq!(read, expected, "{user} in {name}");
                }
            });
        }
    }
}

fn free_node(taken: &[usize]) -> usize {
    (1..=5).find(|id| !taken.contains(id)).expect("a free node")
}

const RECOVER: &str = "ctl recover --config @core.toml --others-are-lost";

#[test]
fn a_backup_during_a_replay_and_a_move_restores_all_acked_writes_and_no_access() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut cluster = Cluster::start(dir.path());
    // The only message shard so far is 101.
    cluster.api("PUT", r#"town {"creator":"ann"}"#);
    for channel in ["hall", "yard", "porch"] {
        cluster.api("PUT", &format!("town/channels/{channel}"));
    }
    cluster.api(
        "POST",
        r#"town/members {"users":["bob","cat","dan","eve","zed"]}"#,
    );
    cluster.api(
        "POST",
        r#"town/channels/porch/messages {"sender":"zed","text":"mine"}"#,
    );
    cluster.api("POST", r#"town/channels/hall/messages {"text":"public"}"#);
    cluster.reports("ctl backup core-2 --cluster @cluster @older", 0, "gathered");
    let incremental = "ctl backup --cluster @cluster --incremental @repository";
    cluster.ok(incremental);
    change_shards(&cluster.args("ctl shards add --message 1 --cluster @cluster"));

    let mut replay = cluster.start_replay();
    cluster.api(
        "POST",
        r#"town/channels/hall/access/members {"users":["ann","cat","dan","eve"]}"#,
    );
    cluster.api("PUT", r#"town/channels/hall/access {"private":true}"#);
    cluster.api("DELETE", "town/members/eve");
    cluster.api("POST", r#"town/channels/hall/messages {"text":"private"}"#);
    let acked = cluster.messages();
    assert!(cluster.has_message_of_zed());
    cluster.back_up_around(|| change_during_backup(&cluster));
    until(|| cluster.erasure(), |state| state == "done");

    // This move races with the copy of its shard.
    let (voters, command) = (cluster.voters(101), cluster.move_of(101));
    let moving = std::thread::spawn(move || change_shards(&command));
    cluster.back_up_through_s3("fetched");
    moving.join().expect("the move succeeds");
    cluster.ok(incremental);
    cluster.ok("ctl fetch @repository @increment");
    assert!(!acked.is_empty() && !replay.has_exited().expect("a status"));
    replay.kill().expect("killed");
    for backup in ["backup", "fetched", "increment"] {
        let verified = cluster.json(&format!("ctl verify --json @{backup}"));
        assert!(verified["dangling"].is_array(), "{verified}");
        let holds = &verified["holds"];
        assert!(holds["gathered"] == true && holds["missing"].is_null(), "{holds}");
    }

    let other = free_node(&[voters, cluster.voters(101)].concat());
    back_up_without_shard_101(&mut cluster, other);
    cluster.restore(
        "--copy @backup --json",
        &["single-node cluster", r#""undone":["erasures of users"#],
    );
    let restored = cluster.messages();
    for (place, message) in &acked {
        assert_eq!(restored.get(place), Some(message), "{place:?}");
    }
    cluster.assert_access(2);
    assert_eq!(cluster.voters(101), [1]);
    until(|| cluster.erasure(), |state| state == "done");
    assert!(!cluster.has_message_of_zed());

    // In the older backup the channel is public.
    cluster.restore(
        "--copy @partial --fill-from @older",
        &["erasures that other shards know run again", "partial merged with"],
    );
    cluster.assert_access(1);
    cluster.restore(
        "--copy @partial --allow-empty-shards",
        &["shard 101 will start empty"],
    );
    cluster.assert_access(0);
}

/// An erasure, each kind of revocation, a move and a new shard.
fn change_during_backup(cluster: &Cluster<'_>) {
    cluster.ok("ctl api --cluster @cluster DELETE /v1/users/zed?messages=true");
    until(|| cluster.has_message_of_zed(), |has| !has);
    cluster.api("DELETE", "town/members/dan");
    cluster.api("DELETE", "town/channels/hall/access/members/cat");
    cluster.api("POST", r#"town/channels/yard/access/members {"users":["ann"]}"#);
    cluster.api("PUT", r#"town/channels/yard/access {"private":true}"#);
    cluster.api("POST", r#"town/channels/hall/messages {"text":"later"}"#);
    change_shards(&cluster.move_of(1));
    change_shards(&cluster.args("ctl shards add --message 1 --cluster @cluster"));
    assert_eq!(cluster.erasure(), "scrubbing");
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
    cluster.reports("ctl verify @partial", 1, "no quorum of shard");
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
