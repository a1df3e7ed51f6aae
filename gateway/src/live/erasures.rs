//! Erased users: polls the meta shard's notices, ends the users' sessions, revokes their old tokens and invalidates caches.

use std::collections::{BTreeMap, BTreeSet};

use throng_protocol::cluster::{ErasureNotice, ErasureNotices, ErasureRequest};
use throng_protocol::ids::UserNumber;
use throng_protocol::rpc;
use tokio::time::{Instant, sleep_until};

use super::LiveState;
use super::lists::Revocation;
use crate::cache::Caches;
use crate::clock::Clock;
use crate::limits::{ERASURE_POLL, ERASURE_REPEAT};
use crate::rejection::Rejection;
use crate::upstream::{Deadline, Upstream};

/// Follows the notices until dropped.
pub(crate) async fn poll_erasures(clock: Clock, upstream: &Upstream, caches: &Caches, live: &LiveState) {
    // Lookups and logins that were in flight at a notice end later, so its users are evicted repeatedly for a while.
    let mut recent = BTreeMap::<UserNumber, Instant>::new();
    let mut after = 0;
    loop {
        let page = poll(upstream, after).await;
        // A cluster with nodes of an older release has erased no user.
        let is_loaded = page.as_ref().err().is_none_or(|error| error.unsupported);
        let mut has_more = false;
        if let Ok(page) = page {
            after = page.through;
            has_more = page.through < page.last && !page.notices.is_empty();
            if !page.notices.is_empty() {
                caches.revoked_tokens.update(&page, clock.now_ms());
            }
            for notice in &page.notices {
                if let ErasureNotice::Revoked { number, .. } = notice {
                    recent.insert(*number, Instant::now());
                }
                if let ErasureNotice::Unregistered { shard, from, to } = *notice {
                    caches.directory.evict_numbers(from..to);
                    live.presence.end_unregistered(shard, &(from..to));
                }
            }
            if page.notices.contains(&ErasureNotice::Scrubbed) {
                live.channels.clear_rings();
            }
        }
        if has_more {
            continue;
        }
        if is_loaded {
            caches.revoked_tokens.set_loaded();
        }
        if !recent.is_empty() {
            let users: BTreeSet<UserNumber> = recent.keys().copied().collect();
            caches.directory.evict_users(&users);
            live.presence
                .end_sessions(&Vec::from_iter(users), Revocation::Erased);
            recent.retain(|_, received_at| received_at.elapsed() < ERASURE_REPEAT);
        }
        sleep_until(upstream.next_poll(ERASURE_POLL)).await;
    }
}

/// The next page. Fails if no core node answers, or all run an older release.
async fn poll(upstream: &Upstream, after: u64) -> Result<ErasureNotices, Rejection> {
    let request = rpc!(ErasureRequest::Notices { after });
    let page = upstream.call_any(&request, Deadline::start()).await;
    page.inspect_err(|error| tracing::trace!(%error, "cannot poll for erased users"))
}
