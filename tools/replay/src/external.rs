//! `--observer`: observers that are external programs, in any language.
//!
//! A program gets its user, token and edges from environment variables, writes one JSON line per subscription and delivery to stdout,
//! and exits when its stdin closes. After a kill it is restarted with the same local store.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rustix::process::{Pid, Signal, kill_process_group};
use serde::Deserialize;
use tempfile::TempDir;
use throng_client::ChannelId;
use tokio::io::{AsyncBufReadExt, BufReader, Lines};
use tokio::process::{Child, ChildStdout, Command};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep_until, timeout};

use super::audit::{Delivered, DeliveryLog};
use super::context::Context;
use super::observers::Observed;
use super::record::hash;
use super::trace::Line;
use crate::Error;
use crate::collect::CollectTree as _;

/// How long a program may take to end after its stdin has.
const EXIT_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a program stands still: longer than an edge keeps a silent connection.
const FREEZE: Duration = Duration::from_secs(60);

/// Faults that wait for a program: it suffers each at once.
const FAULTS_MAX: usize = 64;

/// Most programs of one command: each may be a whole browser.
const COUNT_MAX: usize = 100;

/// A command, and how many observers it makes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExternalSpec {
    command: String,
    count: usize,
}

/// Reads `COMMAND=COUNT`.
pub fn parse(text: &str) -> Result<ExternalSpec, String> {
    let read = text.rsplit_once('=').and_then(|(command, count)| {
        let count = count.parse().ok()?;
        let is_sound = !command.trim().is_empty() && (1..=COUNT_MAX).contains(&count);
        is_sound.then(|| ExternalSpec {
            command: command.to_owned(),
            count,
        })
    });
    read.ok_or_else(|| format!("expected COMMAND=COUNT, with a count from 1 to {COUNT_MAX}"))
}

/// One program.
#[derive(Debug, Clone)]
pub struct ExternalObserver {
    /// The user that it is.
    pub name: String,
    command: String,
}

/// All programs, each a user of its own.
pub fn all(asked: &[ExternalSpec]) -> Vec<ExternalObserver> {
    let commands = asked
        .iter()
        .flat_map(|one| std::iter::repeat_n(&one.command, one.count));
    let program = |(index, command): (usize, &String)| ExternalObserver {
        name: format!("outsider-{:03}", index + 1),
        command: command.clone(),
    };
    commands.enumerate().map(program).collect()
}

/// A line of a program: the same as in the record of a replay.
#[derive(Debug, Deserialize)]
#[serde(untagged)]
enum OutputLine {
    Joined {
        ch: ChannelId,
        from_seq: u64,
    },
    Delivery {
        ch: ChannelId,
        seq: u64,
        client_id_str: String,
        sender: String,
        hash: String,
    },
}

/// What happens to a program on purpose.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// It stands still for [`FREEZE`].
    Freeze,
    /// It is killed, and started again.
    Kill,
}

/// The programs at work, for faults.
#[derive(Debug, Default)]
pub struct ExternalObservers(Mutex<Vec<mpsc::Sender<Fault>>>);

impl ExternalObservers {
    /// Strikes one of them; `false` if there is none.
    pub fn inject(&self, fault: Fault, random: &mut StdRng) -> bool {
        let programs = self.0.lock();
        let program = programs.choose(random);
        program.is_some_and(|program| program.try_send(fault).is_ok())
    }

    fn add(&self) -> mpsc::Receiver<Fault> {
        let (sender, receiver) = mpsc::channel(FAULTS_MAX);
        self.0.lock().push(sender);
        receiver
    }
}

/// A process, with all that it starts.
struct Process(Child);

