//! Webhooks: readers of the event stream whose cursor a management shard stores. The types are stored, so their order is fixed.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::EventFilter;
use crate::cluster::placement::{ClusterMap, PlacementKey};
use crate::model::ids::{AppId, GroupId, ShardId};

/// The most webhooks of an app. Each polls every shard and has one request in flight.
pub const WEBHOOKS_PER_APP_MAX: usize = 8;

/// The management shard that stores an app's webhooks, and whose leader delivers them.
pub fn webhook_shard(map: &ClusterMap, app: &AppId) -> Option<ShardId> {
    let key = GroupId::new("webhooks").ok()?;
    Some(map.shard_of(PlacementKey::Group(app, &key))?.id)
}

/// An endpoint and its progress. `Debug` omits the URL and the secrets.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Webhook {
    /// Its name, unique in its app.
    pub name: String,
    /// The log index of the last change other than progress.
    pub revision: u64,
    /// The receiver.
    pub url: String,
    /// The wanted events.
    pub filter: EventFilter,
    /// The signing secret.
    pub secret: String,
    /// The secret from before the last rotation, which also signs until a time in Unix milliseconds.
    pub previous_secret: Option<(String, u64)>,
    /// Whether it is delivered.
    pub state: WebhookState,
    /// The cursor after the last acknowledged event; only the Server API interprets it.
    pub cursor: String,
    /// The number of acknowledged events.
    pub delivered: u64,
    /// The number of consecutive failed requests.
    pub failures: u32,
    /// The last failure, even if requests have succeeded since.
    pub last_error: Option<WebhookError>,
    /// The time of the oldest event that waited at the last request, or since which events cannot be read; Unix milliseconds.
    pub pending_since_ms: Option<u64>,
}

/// Whether a webhook is delivered.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum WebhookState {
    /// It is.
    Active,
    /// The back end has paused it.
    Paused,
    /// A permanent failure has stopped it.
    Disabled,
}

/// A failed delivery.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WebhookError {
    /// When it failed, Unix milliseconds.
    pub at_ms: u64,
    /// The cause. It never quotes the response's body.
    pub text: String,
}

/// A change of a webhook. `Debug` omits its content.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum WebhookChange {
    /// Creates the webhook, or replaces its URL and filter. A new URL reactivates a disabled one.
    Put {
        /// The receiver.
        url: String,
        /// The wanted events.
        filter: EventFilter,
        /// The secret of a new webhook.
        secret: String,
        /// The cursor of a new webhook.
        cursor: String,
    },
    /// Deletes it.
    Delete,
    /// Pauses it, or resumes a paused or disabled one.
    SetPaused(bool),
    /// Moves its cursor.
    Seek {
        /// Ignore the change unless this is the stored cursor.
        expected: Option<String>,
        /// The new cursor.
        cursor: String,
    },
    /// Replaces its secret.
    Rotate {
        /// The new secret.
        secret: String,
        /// Until when the current secret signs too, Unix milliseconds.
        previous_until_ms: u64,
    },
    /// Stores the result of a delivery: a compare-and-set on the cursor, which fences the worker of an earlier leader.
    Progress {
        /// The cursor at which the delivery started.
        expected: String,
        /// The result.
        progress: WebhookProgress,
    },
}

/// The result of a delivery.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum WebhookProgress {
    /// The receiver has acknowledged the events before a cursor, or the filter selects none of them.
    Advanced {
        /// The filter that was used. Progress under another one is ignored, because it may have passed wanted events.
        filter: EventFilter,
        /// The new cursor.
        cursor: String,
        /// The number of events.
        delivered: u32,
        /// See [`Webhook::pending_since_ms`].
        pending_since_ms: Option<u64>,
    },
    /// The delivery has failed.
    Failed {
        /// The revision that was used. A failure of another one is ignored.
        revision: u64,
        /// The number of consecutive failures, including this one.
        failures: u32,
        /// The failure.
        error: WebhookError,
        /// Whether it disables the webhook.
        is_permanent: bool,
        /// See [`Webhook::pending_since_ms`].
        pending_since_ms: Option<u64>,
    },
}

/// A webhook that the node must deliver.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ActiveWebhook {
    pub app: AppId,
    /// The webhook's name.
    pub name: String,
    /// See [`Webhook::revision`].
    pub revision: u64,
}

impl fmt::Debug for Webhook {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Webhook")
            .field("name", &self.name)
            .field("revision", &self.revision)
            .field("state", &self.state)
            .field("cursor", &self.cursor)
            .field("failures", &self.failures)
            .field("last_error", &self.last_error)
            .finish_non_exhaustive()
    }
}

impl fmt::Debug for WebhookChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Put { .. } => "Put",
            Self::Delete => "Delete",
            Self::SetPaused(_) => "SetPaused",
            Self::Seek { .. } => "Seek",
            Self::Rotate { .. } => "Rotate",
            Self::Progress { .. } => "Progress",
        })
    }
}
