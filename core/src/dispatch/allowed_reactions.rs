//! Enforces the reactions that a group allows, which the member's grant lists.

use throng_protocol::cluster::{Refusal, Requester};
use throng_protocol::code::Code;
use throng_protocol::model::ReactionName;

use super::grant::GrantError;
use crate::refusal::refused;

/// Refuses to add a reaction that the group does not allow. The caller verifies the grant.
pub(super) fn check(actor: &Requester, reaction: &ReactionName) -> Result<(), Refusal> {
    let Requester::Member(grant) = actor else {
        return Ok(());
    };
    match grant.allowed_reactions() {
        Ok(Some(allowed)) if !allowed.contains(reaction) => {
            let text = format!("the group does not allow the reaction {reaction}");
            Err(refused(Code::GroupLimit, text))
        }
        Ok(_) => Ok(()),
        Err(error) => Err(GrantError::Malformed(error.to_string()).refusal()),
    }
}

/// Whether the group has an allowed set, and it contains the reaction.
pub(super) fn is_listed(actor: &Requester, reaction: &ReactionName) -> bool {
    let Requester::Member(grant) = actor else {
        return false;
    };
    matches!(grant.allowed_reactions(), Ok(Some(allowed)) if allowed.contains(reaction))
}
