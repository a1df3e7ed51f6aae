//! Retention in the fan-out: entries removed from the log are evicted from the ring, and subscribers do not
//! wait for them.

use throng_protocol::ids::{Epoch, Seq};
use throng_protocol::model::Hole;

use super::{ChannelFanout, Open};
use crate::effect::Effect;
use crate::frames::emptied;
use crate::partition::Seat;
use crate::ring::{Ring, RingLimits};

impl ChannelFanout {
    /// Handles the feed's notice that retention has removed the entries before `oldest`, and evicts them from the ring.
    /// Fences in the removed range have already arrived, or will arrive with the position just before `oldest`.
    pub fn on_kept(&mut self, epoch: Epoch, oldest: Seq, effects: &mut Vec<Effect>) {
        let Some(open) = self
            .open
            .as_mut()
            .filter(|open| open.epoch == epoch && !open.out_of_sync)
        else {
            return;
        };
        open.keep_from(oldest);
        if open.skip_removed(self.limits, epoch, Seq(oldest.0.saturating_sub(1))) {
            self.notify_workers(effects);
        }
    }

    /// Records the oldest retained entry as reported by a page. Returns `false` if the page predates a known retention pass. It must
    /// then be discarded: it may contain entries after a fence whose exact position was removed with them.
    #[must_use]
    pub fn note_kept(&mut self, epoch: Epoch, oldest: Seq) -> bool {
        let Some(open) = self.open.as_mut().filter(|open| open.epoch == epoch) else {
            return true;
        };
        let current = oldest >= open.oldest;
        open.keep_from(oldest);
        current
    }

    /// Drops all frames, as if the ring had overflowed: an erasure has rewritten entries in the log.
    pub fn clear_ring(&mut self) {
        if let Some(open) = &mut self.open {
            open.ring.keep_from(open.ring.head().next());
        }
    }

    /// Reports that retention has removed the entries between a session's cursor `from` and `next`. If the subscription's cap
    /// is below `next`, nothing is left to deliver, and it ends at the cursor.
    pub fn passed(&mut self, seat: Seat, epoch: Epoch, from: Seq, next: Seq) {
        let current = self.open.as_ref().is_some_and(|open| open.epoch == epoch);
        if let Some(subscriber) = self.partitions.get_mut(seat).filter(|_| current)
            && subscriber.cursor == from
            && next > subscriber.cap
        {
            // The `Ended` frame must not name an entry that the client will never receive.
            subscriber.cap = from;
        }
    }
}

impl Open {
    /// Evicts the entries before `oldest`, which retention has removed from the log.
    pub(super) fn keep_from(&mut self, oldest: Seq) {
        let before = self.oldest.max(Seq(1));
        self.oldest = self.oldest.max(oldest);
        self.ring.keep_from(self.oldest);
        // A retained change must not reveal the content of a removed message.
        self.ring.replace_changes(before, self.oldest, |frame| {
            emptied(frame, Hole::Retention, Seq(0))
        });
    }

    /// Restarts the ring after `prev` if retention has removed all entries between the ring's head and there, since they
    /// will never arrive. Returns whether it did.
    pub(super) fn skip_removed(&mut self, limits: RingLimits, epoch: Epoch, prev: Seq) -> bool {
        let gone = epoch == self.epoch && prev > self.ring.head() && prev < self.oldest;
        if gone {
            self.ring = Ring::metered(limits, prev, self.ring.meter.clone());
            self.known = self.known.max(prev);
        }
        gone
    }
}
