//! Handlers for join policies, invitations and the hand-over of a group. Its management shard authorizes and executes them.

use throng_protocol::cluster::invitations::{InvitationInfo, InvitationRequest, InvitationTerms, JoinPolicy};
use throng_protocol::cluster::spec::Feature;
use throng_protocol::cluster::{FenceRequest, GroupRequest, Rpc};
use throng_protocol::ids::GroupId;
use throng_protocol::limits::INVITATION_LIFETIME_S_DEFAULT;
use throng_protocol::message::{
    self, AcceptInvitation, CreateGroupWithPolicy, CreateInvitation, HandOver, Invitation, InvitationPreview,
    Invitations, Message, PreviewInvitation, ReadInvitations, ReadJoinPolicy, RequestId, RevokeInvitation,
    SetJoinPolicy,
};
use throng_protocol::rpc;

use super::{Requests, Response, done, handlers};
use crate::cache::directory::Identity;
use crate::rejection::Rejection;
use crate::upstream::Deadline;

handlers! {
    CreateGroupWithPolicy by create_group_with_policy,
    SetJoinPolicy by set_join_policy,
    ReadJoinPolicy by read_join_policy,
    HandOver by hand_over,
    CreateInvitation by create_invitation,
    ReadInvitations by read_invitations,
    RevokeInvitation by revoke_invitation,
    PreviewInvitation by preview_invitation,
    AcceptInvitation by accept_invitation,
}

impl Requests {
    async fn create_group_with_policy(&self, create: CreateGroupWithPolicy) -> Result<Response, Rejection> {
        let Identity { user, number, .. } = self.member.identity.clone();
        let request = rpc!(GroupRequest::CreateWithPolicy {
            user,
            number,
            members_max: None,
            policy: policy(create.closed),
        });
        self.call_invitations(&create.group, request).await?;
        Ok(done(create.request))
    }

    async fn set_join_policy(&self, set: SetJoinPolicy) -> Result<Response, Rejection> {
        let identity = &self.member.identity;
        let request = rpc!(FenceRequest::SetJoinPolicy {
            policy: policy(set.closed),
            by: Some(identity.number),
        })
        .of(&identity.app, &set.group);
        self.call_group(&set.group, &request, Deadline::fence())
            .await
            .map_err(requiring)?;
        Ok(done(set.request))
    }

    async fn read_join_policy(&self, read: ReadJoinPolicy) -> Result<Response, Rejection> {
        let by = self.member.identity.number;
        let (policy, is_creator) = self
            .call_invitations(&read.group, rpc!(InvitationRequest::Policy { by }))
            .await?;
        Ok(Message::from(message::JoinPolicy {
            request: read.request,
            closed: policy != JoinPolicy::Open,
            locked: policy == JoinPolicy::Locked,
            is_creator,
        })
        .into())
    }

    async fn hand_over(&self, HandOver { request, group, user }: HandOver) -> Result<Response, Rejection> {
        let identity = &self.member.identity;
        let deadline = Deadline::fence();
        let number = self.target(&group, &user, deadline).await?;
        let by = Some(identity.number);
        let command = rpc!(FenceRequest::HandOver { user, number, by }).of(&identity.app, &group);
        self.fence(request, &group, identity.number, &command, deadline)
            .await
            .map_err(requiring)
    }

    async fn create_invitation(&self, create: CreateInvitation) -> Result<Response, Rejection> {
        let terms = InvitationTerms {
            key: create.key,
            lifetime_s: match create.lifetime_s {
                0 => INVITATION_LIFETIME_S_DEFAULT,
                seconds => seconds,
            },
            uses_max: create.uses_max,
        };
        let by = Some(self.member.identity.number);
        let created = self
            .call_invitations(&create.group, rpc!(InvitationRequest::Create { by, terms }))
            .await?;
        Ok(self.invitations(create.request, vec![created]))
    }

    async fn read_invitations(&self, read: ReadInvitations) -> Result<Response, Rejection> {
        let by = Some(self.member.identity.number);
        let listed = self
            .call_invitations(&read.group, rpc!(InvitationRequest::List { by }))
            .await?;
        Ok(self.invitations(read.request, listed))
    }

    async fn revoke_invitation(&self, revoke: RevokeInvitation) -> Result<Response, Rejection> {
        let (by, code) = (Some(self.member.identity.number), revoke.code);
        self.call_invitations(&revoke.group, rpc!(InvitationRequest::Revoke { by, code }))
            .await?;
        Ok(done(revoke.request))
    }

    async fn preview_invitation(&self, read: PreviewInvitation) -> Result<Response, Rejection> {
        let (holder, code) = (Some(self.member.identity.number), read.code);
        let preview = self
            .call_invitations(&read.group, rpc!(InvitationRequest::Preview { holder, code }))
            .await?;
        Ok(Message::from(InvitationPreview {
            request: read.request,
            title: preview.title,
            members: preview.members,
            is_member: preview.is_member,
        })
        .into())
    }

    async fn accept_invitation(&self, accept: AcceptInvitation) -> Result<Response, Rejection> {
        let AcceptInvitation { request, group, code } = accept;
        let Identity { app, user, number } = self.member.identity.clone();
        let joined = self
            .call_invitations(&group, rpc!(InvitationRequest::Accept { user, number, code }))
            .await;
        // A cached grant may belong to an earlier membership.
        self.context
            .directory
            .mark_grant_for_renewal(&app, &group, number);
        joined.map(|()| done(request))
    }

    fn invitations(&self, request: RequestId, infos: Vec<InvitationInfo>) -> Response {
        let invitations = infos.into_iter().map(|info| Invitation {
            code: info.code,
            inviter: info.inviter,
            expires_ms: self.to_client_clock(info.expires_ms),
            uses: info.uses,
            uses_max: info.uses_max,
        });
        let invitations = invitations.collect();
        Message::from(Invitations { request, invitations }).into()
    }

    async fn call_invitations<T>(
        &self,
        group: &GroupId,
        request: Rpc<T, GroupRequest>,
    ) -> Result<T, Rejection> {
        let request = request.of(&self.member.identity.app, group);
        self.call_group(group, &request, Deadline::start())
            .await
            .map_err(requiring)
    }
}

/// Only the app can lock a group.
fn policy(is_closed: bool) -> JoinPolicy {
    if is_closed {
        JoinPolicy::Invitation
    } else {
        JoinPolicy::Open
    }
}

fn requiring(error: Rejection) -> Rejection {
    error.requiring(Feature::INVITATIONS)
}
