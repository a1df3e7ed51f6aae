//! Samples of join policies, the hand-over and invitations.

use throng_protocol::cluster::invitations::*;
use throng_protocol::cluster::{FenceRequest, GroupRequest};
use throng_protocol::model::Permissions;

use super::sample::Samples;
use super::values::*;

#[rustfmt::skip]
pub fn add(samples: &mut Samples) {
    let code = || "c0de".to_owned();
    let terms = InvitationTerms { key: u64::MAX, lifetime_s: 3_600, uses_max: 50 };
    let mut requests = vec![
        InvitationRequest::Accept { user: user(), number: NUMBER, code: code() },
        InvitationRequest::Policy { by: NUMBER },
    ];
    for by in [Some(NUMBER), None] {
        requests.extend([
            InvitationRequest::Create { by, terms },
            InvitationRequest::List { by },
            InvitationRequest::Revoke { by, code: code() },
            InvitationRequest::Preview { holder: by, code: code() },
        ]);
    }
    samples.requests(requests, |request| GroupRequest::Invitations(Box::new(request)).for_group(&app(), &group()));
    let policies = vec![JoinPolicy::Open, JoinPolicy::Invitation, JoinPolicy::Locked];
    samples.requests(policies, |policy| create(None, policy).for_group(&app(), &group()));
    let info = InvitationInfo { code: code(), inviter: Some(user()), created_ms: NOW_MS - 1, expires_ms: NOW_MS, uses: 3, uses_max: 50 };
    samples.answers(vec![
        InvitationReply::Created(info.clone()),
        InvitationReply::List(vec![info]),
        InvitationReply::Revoked { existed: true },
        InvitationReply::Preview(GroupPreview { title: "Town".into(), members: 300, is_member: true }),
        InvitationReply::Policy { policy: JoinPolicy::Invitation, is_creator: true },
    ], |reply| Ok(reply.into()));
}

#[rustfmt::skip]
fn create(members_max: Option<u32>, policy: JoinPolicy) -> GroupRequest {
    GroupRequest::CreateWithPolicy { user: user(), number: NUMBER, members_max, policy }
}

pub fn of_groups() -> Vec<GroupRequest> {
    let list = InvitationRequest::List { by: Some(NUMBER) };
    vec![
        create(Some(300), JoinPolicy::Invitation),
        GroupRequest::Invitations(Box::new(list)),
    ]
}

#[rustfmt::skip]
pub fn fences() -> Vec<FenceRequest> {
    let mut requests = vec![FenceRequest::PutRole { role: role(), permissions: Permissions::INVITE }];
    for by in [Some(OTHER), None] {
        requests.push(FenceRequest::SetJoinPolicy { policy: JoinPolicy::Invitation, by });
        requests.push(FenceRequest::HandOver { user: user(), number: NUMBER, by });
    }
    requests
}
