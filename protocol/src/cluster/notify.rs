//! Requests about notification settings.

pub(crate) mod stored;

use serde::{Deserialize, Serialize};

use self::stored::{GroupDefaults, UserSettings};
use crate::cluster::placement::ClusterMap;
use crate::model::ids::{AppId, ChannelId, ChannelNumber, GroupId, ShardId, UserId, UserNumber};
use crate::model::notify::{LocalTime, NotifyLevel, NotifySetting, QuietHours};

/// A request about notification settings, for [a shard](Self::shard). Writes are idempotent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum NotifyRequest {
    /// Resolves a group or channel and reads its defaults. Linearizable. A channel that `by` cannot access is unknown.
    Defaults {
        app: AppId,
        group: GroupId,
        /// The channel; `None` for the group.
        channel: Option<ChannelId>,
        /// The member for whom it is read; `None` for the app itself, not from edges.
        by: Option<UserNumber>,
    },
    /// Sets or removes the default of a group or channel. Answered with `Defaults`.
    SetDefault {
        app: AppId,
        group: GroupId,
        /// The channel; `None` for the group.
        channel: Option<ChannelId>,
        /// The member who writes, with the permission `manage`; `None` for the app itself, not from edges.
        by: Option<UserNumber>,
        /// The new default.
        level: Option<NotifyLevel>,
    },
    /// The defaults of apps, from any replica of the meta shard. `ProfileRequest::SetSettings` writes them.
    AppDefaults {
        /// At most [`APPS_PAGE_MAX`](super::APPS_PAGE_MAX).
        apps: Vec<AppId>,
    },
    /// A user's settings. Linearizable.
    Settings {
        app: AppId,
        user: UserId,
        number: UserNumber,
        /// The group whose settings are returned in addition to the global ones.
        group: Option<GroupId>,
        /// The time to convert to the zone of the quiet hours, in Unix milliseconds.
        at_ms: u64,
    },
    /// Changes a user's settings. Answered with `Reply::Done`.
    Change {
        app: AppId,
        user: UserId,
        number: UserNumber,
        change: NotifyChange,
    },
}

/// A change of a user's settings; `None` removes one. It is stored, so the order of its variants and fields is fixed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum NotifyChange {
    /// The global level.
    Global(Option<NotifySetting>),
    /// The quiet hours.
    QuietHours(Option<QuietHours>),
    /// The level of a group or channel, which the sender has resolved with [`NotifyRequest::Defaults`].
    Level {
        group: GroupId,
        /// Its [`GroupDefaults::since`].
        since: u64,
        /// The channel; `None` for the group.
        channel: Option<ChannelNumber>,
        setting: Option<NotifySetting>,
    },
}

impl NotifyRequest {
    /// The shard that executes the request; `None` if the map has no shard of its plane.
    pub fn shard(&self, map: &ClusterMap) -> Option<ShardId> {
        self.spec().route.shard(map)
    }

    /// Whether the request changes state.
    pub fn writes(&self) -> bool {
        !self.spec().is_harmless
    }
}

/// The reply to a [`NotifyRequest`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum NotifyReply {
    /// Reply to `Defaults` and `SetDefault`.
    Defaults {
        /// The group's defaults; of its channels, only the requested one.
        defaults: GroupDefaults,
        /// The number of the requested channel.
        channel: Option<ChannelNumber>,
    },
    /// Reply to `AppDefaults`.
    AppDefaults {
        /// The log index that the replica has applied, by which a caller discards older replies.
        index: u64,
        /// In the order of the request.
        levels: Vec<Option<NotifyLevel>>,
    },
    /// Reply to `Settings`.
    Settings {
        settings: UserSettings,
        /// The requested time in the zone of the quiet hours, if there are any.
        local: Option<LocalTime>,
    },
}
