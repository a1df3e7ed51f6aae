//! The process supervisor of `up`: one task per child starts it and restarts it two seconds after it exits. Shutdown drains edges
//! before core nodes.
//!
//! A child's stdin is an idle pipe that closes when this process exits for any reason, which makes the child exit too. A child
//! prints `ready` on stdout once it serves. Before that, which may take a whole resync, it prints `started` once it handles SIGHUP.

use std::ffi::{OsStr, OsString};
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use throng_output::failure::Failure;
use throng_output::log::{FORMAT_VARIABLE, is_json};
use throng_output::threads;
use throng_server::config::is_for_nodes;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, ChildStdin, Command};
use tokio::sync::{mpsc, watch};

/// Delay before a dead child is restarted: long enough to keep a crash loop cheap, and to let a user watch clients fail over.
pub const RESTART_DELAY: Duration = Duration::from_secs(2);

/// How long the children may take to print `ready` before `up` fails. It allows for the recovery of a large log.
pub const READY_TIMEOUT: Duration = Duration::from_secs(60);

/// Timeout of a graceful shutdown. The edges get one half, and then the core nodes the other.
pub const DRAIN_TIMEOUT: Duration = Duration::from_secs(8);

/// How to start one child.
#[derive(Debug, Clone)]
pub struct Plan {
    /// `core-1`, `edge-1`, …
    pub name: String,
    /// Command-line arguments for this same binary.
    pub args: Vec<OsString>,
    /// The file to which its stderr is appended.
    pub log: PathBuf,
    /// The number of its runtime's worker threads.
    pub threads: usize,
}

/// A lifecycle event of the child `name`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// The process was spawned.
    Started { name: String, pid: u32 },
    /// The child printed `ready`.
    Ready { name: String },
    /// The child exited. It is restarted, unless `up` is stopping or its first start has failed.
    Ended {
        name: String,
        /// The exit status, for display.
        status: String,
    },
}

/// The stage of a shutdown, in escalating order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stop {
    /// Keep running.
    No,
    /// SIGTERM, then wait for the drain.
    Drain,
    /// SIGKILL.
    Kill,
}

/// Runs and restarts one child until it is stopped, and sends it SIGHUP on each change of `hangups`. Fails if the child cannot be
/// spawned, or if its first run exits by itself before it is ready. The caller must drain `events`.
pub async fn supervise(
    plan: Plan,
    mut stop: watch::Receiver<Stop>,
    mut hangups: watch::Receiver<()>,
    events: mpsc::Sender<Event>,
) -> Result<(), Failure> {
    let mut first = true;
    while *stop.borrow() == Stop::No {
        let (mut child, stdin) = start(&plan)?;
        let pid = child.id().unwrap_or_default();
        let _ = events
            .send(Event::Started {
                name: plan.name.clone(),
                pid,
            })
            .await;
        let ended = run(&plan, &mut child, &mut stop, &mut hangups, &events).await;
        drop(stdin);
        let status = ended.status;
        let _ = events
            .send(Event::Ended {
                name: plan.name.clone(),
                status: status.clone(),
            })
            .await;
        if first && !ended.was_ready && *stop.borrow() == Stop::No {
            return Err(Failure::new(
                format!("{} did not start: {status}", plan.name),
                plan.log.display().to_string(),
                log_tail(&plan),
            ));
        }
        first = false;
        tokio::select! {
            () = tokio::time::sleep(RESTART_DELAY) => {}
            _ = stop.wait_for(|stop| *stop != Stop::No) => {}
        }
    }
    Ok(())
}

struct ChildExit {
    status: String,
    was_ready: bool,
}

async fn run(
    plan: &Plan,
    child: &mut Child,
    stop: &mut watch::Receiver<Stop>,
    hangups: &mut watch::Receiver<()>,
    events: &mpsc::Sender<Event>,
) -> ChildExit {
    let mut lines = child.stdout.take().map(|stdout| BufReader::new(stdout).lines());
    let mut has_started = false;
    let mut was_ready = false;
    let mut signalled = *stop.borrow();
    loop {
        tokio::select! {
            status = child.wait() => {
                let exit_status = status.map_or_else(|error| error.to_string(), |status| status.to_string());
                return ChildExit { status: exit_status, was_ready };
            }
            line = next_line(&mut lines) => match line {
                Some(line) if line == "ready" => {
                    was_ready = true;
                    let _ = events.send(Event::Ready { name: plan.name.clone() }).await;
                }
                Some(line) => has_started |= line == "started",
                None => lines = None,
            },
            // SIGHUP would kill a child that has not installed its handler yet.
            Ok(()) = hangups.changed(), if has_started || was_ready => signal(child, Signal::HUP),
            stage = stop_after(stop, signalled) => {
                signalled = stage;
                signal(child, if signalled == Stop::Kill { Signal::KILL } else { Signal::TERM });
            }
        }
    }
}

