//! Frames for the profiles of users, groups and channels.
//!
//! Writes are validated by [`crate::profile`]. In responses only lengths are checked, so that a later release can relax a rule.

use super::fields::Fields;
use super::table::{Builder, Payload, Table, optional_string, strings};
use super::{DecodeError, RequestId};
use crate::frames::wire::v1;
use crate::model::ids::{ChannelId, GroupId, UserId};
use crate::model::limits::{CHANNEL_PROFILES_MAX, PROFILES_CHANGED_MAX, PROFILES_MAX};
use crate::model::profile::{Field, FieldError};

macro_rules! profile {
    ($($listed:tt)*) => {
        list! { $($listed)*
            /// Client: the profiles of named users.
            ReadProfiles = 71 asks Profiles of nothing,
            /// Server: the profiles that exist.
            Profiles = 72 answers request,
            /// Client: changes the user's own profile.
            SetProfile = 73 asks Done of nothing,
            /// Client: the titles and topics of a group and of named channels.
            ReadGroupProfile = 74 asks GroupProfile of group,
            /// Server: the titles and topics.
            GroupProfile = 75 answers request,
            /// Client: changes the title or topic of a group or channel.
            SetGroupProfile = 76 asks Done of either,
            /// Server: watched profiles have changed.
            ProfilesChanged = 77,
        }
    };
}

/// See [`Message::ReadProfiles`](super::Message::ReadProfiles).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadProfiles {
    /// The request id.
    pub request: RequestId,
    /// 1 to `PROFILES_MAX` users.
    pub users: Vec<UserId>,
    /// Whether to arm a one-shot watch for each of them.
    pub watch: bool,
}

/// A user's profile. Unset fields are empty.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Profile {
    /// The user's name.
    pub user: UserId,
    /// The name to display.
    pub display_name: String,
    /// The URL of the user's avatar.
    pub avatar_url: String,
    /// Application-defined data.
    pub data: String,
}

/// See [`Message::Profiles`](super::Message::Profiles).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Profiles {
    /// The request it answers.
    pub request: RequestId,
    /// Omits users who are unknown, erased or without a profile.
    pub profiles: Vec<Profile>,
}

/// See [`Message::SetProfile`](super::Message::SetProfile). `None` keeps a field, and an empty value clears it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetProfile {
    /// The request id.
    pub request: RequestId,
    /// The new display name.
    pub display_name: Option<String>,
    /// The new avatar URL.
    pub avatar_url: Option<String>,
    /// The new application-defined data.
    pub data: Option<String>,
}

/// See [`Message::ReadGroupProfile`](super::Message::ReadGroupProfile).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadGroupProfile {
    /// The request id.
    pub request: RequestId,
    /// The group.
    pub group: GroupId,
    /// At most `CHANNEL_PROFILES_MAX` of its channels.
    pub channels: Vec<ChannelId>,
    /// Whether to arm a one-shot watch for the group and all its channels.
    pub watch: bool,
}

/// A channel's profile. Unset fields are empty.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChannelProfile {
    /// The channel's name.
    pub channel: ChannelId,
    /// The channel's title.
    pub title: String,
    /// The channel's topic.
    pub topic: String,
}

/// See [`Message::GroupProfile`](super::Message::GroupProfile).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupProfile {
    /// The request it answers.
    pub request: RequestId,
    /// The group's title; empty if unset.
    pub title: String,
    /// The group's topic; empty if unset.
    pub topic: String,
    /// Omits channels that are unknown or inaccessible.
    pub channels: Vec<ChannelProfile>,
}

/// See [`Message::SetGroupProfile`](super::Message::SetGroupProfile). `None` keeps a field, and an empty value clears it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetGroupProfile {
    /// The request id.
    pub request: RequestId,
    /// The group.
    pub group: GroupId,
    /// The channel to change; `None` for the group itself.
    pub channel: Option<ChannelId>,
    /// The new title.
    pub title: Option<String>,
    /// The new topic.
    pub topic: Option<String>,
}

/// See [`Message::ProfilesChanged`](super::Message::ProfilesChanged). The watches that it names are disarmed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ProfilesChanged {
    /// At most `PROFILES_CHANGED_MAX` users.
    pub users: Vec<UserId>,
    /// At most `PROFILES_CHANGED_MAX` groups.
    pub groups: Vec<GroupId>,
    /// Whether any watched profile may have changed.
    pub all: bool,
}

