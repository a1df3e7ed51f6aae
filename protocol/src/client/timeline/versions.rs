//! Narrows stale ranges down to the blocks that have changed.
//!
//! A returning client with 50,000 cached messages would need 170 requests for changes, most of them empty.
//! One response with block versions revalidates all unchanged blocks and leaves only the others to fetch.

use super::{Stale, Timeline};
use crate::model::block::BlockVersions;
use crate::model::ids::Seq;
use crate::model::limits::CHANGES_RANGE_MAX;

impl Timeline {
    /// The range for which to request block versions: from the first stale entry after `after` to the last,
    /// with its `since`. `None` if one request for changes covers all stale entries. Start with `after` 0,
    /// then pass the `through` of each response.
    pub fn versions_wanted(&self, head: Seq, after: Seq) -> Option<Stale> {
        let mut stale = self.stale(head);
        stale.retain(|stale| stale.to > after);
        let (first, last) = (stale.first()?, stale.last()?);
        let (from, to) = (first.from.max(after.next()), last.to);
        // Gaps count too: small stale ranges that are far apart would take a request each.
        let span = to.next().0.saturating_sub(from.0);
        let since = stale.iter().map(|stale| stale.since).min()?;
        (span > CHANGES_RANGE_MAX).then_some(Stale { from, to, since })
    }

    /// Applies the response for such a range: entries in blocks that have not changed since they were cached
    /// are no longer stale.
    pub fn versions(&mut self, asked: Stale, found: &BlockVersions) {
        if found.epoch != self.epoch {
            return;
        }
        self.kept_from(found.epoch, found.oldest);
        let through = found.through.min(asked.to);
        for stale in self.stale(found.head) {
            // Skip a range loaded since the request whose `since` is below `asked.since`: the response omits changes that old.
            if stale.since >= asked.since {
                let (from, to) = (stale.from.max(asked.from), stale.to.min(through));
                for (from, to) in unchanged(from, to, stale.since, found) {
                    self.note(from, to, found.head);
                }
            }
        }
    }
}

/// The parts of `from..=to` whose blocks have not changed after `since`.
fn unchanged(from: Seq, to: Seq, since: Seq, found: &BlockVersions) -> Vec<(Seq, Seq)> {
    let mut parts = Vec::new();
    let mut next = from;
    for changed in found.changed.iter().filter(|changed| changed.version > since) {
        let (first, last) = (changed.block.first(), changed.block.last());
        if last < next {
            continue;
        }
        if first > to {
            break;
        }
        if first > next {
            parts.push((next, Seq(first.0 - 1)));
        }
        next = last.next();
    }
    if next <= to {
        parts.push((next, to));
    }
    parts
}
