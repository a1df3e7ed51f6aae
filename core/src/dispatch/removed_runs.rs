//! Finds the far end of a run of changes and removed messages, so that a view can skip it.
//!
//! After a raid, every member opens the channel at the same run. The node therefore remembers long runs, which never become invalid.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use throng_protocol::cluster::{Direction, Reply, ReplyResult};
use throng_protocol::fair::Flow;
use throng_protocol::ids::{ChannelNumber, Epoch, Position, Seq};
use throng_protocol::placement::Plane;
use throng_state::View;
use throng_state::limits::REMOVED_RUN_SCAN_MAX;
use throng_state::query::removed_runs::{self, RunSearch};

use super::Context;
use super::message::{ShardChannel, channel_unknown};
use crate::limits::{REMOVED_RUN_STEPS_MAX, REMOVED_RUNS_CACHED_MAX};

/// A log, and whether its thread-only replies belong to runs.
type RunKind = (ChannelNumber, Epoch, bool);

/// The last entry of each known run, by its first.
#[derive(Debug, Default)]
pub(crate) struct KnownRuns(Mutex<BTreeMap<(RunKind, Seq), Seq>>);

impl KnownRuns {
    /// The first and the last entry of a known run that contains `seq`.
    fn containing(&self, kind: RunKind, seq: Seq) -> Option<(Seq, Seq)> {
        let runs = self.0.lock();
        let ((_, first), last) = runs.range((kind, Seq(0))..=(kind, seq)).next_back()?;
        (seq <= *last).then_some((*first, *last))
    }

    /// Adds a run, and merges it with those that it overlaps.
    fn insert(&self, kind: RunKind, mut first: Seq, mut last: Seq) {
        let mut runs = self.0.lock();
        while let Some((&key, &end)) = runs
            .range((kind, Seq(0))..=(kind, last))
            .next_back()
            .filter(|(_, end)| **end >= first)
        {
            (first, last) = (first.min(key.1), last.max(end));
            runs.remove(&key);
        }
        if runs.len() >= REMOVED_RUNS_CACHED_MAX {
            runs.clear();
        }
        runs.insert((kind, first), last);
    }
}

/// The anchor of the page beyond the run that adjoins `anchor`. An older state only shortens the run, so the leader lease suffices.
pub(super) async fn skip(
    ctx: &Context,
    log: ShardChannel,
    anchor: Seq,
    direction: Direction,
    skips_replies: bool,
) -> ReplyResult {
    let channel = log.channel;
    let replica = ctx.cluster.replica_of(log.shard, Plane::Message)?;
    replica.check_lease().await?;
    let record = replica
        .read(|view| removed_runs::log(view, channel))
        .await?
        .ok_or_else(|| channel_unknown(channel))?;
    let owner = || Some(Flow::group(&record.info.app, &record.info.group));
    let kind = (channel, record.epoch, skips_replies);
    let mut search = RunSearch {
        channel,
        direction,
        skips_replies,
        anchor,
        end: anchor,
    };
    let start = search.next_seq();
    for _ in 0..REMOVED_RUN_STEPS_MAX {
        if let Some((first, last)) = ctx.removed_runs.containing(kind, search.next_seq()) {
            search.end = if direction == Direction::Before {
                first
            } else {
                last
            };
        }
        let step = move |view: &dyn View| {
            let mut next = search;
            next.step(view).map(|is_done| (next, is_done))
        };
        let is_done;
        (search, is_done) = replica.read_history(&owner, step).await?;
        if is_done {
            break;
        }
    }
    if anchor.0.abs_diff(search.end.0) >= REMOVED_RUN_SCAN_MAX as u64 {
        ctx.removed_runs
            .insert(kind, start.min(search.end), start.max(search.end));
    }
    let seq = replica.read(|view| search.page_anchor(view)).await?;
    Ok(Reply::Anchor(Position {
        epoch: record.epoch,
        seq,
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlapping_runs_merge_and_others_stay_apart() {
        let runs = KnownRuns::default();
        let kind = (ChannelNumber(1), Epoch(1), false);
        for (first, last) in [(10, 20), (30, 40), (60, 70), (15, 35)] {
            runs.insert(kind, Seq(first), Seq(last));
        }
        let found = [9, 10, 40, 41, 70].map(|seq| {
            runs.containing(kind, Seq(seq))
                .map(|(first, last)| (first.0, last.0))
        });
        assert_eq!(
            found,
            [None, Some((10, 40)), Some((10, 40)), None, Some((60, 70))]
        );
        assert_eq!(
            runs.containing((ChannelNumber(1), Epoch(2), false), Seq(10)),
            None
        );
    }
}
