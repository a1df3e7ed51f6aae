//! The cluster that a replay runs against: an existing one, or a temporary one started with `throng up` (`--embedded`).

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;
use throng_output::failure::Failure;
use throng_replay::Options;
use throng_replay::relay::Relay;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, ChildStdin, Command};

use crate::up;

/// Startup timeout of the embedded cluster. It allows for debug builds on a busy machine.
const START_TIMEOUT: Duration = Duration::from_secs(90);

/// How long the embedded cluster has to drain before it is killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(15);

/// The variable that selects the search engine of the embedded cluster.
const SEARCH_ENGINE: &str = "THRONG_CORE_SEARCH_ENGINE";

/// A running cluster.
#[derive(Debug)]
pub enum System {
    /// An existing cluster, by its directory.
    Running(PathBuf),
    /// A temporary cluster, which ends when this value is dropped.
    Embedded(Box<Embedded>),
}

/// A `throng up` child process on a temporary directory.
#[derive(Debug)]
pub struct Embedded {
    dir: TempDir,
    child: Child,
    /// Kept open until the child exits, because a supervised `up` exits at once on EOF.
    stdin: Option<ChildStdin>,
}

impl System {
    /// The directory that contains `cluster.json`.
    pub fn dir(&self) -> &Path {
        match self {
            Self::Running(dir) => dir,
            Self::Embedded(embedded) => embedded.dir.path(),
        }
    }

    /// Starts a cluster in a temporary directory, which sends its pushes to `relay`.
    pub async fn embedded(edges: u8, options: &Options, relay: Option<&Relay>) -> Result<Self, Failure> {
        let location = std::env::temp_dir();
        let dir = tempfile::Builder::new()
            .prefix("throng-replay-")
            .tempdir()
            .map_err(|error| match error.kind() {
                std::io::ErrorKind::NotFound => Failure::new(
                    "the directory for temporary files does not exist",
                    location.display().to_string(),
                    "create it, or set the environment variable TMPDIR to another directory",
                ),
                _ => Failure::io("creating a directory", &location, &error),
            })?;
        let binary = crate::invocation::binary()?;
        let mut child = Command::new(&binary)
            .args(["up", "--supervised", "--edges", &edges.to_string(), "--dir"])
            .arg(dir.path())
            .args(["--core-nodes", &options.core_nodes.to_string()])
            .args(options.replicas.map(|replicas| format!("--replicas={replicas}")))
            .args(relay.iter().flat_map(|relay| ["--push-relay", relay.url()]))
            // A replay never searches, and indexing would distort its measurements.
            .env(
                SEARCH_ENGINE,
                std::env::var_os(SEARCH_ENGINE).unwrap_or_else(|| "none".into()),
            )
            .envs(
                options
                    .sealing
                    .then_some(("THRONG_CORE_STORAGE_SEAL_AFTER_SECONDS", "0")),
            )
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            // If this process dies without dropping it, the child exits because its stdin closes.
            .kill_on_drop(true)
            .spawn()
            .map_err(|error| Failure::io("starting", &binary, &error))?;
        let stdin = child.stdin.take();
        let stdout = child.stdout.take();
        let announced = tokio::time::timeout(START_TIMEOUT, await_announcement(stdout)).await;
        if announced != Ok(true) {
            return Err(Failure::new(
                "the embedded cluster did not start",
                dir.path().display().to_string(),
                "see the log above; `throng up` with a directory of its own shows more",
            ));
        }
        if let Some(relay) = relay {
            let path = up::push::secret_file(dir.path());
            let trusted = std::fs::read_to_string(&path).and_then(|secret| relay.trust(&secret));
            trusted.map_err(|error| Failure::io("reading the relay's secret", &path, &error))?;
        }
        Ok(Self::Embedded(Box::new(Embedded { dir, child, stdin })))
    }

    /// Drains and stops an embedded cluster. An existing one keeps running.
    pub async fn stop(self) {
        let Self::Embedded(mut embedded) = self else {
            return;
        };
        if let Some(pid) = embedded.child.id().and_then(|pid| Pid::from_raw(pid as i32)) {
            let _ = kill_process(pid, Signal::TERM);
        }
        if tokio::time::timeout(STOP_TIMEOUT, embedded.child.wait())
            .await
            .is_err()
        {
            let _ = embedded.child.kill().await;
        }
        drop(embedded.stdin);
    }
}

/// Reads the stdout of `up` until it announces the cluster; false if it ends first. A task then discards the rest, so that `up` never
/// blocks on a full pipe.
async fn await_announcement(stdout: Option<tokio::process::ChildStdout>) -> bool {
    let Some(stdout) = stdout else { return false };
    let mut lines = BufReader::new(stdout).lines();
    while let Ok(Some(line)) = lines.next_line().await {
        if line.starts_with("Talk to it") {
            tokio::spawn(async move { while let Ok(Some(_)) = lines.next_line().await {} });
            return true;
        }
    }
    false
}
