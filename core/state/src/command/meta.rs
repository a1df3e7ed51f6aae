//! The commands of the meta shard.

use serde::{Deserialize, Serialize};
use throng_protocol::cluster::moderation::ModerationChange;
use throng_protocol::cluster::{AppSettingsUpdate, RuleChange};
use throng_protocol::encoding::{self, As};
use throng_protocol::ids::{AppId, ShardId};
use throng_protocol::model::{ApiKey, AppKey, ClusterVersion};
use throng_protocol::placement::{ClusterMap, Placement};

use super::AppPushChange;
use super::spec::Spec;
use crate::record::ClusterKey;
#[cfg(doc)]
use crate::reply::Reply;

/// A command to the meta shard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum MetaCommand {
    /// Initializes a cluster, unless it has a map already. Reply: [`Reply::Bootstrapped`].
    Bootstrap {
        /// The first map.
        #[serde(with = "encoding::ClusterMap")]
        map: ClusterMap,
        /// The first key that seals grants.
        cluster_key: ClusterKey,
    },
    /// Registers an app or replaces its keys. Reply: `Done`.
    PutApp {
        app: AppId,
        /// Its token verification keys. Without any, no user of the app can log in.
        #[serde(with = "As::<Vec<encoding::AppKey>>")]
        keys: Vec<AppKey>,
    },
    /// Leases a range of user numbers to a management shard. Reply: [`Reply::Leased`].
    LeaseNumbers {
        /// The management shard.
        shard: ShardId,
        count: u32,
        /// The request id, from [`query::number_pool`]. A retry of the last id gets the same range, and an older id is refused.
        ///
        /// [`query::number_pool`]: crate::query::number_pool
        request: u64,
    },
    /// Replaces the map by one of a higher version. Reply: `Done`.
    PutMap {
        /// The new map.
        #[serde(with = "encoding::ClusterMap")]
        map: ClusterMap,
    },
    /// Adds a Server API key to an app. Reply: `Done`.
    AddApiKey {
        /// The app; must be registered.
        app: AppId,
        #[serde(with = "encoding::ApiKey")]
        key: ApiKey,
    },
    /// Removes a Server API key. Reply: `Done`.
    RemoveApiKey {
        app: AppId,
        /// The id of the key.
        kid: String,
    },
    /// Records that a backup was completed. Reply: `Done`.
    RecordBackup {
        /// The leader's clock when it proposed this, Unix milliseconds.
        proposed_ms: u64,
    },
    /// Changes the jobs that erase users.
    Erasure(crate::command::erasure::JobCommand),
    /// Creates or deletes an app, or adds or removes one of its keys. Reply: [`Reply::App`].
    ChangeApp {
        app: AppId,
        change: throng_protocol::cluster::AppChange,
    },
    /// Updates an app's settings. Reply: [`Reply::Profile`].
    SetAppSettings { app: AppId, update: AppSettingsUpdate },
    /// Changes an app's rate limits, all or none. Reply: `Done`.
    ChangeRateLimits {
        app: AppId,
        /// The changes, applied in order.
        changes: Vec<RuleChange>,
    },
    /// Replaces an app's push policy, or pauses or resumes its pushes. Reply: [`Reply::Push`].
    ChangePush { app: AppId, change: AppPushChange },
    /// Like `PutMap`, and replaces the placement record too. Reply: `Done`.
    PutPlacement {
        /// The new map.
        #[serde(with = "encoding::ClusterMap")]
        map: ClusterMap,
        /// Its placement record.
        placement: Box<Placement>,
    },
    /// Issues the next generation: the counter from which a new replica derives its Raft member id. Reply: `Generation`.
    NextGeneration {
        /// The replica's shard.
        shard: ShardId,
        /// The replica's node.
        node: throng_protocol::ids::NodeId,
    },
    /// Records the recovery of shards, or its progress. Reply: `Done`.
    #[doc(hidden)]
    Recovery(Box<crate::command::recovery::MetaStep>),
    /// Changes an app's word lists, pre-send hooks or moderation policies. Reply: `Done`.
    #[doc(hidden)]
    ChangeModeration { app: AppId, change: ModerationChange },
    /// Allows a restored cluster to delete objects from its file store. Reply: `Done`.
    #[doc(hidden)]
    ClaimFiles,
    /// Suspends a user, or lifts the suspension. Reply: `Done`.
    #[doc(hidden)]
    Suspend {
        update: Box<throng_protocol::cluster::suspensions::SuspensionUpdate>,
        /// The leader's clock when it proposed this, Unix milliseconds.
        proposed_ms: u64,
    },
}

impl MetaCommand {
    pub(super) fn spec(&self) -> Spec<'_> {
        match self {
            Self::Bootstrap { .. }
            | Self::PutMap { .. }
            | Self::LeaseNumbers { .. }
            | Self::PutApp { .. }
            | Self::AddApiKey { .. }
            | Self::RemoveApiKey { .. } => Spec::internal(ClusterVersion::V1),
            Self::RecordBackup { .. }
            | Self::Erasure(_)
            | Self::ChangeApp { .. }
            | Self::PutPlacement { .. }
            | Self::NextGeneration { .. } => Spec::internal(ClusterVersion::V3),
            Self::Recovery(_) | Self::ClaimFiles => Spec::internal(ClusterVersion::V4),
            Self::Suspend { update, .. } => Spec::app(ClusterVersion::V5, &update.app),
            Self::ChangeModeration {
                app,
                change: ModerationChange::SelectWordLists(_),
            } => Spec::app(ClusterVersion::V5, app),
            Self::ChangeModeration { app, .. } => Spec::app(ClusterVersion::V4, app),
            Self::ChangeRateLimits { app, changes } if changes.iter().any(RuleChange::concerns_uploads) => {
                Spec::app(ClusterVersion::V4, app)
            }
            Self::SetAppSettings { app, .. }
            | Self::ChangeRateLimits { app, .. }
            | Self::ChangePush { app, .. } => Spec::app(ClusterVersion::V3, app),
        }
    }
}