impl SetProfile {
    /// Validates the given fields.
    pub fn check(&self) -> Result<(), FieldError> {
        check(Field::DisplayName, self.display_name.as_deref())?;
        check(Field::AvatarUrl, self.avatar_url.as_deref())?;
        check(Field::Data, self.data.as_deref())
    }
}

impl SetGroupProfile {
    /// Validates the given fields.
    pub fn check(&self) -> Result<(), FieldError> {
        check(Field::Title, self.title.as_deref())?;
        check(Field::Topic, self.topic.as_deref())
    }
}

fn check(field: Field, value: Option<&str>) -> Result<(), FieldError> {
    field.check(value.unwrap_or_default())
}

/// The field mask of a write: bit `n` is set if value `n` is given.
fn mask(values: &[&Option<String>]) -> u8 {
    let bits = values.iter().rev().map(|value| u8::from(value.is_some()));
    bits.fold(0, |mask, bit| mask << 1 | bit)
}

impl Fields<'_> {
    /// The values that a field mask selects. An unknown bit is refused, because ignoring it would lose a write.
    fn masked<const N: usize>(
        &self,
        mask: u8,
        values: [Option<&str>; N],
    ) -> Result<[Option<String>; N], DecodeError> {
        if mask >> N != 0 {
            return Err(self.error("fields", format!("{mask} selects an unknown field")));
        }
        Ok(std::array::from_fn(|bit| {
            (mask >> bit & 1 == 1).then(|| values[bit].unwrap_or_default().to_owned())
        }))
    }

    fn invalid(&self, error: FieldError) -> DecodeError {
        self.error(error.field.name(), error.problem.to_string())
    }

    pub(super) fn profile_field(&self, field: Field, value: Option<&str>) -> Result<String, DecodeError> {
        self.text(field.name(), value, field.bytes_max())
    }
}

impl Table for ReadProfiles {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::ReadProfiles<'_>>()?;
        let fields = payload.request(t.request())?;
        let users = fields.names("users", t.users(), PROFILES_MAX, UserId::new)?;
        if users.is_empty() {
            return Err(fields.error("users", "must name at least one user"));
        }
        Ok(Self {
            request: t.request(),
            users,
            watch: t.watch(),
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let args = v1::ReadProfilesArgs {
            request: self.request,
            users: strings(b, self.users.iter().map(UserId::as_str)),
            watch: self.watch,
        };
        let table = v1::ReadProfiles::create(b, &args);
        b.finish_minimal(table);
    }
}

impl Table for Profiles {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::Profiles<'_>>()?;
        let fields = payload.fields(t.request());
        fields.at_most("profiles", t.profiles().map_or(0, |all| all.len()), PROFILES_MAX)?;
        let mut profiles = Vec::new();
        for profile in t.profiles().iter().flatten() {
            profiles.push(Profile {
                user: fields.name("user", profile.user(), UserId::new)?,
                display_name: fields.profile_field(Field::DisplayName, profile.display_name())?,
                avatar_url: fields.profile_field(Field::AvatarUrl, profile.avatar_url())?,
                data: fields.profile_field(Field::Data, profile.data())?,
            });
        }
        let request = t.request();
        Ok(Self { request, profiles })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let profiles = self.profiles.iter().map(|profile| {
            let args = v1::ProfileArgs {
                user: Some(b.create_string(profile.user.as_str())),
                display_name: optional_string(b, &profile.display_name),
                avatar_url: optional_string(b, &profile.avatar_url),
                data: optional_string(b, &profile.data),
            };
            v1::Profile::create(b, &args)
        });
        let profiles: Vec<_> = profiles.collect();
        let args = v1::ProfilesArgs {
            request: self.request,
            profiles: Some(b.create_vector(&profiles)),
        };
        let table = v1::Profiles::create(b, &args);
        b.finish_minimal(table);
    }
}

impl Table for SetProfile {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::SetProfile<'_>>()?;
        let fields = payload.request(t.request())?;
        let values = [t.display_name(), t.avatar_url(), t.data()];
        let [display_name, avatar_url, data] = fields.masked(t.fields(), values)?;
        let set = Self {
            request: t.request(),
            display_name,
            avatar_url,
            data,
        };
        set.check().map_err(|error| fields.invalid(error))?;
        Ok(set)
    }

    fn build(&self, b: &mut Builder<'_>) {
        let args = v1::SetProfileArgs {
            request: self.request,
            fields: mask(&[&self.display_name, &self.avatar_url, &self.data]),
            display_name: optional_string(b, self.display_name.as_deref().unwrap_or_default()),
            avatar_url: optional_string(b, self.avatar_url.as_deref().unwrap_or_default()),
            data: optional_string(b, self.data.as_deref().unwrap_or_default()),
        };
        let table = v1::SetProfile::create(b, &args);
        b.finish_minimal(table);
    }
}

