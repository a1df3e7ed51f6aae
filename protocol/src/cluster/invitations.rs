//! Requests about the ways into a group, for its management shard: the join policy and invitations.

use serde::{Deserialize, Serialize};

use super::Reply;
use crate::model::ids::{UserId, UserNumber};

/// How users become members of a group, besides being added by the app.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum JoinPolicy {
    /// Any user of the app may join.
    Open,
    /// Users need an invitation. A manager may open the group.
    Invitation,
    /// In no other way, until the app changes that.
    Locked,
}

/// A request about invitations. `by` is the requesting member; `None` for the app's back end, which edges may not pass.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum InvitationRequest {
    /// Idempotent by the inviter and the key. Answered with `Created`.
    Create {
        by: Option<UserNumber>,
        terms: InvitationTerms,
    },
    /// The valid invitations that `by` may revoke. Linearizable. Answered with `List`.
    List { by: Option<UserNumber> },
    /// Idempotent. Answered with `Revoked`.
    Revoke { by: Option<UserNumber>, code: String },
    /// The group as the holder of a code sees it. Linearizable. Answered with `Preview`.
    Preview {
        /// The user, who need not be a member; `None` for the app.
        holder: Option<UserNumber>,
        code: String,
    },
    /// Joins the group. For a member it does nothing, whatever the code. Answered with [`Reply::Done`].
    Accept {
        user: UserId,
        number: UserNumber,
        code: String,
    },
    /// The join policy, for a member. Linearizable. Answered with `Policy`.
    Policy { by: UserNumber },
}

/// What an inviter chooses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct InvitationTerms {
    /// The idempotency key.
    pub key: u64,
    /// 1 to [`INVITATION_LIFETIME_S_MAX`](crate::model::limits::INVITATION_LIFETIME_S_MAX).
    pub lifetime_s: u32,
    /// 0 for no limit.
    pub uses_max: u32,
}

/// A valid invitation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct InvitationInfo {
    pub code: String,
    /// `None` for the app.
    pub inviter: Option<UserId>,
    /// Unix milliseconds.
    pub created_ms: u64,
    /// Unix milliseconds.
    pub expires_ms: u64,
    pub uses: u32,
    /// 0 for no limit.
    pub uses_max: u32,
}

/// What the holder of a code learns.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupPreview {
    /// Empty for none.
    pub title: String,
    pub members: u64,
    pub is_member: bool,
}

/// The payload of [`Reply::Invitations`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum InvitationReply {
    Created(InvitationInfo),
    /// Oldest first.
    List(Vec<InvitationInfo>),
    Revoked {
        /// Whether the requester could see a valid invitation of that code.
        existed: bool,
    },
    Preview(GroupPreview),
    Policy {
        policy: JoinPolicy,
        is_creator: bool,
    },
}

impl From<InvitationReply> for Reply {
    fn from(reply: InvitationReply) -> Self {
        Self::Invitations(Box::new(reply))
    }
}
