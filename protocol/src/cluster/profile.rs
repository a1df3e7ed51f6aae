//! Profiles of users, groups and channels, the app settings that let clients write them, and the change log that edges poll.
//!
//! The value and update types are also stored, so the order of their fields is fixed.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::cluster::encoding::Since;
use crate::cluster::placement::{ClusterMap, PlacementKey};
use crate::model::ids::{AppId, ChannelId, GroupId, ShardId, UserId, UserNumber};
use crate::model::limits::PROFILES_MAX;
use crate::model::notify::NotifyLevel;
use crate::model::profile::{Field, FieldError};

/// A user's profile. An empty field is unset.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserProfile {
    /// The name to show in place of the user id.
    pub display_name: String,
    /// The URL of a picture.
    pub avatar_url: String,
    /// Text that only the app interprets.
    pub data: String,
}

/// A partial update of a [`UserProfile`]: `None` keeps a field, and an empty string clears it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserProfileUpdate {
    /// The new display name.
    pub display_name: Option<String>,
    /// The new avatar URL.
    pub avatar_url: Option<String>,
    /// The new app data.
    pub data: Option<String>,
}

impl UserProfileUpdate {
    /// Validates the fields that are set.
    pub fn check(&self) -> Result<(), FieldError> {
        check(Field::DisplayName, self.display_name.as_deref())?;
        check(Field::AvatarUrl, self.avatar_url.as_deref())?;
        check(Field::Data, self.data.as_deref())
    }

    /// The profile after the update.
    pub fn applied_to(&self, old: &UserProfile) -> UserProfile {
        UserProfile {
            display_name: self.display_name.as_ref().unwrap_or(&old.display_name).clone(),
            avatar_url: self.avatar_url.as_ref().unwrap_or(&old.avatar_url).clone(),
            data: self.data.as_ref().unwrap_or(&old.data).clone(),
        }
    }
}

/// The profile of a group or a channel. An empty field is unset.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DisplayInfo {
    /// The name to show in place of the id.
    pub title: String,
    /// A description.
    pub topic: String,
}

/// A partial update of a [`DisplayInfo`]: `None` keeps a field, and an empty string clears it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DisplayInfoUpdate {
    /// The new title.
    pub title: Option<String>,
    /// The new topic.
    pub topic: Option<String>,
}

impl DisplayInfoUpdate {
    /// Validates the fields that are set.
    pub fn check(&self) -> Result<(), FieldError> {
        check(Field::Title, self.title.as_deref())?;
        check(Field::Topic, self.topic.as_deref())
    }

    /// The heading after the update.
    pub fn applied_to(&self, old: &DisplayInfo) -> DisplayInfo {
        DisplayInfo {
            title: self.title.as_ref().unwrap_or(&old.title).clone(),
            topic: self.topic.as_ref().unwrap_or(&old.topic).clone(),
        }
    }
}

fn check(field: Field, value: Option<&str>) -> Result<(), FieldError> {
    value.map_or(Ok(()), |value| field.check(value))
}

/// The settings that an app's back end controls. The default of each must be the behaviour from before it existed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppSettings {
    /// Whether users may write their own profiles.
    pub clients_set_profiles: bool,
    /// Whether members with the permission `manage` may write titles and topics.
    pub clients_set_titles: bool,
    /// The default notification level of all groups.
    pub notification_level: Option<NotifyLevel>,
    /// Whether clients may open direct chats.
    pub direct_chats: bool,
    /// Whether shards record [events](super::events).
    pub events: bool,
    /// Whether members of direct chats and capped groups see read receipts.
    #[serde(with = "Since::<4>")]
    pub read_receipts: bool,
    /// Whether the app's messages are indexed and can be searched.
    #[serde(with = "Since::<4>")]
    pub search: bool,
    /// How long a report keeps its copy of a message, in seconds; `None` for the default.
    #[serde(with = "Since::<5>")]
    pub report_evidence_s: Option<u32>,
    /// Whether a group whose creation names no join policy needs invitations.
    #[serde(with = "Since::<5>")]
    pub private_groups: bool,
}

impl AppSettings {
    /// How long a report keeps its copy of a message, in seconds: 30 days by default. 0 keeps none.
    pub fn evidence_lifetime_s(&self) -> u32 {
        self.report_evidence_s.unwrap_or(30 * 24 * 60 * 60)
    }
}

/// A partial update of [`AppSettings`]: `None` keeps a setting.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppSettingsUpdate {
    /// See [`AppSettings::clients_set_profiles`].
    pub clients_set_profiles: Option<bool>,
    /// See [`AppSettings::clients_set_titles`].
    pub clients_set_titles: Option<bool>,
    /// See [`AppSettings::notification_level`].
    pub notification_level: Option<Option<NotifyLevel>>,
    /// See [`AppSettings::direct_chats`].
    pub direct_chats: Option<bool>,
    /// See [`AppSettings::events`].
    pub events: Option<bool>,
    /// See [`AppSettings::read_receipts`].
    #[serde(with = "Since::<4>")]
    pub read_receipts: Option<bool>,
    /// See [`AppSettings::search`].
    #[serde(with = "Since::<4>")]
    pub search: Option<bool>,
    /// See [`AppSettings::report_evidence_s`].
    #[serde(with = "Since::<5>")]
    pub report_evidence_s: Option<Option<u32>>,
    /// See [`AppSettings::private_groups`].
    #[serde(with = "Since::<5>")]
    pub private_groups: Option<bool>,
}