impl Table for ReadGroupProfile {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::ReadGroupProfile<'_>>()?;
        let fields = payload.request(t.request())?;
        Ok(Self {
            request: t.request(),
            group: fields.name("group", t.group(), GroupId::new)?,
            channels: fields.names("channels", t.channels(), CHANNEL_PROFILES_MAX, ChannelId::new)?,
            watch: t.watch(),
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let args = v1::ReadGroupProfileArgs {
            request: self.request,
            group: Some(b.create_string(self.group.as_str())),
            channels: strings(b, self.channels.iter().map(ChannelId::as_str)),
            watch: self.watch,
        };
        let table = v1::ReadGroupProfile::create(b, &args);
        b.finish_minimal(table);
    }
}

impl Table for GroupProfile {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::GroupProfile<'_>>()?;
        let fields = payload.fields(t.request());
        let count = t.channels().map_or(0, |all| all.len());
        fields.at_most("channels", count, CHANNEL_PROFILES_MAX)?;
        let mut channels = Vec::new();
        for profile in t.channels().iter().flatten() {
            channels.push(ChannelProfile {
                channel: fields.name("channel", profile.channel(), ChannelId::new)?,
                title: fields.profile_field(Field::Title, profile.title())?,
                topic: fields.profile_field(Field::Topic, profile.topic())?,
            });
        }
        Ok(Self {
            request: t.request(),
            title: fields.profile_field(Field::Title, t.title())?,
            topic: fields.profile_field(Field::Topic, t.topic())?,
            channels,
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let channels = self.channels.iter().map(|profile| {
            let args = v1::ChannelProfileArgs {
                channel: Some(b.create_string(profile.channel.as_str())),
                title: optional_string(b, &profile.title),
                topic: optional_string(b, &profile.topic),
            };
            v1::ChannelProfile::create(b, &args)
        });
        let channels: Vec<_> = channels.collect();
        let args = v1::GroupProfileArgs {
            request: self.request,
            title: optional_string(b, &self.title),
            topic: optional_string(b, &self.topic),
            channels: Some(b.create_vector(&channels)),
        };
        let table = v1::GroupProfile::create(b, &args);
        b.finish_minimal(table);
    }
}

impl Table for SetGroupProfile {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::SetGroupProfile<'_>>()?;
        let fields = payload.request(t.request())?;
        let [title, topic] = fields.masked(t.fields(), [t.title(), t.topic()])?;
        let set = Self {
            request: t.request(),
            group: fields.name("group", t.group(), GroupId::new)?,
            channel: fields.optional_channel("channel", t.channel())?,
            title,
            topic,
        };
        set.check().map_err(|error| fields.invalid(error))?;
        Ok(set)
    }

    fn build(&self, b: &mut Builder<'_>) {
        let args = v1::SetGroupProfileArgs {
            request: self.request,
            group: Some(b.create_string(self.group.as_str())),
            channel: optional_string(b, self.channel.as_ref().map_or("", ChannelId::as_str)),
            fields: mask(&[&self.title, &self.topic]),
            title: optional_string(b, self.title.as_deref().unwrap_or_default()),
            topic: optional_string(b, self.topic.as_deref().unwrap_or_default()),
        };
        let table = v1::SetGroupProfile::create(b, &args);
        b.finish_minimal(table);
    }
}

impl Table for ProfilesChanged {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::ProfilesChanged<'_>>()?;
        let fields = payload.fields(0);
        Ok(Self {
            users: fields.names("users", t.users(), PROFILES_CHANGED_MAX, UserId::new)?,
            groups: fields.names("groups", t.groups(), PROFILES_CHANGED_MAX, GroupId::new)?,
            all: t.all(),
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let args = v1::ProfilesChangedArgs {
            users: strings(b, self.users.iter().map(UserId::as_str)),
            groups: strings(b, self.groups.iter().map(GroupId::as_str)),
            all: self.all,
        };
        let table = v1::ProfilesChanged::create(b, &args);
        b.finish_minimal(table);
    }
}
