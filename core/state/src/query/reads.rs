//! Queries of a user's per-channel state on a session shard: read positions, hidden messages and list
//! settings.

use bytes::Bytes;
use throng_protocol::cluster::{ChannelPrefs, ChannelRead, ReadUpTo};
use throng_protocol::ids::{ChannelNumber, Seq, UserRef};

use super::hidden::last_hidden;
use crate::error::ApplyError;
use crate::keys;
use crate::limits::LAST_MESSAGE_SCAN_MAX;
use crate::record::{ListSettingsRecord, ReadAllRecord, ReadRecord, key_part, read};
use crate::view::View;

/// A user's "mark all as read" positions; empty if there are none.
pub fn read_all(view: &dyn View, UserRef { app, user }: UserRef<'_>) -> Result<ReadAllRecord, ApplyError> {
    Ok(read(view, &keys::read_all(app, user))?.unwrap_or_default())
}

/// A user's draft for a channel; empty if there is none.
pub fn draft(
    view: &dyn View,
    UserRef { app, user }: UserRef<'_>,
    channel: ChannelNumber,
) -> Result<Bytes, ApplyError> {
    let record = read::<ListSettingsRecord>(view, &keys::list_settings(app, user, channel))?;
    Ok(record.map_or_else(Bytes::new, |record| record.draft))
}

/// A user's read position, list settings and hidden messages for a channel. At most `limit` hidden ones are returned for the unread count.
pub fn channel_read(
    view: &dyn View,
    user_ref: UserRef<'_>,
    all: &ReadAllRecord,
    channel: ChannelNumber,
    limit: usize,
) -> Result<ChannelRead, ApplyError> {
    let UserRef { app, user } = user_ref;
    let record = read::<ReadRecord>(view, &keys::read_position(app, user, channel))?;
    let settings =
        read::<ListSettingsRecord>(view, &keys::list_settings(app, user, channel))?.unwrap_or_default();
    let is_all = !all.shards.is_empty() && record.is_none_or(|record| record.back < all.changed);
    let mut found = ChannelRead {
        read: record.map(|record| ReadUpTo {
            position: record.position,
            generation: record.generation,
        }),
        all: is_all,
        head_when_read: record.map_or(Seq(0), |record| record.head),
        kept: ChannelPrefs {
            pinned: settings.pinned,
            hidden: settings.hidden,
            draft: !settings.draft.is_empty(),
        },
        changed: record
            .map_or(0, |record| record.changed)
            .max(settings.changed)
            .max(if is_all { all.changed } else { 0 }),
        ..ChannelRead::default()
    };
    // The hidden messages may belong to a later epoch than the read position.
    let (from, to) = keys::hidden_of(app, user, channel);
    let Some((key, _)) = view.scan_back(&from, &to, 1)?.pop() else {
        return Ok(found);
    };
    let epoch = key_part(&key, keys::hidden_epoch, "position")?;
    let after = found.read.filter(|read| read.position.epoch == epoch);
    let after = after.map_or(Seq(0), |read| read.position.seq);
    found.hidden_epoch = epoch;
    // One scan of the last hidden messages serves both the unread count and the search for the last visible message.
    let last = last_hidden(view, user_ref, channel, epoch, limit.max(LAST_MESSAGE_SCAN_MAX))?;
    let counts = last.iter().rev().take(limit).filter(|seq| **seq > after);
    found.hidden = counts.copied().collect();
    found.hidden.reverse();
    found.hidden_last = last[last.len().saturating_sub(LAST_MESSAGE_SCAN_MAX)..].to_vec();
    Ok(found)
}
