//! The records of invitations.

use throng_protocol::cluster::invitations::InvitationTerms;

use super::*;

/// Management: an invitation, under its code. It may have ended; the group's next invitation then removes it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct InvitationRecord {
    /// 0 for the app.
    pub inviter: UserNumber,
    /// The group's version at its creation, which orders it among memberships and kicks.
    pub version: u64,
    /// Unix milliseconds.
    pub created_ms: u64,
    pub terms: InvitationTerms,
    pub uses: u32,
}

impl InvitationRecord {
    /// Its end, Unix milliseconds.
    pub fn expires_ms(&self) -> u64 {
        self.created_ms
            .saturating_add(u64::from(self.terms.lifetime_s) * 1_000)
    }
}
