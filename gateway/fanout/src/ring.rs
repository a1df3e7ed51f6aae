//! The hot ring: a bounded ring buffer of one channel's latest, contiguous delivery frames.

use std::collections::VecDeque;

use bytes::Bytes;
use throng_protocol::ids::{Epoch, Seq, Ts, UserNumber};
use throng_protocol::model::EntryKind;

use crate::copies::FrameCopies;
use crate::meter::{Meter, footprint};
use crate::subscription::Frames;

/// The default byte limit of a ring: one second of 2,000 frames of 256 bytes, or two frames of the maximum size.
pub const RING_BYTES_MAX: usize = 512 * 1024;

/// The default frame limit of a ring. It bounds the per-entry overhead of many tiny messages.
pub const RING_FRAMES_MAX: usize = 2_048;

/// Identifies the state of a ring's frames, to invalidate copies. It changes with the epoch, and when a frame is replaced.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Revision {
    pub epoch: Epoch,
    pub replaced: u64,
}

/// One entry of the ring; 72 bytes besides its frames.
#[derive(Debug, Clone)]
pub(crate) struct Slot {
    pub seq: Seq,
    ts: Ts,
    pub kind: EntryKind,
    /// The message that this entry changes; 0 if it is not a change.
    pub target: Seq,
    /// The frame for all subscribers. For a targeted entry, it is the placeholder that non-recipients receive.
    pub frame: Bytes,
    /// Set for a targeted entry.
    pub targeted: Option<Box<TargetedFrame>>,
}

/// The real frame of a targeted entry, and the users who may read it.
#[derive(Debug, Clone)]
pub(crate) struct TargetedFrame {
    pub readers: Vec<UserNumber>,
    pub frame: Bytes,
}

impl Slot {
    fn bytes(&self) -> usize {
        self.frame.len() + self.targeted.as_ref().map_or(0, |targeted| targeted.frame.len())
    }
}

/// The readers of the targeted entries among `slots`, ascending.
pub(crate) fn readers<'a>(slots: impl Iterator<Item = &'a Slot>) -> Vec<UserNumber> {
    let targeted = slots.filter_map(|slot| slot.targeted.as_deref());
    let mut readers: Vec<_> = targeted.flat_map(|frame| frame.readers.iter().copied()).collect();
    readers.sort_unstable();
    readers.dedup();
    readers
}

/// The size limits of a ring.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RingLimits {
    /// The maximum total size of the frames. A single larger frame is still stored, alone.
    pub bytes_max: usize,
    pub frames_max: usize,
}

impl Default for RingLimits {
    fn default() -> Self {
        Self {
            bytes_max: RING_BYTES_MAX,
            frames_max: RING_FRAMES_MAX,
        }
    }
}

/// The frames of the entries in (`base`, `head`]: one per entry, without gaps.
#[derive(Debug, Clone)]
pub struct Ring {
    limits: RingLimits,
    base: Seq,
    head: Seq,
    bytes: usize,
    /// The number of frames replaced so far.
    replaced: u64,
    slots: VecDeque<Slot>,
    /// Counts these frames, and those derived from them.
    pub(crate) meter: Meter,
}

impl Ring {
    /// An empty ring whose first entry will be the one after `head`.
    pub fn new(limits: RingLimits, head: Seq) -> Self {
        Self::metered(limits, head, Meter::default())
    }

    pub(crate) fn metered(limits: RingLimits, head: Seq, meter: Meter) -> Self {
        Self {
            limits,
            base: head,
            head,
            bytes: 0,
            replaced: 0,
            slots: VecDeque::new(),
            meter,
        }
    }

    /// The entry before the ring's oldest one.
    pub fn base(&self) -> Seq {
        self.base
    }

    /// The newest entry. It equals `base` if the ring is empty.
    pub fn head(&self) -> Seq {
        self.head
    }

