//! Health checks and metrics of running processes, at the `observe` addresses in `cluster.json`.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::{START, pause};

#[derive(Debug, Clone)]
pub struct Process {
    pub name: String,
    pub observe: SocketAddr,
    pid: i32,
}

/// All processes of a cluster, core nodes first.
pub fn processes(dir: &Path) -> Vec<Process> {
    let text = std::fs::read(dir.join("cluster.json")).expect("the file is there");
    let file: Value = serde_json::from_slice(&text).expect("JSON");
    let nodes = file["nodes"].as_array().expect("a list");
    let process = |node: &Value| Process {
        name: node["id"].as_str().expect("a name").to_owned(),
        observe: node["observe"]
            .as_str()
            .expect("an address")
            .parse()
            .expect("an address"),
        pid: node["pid"].as_i64().expect("a process") as i32,
    };
    nodes.iter().map(process).collect()
}

impl Process {
    pub fn signal(&self, signal: Signal) {
        kill_process(Pid::from_raw(self.pid).expect("a pid"), signal).expect("signalled");
    }

    /// The status and body of a `GET`; `None` if the process does not respond.
    pub fn get(&self, path: &str) -> Option<(u16, String)> {
        let mut stream = TcpStream::connect_timeout(&self.observe, START).ok()?;
        stream.set_read_timeout(Some(START)).ok()?;
        let request = format!("GET {path} HTTP/1.0\r\nHost: localhost\r\n\r\n");
        stream.write_all(request.as_bytes()).ok()?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer).ok()?;
        let (head, body) = answer.split_once("\r\n\r\n")?;
        let status = head.split(' ').nth(1)?.parse().ok()?;
        Some((status, body.to_owned()))
    }

    /// The number of shards that a core node leads; `None` for an edge, or without a response.
    pub fn leads(&self) -> Option<usize> {
        let (_, metrics) = self.get("/metrics")?;
        let mut lines = metrics.lines();
        let count = lines.find_map(|line| line.strip_prefix("throng_core_leader_shards "))?;
        count.parse().ok()
    }

    /// Waits until `/readyz` returns this status, and returns its body.
    pub fn await_ready(&self, status: u16, patience: Duration) -> String {
        let deadline = Instant::now() + patience;
        loop {
            let answer = self.get("/readyz");
            match &answer {
                Some((found, text)) if *found == status => return text.clone(),
                _ => assert!(
                    Instant::now() < deadline,
                    "{} says {answer:?}, not {status}",
                    self.name
                ),
            }
            pause();
        }
    }

    /// Waits until the body of `/readyz` contains `text`.
    pub fn await_readyz_text(&self, text: &str, patience: Duration) {
        let deadline = Instant::now() + patience;
        loop {
            let answer = self.get("/readyz");
            if answer.as_ref().is_some_and(|(_, printed)| printed.contains(text)) {
                return;
            }
            assert!(Instant::now() < deadline, "{} says {answer:?}", self.name);
            pause();
        }
    }

    /// Waits until `count` lines of a log contain `text`. A node logs a change of readiness only at its next periodic check.
    pub fn await_logged(&self, log: &Path, text: &str, count: usize, patience: Duration) {
        let deadline = Instant::now() + patience;
        loop {
            let printed = std::fs::read_to_string(log).expect("a log");
            if printed.lines().filter(|line| line.contains(text)).count() >= count {
                return;
            }
            assert!(
                Instant::now() < deadline,
                "{} has not logged {text:?} {count} times: {printed}",
                self.name
            );
            pause();
        }
    }
}
