//! The records of notification settings. Each is absent while it would be empty.

use std::collections::BTreeMap;

use throng_protocol::notify::{GroupSettings, NotifyLevel, NotifySetting, QuietHours};

use super::*;

/// Management: the notification defaults of a group and its channels.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupDefaultsRecord {
    /// Whether the group was large before it shrank. While it is large, its member count shows that.
    pub was_large: bool,
    /// The group's default.
    pub level: Option<NotifyLevel>,
    /// The defaults of its channels.
    pub channels: BTreeMap<ChannelNumber, NotifyLevel>,
}

/// Session: a user's settings for all groups.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserSettingsRecord {
    /// The global level.
    pub global: Option<NotifySetting>,
    pub quiet_hours: Option<QuietHours>,
    /// Whether the user has opted out of read receipts.
    #[serde(with = "Since::<4>")]
    pub hides_receipts: bool,
}

/// Session: a user's settings in one group, which may have been deleted since.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupSettingsRecord {
    pub settings: GroupSettings,
}

/// Session: an index entry for a [`GroupSettingsRecord`] with the level `all` for the group or any channel.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct FollowerRecord {
    /// [`GroupRecord::since`] of the group for which the level was chosen.
    pub since: u64,
}
