//! Listing, counting, looking up and searching the members of a group.

use throng_protocol::ids::{ChannelId, GroupId, RoleId, UserId, UserNumber};
use throng_protocol::limits::MEMBERS_MAX;
use throng_protocol::message::{self, FindMembers, ReadMembers, SearchMembers, UNSENT};

use crate::client::Client;
use crate::error::RequestError;

/// A member of a group.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Member {
    /// The user's name.
    pub user: UserId,
    /// The user's numeric id.
    pub number: UserNumber,
    /// The member's roles in the group.
    pub roles: Vec<RoleId>,
}

/// A page of members. It may be short, even empty, without being the last.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct MemberPage {
    /// The members on this page.
    pub members: Vec<Member>,
    /// The cursor of the next page, for the same group and channel; `None` after the last.
    pub next: Option<String>,
    /// The number of members of the whole group.
    pub count: u64,
}

/// Selects a page of members. The default is the first 100 of the whole group.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct MemberQuery {
    /// See [`Self::channel()`].
    pub channel: Option<ChannelId>,
    /// See [`Self::cursor()`].
    pub cursor: Option<String>,
    /// See [`Self::limit()`].
    pub limit: Option<u32>,
}

impl MemberQuery {
    /// Lists only the members who can access this channel.
    #[must_use]
    pub fn channel(mut self, channel: ChannelId) -> Self {
        self.channel = Some(channel);
        self
    }

    /// Continues with the [`MemberPage::next`] of the previous page.
    #[must_use]
    pub fn cursor(mut self, cursor: impl Into<String>) -> Self {
        self.cursor = Some(cursor.into());
        self
    }

    /// Sets the page size, at most 100.
    #[must_use]
    pub fn limit(mut self, limit: u32) -> Self {
        self.limit = Some(limit);
        self
    }
}

/// A search for members. The default finds up to 20 in the whole group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberSearch {
    prefix: String,
    channel: Option<ChannelId>,
    limit: u32,
}

impl MemberSearch {
    /// Finds the members whose user name, or a word of whose display name, starts with `prefix`. Case and accents do
    /// not matter.
    pub fn new(prefix: impl Into<String>) -> Self {
        Self {
            prefix: prefix.into(),
            channel: None,
            limit: 0,
        }
    }

    /// Finds only the members who can access this channel.
    #[must_use]
    pub fn channel(mut self, channel: ChannelId) -> Self {
        self.channel = Some(channel);
        self
    }

    /// Sets the most matches, at most 100.
    #[must_use]
    pub fn limit(mut self, limit: u32) -> Self {
        self.limit = limit;
        self
    }
}

/// A member that a search has found.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct MemberMatch {
    /// The user's name.
    pub user: UserId,
    /// The user's numeric id.
    pub number: UserNumber,
    /// The display name; empty for none.
    pub display_name: String,
    /// The member's roles in the group.
    pub roles: Vec<RoleId>,
}

/// The result of [`Client::search_members`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct MemberMatches {
    /// The members, sorted by the text that matched.
    pub members: Vec<MemberMatch>,
    /// Whether other members may match too. A longer prefix finds them.
    pub incomplete: bool,
}

impl Client {
    /// Searches a group's members by name, as for the completion of a mention. Requires the permission `list_members`.
    pub async fn search_members(
        &self,
        group: &GroupId,
        search: MemberSearch,
    ) -> Result<MemberMatches, RequestError> {
        let search = SearchMembers {
            request: UNSENT,
            group: group.clone(),
            channel: search.channel,
            prefix: search.prefix,
            limit: search.limit,
        };
        let response = self.call(search).await?;
        let members = response.members.into_iter().map(|found| MemberMatch {
            user: found.member.user,
            number: found.member.number,
            display_name: found.display_name,
            roles: found.member.roles,
        });
        Ok(MemberMatches {
            members: members.collect(),
            incomplete: response.incomplete,
        })
    }

    /// Reads a page of a group's members. Requires the permission `list_members`.
    pub async fn members(&self, group: &GroupId, query: MemberQuery) -> Result<MemberPage, RequestError> {
        let read = ReadMembers {
            request: UNSENT,
            group: group.clone(),
            channel: query.channel,
            cursor: query.cursor.unwrap_or_default(),
            limit: query.limit.unwrap_or(0),
        };
        let page = self.call(read).await?;
        Ok(MemberPage {
            members: page.members.into_iter().map(member).collect(),
            next: Some(page.next).filter(|next| !next.is_empty()),
            count: page.count,
        })
    }

    /// Counts a group's members. Requires the permission `list_members`.
    pub async fn member_count(&self, group: &GroupId) -> Result<u64, RequestError> {
        Ok(self.call(find(group, &[])).await?.count)
    }

    /// Returns those of the users who are members, with their roles, in one request per 100 users. Requires the
    /// permission `list_members`.
    pub async fn find_members(&self, group: &GroupId, users: &[UserId]) -> Result<Vec<Member>, RequestError> {
        let mut members = Vec::new();
        for users in users.chunks(MEMBERS_MAX) {
            let response = self.call(find(group, users)).await?;
            members.extend(response.members.into_iter().map(member));
        }
        Ok(members)
    }
}

fn find(group: &GroupId, users: &[UserId]) -> FindMembers {
    FindMembers {
        request: UNSENT,
        group: group.clone(),
        users: users.to_vec(),
    }
}

fn member(message::Member { user, number, roles }: message::Member) -> Member {
    Member { user, number, roles }
}
