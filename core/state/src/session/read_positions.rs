//! Read positions, shared by all devices of a user.
//!
//! The higher position wins, so reports may be late, duplicated or reordered. Only "mark as unread" moves a
//! position back. It starts a new *generation*, and reports from an earlier generation are ignored.

use std::collections::BTreeMap;

use throng_planted::injected_bug;
use throng_protocol::cluster::ReadUpTo;
use throng_protocol::ids::{Seq, ShardId, UserRef};

use crate::command::UserRead;
use crate::effect::Effects;
use crate::keys;
use crate::outcome::Outcome;
use crate::record::{ReadAllRecord, ReadRecord, read as read_record};
use crate::reply::Reply;
use crate::view::View;

/// Applies reports of read positions, and replies with the resulting position for each.
pub(super) fn read(view: &dyn View, index: u64, reads: &[UserRead], effects: &mut Effects) -> Outcome {
    let mut changed = BTreeMap::new();
    let mut results = Vec::with_capacity(reads.len());
    let mut bumped = Vec::new();
    for read in reads {
        let key = keys::read_position(&read.app, &read.user, read.channel);
        // A channel may occur twice in one command, and the view lacks this command's writes, so look in `changed` first.
        let stored = match changed.get(&key) {
            Some(stored) => Some(*stored),
            None => read_record::<ReadRecord>(view, &key)?,
        };
        let mut updated = read.apply_to(stored, index);
        if effects.level().follows_threads() && updated.position.epoch == read.position.epoch {
            let is_same_log = stored.is_some_and(|stored| stored.position.epoch == read.position.epoch);
            updated.head = read.head.max(if is_same_log { updated.head } else { Seq(0) });
        }
        debug_assert!(
            stored.is_none_or(|stored| updated.generation >= stored.generation
                && updated.position.epoch >= stored.position.epoch),
            "the generation and the epoch of a read position only advance"
        );
        if stored != Some(updated) {
            let changed_now = ReadRecord {
                changed: index,
                ..updated
            };
            changed.insert(key, changed_now);
            bumped.push((&read.inbox, read.channel));
        }
        results.push(ReadUpTo {
            position: updated.position,
            generation: updated.generation,
        });
    }
    for (key, record) in changed {
        effects.put(key, &record);
    }
    super::inbox::bump(view, bumped, effects)?;
    Ok(Reply::Read(results))
}

/// Marks all entries up to these log indexes of the message shards as read. A later "mark as unread" exempts its channel.
pub(super) fn read_all(
    view: &dyn View,
    index: u64,
    UserRef { app, user }: UserRef<'_>,
    shards: &[(ShardId, u64)],
    effects: &mut Effects,
) -> Outcome {
    let key = keys::read_all(app, user);
    let stored = read_record::<ReadAllRecord>(view, &key)?.unwrap_or_default();
    let mut all: BTreeMap<ShardId, u64> = stored.shards.iter().copied().collect();
    // A request with a position behind the stored one is outdated. It keeps the old `changed`, so it overrides no later "mark as unread".
    let is_older = shards
        .iter()
        .any(|(shard, position)| all.get(shard).is_some_and(|stored| stored > position));
    for (shard, position) in shards {
        let stored = all.entry(*shard).or_default();
        *stored = (*stored).max(*position);
    }
    let record = ReadAllRecord {
        shards: all.into_iter().collect(),
        changed: if is_older { stored.changed } else { index },
    };
    effects.put(key, &record);
    Ok(Reply::Done)
}

impl UserRead {
    /// The record that results from applying this report to the stored one.
    fn apply_to(&self, stored: Option<ReadRecord>, index: u64) -> ReadRecord {
        let Some(stored) = stored else {
            // No position is stored, so ignore the generation that the device reports and start counting anew.
            return ReadRecord {
                position: self.position,
                generation: u32::from(self.back),
                back: if self.back { index } else { 0 },
                changed: index,
                head: Seq(0),
            };
        };
        let record = |generation, rewound| ReadRecord {
            position: self.position,
            generation,
            back: rewound,
            ..stored
        };
        let is_old = self.generation < stored.generation && !injected_bug!("old_report_counts");
        if is_old || self.position.epoch < stored.position.epoch {
            stored
        } else if self.back {
            record(stored.generation.saturating_add(1), index)
        } else if self.position > stored.position || injected_bug!("reading_goes_back") {
            record(stored.generation, stored.back)
        } else {
            stored
        }
    }
}
