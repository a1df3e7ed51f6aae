//! Retention in the fan-out: entries removed from the log are evicted from the ring, and subscribers do not
//! wait for them.

use throng_protocol::ids::{Epoch, Seq};
use throng_protocol::model::Hole;

use super::{ChannelFanout, Open};
use crate::crew::Seat;
use crate::effect::Effect;
use crate::frames::emptied;
use crate::ring::{Ring, RingLimits};

impl ChannelFanout {
    /// The feed says that the log begins with this entry: what was before it is gone by retention, and goes here too. The
    /// fences among it are told or follow, with the place before this entry.
    pub fn on_kept(&mut self, epoch: Epoch, oldest: Seq, effects: &mut Vec<Effect>) {
        let Some(open) = self
            .open
            .as_mut()
            .filter(|open| open.epoch == epoch && !open.apart)
        else {
            return;
        };
        open.keep_from(oldest);
        if open.pass_gone(self.limits, epoch, Seq(oldest.0.saturating_sub(1))) {
            self.tell_workers(effects);
        }
    }

    /// A page says so. Whether it may be used: one that was read before entries went that are known to be gone may hold
    /// some from after a fence, whose place has gone with them.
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

    /// The next entry there is behind a session's cursor is `next`: the others are gone by retention. A subscription
    /// that ends before it has got everything.
    pub fn passed(&mut self, seat: Seat, epoch: Epoch, from: Seq, next: Seq) {
        let current = self.open.as_ref().is_some_and(|open| open.epoch == epoch);
        if let Some(subscriber) = self.crews.get_mut(seat).filter(|_| current)
            && subscriber.cursor == from
            && next > subscriber.cap
        {
            // Its end names the last entry that the client has or will have.
            subscriber.cap = from;
        }
    }
}

impl Open {
    /// The log begins with this entry.
    pub(super) fn keep_from(&mut self, oldest: Seq) {
        let before = self.oldest.max(Seq(1));
        self.oldest = self.oldest.max(oldest);
        self.ring.keep_from(self.oldest);
        // Changes that are kept show nothing of a message that is not.
        self.ring.replace_changes(before, self.oldest, |frame| {
            emptied(frame, Hole::Retention, Seq(0))
        });
    }

    /// A page after what is held begins after `prev`. If what lies between is gone, the ring goes on there: nobody
    /// brings it.
    pub(super) fn pass_gone(&mut self, limits: RingLimits, epoch: Epoch, prev: Seq) -> bool {
        let gone = epoch == self.epoch && prev > self.ring.head() && prev < self.oldest;
        if gone {
            self.ring = Ring::new(limits, prev);
            self.known = self.known.max(prev);
        }
        gone
    }
}
