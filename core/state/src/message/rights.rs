//! Grant validation on this shard: whether a fence has affected the user since the grant was issued, and
//! whether the shard has received every fence that preceded the grant.

use throng_protocol::model::GrantClaims;

use super::fence::ends;
use crate::record::{FencedUserRecord, FencesRecord, read};
use crate::{ApplyError, View, keys};

/// What a grant is worth here.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Right {
    /// What it says.
    Held,
    /// Nothing: a fence touched its user since. Management knows what holds now.
    Stale,
    /// Nothing yet: the user's last fence has not arrived here, and what the user may do again must
    /// lie after it.
    Early,
    /// Nothing in this channel: it is private, and what the grant says is not on its access list.
    NoAccess,
}

/// What a grant is worth for acting: every fence counts, and every loss of permissions.
pub(crate) fn to_act(view: &dyn View, claims: &GrantClaims) -> Result<Right, ApplyError> {
    let ends = ends(view, claims.group_ref())?;
    if claims.version < ends.rights {
        return Ok(Right::Stale);
    }
    judge(view, claims, &ends, FencedUserRecord::newest)
}

/// What a grant is worth for reading, which a mute does not end.
pub(crate) fn to_read(view: &dyn View, claims: &GrantClaims) -> Result<Right, ApplyError> {
    let ends = ends(view, claims.group_ref())?;
    judge(view, claims, &ends, |last| last.ended)
}

fn judge(
    view: &dyn View,
    claims: &GrantClaims,
    ends: &FencesRecord,
    touched: fn(&FencedUserRecord) -> u64,
) -> Result<Right, ApplyError> {
    let GrantClaims {
        app,
        group,
        number,
        version,
        fenced,
        ..
    } = claims;
    if *version < ends.floor {
        return Ok(Right::Stale);
    }
    // After the last fence of the group no user's own can have touched the grant: the usual case.
    if *version < ends.last {
        let last = read::<FencedUserRecord>(view, &keys::fenced_user(app, group, *number))?;
        if last.is_some_and(|last| touched(&last) > *version) {
            return Ok(Right::Stale);
        }
    }
    Ok(if *fenced > ends.last {
        Right::Early
    } else {
        Right::Held
    })
}