    /// The total size of the frames.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn len(&self) -> usize {
        self.slots.len()
    }

    pub fn is_empty(&self) -> bool {
        self.slots.is_empty()
    }

    /// Appends the frame of the entry after the head, and evicts the oldest frames while a limit is exceeded.
    pub fn push(&mut self, seq: Seq, ts: Ts, frame: Bytes) {
        self.push_change(seq, ts, EntryKind::Message, Seq(0), frame, None);
    }

    /// Like [`Self::push`], for any entry, including changes and targeted entries.
    pub(crate) fn push_change(
        &mut self,
        seq: Seq,
        ts: Ts,
        kind: EntryKind,
        target: Seq,
        frame: Bytes,
        mut targeted: Option<Box<TargetedFrame>>,
    ) {
        debug_assert!(seq > self.head, "entries are added in order");
        self.head = seq;
        let frame = self.meter.track(frame);
        if let Some(targeted) = &mut targeted {
            targeted.frame = self.meter.track(std::mem::take(&mut targeted.frame));
        }
        let slot = Slot {
            seq,
            ts,
            kind,
            target,
            frame,
            targeted,
        };
        self.bytes += slot.bytes();
        self.slots.push_back(slot);
        while self.slots.len() > self.limits.frames_max.max(1)
            || (self.bytes > self.limits.bytes_max && self.slots.len() > 1)
        {
            let Some(oldest) = self.slots.pop_front() else {
                break;
            };
            self.bytes -= oldest.bytes();
            self.base = oldest.seq;
        }
        // Release the capacity that a burst has left behind.
        if self.slots.capacity() > 64 && self.slots.len() * 4 < self.slots.capacity() {
            self.slots.shrink_to(self.slots.len() * 2);
        }
    }

    /// Evicts the entries before `oldest`.
    pub fn evict_before(&mut self, oldest: Seq) {
        while let Some(slot) = self.slots.pop_front_if(|slot| slot.seq < oldest) {
            self.bytes -= slot.bytes();
            self.base = slot.seq;
        }
    }

    pub(crate) fn footprint(&self) -> usize {
        footprint(self.slots.len(), self.bytes)
    }

    /// Evicts the oldest entries until the footprint is at most `bytes`.
    pub(crate) fn trim(&mut self, bytes: usize) {
        while self.footprint() > bytes
            && let Some(oldest) = self.slots.front()
        {
            self.evict_before(oldest.seq.next());
        }
        self.slots.shrink_to(self.slots.len() * 2);
    }

    pub(crate) fn replaced(&self) -> u64 {
        self.replaced
    }

    /// Replaces those frames of a message and of its changes that are still in the ring.
    pub fn replace(&mut self, message: Seq, rewrite: impl Fn(&Bytes) -> Bytes) {
        self.replace_where(|seq, target| seq == message || target == message, rewrite);
    }

    /// Replaces the frames of changes to messages `from..to`.
    pub(crate) fn replace_changes(&mut self, from: Seq, to: Seq, rewrite: impl Fn(&Bytes) -> Bytes) {
        // This runs for every feed batch, so skip the scan in the usual case that retention has not advanced.
        if from < to {
            self.replace_where(|_, target| target >= from && target < to, rewrite);
        }
    }

    /// Replaces the frames for which `predicate(seq, target)` holds. `target` is 0 unless the entry is a change.
    fn replace_where(&mut self, predicate: impl Fn(Seq, Seq) -> bool, rewrite: impl Fn(&Bytes) -> Bytes) {
        for slot in &mut self.slots {
            if predicate(slot.seq, slot.target) {
                let before = slot.bytes();
                // The placeholder of a targeted entry has no content to remove.
                match &mut slot.targeted {
                    Some(targeted) => targeted.frame = self.meter.track(rewrite(&targeted.frame)),
                    None => slot.frame = self.meter.track(rewrite(&slot.frame)),
                }
                self.bytes = self.bytes - before + slot.bytes();
                self.replaced += 1;
            }
        }
    }

    /// The frames in (`cursor`, `cap`] as `reader` receives them, and the last entry among them. Stops at `budget` bytes, but
    /// always includes the first frame. `None` if `cursor` has fallen out of the ring.
    pub fn frames_after(
        &self,
        reader: UserNumber,
        cursor: Seq,
        cap: Seq,
        budget: usize,
        copies: &mut FrameCopies,
    ) -> Option<(Frames, Seq)> {
        if cursor < self.base {
            return None;
        }
        // Fast path: a subscriber that keeps up lacks only the head.
        if cursor.0.wrapping_add(1) == self.head.0
            && self.head.0 <= cap.0
            && let Some(slot) = self.slots.back()
            && slot.targeted.is_none()
        {
            return Some((
                Frames::inline([copies.get_or_copy(slot.seq, &slot.frame, &self.meter)]),
                slot.seq,
            ));
        }
        let start = self.index_after(cursor);
        let mut frames = Frames::new();
        let mut bytes = 0;
        let mut last = cursor;
        for slot in self.slots.range(start..).take_while(|slot| slot.seq <= cap) {
            let targeted = slot.targeted.as_ref();
            let targeted = targeted.filter(|targeted| targeted.readers.contains(&reader));
            let len = targeted.map_or(slot.frame.len(), |targeted| targeted.frame.len());
            if !frames.is_empty() && bytes + len > budget {
                break;
            }
            bytes += len;
            last = slot.seq;
            frames.push(match targeted {
                Some(targeted) => targeted.frame.clone(),
                None => copies.get_or_copy(slot.seq, &slot.frame, &self.meter),
            });
        }
        Some((frames, last))
    }

    /// Bytes of the frames in (`after`, `until`].
    pub fn bytes_between(&self, after: Seq, until: Seq) -> usize {
        self.between(after, until).map(Slot::bytes).sum()
    }

    /// The held entries in (`after`, `until`].
    pub(crate) fn between(&self, after: Seq, until: Seq) -> impl Iterator<Item = &Slot> {
        let slots = self.slots.range(self.index_after(after)..);
        slots.take_while(move |slot| slot.seq <= until)
    }

    /// The index of the first held entry after `seq`.
    fn index_after(&self, seq: Seq) -> usize {
        // A subscriber that keeps up lacks only the head, which needs no search.
        if seq.0.wrapping_add(1) == self.head.0 {
            return self.slots.len().saturating_sub(1);
        }
        self.slots.partition_point(|slot| slot.seq <= seq)
    }

    /// The entry before the newest `count` held entries.
    pub(crate) fn before_newest(&self, count: usize) -> Seq {
        self.slots
            .iter()
            .nth_back(count)
            .map_or(self.base, |slot| slot.seq)
    }

    /// Whether the entries after `seq` take more than a quarter of the ring, or have overflowed it.
    pub(crate) fn is_filling(&self, seq: Seq) -> bool {
        seq < self.base
            || self.slots.len() - self.index_after(seq) > self.limits.frames_max / 4
            || self.bytes_between(seq, self.head) > self.limits.bytes_max / 4
    }

    /// The last entry whose timestamp is at most `ts`, if the ring alone can determine it.
    pub fn locate(&self, ts: Ts) -> Option<(Seq, Ts)> {
        let behind = self.slots.partition_point(|slot| slot.ts <= ts);
        let slot = self.slots.get(behind.checked_sub(1)?)?;
        // The log may have entries beyond the ring's head whose timestamps are also at most `ts`.
        let is_exact = slot.ts == ts || behind < self.slots.len();
        is_exact.then_some((slot.seq, slot.ts))
    }

    /// The timestamps of up to `count` newest entries, newest first.
    pub fn newest(&self, count: usize) -> impl Iterator<Item = Ts> {
        self.slots.iter().rev().take(count).map(|slot| slot.ts)
    }

    /// The timestamp of the first held entry after `seq`.
    pub(crate) fn ts_after(&self, seq: Seq) -> Option<Ts> {
        self.slots.get(self.index_after(seq)).map(|slot| slot.ts)
    }

    /// The timestamp of an entry, if it is in the ring.
    pub fn ts_of(&self, seq: Seq) -> Option<Ts> {
        let index = self.slots.partition_point(|slot| slot.seq < seq);
        self.slots
            .get(index)
            .filter(|slot| slot.seq == seq)
            .map(|slot| slot.ts)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALL: Seq = Seq(u64::MAX);
    const READER: UserNumber = UserNumber(1);

    fn ring(frames_max: usize, bytes_max: usize) -> Ring {
        Ring::new(
            RingLimits {
                bytes_max,
                frames_max,
            },
            Seq(0),
        )
    }

    fn frame(len: usize) -> Bytes {
        Bytes::from(vec![0; len])
    }

    #[test]
    fn the_oldest_frames_are_evicted_when_either_limit_is_exceeded() {
        let mut by_count = ring(2, 1_000);
        let mut by_bytes = ring(100, 25);
        for seq in 1..=3 {
            by_count.push(Seq(seq), Ts(seq * 10), frame(10));
            by_bytes.push(Seq(seq), Ts(seq * 10), frame(10));
        }
        for ring in [&by_count, &by_bytes] {
            assert_eq!(
                (ring.base(), ring.head(), ring.len(), ring.bytes()),
                (Seq(1), Seq(3), 2, 20)
            );
            assert_eq!(
                ring.frames_after(READER, Seq(0), ALL, 1_000, &mut FrameCopies::shared()),
                None
            );
            assert_eq!(
                ring.frames_after(READER, Seq(1), ALL, 1_000, &mut FrameCopies::shared())
                    .map(|(frames, last)| (frames.len(), last)),
                Some((2, Seq(3)))
            );
        }
    }

    #[test]
    fn a_frame_over_the_byte_limit_is_stored_alone() {
        let mut ring = ring(10, 5);
        ring.push(Seq(1), Ts(10), frame(3));
        ring.push(Seq(2), Ts(20), frame(100));
        assert_eq!((ring.len(), ring.bytes(), ring.base()), (1, 100, Seq(1)));
    }

    #[test]
    fn a_byte_budget_limits_a_read_but_admits_at_least_one_frame() {
        let mut ring = ring(10, 1_000);
        for seq in 1..=4 {
            ring.push(Seq(seq), Ts(seq * 10), frame(10));
        }
        let truncated = |budget| {
            ring.frames_after(READER, Seq(1), ALL, budget, &mut FrameCopies::shared())
                .map(|(frames, last)| (frames.len(), last))
        };
        assert_eq!(truncated(0), Some((1, Seq(2))));
        assert_eq!(truncated(29), Some((2, Seq(3))));
        assert_eq!(truncated(30), Some((3, Seq(4))));
        assert_eq!(
            ring.frames_after(READER, Seq(4), ALL, 10, &mut FrameCopies::shared()),
            Some((Frames::new(), Seq(4)))
        );
        assert_eq!(
            ring.frames_after(READER, Seq(9), ALL, 10, &mut FrameCopies::shared()),
            Some((Frames::new(), Seq(9)))
        );
    }

    #[test]
    fn a_read_stops_at_the_cap() {
        let mut ring = ring(10, 1_000);
        for seq in 1..=4 {
            ring.push(Seq(seq), Ts(seq * 10), frame(10));
        }
        let count = |cap| {
            ring.frames_after(READER, Seq(1), Seq(cap), 1_000, &mut FrameCopies::shared())
                .map(|(frames, last)| (frames.len(), last))
        };
        assert_eq!(count(3), Some((2, Seq(3))));
        assert_eq!(count(1), Some((0, Seq(1))));
        assert_eq!(count(9), Some((3, Seq(4))));
    }

    #[test]
    fn a_timestamp_is_located_only_if_the_ring_can_determine_it() {
        let mut ring = ring(2, 1_000);
        for seq in 1..=3 {
            ring.push(Seq(seq), Ts(seq * 10), frame(10));
        }
        assert_eq!(ring.locate(Ts(19)), None, "the preceding entry is evicted");
        assert_eq!(ring.locate(Ts(20)), Some((Seq(2), Ts(20))));
        assert_eq!(ring.locate(Ts(29)), Some((Seq(2), Ts(20))));
        assert_eq!(ring.locate(Ts(30)), Some((Seq(3), Ts(30))));
        assert_eq!(ring.locate(Ts(31)), None, "the log may have later entries");
        assert_eq!((ring.ts_of(Seq(2)), ring.ts_of(Seq(1))), (Some(Ts(20)), None));
        assert_eq!(ring.newest(1).collect::<Vec<_>>(), [Ts(30)]);
        assert_eq!(ring.newest(9).collect::<Vec<_>>(), [Ts(30), Ts(20)]);
    }

    proptest::proptest! {
        /// A log's timestamps increase strictly, regardless of the leader's clock: with the clock, or by one while the
        /// clock is behind.
        #[test]
        fn locating_a_timestamp_agrees_with_a_search_of_the_whole_log(
            leaps in proptest::collection::vec(proptest::prop_oneof![0u64..3, 0u64..1_000], 1..40),
            frames_max in 1usize..12,
            asked in 0u64..30_000,
        ) {
            let mut ring = ring(frames_max, 100_000);
            let mut log = Vec::new();
            let mut stamp = Ts(0);
            for (seq, leap) in (1..).zip(leaps) {
                // A leap of 0 simulates a clock that was set back.
                stamp = stamp.advance(if leap == 0 { Ts(0) } else { Ts(stamp.0 + leap) });
                ring.push(Seq(seq), stamp, frame(1));
                log.push((Seq(seq), stamp));
            }
            let stamps = log.iter().map(|(_, ts)| ts.0).chain([asked, stamp.0 + 1, u64::MAX]);
            for ts in stamps.flat_map(|ts| [ts.saturating_sub(1), ts]).map(Ts) {
                let found = log.iter().rev().find(|(_, at)| *at <= ts).copied();
                let held = found.is_some_and(|(seq, _)| seq > ring.base());
                let certain = held && (ts < stamp || found.is_some_and(|(_, at)| at == ts));
                proptest::prop_assert_eq!(ring.locate(ts), found.filter(|_| certain), "{:?}", ts);
            }
        }
    }
}
