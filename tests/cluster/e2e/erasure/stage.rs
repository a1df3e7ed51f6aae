//! The cluster of the erasure test.

use std::path::{Path, PathBuf};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use throng_cluster::process::{Running, keep_search, search_variable, serve};
use throng_cluster::system::{Shape, System};
use throng_cluster::{shards, status};

use crate::{START, throng};

const SHAPE: Shape = Shape {
    edges: 1,
    regions: 0,
    management: 2,
    message: 2,
    snapshot_every: 20_000,
    log_keep: 2_000,
    settings: "[search]\npurge_after_s = 1\n",
};

/// The shard that is added to the six of `throng up`.
const ADDED: u32 = 107;

pub enum Stage {
    /// Three nodes that hold every shard.
    Plain(Box<System>),
    /// Six nodes with three replicas.
    ScaledOut { dir: PathBuf, _up: Running },
}

/// A move in progress.
pub struct Move {
    args: [String; 4],
    command: Running,
}

impl Stage {
    pub async fn start(dir: &Path) -> Self {
        if std::env::var_os("THRONG_ERASURE_SCALE_OUT").is_none() {
            let system = System::start(&throng(), dir, 1, SHAPE).await.expect("a system");
            system.finish_upgrade().expect("the newest level");
            return Self::Plain(Box::new(system));
        }
        let mut command = throng().up_command(dir, &["--core-nodes=6", "--replicas=3"]);
        let up =
            serve(keep_search(&mut command).env(search_variable("PURGE_AFTER_S"), "1")).expect("up serves");
        Self::ScaledOut {
            dir: dir.to_owned(),
            _up: up,
        }
    }

    pub fn cluster(&self) -> PathBuf {
        match self {
            Self::Plain(system) => system.cluster(),
            Self::ScaledOut { dir, .. } => dir.clone(),
        }
    }

    /// The node to back up; `None` for a backup that is gathered from all.
    pub fn backup_node<'a>(&self) -> Option<&'a str> {
        matches!(self, Self::Plain(_)).then_some("core-1")
    }

    /// If scaled out, adds a shard that gets all further channels.
    pub fn add_shard(&self) {
        let Self::ScaledOut { dir, .. } = self else { return };
        shards::run(&throng(), dir, &["add", "--message", "1"]).expect("added");
        for old in 101..ADDED {
            shards::run(&throng(), dir, &["close", &old.to_string()]).expect("closed");
        }
    }

    /// If scaled out, starts to move the replica of the added shard's leader.
    pub fn start_move(&self) -> Option<Move> {
        let Self::ScaledOut { dir, .. } = self else {
            return None;
        };
        let shards = shards::run(&throng(), dir, &["list"]).expect("listed");
        let shard = shards
            .iter()
            .find(|shard| shard.shard == ADDED)
            .expect("the added shard");
        let from = shard.leader.unwrap_or(shard.nodes[0]);
        let to = (1..=6)
            .find(|node| !shard.nodes.contains(node))
            .expect("a free node");
        let args = [
            "move".to_owned(),
            ADDED.to_string(),
            format!("--from={from}"),
            format!("--to={to}"),
        ];
        let cluster = format!("--cluster={}", dir.display());
        let words = args.iter().chain([&cluster]).map(String::as_str);
        let command = throng()
            .start(["ctl", "shards"].into_iter().chain(words))
            .expect("starts");
        Some(Move { args, command })
    }

    pub fn kill_and_restart(&mut self, node: usize) {
        match self {
            Self::Plain(system) => {
                system.kill_core(node).expect("killed");
                system.spawn_core(node).expect("restarted");
                system.await_core(node).expect("ready");
            }
            Self::ScaledOut { dir, .. } => {
                let file = std::fs::read(dir.join("cluster.json")).expect("cluster.json");
                let file: Value = serde_json::from_slice(&file).expect("JSON");
                let pid = file["nodes"][node - 1]["pid"]
                    .as_i64()
                    .and_then(|pid| Pid::from_raw(pid as i32));
                kill_process(pid.expect("a pid"), Signal::KILL).expect("killed");
                status::await_whole(&throng(), dir, START).expect("`up` restarts the node");
            }
        }
    }
}

impl Move {
    /// Repeats the command, which the kill of a node may have interrupted.
    pub fn finish(self, cluster: &Path) {
        drop(self.command);
        shards::run(&throng(), cluster, &self.args.each_ref().map(String::as_str)).expect("moved");
    }
}
