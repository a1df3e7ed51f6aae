//! Cleanup of cross-channel quotes removed by channel deletion or retention. The original's shard is asked to
//! stop its notifications, which frees the slot for another quoting channel.

use std::collections::BTreeMap;

use bytes::Bytes;
use throng_planted::planted;
use throng_protocol::ids::{ChannelNumber, Position, ShardId};

use crate::effect::Effects;
use crate::limits::QUOTES_PENDING_MAX;
use crate::outbox::{self, Delivery};
use crate::record::{LogRecord, QuotesRecord, Record, read};
use crate::{ApplyError, View, keys};

/// A channel, and the message it quotes no more: that one's channel, and its place there.
pub(crate) type Unquoted = (ChannelNumber, ChannelNumber, Position);

/// What one command takes away of them, by the shards of the originals: it has one place in the outbox towards each.
#[derive(Debug, Default)]
pub(crate) struct Gone(BTreeMap<ShardId, Vec<Unquoted>>);

impl Gone {
    /// Takes note of a record that is removed; does nothing for one of another table.
    pub(crate) fn add(&mut self, key: &[u8], value: &Bytes) -> Result<(), ApplyError> {
        if let Some(unquoted) = keys::unquoted(key) {
            let QuotesRecord { shard, .. } = QuotesRecord::decode(key, value)?;
            self.push(shard, unquoted);
        }
        Ok(())
    }

    pub(crate) fn push(&mut self, shard: ShardId, unquoted: Unquoted) {
        self.0.entry(shard).or_default().push(unquoted);
    }

    /// Tells the shards. One for which too much waits is not told: it goes on telling of changes, which harms nobody.
    pub(crate) fn tell(self, view: &dyn View, effects: &mut Effects) -> Result<(), ApplyError> {
        for (shard, quotes) in self.0 {
            if planted!("unquoted_still_told") {
                continue;
            }
            if let Some(slot) = outbox::reserve_within(view, shard, QUOTES_PENDING_MAX)? {
                slot.fill(Delivery::Unquotes { quotes }, effects);
            }
        }
        Ok(())
    }
}

/// Forgets channels that quote messages of this shard no more.
pub(super) fn forget(view: &dyn View, quotes: &[Unquoted], effects: &mut Effects) -> Result<(), ApplyError> {
    for (channel, of, original) in quotes {
        let log = read::<LogRecord>(view, &keys::log(*of))?;
        if log.is_some_and(|log| log.epoch == original.epoch) {
            effects.delete(keys::quoted_by_channel(*of, original.seq, *channel));
        }
    }
    Ok(())
}
