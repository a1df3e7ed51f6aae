//! What a phone's operating system does to the app: it launches, freezes and kills the process, and reclaims its sockets.

use std::fs;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::process::Stdio;

use anyhow::{Context, Error, Result, bail};
use rustix::io::Errno;
use rustix::net::{Shutdown, getsockname};
use rustix::process::{Pid, Signal, kill_process};
use serde::de::DeserializeOwned;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};

use super::app::{Call, LAUNCH_VARIABLE, Launch};
use crate::PATIENCE;
use crate::process::log_file;

/// A running app. Dropping it kills the process.
pub(super) struct Process {
    child: Child,
    pid: Pid,
    stdin: ChildStdin,
    stdout: Lines<BufReader<ChildStdout>>,
    log: PathBuf,
}

impl Process {
    pub fn launch(args: &[String], launch: &Launch) -> Result<Self> {
        let log = launch.home.join("app.log");
        let mut child = Command::new(std::env::current_exe()?)
            .args(args)
            .env(LAUNCH_VARIABLE, serde_json::to_string(launch)?)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(log_file(&log)?)
            .kill_on_drop(true)
            .spawn()
            .context("launching the app")?;
        Ok(Self {
            pid: child
                .id()
                .and_then(|id| Pid::from_raw(id as i32))
                .context("no pid")?,
            stdin: child.stdin.take().context("no stdin")?,
            stdout: BufReader::new(child.stdout.take().context("no stdout")?).lines(),
            child,
            log,
        })
    }

    /// Sends a call without waiting for its response. Only a kill may follow.
    pub async fn begin(&mut self, call: &Call) -> Result<()> {
        let line = serde_json::to_string(call)? + "\n";
        let written = self.stdin.write_all(line.as_bytes()).await;
        written.map_err(|_| self.exit_reason())
    }

    pub async fn call<T: DeserializeOwned>(&mut self, call: Call) -> Result<T> {
        self.begin(&call).await?;
        loop {
            let line = tokio::time::timeout(PATIENCE, self.stdout.next_line()).await;
            let line = line.with_context(|| format!("{call:?} does not return"))??;
            match serde_json::from_str::<Result<T, String>>(&line.ok_or_else(|| self.exit_reason())?) {
                Ok(Ok(value)) => return Ok(value),
                Ok(Err(error)) => bail!("{call:?}: {error}"),
                // The output of a test harness.
                Err(_) => {}
            }
        }
    }

    fn exit_reason(&self) -> Error {
        let log = fs::read_to_string(&self.log).unwrap_or_default();
        Error::msg(format!("the app has exited: {}", log.trim()))
    }

    /// Fails if the app has exited by itself.
    pub async fn kill(&mut self) -> Result<()> {
        self.child.start_kill()?;
        match self.child.wait().await?.code() {
            Some(_) => Err(self.exit_reason()),
            None => Ok(()),
        }
    }

    /// Freezes the process for a moment, and shuts down its network sockets: they stay readable, and writes fail. Returns their number.
    pub fn reclaim_sockets(&self) -> Result<usize> {
        kill_process(self.pid, Signal::STOP)?;
        let sockets = self.sockets()?;
        for socket in &sockets {
            // It takes effect on an unconnected UDP socket too, although it reports an error.
            let _ = rustix::net::shutdown(socket, Shutdown::Both);
        }
        kill_process(self.pid, Signal::CONT)?;
        Ok(sockets.len())
    }

    /// Duplicates of the process's UDP and TCP sockets.
    pub fn sockets(&self) -> Result<Vec<OwnedFd>> {
        let mut sockets = Vec::new();
        for (fd, _) in self
            .descriptors()?
            .into_iter()
            .filter(|(_, target)| target.starts_with("socket:"))
        {
            match duplicate(self.pid, fd) {
                // It was closed meanwhile.
                Err(Errno::BADF) => {}
                other => sockets.push(other.context("duplicating the app's socket")?),
            }
        }
        sockets.retain(|socket| getsockname(socket).is_ok_and(|name| SocketAddr::try_from(name).is_ok()));
        Ok(sockets)
    }

    /// The numbers and targets of the process's file descriptors.
    pub fn descriptors(&self) -> Result<Vec<(i32, String)>> {
        let entries = fs::read_dir(format!("/proc/{}/fd", self.pid.as_raw_nonzero()))?.flatten();
        let described = entries.filter_map(|entry| {
            let target = fs::read_link(entry.path()).ok()?;
            Some((
                entry.file_name().to_str()?.parse().ok()?,
                target.display().to_string(),
            ))
        });
        Ok(described.collect())
    }
}

#[cfg(target_os = "linux")]
fn duplicate(pid: Pid, fd: i32) -> Result<OwnedFd, Errno> {
    use rustix::process::{PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open};
    pidfd_getfd(
        pidfd_open(pid, PidfdFlags::empty())?,
        fd,
        PidfdGetfdFlags::empty(),
    )
}

#[cfg(not(target_os = "linux"))]
fn duplicate(_: Pid, _: i32) -> Result<OwnedFd, Errno> {
    Err(Errno::NOSYS)
}
