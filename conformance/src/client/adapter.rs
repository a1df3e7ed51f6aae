//! A pool of adapter processes. A case takes one, and returns it only if it is still well-behaved.
//!
//! The runner's parallelism bounds the pool. Idle processes exit with the suite, at the end of their input.
use std::collections::{BTreeMap, VecDeque};
use std::io::{BufRead, BufReader, Read, Write};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::thread;

use parking_lot::Mutex;
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::sync::mpsc;

use crate::net::block_until;
use crate::prelude::*;

const PROTOCOL_VERSION: u64 = 1;
const LINE_BYTES_MAX: usize = 4 << 20;
/// Unwritten commands: more than any case has pending.
const COMMANDS_MAX: usize = 4_096;
/// Unread lines, after which the process gets backpressure.
const LINES_MAX: usize = 16;
/// The end of stderr that a failure shows.
const STDERR_BYTES_MAX: usize = 1_500;
/// Enough for several virtual machines that start at once on a busy host.
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a failure waits for the end of stderr.
const STDERR_TIMEOUT: Duration = Duration::from_secs(1);
/// Consecutive failed starts, after which the remaining cases fail without another.
const FAILED_STARTS_MAX: usize = 8;

static POOLS: Mutex<BTreeMap<Vec<String>, Pool>> = Mutex::new(BTreeMap::new());

#[derive(Default)]
struct Pool {
    idle: Vec<Adapter>,
    failed_starts: Vec<String>,
}

/// A process. Dropping it kills its process group.
pub struct Adapter {
    /// Its first line.
    pub declaration: Value,
    child: Child,
    commands: mpsc::Sender<String>,
    last_id: u64,
    lines: mpsc::Receiver<Vec<u8>>,
    stderr: Arc<Mutex<VecDeque<u8>>>,
    stderr_closed: mpsc::Receiver<()>,
}

impl Adapter {
    /// An idle process, or a new one.
    pub fn acquire(command: &[String], deadline: Instant) -> Result<Self, String> {
        let mut pools = POOLS.lock();
        let pool = pools.entry(command.to_vec()).or_default();
        pool.idle.retain(|adapter| !adapter.lines.is_closed());
        if let Some(adapter) = pool.idle.pop() {
            return Ok(adapter);
        }
        if let Some(reason) = pool.failed_starts.get(FAILED_STARTS_MAX - 1) {
            return Err(reason.clone());
        }
        drop(pools);
        let started = Self::start(command, deadline.min(Instant::now() + START_TIMEOUT));
        let mut pools = POOLS.lock();
        let failed = &mut pools.entry(command.to_vec()).or_default().failed_starts;
        match &started {
            Ok(_) => failed.clear(),
            Err(reason) => failed.push(reason.clone()),
        }
        started
    }

    pub fn release(self, command: &[String]) {
        self.stderr.lock().clear();
        POOLS.lock().entry(command.to_vec()).or_default().idle.push(self);
    }

    /// Queues a command and returns its id. Ids are never reused, so a late reply cannot reach another case.
    pub fn send(&mut self, command: Value) -> u64 {
        self.last_id += 1;
        // A dead or hung process shows by its missing reply.
        let _ = self
            .commands
            .try_send(format!("{}\n", command.with("id", self.last_id).to_json()));
        self.last_id
    }

    /// The next line, or `None` at the end of the output. Cancel-safe.
    pub async fn read(&mut self) -> Option<Vec<u8>> {
        self.lines.recv().await
    }