impl Process {
    fn signal(&self, signal: Signal) {
        // One that has ended has no group any more.
        if let Some(group) = self.0.id().and_then(|id| Pid::from_raw(id.cast_signed())) {
            let _ = kill_process_group(group, signal);
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.signal(Signal::KILL);
    }
}

/// A program at work.
struct Supervisor {
    program: ExternalObserver,
    context: Arc<Context>,
    index_of: Arc<BTreeMap<u64, usize>>,
    /// Where it keeps what outlives it.
    store_dir: TempDir,
    observed: Observed,
    /// Told once the program has joined all channels.
    joined: Option<oneshot::Sender<()>>,
    faults: mpsc::Receiver<Fault>,
    process: Process,
    lines: Lines<BufReader<ChildStdout>>,
    /// When it may go on.
    resume_at: Option<Instant>,
    /// It was killed, and has not been started again.
    is_killed: bool,
    /// Channels in which it has not said where it goes on since it was started again.
    resumes: BTreeSet<ChannelId>,
}

/// Runs a program until everything has come or patience ends.
pub async fn watch(
    context: Arc<Context>,
    program: ExternalObserver,
    index_of: Arc<BTreeMap<u64, usize>>,
    joined: oneshot::Sender<()>,
) -> Result<Observed, Error> {
    let store_dir = tempfile::tempdir()
        .map_err(|error| program.failed(&format!("has no temporary directory: {error}")))?;
    let (process, lines) = start(&program, &context, store_dir.path())?;
    let mut supervisor = Supervisor {
        faults: context.programs.add(),
        program,
        context,
        index_of,
        store_dir,
        observed: Observed::new(),
        joined: Some(joined),
        process,
        lines,
        resume_at: None,
        is_killed: false,
        resumes: BTreeSet::new(),
    };
    supervisor.listen().await?;
    drop(supervisor.process.0.stdin.take());
    // One that does not end has done what it was for.
    let _ = timeout(EXIT_TIMEOUT, supervisor.process.0.wait()).await;
    Ok(supervisor.observed)
}

/// Starts it in a group of its own, so that a fault strikes all that it has started.
fn start(
    program: &ExternalObserver,
    context: &Context,
    store_dir: &Path,
) -> Result<(Process, Lines<BufReader<ChildStdout>>), Error> {
    let login = context.host.login(&program.name)?;
    let channels: Vec<String> = context.trace.channels().iter().map(ToString::to_string).collect();

    let mut command = Command::new("sh");
    command
        .args(["-c", &program.command])
        .env("THRONG_EDGES", login.edges.join(","))
        .env("THRONG_CA", login.ca_cert)
        .env("THRONG_PAGE", login.page.unwrap_or_default())
        .env("THRONG_USER", &program.name)
        .env("THRONG_TOKEN", login.token)
        .env("THRONG_GROUP", context.group.as_str())
        .env("THRONG_CHANNELS", serde_json::json!(channels).to_string())
        .env("THRONG_STORE", store_dir.join("store"))
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .process_group(0);
    let mut child = command
        .spawn()
        .map_err(|error| program.failed(&format!("cannot be started: {error}")))?;
    match child.stdout.take() {
        Some(stdout) => Ok((Process(child), BufReader::new(stdout).lines())),
        None => Err(program.failed("has no stdout")),
    }
}

impl ExternalObserver {
    fn failed(&self, how: &str) -> Error {
        let what = format!("the external observer {} {how}", self.name);
        Error::new(
            what,
            &self.command,
            "run the command by itself; docs/develop/replay.md describes its environment and output",
        )
    }
}

/// Waits for a moment; for ever without one.
async fn until(moment: Option<Instant>) {
    match moment {
        Some(moment) => sleep_until(moment).await,
        None => std::future::pending().await,
    }
}

impl Supervisor {
    async fn listen(&mut self) -> Result<(), Error> {
        let mut finished = self.context.finished();
        // Once to join, and once more for what is missing at the end.
        let mut deadline = Some(Instant::now() + self.context.patience);
        let mut is_ending = false;
        loop {
            let heads = finished.borrow().clone();
            if let Some(heads) = &heads {
                if !is_ending {
                    is_ending = true;
                    deadline = Some(self.resume_at.unwrap_or_else(Instant::now) + self.context.patience);
                }
                self.observed.behind = self.behind(heads);
                if self.observed.behind == 0 && !self.is_killed {
                    return Ok(());
                }
            } else if self.joined.is_none() {
                deadline = None;
            }
            tokio::select! {
                line = self.lines.next_line() => match line {
                    Ok(Some(line)) => self.take(&line)?,
                    _ if self.is_killed => self.restart()?,
                    _ => return Err(self.program.failed("exited before the replay ended")),
                },
                _ = finished.changed(), if heads.is_none() => {}
                Some(fault) = self.faults.recv() => self.apply_fault(fault),
                () = until(self.resume_at) => {
                    self.resume_at = None;
                    self.process.signal(Signal::CONT);
                }
                () = until(deadline) => match self.joined {
                    None => return Ok(()),
                    Some(_) => return Err(self.program.failed("did not subscribe to all channels in time")),
                },
            }
        }
    }

