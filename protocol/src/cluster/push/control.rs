//! Replies to `push status`, `push test` and `push explain`.

use serde::{Deserialize, Serialize};

use crate::model::device::ListedDevice;
use crate::model::ids::{AppId, DeviceId, NodeId, ShardId};
use crate::model::notify::EffectiveLevel;
use crate::model::push::RoundKind;

/// The push worker of one management shard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkerStatus {
    /// The management shard.
    pub shard: ShardId,
    /// Its leader, if that has answered.
    pub node: Option<NodeId>,
    /// The worker's state.
    pub state: WorkerState,
    /// The providers that are configured on the node, or have stored rounds.
    pub providers: Vec<ProviderStatus>,
}

/// The state of a push worker.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum WorkerState {
    /// It polls all message shards and stores its progress.
    Running,
    /// It has not loaded its progress and stored a cursor for every message shard yet.
    Starting,
    /// A shard that it needs is failing, with this error.
    Degraded(String),
    /// The leader's node has no `[push]` section, so rounds wait.
    NotConfigured,
    /// The leader has not answered, with this error.
    Unreachable(String),
}

/// One provider's rounds on one management shard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProviderStatus {
    pub app: AppId,
    /// The provider's name.
    pub provider: String,
    /// Set for a Web Push provider, which has one entry for each allowed origin.
    pub origin: Option<String>,
    /// Whether it is paused.
    pub paused: bool,
    /// The last failure, until a request succeeds or no work is left. Also set if the node lacks the provider.
    pub error: Option<String>,
    /// Unfinished rounds.
    pub running: u64,
    /// Rounds that have not started.
    pub waiting: u64,
    /// Pushes that wait for a re-check.
    pub rechecks: u64,
    /// The age of the oldest round, not counting the wait for its window, in milliseconds.
    pub oldest_ms: u64,
    /// Pushes that the provider has accepted since the worker started.
    pub sent: u64,
    /// The worker's use of the provider's limits.
    pub limits: LimitStatus,
}

/// One worker's use of a provider's cluster-wide limits. Workers read each other's to share them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LimitStatus {
    /// Whether the worker needs more of the rate than the small part that every worker has.
    pub rate_limited: bool,
    /// The rest of the delay that the provider has requested from this worker, in milliseconds.
    pub retry_in_ms: u64,
    /// The pushes that count against today's quota; 0 without a quota.
    pub sent_today: u64,
    /// The kinds of round that wait for the next day's quota: none, all but named ones, or all.
    pub quota: QuotaState,
}

/// The state of a daily quota.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum QuotaState {
    /// All rounds may run.
    #[default]
    Available,
    /// Only the share for mentions by name is left.
    Reserved,
    /// Nothing is left.
    Exhausted,
}

/// The result of a test notification for one device.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TestResult {
    pub device: DeviceId,
    /// Its provider.
    pub provider: String,
    /// The reason why the provider has not accepted it.
    pub error: Option<String>,
    /// The HTTP requests and responses without secrets, if they were requested.
    pub transcript: String,
}

/// The reason why a message does not notify a user.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Skip {
    /// The message was recalled or deleted.
    Removed,
    /// The sender has marked it as silent.
    Silent,
    /// It does not count as unread.
    Uncounted,
    /// It is too old.
    Expired,
    /// The policy excludes its content type.
    ContentType,
    /// The policy excludes its sender's roles.
    SenderRole,
    /// The user is not a member.
    NotMember,
    /// The user has no access to the channel.
    NoAccess,
    /// It is targeted at others.
    NotTarget,
    /// The user has sent it.
    Own,
    /// It is from before the user joined or got access.
    BeforeJoin,
    /// The user's notification level refuses it.
    Level,
    /// The user has read it.
    Read,
    /// The user has hidden it or its channel.
    Hidden,
    /// The user has no device of a configured provider.
    NoDevice,
    /// The user is active.
    Active,
    /// The user has blocked its sender, and it is a direct message, is targeted at the user or mentions the user by name.
    Blocked,
}

impl Skip {
    /// The name in metrics and the Server API.
    pub fn name(self) -> &'static str {
        match self {
            Self::Removed => "removed",
            Self::Silent => "silent",
            Self::Uncounted => "uncounted",
            Self::Expired => "expired",
            Self::ContentType => "content_type",
            Self::SenderRole => "sender_role",
            Self::NotMember => "not_member",
            Self::NoAccess => "no_access",
            Self::NotTarget => "not_target",
            Self::Own => "own_message",
            Self::BeforeJoin => "before_join",
            Self::Level => "level",
            Self::Read => "read",
            Self::Hidden => "hidden",
            Self::NoDevice => "no_device",
            Self::Active => "active",
            Self::Blocked => "blocked",
        }
    }
}

/// The decision for a user and a message under the current state. No history of sent pushes is stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Explanation {
    /// The first reason against a push, in the order of [`Skip`], but with `Blocked` before `NoDevice`; `None` if the message notifies.
    pub skip: Option<Skip>,
    /// The kind of round to which the message belongs for this user.
    pub kind: RoundKind,
    /// The aggregation window of that kind, in seconds.
    pub window_s: u32,
    /// The user's level, including quiet hours, and its rule; `None` without access.
    pub level: Option<EffectiveLevel>,
    /// The user's devices, each with its provider's progress.
    pub devices: Vec<(ListedDevice, RoundProgress)>,
}

/// How far a provider's round has come for a user and a message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoundProgress {
    pub stage: RoundStage,
    /// Whether the provider is paused.
    pub paused: bool,
    /// The provider's current failure.
    pub error: Option<String>,
}

/// See [`RoundProgress`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum RoundStage {
    /// The device's provider is not configured.
    NoProvider,
    /// The worker has not polled the message yet.
    NotPolled,
    /// The round has not started.
    Waiting {
        /// The rest of the window, in milliseconds.
        in_ms: u64,
    },
    /// The round has not reached the user yet.
    Running {
        /// The number of the last user who is done.
        after: u64,
        /// This user's number.
        user: u64,
    },
    /// The user was active, or the provider has asked for a retry.
    Recheck {
        /// The time until the re-check, in milliseconds.
        in_ms: u64,
    },
    /// No round is pending for the user: it has passed, or the message precedes the first start.
    Done,
}
