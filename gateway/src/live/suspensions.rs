//! Ends the sessions of suspended users.

use std::collections::BTreeMap;

use throng_protocol::ids::UserNumber;
use tokio::time::{Instant, sleep_until};

use super::LiveState;
use super::lists::Revocation;
use crate::cache::Caches;
use crate::clock::Clock;
use crate::limits::{ERASURE_POLL, ERASURE_REPEAT};
use crate::upstream::Upstream;

/// Follows the change log until dropped.
pub(crate) async fn poll_suspensions(clock: Clock, upstream: &Upstream, caches: &Caches, live: &LiveState) {
    // A login that was in flight at a change ends later, so its user's sessions are ended repeatedly for a while.
    let mut recent = BTreeMap::<UserNumber, Instant>::new();
    let suspensions = &caches.suspensions;
    loop {
        suspensions.refresh().await;
        recent.extend(
            suspensions
                .take_changed()
                .into_iter()
                .map(|number| (number, Instant::now())),
        );
        recent.retain(|_, since| since.elapsed() < ERASURE_REPEAT);
        for &number in recent.keys() {
            if let Some(until_ms) = suspensions.until_ms(number, clock.now_ms()) {
                live.presence
                    .end_sessions(&[number], Revocation::Suspended { until_ms });
            }
        }
        sleep_until(upstream.next_poll(ERASURE_POLL)).await;
    }
}
