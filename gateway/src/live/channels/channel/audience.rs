//! Drives a channel's [`AudienceFanout`](throng_fanout::AudienceFanout): wakes the sessions that are due an `Audience`, and
//! reports the viewer count.

use std::sync::Arc;

use bytes::Bytes;
use throng_fanout::Seat;
use throng_protocol::cluster::{FeedEvent, direct_users};
use tokio::task::yield_now;
use tokio::time::timeout_at;

use super::{Channel, Inner};
use crate::limits::AUDIENCE_WAKES_MAX;
use crate::live::channels::lane::Lanes;

impl Channel {
    /// The `Audience` frame that a session is due, if any. It is none after a fence.
    pub fn take_audience(&self, seat: Seat) -> Option<Bytes> {
        let mut inner = self.inner.lock();
        if !inner.audience.contains(seat) || !inner.fanout.is_live(seat) {
            return None;
        }
        let frame = inner.audience.take(self.clock.now_ms(), seat)?;
        self.metrics.audience.frames.inc();
        Some(frame)
    }

    /// Whether a session is subscribed, and no fence has ended that.
    pub fn is_live(&self, seat: Seat) -> bool {
        self.inner.lock().fanout.is_live(seat)
    }

    /// Handles the feed events that concern the audience.
    pub(super) fn observe_audience(&self, inner: &mut Inner, event: &FeedEvent) {
        match event {
            FeedEvent::Opened { .. } | FeedEvent::Reset { .. } => inner.viewer_reports.on_lost(),
            FeedEvent::Audience { state, .. } if inner.fanout.knows_fences(state.fenced) => {
                inner.audience.on_state(self.clock.now_ms(), state.clone());
            }
            FeedEvent::Fence { .. } if self.is_direct() => {}
            _ => return,
        }
        self.audience_timer.notify_one();
    }

    fn is_direct(&self) -> bool {
        direct_users(&self.info.group).is_some()
    }

    /// Never returns.
    pub(in crate::live::channels) async fn pace_audience(self: &Arc<Self>, lanes: &Lanes) {
        loop {
            let changed = self.audience_timer.notified();
            match self.poll_audience(lanes) {
                Some(due_ms) if due_ms <= self.clock.now_ms() => yield_now().await,
                Some(due_ms) => drop(timeout_at(self.clock.instant(due_ms), changed).await),
                None => changed.await,
            }
        }
    }

    /// Does one step of the work that is due, and returns the time of the next.
    fn poll_audience(self: &Arc<Self>, lanes: &Lanes) -> Option<u64> {
        let now_ms = self.clock.now_ms();
        let inner = &mut *self.inner.lock();
        for seat in std::iter::from_fn(|| inner.audience.pop_due(now_ms)).take(AUDIENCE_WAKES_MAX) {
            let of_worker = inner.receivers.get(&seat.worker);
            if let Some(receiver) = of_worker.and_then(|of_worker| of_worker.get(&seat.session)) {
                receiver.note(self);
            }
        }
        // Any fence of a direct chat may be a block, and the count would show the blocked user when the other has the chat open.
        // Until the feed is open, its fences are unknown.
        let may_be_fenced = !inner.fanout.knows_fences(0) || inner.fanout.knows_fences(1);
        let count = match may_be_fenced && self.is_direct() {
            true => 0,
            false => u32::try_from(inner.fanout.subscribers()).unwrap_or(u32::MAX),
        };
        if inner.viewer_reports.take(now_ms, count)
            && let Some(node) = inner.node
            && lanes.report_viewers(node, self.info.number, count)
        {
            inner.viewer_reports.on_lost();
        }
        let report_ms = inner.viewer_reports.due_ms(count);
        inner.audience.poll_timeout().into_iter().chain(report_ms).min()
    }
}
