//! Reads badge counts, with the same requests as `GET /v1/users/{user}/unread`.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::try_join_all;
use futures_util::{StreamExt, stream};
use throng_protocol::cluster::{Memberships, Refusal, ShardRequest, UnreadTally};
use throng_protocol::code::Code;
use throng_protocol::device::Device;
use throng_protocol::ids::{GroupId, UserId, UserNumber};
use throng_protocol::limits::GROUPS_LISTED_MAX;
use throng_protocol::placement::Plane;
use throng_protocol::rpc;
use tokio::time::{Instant, timeout_at};

use super::Reader;
use crate::limits::BADGE_READS_MAX;

/// A user's badge count, for apps that show the user's threads and for those that do not. The latter could not clear a reply: their
/// list shows nothing unread, so they may never report a read position.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Badge {
    with_threads: u64,
    without_threads: u64,
}

impl Badge {
    pub fn on(self, device: &Device) -> u64 {
        if device.thread_badge {
            self.with_threads
        } else {
            self.without_threads
        }
    }
}

impl Reader {
    /// The badges that can be read within a time. An unavailable shard ends the attempt, since pushes wait for it.
    pub async fn badges(
        &self,
        users: &[(UserId, UserNumber)],
        timeout: Duration,
    ) -> BTreeMap<UserNumber, Badge> {
        let deadline = Instant::now() + timeout;
        let reads = (0..users.len()).map(|index| async move {
            let (user, number) = &users[index];
            let _permit = self.badge_reads.acquire().await;
            (*number, self.badge(user, *number).await)
        });
        let mut reads = stream::iter(reads).buffer_unordered(BADGE_READS_MAX);
        let mut badges = BTreeMap::new();
        while let Ok(Some((number, badge))) = timeout_at(deadline, reads.next()).await {
            match badge {
                Ok(badge) => drop(badges.insert(number, badge)),
                Err(
                    Refusal::NotLeader { .. }
                    | Refusal::Code {
                        code: Code::Unavailable,
                        ..
                    },
                ) => break,
                Err(_) => {}
            }
        }
        if badges.len() < users.len() {
            let missing = users.len() - badges.len();
            tracing::debug!(app = %self.app, missing, "badges could not be read");
        }
        badges
    }

    async fn badge(&self, user: &UserId, number: UserNumber) -> Result<Badge, Refusal> {
        let mut badge = Badge::default();
        let mut after = None;
        loop {
            let memberships = self.memberships(number, after).await?;
            let mut tally = UnreadTally::new(&memberships.groups);
            for request in tally.read_rpcs(&self.app, user, number) {
                tally.add_reads(self.cluster.call(request).await?);
            }
            let (channels, requests): (Vec<_>, Vec<_>) = tally.count_rpcs().into_iter().unzip();
            let replies =
                try_join_all(requests.into_iter().map(|request| self.cluster.call(request))).await?;
            for (channels, (_, counts)) in channels.into_iter().zip(replies) {
                tally.add_counts(channels.into_iter().zip(counts));
            }
            let rows = tally.rows(self.app_default, self.cluster.now_ms());
            let channels: u64 = rows.iter().map(|(_, row, level)| level.badge(row)).sum();
            let threads = tally.thread_totals(self.app_default, self.cluster.now_ms());
            badge.with_threads += channels + threads.badge;
            badge.without_threads += channels;
            after = memberships.groups.last().map(|last| last.group.clone());
            if !memberships.more {
                return Ok(badge);
            }
        }
    }

    /// The next page of a user's groups.
    async fn memberships(&self, number: UserNumber, after: Option<GroupId>) -> Result<Memberships, Refusal> {
        let requests = self.shards(Plane::Management).into_iter().map(|shard| {
            let request = rpc!(ShardRequest::Memberships {
                app: self.app.clone(),
                number,
                after: after.clone(),
                limit: u32::try_from(GROUPS_LISTED_MAX).unwrap_or(u32::MAX),
                open: true,
                titles: false,
                only: None,
                select: Default::default(),
            });
            self.cluster.call(request.to(shard))
        });
        let pages = try_join_all(requests).await?;
        Ok(Memberships::merge(pages, GROUPS_LISTED_MAX))
    }
}
