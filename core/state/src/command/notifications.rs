//! The commands of notification settings.

use serde::{Deserialize, Serialize};
use throng_protocol::cluster::NotifyChange;
use throng_protocol::ids::{AppId, ChannelId, GroupId, UserNumber};
use throng_protocol::notify::NotifyLevel;

/// Sets or removes the default notification level of a group or a channel.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetNotifyDefault {
    pub app: AppId,
    pub group: GroupId,
    /// The channel; `None` for the group.
    pub channel: Option<ChannelId>,
    /// The requesting member, who needs the permission `manage`; `None` for the app's back end.
    pub by: Option<UserNumber>,
    /// The new default.
    pub level: Option<NotifyLevel>,
}

/// Changes a user's notification settings.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeNotifySettings {
    pub app: AppId,
    pub number: UserNumber,
    /// The change. The leader has validated quiet hours, because only it has the time zone database.
    pub change: NotifyChange,
    /// The leader's clock when it proposed this, Unix milliseconds.
    pub proposed_ms: u64,
}
