//! The commands about who may join a group, and who owns it.

use serde::{Deserialize, Serialize};
use throng_protocol::cluster::invitations::{InvitationTerms, JoinPolicy};
use throng_protocol::fair::Priority;
use throng_protocol::ids::{AppId, GroupId, UserId, UserNumber};
use throng_protocol::model::ClusterVersion;

use super::spec::{Events, Spec};

/// A command to the management shard of a group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinCommand {
    pub app: AppId,
    pub group: GroupId,
    /// The leader's clock when it proposed this, Unix milliseconds.
    pub proposed_ms: u64,
    pub change: JoinChange,
}

/// The change of a [`JoinCommand`]. `by` is the requesting member; `None` for the app's back end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum JoinChange {
    /// Creates a group that has its policy from the start. Reply: [`Group`](crate::reply::Reply::Group).
    CreateGroup {
        user: UserId,
        number: UserNumber,
        members_max: Option<u32>,
        policy: JoinPolicy,
        /// Whether the policy is the app's default. Otherwise the caller relies on it, and an existing open group is refused.
        is_default: bool,
    },
    /// Reply: [`Fenced`](crate::reply::Reply::Fenced).
    SetPolicy {
        policy: JoinPolicy,
        by: Option<UserNumber>,
    },
    /// Makes a member the creator. Reply: [`Fenced`](crate::reply::Reply::Fenced).
    HandOver {
        user: UserId,
        number: UserNumber,
        by: Option<UserNumber>,
    },
    /// Reply: [`Invitations`](crate::reply::Reply::Invitations).
    Invite {
        /// A random code from the leader. A retry gets that of the first attempt.
        code: String,
        terms: InvitationTerms,
        by: Option<UserNumber>,
    },
    /// Reply: [`Invitations`](crate::reply::Reply::Invitations).
    Revoke { code: String, by: Option<UserNumber> },
    /// Reply: [`Membership`](crate::reply::Reply::Membership).
    Accept {
        code: String,
        user: UserId,
        number: UserNumber,
    },
}

impl JoinCommand {
    pub(super) fn spec(&self) -> Spec<'_> {
        let spec = Spec::group(ClusterVersion::V5, &self.app, &self.group);
        match self.change {
            JoinChange::CreateGroup { .. } => spec.events(Events::Derived),
            JoinChange::SetPolicy { .. } | JoinChange::HandOver { .. } => spec.events(Events::Changed(None)),
            JoinChange::Invite { .. } => spec,
            JoinChange::Revoke { .. } => spec.priority(Priority::Moderation),
            JoinChange::Accept { .. } => spec.events(Events::Derived).roster(),
        }
    }

    /// The acting member, if a mute forbids the command.
    pub(super) fn author(&self) -> Option<UserNumber> {
        match self.change {
            // After a hand-over, the new creator could lift the app's mute of the previous one.
            JoinChange::SetPolicy { by, .. }
            | JoinChange::Invite { by, .. }
            | JoinChange::HandOver { by, .. } => by,
            JoinChange::CreateGroup { .. } | JoinChange::Revoke { .. } | JoinChange::Accept { .. } => None,
        }
    }
}
