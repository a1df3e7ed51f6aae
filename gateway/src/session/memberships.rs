//! Lists a user's groups by scatter-gather: one query per management shard.

use futures_util::future::try_join_all;
use throng_protocol::cluster::{Memberships, Reply, ShardRequest};
use throng_protocol::ids::{GroupId, ShardId};
use throng_protocol::limits::GROUPS_LISTED_MAX;
use throng_protocol::message::{Groups, Message, ReadGroups};
use throng_protocol::placement::Plane;

use super::requests::{Answer, Requests, carry_out};
use crate::refused::Refused;
use crate::upstream::Deadline;

carry_out! {
    ReadGroups by read_groups,
}

/// How much of each group is fetched.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Detail {
    Names,
    /// Also the grant and the accessible channels.
    Channels,
    /// Also the titles of the group and of those channels.
    Titles,
}

impl Requests {
    pub(super) async fn read_groups(&self, read: ReadGroups) -> Result<Answer, Refused> {
        let by = Deadline::start();
        let found = self
            .memberships(read.after, Detail::Names, GROUPS_LISTED_MAX, by)
            .await?;
        Ok(Message::from(Groups {
            request: read.request,
            groups: found.groups.into_iter().map(|found| found.group).collect(),
            more: found.more,
        })
        .into())
    }

    /// The first groups of the user with names after one, at most `limit`.
    pub(super) async fn memberships(
        &self,
        after: Option<GroupId>,
        detail: Detail,
        limit: usize,
        by: Deadline,
    ) -> Result<Memberships, Refused> {
        let shards = self.shared.upstream.shards_of(Plane::Management, by).await?;
        let ask = |shard: ShardId| {
            let after = after.clone();
            async move {
                let who = &self.member.who;
                let request = ShardRequest::Memberships {
                    app: who.app.clone(),
                    number: who.number,
                    after,
                    limit: u32::try_from(limit).unwrap_or(u32::MAX),
                    open: detail != Detail::Names,
                    titles: detail == Detail::Titles,
                }
                .to(shard);
                self.shared.metrics.list_requests.inc();
                match self.shared.upstream.call_shard(shard, &request, by).await? {
                    Reply::Memberships(found) => Ok(found),
                    other => Err(Refused::unexpected(&other)),
                }
            }
        };
        let found = try_join_all(shards.into_iter().map(ask)).await?;
        Ok(Memberships::join(found, limit))
    }
}