    /// Parses the result of [`Self::read`].
    pub fn parse(&mut self, line: Option<Vec<u8>>) -> Result<Value, String> {
        let Some(line) = line else {
            block_until(Instant::now() + STDERR_TIMEOUT, self.stderr_closed.recv());
            return Err(format!("the adapter has exited; stderr: {:?}", self.stderr()));
        };
        if line.len() > LINE_BYTES_MAX {
            return Err(format!(
                "the adapter printed a line of more than {LINE_BYTES_MAX} bytes"
            ));
        }
        let json: serde_json::Value = serde_json::from_slice(&line).unwrap_or_default();
        let is_valid = match json["id"].as_u64() {
            _ if self.declaration.is_null() => json.is_object(),
            Some(id) => {
                (1..=self.last_id).contains(&id) && json.get("ok").is_some() != json["error"].is_string()
            }
            None => json["event"].is_string(),
        };
        if !is_valid {
            return Err(format!(
                "the adapter printed {}, which is not in its protocol: a line has `event`, or `id` with `ok` or `error`; log to stderr",
                line.trim_ascii().to_value()
            ));
        }
        Ok(json.to_value())
    }

    pub fn stderr(&self) -> String {
        String::from_utf8_lossy(self.stderr.lock().make_contiguous())
            .trim()
            .to_owned()
    }

    fn start(command: &[String], deadline: Instant) -> Result<Self, String> {
        let mut adapter = Self::spawn(command)?;
        let line = block_until(deadline, adapter.read())
            .ok_or("timed out waiting for the adapter's first line; it must flush each line")?;
        let declaration = adapter.parse(line)?;
        let transports = declaration.list("transports");
        let is_known = |name: &Value| Transport::ALL.iter().any(|known| *name == known.name());
        if declaration["adapter"] != PROTOCOL_VERSION
            || transports.is_empty()
            || !transports.iter().all(is_known)
        {
            return Err(format!(
                "the first line must declare \"adapter\":{PROTOCOL_VERSION} and known transports, but is {declaration}"
            ));
        }
        adapter.declaration = declaration;
        Ok(adapter)
    }

    fn spawn(command: &[String]) -> Result<Self, String> {
        let (program, arguments) = command.split_first().ok_or("the adapter's command is empty")?;
        let mut process = Command::new(program);
        process.args(arguments).process_group(0);
        process
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let mut child = process
            .spawn()
            .map_err(|error| format!("cannot start the adapter {program}: {error}"))?;
        let pipes = child
            .stdin
            .take()
            .zip(child.stdout.take())
            .zip(child.stderr.take());
        let ((mut input, output), errors) = pipes.expect("all three are piped");

        // A process that stops reading must not block its case.
        let (commands, mut queued) = mpsc::channel::<String>(COMMANDS_MAX);
        thread::spawn(move || {
            while queued
                .blocking_recv()
                .is_some_and(|line| input.write_all(line.as_bytes()).is_ok())
            {}
        });
        let (sender, lines) = mpsc::channel(LINES_MAX);
        thread::spawn(move || forward_lines(BufReader::new(output), &sender));
        let stderr = Arc::<Mutex<VecDeque<u8>>>::default();
        let (tail, (open, stderr_closed)) = (Arc::clone(&stderr), mpsc::channel(1));
        thread::spawn(move || {
            for byte in BufReader::new(errors).bytes().map_while(Result::ok) {
                let mut tail = tail.lock();
                if tail.len() == STDERR_BYTES_MAX {
                    tail.pop_front();
                }
                tail.push_back(byte);
            }
            drop(open);
        });
        Ok(Self {
            declaration: Value::Null,
            child,
            commands,
            last_id: 0,
            lines,
            stderr,
            stderr_closed,
        })
    }
}

impl Drop for Adapter {
    fn drop(&mut self) {
        // The child is not reaped before this, so its id still names its own group.
        let _ = kill_process_group(Pid::from_child(&self.child), Signal::KILL);
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn forward_lines(mut output: impl BufRead, lines: &mpsc::Sender<Vec<u8>>) {
    loop {
        let mut line = Vec::new();
        let read = output
            .by_ref()
            .take(LINE_BYTES_MAX as u64 + 1)
            .read_until(b'\n', &mut line);
        if !matches!(read, Ok(1..)) || lines.blocking_send(line).is_err() {
            return;
        }
    }
}
