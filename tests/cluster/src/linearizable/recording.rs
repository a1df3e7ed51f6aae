//! The history of a round: its operations, its faults and the final logs. It is saved as JSON lines, so that it can be checked again.
//!
//! Times are microseconds of one monotonic clock since the round began.

use std::fs::File;
use std::io::{BufRead, BufReader, BufWriter, Write as _};
use std::path::Path;

use anyhow::{Context, Result, anyhow, ensure};
use serde::{Deserialize, Serialize};

/// The index of a user. User 0 creates the group, and is always a member.
pub type UserIndex = usize;

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Recording {
    pub head: Head,
    /// In the order of their invocation.
    pub calls: Vec<Call>,
    pub kills: Vec<Kill>,
    /// Faults other than those in `kills`.
    pub faults: Vec<Fault>,
    /// The final log of each channel.
    pub logs: Vec<Vec<Stored>>,
}

/// The parameters of a round, in the first line of its file.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Head {
    pub seed: u64,
    pub users: usize,
    pub channels: Vec<String>,
    /// The error that aborted the round, if any.
    pub stopped: Option<String>,
}

/// An operation with its response.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Call {
    pub user: UserIndex,
    /// The index of the edge, from 0.
    pub edge: usize,
    /// The invocation time.
    pub from_us: u64,
    /// The response time; `None` if there was no response.
    pub to_us: Option<u64>,
    pub ask: Ask,
    pub answer: Answer,
}

/// A request. Channels are named by their index in [`Head::channels`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ask {
    Send {
        channel: usize,
        /// The idempotency key.
        key: u64,
        /// The first 64 bits of the body's SHA-256.
        body: u64,
    },
    /// Reads a page of history.
    Read {
        channel: usize,
        /// The seq after which the page begins; `None` for the newest page.
        behind: Option<u64>,
    },
    Join,
    Leave,
    Kick {
        user: UserIndex,
    },
}

impl Ask {
    /// The name in reports.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Send { .. } => "send",
            Self::Read { .. } => "read",
            Self::Join => "join",
            Self::Leave => "leave",
            Self::Kick { .. } => "kick",
        }
    }

    /// The channel of a send or a read. Membership operations affect all channels.
    pub fn channel(&self) -> Option<usize> {
        match self {
            Self::Send { channel, .. } | Self::Read { channel, .. } => Some(*channel),
            Self::Join | Self::Leave | Self::Kick { .. } => None,
        }
    }
}

/// The outcome of a request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Answer {
    /// The ack of a send.
    Sent { seq: u64 },
    Page {
        /// The seq of the log's last entry.
        head: u64,
        shown: Vec<Stored>,
    },
    /// A join or a leave succeeded.
    Done,
    /// A kick succeeded.
    Kicked {
        /// Channels that have not confirmed the fence yet.
        pending: Vec<String>,
        /// The number of further pending channels that are not named.
        more: u32,
    },
    /// Refused with `not_member`.
    NotMember,
    /// Refused for another reason, without effect.
    Refused {
        /// The protocol's error code.
        code: u16,
    },
    /// The request may or may not have taken effect.
    Unknown {
        /// The client's error message.
        text: String,
    },
}

impl Answer {
    /// The name in reports.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Sent { .. } | Self::Page { .. } | Self::Done | Self::Kicked { .. } => "done",
            Self::NotMember => "not_member",
            Self::Refused { .. } => "refused",
            Self::Unknown { .. } => "unknown",
        }
    }
}

/// A message in a channel's log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stored {
    pub seq: u64,
    /// The sender; `None` for a name that is not one of the round's users.
    pub user: Option<UserIndex>,
    /// The idempotency key.
    pub key: u64,
    /// The first 64 bits of the body's SHA-256.
    pub body: u64,
}

/// The kill of a leader.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Kill {
    pub node: u64,
    /// Just before the signal was sent.
    pub at_us: u64,
    /// Just after the process had exited.
    pub gone_us: u64,
    pub led: Vec<Led>,
}

/// A channel whose shard the killed node led.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Led {
    pub channel: usize,
    /// The term before the kill.
    pub term: u64,
    /// The term after the cluster had recovered.
    pub term_after: u64,
}

/// A fault other than a [`Kill`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fault {
    pub kind: String,
    pub at_us: u64,
    /// When the fault had ended and all core nodes were up again.
    pub to_us: u64,
}

/// A line of the history file.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Line {
    Round(Head),
    Asked(Call),
    Kill(Kill),
    Fault(Fault),
    Log(Vec<Stored>),
}

impl Recording {
    pub fn write(&self, path: &Path) -> Result<()> {
        let file = File::create(path).with_context(|| format!("creating {}", path.display()))?;
        let mut out = BufWriter::new(file);
        let lines = std::iter::once(Line::Round(self.head.clone()))
            .chain(self.calls.iter().cloned().map(Line::Asked))
            .chain(self.kills.iter().cloned().map(Line::Kill))
            .chain(self.faults.iter().cloned().map(Line::Fault))
            .chain(self.logs.iter().cloned().map(Line::Log));
        for line in lines {
            serde_json::to_writer(&mut out, &line).context("writing a history")?;
            out.write_all(b"\n").context("writing a history")?;
        }
        out.flush().context("writing a history")
    }

    pub fn read(path: &Path) -> Result<Self> {
        let file = File::open(path).with_context(|| format!("opening {}", path.display()))?;
        let mut recording = Self::default();
        let mut head = None;
        for (line, number) in BufReader::new(file).lines().zip(1..) {
            let line = line.context("reading a history")?;
            let line =
                serde_json::from_str(&line).with_context(|| format!("line {number} of the history"))?;
            match line {
                Line::Round(round) => head = Some(round),
                Line::Asked(call) => recording.calls.push(call),
                Line::Kill(kill) => recording.kills.push(kill),
                Line::Fault(fault) => recording.faults.push(fault),
                Line::Log(log) => recording.logs.push(log),
            }
        }
        recording.head = head.ok_or_else(|| anyhow!("the history has no `round` line"))?;
        ensure!(
            recording.logs.len() == recording.head.channels.len(),
            "the history has the logs of {} of {} channels",
            recording.logs.len(),
            recording.head.channels.len()
        );
        Ok(recording)
    }
}
