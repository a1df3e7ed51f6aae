//! Frames for listing and looking up a group's members.

use flatbuffers::WIPOffset;

use super::table::{Builder, Payload, Table, optional_string, strings};
use super::{DecodeError, RequestId};
use crate::frames::wire::v1;
use crate::model::MEMBER_ROLES_MAX;
use crate::model::ids::{ChannelId, GroupId, RoleId, UserId, UserNumber};
use crate::model::limits::{MEMBERS_CURSOR_BYTES_MAX, MEMBERS_MAX};

macro_rules! member {
    ($($listed:tt)*) => {
        list! { $($listed)*
            /// Client: a page of the members of a group or channel.
            ReadMembers = 68 asks Members of either,
            /// Server: members with their roles, and the group's member count.
            Members = 69 answers request,
            /// Client: the members among the named users.
            FindMembers = 70 asks Members of group,
        }
    };
}

/// See [`Message::ReadMembers`](super::Message::ReadMembers).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadMembers {
    /// The request id.
    pub request: RequestId,
    /// The group.
    pub group: GroupId,
    /// Restricts the page to the members who can access this channel.
    pub channel: Option<ChannelId>,
    /// The `next` of the previous page; empty for the first.
    pub cursor: String,
    /// The page size, at most `MEMBERS_MAX`; 0 for that maximum.
    pub limit: u32,
}

/// See [`Message::FindMembers`](super::Message::FindMembers).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FindMembers {
    /// The request id.
    pub request: RequestId,
    /// The group.
    pub group: GroupId,
    /// At most `MEMBERS_MAX` users; none to read only the count.
    pub users: Vec<UserId>,
}

/// A member of a group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// The user's name.
    pub user: UserId,
    /// The user's numeric id.
    pub number: UserNumber,
    /// The member's roles in the group.
    pub roles: Vec<RoleId>,
}

/// See [`Message::Members`](super::Message::Members).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Members {
    /// The request it answers.
    pub request: RequestId,
    /// At most `MEMBERS_MAX` members. A page may be short, even empty, without being the last.
    pub members: Vec<Member>,
    /// The opaque cursor of the next page; empty after the last.
    pub next: String,
    /// The number of members of the whole group.
    pub count: u64,
}

impl Table for ReadMembers {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::ReadMembers<'_>>()?;
        let fields = payload.request(t.request())?;
        fields.at_most("limit", t.limit() as usize, MEMBERS_MAX)?;
        Ok(Self {
            request: t.request(),
            group: fields.name("group", t.group(), GroupId::new)?,
            channel: fields.optional_channel("channel", t.channel())?,
            cursor: fields.text("cursor", t.cursor(), MEMBERS_CURSOR_BYTES_MAX)?,
            limit: t.limit(),
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let args = v1::ReadMembersArgs {
            request: self.request,
            group: Some(b.create_string(self.group.as_str())),
            channel: optional_string(b, self.channel.as_ref().map_or("", ChannelId::as_str)),
            cursor: optional_string(b, &self.cursor),
            limit: self.limit,
        };
        let table = v1::ReadMembers::create(b, &args);
        b.finish_minimal(table);
    }
}

impl Table for FindMembers {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::FindMembers<'_>>()?;
        let fields = payload.request(t.request())?;
        Ok(Self {
            request: t.request(),
            group: fields.name("group", t.group(), GroupId::new)?,
            users: fields.names("users", t.users(), MEMBERS_MAX, UserId::new)?,
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let args = v1::FindMembersArgs {
            request: self.request,
            group: Some(b.create_string(self.group.as_str())),
            users: strings(b, self.users.iter().map(UserId::as_str)),
        };
        let table = v1::FindMembers::create(b, &args);
        b.finish_minimal(table);
    }
}

impl Table for Members {
    fn read(payload: &Payload<'_>) -> Result<Self, DecodeError> {
        let t = payload.table::<v1::Members<'_>>()?;
        let fields = payload.fields(t.request());
        fields.at_most("members", t.members().map_or(0, |all| all.len()), MEMBERS_MAX)?;
        let mut members = Vec::new();
        for member in t.members().iter().flatten() {
            members.push(Member {
                user: fields.name("user", member.user(), UserId::new)?,
                number: UserNumber(member.number()),
                roles: fields.names("roles", member.roles(), MEMBER_ROLES_MAX, RoleId::new)?,
            });
        }
        Ok(Self {
            request: t.request(),
            members,
            next: fields.text("next", t.next(), MEMBERS_CURSOR_BYTES_MAX)?,
            count: t.count(),
        })
    }

    fn build(&self, b: &mut Builder<'_>) {
        let members: Vec<_> = self.members.iter().map(|member| build(b, member)).collect();
        let args = v1::MembersArgs {
            request: self.request,
            members: Some(b.create_vector(&members)),
            next: optional_string(b, &self.next),
            count: self.count,
        };
        let table = v1::Members::create(b, &args);
        b.finish_minimal(table);
    }
}

fn build<'a>(b: &mut Builder<'a>, member: &Member) -> WIPOffset<v1::Member<'a>> {
    // Each role's name is stored once. Repeated, the most roles of a full page would exceed the frame limit.
    let roles = member
        .roles
        .iter()
        .map(|role| b.create_shared_string(role.as_str()));
    let roles: Vec<_> = roles.collect();
    let args = v1::MemberArgs {
        user: Some(b.create_string(member.user.as_str())),
        number: member.number.0,
        roles: (!roles.is_empty()).then(|| b.create_vector(&roles)),
    };
    v1::Member::create(b, &args)
}
