//! Notification settings as shards store and return them, and how they combine into [`Preferences`].
//!
//! These types are stored, so the order of their fields is fixed.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use throng_planted::planted;

use super::{NotifyLevel, NotifySetting, Preferences, QuietHours};
use crate::ids::{ChannelNumber, GroupId};

/// The most channels of one group that have a default, or a setting of one user. They share a record of up to 20 KB.
pub const CHANNEL_SETTINGS_MAX: usize = 1_000;

/// The part that a group's management shard holds.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupDefaults {
    /// The version at which the group was created, which distinguishes it from earlier groups of its name.
    pub since: u64,
    /// Whether it has ever had more than [`SMALL_GROUP_MEMBERS_MAX`](super::SMALL_GROUP_MEMBERS_MAX) members.
    pub large: bool,
    /// The group's default.
    pub level: Option<NotifyLevel>,
    /// The defaults of its channels.
    pub channels: BTreeMap<ChannelNumber, NotifyLevel>,
}

/// A user's settings in one group. They may have expired.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupSettings {
    /// [`GroupDefaults::since`] of the group for which they were made.
    pub since: u64,
    /// The setting for the whole group.
    pub group: Option<NotifySetting>,
    /// The settings for its channels.
    pub channels: BTreeMap<ChannelNumber, NotifySetting>,
}

/// The part that a user's session shard holds.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserSettings {
    /// The global level.
    pub global: Option<NotifySetting>,
    /// The quiet hours.
    pub quiet_hours: Option<QuietHours>,
    /// Those of the requested groups that have settings.
    pub groups: BTreeMap<GroupId, GroupSettings>,
}

impl UserSettings {
    /// The settings that apply outside any particular group.
    pub fn global_preferences(&self, app_default: Option<NotifyLevel>) -> Preferences {
        Preferences {
            app_default,
            global: self.global,
            quiet_hours: self.quiet_hours.clone(),
            ..Preferences::default()
        }
    }

    /// The settings that apply in a channel; with `None`, in a channel of the group that has none of its own.
    pub fn preferences(
        &self,
        app_default: Option<NotifyLevel>,
        (group, defaults): (&GroupId, &GroupDefaults),
        channel: Option<ChannelNumber>,
    ) -> Preferences {
        let is_current =
            |own: &&GroupSettings| own.since == defaults.since || planted!("setting_outlives_group");
        let own = self.groups.get(group).filter(is_current);
        Preferences {
            channel: channel.and_then(|channel| own?.channels.get(&channel).copied()),
            group: own.and_then(|own| own.group),
            channel_default: channel.and_then(|channel| defaults.channels.get(&channel).copied()),
            group_default: defaults.level,
            large_group: defaults.large,
            ..self.global_preferences(app_default)
        }
    }

    /// The first time after `now_ms` at which a setting expires.
    pub fn next_expiry(&self, now_ms: u64) -> Option<u64> {
        let of_groups = self.groups.values();
        let of_groups = of_groups.flat_map(|own| own.group.iter().chain(own.channels.values()));
        let ends = self
            .global
            .iter()
            .chain(of_groups)
            .map(|setting| setting.until_ms);
        ends.filter(|end| *end > now_ms).min()
    }
}