impl AppSettingsUpdate {
    /// The settings after the update.
    pub fn applied_to(&self, old: AppSettings) -> AppSettings {
        AppSettings {
            clients_set_profiles: self.clients_set_profiles.unwrap_or(old.clients_set_profiles),
            clients_set_titles: self.clients_set_titles.unwrap_or(old.clients_set_titles),
            notification_level: self.notification_level.unwrap_or(old.notification_level),
            direct_chats: self.direct_chats.unwrap_or(old.direct_chats),
            events: self.events.unwrap_or(old.events),
            read_receipts: self.read_receipts.unwrap_or(old.read_receipts),
            search: self.search.unwrap_or(old.search),
            report_evidence_s: self.report_evidence_s.unwrap_or(old.report_evidence_s),
            private_groups: self.private_groups.unwrap_or(old.private_groups),
        }
    }
}

/// The hash that stands for a user in [`ChangedProfiles`]. It is independent of the [mark](super::group_hash) of a group of the same name.
pub fn user_hash(app: &AppId, user: &UserId) -> u64 {
    let hash = Sha256::new_with_prefix(app.as_str()).chain_update([1]);
    let [a, b, c, d, e, f, g, h, ..] = <[u8; 32]>::from(hash.chain_update(user.as_str()).finalize());
    u64::from_be_bytes([a, b, c, d, e, f, g, h])
}

/// A request about profiles, for the leader of [a shard](Self::shard). Writes are idempotent, and all reads but `Changes` linearizable.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ProfileRequest {
    /// The profiles of users in one shard's directory; see [`Self::users`].
    Users {
        /// The management shard.
        shard: ShardId,
        app: AppId,
        /// At most [`PROFILES_MAX`].
        users: Vec<UserId>,
    },
    /// Updates a user's profile. Answered with `User`.
    SetUser {
        app: AppId,
        user: UserId,
        /// The user's number if the user is writing. `None` for the app itself, which registers a new name; not from edges.
        by: Option<UserNumber>,
        update: UserProfileUpdate,
    },
    /// The headings of a group and of some of its channels.
    Group {
        app: AppId,
        group: GroupId,
        /// The member who reads; `None` for the app itself, not from edges.
        by: Option<UserNumber>,
        /// At most [`CHANNEL_PROFILES_MAX`](crate::model::limits::CHANNEL_PROFILES_MAX).
        channels: Vec<ChannelId>,
    },
    /// Updates the heading of a group or a channel. Answered with `Heading`.
    SetHeading {
        app: AppId,
        group: GroupId,
        /// The channel; `None` for the group.
        channel: Option<ChannelId>,
        /// The member who writes, with the permission `manage`; `None` for the app itself, not from edges.
        by: Option<UserNumber>,
        update: DisplayInfoUpdate,
    },
    /// The newest part of a shard's log of profile changes.
    Changes {
        /// The management shard.
        shard: ShardId,
        /// Only the changes after this position in the log are returned.
        after: u64,
    },
    /// An app's settings. Not from edges.
    Settings { app: AppId },
    /// Updates an app's settings. Answered with `Settings`; not from edges.
    SetSettings { app: AppId, update: AppSettingsUpdate },
}

type ProfilesRpc = super::Rpc<(u64, Vec<(UserId, UserProfile)>)>;

impl ProfileRequest {
    /// The requests that read the profiles of some users, grouped by shard and without duplicate names.
    pub fn users(map: &ClusterMap, app: &AppId, users: Vec<UserId>) -> Vec<Self> {
        let mut shards = BTreeMap::<ShardId, BTreeSet<UserId>>::new();
        for user in users {
            if let Some(shard) = map.shard_of(PlacementKey::Directory(app, &user)) {
                shards.entry(shard.id).or_default().insert(user);
            }
        }
        let mut requests = Vec::new();
        for (shard, users) in shards {
            let users: Vec<UserId> = users.into_iter().collect();
            requests.extend(users.chunks(PROFILES_MAX).map(|users| Self::Users {
                shard,
                app: app.clone(),
                users: users.to_vec(),
            }));
        }
        requests
    }

    /// [`Self::users`] with their response type.
    #[doc(hidden)]
    pub fn users_rpcs(map: &ClusterMap, app: &AppId, users: Vec<UserId>) -> Vec<ProfilesRpc> {
        let requests = Self::users(map, app, users).into_iter();
        requests.map(super::Signatures::<Self>::Users).collect()
    }

    /// The shard that executes the request; `None` if the map has no management shard.
    pub fn shard(&self, map: &ClusterMap) -> Option<ShardId> {
        self.spec().route.shard(map)
    }

    /// Whether the request changes state.
    pub fn writes(&self) -> bool {
        !self.spec().is_harmless
    }
}

/// The reply to a [`ProfileRequest`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ProfileReply {
    /// Reply to `Users`.
    Users {
        /// The position of the shard's last profile change at the time of the read.
        position: u64,
        /// The users who exist, including those whose profile is empty.
        profiles: Vec<(UserId, UserProfile)>,
    },
    /// Reply to `SetUser`: the profile after the update.
    User(UserProfile),
    /// Reply to `Group`.
    Group {
        /// The position of the shard's last profile change at the time of the read.
        position: u64,
        /// The group's own heading.
        heading: DisplayInfo,
        /// The channels that exist and that the reader has access to.
        channels: Vec<(ChannelId, DisplayInfo)>,
    },
    /// Reply to `SetHeading`: the heading after the update.
    Heading(DisplayInfo),
    /// Reply to `Changes`.
    Changes(ChangedProfiles),
    /// Reply to `Settings` and `SetSettings`.
    Settings(AppSettings),
}

/// Consecutive changes from a shard's log, whose positions count from 1. They start later than requested if the log was truncated.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangedProfiles {
    /// The position of the shard's last change.
    pub through: u64,
    /// The [`user_hash`] or [`group_hash`](super::group_hash) of each change up to `through`. A channel's change has its group's mark.
    pub marks: Vec<u64>,
}
