//! The commands and the record of join policies and invitations.

use throng_protocol::cluster::invitations::{InvitationTerms, JoinPolicy};
use throng_protocol::ids::UserNumber;
use throng_state::Command;
use throng_state::command::JoinChange;
use throng_state::record::InvitationRecord;

use super::records::{Sample, of};
use crate::invitations::command;
use crate::support::{NOW, user};

const TERMS: InvitationTerms = InvitationTerms {
    key: u64::MAX,
    lifetime_s: 3_600,
    uses_max: 50,
};

pub fn name(change: &JoinChange) -> &'static str {
    match change {
        JoinChange::CreateGroup { .. } => "create group with policy",
        JoinChange::SetPolicy { .. } => "set join policy",
        JoinChange::HandOver { .. } => "hand over",
        JoinChange::Invite { .. } => "invite",
        JoinChange::Revoke { .. } => "revoke invitation",
        JoinChange::Accept { .. } => "accept invitation",
    }
}

#[rustfmt::skip]
pub fn commands() -> [Command; 6] {
    let (number, by, code) = (UserNumber(300), Some(UserNumber(1)), || "c0de".to_owned());
    [
        JoinChange::CreateGroup { user: user(5), number, members_max: Some(200), policy: JoinPolicy::Locked, is_default: true },
        JoinChange::SetPolicy { policy: JoinPolicy::Invitation, by },
        JoinChange::HandOver { user: user(5), number, by },
        JoinChange::Invite { code: code(), terms: TERMS, by },
        JoinChange::Revoke { code: code(), by },
        JoinChange::Accept { code: code(), user: user(5), number },
    ]
    .map(command)
}

pub fn record() -> Sample {
    of(InvitationRecord {
        inviter: UserNumber(300),
        version: 15,
        created_ms: NOW,
        terms: TERMS,
        uses: 3,
    })
}
