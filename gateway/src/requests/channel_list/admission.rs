//! Charges each attempt of a `ReadList` to the edge's budget of list requests.

use throng_protocol::ids::ShardId;
use throng_protocol::message::ReadList;
use tokio::time::Instant;

use crate::limits::LIST_ADMISSION_WAIT;
use crate::live::lists::ListAttempt;
use crate::refused::Refused;
use crate::requests::Requests;
use crate::upstream::Deadline;

impl Requests {
    /// Admits the first attempt, and returns its deadline. The wait does not count: a request that then timed out would waste its turn.
    pub(super) async fn admit_list(&self, read: &ReadList, by: Deadline) -> Result<Deadline, Refused> {
        if needs_all_shards(read)
            && let Some(shard) = self.member.watch.blocker()
            && self.context.upstream.has_outage(shard)
        {
            return Err(down(shard));
        }
        let began = Instant::now();
        self.admit_attempt(read, false, by).await?;
        Ok(by.extended(began.elapsed()))
    }

    /// Fails a request that needs a shard which is down. The client's retries then cost neither budget nor the other shards anything.
    pub(super) fn require_shard(&self, read: &ReadList, shard: ShardId) -> Result<(), Refused> {
        if !self.context.upstream.has_outage(shard) {
            return Ok(());
        }
        if needs_all_shards(read) {
            self.member.watch.block(shard);
        }
        Err(down(shard))
    }

    /// Admits a further attempt, which costs the core as much as the first.
    pub(super) async fn readmit_list(&self, read: &ReadList, by: Deadline) -> Result<(), Refused> {
        self.admit_attempt(read, true, by).await
    }

    async fn admit_attempt(&self, read: &ReadList, is_retry: bool, by: Deadline) -> Result<(), Refused> {
        let attempt = ListAttempt {
            is_for_rows: !read.only.is_empty(),
            is_retry,
        };
        let until = by.at_most(LIST_ADMISSION_WAIT).at();
        let admitted = self.member.watch.admit(attempt, until).await;
        admitted.map_err(Refused::list_budget)
    }
}

fn needs_all_shards(read: &ReadList) -> bool {
    !read.partial && read.only.is_empty()
}

fn down(shard: ShardId) -> Refused {
    Refused::unavailable(format!("the list needs shard {shard}, which has no leader"))
}
