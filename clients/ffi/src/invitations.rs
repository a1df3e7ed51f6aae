//! Join policies and invitations.

use std::time::Duration;

use throng_client::{InvitationOptions, InvitationPreview, JoinPolicy};

use crate::command::Reply;

// A valid invitation. The fields are those of the Rust SDK's type.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
#[non_exhaustive]
pub struct Invitation {
    pub code: String,
    pub inviter: Option<String>,
    pub expires_ms: u64,
    pub uses: u32,
    pub uses_max: Option<u32>,
}

impl From<JoinPolicy> for Reply {
    fn from(policy: JoinPolicy) -> Self {
        Self::FoundJoinPolicy {
            is_closed: policy.closed,
            is_locked: policy.locked,
            is_creator: policy.is_creator,
        }
    }
}

impl From<InvitationPreview> for Reply {
    fn from(preview: InvitationPreview) -> Self {
        Self::FoundPreview {
            title: preview.title,
            members: preview.members,
            is_member: preview.is_member,
        }
    }
}

pub(crate) fn options(lifetime_ms: Option<u64>, uses_max: Option<u32>) -> InvitationOptions {
    let options = InvitationOptions::default();
    let options = uses_max.map_or(options, |max| options.uses_max(max));
    lifetime_ms.map_or(options, |ms| options.lifetime(Duration::from_millis(ms)))
}

pub(crate) fn reply(found: Vec<throng_client::Invitation>) -> Reply {
    let mut invitations = Vec::new();
    for invitation in found {
        invitations.push(Invitation {
            code: invitation.code,
            inviter: invitation.inviter.map(|user| user.as_str().to_owned()),
            expires_ms: invitation.expires_ms,
            uses: invitation.uses,
            uses_max: invitation.uses_max,
        });
    }
    Reply::FoundInvitations { invitations }
}
