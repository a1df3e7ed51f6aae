//! The commands of the replicated state machines: the payloads of Raft log entries.
//!
//! A command must stay decodable for as long as a log or a backup holds it, so the order of variants and fields is fixed; see
//! [`format`](crate::format). A command is self-contained: the leader adds the time (`proposed_ms`) and verifies the grant's seal, and
//! every other check runs in `apply`.

#![deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]

mod append_batch;
mod bans;
mod capped;
pub(crate) mod devices;
pub(crate) mod erasure;
mod events;
mod files;
mod inbox;
mod joins;
mod management;
mod message;
mod meta;
mod notifications;
mod push;
mod reactions;
pub(crate) mod recovery;
mod reports;
mod session;
mod spec;
mod suspensions;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use throng_protocol::fair::Flow;
use throng_protocol::model::ClusterVersion;

pub(crate) use append_batch::Hashes;
#[doc(hidden)]
pub use append_batch::{AppendBatch, HashedMessage};
#[doc(hidden)]
pub use bans::BanCommand;
pub use capped::{CappedChange, CappedCommand};
pub use events::{Cause, EventsCommand, RecordEvents};
pub(crate) use events::{author, group_of};
#[doc(hidden)]
pub use files::{FileCommand, Upload};
pub use inbox::{InboxCommand, InboxKey};
#[doc(hidden)]
pub use joins::{JoinChange, JoinCommand};
pub use management::*;
pub use message::*;
pub use meta::*;
pub use notifications::{ChangeNotifySettings, SetNotifyDefault};
pub use push::{AppPushChange, PushCommand};
pub use reactions::ReactCommand;
pub use reports::ReportCommand;
pub use session::{DraftCleanupStep, SessionCommand, UserRead};
pub(crate) use spec::Events;
#[doc(hidden)]
pub use suspensions::{AnnounceSuspension, SuspensionCleanup};

pub use crate::record::ClusterKey;
#[doc(hidden)]
pub use crate::reply::BanOutcome;

use self::spec::Spec;
use crate::codec::Stored as _;
use crate::codec::{self, DecodeError};
#[doc(hidden)]
pub use crate::compat::command::*;

/// A command to one shard. The first four variants each belong to one plane; the others are valid on several.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    Meta(MetaCommand),
    Management(ManagementCommand),
    Message(MessageCommand),
    Session(SessionCommand),
    /// To any shard: raises its cluster version (`level`) for all later commands. Reply: `Done`, also if the shard is at that version or
    /// above. Proposed only when every node supports the version.
    Raise {
        level: u16,
    },
    /// To any shard: changes nothing, and makes every replica compute a [digest](crate::digest) of its state at this entry. Reply:
    /// [`Digesting`](crate::reply::Reply::Digesting).
    Digest,
    /// To any shard but meta: a step of a user erasure.
    Erase(erasure::Step),
    /// To a management or message shard: events and webhooks.
    Events(EventsCommand),
    /// To any shard but meta: a step of the reconciliation after a shard was recovered.
    #[doc(hidden)]
    Recovery(Box<recovery::Step>),
    /// To any shard but meta: adds the next records from before cluster version 5 to its indexes. Reply:
    /// [`Purged`](crate::reply::Reply::Purged).
    #[doc(hidden)]
    Backfill,
    /// To a message shard: appends messages. It has [one reply for each](crate::reply::Reply::decode_all), as to `Append`.
    #[doc(hidden)]
    AppendBatch(AppendBatch),
}

impl Command {
    /// The cluster version that introduced the command. Except for `Raise`, it is proposed only to shards at that version or above.
    pub fn since(&self) -> ClusterVersion {
        self.spec().since
    }

    /// Its queue at the shard's leader; `None` for the cluster's own commands, which never wait.
    #[doc(hidden)]
    pub fn flow(&self) -> Option<Flow> {
        let spec = self.spec();
        spec.queue_owner.flow(spec.priority)
    }

    fn spec(&self) -> Spec<'_> {
        match self {
            Self::Meta(command) => command.spec(),
            Self::Management(command) => command.spec(),
            Self::Message(command) => command.spec(),
            Self::Session(command) => command.spec(),
            Self::Events(command) => command.spec(),
            Self::Raise { level } => {
                let level = ClusterVersion::new((*level).max(ClusterVersion::V2.number()));
                Spec::internal(level.unwrap_or(ClusterVersion::NEWEST))
            }
            Self::Digest | Self::Erase(_) => Spec::internal(ClusterVersion::V3),
            Self::Recovery(_) => Spec::internal(ClusterVersion::V4),
            Self::Backfill | Self::AppendBatch(_) => Spec::internal(ClusterVersion::V5),
        }
    }

    /// Encodes the command for the log of a shard at `level`.
    pub fn encode(&self, level: ClusterVersion) -> Bytes {
        self.write(level.max(self.since()))
    }

    /// Decodes a command from the Raft log.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let (level, payload) = Self::split(bytes)?;
        let command: Self = codec::decode(payload, level)?;
        match command.since() <= level {
            true => Ok(command),
            false => Err(DecodeError::Malformed(format!(
                "level {level} has no such command"
            ))),
        }
    }

    /// The messages that the command appends for senders.
    #[doc(hidden)]
    #[expect(clippy::wildcard_enum_match_arm, reason = "other commands are no sends")]
    pub fn into_messages(self) -> Vec<AppendMessage> {
        match self {
            Self::Message(MessageCommand::Append(message)) => vec![message],
            Self::AppendBatch(batch) => batch.0.into_iter().map(|hashed| hashed.message).collect(),
            _ => Vec::new(),
        }
    }

    /// The level of an encoded command, which is the format that a store needs to hold it.
    pub fn level_of(bytes: &[u8]) -> ClusterVersion {
        Self::split(bytes).map_or(ClusterVersion::NEWEST, |(level, _)| level)
    }
}
