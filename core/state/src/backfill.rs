//! The backfill of the indexes that cluster version 5 adds: the [user index](crate::user_index) and the timers of retention.
//!
//! Commands maintain both from the moment of the upgrade, so one pass over the older records completes them. Until then, erasures and
//! retention passes scan as they did before.

use bytes::Bytes;
use throng_protocol::model::ClusterVersion;
use throng_protocol::placement::Plane;

use crate::effect::Effects;
use crate::error::ApplyError;
use crate::keys;
use crate::limits::{INDEX_BACKFILL_BYTES_MAX, INDEX_BACKFILL_RECORDS_MAX, PAGE_SCAN_ENTRIES};
use crate::message::retention::timers;
use crate::record::{IndexBackfillRecord, read};
use crate::user_index::Writer;
use crate::view::View;

/// Whether the indexes cover all records of the shard. They never do below cluster version 5.
pub(crate) fn is_done(view: &dyn View) -> Result<bool, ApplyError> {
    Ok(cursor(view)?.is_none())
}

/// Indexes the next records. Returns whether more may be left.
pub(crate) fn step(view: &dyn View, plane: Plane, effects: &mut Effects) -> Result<bool, ApplyError> {
    let Some(cursor) = cursor(view)? else {
        return Ok(false);
    };
    // The command that raises the cluster version takes the first step, and its own effects still have the old version.
    let mut writer = Writer::new(view, Effects::at(effects.level().max(ClusterVersion::V5)));
    let next = index_from(view, plane, &cursor, &mut writer)?;
    let more = next.is_some();
    writer
        .effects
        .put(keys::index_backfill(), &IndexBackfillRecord { next });
    effects.extend(writer.effects);
    Ok(more)
}

fn cursor(view: &dyn View) -> Result<Option<Bytes>, ApplyError> {
    let record = read::<IndexBackfillRecord>(view, &keys::index_backfill())?;
    Ok(record.map_or(Some(Bytes::new()), |record| record.next))
}

/// Returns the first key that is beyond the budget.
fn index_from(
    view: &dyn View,
    plane: Plane,
    cursor: &[u8],
    writer: &mut Writer<'_>,
) -> Result<Option<Bytes>, ApplyError> {
    let (mut records, mut bytes) = (0, 0);
    let tables = keys::TABLES.iter().filter(|table| table.planes.contains(&plane));
    let tags = tables
        .map(|table| table.tag)
        .filter(|tag| *tag >= keys::table(cursor));
    for tag in tags.filter(|tag| keys::is_indexed_by_user(*tag) || *tag == keys::RETAINED) {
        let mut from = Bytes::copy_from_slice(cursor.max(&[tag][..]));
        loop {
            let page = view.scan(&from, &[tag + 1], PAGE_SCAN_ENTRIES)?;
            let Some((last, _)) = page.last() else { break };
            from = keys::successor(last);
            for (key, value) in page {
                let work = records + writer.effects.as_slice().len();
                if work >= INDEX_BACKFILL_RECORDS_MAX || bytes >= INDEX_BACKFILL_BYTES_MAX {
                    return Ok(Some(key));
                }
                (records, bytes) = (records + 1, bytes + value.len());
                match keys::retained_channel(&key) {
                    Some(channel) => timers::reset(view, channel, 0, &mut writer.effects)?,
                    None => writer.add(&key, &value)?,
                }
            }
        }
    }
    Ok(None)
}
