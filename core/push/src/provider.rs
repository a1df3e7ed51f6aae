//! A push, and the interface of the services that deliver it.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use sha2::{Digest, Sha256};
use throng_protocol::device::Device;
use throng_protocol::ids::{
    AppId, ChannelId, ChannelNumber, DeviceId, GroupId, Position, ShardId, UserId, UserNumber,
};
use throng_protocol::push::RoundKind;

/// A push service.
pub trait Provider: fmt::Debug + Send + Sync + 'static {
    /// Sends up to [`BATCH_PUSHES_MAX`](crate::limits::BATCH_PUSHES_MAX) pushes or one full request, and returns a verdict for
    /// each, in their order. It must return within a bounded time.
    fn send<'a>(&'a self, pushes: &'a [Push]) -> BoxFuture<'a, Result<Vec<Verdict>, Failure>>;

    /// Sends a test notification, and records its HTTP exchanges.
    fn test<'a>(
        &'a self,
        push: &'a Push,
        _transcript: &'a Transcript,
    ) -> BoxFuture<'a, Result<Vec<Verdict>, Failure>> {
        self.send(std::slice::from_ref(push))
    }

    /// The maximum number of devices in one request, which the engine gathers pages to fill; `None` if the engine need not consider it.
    fn request_size(&self) -> Option<usize> {
        None
    }

    /// Whether this entry handles a device registered under the provider's name. Only Web Push entries, one per origin, decline any.
    fn serves(&self, _device: &Device) -> bool {
        true
    }

    /// Whether the service can cancel or replace a notification for this reason.
    fn withdraws(&self, _reason: Withdrawal) -> bool {
        false
    }
}

/// The HTTP requests and responses of a test notification, without secrets. If the test is cancelled, it has everything up to that point.
#[derive(Debug, Default)]
pub struct Transcript(Mutex<String>);

impl Transcript {
    pub fn write(&self, text: &str) {
        self.0.lock().push_str(text);
    }

    pub fn into_text(self) -> String {
        self.0.into_inner()
    }
}

/// A configured provider.
#[derive(Debug, Clone)]
pub struct ProviderEntry {
    /// The app that it serves.
    pub app: AppId,
    /// The name with which devices register.
    pub name: String,
    /// Whether pushes of small rounds carry a badge count.
    pub badges: bool,
    /// Its limits and options.
    pub options: Options,
    pub provider: Arc<dyn Provider>,
}

impl ProviderEntry {
    /// The name under which its rounds are stored.
    pub(crate) fn queue_name(&self) -> String {
        let Some(origin) = &self.options.origin else {
            return self.name.clone();
        };
        let hash = Sha256::digest(origin);
        format!(
            "{}@{:08x}",
            self.name,
            u32::from_be_bytes([hash[0], hash[1], hash[2], hash[3]])
        )
    }

    /// Whether it delivers to a device.
    pub fn serves(&self, device: &Device) -> bool {
        self.name == device.provider && self.provider.serves(device)
    }
}

/// The optional properties of a [`ProviderEntry`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Options {
    /// A Web Push provider has one entry for each allowed origin, so that each has its own rounds, rate and backoff.
    pub origin: Option<String>,
    /// The cluster-wide rate limit.
    pub rate: Option<Rate>,
    /// The cluster-wide daily quota.
    pub quota: Option<Quota>,
    /// Whether notifications are withdrawn, where the service allows it.
    pub withdrawals: bool,
}

/// A rate limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rate {
    /// Pushes per second.
    pub per_second: u32,
    /// The time in which a busy provider reaches that rate.
    pub ramp_s: u32,
}

/// A limit per day, which starts at midnight in China (UTC+8) as the vendors' quotas do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Quota {
    /// Pushes per day.
    pub per_day: u64,
    /// The share that only named rounds may use, in percent.
    pub reserve_percent: u8,
}

/// The reason why a notification is obsolete.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Withdrawal {
    /// The user has read its message.
    Read,
    /// Its message was recalled or deleted.
    Removed,
}

