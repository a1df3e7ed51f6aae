//! Changes of the details of live lists: titles, and the notification defaults of groups and channels.
//!
//! Management shards store them, so they are not in the updates of message shards. The edge polls each management shard's log of profile
//! changes, and sends `ListChanged` to the sessions that follow a changed group with details.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures_util::future::join_all;
use throng_protocol::cluster::{ChangedProfiles, ProfileReply, ProfileRequest, Reply, Request};
use throng_protocol::ids::ShardId;
use throng_protocol::placement::Plane;
use tokio::time::{Instant, sleep_until};

use super::{Followers, Lists, Watch};
use crate::limits::LIST_NEWS_INTERVAL;
use crate::upstream::Deadline;

impl Lists {
    /// Notifies a session of changed details from now on. Call it before the session's groups are read.
    pub fn follow_details(&self, watch: &Watch) {
        watch.want_details();
        self.details_wanted.notify_one();
    }

    /// Polls from the first request for details on, while any list is live.
    pub(super) async fn poll_details(&self) {
        self.details_wanted.notified().await;
        // A shard is first polled from the start of its log: the sessions may have read their details at any position.
        let mut positions = BTreeMap::new();
        loop {
            let next = Instant::now() + LIST_NEWS_INTERVAL;
            let is_idle = self.groups.lock().is_empty();
            if !is_idle
                && let Ok(shards) = self
                    .upstream
                    .shards_of(Plane::Management, Deadline::start())
                    .await
            {
                let poll = |shard| self.poll_shard(shard, positions.get(&shard).copied().unwrap_or(0));
                let reached = join_all(shards.into_iter().map(poll)).await;
                positions.extend(reached.into_iter().flatten());
            }
            sleep_until(next).await;
        }
    }

    /// Notifies sessions of a shard's changes after a position. Returns the new position, unless the poll failed.
    async fn poll_shard(&self, shard: ShardId, after: u64) -> Option<(ShardId, u64)> {
        let request = Request::Profile(ProfileRequest::Changes { shard, after });
        let changes = match self.upstream.call_shard(shard, &request, Deadline::start()).await {
            Ok(Reply::Profile(ProfileReply::Changes(changes))) => changes,
            result => {
                tracing::debug!(%shard, ?result, "cannot poll a shard for changed details");
                return None;
            }
        };
        let ChangedProfiles { through, marks } = changes;
        if through > after {
            self.polls.fetch_add(1, Ordering::SeqCst);
            let is_complete = through - after <= marks.len() as u64;
            self.notify_details(is_complete.then(|| marks.into_iter().collect()));
        }
        Some((shard, through))
    }

    /// Notifies the followers of these groups, or of all groups if the log was truncated.
    fn notify_details(&self, marks: Option<BTreeSet<u64>>) {
        let watches: Vec<Arc<Watch>> = {
            let all = self.groups.lock();
            let groups: Vec<&Followers> = match marks {
                Some(marks) => marks.iter().filter_map(|mark| all.get(mark)).collect(),
                None => all.values().collect(),
            };
            let followers = groups.into_iter().flat_map(Followers::values);
            followers.map(|follower| Arc::clone(&follower.watch)).collect()
        };
        watches.iter().for_each(|watch| watch.details_changed());
    }
}
