//! Requests to the meta shard that list, create and delete apps, and rotate their keys.

use serde::{Deserialize, Serialize};

use super::AppKey;
use crate::cluster::encoding::{self, As};
use crate::model::ids::AppId;

/// The maximum number of apps in one request or reply. With the largest keys, a reply has about 300 kB.
pub const APPS_PAGE_MAX: usize = 16;

/// A request about apps, for the leader of the meta shard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum AppsRequest {
    /// The current token keys of some apps. Edges poll it to detect removed keys.
    TokenKeys {
        /// At most [`APPS_PAGE_MAX`].
        apps: Vec<AppId>,
    },
    /// A page of at most [`APPS_PAGE_MAX`] apps in the order of their ids. Admin only.
    List {
        /// The last id of the previous page.
        after: Option<AppId>,
    },
    /// Changes an app. Idempotent; admin only.
    Change { app: AppId, change: AppChange },
}

/// One atomic change of an app. It is stored in the Raft log, so the order of variants and fields is fixed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum AppChange {
    /// Creates the app.
    Create {
        /// Its first token key.
        #[serde(with = "encoding::AppKey")]
        key: AppKey,
        /// Whether the id may be that of a deleted app, whose data then becomes accessible again.
        restore_data: bool,
    },
    /// Removes all keys of the app and retires its id. Its data stays in the other shards.
    Delete,
    /// Adds a token key, which becomes the newest.
    AddKey(#[serde(with = "encoding::AppKey")] AppKey),
    /// Removes a token key.
    RemoveKey {
        /// The key id.
        kid: String,
        /// Whether it may be the last key, without which no client can connect.
        even_last: bool,
    },
    /// Removes a key of the Server API.
    RemoveApiKey {
        /// The key id.
        kid: String,
    },
}

/// The result of an [`AppChange`]. All but [`Changed`](Self::Changed) leave the state as it was.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum AppOutcome {
    /// The change was made.
    Changed,
    /// The same change was made before.
    Unchanged,
    /// The id of the new app or key is in use, with another secret.
    IdInUse,
    /// The app never existed.
    UnknownApp,
    /// The app was deleted.
    DeletedApp,
    /// The app never had the key.
    UnknownKey,
    /// The key is the app's last one.
    LastKey,
    /// The cluster version is too low for changes of apps.
    NeedsUpgrade,
}

/// The reply to an [`AppsRequest`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum AppsReply {
    /// Reply to `TokenKeys`, in the order of the request; `None` for an app that does not exist.
    TokenKeys(#[serde(with = "As::<Vec<Option<Vec<encoding::AppKey>>>>")] Vec<Option<Vec<AppKey>>>),
    /// Reply to `List`.
    List(Vec<AppSummary>),
    /// Reply to `Change`.
    Outcome(AppOutcome),
}

/// An app without its secrets.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct AppSummary {
    pub app: AppId,
    /// Whether it was deleted.
    pub deleted: bool,
    /// The ids of its token keys, oldest first.
    pub token_keys: Vec<String>,
    /// The ids of its Server API keys, oldest first.
    pub api_keys: Vec<String>,
}

impl AppSummary {
    /// An app that exists and has no keys.
    pub fn new(app: AppId) -> Self {
        Self {
            app,
            deleted: false,
            token_keys: Vec::new(),
            api_keys: Vec::new(),
        }
    }
}
