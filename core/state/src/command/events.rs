//! The commands about events and webhooks.

use serde::{Deserialize, Serialize};
use throng_protocol::cluster::events::WebhookChange;
use throng_protocol::ids::{AppId, GroupRef, UserNumber};
use throng_protocol::model::ClusterVersion;

use super::spec::{Events, Spec};
use super::{Command, ManagementCommand, MessageCommand};
use crate::command::erasure::Step;
use crate::record::Stream;

/// A command to a management or message shard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum EventsCommand {
    /// Applies the wrapped command, and records its events. Reply: that of the wrapped command.
    Record(Box<RecordEvents>),
    /// Removes the oldest event records of a stream. Reply: [`Purged`](crate::reply::Reply::Purged).
    Trim {
        stream: Stream,
        /// Event references from this time on are kept, Unix milliseconds.
        before_ms: u64,
    },
    /// Changes a webhook. Reply: [`Webhook`](crate::reply::Reply::Webhook).
    Webhook {
        app: AppId,
        /// The webhook's name.
        name: String,
        change: WebhookChange,
    },
}

impl EventsCommand {
    pub(super) fn spec(&self) -> Spec<'_> {
        match self {
            Self::Record(_) | Self::Trim { .. } => Spec::internal(ClusterVersion::V3),
            Self::Webhook { app, .. } => Spec::app(ClusterVersion::V3, app),
        }
    }
}

/// A command whose events are to be recorded. The proposer adds which apps have events enabled, because `apply` cannot read that from
/// the meta shard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordEvents {
    /// The streams of those apps. Only an erasure step can have several, and only a command from `Command::with_time` has none.
    pub streams: Vec<Stream>,
    /// The leader's clock when it proposed this, Unix milliseconds.
    pub proposed_ms: u64,
    pub cause: Cause,
}

/// The commands that can cause events. Unlike [`Command`], it cannot nest, which bounds the decoder's recursion.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Cause {
    /// To a management shard.
    Management(ManagementCommand),
    /// To a message shard.
    Message(MessageCommand),
    /// To either.
    Erase(Step),
}

impl Command {
    /// The command with the leader's time, if `apply` needs that to check a mute. The released commands have no field for the time, so
    /// it travels in the envelope of events, here without a stream.
    #[doc(hidden)]
    pub fn with_time(&self, level: ClusterVersion, now_ms: impl FnOnce() -> u64) -> Option<Self> {
        let Self::Management(command) = self else {
            return None;
        };
        author(command).filter(|_| level.restricts_muted_members())?;
        Some(Self::Events(EventsCommand::Record(Box::new(RecordEvents {
            streams: Vec::new(),
            proposed_ms: now_ms(),
            cause: Cause::Management(command.clone()),
        }))))
    }

    /// The command as one that also records its events; `None` if it causes none, or none of its apps `records` them.
    #[expect(clippy::wildcard_enum_match_arm, reason = "other commands cause no events")]
    pub fn with_events(
        &self,
        records: impl Fn(&AppId) -> bool,
        now_ms: impl FnOnce() -> u64,
    ) -> Option<Self> {
        let stream = |app| records(app).then(|| Stream::of(app));
        let (streams, cause) = match self {
            Self::Management(command @ ManagementCommand::AnnounceSuspension(announce)) => {
                (vec![stream(&announce.app)?], Cause::Management(command.clone()))
            }
            Self::Management(command @ ManagementCommand::SetProfile(set)) => {
                (vec![stream(&set.app)?], Cause::Management(command.clone()))
            }
            Self::Management(command) => {
                let stream = stream(group_of(command)?.app)?;
                (vec![stream], Cause::Management(command.clone()))
            }
            Self::Message(
                command @ (MessageCommand::ScanMessages { app, .. } | MessageCommand::ScanApp { app, .. }),
            ) => (vec![stream(app)?], Cause::Message(command.clone())),
            Self::Message(command) => {
                let claims = match command {
                    MessageCommand::Append(message) => &message.claims,
                    MessageCommand::Change(change) => &change.claims,
                    MessageCommand::Report(report) => &report.claims,
                    MessageCommand::React(reaction) => &reaction.claims,
                    MessageCommand::Pin(pin) => &pin.claims,
                    MessageCommand::Rewritten(rewritten) => rewritten.claims(),
                    _ => return None,
                };
                (vec![stream(&claims.app)?], Cause::Message(command.clone()))
            }
            Self::Erase(step) => {
                let subjects = step.subjects.iter();
                let mut streams: Vec<Stream> = subjects.filter_map(|subject| stream(&subject.app)).collect();
                streams.sort_unstable();
                streams.dedup();
                (
                    Some(streams).filter(|streams| !streams.is_empty())?,
                    Cause::Erase(step.clone()),
                )
            }
            _ => return None,
        };
        Some(Self::Events(EventsCommand::Record(Box::new(RecordEvents {
            streams,
            proposed_ms: now_ms(),
            cause,
        }))))
    }
}

/// The group of a command that can cause events.
pub(crate) fn group_of(command: &ManagementCommand) -> Option<GroupRef<'_>> {
    let spec = command.spec();
    match spec.events {
        Events::None => None,
        Events::Changed(_) | Events::Derived => spec.group_ref(),
    }
}

/// The group and the acting member of a command that a mute forbids. Kicks and mutes are exempt, like deletions of messages: they
/// publish nothing.
#[expect(clippy::wildcard_enum_match_arm, reason = "a mute forbids no other command")]
pub(crate) fn author(command: &ManagementCommand) -> Option<(GroupRef<'_>, UserNumber)> {
    let by = match command {
        ManagementCommand::CreateChannel { by, .. }
        | ManagementCommand::ArchiveChannel { by, .. }
        | ManagementCommand::Access { by, .. } => *by,
        ManagementCommand::SetHeading(set) => set.by,
        ManagementCommand::SetNotifyDefault(set) => set.by,
        ManagementCommand::SetRetention(set) => set.by,
        ManagementCommand::Joins(command) => command.author(),
        _ => None,
    }?;
    Some((command.spec().group_ref()?, by))
}