impl Withdrawal {
    /// The name in payloads.
    pub fn name(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Removed => "removed",
        }
    }
}

/// A provider's result for one push.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// The provider will deliver it.
    Accepted,
    /// The token is no longer valid, so the device is removed.
    Unregistered,
    /// This device cannot take it now; it is checked again later.
    Retry,
    /// It will never be accepted, for this reason.
    Rejected(String),
    /// The service calls the token invalid, in words that it also uses for wrong credentials. The device is removed only if the
    /// service accepts other tokens.
    Suspect(String),
    /// It was not delivered because the service has failed. The provider's rounds wait, and it is sent again.
    Failed(Failure),
}

impl Verdict {
    /// The failure of a batch that requests the longest delay.
    pub(crate) fn failure(verdicts: &[Self]) -> Option<&Failure> {
        let failures = verdicts.iter().filter_map(|verdict| match verdict {
            Self::Failed(failure) => Some(failure),
            _ => None,
        });
        failures.rev().max_by_key(|failure| failure.retry_after)
    }

    /// The name in metrics.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Accepted => "accepted",
            Self::Unregistered => "unregistered",
            Self::Retry => "retry",
            Self::Rejected(_) => "rejected",
            Self::Suspect(_) => "suspect",
            Self::Failed(_) => "failed",
        }
    }
}

/// The failure of a whole batch. The provider's rounds wait, and the batch is sent again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// The cause, for operators. It contains no secret.
    pub reason: String,
    /// The delay that the provider has requested.
    pub retry_after: Option<Duration>,
}

impl Failure {
    /// A failure without a requested delay.
    pub fn new(reason: impl Into<String>) -> Self {
        Self {
            reason: reason.into(),
            retry_after: None,
        }
    }
}

/// The content of a push. Devices with the same content share it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Notification {
    /// The rendered title.
    pub title: String,
    /// The rendered body.
    pub body: String,
    /// The kind of its round.
    pub kind: RoundKind,
    /// Whether the message mentions the user.
    pub mention: bool,
    /// The message; `None` in a test notification.
    pub message: Option<PushedMessage>,
    /// The number of further messages that it stands for.
    pub more: u32,
    /// Whether `more` is only a lower bound.
    pub more_capped: bool,
    /// The number of channels of the further messages.
    pub more_channels: u32,
    /// The time after which it is not worth delivering, in Unix milliseconds.
    pub expires_ms: u64,
    /// Set if it withdraws the notification of `message`, which then has no text. Title and body are a neutral replacement.
    pub withdrawal: Option<Withdrawal>,
}

/// The message that a notification shows and opens.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PushedMessage {
    pub group: GroupId,
    pub channel: ChannelId,
    /// The numeric id of `channel`.
    pub channel_number: ChannelNumber,
    /// The message shard of `channel`.
    pub shard: ShardId,
    pub position: Position,
    /// The message's time, in Unix milliseconds.
    pub at_ms: u64,
    pub sender: UserId,
    /// The sender's display name, or else the user id.
    pub sender_name: String,
    pub content_type: String,
    /// The push text or the start of the body; `None` if previews are hidden or it has no text.
    pub text: Option<String>,
    /// Whether the notification's further messages all precede it in its channel, so that they are read with it.
    pub covers_more: bool,
}

/// A notification's place on a device. A later push to the same target replaces the earlier one.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Target {
    pub number: UserNumber,
    pub device: DeviceId,
    /// The stable id of the group or channel, with a separate one for mentions: at most 32 characters of base64url.
    pub collapse_id: Arc<str>,
}

/// One notification for one device.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Push {
    /// The device and the stable id.
    pub target: Target,
    pub user: UserId,
    /// The device's registration.
    pub registration: Device,
    /// The time of that registration, in Unix milliseconds.
    pub registered_ms: u64,
    /// The user's badge count, in rounds of at most a page of users.
    pub badge: Option<u64>,
    pub notification: Arc<Notification>,
}
