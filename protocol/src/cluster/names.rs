//! The search for members and users by a prefix of their names.
//!
//! A user's **terms** are the normalized user name, and the normalized display name from each of its words on. They are indexed on the
//! user's directory shard, so a rename writes nothing per membership.

use serde::{Deserialize, Serialize};

use super::{Reply, Request};
use crate::model::ids::{AppId, ChannelId, GroupId, RoleId, ShardId, UserId, UserNumber};

/// Terms and prefixes are cut to this many bytes, which bounds the keys of the index.
pub const TERM_BYTES_MAX: usize = 64;

/// A request about names.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum NamesRequest {
    /// Searches a group. Answered with `Matches`.
    Members {
        app: AppId,
        group: GroupId,
        /// The requesting member, who needs the permission `list_members`; `None` for the app's back end, not from edges.
        by: Option<UserNumber>,
        /// Restricts the search to the members with access to this channel.
        channel: Option<ChannelId>,
        query: NameQuery,
    },
    /// Searches all users of an app, from the receiving node. Answered with `Matches`.
    Users { app: AppId, query: NameQuery },
    /// The next index entries of a directory shard, under the leader's lease. Answered with `Terms`.
    Terms {
        shard: ShardId,
        app: AppId,
        /// Normalized.
        prefix: String,
        /// The `next` of the previous page.
        after: Option<TermPosition>,
        limit: u32,
    },
    /// The display names of users of a directory shard, under the leader's lease. Answered with `DisplayNames`.
    DisplayNames { shard: ShardId, users: Vec<UserNumber> },
}

/// What a user has typed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NameQuery {
    pub prefix: String,
    /// At most [`MEMBERS_MAX`](crate::model::limits::MEMBERS_MAX); 0 for the default.
    pub limit: u32,
}

/// The order of the index and of matches: a term, and its user.
pub type TermPosition = (String, UserNumber);

/// All entries of a shard's index from the requested position through `next`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TermPage {
    /// In no particular order. They include users who are being erased.
    pub entries: Vec<(TermPosition, UserId)>,
    /// `None` after the last page.
    pub next: Option<TermPosition>,
    /// Whether the index covers all users of the shard.
    pub is_complete: bool,
}

/// A user that a search has found.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NameMatch {
    pub user: UserId,
    pub number: UserNumber,
    /// Empty for none.
    pub display_name: String,
    /// The roles in the group; empty in a search of all users.
    pub roles: Vec<RoleId>,
}

/// The result of a search.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NameMatches {
    /// Ascending by their first matching term.
    pub matches: Vec<NameMatch>,
    /// Whether others may match too: the page is full, the search reached its bound, or a shard could not answer in full.
    pub is_incomplete: bool,
}

/// The payload of [`Reply::Names`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum NamesReply {
    Matches(NameMatches),
    Terms(TermPage),
    /// In the order of the request; `None` for an erased user.
    DisplayNames(Vec<Option<String>>),
}

impl From<NamesRequest> for Request {
    fn from(request: NamesRequest) -> Self {
        Self::Names(Box::new(request))
    }
}

impl From<NamesReply> for Reply {
    fn from(reply: NamesReply) -> Self {
        Self::Names(Box::new(reply))
    }
}
