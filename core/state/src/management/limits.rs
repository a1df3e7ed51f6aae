//! Per-group limits, which an app can set below the cluster's. Grants carry them; a lowered limit propagates
//! to every shard like a permission revoked from all members.

use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, GroupId};
use throng_protocol::model::GroupLimits;

use super::fence::{self, Loss, broadcast_loss, unchanged};
use super::{group, role};
use crate::effect::Effects;
use crate::outcome::{Outcome, Stop};
use crate::record::{GroupRecord, read};
use crate::{Reply, View, keys};

/// Sets all limits of a group.
pub(super) fn set(
    view: &dyn View,
    app: &AppId,
    of: &GroupId,
    limits: &GroupLimits,
    effects: &mut Effects,
) -> Outcome {
    if let Err(error) = limits.check() {
        return Err(Stop::refused(Code::InvalidField, error.to_string()));
    }
    let Some(mut record) = read::<GroupRecord>(view, &keys::group(app, of))? else {
        return Err(group::unknown(of));
    };
    if record.limits == *limits {
        // This may be a retry, whose caller must still wait for the shards to acknowledge the original change.
        return Ok(unchanged(role::last_loss(&record)));
    }
    let loss = match record.limits.shrink_to(limits) {
        true => Loss::Permissions,
        false => Loss::Nothing,
    };
    record.limits = *limits;
    let queued = broadcast_loss(view, app, of, &mut record, loss, effects)?;
    let Some((version, sent)) = queued else {
        return Err(fence::busy(of));
    };
    Ok(Reply::Fenced {
        version,
        changed: true,
        sent,
    })
}