/// Waits until the requested stage of the shutdown exceeds the one already signalled.
async fn stop_after(stop: &mut watch::Receiver<Stop>, signalled: Stop) -> Stop {
    let requested = stop
        .wait_for(|stage| *stage > signalled)
        .await
        .map(|stage| *stage);
    match requested {
        Ok(stage) => stage,
        // `up` itself is exiting, which closes the child's stdin.
        Err(_) => std::future::pending().await,
    }
}

async fn next_line<R: tokio::io::AsyncBufRead + Unpin>(
    lines: &mut Option<tokio::io::Lines<R>>,
) -> Option<String> {
    match lines {
        Some(lines) => lines.next_line().await.ok().flatten(),
        // Stdout is closed, so leave it to the other branches of the caller's `select!`.
        None => std::future::pending().await,
    }
}

/// Whether the core nodes inherit this variable: any of `[search]`, those of sealing, and any of `[files]` that does not select the store.
pub fn is_inherited(name: &OsStr) -> bool {
    match name.to_str().and_then(|name| name.strip_prefix("THRONG_CORE_")) {
        None | Some("FILES_URL" | "FILES_DIRECTORY") => false,
        Some(key) => ["FILES_", "SEARCH_", "STORAGE_SEAL_"]
            .iter()
            .any(|start| key.starts_with(start)),
    }
}

fn start(plan: &Plan) -> Result<(Child, Option<ChildStdin>), Failure> {
    let log = std::fs::File::options()
        .create(true)
        .append(true)
        .open(&plan.log)
        .map_err(|error| Failure::io("opening the log", &plan.log, &error))?;
    let binary = crate::invocation::binary()?;
    let mut command = Command::new(&binary);
    for (name, _) in std::env::vars_os().filter(|(name, _)| is_for_nodes(name) && !is_inherited(name)) {
        // Each child has its own configuration file. An inherited variable that is meant for one node would apply to all of them.
        command.env_remove(name);
    }
    command.env(threads::VARIABLE, plan.threads.to_string());
    command.env(FORMAT_VARIABLE, if is_json() { "json" } else { "text" });
    let mut child = command
        .args(&plan.args)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(log)
        // In its own process group, the child does not get the terminal's Ctrl-C, so `up` controls the order of the drain.
        .process_group(0)
        .spawn()
        .map_err(|error| Failure::io("starting", &binary, &error))?;
    let stdin = child.stdin.take();
    Ok((child, stdin))
}

/// Sends a signal to a child by its own pid; a child that has ended is not signalled.
fn signal(child: &Child, signal: Signal) {
    if let Some(pid) = child.id().and_then(|pid| Pid::from_raw(pid as i32)) {
        let _ = kill_process(pid, signal);
    }
}

/// Whether a child has failed because a port was in use. The port may be free again, as when two `up`s chose it and both stopped.
pub fn is_port_conflict(failure: &Failure) -> bool {
    failure.next.contains("the address is in use")
}

/// Quotes the last lines of a child's log, which usually contain the reason for its exit.
fn log_tail(plan: &Plan) -> String {
    let log = std::fs::read_to_string(&plan.log).unwrap_or_default();
    let tail: Vec<&str> = log.lines().rev().take(4).collect();
    if tail.is_empty() {
        return "check its log".to_owned();
    }
    let tail: Vec<&str> = tail.into_iter().rev().collect();
    format!("its log ends with:\n{}", tail.join("\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_in_use_is_recognised_in_a_childs_log() {
        let log = tempfile::NamedTempFile::new().unwrap();
        let plan = Plan {
            name: "core-1".to_owned(),
            args: Vec::new(),
            log: log.path().to_owned(),
            threads: 1,
        };
        let failure = || Failure::new("core-1 did not start", "its log", log_tail(&plan));
        assert!(!is_port_conflict(&failure()));
        let in_use = Failure::port_in_use("127.0.0.1:7101", "nodes.observe");
        std::fs::write(&log, in_use.to_string()).unwrap();
        assert!(is_port_conflict(&failure()));
    }

    #[tokio::test]
    async fn a_child_that_has_started_gets_sighup_before_it_is_ready() {
        let _no_fork = crate::up::ports::NO_FORK.lock().await;
        let plan = Plan {
            name: "core-1".to_owned(),
            args: Vec::new(),
            log: PathBuf::new(),
            threads: 1,
        };
        let mut command = Command::new("sh");
        command
            .args(["-c", "echo started; exec cat"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped());
        // With a SIGHUP handler in this process, the child starts with the default action (termination), even under `nohup`.
        let _handler = throng_output::signals::Hangups::listen().unwrap();
        let mut child = command.spawn().unwrap();
        let _stdin = child.stdin.take();
        let (_stop, mut stop) = watch::channel(Stop::No);
        let (reload, mut hangups) = watch::channel(());
        let (events, _events) = mpsc::channel(1);
        reload.send_replace(());
        let running = run(&plan, &mut child, &mut stop, &mut hangups, &events);
        let ended = tokio::time::timeout(READY_TIMEOUT, running).await.unwrap();
        assert!(
            ended.status.contains("SIGHUP") && !ended.was_ready,
            "{}",
            ended.status
        );
    }
}
