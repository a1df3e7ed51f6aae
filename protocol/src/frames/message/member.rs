//! Frames for listing, looking up and searching a group's members.

use flatbuffers::WIPOffset;

use super::RequestId;
use super::codec::{Codec, Decoded, Element, OptionalText, Text, list, names, optional_list};
use super::fields::Fields;
use super::table::{Builder, optional_string};
use crate::frames::wire::v1;
use crate::model::MEMBER_ROLES_MAX;
use crate::model::ids::{ChannelId, GroupId, RoleId, UserId, UserNumber};
use crate::model::limits::{DISPLAY_NAME_BYTES_MAX, MEMBERS_CURSOR_BYTES_MAX, MEMBERS_MAX};

macro_rules! member {
    ($($listed:tt)*) => {
        list! { $($listed)*
            /// Client: a page of the members of a group or channel.
            ReadMembers = 68 request Members in either,
            /// Server: members with their roles, and the group's member count.
            Members = 69 response request,
            /// Client: the members among the named users.
            FindMembers = 70 request Members in group,
            /// Client: the members whose user name, or a word of whose display name, starts with a prefix.
            SearchMembers = 151 request MemberMatches in either,
            /// Server: those members.
            MemberMatches = 152 response request,
        }
    };
}

tables! {
    /// See [`Message::ReadMembers`](super::Message::ReadMembers).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct ReadMembers: Request<ReadMembersArgs> where check_limit {
        /// The request id.
        pub request: RequestId,
        /// The group's name.
        pub group: GroupId,
        /// Restricts the page to the members who can access this channel.
        pub channel: Option<ChannelId>,
        /// The `next` of the previous page; empty for the first.
        pub cursor: String = OptionalText(MEMBERS_CURSOR_BYTES_MAX),
        /// The page size, at most `MEMBERS_MAX`; 0 for that maximum.
        pub limit: u32,
    }

    /// See [`Message::FindMembers`](super::Message::FindMembers).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct FindMembers: Request<FindMembersArgs> {
        /// The request id.
        pub request: RequestId,
        /// The group's name.
        pub group: GroupId,
        /// At most `MEMBERS_MAX` users; none to read only the count.
        pub users: Vec<UserId> = names(MEMBERS_MAX),
    }

    /// See [`Message::Members`](super::Message::Members).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct Members: Response<MembersArgs> {
        /// The id of the request that this answers.
        pub request: RequestId,
        /// At most `MEMBERS_MAX` members. A page may be short, even empty, without being the last.
        pub members: Vec<Member> = list(MEMBERS_MAX),
        /// The opaque cursor of the next page; empty after the last.
        pub next: String = OptionalText(MEMBERS_CURSOR_BYTES_MAX),
        /// The number of members of the whole group.
        pub count: u64,
    }

    /// See [`Message::SearchMembers`](super::Message::SearchMembers).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct SearchMembers: Request<SearchMembersArgs> {
        /// The request id.
        pub request: RequestId,
        /// The group's name.
        pub group: GroupId,
        /// Restricts the search to the members who can access this channel.
        pub channel: Option<ChannelId>,
        /// The start of a user name, or of a word of a display name.
        pub prefix: String = Text(DISPLAY_NAME_BYTES_MAX),
        /// The most matches, at most `MEMBERS_MAX`; 0 for `NAME_MATCHES_DEFAULT`.
        pub limit: u32 where check_search_limit,
    }

    /// See [`Message::MemberMatches`](super::Message::MemberMatches).
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct MemberMatches: Response<MemberMatchesArgs> {
        /// The id of the request that this answers.
        pub request: RequestId,
        /// Sorted by the text that matched.
        pub members: Vec<MemberMatch> = optional_list(MEMBERS_MAX),
        /// Whether other members may match too.
        pub incomplete: bool,
    }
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

/// A member that a search has found.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberMatch {
    /// The member.
    pub member: Member,
    /// The display name; empty for none.
    pub display_name: String,
}

fn check_search_limit(fields: &Fields<'_>, t: &v1::SearchMembers<'_>) -> Decoded<()> {
    fields.at_most("limit", t.limit() as usize, MEMBERS_MAX)
}

fn check_limit(fields: &Fields<'_>, t: &v1::ReadMembers<'_>) -> Decoded<()> {
    fields.at_most("limit", t.limit() as usize, MEMBERS_MAX)
}

impl Element for Member {
    type Wire<'a> = v1::Member<'a>;

    fn read(fields: &Fields<'_>, _: &str, t: Self::Wire<'_>) -> Decoded<Self> {
        Ok(Self {
            user: fields.name("user", t.user())?,
            number: UserNumber(t.number()),
            roles: names(MEMBER_ROLES_MAX).read(fields, "roles", t.roles())?,
        })
    }

    fn build<'b>(&self, b: &mut Builder<'b>) -> WIPOffset<Self::Wire<'b>> {
        let roles = shared_roles(b, &self.roles);
        let args = v1::MemberArgs {
            user: Some(b.create_string(self.user.as_str())),
            number: self.number.0,
            roles: (!roles.is_empty()).then(|| b.create_vector(&roles)),
        };
        v1::Member::create(b, &args)
    }
}

impl Element for MemberMatch {
    type Wire<'a> = v1::MemberMatch<'a>;

    fn read(fields: &Fields<'_>, _: &str, t: Self::Wire<'_>) -> Decoded<Self> {
        Ok(Self {
            member: Member {
                user: fields.name("user", t.user())?,
                number: UserNumber(t.number()),
                roles: names(MEMBER_ROLES_MAX).read(fields, "roles", t.roles())?,
            },
            display_name: fields.text("display_name", t.display_name(), DISPLAY_NAME_BYTES_MAX)?,
        })
    }

    fn build<'b>(&self, b: &mut Builder<'b>) -> WIPOffset<Self::Wire<'b>> {
        let roles = shared_roles(b, &self.member.roles);
        let args = v1::MemberMatchArgs {
            user: Some(b.create_string(self.member.user.as_str())),
            number: self.member.number.0,
            display_name: optional_string(b, &self.display_name),
            roles: (!roles.is_empty()).then(|| b.create_vector(&roles)),
        };
        v1::MemberMatch::create(b, &args)
    }
}

/// Stores each role's name once. If it were repeated per member, a full page could exceed the frame limit.
fn shared_roles<'b>(b: &mut Builder<'b>, roles: &[RoleId]) -> Vec<WIPOffset<&'b str>> {
    let offsets = roles.iter().map(|role| b.create_shared_string(role.as_str()));
    offsets.collect()
}
