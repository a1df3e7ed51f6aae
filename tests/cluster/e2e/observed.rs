//! What a running system says of itself at the `observe` addresses that `cluster.json` names.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::{START, pause};

/// A process of a system.
#[derive(Debug, Clone)]
pub struct Process {
    pub name: String,
    pub observe: SocketAddr,
    pid: i32,
}

/// All processes of a system, core nodes first.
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
    /// Signals this process alone.
    pub fn signal(&self, signal: Signal) {
        kill_process(Pid::from_raw(self.pid).expect("a pid"), signal).expect("signalled");
    }

    /// The status and text of a path; `None` if it does not answer.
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

    /// How many shards a core node leads; `None` if it does not say.
    pub fn leads(&self) -> Option<usize> {
        let (_, metrics) = self.get("/metrics")?;
        let mut lines = metrics.lines();
        let count = lines.find_map(|line| line.strip_prefix("throng_core_leader_shards "))?;
        count.parse().ok()
    }

    /// Waits until `/readyz` answers with a status; its text.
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

    /// Waits until `/readyz` says something.
    pub fn await_told(&self, text: &str, patience: Duration) {
        let deadline = Instant::now() + patience;
        loop {
            let answer = self.get("/readyz");
            if answer.as_ref().is_some_and(|(_, told)| told.contains(text)) {
                return;
            }
            assert!(Instant::now() < deadline, "{} says {answer:?}", self.name);
            pause();
        }
    }

    /// Waits until its log has so many lines with a text: a node writes down what is so when it next looks.
    pub fn await_logged(&self, log: &Path, text: &str, count: usize, patience: Duration) {
        let deadline = Instant::now() + patience;
        loop {
            let said = std::fs::read_to_string(log).expect("a log");
            if said.lines().filter(|line| line.contains(text)).count() >= count {
                return;
            }
            assert!(
                Instant::now() < deadline,
                "{} has not logged {text:?} {count} times: {said}",
                self.name
            );
            pause();
        }
    }
}
