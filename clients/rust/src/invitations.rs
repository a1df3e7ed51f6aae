//! Closed groups, their invitations, and handing a group over.

use std::time::Duration;

use throng_protocol::code::Code;
use throng_protocol::ids::{GroupId, UserId};
use throng_protocol::message::{
    self, AcceptInvitation, CreateGroupWithPolicy, CreateInvitation, HandOver, PreviewInvitation,
    ReadInvitations, ReadJoinPolicy, RevokeInvitation, SetJoinPolicy, UNSENT,
};

use crate::client::{Client, Fenced};
use crate::error::RequestError;

/// Who may join a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct JoinPolicy {
    /// Whether [`Client::join`] is refused.
    pub closed: bool,
    /// Whether only the app adds members: the group accepts no invitations, and no member can open it.
    pub locked: bool,
    /// Whether the user has the creator's rights, and so can [hand the group over](Client::hand_over).
    pub is_creator: bool,
}

/// The options of [`Client::create_invitation`]. The default admits any number of users for a week.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct InvitationOptions {
    lifetime_s: u32,
    uses_max: Option<u32>,
}

impl InvitationOptions {
    /// Ends the invitation after `duration`: at most 365 days, rounded up to seconds.
    #[must_use]
    pub fn lifetime(mut self, duration: Duration) -> Self {
        let seconds = duration.as_millis().div_ceil(1_000).max(1);
        self.lifetime_s = u32::try_from(seconds).unwrap_or(u32::MAX);
        self
    }

    /// Ends the invitation after this many joins, at least one.
    #[must_use]
    pub fn uses_max(mut self, uses_max: u32) -> Self {
        self.uses_max = Some(uses_max);
        self
    }
}

/// A valid invitation.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Invitation {
    /// The secret that admits its holder. Pass it on together with the group's name.
    pub code: String,
    /// The member who created it; `None` for the app.
    pub inviter: Option<UserId>,
    /// Its end in Unix milliseconds, by the cluster's clock.
    pub expires_ms: u64,
    /// The number of joins so far.
    pub uses: u32,
    /// The number of joins that it allows; `None` for no limit.
    pub uses_max: Option<u32>,
}

/// The group to which a code invites.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct InvitationPreview {
    /// The group's title; empty for none.
    pub title: String,
    /// The number of its members.
    pub members: u64,
    /// Whether the user is one of them.
    pub is_member: bool,
}

impl Client {
    /// Creates a group that is `closed` or open from its first moment, whatever the app's default. Users need an
    /// invitation to join a closed one. Idempotent for the creator, but an existing open group is `already_exists` if
    /// `closed` is set.
    pub async fn create_group_with_policy(&self, group: &GroupId, closed: bool) -> Result<(), RequestError> {
        let (request, group) = (UNSENT, group.clone());
        self.call(CreateGroupWithPolicy {
            request,
            group,
            closed,
        })
        .await
        .map(drop)
    }

    /// Closes or opens a group. Requires the permission `manage`, and that the app has not locked the group.
    pub async fn set_join_policy(&self, group: &GroupId, closed: bool) -> Result<(), RequestError> {
        let (request, group) = (UNSENT, group.clone());
        self.call(SetJoinPolicy {
            request,
            group,
            closed,
        })
        .await
        .map(drop)
    }

    /// Reads who may join a group of the user.
    pub async fn join_policy(&self, group: &GroupId) -> Result<JoinPolicy, RequestError> {
        let (request, group) = (UNSENT, group.clone());
        let policy = self.call(ReadJoinPolicy { request, group }).await?;
        Ok(JoinPolicy {
            closed: policy.closed,
            locked: policy.locked,
            is_creator: policy.is_creator,
        })
    }

    /// Gives the creator's rights to another member. Only the creator may, who then stays as an ordinary member.
    pub async fn hand_over(&self, group: &GroupId, user: &UserId) -> Result<Fenced, RequestError> {
        let (request, group, user) = (UNSENT, group.clone(), user.clone());
        Ok(self.call(HandOver { request, group, user }).await?.into())
    }

    /// Creates an invitation, which ends early if the user loses the permission `invite` that this requires.
    pub async fn create_invitation(
        &self,
        group: &GroupId,
        options: InvitationOptions,
    ) -> Result<Invitation, RequestError> {
        // On the wire, 0 means no limit.
        if options.uses_max == Some(0) {
            let text = "`uses_max` must be at least 1";
            return Err(RequestError::refused(Code::InvalidField, text));
        }
        let create = CreateInvitation {
            request: UNSENT,
            group: group.clone(),
            key: rand::random(),
            lifetime_s: options.lifetime_s,
            uses_max: options.uses_max.unwrap_or(0),
        };
        let created = self.call(create).await?.invitations.pop();
        created.map(invitation).ok_or_else(RequestError::closed)
    }

    /// Lists valid invitations, oldest first: the user's own with the permission `invite`, and all with `manage`.
    pub async fn invitations(&self, group: &GroupId) -> Result<Vec<Invitation>, RequestError> {
        let (request, group) = (UNSENT, group.clone());
        let response = self.call(ReadInvitations { request, group }).await?;
        Ok(response.invitations.into_iter().map(invitation).collect())
    }

    /// Ends one of the [invitations](Self::invitations). Its users stay members. Idempotent.
    pub async fn revoke_invitation(&self, group: &GroupId, code: &str) -> Result<(), RequestError> {
        let (request, group, code) = (UNSENT, group.clone(), code.to_owned());
        self.call(RevokeInvitation { request, group, code })
            .await
            .map(drop)
    }

    /// Reads the title and size of the group to which a code invites. Every invalid code is `forbidden` alike.
    pub async fn preview_invitation(
        &self,
        group: &GroupId,
        code: &str,
    ) -> Result<InvitationPreview, RequestError> {
        let (request, group, code) = (UNSENT, group.clone(), code.to_owned());
        let preview = self.call(PreviewInvitation { request, group, code }).await?;
        Ok(InvitationPreview {
            title: preview.title,
            members: preview.members,
            is_member: preview.is_member,
        })
    }

    /// Joins a group with a code. For a member it does nothing, so a retry spends no use.
    pub async fn accept_invitation(&self, group: &GroupId, code: &str) -> Result<(), RequestError> {
        let (request, group, code) = (UNSENT, group.clone(), code.to_owned());
        self.call(AcceptInvitation { request, group, code })
            .await
            .map(drop)
    }
}

fn invitation(invitation: message::Invitation) -> Invitation {
    Invitation {
        code: invitation.code,
        inviter: invitation.inviter,
        expires_ms: invitation.expires_ms,
        uses: invitation.uses,
        uses_max: Some(invitation.uses_max).filter(|max| *max > 0),
    }
}