    fn apply_fault(&mut self, fault: Fault) {
        match fault {
            Fault::Freeze => {
                self.process.signal(Signal::STOP);
                self.resume_at = Some(Instant::now() + FREEZE);
            }
            Fault::Kill => {
                self.process.signal(Signal::KILL);
                (self.is_killed, self.resume_at) = (true, None);
            }
        }
    }

    /// All that it wrote has been read.
    fn restart(&mut self) -> Result<(), Error> {
        (self.process, self.lines) = start(&self.program, &self.context, self.store_dir.path())?;
        self.is_killed = false;
        self.resumes = self.observed.channels.keys().cloned().collect_tree();
        self.observed.resumes += 1;
        Ok(())
    }

    /// How many channels lack something, or a word about where it goes on after it was killed.
    fn behind(&self, heads: &BTreeMap<ChannelId, u64>) -> u64 {
        let last = |channel| self.observed.channels.get(channel).map_or(0, DeliveryLog::last);
        heads
            .iter()
            .filter(|(channel, head)| last(channel) < **head || self.resumes.contains(channel))
            .count() as u64
    }

    fn take(&mut self, line: &str) -> Result<(), Error> {
        let wrong = || {
            let line: String = line.chars().take(200).collect();
            self.program.failed(&format!("wrote an invalid line: {line}"))
        };
        let output = match serde_json::from_str(line) {
            Ok(output) => output,
            // It was killed in the middle of it.
            Err(_) if self.is_killed => return Ok(()),
            Err(_) => return Err(wrong()),
        };
        match output {
            OutputLine::Joined { ch, from_seq } => {
                let resumes = self.resumes.remove(&ch);
                let watched = DeliveryLog {
                    from_seq,
                    ..DeliveryLog::default()
                };
                let watched = self.observed.channels.entry(ch).or_insert(watched);
                if resumes {
                    watched.go_on_after(from_seq);
                }
                if self.observed.channels.len() == self.context.trace.channels().len() {
                    self.joined.take().map(|joined| joined.send(()));
                }
            }
            OutputLine::Delivery {
                ch,
                seq,
                client_id_str,
                sender,
                hash: of_body,
            } => {
                let client_id = client_id_str.parse().map_err(|_| wrong())?;
                let index = self.index_of.get(&client_id).copied();
                let line = index.map(|index| &self.context.trace.lines[index]);
                if let Some(took) = index.and_then(|index| self.context.elapsed_us(index)) {
                    self.observed.times.saturating_record(took.max(1));
                }
                let is_from_sender = |line: &Line| line.u == sender && line.ch == ch;
                let intact = if self.context.changes.any() {
                    // The valid bodies are known only after the last change.
                    let hashes = self.observed.hashes.entry(ch.clone()).or_default();
                    hashes.push((seq, of_body));
                    line.is_none_or(is_from_sender)
                } else {
                    line.is_some_and(|line| is_from_sender(line) && hash(&line.body()) == of_body)
                };
                let delivered = Delivered {
                    seq,
                    client_id,
                    intact,
                };
                let watched = self.observed.channels.get_mut(&ch);
                watched.ok_or_else(wrong)?.delivered.push(delivered);
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_may_hold_the_sign_before_its_count() {
        let read = parse("SPEED=slow node observer.mjs=2").unwrap();
        assert_eq!(
            (read.command.as_str(), read.count),
            ("SPEED=slow node observer.mjs", 2)
        );
        let names: Vec<String> = all(&[read.clone(), read])
            .into_iter()
            .map(|one| one.name)
            .collect();
        assert_eq!(
            names,
            ["outsider-001", "outsider-002", "outsider-003", "outsider-004"]
        );
        for wrong in ["node observer.mjs", "=3", "node=0", "node=1000", "node=many"] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }
}
