//! Frames for permissions: kick and mute, the end of a subscription, and the user's current rights.

use super::fields::position;
use super::table::{Builder, Payload, Table, strings};
use super::{DecodeError, RequestId};
use crate::frames::wire::v1;
use crate::model::code::Code;
use crate::model::ids::{ChannelId, ChannelNumber, GroupId, Position, RoleId, UserId};
use crate::model::limits::{NAME_BYTES_MAX, TEXT_BYTES_MAX};
use crate::model::{MEMBER_ROLES_MAX, PENDING_CHANNELS_MAX};

macro_rules! rights {
    ($($listed:tt)*) => {
        list! { $($listed)*
            /// Client: end a membership.
            Kick = 25 asks Fenced of group,
            /// Client: take the right to send away for a while.
            Mute = 26 asks Fenced of group,
            /// Server: a right has been taken, and where it may still hold.
            Fenced = 27 answers request,
            /// Server: a subscription is over.
            Ended = 28,
            /// Client: what the user may do in a group.
            ReadRights = 48 asks Rights of group,
            /// Server: what the user may do.
            Rights = 49 answers request,
        }
    };
}

/// Most permissions that [`Rights`] names: as many as there are numbers for.
const PERMISSIONS_MAX: usize = 32;

/// See [`Message::Kick`](super::Message::Kick).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Kick {
    /// Answered with it.
    pub request: RequestId,
    /// The group.
    pub group: GroupId,
    /// Whose membership ends.
    pub user: UserId,
}

/// See [`Message::Mute`](super::Message::Mute).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mute {
    /// Answered with it.
    pub request: RequestId,
    /// The group.
    pub group: GroupId,
    /// Who may not send.
    pub user: UserId,
    /// Until when, server time, Unix milliseconds; 0 gives the right back.
    pub until_ms: u64,
}

/// See [`Message::Fenced`](super::Message::Fenced).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fenced {
    /// The kick or mute it answers.
    pub request: RequestId,
    /// The version of the group that the change made.
    pub version: u64,
    /// Channels in which it does not hold yet; empty when it holds everywhere.
    pub pending: Vec<ChannelId>,
    /// Further such channels that are not named.
    pub more: u32,
}

/// See [`Message::Ended`](super::Message::Ended).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ended {
    /// The subscribe or resume that began the subscription, so that a late end is not taken for that of a later one.
    pub request: RequestId,
    /// The channel.
    pub channel: ChannelNumber,
    /// No entry after it comes; entries up to it may still be on their way on another stream.
    pub position: Position,
    /// Why: a code's number, as in an error.
    pub code: u16,
    /// Why, for people.
    pub message: String,
}

impl Ended {
    /// The code, if this build knows it.
    pub fn known_code(&self) -> Option<Code> {
        Code::from_number(self.code)
    }
}

/// See [`Message::ReadRights`](super::Message::ReadRights).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadRights {
    /// Answered with it.
    pub request: RequestId,
    /// The group.
    pub group: GroupId,
}

/// See [`Message::Rights`](super::Message::Rights).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rights {
    /// The request it answers.
    pub request: RequestId,
    /// What the user may do, by the names of the Server API.
    pub permissions: Vec<String>,
    /// The user's roles.
    pub roles: Vec<RoleId>,
    /// Until when the user may not write, server time, Unix milliseconds; 0 for a user who is not muted.
    pub muted_until_ms: u64,
}

impl Table for Kick {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::Kick<'_>>()?;
        let fields = payload.request(t.request())?;
        Ok(Self {
            request: t.request(),
            group: fields.name("group", t.group(), GroupId::new)?,
            user: fields.name("user", t.user(), UserId::new)?,
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let group = Some(b.create_string(self.group.as_str()));
        let user = Some(b.create_string(self.user.as_str()));
        let request = self.request;
        let table = v1::Kick::create(b, &v1::KickArgs { request, group, user });
        b.finish_minimal(table);
    }
}

impl Table for Mute {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::Mute<'_>>()?;
        let fields = payload.request(t.request())?;
        Ok(Self {
            request: t.request(),
            group: fields.name("group", t.group(), GroupId::new)?,
            user: fields.name("user", t.user(), UserId::new)?,
            until_ms: t.until_ms(),
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let group = Some(b.create_string(self.group.as_str()));
        let user = Some(b.create_string(self.user.as_str()));
        let args = v1::MuteArgs {
            request: self.request,
            group,
            user,
            until_ms: self.until_ms,
        };
        let table = v1::Mute::create(b, &args);
        b.finish_minimal(table);
    }
}

impl Table for Fenced {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::Fenced<'_>>()?;
        let fields = payload.fields(t.request());
        let count = t.pending().map_or(0, |pending| pending.len());
        if count > PENDING_CHANNELS_MAX {
            let reason = format!("{count} channels are over the limit of {PENDING_CHANNELS_MAX}");
            return Err(fields.error("pending", reason));
        }
        let mut pending = Vec::with_capacity(count);
        for channel in t.pending().iter().flatten() {
            pending.push(fields.name("pending", Some(channel), ChannelId::new)?);
        }
        Ok(Self {
            request: t.request(),
            version: t.version(),
            pending,
            more: t.more(),
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let pending: Vec<_> = self
            .pending
            .iter()
            .map(|name| b.create_string(name.as_str()))
            .collect();
        let pending = Some(b.create_vector(&pending));
        let args = v1::FencedArgs {
            request: self.request,
            version: self.version,
            pending,
            more: self.more,
        };
        let table = v1::Fenced::create(b, &args);
        b.finish_minimal(table);
    }
}

impl Table for Ended {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let _fields = payload.fields(0);
        let t = payload.table::<v1::Ended<'_>>()?;
        Ok(Self {
            request: t.request(),
            channel: ChannelNumber(t.channel()),
            position: position(t.epoch(), t.seq()),
            code: t.code(),
            message: payload.fields(0).text("message", t.message(), TEXT_BYTES_MAX)?,
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let message = Some(b.create_string(&self.message));
        let args = v1::EndedArgs {
            request: self.request,
            channel: self.channel.0,
            epoch: self.position.epoch.0,
            seq: self.position.seq.0,
            code: self.code,
            message,
        };
        let table = v1::Ended::create(b, &args);
        b.finish_minimal(table);
    }
}

names_a_group! {
    ReadRights ReadRightsArgs,
}

impl Table for Rights {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::Rights<'_>>()?;
        let fields = payload.fields(t.request());
        let count = t.permissions().map_or(0, |permissions| permissions.len());
        if count > PERMISSIONS_MAX {
            let reason = format!("{count} permissions are over the limit of {PERMISSIONS_MAX}");
            return Err(fields.error("permissions", reason));
        }
        let mut permissions = Vec::with_capacity(count);
        for permission in t.permissions().iter().flatten() {
            permissions.push(fields.text("permissions", Some(permission), NAME_BYTES_MAX)?);
        }
        Ok(Self {
            request: t.request(),
            permissions,
            roles: fields.names("roles", t.roles(), MEMBER_ROLES_MAX, RoleId::new)?,
            muted_until_ms: t.muted_until_ms(),
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let permissions = strings(b, self.permissions.iter().map(String::as_str));
        let roles = strings(b, self.roles.iter().map(RoleId::as_str));
        let args = v1::RightsArgs {
            request: self.request,
            permissions,
            roles,
            muted_until_ms: self.muted_until_ms,
        };
        let table = v1::Rights::create(b, &args);
        b.finish_minimal(table);
    }
}
