//! The lines of a history file, which `docs/history-format.md` specifies.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use throng_protocol::ids::{ChannelId, GroupId, RoleId, UserGroupId, UserId};

use super::settings::Settings;

/// The history file within a directory.
pub const FILE_NAME: &str = "history.jsonl";

/// The usual size of a message's JSON without its text.
const FIELDS_BYTES: usize = 256;

#[derive(Debug, Clone, Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum Line {
    Source(Source),
    User(User),
    Group(Group),
    Role(Role),
    Member(Member),
    UserGroup(UserGroup),
    Ban(Ban),
    Channel(Channel),
    Access(Access),
    Direct(Direct),
    Complete(Complete),
    Settings(Settings),
    Message(Box<Message>),
}

impl Line {
    /// The users that it makes part of the app, which a mention does not.
    pub fn users(&mut self) -> Vec<&mut UserId> {
        match self {
            Self::User(User { user, .. })
            | Self::Member(Member { user, .. })
            | Self::Ban(Ban { user, .. }) => vec![user],
            Self::Group(group) => group.creator.iter_mut().collect(),
            Self::UserGroup(UserGroup { users, .. }) | Self::Access(Access { users, .. }) => {
                users.iter_mut().collect()
            }
            Self::Direct(direct) => direct.users.iter_mut().collect(),
            Self::Complete(Complete { direct, .. }) | Self::Settings(Settings { direct, .. }) => {
                direct.iter_mut().flatten().collect()
            }
            Self::Message(message) => {
                let mut users = Vec::from_iter(&mut message.sender);
                users.extend(message.direct.iter_mut().flatten().chain(&mut message.targets));
                users.extend(message.reactions.iter_mut().flat_map(|total| &mut total.users));
                users
            }
            Self::Source(_) | Self::Role(_) | Self::Channel(_) => Vec::new(),
        }
    }
}

/// Declares objects that refuse unknown fields by name.
macro_rules! objects {
    ($($name:ident { $($(#[$attribute:meta])* $field:ident: $kind:ty),* $(,)? })*) => {$(
        #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
        #[serde(deny_unknown_fields)]
        pub struct $name {
            $($(#[$attribute])* pub $field: $kind),*
        }
    )*};
}

objects! {
    Source { source: String, id: Option<String>, exported_ms: Option<u64> }
    User { user: UserId, id: Option<String>, display_name: Option<String>, avatar_url: Option<String>, data: Option<String> }
    Group {
        group: GroupId, creator: Option<UserId>, members_max: Option<u64>, title: Option<String>,
        topic: Option<String>, join: Option<Join>, invitations: Option<bool>, default_channel: Option<ChannelId>,
    }
    Role { group: GroupId, role: RoleId, #[serde(default)] permissions: Vec<String> }
    Member { group: GroupId, user: UserId, #[serde(default)] roles: Vec<RoleId> }
    UserGroup { group: GroupId, user_group: UserGroupId, #[serde(default)] users: Vec<UserId> }
    Ban { group: GroupId, user: UserId, until_ms: Option<u64> }
    Channel {
        group: GroupId, channel: ChannelId, title: Option<String>, topic: Option<String>,
        #[serde(default)] private: bool,
        #[serde(default)] roles: Vec<RoleId>,
        #[serde(default)] user_groups: Vec<UserGroupId>,
        #[serde(default)] archived: bool,
    }
    Access { group: GroupId, channel: ChannelId, #[serde(default)] users: Vec<UserId> }
    Direct { users: [UserId; 2] }
    Complete {
        group: Option<GroupId>, channel: Option<ChannelId>, direct: Option<[UserId; 2]>, list: String,
        from_ms: Option<u64>, until_ms: Option<u64>,
    }
    Quote { #[serde(skip_serializing_if = "is_default")] channel: Option<ChannelId>, id: String }
    Reaction { reaction: String, count: u64, #[serde(default, skip_serializing_if = "is_default")] users: Vec<UserId> }
    File {
        path: String,
        #[serde(skip_serializing_if = "is_default")] name: Option<String>,
        #[serde(skip_serializing_if = "is_default")] media_type: Option<String>,
        #[serde(skip_serializing_if = "is_default")] width: Option<u32>,
        #[serde(skip_serializing_if = "is_default")] height: Option<u32>,
        #[serde(skip_serializing_if = "is_default")] duration_ms: Option<u64>,
        #[serde(skip_serializing_if = "is_default")] thumbnail: Option<Thumbnail>,
    }
    Thumbnail { path: String, #[serde(skip_serializing_if = "is_default")] media_type: Option<String> }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Join {
    Open,
    Closed,
}

/// Declares objects whose fields are all optional. Their JSON omits the unset ones, as [`compact`] does.
macro_rules! sparse_objects {
    ($($name:ident { $($field:ident: $kind:ty),* $(,)? })*) => {$(
        #[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
        #[serde(deny_unknown_fields, default)]
        pub struct $name {
            $(#[serde(skip_serializing_if = "is_default")] pub $field: $kind),*
        }
    )*};
}

sparse_objects! {
    Message {
        group: Option<GroupId>, channel: Option<ChannelId>, direct: Option<[UserId; 2]>, id: String,
        at_ms: Option<u64>, at: Option<String>, sender: Option<UserId>, text: Option<String>, body: Option<String>,
        content_type: Option<String>, mentions: Mentions, targets: Vec<UserId>, expansion: BTreeMap<String, String>,
        quote: Option<Quote>, thread: Option<String>, also_in_channel: bool, edited_ms: Option<u64>,
        pinned_ms: Option<u64>, reactions: Vec<Reaction>, hole: Option<Hole>, files: Vec<File>,
    }
    Mentions { all: bool, users: Vec<UserId>, roles: Vec<RoleId>, user_groups: Vec<UserGroupId> }
}

impl Message {
    /// The group and channel of a valid message, or the two users of its direct chat.
    pub fn channel_key(&self) -> (&str, &str) {
        match (&self.group, &self.channel, &self.direct) {
            (Some(group), Some(channel), _) => (group.as_str(), channel.as_str()),
            (_, _, Some([first, second])) => (first.as_str(), second.as_str()),
            _ => ("", ""),
        }
    }

    /// The number of reactors that it names.
    pub fn reactors(&self) -> usize {
        self.reactions.iter().map(|total| total.users.len()).sum()
    }

    /// The JSON of its line, without `type`.
    pub fn to_json(&self) -> String {
        let mut json = Vec::with_capacity(FIELDS_BYTES + self.text.as_ref().map_or(0, String::len));
        serde_json::to_writer(&mut json, self).expect("all keys are strings");
        String::from_utf8(json).expect("JSON is UTF-8")
    }

    /// Parses a staged message, which [`Self::to_json`] has written.
    pub fn from_json(json: &str) -> Self {
        serde_json::from_str(json).expect("the stage holds valid messages")
    }
}

pub fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Hole {
    Recalled,
    Deleted,
}

/// The JSON of a value, without the fields that are null, false, or an empty list or object.
pub fn compact(value: &impl Serialize) -> Value {
    /// Returns whether anything is left.
    fn prune(value: &mut Value) -> bool {
        match value {
            Value::Null | Value::Bool(false) => false,
            Value::Array(items) => {
                items.retain_mut(prune);
                !items.is_empty()
            }
            Value::Object(fields) => {
                fields.retain(|_, field| prune(field));
                !fields.is_empty()
            }
            _ => true,
        }
    }
    let mut value = serde_json::to_value(value).expect("all keys are strings");
    prune(&mut value);
    value
}
