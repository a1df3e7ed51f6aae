//! A management or message shard's position in the change log of suspensions, by which it acts on each change once.

use throng_protocol::ids::Ts;

use crate::effect::Effects;
use crate::error::ApplyError;
use crate::keys;
use crate::record::{SuspensionCursorRecord, read};
use crate::view::View;

/// On a management or message shard: the position of the last change that it has acted on.
pub fn cursor(view: &dyn View) -> Result<Ts, ApplyError> {
    let record: SuspensionCursorRecord = read(view, &keys::suspension_cursor())?.unwrap_or_default();
    Ok(record.position)
}

/// Moves the cursor to a position. Returns `false` if it has reached that already.
pub(crate) fn advance(view: &dyn View, position: Ts, effects: &mut Effects) -> Result<bool, ApplyError> {
    let is_new = cursor(view)? < position;
    if is_new {
        effects.put(keys::suspension_cursor(), &SuspensionCursorRecord { position });
    }
    Ok(is_new)
}
