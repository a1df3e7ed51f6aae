//! Requests about a group's bans, for its management shard.

use serde::{Deserialize, Serialize};

use super::encoding::Since;
use super::sanctions::{Attribution, Note};
use super::{GroupRequest, Reply, Request};
use crate::model::ids::{AppId, GroupId, UserId, UserNumber};

/// A request about bans. `by` is the requesting member, who needs the permission `kick`; `None` for the app's back end, which edges may
/// not pass.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum BanRequest {
    /// Answered with [`Reply::Removed`].
    Ban(BanUsers),
    /// Lifts a ban. Idempotent. Answered with `Lifted`.
    Unban {
        number: UserNumber,
        by: Option<UserNumber>,
        #[serde(with = "Since::<5>")]
        note: Note,
    },
    /// The bans in effect, by ascending user number. Linearizable. Answered with `Page`.
    List {
        /// The page starts after this user.
        after: UserNumber,
        /// At most [`MEMBERS_PAGE_MAX`](super::MEMBERS_PAGE_MAX).
        limit: u32,
        by: Option<UserNumber>,
    },
}

impl BanRequest {
    /// Addresses the request to a group.
    pub fn for_group(self, app: &AppId, group: &GroupId) -> Request {
        GroupRequest::Bans(Box::new(self)).for_group(app, group)
    }

    /// Whether it has a note or a lock of the app, which older releases would drop.
    pub fn needs_attribution(&self) -> bool {
        match self {
            Self::Ban(ban) => ban.is_locked || (ban.by.is_none() && !ban.note.is_empty()),
            Self::Unban { by, note, .. } => by.is_none() && !note.is_empty(),
            Self::List { .. } => false,
        }
    }

    /// The requesting member.
    pub fn requester(&self) -> Option<UserNumber> {
        match self {
            Self::Ban(BanUsers { by, .. }) | Self::Unban { by, .. } | Self::List { by, .. } => *by,
        }
    }
}

/// Bans users and kicks those who are members, all or none. It replaces their earlier bans.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BanUsers {
    /// At most [`MEMBERS_PAGE_MAX`](super::MEMBERS_PAGE_MAX). A caller sends an empty list before it registers an unknown name: that
    /// validates the request, and with `by` counts the name against the group's quota.
    pub users: Vec<(UserId, UserNumber)>,
    pub by: Option<UserNumber>,
    /// The end of the bans, Unix milliseconds; 0 for permanent ones.
    pub until_ms: u64,
    /// Deletes the users' messages of this many past seconds, at most
    /// [`DELETE_MESSAGES_S_MAX`](crate::model::limits::DELETE_MESSAGES_S_MAX).
    pub delete_messages_s: u32,
    /// Whether it is a bulk removal, which skips erased users and ends the group's status as large.
    pub is_bulk: bool,
    /// Only members who joined after this time, Unix milliseconds.
    pub joined_after_ms: Option<u64>,
    #[serde(with = "Since::<5>")]
    pub note: Note,
    /// Whether members can neither lift nor replace the bans. Only for the app.
    #[serde(with = "Since::<5>")]
    pub is_locked: bool,
}

/// A ban that is in effect.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BanInfo {
    pub user: UserId,
    pub number: UserNumber,
    /// Its end, Unix milliseconds; 0 for a permanent ban.
    pub until_ms: u64,
    /// `None` for a ban from before cluster version 5.
    #[serde(with = "Since::<5>")]
    pub attribution: Option<Attribution>,
    /// Whether members can neither lift nor replace it.
    #[serde(with = "Since::<5>")]
    pub is_locked: bool,
}

/// Consecutive bans of a group. A page may be short without being the last.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BanPage {
    pub bans: Vec<BanInfo>,
    /// The `after` of the next page, if there may be one.
    pub next: Option<UserNumber>,
}

/// The payload of [`Reply::Bans`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum BanReply {
    /// Reply to `Unban`.
    Lifted {
        /// Whether a ban was in effect.
        existed: bool,
    },
    /// Reply to `List`.
    Page(BanPage),
    /// Reply to `JoinAll` in place of `Joined`, if it has skipped banned users.
    Joined { joined: u32, banned: u32 },
}

impl From<BanReply> for Reply {
    fn from(reply: BanReply) -> Self {
        Self::Bans(reply)
    }
}
